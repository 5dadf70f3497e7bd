/*
 * test_peer_key.c
 *	  Proofs of the peer key, its record in the store, and what raft makes of that.
 *
 * test/unit/replication/test_peer_key.c
 */
#include "rusd.h"

#include "../../../src/backend/replication/consensus/consensus_int.h"
#include "../fixtures/cmocka_all.h"
#include "../fixtures/store_fixture.h"
#include "base/ipc/condition.h"
#include "base/ipc/peerkey.h"
#include "base/utils/log.h"
#include "network/peerkey/peerkey.h"
#include "storage/wal/recovery.h"

#define DETAIL bytes_of_text("detail")

static PeerKey
key_at(uint64_t term, uint64_t index, uint8_t secret)
{
	PeerKey key = {.term = term, .index = index};

	memset(key.secret, secret, sizeof(key.secret));
	return key;
}

static PeerKeyCheck
end_of(uint64_t own_id, uint64_t other_id)
{
	return (PeerKeyCheck){key_at(2, 5, 7), own_id, other_id, .nonce = 3, .challenge = 4};
}

static bool
admits(PeerKeyCheck check, ProofPurpose purpose, Bytes detail, const char *proof)
{
	return peer_key_admits(&check, purpose, detail, bytes_of_text(proof));
}

/* From Python's hmac, by doc/internals/formats/peer.md. */
static void
the_format_of_a_proof_is_fixed(void **state)
{
	PeerKeyCheck check = end_of(1, 2);

	(void) state;
	assert_string_equal(peer_key_prove(&check, PROOF_DIALER, DETAIL).text,
						"16410cc91a5ba8448c51ea54b9b2d0a07acefb48c5482a62341c0f43985d873b");
}

static void
a_proof_fits_nothing_else(void **state)
{
	PeerKeyCheck prover = end_of(1, 2);
	PeerProof proof = peer_key_prove(&prover, PROOF_DIALER, DETAIL);
	PeerKeyCheck others[] = {end_of(1, 2), end_of(2, 3), end_of(3, 1),
							 end_of(2, 1), end_of(2, 1), end_of(2, 1)};

	(void) state;
	assert_true(admits(end_of(2, 1), PROOF_DIALER, DETAIL, proof.text));
	others[3].nonce++;
	others[4].challenge++;
	others[5].key.secret[PEER_KEY_BYTES - 1]++;
	for (size_t i = 0; i < lengthof(others); i++)
		assert_false(admits(others[i], PROOF_DIALER, DETAIL, proof.text));
	assert_false(admits(end_of(2, 1), PROOF_WELCOME, DETAIL, proof.text));
	assert_false(admits(end_of(2, 1), PROOF_DIALER, bytes_of_text("detaiL"), proof.text));
	for (size_t i = 0; i < PEER_PROOF_LENGTH; i++)
	{
		PeerProof wrong = proof;

		wrong.text[i] ^= 1;
		assert_false(admits(end_of(2, 1), PROOF_DIALER, DETAIL, wrong.text));
		wrong.text[i] = '\0';
		assert_false(admits(end_of(2, 1), PROOF_DIALER, DETAIL, wrong.text));
	}
}

/* [peerkey-1] */
static void
only_exempt_ids_need_no_proof(void **state)
{
	PeerKeyCheck check = end_of(1, 2);

	(void) state;
	check.nonce = 0;
	check.key.exempt[CONFIG_MEMBERS_MAX - 1] = 9;
	for (check.other_id = 0; check.other_id < 11; check.other_id++)
	{
		assert_int_equal(admits(check, PROOF_LOAN, DETAIL, ""), check.other_id == 9);
		assert_int_equal(admits(check, PROOF_LOAN, DETAIL, "wrong"), check.other_id == 9);
		assert_int_equal(peer_key_is_lacking(&check), check.other_id != 9);
	}
	check.key = (PeerKey){};
	assert_true(admits(check, PROOF_LOAN, DETAIL, "") && !peer_key_is_lacking(&check));
	assert_string_equal(peer_key_prove(&check, PROOF_LOAN, DETAIL).text, "");
}

static void
malformed_numbers_are_zero(void **state)
{
	(void) state;
	assert_int_equal(peer_key_number(bytes_of_text("fFffffffffffffff")), UINT64_MAX);
	assert_int_equal(peer_key_number(bytes_of_text("10000000000000001")), 0);
	assert_int_equal(peer_key_number(bytes_of_text("-1")), 0);
	assert_int_equal(peer_key_number(bytes_of_text("1 ")), 0);
	assert_int_equal(peer_key_number((Bytes){}), 0);
}

/* [peerkey-3] */
static void
the_latest_version_counts(void **state)
{
	const struct
	{
		PeerKey store, copy;
		bool uses_copy;
	} rows[] = {
		{{}, key_at(2, 5, 7), true},                /* the store is missing */
		{key_at(2, 5, 7), {}, false},               /* the key has just arrived */
		{key_at(2, 5, 7), key_at(2, 9, 7), true},   /* replay */
		{key_at(2, 9, 7), key_at(2, 5, 7), false},  /* the copy is not updated yet */
		{key_at(4, 6, 7), key_at(2, 90, 7), false}, /* forced after a WAL repair */
		{key_at(2, 5, 7), key_at(4, 90, 8), false}, /* the copy has another key */
	};

	(void) state;
	for (size_t i = 0; i < lengthof(rows); i++)
		assert_ptr_equal(peer_key_newest(&rows[i].store, &rows[i].copy),
						 rows[i].uses_copy ? &rows[i].copy : &rows[i].store);
}

