/*
 * test_port.c
 *	  Checksums against known answers and the table, clocks, files of the kernel.
 *
 * test/unit/base/test_port.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/port/clock.h"
#include "base/port/crc32c.h"
#include "base/port/fs.h"
#include "base/port/proc.h"

#include "../fixtures/cmocka_all.h"

/* ---- checksums ---- */

static void
crc_has_the_known_answers(void **state)
{
	uint8_t bytes[48];

	(void) state;
	/* RFC 3720, appendix B.4. */
	memset(bytes, 0, 32);
	assert_int_equal(crc32c(0, bytes, 32), 0x8a9136aa);
	memset(bytes, 0xff, 32);
	assert_int_equal(crc32c(0, bytes, 32), 0x62a8ab43);
	for (int i = 0; i < 32; i++)
		bytes[i] = (uint8_t) i;
	assert_int_equal(crc32c(0, bytes, 32), 0x46dd794e);
	for (int i = 0; i < 32; i++)
		bytes[i] = (uint8_t) (31 - i);
	assert_int_equal(crc32c(0, bytes, 32), 0x113fdb5c);
	assert_int_equal(crc32c(0, "123456789", 9), 0xe3069283);
	assert_int_equal(crc32c_portable(0, "123456789", 9), 0xe3069283);
	for (size_t part = 0; part <= 9; part++)
		assert_int_equal(crc32c_join(crc32c(0, "123456789", part),
									 crc32c(0, &"123456789"[part], 9 - part), 9 - part),
						 0xe3069283);
	assert_int_equal(crc32c(0, "", 0), 0);
	/* Joining n zero bytes one at a time, or in two parts, is the same as joining them at once. */
	for (uint32_t n = 1, moved = 1; n < 70000; n++)
	{
		moved = crc32c_join(moved, 0, 1);
		assert_int_equal(crc32c_join(1, 0, n), moved);
	}
	for (uint64_t n = 3; n < UINT64_MAX / 3; n += n / 2)
		assert_int_equal(crc32c_join(crc32c_join(1, 0, n), 0, n / 2), crc32c_join(1, 0, n + n / 2));
}

/* Computes the checksum bit by bit, without the code under test. */
static uint32_t
crc_bitwise(uint32_t crc, const uint8_t *p, size_t length)
{
	crc = ~crc;
	for (; length > 0; p++, length--)
	{
		crc ^= *p;
		for (int bit = 0; bit < 8; bit++)
			crc = (crc >> 1) ^ (crc & 1 ? 0x82f63b78u : 0);
	}
	return ~crc;
}

static uint8_t noise[3 * 8192];

static void
make_noise(void)
{
	uint64_t x = 0x9e3779b97f4a7c15u;

	for (size_t i = 0; i < sizeof(noise); i++)
	{
		x ^= x << 13;
		x ^= x >> 7;
		x ^= x << 17;
		noise[i] = (uint8_t) (x >> 32);
	}
}

static void
crc_agrees_at_every_length_and_alignment(void **state)
{
	(void) state;
	make_noise();
	for (size_t length = 0; length < 1200; length++)
	{
		size_t at = length % 17;
		uint32_t want = crc_bitwise(0x12345678, noise + at, length);

		assert_int_equal(crc32c(0x12345678, noise + at, length), want);
		assert_int_equal(crc32c_portable(0x12345678, noise + at, length), want);
	}
	/* Lengths around one, two and three rounds of the largest block. */
	for (size_t length = 4070; length < sizeof(noise) - 16; length += 61)
	{
		uint32_t want = crc_bitwise(0, noise + length % 7, length);

		assert_int_equal(crc32c(0, noise + length % 7, length), want);
		assert_int_equal(crc32c_portable(0, noise + length % 7, length), want);
	}
}

/* [port-1] */
static void
crc_of_parts_is_crc_of_whole(void **state)
{
	uint32_t whole;

	(void) state;
	make_noise();
	whole = crc32c(0, noise, 8192);
	for (size_t cut = 0; cut <= 8192; cut += 37)
		assert_int_equal(crc32c(crc32c(0, noise, cut), noise + cut, 8192 - cut), whole);
}

