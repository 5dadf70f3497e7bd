/*
 * instant.c
 *	  Reads the points in time that users paste from logs and other programs.
 *
 * Like PostgreSQL's parser, it recognizes each field by its shape, so that the fields may come in
 * any order.  Unlike strptime() and mktime(), it never normalizes or guesses: a wrong recovery
 * target loses data.
 *
 * It avoids mktime() and tzset(), which open /etc/localtime again and so fail in the sandbox.
 *
 * src/backend/base/utils/instant.c
 */
#include "rusd.h"

#include <ctype.h>
#include <strings.h>
#include <time.h>

#include "base/utils/instant.h"
#include "base/utils/reason.h"
#include "base/utils/units.h"

#define YEAR_10000_S INT64_C(253402300800)
#define DIGITS "0123456789"
#define UNSET (-1)

/* What the text says, before any validation.  A number that it lacks is UNSET. */
typedef struct Fields
{
	const char *rest; /* the unread text */
	char *reason;
	int year, month, day, weekday;
	int days_ago; /* "today" or "yesterday" */
	int hour, minute, second, millisecond;
	bool has_meridiem;
	bool has_offset;
	int offset_s;
	char zone[8]; /* an abbreviation, or "" */
} Fields;

static const char *const months[] = {"January",   "February", "March",    "April",
									 "May",       "June",     "July",     "August",
									 "September", "October",  "November", "December"};
static const char *const weekdays[] = {"Sunday",   "Monday", "Tuesday", "Wednesday",
									   "Thursday", "Friday", "Saturday"};

/* Abbreviations with one meaning.  The chart's _checks.tpl has the same list. */
static const struct
{
	const char *name;
	int minutes;
} zones[] = {
	{"Z", 0},      {"UTC", 0},     {"GMT", 0},     {"WET", 0},    {"WEST", 60},  {"CET", 60},
	{"CEST", 120}, {"EET", 120},   {"EEST", 180},  {"MSK", 180},  {"WAT", 60},   {"CAT", 120},
	{"SAST", 120}, {"EAT", 180},   {"PKT", 300},   {"WIB", 420},  {"HKT", 480},  {"JST", 540},
	{"KST", 540},  {"AWST", 480},  {"ACST", 570},  {"ACDT", 630}, {"AEST", 600}, {"AEDT", 660},
	{"NZST", 720}, {"NZDT", 780},  {"EST", -300},  {"EDT", -240}, {"MST", -420}, {"MDT", -360},
	{"PDT", -420}, {"AKST", -540}, {"AKDT", -480}, {"HST", -600},
};

/* Several regions use each of these: PST is also Philippine time, and BST Bangladesh's. */
static const char *const ambiguous_zones[] = {"AST", "BST", "CDT", "CST", "IST", "PST", "SST"};

#define refuse(f, ...) false_because((f)->reason, INSTANT_TEXT_SIZE, __VA_ARGS__)

/* ---- scanning ---- */

/* The functions of this section may fail without a reason, which leaves the general one. */

static bool
take_char(Fields *f, char c)
{
	if (*f->rest != c)
		return false;
	f->rest++;
	return true;
}

static void
skip_blanks(Fields *f)
{
	while (isspace((unsigned char) *f->rest))
		f->rest++;
}

static size_t
count_letters(const char *text)
{
	size_t length = 0;

	while (isalpha((unsigned char) text[length]))
		length++;
	return length;
}

/* Takes a whole word, in any case. */
static bool
take_word(Fields *f, const char *word)
{
	size_t length = strlen(word);

	if (count_letters(f->rest) != length || strncasecmp(f->rest, word, length) != 0)
		return false;
	f->rest += length;
	return true;
}

/* Takes one of the names or its first three letters.  Returns its index, or UNSET. */
static int
take_name(Fields *f, const char *const *names, int count)
{
	for (int i = 0; i < count; i++)
	{
		char brief[4] = {names[i][0], names[i][1], names[i][2], '\0'};

		if (take_word(f, names[i]) || take_word(f, brief))
			return i;
	}
	return UNSET;
}

/* No field may be given twice. */
static bool
set_once(int *field, int value)
{
	if (*field != UNSET)
		return false;
	*field = value;
	return true;
}

