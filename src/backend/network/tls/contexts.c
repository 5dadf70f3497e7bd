/*
 * contexts.c
 *	  The node's TLS contexts: makes them from the parameters, and again when files change.
 *
 * src/backend/network/tls/contexts.c
 */
#include "rusd.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/port/clock.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "base/utils/textfile.h"
#include "network/tls/contexts.h"
#include "network/tls/tls.h"
#include "tls_int.h"

#define SELFSIGNED_PATH_SIZE 4096

typedef struct SelfSigned
{
	char cert_file[SELFSIGNED_PATH_SIZE];
	char key_file[SELFSIGNED_PATH_SIZE];
} SelfSigned;

/* ==== certificates of --auto-tls ==== */

#define YEARS_MAX 1000
#define SERIAL_BITS 127
#define URLS_MAX 16

static bool writes_nothing;

static bool
self_signed_make_directory(const char *path)
{
	if (writes_nothing || mkdir(path, 0700) == 0 || errno == EEXIST)
		return true;
	log_error("could not create a directory", LOG_TEXT("path", path), LOG_ERRNO(errno));
	return false;
}

static bool
self_signed_place(const char *kind, SelfSigned *result)
{
	char directory[SELFSIGNED_PATH_SIZE - 16];
	int length = snprintf(directory, sizeof(directory), "%s/fixtures", config.data_dir);

	if (length < 0 || (size_t) length + strlen(kind) + 2 > sizeof(directory))
	{
		log_error("the path of the data directory is too long for --auto-tls");
		return false;
	}
	if (!self_signed_make_directory(directory))
		return false;
	snprintf(directory + length, sizeof(directory) - (size_t) length, "/%s", kind);
	if (!self_signed_make_directory(directory))
		return false;
	snprintf(result->cert_file, sizeof(result->cert_file), "%s/cert.pem", directory);
	snprintf(result->key_file, sizeof(result->key_file), "%s/key.pem", directory);
	return true;
}

static bool
are_good(const SelfSigned *files)
{
	TlsOptions options = {.listens = true,
						  .cert_file = files->cert_file,
						  .key_file = files->key_file,
						  .ca_file = "",
						  TLS_DEFAULT_POLICY};
	char message[512];
	TlsContext *context;
	bool good;

	if (access(files->cert_file, F_OK) != 0 ||
		tls_context_create(&options, &context, message, sizeof(message)) != RUSD_OK)
		return false;
	good = tls_context_expires(context) > (int64_t) (clock_os.wall_ns(&clock_os) / NS_PER_S);
	tls_context_destroy(context);
	return good;
}

static bool
add_extension(X509 *certificate, X509V3_CTX *context, int kind, const char *value)
{
	X509_EXTENSION *extension = X509V3_EXT_conf_nid(NULL, context, kind, value);
	bool done = extension != NULL && X509_add_ext(certificate, extension, -1) == 1;

	X509_EXTENSION_free(extension);
	return done;
}

/* Adds extensions to the certificate: what it may be used for, and the hosts of the URLs. */
static bool
add_names(X509 *certificate, const char *urls)
{
	ConfigUrl parsed[URLS_MAX];
	int count = config_urls(urls, parsed, URLS_MAX);
	char names[URLS_MAX * (sizeof(parsed[0].host) + 8)] = "";
	size_t used = 0;
	X509V3_CTX context;

	X509V3_set_ctx_nodb(&context);
	X509V3_set_ctx(&context, certificate, certificate, NULL, NULL, 0);
	for (int i = 0; i < count; i++)
	{
		uint8_t address[16];
		bool numeric = inet_pton(AF_INET, parsed[i].host, address) == 1 ||
					   inet_pton(AF_INET6, parsed[i].host, address) == 1;

		if (parsed[i].scheme[0] != 'u')
			used += (size_t) snprintf(names + used, sizeof(names) - used, "%s%s:%s",
									  used == 0 ? "" : ",", numeric ? "IP" : "DNS", parsed[i].host);
	}
	return add_extension(certificate, &context, NID_key_usage,
						 "critical,digitalSignature,keyEncipherment") &&
		   add_extension(certificate, &context, NID_ext_key_usage, "serverAuth,clientAuth") &&
		   add_extension(certificate, &context, NID_basic_constraints, "critical,CA:FALSE") &&
		   (used == 0 || add_extension(certificate, &context, NID_subject_alt_name, names));
}

