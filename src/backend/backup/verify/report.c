/*
 * report.c
 *	  Collects the findings of verify and salvage.
 *
 * src/backend/backup/verify/report.c
 */
#include "rusd.h"

#include <stdarg.h>

#include "backup/verify/verify.h"

static Findings findings;

static void *
require_memory(void *memory)
{
	if (memory != NULL)
		return memory;
	(void) fputs("Error: out of memory\n", stderr);
	exit(1);
}

/* Returns a copy that ends with a zero byte. */
static void *
report_copy(const void *data, size_t length)
{
	void *copy = require_memory(arena_zalloc(&findings.strings, length + 1));

	return length > 0 ? memcpy(copy, data, length) : copy;
}

void
report_finding(Finding finding, const char *format, ...)
{
	char message[1024];
	va_list arguments;

	Assert(finding.kind <= FINDING_ERROR && finding.scope <= SCOPE_ENTRIES);
	va_start(arguments, format);
	(void) vsnprintf(message, sizeof(message), format, arguments);
	va_end(arguments);
	finding.message = report_copy(message, strlen(message));
	finding.file = finding.file != NULL ? report_copy(finding.file, strlen(finding.file)) : "";
	finding.key.data = report_copy(finding.key.data, finding.key.length);
	finding.range_end.data = report_copy(finding.range_end.data, finding.range_end.length);
	*(Finding *) array_append(&findings.items, &findings.count, sizeof(finding)) = finding;
	findings.has[finding.kind] = true;
}

Findings *
report_end(Status status, int64_t revision, uint64_t index)
{
	if (status != RUSD_OK && !findings.has[FINDING_ERROR])
		(void) report_error(NULL, "could not read the data: %s", status_text(status));
	findings.revision = revision;
	findings.last_index = index;
	return &findings;
}

void *
array_append(void *array, size_t *count, size_t item_bytes)
{
	uint8_t *items;

	memcpy(&items, array, sizeof(items));
	if ((*count & (*count - 1)) == 0)
		items = require_memory(reallocarray(items, Max(2 * *count, 1), item_bytes));
	memcpy(array, &items, sizeof(items));
	return memset(items + (*count)++ * item_bytes, 0, item_bytes);
}
