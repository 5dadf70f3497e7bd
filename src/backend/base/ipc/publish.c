/*
 * publish.c
 *	  States of several words that one process writes, and any process reads.
 *
 * src/backend/base/ipc/publish.c
 */
#include "rusd.h"

#include <sched.h>
#include <signal.h>
#include <unistd.h>

#include "base/ipc/control.h"
#include "base/ipc/latch.h"
#include "base/ipc/logtimes.h"
#include "base/ipc/marks.h"
#include "base/ipc/peerkey.h"
#include "base/ipc/positions.h"
#include "base/ipc/published.h"
#include "base/ipc/requests.h"
#include "base/ipc/revocation.h"
#include "base/ipc/root.h"
#include "base/ipc/terminate.h"
#include "shmem_int.h"

/* ==== states under a change count ==== */

/*
 * For any process.  A state has one writer and any number of readers.  No reader writes anything or
 * waits for a lock.  The writer makes the count odd, stores the words, and makes the count even.  A
 * reader loads the count, the words, and the count again.  It takes the words if both counts are
 * the same even number.
 *
 * Why this is right in terms of C11.  All these objects are atomic, so there is no data race.  Take
 * the third write as an example: it makes the count 5, stores the words, and makes the count 6.
 *
 * A reader that has loaded the count 4 notices new words.  The words are stored with release order
 * and loaded with acquire order.  If the reader sees a word of the third write, its second load of
 * the count gives 5 or more, because the 5 was stored before that word.  So the two counts differ,
 * and the reader begins again.
 *
 * A reader that has loaded the count 6 gets no old words.  The even count is stored with release
 * order and loaded with acquire order.  All words of the third write were stored before the 6.  So
 * the reader loads these words or newer ones.
 *
 * Together: a reader that loads the count 6 twice has exactly the words of the third write.  No
 * fence is needed; on x86 each of these loads and stores is a plain mov.  A reader that has taken a
 * state also sees what the writer had written to other memory before.
 */

#define SPINS_BEFORE_YIELD 64
/* raft may stand still while it changes the bounds, and the walwriter must not wait for it. */
#define BOUND_ATTEMPTS 1000

StaticAssert(sizeof(ControlState) % sizeof(uint64_t) == 0, "ControlState is whole words");
StaticAssert(sizeof(RaftConfiguration) % sizeof(uint64_t) == 0, "RaftConfiguration is whole words");
StaticAssert(sizeof(RootState) % sizeof(uint64_t) == 0, "RootState is whole words");

void
publish_words(_Atomic uint64_t *change_count, _Atomic uint64_t *words, const void *state,
			  size_t bytes)
{
	uint64_t count = atomic_load_explicit(change_count, memory_order_relaxed);
	uint64_t word;

	atomic_store_explicit(change_count, count + 1, memory_order_relaxed);
	for (size_t i = 0; i < bytes / sizeof(word); i++)
	{
		memcpy(&word, (const uint8_t *) state + i * sizeof(word), sizeof(word));
		atomic_store_explicit(&words[i], word, memory_order_release);
	}
	atomic_store_explicit(change_count, count + 2, memory_order_release);
}

bool
try_read_words(const _Atomic uint64_t *change_count, const _Atomic uint64_t *words, void *state,
			   size_t bytes)
{
	uint64_t before = atomic_load_explicit(change_count, memory_order_acquire);
	uint64_t word;

	if (before & 1)
		return false;
	for (size_t i = 0; i < bytes / sizeof(word); i++)
	{
		word = atomic_load_explicit(&words[i], memory_order_acquire);
		memcpy((uint8_t *) state + i * sizeof(word), &word, sizeof(word));
	}
	return atomic_load_explicit(change_count, memory_order_relaxed) == before;
}

static void
read_words(const _Atomic uint64_t *change_count, const _Atomic uint64_t *words, void *state,
		   size_t bytes)
{
	for (int spins = 0; !try_read_words(change_count, words, state, bytes); spins++)
		if (spins >= SPINS_BEFORE_YIELD)
			sched_yield(); /* the writer may be waiting for this core */
}

