/*
 * v2keys.c
 *	  Tracks which keys of the v2 API an etcd member has, from a snapshot file and later WAL entries.
 *
 * The v2 store is not in etcd's database.  Values and TTLs are not tracked, so the set errs on the
 * safe side: every write adds its key, and only an unconditional delete removes it.
 *
 * src/backend/etcdformat/etcddir/v2keys.c
 */
#include "rusd.h"

#include <jansson.h>

#include "base/utils/match.h"
#include "etcdformat/bolt/record.h"
#include "etcdformat/etcddir/v2keys.h"

/* Clients' keys are below this directory.  "/0" has the cluster's own. */
#define KEYS_ROOT "/1"

/* The fields of etcdserverpb.Request. */
enum
{
	V2_METHOD = 2,
	V2_PATH = 3,
	V2_DIR = 5,
	V2_PREV_VALUE = 6,
	V2_PREV_INDEX = 7,
	V2_RECURSIVE = 12,
	V2_FIELD_COUNT
};

static bool
is_below(const char *path, const char *directory)
{
	size_t length = strlen(directory);

	return strncmp(path, directory, length) == 0 && path[length] == '/';
}

static void
add_path(V2Keys *keys, const char *path)
{
	if (keys->paths == NULL)
		keys->paths = json_object();
	keys->is_incomplete |= json_object_set_new_nocheck(keys->paths, path, json_null()) != 0;
}

static void
remove_below(V2Keys *keys, const char *directory)
{
	for (void *at = json_object_iter(keys->paths); at != NULL;)
	{
		const char *path = json_object_iter_key(at);

		at = json_object_iter_next(keys->paths, at);
		if (is_below(path, directory))
			(void) json_object_del(keys->paths, path);
	}
}

/* jansson limits the depth of the dump. */
void
v2_keys_load(V2Keys *keys, const json_t *node)
{
	json_t *children = json_object_get(node, "Children");
	const char *path = json_string_value(json_object_get(node, "Path"));

	if (!json_is_object(children) && path != NULL && is_below(path, KEYS_ROOT))
		add_path(keys, path);
	for (void *at = json_object_iter(children); at != NULL;
		 at = json_object_iter_next(children, at))
		v2_keys_load(keys, json_object_iter_value(at));
}

static bool
is_write(const RecordField *request)
{
	return bytes_are(request[V2_METHOD].bytes, "PUT") ||
		   bytes_are(request[V2_METHOD].bytes, "POST") ||
		   bytes_are(request[V2_METHOD].bytes, "DELETE");
}

void
v2_keys_apply(V2Keys *keys, Bytes entry)
{
	RecordField request[V2_FIELD_COUNT];
	Bytes name;
	char *path;

	(void) record_fields(entry, request, V2_FIELD_COUNT);
	/* An InternalRaftRequest has a v2 request in the field where a bare one has its method. */
	if (!is_write(request))
		(void) record_fields(request[V2_METHOD].bytes, request, V2_FIELD_COUNT);
	name = request[V2_PATH].bytes;
	if (!is_write(request) || name.length == 0)
		return;
	/* etcd chooses the name for a POST, so only a delete of its directory removes that key here. */
	if (asprintf(&path, "%.*s%s", (int) name.length, (const char *) name.data,
				 bytes_are(request[V2_METHOD].bytes, "POST") ? "/" : "") < 0)
	{
		keys->is_incomplete = true;
		return;
	}
	if (is_below(path, KEYS_ROOT) && !bytes_are(request[V2_METHOD].bytes, "DELETE"))
	{
		if (request[V2_DIR].value == 0)
			add_path(keys, path);
	}
	else if (is_below(path, KEYS_ROOT) && strlen(path) == name.length &&
			 request[V2_PREV_VALUE].bytes.length == 0 && request[V2_PREV_INDEX].value == 0)
	{
		(void) json_object_del(keys->paths, path);
		if (request[V2_RECURSIVE].value != 0)
			remove_below(keys, path);
	}
	free(path);
}

const char *
v2_keys_example(const V2Keys *keys)
{
	const char *path = json_object_iter_key(json_object_iter(keys->paths));

	return path != NULL ? path + strlen(KEYS_ROOT) : keys->is_incomplete ? "/" : NULL;
}

void
v2_keys_clear(V2Keys *keys)
{
	json_decref(keys->paths);
	*keys = (V2Keys){0};
}
