/*
 * test_layout.c
 *	  Bytes that main b69914c stored mean what they meant then: each field where it was, each number what it stood for.
 *
 * Against bytes that were written then, not against today's structures.  A format of a later version gets a structure of its own; those named
 * here stay for whoever reads the old one.
 *
 * test/unit/storage/test_layout.c
 */
#include "rusd.h"

#include "../../../src/backend/storage/btree/btree_int.h"
#include "../../../src/backend/storage/store/layout/layout_int.h"
#include "../../released/b69914c/structures.h"
#include "../fixtures/cmocka_all.h"
#include "base/format/follow.h"
#include "base/format/walformat.h"
#include "base/ipc/root.h"
#include "storage/pagecache/checkpoint.h"
#include "storage/store/store.h"
#include "storage/transfer/transfer.h"
#include "storage/wal/state.h"

typedef struct Field
{
	const uint8_t *bytes; /* of the structure, as stored */
	const char *name;
	size_t offset; /* today's place, */
	size_t size;
	size_t stored_at; /* and its place then */
	uint64_t value;
} Field;

#define AT(bytes, type, field, stored_at, value)                                                   \
	{                                                                                              \
		bytes, #type "." #field, offsetof(type, field), sizeof(((type *) 0)->field), stored_at,    \
			value                                                                                  \
	}