static bool
fill_certificate(X509 *certificate, EVP_PKEY *key, const char *urls)
{
	time_t now = (time_t) (clock_os.wall_ns(&clock_os) / NS_PER_S);
	int64_t years = Min(config.self_signed_cert_validity, YEARS_MAX);
	BIGNUM *serial = BN_new();
	bool done = serial != NULL && BN_rand(serial, SERIAL_BITS, BN_RAND_TOP_ONE, 0) == 1 &&
				BN_to_ASN1_INTEGER(serial, X509_get_serialNumber(certificate)) != NULL;

	BN_free(serial);
	return done && X509_set_version(certificate, X509_VERSION_3) == 1 &&
		   X509_time_adj_ex(X509_getm_notBefore(certificate), 0, 0, &now) != NULL &&
		   X509_time_adj_ex(X509_getm_notAfter(certificate), (int) (365 * years), 0, &now) !=
			   NULL &&
		   certificate_set_organization(certificate, MBSTRING_ASC, "etcd") &&
		   X509_set_pubkey(certificate, key) == 1 && add_names(certificate, urls) &&
		   X509_sign(certificate, key, EVP_sha256()) > 0;
}

/* Writes a file that only its owner can read.  If the file exists, its content is replaced. */
static bool
write_pem(const char *path, EVP_PKEY *key, X509 *certificate)
{
	int file = writes_nothing ? -1 : open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	BIO *bio = writes_nothing ? BIO_new(BIO_s_mem())
			   : file < 0     ? NULL
							  : BIO_new_fd(file, BIO_CLOSE);
	bool done = bio != NULL &&
				(key != NULL ? PEM_write_bio_PrivateKey(bio, key, NULL, NULL, 0, NULL, NULL) == 1
							 : PEM_write_bio_X509(bio, certificate) == 1);

	if (done && writes_nothing)
	{
		char *text;
		long length = BIO_get_mem_data(bio, &text);

		done = tls_file_substitute(path, (Bytes){(const uint8_t *) text, (size_t) length});
	}
	if (bio == NULL && file >= 0)
		close(file);
	BIO_free(bio);
	return done;
}

static bool
make_both(const char *urls, const SelfSigned *files)
{
	bool before = tls_erase_freed(true);
	EVP_PKEY *key = EVP_EC_gen("P-256");
	X509 *certificate = X509_new();
	bool done = key != NULL && certificate != NULL && fill_certificate(certificate, key, urls) &&
				write_pem(files->key_file, key, NULL) &&
				write_pem(files->cert_file, NULL, certificate);

	X509_free(certificate);
	EVP_PKEY_free(key);
	(void) tls_erase_freed(before);
	return done;
}

/*
 * Finds or makes cert.pem and key.pem in <data-dir>/fixtures/<kind>.  Files that have not expired
 * are used again.  New ones are made for the hosts in `urls`, and for --self-signed-cert-validity
 * years.  The postmaster must call this before it forks any process.  On failure the log says why.
 */
static bool
selfsigned_make(const char *kind, const char *urls, SelfSigned *result)
{
	if (!self_signed_place(kind, result))
		return false;
	if (are_good(result))
	{
		log_info("reusing the existing self-signed certificate",
				 LOG_TEXT("cert", result->cert_file));
		return true;
	}
	if (config.self_signed_cert_validity == 0)
	{
		log_error("invalid value 0 of --self-signed-cert-validity: it must be at least one year");
		return false;
	}
	if (!make_both(urls, result))
	{
		log_error("could not generate a certificate", LOG_TEXT("cert", result->cert_file),
				  LOG_TEXT("error", ERR_peek_error() != 0 ? tls_library_error() : strerror(errno)));
		return false;
	}
	log_warn(
		writes_nothing
			? "a start would generate a self-signed certificate: clients and peers cannot verify it"
			: "generated a self-signed certificate: clients and peers cannot verify it",
		LOG_TEXT("cert", result->cert_file),
		LOG_INTEGER("years", config.self_signed_cert_validity));
	return true;
}

