/*
 * rootwatch.c
 *	  Reports a --root-password-file that does not hold root's password.
 *
 * Changing the file changes no password: the old one stays valid, and tools that log in with the
 * file fail.  With --auto-enable-auth=false the file serves only the bootstrap and may be outdated on
 * purpose, so it is not checked.
 *
 * Runs in the collector, which may open files, and for which nothing waits.
 *
 * src/backend/api/auth/rootwatch.c
 */
#include "rusd.h"

#include <sys/stat.h>

#include "api/auth/rootpassword.h"
#include "auth_int.h"
#include "base/ipc/condition.h"
#include "base/ipc/process.h"
#include "base/ipc/root.h"
#include "base/utils/advice.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "storage/pagecache/page.h"
#include "storage/store/auth.h"

#define ROOT "root"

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
		is_known = auth_find_user(&snapshot, (Bytes){(const uint8_t *) ROOT, strlen(ROOT)}, &arena,
								  &user) == RUSD_OK;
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
root_password_watch(void)
{
	/* bcrypt is slow, so it runs only when one of these has changed. */
	static struct stat checked_file;
	static char checked_hash[PASSWORD_HASH_BYTES];
	struct stat file;
	char hash[PASSWORD_HASH_BYTES] = "";
	const char *error;

	if (!config.auto_enable_auth)
		return;
	/* A pipe can be read only once, and a file may have been removed after startup. */
	if (stat(config.root_password_file, &file) != 0 || !S_ISREG(file.st_mode))
		file = (struct stat){0};
	else if (!read_stored_hash(hash))
		return;
	if (is_unchanged(&file, &checked_file) && strcmp(hash, checked_hash) == 0)
		return;
	checked_file = file;
	memcpy(checked_hash, hash, sizeof(hash));
	error = hash[0] != '\0' ? root_password_compare_file(hash) : NULL;
	if (error == NULL)
		(void) condition_clear(my_area, CONDITION_ROOT_PASSWORD_MISMATCH);
	else if (condition_raise(my_area, CONDITION_ROOT_PASSWORD_MISMATCH, CONDITION_NO_DETAIL))
		log_warn("--root-password-file does not hold root's password, which remains valid: run "
				 "\"rusdctl user passwd root\", or correct the file",
				 LOG_ONLINE("passwd", "user passwd root"),
				 LOG_TEXT("path", config.root_password_file), LOG_TEXT("error", error));
}
