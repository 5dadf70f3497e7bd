/*
 * startup.c
 *	  The startup process: makes a new member, or recovers the one that the disk holds.
 *
 * src/backend/bootstrap/startup/startup.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <unistd.h>

#include "base/format/entry.h"
#include "base/ipc/inject.h"
#include "base/ipc/positions.h"
#include "base/ipc/process.h"
#include "base/ipc/repairs.h"
#include "base/ipc/requests.h"
#include "base/port/clock.h"
#include "base/port/largestatic.h"
#include "base/port/resolve.h"
#include "base/port/smallfile.h"
#include "base/utils/advice.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "bootstrap/datadir/datadir.h"
#include "bootstrap/datadir/snapdb.h"
#include "bootstrap/startup/archivehelper.h"
#include "bootstrap/startup/auto.h"
#include "bootstrap/startup/discovery.h"
#include "bootstrap/startup/memorylimit.h"
#include "bootstrap/startup/remote.h"
#include "bootstrap/startup/startup.h"
#include "bootstrap/startup/waiting.h"
#include "bootstrap/startup/walrepair.h"
#include "etcdformat/ids/ids.h"
#include "network/sandbox/confine.h"
#include "replication/compare/compare.h"
#include "replication/history/awaited.h"
#include "replication/membership/force.h"
#include "replication/membership/olddata.h"
#include "storage/btree/btree.h"
#include "storage/pagecache/checkpoint.h"
#include "storage/store/skip.h"
#include "storage/store/store.h"
#include "storage/wal/state.h"

/* ==== who this member is ==== */

/* ==== the addresses of the own host names ==== */

/*
 * --initial-cluster may name this member by a host name, and --initial-advertise-peer-urls by an
 * address.  To see that both are the same, the name must have its address.  Where containers start,
 * DNS often learns of it only some seconds later.
 */

#define WAIT_NS (UINT64_C(30) * 1000 * 1000 * 1000)
#define PAUSE_MS 1000

/* Returns the number of URLs that --initial-cluster has for this member. */
static int
read_given(ConfigUrl urls[CONFIG_URLS_MAX])
{
	const char *list = config.initial_cluster;
	InitialUrl item;
	int count = 0;

	while (count < CONFIG_URLS_MAX && config_next_initial(&list, &item))
	{
		char url[CONFIG_URL_SIZE];

		if (item.name_length != strlen(config.name) ||
			memcmp(item.name, config.name, item.name_length) != 0)
			continue;
		(void) snprintf(url, sizeof(url), "%.*s", (int) item.url_length, item.url);
		if (config_urls(url, &urls[count], 1) == 1)
			count++;
	}
	return count;
}

/* URLs that are the same as text need no addresses. */
static bool
others_resolve(const ConfigUrl *urls, int count, const ConfigUrl *known, int known_count,
			   char error[RESOLVE_ERROR_BYTES])
{
	for (int i = 0; i < count; i++)
	{
		struct addrinfo *found;

		if (url_is_among(&urls[i], known, known_count))
			continue;
		found = config_url_resolve(&urls[i], error);
		if (found == NULL)
			return false;
		resolve_free(found);
	}
	return true;
}

/* Call it before config_initial_cluster(), which compares this member's URLs by their addresses. */
static void
ownnames_wait(void)
{
	ConfigUrl told[CONFIG_URLS_MAX], given[CONFIG_URLS_MAX];
	int told_count = config_urls(config.initial_advertise_peer_urls, told, CONFIG_URLS_MAX);
	int given_count = read_given(given);
	uint64_t begun_ns = clock_os.monotonic_ns(&clock_os);
	char error[RESOLVE_ERROR_BYTES];

	for (uint64_t now_ns = begun_ns; now_ns - begun_ns < WAIT_NS;
		 now_ns = clock_os.monotonic_ns(&clock_os))
	{
		if (others_resolve(given, given_count, told, told_count, error) &&
			others_resolve(told, told_count, given, given_count, error))
			return;
		if (now_ns == begun_ns)
			log_warn(
				"could not resolve a host name in this member's URLs yet: retrying for 30 seconds",
				LOG_TEXT("error", error));
		(void) poll(NULL, 0, PAUSE_MS);
	}
	log_error("could not resolve a host name in this member's URLs", LOG_TEXT("error", error));
}

/* ==== the process ==== */

/*
 * Informs the postmaster whether this process is asking other members.  While it is, the postmaster
 * closes the connections of other members.
 */
