/*
 * test_certificates.c
 *	  Chain verification: OpenSSL's rules, and the adjustments for etcd's users [tls-5].
 *
 * test/unit/network/test_certificates.c
 */
#include "rusd.h"

#include "../../../src/backend/network/tls/tls_int.h"
#include "../fixtures/cmocka_all.h"

#include "../fixtures/certs_fixture.h"

#define NO_ID "subjectKeyIdentifier=none\nauthorityKeyIdentifier=none\n"
#define IDS "subjectKeyIdentifier=hash\nauthorityKeyIdentifier=keyid\n"
#define SIGNS "basicConstraints=critical,CA:TRUE\nkeyUsage=critical,keyCertSign,cRLSign\n"
#define CA SIGNS IDS
#define LEAF "basicConstraints=CA:FALSE\nextendedKeyUsage=clientAuth,serverAuth\n"

static const CertSpec specs[] = {
	{"ca", .extensions = CA},
	{"leaf", .issuer = "ca", .extensions = LEAF IDS},
	{"bare", .issuer = "ca"},
	{"stranger", .extensions = CA},
	{"strange", .issuer = "stranger", .extensions = LEAF IDS},

	/* an authority that has been renewed: the same name, another key */
	{"old", "renewed", .extensions = SIGNS NO_ID},
	{"new", "renewed", .extensions = SIGNS NO_ID},
	{"of-old", .issuer = "old", .extensions = LEAF NO_ID},
	{"of-new", .issuer = "new", .extensions = LEAF NO_ID},
	/* the same, and all say which key is meant */
	{"old-id", "renewed-id", .extensions = CA},
	{"new-id", "renewed-id", .extensions = CA},
	{"of-old-id", .issuer = "old-id", .extensions = LEAF IDS},
	{"of-new-id", .issuer = "new-id", .extensions = LEAF IDS},
	/* another certificate for the same key: one has expired, one gives the key another id */
	{"expired-ca", "ca", .extensions = CA, .key = "ca", .from = -9, .until = -1},
	{"early-ca", "ca", .extensions = CA, .key = "ca", .from = 1, .until = 9},
	{"again", "ca", .extensions = SIGNS "subjectKeyIdentifier=01:02\n", .key = "ca"},
	{"capitals", "CA", .extensions = CA, .key = "ca"},
	{"printable", "ca", .extensions = CA, .key = "ca", .string_type = V_ASN1_PRINTABLESTRING},

	/* authorities between; one is signed by two, and two sign each other */
	{"between", .issuer = "ca", .extensions = CA},
	{"far", .issuer = "between", .extensions = LEAF IDS},
	{"between-2", "between", .issuer = "ca", .extensions = CA},
	{"far-2", .issuer = "between-2", .extensions = LEAF NO_ID},
	{"crossed", "between", .issuer = "stranger", .extensions = CA, .key = "between"},
	{"lower", .issuer = "between", .extensions = CA},
	{"deep", .issuer = "lower", .extensions = LEAF IDS},
	{"circle-a", "a", .extensions = CA},
	{"circle-b", "b", .issuer = "circle-a", .extensions = CA},
	{"circle-c", "a", .issuer = "circle-b", .extensions = CA, .key = "circle-a"},
	{"round", .issuer = "circle-b", .extensions = LEAF IDS},

	/* who is no authority */
	{"self", .extensions = LEAF "subjectAltName=DNS:localhost\n"},
	{"by-leaf", .issuer = "leaf", .extensions = LEAF},
	{"self-x", .extensions = "subjectKeyIdentifier=hash\n"},
	{"by-self-x", .issuer = "self-x", .extensions = LEAF},
	{"v1", .version = 1},
	{"by-v1", .issuer = "v1", .extensions = LEAF},
	{"v1-between", .issuer = "ca", .version = 1},
	{"v2-between", .issuer = "ca", .version = 2, .extensions = CA},
	{"by-v2-between", .issuer = "v2-between", .extensions = LEAF},
	{"by-v1-between", .issuer = "v1-between", .extensions = LEAF},
	{"no-sign", .extensions = "basicConstraints=CA:TRUE\nkeyUsage=digitalSignature,cRLSign\n"},
	{"by-no-sign", .issuer = "no-sign", .extensions = LEAF},
	{"no-usage", .extensions = "basicConstraints=CA:TRUE\n"},
	{"by-no-usage", .issuer = "no-usage", .extensions = LEAF},

	/* leaves with the subject of their CA */
	{"twin", "renewed", .issuer = "new", .extensions = LEAF NO_ID},
	{"twin-forged", "renewed", .extensions = LEAF NO_ID},
	{"twin-expired", "renewed", .issuer = "new", .extensions = NO_ID, .from = -9, .until = -1},
	{"twin-sha1", "renewed", .issuer = "new", .extensions = NO_ID, .digest = "SHA1"},
	{"twin-server", "renewed", .issuer = "new", .extensions = "extendedKeyUsage=serverAuth\n"},
	{"twin-of-ca", "ca", .issuer = "ca", .extensions = NO_ID},
	{"twin-ids", "ca", .issuer = "ca", .extensions = LEAF IDS},
	{"rollover", "ca", .issuer = "ca", .extensions = CA},
	{"by-rollover", .issuer = "rollover", .extensions = LEAF IDS},
	{"twin-of-leaf", "self", .issuer = "self", .extensions = NO_ID},
	{"constrained", .extensions = SIGNS "nameConstraints=permitted;DNS:a\n"},
	{"twin-outside", "constrained", .issuer = "constrained",
	 .extensions = "subjectAltName=DNS:b\n"},
	{"expired-of-new", .issuer = "new", .extensions = NO_ID, .from = -9, .until = -1},

	/* how many authorities may follow */
	{"path-0", .extensions = "basicConstraints=CA:TRUE,pathlen:0\n"},
	{"by-path-0", .issuer = "path-0", .extensions = LEAF},
	{"below-0", .issuer = "path-0", .extensions = SIGNS},
	{"by-below-0", .issuer = "below-0", .extensions = LEAF},
	{"path-1", .extensions = "basicConstraints=CA:TRUE,pathlen:1\n"},
	{"below-1", .issuer = "path-1", .extensions = SIGNS},
	{"by-below-1", .issuer = "below-1", .extensions = LEAF},
	{"same-0", "path-0", .issuer = "path-0", .extensions = SIGNS},
	{"by-same-0", .issuer = "same-0", .extensions = LEAF},
	{"leaf-path", .issuer = "ca", .extensions = "basicConstraints=CA:FALSE,pathlen:3\n"},
};

