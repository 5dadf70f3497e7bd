/*
 * test_resolve.c
 *	  Which addresses and names are found.  The test has an /etc, a network and a name server of its
 *	  own.
 *
 * test/unit/base/test_resolve.c
 */
#include "rusd.h"

#include <arpa/inet.h>
#include <arpa/nameser.h>
#include <fcntl.h>
#include <net/if.h>
#include <sched.h>
#include <signal.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/port/clock.h"
#include "base/port/resolve.h"

#include "../fixtures/cmocka_all.h"

#define FIXED_BYTES 12 /* of a message of DNS, before its question */

/* What the name server knows.  It does not answer at all for what has no data. */
static const struct
{
	const char *name;
	int type;
	const char *data;
} zone[] = {
	{"node1.example", ns_t_a, "127.0.0.7"},
	{"both.example", ns_t_a, "192.0.2.1"}, /* cannot be reached, because there is only lo */
	{"both.example", ns_t_a, "127.0.0.8"},
	{"etcd.west.example", ns_t_a, "127.0.0.9"},
	{"a.b.west.example", ns_t_a, "127.0.0.10"},
	{"localhost", ns_t_a, "192.0.2.1"},
	{"silent.example", ns_t_a, NULL},
	{"v4.example", ns_t_a, "127.0.0.12"},
	{"b.a.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.8.b.d.0.1.0.0.2.ip6.arpa", ns_t_ptr,
	 "v6.example"},
	{"single", ns_t_a, "127.0.0.11"},
	{"7.0.0.127.in-addr.arpa", ns_t_ptr, "node1.example"},
	{"7.0.0.127.in-addr.arpa", ns_t_ptr, "first.example"},
	{"_etcd-server._tcp.etcd.west.example", ns_t_srv, "node1.example"},
	{"_etcd-server._tcp.etcd.west.example", ns_t_srv, "node2.example"},
};

static pid_t name_server;
static const char *why_not; /* why these tests cannot run here */

/* ---- the name server ---- */

static size_t
put_name(uint8_t *at, const char *name)
{
	uint8_t *begin = at;

	while (*name != '\0')
	{
		size_t length = strcspn(name, ".");

		*at++ = (uint8_t) length;
		memcpy(at, name, length);
		at += length;
		name += length + (name[length] == '.');
	}
	*at++ = 0;
	return (size_t) (at - begin);
}

static size_t
put_data(uint8_t *at, int type, const char *data)
{
	static const uint8_t priority_weight_port[] = {0, 0, 0, 0, 2380 >> 8, 2380 & 0xff};

	if (type == ns_t_a)
		return inet_pton(AF_INET, data, at) == 1 ? sizeof(struct in_addr) : 0;
	if (type == ns_t_ptr)
		return put_name(at, data);
	memcpy(at, priority_weight_port, sizeof(priority_weight_port));
	return sizeof(priority_weight_port) + put_name(at + sizeof(priority_weight_port), data);
}

/* Makes the answer in place of the question.  Returns its length. */
static size_t
answer(uint8_t message[NS_PACKETSZ])
{
	char name[NS_MAXDNAME] = "";
	uint8_t *at = message + FIXED_BYTES;
	int type, count = 0;
	bool known;

	for (; *at != 0; at += 1 + *at)
		snprintf(name + strlen(name), sizeof(name) - strlen(name), "%s%.*s",
				 *name == '\0' ? "" : ".", *at, (const char *) at + 1);
	type = at[1] << 8 | at[2];
	at += 5;
	if (strstr(name, ".dropped") != NULL || (strcmp(name, "v4.example") == 0 && type == ns_t_aaaa))
		return 0;
	known = strstr(name, ".nodata") != NULL;
	if (strstr(name, ".refused") != NULL || strstr(name, ".servfail") != NULL)
	{
		message[2] = 0x81;
		message[3] = 0x80 | (strstr(name, ".refused") != NULL ? ns_r_refused : ns_r_servfail);
		return (size_t) (at - message);
	}
	for (size_t i = 0; i < lengthof(zone); i++)
	{
		size_t length;

		if (strcasecmp(zone[i].name, name) != 0)
			continue;
		known = true;
		if (zone[i].data == NULL)
			return 0;
		if (zone[i].type != type)
			continue;
		memcpy(at, (uint8_t[]){0xc0, FIXED_BYTES, 0, (uint8_t) type, 0, ns_c_in, 0, 0, 0, 60}, 10);
		length = put_data(at + 12, type, zone[i].data);
		at[10] = 0;
		at[11] = (uint8_t) length;
		at += 12 + length;
		count++;
	}
	message[2] = 0x81;
	message[3] = 0x80 | (known ? ns_r_noerror : ns_r_nxdomain);
	message[7] = (uint8_t) count;
	memset(message + 8, 0, 4); /* no other sections */
	return (size_t) (at - message);
}

