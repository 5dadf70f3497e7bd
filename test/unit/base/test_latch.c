/*
 * test_latch.c
 *	  Latches: no wake is lost, by futex and by SIGURG, with sockets, with setters that die.
 *
 * Also run under the thread sanitizer (make check-tsan).  No test waits for time to pass; where a
 * wake would be lost, a wait without limit would hang, and the alarm at the end of main ends the
 * program.
 *
 * test/unit/base/test_latch.c
 */
#include "rusd.h"

#include <pthread.h>
#include <signal.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/ipc/area.h"
#include "base/ipc/latch.h"
#include "base/ipc/process.h"
#include "base/ipc/slot.h"
#include "base/port/fork.h"

#include "../fixtures/cmocka_all.h"
#include "../fixtures/ipc_fixture.h"

#define ROUNDS (UNDER_TSAN ? 5000 : 50000)
#define FOREVER (-1)

/*
 * Two latches pass a number to and fro; whoever is not in turn sleeps without limit.  The number is
 * a plain word, so that nothing but the latches orders it: the thread sanitizer would see a race.
 */
typedef struct PingPong
{
	Latch *mine;
	Latch *other;
	uint64_t *number;
	uint64_t wrong;
} PingPong;

static void *
play(void *arg)
{
	PingPong *player = arg;
	uint64_t expected = UINT64_MAX;

	for (int round = 0; round < ROUNDS; round++)
	{
		while (!latch_wait(player->mine, FOREVER, WAIT_EVENT_NONE))
			;
		latch_reset(player->mine);
		if (expected != UINT64_MAX && *player->number != expected)
			player->wrong++;
		*player->number += 1;
		expected = *player->number + 1;
		latch_set(player->other);
	}
	return NULL;
}

static void
futex_wakes_are_not_lost_between_threads(void **state)
{
	Shm *shm = fixture_shm(1, false);
	uint64_t number = 0;
	PingPong a = {.mine = &shm->latches[0], .other = &shm->latches[1], .number = &number};
	PingPong b = {.mine = &shm->latches[1], .other = &shm->latches[0], .number = &number};
	pthread_t thread;

	(void) state;
	latch_init(a.mine, false);
	latch_init(b.mine, false);
	latch_set(a.mine);
	assert_int_equal(pthread_create(&thread, NULL, play, &b), 0);
	play(&a);
	pthread_join(thread, NULL);
	assert_int_equal(a.wrong + b.wrong, 0);
	assert_int_equal(number, 2 * ROUNDS);
	shm_destroy(shm);
}

/* A futex process and a SIGURG process, as raft and a backend are. */
static void
signal_wakes_are_not_lost_between_processes(void **state)
{
	Shm *shm = fixture_shm(1, true);
	_Atomic uint64_t *turn = &shm->ended_counters[0];
	pid_t child;
	int status;

	(void) state;
	latch_init(&shm->latches[0], false);
	latch_init(&shm->latches[1], false);
	child = fork();
	assert_true(child >= 0);
	for (uint64_t me = child == 0 ? 1 : 0;;)
	{
		Latch *mine = &shm->latches[me];
		static bool begun;
		uint64_t now;

		if (child == 0 && !begun)
			latch_init(mine,
					   /*
					 * The latch may have been set just before.  That does not matter, because the
					 * number is looked at below.
					 */
					   true);
		begun = true;
		latch_reset(mine);
		now = atomic_load(turn);
		if (now >= ROUNDS)
			break;
		if (now % 2 == me)
		{
			atomic_store(turn, now + 1);
			latch_set(&shm->latches[1 - me]);
		}
		else
			latch_wait(mine, FOREVER, WAIT_EVENT_NONE);
	}
	latch_set(&shm->latches[child == 0 ? 0 : 1]);
	if (child == 0)
		_exit(0);
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_int_equal(status, 0);
	shm_destroy(shm);
}

static void
a_set_latch_does_not_sleep(void **state)
{
	Shm *shm = fixture_shm(1, false);
	Latch *latch = &shm->latches[0];

	(void) state;
	latch_init(latch, false);
	latch_set(latch);
	assert_true(latch_wait(latch, FOREVER, WAIT_EVENT_NONE));
	assert_true(latch_wait(latch, FOREVER, WAIT_EVENT_NONE)); /* until it is reset */
	latch_reset(latch);
	assert_false(latch_wait(latch, 0, WAIT_EVENT_NONE));
	assert_false(latch_wait(latch, 1, WAIT_EVENT_NONE));
	assert_int_equal(atomic_load(&latch->sleeping), 0);
	shm_destroy(shm);
}

