/*
 * knowntexts.h
 *	  The Status errors and log warnings that rusdctl recognizes (rusdctl/errors.c).
 *
 * rusdctl gets only their text, also from other versions.  If you reword one, add its former text
 * to errors.c, and expect that an older rusdctl no longer recognizes it.
 *
 * src/include/base/utils/knowntexts.h
 */
#ifndef UTILS_KNOWNTEXTS_H
#define UTILS_KNOWNTEXTS_H

#define TEXT_DISK_FULL "its disk is full"
#define TEXT_FULL "full: "
#define TEXT_FULL_SERVES "full: what exists goes on"
#define TEXT_FULL_STOPS "full: only what frees space goes on"

#define TEXT_SERVES_ALONE "this member serves alone: new writes are on its disk only"
#define TEXT_AWAITS_MEMBER                                                                         \
	"waiting for a member that may have acknowledged writes which this member lacks"
/* It begins each Status error that belongs in the witness's row, also in conditionlist.h. */
#define TEXT_WITNESS "the witness "
#define TEXT_WITNESS_AWAY "the witness does not answer"
#define TEXT_WITNESS_PROBLEM "found a problem with the witness"

#endif
