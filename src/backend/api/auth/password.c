/*
 * password.c
 *	  Hashes passwords, one at a time for each backend, and for few backends at a time.
 *
 * src/backend/api/auth/password.c
 */
#include "rusd.h"

#include <crypt.h>
#include <openssl/evp.h>

#include "auth_int.h"
#include "base/activity/metrics.h"
#include "base/ipc/latch.h"
#include "base/ipc/requests.h"
#include "base/ipc/slot.h"
#include "base/port/clock.h"
#include "base/port/proc.h"
#include "base/port/thread.h"
#include "base/utils/config.h"
#include "base/utils/log.h"

/* ==== one password ==== */

/*
 * Any thread may call this.  The hashes begin with "$2a$", as etcd stores them.  So rusd and etcd
 * can read each other's hashes.  But libcrypt is always asked for "$2b$".  For some passwords that
 * are not ASCII, libcrypt computes "$2a$" differently from all other libraries, but "$2b$" in the
 * same way.
 */

#define COST_LEAST 4
#define COST_MOST 31
#define COST_DEFAULT 10
#define PREFIX "$2b$"
#define MINOR 2     /* index of the letter in which "$2a$" and "$2b$" differ */
#define SALT_END 29 /* length of prefix, cost and salt */

static bool
cost_is_good(int64_t cost)
{
	return cost >= COST_LEAST && cost <= COST_MOST;
}

int
password_cost(void)
{
	return cost_is_good(config.bcrypt_cost) ? (int) config.bcrypt_cost : COST_DEFAULT;
}

void
password_announce_cost(void)
{
	if (!cost_is_good(config.bcrypt_cost))
		log_warn(
			"--bcrypt-cost is not between 4 and 31: passwords are hashed with the default cost",
			LOG_INTEGER("given", config.bcrypt_cost), LOG_INTEGER("used", COST_DEFAULT));
}

/*
 * Hashes `secret` with the salt and the cost in `setting`.  Writes 60 characters and a NUL to
 * `hash`.
 */
static Status
password_run(const char *secret, const char *setting, char hash[PASSWORD_HASH_BYTES])
{
	/* libcrypt erases the password here before it returns. */
	struct crypt_data room = {0};
	const char *made = crypt_rn(secret, setting, &room, sizeof(room));

	if (made == NULL || strlen(made) != PASSWORD_HASH_BYTES - 1)
		return RUSD_INVALID;
	memcpy(hash, made, PASSWORD_HASH_BYTES);
	return RUSD_OK;
}

Status
password_hash(const char *secret, int cost, const char *salt, char hash[PASSWORD_HASH_BYTES])
{
	char setting[CRYPT_GENSALT_OUTPUT_SIZE];
	Status status;

	if (crypt_gensalt_rn(PREFIX, (unsigned long) cost, salt, salt == NULL ? 0 : PASSWORD_SALT_BYTES,
						 setting, sizeof(setting)) == NULL)
		return RUSD_IO;
	status = password_run(secret, setting, hash);
	if (status == RUSD_OK)
		hash[MINOR] = 'a';
	return status;
}

/* Compares all bytes, so that the time of the call does not show where they differ. */
static bool
password_are_equal(const char *left, const char *right, size_t length)
{
	unsigned different = 0;

	for (size_t i = 0; i < length; i++)
		different |= (unsigned char) left[i] ^ (unsigned char) right[i];
	return different == 0;
}

Status
password_check(const char *secret, int cost, const char *hash, bool matches_empty)
{
	char setting[CRYPT_GENSALT_OUTPUT_SIZE], made[PASSWORD_HASH_BYTES];
	Status status = RUSD_INVALID;

	/* [auth-8] */
	if ((*secret != '\0' || matches_empty) &&
		strnlen(hash, PASSWORD_HASH_BYTES) == PASSWORD_HASH_BYTES - 1 && memcmp(hash, "$2", 2) == 0)
	{
		memcpy(setting, hash, PASSWORD_HASH_BYTES);
		setting[MINOR] = PREFIX[MINOR];
		status = password_run(secret, setting, made);
	}
	if (status == RUSD_OK)
		return password_are_equal(made + SALT_END, hash + SALT_END,
								  PASSWORD_HASH_BYTES - 1 - SALT_END)
				   ? RUSD_OK
				   : RUSD_AUTH_FAILED;
	/*
	 * The password is empty, or there is no valid hash, as for an unknown user.  This refusal must
	 * take as long as a real comparison, so that its time does not show the reason.
	 */
	status = password_hash(secret, cost, NULL, made);
	return status == RUSD_OK ? RUSD_AUTH_FAILED : status;
}

