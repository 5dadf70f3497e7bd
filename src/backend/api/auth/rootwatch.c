/*
 * rootwatch.c
 *	  Compares the configured root password with the stored one, and records a match [auth-9].
 *
 * With --auto-enable-auth=false the setting serves only the bootstrap and may be outdated on purpose,
 * so there is no copy, and nothing is checked.
 *
 * Runs in the collector, which may open files, and for which nothing waits.
 *
 * src/backend/api/auth/rootwatch.c
 */
#include "rusd.h"

#include <sys/stat.h>
#include <unistd.h>

#include "api/auth/rootpassword.h"
#include "auth_int.h"
#include "base/ipc/condition.h"
#include "base/ipc/control.h"
#include "base/ipc/process.h"
#include "base/ipc/root.h"
#include "base/port/smallfile.h"
#include "base/utils/advice.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "storage/pagecache/page.h"
#include "storage/store/auth.h"

#define RECORD_FILE "root-password-hash"
#define HASH_LENGTH (PASSWORD_HASH_BYTES - 1)

char root_password_previous[PASSWORD_HASH_BYTES];

/* Returns false if it is unknown now.  The hash is empty if root cannot log in with a password. */
static bool
read_stored_hash(char hash[PASSWORD_HASH_BYTES])
{
	PageAccess access = {.shm = my_shm, .area = my_area, .slot = my_slot, .wait = page_wait_latch};
	Arena arena = {0};
	Snapshot snapshot;
	RootAuth auth;
	AuthUser user = {0};
	bool is_known;

	if (snapshot_pin(&access, &snapshot) != RUSD_OK)
		return false;
	is_known = shm_auth_read(my_shm, snapshot.root.number, &auth);
	if (is_known && auth.enabled != 0)
		is_known = auth_find_user(&snapshot, auth_root, &arena, &user) == RUSD_OK;
	snapshot_unpin(&snapshot);
	memset(hash, 0, PASSWORD_HASH_BYTES);
	if (is_known && user.hash.length > 0)
		memcpy(hash, user.hash.data, Min(user.hash.length, PASSWORD_HASH_BYTES - 1));
	arena_destroy(&arena);
	return is_known;
}

static bool
is_unchanged(const struct stat *a, const struct stat *b)
{
	return a->st_ino == b->st_ino && a->st_size == b->st_size &&
		   a->st_ctim.tv_sec == b->st_ctim.tv_sec && a->st_ctim.tv_nsec == b->st_ctim.tv_nsec;
}

void
root_password_find_previous(void)
{
	if (root_password_copy < 0 ||
		fs_read_small(my_fs, RECORD_FILE, root_password_previous, HASH_LENGTH) != HASH_LENGTH ||
		root_password_compare(false, root_password_previous) == NULL)
		root_password_previous[0] = '\0';
}

/* Clears `hash` once it is written.  An outdated or torn record equals no stored hash. */
static void
save_record(char *hash)
{
	if (*hash != '\0' && my_shm->root->level >= LEVEL_ROOT_PASSWORD &&
		fs_write_small(my_fs, RECORD_FILE, O_CREAT, hash, HASH_LENGTH) == 0)
		*hash = '\0';
}

void
root_password_watch(void)
{
	/* bcrypt is slow, so it runs only when one of these has changed. */
	static struct stat checked_file;
	static char checked_hash[PASSWORD_HASH_BYTES], unsaved[PASSWORD_HASH_BYTES];
	struct stat file = {0};
	/* A pipe can be read only once, and a file may have been removed after startup. */
	bool has_file = stat(config.root_password_file, &file) == 0 && S_ISREG(file.st_mode);
	char hash[PASSWORD_HASH_BYTES] = "";
	const char *error;
	ControlState control;

	shm_control_read(my_shm, &control);
	/* Before the member is ready, its store may be outdated, or lack the changed password. */
	if (root_password_copy < 0 || !control.ready)
		return;
	save_record(unsaved);
	if (((has_file || lseek(root_password_copy, 0, SEEK_END) > 0) && !read_stored_hash(hash)) ||
		(is_unchanged(&file, &checked_file) && strcmp(hash, checked_hash) == 0))
		return;
	checked_file = file;
	memcpy(checked_hash, hash, sizeof(hash));
	error = hash[0] != '\0' ? root_password_compare(has_file, hash) : NULL;
	if (error == NULL && hash[0] != '\0' && ftruncate(root_password_copy, 0) == 0)
		save_record(memcpy(unsaved, hash, sizeof(hash)));
	if (error == NULL)
		(void) condition_clear(my_area, CONDITION_ROOT_PASSWORD_MISMATCH);
	else if (condition_raise(my_area, CONDITION_ROOT_PASSWORD_MISMATCH, CONDITION_NO_DETAIL))
		log_warn("--root-password-file or ETCD_ROOT_PASSWORD does not hold root's password, which "
				 "remains valid: run \"rusdctl user passwd root\", or correct the setting",
				 LOG_ONLINE("passwd", "user passwd root"),
				 LOG_TEXT("path", config.root_password_file), LOG_TEXT("error", error));
}
