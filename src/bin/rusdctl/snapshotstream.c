/*
 * snapshotstream.c
 *	  Snapshots that are compressed or pass through a pipe.
 *
 * Readers need random access, so they get a temporary copy.  It has no name, and so vanishes however
 * the program ends.
 *
 * src/bin/rusdctl/snapshotstream.c
 */
#include "rusd_fe.h"

#include <fcntl.h>
#include <libgen.h>
#include <sys/stat.h>
#include <unistd.h>
#include <zstd.h>

#include "base/port/fs.h"
#include "base/port/scratch.h"
#include "ctl.h"
#include "decompress.h"
#include "etcdformat/bolt/digest.h"
#include "snapshotstream.h"

/* A copy leaves this much disk space, or 1/16 of what was free, to a member on the same disk. */
#define RESERVE_BYTES_MAX (256 << 20)
#define RESERVE_DIVISOR 16
/* More than the digest, because some commands accept a whole database that has none. */
#define HELD_BYTES ((size_t) 2 * BOLT_DIGEST_BYTES)

/* The parent process may have made an inherited descriptor non-blocking. */
static bool
can_retry(int file, short event)
{
	return errno == EINTR ||
		   (errno == EAGAIN && poll(&(struct pollfd){.fd = file, .events = event}, 1, -1) >= 0);
}

bool
write_whole(int file, Bytes data)
{
	while (data.length > 0)
	{
		ssize_t written = write(file, data.data, data.length);

		if (written < 0 && !can_retry(file, POLLOUT))
			return false;
		bytes_skip(&data, (size_t) Max(written, 0));
	}
	return true;
}

/* ==== reading ==== */

static struct
{
	const char *directory;
	int input, file;
	uint64_t bytes;
	int64_t reserve;
	char name[PATH_MAX];
	char path[32]; /* "": there is no copy */
} copy;

int
snapshot_scratch(const char **directory)
{
	int file;

	while ((file = scratch_file(*directory)) < 0 && errno == ENOENT && strcmp(*directory, ".") != 0)
		*directory = dirname(ctl_printf("%s", *directory));
	if (file < 0)
		ctl_fail(EXIT_IO, "could not create a temporary file in %s: %s", *directory,
				 strerror(errno));
	return file;
}

static ssize_t
copy_read(Decompress *job, uint8_t *buffer, size_t size)
{
	size_t length = 0;

	for (ssize_t got = 1; got != 0 && length < size; length += (size_t) Max(got, 0))
		if ((got = read(copy.input, buffer + length, size - length)) < 0 &&
			!can_retry(copy.input, POLLIN))
		{
			(void) snprintf(job->message, sizeof(job->message), "%s", strerror(errno));
			return -1;
		}
	return (ssize_t) length;
}

static bool
copy_write(Decompress *job, Bytes data)
{
	int64_t free_bytes = fs_free_bytes(copy.file);

	if (free_bytes >= 0 && free_bytes < copy.reserve + (int64_t) data.length)
		errno = ENOSPC;
	else if (write_whole(copy.file, data))
	{
		copy.bytes += data.length;
		return true;
	}
	(void) snprintf(job->message, sizeof(job->message),
					"could not write an uncompressed copy in %.300s%s: %s after %s", copy.directory,
					strcmp(copy.directory, scratch_directory()) == 0 ? " ($TMPDIR)" : "",
					strerror(errno), human_bytes(copy.bytes));
	return false;
}

bool
snapshot_is_pipe(const char *path)
{
	struct stat about;

	return stat(path, &about) == 0 && (S_ISFIFO(about.st_mode) || S_ISSOCK(about.st_mode));
}

/* Returns -1 if the path needs no copy.  Its reader then reports any error. */
static int
open_packed(const char *path)
{
	uint8_t magic[COMPRESSION_MAGIC_BYTES];
	bool is_pipe = snapshot_is_pipe(path);
	/* /dev/stdin cannot be opened if it is a socket, or another user's, as under sudo. */
	bool is_stdin = strcmp(path, "/dev/stdin") == 0;
	int file = is_stdin ? dup(STDIN_FILENO) : open(path, O_RDONLY | (is_pipe ? 0 : O_NONBLOCK));

	if (file < 0 && is_pipe)
		ctl_fail(EXIT_ERROR, "%s: %s", path, strerror(errno));
	if (file < 0 || is_pipe ||
		(pread(file, magic, sizeof(magic), 0) == (ssize_t) sizeof(magic) &&
		 (compression_of((Bytes){magic, sizeof(magic)}) != COMPRESSION_NONE ||
		  (is_stdin && access(path, R_OK) != 0))))
		return file;
	close(file);
	return -1;
}

