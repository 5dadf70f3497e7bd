/*
 * keys.h
 *	  Reads keys from files, for code that signs or verifies without a connection.
 *
 * A file is PEM or DER, and may be a pipe, so these functions may block.  On failure they append the
 * file's name and the reason to `message`.  On success they do so if they skipped a malformed PEM
 * block, which the caller should report.  The bytes of the file are erased from memory after
 * reading, and so is all memory that OpenSSL frees during that time.
 *
 * src/include/network/tls/keys.h
 */
#ifndef TLS_KEYS_H
#define TLS_KEYS_H

typedef struct evp_pkey_st EVP_PKEY; /* OpenSSL's type */

/* Reads a private key in PKCS#1, PKCS#8 or SEC1, without encryption. */
extern Status tls_load_key(const char *path, EVP_PKEY **result, char *message, size_t size);
/* Reads a public key in PKIX or PKCS#1, or that of a certificate. */
extern Status tls_load_public_key(const char *path, EVP_PKEY **result, char *message, size_t size);
/* Takes all bytes of the file as a secret for HMAC. */
extern Status tls_load_secret(const char *path, EVP_PKEY **result, char *message, size_t size);

#endif /* TLS_KEYS_H */
