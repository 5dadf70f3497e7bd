/*
 * advice.h
 *	  Advice that several messages share.
 *
 * A directory may hold the last copy of a write, so a message never tells the operator to delete
 * one (doc/fault-model.md).  It names the command that keeps the data instead.
 *
 * src/include/base/utils/advice.h
 */
#ifndef ADVICE_H
#define ADVICE_H

#define ADVICE_SET_ASIDE "stop it, run rusdctl set-aside, which keeps its data, and start it again"
/* For a member that must rejoin under a new ID. */
#define ADVICE_REPLACE "remove it, run rusdctl set-aside, which keeps its data, and add it again"

#endif /* ADVICE_H */
