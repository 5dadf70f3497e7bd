/*
 * config_protect.c
 *	  Makes sure that a security setting takes effect or is reported [utils-7].
 *
 * A setting can be lost in two ways: it is misspelled or replaced, or the member has no listener to
 * which it could apply.  If it limits who may connect, and other hosts can reach the listeners, the
 * member does not start.  Any other loss is only reported, unless --strict-security is set.
 *
 * src/backend/base/utils/config_protect.c
 */
#include "rusd.h"

#include "base/port/resolve.h"
#include "base/utils/configcheck.h"
#include "base/utils/log.h"
#include "base/utils/match.h"
#include "base/utils/units.h"
#include "config_int.h"

/* ==== restrictions on who may connect ==== */

typedef enum Audience
{
	CLIENTS,
	PEERS,
	AUDIENCE_COUNT
} Audience;

typedef enum Restriction
{
	BY_CERTIFICATE,
	BY_CA,
	BY_CRL,
	BY_HOSTNAME,
	BY_COMMON_NAME,
	RESTRICTION_COUNT
} Restriction;

static const char *const restriction_flags[AUDIENCE_COUNT][RESTRICTION_COUNT] = {
	{"client-cert-auth", "trusted-ca-file", "client-crl-file", "client-cert-allowed-hostname", ""},
	{"peer-client-cert-auth", "peer-trusted-ca-file", "peer-crl-file", "peer-cert-allowed-hostname",
	 "peer-cert-allowed-cn"}};

typedef struct Loss
{
	const char *reason; /* NULL: nothing is lost */
	const char *value;  /* NULL: unknown, or several */
} Loss;

static Loss losses[AUDIENCE_COUNT][RESTRICTION_COUNT];
static const char *former_names[AUDIENCE_COUNT]; /* of the CA file, as given */

static void
record_loss(Loss *loss, const char *value, const char *reason)
{
	if (loss->reason == NULL)
		*loss = (Loss){config_keep_text(reason), value != NULL ? config_keep_text(value) : NULL};
	else if (loss->value != NULL && (value == NULL || strcmp(value, loss->value) != 0))
		loss->value = NULL;
}

void
protection_lose(const char *flag, const char *key, const char *value, const char *reason)
{
	bool is_on;

	if (value != NULL && (*value == '\0' || (bool_parse(value, &is_on) && !is_on)))
		return;
	for (Audience audience = 0; audience < AUDIENCE_COUNT; audience++)
		for (Restriction kind = 0; kind < RESTRICTION_COUNT; kind++)
		{
			Audience meant = audience;

			if (strcmp(flag, restriction_flags[audience][kind]) != 0)
				continue;
			/* Both sections have the same keys, so the guess at a misspelled one may name either. */
			if (key != NULL && strstr(key, "peer") != NULL)
				meant = PEERS;
			else if (key != NULL && strstr(key, "client-transport") != NULL)
				meant = CLIENTS;
			record_loss(&losses[meant][kind], value, reason);
		}
}

/* Only the CA files were renamed.  Clients have similar variables, so a name must match exactly. */
bool
protection_note_former(const char *name, size_t length)
{
	static const char names[] = "ETCD_CA_FILE,ca-file,client-transport-security.ca-file,"
								"ETCD_PEER_CA_FILE,peer-ca-file,peer-transport-security.ca-file";

	if (!config_list_has(names, name, length))
		return false;
	name = config_keep_formatted("%.*s", (int) length, name);
	former_names[strcasestr(name, "peer") != NULL ? PEERS : CLIENTS] = name;
	return true;
}

/* Finds a listen URL that other hosts can reach, and whose text begins with `prefix`. */
static bool
find_exposed(const char *list, const char *prefix, ConfigUrl *url)
{
	char error[CONFIG_ERROR_SIZE];
	const char *item;
	size_t length;

	while ((item = list_next(&list, &length)) != NULL)
		if (config_url_parse(item, length, url, error) && url->scheme[0] != 'u' &&
			!resolve_is_loopback(url->host) && text_has_prefix(url->text, prefix))
			return true;
	return false;
}

