/*
 * fuzz_pem.c
 *	  Any bytes as a PEM file, and as the content of a block that OpenSSL has encoded.
 *
 * test/fuzz/fuzz_pem.c
 */
#include "rusd.h"

#include <openssl/pem.h>

#include "../../src/backend/network/tls/tls_int.h"

extern int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
read_as_text(const uint8_t *data, size_t size, bool allows_indentation)
{
	PemReader reader = {
		.rest = {data, size}, .buffer = malloc(size), .allows_indentation = allows_indentation};
	PemBlock block;

	for (int line = 0; pem_next(&reader, &block); line = block.line)
	{
		Check(block.line > line && block.line <= reader.line);
		if (block.error != NULL)
			continue;
		Check(block.der.length > 0 && block.der.length < size);
		Check(block.label.data > data && block.label.data + block.label.length < data + size);
	}
	Check(reader.rest.length == 0);
	free(reader.buffer);
}

static void
read_as_content(const uint8_t *data, size_t size)
{
	BIO *bio = BIO_new(BIO_s_mem());
	PemReader reader = {.line = 0};
	PemBlock block;
	char *text;

	Check(PEM_write_bio(bio, "A", "", data, (long) size) > 0);
	reader.rest.length = (size_t) BIO_get_mem_data(bio, &text);
	reader.rest.data = (const uint8_t *) text;
	reader.buffer = malloc(reader.rest.length);
	Check(pem_next(&reader, &block) && block.error == NULL);
	Check(block.der.length == size && memcmp(block.der.data, data, size) == 0);
	Check(!pem_next(&reader, &block));
	free(reader.buffer);
	BIO_free(bio);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	if (size == 0)
		return 0;
	read_as_text(data, size, false);
	read_as_text(data, size, true);
	read_as_content(data, size);
	return 0;
}
