/*
 * test_thread.c
 *	  Threads get the signals that their maker wants, and leave no memory behind.
 *
 * test/unit/base/test_thread.c
 */
#include "rusd.h"

#include <sched.h>
#include <semaphore.h>
#include <signal.h>
#include <sys/mman.h>

#include "../fixtures/cmocka_all.h"
#include "base/port/thread.h"

/* The sanitizers keep much of their own on the stack. */
#define STACK_BYTES (2 * 1024 * 1024)

static void *
note_mask(void *mask)
{
	pthread_sigmask(SIG_BLOCK, NULL, mask);
	return NULL;
}

static void
signals_reach_only_a_thread_that_hears(void **state)
{
	sigset_t own, theirs;
	Thread thread;

	(void) state;
	sigemptyset(&own);
	sigaddset(&own, SIGURG);
	pthread_sigmask(SIG_SETMASK, &own, NULL);
	for (unsigned hears = 0; hears < 2; hears++)
	{
		assert_int_equal(thread_start(&thread, STACK_BYTES, hears ? THREAD_INHERIT_SIGMASK : 0,
									  note_mask, &theirs),
						 0);
		thread_join(&thread);
		assert_int_equal(sigismember(&theirs, SIGURG), 1);
		assert_int_equal(sigismember(&theirs, SIGTERM), !hears);
		(void) note_mask(&own);
		assert_int_equal(sigismember(&own, SIGURG), 1);
		assert_int_equal(sigismember(&own, SIGTERM), 0);
	}
}

static void *
wait_for_word(void *word)
{
	(void) sem_wait(word);
	return NULL;
}

/* Does the mapping with the end of the stack have this flag of /proc/self/smaps? */
static bool
stack_has_flag(const Thread *thread, const char *flag)
{
	FILE *maps = fopen("/proc/self/smaps", "r");
	uintptr_t top = (uintptr_t) thread->memory + thread->bytes - 1;
	bool is_stack = false, found = false;
	char line[512];

	assert_non_null(maps);
	while (fgets(line, sizeof(line), maps) != NULL)
	{
		char *rest;
		uintptr_t begin = strtoul(line, &rest, 16);

		if (*rest == '-')
			is_stack = begin <= top && top < strtoul(rest + 1, NULL, 16);
		else if (is_stack && strncmp(line, "VmFlags:", 8) == 0)
			found = strstr(line, flag) != NULL;
	}
	fclose(maps);
	return found;
}

static void
the_stack_lasts_as_long_as_the_thread(void **state)
{
	Thread thread;
	sem_t word;

	(void) state;
	assert_int_equal(sem_init(&word, 0, 0), 0);
	for (unsigned is_secret = 0; is_secret < 2; is_secret++)
	{
		assert_int_equal(thread_start(&thread, STACK_BYTES, is_secret ? THREAD_NO_CORE_DUMP : 0,
									  wait_for_word, &word),
						 0);
		assert_false(thread_try_join(&thread));
		assert_true(stack_has_flag(&thread, " wr "));
		assert_int_equal(stack_has_flag(&thread, " dd "), is_secret);
		assert_int_equal(sem_post(&word), 0);
		while (!thread_try_join(&thread))
			(void) sched_yield();
		assert_int_equal(msync(thread.memory, thread.bytes, MS_ASYNC), -1);
	}
}

static void
a_stack_that_cannot_be_had_is_an_error(void **state)
{
	Thread thread;

	(void) state;
	assert_int_equal(thread_start(&thread, (size_t) 1 << 62, 0, note_mask, NULL), ENOMEM);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(signals_reach_only_a_thread_that_hears),
		cmocka_unit_test(the_stack_lasts_as_long_as_the_thread),
		cmocka_unit_test(a_stack_that_cannot_be_had_is_an_error),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