does_not_return static void
serve_names(int file)
{
	uint8_t message[4 * NS_PACKETSZ];

	prctl(PR_SET_PDEATHSIG, SIGKILL);
	for (;;)
	{
		struct sockaddr_in from;
		socklen_t length = sizeof(from);
		size_t size;

		if (recvfrom(file, message, NS_PACKETSZ, 0, (void *) &from, &length) < FIXED_BYTES)
			_exit(1);
		size = answer(message);
		if (size > 0)
			(void) sendto(file, message, size, 0, (void *) &from, length);
	}
}

/* ---- the surroundings ---- */

static void
write_file(const char *path, const char *text)
{
	FILE *file = fopen(path, "we");

	assert_non_null(file);
	assert_true(fputs(text, file) >= 0);
	assert_int_equal(fclose(file), 0);
}

/* Each test begins with these files. */
static int
begin_test(void **state)
{
	(void) state;
	if (why_not != NULL)
		return 0;
	write_file("/etc/hosts", "127.0.0.1 localhost\n");
	write_file("/etc/resolv.conf", "nameserver 127.0.0.1\nsearch east.example west.example\n");
	return 0;
}

static int
leave_the_machine(void **state)
{
	struct ifreq lo = {.ifr_name = "lo", .ifr_flags = IFF_UP};
	struct sockaddr_in at = {.sin_family = AF_INET,
							 .sin_port = htons(NS_DEFAULTPORT),
							 .sin_addr = {htonl(INADDR_LOOPBACK)}};
	int file;

	(void) state;
	if (unshare(CLONE_NEWNS | CLONE_NEWNET | (geteuid() != 0 ? CLONE_NEWUSER : 0)) != 0 ||
		mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0 ||
		mount("none", "/etc", "tmpfs", 0, NULL) != 0)
	{
		why_not = strerror(errno);
		print_message("no namespaces can be made here: %s\n", why_not);
		return 0;
	}
	file = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	assert_int_equal(ioctl(file, SIOCSIFFLAGS, &lo), 0);
	assert_int_equal(bind(file, (void *) &at, sizeof(at)), 0);
	name_server = fork();
	if (name_server == 0)
		serve_names(file);
	close(file);
	return 0;
}

static int
end_name_server(void **state)
{
	(void) state;
	return name_server > 0 ? kill(name_server, SIGKILL) : 0;
}

#define NEEDS_SURROUNDINGS()                                                                       \
	do                                                                                             \
	{                                                                                              \
		if (why_not != NULL)                                                                       \
			skip();                                                                                \
	} while (0)

/* ---- addresses ---- */

static void
show_addresses(const struct addrinfo *at, char *text, size_t size)
{
	*text = '\0';
	for (; at != NULL; at = at->ai_next)
	{
		const struct sockaddr_in *in = (const void *) at->ai_addr;
		const struct sockaddr_in6 *in6 = (const void *) at->ai_addr;
		bool is_ipv4 = at->ai_family == AF_INET;
		char address[INET6_ADDRSTRLEN];
		size_t used = strlen(text);

		assert_non_null(inet_ntop(at->ai_family,
								  is_ipv4 ? (const void *) &in->sin_addr : &in6->sin6_addr, address,
								  sizeof(address)));
		assert_int_equal(ntohs(is_ipv4 ? in->sin_port : in6->sin6_port), 2380);
		snprintf(text + used, size - used, "%s%s", used > 0 ? " " : "", address);
	}
}

