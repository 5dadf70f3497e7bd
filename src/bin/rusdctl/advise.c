/*
 * advise.c
 *	  The rusdctl commands that rusdctl itself advises.
 *
 * A variable may have been set for one command only.  An advised command therefore repeats those that
 * select the cluster, or it could reach another one.
 *
 * src/bin/rusdctl/advise.c
 */
#include "rusd_fe.h"

#include "advise.h"
#include "base/utils/shellcommand.h"
#include "snapshotstream.h"
#include "storage/store/usage.h"

/* Linux accepts no longer argument. */
#define COMMAND_BYTES_MAX (128 << 10)
#define CLUSTER_OPTIONS                                                                            \
	"endpoints discovery-srv discovery-srv-name insecure-discovery cacert cert key "               \
	"insecure-transport insecure-skip-tls-verify"
#define CONNECTION_OPTIONS                                                                         \
	CLUSTER_OPTIONS " user password-file auth-jwt-token dial-timeout command-timeout "             \
					"keepalive-time keepalive-timeout"

static char buffer[COMMAND_BYTES_MAX];

/* With another --etcd-prefix, only the header of a protobuf or encrypted value may show it. */
bool
is_kubernetes_object(Bytes key, Bytes value)
{
	return kubernetes_resource(key, &(size_t){0}) ||
		   (value.length >= 8 &&
			(memcmp(value.data, "k8s\0", 4) == 0 || memcmp(value.data, "k8s:enc:", 8) == 0));
}

/* A URL may have a user and a password, which the connection ignores. */
static const char *
without_userinfo(const char *endpoints)
{
	char *rest = ctl_printf("%s", endpoints);
	const char *result = "";

	for (char *one; (one = strsep(&rest, ",")) != NULL;)
	{
		char *scheme = strstr(one, "://");
		char *host = scheme != NULL ? scheme + strlen("://") : one;
		const char *at = strrchr(host, '@');

		if (at != NULL && strncasecmp(one, "unix:", 5) != 0 && strncasecmp(one, "unixs:", 6) != 0)
			memmove(host, at + 1, strlen(at));
		result = ctl_printf("%s%s%s", result, one, rest != NULL ? "," : "");
	}
	return result;
}

static void
add_user(ShellCommand *command, const char *user)
{
	const Flag *password = option_named("--password", strlen("--password"), NULL, global_flags);
	Access access = {.user = ""};

	set_user(&access, user, *(const char **) password->value, NULL);
	shell_add_text(command, "--user=", access.user);
	/* Otherwise the colon would begin a password. */
	if (strchr(access.user, ':') != NULL && password->count > 0)
		shell_add(command, "--password=PASSWORD");
}

static void
add_text_option(ShellCommand *command, const Flag *flag)
{
	const char *text = *(const char **) flag->value;

	if (strcmp(flag->name, "user") == 0)
		add_user(command, text);
	else if (flag->kind == FLAG_SECRET)
		shell_add(command, "--%s=TOKEN", flag->name);
	else if (strcmp(flag->name, "snapshot") == 0 && snapshot_is_pipe(text))
		shell_add(command, "--snapshot=FILE");
	/* The parameters of an rclone connection string may be keys. */
	else if (strcmp(flag->name, "archive-remote") == 0 &&
			 memchr(text, ',', strcspn(text, "=")) != NULL && strchr(text, '=') != NULL)
		shell_add(command, "--archive-remote=REMOTE:PATH");
	else
		shell_add_text(command, ctl_printf("--%s=", flag->name),
					   strcmp(flag->name, "endpoints") == 0 ? without_userinfo(text) : text);
}

static bool
is_named(const char *names, const Flag *flag)
{
	return names != NULL &&
		   strstr(ctl_printf(" %s ", names), ctl_printf(" %s ", flag->name)) != NULL;
}

static void
add_options(ShellCommand *command, const Flag *flags, const char *kept, const Advised *advised)
{
	for (const Flag *flag = flags; flag->name != NULL; flag++)
	{
		if (flag->count == 0 || (kept != NULL && !is_named(kept, flag)) ||
			is_named(advised->omitted, flag) || is_named(advised->replaced, flag))
			continue;
		if (flag->kind == FLAG_BOOL)
			shell_add(command, "--%s%s", flag->name, *(bool *) flag->value ? "" : "=false");
		else if (flag->kind == FLAG_INT)
			shell_add(command, "--%s=%" PRId64, flag->name, *(int64_t *) flag->value);
		else if (flag->kind == FLAG_DURATION)
			shell_add_text(command, ctl_printf("--%s=", flag->name),
						   go_duration(*(int64_t *) flag->value));
		else
			add_text_option(command, flag);
	}
}

