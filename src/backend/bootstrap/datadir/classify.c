/*
 * classify.c
 *	  Finds out what a data directory holds.
 *
 * src/backend/bootstrap/datadir/classify.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/activity/figures.h"
#include "base/ipc/timelinefile.h"
#include "bootstrap/datadir/classify.h"
#include "bootstrap/datadir/datadir.h"
#include "bootstrap/datadir/snapdb.h"
#include "etcdformat/etcdlog/etcdlog.h"
#include "replication/history/awaited.h"
#include "replication/history/fence.h"
#include "replication/membership/olddata.h"
#include "storage/pagecache/checkpoint.h"
#include "storage/wal/recovery.h"
#include "storage/wal/repair.h"
#include "storage/wal/scanner.h"
#include "storage/wal/segment.h"

#define JOINED_BYTES (PATH_MAX + NAME_MAX + 1)

typedef enum FileRole
{
	ROLE_UNKNOWN,
	ROLE_IGNORED, /* never counts as content */
	ROLE_SHARED,  /* etcd or an unfinished command may need it, so it is handled by name */
	ROLE_WAL,     /* the same; it may be an empty mount point */
	ROLE_OWN,     /* this role and the following are set aside or removed with the member */
	ROLE_START,   /* an empty member may have it */
	ROLE_LOCK,    /* the same, but it is only written once RUSD_VERSION exists */
	ROLE_DATA
} FileRole;

static const struct
{
	const char *name, *rest;
	FileRole role;
} known_files[] = {
	{"lost+found", "", ROLE_IGNORED},
	{MEMBER_FOLDER, "", ROLE_SHARED},
	{"inject", "", ROLE_OWN},
#define RUSD_FILE(name, rest, role, meaning, writer, lifetime) {name, rest, ROLE_##role},
#include "bootstrap/datadir/filelist.h"
};

static FileRole
role_of_file(const char *name)
{
	for (size_t i = 0; i < lengthof(known_files); i++)
	{
		size_t length = strlen(known_files[i].name);
		char rest = known_files[i].rest[0];

		if (strncmp(name, known_files[i].name, length) == 0 &&
			(rest == 'N' ? data_file_parse(name, &(uint64_t){0})
						 : rest != '\0' || name[length] == '\0'))
			return known_files[i].role;
	}
	return ROLE_UNKNOWN;
}

bool
datadir_is_own(const char *name)
{
	return role_of_file(name) >= ROLE_OWN;
}

bool
datadir_is_of_log(const char *name)
{
	uint64_t sequence;
	uint64_t first_index;
	size_t prefix = strlen(WAL_SET_ASIDE_PREFIX);

	return wal_segment_parse(name + (strncmp(name, WAL_SET_ASIDE_PREFIX, prefix) == 0 ? prefix : 0),
							 &sequence, &first_index) ||
		   strcmp(name, FS_RESERVED_ENTRY) == 0 ||
		   strcmp(name, strchr(WAL_PREPARE_NAME, '/') + 1) == 0 ||
		   strcmp(name, strchr(WAL_SPARE_NAME, '/') + 1) == 0 ||
		   strcmp(name, strchr(WAL_STATE_NAME, '/') + 1) == 0 ||
		   strcmp(name, strchr(WAL_KEY_NAME, '/') + 1) == 0 ||
		   strcmp(name, strchr(WAL_STOP_NAME, '/') + 1) == 0;
}

/* Stops at the first file of a log of etcd, and sets *arg then. */
static bool
is_no_log_of_etcd(void *arg, int folder, const char *name)
{
	const char *end = strrchr(name, '.');
	bool *found = arg;

	(void) folder;
	*found = end != NULL && strcmp(end, ".wal") == 0 && !datadir_is_of_log(name) &&
			 strcmp(name, ETCDLOG_FENCE) != 0;
	return !*found;
}

bool
datadir_has_etcd_wal(const char *wal)
{
	bool has_log = false;

	(void) fs_each(AT_FDCWD, wal, is_no_log_of_etcd, &has_log);
	return has_log;
}

/* ---- gathering ---- */

/* What cannot be examined must not pass for absent, so the error is recorded. */
static bool
exists_in(const char *directory, const char *name, int *error)
{
	char path[JOINED_BYTES];
	struct stat st;

	(void) snprintf(path, sizeof(path), "%s/%s", directory, name);
	if (stat(path, &st) == 0)
		return true;
	if (errno != ENOENT && errno != ENOTDIR)
		*error = errno;
	return false;
}

static bool
has(DirListing *listing, const char *name)
{
	return exists_in(listing->path, name, &listing->error);
}

bool
datadir_is_ignored(void *, int, const char *name)
{
	return role_of_file(name) == ROLE_IGNORED;
}

static bool
note_wal_file(void *arg, int directory, const char *name)
{
	DirListing *listing = arg;

	if (!datadir_is_of_log(name))
		return true;
	(void) snprintf(listing->written, sizeof(listing->written), "%s", name);
	if (faccessat(directory, name, R_OK | W_OK, AT_EACCESS) != 0)
		(void) snprintf(listing->denied, sizeof(listing->denied), WAL_FOLDER "/%s", name);
	return true;
}

