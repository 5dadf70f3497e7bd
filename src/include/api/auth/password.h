/*
 * password.h
 *	  Hashes and compares passwords by bcrypt, in a thread of its own.
 *
 * A hash takes a core for 50 ms or more.  So a backend gives its passwords to a thread, and its
 * requests, watches and keepalives go on.  At most half of the cores hash at one time, over all
 * backends of the node.  The other backends wait in a queue (password.c).  While a backend
 * waits it has no thread: its own loop asks whether its turn has come.
 *
 * 		hasher_begin(hasher, &job);				password and hash of a request
 * 		... each turn of the loop ...
 * 		while ((job = hasher_next(hasher, now_ns)) != NULL)
 * 			...									job->status, job->hash
 * 		due_ns = Min(due_ns, hasher_due(hasher));
 *
 * A login with an unknown name must take as long as one with a wrong password.  So give its job an
 * empty hash.
 *
 * src/include/api/auth/password.h
 */
#ifndef AUTH_PASSWORD_H
#define AUTH_PASSWORD_H

#include "base/ipc/shmem.h"

#define PASSWORD_HASH_BYTES 61 /* "$2a$10$", salt and hash, and a NUL */
#define PASSWORD_BYTES_MAX 72
#define PASSWORD_SALT_BYTES 16
#define HASHER_JOBS_MAX 256 /* the most jobs that a backend may have in its hasher */

typedef struct Hasher Hasher;

typedef struct HashJob
{
	/* The caller sets these fields. */
	Bytes password; /* the hasher copies it; the caller wipes its own copy */
	/*
	 * If this is true, the hasher compares the password with `hash`.  If it is false, the hasher
	 * makes a new hash, with --bcrypt-cost.
	 */
	bool check;
	bool matches_empty; /* with `check`: an empty password matches its hash.  Never for a login. */
	/*
	 * If `check` is set, this is the hash to compare with.  If it is not a valid hash, every
	 * password is wrong, but the comparison takes the same time.
	 *
	 * If `check` is not set, the hasher puts the new hash here.
	 */
	char hash[PASSWORD_HASH_BYTES];
	uint64_t deadline_ns; /* the job is dropped if it has not begun by then; 0: never */
	void *owner;
	/*
	 * Set when hasher_next() returns the job.  RUSD_PASSWORD_TOO_LONG and RUSD_PASSWORD_HAS_NUL
	 * mean that bcrypt cannot hash the password.  RUSD_STOPPED means that hasher_forget() was
	 * called, or the deadline passed, before the password was hashed.
	 */
	Status status;
	/* Only the hasher uses the remaining fields. */
	struct HashJob *next;
	bool is_reordered;
	char secret[PASSWORD_BYTES_MAX + 1]; /* copy of password; wiped when the job is returned */
} HashJob;

/* Makes the hasher of a backend.  Its thread calls wake() when a job is done. */
extern Status hasher_create(Shm *shm, uint32_t slot, void (*wake)(void *arg), void *arg,
							Hasher **result);
/* Waits for the password that is being hashed.  A process that ends need not call this. */
extern void hasher_destroy(Hasher *hasher);
/*
 * The job belongs to the hasher until hasher_next() returns it.  Returns RUSD_AGAIN if the queue is
 * full.
 */
extern Status hasher_begin(Hasher *hasher, HashJob *job);
/*
 * Cancels a job.  hasher_next() still returns the job.  If the hashing has already begun, it
 * returns the job only when the hashing has ended.
 */
extern void hasher_forget(Hasher *hasher, HashJob *job);
/*
 * Returns the next finished job, or NULL.  Also begins a waiting job, unless too many backends are
 * hashing (password.c).  So the backend must call this in each turn of its loop.
 */
extern HashJob *hasher_next(Hasher *hasher, uint64_t now_ns);
/*
 * Returns when the backend must call hasher_next() again, by the clock of `now_ns`.  Returns
 * UINT64_MAX if it need not do so before something wakes it.
 */
extern uint64_t hasher_due(const Hasher *hasher);
/* Has it no job?  `hasher` may be NULL. */
extern bool hasher_is_idle(const Hasher *hasher);

/*
 * Makes the hash of a user from an entry in a log of etcd.  `encoded` is the hash in base64.  An
 * entry from before etcd 3.6 may have the password itself instead, in `password`.  If both texts
 * are empty, no password matches.
 *
 * `salt` must be different for each password.  But for the same entry, all members must pass the
 * same salt, because their states must be equal.  Returns RUSD_INVALID if `encoded` is not a hash.
 */
extern Status password_of_log(const char *password, const char *encoded,
							  const char salt[PASSWORD_SALT_BYTES], char hash[PASSWORD_HASH_BYTES]);

/* Returns --bcrypt-cost, or the default if that is out of range (AUTH-12). */
extern int password_cost(void);
/* Warns if --bcrypt-cost is out of range.  The postmaster calls this once at start. */
extern void password_announce_cost(void);

#endif /* AUTH_PASSWORD_H */
