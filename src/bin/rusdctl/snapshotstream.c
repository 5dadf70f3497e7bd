/*
 * snapshotstream.c
 *	  Snapshots that are compressed or pass through a pipe.
 *
 * Readers need random access, so they get a temporary copy.  It has no name, and so vanishes however
 * the program ends.  A save needs only a few pages of a file, and gets them without a copy.
 *
 * src/bin/rusdctl/snapshotstream.c
 */
#include "rusd_fe.h"

#include <fcntl.h>
#include <libgen.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>
#include <zstd.h>

#include "base/port/fs.h"
#include "base/port/scratch.h"
#include "ctl.h"
#include "decompress.h"
#include "etcdformat/bolt/digest.h"
#include "etcdformat/bolt/schema.h"
#include "snapshotstream.h"

/* A copy leaves this much disk space, or 1/16 of what was free, to a member on the same disk. */
#define RESERVE_BYTES_MAX (256 << 20)
#define RESERVE_DIVISOR 16
/* Covers both meta pages at 64 KiB, the largest page size of etcd's platforms. */
#define HEAD_BYTES (128 << 10)
/* Each block of a compressed file costs a pass from its start, and a lookup touches few blocks. */
#define PEEK_BLOCK_BYTES ((uint64_t) 4 << 20)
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
	int file;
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
read_input(Decompress *job, uint8_t *buffer, size_t size)
{
	const int input = *(int *) job->arg;
	size_t length = 0;

	for (ssize_t got = 1; got != 0 && length < size; length += (size_t) Max(got, 0))
		if ((got = read(input, buffer + length, size - length)) < 0 && !can_retry(input, POLLIN))
		{
			(void) snprintf(job->message, sizeof(job->message), "%s", strerror(errno));
			return -1;
		}
	return (ssize_t) length;
}

/* An empty or unreadable file is left to its reader. */
static void
check_format(int file, const char *name)
{
	uint8_t head[HEAD_BYTES];
	ssize_t length = pread(file, head, sizeof(head), 0);
	BoltFile database = {.bytes = {head, (size_t) Max(length, 0)}};

	if (length > 0 && bolt_choose_meta(&database) != RUSD_OK)
		ctl_fail(EXIT_ERROR,
				 "%s: %s: rusdctl reads snapshots that are plain, or compressed once with zstd or "
				 "gzip; unpack a zip, tar, xz or encrypted file first",
				 name, database.message);
}

