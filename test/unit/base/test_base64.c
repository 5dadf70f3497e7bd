/*
 * test_base64.c
 *	  The base64 codec against OpenSSL's encoder, and what the decoder reports.
 *
 * test/unit/base/test_base64.c
 */
#include "rusd.h"

#include <openssl/evp.h>

#include "../fixtures/cmocka_all.h"
#include "base/utils/base64.h"

static Base64Decoder
decode_all(const char *text, uint8_t *bytes, size_t *length)
{
	Base64Decoder decoder = {0};

	for (*length = 0; *text != '\0'; text++)
	{
		int byte = base64_decode(&decoder, (uint8_t) *text);

		if (byte >= 0)
			bytes[(*length)++] = (uint8_t) byte;
	}
	return decoder;
}

static void
every_length_round_trips(void **state)
{
	uint8_t bytes[300], decoded[sizeof(bytes)], want[BASE64_LENGTH(sizeof(bytes)) + 1];

	(void) state;
	for (size_t i = 0; i < sizeof(bytes); i++)
		bytes[i] = (uint8_t) (i * 167);
	for (size_t length = 0, got; length <= sizeof(bytes); length++)
	{
		char text[sizeof(want)] = "";

		assert_int_equal(base64_encode(bytes, length, text),
						 EVP_EncodeBlock(want, bytes, (int) length));
		assert_string_equal(text, (char *) want);
		assert_false(decode_all(text, decoded, &got).is_invalid);
		assert_int_equal(got, length);
		assert_memory_equal(decoded, bytes, length);
	}
}

static void
alphabets_and_padding_are_reported(void **state)
{
	uint8_t bytes[8];
	size_t length;
	Base64Decoder url = decode_all("-_8", bytes, &length), standard;

	(void) state;
	assert_memory_equal(bytes, "\xfb\xff", 2);
	assert_true(url.has_url && !url.has_standard && url.digits == 3 && url.padding == 0);
	standard = decode_all("+/8=", bytes, &length);
	assert_true(standard.has_standard && !standard.has_url && standard.padding == 1);
	assert_true(decode_all("YQ=Q", bytes, &length).is_invalid);
	assert_true(decode_all("Y Q", bytes, &length).is_invalid);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(every_length_round_trips),
		cmocka_unit_test(alphabets_and_padding_are_reported),
	};

	return cmocka_run_group_tests_name("base64", tests, NULL, NULL);
}
