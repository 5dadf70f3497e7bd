/*
 * simterm.h
 *	  How the checkers read a Raft term, independently of the code under test.
 *
 * test/sim/simterm.h
 */
#ifndef SIMTERM_H
#define SIMTERM_H

/* A term is a counter followed by 32 random bits; a term below 2^32 is its own counter. */
static inline uint64_t
sim_term_counter(uint64_t term)
{
	return term >> 32 != 0 ? term >> 32 : term;
}

#endif /* SIMTERM_H */
