/*
 * logfile.c
 *	  Log files: the present one, and those that were renamed, compressed and removed.
 *
 * src/backend/monitoring/logger/logfile.c
 */
#include "rusd.h"

#include <ctype.h>
#include <dirent.h>
#include <fcntl.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
#include <zlib.h>

#include "base/port/clock.h"
#include "base/port/forbidden.h"
#include "base/port/fs.h"
#include "logger_int.h"

/* ==== old files ==== */

/*
 * For example, rusd.log is renamed to rusd-2026-12-21T08-31-13.970.log, and ".gz" is added if it is
 * compressed.  etcd uses the same names.  If the old files of a log are sorted by name, they are
 * also in the order in which they were written, even if the clock was set back meanwhile: no file
 * gets an earlier name than the one before it [logger-5].
 *
 * Runs in the logger.  It compresses a file in small pieces, so that lines do not have to wait.
 */

#define STAMP_FORM "0000-00-00T00-00-00.000"
#define STAMP_LENGTH (sizeof(STAMP_FORM) - 1)
#define PIECE_BYTES (64 * 1024)
#define DAY_MS (INT64_C(86400) * 1000)
/*
 * The pause after a file was removed because of its age.  If the clock is far ahead for some
 * minutes, for example until NTP sets it after a start, only a file or two are lost.
 */
#define AGED_PAUSE_MS 600000
#define AGED_PAUSE_NS (AGED_PAUSE_MS * (uint64_t) NS_PER_MS)

/* The parts of a log's path: "/var/log/", "rusd", ".log". */
typedef struct Parts
{
	char directory[PATH_MAX];
	char stem[NAME_MAX + 1];
	char end[NAME_MAX + 1];
} Parts;

/* The oldest and the newest time in the names of a log's old files, or "" if there are none. */
typedef struct Stamps
{
	const Parts *parts;
	char oldest[STAMP_LENGTH + 1];
	char newest[STAMP_LENGTH + 1];
} Stamps;

static bool is_to_look;     /* an old file may have to be removed or compressed */
static uint64_t aged_at_ns; /* when to look for aged files again, by the monotonic clock */

/* The file that is being compressed. */
static struct
{
	int from; /* -1 if there is none */
	gzFile to;
	int to_file; /* the same file, for the sync after gzclose() */
	char from_path[PATH_MAX];
	char to_path[PATH_MAX];
} work = {.from = -1};

/* ---- names ---- */

static int logfile_create(const char *path, int flags, const struct stat *before);

static void
split(const char *path, Parts *parts)
{
	const char *slash = strrchr(path, '/');
	const char *name = slash == NULL ? path : slash + 1;
	const char *dot = strrchr(name, '.');

	if (dot == NULL)
		dot = name + strlen(name);
	(void) snprintf(parts->directory, sizeof(parts->directory), "%.*s",
					slash == NULL ? 2 : (int) (name - path), slash == NULL ? "./" : path);
	(void) snprintf(parts->stem, sizeof(parts->stem), "%.*s", (int) (dot - name), name);
	(void) snprintf(parts->end, sizeof(parts->end), "%s", dot);
}

/*
 * Returns what a clock in the right zone shows, in milliseconds.  Names do not tell their zone.  So
 * here each time counts from 1970 as if it were UTC.
 */
static int64_t
clock_ms(bool local_time)
{
	int64_t now_ms = (int64_t) (clock_os.wall_ns(&clock_os) / NS_PER_MS);
	time_t seconds = now_ms / 1000;
	struct tm tm = {.tm_year = 0};

	if (!local_time)
		return now_ms;
	(void) localtime_r(&seconds, &tm);
	return timegm(&tm) * 1000 + now_ms % 1000;
}

static void
put_stamp(int64_t time_ms, char stamp[STAMP_LENGTH + 1])
{
	time_t seconds = time_ms / 1000;
	struct tm tm = {.tm_year = 0};
	size_t length;

	(void) gmtime_r(&seconds, &tm);
	length = strftime(stamp, STAMP_LENGTH + 1, "%Y-%m-%dT%H-%M-%S", &tm);
	(void) snprintf(stamp + length, STAMP_LENGTH + 1 - length, ".%03u",
					(unsigned) (time_ms % 1000));
}

/* The opposite of put_stamp().  Returns 0 for "", and for what is no time. */
static int64_t
stamp_ms(const char *stamp)
{
	struct tm tm = {.tm_year = 0};
	const char *rest = strptime(stamp, "%Y-%m-%dT%H-%M-%S.", &tm);

	return rest == NULL ? 0 : timegm(&tm) * 1000 + strtol(rest, NULL, 10);
}

/*
 * Returns the time in the name of an old file.  Returns NULL if this is not an old file of the log.
 */
