/*
 * test_audit.c
 *	  Packets of the audit log: what becomes of texts, what a hostile backend can do with them, and old files.
 *
 * test/unit/monitoring/test_audit.c
 */
#include "rusd.h"

#include <dirent.h>
#include <fcntl.h>
#include <jansson.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "monitoring/logger/logger.h"

#include "../fixtures/cmocka_all.h"

#define WALL_NS UINT64_C(1800000000000000000)

static int reader;
static int writer;
static alignas(8) char packet[AUDIT_PACKET_BYTES];
static char text[AUDIT_LINES_BYTES];

static int
set_up(void **state)
{
	int ends[2];
	AuditBadge badge;

	(void) state;
	if (!audit_make_key() || pipe2(ends, O_NONBLOCK | O_DIRECT) != 0)
		return -1;
	reader = ends[0];
	writer = ends[1];
	audit_set_pipe(writer);
	audit_make_badge("5f3a91c0.133.4", "127.0.0.1:4711", &badge);
	audit_set_badge(&badge);
	return 0;
}

static int
tear_down(void **state)
{
	(void) state;
	(void) close(reader);
	return close(writer);
}

static Bytes
bytes_of(const char *string)
{
	return (Bytes){(const uint8_t *) string, strlen(string)};
}

static void
put(Bytes key, Bytes user)
{
	AuditRecord record = {.wall_ns = WALL_NS, .request = 7, .keys = -1};
	const Bytes texts[AUDIT_TEXTS] = {
		[AUDIT_USER] = user, [AUDIT_OPERATION] = bytes_of("put"), [AUDIT_KEY] = key};

	audit_put(&record, texts);
}

/*
 * Makes the lines of the packet, and checks that each one is a JSON object of this connection.
 * flags: of jansson.
 */
static json_t *
lines_of_packet(size_t flags)
{
	json_t *lines = json_array();
	uint64_t count;
	uint64_t lost = 0;
	size_t length = audit_lines(packet, WALL_NS, text, &count);
	size_t at = 0;

	assert_in_range(length, 1, sizeof(text));
	while (at < length)
	{
		size_t line = (size_t) ((char *) memchr(text + at, '\n', length - at) - (text + at)) + 1;
		json_error_t why;
		json_t *object = json_loadb(text + at, line, JSON_REJECT_DUPLICATES | flags, &why);
		const json_t *connection = json_object_get(object, "connection");

		assert_true(json_is_object(object));
		if (connection != NULL)
			assert_string_equal(json_string_value(connection), "5f3a91c0.133.4");
		lost += 1 + (uint64_t) Min(json_number_value(json_object_get(object, "lost-lines")),
								   (double) UINT32_MAX);
		assert_int_equal(json_array_append_new(lines, object), 0);
		at += line;
	}
	assert_int_equal(lost, count);
	return lines;
}

static json_t *
next_lines(void)
{
	memset(packet, 0, sizeof(packet));
	assert_true(read(reader, packet, sizeof(packet)) > 0);
	return lines_of_packet(0);
}

static void
texts_stay_texts(void **state)
{
	static const char *const names[] = {"<script>",
										"\"",
										"=cmd()",
										"\xd9\x85\xd9\x81\xd8\xaa\xd8\xa7\xd8\xad",
										"a\n{\"connection\":\"other\"}",
										"\",\"connection\":\"other"};
	json_t *lines;

	(void) state;
	for (size_t i = 0; i < lengthof(names); i++)
		put(bytes_of(names[i]), bytes_of(names[i]));
	assert_true(audit_send());
	lines = next_lines();
	for (size_t i = 0; i < lengthof(names); i++)
	{
		const json_t *line = json_array_get(lines, i);

		assert_string_equal(json_string_value(json_object_get(line, "key")), names[i]);
		assert_string_equal(json_string_value(json_object_get(line, "user")), names[i]);
		assert_int_equal(json_integer_value(json_object_get(line, "line")), i + 1);
	}
	json_decref(lines);
}

static void
other_bytes_are_told_exactly(void **state)
{
	static const uint8_t nul[] = {0};
	static const uint8_t long_key[5000] = {'x', 0xff};
	char letters[AUDIT_TEXT_MAX + 2] = "x";
	json_t *lines;

	(void) state;
	put((Bytes){nul, 1}, bytes_of(""));
	put((Bytes){long_key, sizeof(long_key)}, bytes_of(""));
	/* It is cut in the middle of a letter. */
	while (strlen(letters) < AUDIT_TEXT_MAX)
		(void) strcat(letters, "\xd9\x85");
	put(bytes_of(letters), bytes_of(""));
	assert_true(audit_send());
	lines = next_lines();
	assert_string_equal(json_string_value(json_object_get(json_array_get(lines, 0), "key-base64")),
						"AA==");
	assert_null(json_object_get(json_array_get(lines, 0), "user"));
	assert_true(json_is_true(json_object_get(json_array_get(lines, 1), "truncated")));
	letters[AUDIT_TEXT_MAX - 1] = '\0';
	assert_string_equal(json_string_value(json_object_get(json_array_get(lines, 2), "key")),
						letters);
	json_decref(lines);
}

