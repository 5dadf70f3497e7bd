/*
 * fuzz_dns.c
 *	  Any bytes as a DNS response.  A positive one has a record, and every name fits its buffer.
 *
 * test/fuzz/fuzz_dns.c
 */
#include "rusd.h"

#include <arpa/nameser.h>

#include "../../src/backend/base/port/resolve_int.h"

extern int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
count_record(void *count, const DnsRecord *record)
{
	Check(record->name == NULL || strlen(record->name) < SRV_TARGET_BYTES);
	++*(int *) count;
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const int types[] = {ns_t_a, ns_t_aaaa, ns_t_ptr, ns_t_srv};

	for (size_t i = 0; i < lengthof(types); i++)
	{
		const char *error = NULL;
		int count = 0;
		DnsParseResult verdict =
			dns_parse((Bytes){data, size}, types[i], count_record, &count, &error);

		Check(verdict != DNS_FOUND || count > 0);
		Check(verdict != DNS_FAILED || error != NULL);
	}
	return 0;
}