static void
tell_asking(Shm *shm, uint32_t asks)
{
	atomic_store_explicit(&shm->requests->asks_members, asks, memory_order_release);
	(void) kill(getppid(), SIGURG);
}

/* Founds a cluster of the members in --initial-cluster (BOOT-21). */
static Status
found_cluster(Shm *shm, const InitialCluster *cluster, char *message, size_t message_size)
{
	NodeBootstrap start;
	uint32_t version = 0;
	Status status;

	founders_make(cluster, &start);
	if (config_is_auto())
	{
		static InitialEntry entries[2];

		auto_seed_entries(auto_initial_list(), start.member_id, entries);
		start.entries = entries;
		start.entry_count = lengthof(entries);
	}
	else
	{
		tell_asking(shm, 1);
		founder_wait(cluster, &start);
	}
	log_info("starting a new cluster", LOG_ID("cluster-id", start.cluster_id),
			 LOG_ID("local-member-id", start.member_id),
			 LOG_TEXT("initial-cluster", config.initial_cluster),
			 LOG_TEXT("initial-advertise-peer-urls", config.initial_advertise_peer_urls),
			 LOG_TEXT("initial-cluster-token", config.initial_cluster_token));
	/* A new cluster has no older program to go back to, so it requires the newest level at once. */
	status = version_file_read(my_fs, &version);
	if (status == RUSD_OK && version < RUSD_LEVEL)
		status = version_file_write(my_fs, RUSD_LEVEL);
	if (status != RUSD_OK)
	{
		(void) snprintf(message, message_size, "could not write RUSD_VERSION");
		return status;
	}
	INJECT("founder-before-wal");
	status = node_start(shm, my_fs, &start, message, message_size);
	/* Only now, or the other founders would wait for a stalled probe while this one creates its WAL. */
	waiting_end();
	tell_asking(shm, 0);
	return status;
}

/*
 * A member that joins has an empty log.  The leader sends it all entries, including those that name
 * the members.
 */
static Status
join_cluster(Shm *shm, const InitialCluster *cluster, char *message, size_t message_size)
{
	NodeBootstrap start = {.entry_count = 0};
	char error[START_TEXT_BYTES];

	if (remote_cluster_join(cluster, &start, error) != RUSD_OK)
	{
		log_error("failed to bootstrap", LOG_TEXT("error", error));
		_exit(EXIT_STOP);
	}
	log_info("joining a cluster", LOG_ID("cluster-id", start.cluster_id),
			 LOG_ID("local-member-id", start.member_id),
			 LOG_TEXT("initial-cluster", config.initial_cluster),
			 LOG_TEXT("initial-advertise-peer-urls", config.initial_advertise_peer_urls));
	return node_start(shm, my_fs, &start, message, message_size);
}

static const InitialCluster *
read_initial_cluster(void)
{
	InitialCluster *cluster = LARGE_STATIC(InitialCluster);

	if (cluster->own != NULL)
		return cluster;
	/* The other members know the URLs of a member that joins, so nobody compares its own. */
	if (strcmp(config.initial_cluster_state, "existing") != 0)
		ownnames_wait();
	if (config_initial_cluster(cluster) != RUSD_OK)
		_exit(EXIT_STOP);
	return cluster;
}

/* A mistake in the seed's flags is reported before it has waited for the other members. */
static void
check_seed(void)
{
	(void) read_initial_cluster();
}

static Status
bootstrap(Shm *shm, const StartupOrders *orders, ArchiveHandler *handler, char *message,
		  size_t message_size)
{
	NodeBootstrap join;

	archive_helper_start(handler);
	confine(CONFINE_STARTUP);
	if (config.force_new_cluster && !orders->is_removed)
		log_warn("--force-new-cluster has no effect because the data directory has no data: if "
				 "that is unexpected, check --data-dir",
				 LOG_TEXT("data-dir", config.data_dir));
	if (*config.discovery_srv != '\0' && discover_initial_cluster() != RUSD_OK)
		_exit(EXIT_STOP);
	if (*config.discovery_endpoints != '\0')
	{
		/*
		 * Other founders may already ask this member, but it cannot answer yet.  So the postmaster
		 * closes their connections.
		 */
		tell_asking(shm, 1);
		if (register_as_founder() != RUSD_OK)
			_exit(EXIT_STOP);
		tell_asking(shm, 0);
	}
	if (config_is_auto() && !auto_wait(orders, check_seed, &join))
		return node_start(shm, my_fs, &join, message, message_size);
	if (archive_helper_has_restored())
		return node_start(shm, my_fs, NULL, message, message_size);
	return strcmp(config.initial_cluster_state, "existing") == 0
			   ? join_cluster(shm, read_initial_cluster(), message, message_size)
			   : found_cluster(shm, read_initial_cluster(), message, message_size);
}

