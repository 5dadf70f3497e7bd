/*
 * library.c
 *	  What OpenSSL is made to do in another way: it erases memory, and reads public keys directly.
 *
 * src/backend/tls/library.c
 */
/* Engines are deprecated. */
#define OPENSSL_SUPPRESS_DEPRECATED
#include "rusd.h"

#include <malloc.h>

#include "tls/heap.h"
#include "tls_int.h"

/* ==== memory ==== */

/*
 * For postmaster, peer processes and tools.  Processes that are forked later inherit all memory.
 * No piece of a key may remain in it [tls-1].
 */

static bool erasing;

static void *
tls_memory_take_memory(size_t size, const char *file, int line)
{
	void *memory = tls_heap_take(size);

	(void) file;
	(void) line;
	return memory != NULL ? memory : malloc(size);
}

static size_t
size_of_memory(void *memory)
{
	return tls_heap_has(memory) ? tls_heap_size(memory) : malloc_usable_size(memory);
}

static void
give_memory(void *memory, const char *file, int line)
{
	(void) file;
	(void) line;
	if (erasing && memory != NULL)
		explicit_bzero(memory, size_of_memory(memory));
	if (tls_heap_has(memory))
		tls_heap_give(memory);
	else
		free(memory);
}

static void *
resize_memory(void *memory, size_t size, const char *file, int line)
{
	void *other;

	if (memory != NULL && !erasing && !tls_heap_has(memory))
		return realloc(memory, size);
	other = tls_memory_take_memory(size, file, line);
	if (other != NULL && memory != NULL)
	{
		memcpy(other, memory, Min(size, size_of_memory(memory)));
		give_memory(memory, file, line);
	}
	return other;
}

void
tls_set_up_memory(void)
{
	/* If OpenSSL refuses these functions, an earlier call has set them. */
	(void) CRYPTO_set_mem_functions(tls_memory_take_memory, resize_memory, give_memory);
}

bool
tls_erase_freed(bool wanted)
{
	bool before = erasing;

	erasing = wanted;
	return before;
}

/* ==== public keys ==== */

/*
 * Before version 3.5, OpenSSL looks for a decoder each time it reads a public key, among all
 * decoders of all providers.  This takes a quarter of a handshake.  If an engine says that it has
 * methods for a kind of key, OpenSSL reads such keys directly.  So this engine names the library's
 * own methods.
 */

#include "rusd.h"

#include "tls_int.h"

#ifdef TLS_KEYS_NEED_HELP

#include <openssl/engine.h>

static const int kinds[] = {NID_X9_62_id_ecPublicKey, NID_rsaEncryption};

static int
give_method(ENGINE *engine, EVP_PKEY_METHOD **method, const int **all, int kind)
{
	(void) engine;
	if (method == NULL)
	{
		*all = kinds;
		return lengthof(kinds);
	}
	*method = (EVP_PKEY_METHOD *) (uintptr_t) EVP_PKEY_meth_find(kind);
	return *method != NULL;
}

/* If anything fails, OpenSSL looks for decoders as before. */
void
tls_read_keys_directly(bool wanted)
{
	static ENGINE *engine;

	if (!wanted)
	{
		if (engine != NULL)
			ENGINE_unregister_pkey_meths(engine);
		return;
	}
	if (engine == NULL && (engine = ENGINE_new()) != NULL)
	{
		(void) ENGINE_set_id(engine, "rusd");
		(void) ENGINE_set_name(engine, "reads public keys directly");
		(void) ENGINE_set_pkey_meths(engine, give_method);
	}
	if (engine != NULL)
		(void) ENGINE_register_pkey_meths(engine);
}

#else

void
tls_read_keys_directly(bool wanted)
{
	(void) wanted;
}

#endif
