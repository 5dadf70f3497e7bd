/*
 * confine.c
 *	  What each server process that parses network input may access.
 *
 * src/backend/network/sandbox/confine.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <sys/select.h>
#include <unistd.h>

#include "base/ipc/process.h"
#include "base/port/fs.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "network/sandbox/confine.h"
#include "network/sandbox/sandbox.h"
#include "storage/pagecache/checkpoint.h"
#include "storage/pagecache/page.h"
#include "storage/wal/segment.h"

#define DIALS (SANDBOX_READ | SANDBOX_INET | SANDBOX_UNIX)
#define READ_FILE LANDLOCK_ACCESS_FS_READ_FILE

/*
 * Relative paths start at the member directory.  Processes that dial may read everywhere: Landlock
 * rules bind to inodes, and certificates, resolv.conf and their directories are replaced at run
 * time.  Likewise, a witness directory may be mounted later.  The tracer restarts instead.
 */
static Sandbox sandboxes[CONFINE_COUNT] = {
	[CONFINE_BACKEND] = {.calls = 0},
	[CONFINE_PEER_HANDSHAKE] = {.calls = SANDBOX_READ | SANDBOX_ACCEPT | SANDBOX_INET,
								.grants = {{".", READ_FILE},
										   {"/etc/hosts", READ_FILE},
										   {"/etc/resolv.conf", READ_FILE},
										   {"/etc/nsswitch.conf", READ_FILE},
										   {"/dev/urandom", READ_FILE}}},
	[CONFINE_PEER_INCOMING] = {.calls = SANDBOX_READ | SANDBOX_ACCEPT,
							   .grants = {{".", READ_FILE}}},
	[CONFINE_PEER_OUTGOING] = {.calls = DIALS, .grants = {{"/", FILES_READ}}},
	[CONFINE_TRANSFER] = {.calls = DIALS | SANDBOX_WRITE,
						  .grants = {{"/", FILES_READ}, {INCOMING_FOLDER, FILES_WRITE}}},
	[CONFINE_COMPARE] = {.calls = DIALS | SANDBOX_WRITE,
						 .grants = {{"/", FILES_READ}, {".", FILES_LINK}}},
	[CONFINE_RECONCILER] = {.calls = DIALS | SANDBOX_WRITE,
							.grants = {{"/", FILES_READ},
									   {".", LANDLOCK_ACCESS_FS_REMOVE_FILE},
									   {WAL_FOLDER, LANDLOCK_ACCESS_FS_REMOVE_FILE},
									   {FORCE_FILE, FILES_MODIFY}}},
	[CONFINE_WITNESS_CLIENT] = {.calls = DIALS | SANDBOX_WRITE,
								.grants = {{"/", FILES_READ}, {ORIGINAL_FILE, FILES_MODIFY}}},
	[CONFINE_WITNESS_DIRECTORY] = {.calls = SANDBOX_READ | SANDBOX_WRITE,
								   .grants = {{"/", LANDLOCK_ACCESS_FS_READ_DIR | FILES_VOTE},
											  {".", READ_FILE},
											  {ORIGINAL_FILE, FILES_MODIFY}}},
	[CONFINE_FENCE] = {.calls = DIALS | SANDBOX_WRITE,
					   .grants = {{"/", FILES_READ | FILES_VOTE},
								  {".", LANDLOCK_ACCESS_FS_REMOVE_FILE}}},
	[CONFINE_STARTUP] = {.calls = DIALS | SANDBOX_WRITE,
						 .grants = {{"/", FILES_READ},
									{".", FILES_WRITE},
									{WAL_FOLDER, FILES_WRITE}}},
	[CONFINE_TRACER] = {.calls = DIALS,
						.grants = {{"/etc/hosts", READ_FILE},
								   {"/etc/resolv.conf", READ_FILE},
								   {"/etc/nsswitch.conf", READ_FILE},
								   {"/dev/urandom", READ_FILE}}},
};