/* Notes for the next start whether this one had --force-new-cluster, and ends what concerned a bootstrap. */
static void
settle_orders(void)
{
	int result = config.force_new_cluster ? my_fs->open(my_fs, FORCE_FLAG_FILE, O_WRONLY | O_CREAT)
										  : my_fs->unlink(my_fs, FORCE_FLAG_FILE);

	if (result >= 0 && config.force_new_cluster)
		my_fs->close(my_fs, result);
	if (result >= 0)
		result = my_fs->sync_dir(my_fs, ".");
	if (result >= 0 || result == -ENOENT)
		result = my_fs->unlink(my_fs, BOOTSTRAP_FILE);
	if (result >= 0 || result == -ENOENT)
		result = my_fs->unlink(my_fs, SIGN_FILE);
	/* A full disk must not prevent a recovery. */
	if (result < 0 && result != -ENOENT)
		log_warn("could not record which of --force-new-cluster and rusdctl bootstrap were used",
				 LOG_ERRNO(-result));
}

/* Finds the history ID that the store will have after the whole WAL is applied. */
static Status
read_history_id(Shm *shm, uint64_t *id)
{
	const NodeRecovered *found = shm->recovered;
	PageAccess access;
	RootHistory stored = {0};
	Snapshot snapshot;
	Status status = pager_open_checkpoint(shm, my_fs, tree_page_is_sane, &access);

	if (status == RUSD_OK && (status = snapshot_pin(&access, &snapshot)) == RUSD_OK)
	{
		status = store_read_history(&snapshot, &stored);
		snapshot_unpin(&snapshot);
	}
	pager_destroy(access.arg);
	*id = found->forked_id != 0 ? found->forked_id : stored.id != 0 ? stored.id : found->started_id;
	return status;
}

/*
 * This only warns: the flag is the override for a refusal of rusdctl force-new-cluster, and a member
 * that is alone would serve anyway.  Returns false if the archive is unread.
 */
static bool
compare_with_archive(Shm *shm, ArchivedEnd *archived_end)
{
	LogPosition last = {term_untagged(shm->recovered->last_term), shm->recovered->last_index},
				end = {0};
	uint64_t history_id;
	bool is_read = false;

	if (*config.archive_remote == '\0' && *config.archive_dir == '\0')
		return true;
	if (read_history_id(shm, &history_id) == RUSD_OK)
		is_read = archived_end(history_id, &end);
	else
		log_warn("could not check whether the archive has later writes than this member",
				 LOG_TEXT("error", "the store is unreadable"));
	if (logpos_lacks(last, end))
		log_warn("the archive has later writes than this member, and forcing continues without "
				 "them: to keep them, stop this member, and restore the archive "
				 "(doc/disaster-recovery.md)",
				 LOG_ID("history-id", history_id), LOG_UNSIGNED("last-index", last.index));
	return is_read;
}

static Status
force_new_cluster(Shm *shm, ArchivedEnd *archived_end, char *message, size_t message_size)
{
	const NodeRecovered *found = shm->recovered;
	bool is_stale = fs_probe(my_fs, FORCE_FLAG_FILE) != -ENOENT;
	uint32_t removed;
	Status status;

	/* Some single members always have the flag, which changes nothing after its first start. */
	if (!is_stale || (found->configuration.member_count == 1 && found->change_count > 0))
	{
		(void) compare_with_archive(shm, archived_end);
		log_info("if writes may be lost, " SKIP_NOTICE,
				 LOG_TEXT("revision-skip", config.revision_skip));
	}
	status =
		node_force_single(shm, my_fs, &clock_os, is_stale ? FORCE_BY_STALE_FLAG : FORCE_BY_FLAG,
						  &removed, message, message_size);
	if (status == RUSD_OK && removed > 0)
		log_warn("forced a new single-member cluster: remove --force-new-cluster before the next "
				 "startup",
				 LOG_ID("cluster-id", shm->recovered->cluster_id),
				 LOG_ID("local-member-id", shm->recovered->member_id),
				 LOG_UNSIGNED("members-removed", removed));
	else if (status == RUSD_OK)
		log_warn(
			"this is already the only member: remove --force-new-cluster before adding members");
	return status;
}

