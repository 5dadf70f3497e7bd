/*
 * units.h
 *	  Reads and writes booleans and durations as Go does, and sizes as people do.  For server and tools.
 *
 * src/include/base/utils/units.h
 */
#ifndef UTILS_UNITS_H
#define UTILS_UNITS_H

#define UNITS_TEXT_SIZE 40 /* enough for every text that the functions below write */

/* Reads a boolean as Go's strconv.ParseBool does: "true", "T", "0".  Any other text is false. */
extern bool bool_parse(const char *text, bool *value);

/*
 * Reads a time as Go's time.ParseDuration does: "1h30m", "1.5s", "-2us".  Only 0 may lack a unit.
 * In addition, "d" is 24 hours.
 */
extern bool duration_parse(const char *text, int64_t *nanoseconds);
/* Writes a time as Go's Duration.String does: "1h0m0s", "1.5s", "250µs", "0s". */
extern const char *duration_format(char buffer[UNITS_TEXT_SIZE], int64_t nanoseconds);

/* Reads a size: a decimal number of bytes, or a number followed by KiB, MiB, GiB or TiB. */
extern bool size_parse(const char *text, int64_t *bytes);
/* Writes the exact size, with the largest unit that divides it: "16MiB", "1536KiB". */
extern const char *size_format(char buffer[UNITS_TEXT_SIZE], int64_t bytes);
/* Writes a rounded, human-readable size in units of a thousand: "5.1 MB", "82 kB". */
extern const char *size_round(char buffer[UNITS_TEXT_SIZE], int64_t bytes);

#endif /* UTILS_UNITS_H */
