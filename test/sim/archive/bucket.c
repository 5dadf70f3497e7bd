/*
 * bucket.c
 *	  An in-memory storage back end with faults, and the coroutines that wait for it.
 *
 * test/sim/archive/bucket.c
 */
#include "rusd.h"

#include "../../../src/backend/backup/catalog/storage_int.h"
#include "world.h"

#define STACK_BYTES (512 * 1024)

/* ---- tasks ---- */

static ucontext_t scheduler;
static void *spare_stacks[SITES * (SITE_MEMBERS * LANE_COUNT + 1)];
static size_t spare_count;

static void
task_main(void)
{
	world.task->body(world.task);
	world.task->is_alive = false;
}

void
task_start(Task *task, void (*body)(Task *task))
{
	Check(!task->is_alive && getcontext(&task->context) == 0);
	task->stack = spare_count > 0 ? spare_stacks[--spare_count] : malloc(STACK_BYTES);
	task->context.uc_stack = (stack_t){.ss_sp = task->stack, .ss_size = STACK_BYTES};
	task->context.uc_link = &scheduler;
	makecontext(&task->context, task_main, 0);
	task->body = body;
	task->is_alive = true;
	task->is_killed = false;
	task_resume(task);
}

void
task_resume(Task *task)
{
	Check(world.task == NULL);
	world.task = task;
	Check(swapcontext(&scheduler, &task->context) == 0);
	world.task = NULL;
	if (!task->is_alive)
		spare_stacks[spare_count++] = task->stack;
}

/* All its further requests fail without effect, so it ends at once and frees its memory. */
void
task_kill(Task *task)
{
	task->is_killed = true;
	if (task->is_alive)
		task_resume(task);
	Check(!task->is_alive);
}

bool
task_sleep(uint64_t ns)
{
	Task *task = world.task;

	if (task != NULL && !task->is_killed)
	{
		task->wake_ns = world.now_ns + ns;
		Check(swapcontext(&task->context, &scheduler) == 0);
	}
	return task == NULL || !task->is_killed;
}

/* ---- objects ---- */

Objects
objects_copy(const Objects *objects)
{
	Objects copy = {"memory", objects->count, seed_allocate(OBJECTS_MAX * sizeof(Object))};

	for (uint32_t i = 0; i < objects->count; i++)
		copy.items[i] = objects->items[i];
	return copy;
}

uint64_t
objects_weight(const Objects *objects)
{
	uint64_t weight = 0;

	for (uint32_t i = 0; i < objects->count; i++)
		weight += objects->items[i].weight;
	return weight;
}

Object *
objects_find(const Objects *objects, const char *directory, const char *name)
{
	for (Object *object = objects->items; object < objects->items + objects->count; object++)
		if (strcmp(object->name, name) == 0 && strcmp(object->directory, directory) == 0)
			return object;
	return NULL;
}

static void
note_change(const Objects *objects, const Object *object, const char *verb)
{
	if (objects != &world.bucket || strncmp(object->name, "alive", 5) == 0)
		return;
	trace("%s %s/%s", verb, object->directory, object->name);
	world.needs_check = true;
	for (uint64_t id = 1; id <= world.history_count; id++)
		world.histories[id].needs_check |=
			strcmp(world.histories[id].promised_in, object->directory) == 0;
}

void
objects_put(Objects *objects, const char *directory, Object object)
{
	Object *there = objects_find(objects, directory, object.name);

	if (objects->count == OBJECTS_MAX - LIMIT_MARGIN)
		violation("every wait ends", "the objects of %s keep growing", directory);
	Check(objects->count < OBJECTS_MAX && strlen(directory) < sizeof(object.directory));
	memcpy(object.directory, directory, strlen(directory) + 1);
	object.stored_ns = clock_os.wall_ns(&clock_os);
	if (objects == &world.bucket)
		oracle_note_upload(&object);
	object.stored_ns -=
		object.stored_ns % (objects == &world.bucket ? world.resolution_ns : NS_PER_S);
	*(there != NULL ? there : &objects->items[objects->count++]) = object;
	note_change(objects, &object, "stores");
}

void
objects_remove(Objects *objects, Object *object)
{
	if (object == NULL)
		return;
	note_change(objects, object, "removes");
	*object = objects->items[--objects->count];
}

void
objects_damage(Object *object)
{
	size_t length = object->content.length;
	uint8_t *data = memcpy(seed_allocate(length), object->content.data, length);
	uint64_t kind = below(4);

	if (kind < 2 || length == 0)
		length = kind == 0 || length == 0 ? 0 : below(length);
	else
		data[below(kind == 2 ? Min(sizeof(PartHeader), length) : length)] ^= 0x10;
	object->content = (Bytes){data, length};
	object->is_damaged = true;
	note_change(&world.bucket, object, "damages");
}