static void
change_member(Fixture *fixture, MemberAction action, uint64_t id, uint32_t is_learner)
{
	static const char *const urls[] = {"http://a:2380"};
	EntryMember member = {.member_id = id,
						  .action = action,
						  .is_learner = is_learner,
						  .max_learners = 9,
						  .peer_url_count = action == MEMBER_ADD};
	uint32_t kind = action == MEMBER_PUBLISH ? ENTRY_MEMBER_ATTRIBUTES : ENTRY_MEMBER;
	Bytes payload = member_entry_encode(&member, "", urls);

	assert_int_equal(fixture_entry(fixture, kind, payload.data + sizeof(EntryHeader),
								   payload.length - sizeof(EntryHeader))
						 .status,
					 RUSD_OK);
	free((void *) payload.data);
}

static void
apply_key(Fixture *fixture, uint64_t member_id, uint8_t secret)
{
	EntryPeerKey entry = {.member_id = member_id, .secret = {secret}};

	assert_int_equal(fixture_entry(fixture, ENTRY_PEER_KEY, &entry, sizeof(entry)).status, RUSD_OK);
}

/* A bit for each of the IDs 1 to 7. */
static uint32_t
exempt_bits(const Fixture *fixture)
{
	PeerKey key = peer_key_current(fixture->shm);
	uint32_t bits = 0;

	for (uint32_t id = 1; id < 8; id++)
		bits |= (uint32_t) !peer_key_is_required(&key, id) << id;
	return bits;
}

static void
members_are_exempt_until_they_record_the_key(void **state)
{
	Fixture *fixture = fixture_create(1000, -1);

	(void) state;
	change_member(fixture, MEMBER_ADD, 1, 0);
	change_member(fixture, MEMBER_ADD, 2, 0);
	change_member(fixture, MEMBER_ADD, 3, MEMBER_WITNESS);
	assert_int_equal(exempt_bits(fixture), 0xfe);
	apply_key(fixture, 0, 7);
	assert_int_equal(exempt_bits(fixture), 1 << 1 | 1 << 2);
	apply_key(fixture, 1, 0);
	apply_key(fixture, 0, 8);
	change_member(fixture, MEMBER_ADD, 4, MEMBER_LEARNER);
	change_member(fixture, MEMBER_ADD, 5, MEMBER_WITNESS | MEMBER_LEARNER);
	change_member(fixture, MEMBER_PROMOTE, 4, 0);
	change_member(fixture, MEMBER_PUBLISH, 1, 0);
	assert_int_equal(exempt_bits(fixture), 1 << 2 | 1 << 4);
	change_member(fixture, MEMBER_REMOVE, 2, 0);
	(void) store_publish(fixture->store);
	shm_peer_key_write(fixture->shm, &(PeerKey){});
	fixture_restart(fixture);
	assert_int_equal(exempt_bits(fixture), 1 << 4);
	assert_int_equal(peer_key_current(fixture->shm).secret[0], 7);
	fixture_destroy(fixture);
}

static bool
is_pending_at(Consensus *c, uint64_t seconds)
{
	c->now_ns = seconds * NS_PER_S;
	peer_key_step(c);
	return condition_clear(c->shm->areas[PROC_RAFT], CONDITION_PEER_KEY_PENDING);
}

/* [peerkey-2] No step here proposes anything, which this Consensus could not do. */
static void
raft_waits_for_the_copies_and_reports_exemptions(void **state)
{
	Fixture *fixture = fixture_create(1000, -1);
	Consensus *c = calloc(1, sizeof(*c));
	PeerKey key = key_at(2, 5, 7);

	(void) state;
	assert_non_null(c);
	c->shm = fixture->shm;
	c->options.uses_peer_key = true;
	c->raft.member_id = key.exempt[3] = 1;
	c->level = LEVEL_OLDEST;
	assert_false(peer_key_delays_serving(c));
	c->level = RUSD_LEVEL;
	c->own.requests[OWN_ATTRIBUTES].is_done = true;
	shm_peer_key_write(c->shm, &key);
	assert_false(is_pending_at(c, 100));
	assert_true(peer_key_delays_serving(c));
	atomic_store(&c->shm->peer_key->copies, KEY_COPIES_FAILING);
	assert_false(is_pending_at(c, 159));
	assert_false(peer_key_delays_serving(c));
	assert_true(is_pending_at(c, 160));
	/* Each member has the full time. */
	key.exempt[3] = 2;
	shm_peer_key_write(c->shm, &key);
	assert_false(is_pending_at(c, 170) || is_pending_at(c, 229));
	assert_true(is_pending_at(c, 230));
	key.exempt[3] = 0;
	shm_peer_key_write(c->shm, &key);
	assert_false(is_pending_at(c, 300) || is_pending_at(c, 400));
	free(c);
	fixture_destroy(fixture);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_format_of_a_proof_is_fixed),
		cmocka_unit_test(a_proof_fits_nothing_else),
		cmocka_unit_test(only_exempt_ids_need_no_proof),
		cmocka_unit_test(malformed_numbers_are_zero),
		cmocka_unit_test(the_latest_version_counts),
		cmocka_unit_test(members_are_exempt_until_they_record_the_key),
		cmocka_unit_test(raft_waits_for_the_copies_and_reports_exemptions),
	};

	(void) log_set_level("error");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