Status
password_of_log(const char *password, const char *encoded, const char salt[PASSWORD_SALT_BYTES],
				char hash[PASSWORD_HASH_BYTES])
{
	const size_t length = (PASSWORD_HASH_BYTES - 1) / 3 * 4;

	hash[0] = '\0';
	if (encoded[0] != '\0')
	{
		if (strlen(encoded) != length ||
			EVP_DecodeBlock((uint8_t *) hash, (const uint8_t *) encoded, (int) length) !=
				PASSWORD_HASH_BYTES - 1)
			return RUSD_INVALID;
		hash[PASSWORD_HASH_BYTES - 1] = '\0';
		return RUSD_OK;
	}
	if (password[0] == '\0')
		return RUSD_OK;
	return password_hash(password, password_cost(), salt, hash);
}

/* ==== whose turn it is ==== */

/*
 * For backends.  There is no list and no lock.  A backend that wants to hash writes the number of a round into
 * its SlotClaim.  The order of these numbers is the queue.  A backend has its turn when fewer than turns_most() others
 * stand before it.  It keeps its place until it has hashed one password, and takes a new one for the next.
 *
 * It takes the first round after those that have their turn in which no other backend of its source waits.  So a client
 * with many connections has one password hashed in each round, and does not hold up the others.
 *
 * Within a round the newest backend goes first, which is gated LIFO.  Under overload, FIFO would hash only for
 * clients that are about to give up.  Nobody can join a round that has begun, so no backend starves.  Backends
 * of one source get the same effect by taking the rounds that their predecessors have abandoned.
 *
 * Two backends, A and B, may come at the same time.  Each first writes 1, which stands before every
 * round, and only then looks at the others.  So if A does not see B and takes its turn, then B sees A, and stands
 * after A.
 *
 * If a backend is killed, it leaves the queue with its slot.  It wakes nobody, so those that wait
 * look again by themselves.  A backend that an attacker controls could stay in front
 * until it ends, and keep others from logging in.
 */

#define TURNS_MAX 64
#define IS_COMING 1

typedef struct Waiting
{
	uint64_t round;
	uint64_t since_ns;
	uint32_t slot;
} Waiting;

uint32_t
turns_most(void)
{
	return Min(Max(proc_cores() / 2, 1), TURNS_MAX);
}

/* Returns the round in which the backend in this slot waits or hashes.  Returns 0 if it does neither. */
static uint64_t
round_of(const Shm *shm, uint32_t slot)
{
	uint64_t round = atomic_load_explicit(&shm->claims[slot].hash_round, memory_order_seq_cst);

	return round != 0 &&
				   atomic_load_explicit(&shm->heads[slot].state, memory_order_relaxed) == SLOT_LIVE
			   ? round
			   : 0;
}

static Waiting
waiting_in(const Shm *shm, uint32_t slot)
{
	Waiting waiting = {.round = round_of(shm, slot), .slot = slot};

	if (waiting.round > IS_COMING)
		waiting.since_ns = atomic_load(&shm->claims[slot].hash_since_ns);
	return waiting;
}

static bool
is_before(const Waiting *left, const Waiting *right)
{
	if (left->round != right->round)
		return left->round < right->round;
	return left->since_ns != right->since_ns ? left->since_ns > right->since_ns
											 : left->slot < right->slot;
}

uint32_t
turn_place(const Shm *shm, uint32_t slot)
{
	Waiting own = waiting_in(shm, slot);
	uint32_t before = 0;

	for (uint32_t i = slot_next_live(shm, shm_first_backend(&shm->layout)); i < MAX_SLOTS;
		 i = slot_next_live(shm, i + 1))
	{
		Waiting other = waiting_in(shm, i);

		if (other.round != 0 && is_before(&other, &own))
			before++;
	}
	return before;
}