static void
sockets_and_latch_are_waited_for_together(void **state)
{
	Shm *shm = fixture_shm(1, false);
	Latch *latch = &shm->latches[0];
	int pair[2];
	char byte;

	(void) state;
	latch_init(latch, true);
	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, pair), 0);
	assert_int_equal(latch_wait_socket(latch, pair[0], WAIT_READABLE, 0, WAIT_EVENT_CLIENT), 0);
	assert_int_equal(latch_wait_socket(latch, pair[0], WAIT_WRITABLE | WAIT_READABLE, FOREVER,
									   WAIT_EVENT_CLIENT),
					 WAIT_WRITABLE);
	assert_int_equal(write(pair[1], "x", 1), 1);
	assert_int_equal(latch_wait_socket(latch, pair[0], WAIT_READABLE, FOREVER, WAIT_EVENT_CLIENT),
					 WAIT_READABLE);
	/* Although the latch is set, latch_wait_socket() also looks at the socket. */
	latch_set(latch);
	assert_int_equal(latch_wait_socket(latch, pair[0], WAIT_READABLE, FOREVER, WAIT_EVENT_CLIENT),
					 WAIT_READABLE | WAIT_LATCH);
	assert_int_equal(read(pair[0], &byte, 1), 1);
	assert_int_equal(latch_wait_socket(latch, pair[0], WAIT_READABLE, FOREVER, WAIT_EVENT_CLIENT),
					 WAIT_LATCH);
	latch_reset(latch);
	/* A hang-up is told as what was wanted, so that the read or write that follows meets it. */
	close(pair[1]);
	assert_int_equal(latch_wait_socket(latch, pair[0], WAIT_READABLE, FOREVER, WAIT_EVENT_CLIENT),
					 WAIT_READABLE);
	close(pair[0]);
	shm_destroy(shm);
}

/* Each of these waits would go on forever if its reason were not seen. */
static void
either_of_two_sockets_ends_a_wait(void **state)
{
	Shm *shm = fixture_shm(1, false);
	Latch *latch = &shm->latches[0];
	int first[2], second[2];

	(void) state;
	latch_init(latch, true);
	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, first), 0);
	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, second), 0);
	assert_int_equal(write(second[1], "x", 1), 1);
	latch_wait_sockets(latch, (int[]){first[0], second[0]}, (int[]){WAIT_READABLE, WAIT_READABLE},
					   FOREVER, WAIT_EVENT_CLIENT);
	latch_wait_sockets(latch, (int[]){second[0], first[0]}, (int[]){WAIT_READABLE, WAIT_READABLE},
					   FOREVER, WAIT_EVENT_CLIENT);
	latch_wait_sockets(latch, (int[]){first[0], second[0]}, (int[]){WAIT_WRITABLE, 0}, FOREVER,
					   WAIT_EVENT_CLIENT);
	latch_set(latch);
	latch_wait_sockets(latch, (int[]){first[0], second[0]}, (int[]){WAIT_READABLE, 0}, FOREVER,
					   WAIT_EVENT_CLIENT);
	for (int i = 0; i < 2; i++)
	{
		close(first[i]);
		close(second[i]);
	}
	shm_destroy(shm);
}

static void
any_of_several_connections_ends_a_wait(void **state)
{
	Shm *shm = fixture_shm(2, false);
	Latch *latches[] = {&shm->latches[0], &shm->latches[1]};
	struct epoll_event events[2] = {{.events = latch_poll_events(WAIT_READABLE | WAIT_CLOSED)}};
	int epoll = epoll_create1(0), pair[2];

	(void) state;
	latch_init(latches[0], true);
	latch_init(latches[1], true);
	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, pair), 0);
	assert_int_equal(epoll_ctl(epoll, EPOLL_CTL_ADD, pair[0], events), 0);
	assert_int_equal(latch_wait_epoll(latches, 2, epoll, events, 0), 0);
	for (int i = 0; i < 2; i++)
	{
		latch_set(latches[i]);
		assert_int_equal(latch_wait_epoll(latches, 2, epoll, events, FOREVER), 0);
		assert_true(latch_is_set(latches[i]) && !latch_is_set(latches[1 - i]));
		latch_reset(latches[i]);
	}
	assert_int_equal(write(pair[1], "x", 1), 1);
	assert_int_equal(latch_wait_epoll(latches, 2, epoll, events, FOREVER), 1);
	assert_int_equal(latch_poll_result(events[0].events, WAIT_READABLE | WAIT_CLOSED),
					 WAIT_READABLE);
	/* A set latch does not hide the sockets. */
	latch_set(latches[0]);
	close(pair[1]);
	assert_int_equal(latch_wait_epoll(latches, 2, epoll, events, FOREVER), 1);
	assert_int_equal(latch_poll_result(events[0].events, WAIT_CLOSED), WAIT_CLOSED);
	close(pair[0]);
	close(epoll);
	shm_destroy(shm);
}