/* ---- clock ---- */

static void
clocks_go_forward(void **state)
{
	uint64_t before = clock_os.monotonic_ns(&clock_os);
	uint64_t now;

	(void) state;
	do
	{
		now = clock_os.monotonic_ns(&clock_os);
		assert_true(now >= before);
	} while (now == before);
	/* After 2020 and before 2100. */
	assert_in_range(clock_os.wall_ns(&clock_os), 1577836800000000000u, 4102444800000000000u);
}

#ifdef RUSD_INJECT

#define SECOND UINT64_C(1000000000)

/* This must be the last test of the clocks, because they stay ahead. */
static void
clocks_can_be_bent(void **state)
{
	uint64_t real = clock_os.wall_ns(&clock_os);
	uint64_t before = clock_os.monotonic_ns(&clock_os);

	(void) state;
	clock_warp(0, 1000);
	assert_in_range(clock_os.monotonic_ns(&clock_os) - before, 0, 50 * SECOND);
	clock_warp(100 * SECOND, 1000);
	assert_in_range(clock_os.monotonic_ns(&clock_os) - before, 100 * SECOND, 150 * SECOND);
	assert_in_range(clock_os.wall_ns(&clock_os) - real, 99 * SECOND, 150 * SECOND);
	/* Asking for the same jump again does nothing, and neither does a smaller one. */
	clock_warp(100 * SECOND, 1000);
	clock_warp(10 * SECOND, 1000);
	assert_in_range(clock_os.monotonic_ns(&clock_os) - before, 100 * SECOND, 150 * SECOND);

	/* A millionfold: an hour passes in some milliseconds. */
	before = clock_os.monotonic_ns(&clock_os);
	clock_warp(100 * SECOND, 1000000000);
	while (clock_os.monotonic_ns(&clock_os) - before < 3600 * SECOND)
		;
	/* The clock runs at its old rate again, and has not gone back. */
	before = clock_os.monotonic_ns(&clock_os);
	clock_warp(100 * SECOND, 1000);
	assert_true(clock_os.monotonic_ns(&clock_os) >= before);
}

#endif

/* ---- files ---- */

static char directory[64];

static int
make_directory(void **state)
{
	(void) snprintf(directory, sizeof(directory), "/tmp/test_port.XXXXXX");
	if (mkdtemp(directory) == NULL)
		return -1;
	*state = fs_os_open(directory);
	return *state == NULL ? -1 : 0;
}

static void
remove_entry(void *arg, const char *entry)
{
	FileOps *fs = arg;

	if (fs->unlink(fs, entry) != 0)
	{
		char path[400];

		(void) snprintf(path, sizeof(path), "%s/%s", directory, entry);
		(void) rmdir(path);
	}
}

static int
remove_directory(void **state)
{
	FileOps *fs = *state;

	(void) fs->list(fs, ".", remove_entry, fs);
	fs_os_close(fs);
	return rmdir(directory);
}

