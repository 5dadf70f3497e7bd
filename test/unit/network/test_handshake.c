/*
 * test_handshake.c
 *	  Two ends of a connection in one process: who lets whom in, with which demands, and the reasons.
 *
 * test/unit/network/test_handshake.c
 */
#include "rusd.h"

#include <malloc.h>
#include <signal.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include <openssl/pem.h>

#include "../../../src/backend/network/tls/tls_int.h"
#include "../fixtures/cmocka_all.h"
#include "base/port/resolve.h"

#include "../fixtures/certs_fixture.h"

#define CA "basicConstraints=CA:TRUE\n"
#define LOCAL "subjectAltName=DNS:localhost,IP:127.0.0.1\n"
#define PATH_SIZE 64
#define TURNS_MAX 1000

static const CertSpec specs[] = {
	{"ca", .extensions = CA, .serial = 7},
	{"server", .issuer = "ca", .extensions = LOCAL, .serial = 2},
	{"client", "first/last", .issuer = "ca", .extensions = "extendedKeyUsage=clientAuth\n" LOCAL,
	 .serial = 3},
	{"for-servers", .issuer = "ca", .extensions = "extendedKeyUsage=serverAuth\n" LOCAL,
	 .serial = 4},
	{"between", .issuer = "ca", .extensions = CA, .serial = 5},
	{"far", .issuer = "between", .serial = 6},
	{"same-number", .issuer = "ca", .serial = 7},
	{"weak", .issuer = "ca", .key = "RSA:1024", .extensions = LOCAL, .serial = 8},
	{"stranger", .extensions = CA LOCAL, .serial = 9},
	{"svc", .issuer = "ca", .extensions = "subjectAltName=DNS:*.etcd.svc\n", .serial = 11},
	{"expired", .issuer = "ca", .from = -9, .until = -1, .extensions = LOCAL, .serial = 10},
};

/*
 * One end of a connection, and what it demands of the other end.  NULL stands for the usual value.
 */
typedef struct End
{
	const char *shows;   /* certificates, the own one first; "": none */
	const char *trusts;  /* "": it asks for nothing */
	const char *names;   /* allowed common names */
	const char *hosts;   /* allowed host names */
	long revoked;        /* number of a certificate; 0: there is no list */
	bool checks_address; /* it checks the address of the client */
	const char *at;      /* the address of the client, and the host that it wants to reach */
} End;

typedef struct Meeting
{
	const char *what;
	End server, client;
	const char *refusal; /* the error of the end that refuses; "": both ends accept */
} Meeting;