static bool
api_is_exposed(const char *prefix, ConfigUrl *url)
{
	return find_exposed(config.listen_client_urls, prefix, url) ||
		   find_exposed(config.listen_client_http_urls, prefix, url);
}

/* A plaintext metrics URL is meant to be open, whatever clients need. */
static bool
is_exposed(Audience audience, ConfigUrl *url)
{
	if (audience == PEERS)
		return find_exposed(config.listen_peer_urls, "", url);
	return api_is_exposed("", url) || find_exposed(config.listen_metrics_urls, "https:", url);
}

bool
config_is_exposed(void)
{
	return api_is_exposed("", &(ConfigUrl){0}) || is_exposed(PEERS, &(ConfigUrl){0});
}

/* TLS for metrics alone does not count if the keys are served to other hosts. */
static bool
clients_use_tls(void)
{
	return config_urls_have_tls(config.listen_client_urls) ||
		   config_urls_have_tls(config.listen_client_http_urls) ||
		   (config_urls_have_tls(config.listen_metrics_urls) &&
			!api_is_exposed("", &(ConfigUrl){0}));
}

static bool
peers_have_automatic_tls(void)
{
	return config.peer_auto_tls && *config.peer_cert_file == '\0';
}

static const char *
restriction_text(Audience audience, Restriction kind)
{
	const char *flag = restriction_flags[audience][kind];

	return *flag == '\0' ? "" : param_text(param_find(flag, strlen(flag)), &config);
}

/* Does a listener verify the certificates of those who connect? */
static bool
verifies_certificates(Audience audience)
{
	if (audience == CLIENTS)
		return clients_use_tls() && (config.client_cert_auth || *config.trusted_ca_file != '\0');
	return config_urls_have_tls(config.listen_peer_urls) && !peers_have_automatic_tls() &&
		   (config.peer_client_cert_auth || *config.peer_trusted_ca_file != '\0');
}

bool
config_guards_replacement(bool has_users)
{
	const char *name = restriction_flags[PEERS][BY_CERTIFICATE];
	/* Only a flag shows intent, because etcd's sample file has this value, and scripts copy it. */
	bool is_declined = !config.peer_client_cert_auth &&
					   config_source(param_find(name, strlen(name))) == SOURCE_FLAG;
	bool has_credentials = *config.peer_secret_file != '\0' || verifies_certificates(PEERS);
	ConfigUrl urls[CONFIG_URLS_MAX];

	for (int i = config_urls(config.listen_peer_urls, urls, CONFIG_URLS_MAX); i-- > 0;)
		has_credentials &= config_url_has_tls(&urls[i]);
	return (has_users || verifies_certificates(CLIENTS)) && !has_credentials && !is_declined;
}

static bool
is_lost(Audience audience, Restriction kind)
{
	const Loss *loss = &losses[audience][kind];

	if (loss->reason == NULL)
		return false;
	if (kind == BY_CERTIFICATE)
		return !verifies_certificates(audience) ||
			   (audience == CLIENTS && !config.client_cert_auth &&
				api_is_exposed("http:", &(ConfigUrl){0}));
	return loss->value == NULL || strcmp(loss->value, restriction_text(audience, kind)) != 0;
}

/* [utils-7] */
static bool
check_restrictions(Audience audience, char error[CONFIG_ERROR_SIZE])
{
	const char *const *flags = restriction_flags[audience];
	bool lacks_ca = verifies_certificates(audience) && *restriction_text(audience, BY_CA) == '\0';
	ConfigUrl url;

	if (audience == CLIENTS && config.client_cert_auth && clients_use_tls() &&
		api_is_exposed("http:", &(ConfigUrl){0}))
		(void) protection_ignore(
			NULL, NULL,
			"--client-cert-auth cannot take effect at an http URL, which serves only probes, "
			"metrics and logged-in users: remove that URL");
	if (former_names[audience] != NULL && *restriction_text(audience, BY_CA) == '\0')
	{
		(void) refuse(error, "%s is a name of etcd 3.3, and has no effect: set --%s instead",
					  former_names[audience], flags[BY_CA]);
		(void) protection_ignore(NULL, NULL, error);
		record_loss(&losses[audience][BY_CA], NULL, error);
	}
	/* The secret admits only members. */
	if (audience == PEERS && *config.peer_secret_file != '\0')
		return true;
	for (Restriction kind = 0; kind < RESTRICTION_COUNT; kind++)
		if (is_lost(audience, kind) && is_exposed(audience, &url))
			return refuse(error, "%.100s would lack a restriction, so correct or remove it: %s",
						  url.text, losses[audience][kind].reason);
	if (!lacks_ca)
		return true;
	return refuse(error,
				  "--%s needs a CA, or any certificate from a public CA would be admitted: set "
				  "--%s to the CA that issues the %s certificates%s%s",
				  flags[BY_CERTIFICATE], flags[BY_CA], audience == PEERS ? "peer" : "client",
				  is_lost(audience, BY_CA) ? "; " : "",
				  is_lost(audience, BY_CA) ? losses[audience][BY_CA].reason : "");
}