/* ==== the contexts ==== */

/*
 * For the postmaster, and for children that have inherited contexts.  stat() tells whether a file
 * has changed.  inotify would not do: new files may arrive by renaming a folder above them, as
 * Kubernetes does with secrets, and some file systems notify nobody.  A stat() also costs less than
 * the fork that follows it.
 */

#define DAY ((int64_t) 24 * 60 * 60)
#define WARN_DAYS 30
#define TICKET_KEYS_NS (12 * 3600 * NS_PER_S)
/* A reload can fail for a reason that stat() does not show, such as a lack of descriptors. */
#define RETRY_NS (5 * NS_PER_S)
#define FILES 4 /* for each side: certificate, key, authorities, revocation lists */

/* Identifies the content of a file.  All fields are 0 if there is no file. */
typedef struct FileMark
{
	dev_t device;
	ino_t inode;
	off_t bytes;
	struct timespec written;
	struct timespec changed;
} FileMark;

typedef struct Side
{
	const char *name; /* for the log */
	bool wanted;
	TlsContext *context;
	TlsOptions options;
	/* The state of the files when they were last read, whether they could be used or not. */
	FileMark marks[FILES];
	/* Of the files in `context`.  Computing them takes too long to be done for each connection. */
	TlsExpiry own_expiry;
	TlsExpiry ca_expiry;
	int64_t warned_at; /* time of the last warning, in seconds since 1970 */
	uint32_t version;  /* rises with each new context, and with new keys for its tickets */
	uint64_t tickets_made_ns;
	uint32_t failed_parts; /* TLS_PART_* that keep an earlier version */
	uint64_t retry_ns;     /* after a failed reload, when to try again; otherwise 0 */
} Side;

static Side sides[TLS_SIDE_COUNT] = {
	[TLS_CLIENTS] = {.name = "clients"},
	[TLS_PEERS] = {.name = "peers"},
	[TLS_TO_PEERS] = {.name = "connections to peers"},
};

static bool
tls_contexts_has_tls(const char *urls)
{
	ConfigUrl parsed[16];
	int count = config_urls(urls, parsed, lengthof(parsed));

	for (int i = 0; i < count; i++)
	{
		if (config_url_has_tls(&parsed[i]))
			return true;
	}
	return false;
}

/*
 * If TLS between members is set up, this member can call others by TLS even if no URL has it yet:
 * another member may get an https URL while this one runs.  Until then the member runs even if the
 * files cannot be used.
 */
static bool
has_peer_flags(void)
{
	return *config.peer_cert_file != '\0' || *config.peer_key_file != '\0' ||
		   *config.peer_trusted_ca_file != '\0' || config.peer_auto_tls;
}

static bool
peers_have_tls(void)
{
	return tls_contexts_has_tls(config.listen_peer_urls) ||
		   tls_contexts_has_tls(config.initial_advertise_peer_urls) ||
		   strstr(config.initial_cluster, "https://") != NULL ||
		   strstr(config.initial_cluster, "unixs://") != NULL;
}

static bool
is_side_wanted(TlsSide side)
{
	if (side == TLS_TO_PEERS)
		return has_peer_flags() || peers_have_tls();
	return tls_contexts_has_tls(side == TLS_PEERS ? config.listen_peer_urls
												  : config_served_urls(&config));
}