static const Meeting meetings[] = {
	{"as usual", .refusal = ""},
	{"nobody is asked", {.trusts = ""}, {.shows = ""}, ""},
	{"a client without a certificate", .client = {.shows = ""},
	 .refusal = "peer did not return a certificate"},
	{"a client of a stranger", .client = {.shows = "stranger"},
	 .refusal = "certificate CN=stranger: self-signed certificate"},
	{"a server of a stranger", .server = {.shows = "stranger"},
	 .refusal = "certificate CN=stranger: self-signed certificate"},
	{"a client that has expired", .client = {.shows = "expired"},
	 .refusal = "certificate CN=expired: certificate has expired"},
	{"a server that has expired", .server = {.shows = "expired"},
	 .refusal = "certificate CN=expired: certificate has expired"},
	{"a client with a certificate for servers", .client = {.shows = "for-servers"},
	 .refusal = "certificate CN=for-servers: unsuitable certificate purpose"},
	{"a server with one for clients", .server = {.shows = "client"},
	 .refusal = "certificate CN=last,CN=first: unsuitable certificate purpose"},
	{"weak keys on both sides", {.shows = "weak"}, {.shows = "weak"}, ""},
	{"over an authority between", .client = {.shows = "far between"}, .refusal = ""},

	{"by address", .client = {.at = "127.0.0.1"}, .refusal = ""},
	{"with a dot", .client = {.at = "localhost."}, .refusal = ""},
	{"another host", .client = {.at = "example.com"},
	 .refusal = "certificate CN=server: hostname mismatch"},
	{"another address", .client = {.at = "127.0.0.2"},
	 .refusal = "certificate CN=server: hostname mismatch"},

	{"the client is revoked",
	 {.revoked = 3},
	 .refusal = "certificate CN=last,CN=first: certificate revoked"},
	{"another one is", {.revoked = 4}, .refusal = ""},
	{"the server is", .client = {.revoked = 2},
	 .refusal = "certificate CN=server: certificate revoked"},
	{"the one between is",
	 {.revoked = 5},
	 {.shows = "far between"},
	 "certificate CN=between: certificate revoked"},
	{"the one between is, and is trusted",
	 {.trusts = "ca between", .revoked = 5},
	 {.shows = "far"},
	 "certificate CN=between: certificate revoked"},
	{"one with the number of the authority is", {.revoked = 7}, .refusal = ""},
	{"it comes itself",
	 {.revoked = 7},
	 {.shows = "same-number"},
	 "certificate CN=same-number: certificate revoked"},
	{"one that is shown beside is",
	 {.revoked = 4},
	 {.shows = "client for-servers"},
	 "certificate CN=for-servers: certificate revoked"},

	{"the last common name is allowed", {.names = "x,last"}, .refusal = ""},
	{"the first is",
	 {.names = "first"},
	 .refusal = "certificate CN=last,CN=first: common name is not allowed"},
	{"an allowed host", {.hosts = "example.com,LOCALHOST"}, .refusal = ""},
	{"an allowed address", {.hosts = "127.0.0.1"}, .refusal = ""},
	{"all below a domain",
	 {.hosts = ".localhost"},
	 .refusal = "certificate CN=last,CN=first: none of the certificate's host names is allowed"},
	{"from its address", {.checks_address = true}, .refusal = ""},
	{"from another",
	 {.checks_address = true},
	 {.at = "192.0.2.1:1"},
	 "certificate CN=last,CN=first: certificate does not match the remote address"},
	{"from one whose second name it has", {.checks_address = true}, {.at = "10.0.0.2:1"}, ""},
	{"from one whose second name is below the domain",
	 {.checks_address = true},
	 {.shows = "svc", .at = "10.0.0.3:1"},
	 ""},
	{"from one two levels below it",
	 {.checks_address = true},
	 {.shows = "svc", .at = "[fd00::4]:1"},
	 ""},
	{"from one that is not below it",
	 {.checks_address = true},
	 {.shows = "svc", .at = "10.0.0.2:1"},
	 "certificate CN=svc: certificate does not match the remote address"},
	{"from one without a name",
	 {.checks_address = true},
	 {.shows = "svc", .at = "10.0.0.1:1"},
	 "certificate CN=svc: certificate does not match the remote address"},
	{"from anywhere, without names",
	 {.checks_address = true},
	 {.shows = "far between", .at = "192.0.2.1:1"},
	 ""},
};

/* The names that the resolver gives for an address. */
static const struct
{
	const char *address;
	const char *names[2];
} known[] = {
	{"10.0.0.2", {"etcd.svc", "LocalHost"}},
	{"10.0.0.3", {"node3.example", "m3.etcd.svc"}},
	{"fd00::4", {"m4.west.etcd.svc", "node4.example"}},
};

bool __wrap_resolve_names(const char *address, bool (*fits)(void *arg, const char *name), void *arg,
						  const char *const *hosts, size_t host_count, uint64_t deadline_ns,
						  char *error);

bool
__wrap_resolve_names(const char *address, bool (*fits)(void *arg, const char *name), void *arg,
					 const char *const *hosts, size_t host_count, uint64_t deadline_ns, char *error)
{
	(void) deadline_ns;
	error[0] = '\0';
	for (size_t i = 0; i < host_count; i++)
		if (strcmp(hosts[i], "localhost") == 0 && strcmp(address, "127.0.0.1") == 0)
			return true;
	for (size_t i = 0; i < lengthof(known); i++)
		if (strcmp(known[i].address, address) == 0)
			return fits(arg, known[i].names[0]) || fits(arg, known[i].names[1]);
	return false;
}

static Certs certs;
static bool use_import;
static STACK_OF(X509) * fillers; /* unrelated CAs for each trusted file */
static char directory[] = "/tmp/rusd-handshake.XXXXXX";

/* ---- files ---- */

static FILE *
create(const char *kind, char path[PATH_SIZE])
{
	FILE *file;

	snprintf(path, PATH_SIZE, "%s/%s", directory, kind);
	file = fopen(path, "w");
	assert_non_null(file);
	return file;
}