/*
 * Control characters take six times their room, and quotes twice.  The result is there all the same,
 * and so is the end of the range.
 */
static void
no_text_pushes_out_what_was_done(void **state)
{
	char key[AUDIT_TEXT_MAX + 2] = "";
	char agent[AUDIT_TEXT_MAX + 1] = "";
	AuditRecord record = {.wall_ns = WALL_NS, .request = 7, .keys = 1000};
	const json_t *line;
	json_t *lines;

	(void) state;
	memset(key, 1, sizeof(key) - 1);
	memset(agent, '"', sizeof(agent) - 1);
	audit_put(&record, (const Bytes[AUDIT_TEXTS]){[AUDIT_AGENT] = bytes_of(agent),
												  [AUDIT_OPERATION] = bytes_of("delete"),
												  [AUDIT_KEY] = bytes_of(key),
												  [AUDIT_RANGE_END] = bytes_of("x")});
	assert_true(audit_send());
	lines = next_lines();
	line = json_array_get(lines, 0);
	assert_string_equal(json_string_value(json_object_get(line, "result")), "OK");
	assert_string_equal(json_string_value(json_object_get(line, "range-end")), "x");
	assert_true(json_is_true(json_object_get(line, "truncated")));
	json_decref(lines);
}

/* The pipe is full and nobody reads.  A later line tells how many are lost, and numbers go on. */
static void
lost_lines_are_told(void **state)
{
	uint64_t lost = 0;
	uint64_t lines = 0;
	json_t *last;

	(void) state;
	do
	{
		put(bytes_of("key"), bytes_of(""));
		lines++;
	} while (audit_send());
	put(bytes_of("key"), bytes_of(""));
	put(bytes_of("key"), bytes_of(""));
	lines += 2;
	assert_false(audit_send());
	lost = audit_lost();
	assert_int_equal(lost, 3);
	while (read(reader, packet, sizeof(packet)) > 0)
		;
	put(bytes_of("key"), bytes_of(""));
	assert_true(audit_send());
	assert_int_equal(audit_lost(), 0);
	last = next_lines();
	assert_int_equal(json_integer_value(json_object_get(json_array_get(last, 0), "lost-lines")),
					 lost);
	assert_int_equal(json_integer_value(json_object_get(json_array_get(last, 0), "line")),
					 lines + 1);
	json_decref(last);
}

/*
 * A process with several connections changes its voice.  Each voice has lines with numbers of its
 * own, and loses only its own lines.
 */
static void
each_connection_has_its_own_voice(void **state)
{
	static AuditSource voices[2];
	json_t *lines;

	(void) state;
	for (int i = 0; i < 2; i++)
		audit_make_badge("5f3a91c0.133.4", i == 0 ? "first" : "second", &voices[i].badge);
	for (int i = 0; i < 4; i++)
	{
		audit_set_source(&voices[i % 2]);
		put(bytes_of("key"), bytes_of(""));
	}
	assert_true(audit_send());
	for (int i = 0; i < 4; i++)
	{
		const json_t *line;

		lines = next_lines();
		line = json_array_get(lines, 0);
		assert_string_equal(json_string_value(json_object_get(line, "remote")),
							i % 2 == 0 ? "first" : "second");
		assert_int_equal(json_integer_value(json_object_get(line, "line")), 1 + i / 2);
		json_decref(lines);
	}
	do
		put(bytes_of("key"), bytes_of(""));
	while (audit_send());
	/* The first one loses a line although it has not sent it itself. */
	audit_set_source(&voices[0]);
	put(bytes_of("key"), bytes_of(""));
	audit_set_source(&voices[1]);
	assert_int_equal(audit_lost(), 1);
	assert_true(audit_send());
	audit_set_source(&voices[0]);
	assert_int_equal(audit_lost(), 1);
	assert_false(audit_send());
	assert_true(audit_send());
}

/*
 * A backend that was taken over sends anything.  What comes out are whole lines, of its own
 * connection or of none.
 */