static bool
note_file(void *arg, int directory, const char *name)
{
	DirListing *listing = arg;
	FileRole role = role_of_file(name);
	struct stat st;

	listing->has_data_file |= role == ROLE_DATA && strncmp(name, "data.", strlen("data.")) == 0;
	/* Images for etcd create directories before the first start, and disks may be mounted there. */
	if (role != ROLE_IGNORED && role != ROLE_START && role != ROLE_LOCK && !listing->has_content)
		listing->has_content = !fs_each(directory, name, datadir_is_ignored, NULL);
	if (role == ROLE_UNKNOWN)
		(void) snprintf(listing->unknown, sizeof(listing->unknown), "%s", name);
	if ((role != ROLE_DATA && role != ROLE_LOCK && role != ROLE_WAL) ||
		fstatat(directory, name, &st, 0) != 0)
		return true;
	if (faccessat(directory, name, R_OK | W_OK, AT_EACCESS) != 0)
		(void) snprintf(listing->denied, sizeof(listing->denied), "%s", name);
	if (role == ROLE_WAL)
		(void) fs_each(directory, name, note_wal_file, listing);
	else if (role == ROLE_DATA || st.st_size > 0)
		(void) snprintf(listing->written, sizeof(listing->written), "%s", name);
	return true;
}

static void
read_listing(DirListing *listing, const char *path, const char *suffix)
{
	struct stat st;

	if (snprintf(listing->path, sizeof(listing->path), "%s%s", path, suffix) >= PATH_MAX)
		listing->error = ENAMETOOLONG;
	/* A dangling symbolic link may lead to a volume that is not mounted. */
	else if (lstat(listing->path, &st) != 0 ? errno != ENOENT
											: !fs_each(AT_FDCWD, listing->path, note_file, listing))
		listing->error = errno;
	listing->has_control = has(listing, CONTROL_FILE);
	listing->has_lock = has(listing, DATADIR_LOCK_FILE);
	/* Last, because a concurrent first start writes it before the other files. */
	listing->has_version = has(listing, VERSION_FILE_NAME);
	listing->has_rusd_files = listing->has_version || listing->has_control ||
							  exists_in(listing->path, WAL_STOP_NAME, &(int){0});
}

/* Does RUSD_VERSION exist, or can version_file_repair() rewrite it?  A restore moves it in last. */
static bool
is_versioned(DirListing *listing)
{
	FileOps *fs;
	WalState state;
	bool is_recorded;

	if (listing->has_version || !listing->has_control || has(listing, DATADIR_RESTORING) ||
		(fs = fs_os_open(listing->path)) == NULL)
		return listing->has_version;
	is_recorded = wal_state_read(fs, 0, 0, &state) == 0 && wal_state_allows_repair(&state.body);
	fs_os_close(fs);
	return is_recorded;
}

/* ---- classifying: the first rule that matches decides ---- */

/* For a directory without a control record.  Returns DIR_EMPTY if etcd has left nothing. */
static DirKind
classify_etcd(DirListing *own, const char *wal_dir, bool is_legacy)
{
	char link[JOINED_BYTES], target[PATH_MAX];
	bool has_database = has(own, SNAPDB_FILE) && snapdb_examine_path(own->path) != SNAPDB_OWN;
	const char *wal;

	(void) snprintf(link, sizeof(link), "%s/" WAL_FOLDER, own->path);
	wal = *wal_dir != '\0' ? wal_dir : fs_follow(AT_FDCWD, link, target);
	/* A member that was removed after its takeover has set its control record aside. */
	if (!is_legacy && !(own->has_version && exists_in(wal, ETCDLOG_FENCE, &own->error)) &&
		(has_database || has(own, SNAP_FOLDER "/" DATADIR_ETCD_OLD) || datadir_has_etcd_wal(wal)))
		return DIR_ETCD;
	return has_database || datadir_has_etcd_wal(fs_follow(AT_FDCWD, link, target)) ? DIR_STRAY_ETCD
																				   : DIR_EMPTY;
}

/* For a directory without RUSD_VERSION.  Returns DIR_EMPTY if rusd may use it. */
static DirKind
classify_unversioned(DirListing *listing, bool has_data)
{
	if (has(listing, DATADIR_RESTORING))
		return DIR_RESTORING;
	if (has(listing, "PG_VERSION"))
		return DIR_POSTGRES;
	return has_data ? DIR_UNVERSIONED : DIR_EMPTY;
}