/* An ETCDCTL_ variable conflicts with its option, and a RUSDCTL_ variable applies without it. */
static void
clear_variables(ShellCommand *command, const Advised *advised)
{
	for (const Flag *flag = global_flags; flag->name != NULL; flag++)
	{
		const char *name, *value = options_variable(flag->name, &name);
		const char *suffix = name + strlen("RUSDCTL_");

		if (*value == '\0' || !is_named(advised->replaced, flag))
			continue;
		if (getenv(ctl_printf("ETCDCTL_%s", suffix)) != NULL)
			shell_add(command, "ETCDCTL_%s=", suffix);
		if (getenv(ctl_printf("RUSDCTL_%s", suffix)) != NULL &&
			strstr(advised->added, ctl_printf("--%s=", flag->name)) == NULL)
			shell_add(command, "RUSDCTL_%s=", suffix);
	}
}

/*
 * An option also works after "kubectl exec --", but it would conflict with an ETCDCTL_ variable.  So
 * that needs an assignment before the command.
 */
static void
add_variables(ShellCommand *command, const Advised *advised, bool as_assignments)
{
	if (advised->is_offline)
		return;
	for (const Flag *flag = global_flags; flag->name != NULL; flag++)
	{
		const char *name, *value = options_variable(flag->name, &name);

		if (*value == '\0' || flag->count > 0 || !flag->given || !is_named(CLUSTER_OPTIONS, flag) ||
			is_named(advised->replaced, flag) ||
			as_assignments != (getenv(ctl_printf("ETCD%s", name + strlen("RUSD"))) != NULL))
			continue;
		shell_add_text(command,
					   as_assignments ? ctl_printf("%s=", name) : ctl_printf("--%s=", flag->name),
					   strcmp(flag->name, "endpoints") == 0 ? without_userinfo(value) : value);
	}
}

static bool
is_prefix(const Selection *selection)
{
	ProtobufCBinaryData end = prefix_end(
		(ProtobufCBinaryData){selection->key.length, (uint8_t *) (uintptr_t) selection->key.data});

	return compare_bytes((Bytes){end.data, end.len}, selection->range_end) == 0;
}

/* Returns the arguments that select the keys, and sets the option that goes with them. */
static List
selection_words(const Advised *advised, const char **option)
{
	List words = {0};

	for (size_t i = 0; i < advised->selection_count; i++)
	{
		const Selection *one = &advised->selections[i];
		/* The API expresses the empty key as a zero byte, at which this text ends. */
		char *key = ctl_printf("%.*s", (int) one->key.length, one->key.data);

		if (one->pattern != NULL)
			*option = advised_word("--match=", one->pattern);
		else if (*key == '\0' && one->range_end.data[0] == 0)
			*option = "--all";
		else
		{
			append(&words, key);
			if (one->range_end.length > 0 && is_prefix(one))
				*option = "--prefix";
			else if (one->range_end.length > 0)
				append(&words,
					   ctl_printf("%.*s", (int) one->range_end.length, one->range_end.data));
		}
	}
	return words;
}

const char *
advised_text(Advised advised)
{
	const char *option = NULL;
	List words = selection_words(&advised, &option);
	ShellCommand command = shell_command(buffer, sizeof(buffer));
	bool resembles_option = false;

	command.is_for_log = advised.is_for_log;
	for (size_t i = 0; i < words.count; i++)
		resembles_option |= *(const char *) words.items[i] == '-';
	clear_variables(&command, &advised);
	add_variables(&command, &advised, true);
	shell_add(&command, "%s %s", ctl.name, advised.command);
	for (size_t i = 0; i < words.count && !resembles_option; i++)
		shell_add_text(&command, "", words.items[i]);
	if (option != NULL)
		shell_add(&command, "%s", option);
	add_variables(&command, &advised, false);
	add_options(&command, global_flags, CONNECTION_OPTIONS, &advised);
	if (advised.flags != NULL)
		add_options(&command, advised.flags, advised.kept, &advised);
	if (advised.added != NULL && *advised.added != '\0')
		shell_add(&command, "%s", advised.added + strspn(advised.added, " "));
	if (resembles_option)
		shell_add(&command, "--");
	for (size_t i = 0; i < words.count && resembles_option; i++)
		shell_add_text(&command, "", words.items[i]);
	return ctl_printf("%s", shell_text(&command));
}

const char *
advised_line(Advised advised)
{
	return ctl_printf("\n    %s", advised_text(advised));
}

const char *
advised_word(const char *lead, const char *text)
{
	ShellCommand word = shell_command(buffer, sizeof(buffer));

	shell_add_text(&word, lead, text);
	return ctl_printf("%s", shell_text(&word));
}