/* Those that are only coming are left out. */
static uint32_t
turns_find_first(const Shm *shm, Waiting *first, uint32_t most)
{
	uint32_t count = 0;

	for (uint32_t i = slot_next_live(shm, shm_first_backend(&shm->layout)); i < MAX_SLOTS;
		 i = slot_next_live(shm, i + 1))
	{
		Waiting next = waiting_in(shm, i);
		uint32_t at;

		if (next.round <= IS_COMING || (count == most && !is_before(&next, &first[most - 1])))
			continue;
		for (at = count < most ? count++ : most - 1; at > 0 && is_before(&next, &first[at - 1]);
			 at--)
			first[at] = first[at - 1];
		first[at] = next;
	}
	return count;
}

/*
 * Wakes all other backends that may hash.  If two backends end their turns at the same time and each woke only the
 * next one, both might wake the same backend.
 */
static void
wake_first(Shm *shm, uint32_t slot)
{
	Waiting first[TURNS_MAX];
	uint32_t count = turns_find_first(shm, first, turns_most());

	for (uint32_t i = 0; i < count; i++)
		if (first[i].slot != slot)
			latch_set(&shm->latches[first[i].slot]);
}

/* Returns the first round from `next` on in which no backend of the source waits. */
static uint64_t
free_round(const Shm *shm, uint32_t source, uint64_t next)
{
	uint64_t taken[MARK_WORDS] = {0};
	uint32_t ahead = 0;

	for (uint32_t i = slot_next_live(shm, shm_first_backend(&shm->layout)); i < MAX_SLOTS;
		 i = slot_next_live(shm, i + 1))
	{
		uint64_t distance = round_of(shm, i) - next;

		if (distance < MAX_SLOTS &&
			atomic_load_explicit(&shm->claims[i].source, memory_order_relaxed) == source)
			taken[distance / 64] |= UINT64_C(1) << distance % 64;
	}
	/* There are fewer backends than slots, so one is free. */
	while ((taken[ahead / 64] >> ahead % 64 & 1) != 0)
		ahead++;
	return next + ahead;
}

static void
turn_want(Shm *shm, uint32_t slot)
{
	SlotClaim *own = &shm->claims[slot];
	uint32_t source = atomic_load_explicit(&own->source, memory_order_relaxed);
	Waiting first[TURNS_MAX];
	uint32_t count;
	uint64_t next;

	atomic_store_explicit(&own->hash_round, IS_COMING, memory_order_seq_cst);
	atomic_store(&own->hash_since_ns, clock_os.monotonic_ns(&clock_os));
	count = turns_find_first(shm, first, turns_most());
	next = (count > 0 ? first[count - 1].round : IS_COMING) + 1;
	atomic_store_explicit(&own->hash_round, free_round(shm, source, next), memory_order_seq_cst);
	/* Who has looked meanwhile has found this backend in front. */
	wake_first(shm, slot);
}

/* Leaves the queue.  Any thread may call this. */
static void
turn_end(Shm *shm, uint32_t slot)
{
	atomic_store_explicit(&shm->claims[slot].hash_round, 0, memory_order_seq_cst);
	wake_first(shm, slot);
}

/* ==== the passwords of a backend ==== */

/*
 * For backends.  A thread lives for one password.  It begins when the backend has its turn
 * and ends with the hash; starting it costs a thousandth of the hash.  So there are never
 * more threads than turns, and a backend that hashes nothing has a single thread.
 *
 * The thread uses only what the backend has prepared for it.  No signal reaches it: SIGURG must end
 * the sleep of the backend's loop, and no handler may run on the small stack.  It allocates
 * nothing, and core dumps leave its stack out.
 */

#define STACK_BYTES (192 * 1024)
/*
 * A backend that leaves the queue wakes the backends that may hash next, but a killed backend
 * cannot do that.  So each waiting backend also checks its place in the queue at intervals.  The
 * interval is LOOK_AGAIN_NS for the first backend in the queue, twice that for the second, and so
 * on.
 */
#define LOOK_AGAIN_NS (250 * (uint64_t) NS_PER_MS)
/*
 * The pause between two calls of turn_place() is this many ns for each live slot.  So a backend
 * that is busy with other calls spends less than 1/10 of its time on these.
 */
#define LOOK_PAUSE_NS 1000
/* A connection's own queue is FIFO until it has not emptied for this many hashes. */
#define STANDING_QUEUE 8

