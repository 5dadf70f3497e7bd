/*
 * commands.c
 *	  Offline commands on a database file or a stopped member: restore, changes, hashkv and export.
 *
 * src/backend/backup/restore/commands.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <grp.h>
#include <libgen.h>
#include <sys/stat.h>
#include <unistd.h>

#include "backup/restore/commands.h"
#include "backup/restore/restore.h"
#include "backup/restore/spill.h"
#include "base/ipc/positions.h"
#include "base/ipc/process.h"
#include "base/ipc/slot.h"
#include "base/port/clock.h"
#include "base/port/filelock.h"
#include "base/port/largestatic.h"
#include "base/port/scratch.h"
#include "base/utils/advice.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "base/utils/reason.h"
#include "bootstrap/datadir/classify.h"
#include "bootstrap/datadir/datadir.h"
#include "bootstrap/datadir/snapdb.h"
#include "bootstrap/startup/discovery.h"
#include "bootstrap/startup/memorylimit.h"
#include "bootstrap/startup/sizing.h"
#include "etcdformat/bolt/digest.h"
#include "etcdformat/bolt/schema.h"
#include "etcdformat/etcddir/etcddir.h"
#include "replication/raft/raft.h"
#include "restore_int.h"
#include "storage/applier/applier.h"
#include "storage/btree/btree.h"
#include "storage/pagecache/checkpoint.h"
#include "storage/pagecache/page.h"
#include "storage/store/skip.h"
#include "storage/store/store.h"
#include "storage/wal/segment.h"

/* ==== restore and changes ==== */

#define COPY_BYTES (UINT64_C(1) << 20)

/*
 * The restore makes all files in a folder inside the folder "member", because that may be a mount
 * point.  Then it moves the finished files up.  RUSD_VERSION comes last, because no node starts
 * without it.  If a restore is killed, or fails while it moves the files, its folder stays.  No node
 * starts on such a directory either, and the next restore replaces what is there.
 */

static bool
restore_is_free(void)
{
	DirFacts facts;
	DirKind kind = datadir_classify(config.data_dir, "", &facts);

	if (kind == DIR_MEMBER)
		kind = datadir_read_member(&facts);
	if (kind == DIR_UNREADABLE)
		log_error("could not read the data directory, which may hold a member",
				  LOG_TEXT("path", config.data_dir), LOG_ERRNO(errno));
	else if (kind == DIR_UNELECTED)
		log_error(
			"the data directory is not empty: its member has never seen a leader; run rusdctl "
			"set-aside, then restore again",
			LOG_OFFLINE("set-aside"), LOG_TEXT("path", config.data_dir));
	else if (!facts.is_replaceable)
		log_error("the data directory is not empty: restore elsewhere, or run rusdctl set-aside, "
				  "which keeps its data",
				  LOG_OFFLINE("set-aside"), LOG_TEXT("path", config.data_dir),
				  LOG_TEXT("file", MEMBER_FOLDER));
	return facts.is_replaceable;
}

/*
 * A server that waits for its cluster has no data, but a lock and a RUSD_VERSION.  The lock stays
 * taken until this process exits.
 */
static bool
restore_lock_out_server(const char *member)
{
	char path[PATH_MAX + sizeof("/" DATADIR_LOCK_FILE)];
	FileLock result;

	(void) snprintf(path, sizeof(path), "%s/" DATADIR_LOCK_FILE, member);
	result = file_lock(path, true, 0, &(int){0});
	if (result == FILE_LOCK_BUSY)
		log_error("the data directory is in use: stop its member first", LOG_TEXT("path", member));
	if (result == FILE_LOCK_UNKNOWN)
		log_error("could not determine whether the data directory is in use",
				  LOG_TEXT("path", path), LOG_ERRNO(errno));
	return result == FILE_LOCK_FREE;
}

/*
 * Removes the files of a start that never got data, so that no server accepts a partial restore, and
 * the lineage of an interrupted restore, which may have had another source.
 */