void
shm_control_write(Shm *shm, const ControlState *state)
{
	publish_words(&shm->control->change_count, shm->control->words, state, sizeof(*state));
}

void
shm_control_read(const Shm *shm, ControlState *state)
{
	read_words(&shm->control->change_count, shm->control->words, state, sizeof(*state));
}

bool
shm_control_try_read(const Shm *shm, ControlState *state)
{
	return try_read_words(&shm->control->change_count, shm->control->words, state, sizeof(*state));
}

bool
shm_control_is_fresh(const Shm *shm, uint64_t now_ns, uint64_t max_age_ns)
{
	uint64_t loop_ns = atomic_load_explicit(&shm->control->loop_ns, memory_order_acquire);

	/* Another core may have stored loop_ns just after now_ns was read. */
	return loop_ns != 0 && (loop_ns >= now_ns || now_ns - loop_ns <= max_age_ns);
}

void
shm_root_write(Shm *shm, const RootState *state)
{
	publish_words(&shm->root->change_count, shm->root->words, state, sizeof(*state));
}

void
shm_root_read(const Shm *shm, RootState *state)
{
	read_words(&shm->root->change_count, shm->root->words, state, sizeof(*state));
}

void
shm_auth_write(Shm *shm, const RootAuth *auth)
{
	publish_words(&shm->root->auth_change_count, shm->root->auth_words, auth, sizeof(*auth));
}

bool
shm_auth_read(const Shm *shm, uint64_t root, RootAuth *auth)
{
	return try_read_words(&shm->root->auth_change_count, shm->root->auth_words, auth,
						  sizeof(*auth)) &&
		   auth->since != 0 && auth->since <= root;
}

void
shm_history_write(Shm *shm, const RootHistory *history)
{
	publish_words(&shm->root->history_change_count, shm->root->history_words, history,
				  sizeof(*history));
}

bool
shm_history_read(const Shm *shm, RootHistory *history)
{
	return atomic_load_explicit(&shm->root->history_change_count, memory_order_acquire) != 0 &&
		   try_read_words(&shm->root->history_change_count, shm->root->history_words, history,
						  sizeof(*history));
}

void
shm_peer_key_write(Shm *shm, const PeerKey *key)
{
	publish_words(&shm->peer_key->change_count, shm->peer_key->words, key, sizeof(*key));
}

bool
shm_peer_key_read(const Shm *shm, PeerKey *key)
{
	return try_read_words(&shm->peer_key->change_count, shm->peer_key->words, key, sizeof(*key));
}

void
shm_configuration_write(Shm *shm, const RaftConfiguration *configuration)
{
	publish_words(&shm->configuration->change_count, shm->configuration->words, configuration,
				  sizeof(*configuration));
}

bool
shm_configuration_try_read(const Shm *shm, RaftConfiguration *configuration)
{
	return try_read_words(&shm->configuration->change_count, shm->configuration->words,
						  configuration, sizeof(*configuration));
}

uint64_t
shm_configuration_read(const Shm *shm, RaftConfiguration *configuration)
{
	uint64_t count;

	do
	{
		count = atomic_load_explicit(&shm->configuration->change_count, memory_order_acquire);
		read_words(&shm->configuration->change_count, shm->configuration->words, configuration,
				   sizeof(*configuration));
	} while (count !=
			 atomic_load_explicit(&shm->configuration->change_count, memory_order_relaxed));
	return count;
}

void
shm_install_write(Shm *shm, const InstallOrder *order)
{
	publish_words(&shm->requests->install_change_count, shm->requests->install_words, order,
				  sizeof(*order));
}

void
shm_install_read(const Shm *shm, InstallOrder *order)
{
	read_words(&shm->requests->install_change_count, shm->requests->install_words, order,
			   sizeof(*order));
}

