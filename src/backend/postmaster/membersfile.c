/*
 * membersfile.c
 *	  Keeps config.initial_cluster equal to --members-file.
 *
 * Only the postmaster reads the file, by its path each time, so a swapped symbolic link is followed
 * and no sandbox needs access.  Children inherit the list.  The two that act on it, the reconciler and
 * a waiting startup process, are restarted when it changes.
 *
 * src/backend/postmaster/membersfile.c
 */
#include "rusd.h"

#include <signal.h>

#include "base/ipc/requests.h"
#include "base/port/largestatic.h"
#include "base/utils/log.h"
#include "base/utils/textfile.h"
#include "bootstrap/startup/waiting.h"
#include "postmaster_int.h"
#include "storage/store/declared.h"

static uint64_t digest;         /* of the list; 0 while the file is unusable */
static bool children_are_stale; /* they may have inherited an earlier list */

static bool
append_entries(char *line, char list[DECLARED_BYTES], char error[TEXT_ERROR_SIZE])
{
	for (char *entry; (entry = strsep(&line, ",")) != NULL;)
	{
		size_t used = strlen(list);
		char *name, *url;

		if (entry[strspn(entry, " \t")] == '\0')
			continue;
		if (!text_split_pair(entry, &name, &url, error))
			return false;
		if ((size_t) snprintf(list + used, DECLARED_BYTES - used, "%s%s=%s", used > 0 ? "," : "",
							  name, url) >= DECLARED_BYTES - used)
		{
			(void) snprintf(error, TEXT_ERROR_SIZE, "the list is too long");
			return false;
		}
	}
	return true;
}

/* Converts the file to the syntax of --initial-cluster. */
static bool
members_file_read(char list[DECLARED_BYTES], char error[TEXT_ERROR_SIZE])
{
	char reason[TEXT_ERROR_SIZE];
	/* [pm-1] Opening a FIFO would block. */
	char *text = text_read_lines(config.members_file, false, error), *rest = text;
	bool is_valid = text != NULL;

	list[0] = '\0';
	for (int line = 1; is_valid && rest != NULL; line++)
	{
		is_valid = append_entries(text_next_line(&rest), list, reason);
		if (!is_valid)
			(void) snprintf(error, TEXT_ERROR_SIZE, "line %d: %.900s", line, reason);
	}
	free(text);
	return is_valid;
}

/* Members would refuse to connect to such a URL, so declaring it would cut its member off. */
static bool
lacks_required_tls(const DeclaredList *list)
{
	ConfigUrl url;

	for (uint32_t i = 0; i < list->count; i++)
		for (uint32_t k = 0; k < list->members[i].url_count; k++)
			if (config_urls(list->members[i].urls[k], &url, 1) == 1 &&
				!config_allows_peer_url(&url))
				return true;
	return false;
}

bool
members_file_load(void)
{
	static char logged[TEXT_ERROR_SIZE];
	char *current = *LARGE_STATIC(char[DECLARED_BYTES]);
	DeclaredList *list = LARGE_STATIC(DeclaredList);
	char text[DECLARED_BYTES], invalid[TEXT_ERROR_SIZE];
	const char *error = NULL;

	if (*config.members_file == '\0')
		return false;
	/* Even if it is empty: the default list would let an empty member bootstrap alone. */
	config.initial_cluster = current;
	if (!members_file_read(text, invalid) || !declared_parse(text, list, invalid))
		error = invalid;
	if (error == NULL && lacks_required_tls(list))
		error = "--peer-secret-file needs https in all URLs";
	if (error != NULL && strcmp(error, logged) != 0)
		log_warn("cannot use --members-file: the declared list stays as it is",
				 LOG_TEXT("path", config.members_file), LOG_TEXT("error", error));
	(void) snprintf(logged, sizeof(logged), "%s", error != NULL ? error : "");
	digest = error == NULL ? declared_digest(list) : 0;
	if (error != NULL || strcmp(list->text, current) == 0)
		return false;
	log_info("read --members-file", LOG_TEXT("list", list->text));
	memcpy(current, list->text, strlen(list->text) + 1);
	children_are_stale = node.shm != NULL;
	return true;
}

void
members_file_look(void)
{
	static uint64_t due_ns;
	uint64_t now_ns = clock_os.monotonic_ns(&clock_os);

	if (*config.members_file == '\0')
		return;
	if (now_ns >= due_ns)
	{
		due_ns = now_ns + MEMBERS_FILE_LOOK_MS * NS_PER_MS;
		(void) members_file_load();
	}
	/* Each time, because recovery replaces the memory. */
	atomic_store(&node.shm->requests->members_file_digest, digest);
	if (!children_are_stale)
		return;
	if (node.state == NODE_RUN)
		(void) children_signal(PROC_RECONCILER, SIGTERM);
	else if (node.state == NODE_STARTUP && waiting_receive() != NULL)
		node_begin_kill(NODE_CRASHED);
	else
		return;
	children_are_stale = false;
}
