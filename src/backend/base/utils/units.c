/*
 * units.c
 *	  Reads and writes booleans and durations as Go does, and sizes as people do.
 *
 * Runs in any process, and in the tools.  Never allocates, because the log calls it.
 *
 * src/backend/base/utils/units.c
 */
#include "rusd.h"

#include "base/utils/units.h"

bool
bool_parse(const char *text, bool *value)
{
	static const char *const words[] = {"0", "f", "F", "false", "FALSE", "False",
										"1", "t", "T", "true",  "TRUE",  "True"};
	size_t i = 0;

	while (i < lengthof(words) && strcmp(text, words[i]) != 0)
		i++;
	*value = i >= lengthof(words) / 2 && i < lengthof(words);
	return i < lengthof(words);
}

typedef struct Unit
{
	const char *name;
	uint64_t factor;
} Unit;

static const Unit duration_units[] = {
	{"ns", 1},
	{"us", 1000},
	{"\302\265s", 1000}, /* U+00B5, micro */
	{"\316\274s", 1000}, /* U+03BC, mu */
	{"ms", 1000000},
	{"s", 1000000000},
	{"m", 60000000000},
	{"h", 3600000000000},
	{"d", 86400000000000}, /* not in Go */
};

/*
 * Reads a unit, and moves *p behind it.  Returns the unit in nanoseconds, or 0 if there is no unit.
 */
static uint64_t
take_unit(const char **p)
{
	size_t length = strcspn(*p, ".0123456789");

	for (size_t i = 0; i < lengthof(duration_units); i++)
	{
		const char *name = duration_units[i].name;

		if (strlen(name) == length && strncmp(*p, name, length) == 0)
		{
			*p += length;
			return duration_units[i].factor;
		}
	}
	return 0;
}

/* Returns false if there are no digits, or if the number is too large. */
static bool
take_digits(const char **p, uint64_t *value)
{
	const char *start = *p;
	uint64_t sum = 0;

	for (; **p >= '0' && **p <= '9'; (*p)++)
	{
		if (sum > ((uint64_t) 1 << 63) / 10)
			return false;
		sum = sum * 10 + (uint64_t) (**p - '0');
	}
	*value = sum;
	return *p != start;
}

/*
 * Reads the digits after the decimal point.  Their value is *digits / *scale.  Digits that are too
 * small to make a difference are ignored.
 */
static bool
take_fraction(const char **p, uint64_t *digits, double *scale)
{
	const char *start = *p;

	*digits = 0;
	*scale = 1;
	for (; **p >= '0' && **p <= '9'; (*p)++)
	{
		if (*digits > (uint64_t) INT64_MAX / 10)
			continue;
		*digits = *digits * 10 + (uint64_t) (**p - '0');
		*scale *= 10;
	}
	return *p != start;
}

/* Reads one number with its unit, such as "1.5h", and adds its nanoseconds to *sum. */
static bool
units_take_term(const char **p, uint64_t *sum)
{
	uint64_t whole = 0;
	uint64_t digits = 0;
	double scale = 1;
	bool some = **p >= '0' && **p <= '9';
	uint64_t unit;
	uint64_t part;

	if (some && !take_digits(p, &whole))
		return false;
	if (**p == '.')
	{
		(*p)++;
		some |= take_fraction(p, &digits, &scale);
	}
	unit = take_unit(p);
	if (!some || unit == 0 || whole > ((uint64_t) 1 << 63) / unit)
		return false;
	part = whole * unit + (uint64_t) ((double) digits * ((double) unit / scale));
	*sum += part;
	return part <= (uint64_t) 1 << 63 && *sum <= (uint64_t) 1 << 63;
}

bool
duration_parse(const char *text, int64_t *nanoseconds)
{
	bool negative = *text == '-';
	uint64_t sum = 0;

	if (*text == '-' || *text == '+')
		text++;
	if (strcmp(text, "0") == 0)
	{
		*nanoseconds = 0;
		return true;
	}
	if (*text == '\0')
		return false;
	while (*text != '\0')
	{
		if (!units_take_term(&text, &sum))
			return false;
	}
	if (sum == (uint64_t) 1 << 63)
	{
		*nanoseconds = INT64_MIN;
		return negative;
	}
	*nanoseconds = negative ? -(int64_t) sum : (int64_t) sum;
	return true;
}

