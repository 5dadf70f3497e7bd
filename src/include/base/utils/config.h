/*
 * config.h
 *	  The parameters of the server.
 *
 * configlist.h is the one list of them.  The flags, the variables, --help and doc/reference/parameters.md are
 * made from it.
 *
 * src/include/base/utils/config.h
 */
#ifndef UTILS_CONFIG_H
#define UTILS_CONFIG_H

#include "base/port/resolve.h"

/*
 * Durations are in nanoseconds, but heartbeat_interval and election_timeout in milliseconds.
 * Strings are never NULL.  data_dir is never empty, nor is initial_cluster without members_file.
 *
 * config_parse() fills the struct before any fork.  Later only the values with RELOAD in
 * configlist.h can change, at SIGHUP.
 */
typedef struct Config
{
#define RUSD_PARAM_TEXT(field, ...) const char *field;
#define RUSD_PARAM_INT(field, ...) int64_t field;
#define RUSD_PARAM_BOOL(field, ...) bool field;
#include "base/utils/configlist.h"
} Config;

/* The lowest --shared-buffers that is allowed, apart from 0. */
#define SHARED_BUFFERS_LEAST (8 * 1024 * 1024)
#define REVISION_SKIP_MIN 1000000 /* watches tell a skip from a future revision by its size */

extern Config config;

/* --quota-backend-bytes, or etcd's default if that is 0.  UINT64_MAX: there is no limit. */
extern uint64_t config_quota_requested(void);
/* The same, unless config_lower_quota() has overridden it. */
extern uint64_t config_quota(void);
/* Overrides --quota-backend-bytes, for this process and its future children. */
extern void config_lower_quota(uint64_t bytes);
/* Does what exists go on when the quota is used up (--quota-mode)? */
extern bool config_serves_when_full(void);
/* Returns the quota that is reported to clients: the given value, or the default. */
extern int64_t config_quota_told(void);
/*
 * Finds how much history automatic compaction keeps.  In the mode "periodic", sets *period_ns to a
 * time, and the revisions of that time are kept.  In the mode "revision", sets *revisions to the
 * number of revisions that are kept.  If both are 0, there is no automatic compaction.  Returns
 * false if --auto-compaction-retention does not fit the mode (BOOT-61, BOOT-63).
 */
extern bool config_auto_compaction(const Config *of, uint64_t *period_ns, uint64_t *revisions);
/* The N of --revision-skip, 0 for "clock", or -1 if the value is invalid. */
extern int64_t config_revision_skip(const Config *of);
/* Is --initial-cluster-state=auto? */
extern bool config_is_auto(void);
/* Is the log archived (--archive-command, --archive-dir)? */
extern bool config_archives(void);
/* Is there a certificate revocation list, for clients or peers? */
extern bool config_has_crl(void);
/* How long a request may take if it has to wait for other members. */
extern uint64_t config_request_limit_ns(void);
/* The largest encoded message that a client may send (RPC-20). */
extern uint32_t config_message_max(void);

/*
 * Reads the flags in Go's syntax (-name value, --name=value), then the ETCD_* and RUSD_* variables.
 *
 * Returns -1 if the server is to start.  Otherwise returns the exit status: 0 for --help and
 * --version, 2 for a usage error, 1 for a value or a combination that is refused (BOOT-3, BOOT-10
 * to BOOT-15).
 */
extern int config_parse(int argc, char **argv);

/* Must an operator confirm that an empty machine may replace a voter [membership-15]? */
extern bool config_guards_replacement(bool has_users);
/* Does any security setting have no effect, as --client-cert-auth without an https URL? */
extern bool config_ignores_protection(void);
/* Reports such a setting after config_announce().  Returns false if the member must not start. */
must_check extern bool config_report_ignored(const char *reason);

/*
 * Returns where a password begins in an argument or variable of the program, or NULL.  `before` is the
 * argument before it.
 */
extern const char *config_find_secret(const char *before, const char *text);

/* Logs remarks, for example about unknown variables.  To be called once, after log_open(). */
extern void config_announce(void);

/*
 * To be called after SIGHUP.  Reads the file --config-reload.  If the file has an error, changes
 * nothing.
 */
extern Status config_reload(void);

/* Is the feature gate of this name on?  config_check.c has the names. */
extern bool config_gate(const char *name);
/* Enumerates the gates from 0, until it returns NULL.  *stage is "ALPHA" or "BETA". */
extern const char *config_gate_name(size_t number, const char **stage);

