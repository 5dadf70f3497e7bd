/*
 * fuzz_probe.c
 *	  Any bytes as the request and as the response of a probe (doc/internals/formats/probe.md).
 *
 * What is accepted survives its encoding.
 *
 * test/fuzz/fuzz_probe.c
 */
#include "rusd.h"

#include "replication/membership/probe.h"

extern int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
read_request(Bytes value)
{
	ProbeRequest request = probe_request_decode(value);
	char text[PROBE_REQUEST_BYTES];
	ProbeRequest again;

	probe_request_encode(&request, text);
	again = probe_request_decode((Bytes){(const uint8_t *) text, strlen(text)});
	Check(memcmp(&again, &request, sizeof(again)) == 0);
}

static void
read_report(const char *text)
{
	static ProbeReport report, again;
	static char encoded[PROBE_RESPONSE_BYTES];

	if (!probe_report_decode(text, &report))
		return;
	Check(report.state < PROBE_STATE_COUNT);
	probe_report_encode(&report, encoded);
	Check(probe_report_decode(encoded, &again) && again.state == report.state);
	Check(memcmp(&again.token, &report.token,
				 offsetof(ProbeReport, name) - offsetof(ProbeReport, token)) == 0);
	Check(strcmp(again.name, report.name) == 0 && strcmp(again.extra, report.extra) == 0);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *text = strndup((const char *) data, size);

	Check(text != NULL);
	read_request((Bytes){data, size});
	read_report(text);
	free(text);
	return 0;
}
