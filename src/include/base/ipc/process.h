/*
 * process.h
 *	  What every process of the node knows of itself: its slot, its latch, its place in shared
 *	  memory.
 *
 * process_begin() sets these variables in the child.  Only a process with several slots changes
 * them later, when it turns to the next one.  Step functions must not use them.  They
 * get what they need as arguments, so that the simulator can run several members in one process.
 *
 * src/include/base/ipc/process.h
 */
#ifndef IPC_PROCESS_H
#define IPC_PROCESS_H

#include "base/ipc/shmem.h"
#include "base/ipc/slot.h"
#include "base/port/clock.h"
#include "base/port/fs.h"

extern Shm *my_shm;
extern uint32_t my_slot;
extern uint32_t my_generation;
extern ProcKind my_kind;
extern Latch *my_latch;
extern BackendArea *my_area;
extern FileOps *my_fs; /* for files of the member */
/* The folder with these files: that for data in --data-dir.  The postmaster sets it. */
extern const char *my_folder;
/*
 * Used by backends.  The listener that has accepted the connection decides which pages and methods
 * are served.
 */
typedef enum Listener
{
	LISTENER_CLIENT,
	LISTENER_PEER,
	LISTENER_METRICS
} Listener;
extern Listener my_listener;

/*
 * Begins a child that has a slot (postmaster/launch.c).  Signals:
 *
 * SIGTERM                     sets stop_requested and the latch
 * SIGHUP                      is ignored
 * SIGQUIT                     _exit(2)
 * SIGURG                      wakes a process that sleeps in ppoll() (ipc/latch.h)
 * SIGINT, SIGPIPE             are ignored, and so are SIGUSR1 and SIGUSR2
 */
extern void process_begin(ProcKind kind, uint32_t slot, uint32_t generation);
extern const char *process_kind_title(ProcKind kind);
/*
 * For a process that has several slots.  From now on my_slot, my_generation, my_latch and my_area
 * are those of this slot.
 */
extern void process_act_for(uint32_t slot, uint32_t generation);
/*
 * Gives up the rights of root.  Only the postmaster needs them, to listen on low ports.  If
 * uses_files is true, the child can still open files of any user, because a volume may belong to
 * anybody.  Call it before die_with_parent().
 */
extern void process_drop_privileges(bool uses_files);
/* Returns false if this process has capabilities, and a system call filter forbids dropping them. */
extern bool process_can_drop_privileges(void);
/* Lowers the priority, for work that nobody waits for. */
extern void process_yields(void);
/* Sets what ps shows: "rusd: " and this text. */
extern void process_title(const char *format, ...) printf_like(1, 2);
/*
 * Writes "x" over the secrets among the arguments and variables, so that ps does not show them.
 * find_secret() gets an argument or variable, and the one before it or "".  It returns where the secret
 * begins, which reaches to the end of the text, or NULL.
 */
extern void process_title_hide(const char *(*find_secret)(const char *before, const char *text));
/*
 * main() calls this before anything reads the arguments or the environment.  It moves both, because
 * process_title() overwrites their old memory, which ps shows.
 */
extern void process_title_init(int argc, char **argv);
/* Erases the variables of other programs, such as bucket credentials.  Needs process_title() too. */
extern void process_erase_environment(void);

/* Set by SIGTERM.  Every loop checks this, and ends at the next safe point. */
extern volatile int stop_requested;

#endif /* IPC_PROCESS_H */
