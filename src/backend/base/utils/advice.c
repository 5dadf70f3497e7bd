/*
 * advice.c
 *	  Builds the rusdctl commands that the server's messages advise.
 *
 * src/backend/base/utils/advice.c
 */
#include "rusd.h"

#include <unistd.h>

#include "base/utils/advice.h"
#include "base/utils/config.h"

/* A pointer, so that programs without the server's settings can link this file. */
static const Config *member;
static char working_directory[PATH_MAX];

#define SETTING(field, placeholder)                                                                \
	(member != NULL && *member->field != '\0' ? member->field : placeholder)

void
advice_init(const Config *settings)
{
	member = settings;
	if (getcwd(working_directory, sizeof(working_directory)) == NULL)
		working_directory[0] = '\0';
}

static ShellCommand
advice_begin_with(char buffer[ADVICE_BYTES], const char *program, const char *words)
{
	ShellCommand command = shell_command(buffer, ADVICE_BYTES);

	command.is_for_log = true;
	shell_add(&command, "%s %s", program, words);
	return command;
}

ShellCommand
advice_begin(char buffer[ADVICE_BYTES], const char *words)
{
	return advice_begin_with(buffer, "rusdctl", words);
}

static void
advice_add_joined(ShellCommand *command, const char *lead, const char *first, const char *second)
{
	size_t length = strlen(first);
	bool needs_slash = length > 0 && *second != '\0' && strchr("/:", first[length - 1]) == NULL;
	char path[ADVICE_BYTES];

	if (snprintf(path, sizeof(path), "%s%s%s", first, needs_slash ? "/" : "", second) >=
		(int) sizeof(path))
		command->is_unusable = true;
	shell_add_text(command, lead, path);
}

void
advice_add_path(ShellCommand *command, const char *lead, const char *path)
{
	advice_add_joined(command, lead, *path == '/' ? "" : working_directory, path);
}

void
advice_add_data_dir(ShellCommand *command, const char *lead)
{
	if (member != NULL)
		advice_add_path(command, lead, member->data_dir);
	else
		shell_add(command, "%sDATA_DIR", lead);
}

/* rclone's form "REMOTE,OPTION=VALUE:PATH" may contain credentials. */
static bool
remote_has_options(const char *remote)
{
	const char *name = remote + (*remote == ':');

	return name[strcspn(name, ",:/")] == ',';
}

void
advice_add_remote(ShellCommand *command, const char *program, const char *remote,
				  const char *directory)
{
	bool is_relative = strchr(remote, ':') == NULL && *remote != '/';
	char path[PATH_MAX + ADVICE_BYTES];

	(void) snprintf(path, sizeof(path), "%s%s%s", is_relative ? working_directory : "",
					is_relative && *working_directory != '\0' ? "/" : "",
					remote_has_options(remote) ? "REMOTE:PATH" : remote);
	advice_add_joined(command, "--archive-remote=", path, directory);
	if (strchr(program, '/') != NULL)
		advice_add_path(command, "--rclone-program=", program);
	else if (strcmp(program, "rclone") != 0)
		shell_add_text(command, "--rclone-program=", program);
}

bool
advice_is_own_name(const char *name)
{
	return member != NULL && strcmp(member->name, name) == 0;
}

const char *
advice_offline(char buffer[ADVICE_BYTES], const char *words)
{
	ShellCommand command = advice_begin(buffer, words);

	advice_add_data_dir(&command, "--data-dir=");
	return shell_text(&command);
}

const char *
advice_online(char buffer[ADVICE_BYTES], const char *words, const char *argument)
{
	ShellCommand command = advice_begin_with(buffer, RUSDCTL_ONLINE, words);

	if (argument != NULL)
		shell_add_text(&command, "", argument);
	shell_add_text(&command, "--endpoints=", SETTING(advertise_client_urls, "ENDPOINT"));
	return shell_text(&command);
}

const char *
advice_for_member(char buffer[ADVICE_BYTES], const char *words, uint64_t id)
{
	char text[17];

	(void) snprintf(text, sizeof(text), "%" PRIx64, id);
	return advice_online(buffer, words, text);
}

