/*
 * rootpassword.h
 *	  The root password, from --root-password-file or ETCD_ROOT_PASSWORD.
 *
 * src/include/api/auth/rootpassword.h
 */
#ifndef AUTH_ROOTPASSWORD_H
#define AUTH_ROOTPASSWORD_H

/*
 * Reads and hashes the password, and erases it from memory and from the environment.  Must run
 * before the first fork [auth-6].  Returns false, and logs why, if the node must not start.
 * With `allows_empty_path`, an empty --root-password-file means no password instead of an error.
 */
must_check extern bool root_password_load(bool allows_empty_path);

/* Returns the bcrypt hash, or NULL if no password is configured. */
extern const char *root_password_hash(void);
/* Erases the hash from this process. */
extern void root_password_forget(void);

/* A memory file with the password, or -1.  The collector empties it after a match [auth-6]. */
extern int root_password_copy;
/* [auth-9] The hash of this member's previous password, or "" if the postmaster finds no change. */
extern char root_password_previous[];
extern void root_password_find_previous(void);
/* Records a match with the stored password, or reports a mismatch.  May run bcrypt. */
extern void root_password_watch(void);

#endif /* AUTH_ROOTPASSWORD_H */