static const char *
stamp_in(const char *name, const Parts *parts, bool *compressed)
{
	size_t stem = strlen(parts->stem);
	const char *stamp = name + stem + 1;
	const char *end = stamp + STAMP_LENGTH;

	if (strncmp(name, parts->stem, stem) != 0 || name[stem] != '-')
		return NULL;
	for (size_t i = 0; i < STAMP_LENGTH; i++)
	{
		if (STAMP_FORM[i] == '0' ? !isdigit((unsigned char) stamp[i]) : stamp[i] != STAMP_FORM[i])
			return NULL;
	}
	if (strncmp(end, parts->end, strlen(parts->end)) != 0)
		return NULL;
	end += strlen(parts->end);
	*compressed = strcmp(end, ".gz") == 0;
	return *compressed || *end == '\0' ? stamp : NULL;
}

static bool
is_no_old_file(void *parts, int folder, const char *name)
{
	bool compressed;

	(void) folder;
	return stamp_in(name, parts, &compressed) == NULL;
}

bool
log_has_old_file(const char *path)
{
	Parts parts;

	split(path, &parts);
	return !fs_each(AT_FDCWD, parts.directory, is_no_old_file, &parts);
}

static void
oldfile_remove(const char *path)
{
	if (unlink(path) != 0 && errno != ENOENT)
		log_warn("could not remove a rotated log file", LOG_TEXT("path", path), LOG_ERRNO(errno));
}

