/*
 * rusd_witness.c
 *	  rusd_witness: a third vote for any number of two-member clusters.
 *
 * A single thread polls the sockets and serves each request from the data directory.  It may be
 * killed at any time, because it responds only with durable state.
 *
 * src/bin/rusd_witness/rusd_witness.c
 */
#include "rusd_fe.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/port/clock.h"
#include "base/port/fs.h"
#include "base/port/init.h"
#include "base/port/resolve.h"
#include "network/sandbox/sandbox.h"
#include "serve.h"

#define EXIT_USAGE 2
#define CLIENTS_MAX 64
#define LISTENERS_MAX 8
#define POLL_INTERVAL_MS 1000
#define BACKLOG 64

typedef struct Settings
{
	const char *data_dir;
	const char *urls;
	const char *cert_file;
	const char *key_file;
	const char *ca_file;
	const char *secret_file; /* NULL if not given */
	bool client_cert_auth;
	bool strict_security;
	bool no_sandbox;
} Settings;

typedef struct ListenSocket
{
	int socket;
	bool has_tls;
} ListenSocket;

typedef struct Witness
{
	Settings settings;
	int directory;
	TlsContext *context;
	struct stat files[3]; /* certificate, key and CA file as last seen */
	ListenSocket listeners[LISTENERS_MAX];
	int listener_count;
	Client *clients[CLIENTS_MAX];
	int client_count;
} Witness;

void
check_failed(const char *condition, const char *file, int line)
{
	fprintf(stderr, "rusd_witness: check failed: %s (%s:%d)\n", condition, file, line);
	abort();
}

/* ---- options --------------------------------------------------------------------------------- */

static void
witness_print_usage(FILE *to)
{
	fputs("rusd_witness provides a third vote for any number of two-member clusters.\n\n"
		  "Usage:\n"
		  "  rusd_witness --data-dir DIRECTORY [OPTIONS]\n\n"
		  "Options:\n"
		  "  --data-dir DIRECTORY         directory for the votes; created if missing\n"
		  "  --listen-client-urls URLS    URLs to listen on (default http://localhost:2379)\n"
		  "  --cert-file FILE             TLS server certificate\n"
		  "  --key-file FILE              TLS private key\n"
		  "  --trusted-ca-file FILE       CA that signs the members' certificates\n"
		  "  --client-cert-auth           require a certificate of that CA (mTLS)\n"
		  "  --peer-secret-file FILE      the members' shared secret, instead of certificates\n"
		  "  --strict-security            refuse to start if a TLS option has no effect\n"
		  "  --sandbox=false              disable seccomp and Landlock\n"
		  "  -h, --help\n"
		  "  -V, --version\n\n"
		  "Run it on a machine that fails independently of the members.\n"
		  "Never restore its directory from a backup.\n",
		  to);
}

/* Parses "--NAME VALUE" or "--NAME=VALUE".  Returns false if the option has another name. */
static bool
match_option(char **argv, int *cursor, const char *name, const char **value)
{
	size_t length = strlen(name);

	if (strncmp(argv[*cursor], name, length) != 0)
		return false;
	if (argv[*cursor][length] == '=')
		*value = argv[*cursor] + length + 1;
	else if (argv[*cursor][length] == '\0' && argv[*cursor + 1] != NULL)
		*value = argv[++*cursor];
	else
		return false;
	return true;
}

/* Splits "https://[::1]:2379" into host and port.  Returns false for anything else. */
static bool
witness_split_url(const char *url, size_t length, bool *has_tls, char host[256], char port[8])
{
	static const char *const schemes[] = {"http://", "https://"};
	const char *colon = memrchr(url, ':', length);
	const char *end = url + length;

	*has_tls = strncmp(url, schemes[1], strlen(schemes[1])) == 0;
	if (!*has_tls && strncmp(url, schemes[0], strlen(schemes[0])) != 0)
		return false;
	url += strlen(schemes[*has_tls]);
	if (colon == NULL || colon <= url || end - colon < 2 || end - colon > 6 || colon - url > 255)
		return false;
	snprintf(port, 8, "%.*s", (int) (end - colon - 1), colon + 1);
	if (*url == '[' && colon[-1] == ']')
		snprintf(host, 256, "%.*s", (int) (colon - url - 2), url + 1);
	else
		snprintf(host, 256, "%.*s", (int) (colon - url), url);
	return strspn(port, "0123456789") == strlen(port);
}