static int
compare_paths(const void *left, const void *right)
{
	const Object *a = left, *b = right;
	int order = strcmp(*a->directory != '\0' ? a->directory : a->name,
					   *b->directory != '\0' ? b->directory : b->name);

	return order != 0 ? order : strcmp(a->name, b->name);
}

void
objects_renew_times(Objects *objects, SimRandom *random)
{
	uint64_t now_ns = clock_os.wall_ns(&clock_os) / NS_PER_S * NS_PER_S;
	uint64_t kind = sim_below(random, 4), count = objects->count;
	uint64_t resolution_ns = sim_percent(random, 30) ? 60 * NS_PER_S : NS_PER_S;
	const Object *returned;

	if (count == 0)
		return;
	qsort(objects->items, count, sizeof(Object), compare_paths);
	returned = &objects->items[sim_below(random, count)];
	for (uint64_t i = 0; i < count; i++)
	{
		Object *object = &objects->items[i];

		if (kind < 3)
			object->stored_ns = now_ns - (kind == 0   ? count - i
										  : kind == 1 ? i
													  : sim_below(random, count)) *
											 NS_PER_S;
		else if (strcmp(object->directory, returned->directory) == 0)
			object->stored_ns = now_ns;
		object->stored_ns -= object->stored_ns % resolution_ns;
	}
}

/* ---- the back end ---- */

static Objects *
objects_at(const char *path)
{
	return (Objects *) (uintptr_t) path;
}

static bool
is_remote(const Storage *storage)
{
	return world.task != NULL && (objects_at(storage->path) == &world.bucket ||
								  objects_at(storage->path) == &world.elsewhere);
}

/* A request can also fail after it has taken effect. */
static bool
responds(Storage *storage)
{
	if (is_remote(storage) &&
		(world.weather == BUCKET_DOWN || (world.weather == BUCKET_FLAKY && percent(15))))
		return storage_fail(storage, "service unavailable");
	return true;
}

static bool
request(Storage *storage, uint64_t weight)
{
	uint64_t ns = (50 + weight / MIB * 5) * MS;

	if (!is_remote(storage))
		return true;
	if (world.weather == BUCKET_HANGS)
	{
		(void) task_sleep((weight > 0               ? 3600
						   : storage->timeout_s > 0 ? storage->timeout_s
													: 300) *
						  NS_PER_S);
		return storage_fail(storage, "timed out");
	}
	ns += below(4) * 50 * MS + (world.weather == BUCKET_SLOW ? (1 + weight / MIB) * NS_PER_S : 0);
	return task_sleep(ns) && responds(storage);
}

static bool
next_name(const char **names, char name[CATALOG_NAME_BYTES])
{
	size_t length = strcspn(*names, "\n");

	Check(length < CATALOG_NAME_BYTES);
	*(char *) mempcpy(name, *names, length) = '\0';
	*names += length + ((*names)[length] == '\n');
	return length > 0;
}

static bool
memory_list(Storage *storage, const char *directory, StorageVisitor *visit, void *arg)
{
	const Objects *objects = objects_at(storage->path);
	const char *seen[2 * HISTORIES_MAX];
	size_t seen_count = 0;
	bool good = request(storage, 0);

	for (uint32_t i = 0; i < objects->count && good; i++)
	{
		const Object *object = &objects->items[i];
		char name[CATALOG_NAME_BYTES];
		size_t n = 0;

		if (strcmp(object->directory, directory) == 0)
			good = visit(arg,
						 &(StorageEntry){object->name, object->content.length, object->stored_ns});
		else if (*directory == '\0')
		{
			while (n < seen_count && strcmp(seen[n], object->directory) != 0)
				n++;
			if (n < seen_count)
				continue;
			Check(seen_count < lengthof(seen));
			seen[seen_count++] = object->directory;
			(void) snprintf(name, sizeof(name), "%s/", object->directory);
			good = visit(arg, &(StorageEntry){.name = name});
		}
	}
	return good && responds(storage);
}

static bool
memory_list_all(Storage *storage, StorageVisitor *visit, void *arg)
{
	const Objects *objects = objects_at(storage->path);
	bool good = request(storage, 0);

	for (const Object *object = objects->items; object < objects->items + objects->count && good;
		 object++)
	{
		char name[sizeof(object->directory) + sizeof(object->name)],
			*end = stpcpy(name, object->directory);

		strcpy(stpcpy(end, end > name ? "/" : ""), object->name);
		good = visit(arg, &(StorageEntry){name, object->content.length, object->stored_ns});
	}
	return good && responds(storage);
}