bool
log_sync_directory_of(const char *path)
{
	Parts parts;
	int directory;
	bool is_synced;

	split(path, &parts);
	directory = open(parts.directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	is_synced = directory >= 0 && fs_sync_directory(directory) == 0;
	if (!is_synced)
		log_warn("could not sync the directory of a log file", LOG_TEXT("path", path),
				 LOG_ERRNO(errno));
	if (directory >= 0)
		(void) close(directory);
	return is_synced;
}

static bool
note_stamp(void *arg, int folder, const char *name)
{
	Stamps *stamps = arg;
	bool compressed;
	const char *stamp = stamp_in(name, stamps->parts, &compressed);

	(void) folder;
	if (stamp == NULL)
		return true;
	if (stamps->oldest[0] == '\0' || strncmp(stamp, stamps->oldest, STAMP_LENGTH) < 0)
		(void) snprintf(stamps->oldest, sizeof(stamps->oldest), "%s", stamp);
	if (strncmp(stamp, stamps->newest, STAMP_LENGTH) > 0)
		(void) snprintf(stamps->newest, sizeof(stamps->newest), "%s", stamp);
	return true;
}

static Stamps
find_stamps(const Parts *parts)
{
	Stamps stamps = {.parts = parts};

	(void) fs_each(AT_FDCWD, parts->directory, note_stamp, &stamps);
	return stamps;
}

static bool
is_taken(const char *path)
{
	char compressed[PATH_MAX + 4];

	(void) snprintf(compressed, sizeof(compressed), "%s.gz", path);
	return access(path, F_OK) == 0 || access(compressed, F_OK) == 0;
}

bool
oldfile_rename(const char *path, const Rotation *rotation)
{
	char stamp[STAMP_LENGTH + 1];
	char old[PATH_MAX];
	int64_t time_ms;
	Parts parts;

	split(path, &parts);
	/* If the clock was set back, the name follows the newest one. */
	time_ms = Max(clock_ms(rotation->local_time), stamp_ms(find_stamps(&parts).newest) + 1);
	/*
	 * The name can be taken only if the folder cannot be listed.  Then tries the next millisecond,
	 * so that no file is replaced.
	 */
	do
	{
		put_stamp(time_ms++, stamp);
		if (snprintf(old, PATH_MAX, "%s%s-%s%s", parts.directory, parts.stem, stamp, parts.end) >=
			PATH_MAX)
		{
			errno = ENAMETOOLONG;
			return false;
		}
	} while (is_taken(old));
	return rename(path, old) == 0;
}

/* ---- compression ---- */

static void
compression_failed(void)
{
	log_warn("could not compress a rotated log file: keeping it uncompressed",
			 LOG_TEXT("path", work.from_path), LOG_ERRNO(errno));
}

static void
begin_compression(const Parts *parts, const char *name)
{
	struct stat st;
	int to;

	if (snprintf(work.from_path, PATH_MAX, "%s%s", parts->directory, name) >= PATH_MAX ||
		snprintf(work.to_path, PATH_MAX, "%s%s.gz", parts->directory, name) >= PATH_MAX)
		return;
	work.from = open(work.from_path, O_RDONLY | O_CLOEXEC);
	if (work.from < 0)
	{
		compression_failed();
		return;
	}
	/* O_TRUNC is needed because an interrupted compression may have left a part of the file. */
	to = fstat(work.from, &st) == 0 ? logfile_create(work.to_path, O_TRUNC, &st) : -1;
	work.to_file = to < 0 ? -1 : fcntl(to, F_DUPFD_CLOEXEC, 0);
	work.to = work.to_file < 0 ? NULL : gzdopen(to, "wb");
	if (work.to != NULL)
		return;
	compression_failed();
	if (to >= 0)
		(void) close(to);
	if (work.to_file >= 0)
		(void) close(work.to_file);
	(void) close(work.from);
	work.from = -1;
}

static void
compress_piece(void)
{
	char piece[PIECE_BYTES];
	ssize_t got = read(work.from, piece, sizeof(piece));
	bool good = got == 0 || (got > 0 && gzwrite(work.to, piece, (unsigned) got) == (int) got);

	if (good && got > 0)
		return;
	good &= gzclose(work.to) == Z_OK;
	/* The full log is removed only when its copy can survive a power failure. */
	good = good && fsync(work.to_file) == 0 && log_sync_directory_of(work.to_path);
	if (!good)
		compression_failed();
	(void) close(work.to_file);
	(void) close(work.from);
	work.from = -1;
	/* A failed compression is tried again when the next log file is full. */
	oldfile_remove(good ? work.from_path : work.to_path);
	is_to_look |= good;
}

/* ---- age ---- */

static int64_t
age_in_days(const char *old, const char *stamp, bool local_time)
{
	int64_t age_ms = clock_ms(local_time) - stamp_ms(stamp);
	struct stat st;

	/*
	 * The clock was ahead when this file was named, or when an earlier one was.  So the name does
	 * not tell the age.
	 */
	if (age_ms < 0 && stat(old, &st) == 0)
		age_ms = clock_ms(false) - (int64_t) st.st_mtime * 1000;
	return age_ms / DAY_MS;
}

/* Removes the oldest file of the log if it is too old. */
static void
remove_aged(const char *path, const Rotation *rotation)
{
	/* An interrupted compression leaves both. */
	static const char *const ends[] = {"", ".gz"};
	Stamps stamps;
	Parts parts;

	split(path, &parts);
	stamps = find_stamps(&parts);
	for (size_t i = 0; i < lengthof(ends) && stamps.oldest[0] != '\0'; i++)
	{
		char old[PATH_MAX];

		if (snprintf(old, PATH_MAX, "%s%s-%s%s%s", parts.directory, parts.stem, stamps.oldest,
					 parts.end, ends[i]) < PATH_MAX &&
			age_in_days(old, stamps.oldest, rotation->local_time) >= rotation->max_days)
			oldfile_remove(old);
	}
}

/* ---- looking for work ---- */

/* `names` is sorted, so the newest file is the last one. */
static void
old_files_look_at(const Parts *parts, const Rotation *rotation, struct dirent **names, int count)
{
	char last[STAMP_LENGTH + 1] = "";
	int64_t kept = 0;

	for (int i = count - 1; i >= 0; i--)
	{
		bool compressed;
		const char *stamp = stamp_in(names[i]->d_name, parts, &compressed);
		char path[PATH_MAX];

		if (stamp == NULL)
			continue;
		/*
		 * An interrupted compression leaves two files for the same time, one with .gz and one
		 * without.  Both count as one.
		 */
		kept += strncmp(stamp, last, STAMP_LENGTH) != 0;
		(void) snprintf(last, sizeof(last), "%s", stamp);
		if (rotation->max_backups > 0 && kept > rotation->max_backups)
		{
			if (snprintf(path, PATH_MAX, "%s%s", parts->directory, names[i]->d_name) < PATH_MAX)
				oldfile_remove(path);
		}
		else if (rotation->compress && !compressed && work.from < 0)
			begin_compression(parts, names[i]->d_name);
	}
}

void
oldfiles_look(void)
{
	is_to_look = true;
	/* As many files may go as come. */
	aged_at_ns = 0;
}

bool
oldfiles_step(const Logger *logger)
{
	uint64_t now_ns;

	if (work.from >= 0)
	{
		compress_piece();
		return true;
	}
	/* Remove one file of each log at most, because the clock may be wrong [logger-6]. */
	now_ns = clock_os.monotonic_ns(&clock_os);
	if (logger->rotation.max_days > 0 && now_ns >= aged_at_ns)
	{
		aged_at_ns = now_ns + AGED_PAUSE_NS;
		for (int i = 0; i < logger->file_count; i++)
			remove_aged(logger->paths[i], &logger->rotation);
	}
	if (!is_to_look)
		return false;
	is_to_look = false;
	for (int i = 0; i < logger->file_count && work.from < 0; i++)
	{
		struct dirent **names;
		Parts parts;
		int count;

		split(logger->paths[i], &parts);
		count = scandir(parts.directory, &names, NULL, alphasort);
		if (count < 0)
			continue;
		old_files_look_at(&parts, &logger->rotation, names, count);
		while (count > 0)
			free(names[--count]);
		free(names);
	}
	return true;
}

int
oldfiles_pause_ms(const Logger *logger)
{
	return logger->rotation.max_days > 0 ? AGED_PAUSE_MS : -1;
}

/* ==== the present file ==== */

/*
 * Runs in the logger.  Another program may rename a log file at any time.  Then the next line goes
 * into a new file.
 */

static bool
logfile_set_owner(int file, const struct stat *like)
{
	struct stat now;

	return (fstat(file, &now) == 0 && now.st_uid == like->st_uid && now.st_gid == like->st_gid) ||
		   (call_is_survivable(SYS_fchown) && fchown(file, like->st_uid, like->st_gid) == 0);
}

/*
 * Opens or creates a log file.  `before` is the status of an older file, whose owner and mode the
 * new file gets.  If it is NULL, only the owner may read and write a new file.
 */
static int
logfile_create(const char *path, int flags, const struct stat *before)
{
	int file = open(path, O_WRONLY | O_CREAT | O_NOCTTY | O_CLOEXEC | flags, 0600);

	/*
	 * If the owner cannot be changed, the mode stays 0600, because nobody else may read the file.
	 */
	if (file >= 0 && before != NULL && logfile_set_owner(file, before))
		(void) fchmod(file, before->st_mode & 07777);
	return file;
}

static void
log_file_open_file(LogFile *log, const struct stat *before)
{
	if (log->file >= 0)
		(void) close(log->file);
	log->file =
		log->is_public ? log_open_file(log->path) : logfile_create(log->path, O_APPEND, before);
	/*
	 * If a power failure took away the new file, the next start could not tell that lines are lost.
	 */
	if (log->file >= 0)
		log_sync_directory_of(log->path);
}

/*
 * Returns the size of the log file, or -1 if it cannot be opened.  If another program has renamed
 * the file, first opens a new one.
 */
static int64_t
size_now(LogFile *log)
{
	struct stat named;
	struct stat opened;

	if (log->file < 0 || stat(log->path, &named) != 0 || fstat(log->file, &opened) != 0 ||
		named.st_ino != opened.st_ino || named.st_dev != opened.st_dev)
	{
		log_file_open_file(log, NULL);
		if (log->file < 0 || fstat(log->file, &opened) != 0)
			return -1;
	}
	return opened.st_size;
}

/*
 * Appends the line to the file.  If that fails, cuts the file back to `begin`, so that no part of
 * the line stays in it.
 */
static bool
log_file_append(int file, const char *line, size_t length, int64_t begin)
{
	while (length > 0)
	{
		ssize_t written = write(file, line, length);

		if (written < 0 && errno != EINTR)
		{
			int error = errno;

			if (ftruncate(file, begin) != 0)
				log_warn("a log line was only partially written", LOG_ERRNO(errno));
			errno = error;
			return false;
		}
		line += Max(written, 0);
		length -= (size_t) Max(written, 0);
	}
	return true;
}

void
logfile_tell(LogFile *log, bool written)
{
	if (!written && log->lost++ == 0)
		log_error("could not write to a log file: lines are lost", LOG_TEXT("path", log->path),
				  LOG_ERRNO(errno));
	if (!written || log->lost == 0)
		return;
	log_warn("log file is writable again", LOG_TEXT("path", log->path),
			 LOG_UNSIGNED("lost-lines", log->lost));
	log->lost = 0;
}

bool
logfile_write(LogFile *log, const Rotation *rotation, const char *line, size_t length,
			  _Atomic int64_t *begin)
{
	int64_t size = size_now(log);
	int64_t there;

	if (atomic_load(begin) < 0)
	{
		if (size > 0 && size + (int64_t) length > rotation->max_bytes)
		{
			struct stat before;
			bool done = fstat(log->file, &before) == 0 && oldfile_rename(log->path, rotation);

			if (!done && !log->grows)
				log_error("could not rename a full log file: it keeps growing",
						  LOG_TEXT("path", log->path), LOG_ERRNO(errno));
			log->grows = !done;
			if (done)
			{
				log_file_open_file(log, &before);
				oldfiles_look();
			}
			size = size_now(log);
		}
		atomic_store(begin, size);
	}
	/*
	 * If the file is shorter than `*begin`, it is a new file, because another program has renamed
	 * the old one.  The new file has no part of the line.
	 */
	if (size >= 0 && size < atomic_load(begin))
		atomic_store(begin, size);
	there = Min(Max(size - atomic_load(begin), 0), (int64_t) length);
	return size >= 0 &&
		   log_file_append(log->file, line + there, length - (size_t) there, atomic_load(begin));
}