void
shm_vote_floor_write(Shm *shm, VoteFloor floor)
{
	publish_words(&shm->positions->vote_floor_change_count, shm->positions->vote_floor_words,
				  &floor, sizeof(floor));
	latch_set(&shm->latches[PROC_WALWRITER]);
}

bool
shm_vote_floor_read(const Shm *shm, VoteFloor *floor)
{
	const ShmPositions *positions = shm->positions;

	return atomic_load_explicit(&positions->vote_floor_change_count, memory_order_relaxed) != 0 &&
		   try_read_words(&positions->vote_floor_change_count, positions->vote_floor_words, floor,
						  sizeof(*floor));
}

void
shm_bounds_write(Shm *shm, uint64_t ceiling, uint64_t floor)
{
	ShmPositions *positions = shm->positions;
	uint64_t count = atomic_load_explicit(&positions->bound_change_count, memory_order_relaxed);

	atomic_store_explicit(&positions->bound_change_count, count + 1, memory_order_relaxed);
	atomic_store_explicit(&positions->ceiling, ceiling, memory_order_release);
	atomic_store_explicit(&positions->floor, floor, memory_order_release);
	/* raft must load `flushed` after this store (wal_batch_end() in wal/wal.h). */
	atomic_store_explicit(&positions->bound_change_count, count + 2, memory_order_seq_cst);
}

bool
shm_bounds_read(const Shm *shm, uint64_t *ceiling, uint64_t *floor)
{
	const ShmPositions *positions = shm->positions;

	for (int i = 0; i < BOUND_ATTEMPTS; i++)
	{
		uint64_t count = atomic_load_explicit(&positions->bound_change_count, memory_order_seq_cst);

		*ceiling = atomic_load_explicit(&positions->ceiling, memory_order_seq_cst);
		*floor = atomic_load_explicit(&positions->floor, memory_order_acquire);
		if (count % 2 == 0 &&
			atomic_load_explicit(&positions->bound_change_count, memory_order_relaxed) == count)
			return true;
	}
	return false;
}

/*
 * No mark gets lost: a process writes its news before it sets the mark, and the consumer takes the
 * mark before it reads the news.  The bits in `some` say which words have marks.  Such a bit is set
 * after its word was changed, and taken before the word is read.
 */
void
marks_set(Marks *marks, uint32_t slot)
{
	uint32_t word = slot / 64;

	atomic_fetch_or_explicit(&marks->words[word], UINT64_C(1) << (slot % 64), memory_order_seq_cst);
	atomic_fetch_or_explicit(&marks->some[word / 64], UINT64_C(1) << (word % 64),
							 memory_order_seq_cst);
}

bool
marks_take(Marks *marks, uint32_t *word, uint64_t *bits)
{
	while (*word < MARK_WORDS)
	{
		_Atomic uint64_t *some = &marks->some[*word / 64];
		/*
		 * A process may set a mark, look again at what the consumer has stored, and then sleep.
		 * Either this load sees the mark, or the process sees everything that was stored before
		 * this load.
		 */
		uint64_t left =
			atomic_load_explicit(some, memory_order_seq_cst) & (UINT64_MAX << (*word % 64));

		if (left == 0)
		{
			*word = (*word / 64 + 1) * 64;
			continue;
		}
		*word = *word / 64 * 64 + (uint32_t) __builtin_ctzll(left);
		atomic_fetch_and_explicit(some, ~(left & -left), memory_order_seq_cst);
		*bits = atomic_exchange_explicit(&marks->words[*word], 0, memory_order_seq_cst);
		if (*bits != 0)
			return true;
	}
	return false;
}

bool
marks_exist(const Marks *marks)
{
	for (uint32_t i = 0; i < MARK_WORDS / 64; i++)
		if (atomic_load_explicit(&marks->some[i], memory_order_relaxed) != 0)
			return true;
	return false;
}

/* ==== what a backend shows of its client ==== */

/*
 * The order of the stores and loads is that of the states above, where it is explained.  For a request, its
 * number takes the place of the change count.
 */