/* Checks which addresses a host leads to; they are separated by blanks. */
static void
leads_to(const char *host, const char *expected)
{
	char error[RESOLVE_ERROR_BYTES] = "";
	char text[256];
	struct addrinfo *found = resolve(host, "2380", error);

	show_addresses(found, text, sizeof(text));
	resolve_free(found);
	assert_string_equal(error, "");
	assert_string_equal(text, expected);
}

static void
fails(const char *host, const char *expected)
{
	char error[RESOLVE_ERROR_BYTES] = "";

	assert_null(resolve(host, "2380", error));
	assert_string_equal(error, expected);
}

static void
addresses_need_no_question(void **state)
{
	static const char *const scopes[] = {"fe80::1%lo", "fe80::1%25lo", "fe80::1%1"};
	char error[RESOLVE_ERROR_BYTES];

	(void) state;
	leads_to("127.0.0.1", "127.0.0.1");
	leads_to("2001:db8::1", "2001:db8::1");
	for (size_t i = 0; i < lengthof(scopes); i++)
	{
		struct addrinfo *found = resolve(scopes[i], "2380", error);

		assert_non_null(found);
		assert_int_equal(((struct sockaddr_in6 *) (void *) found->ai_addr)->sin6_scope_id, 1);
		resolve_free(found);
	}
	assert_null(resolve_known("node1", "2380"));
	assert_null(resolve_known("fe80::1%nowhere", "2380"));
}

static void
the_hosts_file_comes_first(void **state)
{
	(void) state;
	NEEDS_SURROUNDINGS();
	leads_to("node1.example", "127.0.0.7");
	write_file("/etc/hosts", "127.0.0.3 other node1.example # 127.0.0.4 node1.example\n"
							 "127.0.0.5 node1.example\n");
	leads_to("node1.example", "127.0.0.3 127.0.0.5");
}

static void
what_cannot_be_reached_comes_last(void **state)
{
	(void) state;
	NEEDS_SURROUNDINGS();
	leads_to("both.example", "127.0.0.8 192.0.2.1");
}

static void
search_domains_are_tried(void **state)
{
	(void) state;
	NEEDS_SURROUNDINGS();
	leads_to("etcd", "127.0.0.9");
	leads_to("a.b", "127.0.0.10");
	leads_to("etcd.west.example.", "127.0.0.9");
	fails("etcd.", "lookup etcd.: no such host");
	/* With a high ndots, as Kubernetes has it, the domains come first. */
	write_file("/etc/resolv.conf", "nameserver 127.0.0.1\nsearch west.example\noptions ndots:5\n");
	leads_to("a.b", "127.0.0.10");
	leads_to("node1.example", "127.0.0.7");
}

/* A name is also tried as it was written, whatever becomes of the search domains. */
static void
search_domains_may_fail(void **state)
{
	(void) state;
	NEEDS_SURROUNDINGS();
	write_file("/etc/resolv.conf", "nameserver 127.0.0.1\nsearch .\n");
	leads_to("single", "127.0.0.11");
	fails("nobody", "lookup nobody: no such host");
	write_file("/etc/resolv.conf", "nameserver 127.0.0.1\nsearch a.refused\noptions ndots:5\n");
	leads_to("node1.example", "127.0.0.7");
	leads_to("etcd.west.example", "127.0.0.9");
}

static void
localhost_is_this_machine(void **state)
{
	(void) state;
	leads_to("localhost", "127.0.0.1 ::1");
	NEEDS_SURROUNDINGS();
	/* Neither a wrong hosts file nor DNS changes that. */
	write_file("/etc/hosts", "192.0.2.1 localhost\n");
	leads_to("localhost", "127.0.0.1 ::1");
	assert_int_equal(unlink("/etc/hosts"), 0);
	leads_to("LocalHost", "127.0.0.1 ::1");
}

