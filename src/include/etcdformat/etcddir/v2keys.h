/*
 * v2keys.h
 *	  Tracks which keys of the v2 API an etcd member has, from a snapshot file and later WAL entries.
 *
 * src/include/etcdformat/etcddir/v2keys.h
 */
#ifndef ETCDDIR_V2KEYS_H
#define ETCDDIR_V2KEYS_H

struct json_t;

/* Initially zeroed. */
typedef struct V2Keys
{
	struct json_t *paths; /* an object that serves as a set */
	bool is_incomplete;   /* memory ran out */
} V2Keys;

/* Adds the keys in or below a node of the v2 store's dump. */
extern void v2_keys_load(V2Keys *keys, const struct json_t *node);
/* Applies the data of a normal WAL entry, which need not be a v2 request. */
extern void v2_keys_apply(V2Keys *keys, Bytes entry);
/* Returns one of the keys as clients name it, or NULL if there is none. */
extern const char *v2_keys_example(const V2Keys *keys);
extern void v2_keys_clear(V2Keys *keys);

#endif /* ETCDDIR_V2KEYS_H */
