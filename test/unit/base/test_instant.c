/*
 * test_instant.c
 *	  Points in time: what programs print, what is refused, and round trips in several zones.
 *
 * test/unit/base/test_instant.c
 */
#include "rusd.h"

#include <time.h>

#include "../fixtures/cmocka_all.h"
#include "base/utils/instant.h"

/* POSIX rules, which need no time zone database. */
#define BERLIN "CET-1CEST,M3.5.0,M10.5.0/3"
#define CHICAGO "CST6CDT,M3.2.0,M11.1.0"
#define LORD_HOWE "<+1030>-10:30<+11>-11,M10.1.0,M4.1.0" /* shifts by half an hour */

#define MOMENT_MS UINT64_C(1797858200000) /* Monday 2026-12-21T13:03:20Z */
#define NOW_MS (MOMENT_MS + 1200000)

static void
use_zone(const char *zone)
{
	assert_int_equal(setenv("TZ", zone, 1), 0);
	tzset();
}

static Instant
parsed(const char *text, uint64_t now_ms)
{
	char reason[INSTANT_TEXT_SIZE];
	Instant instant = {0};

	if (!instant_parse(text, now_ms, &instant, reason))
		fail_msg("\"%s\" %s", text, reason);
	return instant;
}

static void
means(const char *text, uint64_t now_ms, const char *expected)
{
	char found[INSTANT_TEXT_SIZE];

	if (strcmp(instant_format(found, parsed(text, now_ms).first_ms), expected) != 0)
		fail_msg("\"%s\" means %s, not %s", text, found, expected);
}

static void
is_refused(const char *text, uint64_t now_ms, const char *why)
{
	char reason[INSTANT_TEXT_SIZE];
	Instant instant = {1, 2};

	if (instant_parse(text, now_ms, &instant, reason))
		fail_msg("\"%s\" means %s", text, instant_format(reason, instant.first_ms));
	if (strstr(reason, why) == NULL)
		fail_msg("\"%s\" %s; expected: %s", text, reason, why);
	assert_true(instant.first_ms == 1 && instant.last_ms == 2);
}

static void
whole_seconds(void **state)
{
	static const char *const texts[] = {
		"2026-12-21T13:03:20Z", "2026-12-21 14:03:20", "2026-12-21T14:03:20+01:00",
		" 2026-12-21  14:3:20\n", "2026-12-21T14:03:20+1:0", "2026-12-21t13:03:20z",
		"20261221T130320Z", "2026-12-21T07:33:20-05:30", "2026-12-22T02:03:20+13:00",
		/* journalctl and date */
		"2026-12-21T13:03:20+0000", "Mon 2026-12-21 14:03:20 CET", "@1797858200", "1797858200",
		"Mon Dec 21 08:03:20 EST 2026", "Mon 21 Dec 2026 02:03:20 PM CET",
		/* kubectl and Go */
		"Mon, 21 Dec 2026 14:03:20 +0100", "Mon, 21 Dec 2026 13:03:20 GMT", "2026/12/21 14:03:20",
		"2026-12-21 13:03:20 +0000 UTC", "2026-12-21 17:03:20 +0400 +04",
		"Mon Dec 21 14:03:20 2026", "2026-12-21 21:03:20 +0800 CST",
		"Monday, 21-Dec-26 13:03:20 UTC", "21 Dec 26 14:03:20 +0100",
		"Mon Dec 21 06:03:20 -0700 2026",
		/* psql */
		"2026-12-21 14:03:20+01", "2026-12-21 12:18:50-00:44:30", "12/21/2026 14:03:20 CET",
		"21/12/2026 14:03:20 CET", "21.12.2026 14:03:20 CET"};

	(void) state;
	use_zone(BERLIN);
	for (size_t i = 0; i < lengthof(texts); i++)
	{
		means(texts[i], INSTANT_ABSOLUTE, "2026-12-21T13:03:20Z");
		means(texts[i], NOW_MS, "2026-12-21T13:03:20Z");
		assert_int_equal(parsed(texts[i], NOW_MS).last_ms, MOMENT_MS + 999);
	}
	means("2026-12-21", INSTANT_ABSOLUTE, "2026-12-20T23:00:00Z");
	means("2028-02-29 12:00 AM UTC", INSTANT_ABSOLUTE, "2028-02-29T00:00:00Z");
	means("2016-12-31T23:59:60Z", INSTANT_ABSOLUTE, "2017-01-01T00:00:00Z");
	assert_int_equal(instant_of_parameter("1970-01-01T00:00:00Z"), 999);
	assert_int_equal(instant_of_parameter(""), 0);
}

static void
fractions(void **state)
{
	static const char *const texts[] = {"2026-12-21T13:03:20.123999Z",
										"2026-12-21T14:03:20.123+0100",
										"2026-12-21T14:03:20,123456789+01:00",
										"Mon 2026-12-21 14:03:20.123456 CET",
										"2026-12-21 14:03:20.123456789 +0100 CET m=+0.000012001",
										"2026-12-21 14:03:20.123456+01",
										"Mon Dec 21 14:03:20.123456 2026 CET",
										"1797858200.123456",
										"1797858200123",
										"1797858200123456",
										"1797858200123456789"};

	(void) state;
	use_zone(BERLIN);
	for (size_t i = 0; i < lengthof(texts); i++)
	{
		means(texts[i], INSTANT_ABSOLUTE, "2026-12-21T13:03:20.123Z");
		assert_int_equal(parsed(texts[i], NOW_MS).last_ms, MOMENT_MS + 123);
	}
}