struct Hasher
{
	Shm *shm;
	uint32_t slot;
	void (*wake)(void *arg);
	void *arg;
	HashJob *first; /* the queue of waiting jobs */
	HashJob **end;
	HashJob *done;
	uint32_t count;
	uint32_t streak;    /* hashes begun since the queue was last empty */
	uint64_t looked_ns; /* when the hasher has last called turn_place() */
	uint64_t due_ns;
	/* A warning was logged that a job waits because there was no memory or no thread. */
	bool is_told;
	/*
	 * The thread that hashes uses all fields below this comment.  Of the fields above it, the
	 * thread uses only `shm`, `slot`, `wake` and `arg`, which never change.
	 */
	HashJob *job; /* NULL if there is no thread */
	Thread thread;
	int cost;
	_Atomic bool finished;
};

Status
hasher_create(Shm *shm, uint32_t slot, void (*wake)(void *arg), void *arg, Hasher **result)
{
	Hasher *hasher = calloc(1, sizeof(Hasher));

	*result = hasher;
	if (hasher == NULL)
		return RUSD_NO_MEMORY;
	*hasher = (Hasher){.shm = shm, .slot = slot, .wake = wake, .arg = arg, .due_ns = UINT64_MAX};
	hasher->end = &hasher->first;
	return RUSD_OK;
}

/* ---- jobs ---- */

static void
hasher_give_back(Hasher *hasher, HashJob *job, Status status)
{
	HashJob **end = &hasher->done;

	explicit_bzero(job->secret, sizeof(job->secret));
	job->status = status;
	job->next = NULL;
	while (*end != NULL)
		end = &(*end)->next;
	*end = job;
}

/*
 * bcrypt uses only the first 72 bytes of a password.  So a new password must not be longer.  But a
 * user can still log in with a longer password, because older versions of etcd accepted such
 * passwords.  A password with a NUL is refused, because libcrypt would ignore everything after the
 * NUL.
 */
static Status
take_secret(HashJob *job)
{
	size_t length = Min(job->password.length, PASSWORD_BYTES_MAX);

	if (!job->check && job->password.length > PASSWORD_BYTES_MAX)
		return RUSD_PASSWORD_TOO_LONG;
	if (length > 0 && memchr(job->password.data, 0, length) != NULL)
		return RUSD_PASSWORD_HAS_NUL;
	memset(job->secret, 0, sizeof(job->secret));
	if (length > 0)
		memcpy(job->secret, job->password.data, length);
	job->password = (Bytes){NULL, 0};
	return RUSD_OK;
}

Status
hasher_begin(Hasher *hasher, HashJob *job)
{
	Status status;

	if (hasher->count == HASHER_JOBS_MAX)
		return RUSD_AGAIN;
	hasher->count++;
	status = take_secret(job);
	if (status != RUSD_OK)
	{
		hasher_give_back(hasher, job, status);
		return RUSD_OK;
	}
	job->next = NULL;
	job->is_reordered = false;
	*hasher->end = job;
	hasher->end = &job->next;
	if (hasher->job == NULL && hasher->first == job)
	{
		turn_want(hasher->shm, hasher->slot);
		hasher->streak = 0;
		hasher->looked_ns = 0;
		hasher->due_ns = 0;
	}
	return RUSD_OK;
}

void
hasher_forget(Hasher *hasher, HashJob *job)
{
	for (HashJob **at = &hasher->first; *at != NULL; at = &(*at)->next)
	{
		if (*at != job)
			continue;
		*at = job->next;
		if (*at == NULL)
			hasher->end = at;
		hasher_give_back(hasher, job, RUSD_STOPPED);
		if (hasher->first == NULL && hasher->job == NULL)
			turn_end(hasher->shm, hasher->slot);
		return;
	}
}

/* ---- the thread ---- */

static void *
hash(void *arg)
{
	Hasher *hasher = arg;
	HashJob *job = hasher->job;

	job->status = job->check
					  ? password_check(job->secret, hasher->cost, job->hash, job->matches_empty)
					  : password_hash(job->secret, hasher->cost, NULL, job->hash);
	turn_end(hasher->shm, hasher->slot);
	atomic_store_explicit(&hasher->finished, true, memory_order_release);
	hasher->wake(hasher->arg);
	return NULL;
}