/*
 * A stopped member that is alone may be a copy that was put back.  It has no peers to ask, and would
 * issue revisions again before the reconciler sees the request.
 */
static bool
accepts_request_alone(Shm *shm, StartupOrders *orders, ArchivedEnd *archived_end)
{
	const NodeRecovered *found = shm->recovered;

	if (orders->is_restart || found->configuration.member_count != 1 || found->change_count != 0 ||
		found->configuration.members[0].id != found->member_id ||
		!order_is_fresh(my_fs, FORCE_FILE))
		return false;
	orders->is_uncompared = !compare_with_archive(shm, archived_end);
	return true;
}

/* If the node dies before the outcome is recorded, it is a single voter, and at most skips again. */
static Status
apply_force_request(Shm *shm, bool is_uncompared, char *message, size_t message_size)
{
	char outcome[FORCE_OUTCOME_BYTES], warning[START_TEXT_BYTES] = "";
	uint32_t removed;
	Status status;

	status =
		node_force_single(shm, my_fs, &clock_os, FORCE_BY_REQUEST, &removed, message, message_size);
	if (is_uncompared)
		start_explain(REASON_FORCE_UNCOMPARED, "", "", "", warning);
	(void) snprintf(
		outcome, sizeof(outcome),
		"%" PRIu32 " other members were removed; declared members rejoin if they are empty, "
		"or after `" SET_ASIDE_THERE "` (check the list with `%s`)%s%s%.240s",
		removed, advice_online(ADVICE_BUFFER, "member declare", NULL),
		*config.archive_dir != '\0' ? "; archiving stops until all members have a new --archive-dir"
									: "",
		is_uncompared ? "; WARNING: " : "", warning);
	force_settle(my_fs, status == RUSD_OK, status == RUSD_OK ? outcome : message);
	/* After RUSD_INVALID nothing has changed, so the member keeps running. */
	return status == RUSD_INVALID ? RUSD_OK : status;
}

/*
 * Compares the data with those of the other members (MAINT-72).  This is not done after a crash,
 * because clients then wait for the node.
 */
static Status
check_data(Shm *shm, char *message, size_t message_size)
{
	uint64_t other = 0;
	Status status;

	memory_limit_lend(shm);
	confine(CONFINE_STARTUP);
	tell_asking(shm, 1);
	status = compare_at_start(shm, my_fs, &other);
	tell_asking(shm, 0);
	if (status == RUSD_INVALID)
	{
		snprintf(message, message_size,
				 "%" PRIx64 " found data inconsistency with peers: member %" PRIx64
				 " has different data; run `" RUSDCTL_ONLINE " endpoint hashkv --cluster "
				 "--endpoints=OTHER_MEMBER` and replace the "
				 "member that differs from the majority; if that is this one, " REPLACE_FORMAT,
				 shm->recovered->member_id, other, REPLACE_ARGUMENTS(shm->recovered->member_id));
		log_error("failed to start", LOG_TEXT("error", message));
		_exit(EXIT_STOP);
	}
	if (status != RUSD_OK)
		snprintf(message, message_size, "could not read the data for the initial corruption check");
	return status;
}

/* The postmaster checks the file only once, before it has shared memory to count in. */
static void
repair_version_file(Shm *shm, bool is_restart)
{
	if (!(is_restart ? version_file_repair(my_fs) : datadir_repaired_version()))
		return;
	repairs_count_found(shm, REPAIR_VERSION);
	repairs_count_repaired(shm, REPAIR_VERSION);
}

static bool
is_rebuilding_wal(void)
{
	WalState state;

	return wal_state_read(my_fs, 0, 0, &state) == 0 &&
		   (state.body.flags & WAL_STATE_REBUILDING) != 0;
}

