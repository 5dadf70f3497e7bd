/*
 * advice.h
 *	  Advice that several messages share.
 *
 * A directory may hold the last copy of a write, so a message never tells the operator to delete
 * one (doc/reference/fault-model.md).  It names the command that keeps the data instead.
 *
 * src/include/base/utils/advice.h
 */
#ifndef ADVICE_H
#define ADVICE_H

#define ADVICE_SET_ASIDE "stop it, run rusdctl set-aside, which keeps its data, and start it again"
/* For a member that must rejoin under a new ID. */
#define ADVICE_REPLACE "remove it, run rusdctl set-aside, which keeps its data, and add it again"

/* Warnings about changes that the reconciler will reverse. */
#define ADVICE_STILL_DECLARED                                                                      \
	"the removed member is still in the declared list, and rejoins if it runs with "               \
	"--initial-cluster-state=auto: to keep it out, run \"rusdctl member declare\" with a list "    \
	"that omits it, or delete it from the --members-file of all members"
#define ADVICE_DECLARED_ELSEWHERE                                                                  \
	"the declared list has other peer URLs for the updated member, and the leader restores "       \
	"them if it responds there: to move it, change them with \"rusdctl member declare\", or in "   \
	"the --members-file of all members"

#endif /* ADVICE_H */
