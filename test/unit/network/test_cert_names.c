/*
 * test_cert_names.c
 *	  Whom a certificate names: hosts, addresses, its owner. All verdicts are those of Go's crypto/x509.
 *
 * test/unit/network/test_cert_names.c
 */
#include "rusd.h"

#include "../../../src/backend/network/tls/tls_int.h"
#include "../fixtures/cmocka_all.h"

#include "../fixtures/certs_fixture.h"

#define HOSTS(name, names)                                                                         \
	{                                                                                              \
		name, .extensions = "subjectAltName=" names "\n"                                           \
	}

static const CertSpec specs[] = {
	HOSTS("one", "DNS:a.example.com"),
	HOSTS("capitals", "DNS:A.Example.COM"),
	HOSTS("all", "DNS:*.example.com"),
	HOSTS("all-of-a-top", "DNS:*.local"),
	HOSTS("everybody", "DNS:*"),
	HOSTS("part", "DNS:a*.example.com"),
	HOSTS("inner", "DNS:a.*.com"),
	HOSTS("dot", "DNS:a.example.com."),
	HOSTS("underscore", "DNS:etcd_1,DNS:*.my_net"),
	HOSTS("blank", "DNS:my host"),
	HOSTS("hyphen", "DNS:-a.example.com"),
	HOSTS("address", "IP:10.0.0.1,IP:fd00::1"),
	HOSTS("address-as-name", "DNS:10.0.0.1"),
	HOSTS("mapped", "IP:::ffff:10.0.0.1"),
	HOSTS("uri", "URI:https://a.example.com,email:a.example.com"),
	HOSTS("several", "DNS:x,IP:10.0.0.2,DNS:y"),
	/* a.example.com, a NUL, and more */
	HOSTS("nul", "DER:30:11:82:0f:61:2e:65:78:61:6d:70:6c:65:2e:63:6f:6d:00:62"),
	{"a.example.com", .extensions = NULL},
	{"two", "first/last", .extensions = NULL},
	{"many", "a/b/c", .extensions = NULL},
	{"umlaut", "M\xfcller", .extensions = NULL, .string_type = V_ASN1_T61STRING},
};

static const struct
{
	const char *certificate, *host;
	bool named;
} hosts[] = {
	{"one", "a.example.com", true},
	{"one", "A.EXAMPLE.com", true},
	{"one", "a.example.com.", true},
	{"one", "a.example.com..", false},
	{"one", "b.example.com", false},
	{"one", "example.com", false},
	{"one", ".example.com", false},
	{"one", "", false},
	{"capitals", "a.example.com", true},
	{"all", "b.example.com", true},
	{"all", "b.example.com.", true},
	{"all", "example.com", false},
	{"all", ".example.com", false},
	{"all", "c.b.example.com", false},
	{"all", "*.example.com", true},
	{"all-of-a-top", "etcd0.local", true},
	{"all-of-a-top", "local", false},
	{"everybody", "local", false},
	{"part", "ab.example.com", false},
	{"part", "a*.example.com", true},
	{"inner", "a.b.com", false},
	{"dot", "a.example.com", false},
	{"dot", "a.example.com.", true},
	{"underscore", "etcd_1", true},
	{"underscore", "a_b.my_net", true},
	{"blank", "my host", true},
	{"blank", "my", false},
	{"hyphen", "-a.example.com", true},
	{"hyphen", "-a.example.com.", false},
	{"address", "10.0.0.1", true},
	{"address", "[10.0.0.1]", true},
	{"address", "::ffff:10.0.0.1", true},
	{"address", "10.0.0.2", false},
	{"address", "fd00:0::1", true},
	{"address", "[fd00::1]", true},
	{"address", "010.0.0.1", false},
	{"address-as-name", "10.0.0.1", false},
	{"mapped", "10.0.0.1", true},
	{"uri", "a.example.com", false},
	{"several", "y", true},
	{"several", "10.0.0.2", true},
	{"several", "z", false},
	{"nul", "a.example.com", false},
	{"a.example.com", "a.example.com", false},
};

static const struct
{
	const char *certificate, *name;
} owners[] = {
	{"one", "one"},
	{"two", "last"},
	{"many", "c"},
	{"umlaut", "M\xc3\xbcller"},
};

static Certs certs;

static void
hosts_are_named_by_the_san(void **state)
{
	size_t wrong = 0;

	(void) state;
	for (size_t i = 0; i < lengthof(hosts); i++)
	{
		if (tls_names_host(certs_get(&certs, hosts[i].certificate), hosts[i].host) ==
			hosts[i].named)
			continue;
		wrong++;
		print_error("%s: \"%s\" is %s\n", hosts[i].certificate, hosts[i].host,
					hosts[i].named ? "not named" : "named");
	}
	assert_int_equal(wrong, 0);
}

static void
the_last_common_name_counts(void **state)
{
	char name[64];

	(void) state;
	for (size_t i = 0; i < lengthof(owners); i++)
	{
		assert_true(tls_common_name(certs_get(&certs, owners[i].certificate), name, sizeof(name)));
		assert_string_equal(name, owners[i].name);
	}
}

/*
 * If a name does not fit into the buffer, or has a NUL in it, the certificate counts as one without
 * a name.
 */
static void
a_name_that_does_not_fit_is_none(void **state)
{
	static const uint8_t with_nul[] = {'r', 'o', 'o', 't', 0, 'x'};
	X509 *certificate = X509_new();
	char name[5];

	(void) state;
	assert_false(tls_common_name(certificate, name, sizeof(name)));
	certs_add_common_name(certificate, MBSTRING_UTF8, "root", 4);
	assert_true(tls_common_name(certificate, name, sizeof(name)));
	assert_false(tls_common_name(certificate, name, sizeof(name) - 1));
	assert_string_equal(name, "");
	certs_add_common_name(certificate, MBSTRING_UTF8, with_nul, sizeof(with_nul));
	assert_false(tls_common_name(certificate, name, sizeof(name)));
	X509_free(certificate);
}

static int
set_up(void **state)
{
	(void) state;
	certs_make(&certs, specs, lengthof(specs));
	return 0;
}

static int
tear_down(void **state)
{
	(void) state;
	certs_free(&certs);
	return 0;
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(hosts_are_named_by_the_san),
		cmocka_unit_test(the_last_common_name_counts),
		cmocka_unit_test(a_name_that_does_not_fit_is_none),
	};

	return cmocka_run_group_tests(tests, set_up, tear_down);
}