/* Takes `count` digits, which the caller has seen. */
static int64_t
take_fixed(Fields *f, size_t count)
{
	int64_t value = 0;

	while (count-- > 0)
		value = value * 10 + (*f->rest++ - '0');
	return value;
}

static bool
take_number(Fields *f, size_t min_digits, size_t max_digits, int *field)
{
	size_t count = strspn(f->rest, DIGITS);

	return count >= min_digits && count <= max_digits &&
		   set_once(field, (int) take_fixed(f, count));
}

/* Takes the digits of a fraction of a second, and rounds down to milliseconds. */
static void
take_milliseconds(Fields *f)
{
	f->millisecond = 0;
	for (int weight = 100; isdigit((unsigned char) *f->rest); weight /= 10)
		f->millisecond += weight * (*f->rest++ - '0');
}

static void
take_optional_fraction(Fields *f)
{
	if ((*f->rest == '.' || *f->rest == ',') && isdigit((unsigned char) f->rest[1]))
	{
		f->rest++;
		take_milliseconds(f);
	}
}

/* "9:12", "14:03:20.123456" */
static bool
take_clock(Fields *f)
{
	if (!take_number(f, 1, 2, &f->hour) || !take_char(f, ':'))
		return false;
	/* "14:0" was probably cut off. */
	if (f->rest[strspn(f->rest, DIGITS)] != ':')
		return take_number(f, 2, 2, &f->minute);
	if (!take_number(f, 1, 2, &f->minute) || !take_char(f, ':') ||
		!take_number(f, 1, 2, &f->second))
		return false;
	take_optional_fraction(f);
	return true;
}

/* Takes `count` fields of two digits each, without separators. */
static bool
take_pairs(Fields *f, int *const *fields, size_t count)
{
	if (strspn(f->rest, DIGITS) != 2 * count)
		return false;
	for (size_t i = 0; i < count; i++)
	{
		if (!set_once(fields[i], (int) take_fixed(f, 2)))
			return false;
	}
	return true;
}

/* "20261221T130320", as in rusd's file names */
static bool
take_compact(Fields *f)
{
	if (!set_once(&f->year, (int) take_fixed(f, 4)) ||
		!take_pairs(f, (int *[]){&f->month, &f->day}, 2) || !take_char(f, 'T') ||
		!take_pairs(f, (int *[]){&f->hour, &f->minute, &f->second}, 3))
		return false;
	take_optional_fraction(f);
	return true;
}

/* "2026-12-21" or "2026/12/21", and a time that follows a "T" */
static bool
take_iso_date(Fields *f, char separator)
{
	if (!take_number(f, 4, 4, &f->year) || !take_char(f, separator) ||
		!take_number(f, 1, 2, &f->month) || !take_char(f, separator) ||
		!take_number(f, 1, 2, &f->day))
		return false;
	if (!take_word(f, "T"))
		return true;
	skip_blanks(f);
	return take_clock(f);
}

/* psql's German style "21.12.2026", and its SQL style, which has either the day or the month first */
static bool
take_regional_date(Fields *f, char separator)
{
	int first = UNSET, second = UNSET;
	bool is_day_first;

	if (!take_number(f, 1, 2, &first) || !take_char(f, separator) ||
		!take_number(f, 1, 2, &second) || !take_char(f, separator) ||
		!take_number(f, 4, 4, &f->year))
		return false;
	if (separator == '/' && first <= 12 && second <= 12 && first != second)
		return refuse(f, "is ambiguous: the day or the month may be first; write YYYY-MM-DD");
	is_day_first = separator == '.' || first > 12;
	return set_once(&f->day, is_day_first ? first : second) &&
		   set_once(&f->month, is_day_first ? second : first);
}

/* "21", "21 Dec 26" or "21-Dec-26".  Only these forms of RFC 822 and RFC 850 have a short year. */
static bool
take_day(Fields *f)
{
	char separator;
	int month;

	if (!take_number(f, 1, 2, &f->day))
		return false;
	separator = *f->rest;
	if (!take_char(f, ' ') && !take_char(f, '-'))
		return true;
	month = take_name(f, months, lengthof(months));
	if (month == UNSET)
		return separator == ' ';
	if (take_char(f, separator) && strspn(f->rest, DIGITS) == 2 && f->rest[2] == ' ')
	{
		int year = (int) take_fixed(f, 2);

		if (!set_once(&f->year, year + (year < 69 ? 2000 : 1900)))
			return false;
	}
	return set_once(&f->month, month + 1);
}

