/*
 * spill.c
 *	  Bounds the memory of offline commands, whatever the size of the data.
 *
 * History arrives in revision order, so it updates the key index at random.  With checkpoints and
 * buffer eviction, nearly every key would copy, write and sync a leaf.  Instead the store is built
 * in place, as a single root, in a mapped temporary file.  The OS page cache then is the buffer
 * pool, and the kernel reclaims it as needed.
 *
 * Mapped pages still count as resident and need page tables, so they are unmapped when there are
 * too many.  A CPU timer triggers the check, because a single entry or hash step can visit any
 * amount of data.  MADV_DONTNEED does not change the contents of a shared mapping.
 *
 * src/backend/backup/restore/spill.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <unistd.h>

#include "backup/restore/spill.h"
#include "base/port/forbidden.h"
#include "base/port/mapped.h"
#include "base/port/scratch.h"

#define RESIDENT_BYTES_MAX (UINT64_C(96) << 20)
#define CHECK_INTERVAL_US 1000

static struct
{
	volatile sig_atomic_t is_active;
	const void *volatile watched[SPILL_WATCHED_MAX]; /* Shm */
	const void *volatile files[SPILL_WATCHED_MAX];   /* Bytes */
	Bytes source;
	int statm;
	uint64_t pages_max;
	char location[PATH_MAX]; /* ends the message about SIGBUS */
} spill;

static void
spill_replace(const void *volatile *slots, const void *old, const void *new)
{
	size_t i = 0;

	while (i < SPILL_WATCHED_MAX && slots[i] != old)
		i++;
	Check(i < SPILL_WATCHED_MAX || new == NULL);
	/* The timer must see what `new` points to. */
	atomic_signal_fence(memory_order_seq_cst);
	if (i < SPILL_WATCHED_MAX)
		slots[i] = new;
}

void
spill_watch(const Shm *shm)
{
	spill_replace(spill.watched, NULL, shm);
}

void
spill_forget(const Shm *shm)
{
	spill_replace(spill.watched, shm, NULL);
}

void
spill_watch_file(const Bytes *mapping)
{
	spill_replace(spill.files, NULL, mapping);
}

void
spill_forget_file(const Bytes *mapping)
{
	spill_replace(spill.files, mapping, NULL);
}

bool
spill_frames(Shm *shm, const char *directory)
{
	uint64_t bytes = shm->layout.frame_count * SHM_FRAME_BYTES - SPILL_AFTER_BYTES;
	uint8_t *frames = shm->frames + SPILL_AFTER_BYTES;
	void *mapping = MAP_FAILED;
	int file = scratch_file(directory);

	Check(shm->layout.frame_count * SHM_FRAME_BYTES > SPILL_AFTER_BYTES);
	spill_watch(shm);
	if (file < 0)
		return false;
	(void) snprintf(spill.location, sizeof(spill.location), " (temporary files are in %s)",
					directory);
	/* A failed mmap() with MAP_FIXED could leave a hole. */
	if (ftruncate(file, (off_t) bytes) == 0)
		mapping = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
	close(file);
	if (mapping == MAP_FAILED)
		return false;
	Check(mremap(mapping, bytes, bytes, MREMAP_MAYMOVE | MREMAP_FIXED, frames) == frames);
	(void) madvise(frames, bytes, MADV_RANDOM);
	return true;
}

/* Returns the third field of /proc/self/statm, or 0.  Async-signal-safe. */
static uint64_t
resident_shared_pages(void)
{
	char text[128];
	ssize_t length = pread(spill.statm, text, sizeof(text), 0);
	uint64_t pages = 0;
	int field = 0;

	for (ssize_t i = 0; i < length; i++)
	{
		if (text[i] == ' ')
			field++;
		else if (field == 2)
			pages = 10 * pages + (uint64_t) (text[i] - '0');
	}
	return pages;
}

static void
unmap_pages(const uint8_t *mapping, uint64_t bytes)
{
	if (mapping != NULL)
		(void) madvise((void *) (uintptr_t) mapping, bytes, MADV_DONTNEED);
}

static void
spill_on_timer(int number)
{
	int saved_errno = errno;

	(void) number;
	if (spill.is_active && resident_shared_pages() > spill.pages_max)
	{
		unmap_pages(spill.source.data, spill.source.length);
		for (size_t i = 0; i < SPILL_WATCHED_MAX; i++)
		{
			const Shm *shm = spill.watched[i];
			const Bytes *file = spill.files[i];

			if (file != NULL)
				unmap_pages(file->data, file->length);
			if (shm == NULL)
				continue;
			unmap_pages(shm->file_pages, shm->layout.frame_count * SHM_FRAME_BYTES);
			unmap_pages(shm->frames, shm->layout.frame_count * SHM_FRAME_BYTES);
		}
	}
	errno = saved_errno;
}

static void
spill_on_bus_error(int number)
{
	static const char message[] = "rusd: could not read the source or write a temporary file: the "
								  "disk is full or failing, or the source was truncated";

	(void) number;
	mapped_copy_abort();
	(void) !write(STDERR_FILENO, message, sizeof(message) - 1);
	(void) !write(STDERR_FILENO, spill.location, strlen(spill.location));
	(void) !write(STDERR_FILENO, "\n", 1);
	quick_exit(1); /* rusdctl removes its unfinished output */
}

void
spill_begin(Bytes source)
{
	struct sigaction on_timer = {.sa_handler = spill_on_timer, .sa_flags = SA_RESTART};
	struct sigaction on_bus_error = {.sa_handler = spill_on_bus_error};
	struct timeval interval = {.tv_usec = CHECK_INTERVAL_US};

	spill.source = source;
	spill.pages_max = RESIDENT_BYTES_MAX / (uint64_t) sysconf(_SC_PAGESIZE);
	/* Without /proc or the timer, pages stay mapped until the kernel needs the memory. */
	spill.statm = open("/proc/self/statm", O_RDONLY | O_CLOEXEC);
	spill.is_active = true;
	Check(sigaction(SIGPROF, &on_timer, NULL) == 0 && sigaction(SIGBUS, &on_bus_error, NULL) == 0);
	if (call_is_survivable(SYS_setitimer))
		(void) setitimer(ITIMER_PROF, &(struct itimerval){interval, interval}, NULL);
}

void
spill_end(void)
{
	if (!spill.is_active)
		return;
	spill.is_active = false;
	spill.source = (Bytes){0};
	for (size_t i = 0; i < SPILL_WATCHED_MAX; i++)
		spill.watched[i] = NULL;
	if (call_is_survivable(SYS_setitimer))
		(void) setitimer(ITIMER_PROF, &(struct itimerval){0}, NULL);
	if (spill.statm >= 0)
		close(spill.statm);
}
