/*
 * security.c
 *	  TLS and credentials for the collector, from OpenTelemetry's OTEL_EXPORTER_OTLP_* variables.
 *
 * src/backend/monitoring/tracing/security.c
 */
#include "rusd.h"

#include <ctype.h>

#include "base/utils/log.h"
#include "base/utils/percent.h"
#include "monitoring/tracing/tracer.h"

#define TOKEN_CHARACTERS "abcdefghijklmnopqrstuvwxyz0123456789-_."

static char *
trim_spaces(char *text)
{
	size_t length = strlen(text);

	while (length > 0 && isspace((unsigned char) text[length - 1]))
		text[--length] = '\0';
	while (isspace((unsigned char) *text))
		text++;
	return text;
}

/* Returns the variable for traces, or else the general one.  The copy outlives the environment. */
static char *
otlp_variable(Arena *arena, const char *suffix)
{
	char name[64], *copy = NULL;

	for (int i = 0; i < 2 && (copy == NULL || *copy == '\0'); i++)
	{
		const char *value;

		snprintf(name, sizeof(name), "OTEL_EXPORTER_OTLP_%s%s", i == 0 ? "TRACES_" : "", suffix);
		if ((value = getenv(name)) == NULL)
			value = "";
		copy = arena_alloc(arena, strlen(value) + 1);
		Check(copy != NULL);
		copy = trim_spaces(memcpy(copy, value, strlen(value) + 1));
	}
	return copy;
}

/* Takes "name=value", whose value is percent-encoded. */
static bool
add_header(TracerSecurity *security, char *item)
{
	char *name = trim_spaces(strsep(&item, "="));
	size_t length;

	for (char *at = name; *at != '\0'; at++)
		*at = (char) tolower((unsigned char) *at);
	if (item == NULL || *name == '\0' || name[strspn(name, TOKEN_CHARACTERS)] != '\0' ||
		security->header_count == NET_LINK_FIELDS_MAX)
		return false;
	length = percent_decode(item, strlen(item), item);
	item[length] = '\0';
	if (strlen(item) != length || strpbrk(item = trim_spaces(item), "\r\n") != NULL)
		return false;
	security->headers[security->header_count++] = (NetLinkField){name, item};
	return true;
}

static void
load_headers(TracerSecurity *security, bool is_quiet)
{
	char *list = otlp_variable(&security->arena, "HEADERS");

	for (int position = 1; list != NULL && *list != '\0'; position++)
		if (!add_header(security, strsep(&list, ",")) && !is_quiet)
			log_warn("ignoring an item of OTEL_EXPORTER_OTLP_HEADERS or its TRACES_ variant: it "
					 "must be NAME=VALUE, and at most 16 are sent",
					 LOG_INTEGER("position", position));
}

/* Any variable that asks for TLS wins, because spans contain keys. */
static bool
wants_tls(Arena *arena, const TlsOptions *options)
{
	const char *insecure = otlp_variable(arena, "INSECURE");

	return *options->ca_file != '\0' || *options->cert_file != '\0' || *options->key_file != '\0' ||
		   strncasecmp(otlp_variable(arena, "ENDPOINT"), "https:", strlen("https:")) == 0 ||
		   (*insecure != '\0' && strcasecmp(insecure, "true") != 0);
}

void
tracer_security_load(TracerSecurity *security, bool is_quiet)
{
	Arena *arena = &security->arena;
	const TlsOptions options = {.cert_file = otlp_variable(arena, "CLIENT_CERTIFICATE"),
								.key_file = otlp_variable(arena, "CLIENT_KEY"),
								.ca_file = otlp_variable(arena, "CERTIFICATE"),
								.crl_file = "",
								.allowed_cn = "",
								.allowed_hostname = "",
								.cipher_suites = "",
								.min_version = "",
								.max_version = ""};
	char *message = security->error;

	security->has_tls = wants_tls(arena, &options);
	load_headers(security, is_quiet);
	if (!security->has_tls)
		return;
	if ((*options.cert_file == '\0') != (*options.key_file == '\0'))
		snprintf(message, sizeof(security->error),
				 "a client certificate needs both "
				 "OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE and OTEL_EXPORTER_OTLP_CLIENT_KEY");
	else if (tls_context_create(&options, &security->context, message, sizeof(security->error)) !=
			 RUSD_OK)
		security->context = NULL;
	if (is_quiet)
		return;
	if (security->context == NULL)
		log_warn("cannot use the TLS settings in OTEL_EXPORTER_OTLP_*: no traces are exported "
				 "until they are valid",
				 LOG_TEXT("error", message));
	else if (*message != '\0')
		log_warn("skipped a malformed PEM block", LOG_TEXT("for", "tracing"),
				 LOG_TEXT("error", message));
	if (tls_ignored_setting() != NULL)
		log_warn("ignoring an OpenSSL setting", LOG_TEXT("for", "tracing"),
				 LOG_TEXT("reason", tls_ignored_setting()));
}