typedef struct Case
{
	const char *what;
	const char *certificate;
	const char *shown; /* certificates that come along with it */
	const char *trusted;
	int result;
} Case;

#define UNKNOWN X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY
#define SELF_SIGNED X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT
#define NOT_SIGNED X509_V_ERR_CERT_SIGNATURE_FAILURE

static const Case authorities[] = {
	{"its authority is trusted", "leaf", "", "ca", X509_V_OK},
	{"another is", "leaf", "", "stranger", UNKNOWN},
	{"nobody is", "leaf", "", "", UNKNOWN},
	{"it brings its authority along", "leaf", "ca", "ca", X509_V_OK},
	{"it brings an authority that is not trusted", "strange", "stranger", "ca",
	 X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN},

	{"renewed: the first has signed", "of-old", "", "old new", X509_V_OK},
	{"renewed: the second has", "of-new", "", "old new", X509_V_OK},
	{"renewed: only the other is trusted", "of-old", "", "new", NOT_SIGNED},
	{"renewed, with ids: the first", "of-old-id", "", "old-id new-id", X509_V_OK},
	{"renewed, with ids: the second", "of-new-id", "", "old-id new-id", X509_V_OK},
	{"renewed, with ids: only the other", "of-old-id", "", "new-id", NOT_SIGNED},
	{"an expired one beside a good one", "leaf", "", "expired-ca ca", X509_V_OK},
	{"a good one beside an expired one", "leaf", "", "ca expired-ca", X509_V_OK},
	{"an expired one alone", "leaf", "", "expired-ca", X509_V_ERR_CERT_HAS_EXPIRED},
	{"an early one alone", "leaf", "", "early-ca", X509_V_ERR_CERT_NOT_YET_VALID},
	{"an early and an expired one", "leaf", "", "early-ca expired-ca",
	 X509_V_ERR_CERT_NOT_YET_VALID},
	{"the same key by another id", "leaf", "", "again", X509_V_OK},
	{"the same key by a name in capitals", "leaf", "", "capitals", X509_V_OK},
	{"the same key by a name in letters of another kind", "leaf", "", "printable", X509_V_OK},
	{"each of them twice", "leaf", "leaf ca ca", "ca ca", X509_V_OK},

	{"renewed: the real reason is reported", "expired-of-new", "", "old new",
	 X509_V_ERR_CERT_HAS_EXPIRED},
	{"renewed: the old CA is presented", "of-old", "old", "new",
	 X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN},
	{"same subject", "twin", "", "old new", X509_V_OK},
	{"same subject, with key IDs", "twin-ids", "", "ca", X509_V_OK},
/* OpenSSL 4.0.1 ignores key IDs when it decides what is self-signed.  4.0.4 has the fix. */
#if !OPENSSL_VERSION_PREREQ(4, 0) || OPENSSL_VERSION_NUMBER >= 0x40000040
	{"same subject, with key IDs, CA not trusted", "twin-ids", "", "stranger", UNKNOWN},
	{"same subject, intermediate", "by-rollover", "rollover", "ca", X509_V_OK},
#elif OPENSSL_VERSION_PATCH == 1
	{"same subject, with key IDs, CA not trusted", "twin-ids", "", "stranger", SELF_SIGNED},
	{"same subject, intermediate", "by-rollover", "rollover", "ca",
	 X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN},
#endif
	{"same subject, CA presented", "twin", "twin new", "new", X509_V_OK},
	{"same subject, CA not trusted", "twin", "new", "old", SELF_SIGNED},
	{"same subject, forged", "twin-forged", "", "old new", SELF_SIGNED},
	{"same subject, pinned", "twin-forged", "", "old twin-forged new", X509_V_OK},
	{"same subject, expired", "twin-expired", "", "new", SELF_SIGNED},
	{"same subject, SHA-1", "twin-sha1", "", "new", SELF_SIGNED},
	{"same subject, wrong purpose", "twin-server", "", "new", SELF_SIGNED},
	{"same subject, CA expired", "twin-of-ca", "", "expired-ca", SELF_SIGNED},
	{"same subject, issuer is no CA", "twin-of-leaf", "", "self", SELF_SIGNED},
	{"same subject, name constraints", "twin-outside", "", "constrained", SELF_SIGNED},

	{"over one between", "far", "between", "ca", X509_V_OK},
	{"one between is missing", "far", "", "ca", UNKNOWN},
	{"the one between is trusted itself", "far", "", "between", X509_V_OK},
	{"two of a name between, the first", "far", "between between-2", "ca", X509_V_OK},
	{"two of a name between, the second", "far-2", "between between-2", "ca", X509_V_OK},
	{"signed by two, the first is trusted", "far", "between crossed", "ca", X509_V_OK},
	{"signed by two, the second is trusted", "far", "between crossed", "stranger", X509_V_OK},
	{"signed by two, none is trusted", "far", "between crossed", "old", UNKNOWN},
	{"in the right order", "deep", "lower between ca", "ca", X509_V_OK},
	{"in the wrong order, with others", "deep", "strange ca between stranger lower", "ca",
	 X509_V_OK},
	{"in a circle that leads to nobody", "round", "circle-b circle-c", "ca", UNKNOWN},
	{"in a circle with a way out", "round", "circle-b circle-c", "circle-a", X509_V_OK},

	{"signed by itself, and trusted itself", "self", "", "ca self", X509_V_OK},
	{"signed by itself", "self", "", "ca", SELF_SIGNED},
	{"signed by a stranger, and trusted itself", "strange", "", "strange", X509_V_OK},
	{"by one that is no authority", "by-leaf", "leaf", "ca", X509_V_ERR_INVALID_CA},
	{"by one that is no authority, and is trusted", "by-leaf", "", "leaf", X509_V_ERR_INVALID_CA},
	{"by a trusted one that does not say what it is", "by-self-x", "", "self-x",
	 X509_V_ERR_INVALID_CA},
	{"by one of version 1, and trusted", "by-v1", "", "v1", X509_V_OK},
	{"by one of version 2 that says it is an authority", "by-v2-between", "v2-between", "ca",
	 X509_V_OK},
	{"by one of version 1 between", "by-v1-between", "v1-between", "ca", X509_V_ERR_INVALID_CA},
	{"by one that may not sign", "by-no-sign", "", "no-sign", X509_V_ERR_INVALID_CA},
	{"by one that does not say what for", "by-no-usage", "", "no-usage", X509_V_OK},

	{"nobody may follow, nobody does", "by-path-0", "", "path-0", X509_V_OK},
	{"nobody may follow, one does", "by-below-0", "below-0", "path-0",
	 X509_V_ERR_PATH_LENGTH_EXCEEDED},
	{"one may follow, one does", "by-below-1", "below-1", "path-1", X509_V_OK},
	{"one of the same name follows", "by-same-0", "same-0", "path-0",
	 X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN},
	{"a number that says nothing", "leaf-path", "", "ca", X509_V_OK},
};