static void
save_certificates(const char *names, const char *kind, char path[PATH_SIZE])
{
	STACK_OF(X509) *list = certs_list(&certs, names);
	FILE *file = create(kind, path);

	for (int i = 0; i < sk_X509_num(list); i++)
		assert_int_equal(PEM_write_X509(file, sk_X509_value(list, i)), 1);
	for (int i = 0; strcmp(kind, "trusted") == 0 && i < sk_X509_num(fillers); i++)
		assert_int_equal(PEM_write_X509(file, sk_X509_value(fillers, i)), 1);
	assert_int_equal(fclose(file), 0);
	sk_X509_free(list);
}

/* Saves the key of the first of these certificates. */
static void
save_key(const char *names, char path[PATH_SIZE])
{
	FILE *file = create("key", path);
	char name[32];

	snprintf(name, sizeof(name), "%.*s", (int) strcspn(names, " "), names);
	assert_int_equal(PEM_write_PrivateKey(file, certs_key(&certs, name), NULL, NULL, 0, NULL, NULL),
					 1);
	assert_int_equal(fclose(file), 0);
}

static void
save_revoked(long revoked, char path[PATH_SIZE])
{
	FILE *file = create("crl", path);
	X509_CRL *list = X509_CRL_new();
	X509_REVOKED *entry = X509_REVOKED_new();
	ASN1_INTEGER *number = ASN1_INTEGER_new();
	ASN1_TIME *now = ASN1_TIME_set(NULL, certs_now);

	ASN1_INTEGER_set(number, revoked);
	X509_REVOKED_set_serialNumber(entry, number);
	X509_REVOKED_set_revocationDate(entry, now);
	X509_CRL_set_version(list, X509_CRL_VERSION_2);
	X509_CRL_set_issuer_name(list, X509_get_subject_name(certs_get(&certs, "ca")));
	X509_CRL_set1_lastUpdate(list, now);
	assert_int_equal(X509_CRL_add0_revoked(list, entry), 1);
	assert_true(X509_CRL_sign(list, certs_key(&certs, "ca"), EVP_sha256()) > 0);
	assert_int_equal(PEM_write_X509_CRL(file, list), 1);
	assert_int_equal(fclose(file), 0);
	ASN1_INTEGER_free(number);
	ASN1_TIME_free(now);
	X509_CRL_free(list);
}

/* ---- the connection ---- */

static const char *
either(const char *given, const char *usual)
{
	return given != NULL ? given : usual;
}

static TlsContext *
context_of(const End *end, bool listens)
{
	const char *shows = either(end->shows, listens ? "server" : "client");
	const char *trusts = either(end->trusts, "ca");
	char cert[PATH_SIZE] = "", key[PATH_SIZE] = "", trusted[PATH_SIZE] = "", crl[PATH_SIZE] = "";
	char message[512];
	TlsContext *context;
	TlsOptions options = {.listens = listens,
						  .cert_file = cert,
						  .key_file = key,
						  .ca_file = trusted,
						  .crl_file = crl,
						  .allowed_cn = either(end->names, ""),
						  .allowed_hostname = either(end->hosts, ""),
						  .check_address = end->checks_address,
						  .cipher_suites = "",
						  .min_version = "",
						  .max_version = ""};

	if (*shows != '\0')
	{
		save_certificates(shows, "cert", cert);
		save_key(shows, key);
	}
	if (*trusts != '\0')
		save_certificates(trusts, "trusted", trusted);
	if (end->revoked != 0)
		save_revoked(end->revoked, crl);
	if (tls_context_create(&options, &context, message, sizeof(message)) != RUSD_OK)
		fail_msg("%s", message);
	if (listens && use_import)
	{
		int file = tls_context_export(context);

		assert_true(file >= 0);
		assert_int_equal(pwrite(file, "x", 1, 0), -1);
		tls_context_destroy(context);
		unlink(cert);
		unlink(key);
		unlink(trusted);
		unlink(crl);
		context = tls_context_import(&options, file);
		assert_non_null(context);
		close(file);
	}
	return context;
}

