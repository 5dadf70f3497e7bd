/*
 * declared.h
 *	  The declared list: the names and peer URLs of the voters that the cluster is to have.
 *
 * It is a record of the system tree, which a membership change sets (MEMBER_DECLARE).  The leader
 * adds and removes members until they match it (replication/membership/reconcile.h).
 *
 * src/include/storage/store/declared.h
 */
#ifndef STORE_DECLARED_H
#define STORE_DECLARED_H

#include "storage/store/store.h"

#define DECLARED_BYTES 12288 /* the entry fits into one piece of a proposal */
#define DECLARED_NAME_MAX 255
#define DECLARED_ERROR_BYTES 512
#define DECLARED_NONE (-1)

typedef struct DeclaredMember
{
	const char *name;
	uint32_t url_count;
	const char *urls[MEMBER_URLS_MAX];
} DeclaredMember;

/* It points into itself, so it must not be copied. */
typedef struct DeclaredList
{
	uint32_t count;
	DeclaredMember members[CONFIG_MEMBERS_MAX]; /* sorted by name */
	char text[DECLARED_BYTES];                  /* the same for any order of the input */
	char strings[DECLARED_BYTES];
} DeclaredList;

typedef struct RosterMember
{
	uint64_t id;
	int declared; /* index into the list, or DECLARED_NONE */
	bool is_learner;
	bool is_witness;
	bool has_declared_urls; /* exactly those */
} RosterMember;

/* The members of a cluster, matched with a list. */
typedef struct Roster
{
	DeclaredList list;
	uint32_t count;
	RosterMember members[CONFIG_MEMBERS_MAX];
	int member_of[CONFIG_MEMBERS_MAX]; /* for each declared member: its index, or DECLARED_NONE */
} Roster;

/* Reads a list in the syntax of --initial-cluster.  It must not be empty. */
must_check extern bool declared_parse(const char *text, DeclaredList *list,
									  char error[DECLARED_ERROR_BYTES]);
/* Returns the index of the declared member with this URL, or DECLARED_NONE. */
extern int declared_find_url(const DeclaredList *list, const char *url);
extern int declared_find_name(const DeclaredList *list, const char *name);
/* Are these exactly the URLs of the declared member with this index? */
extern bool declared_has_urls(const DeclaredList *list, int index, char *const *urls, size_t count);
/*
 * For advice: returns the list in which that member has these URLs.  Without any, it is left out.
 * Returns a placeholder if the result is empty or too long.
 */
extern const char *declared_with_urls(const DeclaredList *list, int index, char *const *urls,
									  size_t count, char text[DECLARED_BYTES]);

/* A checksum for comparing lists.  It is never 0. */
extern uint64_t declared_digest(const DeclaredList *list);

/* list->count is 0 if the cluster has no list.  `state` may be NULL. */
extern Status store_read_declared(const Snapshot *snapshot, DeclaredList *list,
								  DeclaredState *state);
/* Fills the roster for its list.  A member matches by a peer URL, or else by its name. */
extern Status store_match_declared(const Snapshot *snapshot, Roster *roster);
/* Counts the voters that are not in the list, witnesses excepted. */
extern uint32_t roster_count_undeclared(const Roster *roster);

#endif /* STORE_DECLARED_H */