/*
 * Rows for the purposes of a certificate.  USE sets those of the certificate itself, CA_USE those
 * of its authority.
 */
#define USE(name, use)                                                                             \
	{                                                                                              \
		name, .issuer = "ca", .extensions = "extendedKeyUsage=" use "\n"                           \
	}
#define CA_USE(name, above, use)                                                                   \
	{                                                                                              \
		name, .issuer = above, .extensions = SIGNS "extendedKeyUsage=" use "\n"                    \
	}

static const CertSpec usage_specs[] = {
	{"ca", .extensions = CA},
	{"plain", .issuer = "ca"},
	USE("client", "clientAuth"),
	USE("server", "serverAuth"),
	USE("any", "anyExtendedKeyUsage"),
	USE("mail", "emailProtection,codeSigning"),
	USE("unknown", "1.3.6.1.4.1.311.20.2.2"),
	USE("gated", "msSGC,nsSGC"),
	{"encipher", .issuer = "ca",
	 .extensions = "keyUsage=critical,keyEncipherment,dataEncipherment\n"},
	{"netscape", .issuer = "ca", .extensions = "nsCertType=server\n"},
	{"netscape-mail", .issuer = "ca", .extensions = "nsCertType=email\n"},
	{"netscape-critical", .issuer = "ca", .extensions = "nsCertType=critical,client,server\n"},
	CA_USE("for-servers", "ca", "serverAuth"),
	{"below-servers", .issuer = "for-servers"},
	{"client-below-servers", .issuer = "for-servers",
	 .extensions = "extendedKeyUsage=clientAuth\n"},
	CA_USE("for-any", "ca", "anyExtendedKeyUsage"),
	{"below-any", .issuer = "for-any", .extensions = "extendedKeyUsage=clientAuth\n"},
	CA_USE("root-for-clients", NULL, "clientAuth"),
	{"below-root-for-clients", .issuer = "root-for-clients"},
	CA_USE("for-both", "root-for-clients", "clientAuth,serverAuth"),
	{"below-both", .issuer = "for-both"},
};