static bool
take_numeric_field(Fields *f)
{
	size_t count = strspn(f->rest, DIGITS);
	char next = f->rest[count];

	if (next == ':')
		return take_clock(f);
	if (count == 8 && next == 'T')
		return take_compact(f);
	if (count == 4)
		return next == '-' || next == '/' ? take_iso_date(f, next) : take_number(f, 4, 4, &f->year);
	return next == '.' || next == '/' ? take_regional_date(f, next) : take_day(f);
}

/* "+01", "+0100", "+01:00", "-00:44:30" */
static bool
take_offset(Fields *f)
{
	int sign = *f->rest++ == '-' ? -1 : 1;
	int hours = UNSET, minutes = UNSET, seconds = UNSET;
	int offset_s;

	if (f->hour == UNSET)
		return false;
	if (*f->zone != '\0')
		return refuse(f,
					  "is ambiguous: programs disagree on the sign of an offset after %s; omit "
					  "the name",
					  f->zone);
	if (f->rest[strspn(f->rest, DIGITS)] == ':')
	{
		if (!take_number(f, 1, 2, &hours) || !take_char(f, ':') ||
			!take_number(f, 1, 2, &minutes) ||
			(take_char(f, ':') && !take_number(f, 2, 2, &seconds)))
			return false;
	}
	else if (!take_pairs(f, (int *[]){&hours, &minutes}, 2) && !take_number(f, 2, 2, &hours))
		return false;
	if (hours > 23 || minutes > 59 || seconds > 59)
		return refuse(f, "is impossible: the offset from UTC is out of range");
	offset_s = sign * (hours * S_PER_HOUR + Max(minutes, 0) * S_PER_MINUTE + Max(seconds, 0));
	/* Go repeats the offset if the zone has no name: "+0400 +04". */
	if (f->has_offset && f->offset_s != offset_s)
		return refuse(f, "is ambiguous: it has two different offsets from UTC");
	f->has_offset = true;
	f->offset_s = offset_s;
	return true;
}

static bool
apply_meridiem(Fields *f, int added_hours)
{
	if (f->hour < 1 || f->hour > 12 || f->has_meridiem)
		return false;
	f->has_meridiem = true;
	f->hour = f->hour % 12 + added_hours;
	return true;
}

static bool
take_named_field(Fields *f)
{
	size_t length = count_letters(f->rest);
	int index;

	/* The logs of Kubernetes begin with the severity, month and day: "I1221". */
	if (length == 1 && f->hour == UNSET && strchr("IWEF", *f->rest) != NULL)
	{
		f->rest++;
		return take_pairs(f, (int *[]){&f->month, &f->day}, 2);
	}
	/* Go appends its monotonic clock: "m=+0.000012". */
	if (strncmp(f->rest, "m=", 2) == 0 && f->has_offset)
	{
		f->rest += 2 + strspn(f->rest + 2, "+-." DIGITS);
		return true;
	}
	if ((index = take_name(f, months, lengthof(months))) != UNSET)
		return set_once(&f->month, index + 1);
	if ((index = take_name(f, weekdays, lengthof(weekdays))) != UNSET)
		return set_once(&f->weekday, index);
	if (take_word(f, "today"))
		return set_once(&f->days_ago, 0);
	if (take_word(f, "yesterday"))
		return set_once(&f->days_ago, 1);
	if (take_word(f, "AM"))
		return apply_meridiem(f, 0);
	if (take_word(f, "PM"))
		return apply_meridiem(f, 12);
	if (f->hour == UNSET || *f->zone != '\0' || length >= sizeof(f->zone))
		return false;
	memcpy(f->zone, f->rest, length);
	f->rest += length;
	return true;
}

