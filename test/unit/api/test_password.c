/*
 * test_password.c
 *	  Passwords: hashes of others and of our own, what is refused, and whose turn it is while backends are killed.
 *
 * test/unit/api/test_password.c
 */
#include "rusd.h"

#include <crypt.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../../../src/backend/api/auth/auth_int.h"
#include "base/ipc/area.h"
#include "base/ipc/latch.h"
#include "base/ipc/slot.h"
#include "base/port/clock.h"
#include "base/utils/config.h"

#include "../fixtures/cmocka_all.h"
#include "../fixtures/ipc_fixture.h"

typedef struct Backend
{
	Shm *shm;
	uint32_t slot;
	Hasher *hasher;
} Backend;

static Bytes
text(const char *string)
{
	return (Bytes){(const uint8_t *) string, strlen(string)};
}

static void
wake(void *arg)
{
	latch_set(arg);
}

static void
begin_backend(Shm *shm, Backend *backend)
{
	*backend = (Backend){.shm = shm};
	assert_true(slot_allocate(shm, &backend->slot));
	latch_init(&shm->latches[backend->slot], false);
	assert_int_equal(
		hasher_create(shm, backend->slot, wake, &shm->latches[backend->slot], &backend->hasher),
		RUSD_OK);
}

static uint64_t
now(void)
{
	return clock_os.monotonic_ns(&clock_os);
}

/* Runs the loop of a backend until a job is done. */
static HashJob *
wait_for_one(const Backend *backend)
{
	Latch *latch = &backend->shm->latches[backend->slot];

	for (;;)
	{
		HashJob *job;
		uint64_t due_ns, now_ns;

		latch_reset(latch);
		job = hasher_next(backend->hasher, now());
		if (job != NULL)
			return job;
		due_ns = hasher_due(backend->hasher);
		now_ns = now();
		latch_wait(latch,
				   due_ns == UINT64_MAX ? -1
				   : due_ns > now_ns    ? (int) ((due_ns - now_ns) / NS_PER_MS) + 1
										: 0,
				   WAIT_EVENT_CLIENT);
	}
}

static Status
run(const Backend *backend, HashJob *job)
{
	static const char wiped[PASSWORD_BYTES_MAX + 1];

	assert_int_equal(hasher_begin(backend->hasher, job), RUSD_OK);
	assert_ptr_equal(wait_for_one(backend), job);
	assert_memory_equal(job->secret, wiped, sizeof(wiped)); /* [auth-2] */
	return job->status;
}

static Status
check(const Backend *backend, Bytes password, const char *hash)
{
	HashJob job = {.password = password, .check = true};

	snprintf(job.hash, sizeof(job.hash), "%s", hash);
	return run(backend, &job);
}

static void
hashes_of_others(void **state)
{
	/* Of crypt_blowfish's wrapper.c (Solar Designer, public domain), and of the tests of golang.org/x/crypto/bcrypt. */
	static const struct
	{
		const char *password;
		const char *hash;
	} known[] = {
		{"U*U", "$2a$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW"},
		{"U*U*", "$2a$05$CCCCCCCCCCCCCCCCCCCCC.VGOzA784oUp/Z0DY336zx7pLYAy0lwK"},
		{"U*U*U", "$2a$05$XXXXXXXXXXXXXXXXXXXXXOAcXxm9kjPGEMsLznoKqmqw7tc8WCx4a"},
		{"", "$2a$05$CCCCCCCCCCCCCCCCCCCCC.7uG0VCzI2bS7j6ymqJi9CdcdxiRTWNy"},
		{"\xa3", "$2a$05$/OK.fbVrR/bpIqNJ5ianF.Sa7shbm4.OzKpvFnX1pQLmQW96oUlCq"},
		{"\xff\xff\xa3", "$2y$05$/OK.fbVrR/bpIqNJ5ianF.CE5elHaaO4EbggVDjb8P19RukzXSM3e"},
		{"allmine", "$2a$10$XajjQvNhvvRt5GSeFk1xFeyqRrsxkhBkUiQeg0dt.wU1qD4aFDcga"},
	};
	Shm *shm = fixture_shm(1, false);
	Backend backend;

	(void) state;
	begin_backend(shm, &backend);
	for (size_t i = 0; i < lengthof(known); i++)
	{
		assert_int_equal(check(&backend, text(known[i].password), known[i].hash),
						 *known[i].password != '\0' ? RUSD_OK : RUSD_AUTH_FAILED); /* [auth-8] */
		assert_int_equal(check(&backend, text("U*V"), known[i].hash), RUSD_AUTH_FAILED);
	}
	hasher_destroy(backend.hasher);
	shm_destroy(shm);
}

