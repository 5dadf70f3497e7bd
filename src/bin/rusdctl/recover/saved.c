/*
 * saved.c
 *	  Keeps the source of rusdctl recover on disk until the recovery has succeeded [ctl-15].
 *
 * The files are in $TMPDIR, which every run needs anyway, so that the working directory does not
 * matter.  A name has a hash of what the user asked for, by which a rerun finds it, and a random
 * suffix, so that no run replaces the file of another.  Runs that write hold a shared lock on it.
 *
 * src/bin/rusdctl/recover/saved.c
 */
#include "rusd_fe.h"

#include <dirent.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../advise.h"
#include "../remotearchive.h"
#include "../snapshotstream.h"
#include "base/port/clock.h"
#include "base/port/filelock.h"
#include "base/port/fork.h"
#include "base/port/scratch.h"
#include "base/utils/glob.h"
#include "base/utils/instant.h"
#include "base/utils/match.h"
#include "recover.h"

#define SAVED_MAGIC "rusd-source-1"
#define NAME_PREFIX "rusd-recover-"
#define PART_PREFIX "rusd-recover.part."
#define RANDOM_SUFFIX "XXXXXX"
/*
 * After this time, "20m" or "09:12" may as well refer to a new incident as to the unfinished one.  It
 * is short, because a refusal loses nothing.
 */
#define RERUN_SECONDS_MAX 3600

/* Stored in the file. */
#define SAVED_UNDELETE 1
#define SAVED_OVERWRITES 2
#define SAVED_DELETES_NEW 4
#define SAVED_LACKS_DELETES 8
#define SAVED_LATER_STATE 16

static const Bytes saved_magic = {(const uint8_t *) SAVED_MAGIC, sizeof(SAVED_MAGIC) - 1};

typedef struct Saved
{
	KeyFile file; /* without a stream: there is none */
	Plan plan;    /* only the selection, source and target, and the options of all runs so far */
	uint64_t wall_ms;
} Saved;

static Saved saved;
static char unfinished_path[PATH_MAX];
static char kept_path[PATH_MAX];
static const Plan *kept_plan; /* of the run that has set kept_path */
/* Files of earlier runs whose values the source still has.  This run's file replaces them. */
static List superseded;
/* Printed if the program ends before it has replaced a file that it has passed over. */
static const char *fallback;

static void
at_program_exit(void)
{
	if (*unfinished_path != '\0')
		(void) unlink(unfinished_path);
	if (fallback != NULL)
		(void) fprintf(stderr, "%s\n", fallback);
	if (*kept_path != '\0' && access(kept_path, F_OK) == 0)
		(void) fprintf(stderr,
					   "The recovery is unfinished.  Its source values are saved, and survive a "
					   "compaction.  The same command continues from them, as does:%s\n",
					   advise_resume(kept_plan, kept_path));
}

static void
register_exit(void)
{
	static bool is_registered;

	if (!is_registered)
		is_registered = atexit(at_program_exit) == 0;
}

static void
remember_path(char destination[PATH_MAX], const char *path)
{
	register_exit();
	(void) snprintf(destination, PATH_MAX, "%s", path);
}

/* ---- the name ---- */

static void
hash_bytes(Digest *digest, const void *data, size_t length)
{
	digest_add(digest, &length, sizeof(length));
	if (length > 0)
		digest_add(digest, data, length);
}

static void
hash_text(Digest *digest, const char *text)
{
	hash_bytes(digest, text, text != NULL ? strlen(text) : 0);
}

/* A snapshot that was replaced under the same name is another source. */
static void
hash_path(Digest *digest, const char *path)
{
	char resolved[PATH_MAX];
	struct stat about;

	hash_text(digest, path != NULL && realpath(path, resolved) != NULL ? resolved : path);
	if (path != NULL && stat(path, &about) == 0 && S_ISREG(about.st_mode))
		hash_text(digest, ctl_printf("%jd %jd.%ld", (intmax_t) about.st_size,
									 (intmax_t) about.st_mtim.tv_sec, about.st_mtim.tv_nsec));
}

/* Only its content distinguishes a pipe from the one of an earlier run. */
static void
hash_snapshot(Digest *digest, const char *path)
{
	BoltFile file;

	if (path == NULL || !snapshot_is_pipe(path))
	{
		hash_path(digest, path);
		return;
	}
	dbfile_open(&file, snapshot_unpack(path, scratch_directory()));
	if (file.digest != NULL)
		hash_bytes(digest, file.digest, BOLT_DIGEST_BYTES);
	else
		hash_bytes(digest, file.bytes.data, file.bytes.length);
	bolt_close(&file);
}