static bool
listens_only_on_loopback(const char *urls)
{
	for (size_t length; *urls != '\0'; urls += length + (urls[length] == ','))
	{
		char host[256], port[8];
		bool has_tls;

		length = strcspn(urls, ",");
		if (witness_split_url(urls, length, &has_tls, host, port) && !resolve_is_loopback(host))
			return false;
	}
	return true;
}

/* The rules are those of a member [utils-7]. */
static bool
check_restrictions(const Settings *settings)
{
	if (!settings->client_cert_auth && *settings->ca_file == '\0')
		return true;
	if (strstr(settings->urls, "https://") == NULL)
	{
		fprintf(stderr,
				"rusd_witness: --client-cert-auth and --trusted-ca-file cannot take effect: "
				"add an https URL to --listen-client-urls, or remove them\n");
		return !settings->strict_security && listens_only_on_loopback(settings->urls);
	}
	if (*settings->ca_file != '\0' || settings->secret_file != NULL)
		return true;
	fprintf(stderr, "rusd_witness: --client-cert-auth needs a CA: set --trusted-ca-file to the CA "
					"that issues the members' certificates\n");
	return false;
}

/* Returns false if an option is unknown, has no value or conflicts with another. */
static bool
read_options(char **argv, Settings *settings)
{
	*settings = (Settings){.data_dir = "",
						   .urls = "http://localhost:2379",
						   .cert_file = "",
						   .key_file = "",
						   .ca_file = ""};
	for (int i = 1; argv[i] != NULL; i++)
	{
		if (strcmp(argv[i], "--client-cert-auth") == 0)
			settings->client_cert_auth = true;
		else if (strcmp(argv[i], "--strict-security") == 0)
			settings->strict_security = true;
		else if (strcmp(argv[i], "--sandbox=false") == 0)
			settings->no_sandbox = true;
		else if (!match_option(argv, &i, "--data-dir", &settings->data_dir) &&
				 !match_option(argv, &i, "--listen-client-urls", &settings->urls) &&
				 !match_option(argv, &i, "--cert-file", &settings->cert_file) &&
				 !match_option(argv, &i, "--peer-secret-file", &settings->secret_file) &&
				 !match_option(argv, &i, "--key-file", &settings->key_file) &&
				 !match_option(argv, &i, "--trusted-ca-file", &settings->ca_file))
		{
			fprintf(stderr, "rusd_witness: unknown option or missing value: \"%s\"\n", argv[i]);
			return false;
		}
	}
	if (settings->secret_file != NULL &&
		(*settings->cert_file != '\0' || *settings->key_file != '\0' ||
		 *settings->ca_file != '\0' || strstr(settings->urls, "http://") != NULL))
	{
		fprintf(stderr, "rusd_witness: --peer-secret-file needs https URLs in "
						"--listen-client-urls, and no other TLS files\n");
		return false;
	}
	if (*settings->data_dir == '\0')
		fprintf(stderr, "rusd_witness: --data-dir is missing\n");
	return *settings->data_dir != '\0' && check_restrictions(settings);
}

/* ---- certificates ---------------------------------------------------------------------------- */

/*
 * Rebuilds the TLS context if a file has changed.  An unusable file keeps its last good version.
 */
static bool
witness_load_certificates(Witness *witness)
{
	const Settings *settings = &witness->settings;
	const char *const paths[] = {settings->secret_file != NULL ? settings->secret_file
															   : settings->cert_file,
								 settings->key_file, settings->ca_file};
	TlsOptions options = {.listens = true,
						  .cert_file = settings->cert_file,
						  .key_file = settings->key_file,
						  .ca_file = settings->ca_file,
						  TLS_DEFAULT_POLICY};
	bool is_first = witness->context == NULL, has_changed = is_first;
	TlsContext *context = NULL;
	TlsReload reload;

	if (settings->secret_file != NULL)
		tls_options_use_secret(&options, settings->secret_file);
	for (size_t i = 0; i < lengthof(paths); i++)
	{
		struct stat now = {0};

		if (*paths[i] != '\0')
			(void) stat(paths[i], &now);
		has_changed |= now.st_ino != witness->files[i].st_ino ||
					   now.st_ctim.tv_sec != witness->files[i].st_ctim.tv_sec ||
					   now.st_ctim.tv_nsec != witness->files[i].st_ctim.tv_nsec;
		witness->files[i] = now;
	}
	if (!has_changed)
		return true;
	if ((is_first &&
		 tls_read_pipes(&options, NULL, reload.error, sizeof(reload.error)) != RUSD_OK) ||
		tls_context_reload(&options, witness->context, TLS_PARTS_ALL, &context, &reload) !=
			RUSD_OK ||
		reload.failed_parts != 0)
		fprintf(stderr, "rusd_witness: %s\n", reload.error);
	if (context == NULL)
		return false;
	if (*reload.skipped != '\0')
		fprintf(stderr, "rusd_witness: skipped a malformed PEM block: %s\n", reload.skipped);
	tls_context_destroy(witness->context);
	witness->context = context;
	if (!is_first || tls_ignored_setting() == NULL)
		return true;
	fprintf(stderr, "rusd_witness: %s\n", tls_ignored_setting());
	return !witness->settings.strict_security;
}

