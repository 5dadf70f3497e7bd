/*
 * input.c
 *	  Reads the bytes of a TLS file, which may be a pipe.
 *
 * A pipe can be read only once, and may block.  But one path may serve several contexts, and each is
 * rebuilt when any of its other files changes.  So pipes are read in advance, and their contents
 * stay in memory [tls-6].  Here a pipe is anything but a regular file or a directory.
 *
 * All buffers are erased before they are freed, because any file may contain a key.
 *
 * src/backend/network/tls/input.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tls_int.h"

#define FILE_MAX_BYTES ((size_t) 64 * 1024 * 1024)
#define FIRST_READ_BYTES 4096
#define PIPES_MAX 16 /* more than any program has flags for TLS files */

typedef struct KeptPipe
{
	char *path;
	TlsFile content; /* without bytes after tls_pipes_keep() has erased it */
} KeptPipe;

static KeptPipe pipes[PIPES_MAX];
static size_t pipe_count;

static const KeptPipe *
find_pipe(const char *path)
{
	for (size_t i = 0; i < pipe_count; i++)
		if (strcmp(pipes[i].path, path) == 0)
			return &pipes[i];
	return NULL;
}

static bool
is_pipe_mode(mode_t mode)
{
	return !S_ISREG(mode) && !S_ISDIR(mode);
}

void
tls_file_free(TlsFile *file)
{
	OPENSSL_clear_free(file->bytes, file->length);
	*file = (TlsFile){NULL, 0};
}

/* `expected` is only a hint.  Returns why the file could not be read, or NULL. */
static const char *
read_to_end(int from, size_t expected, TlsFile *file)
{
	size_t capacity = 0;

	while (expected <= FILE_MAX_BYTES && file->length <= FILE_MAX_BYTES)
	{
		ssize_t got;

		if (file->length == capacity)
		{
			uint8_t *larger;

			capacity = Max(Max(expected + 1, FIRST_READ_BYTES), 2 * capacity);
			capacity = Min(capacity, FILE_MAX_BYTES + 1);
			if ((larger = OPENSSL_clear_realloc(file->bytes, file->length, capacity)) == NULL)
				return "out of memory";
			file->bytes = larger;
		}
		got = read(from, file->bytes + file->length, capacity - file->length);
		if (got == 0)
			return NULL;
		if (got > 0)
			file->length += (size_t) got;
		else if (errno != EINTR)
			return strerror(errno);
	}
	return "file is larger than 64 MiB";
}

static const char *
copy_pipe(const KeptPipe *kept, TlsFile *file)
{
	if (kept->content.bytes == NULL)
		return "this pipe was already read for another flag";
	if ((file->bytes = OPENSSL_malloc(kept->content.length + 1)) == NULL)
		return "out of memory";
	file->length = kept->content.length;
	memcpy(file->bytes, kept->content.bytes, file->length);
	return NULL;
}

static const char *
read_path(const char *path, bool may_wait, TlsFile *file)
{
	struct stat state;
	const char *why;
	int from;

	if (stat(path, &state) != 0)
		return strerror(errno);
	if (is_pipe_mode(state.st_mode) && !may_wait)
		return "not a regular file: pipes are read only at startup";
	/* The path may have become a pipe since stat(). */
	from = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY | (may_wait ? 0 : O_NONBLOCK));
	if (from < 0)
		return strerror(errno);
	why = read_to_end(from, (size_t) state.st_size, file);
	close(from);
	return why;
}

const char *
tls_file_read(const char *path, bool may_wait, TlsFile *file)
{
	const KeptPipe *kept = find_pipe(path);
	const char *why;

	tls_set_up_memory();
	*file = (TlsFile){NULL, 0};
	why = kept != NULL ? copy_pipe(kept, file) : read_path(path, may_wait, file);
	if (why != NULL)
		tls_file_free(file);
	return why;
}

Status
tls_read_pipes(const TlsOptions *options, void (*announce)(const char *path), char *message,
			   size_t size)
{
	const char *paths[] = {options->cert_file, options->key_file, options->ca_file,
						   options->crl_file};

	for (size_t i = 0; i < lengthof(paths); i++)
	{
		KeptPipe kept;
		struct stat state;
		const char *why;

		if (tls_pipe_was_read(paths[i]) || stat(paths[i], &state) != 0 ||
			!is_pipe_mode(state.st_mode))
			continue;
		if (announce != NULL)
			announce(paths[i]);
		why = tls_file_read(paths[i], true, &kept.content);
		if (why != NULL || (kept.path = OPENSSL_strdup(paths[i])) == NULL)
		{
			snprintf(message, size, "%s: %s", paths[i], why != NULL ? why : "out of memory");
			tls_file_free(&kept.content);
			return RUSD_IO;
		}
		Check(pipe_count < PIPES_MAX);
		pipes[pipe_count++] = kept;
	}
	return RUSD_OK;
}

bool
tls_file_substitute(const char *path, Bytes content)
{
	KeptPipe *kept;

	Check(pipe_count < PIPES_MAX);
	kept = &pipes[pipe_count];
	if ((kept->path = OPENSSL_strdup(path)) == NULL)
		return false;
	pipe_count++;
	kept->content = (TlsFile){OPENSSL_memdup(content.data, content.length), content.length};
	return kept->content.bytes != NULL;
}

bool
tls_pipe_was_read(const char *path)
{
	return find_pipe(path) != NULL;
}

void
tls_pipes_keep(const TlsOptions *options)
{
	for (size_t i = 0; i < pipe_count; i++)
	{
		const char *path = pipes[i].path;

		if (options == NULL ||
			(strcmp(path, options->cert_file) != 0 && strcmp(path, options->key_file) != 0 &&
			 strcmp(path, options->ca_file) != 0 && strcmp(path, options->crl_file) != 0))
			tls_file_free(&pipes[i].content);
	}
}