/* ==== ignored settings ==== */

#define REASONS_MAX 32

/* Collected first, because the log is not open yet and --strict-security may be read last. */
static const char *reasons[REASONS_MAX];
static int ignored_count;

void
protection_forget(void)
{
	ignored_count = 0;
	memset(losses, 0, sizeof(losses));
	former_names[CLIENTS] = former_names[PEERS] = NULL;
}

bool
protection_ignore(const Param *param, const char *file, const char *reason)
{
	static const char mandatory[] =
		"root-password-file,auto-enable-auth,peer-secret-file,strict-security";

	if (param != NULL && config_list_has(mandatory, param->flag, strlen(param->flag)))
		return false;
	if (ignored_count < REASONS_MAX)
		reasons[ignored_count] = file != NULL ? config_keep_formatted("%.300s: %s", file, reason)
											  : config_keep_text(reason);
	ignored_count++;
	return true;
}

static void
log_ignored(const char *reason)
{
	/* An error, so that --log-level=error does not hide what the condition refers to. */
	log_error("ignoring a security setting: this member may be less protected than intended",
			  LOG_TEXT("reason", reason));
}

void
protection_announce(void)
{
	for (int i = 0; i < Min(ignored_count, REASONS_MAX); i++)
		log_ignored(reasons[i]);
	if (ignored_count > REASONS_MAX)
		log_ignored(config_keep_formatted("%d more are not listed", ignored_count - REASONS_MAX));
}

bool
config_report_ignored(const char *reason)
{
	if (config.strict_security)
		return false;
	log_ignored(reason);
	return protection_ignore(NULL, NULL, reason);
}

bool
config_ignores_protection(void)
{
	return ignored_count > 0;
}

/* ==== settings that another source replaces ==== */

/* Would the member be less protected with another value than this one? */
static bool
asks_for_protection(const Param *param, const Config *settings)
{
	ParamRole role = param_role(param);

	/* These two are strict by default, and yet any value applies next to a configuration file. */
	if (param->type == PARAM_ORIGINS)
		return !config_list_has(param_text(param, settings), "*", 1);
	if (strcmp(param->flag, "auto-enable-auth") == 0)
		return param_number(param, settings) != 0;
	if (role == PARAM_RELAXES)
		return param_is_default(param, settings);
	return role == PARAM_RESTRICTS && !param_is_default(param, settings);
}

static bool
values_differ(const Param *param, const Config *left, const Config *right)
{
	if (param->default_text != NULL)
		return strcmp(param_text(param, left), param_text(param, right)) != 0;
	return param_number(param, left) != param_number(param, right);
}

bool
protection_is_revoked(const Param *param, const Config *before)
{
	/* A revocation list is the one setting of which a second value would have to add to the first. */
	bool accumulates = strstr(param->flag, "crl-file") != NULL;

	/* A number only tunes a protection. */
	if (param->type >= PARAM_INT || !asks_for_protection(param, before))
		return false;
	return accumulates ? values_differ(param, before, &config)
					   : !asks_for_protection(param, &config);
}

/* Sample files have keys with empty values, which leave a setting open. */
static bool
file_has(const Param *param)
{
	return config_source(param) != SOURCE_DEFAULT &&
		   (param->default_text == NULL || *param_text(param, &config) != '\0');
}