/* ---- sockets --------------------------------------------------------------------------------- */

static int
open_socket(const struct addrinfo *address)
{
	int on = 1;
	int fd = socket(address->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);

	if (fd < 0)
		return -1;
	if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) == 0 &&
		(address->ai_family != AF_INET6 ||
		 setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &on, sizeof(on)) == 0) &&
		bind(fd, address->ai_addr, address->ai_addrlen) == 0 && listen(fd, BACKLOG) == 0)
		return fd;
	on = errno;
	close(fd);
	errno = on;
	return -1;
}

/* Listens on all addresses of a host.  "localhost" has one in each family, and one is enough. */
static bool
listen_on_url(Witness *witness, const char *url, size_t length)
{
	char host[256], port[8];
	struct addrinfo *found = NULL;
	int count = witness->listener_count;
	bool has_tls;
	int error = 0;

	if (witness_split_url(url, length, &has_tls, host, port))
		found = resolve_known(host, port);
	if (found == NULL)
	{
		fprintf(stderr,
				"rusd_witness: invalid listen URL (example: https://0.0.0.0:2379): \"%.*s\"\n",
				(int) length, url);
		return false;
	}
	for (const struct addrinfo *cursor = found;
		 cursor != NULL && witness->listener_count < LISTENERS_MAX; cursor = cursor->ai_next)
	{
		int fd = open_socket(cursor);

		if (fd >= 0)
			witness->listeners[witness->listener_count++] = (ListenSocket){fd, has_tls};
		else if (errno != EAFNOSUPPORT && errno != EADDRNOTAVAIL)
			error = errno;
	}
	resolve_free(found);
	if (error == 0 && witness->listener_count > count)
		return !has_tls || witness_load_certificates(witness);
	fprintf(stderr, "rusd_witness: could not listen on %.*s: %s\n", (int) length, url,
			strerror(error != 0 ? error : EADDRNOTAVAIL));
	return false;
}

static bool
listen_on_all_urls(Witness *witness)
{
	const char *url = witness->settings.urls;

	for (;;)
	{
		size_t length = strcspn(url, ",");

		if (!listen_on_url(witness, url, length))
			return false;
		if (url[length] == '\0')
			return true;
		url += length + 1;
	}
}

/* ---- connections ----------------------------------------------------------------------------- */

static void
drop_client(Witness *witness, int index)
{
	client_close(witness->clients[index]);
	witness->clients[index] = witness->clients[--witness->client_count];
}

/* At the connection limit, closes the connection that has been idle longest. */
static void
evict_idle_client(Witness *witness)
{
	int oldest = 0;

	if (witness->client_count < CLIENTS_MAX)
		return;
	for (int i = 1; i < witness->client_count; i++)
		if (client_last_input_ns(witness->clients[i]) <
			client_last_input_ns(witness->clients[oldest]))
			oldest = i;
	drop_client(witness, oldest);
}

