/*
 * members_fixture.c
 *	  Several members' turns of process raft against each other.
 *
 * test/unit/members_fixture.c
 */
#include "rusd.h"

#include "ipc/control.h"
#include "ipc/leases.h"
#include "ipc/positions.h"
#include "ipc/requests.h"
#include "ipc/ring.h"
#include "ipc/root.h"
#include "ipc/slot.h"
#include "wal/recovery.h"

#include "cmocka_all.h"
#include "ipc_fixture.h"
#include "members_fixture.h"

#define FRAMES 4096
#define SEEN_MAX 4096
#define QUEUE_MAX 4096

/* ---- the carrier ---------------------------------------------------------------------------- */

static uint64_t
clock_now(const ClockOps *self)
{
	Net *net = (Net *) (uintptr_t) self;

	return net->now_ns + (net->clock_reads++ == 0 ? 0 : net->standstill_ns);
}

static Node *
node_of(PeerOps *self)
{
	return (Node *) (void *) ((uint8_t *) self - offsetof(Node, ops));
}

static uint32_t
place_of(const Net *net, uint64_t id)
{
	for (uint32_t i = 0; i < MEMBERS; i++)
		if (net->nodes[i].id == id)
			return i;
	return MEMBERS;
}

/* Entries index + 1 to last_index as they hold at log_end; the buffers of a test are never used twice. */
static Bytes
collect_entries(const Node *node, const RaftMessage *message)
{
	const WalRecordHeader *found[4096] = {NULL};
	uint64_t position = WAL_HEADER_BYTES;
	size_t length = 0;
	uint8_t *bytes;

	assert_true(message->last_index < lengthof(found));
	while (position < message->log_end)
	{
		const WalBatchHeader *batch =
			(const WalBatchHeader *) (const void *) (node->shm->wal_buffers + position);
		const WalRecordHeader *record = wal_batch_first_record(batch);

		assert_int_equal(batch->position, position);
		for (uint32_t i = 0; i < batch->record_count; i++, record = wal_record_next(record))
			if (record->index != 0)
				found[record->index] = record;
		position += wal_batch_sectors(batch->length);
	}
	for (uint64_t i = message->index + 1; i <= message->last_index; i++)
		length += wal_record_bytes(found[i]->length);
	bytes = malloc(length + 1);
	assert_non_null(bytes);
	length = 0;
	for (uint64_t i = message->index + 1; i <= message->last_index; i++)
	{
		memcpy(bytes + length, found[i], wal_record_bytes(found[i]->length));
		length += wal_record_bytes(found[i]->length);
	}
	return (Bytes){bytes, length};
}

void
put_parcel(Node *to, const PeerMessage *message)
{
	Parcel *parcel = &to->inbox[to->inbox_count++];
	Bytes *bytes;

	assert_true(to->inbox_count < QUEUE_MAX);
	*parcel = (Parcel){.message = *message};
	bytes = message->kind == PEER_RAFT ? &parcel->message.entries : &parcel->message.payload;
	if (bytes->length == 0)
		return;
	parcel->bytes = malloc(bytes->length);
	assert_non_null(parcel->bytes);
	memcpy(parcel->bytes, bytes->data, bytes->length);
	bytes->data = parcel->bytes;
}

static void
net_send(PeerOps *self, const PeerMessage *message)
{
	Node *node = node_of(self);
	Net *net = node->net;
	uint32_t to = place_of(net, message->raft.to);
	PeerMessage sent = *message;

	net->sent[message->kind]++;
	assert_int_equal(message->raft.from, node->id);
	assert_true(message->raft.depends_on <= atomic_load(&node->shm->positions->appended));
	if (to == MEMBERS || (net->lose_proposals && message->kind == PEER_PROPOSE) ||
		(net->lose_entries && message->kind == PEER_RAFT && message->raft.kind == MESSAGE_APPEND))
		return;
	if (message->kind == PEER_RAFT && message->raft.kind == MESSAGE_APPEND)
		sent.entries = collect_entries(node, &message->raft);
	put_parcel(&net->nodes[to], &sent);
	if (net->double_proposals && message->kind == PEER_PROPOSE)
		put_parcel(&net->nodes[to], &sent);
	free((void *) (uintptr_t) sent.entries.data);
}

static void
forget_last(Node *node)
{
	if (node->has_last)
		free(node->last.bytes);
	node->has_last = false;
}

static void apply(Node *node);