static void
end_is_told_before_all_is_read(void **state)
{
	Shm *shm = fixture_shm(1, false);
	Latch *latch = &shm->latches[0];
	int pair[2];

	(void) state;
	latch_init(latch, true);
	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, pair), 0);
	assert_int_equal(write(pair[1], "x", 1), 1);
	assert_int_equal(latch_wait_socket(latch, pair[0], WAIT_CLOSED, 0, WAIT_EVENT_CLIENT), 0);
	assert_int_equal(shutdown(pair[1], SHUT_WR), 0);
	assert_int_equal(latch_wait_socket(latch, pair[0], WAIT_CLOSED, FOREVER, WAIT_EVENT_CLIENT),
					 WAIT_CLOSED);
	close(pair[1]);
	close(pair[0]);
	shm_destroy(shm);
}

/*
 * A process is killed after it has set the latch's word and before its system call.  The next
 * process that sets the latch wakes the owner.
 */
static void
a_dead_setter_does_not_silence_the_others(void **state)
{
	Shm *shm = fixture_shm(1, true);
	Latch *latch = &shm->latches[0];
	pid_t child;
	int status;

	(void) state;
	latch_init(latch, false);
	child = fork();
	if (child == 0)
	{
		/*
		 * The owner goes to sleep.  Only then the killed process's store arrives: the word is 1,
		 * but nobody wakes the owner.
		 */
		latch_wait(latch, FOREVER, WAIT_EVENT_NONE);
		_exit(atomic_load(&latch->word) == 1 ? 0 : 1);
	}
	while (atomic_load(&latch->sleeping) == 0)
		;
	atomic_store(&latch->word, 1);
	latch_set(latch);
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_int_equal(status, 0);
	shm_destroy(shm);
}

/* A hostile backend overwrites the latch.  latch_set() must not signal a process group. */
static void
no_group_is_signalled(void **state)
{
	Shm *shm = fixture_shm(1, false);
	Latch *latch = &shm->latches[0];

	(void) state;
	for (int pid = -2; pid <= 1; pid++)
	{
		atomic_store(&latch->word, 0);
		atomic_store(&latch->sleeping, 1);
		atomic_store(&latch->pid, pid);
		latch_set(latch);
		assert_int_equal(atomic_load(&latch->word), 1);
	}
	shm_destroy(shm);
}

static void
wait_events_have_names(void **state)
{
	Shm *shm = fixture_shm(1, false);
	uint32_t before;

	(void) state;
	assert_string_equal(wait_event_name(WAIT_EVENT_WAL_SYNC), "wal-sync");
	assert_string_equal(wait_event_name(WAIT_EVENT_COUNT), "unknown");
	assert_int_equal(wait_event_begin(WAIT_EVENT_WAL_SYNC),
					 WAIT_EVENT_NONE); /* no area: nothing happens */
	my_area = shm->areas[2];
	before = wait_event_begin(WAIT_EVENT_WAL_SYNC);
	assert_int_equal(atomic_load(&my_area->wait_event), WAIT_EVENT_WAL_SYNC);
	assert_true(atomic_load(&my_area->state_since_ns) != 0);
	wait_event_end(before);
	assert_int_equal(atomic_load(&my_area->wait_event), WAIT_EVENT_NONE);
	my_area = NULL;
	shm_destroy(shm);
}

/* ---- processes ---- */