static void
set_options(void)
{
	TlsOptions common = {.cert_file = "",
						 .key_file = "",
						 .ca_file = "",
						 .crl_file = "",
						 .allowed_cn = "",
						 .allowed_hostname = "",
						 .cipher_suites = config.cipher_suites,
						 .min_version = config.tls_min_version,
						 .max_version = config.tls_max_version};
	TlsOptions clients = common, peers = common, to_peers;

	clients.listens = true;
	clients.cert_file = config.cert_file;
	clients.key_file = config.key_file;
	clients.ca_file = config.trusted_ca_file;
	clients.crl_file = config.client_crl_file;
	clients.allowed_hostname = config.client_cert_allowed_hostname;

	peers.cert_file = config.peer_cert_file;
	peers.key_file = config.peer_key_file;
	peers.ca_file = config.peer_trusted_ca_file;
	peers.crl_file = config.peer_crl_file;
	peers.allowed_cn = config.peer_cert_allowed_cn;
	peers.allowed_hostname = config.peer_cert_allowed_hostname;
	if (*config.peer_secret_file != '\0')
		tls_options_use_secret(&peers, config.peer_secret_file);
	to_peers = peers;
	peers.listens = true;
	peers.check_address = !config.peer_skip_client_san_verification;

	if (*config.peer_client_cert_file != '\0')
	{
		to_peers.cert_file = config.peer_client_cert_file;
		to_peers.key_file = config.peer_client_key_file;
	}
	sides[TLS_CLIENTS].options = clients;
	sides[TLS_PEERS].options = peers;
	sides[TLS_TO_PEERS].options = to_peers;
}

void
tls_check_secret_file(const char *path)
{
	TlsFile file;

	if (tls_file_read(path, false, &file) == NULL)
		text_check_secret(path, file.bytes, file.length);
	tls_file_free(&file);
}

/* No CA signs the certificates of --peer-auto-tls, so these settings would reject every peer. */
static void
drop_verification(TlsOptions *options)
{
	options->ca_file = options->crl_file = "";
	options->allowed_cn = options->allowed_hostname = "";
}

/*
 * Makes the certificates of --auto-tls and --peer-auto-tls, unless parameters name other
 * certificates.
 */
static bool
make_certificates(void)
{
	static SelfSigned for_clients, for_peers;
	Side *clients = &sides[TLS_CLIENTS], *peers = &sides[TLS_PEERS];

	if (*config.peer_secret_file != '\0')
		tls_check_secret_file(config.peer_secret_file);
	if (config.auto_tls && clients->wanted && *config.cert_file == '\0')
	{
		if (!selfsigned_make("client", config_served_urls(&config), &for_clients))
			return false;
		clients->options.cert_file = for_clients.cert_file;
		clients->options.key_file = for_clients.key_file;
	}
	if (config.peer_auto_tls && *config.peer_cert_file == '\0')
	{
		if (!selfsigned_make("peer", config.listen_peer_urls, &for_peers))
			return !peers_have_tls();
		peers->options.cert_file = for_peers.cert_file;
		peers->options.key_file = for_peers.key_file;
		sides[TLS_TO_PEERS].options.cert_file = for_peers.cert_file;
		sides[TLS_TO_PEERS].options.key_file = for_peers.key_file;
		drop_verification(&peers->options);
		drop_verification(&sides[TLS_TO_PEERS].options);
		sides[TLS_TO_PEERS].options.skip_verify = true;
	}
	return true;
}

static void
mark_files(const Side *side, FileMark marks[FILES])
{
	const char *paths[FILES] = {side->options.cert_file, side->options.key_file,
								side->options.ca_file, side->options.crl_file};

	/* The padding must be 0 too, because memcmp() compares it. */
	memset(marks, 0, FILES * sizeof(FileMark));
	for (int i = 0; i < FILES; i++)
	{
		struct stat state;

		if (*paths[i] == '\0' || tls_pipe_was_read(paths[i]) || stat(paths[i], &state) != 0)
			continue;
		marks[i].device = state.st_dev;
		marks[i].inode = state.st_ino;
		marks[i].bytes = state.st_size;
		marks[i].written = state.st_mtim;
		marks[i].changed = state.st_ctim;
	}
}

static void
warn_of_file(Side *side, const char *path, int64_t ends, int64_t now)
{
	time_t at = (time_t) ends;
	char text[32] = "";
	struct tm parts;

	if (ends - now > WARN_DAYS * DAY)
		return;
	side->warned_at = now;
	if (gmtime_r(&at, &parts) != NULL)
		(void) strftime(text, sizeof(text), "%Y-%m-%dT%H:%M:%SZ", &parts);
	if (ends <= now)
		log_error("a certificate has expired", LOG_TEXT("for", side->name), LOG_TEXT("cert", path),
				  LOG_TEXT("not-after", text));
	else
		log_warn("a certificate expires soon", LOG_TEXT("for", side->name), LOG_TEXT("cert", path),
				 LOG_TEXT("not-after", text), LOG_INTEGER("days-left", (ends - now) / DAY));
}