static void
own_hashes(void **state)
{
	Shm *shm = fixture_shm(1, false);
	Backend backend;
	HashJob job = {.password = text("geheim")}, other = {.password = text("geheim")};

	(void) state;
	config.bcrypt_cost = 4;
	begin_backend(shm, &backend);
	assert_int_equal(run(&backend, &job), RUSD_OK);
	assert_memory_equal(job.hash, "$2a$04$", 7);
	assert_int_equal(strlen(job.hash), PASSWORD_HASH_BYTES - 1);
	assert_int_equal(check(&backend, text("geheim"), job.hash), RUSD_OK);
	assert_int_equal(check(&backend, text("Geheim"), job.hash), RUSD_AUTH_FAILED);
	assert_int_equal(run(&backend, &other), RUSD_OK);
	assert_string_not_equal(job.hash, other.hash);
	hasher_destroy(backend.hasher);
	shm_destroy(shm);
}

static void
what_is_refused(void **state)
{
	Shm *shm = fixture_shm(1, false);
	Backend backend;
	char longest[PASSWORD_BYTES_MAX + 2];
	HashJob job = {.password = {(const uint8_t *) longest, PASSWORD_BYTES_MAX}};
	HashJob too_long = {.password = {(const uint8_t *) longest, PASSWORD_BYTES_MAX + 1}};
	HashJob with_nul = {.password = {(const uint8_t *) "a\0b", 3}};

	(void) state;
	config.bcrypt_cost = 4;
	memset(longest, 'p', sizeof(longest));
	begin_backend(shm, &backend);
	assert_int_equal(run(&backend, &too_long), RUSD_PASSWORD_TOO_LONG);
	assert_int_equal(run(&backend, &with_nul), RUSD_PASSWORD_HAS_NUL);
	assert_int_equal(run(&backend, &job), RUSD_OK);
	/* All 72 count, and what is behind them does not. */
	assert_int_equal(check(&backend, (Bytes){(uint8_t *) longest, 72}, job.hash), RUSD_OK);
	assert_int_equal(check(&backend, (Bytes){(uint8_t *) longest, 71}, job.hash), RUSD_AUTH_FAILED);
	assert_int_equal(check(&backend, (Bytes){(uint8_t *) longest, 73}, job.hash), RUSD_OK);
	/* The hash of "a" is not that of "a\0b". */
	job.password = text("a");
	assert_int_equal(run(&backend, &job), RUSD_OK);
	assert_int_equal(check(&backend, (Bytes){(const uint8_t *) "a\0b", 3}, job.hash),
					 RUSD_PASSWORD_HAS_NUL);
	/* No hash, and what is none: no password is right. */
	assert_int_equal(check(&backend, text(""), ""), RUSD_AUTH_FAILED);
	assert_int_equal(check(&backend, text(""), "*0"), RUSD_AUTH_FAILED);
	assert_int_equal(
		check(&backend, text(""), "$2a$99$CCCCCCCCCCCCCCCCCCCCC.7uG0VCzI2bS7j6ymqJi9CdcdxiRTWNy"),
		RUSD_AUTH_FAILED);
	hasher_destroy(backend.hasher);
	shm_destroy(shm);
}

/* The linker sends the calls of crypt_rn() here. */
extern char *__real_crypt_rn(const char *secret, const char *setting, void *room, int bytes);
extern char *__wrap_crypt_rn(const char *secret, const char *setting, void *room, int bytes);

static thread_local char hashed_with[8];

char *
__wrap_crypt_rn(const char *secret, const char *setting, void *room, int bytes)
{
	(void) snprintf(hashed_with, sizeof(hashed_with), "%.7s", setting);
	return __real_crypt_rn(secret, setting, room, bytes);
}