/* Adaptive LIFO, gated like a round: the waiting jobs run newest first, and before all later ones. */
static void
reverse_queue(Hasher *hasher)
{
	HashJob *job = hasher->first, *next;

	hasher->end = &job->next;
	for (hasher->first = NULL; job != NULL; job = next)
	{
		next = job->next;
		job->next = hasher->first;
		job->is_reordered = true;
		hasher->first = job;
	}
}

/* Returns 0 or an error number. */
static int
begin_first(Hasher *hasher)
{
	int error;

	hasher->job = hasher->first;
	hasher->streak++;
	hasher->cost = password_cost();
	atomic_store_explicit(&hasher->finished, false, memory_order_relaxed);
	error = thread_start(&hasher->thread, STACK_BYTES, THREAD_NO_CORE_DUMP, hash, hasher);
	if (error != 0)
	{
		hasher->job = NULL;
		return error;
	}
	hasher->first = hasher->first->next;
	if (hasher->first == NULL)
		hasher->end = &hasher->first;
	return 0;
}

static void
end_thread(Hasher *hasher)
{
	HashJob *job = hasher->job;

	thread_join(&hasher->thread);
	hasher->job = NULL;
	hasher_give_back(hasher, job, job->status);
}

/* ---- each turn of the loop ---- */

static void
look_for_turn(Hasher *hasher, uint64_t now_ns)
{
	uint64_t pause_ns =
		atomic_load_explicit(&hasher->shm->requests->slots_live, memory_order_relaxed) *
		(uint64_t) LOOK_PAUSE_NS;
	uint32_t place;
	int error;

	if (now_ns - hasher->looked_ns < pause_ns)
	{
		hasher->due_ns = hasher->looked_ns + pause_ns;
		return;
	}
	hasher->looked_ns = now_ns;
	place = turn_place(hasher->shm, hasher->slot);
	hasher->due_ns = now_ns + (place + 1) * LOOK_AGAIN_NS;
	if (place >= turns_most())
	{
		count(hasher->shm->areas[hasher->slot], COUNTER_LOGIN_WAITS, 1);
		return;
	}
	if (hasher->streak >= STANDING_QUEUE && !hasher->first->is_reordered)
		reverse_queue(hasher);
	while (hasher->first != NULL && hasher->first->deadline_ns != 0 &&
		   hasher->first->deadline_ns <= now_ns)
		hasher_forget(hasher, hasher->first);
	if (hasher->first == NULL)
		return;
	error = begin_first(hasher);
	if (error == 0)
	{
		hasher->due_ns = UINT64_MAX;
		hasher->is_told = false;
		return;
	}
	if (!hasher->is_told)
		log_warn("could not start password hashing: the client waits until memory and a thread are "
				 "available",
				 LOG_ERRNO(error));
	hasher->is_told = true;
	/* The backend takes a later place, so the others do not wait for it. */
	turn_end(hasher->shm, hasher->slot);
	turn_want(hasher->shm, hasher->slot);
}

HashJob *
hasher_next(Hasher *hasher, uint64_t now_ns)
{
	HashJob *job;

	if (hasher->job != NULL && atomic_load_explicit(&hasher->finished, memory_order_acquire))
	{
		end_thread(hasher);
		if (hasher->first != NULL)
			turn_want(hasher->shm, hasher->slot);
	}
	if (hasher->job == NULL && hasher->first != NULL)
		look_for_turn(hasher, now_ns);
	job = hasher->done;
	if (job != NULL)
	{
		hasher->done = job->next;
		hasher->count--;
	}
	return job;
}

bool
hasher_is_idle(const Hasher *hasher)
{
	return hasher == NULL || hasher->count == 0;
}

uint64_t
hasher_due(const Hasher *hasher)
{
	if (hasher->done != NULL)
		return 0;
	return hasher->job == NULL && hasher->first != NULL ? hasher->due_ns : UINT64_MAX;
}

void
hasher_destroy(Hasher *hasher)
{
	if (hasher == NULL)
		return;
	if (hasher->job != NULL)
		end_thread(hasher);
	else if (hasher->first != NULL)
		turn_end(hasher->shm, hasher->slot);
	for (HashJob *job = hasher->first; job != NULL; job = job->next)
		explicit_bzero(job->secret, sizeof(job->secret));
	free(hasher);
}