static bool is_prepared;
static fd_set leaked; /* descriptors from the program that started rusd */

static void
log_denial(int call)
{
	log_error("sandbox denied a system call", LOG_INTEGER("syscall", call));
}

bool
confine_prepare(void)
{
	const SandboxSupport *has = &sandbox_support;
	bool is_complete;

	if (!config.sandbox)
	{
		log_warn("sandbox is disabled by --sandbox=false");
		return true;
	}
	is_prepared = sandbox_init(log_denial);
	for (int i = 0; is_prepared && i < CONFINE_COUNT; i++)
		if (i != CONFINE_TRACER || config.enable_distributed_tracing)
			is_prepared = sandbox_compile(&sandboxes[i]);
	if (!is_prepared)
	{
		log_error("could not set up the sandbox", LOG_ERRNO(errno));
		return false;
	}
	/* All of rusd's own descriptors have FD_CLOEXEC. */
	for (int file = STDERR_FILENO + 1; file < FD_SETSIZE; file++)
		if (fcntl(file, F_GETFD) == 0)
			FD_SET(file, &leaked);
	is_complete = has->seccomp && has->landlock && has->mseal;
	log_at(has->seccomp ? LOG_INFO : LOG_WARN,
		   is_complete ? "sandbox is enabled"
					   : "sandbox is incomplete: the kernel or runtime lacks a mechanism",
		   LOG_BOOL("seccomp", has->seccomp), LOG_BOOL("landlock", has->landlock),
		   LOG_BOOL("mseal", has->mseal));
	return true;
}

/* mremap() could otherwise extend a writable mapping over the areas of other processes. */
static bool
seal_writable_memory(void)
{
	const Bytes *readonly = my_shm->readonly;

	return sandbox_seal(readonly[0].data + readonly[0].length, readonly[1].data) &&
		   sandbox_seal(readonly[1].data + readonly[1].length, readonly[2].data);
}

/* Landlock does not follow a link file. */
static void
locate_wal_grants(Sandbox *sandbox)
{
	for (size_t i = 0; my_fs != NULL && i < lengthof(sandbox->grants); i++)
		if (sandbox->grants[i].path != NULL && strcmp(sandbox->grants[i].path, WAL_FOLDER) == 0)
			sandbox->grants[i].path = fs_os_linked_path(my_fs);
}

static uint32_t allowed_sandboxes = UINT32_MAX;

void
confine_allow(uint32_t sandboxes)
{
	allowed_sandboxes = sandboxes;
}

void
confine(Confinement confinement)
{
	static bool is_confined;
	bool is_sealed = true;
	int directory;

	Check((allowed_sandboxes & 1U << confinement) != 0);
	if ((confinement == CONFINE_BACKEND || confinement == CONFINE_TRACER) && my_fs != NULL)
	{
		fs_os_close(my_fs);
		my_fs = NULL;
		if (my_shm != NULL)
			my_shm->fs = NULL;
	}
	if (!is_prepared)
		return;
	/* Startup needs all shared memory, and may read discovery certificates from /dev/fd. */
	if (!is_confined && confinement != CONFINE_STARTUP)
	{
		for (int file = 0; file < FD_SETSIZE; file++)
			if (FD_ISSET(file, &leaked))
				close(file);
		/* A responder has no shared memory. */
		if (my_shm != NULL)
		{
			page_tables_open();
			is_sealed = seal_writable_memory();
		}
	}
	locate_wal_grants(&sandboxes[confinement]);
	directory = my_fs == NULL ? -1 : my_fs->open(my_fs, ".", O_PATH);
	is_confined = is_sealed && sandbox_enter(&sandboxes[confinement], directory);
	if (!is_confined)
	{
		log_error("could not enter the sandbox: exiting", LOG_ERRNO(errno));
		_exit(1);
	}
	if (directory >= 0)
		close(directory);
}