const char *
advice_update(char buffer[ADVICE_BYTES], uint64_t id, const char *peer_urls)
{
	ShellCommand command = advice_begin_with(buffer, RUSDCTL_ONLINE, "member update");

	shell_add(&command, "%" PRIx64, id);
	shell_add_text(&command, "--peer-urls=", peer_urls);
	shell_add_text(&command, "--endpoints=", SETTING(advertise_client_urls, "ENDPOINT"));
	return shell_text(&command);
}

const char *
advice_add_peer(char buffer[ADVICE_BYTES], const char *name, char *const *urls, uint32_t url_count)
{
	ShellCommand command = advice_begin_with(buffer, RUSDCTL_ONLINE, "member add");
	char list[ADVICE_BYTES] = "PEER_URLS"; /* if it is cut off, the command does not fit either */
	size_t used = 0;

	shell_add_text(&command, "", name != NULL && *name != '\0' ? name : "NAME");
	for (uint32_t i = 0; i < url_count && used < sizeof(list); i++)
		used +=
			(size_t) snprintf(list + used, sizeof(list) - used, "%s%s", i > 0 ? "," : "", urls[i]);
	shell_add_text(&command, "--peer-urls=", list);
	shell_add_text(&command, "--endpoints=", SETTING(advertise_client_urls, "ENDPOINT"));
	return shell_text(&command);
}

/* A restore refuses the token of the cluster that it restores. */
static const char *
advice_with_membership(ShellCommand *command)
{
	shell_add_text(command, "--name=", SETTING(name, "NAME"));
	shell_add_text(command, "--initial-advertise-peer-urls=",
				   SETTING(initial_advertise_peer_urls, "PEER_URLS"));
	shell_add_text(command, "--initial-cluster=", SETTING(initial_cluster, "MEMBERS"));
	shell_add(command, "--initial-cluster-token=NEW_TOKEN");
	return shell_text(command);
}

const char *
advice_import(char buffer[ADVICE_BYTES], const char *from)
{
	ShellCommand command = advice_begin(buffer, "import");

	advice_add_path(&command, "--from-data-dir=", from);
	shell_add(&command, "--data-dir=NEW_DIR");
	return advice_with_membership(&command);
}

const char *
advice_restore(char buffer[ADVICE_BYTES], const char *file)
{
	ShellCommand command = advice_begin(buffer, "snapshot restore");

	if (file != NULL)
		shell_add_text(&command, "", file);
	else if (member != NULL && *member->archive_dir != '\0')
		advice_add_path(&command, "--archive=", member->archive_dir);
	else if (member != NULL && *member->archive_remote != '\0')
		advice_add_remote(&command, member->rclone_program, member->archive_remote, "");
	else
		shell_add(&command, "--archive=ARCHIVE");
	advice_add_data_dir(&command, "--data-dir=");
	return advice_with_membership(&command);
}

const char *
advice_restore_elsewhere(char buffer[ADVICE_BYTES])
{
	ShellCommand command = advice_begin(buffer, "snapshot restore SNAPSHOT --data-dir=NEW_DIR");

	return advice_with_membership(&command);
}

const char *
advice_choose(char buffer[ADVICE_BYTES], const char *program, const char *remote,
			  const char *directory)
{
	ShellCommand command = advice_begin(buffer, "snapshot choose");

	advice_add_remote(&command, program != NULL ? program : "rclone", remote, "");
	shell_add_text(&command, "", directory);
	return shell_text(&command);
}

const char *
advice_remove_self(char buffer[ADVICE_BYTES], uint64_t id)
{
	ShellCommand command = advice_begin_with(buffer, RUSDCTL_ONLINE, "member remove");

	if (id != 0)
		shell_add(&command, "%" PRIx64, id);
	else
		shell_add(&command, "MEMBER_ID");
	shell_add(&command, "--endpoints=OTHER_MEMBER");
	return shell_text(&command);
}

const char *
advice_add_self(char buffer[ADVICE_BYTES])
{
	ShellCommand command = advice_begin_with(buffer, RUSDCTL_ONLINE, "member add");

	shell_add_text(&command, "", SETTING(name, "NAME"));
	shell_add_text(&command, "--peer-urls=", SETTING(initial_advertise_peer_urls, "PEER_URLS"));
	shell_add(&command, "--endpoints=OTHER_MEMBER");
	return shell_text(&command);
}