static void
file_is_written_and_read(void **state)
{
	FileOps *fs = *state;
	char buffer[16] = {0};
	struct stat st;
	mode_t before = umask(0377);
	int file;

	assert_int_equal(fs->open(fs, "absent", O_RDONLY), -ENOENT);
	file = fs->open(fs, "file", O_RDWR | O_CREAT | O_EXCL);
	assert_int_equal(umask(before), 0377);
	assert_true(file >= 0);
	assert_int_equal(fs->open(fs, "file", O_RDWR | O_CREAT | O_EXCL), -EEXIST);
	assert_int_equal(fs->size(fs, file), 0);
	assert_int_equal(fs->pwrite(fs, file, "hello", 5, 100), 5);
	assert_int_equal(fs->sync(fs, file), 0);
	assert_int_equal(fs->size(fs, file), 105);
	/* A read is short only at the end of the file, and gives nothing behind it. */
	assert_int_equal(fs->pread(fs, file, buffer, sizeof(buffer), 98), 7);
	assert_memory_equal(buffer, "\0\0hello", 7);
	assert_int_equal(fs->pread(fs, file, buffer, sizeof(buffer), 105), 0);
	assert_int_equal(fs->truncate(fs, file, 102), 0);
	assert_int_equal(fs->size(fs, file), 102);
	assert_int_equal(fstat(file, &st), 0);
	assert_int_equal(st.st_mode & 0777, 0600); /* [port-5] */
	/* A file opened for reading cannot be written, and says so by -errno. */
	fs->close(fs, file);
	file = fs->open(fs, "file", O_RDONLY);
	assert_int_equal(fs->pwrite(fs, file, "x", 1, 0), -EBADF);
	fs->close(fs, file);
	assert_int_equal(fs->pread(fs, file, buffer, 1, 0), -EBADF);
	assert_int_equal(fs->sync(fs, file), -EBADF);
	assert_int_equal(fs->size(fs, file), -EBADF);
}

/* [port-2]: the kernel takes the part of a write that is allowed.  The next call tells why it took no more. */
static void
partial_writes_are_continued(void **state)
{
	FileOps *fs = *state;
	int file = fs->open(fs, "file", O_RDWR | O_CREAT);
	struct rlimit before;
	ssize_t written;

	assert_true(file >= 0);
	assert_int_equal(getrlimit(RLIMIT_FSIZE, &before), 0);
	assert_true(signal(SIGXFSZ, SIG_IGN) != SIG_ERR);
	assert_int_equal(setrlimit(RLIMIT_FSIZE, &(struct rlimit){100, before.rlim_max}), 0);
	written = fs->pwrite(fs, file, "0123456789", 10, 95);
	assert_int_equal(setrlimit(RLIMIT_FSIZE, &before), 0);
	assert_int_equal(written, -EFBIG);
	assert_int_equal(fs->size(fs, file), 100);
	fs->close(fs, file);
}

static void
collect(void *arg, const char *entry)
{
	char *names = arg;
	size_t used = strlen(names);

	(void) snprintf(names + used, 100 - used, "%s;", entry);
}

static void
names_are_made_moved_and_removed(void **state)
{
	FileOps *fs = *state;
	char names[100] = "";
	int file = fs->open(fs, "a", O_RDWR | O_CREAT);

	assert_true(file >= 0);
	fs->close(fs, file);
	assert_int_equal(fs->mkdir(fs, "sub"), 0);
	assert_int_equal(fs->mkdir(fs, "sub"), -EEXIST);
	assert_int_equal(fs->rename(fs, "a", "sub/b"), 0);
	assert_int_equal(fs->sync_dir(fs, "."), 0);
	assert_int_equal(fs->sync_dir(fs, "sub"), 0);
	assert_int_equal(fs->sync_dir(fs, "nowhere"), -ENOENT);
	assert_int_equal(fs->list(fs, "sub", collect, names), 0);
	assert_string_equal(names, "b;");
	assert_int_equal(fs->list(fs, "nowhere", collect, names), -ENOENT);
	assert_int_equal(fs->list(fs, "sub/b", collect, names), -ENOTDIR);
	assert_int_equal(fs->unlink(fs, "sub/b"), 0);
	assert_int_equal(fs->unlink(fs, "sub/b"), -ENOENT);
}

/* [port-3] */
static void
nothing_leaves_the_directory(void **state)
{
	FileOps *fs = *state;

	assert_int_equal(fs->open(fs, "../x", O_RDWR | O_CREAT), -EINVAL);
	assert_int_equal(fs->open(fs, "/etc/passwd", O_RDONLY), -EINVAL);
	assert_int_equal(fs->open(fs, "", O_RDONLY), -EINVAL);
	assert_int_equal(fs->unlink(fs, "sub/../../x"), -EINVAL);
	assert_int_equal(fs->rename(fs, "a", ".."), -EINVAL);
	assert_int_equal(fs->mkdir(fs, "sub/.."), -EINVAL);
	/* Dots inside a name are just dots. */
	assert_int_equal(fs->open(fs, "..a", O_RDONLY), -ENOENT);
}