static void
without_files_the_machine_itself_is_asked(void **state)
{
	(void) state;
	NEEDS_SURROUNDINGS();
	assert_int_equal(unlink("/etc/hosts"), 0);
	assert_int_equal(unlink("/etc/resolv.conf"), 0);
	leads_to("node1.example", "127.0.0.7");
}

static void
who_is_not_found_is_named(void **state)
{
	char error[RESOLVE_ERROR_BYTES] = "";
	uint64_t now = clock_os.monotonic_ns(&clock_os);

	(void) state;
	NEEDS_SURROUNDINGS();
	fails("node2.example", "lookup node2.example: no such host");
	assert_null(resolve_until("silent.example", "2380", now + 50 * NS_PER_MS, error));
	assert_string_equal(error, "lookup silent.example: DNS query timed out");
}

/* ---- names, and SRV records ---- */

static char names[256];
static char names_error[RESOLVE_ERROR_BYTES];

static bool
collect(void *last, const char *name)
{
	size_t used = strlen(names);

	snprintf(names + used, sizeof(names) - used, "%s%s", used > 0 ? " " : "", name);
	return last != NULL && strcmp(name, last) == 0;
}

static void
is_called(const char *address, const char *last, bool is_found, const char *expected)
{
	uint64_t deadline_ns = clock_os.monotonic_ns(&clock_os) + RESOLVE_WAIT_NS;

	names[0] = '\0';
	assert_int_equal(resolve_names(address, collect, (void *) (uintptr_t) last, NULL, 0,
								   deadline_ns, names_error),
					 is_found);
	assert_string_equal(names, expected);
}

static void
an_address_has_all_its_names(void **state)
{
	(void) state;
	NEEDS_SURROUNDINGS();
	write_file("/etc/hosts",
			   "127.0.0.3 a b. # c\n127.0.0.4 d\n 127.0.0.3\te\n::1 f\n#127.0.0.3 g\n");
	is_called("127.0.0.3", NULL, false, "a b e");
	is_called("127.0.0.3", "b", true, "a b");
	is_called("::1", NULL, false, "f");
	is_called("127.0.0.7", "node1.example", true, "node1.example");
	is_called("127.0.0.7", "first.example", true, "node1.example first.example");
	is_called("2001:db8::ab", "v6.example", true, "v6.example");
	assert_string_equal(names_error, "");
	is_called("127.0.0.99", NULL, false, "");
	assert_string_equal(names_error, "lookup 127.0.0.99: no such host");
	assert_false(resolve_names("127.0.0.7", collect, NULL, NULL, 0, 0, names_error));
	assert_string_equal(names_error, "lookup 127.0.0.7: DNS query timed out");
}

static void
records_are_found_in_search_domains(void **state)
{
	char error[SRV_ERROR_BYTES] = "";
	SrvRecord records[2];

	(void) state;
	NEEDS_SURROUNDINGS();
	assert_int_equal(srv_lookup("_etcd-server._tcp.etcd", records, 2, error), 2);
	assert_string_equal(records[0].target, "node1.example");
	assert_string_equal(records[1].target, "node2.example");
	assert_int_equal(records[1].port, 2380);
	assert_int_equal(srv_lookup("_etcd-server._tcp.etcd", records, 1, error), -1);
	assert_string_equal(error,
						"lookup _etcd-server._tcp.etcd: malformed response or too many records");
	assert_int_equal(srv_lookup("_etcd-client._tcp.etcd", records, 2, error), -1);
	assert_string_equal(error, "lookup _etcd-client._tcp.etcd: no such host");
	/* The name is there, but has no such record. */
	assert_int_equal(srv_lookup("node1.example", records, 2, error), -1);
	assert_string_equal(error, "lookup node1.example: no such host");
}

/* ---- failing servers and domains ---- */

static bool
is_third_call(void *calls)
{
	return ++*(int *) calls >= 3;
}