static const char *
unpack(const char *path, const char *scratch, bool may_be_corrupt)
{
	Decompress job = {.read = copy_read, .write = copy_write};
	Status status;

	if (*copy.path != '\0' && strcmp(path, copy.name) == 0)
		return copy.path;
	/* What a copy contains is not decompressed again. */
	if (strcmp(path, copy.path) == 0 || (copy.input = open_packed(path)) < 0)
		return path;
	Check(*copy.path == '\0');
	copy.directory = scratch;
	copy.file = snapshot_scratch(&copy.directory);
	copy.bytes = 0;
	copy.reserve = Min(fs_free_bytes(copy.file) / RESERVE_DIVISOR, RESERVE_BYTES_MAX);
	(void) snprintf(copy.name, sizeof(copy.name), "%s", path);
	(void) snprintf(copy.path, sizeof(copy.path), "/proc/self/fd/%d", copy.file);
	status = decompress(&job);
	close(copy.input);
	if (status == RUSD_OK)
		return copy.path;
	if (status != RUSD_DAMAGED || !may_be_corrupt)
		ctl_fail(status == RUSD_IO ? EXIT_IO : EXIT_ERROR, "%s: %s", path, job.message);
	snapshot_drop_copy();
	return NULL;
}

const char *
snapshot_unpack(const char *path, const char *scratch)
{
	return unpack(path, scratch, false);
}

const char *
snapshot_try_unpack(const char *path, const char *scratch)
{
	return unpack(path, scratch, true);
}

void
snapshot_drop_copy(void)
{
	if (*copy.path != '\0')
		close(copy.file);
	*copy.path = '\0';
}

const char *
snapshot_name(const char *path)
{
	return *copy.path != '\0' && strcmp(path, copy.path) == 0 ? copy.name : path;
}

/* ==== writing ==== */

static struct
{
	int file;
	const char *name;
	ZSTD_CCtx *zstd; /* NULL: uncompressed */
	Digest *digest;
	uint8_t held[HELD_BYTES]; /* the latest bytes, neither hashed nor written */
	size_t held_length;
} output;

void
snapshot_stream_begin(int file, const char *name, bool compresses)
{
	output.file = file;
	output.name = name;
	output.digest = digest_begin();
	if (output.digest == NULL || (compresses && (output.zstd = ZSTD_createCCtx()) == NULL))
		ctl_fail(EXIT_ERROR, "out of memory");
	if (compresses)
		Check(!ZSTD_isError(ZSTD_CCtx_setParameter(output.zstd, ZSTD_c_checksumFlag, 1)));
}

static void
emit(Bytes data, ZSTD_EndDirective directive)
{
	uint8_t buffer[64 * 1024];
	ZSTD_inBuffer in = {data.data, data.length, 0};
	size_t unflushed = 0;

	do
	{
		ZSTD_outBuffer out = {buffer, sizeof(buffer), 0};

		if (output.zstd != NULL &&
			ZSTD_isError(unflushed = ZSTD_compressStream2(output.zstd, &out, &in, directive)))
			ctl_fail(EXIT_ERROR, "could not compress: %s", ZSTD_getErrorName(unflushed));
		if (!write_whole(output.file, output.zstd != NULL ? (Bytes){buffer, out.pos} : data))
			ctl_fail(EXIT_IO, "%s: %s", output.name, strerror(errno));
	} while (output.zstd != NULL && (directive == ZSTD_e_end ? unflushed > 0 : in.pos < in.size));
}

static void
hash_and_emit(const uint8_t *data, size_t length)
{
	digest_add(output.digest, data, length);
	emit((Bytes){data, length}, ZSTD_e_continue);
}

void
snapshot_stream_write(Bytes data)
{
	size_t kept = Min(data.length, HELD_BYTES);
	size_t released = output.held_length - Min(output.held_length, HELD_BYTES - kept);

	if (data.length == 0)
		return;
	hash_and_emit(output.held, released);
	hash_and_emit(data.data, data.length - kept);
	output.held_length -= released;
	memmove(output.held, output.held + released, output.held_length);
	memcpy(output.held + output.held_length, data.data + data.length - kept, kept);
	output.held_length += kept;
}

void
snapshot_stream_end(void)
{
	const size_t tail = HELD_BYTES - BOLT_DIGEST_BYTES;
	uint8_t found[BOLT_DIGEST_BYTES];

	digest_add(output.digest, output.held, tail);
	digest_end(output.digest, found);
	if (output.held_length < HELD_BYTES || memcmp(found, output.held + tail, sizeof(found)) != 0)
		ctl_fail(EXIT_INTERRUPTED, "the snapshot does not end with its sha256 checksum: it is "
								   "truncated or corrupt");
	emit((Bytes){output.held, HELD_BYTES}, ZSTD_e_end);
	ZSTD_freeCCtx(output.zstd);
}
