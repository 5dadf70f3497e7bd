/*
 * takeover.c
 *	  Converts an etcd data directory in place: stage, fence, set etcd's files aside, move in.
 *
 * src/backend/backup/takeover/takeover.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "backup/restore/restore.h"
#include "base/format/entry.h"
#include "base/ipc/inject.h"
#include "base/ipc/process.h"
#include "base/port/crc32c.h"
#include "base/port/largestatic.h"
#include "base/port/smallfile.h"
#include "base/utils/advice.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "base/utils/reason.h"
#include "bootstrap/datadir/classify.h"
#include "bootstrap/datadir/datadir.h"
#include "bootstrap/startup/rlimits.h"
#include "bootstrap/startup/sizing.h"
#include "replication/consensus/consensus.h"
#include "replication/history/awaited.h"
#include "storage/pagecache/checkpoint.h"
#include "storage/wal/segment.h"
#include "takeover_int.h"

#define DECISION_FILE_BYTES (DECISION_TEXT_BYTES + ADDRESSES_TEXT_BYTES)
/* The conversion keeps a temporary copy of the store, and a member starts with a few segments. */
#define DATA_COPIES 2
#define FIRST_SEGMENTS 4
/* The high bits are reserved for term tags and later elections. */
#define TERM_MAX (UINT64_C(1) << (TERM_TAG_BITS - 1))

/* ---- the check at each start ---- */

TakeoverNeed
takeover_check(void)
{
	TakeoverPaths paths;
	DirFacts facts;

	if (!takeover_paths(&paths) || !takeover_lock(&paths))
		return TAKEOVER_REFUSED;
	if (datadir_classify(config.data_dir, config.wal_dir, &facts) == DIR_ETCD &&
		config.take_over_etcd)
		return bitnami_check_data_dir() && bitnami_check_settings() ? TAKEOVER_DUE
																	: TAKEOVER_REFUSED;
	/* The takeover may have been killed before its last step. */
	if (facts.kind == DIR_MEMBER && facts.member.has_version &&
		takeover_has(paths.member, TAKEOVER_STAGING) && takeover_is_fenced(&paths))
		(void) takeover_remove_staging(&paths);
	/* datadir_open() refuses the kinds that cannot start. */
	return facts.is_legacy || bitnami_check_data_dir() ? TAKEOVER_NONE : TAKEOVER_REFUSED;
}

/* ---- etcd's directory ---- */

static bool
read_etcd(const TakeoverPaths *paths, EtcdDirectory *etcd)
{
	/* In a cluster, only the winner's alarm counts. */
	if (!etcddir_read(etcd, paths->snap, paths->wal) ||
		((etcd->members.count == 1 || config.force_new_cluster) && !etcddir_check_source(etcd)))
	{
		if (etcd_members_was_removed(&etcd->members, etcd->member_id))
			agree_abstain(etcd, REASON_TAKEOVER_REMOVED);
		log_error("cannot take over the etcd data directory", LOG_TEXT("path", config.data_dir),
				  LOG_TEXT("error", etcd->message));
		return false;
	}
	if (etcd->pending_change != 0)
	{
		agree_abstain(etcd, REASON_TAKEOVER_PENDING);
		log_error("cannot take over the etcd data directory: a membership change is "
				  "pending; " ETCD_RUN_AGAIN,
				  LOG_TEXT("path", config.data_dir), LOG_UNSIGNED("index", etcd->pending_change));
		return false;
	}
	log_info("taking over the etcd data directory", LOG_TEXT("path", config.data_dir),
			 LOG_ID("cluster-id", etcd->cluster_id), LOG_ID("local-member-id", etcd->member_id),
			 LOG_UNSIGNED("members", etcd->members.count),
			 LOG_UNSIGNED("last-term", etcd->last_term),
			 LOG_UNSIGNED("last-index", etcd->last_index));
	return true;
}

