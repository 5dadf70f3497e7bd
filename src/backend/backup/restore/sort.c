/*
 * sort.c
 *	  External merge sort of key versions: sorted runs in a temporary file, merged by a binary heap.
 *
 * Small versions are copied into the runs, so that the merge reads sequentially.  Large ones keep
 * pointing into the source.
 *
 * src/backend/backup/restore/sort.c
 */
#include "rusd.h"

#include <unistd.h>

#include "backup/restore/sort.h"
#include "base/port/fs.h"

#define COPY_BYTES_MAX 4096
#define ITEM_BYTES_MAX (sizeof(ImportedVersion) + COPY_BYTES_MAX)

typedef struct SortRun
{
	ImportedVersion head; /* the lowest version that is not merged yet */
	uint64_t next;        /* file offset of the item after it */
	uint64_t end;
	uint64_t window_begin;
	uint64_t window_end;
	uint8_t window[8 * ITEM_BYTES_MAX];
} SortRun;

struct VersionSort
{
	FILE *file;
	uint64_t file_bytes;
	SortRun **runs; /* a min-heap during the merge */
	size_t run_count;
	size_t run_bytes;
	size_t pending_bytes;
	size_t pending_count;
	ImportedVersion pending[]; /* the next run; these still point into the source */
};

static size_t
copied_bytes(const ImportedVersion *version)
{
	size_t bytes = version->key.length + version->value.length;

	return bytes <= COPY_BYTES_MAX ? bytes : 0;
}

/* Orders by key, and then from the oldest version to the newest. */
static int
sort_compare(const void *left, const void *right)
{
	const ImportedVersion *a = left;
	const ImportedVersion *b = right;
	int order = compare_bytes(a->key, b->key);

	if (order != 0)
		return order;
	if (a->main != b->main)
		return a->main < b->main ? -1 : 1;
	return a->sub < b->sub ? -1 : a->sub > b->sub;
}

VersionSort *
version_sort_create(int file, size_t run_bytes)
{
	VersionSort *sort = calloc(1, sizeof(*sort) + run_bytes + sizeof(ImportedVersion));

	if (sort == NULL || (sort->file = fdopen(file, "w")) == NULL)
	{
		close(file);
		free(sort);
		return NULL;
	}
	sort->run_bytes = run_bytes;
	return sort;
}

void
version_sort_destroy(VersionSort *sort)
{
	if (sort == NULL)
		return;
	(void) fclose(sort->file);
	while (sort->run_count > 0)
		free(sort->runs[--sort->run_count]);
	free(sort->runs);
	free(sort);
}

static bool
sort_write(VersionSort *sort, Bytes bytes)
{
	sort->file_bytes += bytes.length;
	return bytes.length == 0 || fwrite(bytes.data, bytes.length, 1, sort->file) == 1;
}

/* Loads the next item of the run into its head. */
static Status
sort_advance(const VersionSort *sort, SortRun *run)
{
	const uint8_t *item;

	if (run->next == run->end)
		return RUSD_END;
	if (Min(run->next + ITEM_BYTES_MAX, run->end) > run->window_end)
	{
		size_t length = Min(sizeof(run->window), run->end - run->next);

		if (pread(fileno(sort->file), run->window, length, (off_t) run->next) != (ssize_t) length)
			return RUSD_IO;
		run->window_begin = run->next;
		run->window_end = run->next + length;
	}
	item = run->window + (run->next - run->window_begin);
	memcpy(&run->head, item, sizeof(run->head));
	if (copied_bytes(&run->head) > 0)
	{
		run->head.key.data = item + sizeof(run->head);
		run->head.value.data = run->head.key.data + run->head.key.length;
	}
	run->next += sizeof(run->head) + copied_bytes(&run->head);
	return RUSD_OK;
}

static Status
sort_write_run(VersionSort *sort)
{
	SortRun **runs = realloc(sort->runs, (sort->run_count + 1) * sizeof(SortRun *));
	SortRun *run;

	if (runs == NULL)
		return RUSD_NO_MEMORY;
	sort->runs = runs;
	run = runs[sort->run_count++] = calloc(1, sizeof(*run));
	if (run == NULL)
		return RUSD_NO_MEMORY;
	run->next = sort->file_bytes;
	qsort(sort->pending, sort->pending_count, sizeof(ImportedVersion), sort_compare);
	for (size_t i = 0; i < sort->pending_count; i++)
	{
		const ImportedVersion *version = &sort->pending[i];

		if (!sort_write(sort, (Bytes){(const uint8_t *) version, sizeof(*version)}) ||
			(copied_bytes(version) > 0 &&
			 !(sort_write(sort, version->key) && sort_write(sort, version->value))))
			return fs_status(-errno);
	}
	run->end = sort->file_bytes;
	sort->pending_count = sort->pending_bytes = 0;
	return fflush(sort->file) == 0 ? sort_advance(sort, run) : fs_status(-errno);
}

Status
version_sort_add(VersionSort *sort, const ImportedVersion *version)
{
	sort->pending[sort->pending_count++] = *version;
	sort->pending_bytes += sizeof(*version) + version->key.length + version->value.length;
	return sort->pending_bytes < sort->run_bytes ? RUSD_OK : sort_write_run(sort);
}

static void
sort_sift_down(VersionSort *sort, size_t parent)
{
	SortRun **runs = sort->runs;

	for (size_t child; (child = 2 * parent + 1) < sort->run_count; parent = child)
	{
		SortRun *run = runs[parent];

		if (child + 1 < sort->run_count &&
			sort_compare(&runs[child + 1]->head, &runs[child]->head) < 0)
			child++;
		if (sort_compare(&run->head, &runs[child]->head) <= 0)
			return;
		runs[parent] = runs[child];
		runs[child] = run;
	}
}

Status
version_sort_finish(VersionSort *sort, Status (*visit)(void *arg, const ImportedVersion *version),
					void *arg)
{
	Status status = sort->pending_count > 0 ? sort_write_run(sort) : RUSD_OK;

	for (size_t i = sort->run_count / 2; status == RUSD_OK && i-- > 0;)
		sort_sift_down(sort, i);
	while (status == RUSD_OK && sort->run_count > 0)
	{
		ImportedVersion version = sort->runs[0]->head;
		uint8_t copy[COPY_BYTES_MAX];

		/* Advancing may replace the window. */
		if (copied_bytes(&version) > 0)
		{
			version.key.data = memcpy(copy, version.key.data, copied_bytes(&version));
			version.value.data = copy + version.key.length;
		}
		status = sort_advance(sort, sort->runs[0]);
		if (status == RUSD_END)
		{
			SortRun *finished = sort->runs[0];

			sort->runs[0] = sort->runs[--sort->run_count];
			free(finished);
			status = RUSD_OK;
		}
		if (status != RUSD_OK)
			break;
		sort_sift_down(sort, 0);
		if (sort->run_count == 0 || compare_bytes(version.key, sort->runs[0]->head.key) != 0)
			status = visit(arg, &version);
	}
	return status;
}