static void
directory_may_be_renamed_while_open(void **state)
{
	FileOps *fs = *state;
	char other[80];
	int file;

	(void) snprintf(other, sizeof(other), "%s.moved", directory);
	assert_int_equal(rename(directory, other), 0);
	file = fs->open(fs, "after", O_RDWR | O_CREAT);
	assert_true(file >= 0);
	fs->close(fs, file);
	assert_int_equal(rename(other, directory), 0);
	assert_int_equal(fs->unlink(fs, "after"), 0);
}

static uint64_t
bytes_from_disks(void)
{
	char text[1024];

	if (!proc_read(getpid(), "io", text, sizeof(text)))
		return 0;
	return strtoull(strstr(text, "read_bytes:") + strlen("read_bytes:"), NULL, 10);
}

/* A file system in memory fetches nothing.  So the kernel's other count of the same is the measure. */
static void
reads_from_the_disk_are_counted(void **state)
{
	static char buffer[64 * 1024];
	FileOps *fs = *state;
	int file = fs->open(fs, "file", O_RDWR | O_CREAT);
	uint64_t least;
	uint64_t fetched;

	assert_int_equal(fs->pwrite(fs, file, buffer, sizeof(buffer), 0), sizeof(buffer));
	assert_int_equal(fs->sync(fs, file), 0);
	assert_int_equal(posix_fadvise(file, 0, 0, POSIX_FADV_DONTNEED), 0);
	assert_int_equal(fs->pread(fs, file, buffer, sizeof(buffer), 0), sizeof(buffer));
	least = bytes_from_disks() / 512 * 512;
	fetched = fs->fetched(fs);
	assert_in_range(fetched, least, bytes_from_disks());
	fs->close(fs, file);
}

/* This device is always full.  Writing to it fails as on a full disk. */
static void
full_disk_is_told_apart(void **state)
{
	FileOps *fs = fs_os_open("/dev");
	int file;

	(void) state;
	assert_non_null(fs);
	file = fs->open(fs, "full", O_RDWR);
	assert_true(file >= 0);
	assert_int_equal(fs->pwrite(fs, file, "x", 1, 0), -ENOSPC);
	fs->close(fs, file);
	fs_os_close(fs);

	assert_int_equal(fs_status(-ENOSPC), RUSD_NO_ROOM);
	assert_int_equal(fs_status(-EDQUOT), RUSD_NO_ROOM);
	assert_int_equal(fs_status(-EIO), RUSD_IO);
	assert_int_equal(fs_status(-ENOENT), RUSD_IO);
	assert_int_equal(fs_status(0), RUSD_OK);
	assert_int_equal(fs_status(8192), RUSD_OK);
}

static void
uncached_reads_need_no_alignment(void **state)
{
	static uint8_t content[600000], got[sizeof(content) + 1];
	static const size_t offsets[] = {0, 1, 4095, 4096, 270001, sizeof(content), 700000};
	static const size_t lengths[] = {0, 1, 4096, 4097, 262144, sizeof(content)};
	FileOps *fs = *state;
	FileOps *disk = fs_uncached(fs);
	int file = fs->open(fs, "file", O_RDWR | O_CREAT);
	int direct = disk->open(disk, "file", O_RDONLY);

	for (size_t i = 0; i < sizeof(content); i++)
		content[i] = (uint8_t) (i % 251);
	assert_int_equal(fs->pwrite(fs, file, content, sizeof(content), 0), sizeof(content));
	for (size_t i = 0; i < lengthof(offsets) * lengthof(lengths); i++)
	{
		size_t offset = offsets[i / lengthof(lengths)], length = lengths[i % lengthof(lengths)];
		size_t from = Min(offset, sizeof(content));
		size_t expected = Min(length, sizeof(content) - from);

		assert_int_equal(disk->pread(disk, direct, got + 1, length, offset), expected);
		assert_memory_equal(got + 1, content + from, expected);
	}
	assert_int_equal(disk->open(disk, "file", O_RDWR), -EINVAL);
	disk->close(disk, direct);

	assert_int_equal(fs->is_named(fs, file, "file"), 1);
	assert_int_equal(fs->unlink(fs, "file"), 0);
	assert_int_equal(fs->is_named(fs, file, "file"), -ENOENT);
	fs->close(fs, fs->open(fs, "file", O_RDWR | O_CREAT));
	assert_int_equal(fs->is_named(fs, file, "file"), 0);
	fs->close(fs, file);
}