static const Field fields[] = {
	AT(stored_control, ControlRecord, crc, 0, 0x2b9d86c7),
	AT(stored_control, ControlRecord, magic, 4, 0x4c525443),
	AT(stored_control, ControlRecord, version, 8, 2),
	AT(stored_control, ControlRecord, page_bytes, 12, 8192),
	AT(stored_control, ControlRecord, sequence, 16, 7),
	AT(stored_control, ControlRecord, cluster_id, 24, 0x64e12ed493f0a324),
	AT(stored_control, ControlRecord, member_id, 32, 0x6d564b3687329dc4),
	AT(stored_control, ControlRecord, hard_state.vote, 48, 0x156a1ea6cde3bee4),
	AT(stored_control, ControlRecord, configuration.index, 72, 352),
	AT(stored_control, ControlRecord, root.number, 1112, 359),
	AT(stored_control, ControlRecord, map_file, 1240, 0),
	AT(stored_control, ControlRecord, map_crc, 1244, 0xcc095217),
	AT(stored_control, ControlRecord, map_bits, 1248, 1026),
	AT(stored_control, ControlRecord, generation, 1256, 1),
	AT(stored_control, ControlRecord, log_begin.position, 1264, 0x102a00),
	AT(stored_control, ControlRecord, log_begin.index, 1272, 350),
	AT(stored_control, ControlRecord, log_begin.term, 1280, 2),
	AT(stored_control + 40, HardState, term, 0, 2),
	AT(stored_control + 40, HardState, vote, 8, 0x156a1ea6cde3bee4),
	AT(stored_control + 40, HardState, commit_index, 16, 354),
	AT(stored_control + 40, HardState, commit_term, 24, 2),
	AT(stored_control + 72, RaftConfiguration, index, 0, 352),
	AT(stored_control + 72, RaftConfiguration, member_count, 8, 4),
	AT(stored_control + 72, RaftConfiguration, members[0].id, 16, 0xadf13188fa92fcd),
	AT(stored_control + 72, RaftConfiguration, members[3].id, 64, 0x747882b433b0ef87),
	AT(stored_control + 72, RaftConfiguration, members[3].is_learner, 72, 1),
	AT(stored_control + 1112, RootState, number, 0, 359),
	AT(stored_control + 1112, RootState, keys.page, 8, 14),
	AT(stored_control + 1112, RootState, keys.birth, 16, 358),
	AT(stored_control + 1112, RootState, revisions.page, 24, 33),
	AT(stored_control + 1112, RootState, revisions.birth, 32, 358),
	AT(stored_control + 1112, RootState, system.page, 40, 13),
	AT(stored_control + 1112, RootState, system.birth, 48, 357),
	AT(stored_control + 1112, RootState, revision, 56, 339),
	AT(stored_control + 1112, RootState, compacted, 64, 202),
	AT(stored_control + 1112, RootState, compaction_done, 72, 202),
	AT(stored_control + 1112, RootState, applied_index, 80, 354),
	AT(stored_control + 1112, RootState, applied_term, 88, 2),
	AT(stored_control + 1112, RootState, pages_end, 96, 1026),
	AT(stored_control + 1112, RootState, pages_used, 104, 743),
	AT(stored_control + 1112, RootState, pages_free, 112, 0x5fd13),
	AT(stored_control + 1112, RootState, alarms, 120, 0),
	AT(stored_map, MapHeader, magic, 0, 0x50414d52),
	AT(stored_map, MapHeader, version, 4, 1),
	AT(stored_map, MapHeader, root, 8, 359),
	AT(stored_map, MapHeader, bits, 16, 1026),
	AT(stored_segment, WalSegmentHeader, crc, 0, 0x754cbc50),
	AT(stored_segment, WalSegmentHeader, magic, 4, 0x4c415752),
	AT(stored_segment, WalSegmentHeader, version, 8, 1),
	AT(stored_segment, WalSegmentHeader, salt, 12, 0xc890a570),
	AT(stored_segment, WalSegmentHeader, sequence, 16, 6),
	AT(stored_segment, WalSegmentHeader, segment_bytes, 24, 0x100000),
	AT(stored_segment, WalSegmentHeader, first_index, 32, 343),
	AT(stored_segment, WalSegmentHeader, cluster_id, 40, 0x64e12ed493f0a324),
	AT(stored_segment, WalSegmentHeader, member_id, 48, 0xadf13188fa92fcd),
	AT(stored_segment, WalSegmentHeader, previous_crc, 56, 0xa0b0157b),
	AT(stored_segment, WalSegmentHeader, flags, 60, 1),
	AT(stored_segment, WalSegmentHeader, hard_state.vote, 72, 0x156a1ea6cde3bee4),
	AT(stored_segment, WalSegmentHeader, configuration.index, 96, 11),
	AT(stored_batch, WalBatchHeader, crc, 0, 0x582a11bc),
	AT(stored_batch, WalBatchHeader, magic, 4, 0x48435442),
	AT(stored_batch, WalBatchHeader, salt, 8, 0x39a52e8),
	AT(stored_batch, WalBatchHeader, previous_crc, 12, 0xba28ebb4),
	AT(stored_batch, WalBatchHeader, length, 16, 160),
	AT(stored_batch, WalBatchHeader, record_count, 20, 1),
	AT(stored_batch, WalBatchHeader, position, 24, 0x133800),
	AT(stored_batch, WalBatchHeader, flushed, 32, 0x133800),
	AT(stored_batch, WalBatchHeader, commit_index, 40, 279),
	AT(stored_batch, WalBatchHeader, commit_term, 48, 2),
	AT(stored_put, WalRecordHeader, length, 0, 80),
	AT(stored_put, WalRecordHeader, kind, 4, 2),
	AT(stored_put, WalRecordHeader, index, 8, 280),
	AT(stored_put, WalRecordHeader, term, 16, 2),
	AT(stored_txn + 24, EntryHeader, id.member_id, 0, 0xadf13188fa92fcd),
	AT(stored_txn + 24, EntryHeader, id.incarnation, 8, 0x25d669aeeb2c102a),
	AT(stored_txn + 24, EntryHeader, id.sequence, 16, 277),
	AT(stored_txn + 24, EntryHeader, id.slot, 24, 133),
	AT(stored_txn + 24, EntryHeader, id.generation, 28, 2),
	AT(stored_txn + 24, EntryHeader, flags, 32, 1),
	AT(stored_put + 64, OpHeader, length, 0, 40),
	AT(stored_put + 64, OpHeader, kind, 4, 1),
	AT(stored_put + 64, OpHeader, flags, 6, 1),
	AT(stored_put + 64, OpHeader, key_length, 8, 5),
	AT(stored_put + 64, OpHeader, end_length, 12, 0),
	AT(stored_put + 64, OpHeader, value_length, 16, 0),
	AT(stored_txn + 64, OpHeader, target, 20, 5),
	AT(stored_txn + 64, OpHeader, number, 24, 616),
	AT(stored_compact + 64, EntryCompact, revision, 0, 202),
	AT(stored_compact + 64, EntryCompact, physical, 8, 1),
	AT(stored_alarm + 64, EntryAlarm, action, 0, 1),
	AT(stored_alarm + 64, EntryAlarm, alarm, 4, 2),
	AT(stored_alarm + 64, EntryAlarm, member_id, 8, 0xabcdef),
	AT(stored_member + 64, EntryMember, member_id, 0, 0xadf13188fa92fcd),
	AT(stored_member + 64, EntryMember, action, 8, 5),
	AT(stored_member + 64, EntryMember, is_learner, 12, 0),
	AT(stored_member + 64, EntryMember, max_learners, 16, 1),
	AT(stored_member + 64, EntryMember, name_length, 20, 2),
	AT(stored_member + 64, EntryMember, peer_url_count, 24, 0),
	AT(stored_member + 64, EntryMember, client_url_count, 28, 1),
	AT(stored_member + 64, EntryMember, judged_at, 32, 0),
	AT(stored_inner, TreePage, header.crc, 0, 0x2135ab5c),
	AT(stored_inner, TreePage, header.kind, 4, 2),
	AT(stored_inner, TreePage, header.used, 6, 7),
	AT(stored_inner, TreePage, header.number, 8, 245),
	AT(stored_inner, TreePage, header.birth, 16, 287),
	AT(stored_inner, TreePage, level, 24, 1),
	AT(stored_inner, TreePage, bottom, 26, 7855),
	AT(stored_inner, TreePage, garbage, 28, 0),
	AT(stored_inner, TreePage, prefix, 30, 2),
	AT(stored_inner, TreePage, slots[1].head, 40, 0x30333600),
	AT(stored_inner, TreePage, slots[1].offset, 44, 7953),
	AT(stored_leaf, TreePage, header.kind, 4, 1),
	AT(stored_leaf, TreePage, level, 24, 0),
	AT(stored_leaf_cell, LeafCell, hi, 0, ~UINT64_C(204)),
	AT(stored_leaf_cell, LeafCell, lo, 8, 0xffffffffffffffff),
	AT(stored_leaf_cell, LeafCell, key_inline, 16, 5),
	AT(stored_leaf_cell, LeafCell, value_inline, 18, 29),
	AT(stored_leaf_cell, LeafCell, flags, 20, 1),
	AT(stored_leaf_cell, LeafCell, form, 21, 0),
	AT(stored_leaf_cell + 27, KeyRecord, create_revision, 0, 5),
	AT(stored_leaf_cell + 27, KeyRecord, version, 8, 2),
	AT(stored_leaf_cell + 27, KeyRecord, lease, 16, 0),
	AT(stored_chain, ChainRef, length, 0, 3005),
	AT(stored_chain, ChainRef, page, 8, 219),
	AT(stored_chain, ChainRef, birth, 16, 283),
	AT(stored_inner_cell, InnerCell, child, 0, 25),
	AT(stored_inner_cell, InnerCell, birth, 8, 235),
	AT(stored_inner_cell, InnerCell, sum[0], 16, 35),
	AT(stored_inner_cell, InnerCell, sum[1], 24, 1893),
	AT(stored_inner_cell, InnerCell, sum[2], 32, 537),
	AT(stored_inner_cell, InnerCell, key_inline, 40, 5),
	AT(stored_inner_cell, InnerCell, form, 42, 0),
	AT(stored_overflow, OverflowPage, header.kind, 4, 3),
	AT(stored_overflow, OverflowPage, header.used, 6, 8152),
	AT(stored_overflow, OverflowPage, next, 24, 227),
	AT(stored_overflow, OverflowPage, next_birth, 32, 284),
	AT(stored_overflow, OverflowPage, data[1], 41, 1),
	AT(stored_incoming, TransferIncoming, crc, 0, 0xaeacf82f),
	AT(stored_incoming, TransferIncoming, bits, 8, 1440),
	AT(stored_incoming, TransferIncoming, header.crc, 16, 0xbf6f2cf9),
	AT(stored_incoming, TransferIncoming, used[0], 1264, 0xfffff9fffffffffb),
	AT(stored_incoming + 16, TransferHeader, magic, 4, 0x504e5352),
	AT(stored_incoming + 16, TransferHeader, version, 8, 2),
	AT(stored_incoming + 16, TransferHeader, page_bytes, 12, 8192),
	AT(stored_incoming + 16, TransferHeader, cluster_id, 16, 0xed6b85a050119e38),
	AT(stored_incoming + 16, TransferHeader, member_id, 24, 0xd5f0d0b98d1f8924),
	AT(stored_incoming + 16, TransferHeader, incarnation, 32, 0xcceeff16e1b55bd1),
	AT(stored_incoming + 16, TransferHeader, page_count, 40, 681),
	AT(stored_incoming + 16, TransferHeader, base.incarnation, 48, 0xcceeff16e1b55bd1),
	AT(stored_incoming + 16, TransferHeader, base.generation, 56, 0),
	AT(stored_incoming + 16, TransferHeader, base.root, 64, 162),
	AT(stored_incoming + 16, TransferHeader, base.below, 72, 549),
	AT(stored_incoming + 16, TransferHeader, configuration.index, 80, 3),
	AT(stored_incoming + 16, TransferHeader, root.number, 1120, 162),
	AT(stored_chunk, TransferChunk, crc, 0, 0xe5c67f22),
	AT(stored_chunk, TransferChunk, magic, 4, 0x4b4e4843),
	AT(stored_chunk, TransferChunk, incarnation, 8, 0x33f2e261899aba8f),
	AT(stored_chunk, TransferChunk, root, 16, 5),
	AT(stored_chunk, TransferChunk, offset, 24, 0x404e0),
	AT(stored_chunk, TransferChunk, length, 32, 8192),
};