/* The time counts as typed, because a relative one has moved by the time of the rerun. */
static const char *
name_prefix(const Origin *origin, const Plan *plan)
{
	Digest *digest = digest_begin();
	uint8_t hash[BOLT_DIGEST_BYTES];
	uint64_t start;

	if (digest == NULL)
		ctl_fail(EXIT_ERROR, "out of memory");
	hash_text(digest, ctl_printf("%d %" PRId64, plan->is_undelete, origin->revision));
	hash_text(digest, origin->time);
	hash_snapshot(digest, origin->snapshot);
	hash_path(digest, origin->archive);
	hash_text(digest, remote_archive);
	if (archive_token != NULL)
		hash_text(digest, archive_token);
	hash_text(digest, plan->pattern);
	for (size_t i = 0; i < plan->range_count; i++)
	{
		hash_bytes(digest, plan->ranges[i].key.data, plan->ranges[i].key.length);
		hash_bytes(digest, plan->ranges[i].range_end.data, plan->ranges[i].range_end.length);
	}
	digest_end(digest, hash);
	memcpy(&start, hash, sizeof(start));
	return ctl_printf(NAME_PREFIX "%" PRIx64 "-%016" PRIx64 ".", plan->cluster_id, start);
}

/* ---- the header ---- */

static void
write_header(KeyFile *file, const Plan *plan, uint64_t wall_ms)
{
	const char *pattern = plan->pattern != NULL ? plan->pattern : "";
	int flags = (plan->is_undelete ? SAVED_UNDELETE : 0) |
				(plan->overwrites ? SAVED_OVERWRITES : 0) |
				(plan->deletes_new ? SAVED_DELETES_NEW : 0) |
				(plan->lacks_deletes ? SAVED_LACKS_DELETES : 0) |
				(plan->has_later_state ? SAVED_LATER_STATE : 0);

	keyfile_write(file, &(KeyState){.key = saved_magic,
									.value = {(const uint8_t *) pattern, strlen(pattern)},
									.create_revision = flags,
									.mod_revision = plan->source_revision,
									.version = (int64_t) plan->range_count,
									.lease = (int64_t) plan->source_cluster_id});
	keyfile_write(file, &(KeyState){.key = saved_magic,
									.create_revision = (int64_t) wall_ms,
									.mod_revision = plan->revision,
									.lease = (int64_t) plan->cluster_id});
	keyfile_write_ranges(file, plan->ranges, plan->range_count);
}

static void
end_header(KeyFile *file)
{
	off_t offset = ftello(file->stream);

	if (offset < 0)
		keyfile_fail(file, "read");
	file->skipped = (uint64_t) offset;
}

/* Returns false if the file is of another kind or version. */
static bool
read_header(Saved *from)
{
	KeyState source = keyfile_expect(&from->file);
	char *pattern = ctl_alloc(source.value.length + 1);
	KeyState target;

	if (source.value.length > 0)
		memcpy(pattern, source.value.data, source.value.length);
	if (compare_bytes(source.key, saved_magic) != 0 ||
		(*pattern != '\0' && glob_check(pattern) != NULL))
		return false;
	target = keyfile_expect(&from->file);
	from->wall_ms = (uint64_t) target.create_revision;
	from->plan = (Plan){.range_count = (size_t) source.version,
						.pattern = *pattern != '\0' ? pattern : NULL,
						.is_undelete = (source.create_revision & SAVED_UNDELETE) != 0,
						.overwrites = (source.create_revision & SAVED_OVERWRITES) != 0,
						.deletes_new = (source.create_revision & SAVED_DELETES_NEW) != 0,
						.lacks_deletes = (source.create_revision & SAVED_LACKS_DELETES) != 0,
						.has_later_state = (source.create_revision & SAVED_LATER_STATE) != 0,
						.cluster_id = (uint64_t) target.lease,
						.revision = target.mod_revision,
						.source_cluster_id = (uint64_t) source.lease,
						.source_revision = source.mod_revision};
	from->plan.ranges = keyfile_read_ranges(&from->file, from->plan.range_count);
	end_header(&from->file);
	return true;
}

/* ---- continuing ---- */