/* [auth-3]: if the user has no hash, the password is hashed all the same. */
static void
unknown_names_take_as_long(void **state)
{
	static const char no_hash[PASSWORD_HASH_BYTES];

	(void) state;
	hashed_with[0] = '\0';
	assert_int_equal(password_check("p", 4, no_hash, false), RUSD_AUTH_FAILED);
	assert_string_equal(hashed_with, "$2b$04$");
}

static void
costs(void **state)
{
	static const struct
	{
		int64_t given;
		int used;
	} cases[] = {{4, 4}, {31, 31}, {3, 10}, {32, 10}, {0, 10}, {INT64_MAX, 10}};

	(void) state;
	for (size_t i = 0; i < lengthof(cases); i++)
	{
		config.bcrypt_cost = cases[i].given;
		assert_int_equal(password_cost(), cases[i].used);
	}
}

static void
jobs_given_up(void **state)
{
	static HashJob jobs[HASHER_JOBS_MAX + 1];
	Shm *shm = fixture_shm(1, false);
	Backend backend;
	int stopped = 0, done = 0;

	(void) state;
	config.bcrypt_cost = 4;
	begin_backend(shm, &backend);
	for (int i = 0; i < HASHER_JOBS_MAX; i++)
	{
		jobs[i].password = text("p");
		assert_int_equal(hasher_begin(backend.hasher, &jobs[i]), RUSD_OK);
	}
	jobs[HASHER_JOBS_MAX].password = text("p");
	assert_int_equal(hasher_begin(backend.hasher, &jobs[HASHER_JOBS_MAX]), RUSD_AGAIN);
	/*
	 * The first job has begun when hasher_next() returns.  All others but the last two are
	 * cancelled, from both ends of the list.
	 */
	assert_null(hasher_next(backend.hasher, now()));
	for (int i = 1; i < HASHER_JOBS_MAX / 2; i++)
	{
		hasher_forget(backend.hasher, &jobs[i]);
		hasher_forget(backend.hasher, &jobs[HASHER_JOBS_MAX - i]);
	}
	for (int i = 0; i < HASHER_JOBS_MAX; i++)
	{
		Status status = wait_for_one(&backend)->status;

		stopped += status == RUSD_STOPPED;
		done += status == RUSD_OK;
	}
	assert_int_equal(done, 2);
	assert_int_equal(stopped, HASHER_JOBS_MAX - 2);
	assert_int_equal(hasher_due(backend.hasher), UINT64_MAX);
	assert_int_equal(shm->claims[backend.slot].hash_round, 0);
	assert_int_equal(run(&backend, &jobs[0]), RUSD_OK);
	hasher_destroy(backend.hasher);
	shm_destroy(shm);
}

/* [auth-7]: after 8 jobs the rest run newest first, but before later ones.  Job 10 has expired. */
static void
standing_queue(void **state)
{
	static const int order[] = {0, 1, 2, 3, 4, 5, 6, 7, 11, 9, 8, 12};
	HashJob jobs[13] = {[10] = {.deadline_ns = 1}};
	Shm *shm = fixture_shm(1, false);
	Backend backend;
	int seen = 0;

	(void) state;
	config.bcrypt_cost = 4;
	begin_backend(shm, &backend);
	for (int i = 0; i < 12; i++)
		assert_int_equal(hasher_begin(backend.hasher, &jobs[i]), RUSD_OK);
	for (size_t i = 0; i < lengthof(jobs); i++)
	{
		HashJob *job = wait_for_one(&backend);

		assert_int_equal(job->status, job == &jobs[10] ? RUSD_STOPPED : RUSD_OK);
		if (job == &jobs[10])
			continue;
		assert_ptr_equal(job, &jobs[order[seen++]]);
		if (job == &jobs[11])
			assert_int_equal(hasher_begin(backend.hasher, &jobs[12]), RUSD_OK);
	}
	hasher_destroy(backend.hasher);
	shm_destroy(shm);
}

/* [auth-1]: who has hashed a password stands behind all that wait. */
static void
stands_last(const Shm *shm, uint32_t slot)
{
	uint64_t own = atomic_load(&shm->claims[slot].hash_round);

	for (uint32_t i = PROC_ESSENTIAL_COUNT; own != 0 && i < shm->layout.slot_count; i++)
		assert_true(atomic_load(&shm->claims[i].hash_round) <= own);
}