static void
a_condition_ends_a_lookup(void **state)
{
	int calls = 0;

	(void) state;
	NEEDS_SURROUNDINGS();
	write_file("/etc/resolv.conf", "search a.dropped west.example\noptions timeout:1\n");
	resolve_give_up_if(is_third_call, &calls);
	fails("etcd", "lookup etcd: DNS query timed out");
	resolve_give_up_if(NULL, NULL);
	leads_to("etcd.west.example", "127.0.0.9");
}

static void
search_continues_after_a_failing_domain(void **state)
{
	char error[SRV_ERROR_BYTES] = "";
	SrvRecord records[2];

	(void) state;
	NEEDS_SURROUNDINGS();
	write_file("/etc/resolv.conf", "search a.servfail a.nodata a.refused .. west.example.\n");
	leads_to("etcd", "127.0.0.9");
	leads_to("single", "127.0.0.11");
	assert_int_equal(srv_lookup("_etcd-server._tcp.etcd", records, 2, error), 2);
	write_file("/etc/resolv.conf", "search a.servfail\n");
	fails("etcd", "lookup etcd: DNS server returned general failure");
	write_file("/etc/resolv.conf", "search a.dropped west.example\noptions timeout:1\n");
	leads_to("etcd", "127.0.0.9");
}

static void
unanswered_aaaa_query_keeps_ipv4(void **state)
{
	(void) state;
	NEEDS_SURROUNDINGS();
	leads_to("v4.example", "127.0.0.12");
}

static void
dead_server_is_tried_once_per_lookup(void **state)
{
	struct sockaddr_in at = {.sin_family = AF_INET,
							 .sin_port = htons(NS_DEFAULTPORT),
							 .sin_addr = {htonl(INADDR_LOOPBACK + 1)}};
	char message[NS_PACKETSZ];
	int queries = 0;
	int dead;

	(void) state;
	NEEDS_SURROUNDINGS();
	dead = socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK, 0);
	assert_int_equal(bind(dead, (void *) &at, sizeof(at)), 0);
	write_file("/etc/resolv.conf", "nameserver 127.0.0.2\nnameserver ::1\nnameserver 127.0.0.1\n"
								   "search a b c d e f g h\noptions ndots:5\n");
	leads_to("node1.example", "127.0.0.7");
	while (recv(dead, message, sizeof(message), 0) > 0)
		queries++;
	assert_int_equal(queries, 2); /* A and AAAA */
	is_called("127.0.0.7", "first.example", true, "node1.example first.example");
	close(dead);
}

/* One after another, the silent names would take far longer than the deadline. */
static void
silent_names_do_not_hide_a_match(void **state)
{
	uint64_t deadline_ns = clock_os.monotonic_ns(&clock_os) + RESOLVE_WAIT_NS;
	const char *hosts[200];
	size_t count = lengthof(hosts);

	(void) state;
	NEEDS_SURROUNDINGS();
	for (size_t i = 0; i < count; i++)
		hosts[i] = i + 1 < count ? "unknown.dropped" : "etcd";
	assert_true(resolve_names("127.0.0.9", collect, NULL, hosts, count, deadline_ns, names_error));
	assert_false(
		resolve_names("127.0.0.8", collect, NULL, hosts + count - 1, 1, deadline_ns, names_error));
	/* The hosts file overrides DNS. */
	write_file("/etc/hosts", "127.0.0.3 etcd\n");
	assert_false(
		resolve_names("127.0.0.9", collect, NULL, hosts + count - 1, 1, deadline_ns, names_error));
}

static void
absolute_names_are_in_the_hosts_file(void **state)
{
	(void) state;
	NEEDS_SURROUNDINGS();
	write_file("/etc/hosts", "127.0.0.3 a.test\n127.0.0.4 B.test.\n");
	leads_to("a.test.", "127.0.0.3");
	leads_to("b.TEST", "127.0.0.4");
}