static const Case for_clients[] = {
	{"for nothing in particular", "plain", "", "ca", X509_V_OK},
	{"for clients", "client", "", "ca", X509_V_OK},
	{"for servers", "server", "", "ca", X509_V_ERR_INVALID_PURPOSE},
	{"for servers, and trusted itself", "server", "", "server", X509_V_ERR_INVALID_PURPOSE},
	{"for any purpose", "any", "", "ca", X509_V_OK},
	{"for mail", "mail", "", "ca", X509_V_ERR_INVALID_PURPOSE},
	{"for what nobody knows", "unknown", "", "ca", X509_V_ERR_INVALID_PURPOSE},
	{"to encipher keys", "encipher", "", "ca", X509_V_OK},
	{"Netscape: for servers", "netscape", "", "ca", X509_V_OK},
	{"Netscape: for mail", "netscape-mail", "", "ca", X509_V_OK},
	{"Netscape, and critical", "netscape-critical", "", "ca", X509_V_OK},
	{"for nothing in particular, by an authority for servers", "below-servers", "for-servers", "ca",
	 X509_V_ERR_INVALID_PURPOSE},
	{"for clients, by an authority for servers", "client-below-servers", "for-servers", "ca",
	 X509_V_ERR_INVALID_PURPOSE},
	{"for clients, by an authority for any", "below-any", "for-any", "ca", X509_V_OK},
	{"by a root for clients", "below-root-for-clients", "", "root-for-clients", X509_V_OK},
	{"by one for both, below a root for clients", "below-both", "for-both", "root-for-clients",
	 X509_V_OK},
};

static const Case for_servers[] = {
	{"for nothing in particular", "plain", "", "ca", X509_V_OK},
	{"for clients", "client", "", "ca", X509_V_ERR_INVALID_PURPOSE},
	{"for servers", "server", "", "ca", X509_V_OK},
	{"for any purpose", "any", "", "ca", X509_V_OK},
	{"for gated servers of old", "gated", "", "ca", X509_V_ERR_INVALID_PURPOSE},
	{"to encipher keys", "encipher", "", "ca", X509_V_OK},
	{"Netscape: for mail", "netscape-mail", "", "ca", X509_V_OK},
	{"for nothing in particular, by an authority for servers", "below-servers", "for-servers", "ca",
	 X509_V_OK},
	{"by a root for clients", "below-root-for-clients", "", "root-for-clients",
	 X509_V_ERR_INVALID_PURPOSE},
	{"by one for both, below a root for clients", "below-both", "for-both", "root-for-clients",
	 X509_V_ERR_INVALID_PURPOSE},
};

static const CertSpec key_specs[] = {
	{"ca", .extensions = CA},
	{"sha1", .issuer = "ca", .digest = "SHA1"},
	{"sha224", .issuer = "ca", .digest = "SHA224"},
	{"sha384", .issuer = "ca", .digest = "SHA384"},
	{"sha512", .issuer = "ca", .digest = "SHA512"},
	{"sha1-ca", .extensions = CA, .digest = "SHA1"},
	{"by-sha1-ca", .issuer = "sha1-ca"},
	{"rsa-ca", .extensions = CA, .key = "RSA:1024"},
	{"md5", .issuer = "rsa-ca", .digest = "MD5"},
	{"by-rsa", .issuer = "rsa-ca"},
	{"rsa-1024", .issuer = "ca", .key = "RSA:1024"},
	{"rsa-1016", .issuer = "ca", .key = "RSA:1016"},
	{"weak-ca", .extensions = CA, .key = "RSA:1016"},
	{"by-weak", .issuer = "weak-ca"},
	{"ed25519-ca", .extensions = CA, .key = "ED25519"},
	{"ed25519", .issuer = "ed25519-ca", .key = "ED25519"},
	{"p224", .extensions = CA, .key = "P-224"},
	{"by-p224", .issuer = "p224", .key = "P-521"},
	{"ed448", .issuer = "ca", .key = "ED448"},
	{"koblitz", .issuer = "ca", .key = "secp256k1"},
	{"ed448-ca", .extensions = CA, .key = "ED448"},
	{"by-ed448", .issuer = "ed448-ca"},
};