/* Lets both ends take turns, until both are content or one refuses. */
static void
shake_hands(Stream streams[2], char refusal[STREAM_ERROR_SIZE])
{
	Status results[2] = {RUSD_AGAIN, RUSD_AGAIN};

	*refusal = '\0';
	for (int turn = 0; results[0] == RUSD_AGAIN || results[1] == RUSD_AGAIN; turn++)
	{
		int i = turn % 2;

		assert_true(turn < TURNS_MAX);
		if (results[i] == RUSD_AGAIN)
			results[i] = stream_handshake(&streams[i]);
		if (results[i] == RUSD_OK || results[i] == RUSD_AGAIN)
			continue;
		memcpy(refusal, streams[i].error, STREAM_ERROR_SIZE);
		return;
	}
}

static void
meet(const Meeting *meeting, char refusal[STREAM_ERROR_SIZE])
{
	TlsContext *contexts[2] = {context_of(&meeting->server, true),
							   context_of(&meeting->client, false)};
	const char *at = meeting->client.at;
	bool numbered = at != NULL && strchr(at, ':') != NULL;
	Stream streams[2];
	int sockets[2];

	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, sockets), 0);
	assert_int_equal(
		tls_accept(&streams[0], contexts[0], sockets[0], numbered ? at : "127.0.0.1:1", 0),
		RUSD_OK);
	assert_int_equal(tls_connect(&streams[1], contexts[1], sockets[1],
								 at != NULL && !numbered ? at : "localhost", "h2"),
					 RUSD_OK);
	/* As if new files had replaced them.  The streams go on with what they have begun with. */
	for (int i = 0; i < 2; i++)
		tls_context_destroy(contexts[i]);
	shake_hands(streams, refusal);
	for (int i = 0; i < 2; i++)
	{
		stream_close(&streams[i]);
		close(sockets[i]);
	}
}

/* [tls-4] */
static void
the_right_ones_are_let_in(void **state)
{
	size_t wrong = 0;

	(void) state;
	for (size_t i = 0; i < lengthof(meetings); i++)
	{
		char refusal[STREAM_ERROR_SIZE];

		meet(&meetings[i], refusal);
		if (strcmp(refusal, meetings[i].refusal) == 0)
			continue;
		wrong++;
		print_error("%s: \"%s\", and not \"%s\"\n", meetings[i].what, refusal, meetings[i].refusal);
	}
	assert_int_equal(wrong, 0);
}

static void
imported_context_behaves_the_same(void **state)
{
	use_import = true;
	the_right_ones_are_let_in(state);
	use_import = false;
}

/* [tls-8] The CAs of such a bundle are parsed only when a handshake needs them. */
static void
large_bundle_behaves_the_same(void **state)
{
	fillers = sk_X509_new_null();
	for (int length = 1; length <= 16; length++)
	{
		X509 *filler = X509_dup(certs_get(&certs, "ca"));
		X509_NAME *name = X509_NAME_new();
		const uint8_t text[] = "filler-of-any-length";

		assert_int_equal(X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_ASC, text, length, -1, 0),
						 1);
		assert_int_equal(X509_set_subject_name(filler, name), 1);
		assert_true(X509_sign(filler, certs_key(&certs, "ca"), EVP_sha256()) > 0);
		assert_true(sk_X509_push(fillers, filler) > 0);
		X509_NAME_free(name);
	}
	imported_context_behaves_the_same(state);
	sk_X509_pop_free(fillers, X509_free);
	fillers = NULL;
}

/* OpenSSL 3.0 keeps 24 kB and 3.5 keeps 33 kB.  A retained buffer would add at least 16 kB. */
static void
idle_connections_release_buffers(void **state)
{
	static Stream streams[50][2];
	TlsContext *server = context_of(&(End){0}, true), *client = context_of(&(End){0}, false);
	char refusal[STREAM_ERROR_SIZE];
	size_t before = mallinfo2().uordblks, each;

	(void) state;
	for (size_t i = 0; i < lengthof(streams); i++)
	{
		int sockets[2];

		assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, sockets), 0);
		assert_int_equal(tls_accept(&streams[i][0], server, sockets[0], "", 0), RUSD_OK);
		assert_int_equal(tls_connect(&streams[i][1], client, sockets[1], "localhost", "h2"),
						 RUSD_OK);
		shake_hands(streams[i], refusal);
		assert_string_equal(refusal, "");
		for (int side = 0; side < 2; side++)
		{
			uint8_t byte = 0;

			assert_int_equal(stream_write(&streams[i][side], &byte, 1), 1);
			assert_int_equal(stream_read(&streams[i][1 - side], &byte, 1), 1);
		}
		stream_close(&streams[i][1]);
		close(sockets[1]);
	}
	each = (mallinfo2().uordblks - before) / lengthof(streams);
	for (size_t i = 0; i < lengthof(streams); i++)
	{
		stream_close(&streams[i][0]);
		close(streams[i][0].socket);
	}
	tls_context_destroy(server);
	tls_context_destroy(client);
	if (before == 0)
		skip(); /* a sanitizer has replaced malloc() */
	print_message("%zu bytes per idle mTLS connection\n", each);
	assert_true(each < 38000);
}

