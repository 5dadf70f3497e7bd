/*
 * snapshotsave.c
 *	  Saves the snapshot of a server or a stopped member.
 *
 * The destination may be a mounted bucket, so a save only appends to a new file, syncs and renames it.
 *
 * src/bin/rusdctl/snapshotsave.c
 */
#include "rusd_fe.h"

#include <fcntl.h>
#include <libgen.h>
#include <signal.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/port/filelock.h"
#include "base/utils/progress.h"
#include "ctl.h"
#include "snapshotstream.h"

/* The file that is being saved.  It gets its final name only when it is complete and synced. */
typedef struct Save
{
	const char *part; /* name of the unfinished file; NULL: there is none */
	int fd;
	uint64_t size;
	uint64_t database_bytes; /* without the digest */
	const char *version;
	int64_t unconfirmed_revision; /* 0, unless the member had lost its quorum */
} Save;

static Save save;
static const char *from_data_dir;
static bool to_stdout, compresses;

void
snapshot_discard(void)
{
	if (save.part != NULL)
		(void) unlink(save.part);
}

does_not_return static void
fail_writing(const char *path)
{
	ctl_fail(EXIT_IO, "%s: %s", path, strerror(errno));
}

void
snapshot_begin(const char *path)
{
	static const char descriptors[] = "/proc/self/fd/";
	const char *part = ctl_printf("%s.part", path);
	char link[sizeof(descriptors) - 1];
	struct stat there, ours;
	int lock_error;
	bool is_new;

	/*
	 * The finished file replaces whatever has its name.  Run by root, that could be a device, or the
	 * link /dev/stdout, which all programs of the machine need.
	 */
	if (stat(path, &there) == 0 &&
		(!S_ISREG(there.st_mode) || (readlink(path, link, sizeof(link)) == (ssize_t) sizeof(link) &&
									 memcmp(link, descriptors, sizeof(link)) == 0)))
		ctl_fail(EXIT_IO, "%s: not a regular file; save to a file, or use snapshot save --stdout",
				 path);
	save.fd = open(part, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	is_new = save.fd >= 0;
	if (!is_new && errno == EEXIST)
		save.fd = open(part, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	if (save.fd < 0)
		fail_writing(part);
	/* Another process may be saving into this file, or have completed and renamed it meanwhile. */
	lock_error = file_lock_open(save.fd, true, 0) == FILE_LOCK_FREE ? 0 : errno;
	if (lock_error == EWOULDBLOCK || fstat(save.fd, &ours) != 0 || stat(part, &there) != 0 ||
		ours.st_dev != there.st_dev || ours.st_ino != there.st_ino)
		ctl_fail(EXIT_ERROR, "%s: another save to this file is in progress", part);
	if (lock_error != 0 && !is_new)
		ctl_fail(
			EXIT_ERROR,
			"%s: could not take a lock, so another save may be in progress: %s; choose another "
			"file name",
			part, strerror(lock_error));
	/*
	 * An earlier process that was killed may have left a longer file, or a file that everybody can
	 * read.  On a volume of SMB the file may belong to somebody else, and its mode is that of the
	 * volume.
	 */
	if ((!is_new || ours.st_size > 0) &&
		(ftruncate(save.fd, 0) != 0 ||
		 (fchmod(save.fd, 0600) != 0 && errno != EPERM && errno != ENOTSUP && errno != ENOSYS)))
		fail_writing(part);
	save.part = part;
	(void) atexit(snapshot_discard);
	(void) at_quick_exit(snapshot_discard);
	snapshot_stream_begin(save.fd, part, compresses);
}

/*
 * A scheduled save of a cluster that has lost its data must not replace the last backup of that data.
 * So a file with a higher revision, or from before the last recovery's skip, is renamed instead.
 */
static void
keep_later_snapshot(const char *path)
{
	SkipRecord skip;
	uint64_t later = snapshot_peek(path, &skip);
	uint64_t revision = later != 0 ? snapshot_peek(save.part, &skip) : 0;
	uint64_t floor = (uint64_t) skip.floor;
	const char *kept;

	if (later == 0 || (later >= floor && later <= revision))
		return;
	kept = ctl_printf("%s.revision-%" PRIu64, path, later);
	for (int i = 2; access(kept, F_OK) == 0; i++)
		kept = ctl_printf("%s.revision-%" PRIu64 ".%d", path, later, i);
	if (rename(path, kept) != 0)
		fail_writing(kept);
	(void) fprintf(stderr,
				   "Warning: the new snapshot has revision %" PRIu64
				   ", but %s had revision %" PRIu64 "%s: kept it as %s\n",
				   revision, path, later, later < floor ? ", from before a recovery" : "", kept);
}

void
snapshot_finish(const char *path, bool may_replace)
{
	char *folder = dirname(ctl_printf("%s", path));
	int directory;

	save.database_bytes = snapshot_stream_end();
	/* A mounted bucket finishes its upload in close().  The original descriptor keeps the lock. */
	if (fsync(save.fd) != 0 || close(dup(save.fd)) != 0)
		fail_writing(save.part);
	if (!may_replace && access(path, F_OK) == 0)
		ctl_fail(EXIT_ERROR, "%s: the file already exists", path);
	keep_later_snapshot(path);
	if (rename(save.part, path) != 0)
		fail_writing(path);
	save.part = NULL;
	directory = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	/* A directory cannot be synced if it is write-only, or its file system has no such call. */
	if ((directory < 0 || fsync(directory) != 0) && errno != EACCES && errno != EINVAL &&
		errno != ENOTSUP)
		fail_writing(folder);
	close(directory);
	if (close(save.fd) != 0)
		fail_writing(path);
}

static void
take_answers(Rpc *stream, void (*take)(Bytes data), Progress *progress)
{
	ProtobufCMessage *message;

	while ((message = rpc_next_message(stream)) != NULL)
	{
		const Etcdserverpb__SnapshotResponse *answer =
			(const Etcdserverpb__SnapshotResponse *) message;

		take((Bytes){answer->blob.data, answer->blob.len});
		save.size += answer->blob.len;
		if (progress->all == 0)
			progress->all = save.size + answer->remaining_bytes;
		if (save.version == NULL && answer->version != NULL && *answer->version != '\0')
			save.version = ctl_printf("%s", answer->version);
		if (answer->header != NULL && answer->header->raft_term == 0)
			save.unconfirmed_revision = answer->header->revision;
		progress_show(progress, save.size);
		protobuf_c_message_free_unpacked(message, NULL);
	}
}

/* Returns 0, or an exit status with the reason in *why. */
static int
snapshot_receive(Client *client, void (*take)(Bytes data), int64_t deadline, CtlError *why)
{
	Etcdserverpb__SnapshotRequest request = ETCDSERVERPB__SNAPSHOT_REQUEST__INIT;
	/* Without a file to remove, a signal may end the program, even while it waits for a reader. */
	struct pollfd interrupt = {.fd = to_stdout ? -1 : interrupt_fd(), .events = POLLIN};
	Progress progress = progress_begin_plain("saving", 0);
	Rpc *stream = rpc_open(client, &snapshot_method);
	bool is_late = false;
	const char *text;
	GrpcCode code = GRPC_OK;

	if (stream == NULL)
		ctl_fail(EXIT_ERROR, "out of memory");
	rpc_send(stream, &request.base);
	rpc_finish(stream);
	for (take_answers(stream, take, &progress); !is_late && !rpc_ended(stream, &code, &text);
		 take_answers(stream, take, &progress))
	{
		client_wait(client, &interrupt, 1, deadline);
		if (interrupt.revents != 0)
			ctl_fail(EXIT_INTERRUPTED, "interrupted");
		is_late = client_now() >= deadline;
	}
	progress_end(&progress);
	if (is_late)
		*why = ctl_rpc_error(GRPC_DEADLINE_EXCEEDED, "");
	else if (code != GRPC_OK)
		*why = ctl_rpc_error(code, text);
	rpc_close(stream);
	return is_late || code != GRPC_OK ? EXIT_INTERRUPTED : 0;
}

int
snapshot_fetch(Client *client, const char *path, int64_t deadline, CtlError *why)
{
	int status;

	/* Otherwise a signal could end the program and leave an unfinished file. */
	(void) interrupt_fd();
	save = (Save){.part = NULL};
	snapshot_begin(path);
	status = snapshot_receive(client, snapshot_stream_write, deadline, why);
	if (status == 0)
	{
		snapshot_finish(path, true);
		return 0;
	}
	snapshot_discard();
	save.part = NULL;
	close(save.fd);
	return status;
}

Flag snapshot_save_flags[] = {
	{"data-dir", FLAG_TEXT, &from_data_dir,
	 "data directory of a stopped rusd member, instead of an endpoint"},
	{"compress", FLAG_BOOL, &compresses, "compress with zstd"},
	{"stdout", FLAG_BOOL, &to_stdout, "write to standard output instead of FILE"},
	{0}};

/* The snapshot's values are not compressed, so it can exceed the quota.  Standard output is etcdctl's. */
static int
report_saved(const char *path)
{
	printf("Snapshot saved at %s\n", path);
	if (save.version != NULL)
		printf("Server version %s\n", save.version);
	fflush(stdout);
	/* cron mails anything on standard error. */
	if (isatty(STDERR_FILENO))
		fprintf(stderr,
				"To restore it, etcd would need a --quota-backend-bytes above %" PRIu64 " (%s)\n",
				save.database_bytes, human_bytes(save.database_bytes));
	return 0;
}

static void
end_stalled_save(int signal_number)
{
	static const char text[] = "Error: context deadline exceeded\n";

	(void) signal_number;
	(void) !write(STDERR_FILENO, text, sizeof(text) - 1);
	_exit(EXIT_INTERRUPTED);
}

static void
check_stdout(int argc)
{
	if (argc != 0)
		ctl_fail(EXIT_BAD_ARGS, "--stdout cannot be used with a file name");
	if (isatty(STDOUT_FILENO))
		ctl_fail(EXIT_BAD_ARGS, "standard output is a terminal: redirect it to a file or a pipe");
	/* If it is closed, the connection would get its number. */
	if (fcntl(STDOUT_FILENO, F_GETFL) < 0)
		fail_writing("standard output");
	/* The deadline is not checked during a write, which a stalled reader blocks. */
	if (is_given("command-timeout") && from_data_dir == NULL)
	{
		(void) signal(SIGALRM, end_stalled_save);
		alarm((unsigned) Min(Max(ctl.command_timeout, 0) / NS_PER_S + 1, INT_MAX));
	}
}

static Client *
connect_to_only_endpoint(void)
{
	CtlError why;
	Client *client;

	if (ctl.endpoint_count != 1)
		ctl_fail(EXIT_INTERRUPTED,
				 "snapshot must be requested to one selected node, not multiple [%s]",
				 joined(ctl.endpoints, ctl.endpoint_count, " "));
	if ((client = ctl_await(ctl.endpoints[0], &why)) == NULL)
		ctl_fail(EXIT_BAD_CONNECTION, "%s", why.text);
	/* Otherwise a signal could end the program and leave an unfinished file. */
	if (!to_stdout)
		(void) interrupt_fd();
	return client;
}

int
run_snapshot_save(int argc, char **argv)
{
	/* There is no limit unless the option is given. */
	int64_t deadline = is_given("command-timeout") ? client_now() + ctl.command_timeout : INT64_MAX;
	CtlError why = {0};
	Client *client;
	int status = 0;

	if (to_stdout)
		check_stdout(argc);
	else if (argc != 1)
		ctl_fail(EXIT_BAD_ARGS, "snapshot save expects one argument <filename>");
	client = from_data_dir == NULL ? connect_to_only_endpoint() : NULL;
	if (to_stdout)
		snapshot_stream_begin(STDOUT_FILENO, "standard output", compresses);
	else
		snapshot_begin(argv[0]);
	if (client == NULL)
		data_export_to(from_data_dir, snapshot_stream_write, to_stdout ? -1 : save.fd);
	else
		status = snapshot_receive(client, snapshot_stream_write, deadline, &why);
	client_close(client);
	if (status != 0)
		ctl_fail(status, "%s", why.text);
	if (save.unconfirmed_revision != 0)
		ctl_complain("Warning: the member has lost its quorum, so the snapshot may lack "
					 "acknowledged writes after revision %" PRId64,
					 save.unconfirmed_revision);
	if (!to_stdout)
	{
		snapshot_finish(argv[0], true);
		return report_saved(argv[0]);
	}
	(void) snapshot_stream_end();
	alarm(0);
	/* EINVAL: it is a pipe. */
	if (fsync(STDOUT_FILENO) != 0 && errno != EINVAL && errno != EROFS)
		fail_writing("standard output");
	return 0;
}