static const Case keys[] = {
	{"signed by way of SHA-1", "sha1", "", "ca", X509_V_ERR_CA_MD_TOO_WEAK},
	{"signed by way of SHA-1, and trusted itself", "sha1", "", "sha1", X509_V_OK},
	{"signed by way of SHA-224", "sha224", "", "ca", X509_V_OK},
	{"signed by way of SHA-384", "sha384", "", "ca", X509_V_OK},
	{"signed by way of SHA-512", "sha512", "", "ca", X509_V_OK},
	{"signed by way of MD5", "md5", "", "rsa-ca", X509_V_ERR_CA_MD_TOO_WEAK},
	{"the authority has signed itself by way of SHA-1", "by-sha1-ca", "", "sha1-ca", X509_V_OK},
	{"RSA, 1024 bits", "rsa-1024", "", "ca", X509_V_OK},
	{"RSA, fewer", "rsa-1016", "", "ca", X509_V_ERR_EE_KEY_TOO_SMALL},
	{"an authority with RSA, 1024 bits", "by-rsa", "", "rsa-ca", X509_V_OK},
	{"an authority with RSA, fewer", "by-weak", "", "weak-ca", X509_V_ERR_CA_KEY_TOO_SMALL},
	{"Ed25519", "ed25519", "", "ed25519-ca", X509_V_OK},
	{"P-521, signed on P-224", "by-p224", "", "p224", X509_V_OK},
	{"Ed448", "ed448", "", "ca", X509_V_OK},
	{"secp256k1", "koblitz", "", "ca", X509_V_OK},
	{"an authority with Ed448", "by-ed448", "", "ed448-ca", X509_V_OK},
};

/* An authority with name constraints, and a certificate below it with names. */
#define LIMITED(name, limits)                                                                      \
	{                                                                                              \
		name, .extensions = SIGNS "nameConstraints=" limits "\n"                                   \
	}
#define NAMED(above, name, names)                                                                  \
	{                                                                                              \
		name, .issuer = above, .extensions = "subjectAltName=" names "\n"                          \
	}

static const CertSpec name_specs[] = {
	LIMITED("hosts", "critical,permitted;DNS:example.com"),
	NAMED("hosts", "host", "DNS:a.example.com,DNS:example.com,IP:10.0.0.1"),
	NAMED("hosts", "host-capitals", "DNS:A.EXAMPLE.com"),
	NAMED("hosts", "host-any", "DNS:*.example.com"),
	NAMED("hosts", "other-host", "DNS:a.example.com,DNS:example.org"),
	NAMED("hosts", "suffix", "DNS:badexample.com"),
	NAMED("hosts", "dot", "DNS:a.example.com."),
	{"no-host", "b.example.org", .issuer = "hosts"},
	LIMITED("below-dot", "permitted;DNS:.example.com"),
	NAMED("below-dot", "dot-below", "DNS:a.example.com"),
	NAMED("below-dot", "dot-itself", "DNS:example.com"),
	LIMITED("not-hosts", "excluded;DNS:secret.example.com"),
	NAMED("not-hosts", "not-secret", "DNS:a.example.com"),
	NAMED("not-hosts", "secret", "DNS:a.secret.example.com"),
	NAMED("not-hosts", "wild", "DNS:a.example.org,DNS:*.EXAMPLE.com"),
	NAMED("not-hosts", "wild-above", "DNS:*.com"),
	NAMED("not-hosts", "wild-beside",
		  "DNS:*.a.example.com,DNS:*.ample.com,DNS:notsecret.example.com."),
	NAMED("not-hosts", "secret-dot", "DNS:a.secret.example.com."),
	{"not-hosts-below", .issuer = "not-hosts", .extensions = SIGNS},
	NAMED("not-hosts-below", "wild-far", "DNS:*.example.com"),
	LIMITED("not-dotted", "excluded;DNS:secret.example.com."),
	NAMED("not-dotted", "undotted", "DNS:secret.example.com"),
	LIMITED("not-below", "excluded;DNS:.secret.example.com"),
	NAMED("not-below", "wild-outside", "DNS:*.example.com"),
	LIMITED("net", "critical,permitted;IP:10.0.0.0/255.0.0.0,excluded;IP:10.9.0.0/255.255.0.0"),
	NAMED("net", "address", "IP:10.1.2.3"),
	NAMED("net", "other-address", "IP:11.1.2.3"),
	NAMED("net", "excluded-address", "IP:10.9.2.3"),
	NAMED("net", "address-6", "IP:fd00::1"),
	LIMITED("mails", "permitted;email:example.com"),
	NAMED("mails", "mail", "email:a@example.com"),
	NAMED("mails", "other-mail", "email:a@example.org"),
	NAMED("mails", "no-mail", "DNS:a.example.org"),
	LIMITED("not-mails", "excluded;email:example.com"),
	NAMED("not-mails", "mail-below", "email:a@sub.example.com"),
	NAMED("not-mails", "mail-beside", "email:a@notexample.com"),
	LIMITED("not-uris", "excluded;URI:example.com"),
	NAMED("not-uris", "uri-below", "URI:https://sub.example.com/x"),
	NAMED("not-uris", "uri-beside", "URI:https://example.org/example.com"),
	LIMITED("uris", "permitted;URI:example.com"),
	NAMED("uris", "uri", "URI:spiffe://example.com/a"),
	NAMED("uris", "other-uri", "URI:spiffe://example.org/a"),
	NAMED("uris", "no-uri", "URI:urn:uuid:f81d4fae"),
	NAMED("hosts", "host-urn", "DNS:a.example.com,URI:urn:uuid:f81d4fae"),
	LIMITED("directory", "permitted;dirName:place\n[place]\nCN=inside"),
	{"inside", .issuer = "directory"},
	{"outside", .issuer = "directory"},
	LIMITED("strict", "critical,permitted;dirName:place\n[place]\nCN=within"),
	{"within", .issuer = "strict"},
	{"limited", .issuer = "hosts",
	 .extensions = SIGNS "nameConstraints=permitted;DNS:a.example.com\n"},
	NAMED("limited", "in-both", "DNS:b.a.example.com"),
	NAMED("limited", "in-first", "DNS:b.example.com"),
	{"free", .issuer = "hosts", .extensions = SIGNS "subjectAltName=DNS:example.org\n"},
	NAMED("free", "below-free", "DNS:a.example.com"),
};