/* pair[0] is the server. */
static void
open_pair(Stream pair[2])
{
	TlsContext *server = context_of(&(End){0}, true), *client = context_of(&(End){0}, false);
	char refusal[STREAM_ERROR_SIZE];
	int sockets[2];

	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, sockets), 0);
	assert_int_equal(tls_accept(&pair[0], server, sockets[0], "", 0), RUSD_OK);
	assert_int_equal(tls_connect(&pair[1], client, sockets[1], "localhost", "h2"), RUSD_OK);
	shake_hands(pair, refusal);
	assert_string_equal(refusal, "");
	tls_context_destroy(server);
	tls_context_destroy(client);
}

static void
close_stream(Stream *stream)
{
	stream_close(stream);
	close(stream->socket);
}

static void
send_updates_and_byte(Stream *stream, int updates)
{
	for (int i = 0; i < updates; i++)
	{
		assert_int_equal(SSL_key_update(stream->ssl, SSL_KEY_UPDATE_NOT_REQUESTED), 1);
		assert_int_equal(SSL_do_handshake(stream->ssl), 1);
	}
	assert_int_equal(stream_write(stream, (const uint8_t *) "x", 1), 1);
}

static void
key_update_flood_ends_the_connection(void **state)
{
	Stream pair[2];
	uint8_t buffer[100];

	(void) state;
	open_pair(pair);
	for (int i = 0; i < 50; i++)
	{
		send_updates_and_byte(&pair[1], 2);
		assert_int_equal(stream_read(&pair[0], buffer, sizeof(buffer)), 1);
	}
	for (int i = 0; i < 50; i++)
		send_updates_and_byte(&pair[1], 0);
	assert_int_equal(stream_read(&pair[0], buffer, sizeof(buffer)), 50);

	/* Interleaved data does not reset the limit. */
	for (int i = 0; i < 3; i++)
		send_updates_and_byte(&pair[1], 20);
	assert_int_equal(stream_read(&pair[0], buffer, sizeof(buffer)), 1);
	assert_true(pair[0].pending);
	assert_int_equal(stream_read(&pair[0], buffer, sizeof(buffer)), 0);
	close_stream(&pair[0]);
	close_stream(&pair[1]);
}

/* A result of 0 would make the caller retry forever. */
static void
write_to_a_closed_peer_fails(void **state)
{
	Stream pair[2];
	uint8_t byte = 0;

	(void) state;
	(void) signal(SIGPIPE, SIG_IGN);
	open_pair(pair);
	stream_shutdown(&pair[1]);
	close_stream(&pair[1]);
	assert_int_equal(stream_read(&pair[0], &byte, 1), 0);
	assert_int_equal(stream_write(&pair[0], &byte, 1), -1);
	assert_int_equal(errno, EPIPE);
	close_stream(&pair[0]);
}

static int
set_up(void **state)
{
	(void) state;
	tls_set_up_memory();
	certs_now = time(NULL);
	certs_make(&certs, specs, lengthof(specs));
	return mkdtemp(directory) == NULL;
}

static int
tear_down(void **state)
{
	static const char *const kinds[] = {"cert", "key", "trusted", "crl"};
	char path[PATH_SIZE];

	(void) state;
	certs_free(&certs);
	for (size_t i = 0; i < lengthof(kinds); i++)
	{
		snprintf(path, sizeof(path), "%s/%s", directory, kinds[i]);
		unlink(path);
	}
	return rmdir(directory);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_right_ones_are_let_in),
		cmocka_unit_test(imported_context_behaves_the_same),
		cmocka_unit_test(large_bundle_behaves_the_same),
		cmocka_unit_test(idle_connections_release_buffers),
		cmocka_unit_test(key_update_flood_ends_the_connection),
		cmocka_unit_test(write_to_a_closed_peer_fails),
	};

	return cmocka_run_group_tests(tests, set_up, tear_down);
}
