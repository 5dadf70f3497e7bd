/*
 * advice.h
 *	  Advice that several messages share, and the rusdctl commands in it.
 *
 * A directory may hold the last copy of a write, so a message never tells the operator to delete
 * one (doc/reference/fault-model.md).  It names the command that keeps the data instead.
 *
 * A server log line has each command that it names in a field "...-command".  Other texts have it in
 * backquotes.  A word in capitals, such as DATA_DIR, stands for what this member cannot know.
 *
 * src/include/base/utils/advice.h
 */
#ifndef ADVICE_H
#define ADVICE_H

#include "base/utils/shellcommand.h"

#define ADVICE_BYTES 1024
/* For one call of a function below.  It lasts until the end of the enclosing block. */
#define ADVICE_BUFFER ((char[ADVICE_BYTES]){0})

/* For a member that must rejoin under a new ID.  Add LOG_REPLACE or LOG_REPLACE_PEER. */
#define ADVICE_REPLACE "remove it, run rusdctl set-aside, which keeps its data, and add it again"
#define ADVICE_SET_ASIDE "stop it, run rusdctl set-aside, which keeps its data, and start it again"
/* On another member. */
#define SET_ASIDE_THERE "rusdctl set-aside --data-dir=DATA_DIR"

/* Begins a command with --endpoints, which conflicts with that variable as it does in etcdctl. */
#define RUSDCTL_ONLINE "ETCDCTL_ENDPOINTS= rusdctl"

/* Warnings about changes that the reconciler will reverse.  "member declare" follows them. */
#define ADVICE_STILL_DECLARED                                                                      \
	"the removed member is still in the declared list, and rejoins if it runs with "               \
	"--initial-cluster-state=auto: to keep it out, delete it from the --members-file of all "      \
	"members, or declare a list without it"
#define ADVICE_DECLARED_ELSEWHERE                                                                  \
	"the declared list has other peer URLs for the updated member, and the leader restores "       \
	"them if it responds there: to move it, change them in the --members-file of all members, "    \
	"or declare the new ones"

struct Config;

/* Call it before the sandbox is entered.  Until then, all settings are placeholders. */
extern void advice_init(const struct Config *settings);

/* Starts "rusdctl WORDS", quoted for the server log. */
extern ShellCommand advice_begin(char buffer[ADVICE_BYTES], const char *words);
/* Appends an absolute path, because the operator's shell has another working directory. */
extern void advice_add_path(ShellCommand *command, const char *lead, const char *path);
extern void advice_add_data_dir(ShellCommand *command, const char *lead);
/* Appends --archive-remote.  `directory` names one history in it, or is "". */
extern void advice_add_remote(ShellCommand *command, const char *program, const char *remote,
							  const char *directory);

extern bool advice_is_own_name(const char *name);
/* A command on this member's data directory. */
extern const char *advice_offline(char buffer[ADVICE_BYTES], const char *words);
/* A command that this member serves.  `argument` may be NULL. */
extern const char *advice_online(char buffer[ADVICE_BYTES], const char *words,
								 const char *argument);
/* The same, with a member ID among the words. */
extern const char *advice_for_member(char buffer[ADVICE_BYTES], const char *words, uint64_t id);
extern const char *advice_update(char buffer[ADVICE_BYTES], uint64_t id, const char *peer_urls);
/* Adds another member again.  `name` is NULL if that member is unknown. */
extern const char *advice_add_peer(char buffer[ADVICE_BYTES], const char *name, char *const *urls,
								   uint32_t url_count);
/* Restores this member from a snapshot file, or from its archive if `file` is NULL. */
extern const char *advice_restore(char buffer[ADVICE_BYTES], const char *file);
/* Restores a snapshot next to the data that this member has. */
extern const char *advice_restore_elsewhere(char buffer[ADVICE_BYTES]);
/* Copies this member from etcd's directory into a new one. */
extern const char *advice_import(char buffer[ADVICE_BYTES], const char *from);
/* Makes a directory the current history of an archive. */
extern const char *advice_choose(char buffer[ADVICE_BYTES], const char *program, const char *remote,
								 const char *directory);
/* These two go to another member.  An ID of 0 is unknown. */
extern const char *advice_remove_self(char buffer[ADVICE_BYTES], uint64_t id);
extern const char *advice_add_self(char buffer[ADVICE_BYTES]);

/* Fields of a server log line. */
#define LOG_OFFLINE(name) LOG_TEXT(name "-command", advice_offline(ADVICE_BUFFER, name))
#define LOG_ONLINE(name, words) LOG_TEXT(name "-command", advice_online(ADVICE_BUFFER, words, NULL))
#define LOG_SALVAGE LOG_TEXT("salvage-command", advice_offline(ADVICE_BUFFER, "salvage NEW_FILE"))
#define LOG_REPLACE(id)                                                                            \
	LOG_TEXT("remove-command", advice_remove_self(ADVICE_BUFFER, id)), LOG_OFFLINE("set-aside"),   \
		LOG_TEXT("add-command", advice_add_self(ADVICE_BUFFER))
#define LOG_REPLACE_PEER(id, name, urls, url_count)                                                \
	LOG_TEXT("remove-command", advice_for_member(ADVICE_BUFFER, "member remove", id)),             \
		LOG_TEXT("set-aside-command", SET_ASIDE_THERE),                                            \
		LOG_TEXT("add-command", advice_add_peer(ADVICE_BUFFER, name, urls, url_count))

/* ADVICE_REPLACE in a printf format, and its arguments. */
#define REPLACE_FORMAT                                                                             \
	"remove it with `%s`, run `%s`, which keeps its data, and add it again with `%s`"
#define REPLACE_ARGUMENTS(id)                                                                      \
	advice_remove_self(ADVICE_BUFFER, id), advice_offline(ADVICE_BUFFER, "set-aside"),             \
		advice_add_self(ADVICE_BUFFER)

#endif /* ADVICE_H */
