/*
 * test_constants.c
 *	  Constants are shared by all processes, and stay as they are.
 *
 * test/unit/base/test_constants.c
 */
#include "rusd.h"

#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../fixtures/cmocka_all.h"
#include "base/port/proc.h"

/* The loader writes the addresses of the texts into this table. */
static const char *const words[] = {"one", "two", "three"};

static void *
page_of(const void *address)
{
	return (void *) ((uintptr_t) address & ~((uintptr_t) sysconf(_SC_PAGESIZE) - 1));
}

static void
test_constants_are_shared(void **state)
{
	static const char *const *volatile table = words;
	pid_t child;
	int status;

	(void) state;
	assert_true(constants_share() > 0);
	assert_string_equal(table[2], "three");
	assert_int_equal(mprotect(page_of(words), 1, PROT_READ | PROT_WRITE), -1);
	assert_int_equal(errno, EACCES);
	child = fork();
	if (child == 0)
		_exit(strcmp(table[1], "two") == 0 ? 3 : 4);
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_int_equal(WEXITSTATUS(status), 3);
	/* Nothing is left to be shared. */
	assert_int_equal(constants_share(), 0);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_constants_are_shared),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
