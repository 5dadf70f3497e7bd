/*
 * test_members_input.c
 *	  Several members of a cluster: what comes from another one is input, and is judged.
 *
 * test/unit/replication/test_members_input.c
 */
#include "rusd.h"

#include <unistd.h>

#include "../fixtures/cmocka_all.h"
#include "../fixtures/ipc_fixture.h"
#include "../fixtures/members_fixture.h"

typedef struct Sample
{
	PeerMessage message;
	alignas(8) uint8_t bytes[512];
} Sample;

static void
add_record(Sample *sample, uint64_t index, uint64_t term)
{
	OpHeader template = {.kind = OP_PUT};
	Bytes key = {(const uint8_t *) "k", 1}, none = {NULL, 0};
	uint8_t *at = sample->bytes + sample->message.entries.length;
	WalRecordHeader record = {.kind = ENTRY_PUT, .index = index, .term = term};

	memset(at, 0, 128);
	record.length = sizeof(EntryHeader) +
					op_encode(at + sizeof(record) + sizeof(EntryHeader), &template, key, none, key);
	memcpy(at, &record, sizeof(record));
	sample->message.entries.data = sample->bytes;
	sample->message.entries.length += wal_record_bytes(record.length);
}

/* Entries 6 and 7 of term 2, 8 of term 3. */
static void
make_append(Sample *sample)
{
	memset(sample, 0, sizeof(*sample));
	sample->message = (PeerMessage){.kind = PEER_RAFT,
									.raft = {.kind = MESSAGE_APPEND,
											 .from = 2,
											 .to = 1,
											 .term = 4,
											 .index = 5,
											 .log_term = 2,
											 .last_index = 8,
											 .runs = {{6, 2}, {8, 3}},
											 .run_count = 2}};
	add_record(sample, 6, 2);
	add_record(sample, 7, 2);
	add_record(sample, 8, 3);
}

static void
make_proposal(Sample *sample)
{
	make_append(sample);
	sample->message.kind = PEER_PROPOSE;
	sample->message.id.member_id = 2;
	sample->message.number = 1;
	sample->message.entry_kind = ENTRY_PUT;
	sample->message.payload = (Bytes){sample->bytes + sizeof(WalRecordHeader),
									  ((WalRecordHeader *) (void *) sample->bytes)->length};
}

#define EXPECT_BAD(make, change)                                                                   \
	do                                                                                             \
	{                                                                                              \
		make(&sample);                                                                             \
		assert_int_equal(peer_message_check(m, 1), RUSD_OK);                                       \
		change;                                                                                    \
		assert_int_equal(peer_message_check(m, 1), RUSD_INVALID);                                  \
	} while (0)