/* Where locks do not work, runs proceed without them. */
static bool
is_locked_by_another(int descriptor, bool is_exclusive)
{
	return file_lock_open(descriptor, is_exclusive, 0) == FILE_LOCK_BUSY;
}

static KeyFile *
continue_from(const Saved *from, Plan *plan, bool will_apply)
{
	saved = *from;
	plan->ranges = saved.plan.ranges;
	plan->range_count = saved.plan.range_count;
	plan->pattern = saved.plan.pattern;
	plan->is_undelete = saved.plan.is_undelete;
	plan->lacks_deletes = saved.plan.lacks_deletes;
	plan->has_later_state = saved.plan.has_later_state;
	plan->source_cluster_id = saved.plan.source_cluster_id;
	plan->source_revision = saved.plan.source_revision;
	plan->saved_path = saved.file.name;
	if (plan->lacks_deletes)
	{
		plan->unseen = ctl_printf("some of the period up to revision %" PRId64
								  ", which the saved source lacks",
								  plan->source_revision);
		defer_warning("the saved source does not cover the whole period, so deleted keys may be "
					  "missing");
	}
	kept_plan = plan;
	if (will_apply)
		remember_path(kept_path, saved.file.name);
	return &saved.file;
}

KeyFile *
saved_open(const char *path, Plan *plan, bool will_apply)
{
	/* O_NONBLOCK, because opening a FIFO would hang. */
	int descriptor = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	struct stat about;
	Saved named;
	KeyFile *source;

	/* Once the file is gone, anyone can put another under the name that an error has shown. */
	if (descriptor >= 0 && fstat(descriptor, &about) == 0 && about.st_uid != geteuid() &&
		about.st_uid != 0)
		ctl_fail(EXIT_ERROR, "%s belongs to another user: if you trust it, resume from a copy",
				 printable(path));
	if (descriptor >= 0 && will_apply)
		(void) is_locked_by_another(descriptor, false);
	if (!keyfile_open_sealed(&named.file, path, descriptor) || !read_header(&named))
		ctl_fail(EXIT_ERROR, "%s is corrupt, incomplete or not a saved source", printable(path));
	source = continue_from(&named, plan, will_apply);
	if (plan->has_later_state && plan_reverts(plan))
		ctl_complain(
			"Warning: the saved source includes changes that may follow its time, so it may "
			"hold the mistake.  Unless that time is compacted, this previews the state "
			"before them:%s",
			advise_earlier_state(plan, named.wall_ms));
	return source;
}

/* Anyone can create files in /var/tmp, so only the user's own count.  Returns -1 for the others. */
static int
open_own(const char *path, struct stat *about)
{
	int descriptor = open(path, O_RDONLY | O_NONBLOCK | O_NOFOLLOW | O_CLOEXEC);

	if (descriptor < 0 ||
		(fstat(descriptor, about) == 0 && S_ISREG(about->st_mode) && about->st_uid == geteuid()))
		return descriptor;
	close(descriptor);
	return -1;
}

/* A cluster that is rebuilt with the same flags has the same ID. */
static bool
is_other_history(Saved *candidate, const Origin *origin, const Plan *plan)
{
	KeyState first, then;
	bool differs;

	if (plan->revision < candidate->plan.revision)
		return true;
	if (!origin_is_cluster(origin) || !keyfile_read(&candidate->file, &first))
		return false;
	differs = cluster_read(first.key, first.mod_revision, &then, &(const char *){NULL}) &&
			  !same_content(&first, &then);
	keyfile_rewind(&candidate->file);
	return differs;
}

static bool
is_newest_of_archive(const Origin *origin)
{
	return origin_has_archive(origin) && origin->revision == 0 && origin->time == NULL;
}

/* Would the options select something else by now? */
static bool
has_moved(const Saved *candidate, const Origin *origin, const Plan *plan)
{
	/* A period of deletes ends now. */
	return origin->wall_ms != candidate->wall_ms || plan->is_undelete ||
		   is_newest_of_archive(origin);
}

/* Reads the source at the saved point.  Ends the program if that fails. */
static bool
source_has_values(Saved *candidate, const Origin *origin, const Plan *plan)
{
	Plan again = candidate->plan;
	Origin then = *origin;
	KeyState wanted, found;
	KeyFile keys;

	again.revision = plan->revision;
	then.wall_ms = candidate->wall_ms;
	then.until_revision = candidate->plan.source_revision;
	if (is_newest_of_archive(origin))
		then.revision = candidate->plan.source_revision;
	keys = origin_read(&then, &again);
	while (keyfile_read(&candidate->file, &wanted))
	{
		do
		{
			if (!keyfile_read(&keys, &found))
				return false;
		} while (compare_bytes(found.key, wanted.key) < 0);
		if (compare_bytes(found.key, wanted.key) != 0 || !same_content(&found, &wanted))
			return false;
	}
	return true;
}