/* A writer needs less than a microsecond.  If it takes longer, it has been stopped or has died. */
#define TRIES_MAX 1000

StaticAssert(sizeof(ClientDetails) % sizeof(uint64_t) == 0, "ClientDetails is whole words");
StaticAssert(PUBLISHED_KEY_BYTES % sizeof(uint64_t) == 0, "a shown key is whole words");

void
published_client_write(PublishedClient *shown, const ClientDetails *facts)
{
	publish_words(&shown->change_count, shown->words, facts, sizeof(*facts));
}

bool
published_client_read(const PublishedClient *shown, ClientDetails *facts)
{
	int tries = 0;

	while (!try_read_words(&shown->change_count, shown->words, facts, sizeof(*facts)))
		if (++tries == TRIES_MAX)
		{
			memset(facts, 0, sizeof(*facts));
			return false;
		}
	facts->address[sizeof(facts->address) - 1] = '\0';
	facts->protocol[sizeof(facts->protocol) - 1] = '\0';
	facts->agent[sizeof(facts->agent) - 1] = '\0';
	facts->user[sizeof(facts->user) - 1] = '\0';
	return true;
}

void
published_call_begin(PublishedCall *shown, uint64_t number, uint64_t begun_ns, uint32_t method)
{
	atomic_store_explicit(&shown->begun_ns, begun_ns, memory_order_release);
	atomic_store_explicit(&shown->method, method, memory_order_release);
	atomic_store_explicit(&shown->state, 0, memory_order_release);
	atomic_store_explicit(&shown->key_form, 0, memory_order_release);
	atomic_store_explicit(&shown->number, number, memory_order_release);
}

void
published_call_set_key(PublishedCall *shown, const uint8_t *key, size_t length, KeyScope scope)
{
	size_t most = Min(length, PUBLISHED_KEY_BYTES);
	_Atomic uint64_t *to = shown->key;
	uint64_t word;

	for (size_t left = most / sizeof(word); left > 0; left--, key += sizeof(word))
	{
		memcpy(&word, key, sizeof(word));
		atomic_store_explicit(to++, word, memory_order_release);
	}
	if (most % sizeof(word) != 0)
	{
		word = 0;
		memcpy(&word, key, most % sizeof(word));
		atomic_store_explicit(to, word, memory_order_release);
	}
	atomic_store_explicit(&shown->key_form, (uint64_t) scope << 32 | (uint32_t) length,
						  memory_order_release);
}

bool
published_call_read(const PublishedCall *shown, CallDetails *facts)
{
	uint64_t number = atomic_load_explicit(&shown->number, memory_order_acquire);
	uint64_t form, word;

	if (number == 0)
		return false;
	facts->number = number;
	facts->begun_ns = atomic_load_explicit(&shown->begun_ns, memory_order_acquire);
	facts->method = atomic_load_explicit(&shown->method, memory_order_acquire);
	facts->state = atomic_load_explicit(&shown->state, memory_order_acquire);
	form = atomic_load_explicit(&shown->key_form, memory_order_acquire);
	facts->scope = (KeyScope) Min(form >> 32, SCOPE_RANGE);
	facts->key_length = (uint32_t) form;
	for (size_t i = 0; i < lengthof(shown->key); i++)
	{
		word = atomic_load_explicit(&shown->key[i], memory_order_acquire);
		memcpy(facts->key + i * sizeof(word), &word, sizeof(word));
	}
	return atomic_load_explicit(&shown->number, memory_order_relaxed) == number;
}

/* ==== orders to end requests and connections ==== */

StaticAssert(sizeof(TerminateRequest) == END_ORDER_WORDS * sizeof(uint64_t),
			 "an order is whole words");
StaticAssert(sizeof(TerminateNotice) == END_NOTICE_WORDS * sizeof(uint64_t),
			 "a notice is whole words");

void
terminate_request_submit(Shm *shm, uint32_t slot, const TerminateRequest *order)
{
	BackendArea *area = shm->areas[slot];

	publish_words(&area->end_change_count, area->end_words, order, sizeof(*order));
	marks_set(shm->end_marks, slot);
	(void) kill(getppid(), SIGURG);
}