static const Case names[] = {
	{"host names that are permitted", "host", "", "hosts", X509_V_OK},
	{"in capitals", "host-capitals", "", "hosts", X509_V_OK},
	{"all below a permitted one", "host-any", "", "hosts", X509_V_OK},
	{"one that is not", "other-host", "", "hosts", X509_V_ERR_PERMITTED_VIOLATION},
	{"one that ends like one", "suffix", "", "hosts", X509_V_ERR_PERMITTED_VIOLATION},
	{"a dot at its end", "dot", "", "hosts", X509_V_ERR_PERMITTED_VIOLATION},
	{"a common name is no host name", "no-host", "", "hosts", X509_V_OK},
	{"below a name with a dot", "dot-below", "", "below-dot", X509_V_OK},
	{"that name itself", "dot-itself", "", "below-dot", X509_V_ERR_PERMITTED_VIOLATION},
	{"beside an excluded one", "not-secret", "", "not-hosts", X509_V_OK},
	{"an excluded one", "secret", "", "not-hosts", X509_V_ERR_EXCLUDED_VIOLATION},
	{"a wildcard covers an excluded name", "wild", "", "not-hosts", X509_V_ERR_EXCLUDED_VIOLATION},
	{"the same, below an intermediate", "wild-far", "not-hosts-below", "not-hosts",
	 X509_V_ERR_EXCLUDED_VIOLATION},
	{"a wildcard covers only one label", "wild-above", "", "not-hosts", X509_V_OK},
	{"names that only resemble an excluded one", "wild-beside", "", "not-hosts", X509_V_OK},
	{"a wildcard above excluded subdomains", "wild-outside", "", "not-below", X509_V_OK},
	{"an excluded name with a final dot", "secret-dot", "", "not-hosts",
	 X509_V_ERR_EXCLUDED_VIOLATION},
	{"a constraint with a final dot", "undotted", "", "not-dotted", X509_V_ERR_EXCLUDED_VIOLATION},
	{"an address of the net", "address", "", "net", X509_V_OK},
	{"one of another", "other-address", "", "net", X509_V_ERR_PERMITTED_VIOLATION},
	{"an excluded address", "excluded-address", "", "net", X509_V_ERR_EXCLUDED_VIOLATION},
	{"an address of another kind", "address-6", "", "net", X509_V_ERR_PERMITTED_VIOLATION},
	{"mail", "mail", "", "mails", X509_V_OK},
	{"mail of others", "other-mail", "", "mails", X509_V_ERR_PERMITTED_VIOLATION},
	{"a host where mail is limited", "no-mail", "", "mails", X509_V_OK},
	{"mail below an excluded host", "mail-below", "", "not-mails", X509_V_OK},
	{"mail beside it", "mail-beside", "", "not-mails", X509_V_OK},
	{"a URI below an excluded host", "uri-below", "", "not-uris", X509_V_OK},
	{"a URI beside it", "uri-beside", "", "not-uris", X509_V_OK},
	{"a URI", "uri", "", "uris", X509_V_OK},
	{"a URI of others", "other-uri", "", "uris", X509_V_ERR_PERMITTED_VIOLATION},
	{"a URI of no host", "no-uri", "", "uris", X509_V_ERR_UNSUPPORTED_NAME_SYNTAX},
	{"a URI of no host, where hosts are limited", "host-urn", "", "hosts", X509_V_OK},
	{"a subject that is permitted", "inside", "", "directory", X509_V_OK},
	{"a subject that is not", "outside", "", "directory", X509_V_ERR_PERMITTED_VIOLATION},
	{"a subject that is permitted, critical", "within", "", "strict", X509_V_OK},
	{"limits of two", "in-both", "limited", "hosts", X509_V_OK},
	{"only those of the first", "in-first", "limited", "hosts", X509_V_ERR_PERMITTED_VIOLATION},
	{"an authority between has another name", "below-free", "free", "hosts",
	 X509_V_ERR_PERMITTED_VIOLATION},
};