static bool
remove_start_files(int restoring)
{
	int member = openat(restoring, "..", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	bool good = member >= 0 && (unlinkat(member, VERSION_FILE_NAME, 0) == 0 || errno == ENOENT) &&
				(unlinkat(member, DATADIR_LOCK_FILE, 0) == 0 || errno == ENOENT) &&
				(unlinkat(member, ARCHIVE_FOLDER "/" LINEAGE_NAME, 0) == 0 || errno == ENOENT) &&
				(unlinkat(member, ARCHIVE_FOLDER, AT_REMOVEDIR) == 0 || errno == ENOENT) &&
				fs_sync_directory(member) == 0;

	if (member >= 0)
		close(member);
	return good;
}

static int
restore_open_folder(const char *path)
{
	int directory;

	if (!directory_make(path))
		return -1;
	directory = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (directory >= 0 && file_lock_open(directory, true, 0) == FILE_LOCK_FREE)
	{
		/* Another restore may have finished since the first check. */
		if (!restore_is_free())
		{
			(void) rmdir(path);
			close(directory);
			return -1;
		}
		if (directory_clear(path) && remove_start_files(directory))
			return directory;
	}
	if (errno == EWOULDBLOCK)
		log_error("another restore into this directory is in progress", LOG_TEXT("path", path));
	else
		log_error("could not prepare a directory", LOG_TEXT("path", path), LOG_ERRNO(errno));
	if (directory >= 0)
		close(directory);
	return -1;
}

/*
 * Equal IDs would mix up the archives of two clusters.  The cluster in the archive is either the lost
 * one, or was restored on other machines by the same command, and has archived or tried to since.
 */
static bool
restore_repeats_cluster(const RestorePlan *plan)
{
	const Archive *archive = plan->archive;
	const char *refused_id = archive != NULL ? strchr(archive->listed.refusal, '-') : NULL;

	if (archive == NULL || (archive->cluster_id != plan->founding.cluster_id &&
							(refused_id == NULL || *archive->doubt == '\0' ||
							 strtoull(refused_id + 1, NULL, 16) != plan->founding.cluster_id)))
		return false;
	log_error(
		"the new cluster would have the same ID as one that has used this archive: if that "
		"one runs, join it with remove-command and add-command, and start this member empty "
		"with the flags that the latter prints; if it is lost, use a different "
		"--initial-cluster-token on all members",
		LOG_TEXT("remove-command", advice_remove_self(ADVICE_BUFFER, plan->founding.member_id)),
		LOG_TEXT("add-command", advice_add_self(ADVICE_BUFFER)),
		LOG_ID("cluster-id", plan->founding.cluster_id));
	return true;
}

static bool
restore_fill_directory(const char *folder, RestorePlan *plan, ControlRecord *control)
{
	InitialCluster *cluster = LARGE_STATIC(InitialCluster);
	char message[ARCHIVE_MESSAGE_BYTES] = "";
	FileOps *fs;
	Status status;

	if (config_initial_cluster(cluster) != RUSD_OK)
		return false;
	founders_make(cluster, &plan->founding);
	if (restore_repeats_cluster(plan))
		return false;
	fs = fs_os_open(folder);
	if (fs == NULL)
	{
		log_error("could not open a directory", LOG_TEXT("path", folder), LOG_ERRNO(errno));
		return false;
	}
	plan->scratch = folder;
	status = restore_member(fs, plan, message, sizeof(message));
	plan->scratch = NULL;
	if (status == RUSD_OK && (status = control_read(fs, control)) != RUSD_OK)
		(void) snprintf(message, sizeof(message), "could not read the control record back");
	fs_os_close(fs);
	if (status != RUSD_OK)
		log_error("could not restore the data", LOG_TEXT("error", message));
	return status == RUSD_OK;
}

/*
 * Removes the folder of the restore, and returns true if it is gone.
 *
 * A restore that has failed can be run again.  So the member does not stay complete when only its
 * log could not be moved to --wal-dir.  If files have been moved up, the folder stays beside them,
 * empty.  It tells the next start that they are no member, and the next restore that it may replace
 * them.
 */
static bool
restore_end_process(const char *folder, int restored, bool good)
{
	DirFacts facts;

	if (!good)
		(void) unlinkat(restored, "../" VERSION_FILE_NAME, 0);
	return directory_clear(folder) &&
		   (good || (datadir_classify(config.data_dir, "", &facts) != DIR_UNREADABLE &&
					 !facts.member.has_content)) &&
		   rmdir(folder) == 0;
}

static Status
copy_backup(FileOps *fs, int file, const BoltFile *source)
{
	BoltPager *pager = source->pager;
	Status status = RUSD_OK;

	for (uint64_t offset = 0; offset < source->mapping_bytes && status == RUSD_OK;
		 offset += COPY_BYTES)
	{
		uint64_t bytes = Min(source->mapping_bytes - offset, COPY_BYTES);

		if (pager != NULL)
		{
			pager->release(pager, offset);
			status = pager->load(pager, offset, bytes);
		}
		if (status == RUSD_OK)
			status = fs_status(fs->pwrite(fs, file, source->bytes.data + offset, bytes, offset));
	}
	return status;
}

/* A start hook may look for the file before the member has run.  The first start refreshes it. */
static bool
restore_snap_db(const char *member, const BoltFile *source)
{
	FileOps *fs = fs_os_open(member);
	int file = fs == NULL ? -errno : fs->open(fs, SNAPDB_NEXT, O_RDWR | O_CREAT | O_TRUNC);
	Status status = file < 0 ? fs_status(file) : copy_backup(fs, file, source);

	if (status == RUSD_OK)
		status = snapdb_install(fs, file, 0);
	if (file >= 0)
	{
		fs->close(fs, file);
		(void) fs->unlink(fs, SNAPDB_NEXT);
	}
	fs_os_close(fs);
	if (status != RUSD_OK)
		log_error("could not write member/snap/db", LOG_TEXT("error", status_text(status)));
	return status == RUSD_OK;
}

static void
report_restored(const char *path, const ControlRecord *control, bool skips)
{
	uint64_t bytes = control->root.pages_used * PAGE_BYTES;

	log_info("an older rusd will refuse this directory: use rusd and rusdctl of the same version",
			 LOG_TEXT("rusdctl-version", RUSD_VERSION_STRING),
			 LOG_UNSIGNED("format-version", RUSD_LEVEL));
	log_info("restored the data", LOG_TEXT("path", path), LOG_TEXT("data-dir", config.data_dir),
			 LOG_ID("cluster-id", control->cluster_id), LOG_ID("member-id", control->member_id),
			 LOG_INTEGER("revision", control->root.revision), LOG_UNSIGNED("size-bytes", bytes));
	if (skips && (control->root.alarms & ROOT_FOLLOWS) == 0)
		log_info("at the first start, " SKIP_NOTICE);
	if ((control->root.alarms & (ROOT_ALARM_NOSPACE | ROOT_ALARM_CORRUPT)) != 0)
		log_warn("the restored data has an active alarm: see rusdctl alarm list",
				 LOG_TEXT("list-command", RUSDCTL_ONLINE " alarm list --endpoints=ENDPOINT"));
	if (bytes > config_quota())
		log_warn("the restored data exceeds the default quota: start all members with a "
				 "--quota-backend-bytes above its size, or they will refuse writes",
				 LOG_UNSIGNED("size-bytes", bytes), LOG_UNSIGNED("quota-bytes", config_quota()));
}

static bool
restore(const char *path, RestorePlan *plan)
{
	char member[PATH_MAX - sizeof("/" DATADIR_RESTORING)];
	char folder[PATH_MAX];
	bool was_there = access(config.data_dir, F_OK) == 0;
	bool had_member;
	ControlRecord control;
	int directory;
	bool good;

	(void) snprintf(member, sizeof(member), "%s/" MEMBER_FOLDER, config.data_dir);
	(void) snprintf(folder, sizeof(folder), "%s/" DATADIR_RESTORING, member);
	had_member = access(member, F_OK) == 0;
	if (!restore_is_free() || !restore_lock_out_server(member) ||
		(*config.wal_dir != '\0' && !waldir_is_free(config.wal_dir)))
		return false;
	directory = restore_open_folder(folder);
	if (directory < 0)
		return false;
	log_info("restoring data", LOG_TEXT("path", path), LOG_TEXT("data-dir", config.data_dir),
			 LOG_TEXT("wal-dir", config.wal_dir));
	good = restore_fill_directory(folder, plan, &control);
	/*
	 * When staging_move_in() has returned, the member is complete.  If the process is killed while
	 * it moves the log, the next start completes the move.
	 */
	good = good && staging_move_in(member, DATADIR_RESTORING) &&
		   (config.snap_db_interval == 0 || restore_snap_db(member, plan->file)) &&
		   waldir_place(member, config.wal_dir);
	if (good)
		report_restored(path, &control, plan->skips);
	/* What was not there before goes again if it is empty. */
	if (restore_end_process(folder, directory, good) && !good && !had_member &&
		rmdir(member) == 0 && !was_there)
		(void) rmdir(config.data_dir);
	close(directory);
	return good;
}

static const char *
null_if_empty(const char *path)
{
	return path != NULL && *path != '\0' ? path : NULL;
}

/* Locks and checks the directory of the database at `path`, as a takeover does. */
static bool
read_etcd_directory(const char *path, RestorePlan *plan, EtcdDirectory *etcd)
{
	char copy[PATH_MAX];
	const char *snap;

	(void) snprintf(copy, sizeof(copy), "%s", path);
	snap = dirname(copy);
	if (!etcddir_lock(etcd, snap, plan->log_path, false) ||
		!etcddir_read(etcd, snap, plan->log_path) || !etcddir_check_v2(etcd))
		return false;
	plan->log_applied = etcd->applied;
	plan->log_end = etcd->last_index;
	plan->log_committed = etcd->committed;
	plan->skips &= etcddir_is_restored(etcd);
	if (etcd->v2_key[0] != '\0')
		log_warn("etcd has keys of the v2 API, which rusd does not serve: they are left out");
	return true;
}

static bool
open_database(const char *path, RestorePlan *plan)
{
	EtcdDirectory *etcd = LARGE_STATIC(EtcdDirectory);
	const char *error = etcd->message;

	if (plan->log_path == NULL ||
		(read_etcd_directory(path, plan, etcd) && etcddir_check_source(etcd)))
	{
		if (bolt_open(plan->file, path) != RUSD_OK)
			error = plan->file->message;
		else if (etcddir_check_snapshot(etcd, plan->file))
			return true;
	}
	log_error("could not read the data", LOG_TEXT("path", path), LOG_TEXT("error", error));
	return false;
}

static bool
open_source(const RestoreSource *source, RestorePlan *plan)
{
	Archive *archive = source->archive;

	Check(source->etcd_wal == NULL || archive == NULL);
	plan->log_path = null_if_empty(source->etcd_wal);
	plan->segment_bytes = sizing_segment_bytes();
	if (archive == NULL)
		return open_database(source->path, plan);
	if (source->path != NULL && !open_database(source->path, plan))
		return false;
	archive->file = source->path != NULL ? plan->file : NULL;
	if (archive_open(archive) != RUSD_OK)
	{
		log_error("the archive cannot be used", LOG_TEXT("error", archive->message));
		return false;
	}
	plan->archive = archive;
	plan->file = archive->file;
	plan->check = source->check;
	return true;
}

bool
restore_directory(const RestoreSource *source, uint64_t bump, bool skips)
{
	BoltFile file;
	RestorePlan plan = {.file = &file, .bump = bump, .skips = skips};
	char path[PATH_MAX + PART_NAME_BYTES];

	if (!open_source(source, &plan))
		return false;
	if (source->path != NULL)
		return restore(source->name != NULL ? source->name : source->path, &plan);
	(void) snprintf(path, sizeof(path), "%s/%s", plan.archive->location, plan.archive->backup.name);
	return restore(path, &plan);
}

bool
restore_list_changes(const RestoreSource *source, ChangeListing *listing)
{
	char message[ARCHIVE_MESSAGE_BYTES];
	BoltFile file;
	RestorePlan plan = {.file = &file, .scratch = scratch_directory()};
	Status status;

	if (!open_source(source, &plan))
		return false;
	while ((status = restore_changes(&plan, listing, message, sizeof(message))) == RUSD_IO &&
		   !listing->needs_all && source->path == NULL && archive_skip_unreadable(plan.archive))
	{
		if (listing->discard != NULL && listing->discard(listing))
			listing->last_revision = 0;
	}
	bolt_close(plan.file);
	if (status != RUSD_OK)
		log_error("could not list key changes", LOG_TEXT("error", message));
	return status == RUSD_OK;
}

bool
restore_extract_source(const RestoreSource *source, KeyExtract *extract)
{
	char message[ARCHIVE_MESSAGE_BYTES];
	BoltFile file;
	RestorePlan plan = {.file = &file, .scratch = scratch_directory()};
	Status status;

	if (!open_source(source, &plan))
		return false;
	status = restore_extract(&plan, extract, message, sizeof(message));
	bolt_close(plan.file);
	if (status != RUSD_OK)
		log_error("could not read the keys", LOG_TEXT("error", message));
	return status == RUSD_OK;
}

/* ==== hashkv and export ==== */

/*
 * To read a stopped rusd member, this process recovers it and acts as its applier and pager.  It
 * writes no checkpoint, so the directory is left as after any start: recovered, with the same data.
 */

/* ---- an etcd database file ---- */

static Status
hash_file(const RestoreSource *source, int64_t revision, RestoredHash *hash, char *message,
		  size_t message_size)
{
	const char *path = source->path;
	BoltFile file;
	RestorePlan plan = {.file = &file,
						.scratch = scratch_directory(),
						.segment_bytes = sizing_segment_bytes(),
						.log_path = null_if_empty(source->etcd_wal)};
	Restore reader = {.plan = &plan, .message = message, .message_size = message_size};
	EtcdDirectory *etcd = LARGE_STATIC(EtcdDirectory);
	Snapshot snapshot;
	Status status;

	if (plan.log_path != NULL && !read_etcd_directory(path, &plan, etcd))
		return status_because(RUSD_INVALID, message, message_size, "%s", etcd->message);
	status = bolt_open(&file, path);
	if (status != RUSD_OK)
		return status_because(status, message, message_size, "%s: %s", path, file.message);
	status = restore_for_reading(&reader, &snapshot);
	if (status == RUSD_OK)
		status = restore_hash_snapshot(&snapshot, revision, hash);
	status = restore_finish(&reader, status);
	bolt_close(&file);
	return status;
}

/* ---- a rusd member ---- */

/* Recovery writes files.  If root owned them, the member could not start again. */
static bool
become_owner(const char *data_dir)
{
	char member[PATH_MAX];
	struct stat st;

	/* The data directory itself may be a volume that belongs to root. */
	(void) snprintf(member, sizeof(member), "%s/" MEMBER_FOLDER, data_dir);
	if (geteuid() != 0 || (stat(member, &st) != 0 && stat(data_dir, &st) != 0) || st.st_uid == 0)
		return true;
	return setgroups(1, &st.st_gid) == 0 && setgid(st.st_gid) == 0 && setuid(st.st_uid) == 0;
}

/* What to do with the state of a stopped member. */
typedef struct MemberJob
{
	FILE *export;     /* receives a backup; NULL: compute a hash instead */
	int64_t revision; /* to hash */
	RestoredHash *hash;
} MemberJob;

static Status
run_member_job(PageAccess *access, const MemberJob *job)
{
	Snapshot snapshot;
	Status status = snapshot_pin(access, &snapshot);

	if (status != RUSD_OK)
		return status;
	status = job->export != NULL ? restore_export(&snapshot, job->export)
								 : restore_hash_snapshot(&snapshot, job->revision, job->hash);
	snapshot_unpin(&snapshot);
	return status;
}

/*
 * A member learns of a commit after the client does.  Like --force-new-cluster, an export therefore
 * takes the whole Raft log, so that it loses no acknowledged write that this member has stored.
 */
static Status
check_exported_member(const Shm *shm, char *message, size_t message_size)
{
	const NodeRecovered *found = shm->recovered;

	if (!node_may_stand_alone(shm, my_fs, message, message_size))
		return RUSD_INVALID;
	if (found->last_index == 0)
		return status_because(
			RUSD_NOT_FOUND, message, message_size,
			"this member has never received data from its cluster: use another member");
	if (!wal_is_only_voter(found))
		log_warn("other members may have newer data: use the one with the highest last-term, "
				 "then last-index; entries after commit-index are included",
				 LOG_TEXT("data-dir", config.data_dir),
				 LOG_UNSIGNED("last-term", term_untagged(found->last_term)),
				 LOG_UNSIGNED("last-index", found->last_index),
				 LOG_UNSIGNED("commit-index", found->hard_state.commit_index));
	return RUSD_OK;
}

/* Returns false if an entry waits for free pages, which only a checkpoint could provide. */
static bool
has_applied_all(const ShmPositions *positions)
{
	return atomic_load(&positions->applied_position) >= positions_committed(positions);
}

/* Applies the log entries that came after the checkpoint, then runs the job. */
static Status
replay_member(Shm *shm, Pager *pager, const MemberJob *job, char *message, size_t message_size)
{
	PageAccess access = {.shm = shm,
						 .area = shm->areas[PROC_APPLIER],
						 .slot = PROC_APPLIER,
						 .wait = pager_wait_inline,
						 .arg = pager};
	Applier *applier;
	Status status = applier_create(shm, my_fs, &clock_os, access, -1, &applier);

	if (status != RUSD_OK)
		return status;
	while ((status = applier_step(applier)) == RUSD_OK)
		;
	if (status == RUSD_AGAIN && !has_applied_all(shm->positions))
		status =
			status_because(RUSD_NO_MEMORY, message, message_size,
						   "not enough memory to replay the WAL: start the member, stop it with "
						   "SIGTERM, and run this command again");
	else if (status == RUSD_AGAIN)
		status = run_member_job(&access, job);
	applier_destroy(applier);
	return status;
}

static Status
read_member(const MemberJob *job, char *message, size_t message_size)
{
	ShmLayout layout = {.frame_count = 0};
	Pager *pager = NULL;
	Shm *shm;
	Status status;

	(void) snprintf(message, message_size, "the directory cannot be used");
	if (!become_owner(config.data_dir) || !datadir_open(config.data_dir) ||
		!waldir_place(my_folder, ""))
		return RUSD_INVALID;
	my_fs = fs_os_open(my_folder);
	if (my_fs == NULL || !sizing_layout(&layout))
		return RUSD_INVALID;
	/* Without a checkpointer no frame is ever freed, so allow memory for all of them. */
	layout.buffer_count = layout.frame_count;
	status = shm_create(&layout, false, &shm);
	if (status != RUSD_OK)
		return status;
	shm->fs = my_fs;
	memory_limit_lend(shm);
	spill_begin((Bytes){0});
	/* Without a temporary file, the changes since the last checkpoint must fit into memory. */
	(void) spill_frames(shm, scratch_directory());
	message[0] = '\0';
	status = node_start(shm, my_fs, NULL, message, message_size);
	if (status == RUSD_OK && job->export != NULL)
		status = check_exported_member(shm, message, message_size);
	/* In a running node raft marks the last batch as committed, but raft does not run here. */
	if (status == RUSD_OK && (job->export != NULL || wal_is_only_voter(shm->recovered)))
		atomic_store(&shm->positions->committed_by_flush, shm->recovered->log_end);
	for (uint32_t slot = 0; slot < PROC_ESSENTIAL_COUNT; slot++)
		slot_occupy(shm, slot);
	if (status == RUSD_OK)
		status = pager_create(shm, my_fs, tree_page_is_sane, &pager);
	if (status == RUSD_OK)
		status = replay_member(shm, pager, job, message, message_size);
	spill_end();
	pager_destroy(pager);
	shm_destroy(shm);
	return status;
}

/* ---- the commands ---- */

bool
restore_hash_source(const RestoreSource *source, int64_t revision, RestoredHash *hash)
{
	char message[ARCHIVE_MESSAGE_BYTES] = "";
	Status status = source->path != NULL
						? hash_file(source, revision, hash, message, sizeof(message))
						: read_member(&(MemberJob){.revision = revision, .hash = hash}, message,
									  sizeof(message));

	Check(source->archive == NULL);
	datadir_close();
	if (status != RUSD_OK)
		log_error("could not hash the data",
				  LOG_TEXT("error", message[0] != '\0' ? message : status_text(status)));
	return status == RUSD_OK;
}

bool
restore_export_member(FILE *output)
{
	char message[ARCHIVE_MESSAGE_BYTES] = "";
	Status status;

	Check(output != NULL);
	status = read_member(&(MemberJob){.export = output}, message, sizeof(message));
	datadir_close();
	if (status != RUSD_OK)
		log_error("could not export the data", LOG_TEXT("data-dir", config.data_dir),
				  LOG_TEXT("error", message[0] != '\0' ? message : status_text(status)));
	if (status != RUSD_OK && my_fs != NULL && snapdb_examine_path(my_folder) == SNAPDB_OWN)
		log_warn("member/snap/db has a snapshot, which may lack the latest writes: to use it, copy "
				 "it out of the data directory and name the copy");
	return status == RUSD_OK;
}