static bool
file_drops_tls(const Param *param, const Config *outside)
{
	const char *urls = param_text(param, &config);

	return config_urls_have_tls(param_text(param, outside)) && *urls != '\0' &&
		   !config_urls_have_tls(urls);
}

/* No file that was written for etcd relies on rusd's own settings being ignored. */
static bool
keep_own(const Param *param, const Config *outside, ParamSource source, const char *name,
		 char error[CONFIG_ERROR_SIZE])
{
	if (file_has(param) && values_differ(param, outside, &config))
		return refuse(error,
					  "%s conflicts with the configuration file %.600s, which has another value "
					  "for %s: remove one of them",
					  name, config.config_file, param->flag);
	param_copy(param, outside, &config);
	config_came_from(param, source);
	return true;
}

bool
protection_keep(const Param *param, const Config *outside, ParamSource source,
				char error[CONFIG_ERROR_SIZE])
{
	char number[32];
	char name[VARIABLE_SIZE];
	const char *value = param->default_text != NULL ? param_text(param, outside) : number;
	ParamRole role = param_role(param);
	bool protects = asks_for_protection(param, outside);

	Assert(param->today == NULL && source != SOURCE_DEFAULT);
	(void) snprintf(number, sizeof(number), "%" PRId64, param_number(param, outside));
	if (source == SOURCE_FLAG)
		(void) snprintf(name, sizeof(name), "--%s", param->flag);
	else
		param_variable(param, source == SOURCE_ETCD_VARIABLE ? "ETCD_" : "RUSD_", name,
					   sizeof(name));
	if (param_is_own(param))
		return keep_own(param, outside, source, name, error);
	if (role == PARAM_LISTENS
			? file_drops_tls(param, outside)
			: protects && file_has(param) && values_differ(param, outside, &config))
	{
		(void) refuse(error,
					  "%s conflicts with the configuration file %.600s, and ignoring it could "
					  "leave this member less protected: set it only in the file",
					  name, config.config_file);
		protection_lose(param->flag, NULL, value, error);
		return protection_ignore(param, NULL, error);
	}
	/* Empty values are taken too, because later checks refuse some of them. */
	if (file_has(param) || (role != PARAM_RESTRICTS && role != PARAM_IDENTIFIES))
		return true;
	if (config_check_value(param, outside, source, error))
		return config_take(param, value, source, error);
	protection_lose(param->flag, NULL, value, error);
	return protection_ignore(param, name, error);
}

/* ==== settings that apply to nothing ==== */

#define FLAGS(...) ((const char *const[]){__VA_ARGS__, NULL})

static bool
discovery_is_plain(void)
{
	const char *rest = config.discovery_endpoints;
	const char *endpoint;
	size_t length;

	/* An endpoint without a scheme uses TLS if any TLS flag of discovery is set. */
	while ((endpoint = list_next(&rest, &length)) != NULL)
		if (strncmp(endpoint, "http://", 7) != 0)
			return false;
	return true;
}

static bool
has_plain_peer_url(void)
{
	const char *urls =
		config_keep_formatted("%s,%s,%s", config.listen_peer_urls,
							  config.initial_advertise_peer_urls, config.initial_cluster);

	return strcasestr(urls, "http://") != NULL || strcasestr(urls, "unix://") != NULL;
}

static bool
has_tls_peer_url(void)
{
	return config_urls_have_tls(config.listen_peer_urls) ||
		   config_urls_have_tls(config.initial_advertise_peer_urls) ||
		   config_urls_have_tls(config.initial_cluster);
}

/* tls_warn() reports these.  A configuration file's "false" shows no intent: etcd's sample has it. */
static bool
is_declined_peer_file(const char *flag)
{
	const char *name = restriction_flags[PEERS][BY_CERTIFICATE];

	return config_list_has("peer-trusted-ca-file,peer-crl-file", flag, strlen(flag)) &&
		   !has_tls_peer_url() && !config.peer_client_cert_auth && config_is_set(name) &&
		   config_source(param_find(name, strlen(name))) != SOURCE_CONFIG_FILE;
}