static void
warn_of_end(Side *side)
{
	int64_t now = (int64_t) (clock_os.wall_ns(&clock_os) / NS_PER_S);

	if (now - side->warned_at < DAY)
		return;
	warn_of_file(side, side->options.cert_file, side->own_expiry.expires, now);
	warn_of_file(side, side->options.ca_file, side->ca_expiry.expires, now);
}

/* Clients may use other CAs and names than this member knows, so only dates count for them. */
static const char *
find_renewal_defect(const Side *side, TlsContext *next)
{
	ConfigUrl urls[URLS_MAX];
	const char *hosts[URLS_MAX + 1] = {NULL};
	uint32_t usage = XKU_SSL_SERVER | XKU_SSL_CLIENT;
	int count = 0;

	if (side == &sides[TLS_CLIENTS])
		usage = 0;
	else if (*config.peer_client_cert_file != '\0')
		usage = side->options.listens ? XKU_SSL_SERVER : XKU_SSL_CLIENT;
	if ((usage & XKU_SSL_SERVER) != 0 && config_is_set("initial-advertise-peer-urls"))
		count = config_urls(config.initial_advertise_peer_urls, urls, URLS_MAX);
	for (int i = 0; i < count; i++)
		hosts[i] = config_url_host(&urls[i]);
	return side->context == NULL ? tls_certificate_defect(next, usage, hosts)
								 : tls_renewal_defect(side->context, next, usage, hosts);
}

/* Other members may trust other CAs or dial other names, so this is no error. */
static void
warn_of_defect(const Side *side, TlsContext *context)
{
	const char *defect = find_renewal_defect(side, context);

	/* Nobody verifies the certificate of --peer-auto-tls. */
	if (defect != NULL && (side == &sides[TLS_CLIENTS] || !sides[TLS_TO_PEERS].options.skip_verify))
		log_warn(
			"a reload would reject this certificate, and after a restart others may reject it too",
			LOG_TEXT("for", side->name), LOG_TEXT("cert", side->options.cert_file),
			LOG_TEXT("error", defect));
}

/* [tls-10] Returns false if `next` must not be used. */
static bool
check_renewal(Side *side, TlsContext *next, bool is_retry)
{
	const char *defect = find_renewal_defect(side, next);

	if (defect == NULL)
		return true;
	side->failed_parts |= TLS_PART_IDENTITY;
	if (!is_retry)
		log_error("could not reload TLS files: keeping the previous certificate",
				  LOG_TEXT("for", side->name), LOG_TEXT("cert", side->options.cert_file),
				  LOG_TEXT("error", defect));
	if (tls_renewal_undo(side->context, next) == RUSD_OK)
		return true;
	side->failed_parts = TLS_PARTS_ALL;
	return false;
}

static bool
has_same_credentials(const TlsContext *a, const TlsContext *b)
{
	return tls_context_fingerprint(a) == tls_context_fingerprint(b) &&
		   compare_bytes(a->trust, b->trust) == 0;
}

/*
 * Returns a side's next context, or NULL if there is nothing to install.  A retry reads only the
 * files that have failed, and does not log them again.
 */