static bool
take_fields(Fields *f)
{
	while (*f->rest != '\0')
	{
		bool is_taken;

		if (isdigit((unsigned char) *f->rest))
			is_taken = take_numeric_field(f);
		else if (isalpha((unsigned char) *f->rest))
			is_taken = take_named_field(f);
		else
			is_taken = (*f->rest == '+' || *f->rest == '-') && take_offset(f);
		if (!is_taken)
			return false;
		(void) take_char(f, ',');
		skip_blanks(f);
	}
	if (f->month == UNSET)
		return f->hour != UNSET && f->day == UNSET && f->year == UNSET && f->weekday == UNSET;
	return f->day != UNSET && f->days_ago == UNSET && (f->year != UNSET || f->hour != UNSET);
}

/* ---- from fields to seconds ---- */

static struct tm
utc_parts(int64_t seconds)
{
	struct tm parts = {0};

	(void) gmtime_r(&(time_t){seconds}, &parts);
	return parts;
}

static struct tm
local_parts(int64_t seconds)
{
	struct tm parts = {.tm_zone = ""};

	(void) localtime_r(&(time_t){seconds}, &parts);
	return parts;
}

/* The fields as seconds since 1970, as if they were UTC.  A day past the month's end carries over. */
static int64_t
civil_seconds(const Fields *f)
{
	return timegm(&(struct tm){.tm_year = f->year - 1900,
							   .tm_mon = f->month - 1,
							   .tm_mday = f->day,
							   .tm_hour = Max(f->hour, 0),
							   .tm_min = Max(f->minute, 0),
							   .tm_sec = Max(f->second, 0)});
}

static bool
find_zone(const char *name, int *offset_s)
{
	for (size_t i = 0; i < lengthof(zones); i++)
	{
		if (strcasecmp(name, zones[i].name) == 0)
		{
			*offset_s = zones[i].minutes * S_PER_MINUTE;
			return true;
		}
	}
	return false;
}

static void
set_date(Fields *f, int64_t civil_s)
{
	struct tm parts = utc_parts(civil_s);

	f->year = parts.tm_year + 1900;
	f->month = parts.tm_mon + 1;
	f->day = parts.tm_mday;
}

/*
 * Supplies the current date or year.  Shortly after midnight, 23:50 means yesterday, but at 09:10,
 * 09:12 is more likely a mistake.  So a time that is still to come means the previous day or year
 * only if that is nearer.  Otherwise it stays in the future, and is refused.
 */
static void
complete_date(Fields *f, int64_t now_s)
{
	int offset_s = f->offset_s;
	int64_t civil_now_s;

	if (!f->has_offset && !find_zone(f->zone, &offset_s))
		offset_s = (int) local_parts(now_s).tm_gmtoff;
	civil_now_s = now_s + offset_s;
	if (f->month != UNSET)
	{
		f->year = utc_parts(civil_now_s).tm_year + 1900;
		if (civil_seconds(f) - civil_now_s > 365 * S_PER_DAY / 2)
			f->year--;
		return;
	}
	set_date(f, civil_now_s - (f->days_ago == 1 ? S_PER_DAY : 0));
	if (f->days_ago == UNSET && civil_seconds(f) - civil_now_s > S_PER_DAY / 2)
		set_date(f, civil_now_s - S_PER_DAY);
}

static bool
check_calendar(Fields *f)
{
	int days, weekday;

	if (f->hour > 23 || f->minute > 59 || f->second > 60)
		return refuse(f, "is impossible: a day runs from 00:00:00 to 23:59:59");
	if (f->month < 1 || f->month > 12)
		return refuse(f, "is impossible: there is no month %d", f->month);
	/* Day 0 is the last one of the month before. */
	days = utc_parts(civil_seconds(&(Fields){.year = f->year, .month = f->month + 1})).tm_mday;
	if (f->day < 1 || f->day > days)
		return refuse(f, "is impossible: %s %d has %d days", months[f->month - 1], f->year, days);
	weekday = utc_parts(civil_seconds(&(Fields){.year = f->year, .month = f->month, .day = f->day}))
				  .tm_wday;
	if (f->weekday != UNSET && f->weekday != weekday)
		return refuse(f, "is impossible: %d %s %d is a %s", f->day, months[f->month - 1], f->year,
					  weekdays[weekday]);
	return true;
}