static const CertSpec other_specs[] = {
	{"ca", .extensions = CA},
	{"expired", .issuer = "ca", .from = -9, .until = -1},
	{"early", .issuer = "ca", .from = 1, .until = 9},
	{"critical", .issuer = "ca", .extensions = "1.2.3.4=critical,ASN1:NULL\n"},
	{"not-critical", .issuer = "ca", .extensions = "1.2.3.4=ASN1:NULL\n"},
	{"critical-ca", .extensions = SIGNS "1.2.3.4=critical,ASN1:NULL\n"},
	{"by-critical", .issuer = "critical-ca"},
	{"critical-names", .issuer = "ca", .extensions = "subjectAltName=critical,DNS:a\n"},
	{"critical-other", .issuer = "ca",
	 .extensions = "subjectAltName=critical,otherName:1.2.3.4;UTF8:a\n"},
	{"other-name", .issuer = "ca", .extensions = "subjectAltName=otherName:1.2.3.4;UTF8:a\n"},
	{"proxy", .issuer = "ca",
	 .extensions = "proxyCertInfo=critical,language:id-ppl-anyLanguage,pathlen:3\n"},
	{"negative", .issuer = "ca", .serial = -5},
	{"broken", .issuer = "ca", .extensions = "extendedKeyUsage=DER:30:03:01:02\n"},
	{"explicit", .extensions = SIGNS},
	{"policy-ca", .issuer = "explicit",
	 .extensions =
		 SIGNS "policyConstraints=critical,requireExplicitPolicy:0\ncertificatePolicies=1.2.3.4\n"},
	{"policy", .issuer = "policy-ca", .extensions = "certificatePolicies=1.2.3.4\n"},
	{"other-policy", .issuer = "policy-ca", .extensions = "certificatePolicies=1.2.3.5\n"},
	{"no-policy", .issuer = "policy-ca"},
};

static const Case others[] = {
	{"expired", "expired", "", "ca", X509_V_ERR_CERT_HAS_EXPIRED},
	{"expired, and trusted itself", "expired", "", "expired", X509_V_ERR_CERT_HAS_EXPIRED},
	{"not yet valid", "early", "", "ca", X509_V_ERR_CERT_NOT_YET_VALID},
	{"a critical extension that nobody knows", "critical", "", "ca",
	 X509_V_ERR_UNHANDLED_CRITICAL_EXTENSION},
	{"the same, not critical", "not-critical", "", "ca", X509_V_OK},
	{"the same, of an authority", "by-critical", "", "critical-ca",
	 X509_V_ERR_UNHANDLED_CRITICAL_EXTENSION},
	{"critical names", "critical-names", "", "ca", X509_V_OK},
	{"critical names of a kind that nobody knows", "critical-other", "", "ca", X509_V_OK},
	{"the same, not critical", "other-name", "", "ca", X509_V_OK},
	{"a proxy", "proxy", "", "ca", X509_V_ERR_PROXY_CERTIFICATES_NOT_ALLOWED},
	{"a negative number", "negative", "", "ca", X509_V_OK},
	{"purposes that cannot be read", "broken", "", "ca", X509_V_ERR_UNSPECIFIED},
	{"a policy that is demanded", "policy", "policy-ca", "explicit", X509_V_OK},
	{"another policy", "other-policy", "policy-ca", "explicit", X509_V_ERR_NO_EXPLICIT_POLICY},
	{"no policy", "no-policy", "policy-ca", "explicit", X509_V_ERR_NO_EXPLICIT_POLICY},
};

static Certs certs;

static int
verdict(const Case *asked, uint32_t usage)
{
	X509_STORE *store = X509_STORE_new();
	X509_STORE_CTX *context = X509_STORE_CTX_new();
	STACK_OF(X509) *trusted = certs_list(&certs, asked->trusted);
	STACK_OF(X509) *shown = certs_list(&certs, asked->shown);
	int result;

	for (int i = 0; i < sk_X509_num(trusted); i++)
		assert_int_equal(X509_STORE_add_cert(store, sk_X509_value(trusted, i)), 1);
	assert_int_equal(
		X509_STORE_CTX_init(context, store, certs_get(&certs, asked->certificate), shown), 1);
	result = tls_verify_chain(context, usage, certs_now);
	assert_int_equal(result, X509_STORE_CTX_get_error(context) == X509_V_OK);
	result = X509_STORE_CTX_get_error(context);
	X509_STORE_CTX_free(context);
	X509_STORE_free(store);
	sk_X509_free(trusted);
	sk_X509_free(shown);
	return result;
}

static void
all_are_judged(const Case *cases, size_t count, uint32_t usage)
{
	size_t wrong = 0;

	for (size_t i = 0; i < count; i++)
	{
		int result = verdict(&cases[i], usage);

		if (result == cases[i].result)
			continue;
		wrong++;
		print_error("%s: %s, and not: %s\n", cases[i].what, X509_verify_cert_error_string(result),
					X509_verify_cert_error_string(cases[i].result));
	}
	assert_int_equal(wrong, 0);
}