/* A child reads, because a process can read only one backup, and ends if that fails. */
static bool
is_still_readable(Saved *candidate, const Origin *origin, const Plan *plan)
{
	int status;
	pid_t child;

	(void) signal(SIGCHLD, SIG_DFL);
	/* The two processes share the file's offset, so neither may have read ahead. */
	if (fflush(candidate->file.stream) != 0 || (child = fork_process(DIES_WITH_PARENT)) < 0)
		ctl_fail(EXIT_ERROR, "could not check the saved source: %s", strerror(errno));
	if (child == 0)
	{
		int null = open("/dev/null", O_WRONLY | O_CLOEXEC);

		/* The child's errors would look like those of this run. */
		if (null >= 0)
			(void) dup2(null, STDERR_FILENO);
		cluster_forget_connection();
		_exit(source_has_values(candidate, origin, plan) ? 0 : EXIT_ERROR);
	}
	if (waitpid(child, &status, 0) != child)
		ctl_fail(EXIT_ERROR, "could not check the saved source: %s", strerror(errno));
	keyfile_rewind(&candidate->file);
	return WIFEXITED(status) && WEXITSTATUS(status) == 0;
}

/* The file may be the last copy, so the advice is not to remove it. */
static const char *
finish_or_set_aside(const char *path, const Plan *options, const Plan *plan)
{
	bool is_elsewhere = options->cluster_id != plan->cluster_id;
	const char *slash = strrchr(path, '/');
	int directory_length = slash != NULL ? (int) (slash + 1 - path) : 0;
	const char *aside =
		ctl_printf("%.*sset-aside.%s", directory_length, path, path + directory_length);

	return ctl_printf("Preview the rest of that recovery%s:%s\n"
					  "Or leave it unfinished, and set its values aside:\n    %s %s",
					  is_elsewhere ? ", with the endpoints of its cluster" : "",
					  advise_saved(path, options, is_elsewhere), advised_word("mv -n -- ", path),
					  advised_word("", aside));
}

/* Decides whether a command that means another point by now continues from the file. */
static bool
starts_afresh(Saved *candidate, time_t saved_at, const Origin *origin, const Plan *plan)
{
	bool is_old = (int64_t) (clock_os.wall_ns(&clock_os) / NS_PER_S) - saved_at > RERUN_SECONDS_MAX;
	/* A copy from another cluster wants the newest values.  In the own archive, those may be wrong. */
	bool is_copy =
		is_newest_of_archive(origin) && candidate->plan.source_cluster_id != plan->cluster_id;
	const char *path = candidate->file.name;
	char when[INSTANT_TEXT_SIZE];

	if (!has_moved(candidate, origin, plan) || (!is_old && !is_copy))
		return false;
	(void) instant_format(when, (uint64_t) saved_at * 1000);
	if (is_still_readable(candidate, origin, plan))
	{
		ctl_complain("Starting afresh: the same command was left unfinished at %s, and the source "
					 "still has its values, as of revision %" PRId64,
					 when, candidate->plan.source_revision);
		append(&superseded, ctl_printf("%s", path));
	}
	else if (!is_old)
		return false;
	else if (is_copy)
		ctl_complain("Warning: keeping %s, which was saved at %s, because the source no longer has "
					 "its values\n%s",
					 printable(path), when, finish_or_set_aside(path, &candidate->plan, plan));
	else
		ctl_fail(EXIT_ERROR,
				 "the same command was left unfinished at %s, but means another point by now, and "
				 "the source no longer has the saved values\n%s",
				 when, finish_or_set_aside(path, &candidate->plan, plan));
	return true;
}