/*
 * Finds the offsets with which local clocks showed this time, and this abbreviation unless it is
 * "".  Returns how many there are: 0 if the clocks skipped it, and 2 if they were set back.
 */
static int
local_offsets(int64_t civil_s, const char *zone, int offsets_s[2])
{
	int count = 0;

	/* Any offset is less than a day, so these samples surround a change of the clocks. */
	for (int64_t days = -1; days <= 1 && count < 2; days++)
	{
		int offset_s = (int) local_parts(civil_s + days * S_PER_DAY).tm_gmtoff;
		struct tm shown = local_parts(civil_s - offset_s);

		if (shown.tm_gmtoff == offset_s && (count == 0 || offsets_s[0] != offset_s) &&
			(*zone == '\0' || strcasecmp(zone, shown.tm_zone) == 0))
			offsets_s[count++] = offset_s;
	}
	return count;
}

static const char *
format_offset(char buffer[UNITS_TEXT_SIZE], int offset_s)
{
	(void) snprintf(buffer, UNITS_TEXT_SIZE, "%c%02d:%02d", offset_s < 0 ? '-' : '+',
					(int) (abs(offset_s) / S_PER_HOUR),
					(int) (abs(offset_s) % S_PER_HOUR / S_PER_MINUTE));
	return buffer;
}

static bool
resolve_offset(Fields *f, int64_t civil_s)
{
	char first[UNITS_TEXT_SIZE], second[UNITS_TEXT_SIZE];
	int offsets_s[2];
	int count;

	/* Go prints both, and any name may follow the offset. */
	if (f->has_offset)
		return !find_zone(f->zone, &offsets_s[0]) || offsets_s[0] == f->offset_s ||
			   refuse(f, "is ambiguous: %s is %s, not %s", f->zone,
					  format_offset(first, offsets_s[0]), format_offset(second, f->offset_s));
	if (find_zone(f->zone, &f->offset_s))
		return true;
	count = local_offsets(civil_s, f->zone, offsets_s);
	if (count == 1)
	{
		f->offset_s = offsets_s[0];
		return true;
	}
	if (count == 2)
		return refuse(f,
					  "is ambiguous: local clocks were set back and showed it twice; add %s for "
					  "the first time or %s for the second",
					  format_offset(first, offsets_s[0]), format_offset(second, offsets_s[1]));
	if (*f->zone == '\0')
		return refuse(f, "is impossible: local clocks were set forward and skipped it");
	for (size_t i = 0; i < lengthof(ambiguous_zones); i++)
	{
		if (strcasecmp(f->zone, ambiguous_zones[i]) == 0)
			return refuse(f,
						  "is ambiguous: several time zones are called %s; use an offset such "
						  "as +01:00",
						  f->zone);
	}
	return refuse(f, "has the unknown time zone %s: use an offset such as +01:00", f->zone);
}

static bool
require_clock(Fields *f, uint64_t now_ms)
{
	return now_ms != INSTANT_ABSOLUTE ||
		   refuse(f, "is relative to the current time: give a full date and time, such as "
					 "2026-12-21T13:03:20Z");
}

static bool
parse_timestamp(Fields *f, uint64_t now_ms, int64_t *seconds)
{
	int64_t now_s = (int64_t) (now_ms / 1000);
	bool is_relative;

	if (!take_fields(f))
		return false;
	is_relative = f->year == UNSET;
	if (is_relative && !require_clock(f, now_ms))
		return false;
	if (is_relative)
		complete_date(f, now_s);
	if (!check_calendar(f) || !resolve_offset(f, civil_seconds(f)))
		return false;
	*seconds = civil_seconds(f) - f->offset_s;
	/* As in POSIX time, a leap second counts as the second that follows it. */
	if (f->second == 60 && (*seconds % S_PER_DAY != 0 || utc_parts(*seconds).tm_mday != 1))
		return refuse(f, "is impossible: a leap second can only end a month in UTC");
	if (is_relative && *seconds > now_s)
		return refuse(f, "is in the future, if it means %04d-%02d-%02d: give the full date",
					  f->year, f->month, f->day);
	return true;
}

/* ---- numbers and durations ---- */

