/*
 * file.c
 *	  Key states, and the sequential files that keep them out of memory.
 *
 * src/bin/rusdctl/recover/file.c
 */
#include "rusd_fe.h"

#include <fcntl.h>
#include <libgen.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/port/fs.h"
#include "base/port/scratch.h"
#include "recover.h"

/* The tag, and a varint of 32 bits. */
#define FRAME_BYTES_MAX 6

Bytes
copy_bytes(Bytes bytes)
{
	if (bytes.length == 0)
		return (Bytes){0};
	return (Bytes){memcpy(ctl_alloc(bytes.length), bytes.data, bytes.length), bytes.length};
}

bool
same_content(const KeyState *a, const KeyState *b)
{
	return key_exists(a) == key_exists(b) && a->lease == b->lease &&
		   compare_bytes(a->value, b->value) == 0;
}

void
keyfile_fail(const KeyFile *file, const char *verb)
{
	ctl_fail(EXIT_IO, "could not %s %s: %s", verb, file->name, strerror(errno));
}

does_not_return static void
fail_reading(const KeyFile *file)
{
	if (ferror(file->stream))
		keyfile_fail(file, "read");
	ctl_fail(EXIT_ERROR, "%s is corrupt, or was not written by rusdctl recover", file->name);
}

KeyFile
keyfile_temporary(void)
{
	/* Not from ctl_alloc(), because a file may outlive the caller's ctl_release(). */
	static char name[PATH_MAX];
	KeyFile file = {.name = name};
	int descriptor;

	(void) snprintf(name, sizeof(name), "a temporary file in %s ($TMPDIR)", scratch_directory());
	descriptor = scratch_file(scratch_directory());
	if (descriptor < 0 || (file.stream = fdopen(descriptor, "w+")) == NULL)
		keyfile_fail(&file, "create");
	return file;
}

void
keyfile_write(KeyFile *file, const KeyState *state)
{
	const void *mark = ctl_mark();
	Mvccpb__KeyValue message = MVCCPB__KEY_VALUE__INIT;
	size_t length, used = 0;
	uint8_t *record;

	message.key = field_of(state->key);
	message.value = field_of(state->value);
	message.create_revision = state->create_revision;
	message.mod_revision = state->mod_revision;
	message.version = state->version;
	message.lease = state->lease;
	length = protobuf_c_message_get_packed_size(&message.base);
	Check(length <= UINT32_MAX);
	record = ctl_alloc(FRAME_BYTES_MAX + length);
	record[used++] = RESTORE_KEY_TAG;
	for (; length >= 0x80; length >>= 7)
		record[used++] = (uint8_t) (length | 0x80);
	record[used++] = (uint8_t) length;
	used += protobuf_c_message_pack(&message.base, record + used);
	if (fwrite(record, 1, used, file->stream) != used)
		keyfile_fail(file, "write");
	if (file->digest != NULL)
		digest_add(file->digest, record, used);
	ctl_release(mark);
}

void
keyfile_rewind(KeyFile *file)
{
	struct stat about;

	if (fflush(file->stream) != 0)
		keyfile_fail(file, "write");
	if (fseeko(file->stream, (off_t) file->skipped, SEEK_SET) != 0 ||
		fstat(fileno(file->stream), &about) != 0)
		keyfile_fail(file, "read");
	file->unread = (uint64_t) Max(
		about.st_size - (off_t) file->skipped - (file->is_sealed ? BOLT_DIGEST_BYTES : 0), 0);
}

static uint64_t
read_varint(KeyFile *file)
{
	uint64_t value = 0;
	int byte;

	for (int shift = 0; shift < 32 && file->unread > 0 && (byte = getc(file->stream)) != EOF;
		 shift += 7)
	{
		file->unread--;
		value |= (uint64_t) (byte & 0x7f) << shift;
		if (byte < 0x80)
			return value;
	}
	fail_reading(file);
}

KeyState
keyfile_expect(KeyFile *file)
{
	uint8_t **buffer = &file->buffers[file->record_count++ % lengthof(file->buffers)];
	uint64_t tag = read_varint(file);
	uint64_t length = read_varint(file);
	KeyState state;

	if (tag != RESTORE_KEY_TAG || length > file->unread)
		fail_reading(file);
	free(*buffer);
	*buffer = malloc(Max(length, 1));
	if (*buffer == NULL)
		ctl_fail(EXIT_ERROR, "out of memory");
	if (fread(*buffer, 1, length, file->stream) != length ||
		record_key_value((Bytes){*buffer, length}, &state) != RUSD_OK || state.key.length == 0)
		fail_reading(file);
	file->unread -= length;
	return state;
}

bool
keyfile_read(KeyFile *file, KeyState *state)
{
	if (file->unread == 0)
		return false;
	*state = keyfile_expect(file);
	return true;
}

void
keyfile_close(KeyFile *file)
{
	(void) fclose(file->stream);
	for (size_t i = 0; i < lengthof(file->buffers); i++)
		free(file->buffers[i]);
}

/* ---- files that outlive the run ---- */

KeyFile
keyfile_begin_sealed(const char *path, int descriptor)
{
	KeyFile file = {.name = path, .is_sealed = true};

	if (descriptor < 0 || (file.stream = fdopen(descriptor, "w+")) == NULL)
		keyfile_fail(&file, "create");
	file.digest = digest_begin();
	if (file.digest == NULL)
		ctl_fail(EXIT_ERROR, "out of memory");
	return file;
}

void
keyfile_seal(KeyFile *file)
{
	uint8_t digest[BOLT_DIGEST_BYTES];

	digest_end(file->digest, digest);
	file->digest = NULL;
	if (fwrite(digest, sizeof(digest), 1, file->stream) != 1 || fflush(file->stream) != 0)
		keyfile_fail(file, "write");
}

bool
keyfile_open_sealed(KeyFile *file, const char *path, int descriptor)
{
	off_t size;
	bool is_intact;

	*file = (KeyFile){.name = path, .is_sealed = true};
	if (descriptor < 0 || (size = lseek(descriptor, 0, SEEK_END)) < 0 ||
		lseek(descriptor, 0, SEEK_SET) != 0)
		keyfile_fail(file, "open");
	file->unread = (uint64_t) Max(size - BOLT_DIGEST_BYTES, 0);
	is_intact = digest_follows(descriptor, file->unread);
	if (lseek(descriptor, 0, SEEK_SET) != 0 || (file->stream = fdopen(descriptor, "r")) == NULL)
		keyfile_fail(file, "open");
	return is_intact;
}

void
keyfile_sync(const KeyFile *file)
{
	int directory = open(dirname(ctl_printf("%s", file->name)), O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (directory < 0 || fsync(fileno(file->stream)) != 0 || fs_sync_directory(directory) != 0)
		keyfile_fail(file, "sync");
	close(directory);
}

void
keyfile_write_ranges(KeyFile *file, const RestoreRange *ranges, size_t count)
{
	for (size_t i = 0; i < count; i++)
		keyfile_write(file, &(KeyState){.key = ranges[i].key, .value = ranges[i].range_end});
}

RestoreRange *
keyfile_read_ranges(KeyFile *file, size_t count)
{
	RestoreRange *ranges;

	if (count == 0 || count > file->unread)
		fail_reading(file);
	ranges = ctl_alloc(count * sizeof(*ranges));
	for (size_t i = 0; i < count; i++)
	{
		KeyState range = keyfile_expect(file);

		ranges[i] = (RestoreRange){copy_bytes(range.key), copy_bytes(range.value)};
	}
	return ranges;
}