/* [consensus-10] */
static void
what_makes_no_sense_is_seen(void **state)
{
	Sample sample;
	PeerMessage *m = &sample.message;
	WalRecordHeader *first = (WalRecordHeader *) (void *) sample.bytes;
	WalRecordHeader *second;

	(void) state;
	make_append(&sample);
	second = (WalRecordHeader *) (void *) (sample.bytes + wal_record_bytes(first->length));
	EXPECT_BAD(make_append, m->kind = PEER_KIND_COUNT);
	EXPECT_BAD(make_append, m->raft.kind = MESSAGE_KIND_COUNT);
	EXPECT_BAD(make_append, m->raft.kind = MESSAGE_HEARTBEAT); /* with entries */
	EXPECT_BAD(make_append, m->raft.to = 3);
	EXPECT_BAD(make_append, m->raft.from = 1);
	EXPECT_BAD(make_append, m->raft.from = 0);
	EXPECT_BAD(make_append, m->raft.term = 0);
	EXPECT_BAD(make_append, m->raft.term = 2); /* entries of a later term than the leader's */
	EXPECT_BAD(make_append, m->raft.index = UINT64_MAX);
	EXPECT_BAD(make_append, m->raft.index = 6);
	EXPECT_BAD(make_append, m->raft.last_index = 4);
	EXPECT_BAD(make_append, m->raft.last_index = 7);
	EXPECT_BAD(make_append, m->raft.last_index = 9);
	EXPECT_BAD(make_append, m->raft.last_index = UINT64_MAX);
	EXPECT_BAD(make_append, m->raft.log_term = 3);
	EXPECT_BAD(make_append, m->raft.run_count = 0);
	EXPECT_BAD(make_append, m->raft.run_count = 1);
	EXPECT_BAD(make_append, m->raft.run_count = RAFT_MESSAGE_RUNS + 1);
	EXPECT_BAD(make_append, m->raft.runs[0].first_index = 7);
	EXPECT_BAD(make_append, m->raft.runs[1].first_index = 7);
	EXPECT_BAD(make_append, m->raft.runs[1].first_index = 9);
	EXPECT_BAD(make_append, m->raft.runs[1].term = 1);
	EXPECT_BAD(make_append, m->raft.commit_index = UINT64_MAX);
	EXPECT_BAD(make_append, m->entries.length -= 8);
	EXPECT_BAD(make_append, m->entries.length += 8);
	EXPECT_BAD(make_append, first->length = UINT32_MAX);
	EXPECT_BAD(make_append, first->length = 0);
	EXPECT_BAD(make_append, second->index = 6);
	EXPECT_BAD(make_append, second->term = 3);
	EXPECT_BAD(make_append, second->kind = ENTRY_HARD_STATE);
	EXPECT_BAD(make_append, second->kind = ENTRY_DEFRAGMENT);
	EXPECT_BAD(make_append, second->kind = 4711);
	EXPECT_BAD(make_append, second->kind = ENTRY_TXN); /* refused by entry_check() */
	EXPECT_BAD(make_proposal, m->id.member_id = 3);
	EXPECT_BAD(make_proposal, m->number = 0);
	EXPECT_BAD(make_proposal, m->entry_kind = ENTRY_DEFRAGMENT);
	EXPECT_BAD(make_proposal, m->entry_kind = UINT32_MAX);
	EXPECT_BAD(make_proposal, m->payload.length = 12);
	/* the status says that nothing was refused, and the request is not this member's */
	EXPECT_BAD(make_proposal, m->kind = PEER_REFUSED);
	EXPECT_BAD(make_proposal, m->kind = PEER_FENCED);
}

/*
 * A member gets hundreds of thousands of messages that are nearly right.  It goes on following its
 * leader.
 */
static void
random_messages_disturb_nobody(void **state)
{
	Net *net = begin_ready();
	Node *follows = follower(net);
	Backend backend = begin_backend(follows);
	uint64_t seed = 20241125;
	uint64_t term = control(follows).term;
	uint64_t sequence;

	(void) state;
	for (int i = 0; i < 100000; i++)
	{
		Sample sample;
		PeerMessage *m = &sample.message;
		size_t flips = fixture_random(&seed) % 4;
		bool proposal = fixture_random(&seed) % 2;

		if (proposal)
			make_proposal(&sample);
		else
			make_append(&sample);
		m->raft.to = m->id.member_id = follows->id;
		m->raft.from = leader(net)->id;
		m->kind = (PeerMessageKind) (fixture_random(&seed) % (PEER_KIND_COUNT + 1));
		m->number = fixture_random(&seed) % 4;
		m->status = (Status) (fixture_random(&seed) % 60);
		m->id.incarnation = follows->shm->incarnation;
		m->id.sequence = fixture_random(&seed) % 4;
		m->id.slot = (uint32_t) fixture_random(&seed) % 16;
		m->raft.kind = (RaftMessageKind) (fixture_random(&seed) % (MESSAGE_KIND_COUNT + 1));
		if (m->raft.kind == MESSAGE_SNAPSHOT || m->raft.kind == MESSAGE_TIMEOUT_NOW)
			continue; /* the member would have to obey such a message */
		/*
		 * The terms of these messages lie in the past.  Nobody but the leader can send a right
		 * message of the present term.
		 */
		m->raft.term = fixture_random(&seed) % term;
		while (flips-- > 0)
			sample.bytes[fixture_random(&seed) % sizeof(sample.bytes)] ^=
				(uint8_t) (1 << fixture_random(&seed) % 8);
		if (proposal)
			m->payload.length = fixture_random(&seed) % 256;
		if (m->kind == PEER_RAFT && m->raft.kind != MESSAGE_APPEND)
			m->entries.length = 0;
		put_parcel(follows, m);
		if (i % 500 == 0)
			ticks(net, 1);
	}
	sequence = propose(&backend, 10);
	settle(net);
	ticks(net, 2);
	assert_int_equal(times_applied(follows, &backend, sequence), 1);
	assert_int_equal(control(follows).term, term);
	check_same(net);
	end_net(net);
}