/* This device cannot be synced, so an error shows whether anybody tries. */
static void
nothing_waits_for_the_disk_if_told_so(void **state)
{
	FileOps *fs = fs_os_open("/dev");
	int file;

	(void) state;
	assert_non_null(fs);
	file = fs->open(fs, "null", O_RDWR);
	assert_true(file >= 0);
	assert_int_equal(fs->sync(fs, file), -EINVAL);
	assert_int_equal(fs->sync_dir(fs, "null"), -ENOTDIR);
	fs_os_never_sync(fs);
	assert_int_equal(fs->sync(fs, file), 0);
	assert_int_equal(fs->sync_dir(fs, "null"), 0);
	fs->close(fs, file);
	fs_os_close(fs);
}

static void
missing_directory_is_an_error(void **state)
{
	(void) state;
	errno = 0;
	assert_null(fs_os_open("/nonexistent/directory"));
	assert_int_equal(errno, ENOENT);
	fs_os_close(NULL);
}

/* ---- /proc ---- */

static void
processes_are_read(void **state)
{
	static const char status[] = "Name:\tVmPTE: 7 kB\nVmPTE:\t      12 kB\nVmSwap:\t       0 kB\n";
	char text[4096];

	(void) state;
	assert_int_equal(proc_kilobytes(status, "\nVmPTE:"), 12 * 1024);
	assert_int_equal(proc_kilobytes(status, "\nVmRSS:"), 0);
	assert_true(proc_read(getpid(), "status", text, sizeof(text)));
	assert_true(proc_kilobytes(text, "\nVmRSS:") > 0);
	assert_false(proc_read(getpid(), "no-such-file", text, sizeof(text)));
	assert_true(proc_read(getpid(), "status", text, 8));
	assert_int_equal(strlen(text), 7);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(crc_has_the_known_answers),
		cmocka_unit_test(crc_agrees_at_every_length_and_alignment),
		cmocka_unit_test(crc_of_parts_is_crc_of_whole),
		cmocka_unit_test(clocks_go_forward),
#ifdef RUSD_INJECT
		cmocka_unit_test(clocks_can_be_bent),
#endif
		cmocka_unit_test_setup_teardown(file_is_written_and_read, make_directory, remove_directory),
		cmocka_unit_test_setup_teardown(partial_writes_are_continued, make_directory,
										remove_directory),
		cmocka_unit_test_setup_teardown(names_are_made_moved_and_removed, make_directory,
										remove_directory),
		cmocka_unit_test_setup_teardown(nothing_leaves_the_directory, make_directory,
										remove_directory),
		cmocka_unit_test_setup_teardown(directory_may_be_renamed_while_open, make_directory,
										remove_directory),
		cmocka_unit_test_setup_teardown(reads_from_the_disk_are_counted, make_directory,
										remove_directory),
		cmocka_unit_test_setup_teardown(uncached_reads_need_no_alignment, make_directory,
										remove_directory),
		cmocka_unit_test(full_disk_is_told_apart),
		cmocka_unit_test(nothing_waits_for_the_disk_if_told_so),
		cmocka_unit_test(missing_directory_is_an_error),
		cmocka_unit_test(processes_are_read),
	};

	return cmocka_run_group_tests_name("port", tests, NULL, NULL);
}
