/*
 * fuzz_config_file.c
 *	  Any bytes as the file of --config-file: taken, or refused with a reason.
 *
 * test/fuzz/fuzz_config_file.c
 */
#include "rusd.h"

#include "../../src/backend/base/utils/config_int.h"

extern int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static char text[TEXT_FILE_MAX + 1];
	char error[CONFIG_ERROR_SIZE];

	if (size > TEXT_FILE_MAX)
		return 0;
	params_set_defaults(&config);
	memcpy(text, data, size);
	text[size] = '\0';
	if (config_file_parse(text, size, error))
		(void) config_check(&config, error);
	else
		Check(error[0] != '\0');
	return 0;
}