static bool
is_number(const char *text)
{
	const char *end = text + strspn(text, DIGITS ".");

	while (isspace((unsigned char) *end))
		end++;
	return isdigit((unsigned char) *text) && *end == '\0' &&
		   strchr(text, '.') == strrchr(text, '.');
}

/*
 * Reads Unix time.  Without an "@", only the 10 digits of the years 2001 to 2286 are seconds, since
 * a shorter number is more likely a revision or a duration.  Each 3 more digits are a finer unit.
 */
static bool
parse_unix_time(Fields *f, int64_t *seconds)
{
	bool is_marked = take_char(f, '@');
	size_t count = strspn(f->rest, DIGITS);

	if (is_marked && count <= 12)
	{
		*seconds = take_fixed(f, count);
		take_optional_fraction(f);
	}
	else if (count == 10 || count == 13 || count == 16 || count == 19)
	{
		*seconds = take_fixed(f, 10);
		if (count == 10)
			take_optional_fraction(f);
		else
			take_milliseconds(f);
	}
	else
		return refuse(f,
					  "is ambiguous: write a duration with a unit, such as 20m, or seconds since "
					  "1970 with an @");
	skip_blanks(f);
	return *f->rest == '\0';
}

/* The units of kubectl, systemd and psql that Go lacks.  Months have no fixed length. */
static const struct
{
	const char *names[4];
	const char *go_unit;
	int factor;
} long_units[] = {
	{{"sec", "secs", "second", "seconds"}, "s", 1}, {{"min", "mins", "minute", "minutes"}, "m", 1},
	{{"hr", "hrs", "hour", "hours"}, "h", 1},       {{"day", "days"}, "h", 24},
	{{"w", "week", "weeks"}, "h", 7 * 24},          {{"y", "year", "years"}, "h", 365 * 24},
};

/* Takes "1.5h" or "20 minutes", and adds it to *sum_ms. */
static bool
take_duration_term(Fields *f, int64_t *sum_ms)
{
	const char *number = f->rest;
	int number_length = (int) strspn(number, DIGITS ".");
	const char *unit;
	int unit_length, factor = 1;
	char term[UNITS_TEXT_SIZE];
	int64_t ns;

	f->rest += number_length;
	skip_blanks(f);
	unit = f->rest;
	unit_length = (int) strcspn(unit, DIGITS ". \t\r\n");
	for (size_t i = 0; i < lengthof(long_units) && f->rest == unit; i++)
	{
		for (size_t j = 0; j < lengthof(long_units[i].names) && f->rest == unit; j++)
		{
			if (long_units[i].names[j] == NULL || !take_word(f, long_units[i].names[j]))
				continue;
			unit = long_units[i].go_unit;
			unit_length = 1;
			factor = long_units[i].factor;
		}
	}
	if (f->rest == unit)
		f->rest += unit_length;
	if (number_length == 0 || unit_length == 0 ||
		snprintf(term, sizeof(term), "%.*s%.*s", number_length, number, unit_length, unit) >=
			(int) sizeof(term) ||
		!duration_parse(term, &ns))
		return false;
	/* The limit prevents an overflow, and is longer ago than 1970. */
	*sum_ms = Min(*sum_ms + ns / 1000000 * factor, YEAR_10000_S * 1000);
	skip_blanks(f);
	return true;
}

/* "now", "20m", "-20m", "1h 20min ago".  Works on a copy, because the text may be a timestamp. */
static bool
read_duration(Fields f, int64_t *ago_ms)
{
	*ago_ms = 0;
	if (!take_word(&f, "now"))
	{
		bool has_sign = take_char(&f, '-');

		do
		{
			if (!take_duration_term(&f, ago_ms))
				return false;
		} while (isdigit((unsigned char) *f.rest));
		if (!has_sign)
			(void) take_word(&f, "ago");
	}
	skip_blanks(&f);
	return *f.rest == '\0';
}

