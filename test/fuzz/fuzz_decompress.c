/*
 * fuzz_decompress.c
 *	  Any bytes as a snapshot stream, and as the content of one.
 *
 * The output does not depend on the size of the reads.  What was compressed comes back, and is
 * refused if its end is missing.
 *
 * test/fuzz/fuzz_decompress.c
 */
#include "rusd.h"

#include <zstd.h>

#include "../../src/bin/rusdctl/decompress.h"
#include "base/port/crc32c.h"

/* Stands for the free disk space. */
#define OUTPUT_BYTES_MAX (1 << 20)

extern int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

typedef struct Run
{
	Bytes input;
	size_t read_max;
	size_t written;
	uint32_t crc;
	Status status;
} Run;

static ssize_t
read_input(Decompress *job, uint8_t *buffer, size_t size)
{
	Run *run = job->arg;
	size_t length = Min(Min(size, run->read_max), run->input.length);

	if (length > 0)
	{
		memcpy(buffer, run->input.data, length);
		bytes_skip(&run->input, length);
	}
	return (ssize_t) length;
}

static bool
write_output(Decompress *job, Bytes data)
{
	Run *run = job->arg;

	run->crc = crc32c(run->crc, data.data, data.length);
	run->written += data.length;
	if (run->written > OUTPUT_BYTES_MAX)
		(void) snprintf(job->message, sizeof(job->message), "no space");
	return run->written <= OUTPUT_BYTES_MAX;
}

static Run
decompressed(const uint8_t *data, size_t size, size_t read_max)
{
	Run run = {.input = {data, size}, .read_max = read_max};
	Decompress job = {.read = read_input, .write = write_output, .arg = &run};

	run.status = decompress(&job);
	Check((run.status == RUSD_OK) == (*job.message == '\0'));
	Check(run.status != RUSD_OK || run.input.length == 0);
	return run;
}

static void
check_round_trip(const uint8_t *data, size_t size)
{
	uint8_t *frame = malloc(ZSTD_compressBound(size));
	size_t length;
	Run run;

	Check(frame != NULL);
	length = ZSTD_compress(frame, ZSTD_compressBound(size), data, size, 1);
	run = decompressed(frame, length, SIZE_MAX);
	Check(run.status == RUSD_OK && run.written == size && run.crc == crc32c(0, data, size));
	length = COMPRESSION_MAGIC_BYTES + run.crc % (length - COMPRESSION_MAGIC_BYTES);
	Check(decompressed(frame, length, SIZE_MAX).status == RUSD_DAMAGED);
	free(frame);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	Run whole = decompressed(data, size, SIZE_MAX);
	Run pieces = decompressed(data, size, COMPRESSION_MAGIC_BYTES + size % 13);

	/* libzstd checks a frame that it has in one piece by slightly different rules. */
	if (whole.status == RUSD_OK && pieces.status == RUSD_OK)
		Check(whole.written == pieces.written && whole.crc == pieces.crc);
	if (compression_of((Bytes){data, size}) != COMPRESSION_ZSTD)
		Check((whole.status == RUSD_OK) == (pieces.status == RUSD_OK));
	if (size > 0 && size <= OUTPUT_BYTES_MAX)
		check_round_trip(data, size);
	return 0;
}
