/*
 * export.c
 *	  Passes a reloaded listening context to a process that cannot open files.
 *
 * The postmaster writes the credentials that it has validated to a sealed memfd, as a sequence of
 * items in DER.  The image of trust.c follows on its own pages, which all readers map.  Both sides run
 * the same program, and the reader trusts the writer.
 *
 * src/backend/network/tls/export.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include "tls_int.h"

typedef enum ExportKind
{
	EXPORT_KEY,
	EXPORT_CERTIFICATE,
	EXPORT_CHAIN,
	EXPORT_TRUST_LENGTH,
	EXPORT_TICKET_KEYS /* always last */
} ExportKind;

typedef struct ExportHeader
{
	ExportKind kind;
	int length;
} ExportHeader;

static bool
export_item(int file, ExportKind kind, const uint8_t *bytes, int length)
{
	ExportHeader header = {kind, length};

	return length > 0 && write(file, &header, sizeof(header)) == sizeof(header) &&
		   write(file, bytes, (size_t) length) == length;
}

static bool
export_der(int file, ExportKind kind, const X509 *certificate)
{
	uint8_t *bytes = NULL;
	int length = i2d_X509_AUX(certificate, &bytes);
	bool ok = export_item(file, kind, bytes, length);

	OPENSSL_free(bytes);
	return ok;
}

static off_t
trust_offset(off_t end_of_items)
{
	return (off_t) AlignUp((size_t) end_of_items, (size_t) sysconf(_SC_PAGESIZE));
}

static bool
export_trust(int file, Bytes trust)
{
	return trust.length == 0 ||
		   (lseek(file, trust_offset(lseek(file, 0, SEEK_CUR)), SEEK_SET) > 0 &&
			write(file, trust.data, trust.length) == (ssize_t) trust.length);
}

int
tls_context_export(const TlsContext *context)
{
	int file = memfd_create("rusd-tls", MFD_CLOEXEC | MFD_ALLOW_SEALING);
	uint8_t keys[TICKET_KEYS_BYTES];
	bool ok;

	Assert(context->listens);
	if (file < 0)
		return -1;
	ok = export_item(file, EXPORT_KEY, context->kept_key.data, (int) context->kept_key.length) &&
		 export_der(file, EXPORT_CERTIFICATE, context->certificate);
	for (int i = 0; ok && i < sk_X509_num(context->chain); i++)
		ok = export_der(file, EXPORT_CHAIN, sk_X509_value(context->chain, i));
	ok = ok && export_item(file, EXPORT_TRUST_LENGTH, (const uint8_t *) &context->trust.length,
						   sizeof(context->trust.length));
	ok = ok && SSL_CTX_get_tlsext_ticket_keys(context->ssl_context, keys, sizeof(keys)) == 1 &&
		 export_item(file, EXPORT_TICKET_KEYS, keys, sizeof(keys)) &&
		 export_trust(file, context->trust) &&
		 fcntl(file, F_ADD_SEALS, F_SEAL_WRITE | F_SEAL_GROW | F_SEAL_SHRINK | F_SEAL_SEAL) == 0;
	OPENSSL_cleanse(keys, sizeof(keys));
	if (!ok)
		close(file);
	return ok ? file : -1;
}

static bool
import_item(TlsContext *context, ExportKind kind, uint8_t *bytes, int length)
{
	const uint8_t *der = bytes;
	X509 *certificate;

	switch (kind)
	{
		case EXPORT_KEY:
			return (context->key = d2i_AutoPrivateKey(NULL, &der, length)) != NULL;
		case EXPORT_CERTIFICATE:
			return (context->certificate = d2i_X509_AUX(NULL, &der, length)) != NULL;
		case EXPORT_CHAIN:
			certificate = d2i_X509_AUX(NULL, &der, length);
			if (certificate != NULL && sk_X509_push(context->chain, certificate) > 0)
				return true;
			X509_free(certificate);
			return false;
		case EXPORT_TRUST_LENGTH:
			memcpy(&context->trust.length, bytes, sizeof(context->trust.length));
			return true;
		case EXPORT_TICKET_KEYS:
			return SSL_CTX_set_tlsext_ticket_keys(context->ssl_context, bytes, length) == 1;
	}
	return false;
}

static bool
import_trust(TlsContext *context, int file, off_t end_of_items)
{
	void *image =
		mmap(NULL, context->trust.length, PROT_READ, MAP_PRIVATE, file, trust_offset(end_of_items));

	context->trust.data = image == MAP_FAILED ? NULL : image;
	return image != MAP_FAILED;
}

/* Uses pread(), because other processes share the file offset. */
static bool
import_items(TlsContext *context, int file)
{
	ExportHeader header;
	off_t offset = 0;
	bool ok;

	context->chain = sk_X509_new_null();
	do
	{
		uint8_t *bytes;

		if (pread(file, &header, sizeof(header), offset) != sizeof(header) || header.length <= 0)
			return false;
		offset += (off_t) sizeof(header);
		bytes = OPENSSL_malloc((size_t) header.length);
		ok = bytes != NULL && pread(file, bytes, (size_t) header.length, offset) == header.length &&
			 import_item(context, header.kind, bytes, header.length);
		OPENSSL_clear_free(bytes, (size_t) header.length);
		offset += header.length;
	} while (ok && header.kind != EXPORT_TICKET_KEYS);
	return ok && (!context->demands || import_trust(context, file, offset));
}

TlsContext *
tls_context_import(const TlsOptions *options, int file)
{
	TlsContext *context = tls_context_new(options);
	bool before = tls_erase_freed(true);
	char message[256];

	if (context != NULL &&
		(!import_items(context, file) ||
		 tls_context_configure(options, context, message, sizeof(message)) != RUSD_OK))
	{
		tls_context_destroy(context);
		context = NULL;
	}
	(void) tls_erase_freed(before);
	return context;
}