static void
term_ends_a_wait_and_sets_the_flag(void **state)
{
	Shm *shm = fixture_shm(1, true);
	pid_t child;
	int status;

	(void) state;
	child = fork();
	if (child == 0)
	{
		my_shm = shm;
		process_begin(PROC_APPLIER, PROC_APPLIER, 1);
		while (!stop_requested)
		{
			latch_reset(my_latch);
			if (!stop_requested)
				latch_wait(my_latch, FOREVER, WAIT_EVENT_APPLIER_MAIN);
		}
		_exit(shm->memfd == -1 ? 0 : 1);
	}
	while (atomic_load(&shm->latches[PROC_APPLIER].sleeping) == 0)
		;
	assert_int_equal(kill(child, SIGTERM), 0);
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_int_equal(status, 0);
	shm_destroy(shm);
}

static void
a_process_dies_with_its_parent(void **state)
{
	Shm *shm = fixture_shm(1, true);
	int pipes[2];
	pid_t child;
	char byte;

	(void) state;
	assert_int_equal(pipe(pipes), 0);
	child = fork();
	if (child == 0)
	{
		my_shm = shm;
		if (fork_process(DIES_WITH_PARENT) == 0)
		{
			process_begin(PROC_BACKEND, PROC_ESSENTIAL_COUNT, 1);
			if (write(pipes[1], "x", 1) != 1)
				_exit(1);
			for (;;)
				latch_wait(my_latch, FOREVER, WAIT_EVENT_CLIENT);
		}
		for (;;)
			pause();
	}
	close(pipes[1]);
	assert_int_equal(read(pipes[0], &byte, 1), 1);
	assert_int_equal(kill(child, SIGKILL), 0);
	waitpid(child, NULL, 0);
	/* Only the grandchild held the other end of the pipe.  So it has died when the pipe ends. */
	assert_int_equal(read(pipes[0], &byte, 1), 0);
	close(pipes[0]);
	shm_destroy(shm);
}

static void
a_process_whose_parent_is_gone_does_not_begin(void **state)
{
	Shm *shm = fixture_shm(1, true);
	pid_t child = fork();
	int status;

	(void) state;
	if (child == 0)
	{
		my_shm = shm;
		die_with_parent(getppid() + 1);
		_exit(0);
	}
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_true(WIFEXITED(status) && WEXITSTATUS(status) == 2);
	shm_destroy(shm);
}

/*
 * latch_wait_socket() unblocks the signal and sleeps in one step.  Before that the signal must be
 * blocked, or a wake could come too early and be lost.
 */
static void
a_wake_waits_for_the_sleep(void **state)
{
	Shm *shm = fixture_shm(1, true);

	(void) state;
	for (ProcKind kind = PROC_ESSENTIAL_COUNT; kind < PROC_STARTUP; kind++)
	{
		pid_t child = fork();
		int status;

		if (child == 0)
		{
			sigset_t blocked;

			my_shm = shm;
			process_begin(kind, PROC_ESSENTIAL_COUNT, 1);
			sigprocmask(SIG_SETMASK, NULL, &blocked);
			_exit(sigismember(&blocked, SIGURG) ? 0 : 1);
		}
		assert_int_equal(waitpid(child, &status, 0), child);
		assert_int_equal(status, 0);
	}
	shm_destroy(shm);
}

int
main(void)
{
	const struct CMUnitTest threads[] = {
		cmocka_unit_test(futex_wakes_are_not_lost_between_threads),
		cmocka_unit_test(a_set_latch_does_not_sleep),
		cmocka_unit_test(no_group_is_signalled),
		cmocka_unit_test(wait_events_have_names),
		cmocka_unit_test(sockets_and_latch_are_waited_for_together),
		cmocka_unit_test(either_of_two_sockets_ends_a_wait),
		cmocka_unit_test(any_of_several_connections_ends_a_wait),
		cmocka_unit_test(end_is_told_before_all_is_read),
	};
	/* The thread sanitizer sees one process only. */
	const struct CMUnitTest processes[] = {
		cmocka_unit_test(signal_wakes_are_not_lost_between_processes),
		cmocka_unit_test(a_dead_setter_does_not_silence_the_others),
		cmocka_unit_test(term_ends_a_wait_and_sets_the_flag),
		cmocka_unit_test(a_process_dies_with_its_parent),
		cmocka_unit_test(a_process_whose_parent_is_gone_does_not_begin),
		cmocka_unit_test(a_wake_waits_for_the_sleep),
	};
	int failed;

	alarm(120);
	failed = cmocka_run_group_tests_name("threads", threads, NULL, NULL);
	if (!UNDER_TSAN)
		failed += cmocka_run_group_tests_name("processes", processes, NULL, NULL);
	return failed;
}