/*
 * Writes value / unit as a decimal number without zeros at its end ("1.05", "3"), and then `name`.
 */
static size_t
put_decimal(char *buffer, size_t size, uint64_t value, uint64_t unit, const char *name)
{
	uint64_t rest = value % unit;
	int digits = 0;

	for (uint64_t u = unit; u > 1; u /= 10)
		digits++;
	if (rest == 0)
		return (size_t) snprintf(buffer, size, "%" PRIu64 "%s", value / unit, name);
	for (; rest % 10 == 0; rest /= 10)
		digits--;
	return (size_t) snprintf(buffer, size, "%" PRIu64 ".%0*" PRIu64 "%s", value / unit, digits,
							 rest, name);
}

const char *
duration_format(char buffer[UNITS_TEXT_SIZE], int64_t nanoseconds)
{
	uint64_t value = nanoseconds < 0 ? -(uint64_t) nanoseconds : (uint64_t) nanoseconds;
	char *p = buffer;
	char *end = buffer + UNITS_TEXT_SIZE;

	if (nanoseconds < 0)
		*p++ = '-';
	if (value == 0)
		put_decimal(p, (size_t) (end - p), 0, 1, "s");
	else if (value < 1000)
		put_decimal(p, (size_t) (end - p), value, 1, "ns");
	else if (value < 1000000)
		put_decimal(p, (size_t) (end - p), value, 1000, "\302\265s");
	else if (value < 1000000000)
		put_decimal(p, (size_t) (end - p), value, 1000000, "ms");
	else
	{
		uint64_t minutes = value / 60000000000u;

		if (minutes >= 60)
			p += snprintf(p, (size_t) (end - p), "%" PRIu64 "h", minutes / 60);
		if (minutes > 0)
			p += snprintf(p, (size_t) (end - p), "%" PRIu64 "m", minutes % 60);
		put_decimal(p, (size_t) (end - p), value % 60000000000u, 1000000000u, "s");
	}
	return buffer;
}

static const Unit size_units[] = {
	{"TiB", (uint64_t) 1 << 40}, {"GiB", 1 << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10}, {"", 1},
};

bool
size_parse(const char *text, int64_t *bytes)
{
	uint64_t number;

	if (!take_digits(&text, &number))
		return false;
	for (size_t i = 0; i < lengthof(size_units); i++)
	{
		if (strcmp(text, size_units[i].name) != 0)
			continue;
		if (number > (uint64_t) INT64_MAX / size_units[i].factor)
			return false;
		*bytes = (int64_t) (number * size_units[i].factor);
		return true;
	}
	return false;
}

const char *
size_format(char buffer[UNITS_TEXT_SIZE], int64_t bytes)
{
	size_t i = 0;

	while (bytes == 0 || bytes % (int64_t) size_units[i].factor != 0)
	{
		if (++i == lengthof(size_units) - 1)
			break;
	}
	(void) snprintf(buffer, UNITS_TEXT_SIZE, "%" PRId64 "%s",
					bytes / (int64_t) size_units[i].factor, size_units[i].name);
	return buffer;
}

const char *
size_round(char buffer[UNITS_TEXT_SIZE], int64_t bytes)
{
	static const char *const units[] = {"B", "kB", "MB", "GB", "TB", "PB", "EB"};
	double value = (double) bytes;
	size_t unit = 0;

	if (bytes < 10)
	{
		(void) snprintf(buffer, UNITS_TEXT_SIZE, "%" PRId64 " B", bytes);
		return buffer;
	}
	while (value >= 1000 && unit + 1 < lengthof(units))
	{
		value /= 1000;
		unit++;
	}
	value = (double) (int64_t) (value * 10 + 0.5) / 10;
	(void) snprintf(buffer, UNITS_TEXT_SIZE, value < 10 ? "%.1f %s" : "%.0f %s", value,
					units[unit]);
	return buffer;
}
