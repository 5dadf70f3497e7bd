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
#include <libgen.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/format/entry.h"
#include "base/ipc/process.h"
#include "base/port/largestatic.h"
#include "base/port/smallfile.h"
#include "base/utils/configcheck.h"
#include "base/utils/log.h"
#include "bootstrap/datadir/classify.h"
#include "bootstrap/datadir/datadir.h"
#include "bootstrap/startup/signs.h"
#include "etcdformat/etcddir/etcddir.h"
#include "etcdformat/ids/ids.h"
#include "replication/membership/force.h"
#include "storage/pagecache/checkpoint.h"
#include "storage/store/store.h"
#include "storage/wal/scanner.h"

#define JOINED_BYTES (PATH_MAX + NAME_MAX + 1)
#define SIGNS_BYTES (START_PEERS_MAX * (CONFIG_URL_SIZE + 8))

static uint64_t stored_digest; /* of the file's content; 0 if there is no file */

typedef struct NearbySearch
{
	const char *path;
	char *found;
	bool needs_own_url; /* only a store that had this member's URLs counts */
} NearbySearch;

static bool
is_same_file(const struct stat *file, const char *directory, const char *suffix)
{
	char path[JOINED_BYTES];
	struct stat other;

	(void) snprintf(path, sizeof(path), "%s%s", directory, suffix);
	return stat(path, &other) == 0 && other.st_dev == file->st_dev && other.st_ino == file->st_ino;
}

