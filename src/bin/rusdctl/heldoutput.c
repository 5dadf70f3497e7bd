/*
 * heldoutput.c
 *	  Holds standard output back: first in memory, and then in a temporary file while there is space.
 *
 * src/bin/rusdctl/heldoutput.c
 */
#include "rusd_fe.h"

#include <unistd.h>

#include "base/port/scratch.h"
#include "ctl.h"
#include "heldoutput.h"

#define MEMORY_BYTES_MAX (16 << 20)
#define CHECK_INTERVAL_BYTES (1 << 20)
/* The file stays below this fraction of the free space, because the command needs some, too. */
#define FREE_SPACE_DIVISOR 4

static struct
{
	FILE *stream; /* NULL before the first use */
	bool is_in_file;
	char *memory;
	size_t memory_bytes;
	off_t check_at;
} held = {.check_at = MEMORY_BYTES_MAX};

does_not_return static void
fail_holding(void)
{
	if (!held.is_in_file)
		ctl_fail(EXIT_ERROR, "out of memory");
	ctl_fail(EXIT_ERROR, "could not keep the output in a temporary file in %s ($TMPDIR): %s",
			 scratch_directory(), strerror(errno));
}

static void
move_to(FILE *destination)
{
	if (fflush(held.stream) != 0 || ferror(held.stream))
		fail_holding();
	if (held.is_in_file)
	{
		char buffer[1 << 16];

		if (fseeko(held.stream, 0, SEEK_SET) != 0)
			fail_holding();
		while (!feof(held.stream) && !ferror(destination))
		{
			size_t length = fread(buffer, 1, sizeof(buffer), held.stream);

			if (ferror(held.stream))
				fail_holding();
			(void) fwrite(buffer, 1, length, destination);
		}
	}
	if (fclose(held.stream) != 0)
		fail_holding();
	if (held.memory != NULL)
		(void) fwrite(held.memory, 1, held.memory_bytes, destination);
	free(held.memory);
	held.memory = NULL;
	held.stream = destination;
	held.is_in_file = destination != stdout;
}

/* Returns stdout if there can be no temporary file. */
static FILE *
open_overflow(void)
{
	int descriptor = scratch_file(scratch_directory());
	FILE *file = descriptor >= 0 ? fdopen(descriptor, "w+") : NULL;

	if (file == NULL && descriptor >= 0)
		close(descriptor);
	return file != NULL ? file : stdout;
}

FILE *
held_stream(void)
{
	off_t size;

	if (held.stream == NULL &&
		(held.stream = open_memstream(&held.memory, &held.memory_bytes)) == NULL)
		fail_holding();
	if (held.stream == stdout || (size = ftello(held.stream)) < held.check_at)
		return held.stream;
	held.check_at = size + CHECK_INTERVAL_BYTES;
	if ((uint64_t) size > scratch_free_bytes(scratch_directory()) / FREE_SPACE_DIVISOR)
		move_to(stdout);
	else if (!held.is_in_file)
		move_to(open_overflow());
	return held.stream;
}

bool
held_discard(void)
{
	if (held.stream == stdout)
		return false;
	if (held.stream != NULL)
		(void) fclose(held.stream);
	free(held.memory);
	memset(&held, 0, sizeof(held));
	held.check_at = MEMORY_BYTES_MAX;
	return true;
}

void
held_release(void)
{
	if (held.stream != NULL && held.stream != stdout)
		move_to(stdout);
}
