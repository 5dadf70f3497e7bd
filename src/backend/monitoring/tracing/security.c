/*
 * security.c
 *	  TLS and credentials for the collector, from OpenTelemetry's OTEL_EXPORTER_OTLP_* variables.
 *
 * src/backend/monitoring/tracing/security.c
 */
#include "rusd.h"

#include <ctype.h>

#include "base/utils/base64.h"
#include "base/utils/log.h"
#include "base/utils/percent.h"
#include "base/utils/textfile.h"
#include "monitoring/tracing/tracer.h"

#define TOKEN_CHARACTERS "abcdefghijklmnopqrstuvwxyz0123456789-_."

typedef struct Variable
{
	char name[64];
	char *value; /* a copy, which outlives the environment; "" if unset */
} Variable;

/* Returns the variable for traces, or else the general one. */
static Variable
otlp_variable(Arena *arena, const char *suffix)
{
	Variable found = {0};

	for (int i = 0; i < 2 && (found.value == NULL || *found.value == '\0'); i++)
	{
		const char *value;

		snprintf(found.name, sizeof(found.name), "OTEL_EXPORTER_OTLP_%s%s", i == 0 ? "TRACES_" : "",
				 suffix);
		if ((value = getenv(found.name)) == NULL)
			value = "";
		found.value = arena_alloc(arena, strlen(value) + 1);
		Check(found.value != NULL);
		found.value = trim_in_place(memcpy(found.value, value, strlen(value) + 1));
	}
	return found;
}

/* gRPC sends a binary value in base64, and asks senders to omit the padding. */
static char *
encode_binary(Arena *arena, const char *value, size_t length)
{
	char *text = arena_zalloc(arena, BASE64_LENGTH(length) + 1);

	Check(text != NULL);
	(void) base64_encode(value, length, text);
	return strsep(&text, "=");
}

/* Takes "name=value", whose value is percent-encoded. */
static bool
add_header(TracerSecurity *security, char *item)
{
	char *name = trim_in_place(strsep(&item, "="));
	const char *suffix = strrchr(name, '-');
	size_t length;

	for (char *at = name; *at != '\0'; at++)
		*at = (char) tolower((unsigned char) *at);
	if (item == NULL || *name == '\0' || name[strspn(name, TOKEN_CHARACTERS)] != '\0' ||
		security->header_count == NET_LINK_FIELDS_MAX)
		return false;
	item = trim_in_place(item);
	length = percent_decode(item, strlen(item), item);
	item[length] = '\0';
	if (suffix != NULL && strcmp(suffix, "-bin") == 0)
		item = encode_binary(&security->arena, item, length);
	else if (strlen(item) != length || strpbrk(item = trim_in_place(item), "\r\n") != NULL)
		return false;
	security->headers[security->header_count++] = (NetLinkField){name, item};
	return true;
}

static void
load_headers(TracerSecurity *security, bool is_quiet)
{
	char *list = otlp_variable(&security->arena, "HEADERS").value;

	for (int position = 1; list != NULL && *list != '\0'; position++)
		if (!add_header(security, strsep(&list, ",")) && !is_quiet)
			log_warn("ignoring an item of OTEL_EXPORTER_OTLP_HEADERS or its TRACES_ variant: it "
					 "must be NAME=VALUE, and at most 16 are sent",
					 LOG_INTEGER("position", position));
}

/* Any variable that asks for TLS wins, because spans contain keys.  Sets *by to the first one. */
static bool
wants_tls(Arena *arena, Variable *by)
{
	static const char *const files[] = {"CERTIFICATE", "CLIENT_CERTIFICATE", "CLIENT_KEY"};

	for (size_t i = 0; i < lengthof(files); i++)
	{
		*by = otlp_variable(arena, files[i]);
		if (*by->value != '\0')
			return true;
	}
	*by = otlp_variable(arena, "ENDPOINT");
	if (strncasecmp(by->value, "https:", strlen("https:")) == 0)
		return true;
	*by = otlp_variable(arena, "INSECURE");
	return *by->value != '\0' && strcasecmp(by->value, "true") != 0;
}

void
tracer_security_load(TracerSecurity *security, bool is_quiet)
{
	Arena *arena = &security->arena;
	const TlsOptions options = {.cert_file = otlp_variable(arena, "CLIENT_CERTIFICATE").value,
								.key_file = otlp_variable(arena, "CLIENT_KEY").value,
								.ca_file = otlp_variable(arena, "CERTIFICATE").value,
								TLS_DEFAULT_POLICY};
	char *message = security->error;
	Variable by;

	security->has_tls = wants_tls(arena, &by);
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
	log_info("an environment variable selects TLS for traces",
			 LOG_TEXT("environment-variable", by.name));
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