typedef struct Number
{
	uint64_t today;
	uint64_t then;
	const char *name;
} Number;

#define IS(name, then)                                                                             \
	{                                                                                              \
		name, then, #name                                                                          \
	}

static const Number numbers[] = {
	IS(CONTROL_MAGIC, 0x4c525443),
	IS(CONTROL_COPY_BYTES, 4096),
	IS(MAP_MAGIC, 0x50414d52),
	IS(TRANSFER_MAGIC, 0x504e5352),
	IS(TRANSFER_CHUNK_MAGIC, 0x4b4e4843),
	IS(WAL_SEGMENT_MAGIC, 0x4c415752),
	IS(WAL_BATCH_MAGIC, 0x48435442),
	IS(WAL_SECTOR, 512),
	IS(WAL_HEADER_BYTES, 4096),
	IS(WAL_OPENING_OFFSET, 2048),
	IS(WAL_HEADER_OPENING, 1),
	IS(WAL_HEADER_CHAIN_BEGINS, 2),
	IS(CONFIG_MEMBERS_MAX, 64),
	IS(ENTRY_EMPTY, 1),
	IS(ENTRY_PUT, 2),
	IS(ENTRY_DELETE_RANGE, 3),
	IS(ENTRY_TXN, 4),
	IS(ENTRY_COMPACT, 5),
	IS(ENTRY_ALARM, 6),
	IS(ENTRY_MEMBER, 7),
	IS(ENTRY_MEMBER_ATTRIBUTES, 8),
	IS(ENTRY_CLUSTER_VERSION, 9),
	IS(ENTRY_HARD_STATE, 64),
	IS(ENTRY_DEFRAGMENT, 65),
	IS(OP_PUT, 1),
	IS(OP_DELETE, 2),
	IS(OP_RANGE, 3),
	IS(OP_TXN, 4),
	IS(OP_COMPARE, 5),
	IS(OP_JUMP, 6),
	IS(OP_IGNORE_VALUE, 1),
	IS(OP_IGNORE_LEASE, 2),
	IS(OP_PREV_KV, 4),
	IS(MEMBER_ADD, 1),
	IS(MEMBER_REMOVE, 2),
	IS(MEMBER_UPDATE, 3),
	IS(MEMBER_PROMOTE, 4),
	IS(MEMBER_PUBLISH, 5),
	IS(PAGE_BYTES, 8192),
	IS(PAGE_NONE, UINT64_MAX),
	IS(PAGE_LEAF, 1),
	IS(PAGE_INNER, 2),
	IS(PAGE_OVERFLOW, 3),
	IS(FORM_LONG_KEY, 1),
	IS(FORM_LONG_VALUE, 2),
	IS(FORM_NUMBERS, 4),
	IS(TREE_LONG_KEY_PREFIX, 256),
	IS(RECORD_LIVE, 1),
	IS(RECORD_TOMBSTONE, 2),
	IS(ROOT_ALARM_NOSPACE, 1),
	IS(ROOT_ALARM_CORRUPT, 2),
	/* Kinds that later versions have added. */
	IS(FORM_RECORD, 8),
	IS(RECORD_LINKED, 4),
	IS(RECORD_SKIPS_SHIFT, 4),
	IS(ENTRY_AUTH, 15),
	IS(ENTRY_TOKEN, 16),
	IS(AUTH_ENABLE, 1),
	IS(AUTH_DISABLE, 2),
	IS(AUTH_USER_ADD, 3),
	IS(AUTH_USER_DELETE, 4),
	IS(AUTH_USER_PASSWORD, 5),
	IS(AUTH_USER_GRANT, 6),
	IS(AUTH_USER_REVOKE, 7),
	IS(AUTH_ROLE_ADD, 8),
	IS(AUTH_ROLE_DELETE, 9),
	IS(AUTH_ROLE_PERMIT, 10),
	IS(AUTH_REPLACES_ALL, 1),
	IS(AUTH_ALLOWS_PASSWORD, 2),
	IS(AUTH_IF_UNCHANGED, 4),
	IS(AUTH_ROLE_FORBID, 11),
	IS(ENTRY_FOLLOW, 17),
	IS(FOLLOW_BEGIN, 1),
	IS(FOLLOW_VERSIONS, 2),
	IS(FOLLOW_LEASES, 3),
	IS(FOLLOW_COMPACT, 4),
	IS(FOLLOW_FORGET, 5),
	IS(FOLLOW_USERS, 6),
	IS(FOLLOW_END, 7),
	IS(FOLLOW_PRUNE, 8),
	IS(ROOT_FOLLOWS, 4),
	IS(ROOT_FULL_SERVES, 8),
	IS(ROOT_FULL, 16),
	IS(ENTRY_FULL, 19),
	IS(ENTRY_BUDGET, 20),
	IS(ENTRY_HISTORY, 21),
	IS(ENTRY_SKIP, 22),
	IS(ENTRY_PEER_KEY, 23),
	IS(offsetof(EntryPeerKey, secret), 8),
	IS(sizeof(EntryPeerKey), 40),
	IS(offsetof(PeerKey, index), 8),
	IS(offsetof(PeerKey, secret), 16),
	IS(offsetof(PeerKey, exempt), 48),
	IS(sizeof(PeerKey), 560),
	IS(offsetof(WalStateCopy, body.peer_key), 136),
	IS(SKIP_RESTORED, 1),
	IS(SKIP_FORCED, 2),
	IS(HISTORY_START, 1),
	IS(HISTORY_FORK, 2),
	IS(HISTORY_RESTORE, 3),
	IS(TERM_TAG_BITS, 32),
	IS(BUDGET_OF_PREFIX, 1),
	IS(BUDGET_OF_USER, 2),
	IS(BUDGET_BYTES, 0),
	IS(BUDGET_WRITES, 1),
	IS(BUDGET_WATCHES, 2),
	IS(BUDGET_CONNECTIONS, 3),
};