static bool
copy_write(Decompress *job, Bytes data)
{
	int64_t free_bytes = fs_free_bytes(copy.file);

	if (free_bytes >= 0 && free_bytes < copy.reserve + (int64_t) data.length)
		errno = ENOSPC;
	else if (write_whole(copy.file, data))
	{
		if (copy.bytes < HEAD_BYTES && copy.bytes + data.length >= HEAD_BYTES)
			check_format(copy.file, copy.name);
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
	check_format(file, path);
	close(file);
	return -1;
}

const char *
snapshot_unpack(const char *path, const char *scratch)
{
	int input;
	Decompress job = {.read = read_input, .write = copy_write, .arg = &input};
	Status status;

	/* What a copy contains is not decompressed again. */
	if (*copy.path != '\0' && (strcmp(path, copy.name) == 0 || strcmp(path, copy.path) == 0))
		return copy.path;
	if ((input = open_packed(path)) < 0)
		return path;
	Check(*copy.path == '\0');
	copy.directory = scratch;
	copy.file = snapshot_scratch(&copy.directory);
	copy.reserve = Min(fs_free_bytes(copy.file) / RESERVE_DIVISOR, RESERVE_BYTES_MAX);
	(void) snprintf(copy.name, sizeof(copy.name), "%s", path);
	(void) snprintf(copy.path, sizeof(copy.path), "/proc/self/fd/%d", copy.file);
	status = decompress(&job);
	close(input);
	if (status != RUSD_OK)
		ctl_fail(status == RUSD_IO ? EXIT_IO : EXIT_ERROR, "%s: %s", path, job.message);
	check_format(copy.file, path);
	return copy.path;
}

const char *
snapshot_name(const char *path)
{
	return *copy.path != '\0' && strcmp(path, copy.path) == 0 ? copy.name : path;
}

/* ==== reading a few pages ==== */

static struct
{
	const char *path;
	int input;
	bool is_compressed;
	uint64_t unwanted; /* bytes before the range that is being read */
	uint8_t *next;
	size_t wanted;
	BoltFile file;
	bool *has_block;
	bool is_truncated;
} peek;

static bool
peek_take(Decompress *job, Bytes data)
{
	size_t length = Min(peek.unwanted, data.length);

	(void) job;
	peek.unwanted -= length;
	bytes_skip(&data, length);
	length = bytes_take(&data, peek.next, peek.wanted);
	peek.next += length;
	peek.wanted -= length;
	return peek.wanted > 0;
}

/* Like pread() on the uncompressed bytes, which end where the file is corrupt. */
static size_t
peek_read(uint8_t *buffer, size_t size, uint64_t offset)
{
	Decompress job = {.read = read_input, .write = peek_take, .arg = &peek.input};
	ssize_t length = -1;

	peek.unwanted = offset;
	peek.next = buffer;
	peek.wanted = size;
	if (lseek(peek.input, peek.is_compressed ? 0 : (off_t) offset, SEEK_SET) < 0)
		(void) snprintf(job.message, sizeof(job.message), "%s", strerror(errno));
	else if (!peek.is_compressed)
		length = read_input(&job, buffer, size);
	else if (decompress(&job) == RUSD_DAMAGED || *job.message == '\0')
		length = peek.next - buffer;
	if (length < 0)
		ctl_fail(EXIT_IO, "could not read the revision of %s: %s; or save under another name",
				 peek.path, job.message);
	return (size_t) length;
}

static Status
peek_load(BoltPager *pager, uint64_t offset, uint64_t bytes)
{
	(void) pager;
	for (uint64_t i = offset / PEEK_BLOCK_BYTES; i * PEEK_BLOCK_BYTES < offset + bytes; i++)
	{
		uint64_t start = i * PEEK_BLOCK_BYTES;
		size_t size = Min(PEEK_BLOCK_BYTES, peek.file.mapping_bytes - start);

		if (!peek.has_block[i] && !peek.is_truncated)
			peek.is_truncated =
				peek_read((uint8_t *) peek.file.mapping + start, size, start) < size;
		peek.has_block[i] = true;
	}
	return peek.is_truncated ? RUSD_DAMAGED : RUSD_OK;
}

uint64_t
snapshot_peek(const char *path, SkipRecord *skip)
{
	static BoltPager pager = {.load = peek_load};
	uint8_t head[HEAD_BYTES];
	uint64_t revision = 0;
	size_t bytes;
	Bytes value;

	*skip = (SkipRecord){0};
	peek = (typeof(peek)){.path = path, .input = open(path, O_RDONLY | O_CLOEXEC)};
	if (peek.input < 0 && errno != ENOENT && errno != EACCES)
		ctl_fail(EXIT_IO, "could not read the revision of %s: %s", path, strerror(errno));
	if (peek.input < 0)
		return 0;
	bytes = peek_read(head, COMPRESSION_MAGIC_BYTES, 0);
	peek.is_compressed = compression_of((Bytes){head, bytes}) != COMPRESSION_NONE;
	peek.file.bytes = (Bytes){head, peek_read(head, sizeof(head), 0)};
	if (bolt_choose_meta(&peek.file) == RUSD_OK &&
		!ckd_mul(&bytes, peek.file.meta.end, peek.file.meta.page_size))
	{
		peek.file.mapping = mmap(NULL, bytes, PROT_READ | PROT_WRITE,
								 MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
		peek.has_block = calloc(bytes / PEEK_BLOCK_BYTES + 1, sizeof(bool));
		if (peek.file.mapping == MAP_FAILED || peek.has_block == NULL)
			ctl_fail(EXIT_ERROR, "could not read the revision of %s: out of address space", path);
		peek.file.mapping_bytes = bytes;
		peek.file.bytes = (Bytes){peek.file.mapping, bytes};
		peek.file.pager = &pager;
		revision = schema_newest_revision(&peek.file);
		if (bolt_find(&peek.file, schema_bucket_names[SCHEMA_META], SCHEMA_META_SKIP, &value) ==
			RUSD_OK)
			(void) skip_decode(value, skip);
		free(peek.has_block);
		bolt_close(&peek.file);
	}
	close(peek.input);
	return peek.is_truncated ? 0 : revision;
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
	uint64_t bytes;
} output;

void
snapshot_stream_begin(int file, const char *name, bool compresses)
{
	/* A save that has failed has left its digest. */
	digest_end(output.digest, NULL);
	output = (typeof(output)){.file = file, .name = name, .digest = digest_begin()};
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
	output.bytes += data.length;
	hash_and_emit(output.held, released);
	hash_and_emit(data.data, data.length - kept);
	output.held_length -= released;
	memmove(output.held, output.held + released, output.held_length);
	memcpy(output.held + output.held_length, data.data + data.length - kept, kept);
	output.held_length += kept;
}

uint64_t
snapshot_stream_end(void)
{
	const size_t tail = HELD_BYTES - BOLT_DIGEST_BYTES;
	uint8_t found[BOLT_DIGEST_BYTES];

	digest_add(output.digest, output.held, tail);
	digest_end(output.digest, found);
	output.digest = NULL;
	if (output.held_length < HELD_BYTES || memcmp(found, output.held + tail, sizeof(found)) != 0)
		ctl_fail(EXIT_INTERRUPTED,
				 "sha256 checksum not found [bytes: %" PRIu64
				 "]: the snapshot is truncated or corrupt",
				 output.bytes);
	emit((Bytes){output.held, HELD_BYTES}, ZSTD_e_end);
	ZSTD_freeCCtx(output.zstd);
	return output.bytes - BOLT_DIGEST_BYTES;
}