static void
nsswitch_orders_the_sources(void **state)
{
	(void) state;
	NEEDS_SURROUNDINGS();
	write_file("/etc/hosts", "127.0.0.3 other node1.example\n");
	write_file("/etc/nsswitch.conf", "hosts: dns files\n");
	leads_to("node1.example", "127.0.0.7");
	leads_to("other", "127.0.0.3");
	write_file("/etc/nsswitch.conf", "hosts:\tmdns4 files dns\n");
	leads_to("node1.example", "127.0.0.3");
}

/* Seeded: whatever precedes it, the last search list counts. */
static void
malformed_lines_are_ignored(void **state)
{
	static const char *const pieces[] = {"\nnameserver",
										 "\nsearch",
										 "\ndomain",
										 "\noptions",
										 " ndots:",
										 " attempts:",
										 "99999999999999999999",
										 "-1",
										 " ",
										 "\r\n",
										 "#",
										 ";",
										 ".",
										 "%",
										 "x"};
	unsigned seed = 1;

	(void) state;
	NEEDS_SURROUNDINGS();
	for (int round = 0; round < 200; round++)
	{
		FILE *file = fopen("/etc/resolv.conf", "we");

		assert_non_null(file);
		fputs("nameserver 127.0.0.1\r\n", file);
		for (int i = 0; i < round; i++)
			fputs(pieces[(size_t) rand_r(&seed) % lengthof(pieces)], file);
		fputs("\nsearch\twest.example", file);
		assert_int_equal(fclose(file), 0);
		leads_to("etcd", "127.0.0.9");
	}
}

/* ---- unix sockets ---- */

static void
a_socket_has_one_address(void **state)
{
	char error[RESOLVE_ERROR_BYTES] = "";
	char longest[sizeof(((struct sockaddr_un *) NULL)->sun_path) + 1] = "";
	struct addrinfo *found;

	(void) state;
	memset(longest, 'x', sizeof(longest) - 2);
	found = resolve_path(longest, error);
	assert_non_null(found);
	assert_null(found->ai_next);
	assert_int_equal(found->ai_family, AF_UNIX);
	assert_int_equal(found->ai_addrlen, sizeof(struct sockaddr_un));
	assert_string_equal(((struct sockaddr_un *) (void *) found->ai_addr)->sun_path, longest);
	resolve_free(found);
	assert_null(resolve_path("", error));
	assert_string_equal(error, "socket : Invalid argument");
	longest[sizeof(longest) - 2] = 'x';
	assert_null(resolve_path(longest, error));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(addresses_need_no_question),
		cmocka_unit_test_setup(the_hosts_file_comes_first, begin_test),
		cmocka_unit_test_setup(what_cannot_be_reached_comes_last, begin_test),
		cmocka_unit_test_setup(search_domains_are_tried, begin_test),
		cmocka_unit_test_setup(search_domains_may_fail, begin_test),
		cmocka_unit_test_setup(localhost_is_this_machine, begin_test),
		cmocka_unit_test_setup(without_files_the_machine_itself_is_asked, begin_test),
		cmocka_unit_test_setup(who_is_not_found_is_named, begin_test),
		cmocka_unit_test_setup(an_address_has_all_its_names, begin_test),
		cmocka_unit_test_setup(records_are_found_in_search_domains, begin_test),
		cmocka_unit_test_setup(search_continues_after_a_failing_domain, begin_test),
		cmocka_unit_test_setup(a_condition_ends_a_lookup, begin_test),
		cmocka_unit_test_setup(unanswered_aaaa_query_keeps_ipv4, begin_test),
		cmocka_unit_test_setup(dead_server_is_tried_once_per_lookup, begin_test),
		cmocka_unit_test_setup(silent_names_do_not_hide_a_match, begin_test),
		cmocka_unit_test_setup(absolute_names_are_in_the_hosts_file, begin_test),
		cmocka_unit_test_setup(nsswitch_orders_the_sources, begin_test),
		cmocka_unit_test_setup(malformed_lines_are_ignored, begin_test),
		cmocka_unit_test(a_socket_has_one_address),
	};

	return cmocka_run_group_tests(tests, leave_the_machine, end_name_server);
}