bool
instant_parse(const char *text, uint64_t now_ms, Instant *instant, char reason[INSTANT_TEXT_SIZE])
{
	Fields f = {.rest = text, .reason = reason};
	int64_t seconds = 0, ago_ms, first_ms, last_ms;

	f.year = f.month = f.day = f.weekday = f.days_ago = UNSET;
	f.hour = f.minute = f.second = f.millisecond = UNSET;
	(void) snprintf(reason, INSTANT_TEXT_SIZE,
					"is not a time such as \"2026-12-21 14:03:20\" or 2026-12-21T13:03:20Z%s",
					now_ms != INSTANT_ABSOLUTE ? ", 09:12 or 20m" : "");
	skip_blanks(&f);
	if (*f.rest == '[' && isdigit((unsigned char) f.rest[1 + strspn(f.rest + 1, " ")]) &&
		f.rest[1 + strspn(f.rest + 1, " ." DIGITS)] == ']')
		return refuse(&f, "counts from an unknown boot: use journalctl -o short-iso-precise");
	if (read_duration(f, &ago_ms))
	{
		if (!require_clock(&f, now_ms))
			return false;
		first_ms = last_ms = (int64_t) now_ms - ago_ms;
	}
	else
	{
		if (is_number(f.rest + (*f.rest == '@')) ? !parse_unix_time(&f, &seconds)
												 : !parse_timestamp(&f, now_ms, &seconds))
			return false;
		first_ms = seconds * 1000 + Max(f.millisecond, 0);
		last_ms = first_ms + (f.millisecond == UNSET ? 999 : 0);
	}
	if (last_ms <= 0 || last_ms >= YEAR_10000_S * 1000)
		return refuse(&f, "is out of range: it must be between 1970 and 9999");
	*instant = (Instant){(uint64_t) first_ms, (uint64_t) last_ms};
	return true;
}

uint64_t
instant_of_parameter(const char *text)
{
	char reason[INSTANT_TEXT_SIZE];
	Instant instant;

	return instant_parse(text, INSTANT_ABSOLUTE, &instant, reason) ? instant.last_ms : 0;
}

/* ---- output ---- */

const char *
instant_format(char buffer[INSTANT_TEXT_SIZE], uint64_t wall_ms)
{
	struct tm parts = utc_parts((int64_t) (wall_ms / 1000));
	size_t length = strftime(buffer, INSTANT_TEXT_SIZE, "%Y-%m-%dT%H:%M:%S", &parts);

	if (wall_ms % 1000 != 0)
		(void) snprintf(buffer + length, INSTANT_TEXT_SIZE - length, ".%03uZ",
						(unsigned) (wall_ms % 1000));
	else
		(void) snprintf(buffer + length, INSTANT_TEXT_SIZE - length, "Z");
	return buffer;
}

/* "20m0s ago", "in 45d" */
static void
format_distance(char *buffer, size_t size, int64_t ago_s)
{
	char amount[UNITS_TEXT_SIZE];
	int64_t seconds = ago_s < 0 ? -ago_s : ago_s;

	if (seconds / S_PER_DAY >= 3)
		(void) snprintf(amount, sizeof(amount), "%" PRId64 "d", seconds / S_PER_DAY);
	else
		(void) duration_format(amount, seconds * 1000000000);
	(void) snprintf(buffer, size, "%s%s%s", ago_s < 0 ? "in " : "", amount,
					ago_s < 0 ? "" : " ago");
}

const char *
instant_describe(char buffer[INSTANT_TEXT_SIZE], Instant instant, uint64_t now_ms)
{
	int64_t seconds = (int64_t) (instant.first_ms / 1000);
	struct tm parts = local_parts(seconds);
	char local[UNITS_TEXT_SIZE] = "", distance[UNITS_TEXT_SIZE + 8] = "";
	size_t length = strlen(instant_format(buffer, instant.first_ms));

	if (parts.tm_gmtoff != 0 && strftime(local, sizeof(local), "%Y-%m-%d %H:%M:%S %Z", &parts) == 0)
		*local = '\0';
	if (now_ms != INSTANT_ABSOLUTE)
		format_distance(distance, sizeof(distance), (int64_t) (now_ms / 1000) - seconds);
	if (*local != '\0' || *distance != '\0')
		(void) snprintf(buffer + length, INSTANT_TEXT_SIZE - length, " (%s%s%s)", local,
						*local != '\0' && *distance != '\0' ? ", " : "", distance);
	return buffer;
}