static void
relative_forms(void **state)
{
	static const char *const cases[][2] = {
		{"20m", "2026-12-21T13:03:20Z"},
		{"-20m", "2026-12-21T13:03:20Z"},
		{"20 minutes ago", "2026-12-21T13:03:20Z"},
		{"1h 20min ago", "2026-12-21T12:03:20Z"},
		{"1.5h", "2026-12-21T11:53:20Z"},
		{"2d4h", "2026-12-19T09:23:20Z"},
		{"1y2d", "2025-12-19T13:23:20Z"},
		{"250ms", "2026-12-21T13:23:19.750Z"},
		{"now", "2026-12-21T13:23:20Z"},
		{"09:12", "2026-12-21T08:12:00Z"},
		{"00:00", "2026-12-20T23:00:00Z"},
		{"14:23:20", "2026-12-21T13:23:20Z"},
		{"2:03PM", "2026-12-21T13:03:00Z"},
		{"13:03:20.5Z", "2026-12-21T13:03:20.500Z"},
		{"01:00+13", "2026-12-21T12:00:00Z"},
		{"23:50 NZDT", "2026-12-21T10:50:00Z"}, /* there it is shortly after midnight */
		{"yesterday 23:50", "2026-12-20T22:50:00Z"},
		{"Dec 21 14:03:20", "2026-12-21T13:03:20Z"},
		{"Jul  1 14:03:20.25", "2026-07-01T12:03:20.250Z"},
		{"21 Dec 14:03", "2026-12-21T13:03:00Z"},
		{"I1221 14:03:20.123456", "2026-12-21T13:03:20.123Z"},
	};
	uint64_t new_year_ms;

	(void) state;
	use_zone(BERLIN);
	for (size_t i = 0; i < lengthof(cases); i++)
	{
		means(cases[i][0], NOW_MS, cases[i][1]);
		is_refused(cases[i][0], INSTANT_ABSOLUTE, "is relative");
	}
	new_year_ms = parsed("2027-01-01 00:10", INSTANT_ABSOLUTE).first_ms;
	means("23:50", new_year_ms, "2026-12-31T22:50:00Z");
	means("Dec 31 23:50:00", new_year_ms, "2026-12-31T22:50:00Z");
	is_refused("today 23:50", new_year_ms, "in the future");
}

static void
refusals(void **state)
{
	static const char *const cases[][2] = {
		{"2026-02-30T00:00:00Z", "February 2026 has 28 days"},
		{"2100-02-29 00:00:00", "February 2100 has 28 days"},
		{"2026-12-00", "has 31 days"},
		{"2026-13-01T00:00:00Z", "no month 13"},
		{"2026-12-21T24:00:00Z", "23:59:59"},
		{"09:60", "23:59:59"},
		{"2026-12-21T23:59:60Z", "leap second"},
		{"2026-12-21T13:03:20+24:00", "offset"},
		{"2026-12-21T13:03:20+01:60", "offset"},
		{"Tue 2026-12-21 14:03:20 CET", "is a Monday"},
		{"2026-03-29 02:30:00", "skipped it"},
		{"2026-10-25 02:30:00", "+02:00 for the first time or +01:00 for the second"},
		{"2026-12-21 14:03:20 CST", "several time zones"},
		{"2026-12-21 14:03:20 IST", "several time zones"},
		{"2026-12-21 14:03:20 XYZ", "unknown time zone XYZ"},
		{"2026-12-21 14:03:20 UTC+01", "sign"},
		{"2026-12-21 14:03:20 +0100 UTC", "UTC is +00:00, not +01:00"},
		{"2026-12-21 14:03:20 +0100 +02", "two different"},
		{"01/02/2026 14:03:20", "day or the month"},
		{"14:24", "in the future"},
		{"Dec 22 09:00:00", "in the future"},
		{"20", "with a unit"},
		{"20261221", "with a unit"},
		{"[ 1234.567890]", "boot"},
		{"1969-12-31T23:59:59Z", "out of range"},
		{"1970-01-01T00:00:00.000Z", "out of range"},
		{"0001-01-01 00:00:00 +0000 UTC", "out of range"},
		{"@999999999999", "out of range"},
		{"60y", "out of range"},
	};
	static const char *const nonsense[] = {"",
										   " ",
										   "yesterday",
										   "26-12-21 14:03:20",
										   "2026-12-21T",
										   "2026-12-21T14",
										   "2026-12-21 14:0",
										   "2026-12-21T14:03:20+0",
										   "2026-12-21T14:03:20.Z",
										   "2026-12-21 14:03:20 15:00",
										   "Dec 21",
										   "+20m",
										   "20M",
										   "1h30",
										   "-20m ago",
										   "2 months",
										   "13:00 PM",
										   "Mon 09:12",
										   "@",
										   "2026-12-21T13:03:20Z\033"};

	(void) state;
	use_zone(BERLIN);
	for (size_t i = 0; i < lengthof(cases); i++)
		is_refused(cases[i][0], NOW_MS, cases[i][1]);
	for (size_t i = 0; i < lengthof(nonsense); i++)
		is_refused(nonsense[i], NOW_MS, "is not a time such as");
}

