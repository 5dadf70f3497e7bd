/*
 * simterm.h
 *	  How the checkers read a Raft term, independently of the code under test.
 *
 * test/sim/simterm.h
 */
#ifndef SIMTERM_H
#define SIMTERM_H

/* The election term of an entry, whose own term may have 32 random bits appended. */
static inline uint64_t
sim_term_counter(uint64_t term)
{
	return term >> 32 != 0 ? term >> 32 : term;
}

#endif /* SIMTERM_H */