/* Not in read_etcd(), because a takeover that is resumed has already given them up. */
static bool
check_v2_keys(EtcdDirectory *etcd)
{
	if (!etcddir_check_v2(etcd))
	{
		log_error("cannot take over the etcd data directory", LOG_TEXT("path", config.data_dir),
				  LOG_TEXT("error", etcd->message));
		return false;
	}
	if (etcd->v2_key[0] != '\0')
		log_warn("etcd has keys of the v2 API, which rusd does not serve: they remain only "
				 "in " DATADIR_ETCD_OLD);
	return true;
}

static bool
check_space(const char *path, uint64_t needed)
{
	struct statvfs disk;

	if (statvfs(path, &disk) != 0)
		return errno == ENOSYS || takeover_failed("could not determine the free disk space", path);
	if (disk.f_blocks == 0 || (uint64_t) disk.f_bavail * disk.f_frsize >= needed)
		return true;
	log_error("not enough disk space to take over the etcd data directory", LOG_TEXT("path", path),
			  LOG_UNSIGNED("needed-bytes", needed),
			  LOG_UNSIGNED("free-bytes", (uint64_t) disk.f_bavail * disk.f_frsize));
	return false;
}

/* Finds what would make this member fail after the others have committed themselves. */
static bool
check_resources(const TakeoverPaths *paths, const EtcdDirectory *etcd)
{
	const char *const directories[] = {paths->member, paths->snap, paths->wal};
	uint64_t wal_bytes = FIRST_SEGMENTS * sizing_segment_bytes();

	for (size_t i = 0; i < lengthof(directories); i++)
		if (faccessat(AT_FDCWD, directories[i], R_OK | W_OK | X_OK, AT_EACCESS) != 0)
			return takeover_failed("cannot write to the etcd data directory", directories[i]);
	/* The WAL is staged next to the data, and then copied if it has a disk of its own. */
	return check_space(paths->member, DATA_COPIES * etcd->data_bytes + wal_bytes) &&
		   check_space(paths->wal, wal_bytes);
}

/* ---- the new member ---- */

/*
 * The members keep their ids, but have no names until they publish them.  A named member with
 * an empty Raft log would be refused as one that has lost its data.
 */
static void
encode_members(const EtcdMembers *members, uint64_t base_index, InitialEntry *entries)
{
	for (uint32_t i = 0; i < members->count; i++)
	{
		const EtcdMember *member = &members->members[i];
		const char *urls[CONFIG_URLS_MAX];
		EntryMember entry = {.member_id = member->id,
							 .action = MEMBER_ADD,
							 .is_learner = member->is_learner ? MEMBER_LEARNER : 0,
							 .max_learners = CONFIG_MEMBERS_MAX,
							 .peer_url_count = member->url_count,
							 .judged_at = i == 0 ? 0 : base_index + i};

		for (uint32_t k = 0; k < member->url_count; k++)
			urls[k] = member->urls[k];
		entries[i] =
			(InitialEntry){.kind = ENTRY_MEMBER, .payload = member_entry_encode(&entry, "", urls)};
	}
}

static Status
build_winner(FileOps *fs, const TakeoverPaths *paths, const EtcdDirectory *etcd,
			 const EtcdMembers *located, Decision *decision, char *message, size_t message_size)
{
	InitialEntry entries[CONFIG_MEMBERS_MAX];
	char path[PATH_MAX];
	BoltFile file;
	RestorePlan plan = {
		.file = &file,
		.founding = {.cluster_id = etcd->cluster_id,
					 .member_id = etcd->member_id,
					 .term = decision->term,
					 .entries = entries,
					 .entry_count = etcd->members.count},
		.segment_bytes = sizing_segment_bytes(),
		.skips = etcddir_is_restored(etcd),
		.log_path = paths->wal,
		.log_applied = etcd->applied,
		.log_end = etcd->last_index,
		.log_committed = etcd->last_index,
		.base_index = decision->index,
		.origin_salt = crc32c(etcd_members_digest(located), decision->text, strlen(decision->text)),
		.origin = &decision->origin,
		.scratch = paths->staging};
	Status status;

	(void) snprintf(path, sizeof(path), "%s/" ETCD_DATABASE, paths->snap);
	if (decision->term >= TERM_MAX)
		return status_because(RUSD_INVALID, message, message_size,
							  "the Raft term is too high: use `%s`",
							  advice_import(ADVICE_BUFFER, config.data_dir));
	if ((status = bolt_open(&file, path)) != RUSD_OK)
		return status_because(status, message, message_size, "%s", file.message);
	encode_members(located, decision->index, entries);
	status = restore_member(fs, &plan, message, message_size);
	for (uint32_t i = 0; i < etcd->members.count; i++)
		free((void *) (uintptr_t) entries[i].payload.data);
	bolt_close(&file);
	return status;
}