static void
accept_client(Witness *witness, const ListenSocket *listener, uint64_t now_ns)
{
	int socket = accept4(listener->socket, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
	Client *client;

	if (socket < 0 && (errno == EMFILE || errno == ENFILE || errno == ENOMEM || errno == ENOBUFS))
	{
		fprintf(stderr, "rusd_witness: could not accept a connection: %s\n", strerror(errno));
		(void) poll(NULL, 0, 100); /* the listener stays readable, so avoid a busy loop */
	}
	if (socket < 0)
		return;
	if (listener->has_tls)
		(void) witness_load_certificates(witness);
	evict_idle_client(witness);
	client = client_open(socket, listener->has_tls ? witness->context : NULL, witness->directory,
						 now_ns);
	if (client != NULL)
		witness->clients[witness->client_count++] = client;
}

static void
run_iteration(Witness *witness)
{
	struct pollfd fds[LISTENERS_MAX + CLIENTS_MAX];
	int listeners = witness->listener_count;
	int clients = witness->client_count;
	uint64_t now_ns;

	for (int i = 0; i < listeners; i++)
		fds[i] = (struct pollfd){.fd = witness->listeners[i].socket, .events = POLLIN};
	for (int i = 0; i < clients; i++)
		fds[listeners + i] = client_pollfd(witness->clients[i]);
	(void) poll(fds, (nfds_t) listeners + (nfds_t) clients, POLL_INTERVAL_MS);
	now_ns = clock_os.monotonic_ns(&clock_os);
	/* Iterate backwards, because drop_client() moves the last client into the gap. */
	for (int i = clients - 1; i >= 0; i--)
		if (!client_serve(witness->clients[i], now_ns))
			drop_client(witness, i);
	for (int i = 0; i < listeners; i++)
		if ((fds[i].revents & POLLIN) != 0)
			accept_client(witness, &witness->listeners[i], now_ns);
}

/* ---- the program ----------------------------------------------------------------------------- */

static int
witness_open_directory(const char *path)
{
	int directory;

	if (fs_create_directory(AT_FDCWD, path) != 0 && errno != EEXIST)
		return -1;
	directory = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (directory >= 0 && faccessat(directory, ".", W_OK | X_OK, 0) == 0)
		return directory;
	return -1;
}

static void
witness_report_denial(int call)
{
	char line[64];
	int length =
		snprintf(line, sizeof(line), "rusd_witness: sandbox denied a system call: %d\n", call);

	(void) !write(STDERR_FILENO, line, (size_t) length);
}

static bool
witness_confine(const Witness *witness)
{
	static Sandbox sandbox = {.calls = SANDBOX_READ | SANDBOX_WRITE | SANDBOX_ACCEPT,
							  .grants = {{".", FILES_READ | FILES_VOTE}, {NULL, FILES_READ}}};

	/* Landlock rules bind to inodes, so no narrower rule survives certificate rotation. */
	if (witness->context != NULL)
		sandbox.grants[1].path = "/";
	(void) signal(SIGCHLD, SIG_DFL); /* sandbox_init() waits for children */
	if (!sandbox_init(witness_report_denial) || !sandbox_compile(&sandbox) ||
		!sandbox_enter(&sandbox, witness->directory))
	{
		fprintf(stderr, "rusd_witness: could not set up the sandbox: %s\n", strerror(errno));
		return false;
	}
	if (!sandbox_support.seccomp || !sandbox_support.landlock)
		fprintf(stderr, "rusd_witness: sandbox is incomplete: the kernel or runtime lacks%s%s\n",
				sandbox_support.seccomp ? "" : " seccomp",
				sandbox_support.landlock ? "" : " Landlock");
	return true;
}

int
main(int argc, char **argv)
{
	static Witness witness;

	handle_signals_as_init();
	survive_file_size_limit();
	(void) signal(SIGPIPE, SIG_IGN);
	if (argc == 2 && (strcmp(argv[1], "-h") == 0 || strcmp(argv[1], "--help") == 0))
	{
		witness_print_usage(stdout);
		return 0;
	}
	if (argc == 2 && (strcmp(argv[1], "-V") == 0 || strcmp(argv[1], "--version") == 0))
	{
		printf("rusd_witness " RUSD_VERSION_STRING "\nOpenSSL: %s\n", tls_library_version());
		return 0;
	}
	if (!forbid_core_dumps())
		perror("rusd_witness: could not disable core dumps");
	if (!read_options(argv, &witness.settings))
	{
		witness_print_usage(stderr);
		return EXIT_USAGE;
	}
	witness.directory = witness_open_directory(witness.settings.data_dir);
	if (witness.directory < 0)
	{
		fprintf(stderr, "rusd_witness: cannot use the directory %s: %s\n",
				witness.settings.data_dir, strerror(errno));
		return 1;
	}
	if (!listen_on_all_urls(&witness))
		return 1;
	fprintf(stderr, "rusd_witness: storing votes in %s, listening on %s\n",
			witness.settings.data_dir, witness.settings.urls);
	if (!witness.settings.no_sandbox && !witness_confine(&witness))
		return 1;
	for (;;)
		run_iteration(&witness);
}