static TlsContext *
read_side(Side *side, bool is_retry, TlsReload *reload)
{
	TlsContext *next;
	bool is_usable =
		tls_context_reload(&side->options, side->context,
						   is_retry ? side->failed_parts : TLS_PARTS_ALL, &next, reload) == RUSD_OK;

	if (side->context == NULL)
	{
		if (!is_usable)
			log_error("could not set up TLS", LOG_TEXT("for", side->name),
					  LOG_TEXT("error", reload->error));
		else if (writes_nothing)
			warn_of_defect(side, next);
		return next;
	}
	side->failed_parts = reload->failed_parts;
	if (side->failed_parts != 0 && !is_retry)
		log_error(
			"could not reload TLS files: keeping the previous configuration for the unusable ones",
			LOG_TEXT("for", side->name), LOG_TEXT("error", reload->error));
	is_usable = is_usable && check_renewal(side, next, is_retry);
	side->retry_ns = side->failed_parts == 0 ? 0 : clock_os.monotonic_ns(&clock_os) + RETRY_NS;
	if (is_usable && (side->failed_parts == 0 || !has_same_credentials(side->context, next)))
		return next;
	tls_context_destroy(next);
	return NULL;
}

/* Returns true if the side has a new context. */
static bool
tls_contexts_load(Side *side, bool is_retry)
{
	TlsReload reload;
	bool first = side->context == NULL;
	TlsContext *context = read_side(side, is_retry, &reload);

	if (context == NULL)
		return false;
	if (*reload.skipped != '\0')
		log_warn("skipped a malformed PEM block", LOG_TEXT("for", side->name),
				 LOG_TEXT("error", reload.skipped));
	tls_context_destroy(side->context);
	side->context = context;
	side->version++;
	side->tickets_made_ns = clock_os.monotonic_ns(&clock_os);
	side->own_expiry = tls_expiry(context->certificate, context->chain);
	side->ca_expiry = tls_expiry(NULL, *side->options.ca_file != '\0' ? context->trusted : NULL);
	side->warned_at = 0;
	if (first)
		log_info("TLS is set up", LOG_TEXT("for", side->name),
				 LOG_TEXT("cert", side->options.cert_file), LOG_TEXT("key", side->options.key_file),
				 LOG_TEXT("trusted-ca", side->options.ca_file),
				 LOG_TEXT("crl-file", side->options.crl_file),
				 LOG_TEXT("openssl", tls_library_version()),
				 LOG_BOOL("fips", EVP_default_properties_is_fips_enabled(NULL) == 1),
				 LOG_BOOL("client-cert-auth", *side->options.ca_file != '\0'));
	else if (side->failed_parts != 0)
		log_info("reloaded the usable TLS files", LOG_TEXT("for", side->name));
	else
		log_info("reloaded TLS files", LOG_TEXT("for", side->name),
				 LOG_TEXT("cert", side->options.cert_file));
	warn_of_end(side);
	trust_free_parsed(context);
	return true;
}

bool
tls_library_init(void)
{
	uint8_t digest[EVP_MAX_MD_SIZE], zeros[32] = {};

	tls_set_up_memory();
	/* Providers are activated on first use, which must precede the sandbox. */
	if (OPENSSL_init_crypto(OPENSSL_INIT_LOAD_CONFIG, NULL) == 1 &&
		HMAC(EVP_sha256(), zeros, sizeof(zeros), zeros, 0, digest, NULL) != NULL)
		return true;
	log_error("could not initialize OpenSSL: check openssl.cnf and its providers",
			  LOG_TEXT("error", tls_library_error()));
	return false;
}

static void
announce_pipe(const char *path)
{
	log_info("reading a TLS file from a pipe: it will not be reloaded", LOG_TEXT("path", path));
}

bool
tls_contexts_read_pipes(void)
{
	char message[512];

	set_options();
	for (int i = 0; i < TLS_SIDE_COUNT; i++)
	{
		if (!is_side_wanted((TlsSide) i) ||
			tls_read_pipes(&sides[i].options, announce_pipe, message, sizeof(message)) == RUSD_OK)
			continue;
		log_error("could not set up TLS", LOG_TEXT("for", sides[i].name),
				  LOG_TEXT("error", message));
		return false;
	}
	return true;
}

