/*
 * library.c
 *	  Process-wide OpenSSL setup.
 *
 * OpenSSL's decoders free intermediate copies of a private key without erasing them, and children
 * would inherit those copies.  So freed memory is erased while a key is being handled [tls-1].
 *
 * src/backend/network/tls/library.c
 */
#include "rusd.h"

#include <malloc.h>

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
tls_library_version(void)
{
	return OpenSSL_version(OPENSSL_VERSION_STRING);
}