static void
the_local_zone_settles_an_abbreviation(void **state)
{
	(void) state;
	use_zone(CHICAGO);
	means("Sun 2026-11-01 01:30:00 CDT", NOW_MS, "2026-11-01T06:30:00Z");
	means("Sun 2026-11-01 01:30:00 CST", NOW_MS, "2026-11-01T07:30:00Z");
	is_refused("2026-07-01 01:30:00 CST", NOW_MS, "several time zones");
}

static void
descriptions(void **state)
{
	char text[INSTANT_TEXT_SIZE];

	(void) state;
	use_zone(BERLIN);
	assert_string_equal(instant_describe(text, parsed("20m", NOW_MS), NOW_MS),
						"2026-12-21T13:03:20Z (2026-12-21 14:03:20 CET, 20m0s ago)");
	use_zone("UTC0");
	assert_string_equal(instant_describe(text, parsed("2027-01-01", NOW_MS), NOW_MS),
						"2027-01-01T00:00:00Z (in 10d)");
	assert_string_equal(instant_describe(text, parsed("20m", NOW_MS), INSTANT_ABSOLUTE),
						"2026-12-21T13:03:20Z");
}

static uint64_t
draw(uint64_t *seed, uint64_t below)
{
	*seed = *seed * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
	return (*seed >> 16) % below;
}

static void
print_local(char text[INSTANT_TEXT_SIZE], const char *format, time_t seconds)
{
	struct tm parts;

	assert_non_null(localtime_r(&seconds, &parts));
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
	assert_true(strftime(text, INSTANT_TEXT_SIZE, format, &parts) > 0);
#pragma GCC diagnostic pop
}

/* Returns whether local clocks showed this time twice. */
static bool
round_trip(uint64_t wall_ms, time_t shift_s)
{
	static const char *const formats[] = {
		"%FT%T%z",        "%a %F %T %Z",       "%a, %d %b %Y %T %z",
		"%F %T %z %Z",    "%a %b %e %T %Z %Y", "%A %d %B %Y %I:%M:%S %p %z",
		"%d.%m.%Y %T %Z", "%Y%m%dT%H%M%S%z"};
	char text[INSTANT_TEXT_SIZE], before[INSTANT_TEXT_SIZE], after[INSTANT_TEXT_SIZE];
	time_t seconds = (time_t) (wall_ms / 1000);

	assert_int_equal(parsed(instant_format(text, wall_ms), INSTANT_ABSOLUTE).first_ms, wall_ms);
	for (size_t i = 0; i < lengthof(formats); i++)
	{
		print_local(text, formats[i], seconds);
		assert_int_equal(parsed(text, INSTANT_ABSOLUTE).first_ms, wall_ms / 1000 * 1000);
	}
	print_local(text, "%F %T", seconds);
	print_local(before, "%F %T", seconds - shift_s);
	print_local(after, "%F %T", seconds + shift_s);
	if (strcmp(text, before) == 0 || strcmp(text, after) == 0)
	{
		is_refused(text, INSTANT_ABSOLUTE, "showed it twice");
		return true;
	}
	assert_int_equal(parsed(text, INSTANT_ABSOLUTE).first_ms, wall_ms / 1000 * 1000);
	return false;
}

static void
round_trips(void **state)
{
	static const struct
	{
		const char *rule;
		time_t shift_s;
		const char *set_back;
	} places[] = {{BERLIN, 3600, "2026-10-25T01:00:00Z"},
				  {CHICAGO, 3600, "2026-11-01T07:00:00Z"},
				  {LORD_HOWE, 1800, "2026-04-04T15:00:00Z"}};
	uint64_t seed = 101;

	(void) state;
	for (size_t i = 0; i < lengthof(places); i++)
	{
		uint64_t change_ms = parsed(places[i].set_back, INSTANT_ABSOLUTE).first_ms;
		int repeated = 0;

		use_zone(places[i].rule);
		for (int n = 0; n < 1000; n++)
		{
			/* From 1971 to about 2380, and within four hours of the change. */
			(void) round_trip(UINT64_C(40000000000) + draw(&seed, UINT64_C(13000000000000)),
							  places[i].shift_s);
			repeated += round_trip(change_ms - 14400000 + draw(&seed, 28800000), places[i].shift_s);
		}
		assert_in_range(repeated, 50, 400);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(whole_seconds),
		cmocka_unit_test(fractions),
		cmocka_unit_test(relative_forms),
		cmocka_unit_test(refusals),
		cmocka_unit_test(the_local_zone_settles_an_abbreviation),
		cmocka_unit_test(descriptions),
		cmocka_unit_test(round_trips),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