static void
many_backends(void **state)
{
	enum
	{
		BACKENDS = 6,
		JOBS = 5
	};
	Shm *shm = fixture_shm(BACKENDS, false);
	Backend backends[BACKENDS];
	HashJob jobs[BACKENDS][JOBS] = {0};

	(void) state;
	config.bcrypt_cost = 4;
	for (int i = 0; i < BACKENDS; i++)
	{
		begin_backend(shm, &backends[i]);
		for (int j = 0; j < JOBS; j++)
		{
			jobs[i][j].password = text("p");
			assert_int_equal(hasher_begin(backends[i].hasher, &jobs[i][j]), RUSD_OK);
		}
	}
	/* The backends stand in the line in the order in which they came. */
	for (uint32_t i = 0; i < BACKENDS; i++)
		assert_int_equal(turn_place(shm, backends[i].slot), i);
	for (int left = BACKENDS * JOBS; left > 0;)
	{
		for (int i = 0; i < BACKENDS; i++)
		{
			HashJob *job = hasher_next(backends[i].hasher, now());

			if (job == NULL)
				continue;
			left--;
			assert_int_equal(job->status, RUSD_OK);
			stands_last(shm, backends[i].slot);
		}
	}
	for (int i = 0; i < BACKENDS; i++)
		hasher_destroy(backends[i].hasher);
	shm_destroy(shm);
}

/* A client with many connections has one place in each round. */
static void
sources_take_turns(void **state)
{
	uint32_t turns = turns_most(), many = turns + 4;
	Shm *shm = fixture_shm(many + 2, false);
	Backend backends[64 + 6];
	HashJob jobs[64 + 6] = {0};

	(void) state;
	for (uint32_t i = 0; i < many + 2; i++)
	{
		begin_backend(shm, &backends[i]);
		atomic_store(&shm->claims[backends[i].slot].source, i < many ? 0 : i);
		jobs[i].password = text("p");
		assert_int_equal(hasher_begin(backends[i].hasher, &jobs[i]), RUSD_OK);
	}
	/* Nobody passes those that have their turn.  In the next round the newest goes first. */
	for (uint32_t i = 0; i < turns; i++)
		assert_int_equal(turn_place(shm, backends[i].slot), i);
	assert_int_equal(turn_place(shm, backends[many + 1].slot), turns);
	assert_int_equal(turn_place(shm, backends[many].slot), turns + 1);
	assert_int_equal(turn_place(shm, backends[turns].slot), turns + 2);
	assert_int_equal(turn_place(shm, backends[many - 1].slot), many + 1);
	/* Logins that are given up leave their rounds to later ones.  Else a source could run away from the others. */
	hasher_forget(backends[turns + 1].hasher, &jobs[turns + 1]);
	assert_ptr_equal(hasher_next(backends[turns + 1].hasher, now()), &jobs[turns + 1]);
	assert_int_equal(hasher_begin(backends[turns + 1].hasher, &jobs[turns + 1]), RUSD_OK);
	assert_int_equal(turn_place(shm, backends[turns + 1].slot), turns + 3);
	for (uint32_t i = 0; i < many + 2; i++)
		hasher_destroy(backends[i].hasher);
	shm_destroy(shm);
}

/*
 * If a backend finds no memory for its job, the next one in the line goes first.  The log tells it
 * once, because the client only sees that it has to wait.
 */
