/*
 * library.c
 *	  Process-wide OpenSSL setup, and error messages.
 *
 * OpenSSL's decoders free intermediate copies of a private key without erasing them, and children
 * would inherit those copies.  So freed memory is erased while a key is being handled [tls-1].
 *
 * src/backend/network/tls/library.c
 */
#include "rusd.h"

#include <malloc.h>
#include <stdarg.h>

#include "tls_int.h"

static bool erasing;

static void *
hook_malloc(size_t size, const char *file, int line)
{
	(void) file;
	(void) line;
	return malloc(size);
}

static void
hook_free(void *memory, const char *file, int line)
{
	(void) file;
	(void) line;
	if (erasing && memory != NULL)
		OPENSSL_cleanse(memory, malloc_usable_size(memory));
	free(memory);
}

static void *
hook_realloc(void *memory, size_t size, const char *file, int line)
{
	void *moved;

	if (!erasing || memory == NULL)
		return realloc(memory, size);
	moved = hook_malloc(size, file, line);
	if (moved != NULL)
	{
		memcpy(moved, memory, Min(size, malloc_usable_size(memory)));
		hook_free(memory, file, line);
	}
	return moved;
}

void
tls_set_up_memory(void)
{
	/* If OpenSSL refuses these functions, an earlier call has set them. */
	(void) CRYPTO_set_mem_functions(hook_malloc, hook_realloc, hook_free);
}

bool
tls_erase_freed(bool wanted)
{
	bool before = erasing;

	erasing = wanted;
	return before;
}

const char *
tls_library_error(void)
{
	static thread_local char code[128];
	unsigned long error = ERR_get_error();
	const char *reason = ERR_reason_error_string(error);

	ERR_clear_error();
	if (error == 0)
		return "OpenSSL failed without reporting a reason";
	if (ERR_SYSTEM_ERROR(error))
		return strerror(ERR_GET_REASON(error));
	if (reason != NULL)
		return reason;
	ERR_error_string_n(error, code, sizeof(code));
	return code;
}

void
tls_message_add(char *message, size_t size, const char *format, ...)
{
	size_t used = strlen(message);
	va_list arguments;

	snprintf(message + used, size - used, "%s", used > 0 ? "; " : "");
	used = strlen(message);
	va_start(arguments, format);
	vsnprintf(message + used, size - used, format, arguments);
	va_end(arguments);
}

const char *
tls_library_version(void)
{
	return OpenSSL_version(OPENSSL_VERSION_STRING);
}