/* Only asks, because taking a lock could keep a member from starting. */
static bool
is_unlocked(void *is_locked, int directory, const char *name)
{
	struct flock lock = {.l_type = F_RDLCK, .l_whence = SEEK_SET};
	int file = openat(directory, name, O_RDONLY | O_CLOEXEC | O_NONBLOCK);

	if (file < 0)
		return true;
	*(bool *) is_locked = fcntl(file, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
	close(file);
	return !*(bool *) is_locked;
}

static bool
is_advertised(const char *url, const char *list)
{
	ConfigUrl own[CONFIG_URLS_MAX];
	int count = config_urls(list, own, CONFIG_URLS_MAX);

	for (int i = 0; i < count; i++)
		if (strcmp(own[i].text, url) == 0)
			return true;
	return false;
}

static bool
etcd_has_own_url(const EtcdDirectory *etcd)
{
	const EtcdMember *member = etcd_members_find(&etcd->members, etcd->member_id);

	for (uint32_t i = 0; member != NULL && i < member->url_count; i++)
		if (is_advertised(member->urls[i], config.initial_advertise_peer_urls))
			return true;
	return false;
}

/* Returns RUSD_MEMBER_EXISTS for an entry that gives the member *scanner->arg a URL of this one. */
static Status
stop_at_own_url(WalScanner *scanner, const WalBatchHeader *, const WalRecordHeader *record)
{
	const uint8_t *body = (const uint8_t *) (record + 1) + sizeof(EntryHeader);
	bool is_own = false;
	StoreMember member;

	if ((record->kind != ENTRY_MEMBER && record->kind != ENTRY_MEMBER_ATTRIBUTES) ||
		entry_check(record->kind, (const uint8_t *) (record + 1), record->length) != RUSD_OK ||
		store_decode_member(body, record->length - sizeof(EntryHeader), &member) != RUSD_OK)
		return RUSD_OK;
	for (uint32_t i = 0; i < member.peer_url_count; i++)
		is_own |= is_advertised(member.peer_urls[i], config.initial_advertise_peer_urls);
	for (uint32_t i = 0; i < member.client_url_count; i++)
		is_own |= is_advertised(member.client_urls[i], config.advertise_client_urls);
	is_own &= member.id == *(const uint64_t *) scanner->arg;
	store_member_free(&member);
	return is_own ? RUSD_MEMBER_EXISTS : RUSD_OK;
}

/*
 * The sandbox allows no second store to be opened.  The WAL may have lost its first entries, but a
 * founder's ID follows from its peer URLs.
 */
static bool
rusd_has_own_url(const DirFacts *facts)
{
	ConfigUrl own[CONFIG_URLS_MAX];
	char *urls[CONFIG_URLS_MAX];
	int count = config_urls(config.initial_advertise_peer_urls, own, CONFIG_URLS_MAX);
	FileOps *fs = fs_os_open(facts->data->path);
	ControlRecord control;
	WalScanner scanner = {.fs = fs, .arg = &control.member_id, .on_entry = stop_at_own_url};
	bool is_own = false;

	if (fs == NULL)
		return false;
	for (int i = 0; i < count; i++)
		urls[i] = own[i].text;
	if (count > 0 && control_read(fs, &control) == RUSD_OK)
	{
		is_own = wal_scanner_read(&scanner, UINT64_MAX) == RUSD_MEMBER_EXISTS ||
				 control.member_id ==
					 member_id_compute(urls, (uint32_t) count, config.initial_cluster_token);
		wal_scanner_close(&scanner);
	}
	fs_os_close(fs);
	return is_own;
}

/* Is search->found another, stopped store that was written to, or that cannot be read? */
static bool
is_other_data_directory(const NearbySearch *search)
{
	EtcdDirectory *etcd = LARGE_STATIC(EtcdDirectory);
	char path[JOINED_BYTES], wal[JOINED_BYTES];
	bool is_running = false;
	struct stat member;
	DirFacts facts;

	(void) snprintf(path, sizeof(path), "%s/" MEMBER_FOLDER, search->found);
	if (stat(path, &member) != 0 || !S_ISDIR(member.st_mode) ||
		is_same_file(&member, search->path, "") ||
		is_same_file(&member, search->path, "/" MEMBER_FOLDER))
		return false;
	/* rusd locks its pid file, and etcd its WAL segments. */
	(void) snprintf(path, sizeof(path), "%s/" DATADIR_PID_FILE, search->found);
	(void) snprintf(wal, sizeof(wal), "%s/" MEMBER_FOLDER "/" WAL_FOLDER, search->found);
	if (is_unlocked(&is_running, AT_FDCWD, path))
		(void) fs_each(AT_FDCWD, wal, is_unlocked, &is_running);
	if (is_running)
		return false;
	if (datadir_classify(search->found, "", &facts) != DIR_ETCD)
		return datadir_may_have_writes(&facts) &&
			   (!search->needs_own_url || rusd_has_own_url(&facts));
	(void) snprintf(path, sizeof(path), "%s/" MEMBER_FOLDER "/" SNAP_FOLDER, search->found);
	if (!etcddir_read(etcd, path, wal))
		return !search->needs_own_url;
	return etcd->has_writes && (!search->needs_own_url || etcd_has_own_url(etcd));
}

/* Sets search->found to `directory`, or to its entry `name`, if that is such a store, or else to "". */
static bool
finds_store(const NearbySearch *search, const char *directory, const char *name)
{
	int length = snprintf(search->found, PATH_MAX, "%s%s%s", directory, *name ? "/" : "", name);

	if (length == 0 || length >= PATH_MAX || !is_other_data_directory(search))
		search->found[0] = '\0';
	return search->found[0] != '\0';
}

static bool
is_plain_child(void *arg, int directory, const char *name)
{
	const NearbySearch *search = arg;

	return datadir_is_ignored(NULL, directory, name) || !finds_store(search, search->path, name);
}

/* After a change of --name, the data is in the directory that was derived from the former one. */
static bool
is_plain_sibling(void *search, int, const char *name)
{
	const char *suffix = strrchr(name, '.');

	return suffix == NULL || strcmp(suffix, ".etcd") != 0 || !finds_store(search, name, "");
}

/* Looks at `ignored`, and at the parent and the children of `path`, which need not exist. */
static bool
find_nearby(const char *path, const char *ignored, char found[PATH_MAX])
{
	NearbySearch search = {.path = path, .found = found};
	char copy[PATH_MAX];

	(void) snprintf(copy, sizeof(copy), "%s", path);
	/* ".." is another parent if the path is "." or a symbolic link. */
	if (finds_store(&search, ignored, "") || finds_store(&search, dirname(copy), "") ||
		finds_store(&search, path, ".."))
		return true;
	/* datadir_open() reports a directory that cannot be read. */
	(void) fs_each(AT_FDCWD, path, is_plain_child, &search);
	return found[0] != '\0';
}

static bool
find_renamed(char found[PATH_MAX])
{
	NearbySearch search = {.path = config.data_dir, .found = found, .needs_own_url = true};
	size_t length = strlen(config.name);

	if (strncmp(config.data_dir, config.name, length) == 0 &&
		strcmp(config.data_dir + length, ".etcd") == 0)
		(void) fs_each(AT_FDCWD, ".", is_plain_sibling, &search);
	return found[0] != '\0';
}

void
signs_gather_local(StartFacts *facts, char nearby[PATH_MAX])
{
	bool is_allowed = config.allow_bootstrap && config_is_set("allow-bootstrap");
	/* Test suites on loopback reuse their ports, and some always pass --force-new-cluster. */
	bool is_exposed = config_is_exposed();

	facts->has_data_nearby = find_nearby(config.data_dir, config_ignored_data_dir(), nearby) ||
							 (is_exposed && find_renamed(nearby));
	facts->expects_etcd = config.take_over_etcd && !is_allowed;
	facts->expects_survivor = config.force_new_cluster && is_exposed && !is_allowed;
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