static void
without_memory(void **state)
{
	Shm *shm = fixture_shm(2, false);
	Backend backends[2];
	HashJob jobs[2] = {{.password = text("p")}, {.password = text("p")}};
	struct rlimit before;
	int log = memfd_create("log", MFD_CLOEXEC);
	int saved = dup(STDERR_FILENO);
	char said[4096] = {0};
	const char *line;

	(void) state;
	assert_true(log >= 0 && saved >= 0);
	config.bcrypt_cost = 4;
	for (int i = 0; i < 2; i++)
	{
		begin_backend(shm, &backends[i]);
		assert_int_equal(hasher_begin(backends[i].hasher, &jobs[i]), RUSD_OK);
	}
	assert_int_equal(getrlimit(RLIMIT_AS, &before), 0);
	assert_int_equal(setrlimit(RLIMIT_AS, &(struct rlimit){0, before.rlim_max}), 0);
	assert_true(dup2(log, STDERR_FILENO) >= 0);
	assert_null(hasher_next(backends[0].hasher, now()));
	assert_int_equal(turn_place(shm, backends[0].slot), 1);
	assert_null(hasher_next(backends[1].hasher, now()));
	assert_null(hasher_next(backends[0].hasher, now() + UINT64_C(1000000000)));
	assert_true(dup2(saved, STDERR_FILENO) >= 0);
	assert_int_equal(setrlimit(RLIMIT_AS, &before), 0);
	close(saved);
	assert_true(pread(log, said, sizeof(said) - 1, 0) >= 0);
	close(log);
	line = strstr(said, "could not start password hashing");
	assert_non_null(line); /* of the first backend */
	line = strstr(line + 1, "could not start password hashing");
	assert_non_null(line); /* of the second one */
	assert_null(strstr(line + 1, "could not start password hashing"));
	for (int i = 2; i-- > 0;)
	{
		assert_ptr_equal(wait_for_one(&backends[i]), &jobs[i]);
		assert_int_equal(jobs[i].status, RUSD_OK);
		hasher_destroy(backends[i].hasher);
	}
	shm_destroy(shm);
}

/* Starts a child that hashes for hours. */
static pid_t
fork_busy(const Backend *backend)
{
	HashJob job = {.password = text("p")};
	int told[2];
	char byte = 0;
	pid_t pid;

	assert_int_equal(pipe(told), 0);
	pid = fork();
	if (pid == 0)
	{
		config.bcrypt_cost = 31;
		if (hasher_begin(backend->hasher, &job) != RUSD_OK)
			_exit(1);
		while (hasher_due(backend->hasher) != UINT64_MAX)
			(void) hasher_next(backend->hasher, now());
		(void) !write(told[1], "b", 1);
		for (;;)
			pause();
	}
	assert_true(pid > 0);
	assert_int_equal(read(told[0], &byte, 1), 1);
	close(told[0]);
	close(told[1]);
	return pid;
}

static void
killed_in_its_turn(void **state)
{
	uint32_t turns = turns_most();
	Shm *shm = fixture_shm(turns + 1, false);
	Backend waiting, busy[64];
	pid_t pids[64];
	HashJob job = {.password = text("p")};

	(void) state;
	config.bcrypt_cost = 4;
	for (uint32_t i = 0; i < turns; i++)
	{
		begin_backend(shm, &busy[i]);
		pids[i] = fork_busy(&busy[i]);
	}
	begin_backend(shm, &waiting);
	assert_int_equal(hasher_begin(waiting.hasher, &job), RUSD_OK);
	assert_null(hasher_next(waiting.hasher, now()));
	assert_int_equal(turn_place(shm, waiting.slot), turns); /* [auth-1] */
	assert_int_not_equal(hasher_due(waiting.hasher), UINT64_MAX);

	assert_int_equal(kill(pids[0], SIGKILL), 0);
	assert_int_equal(waitpid(pids[0], NULL, 0), pids[0]);
	slot_mark_dead(shm, busy[0].slot);
	assert_ptr_equal(wait_for_one(&waiting), &job);
	assert_int_equal(job.status, RUSD_OK);

	for (uint32_t i = 0; i < turns; i++)
	{
		if (i > 0)
		{
			kill(pids[i], SIGKILL);
			waitpid(pids[i], NULL, 0);
		}
		hasher_destroy(busy[i].hasher);
	}
	hasher_destroy(waiting.hasher);
	shm_destroy(shm);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(hashes_of_others),   cmocka_unit_test(own_hashes),
		cmocka_unit_test(what_is_refused),    cmocka_unit_test(costs),
		cmocka_unit_test(jobs_given_up),      cmocka_unit_test(many_backends),
		cmocka_unit_test(sources_take_turns), cmocka_unit_test(unknown_names_take_as_long),
		cmocka_unit_test(standing_queue),
	};
	/* TSan's runtime supports neither threads after a fork nor a limit on the address space. */
	const struct CMUnitTest others[] = {
		cmocka_unit_test(killed_in_its_turn),
		cmocka_unit_test(without_memory),
	};
	int failed = cmocka_run_group_tests(tests, NULL, NULL);

	if (!UNDER_TSAN)
		failed += cmocka_run_group_tests(others, NULL, NULL);
	return failed;
}