static DirKind
classify(DirFacts *facts, DirListing *own, const char *wal_dir)
{
	DirListing *top = &facts->top, *member = &facts->member;
	DirKind kind;

	facts->cause = top;
	if (has(top, DATADIR_SETTING_ASIDE) || has(member, DATADIR_SETTING_ASIDE))
		return DIR_SETTING_ASIDE;
	if (has(member, DATADIR_UNDOING))
		return DIR_UNDOING;
	if (facts->is_legacy && member->has_version)
		return DIR_TWO_LAYOUTS;
	if (!facts->is_legacy && has(member, DATADIR_TAKEOVER "/" VERSION_FILE_NAME))
		return DIR_ETCD;
	/* An etcd that was started on rusd's data has refused it, but has left a database there. */
	if (!own->has_control && (kind = classify_etcd(own, wal_dir, facts->is_legacy)) != DIR_EMPTY)
		return kind;
	if (!facts->is_legacy && !member->has_version)
	{
		if (has(top, DATADIR_MEMBER_MARK))
			return DIR_DETACHED;
		/* Other programs may use rusd's names next to "member", except that of the control file. */
		if ((kind = classify_unversioned(top, top->has_control)) != DIR_EMPTY)
			return kind;
	}
	facts->cause = own;
	if (!is_versioned(own) &&
		(kind = classify_unversioned(own, own->written[0] != '\0')) != DIR_EMPTY)
		return kind;
	if (own->has_control || (own->has_data_file && !facts->is_legacy))
		return DIR_MEMBER;
	return own->has_content || top->has_control ? DIR_REMNANT : DIR_EMPTY;
}

DirKind
datadir_classify(const char *path, const char *wal_dir, DirFacts *facts)
{
	DirListing *top = &facts->top, *member = &facts->member, *own;

	memset(facts, 0, sizeof(*facts));
	read_listing(top, path, "");
	read_listing(member, path, "/" MEMBER_FOLDER);
	facts->is_legacy = is_versioned(top);
	own = facts->is_legacy ? top : member;
	facts->data =
		member->has_version || (member->has_rusd_files && !facts->is_legacy) ? member : top;
	facts->kind = classify(facts, own, wal_dir);
	/* A restore removes the lock file, so with one the files are those of a member that has run. */
	facts->is_replaceable = !top->has_version && !top->has_control && facts->kind != DIR_MEMBER &&
							(!member->has_content || (has(member, DATADIR_RESTORING) &&
													  !member->has_version && !member->has_lock));
	if (top->error != 0 || own->error != 0)
	{
		facts->kind = DIR_UNREADABLE;
		facts->cause = own->error != 0 ? own : top;
		facts->is_replaceable = false;
		errno = facts->cause->error;
	}
	return facts->kind;
}

/* ---- reading a member ---- */

static Status
stop_after_bootstrap(WalScanner *, const WalBatchHeader *, const WalRecordHeader *record)
{
	return record->term > BOOTSTRAP_TERM ? RUSD_INVALID : RUSD_OK;
}

/* Every other write of a client needs one of these before it, or changes nothing. */
static Status
stop_at_write(WalScanner *, const WalBatchHeader *, const WalRecordHeader *record)
{
	uint32_t kind = record->kind;

	return kind == ENTRY_PUT || kind == ENTRY_TXN || kind == ENTRY_LEASE_GRANT ||
				   kind == ENTRY_AUTH || kind == ENTRY_FOLLOW || kind == ENTRY_BUDGET
			   ? RUSD_INVALID
			   : RUSD_OK;
}

/* Is the WAL whole and intact, with entries, but only such that `on_entry` accepts? */
static bool
wal_has_only(const DirFacts *facts, typeof(stop_at_write) *on_entry)
{
	FileOps *fs = fs_os_open(facts->data->path);
	WalScanner scanner = {.fs = fs, .has_checkpoint = true, .on_entry = on_entry};
	ControlRecord control;
	bool has_only;

	if (fs == NULL)
		return false;
	has_only = wal_scanner_read(&scanner, UINT64_MAX) == RUSD_OK && scanner.follows &&
			   control_read(fs, &control) == RUSD_OK && control.log_begin.index == 0 &&
			   scanner.last_index >= control.root.applied_index &&
			   scanner.last_term >= control.root.applied_term;
	wal_scanner_close(&scanner);
	fs_os_close(fs);
	return has_only;
}

/* A corrupt member counts as one with data, because its server may be able to repair it. */
DirKind
datadir_read_member(const DirFacts *facts)
{
	char path[JOINED_BYTES];

	(void) snprintf(path, sizeof(path), "%s/" CONTROL_FILE, facts->data->path);
	if (faccessat(AT_FDCWD, path, R_OK, AT_EACCESS) != 0 && errno != ENOENT)
		return DIR_UNREADABLE;
	return wal_has_only(facts, stop_after_bootstrap) ? DIR_UNELECTED : DIR_MEMBER;
}

bool
datadir_may_have_writes(DirFacts *facts)
{
	/* Other programs also use names like "control" and "archive". */
	if (facts->kind == DIR_REMNANT || facts->kind == DIR_UNVERSIONED || facts->kind == DIR_POSTGRES)
		return facts->data->has_version || facts->member.has_data_file ||
			   has(&facts->member, WAL_STOP_NAME) || has(&facts->member, SNAPDB_FILE);
	return facts->kind == DIR_MEMBER ? !wal_has_only(facts, stop_at_write)
									 : facts->kind != DIR_EMPTY;
}