static bool
is_read(const PeerMessage *message)
{
	return message->kind == PEER_RAFT && message->raft.kind == MESSAGE_READ;
}

static bool
net_receive(PeerOps *self, bool appends, PeerMessage *message)
{
	Node *node = node_of(self);
	Net *net = node->net;

	forget_last(node);
	for (uint32_t i = 0; i < node->inbox_count; i++)
	{
		const PeerMessage *next = &node->inbox[i].message;
		uint32_t from = place_of(net, next->raft.from);
		bool brings = next->kind == PEER_PROPOSE || next->kind == PEER_FENCE ||
					  (next->kind == PEER_RAFT && next->entries.length > 0);

		if (from < MEMBERS &&
			(net->cut[from][node - net->nodes] ||
			 atomic_load(&net->nodes[from].shm->positions->flushed) < next->raft.depends_on))
			continue;
		if (brings && !appends)
			continue;
		node->last = node->inbox[i];
		node->has_last = true;
		node->inbox_count--;
		memmove(&node->inbox[i], &node->inbox[i + 1], (node->inbox_count - i) * sizeof(Parcel));
		*message = node->last.message;
		if (node->flushes_at_read && is_read(message))
		{
			(void) fixture_flush(node->shm, true);
			apply(node);
		}
		return true;
	}
	return false;
}

static void
net_put_back(PeerOps *self)
{
	Node *node = node_of(self);

	assert_true(node->has_last);
	memmove(&node->inbox[1], &node->inbox[0], node->inbox_count * sizeof(Parcel));
	node->inbox[0] = node->last;
	node->inbox_count++;
	node->has_last = false;
	node->net->put_back++;
}

static bool
net_has_room(PeerOps *self, uint64_t to, uint32_t length)
{
	(void) self;
	(void) to;
	(void) length;
	return true;
}

static uint32_t
net_request_max(PeerOps *self, uint64_t to)
{
	uint32_t bytes = to <= MEMBERS ? node_of(self)->net->request_max[to - 1] : 0;

	return bytes == 0 ? UINT32_MAX : bytes;
}

static uint32_t
net_level(PeerOps *self, uint64_t to)
{
	/* A member that was added but never connected has told nothing about itself. */
	return to <= MEMBERS ? node_of(self)->net->level[to - 1] : 0;
}

static bool
net_is_connected(PeerOps *self, uint64_t from)
{
	Node *node = node_of(self);

	(void) from;
	return !node->net->deserted[node - node->net->nodes];
}

static void
net_snapshot_wanted(PeerOps *self, uint64_t from, uint64_t index)
{
	node_of(self)->wanted_from = from;
	node_of(self)->wanted_index = index;
}

static bool
net_snapshot_fetched(PeerOps *self, uint64_t *index, uint64_t *term,
					 RaftConfiguration *configuration)
{
	Node *node = node_of(self);
	RootState root;

	if (node->fetched == NULL)
		return false;
	shm_root_read(node->fetched->shm, &root);
	*index = root.applied_index;
	*term = root.applied_term;
	/* Nobody changes the members in these tests before a state is fetched. */
	*configuration = node->shm->recovered->configuration;
	node->fetched = NULL;
	return true;
}

static bool
net_snapshot_sent(PeerOps *self, uint64_t *member, bool *failed)
{
	Node *node = node_of(self);

	*member = node->sent_to;
	*failed = node->sent_failed;
	node->sent_to = 0;
	return *member != 0;
}

/* ---- the other processes -------------------------------------------------------------------- */

/* Does what an applier does with entries about leases, as far as raft sees it. */
static void
apply_lease(Node *node, const WalRecord *record)
{
	const void *body = record->payload + sizeof(EntryHeader);
	LeaseState lease;
	uint32_t place;

	if (record->header.kind == ENTRY_LEASE_GRANT)
	{
		const EntryLeaseGrant *grant = body;

		lease = (LeaseState){.id = grant->id,
							 .ttl = grant->granted,
							 .granted_at = record->header.index,
							 .applied_ns = node->net->now_ns};
		leases_put(node->shm, &lease);
	}
	if (record->header.kind == ENTRY_LEASE_REVOKE)
	{
		const EntryLeaseRevoke *revoke = body;

		if (leases_find(node->shm, revoke->id, &place, &lease) == RUSD_OK &&
			(revoke->granted_at == 0 || revoke->granted_at == lease.granted_at))
			leases_remove(node->shm, revoke->id);
	}
	if (record->header.kind == ENTRY_LEASE_REMAINING)
	{
		const EntryLeaseRemaining *left = body;
		size_t count = (record->header.length - sizeof(EntryHeader)) / sizeof(*left);

		for (size_t i = 0; i < count; i++)
			if (leases_find(node->shm, left[i].id, &place, &lease) == RUSD_OK &&
				left[i].granted_at == lease.granted_at)
			{
				lease.remaining = left[i].remaining;
				leases_put(node->shm, &lease);
			}
	}
}