/* Returns RUSD_NOT_FOUND if the member must bootstrap or join, as `orders` then describe. */
static Status
recover_member(Shm *shm, StartupOrders *orders, char *message, size_t message_size)
{
	RepairPolicy policy = {.now = (int64_t) (clock_os.wall_ns(&clock_os) / (1000 * NS_PER_MS)),
						   .reset = config.repair_count_reset,
						   .is_disabled = !config.corrupt_mend,
						   .is_forced = config.force_new_cluster && !orders->is_restart,
						   .without_store = orders->without_store};
	Status status;

	repair_version_file(shm, orders->is_restart);
	status = node_recover(shm, my_fs, &policy, message, message_size);
	if (status == RUSD_NO_ROOM && is_rebuilding_wal())
		log_warn("waiting for disk space to replace the corrupt WAL", LOG_TEXT("detail", message));
	while (status == RUSD_NO_ROOM && is_rebuilding_wal())
	{
		(void) poll(NULL, 0, PAUSE_MS);
		status = node_recover(shm, my_fs, &policy, message, message_size);
	}
	if (status == RUSD_OK || policy.is_disabled || policy.is_forced || !config_is_auto() ||
		!node_has_lost_vote(shm, my_fs, orders) || auto_initial_list()->count == 1)
		return status;
	log_warn("the WAL and its state file are corrupt: waiting to rejoin under a new member ID",
			 LOG_TEXT("detail", shm->recovered->corruption));
	orders->is_removed = true;
	return RUSD_NOT_FOUND;
}

/* At startup, RUSD_INVALID also stands for refusals, which have nothing to do with an encoding. */
static const char *
failure_text(Status status)
{
	return status == RUSD_INVALID ? "invalid configuration or data directory" : status_text(status);
}

does_not_return void
startup_main(Shm *shm, const StartupOrders *given, ArchiveHandler *handler,
			 ArchivedEnd *archived_end)
{
	StartupOrders own = *given;
	const StartupOrders *orders = &own;
	const NodeRecovered *found = shm->recovered;
	char message[START_TEXT_BYTES] = "";
	bool is_after_crash = orders->is_restart;
	Status status;

	inject_attach(shm->inject);
	archive_helper_finish_install();
	status = olddata_resume(my_fs);
	if (status != RUSD_OK)
		snprintf(message, sizeof(message), "could not set the data of the removed member aside");
	else
		status = orders->is_removed ? RUSD_NOT_FOUND
									: recover_member(shm, &own, message, sizeof(message));
	if (status == RUSD_NOT_FOUND)
		status = bootstrap(shm, orders, handler, message, sizeof(message));
	else if (status == RUSD_OK && force_is_requested(my_fs) &&
			 (orders->must_force || accepts_request_alone(shm, &own, archived_end)))
		status = apply_force_request(shm, orders->is_uncompared, message, sizeof(message));
	/* After a crash of the running node its cluster may have new members. */
	else if (status == RUSD_OK && config.force_new_cluster && !is_after_crash)
		status = force_new_cluster(shm, archived_end, message, sizeof(message));
	else if (status == RUSD_OK && config_gate("InitialCorruptCheck") && !is_after_crash &&
			 !shm_data_is_corrupt(shm))
		status = check_data(shm, message, sizeof(message));
	if (status == RUSD_OK && (status = awaited_load(shm, my_fs)) != RUSD_OK)
		snprintf(message, sizeof(message),
				 "could not read or remove " AWAITED_FILE
				 ", which belongs to a takeover from etcd");
	/* Peer links may read the store before the applier has opened it. */
	if (status == RUSD_OK && (status = checkpoint_mark_stored(shm, my_fs)) != RUSD_OK)
		snprintf(message, sizeof(message), "could not read the map of used pages");
	if (status != RUSD_OK)
		log_stop("the node cannot start", LOG_TEXT("error", failure_text(status)),
				 LOG_TEXT("detail", message));
	if (!is_after_crash)
		settle_orders();
	/* Unrefreshed, it would pass for a backup.  Before recovery it may have been the last copy. */
	if (config.snap_db_interval == 0 && snapdb_remove(my_fs) != RUSD_OK)
		log_warn("could not remove member/snap/db, which is no longer refreshed: remove it");
	/* The applier begins before the checkpointer has looked at the disk. */
	atomic_store(
		&shm->requests->data_blocks,
		blocks_within_reach(shm, my_fs, (int64_t) atomic_load(&shm->positions->file_bytes)));
	log_info("recovered the WAL", LOG_ID("cluster-id", found->cluster_id),
			 LOG_ID("local-member-id", found->member_id),
			 LOG_UNSIGNED("checkpoint-index", found->applied_index),
			 LOG_UNSIGNED("commit-index", found->hard_state.commit_index),
			 LOG_UNSIGNED("last-index", found->last_index),
			 LOG_UNSIGNED("term", found->hard_state.term));
	_exit(0);
}