/* A plan that reverts needs the state before the changes of doubtful time, at the saved time. */
static bool
rereads_earlier_state(const Saved *candidate, Origin *origin, Plan *plan)
{
	const char *path = candidate->file.name;
	char meant[INSTANT_TEXT_SIZE];
	Plan options = candidate->plan;

	if (!candidate->plan.has_later_state || !plan_reverts(plan))
		return false;
	origin->wall_ms = candidate->wall_ms;
	plan->point = ctl_printf("--to-time=%s", instant_format(meant, origin->wall_ms));
	ctl_complain(
		"Reading the state at %s again, because the saved source includes changes that may "
		"follow that time",
		meant);
	/* If the earlier state can be read, so can the later one. */
	append(&superseded, ctl_printf("%s", path));
	options.overwrites = plan->overwrites;
	options.deletes_new = plan->deletes_new;
	fallback =
		ctl_printf("The saved source is kept, but may hold the mistake.  Preview its values:%s",
				   advise_saved(path, &options, false));
	register_exit();
	return true;
}

/* Takes over the descriptor.  Returns NULL, and says why, if the run does not use the file. */
static KeyFile *
try_candidate(const char *path, int descriptor, time_t saved_at, Origin *origin, Plan *plan,
			  bool will_apply)
{
	char when[INSTANT_TEXT_SIZE], meant[INSTANT_TEXT_SIZE];
	const char *fault = NULL;
	Saved candidate;

	if (will_apply)
		(void) is_locked_by_another(descriptor, false);
	if (!keyfile_open_sealed(&candidate.file, path, descriptor) || !read_header(&candidate))
		fault = "it is corrupt";
	else if (is_other_history(&candidate, origin, plan))
		fault = "the cluster was restored or replaced since then";
	if (fault != NULL)
		ctl_complain("Warning: not continuing from the saved source %s: %s", printable(path),
					 fault);
	if (fault != NULL || starts_afresh(&candidate, saved_at, origin, plan) ||
		rereads_earlier_state(&candidate, origin, plan))
	{
		keyfile_close(&candidate.file);
		return NULL;
	}
	(void) instant_format(when, (uint64_t) saved_at * 1000);
	ctl_complain("Continuing from the source that was saved at %s in %s", when, printable(path));
	if (candidate.wall_ms != origin->wall_ms)
		ctl_complain("Its time %s applies instead.  To start again, rename the file.",
					 instant_format(meant, candidate.wall_ms));
	return continue_from(&candidate, plan, will_apply);
}

/* Takes over the descriptor. */
static void
warn_of_other(const char *path, int descriptor, const Plan *plan)
{
	Saved other;

	if (!keyfile_open_sealed(&other.file, path, descriptor) || !read_header(&other))
		ctl_complain("Warning: the saved source %s of another recovery is corrupt",
					 printable(path));
	else if (other.plan.cluster_id != plan->cluster_id)
		ctl_complain("Warning: a recovery into cluster %s is unfinished\n%s",
					 hex_id(other.plan.cluster_id), finish_or_set_aside(path, &other.plan, plan));
	else
		ctl_complain("Warning: another recovery is unfinished\n%s",
					 finish_or_set_aside(path, &other.plan, plan));
	keyfile_close(&other.file);
}

static int
is_saved_name(const struct dirent *entry)
{
	return text_has_prefix(entry->d_name, NAME_PREFIX) ||
		   text_has_prefix(entry->d_name, PART_PREFIX);
}

static List
list_names(void)
{
	DIR *directory = opendir(scratch_directory());
	const struct dirent *entry;
	List names = {0};

	/* If the directory is unusable, the first temporary file reports it. */
	if (directory == NULL)
		return names;
	while ((entry = readdir(directory)) != NULL)
		if (is_saved_name(entry))
			append(&names, ctl_printf("%s", entry->d_name));
	closedir(directory);
	return names;
}

KeyFile *
saved_find(Origin *origin, Plan *plan, bool will_apply)
{
	const char *prefix = name_prefix(origin, plan);
	List names = list_names();
	KeyFile *found = NULL;

	for (size_t i = 0; i < names.count; i++)
	{
		const char *name = names.items[i];
		const char *path = ctl_printf("%s/%s", scratch_directory(), name);
		struct stat about;
		int descriptor = open_own(path, &about);

		if (descriptor < 0)
			continue;
		if (found == NULL && text_has_prefix(name, prefix))
		{
			found = try_candidate(path, descriptor, about.st_mtime, origin, plan, will_apply);
			continue;
		}
		if (text_has_prefix(name, NAME_PREFIX))
		{
			warn_of_other(path, descriptor, plan);
			continue;
		}
		/* A run was killed while saving, and so before any write.  An empty one may not be locked yet. */
		if (about.st_size > 0 && file_lock_open(descriptor, true, 0) == FILE_LOCK_FREE)
			(void) unlink(path);
		close(descriptor);
	}
	return found;
}

