/*
 * decoder.c
 *	  Runs a decoder or diff on values [ctl-19].
 *
 * The input is a file in memory, so a program need not read it, and nothing remains after a kill.
 *
 * src/bin/rusdctl/decoder.c
 */
#include "rusd_fe.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/mman.h>
#include <unistd.h>

#include "decoder.h"
#include "supervise.h"

#define OUTPUT_MIB_MAX 64
#define MESSAGE_BYTES_MAX 1024 /* shown of a program's standard error */

static uint64_t failures;

/* A program's standard output or error. */
typedef struct Capture
{
	FILE *stream;
	char *data;
	size_t length;
} Capture;

/* The file stays open across exec. */
static int
memory_file(Bytes content, const char *ending)
{
	int file = memfd_create("rusdctl-value", 0);

	if (file < 0 || write(file, content.data, content.length) != (ssize_t) content.length ||
		dprintf(file, "%s", ending) < 0 || lseek(file, 0, SEEK_SET) != 0)
		ctl_fail(EXIT_IO, "could not keep a value in a memory file: %s", strerror(errno));
	return file;
}

/* Reads both pipes until the program has ended and closed them.  Returns NULL, or why it gave up. */
static const char *
capture_output(const Program *program, struct pollfd fds[3], Capture captures[2])
{
	int64_t deadline = client_now() + ctl.command_timeout;

	while (!program_has_ended(program) || fds[0].fd >= 0 || fds[1].fd >= 0)
	{
		int64_t left_ms = (deadline - client_now()) / NS_PER_MS;

		if (left_ms <= 0)
			return ctl_printf("timed out after %s (--command-timeout)",
							  go_duration(ctl.command_timeout));
		if (poll(fds, 3, (int) Min(left_ms, INT_MAX)) < 0)
			continue;
		for (int i = 0; i < 2; i++)
		{
			char buffer[1 << 16];
			ssize_t length = fds[i].revents != 0 ? read(fds[i].fd, buffer, sizeof(buffer)) : -1;

			if (length == 0)
				fds[i].fd = -1;
			if (length > 0 && (fwrite(buffer, (size_t) length, 1, captures[i].stream) != 1 ||
							   fflush(captures[i].stream) != 0))
				ctl_fail(EXIT_ERROR, "out of memory");
			if (captures[i].length > OUTPUT_MIB_MAX << 20)
				return ctl_printf("printed more than %d MiB", OUTPUT_MIB_MAX);
		}
	}
	return NULL;
}

/* Closes `input`.  Sets *output only on success, which is an exit status up to `good_status`. */
static bool
run_filter(char *const *argv, int input, int good_status, Bytes key, int64_t revision,
		   Bytes *output)
{
	Capture captures[2] = {0};
	int pipes[2][2], status;
	const char *abandoned, *error;
	Program program;
	bool is_good;

	for (int i = 0; i < 2; i++)
		if (pipe2(pipes[i], O_CLOEXEC) != 0 ||
			(captures[i].stream = open_memstream(&captures[i].data, &captures[i].length)) == NULL)
			ctl_fail(EXIT_ERROR, "could not run %s: %s", argv[0], strerror(errno));
	if (!program_start(&program, argv, (int[]){input, pipes[0][1], pipes[1][1]}, SIGKILL, &error))
		ctl_fail(EXIT_ERROR, "%s", error);
	close(input);
	close(pipes[0][1]);
	close(pipes[1][1]);
	abandoned = capture_output(
		&program,
		(struct pollfd[]){{pipes[0][0], POLLIN}, {pipes[1][0], POLLIN}, {program.fd, POLLIN}},
		captures);
	if (abandoned != NULL)
		kill_family(program.pid);
	status = program_end(&program, &error);
	is_good = abandoned == NULL && status >= 0 && status <= good_status;
	for (int i = 0; i < 2; i++)
		if (close(pipes[i][0]) != 0 || fclose(captures[i].stream) != 0)
			ctl_fail(EXIT_ERROR, "out of memory");
	if (captures[1].length > 0)
		ctl_complain("%s", printable_lines((Bytes){(uint8_t *) captures[1].data,
												   Min(captures[1].length, MESSAGE_BYTES_MAX)}));
	if (is_good)
		*output =
			(Bytes){memcpy(ctl_alloc(captures[0].length), captures[0].data, captures[0].length),
					captures[0].length};
	else
		ctl_complain("Warning: %s failed on %s at revision %" PRId64 ": %s", argv[0],
					 quoted(key.data, key.length), revision, abandoned != NULL ? abandoned : error);
	failures += !is_good;
	free(captures[0].data);
	free(captures[1].data);
	return is_good;
}

