/*
 * export.c
 *	  Passes a reloaded listening context to a process that cannot open files.
 *
 * The postmaster writes the credentials that it has validated to a sealed memfd, as a sequence of
 * items in DER.  Both sides run the same program, and the reader trusts the writer.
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
	EXPORT_CA,
	EXPORT_CRL,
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
export_der(int file, ExportKind kind, const void *object)
{
	uint8_t *bytes = NULL;
	int length = kind == EXPORT_CRL ? i2d_X509_CRL(object, &bytes) : i2d_X509_AUX(object, &bytes);
	bool ok = export_item(file, kind, bytes, length);

	OPENSSL_free(bytes);
	return ok;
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
	for (int i = 0; ok && i < sk_X509_num(context->trusted); i++)
		ok = export_der(file, EXPORT_CA, sk_X509_value(context->trusted, i));
	for (int i = 0; ok && i < sk_X509_CRL_num(context->revoked); i++)
		ok = export_der(file, EXPORT_CRL, sk_X509_CRL_value(context->revoked, i));
	ok = ok && SSL_CTX_get_tlsext_ticket_keys(context->ssl_context, keys, sizeof(keys)) == 1 &&
		 export_item(file, EXPORT_TICKET_KEYS, keys, sizeof(keys)) &&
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
	X509_CRL *crl;

	switch (kind)
	{
		case EXPORT_KEY:
			return (context->key = d2i_AutoPrivateKey(NULL, &der, length)) != NULL;
		case EXPORT_CERTIFICATE:
			return (context->certificate = d2i_X509_AUX(NULL, &der, length)) != NULL;
		case EXPORT_CHAIN:
		case EXPORT_CA:
			certificate = d2i_X509_AUX(NULL, &der, length);
			if (certificate != NULL &&
				sk_X509_push(kind == EXPORT_CA ? context->trusted : context->chain, certificate) >
					0)
				return true;
			X509_free(certificate);
			return false;
		case EXPORT_CRL:
			crl = d2i_X509_CRL(NULL, &der, length);
			if (crl != NULL && sk_X509_CRL_push(context->revoked, crl) > 0)
				return true;
			X509_CRL_free(crl);
			return false;
		case EXPORT_TICKET_KEYS:
			return SSL_CTX_set_tlsext_ticket_keys(context->ssl_context, bytes, length) == 1;
	}
	return false;
}

/* Uses pread(), because other processes share the file offset. */
static bool
import_items(TlsContext *context, int file)
{
	ExportHeader header;
	off_t offset = 0;
	bool ok;

	context->chain = sk_X509_new_null();
	context->trusted = sk_X509_new_null();
	context->revoked = sk_X509_CRL_new_null();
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
	return ok;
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
