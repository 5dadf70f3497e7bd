/*
 * knowntexts.h
 *	  The Status errors and log warnings that rusdctl recognizes (rusdctl/errors.c).
 *
 * They reach it as text only, also from other versions.  If you reword one, add its former text
 * there.  An older rusdctl then no longer recognizes it.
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
#define TEXT_WITNESS_AWAY "the witness does not answer"
#define TEXT_WITNESS_PROBLEM "found a problem with the witness"

#endif