bool
tls_contexts_open(void)
{
	for (int i = 0; i < TLS_SIDE_COUNT; i++)
		sides[i].wanted = is_side_wanted((TlsSide) i);
	set_options();
	if (tls_in_use())
	{
		char missing[512];

		tls_missing_ciphers(config.cipher_suites, missing, sizeof(missing));
		if (*missing != '\0')
			log_warn("ignoring cipher suites that OpenSSL does not support",
					 LOG_TEXT("missing", missing));
	}
	if (!make_certificates())
		return false;
	for (int i = 0; i < TLS_SIDE_COUNT; i++)
	{
		if (!sides[i].wanted)
			continue;
		mark_files(&sides[i], sides[i].marks);
		if (tls_contexts_load(&sides[i], false))
			continue;
		if (i != TLS_TO_PEERS || peers_have_tls())
			return false;
		log_warn("this member cannot connect to https peer URLs until its TLS files are valid");
	}
	if (tls_ignored_setting() == NULL || config_report_ignored(tls_ignored_setting()))
		return true;
	log_error("could not set up TLS", LOG_TEXT("error", tls_ignored_setting()));
	return false;
}

bool
tls_contexts_check(void)
{
	writes_nothing = true;
	return tls_contexts_open();
}

bool
tls_contexts_look(void)
{
	bool replaced = false;

	for (int i = 0; i < TLS_SIDE_COUNT; i++)
	{
		Side *side = &sides[i];
		FileMark marks[FILES];

		if (!side->wanted)
			continue;
		mark_files(side, marks);
		/*
		 * The files are read after mark_files().  So if a file changes in between, the next check
		 * notices it.
		 */
		if (memcmp(marks, side->marks, sizeof(marks)) != 0)
		{
			memcpy(side->marks, marks, sizeof(marks));
			replaced |= tls_contexts_load(side, false);
		}
		else if (side->retry_ns != 0 && clock_os.monotonic_ns(&clock_os) >= side->retry_ns)
			replaced |= tls_contexts_load(side, true);
		if (side->context == NULL)
			continue;
		warn_of_end(side);
		if (i != TLS_TO_PEERS && !side->context->demands &&
			clock_os.monotonic_ns(&clock_os) - side->tickets_made_ns >= TICKET_KEYS_NS)
		{
			side->tickets_made_ns = clock_os.monotonic_ns(&clock_os);
			side->version++;
			if (tls_context_renew_tickets(side->context) != RUSD_OK)
				log_warn("could not rotate session ticket keys: keeping the previous keys",
						 LOG_TEXT("for", side->name));
		}
	}
	return replaced;
}

bool
tls_contexts_are_stale(void)
{
	for (int i = 0; i < TLS_SIDE_COUNT; i++)
		if (sides[i].retry_ns != 0)
			return true;
	return false;
}

TlsExpiry
tls_contexts_expiry(TlsSide side, bool of_cas)
{
	if (sides[side].context == NULL)
		return TLS_NO_EXPIRY;
	return of_cas ? sides[side].ca_expiry : sides[side].own_expiry;
}

bool
tls_in_use(void)
{
	return sides[TLS_CLIENTS].wanted || sides[TLS_PEERS].wanted || sides[TLS_TO_PEERS].wanted;
}

TlsContext *
tls_contexts_get(TlsSide side)
{
	return sides[side].context;
}

uint32_t
tls_contexts_version(TlsSide side)
{
	return sides[side].version;
}

int
tls_contexts_export(TlsSide side)
{
	return sides[side].context == NULL ? -1 : tls_context_export(sides[side].context);
}

bool
tls_contexts_import(TlsSide side, int file)
{
	TlsContext *context = tls_context_import(&sides[side].options, file);

	if (context == NULL)
	{
		log_error("could not import reloaded TLS files", LOG_TEXT("for", sides[side].name),
				  LOG_TEXT("error", tls_library_error()));
		return false;
	}
	tls_context_destroy(sides[side].context);
	sides[side].context = context;
	sides[side].wanted = true;
	return true;
}

void
tls_contexts_keep(TlsSide side)
{
	/* Of all children, only those that connect to peers reload their files. */
	tls_pipes_keep(side == TLS_TO_PEERS ? &sides[side].options : NULL);
	for (int i = 0; i < TLS_SIDE_COUNT; i++)
	{
		if (i == (int) side || !sides[i].wanted)
			continue;
		sides[i].wanted = false;
		if (sides[i].context != NULL)
			tls_context_forget_key(sides[i].context);
	}
}