/*
 * Returns true if a value was given for the parameter, by its flag, by an environment variable or
 * in a file.  Returns false if the parameter has its default.
 */
extern bool config_is_set(const char *flag);
/* What a configuration file overrides: NAME.etcd if it has data-dir, or else --data-dir, or "". */
extern const char *config_ignored_data_dir(void);
/* Is the word in the list?  `list` has words that are separated by commas. */
extern bool config_list_has(const char *list, const char *word, size_t length);

/* Print the table of doc/reference/parameters.md, and the text of --help, to standard output. */
extern void config_print_markdown(void);
extern void config_print_help(void);

/* ---- URL lists ---- */

#define CONFIG_URL_SIZE 384

typedef struct ConfigUrl
{
	/* as given, but without blanks around it, and with the scheme in lower case */
	char text[CONFIG_URL_SIZE];
	char scheme[8]; /* http, https, unix, unixs */
	char host[256]; /* without the brackets of IPv6; unix: the path */
	char port[8];   /* decimal; "" for unix */
} ConfigUrl;

/* Is the scheme https or unixs? */
static inline bool
config_url_has_tls(const ConfigUrl *url)
{
	return url->scheme[strlen(url->scheme) - 1] == 's';
}

/* With --peer-secret-file, a member never connects to a peer that it cannot authenticate. */
static inline bool
config_allows_peer_url(const ConfigUrl *url)
{
	return config_url_has_tls(url) || *config.peer_secret_file == '\0';
}

/*
 * Finds the addresses of a URL.  The URL may be that of a unix socket.  If the result is NULL,
 * `error` says why.
 */
extern struct addrinfo *config_url_resolve(const ConfigUrl *url, char error[RESOLVE_ERROR_BYTES]);
/* Returns the host name for requests to this URL.  The server's certificate must have it too. */
extern const char *config_url_host(const ConfigUrl *url);
/*
 * Returns host and port in the form that a request must contain: "host:1" or "[::1]:1".  For a unix
 * socket this is "localhost".
 */
extern const char *config_url_authority(const ConfigUrl *url, char buffer[CONFIG_URL_SIZE]);

/*
 * Reads a list of URLs, and leaves out duplicates.  Returns how many there are.  Returns -1 if
 * there are more than `max`, or if etcd would not accept one of them.  All lists in `config` have
 * passed this check.
 */
extern int config_urls(const char *list, ConfigUrl *urls, int max);

/*
 * Returns all URLs where this member listens for clients and for metrics.  The text is valid until
 * the next call.
 */
extern const char *config_served_urls(const Config *of);

/* ---- the initial cluster ---- */

#define CONFIG_URLS_MAX 16
#define CONFIG_SERVED_MAX (3 * CONFIG_URLS_MAX)
#define CONFIG_INITIAL_MEMBERS_MAX 64

/* Do two URLs lead to the same address once their names are resolved? */
extern bool config_urls_equal(const ConfigUrl *left, const ConfigUrl *right);

typedef struct InitialMember
{
	const char *name; /* points into config.initial_cluster, where no NUL follows it */
	size_t name_length;
	int url_count;
	ConfigUrl urls[CONFIG_URLS_MAX];
} InitialMember;

typedef struct InitialCluster
{
	InitialMember *own; /* this member, in members */
	uint32_t count;
	InitialMember members[CONFIG_INITIAL_MEMBERS_MAX];
} InitialCluster;

typedef struct InitialUrl
{
	const char *name; /* points into the list, where no NUL follows it */
	size_t name_length;
	const char *url;
	size_t url_length; /* 0: none is given */
} InitialUrl;

/*
 * Reads the next name=url, without checking the name or the URL.  Returns false if the list has
 * ended.
 */
extern bool config_next_initial(const char **list, InitialUrl *item);

/*
 * Reads the members of --initial-cluster, in their order there.  Returns RUSD_INVALID if this
 * member cannot be a founder.  The log then says why (BOOT-21).
 *
 * This is only for bootstrap.  After a restart the parameter only hints at where members may be
 * (peer/places.c).  Do not put an InitialCluster on the stack: it has approximately 700 kB.
 */
extern Status config_initial_cluster(InitialCluster *cluster);

#endif /* UTILS_CONFIG_H */