/* Searches as execvp() does. */
static bool
is_installed(const char *name)
{
	char *path = ctl_printf("%s", getenv("PATH") != NULL ? getenv("PATH") : "/bin:/usr/bin");

	if (strchr(name, '/') != NULL)
		return access(name, X_OK) == 0;
	for (const char *directory; *name != '\0' && (directory = strsep(&path, ":")) != NULL;)
		if (access(ctl_printf("%s/%s", *directory != '\0' ? directory : ".", name), X_OK) == 0)
			return true;
	return false;
}

char **
decoder_of(const char *option)
{
	List words = {0};

	if (option == NULL)
		return NULL;
	if (ctl.format == OUTPUT_PROTOBUF)
		ctl_fail(EXIT_UNSUPPORTED, "--decoder does not support the output format protobuf");
	if (!split_words(option, &words) || words.count == 0)
		ctl_fail(EXIT_BAD_ARGS, "--decoder needs a program and its arguments, with valid quoting");
	/* A watch would otherwise fail only at its first event. */
	if (!is_installed(words.items[0]))
		ctl_fail(EXIT_BAD_ARGS, "--decoder: \"%s\": executable file not found",
				 (char *) words.items[0]);
	return (char **) words.items;
}

bool
decode(char *const *decoder, Bytes key, int64_t revision, Bytes *value)
{
	return run_filter(decoder, memory_file(*value, ""), 0, key, revision, value);
}

static bool
ends_line(Bytes text)
{
	return text.length > 0 && text.data[text.length - 1] == '\n';
}

Mvccpb__KeyValue *
decoded_kv(char *const *decoder, const Mvccpb__KeyValue *kv)
{
	Mvccpb__KeyValue *copy = memcpy(ctl_alloc(sizeof(*kv)), kv, sizeof(*kv));
	Bytes key = {kv->key.data, kv->key.len}, value = {kv->value.data, kv->value.len};
	bool is_decoded = decoder != NULL && decode(decoder, key, kv->mod_revision, &value);

	/* The other formats escape the value themselves, and add no newline. */
	if (ctl.format == OUTPUT_SIMPLE && !ctl.hex && isatty(STDOUT_FILENO))
	{
		const char *name = table_bytes(kv->key), *text = printable_lines(value);

		copy->key = (ProtobufCBinaryData){strlen(name), (uint8_t *) (uintptr_t) name};
		value = bytes_of_text(text);
	}
	else if (ctl.format == OUTPUT_SIMPLE && !ctl.hex && is_decoded)
		value.length -= ends_line(value);
	copy->value = (ProtobufCBinaryData){value.length, (uint8_t *) (uintptr_t) value.data};
	return copy;
}

Bytes
diff_hunks(Bytes key, int64_t revision, Bytes before, Bytes after)
{
	/* diff's remark on a missing final newline matters only if the other value has one. */
	const char *ending = ends_line(before) || ends_line(after) ? "" : "\n";
	int old = memory_file(before, before.length > 0 ? ending : "");
	char *argv[] = {ctl_printf("diff"), ctl_printf("-au"), ctl_printf("/proc/self/fd/%d", old),
					ctl_printf("-"), NULL};
	Bytes output = {(const uint8_t *) "", 0};
	const uint8_t *first;

	(void) run_filter(argv, memory_file(after, after.length > 0 ? ending : ""), 1, key, revision,
					  &output);
	close(old);
	first = memmem(output.data, output.length, "\n@@", 3);
	return first != NULL ? (Bytes){first + 1, output.length - (size_t) (first + 1 - output.data)}
						 : (Bytes){0};
}

void
decoder_finish(void)
{
	if (failures > 0)
		ctl_fail(EXIT_ERROR, "some values could not be decoded or compared: see the warnings");
}