static void
nobody_speaks_for_others(void **state)
{
	alignas(8) char good[AUDIT_PACKET_BYTES];
	uint64_t seed = 4711;
	json_t *lines;

	(void) state;
	for (int i = 0; i < 10; i++)
		put(bytes_of("key"), bytes_of("user"));
	assert_true(audit_send());
	json_decref(next_lines());
	memcpy(good, packet, sizeof(good));
	for (int round = 0; round < 20000; round++)
	{
		memcpy(packet, good, sizeof(packet));
		for (uint64_t changes = 1 + round % 5; changes > 0; changes--)
		{
			seed = seed * UINT64_C(6364136223846793005) + 1442695040888963407;
			packet[(seed >> 33) % (round % 2 == 0 ? 300 : AUDIT_PACKET_BYTES)] =
				(char) (seed >> 25);
		}
		/* jansson takes no whole numbers above 2^63, although they are valid. */
		lines = lines_of_packet(JSON_DECODE_INT_AS_REAL);
		json_decref(lines);
	}
	/* The name of another connection, with the seal of one's own. */
	memcpy(packet, good, sizeof(packet));
	((AuditPacket *) (void *) packet)->badge.connection[0]++;
	lines = lines_of_packet(0);
	assert_int_equal(json_array_size(lines), 1);
	assert_null(json_object_get(json_array_get(lines, 0), "connection"));
	json_decref(lines);
}

/*
 * The postmaster speaks for itself, then makes a badge for a connection.  The memory that the backend
 * inherits has no other badge.
 */
static void
a_backend_inherits_only_its_badge(void **state)
{
	extern char __data_start;
	extern char _end;
	size_t size = (size_t) (&_end - &__data_start);
	char *memory = malloc(size);
	int self = open("/proc/self/mem", O_RDONLY);
	AuditBadge badge;

	(void) state;
	audit_make_badge("", "postmaster", &badge);
	audit_set_badge(&badge);
	put(bytes_of(""), bytes_of(""));
	assert_true(audit_send());
	for (int i = 0; i < 2; i++)
	{
		assert_int_equal(pread(self, memory, size, (off_t) (uintptr_t) &__data_start), size);
		assert_int_equal(memmem(memory, size, badge.seal, sizeof(badge.seal)) != NULL, i == 0);
		audit_set_badge(&(AuditBadge){.connection = "5f3a91c0.133.4"});
	}
	free(memory);
	(void) close(self);
}

/*
 * Packets come without a pause, from a file in place of the pipe.  They are not valid, so each one
 * gives a line.
 */
static void
old_files_go_while_packets_come(void **state)
{
	static Logger logger = {.file_count = 1, .rotation = {.max_bytes = 10000, .max_backups = 1}};
	static AuditBatch batch = {.begin = AUDIT_GATHERS};
	char directory[] = "/tmp/test_audit.XXXXXX";
	char old[PATH_MAX];
	struct dirent **names;
	pid_t pid;
	int count;

	(void) state;
	assert_non_null(mkdtemp(directory));
	(void) snprintf(logger.paths[0], PATH_MAX, "%s/audit.log", directory);
	(void) snprintf(old, PATH_MAX, "%s/audit-2020-01-02T03-04-05.678.log", directory);
	assert_int_equal(close(open(old, O_CREAT | O_WRONLY, 0600)), 0);
	logger.audit = &batch;
	logger.pipe = memfd_create("packets", 0);
	assert_int_equal(ftruncate(logger.pipe, 200 * AUDIT_BATCH * AUDIT_PACKET_BYTES), 0);
	pid = fork();
	if (pid == 0)
		audit_logger_main(&logger);
	assert_int_equal(waitpid(pid, NULL, 0), pid);
	assert_int_not_equal(access(old, F_OK), 0);
	count = scandir(directory, &names, NULL, NULL);
	assert_true(count > 2);
	while (count > 0)
	{
		(void) snprintf(old, PATH_MAX, "%s/%s", directory, names[--count]->d_name);
		(void) unlink(old);
		free(names[count]);
	}
	free(names);
	(void) close(logger.pipe);
	assert_int_equal(rmdir(directory), 0);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(texts_stay_texts, set_up, tear_down),
		cmocka_unit_test_setup_teardown(other_bytes_are_told_exactly, set_up, tear_down),
		cmocka_unit_test_setup_teardown(no_text_pushes_out_what_was_done, set_up, tear_down),
		cmocka_unit_test_setup_teardown(lost_lines_are_told, set_up, tear_down),
		cmocka_unit_test_setup_teardown(each_connection_has_its_own_voice, set_up, tear_down),
		cmocka_unit_test_setup_teardown(nobody_speaks_for_others, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_backend_inherits_only_its_badge, set_up, tear_down),
		cmocka_unit_test_setup_teardown(old_files_go_while_packets_come, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