/* A crypt remote fails on it, but delivers the others.  It has no checksums, so a put compares sizes. */
static bool
is_undecryptable(const Object *object)
{
	return object->is_damaged && world.seed % 2 == 1;
}

static bool
memory_get(Storage *storage, const char *directory, const char *names, uint64_t offset,
		   uint64_t bytes, StorageSink *sink, void *arg)
{
	char name[CATALOG_NAME_BYTES];
	bool good = request(storage, 0), has_failed = false;

	while (good && next_name(&names, name))
	{
		const Object *object = objects_find(objects_at(storage->path), directory, name);

		if (object != NULL && is_undecryptable(object))
			has_failed = true;
		/* rclone takes a failed HEAD for an absent object. */
		else if (object != NULL && offset < object->content.length && responds(storage))
			good = sink(arg, object->content.data + offset,
						Min(bytes, object->content.length - offset));
	}
	return good && (!has_failed || storage_fail(storage, "unexpected EOF"));
}

/* As in rclone, the files arrive in any order, and a failure does not stop the others. */
static PutResult
memory_put(Storage *storage, const char *directory, const char *names, const char *local,
		   bool replaces)
{
	Objects *objects = objects_at(storage->path);
	Object files[BATCH_PARTS_MAX];
	char name[CATALOG_NAME_BYTES];
	size_t count = 0;
	bool good = request(storage, 1), has_failed = !good, has_stored = false;

	while (good && next_name(&names, name))
	{
		const Object *file = objects_find(objects_at(local), "", name);

		if (file != NULL)
			files[count++] = *file;
		has_failed |= file == NULL;
	}
	while (count > 0)
	{
		Object *file = &files[below(count)];
		const Object *there = replaces ? NULL : objects_find(objects, directory, file->name);

		if (there != NULL)
			has_failed |=
				there->content.length != file->content.length ||
				(!is_undecryptable(there) &&
				 memcmp(there->content.data, file->content.data, file->content.length) != 0);
		else if (request(storage, file->weight) &&
				 objects_weight(objects) + file->weight <= world.bucket_bytes)
			objects_put(objects, directory, *file);
		else
			has_failed = true;
		has_stored |= there == NULL;
		*file = files[--count];
	}
	if (has_failed || !responds(storage))
		return PUT_FAILED;
	return has_stored ? PUT_STORED : PUT_EXISTED;
}

static bool
memory_put_stream(Storage *storage, const char *directory, const char *name, uint64_t bytes,
				  StorageSource *source, void *arg)
{
	static const uint8_t zeros[256];
	Object object = {.content = {zeros, bytes}};

	Check(bytes <= sizeof(zeros) && source == NULL && arg == NULL && next_name(&name, object.name));
	if (!request(storage, 0))
		return false;
	objects_put(objects_at(storage->path), directory, object);
	return responds(storage);
}

static bool
memory_remove(Storage *storage, const char *directory, const char *names)
{
	Objects *objects = objects_at(storage->path);
	char name[CATALOG_NAME_BYTES];
	bool good = request(storage, 0);

	if (!good || world.weather == BUCKET_KEEPS)
		return storage_fail(storage, "access denied");
	while (next_name(&names, name))
	{
		if (responds(storage))
			objects_remove(objects, objects_find(objects, directory, name));
		else
			good = false;
	}
	return good;
}

bool
objects_run_command(const Objects *staging, const Job *job)
{
	Storage storage = objects_storage(&world.bucket);
	const Object *staged = objects_find(staging, "", job->name);
	Object file;

	if (staged == NULL)
		return false;
	file = *staged;
	file.history_id = job->history_id;
	Check(strlen(job->prefix) + strlen(job->name) < sizeof(file.name));
	strcpy(stpcpy(file.name, job->prefix), job->name);
	if (!request(&storage, file.weight))
		return false;
	if (objects_find(&world.bucket, "", file.name) == NULL)
		objects_put(&world.bucket, "", file);
	return responds(&storage);
}

Storage
objects_storage(Objects *objects)
{
	static const StorageOps ops = {.list = memory_list,
								   .list_all = memory_list_all,
								   .get = memory_get,
								   .put = memory_put,
								   .put_stream = memory_put_stream,
								   .remove = memory_remove};

	return (Storage){.ops = &ops, .path = objects->path, .program = "memory"};
}