/*
 * The message is sound in itself.  Only a member that knows what is committed notices that it would
 * change committed entries.
 */
static void
a_stranger_does_not_change_what_is_committed(void **state)
{
	Net *net = begin_ready();
	Node *leads = leader(net);
	uint64_t commit = control(leads).commit_index;
	uint64_t term = control(leads).term;
	Backend backend;
	Sample sample;
	uint64_t sequence;

	(void) state;
	assert_true(term > 1);
	memset(&sample, 0, sizeof(sample));
	sample.message = (PeerMessage){.kind = PEER_RAFT,
								   .raft = {.kind = MESSAGE_APPEND,
											.from = 99,
											.to = leads->id,
											.term = term + 1,
											.index = commit - 1,
											.log_term = 1,
											.last_index = commit + 1,
											.runs = {{commit, 1}},
											.run_count = 1}};
	add_record(&sample, commit, 1);
	add_record(&sample, commit + 1, 1);
	assert_int_equal(peer_message_check(&sample.message, leads->id), RUSD_OK);
	put_parcel(leads, &sample.message);
	settle(net);
	assert_int_equal(control(leads).last_index, commit);
	ticks(net, 10 * ELECTION);
	backend = begin_backend(leader(net));
	sequence = propose(&backend, 10);
	settle(net);
	assert_int_equal(times_applied(leader(net), &backend, sequence), 1);
	ticks(net, 2);
	check_same(net);
	end_net(net);
}

/*
 * [consensus-10] Each message has a term that is nearly the highest possible one.  If the leader
 * believed it, there could be only one more election.
 */
static void
terms_do_not_leap(void **state)
{
	static const RaftMessageKind kinds[] = {MESSAGE_VOTE, MESSAGE_VOTE_ANSWER, MESSAGE_HEARTBEAT,
											MESSAGE_APPEND_ANSWER};
	Net *net = begin_ready();
	Node *leads = leader(net);
	uint64_t term = control(leads).term;
	PeerMessage message = {.kind = PEER_RAFT};

	(void) state;
	message.raft.to = leads->id;
	for (size_t i = 0; i < lengthof(kinds); i++)
	{
		message.raft.kind = kinds[i];
		message.raft.from = i % 2 == 0 ? 99 : follower(net)->id;
		message.raft.term = (UINT64_C(1) << 62) - 2;
		put_parcel(leads, &message);
	}
	settle(net);
	assert_int_equal(control(leads).term, term);
	assert_int_equal(control(leads).role, ROLE_LEADER);
	/* The member that answers was cut off for a thousand elections. */
	message.raft.kind = MESSAGE_VOTE_ANSWER;
	message.raft.from = follower(net)->id;
	message.raft.term = term + 1000;
	put_parcel(leads, &message);
	settle(net);
	assert_true(control(leads).term >= term + 1000);
	end_net(net);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(what_makes_no_sense_is_seen),
		cmocka_unit_test(random_messages_disturb_nobody),
		cmocka_unit_test(a_stranger_does_not_change_what_is_committed),
		cmocka_unit_test(terms_do_not_leap),
	};

	alarm(120);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
