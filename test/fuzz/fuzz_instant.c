/*
 * fuzz_instant.c
 *	  Any bytes as a point in time.
 *
 * test/fuzz/fuzz_instant.c
 */
#include "rusd.h"

#include <time.h>

#include "base/utils/instant.h"

#define NOW_MS UINT64_C(1797859400000)

extern int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
check_text(const char *text)
{
	char message[INSTANT_TEXT_SIZE], echo[INSTANT_TEXT_SIZE];
	Instant instant, absolute, again;
	bool is_absolute = instant_parse(text, INSTANT_ABSOLUTE, &absolute, message);

	if (!instant_parse(text, NOW_MS, &instant, message))
	{
		Check(!is_absolute && *message != '\0');
		for (const char *at = message; *at != '\0'; at++)
			Check(*at >= ' ' && *at <= '~');
		return;
	}
	Check(instant.last_ms == instant.first_ms || instant.last_ms == instant.first_ms + 999);
	Check(instant.last_ms != 0);
	if (is_absolute)
		Check(absolute.first_ms == instant.first_ms && absolute.last_ms == instant.last_ms);
	else
		Check(instant.first_ms / 1000 <= NOW_MS / 1000);
	/* What is echoed can be given again. */
	echo[strcspn(instant_describe(echo, instant, NOW_MS), " ")] = '\0';
	Check(instant_parse(echo, INSTANT_ABSOLUTE, &again, message));
	Check(again.first_ms == instant.first_ms);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *text = calloc(size + 1, 1);

	Check(text != NULL && setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1) == 0);
	tzset();
	if (size > 0)
		memcpy(text, data, size);
	check_text(text);
	free(text);
	return 0;
}