/* [takeover-6] It has only its ids and the origin of the data, which it gets as a Raft snapshot. */
static Status
build_empty(FileOps *fs, const EtcdDirectory *etcd, uint64_t origin, char *message,
			size_t message_size)
{
	const NodeBootstrap ids = {.cluster_id = etcd->cluster_id, .member_id = etcd->member_id};
	const ShmLayout layout = {.slot_count = PROC_ESSENTIAL_COUNT + 1,
							  .frame_count = 1024,
							  .wal_buffer_bytes = sizing_segment_bytes(),
							  .wal_segment_bytes = sizing_segment_bytes()};
	Shm *shm;
	Status status = shm_create(&layout, false, &shm);

	if (status != RUSD_OK)
	{
		rlimits_explain(&layout);
		return status;
	}
	status = node_start(shm, fs, &ids, message, message_size);
	shm_destroy(shm);
	if (status == RUSD_OK && origin != 0)
		status = awaited_save(fs, origin);
	return status == RUSD_OK ? version_file_write(fs, RUSD_LEVEL) : status;
}

/* The URLs follow after a NUL, so that a restart with other flags confirms those that were staged. */
static Status
save_decision(FileOps *fs, const Decision *decision, const EtcdMembers *located)
{
	char *text = *LARGE_STATIC(char[DECISION_FILE_BYTES]);
	char *urls;

	decision_encode(decision, text);
	urls = text + strlen(text) + 1;
	addresses_encode(located, urls);
	return fs_status(fs_write_small(fs, DATADIR_DECISION, O_CREAT | O_TRUNC, text,
									(size_t) (urls - text) + strlen(urls)));
}

/* Leaves a complete and durable member in the staging directory. */
static bool
build_member(const TakeoverPaths *paths, const EtcdDirectory *etcd, const EtcdMembers *located,
			 Decision *decision)
{
	bool is_winner = decision->winner == etcd->member_id;
	char message[START_TEXT_BYTES] = "";
	FileOps *fs;
	Status status;

	if (!takeover_remove_staging(paths) || !directory_make(paths->staging))
		return false;
	fs = fs_os_open(paths->staging);
	if (fs == NULL)
		return takeover_failed("could not open a directory", paths->staging);
	INJECT("takeover-build");
	status = is_winner ? build_winner(fs, paths, etcd, located, decision, message, sizeof(message))
					   : build_empty(fs, etcd, decision->origin, message, sizeof(message));
	if (status == RUSD_OK && is_winner && etcd->members.count > 1)
		status = save_decision(fs, decision, located);
	if (status == RUSD_OK)
		status = fs_status(fs->sync_dir(fs, "."));
	fs_os_close(fs);
	if (status != RUSD_OK)
		log_error("could not convert etcd's data", LOG_TEXT("path", config.data_dir),
				  LOG_TEXT("error", message[0] != '\0' ? message : status_text(status)));
	return status == RUSD_OK;
}