/* Does what an applier does with a compaction, as far as raft sees it. */
static void
apply_compact(RootState *root, const uint8_t *payload)
{
	EntryCompact compact;

	memcpy(&compact, payload + sizeof(EntryHeader), sizeof(compact));
	assert_int_equal(compact.physical, 0);
	assert_in_range(compact.revision, 1, root->revision);
	root->compacted = Max(root->compacted, compact.revision);
}

static void
apply(Node *node)
{
	ShmPositions *positions = node->shm->positions;
	uint64_t applied = atomic_load(&positions->applied_index);
	RootState root;
	WalRecord record;
	Status status;

	if (node->applier_stands)
		return;
	shm_root_read(node->shm, &root);
	while ((status = wal_reader_next(node->reader, positions_committed(positions), &record)) ==
		   RUSD_OK)
	{
		Seen *seen = &node->seen[node->seen_count++];

		assert_true(node->seen_count < SEEN_MAX);
		if (record.header.index != 0)
		{
			assert_int_equal(record.header.index, ++applied);
			root.applied_term = record.header.term;
		}
		apply_lease(node, &record);
		seen->header = record.header;
		memcpy(&seen->entry, record.payload, sizeof(seen->entry));
		if (record.header.kind == ENTRY_COMPACT && !node->net->is_corrupt)
			apply_compact(&root, record.payload);
		seen->hash = fixture_hash(record.payload, record.header.length);
	}
	assert_int_equal(status, RUSD_END);
	slot_acknowledge_dead(node->shm, node->shm->applier_acks, &node->deaths_seen, NULL, NULL);
	root.number = root.applied_index = applied;
	root.pages_free = FRAMES;
	root.alarms = node->alarms;
	shm_root_write(node->shm, &root);
	atomic_store(&positions->applied_index, applied);
	/*
	 * Nothing in the WAL buffers is overwritten, because they are larger than what a test appends.
	 * So the other members can still read entries there.
	 */
	atomic_store(&positions->applied_position, wal_reader_position(node->reader));
}

/* Installs a state that raft has ordered, as the applier does, as far as raft sees it. */
static void
install(Node *node)
{
	ShmPositions *positions = node->shm->positions;
	InstallOrder order;
	RootState root;

	shm_install_read(node->shm, &order);
	if (!node->installs || order.count == atomic_load(&node->shm->requests->install_done))
		return;
	assert_int_equal(order.log_begin, atomic_load(&positions->appended));
	/* Everything that raft knew to be committed is applied before the state is installed. */
	assert_true(wal_reader_next(node->reader, positions_committed(positions), &(WalRecord){0}) ==
				RUSD_END);
	shm_root_read(node->shm, &root);
	root.number = root.applied_index = order.index;
	root.applied_term = order.term;
	shm_root_write(node->shm, &root);
	atomic_store(&positions->log_begin, order.log_begin);
	wal_reader_destroy(node->reader);
	assert_int_equal(wal_reader_create(node->shm, NULL, order.log_begin, &node->reader), RUSD_OK);
	atomic_store(&positions->applied_index, order.index);
	atomic_store(&node->shm->requests->install_status, RUSD_OK);
	atomic_store(&node->shm->requests->install_done, order.count);
	node->installed = order.index;
}

ControlState
control(const Node *node)
{
	ControlState state;

	shm_control_read(node->shm, &state);
	return state;
}

void
settle(Net *net)
{
	bool did;

	do
	{
		did = false;
		for (uint32_t i = 0; i < MEMBERS; i++)
		{
			Node *node = &net->nodes[i];
			uint64_t sleep_ns;
			Status status;

			if (node->paused)
				continue;
			did |= fixture_flush(node->shm, !node->disk_stands);
			apply(node);
			install(node);
			net->clock_reads = 0;
			status = consensus_step(node->consensus, &sleep_ns);
			assert_true(status == RUSD_OK || status == RUSD_AGAIN);
			did |= status == RUSD_OK || sleep_ns == 0;
		}
	} while (did);
}