/* ---- saving and removing ---- */

static void
remove_superseded(void)
{
	for (size_t i = 0; i < superseded.count; i++)
	{
		const char *path = superseded.items[i];
		int descriptor = open_own(path, &(struct stat){0});

		if (descriptor < 0)
			continue;
		if (!is_locked_by_another(descriptor, true) && unlink(path) != 0 && errno != ENOENT)
			ctl_complain("Warning: could not remove %s: %s", printable(path), strerror(errno));
		close(descriptor);
	}
}

static void
close_saved(bool is_obsolete)
{
	if (saved.file.stream == NULL)
		return;
	/* Of several runs on one file, the last one removes it. */
	if (is_obsolete && !is_locked_by_another(fileno(saved.file.stream), true) &&
		unlink(saved.file.name) != 0 && errno != ENOENT)
		ctl_complain("Warning: could not remove %s: %s", printable(saved.file.name),
					 strerror(errno));
	keyfile_close(&saved.file);
	saved.file.stream = NULL;
}

uint64_t
saved_meant_cluster(const Plan *plan)
{
	return saved.file.stream != NULL ? saved.plan.cluster_id : plan->source_cluster_id;
}

bool
saved_lacks_options(const Plan *plan)
{
	return (plan->overwrites && !saved.plan.overwrites) ||
		   (plan->deletes_new && !saved.plan.deletes_new);
}

KeyFile *
saved_write(const Origin *origin, Plan *plan, KeyFile *keys)
{
	bool replaces = saved.file.stream != NULL;
	char *part = ctl_printf("%s/" PART_PREFIX RANDOM_SUFFIX, scratch_directory());
	const char *prefix = name_prefix(origin, plan);
	int descriptor = mkostemp(part, O_CLOEXEC);
	Saved fresh = {.file = keyfile_begin_sealed(part, descriptor),
				   .plan = *plan,
				   .wall_ms = replaces ? saved.wall_ms : origin->wall_ms};
	KeyState state;

	remember_path(unfinished_path, part);
	(void) is_locked_by_another(descriptor, false);
	fresh.plan.overwrites |= saved.plan.overwrites;
	fresh.plan.deletes_new |= saved.plan.deletes_new;
	write_header(&fresh.file, &fresh.plan, fresh.wall_ms);
	end_header(&fresh.file);
	while (keyfile_read(keys, &state))
		keyfile_write(&fresh.file, &state);
	keyfile_seal(&fresh.file);
	keyfile_sync(&fresh.file);
	plan->saved_path = ctl_printf("%s/%s%s", scratch_directory(), prefix,
								  part + strlen(part) - strlen(RANDOM_SUFFIX));
	if (rename(part, plan->saved_path) != 0)
		keyfile_fail(&fresh.file, "rename");
	*unfinished_path = '\0';
	fresh.file.name = plan->saved_path;
	keyfile_sync(&fresh.file);
	kept_plan = plan;
	remember_path(kept_path, plan->saved_path);
	fallback = NULL;
	remove_superseded();

	if (keys != &saved.file)
		keyfile_close(keys);
	close_saved(true);
	saved = fresh;
	keyfile_rewind(&saved.file);
	return &saved.file;
}

/* Returns why the recovery that saved the file is not finished by this plan, or NULL. */
static const char *
why_still_needed(const Plan *plan)
{
	if (plan->cluster_id != saved.plan.cluster_id)
		return ctl_printf("it was saved for cluster %s", hex_id(saved.plan.cluster_id));
	if (saved.plan.overwrites && plan->totals[ACTION_KEEP_CHANGED] > 0)
		return "an earlier run had --overwrite";
	if (saved.plan.deletes_new && plan->totals[ACTION_KEEP_NEW] > 0)
		return "an earlier run had --delete-new";
	return NULL;
}

void
saved_finish(const Plan *plan, bool was_applied)
{
	const char *why = was_applied && saved.file.stream != NULL ? why_still_needed(plan) : NULL;

	*kept_path = '\0';
	fallback = NULL;
	if (why != NULL)
		ctl_complain("Warning: keeping %s, because %s\n%s", printable(saved.file.name), why,
					 finish_or_set_aside(saved.file.name, &saved.plan, plan));
	close_saved(was_applied && why == NULL);
}
