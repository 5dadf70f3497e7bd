/*
 * keys.h
 *	  Reads keys from files, for code that signs or verifies without a connection.
 *
 * The files may have the same forms as those of certificates.  One form is PEM, also with a byte
 * order mark, any line ends, and text or other blocks before the key.  The other form is DER.  On
 * failure each function says in message which file is bad and why.  The bytes of the file are
 * erased from memory after reading, and so is all memory that OpenSSL frees during that time.
 *
 * src/include/network/tls/keys.h
 */
#ifndef TLS_KEYS_H
#define TLS_KEYS_H

typedef struct evp_pkey_st EVP_PKEY; /* OpenSSL's type */

/* Reads a private key in PKCS#1, PKCS#8 or SEC1, without encryption. */
must_check extern Status tls_load_key(const char *path, EVP_PKEY **result, char *message,
									  size_t size);
/* Reads a public key.  In PEM it is a PUBLIC KEY, an RSA PUBLIC KEY, or part of a certificate. */
must_check extern Status tls_load_public_key(const char *path, EVP_PKEY **result, char *message,
											 size_t size);
/* Takes all bytes of the file as a secret for HMAC. */
must_check extern Status tls_load_secret(const char *path, EVP_PKEY **result, char *message,
										 size_t size);

#endif /* TLS_KEYS_H */