/* A conversion can take minutes, in which etcd may run again.  So the winner decides once more. */
static bool
stage_member(const TakeoverPaths *paths, const EtcdDirectory *etcd)
{
	Decision *built = LARGE_STATIC(Decision);
	Decision *decision = LARGE_STATIC(Decision);
	EtcdMembers *located = LARGE_STATIC(EtcdMembers);
	uint32_t built_urls;

	if (!agree_decide(paths, etcd, decision, located))
		return false;
	do
	{
		*built = *decision;
		built_urls = etcd_members_digest(located);
		if (!build_member(paths, etcd, located, built))
			return false;
		INJECT("takeover-built");
		if (built->winner == etcd->member_id && !agree_decide(paths, etcd, decision, located))
			return false;
	} while (decision->winner != built->winner || strcmp(decision->text, built->text) != 0 ||
			 etcd_members_digest(located) != built_urls);
	return true;
}

/* ---- the steps ---- */

/* [takeover-1] Everything up to the fence. */
static bool
takeover_begin(const TakeoverPaths *paths, EtcdDirectory *etcd)
{
	if (takeover_is_fenced(paths) || takeover_has(paths->snap, DATADIR_ETCD_OLD) ||
		takeover_has(paths->wal, DATADIR_ETCD_OLD))
	{
		log_error("cannot continue an earlier takeover of this directory: check --wal-dir, or run "
				  "rusdctl undo-takeover",
				  LOG_OFFLINE("undo-takeover"), LOG_TEXT("path", config.data_dir));
		return false;
	}
	if (!read_etcd(paths, etcd) || !check_v2_keys(etcd) || !takeover_remove_staging(paths) ||
		!check_resources(paths, etcd) || !waldir_is_free(paths->wal))
		return false;
	if (stage_member(paths, etcd))
		return takeover_fence(paths);
	(void) takeover_remove_staging(paths);
	return false;
}

/* [takeover-3] The decision file exists until all other members are known to be fenced for it. */
static bool
await_others(const TakeoverPaths *paths, EtcdDirectory *etcd)
{
	char *decision = *LARGE_STATIC(char[DECISION_FILE_BYTES]);
	char path[PATH_MAX];
	ssize_t length;
	int file;

	(void) snprintf(path, sizeof(path), "%s/" DATADIR_DECISION, paths->staging);
	file = open(path, O_RDONLY | O_CLOEXEC);
	if (file < 0)
		return errno == ENOENT || takeover_failed("could not open a file", path);
	length = read(file, decision, DECISION_FILE_BYTES - 2);
	if (length < 0)
		(void) takeover_failed("could not read a file", path);
	close(file);
	if (length < 0 || (etcd->member_id == 0 && !read_etcd(paths, etcd)))
		return false;
	addresses_decode(decision + strlen(decision) + 1, &etcd->members);
	agree_confirm(etcd, decision);
	INJECT("takeover-confirmed");
	file = open(paths->staging, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (file < 0 || unlink(path) != 0 || fs_sync_directory(file) != 0)
		return takeover_failed("could not remove a file or directory", path);
	close(file);
	return true;
}

bool
takeover_run(void)
{
	EtcdDirectory *etcd = LARGE_STATIC(EtcdDirectory);
	TakeoverPaths paths;

	takeover_load_injections();
	if (!takeover_paths(&paths) || !takeover_lock_etcd(&paths))
		return false;
	if (takeover_is_fenced(&paths) && takeover_is_staged(&paths))
		log_info("resuming the takeover", LOG_TEXT("path", config.data_dir));
	else if (!takeover_begin(&paths, etcd))
		return false;
	INJECT("takeover-fenced");
	if (!await_others(&paths, etcd) || !takeover_set_aside(&paths) ||
		!staging_move_in(paths.member, TAKEOVER_STAGING))
		return false;
	INJECT("takeover-installed");
	(void) takeover_remove_staging(&paths);
	log_info("took over the etcd data directory: etcd's files are kept in " DATADIR_ETCD_OLD
			 " for rusdctl undo-takeover",
			 LOG_TEXT("path", paths.snap), LOG_TEXT("wal-dir", paths.wal));
	return true;
}