void
ticks(Net *net, int count)
{
	for (int i = 0; i < count; i++)
	{
		net->now_ns += 100 * MS;
		settle(net);
	}
}

Node *
leader(Net *net)
{
	Node *found = NULL;

	for (uint32_t i = 0; i < MEMBERS; i++)
		if (control(&net->nodes[i]).role == ROLE_LEADER &&
			(found == NULL || control(&net->nodes[i]).term > control(found).term))
			found = &net->nodes[i];
	assert_non_null(found);
	return found;
}

Node *
follower(Net *net)
{
	Node *leads = leader(net);

	return &net->nodes[leads == &net->nodes[0] ? 1 : 0];
}

void
isolate(Net *net, const Node *node, bool cut)
{
	for (uint32_t i = 0; i < MEMBERS; i++)
		net->cut[i][node - net->nodes] = net->cut[node - net->nodes][i] = cut;
}

void
lose_all(Node *node)
{
	for (uint32_t i = 0; i < node->inbox_count; i++)
		free(node->inbox[i].bytes);
	node->inbox_count = 0;
}

static void
begin_node(Net *net, uint32_t number, uint32_t log_bytes)
{
	Node *node = &net->nodes[number];
	ConsensusOptions options = {.clock = &net->clock,
								.peers = &node->ops,
								.heartbeat_ns = 100 * MS,
								.lease_checkpoints = true,
								.raft = {.election_ticks = ELECTION,
										 .ill_ticks = 2 * ELECTION,
										 .window_bytes = 1 << 20,
										 .message_bytes = 1 << 14},
								.compaction_period_ns = net->compaction_period_ns,
								.compaction_revisions = net->compaction_revisions};
	struct
	{
		EntryHeader header;
		EntryMember member;
		uint32_t name_length;
		char name[4];
	} publication = {
		.member = {.member_id = number + 1, .action = MEMBER_PUBLISH, .name_length = 4},
		.name_length = 4,
		.name = "node"};
	NodeRecovered *found;

	node->ops = (PeerOps){.receive = net_receive,
						  .put_back = net_put_back,
						  .send = net_send,
						  .has_room = net_has_room,
						  .request_max = net_request_max,
						  .level = net_level,
						  .is_connected = net_is_connected,
						  .snapshot_wanted = net_snapshot_wanted,
						  .snapshot_fetched = net_snapshot_fetched,
						  .snapshot_sent = net_snapshot_sent};
	node->net = net;
	node->id = number + 1;
	node->seen = calloc(SEEN_MAX, sizeof(*node->seen));
	node->inbox = calloc(QUEUE_MAX, sizeof(*node->inbox));
	assert_true(node->seen != NULL && node->inbox != NULL);
	node->shm = fixture_shm_with_log(8, false, log_bytes);
	node->shm->incarnation = 1000 + number; /* every run is the same */
	shm_root_write(node->shm, &(RootState){.revision = 1, .compacted = -1, .pages_free = FRAMES});
	found = node->shm->recovered;
	found->cluster_id = 0x777;
	found->member_id = node->id;
	found->hard_state = (HardState){.term = 1};
	found->configuration.member_count = MEMBERS;
	for (uint32_t i = 0; i < MEMBERS; i++)
		found->configuration.members[i].id = i + 1;
	found->log_end = found->commit_position = found->replay_position = WAL_HEADER_BYTES;
	atomic_store(&node->shm->positions->appended, WAL_HEADER_BYTES);
	atomic_store(&node->shm->positions->applied_position, WAL_HEADER_BYTES);
	(void) fixture_flush(node->shm, !node->disk_stands);
	assert_int_equal(wal_reader_create(node->shm, NULL, WAL_HEADER_BYTES, &node->reader), RUSD_OK);
	options.request_max = consensus_request_max(&node->shm->layout);
	options.publication =
		(Bytes){(const uint8_t *) &publication, offsetof(__typeof__(publication), name) + 4};
	assert_int_equal(consensus_create(node->shm, &options, &node->consensus), RUSD_OK);
}

static Net *
begin_net(uint64_t period_ns, uint64_t revisions, uint32_t log_bytes)
{
	Net *net = calloc(1, sizeof(*net));

	assert_non_null(net);
	net->clock.monotonic_ns = net->clock.wall_ns = clock_now;
	net->now_ns = 1000 * MS;
	net->compaction_period_ns = period_ns;
	net->compaction_revisions = revisions;
	for (uint32_t i = 0; i < MEMBERS; i++)
		begin_node(net, i, log_bytes);
	ticks(net, 40);
	for (uint32_t i = 0; i < MEMBERS; i++)
		assert_int_equal(control(&net->nodes[i]).ready, 1);
	return net;
}

