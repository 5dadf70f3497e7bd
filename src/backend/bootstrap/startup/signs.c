/*
 * signs.c
 *	  Signs of an earlier cluster on this machine, and the file of those that peers have given.
 *
 * A member that falls silent still has its data, so the file lists such sources, in the syntax of
 * --initial-cluster.  If it is empty or unreadable, the source is unknown, so an interrupted write
 * errs on the safe side.
 *
 * src/backend/bootstrap/startup/signs.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "base/ipc/process.h"
#include "base/port/largestatic.h"
#include "base/port/smallfile.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "bootstrap/datadir/classify.h"
#include "bootstrap/startup/signs.h"
#include "replication/membership/force.h"

#define SIGNS_BYTES (START_PEERS_MAX * (CONFIG_URL_SIZE + 8))

static uint64_t stored_digest; /* of the file's content; 0 if there is no file */

void
signs_gather_local(StartFacts *facts, char nearby[PATH_MAX])
{
	facts->has_data_nearby =
		datadir_find_nearby(config.data_dir, config_ignored_data_dir(), nearby);
	facts->expects_etcd =
		config.take_over_etcd && !(config.allow_bootstrap && config_is_set("allow-bootstrap"));
}

bool
signs_check_local(void)
{
	StartFacts facts = {.mode = MODE_NEW,
						.has_round = true,
						.listed = 1,
						.count = 1,
						.peers = {{.state = PEER_SELF}},
						.restores = config.restore_from_archive};
	char path[PATH_MAX], text[START_TEXT_BYTES];
	StartDecision decision;
	FileOps *fs;

	(void) snprintf(path, sizeof(path), "%s/" MEMBER_FOLDER, config.data_dir);
	if ((fs = fs_os_open(path)) != NULL)
	{
		facts.is_ordered = order_is_fresh(fs, BOOTSTRAP_FILE);
		fs_os_close(fs);
	}
	signs_gather_local(&facts, path);
	decision = start_decide(&facts);
	if (decision.action == START_BOOTSTRAP || strcmp(config.initial_cluster_state, "existing") == 0)
		return true;
	start_explain(decision.reason, "", NULL, path, text);
	if (config_is_auto())
		log_warn("this member could join a cluster, but not bootstrap one",
				 LOG_TEXT("reason", text));
	else
		log_error("failed to bootstrap", LOG_TEXT("error", text));
	return config_is_auto();
}

void
signs_load(Candidate *candidate)
{
	char *text = *LARGE_STATIC(char[SIGNS_BYTES]);
	InitialUrl item;

	if (fs_read_small(my_fs, SIGN_FILE, text, SIGNS_BYTES - 1) == -ENOENT)
		return;
	stored_digest = probe_digest(text);
	candidate->facts.has_unnamed_sign = *text == '\0';
	for (const char *list = text; config_next_initial(&list, &item);)
	{
		char url[CONFIG_URL_SIZE];

		(void) snprintf(url, sizeof(url), "%.*s", (int) item.url_length, item.url);
		candidate_take_sign(candidate, url, SIGN_STORED, 0);
	}
}

void
signs_store(const Candidate *candidate)
{
	const StartFacts *facts = &candidate->facts;
	/* "auto" waits for listed members anyway, but the seed's --members-file may shrink. */
	bool keeps_listed = facts->mode == MODE_NEW || (facts->is_seed && *config.members_file != '\0');
	char *text = *LARGE_STATIC(char[SIGNS_BYTES]);
	uint64_t digest;
	size_t used = 0;
	int file, result;

	*text = '\0';
	for (int i = 0; i < facts->count && !facts->has_unnamed_sign; i++)
		if (facts->peers[i].sign != SIGN_NONE &&
			(keeps_listed || i >= facts->listed || stored_digest != 0))
			used += (size_t) snprintf(text + used, SIGNS_BYTES - used, "%s%d=%s",
									  used > 0 ? "," : "", i, candidate->peers[i].url);
	digest = used > 0 || facts->has_unnamed_sign ? probe_digest(text) : 0;
	if (digest == stored_digest)
		return;
	stored_digest = digest;
	if (digest == 0)
		result = my_fs->unlink(my_fs, SIGN_FILE);
	else if ((result = file = my_fs->open(my_fs, SIGN_FILE, O_WRONLY | O_CREAT | O_TRUNC)) >= 0)
	{
		result = my_fs->pwrite(my_fs, file, text, used, 0) == (int64_t) used
					 ? my_fs->sync(my_fs, file)
					 : my_fs->truncate(my_fs, file, 0);
		my_fs->close(my_fs, file);
	}
	if (result < 0 || (result = my_fs->sync_dir(my_fs, ".")) < 0)
		log_warn("could not record whether this member has seen an earlier cluster",
				 LOG_ERRNO(-result));
}