static void
the_way_to_an_authority_is_found(void **state)
{
	(void) state;
	certs_make(&certs, specs, lengthof(specs));
	all_are_judged(authorities, lengthof(authorities), XKU_SSL_CLIENT);
	certs_free(&certs);
}

static void
purposes_are_asked_of_all(void **state)
{
	(void) state;
	certs_make(&certs, usage_specs, lengthof(usage_specs));
	all_are_judged(for_clients, lengthof(for_clients), XKU_SSL_CLIENT);
	all_are_judged(for_servers, lengthof(for_servers), XKU_SSL_SERVER);
	certs_free(&certs);
}

static void
an_authority_may_be_marked_as_no_good(void **state)
{
	Case asked = {"marked", "plain", "", "ca", X509_V_ERR_CERT_REJECTED};

	(void) state;
	certs_make(&certs, usage_specs, lengthof(usage_specs));
	assert_int_equal(X509_add1_reject_object(certs_get(&certs, "ca"), OBJ_nid2obj(NID_client_auth)),
					 1);
	all_are_judged(&asked, 1, XKU_SSL_CLIENT);
	asked.result = X509_V_OK;
	all_are_judged(&asked, 1, XKU_SSL_SERVER);
	certs_free(&certs);
}

static void
weak_keys_and_signatures_count_nothing(void **state)
{
	(void) state;
	certs_make(&certs, key_specs, lengthof(key_specs));
	all_are_judged(keys, lengthof(keys), XKU_SSL_CLIENT);
	certs_free(&certs);
}

static void
authorities_limit_names(void **state)
{
	(void) state;
	certs_make(&certs, name_specs, lengthof(name_specs));
	all_are_judged(names, lengthof(names), XKU_SSL_CLIENT);
	certs_free(&certs);
}

static void
times_extensions_and_policies(void **state)
{
	(void) state;
	certs_make(&certs, other_specs, lengthof(other_specs));
	all_are_judged(others, lengthof(others), XKU_SSL_CLIENT);
	certs_free(&certs);
}

/* OpenSSL versions differ on the second of notAfter itself. */
static void
validity_period_is_enforced(void **state)
{
	static const int expected[][2] = {{-86401, X509_V_ERR_CERT_NOT_YET_VALID},
									  {-86400, X509_V_OK},
									  {86399, X509_V_OK},
									  {86401, X509_V_ERR_CERT_HAS_EXPIRED}};
	Case asked = {"validity", "ca", "", "ca", X509_V_OK};

	(void) state;
	certs_make(&certs, other_specs, 1);
	for (size_t i = 0; i < lengthof(expected); i++)
	{
		certs_now += expected[i][0];
		assert_int_equal(verdict(&asked, XKU_SSL_CLIENT), expected[i][1]);
		certs_now -= expected[i][0];
	}
	assert_int_equal(ASN1_STRING_set(X509_getm_notAfter(certs_get(&certs, "ca")), "never", -1), 1);
	assert_int_equal(verdict(&asked, XKU_SSL_CLIENT), X509_V_ERR_ERROR_IN_CERT_NOT_AFTER_FIELD);
	certs_free(&certs);
}

/* 101 intermediates have the same name, and only the last one has signed. */
static void
no_more_than_a_hundred_are_tried(void **state)
{
	static char labels[102][4], shown[102 * 4];
	static CertSpec many[103] = {{"ca", .extensions = CA}};
	Case asked = {"many of a name", "leaf", shown, "ca", NOT_SIGNED};

	(void) state;
	for (int i = 1; i <= 101; i++)
	{
		snprintf(labels[i], sizeof(labels[i]), "%02x", i - 1);
		many[i] = (CertSpec){labels[i], "many", .issuer = "ca", .extensions = SIGNS NO_ID};
		snprintf(shown + (i - 1) * 3, 4, "%.2s ", labels[i]);
	}
	many[102] = (CertSpec){"leaf", .issuer = labels[101], .extensions = LEAF NO_ID};
	certs_make(&certs, many, lengthof(many));
	all_are_judged(&asked, 1, XKU_SSL_CLIENT);
	asked.shown = shown + 3;
	asked.result = X509_V_OK;
	all_are_judged(&asked, 1, XKU_SSL_CLIENT);
	certs_free(&certs);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_way_to_an_authority_is_found),
		cmocka_unit_test(purposes_are_asked_of_all),
		cmocka_unit_test(an_authority_may_be_marked_as_no_good),
		cmocka_unit_test(weak_keys_and_signatures_count_nothing),
		cmocka_unit_test(authorities_limit_names),
		cmocka_unit_test(times_extensions_and_policies),
		cmocka_unit_test(validity_period_is_enforced),
		cmocka_unit_test(no_more_than_a_hundred_are_tried),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