Net *
begin_ready(void)
{
	return begin_net(0, 0, FIXTURE_LOG_BYTES);
}

Net *
begin_with_log(uint32_t bytes)
{
	return begin_net(0, 0, bytes);
}

Net *
begin_compacting(uint64_t period_ns, uint64_t revisions)
{
	return begin_net(period_ns, revisions, FIXTURE_LOG_BYTES);
}

void
check_same(const Net *net)
{
	for (uint32_t i = 1; i < MEMBERS; i++)
	{
		assert_int_equal(net->nodes[i].seen_count, net->nodes[0].seen_count);
		for (uint32_t n = 0; n < net->nodes[0].seen_count; n++)
		{
			assert_int_equal(net->nodes[i].seen[n].hash, net->nodes[0].seen[n].hash);
			assert_int_equal(net->nodes[i].seen[n].header.term, net->nodes[0].seen[n].header.term);
		}
	}
}

void
end_net(Net *net)
{
	for (uint32_t i = 0; i < MEMBERS; i++)
	{
		Node *node = &net->nodes[i];

		consensus_destroy(node->consensus);
		wal_reader_destroy(node->reader);
		shm_destroy(node->shm);
		forget_last(node);
		lose_all(node);
		free(node->inbox);
		free(node->seen);
	}
	free(net);
}

/* ---- backends ------------------------------------------------------------------------------- */

Backend
begin_backend(Node *node)
{
	Backend backend = {.node = node};
	uint32_t slot;

	assert_true(slot_allocate(node->shm, &slot));
	proposal_writer_init(&backend.writer, node->shm, slot);
	return backend;
}

uint64_t
put_into_ring(Backend *backend, uint32_t kind, uint8_t *payload, uint32_t length)
{
	ProposalPiece head = {.sequence = proposal_begin(&backend->writer),
						  .total_length = length,
						  .kind = (uint16_t) kind,
						  .deadline_ns = backend->deadline_ns,
						  .user = backend->user,
						  .pages_needed = backend->frames};
	uint32_t offset = 0;

	assert_true(proposal_put(&backend->writer, &head, payload, &offset));
	return head.sequence;
}

uint64_t
propose(Backend *backend, uint32_t value_length)
{
	OpHeader template = {.kind = OP_PUT};
	Bytes key = {(const uint8_t *) "key", 3}, none = {NULL, 0};
	uint8_t value[20000] = {0};
	alignas(8) uint8_t payload[20800] = {0};
	uint32_t length;

	assert_true(value_length <= sizeof(value));
	length = op_encode(payload + sizeof(EntryHeader), &template, key, none,
					   (Bytes){value, value_length});
	((EntryHeader *) (void *) payload)->flags = (uint32_t) (backend->user >> PROPOSAL_USER_SHIFT)
												<< ENTRY_USER_SHIFT;
	return put_into_ring(backend, ENTRY_PUT, payload, sizeof(EntryHeader) + length);
}

uint64_t
propose_change(Backend *backend, uint64_t member, MemberAction action, uint32_t is_learner,
			   uint64_t judged_at)
{
	struct
	{
		EntryHeader header;
		EntryMember member;
		uint32_t name_length;
	} change = {.member = {.member_id = member,
						   .action = action,
						   .is_learner = is_learner,
						   .max_learners = 1,
						   .judged_at = judged_at}};

	return put_into_ring(backend, ENTRY_MEMBER, (uint8_t *) &change,
						 offsetof(__typeof__(change), name_length) + 4);
}

Reply
answer(Backend *backend)
{
	Reply reply = {.status = RUSD_AGAIN};

	(void) reply_take(&backend->writer, &reply);
	return reply;
}

uint32_t
times_applied(const Node *node, const Backend *backend, uint64_t sequence)
{
	uint32_t count = 0;

	for (uint32_t i = 0; i < node->seen_count; i++)
	{
		const RequestId *id = &node->seen[i].entry.id;

		count += id->member_id == backend->node->id && id->slot == backend->writer.slot &&
				 id->sequence == sequence && id->incarnation == backend->node->shm->incarnation;
	}
	return count;
}
