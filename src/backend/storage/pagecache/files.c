/*
 * files.c
 *	  Makes, names and removes the data file and the map files.
 *
 * Each installed snapshot brings files of a new generation.  Only the generation in the control
 * record counts; files of any other one are garbage.
 *
 * src/backend/storage/pagecache/files.c
 */
#include "rusd.h"

#include <ctype.h>
#include <fcntl.h>

#include "pagecache_int.h"

#define DATA_PREFIX "data."
#define MAP_PREFIX "map."

/*
 * A search for a file to remove.  It only notes the name, because a folder must not change while it
 * is listed.
 */
typedef struct Search
{
	uint64_t generation; /* the generation whose files stay */
	char found[DATA_NAME_BYTES];
} Search;

void
data_file_name(char name[DATA_NAME_BYTES], uint64_t generation)
{
	(void) snprintf(name, DATA_NAME_BYTES, DATA_PREFIX "%" PRIu64, generation);
}

void
map_file_name(char name[DATA_NAME_BYTES], uint64_t generation, uint32_t which)
{
	(void) snprintf(name, DATA_NAME_BYTES, MAP_PREFIX "%" PRIu64 ".%" PRIu32, generation, which);
}

int
file_create(FileOps *fs, const char *name)
{
	int file = fs->open(fs, name, O_RDWR | O_CREAT);
	int result;

	if (file < 0)
		return file;
	result = fs->sync_dir(fs, ".");
	if (result == 0)
		return file;
	fs->close(fs, file);
	return result;
}

bool
data_file_parse(const char *name, uint64_t *generation)
{
	char again[DATA_NAME_BYTES];
	bool is_map = strncmp(name, MAP_PREFIX, strlen(MAP_PREFIX)) == 0;
	const char *number = name + strlen(is_map ? MAP_PREFIX : DATA_PREFIX);

	if (!is_map && strncmp(name, DATA_PREFIX, strlen(DATA_PREFIX)) != 0)
		return false;
	*generation = 0;
	for (; isdigit((unsigned char) *number); number++)
		*generation = *generation * 10 + (uint64_t) (*number - '0');
	if (is_map)
		map_file_name(again, *generation, number[0] == '.' && number[1] == '1');
	else
		data_file_name(again, *generation);
	return strcmp(name, again) == 0;
}

static void
look_at(void *arg, const char *name)
{
	Search *search = arg;
	uint64_t generation;

	if (search->found[0] == '\0' && data_file_parse(name, &generation) &&
		generation != search->generation)
		(void) snprintf(search->found, sizeof(search->found), "%s", name);
}

static void
note_newest(void *arg, const char *name)
{
	uint64_t *newest = arg;
	uint64_t generation;

	if (data_file_parse(name, &generation))
		*newest = Max(*newest, generation);
}

Status
data_files_find_newest(FileOps *fs, uint64_t *generation)
{
	*generation = 0;
	return fs_status(fs->list(fs, ".", note_newest, generation));
}

Status
data_files_remove_others(FileOps *fs, uint64_t generation)
{
	for (;;)
	{
		Search search = {.generation = generation};
		int result = fs->list(fs, ".", look_at, &search);

		if (result < 0 || search.found[0] == '\0')
			return fs_status(result);
		result = fs->unlink(fs, search.found);
		if (result < 0)
			return fs_status(result);
	}
}

int
data_files_remove(FileOps *fs, uint64_t generation)
{
	char names[3][DATA_NAME_BYTES];
	int failure = 0;

	data_file_name(names[0], generation);
	map_file_name(names[1], generation, 0);
	map_file_name(names[2], generation, 1);
	for (size_t i = 0; i < lengthof(names); i++)
	{
		int result = fs->unlink(fs, names[i]);

		if (result < 0 && result != -ENOENT)
			failure = result;
	}
	return failure;
}
