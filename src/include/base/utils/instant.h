/*
 * instant.h
 *	  The one parser for points in time that users give.  For server and tools.
 *
 * doc/reference/time-formats.md lists the accepted forms.  A time without a zone is local time.
 *
 * src/include/base/utils/instant.h
 */
#ifndef UTILS_INSTANT_H
#define UTILS_INSTANT_H

#define INSTANT_TEXT_SIZE 160 /* enough for every text that the functions below write */
#define INSTANT_ABSOLUTE 0    /* as now_ms: refuse the forms whose meaning depends on the clock */

/*
 * Milliseconds since 1970.  A time without a fraction names a whole second, so that a change that
 * is listed with that time is included both "since" and "up to" it.  Otherwise the two are equal.
 */
typedef struct Instant
{
	uint64_t first_ms; /* for "since" */
	uint64_t last_ms;  /* for "up to"; never 0, which callers use for "no time" */
} Instant;

/*
 * Reads a timestamp or, relative to now_ms, a time of day, a date without a year, or a duration
 * ago.  Only a complete timestamp can be in the future.
 *
 * If the text is refused, *instant is unchanged, and `reason` continues a sentence that begins with
 * the text: "is impossible: February 2026 has 28 days".  It quotes nothing that needs escaping.
 */
extern bool instant_parse(const char *text, uint64_t now_ms, Instant *instant,
						  char reason[INSTANT_TEXT_SIZE]);

/* The last_ms of an absolute time, or 0 if the text is empty or refused. */
extern uint64_t instant_of_parameter(const char *text);

/* Writes RFC 3339 in UTC: "2026-12-21T13:03:20Z", with milliseconds unless they are 0. */
extern const char *instant_format(char buffer[INSTANT_TEXT_SIZE], uint64_t wall_ms);

/*
 * Writes what was understood: "2026-12-21T13:03:20Z (2026-12-21 14:03:20 CET, 20m0s ago)".  Omits
 * the local time if it is UTC, and the distance with INSTANT_ABSOLUTE.
 */
extern const char *instant_describe(char buffer[INSTANT_TEXT_SIZE], Instant instant,
									uint64_t now_ms);

#endif /* UTILS_INSTANT_H */