static void
fields_are_where_they_were(void **state)
{
	(void) state;
	for (const Field *field = fields; field < fields + lengthof(fields); field++)
	{
		uint64_t value = 0;

		assert_in_range(field->size, 1, sizeof(value));
		memcpy(&value, field->bytes + field->offset, field->size);
		if (field->offset != field->stored_at || value != field->value)
			fail_msg("%s is at %zu and reads %" PRIx64 ", was stored at %zu as %" PRIx64,
					 field->name, field->offset, value, field->stored_at, field->value);
	}
}

/* AT() cannot describe bit-fields. */
static void
a_slot_has_its_length_below_the_packed_bit(void **state)
{
	TreeSlot slot;

	(void) state;
	memcpy(&slot, stored_inner + 40, sizeof(slot));
	assert_true(slot.length == 49 && !slot.packed);
	memcpy(&slot, (uint8_t[]){0, 0, 0, 0, 0, 0, 0x31, 0x81}, sizeof(slot));
	assert_true(slot.length == 0x131 && slot.packed);
}

static void
numbers_stand_for_what_they_did(void **state)
{
	(void) state;
	for (const Number *number = numbers; number < numbers + lengthof(numbers); number++)
	{
		if (number->today != number->then)
			fail_msg("%s is %" PRIu64 ", was %" PRIu64, number->name, number->today, number->then);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(fields_are_where_they_were),
									   cmocka_unit_test(a_slot_has_its_length_below_the_packed_bit),
									   cmocka_unit_test(numbers_stand_for_what_they_did)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
