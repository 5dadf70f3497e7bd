/*
 * dead.c
 *	  Keeps dead pages until nobody can read them any more [pagecache-2].
 *
 * Applier only, in private memory.
 *
 * Dead pages wait in a queue until the root of their death is published.  Then each is looked at
 * once.  If no pinned root can see it, it becomes free.  Otherwise it goes into the bucket of the
 * highest pinned root that can see it.  When that root is not pinned any more, the pages of its
 * bucket are looked at again.  So a page costs one look when it dies and one for each pin that held
 * it.  Nothing ever searches all dead pages, so a snapshot that is held for an hour does not make
 * puts slower.
 *
 * While its root stays pinned, a bucket need not be looked at again.  New readers pin the newest
 * published root, and that root does not reach the dead pages.
 *
 * src/backend/pagecache/dead.c
 */
#include "rusd.h"

#include "pagecache_int.h"

#define DEAD_AHEAD 16

/* The dead pages that the reader of one root can see. */
struct DeadBucket
{
	uint64_t root;
	DeadList list;
};

static void
list_push(DeadList *list, DeadPage page)
{
	if (list->count == list->capacity)
	{
		if (list->first > list->capacity / 2)
		{
			memmove(list->pages, list->pages + list->first,
					(list->count - list->first) * sizeof(DeadPage));
			list->count -= list->first;
			list->first = 0;
		}
		else
		{
			uint64_t capacity = Max(list->capacity * 2, 64);
			DeadPage *pages = realloc(list->pages, capacity * sizeof(DeadPage));

			/*
			 * If there is no memory for the list, the page cannot be noted, and would never become
			 * free.  So the process ends, and the recovery frees the page.
			 */
			Check(pages != NULL);
			list->pages = pages;
			list->capacity = capacity;
		}
	}
	list->pages[list->count++] = page;
}

void
dead_add(DeadPages *dead, DeadPage page)
{
	list_push(&dead->queue, page);
	dead->count++;
}

void
dead_destroy(DeadPages *dead)
{
	for (uint32_t i = 0; i < dead->bucket_count; i++)
		free(dead->buckets[i].list.pages);
	free(dead->buckets);
	free(dead->queue.pages);
}

/* Returns the bucket of a root, and makes one if there is none. */
static DeadBucket *
bucket_of(DeadPages *dead, uint64_t root)
{
	uint32_t place = dead->bucket_count;

	/* The place is nearly always at the end. */
	while (place > 0 && dead->buckets[place - 1].root > root)
		place--;
	if (place > 0 && dead->buckets[place - 1].root == root)
		return &dead->buckets[place - 1];
	if (dead->bucket_count == dead->bucket_capacity)
	{
		uint32_t capacity = Max(dead->bucket_capacity * 2, 16);
		DeadBucket *buckets = realloc(dead->buckets, capacity * sizeof(DeadBucket));

		Check(buckets != NULL);
		dead->buckets = buckets;
		dead->bucket_capacity = capacity;
	}
	memmove(&dead->buckets[place + 1], &dead->buckets[place],
			(dead->bucket_count - place) * sizeof(DeadBucket));
	dead->bucket_count++;
	memset(&dead->buckets[place], 0, sizeof(DeadBucket));
	dead->buckets[place].root = root;
	return &dead->buckets[place];
}

/* Removes the buckets of all roots that are not pinned any more, and returns their pages. */
static DeadList
take_unpinned(DeadPages *dead, const PinSet *pins)
{
	uint32_t kept = 0;
	DeadList loose = {0};

	for (uint32_t i = 0; i < dead->bucket_count; i++)
	{
		DeadBucket *bucket = &dead->buckets[i];

		if (pinset_has(pins, bucket->root))
		{
			dead->buckets[kept++] = *bucket;
			continue;
		}
		for (uint64_t j = 0; j < bucket->list.count; j++)
			list_push(&loose, bucket->list.pages[j]);
		free(bucket->list.pages);
	}
	dead->bucket_count = kept;
	return loose;
}

/* Makes the first page of the list free, or puts it into the bucket of the root that can still see it. */
static void
settle_first(DeadPages *dead, DeadList *list, const PinSet *pins, MakeFree make_free,
			 PageSpace *space)
{
	DeadPage page = list->pages[list->first++];
	uint64_t holder = pinset_holder(pins, page.death);

	/* The states of dead pages lie far apart.  So the processor fetches a later one meanwhile. */
	if (list->first + DEAD_AHEAD < list->count)
		prefetch(page_meta_of(dead->shm, list->pages[list->first + DEAD_AHEAD].page));
	if (holder != 0 && holder >= page.birth)
		list_push(&bucket_of(dead, holder)->list, page);
	else if (make_free(space, page.page))
		dead->count--;
	else /* Nobody pins root 0, so the page is tried again next time. */
		list_push(&bucket_of(dead, 0)->list, page);
}

void
dead_settle(DeadPages *dead, const PinSet *pins, uint64_t root, MakeFree make_free,
			PageSpace *space)
{
	DeadList loose = take_unpinned(dead, pins);
	DeadList *queue = &dead->queue;
	/* Until the first root without a page is published, new readers can still reach the page. */
	uint64_t last_death = Min(root - 1, pins->results_floor);

	while (loose.first < loose.count)
		settle_first(dead, &loose, pins, make_free, space);
	free(loose.pages);
	while (queue->first < queue->count && queue->pages[queue->first].death <= last_death)
		settle_first(dead, queue, pins, make_free, space);
	if (queue->first == queue->count)
		queue->first = queue->count = 0;
}