bool
protection_check(char error[CONFIG_ERROR_SIZE])
{
	const struct
	{
		bool holds;
		const char *const *flags; /* these have no effect if the rule holds */
		const char *reason;
	} rules[] = {
		{!clients_use_tls(),
		 FLAGS("client-cert-auth", "trusted-ca-file", "client-crl-file",
			   "client-cert-allowed-hostname"),
		 "no client URL uses TLS: add an https URL to --listen-client-urls"},
		{!config.client_cert_auth && *config.trusted_ca_file == '\0',
		 FLAGS("client-crl-file", "client-cert-allowed-hostname"),
		 "clients need no certificate: set --trusted-ca-file"},
		{*config.peer_secret_file != '\0',
		 FLAGS("peer-cert-file", "peer-key-file", "peer-client-cert-file", "peer-client-key-file",
			   "peer-trusted-ca-file", "peer-crl-file", "peer-cert-allowed-cn",
			   "peer-cert-allowed-hostname", "peer-auto-tls"),
		 "--peer-secret-file replaces all peer certificates: remove that flag"},
		{has_plain_peer_url(), FLAGS("peer-secret-file"),
		 "a peer URL has no TLS: use only https in --listen-peer-urls, "
		 "--initial-advertise-peer-urls and --initial-cluster"},
		/* The CA and the revocation list also apply to connections to members that have TLS. */
		{!config_urls_have_tls(config.listen_peer_urls),
		 FLAGS("peer-client-cert-auth", "peer-cert-allowed-cn", "peer-cert-allowed-hostname"),
		 "no peer URL uses TLS: add an https URL to --listen-peer-urls"},
		{!has_tls_peer_url() && *config.peer_cert_file != '\0' &&
			 is_exposed(PEERS, &(ConfigUrl){0}),
		 FLAGS("peer-trusted-ca-file"),
		 "no peer URL uses TLS: add an https URL to --listen-peer-urls, or use "
		 "--peer-client-cert-file and --peer-client-key-file if TLS is only for a witness"},
		{peers_have_automatic_tls(),
		 FLAGS("peer-client-cert-auth", "peer-trusted-ca-file", "peer-crl-file",
			   "peer-cert-allowed-cn", "peer-cert-allowed-hostname"),
		 "--peer-auto-tls verifies no certificates: set --peer-cert-file and --peer-key-file"},
		{!config.peer_client_cert_auth && *config.peer_trusted_ca_file == '\0',
		 FLAGS("peer-crl-file", "peer-cert-allowed-cn", "peer-cert-allowed-hostname"),
		 "peers need no certificate: set --peer-trusted-ca-file"},
		{(*config.peer_client_cert_file == '\0') != (*config.peer_client_key_file == '\0'),
		 FLAGS("peer-client-cert-file", "peer-client-key-file"),
		 "the pair is incomplete: set --peer-client-cert-file and --peer-client-key-file"},
		{discovery_is_plain(), FLAGS("discovery-cacert", "discovery-cert"),
		 "no discovery endpoint uses TLS: use https URLs in --discovery-endpoints"},
		{*config.audit_log == '\0', FLAGS("audit-log-on-failure"),
		 "there is no audit log: set --audit-log"},
	};

	for (size_t i = 0; i < lengthof(rules); i++)
		for (const char *const *flag = rules[i].flags; rules[i].holds && *flag != NULL; flag++)
		{
			const Param *param = param_find(*flag, strlen(*flag));

			if (param_is_default(param, &config) || is_declined_peer_file(*flag))
				continue;
			(void) refuse(error, "--%s cannot take effect, because %s, or remove the setting",
						  *flag, rules[i].reason);
			/* A secret and certificates contradict each other, and no release started with both. */
			if (*config.peer_secret_file != '\0' && strncmp(*flag, "peer-", 5) == 0)
				return false;
			if (!protection_ignore(param, NULL, error))
				return false;
			protection_lose(*flag, NULL, NULL, error);
		}
	if (!check_restrictions(CLIENTS, error) || !check_restrictions(PEERS, error))
		return false;
	return ignored_count == 0 || !config.strict_security || refuse(error, "%s", reasons[0]);
}
