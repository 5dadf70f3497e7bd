/*
 * report.c
 *	  Writes findings to standard output, where rusdctl reads and formats them.
 *
 * src/backend/backup/verify/report.c
 */
#include "rusd.h"

#include <signal.h>
#include <stdarg.h>
#include <sys/prctl.h>

#include "backup/restore/spill.h"
#include "backup/verify/verify.h"
#include "base/utils/config.h"
#include "base/utils/log.h"

static bool has_error;

bool
report_begin(int argc, char **argv)
{
	/* Nothing here needs cleaning up, and the locks must not outlive rusdctl. */
	(void) prctl(PR_SET_PDEATHSIG, SIGKILL);
	/* The server log would repeat the findings, with advice that is meant for a running member. */
	if (config_parse(argc, argv) >= 0 || log_open("panic", "console", "stderr") != RUSD_OK)
		return false;
	spill_begin((Bytes){0});
	return true;
}

printf_like(2, 0) static void report_write(Finding finding, const char *format, va_list arguments)
{
	const char *file = finding.file != NULL ? finding.file : "";
	char message[1024];
	Bytes strings[] = {{(const uint8_t *) file, strlen(file)},
					   {(const uint8_t *) message, 0},
					   finding.key,
					   finding.range_end};
	FindingHeader header = {.magic = FINDING_MAGIC,
							.kind = (uint16_t) finding.kind,
							.scope = (uint16_t) finding.scope,
							.first = finding.first,
							.last = finding.last};

	(void) vsnprintf(message, sizeof(message), format, arguments);
	strings[1].length = strlen(message);
	for (size_t i = 0; i < lengthof(strings); i++)
		header.lengths[i] = (uint32_t) strings[i].length;
	/* report_end() checks for write errors. */
	(void) fwrite(&header, sizeof(header), 1, stdout);
	for (size_t i = 0; i < lengthof(strings); i++)
		if (strings[i].length > 0)
			(void) fwrite(strings[i].data, strings[i].length, 1, stdout);
}

void
report_finding(Finding finding, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	report_write(finding, format, arguments);
	va_end(arguments);
}

Status
report_error(const char *file, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	report_write((Finding){.kind = FINDING_ERROR, .file = file}, format, arguments);
	va_end(arguments);
	has_error = true;
	return RUSD_INVALID;
}

int
report_end(Status status, int64_t revision, uint64_t index)
{
	spill_end();
	if (status != RUSD_OK && !has_error)
		(void) report_error(NULL, "could not read the data: %s", status_text(status));
	if (!has_error)
		report_finding(
			(Finding){.kind = FINDING_RESULT, .first = (uint64_t) revision, .last = index}, "done");
	return fflush(stdout) != 0 || ferror(stdout) || has_error;
}

void *
array_append(void *array, size_t *count, size_t item_bytes)
{
	uint8_t *items;

	memcpy(&items, array, sizeof(items));
	if ((*count & (*count - 1)) == 0)
		items = reallocarray(items, Max(2 * *count, 1), item_bytes);
	if (items == NULL)
		_Exit(report_end(RUSD_NO_MEMORY, 0, 0));
	memcpy(array, &items, sizeof(items));
	return memset(items + (*count)++ * item_bytes, 0, item_bytes);
}