/*
 * A hostile backend must not keep the postmaster busy, so this function looks at each slot once.
 * It does not use Marks.some, where such a backend could set bits again and again.
 */
bool
terminate_request_next(Shm *shm, uint32_t *slot, TerminateRequest *order)
{
	for (; *slot < shm->layout.slot_count; ++*slot)
	{
		_Atomic uint64_t *word = &shm->end_marks->words[*slot / 64];
		uint64_t bit = UINT64_C(1) << (*slot % 64);
		uint64_t marks = atomic_load_explicit(word, memory_order_relaxed);
		const BackendArea *area = shm->areas[*slot];

		if (likely(marks == 0))
			*slot |= 63;
		else if ((marks & bit) != 0)
		{
			atomic_fetch_and_explicit(word, ~bit, memory_order_seq_cst);
			if (try_read_words(&area->end_change_count, area->end_words, order, sizeof(*order)))
				return true;
		}
	}
	return false;
}

bool
terminate_request_forward(Shm *shm, const TerminateRequest *order, uint32_t by)
{
	SlotHead *head = &shm->heads[order->slot];
	TerminateNotice notice;

	if (terminate_notice_read(shm, order->slot, &notice) && notice.request == order->request)
		return false;
	notice.request = order->request;
	notice.by = by;
	notice.by_generation = atomic_load_explicit(&shm->heads[by].generation, memory_order_relaxed);
	publish_words(&head->end_change_count, head->end_words, &notice, sizeof(notice));
	latch_set(&shm->latches[order->slot]);
	return true;
}

bool
terminate_notice_read(const Shm *shm, uint32_t slot, TerminateNotice *notice)
{
	const SlotHead *head = &shm->heads[slot];

	return try_read_words(&head->end_change_count, head->end_words, notice, sizeof(*notice));
}

/* ==== revoked certificates ==== */

void
revocation_publish(BackendArea *area, const uint8_t serials[static SERIALS_BYTES])
{
	publish_words(&area->serials_change_count, area->serials, serials, SERIALS_BYTES);
}

uint32_t
revocation_read(const BackendArea *area, uint8_t serials[static SERIALS_BYTES])
{
	uint64_t count = atomic_load(&area->serials_change_count);

	return try_read_words(&area->serials_change_count, area->serials, serials, SERIALS_BYTES) &&
				   atomic_load(&area->serials_change_count) == count
			   ? (uint32_t) count
			   : 0;
}

void
revocation_notify(Shm *shm, uint32_t slot, uint32_t publication)
{
	if (atomic_exchange(&shm->heads[slot].revoked, publication) != publication)
		latch_set(&shm->latches[slot]);
}

/* ==== when the log has reached a position ==== */

uint64_t
log_time_find(const LogTimes *times, uint32_t position)
{
	uint64_t found = UINT64_MAX;

	for (uint64_t at = atomic_load_explicit(&times->last, memory_order_acquire); at > 0; at--)
	{
		const LogTime *place = &times->places[at % LOG_TIME_ENTRIES];
		uint64_t reached = atomic_load_explicit(&place->position, memory_order_acquire);
		uint64_t time_ns = atomic_load_explicit(&place->time_ns, memory_order_acquire);
		uint64_t last = atomic_load_explicit(&times->last, memory_order_relaxed);

		/* The writer may be using this place again. */
		if (unlikely(last - at >= LOG_TIME_ENTRIES - 1))
		{
			if (found != UINT64_MAX)
				break;
			/*
			 * This process was held up for so long that the place `last` was used again in the
			 * meantime.  The search begins again with the newest place.
			 */
			at = last + 1;
			continue;
		}
		/* Both positions lie within 2 GiB of each other, so their difference fits into 32 bits. */
		if ((int32_t) ((uint32_t) reached - position) < 0)
			break;
		found = time_ns;
	}
	return found;
}
