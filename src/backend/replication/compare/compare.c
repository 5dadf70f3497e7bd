/*
 * compare.c
 *	  The cross-member corruption check: periodic in the compare process, and initial in the startup
 *	  process.
 *
 * src/backend/replication/compare/compare.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <jansson.h>
#include <unistd.h>

#include "base/ipc/area.h"
#include "base/ipc/control.h"
#include "base/ipc/latch.h"
#include "base/ipc/link.h"
#include "base/ipc/positions.h"
#include "base/ipc/process.h"
#include "base/ipc/question.h"
#include "base/ipc/root.h"
#include "base/ipc/slot.h"
#include "base/port/clock.h"
#include "base/port/smallfile.h"
#include "base/utils/advice.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "compare_int.h"
#include "network/peerkey/peerkey.h"
#include "network/sandbox/confine.h"
#include "network/tls/contexts.h"
#include "replication/compare/compare.h"
#include "replication/peer/request.h"
#include "storage/btree/btree.h"
#include "storage/pagecache/checkpoint.h"
#include "storage/store/store.h"
#include "storage/wal/recovery.h"

/* ==== classifying hashes ==== */

static bool
is_comparable(const MemberHashes *hashes, uint32_t index)
{
	return hashes->members[index].compact_revision == hashes->members[0].compact_revision;
}

/* Finds the hash that a majority of all members report. */
static bool
find_majority(const MemberHashes *hashes, uint32_t *hash)
{
	for (uint32_t i = 0; i < hashes->count; i++)
	{
		uint32_t matches = 0;

		for (uint32_t k = 0; k < hashes->count; k++)
			matches +=
				is_comparable(hashes, k) && hashes->members[k].hash == hashes->members[i].hash;
		*hash = hashes->members[i].hash;
		if (is_comparable(hashes, i) && matches > hashes->member_count / 2)
			return true;
	}
	return false;
}

void
find_hash_mismatches(const MemberHashes *hashes, HashMismatches *mismatches)
{
	uint32_t expected = 0;

	*mismatches = (HashMismatches){.has_majority = find_majority(hashes, &expected)};
	if (!mismatches->has_majority)
		expected = hashes->members[0].hash;
	for (uint32_t i = 0; i < hashes->count; i++)
	{
		if (!is_comparable(hashes, i))
			continue;
		mismatches->compared++;
		if (hashes->members[i].hash != expected)
			mismatches->ids[mismatches->count++] = hashes->members[i].id;
	}
}

uint64_t
find_member_ahead(const MemberHashes *hashes, int64_t revision, int64_t compacted)
{
	for (uint32_t i = 1; i < hashes->count; i++)
	{
		const MemberHash *member = &hashes->members[i];

		if (member->revision > revision || member->compact_revision > compacted)
			return member->id;
	}
	return 0;
}

/* ==== hashes ==== */

/*
 * Members are queried one at a time (GET /members/hashkv), so that they are never all busy at once.
 * Runs in the compare and startup processes.
 */

/* Client requests have priority over hashing, so a busy member may take this many times as long. */
#define PEER_SLOWDOWN_MAX 4
/* A connected member may have a slower disk or a colder cache than this one, down to 1 MB/s. */
#define PEER_NS_PER_BYTE UINT64_C(1000)

/* ---- this member ---- */

/*
 * Stores the local HashKV at the latest revision in hashes->members[0].  Returns
 * RUSD_SNAPSHOT_ENDED if the applier reclaimed the snapshot's pages before the hash was complete.
 */
static Status
compute_local_hash(PageAccess *access, MemberHashes *hashes, int64_t *revision)
{
	Snapshot snapshot;
	Status status = snapshot_pin(access, &snapshot);
	HashKv *hash;

	if (status != RUSD_OK)
		return status;
	hashes->member_count = hashes->count = 1;
	hashes->members[0].id = access->shm->recovered->member_id;
	status = hash_kv_begin(&snapshot, 0, true, &hash);
	if (status == RUSD_OK)
	{
		do
			status = stop_requested ? RUSD_STOPPED
									: hash_kv_step(hash, &hashes->members[0].hash,
												   &hashes->members[0].compact_revision, revision);
		while (status == RUSD_AGAIN);
		hash_kv_end(hash);
		hashes->members[0].revision = snapshot.root.revision;
	}
	snapshot_unpin(&snapshot);
	return status;
}

/* ---- peers ---- */

typedef struct HashFetch
{
	uint64_t cluster_id;
	MemberHash *result; /* its id is set in advance */
	PeerKeyCheck check;
} HashFetch;

/* The JSON omits zeros, for which json_integer_value() returns 0. */
static Status
parse_hash_response(void *arg, const PeerHttpResponse *response, char error[PEER_ERROR_SIZE])
{
	HashFetch *fetch = arg;
	json_t *object = json_loads(response->body, JSON_DISABLE_EOF_CHECK, &(json_error_t){0});
	const json_t *header = json_object_get(object, "header");
	bool is_valid = response->cluster_id == fetch->cluster_id &&
					response->member_id == fetch->result->id && json_is_object(header);
	/* Another installation has the same IDs, and its hash would raise the CORRUPT alarm. */
	bool is_proven = peer_key_admits(&fetch->check, PROOF_RESPONSE, bytes_of_text(response->body),
									 response->proof);

	if (is_valid && is_proven)
	{
		fetch->result->hash = (uint32_t) json_integer_value(json_object_get(object, "hash"));
		fetch->result->compact_revision =
			json_integer_value(json_object_get(object, "compact_revision"));
		fetch->result->revision = json_integer_value(json_object_get(header, "revision"));
	}
	else
		snprintf(error, PEER_ERROR_SIZE,
				 is_valid ? "the node at its URL did not prove the peer key"
						  : "a different member responded at its URL");
	json_decref(object);
	return is_valid && is_proven ? RUSD_OK : RUSD_IO;
}

static Status
fetch_member_hash(const StoreMember *member, uint64_t cluster_id, int64_t revision,
				  uint64_t limit_ns, MemberHash *result)
{
	char headers[96 + PEER_KEY_LINES_BYTES], body[48], error[PEER_ERROR_SIZE] = "member has no URL";
	HashFetch fetch = {
		.cluster_id = cluster_id, .result = result, .check = peer_key_begin(my_shm, member->id)};
	PeerHttpRequest request = {.path = "/members/hashkv",
							   .headers = headers,
							   .body = body,
							   .take = parse_hash_response,
							   .taker = &fetch};
	uint64_t end_ns = clock_os.monotonic_ns(&clock_os) + limit_ns;
	Status status = RUSD_IO;

	snprintf(headers, sizeof(headers),
			 "Content-Type: application/json\r\nX-Etcd-Cluster-ID: %" PRIx64 "\r\n", cluster_id);
	snprintf(body, sizeof(body), "{\"revision\":%" PRId64 "}", revision);
	peer_key_request_lines(&fetch.check, bytes_of_text(body), headers + strlen(headers));
	for (uint32_t i = 0; i < member->peer_url_count && status != RUSD_OK && !stop_requested; i++)
	{
		uint64_t now = clock_os.monotonic_ns(&clock_os);
		/* Divide the remaining time among the remaining URLs. */
		uint64_t left_ns = (end_ns - Min(now, end_ns)) / (member->peer_url_count - i);
		ConfigUrl url;

		/* The text need not be a valid URL, because MemberUpdate accepts any text. */
		if (config_urls(member->peer_urls[i], &url, 1) == 1 && config_allows_peer_url(&url))
			status = peer_http_get(&url, tls_contexts_get(TLS_TO_PEERS), &request,
								   (int) Min(left_ns / NS_PER_MS + 1, INT_MAX), error);
	}
	if (status != RUSD_OK && !stop_requested)
		log_warn("skipping a member in the corruption check", LOG_ID("remote-peer-id", result->id),
				 LOG_INTEGER("revision", revision), LOG_TEXT("reason", error));
	return status;
}

/* Pins a snapshot only briefly, because none may stay pinned during a request to a peer. */
static Status
next_member(PageAccess *access, uint64_t after, StoreMember *member)
{
	Snapshot snapshot;
	Status status = snapshot_pin(access, &snapshot);

	if (status == RUSD_OK)
	{
		status = store_next_member(&snapshot, after, member);
		snapshot_unpin(&snapshot);
	}
	return status;
}

/* Counts the members of the cluster.  This member is counted even if it is not in the store yet. */
static Status
count_data_members(PageAccess *access, uint32_t *count)
{
	uint64_t after = 0;
	StoreMember member;
	Status status;

	*count = 1;
	while ((status = next_member(access, after, &member)) == RUSD_OK)
	{
		after = member.id;
		*count += after != access->shm->recovered->member_id && !member.is_witness;
		store_member_free(&member);
	}
	return status == RUSD_END ? RUSD_OK : status;
}

/*
 * Adds the hashes of the peers that respond in time.  The timeout grows with `local_hash_ns`, the
 * duration of the local hash, which is 0 if peers only look up a stored hash, and with the size of the
 * store.  Returns an error, without any request, if the members cannot be counted.
 */
static Status
fetch_peer_hashes(PageAccess *access, int64_t revision, uint64_t local_hash_ns,
				  MemberHashes *hashes)
{
	const NodeRecovered *own = access->shm->recovered;
	Status status = count_data_members(access, &hashes->member_count);
	uint32_t left = hashes->member_count;
	uint64_t end_ns = clock_os.monotonic_ns(&clock_os) + config_request_limit_ns() +
					  (uint64_t) left * PEER_SLOWDOWN_MAX * local_hash_ns;
	StoreMember member;
	RootState root;

	/* With too low a count, a minority could pass for a majority. */
	if (status != RUSD_OK)
		return status;
	/* Reload the TLS files if they have changed. */
	(void) tls_contexts_look();
	shm_root_read(access->shm, &root);
	hashes->count = 1;
	for (uint64_t after = 0; !stop_requested && hashes->count < CONFIG_MEMBERS_MAX &&
							 next_member(access, after, &member) == RUSD_OK;
		 left -= left > 1)
	{
		uint64_t now = clock_os.monotonic_ns(&clock_os);
		MemberHash *result = &hashes->members[hashes->count];
		uint64_t limit_ns = (end_ns - Min(now, end_ns)) / left;

		after = result->id = member.id;
		if (local_hash_ns > 0 && link_up_since(access->shm, member.id) != 0)
			limit_ns += root.pages_used * PAGE_BYTES * PEER_NS_PER_BYTE;
		if (member.id != own->member_id && !member.is_witness &&
			fetch_member_hash(&member, own->cluster_id, revision, limit_ns, result) == RUSD_OK)
			hashes->count++;
		store_member_free(&member);
	}
	return RUSD_OK;
}

/* ==== requests to raft ==== */

/* Like a backend, the compare process has its own rings to raft. */

#define POLL_MS 20

static Status
wait_for_reply(ProposalWriter *writer, uint64_t sequence, Reply *reply)
{
	uint64_t end_ns = clock_os.monotonic_ns(&clock_os) + config_request_limit_ns();

	proposal_wake(writer);
	while (!stop_requested && clock_os.monotonic_ns(&clock_os) < end_ns)
	{
		latch_reset(my_latch);
		while (reply_take(writer, reply))
			if (reply->sequence == sequence)
				return reply->status < RUSD_STATUS_COUNT ? (Status) reply->status : RUSD_INVALID;
		(void) latch_wait(my_latch, POLL_MS, WAIT_EVENT_COMPARE_RAFT);
	}
	return RUSD_TIMEOUT;
}

/* Obtains a read index and waits until it is applied. */
static Status
wait_for_read_index(ProposalWriter *writer)
{
	const _Atomic uint64_t *applied = &writer->shm->positions->applied_index;
	uint64_t end_ns = clock_os.monotonic_ns(&clock_os) + config_request_limit_ns();
	Status status = RUSD_TIMEOUT;
	Reply reply;

	if (question_may_begin(writer))
		status = wait_for_reply(writer, question_put(writer, QUESTION_READ_INDEX, 0), &reply);
	while (status == RUSD_OK && atomic_load_explicit(applied, memory_order_acquire) < reply.value)
	{
		if (stop_requested || clock_os.monotonic_ns(&clock_os) >= end_ns)
			return RUSD_TIMEOUT;
		latch_reset(my_latch);
		(void) latch_wait(my_latch, POLL_MS, WAIT_EVENT_COMPARE_RAFT);
	}
	return status;
}

/*
 * Raises or clears the CORRUPT alarm.  `member_id` is 0 if the corrupt member is unknown.  Returns
 * RUSD_AGAIN if the alarm is already in that state, or if earlier requests are still pending.
 */
static Status
propose_alarm(ProposalWriter *writer, PageAccess *access, uint32_t action, uint64_t member_id)
{
	const Shm *shm = access->shm;
	EntryHeader header = {.id = {.member_id = shm->recovered->member_id,
								 .incarnation = shm->incarnation,
								 .slot = my_slot,
								 .generation = my_generation}};
	EntryAlarm alarm = {.action = action, .alarm = ALARM_CORRUPT, .member_id = member_id};
	uint32_t offset = 0;
	Reply reply;
	alignas(8) uint8_t payload[sizeof(header) + sizeof(alarm)];
	ProposalPiece piece = {
		.total_length = sizeof(payload), .kind = ENTRY_ALARM, .flags = PROPOSAL_FREES_SPACE};
	EntryNeeds needs;
	Snapshot snapshot;
	bool is_raised, is_done;
	Status status = snapshot_pin(access, &snapshot);

	Assert(action == ALARM_ACTIVATE || action == ALARM_DEACTIVATE);
	if (status != RUSD_OK)
		return status;
	status = store_has_corrupt_alarm(&snapshot, member_id, &is_raised);
	is_done = is_raised == (action == ALARM_ACTIVATE);
	memcpy(payload, &header, sizeof(header));
	memcpy(payload + sizeof(header), &alarm, sizeof(alarm));
	if (status == RUSD_OK)
		status = store_estimate(&snapshot, ENTRY_ALARM, payload, sizeof(payload), &(EntryLimits){0},
								&needs);
	snapshot_unpin(&snapshot);
	if (is_done || status != RUSD_OK || !proposal_may_begin(writer))
		return status == RUSD_OK ? RUSD_AGAIN : status;
	piece.pages_needed = needs.pages;
	piece.sequence = header.id.sequence = proposal_begin(writer);
	memcpy(payload, &header, sizeof(header));
	/* The ring may still hold an earlier proposal. */
	if (!proposal_put(writer, &piece, payload, &offset))
		return RUSD_TIMEOUT;
	return wait_for_reply(writer, piece.sequence, &reply);
}

/* ==== the initial check ==== */

/*
 * Runs in the startup process, after recovery and before any other process starts, so that a
 * corrupt member serves neither clients nor snapshots.  There is no pager process yet, so this one
 * reads pages itself, into the shared frames where later processes find them.
 */

static Status
run_initial_check(PageAccess *access, uint64_t *member_id)
{
	static MemberHashes hashes;
	uint64_t began_ns = clock_os.monotonic_ns(&clock_os);
	uint64_t checked = 0;
	int64_t revision;
	Status status = count_data_members(access, &hashes.member_count);

	if (status == RUSD_OK && hashes.member_count == 1)
	{
		log_info("no other member is available for the corruption check");
		return RUSD_OK;
	}
	if (status == RUSD_OK)
		status = compute_local_hash(access, &hashes, &revision);
	if (status == RUSD_OK)
		status = fetch_peer_hashes(access, revision, clock_os.monotonic_ns(&clock_os) - began_ns,
								   &hashes);
	if (status != RUSD_OK)
		return status;
	for (uint32_t i = 1; i < hashes.count; i++)
	{
		const MemberHash *own = &hashes.members[0], *other = &hashes.members[i];

		if (other->compact_revision != own->compact_revision)
		{
			log_info("skipping a peer in the corruption check: compact revisions differ",
					 LOG_ID("remote-peer-id", other->id),
					 LOG_INTEGER("local-compact-revision", own->compact_revision),
					 LOG_INTEGER("remote-compact-revision", other->compact_revision));
			continue;
		}
		checked++;
		if (other->hash == own->hash)
			continue;
		log_warn("found different hash values from remote peer",
				 LOG_ID("remote-peer-id", other->id), LOG_INTEGER("revision", revision),
				 LOG_UNSIGNED("local-member-hash", own->hash),
				 LOG_UNSIGNED("remote-peer-hash", other->hash));
		*member_id = other->id;
		status = RUSD_INVALID;
	}
	if (status == RUSD_OK)
		log_info("initial corruption checking passed; no corruption",
				 LOG_INTEGER("revision", revision),
				 LOG_UNSIGNED("number-of-peers-checked", checked));
	return status;
}

Status
compare_at_start(Shm *shm, FileOps *fs, uint64_t *member_id)
{
	PageAccess access;
	Status status;

	log_info("starting initial corruption check");
	status = pager_open_checkpoint(shm, fs, tree_page_is_sane, &access);
	if (status == RUSD_OK)
		status = run_initial_check(&access, member_id);
	pager_destroy(access.arg);
	return status;
}

/* ==== the process ==== */

/*
 * There are two checks, each with its own interval.  One compares the latest revision
 * (--corrupt-check-time, MAINT-70), for which every member reads all its data.  The other compares
 * the hashes stored at compactions (feature gate CompactHashCheck, MAINT-71).  With that gate, the
 * applier stores only complete hashes.
 *
 * An alarm stops all writes, and a compaction between two members' hashes can cause a false
 * mismatch.  So a mismatch at the latest revision counts only if an immediate second check confirms
 * it.
 */

#define SLEEP_MS (3600 * 1000)

/* Log messages for a mismatch, with and without a majority. */
#define DIFFERS                                                                                    \
	"a member's data differs from the majority: unless it repairs itself, " ADVICE_REPLACE
#define DIFFERS_FROM_LEADER                                                                        \
	"a member's data differs from the leader's, and no majority agrees: determine which is "       \
	"correct before replacing either"

typedef struct Compare
{
	PageAccess access;
	ProposalWriter writer;
	MemberHashes hashes;
	int64_t compacted;     /* the latest compaction at which all members agreed */
	bool has_damaged_file; /* DAMAGED_FILE exists */
	/* When a repair of the data file of `generation` was last requested, or 0. */
	uint64_t repair_requested_ns;
	uint64_t generation;
	uint64_t self_check_due_ns; /* earliest next self-check after an alarm */
} Compare;

static uint64_t
compare_now_ns(void)
{
	return clock_os.monotonic_ns(&clock_os);
}

/* Logs a failure of a step that the next check repeats. */
static bool
step_failed(const char *step, Status status)
{
	if (status != RUSD_OK && status != RUSD_AGAIN && !stop_requested)
		log_warn("a step of the corruption check failed: retrying later", LOG_TEXT("step", step),
				 LOG_TEXT("error", status_text(status)));
	return status != RUSD_OK;
}

bool
compare_is_wanted(void)
{
	return config.corrupt_check_time > 0 || config_gate("CompactHashCheck");
}

static void
report_minority(Compare *compare, uint64_t id, int64_t revision, const char *alarm)
{
	StoreMember peer;
	bool is_read = next_member(&compare->access, id - 1, &peer) == RUSD_OK;
	bool is_known = is_read && peer.id == id;

	/* After its removal, this member could not serve the command that adds it again. */
	if (id == compare->access.shm->recovered->member_id)
		log_error(DIFFERS, LOG_ID("member-id", id), LOG_INTEGER("revision", revision),
				  LOG_TEXT("alarm", alarm), LOG_REPLACE(id));
	else
		log_error(DIFFERS, LOG_ID("member-id", id), LOG_INTEGER("revision", revision),
				  LOG_TEXT("alarm", alarm),
				  LOG_REPLACE_PEER(id, is_known ? peer.name : NULL, peer.peer_urls,
								   is_known ? peer.peer_url_count : 0));
	if (is_read)
		store_member_free(&peer);
}

/*
 * Raises the CORRUPT alarm and logs `message`.  `member_id` and RUSD_AGAIN are as for
 * propose_alarm().
 */
static Status
raise_corrupt_alarm(Compare *compare, uint64_t member_id, int64_t revision, bool has_majority)
{
	Status status = propose_alarm(&compare->writer, &compare->access, ALARM_ACTIVATE, member_id);
	const char *alarm = status == RUSD_OK ? "raised" : status_text(status);

	if (status == RUSD_AGAIN)
		return status;
	if (has_majority)
		report_minority(compare, member_id, revision, alarm);
	else
		log_error(DIFFERS_FROM_LEADER, LOG_ID("member-id", member_id),
				  LOG_INTEGER("revision", revision), LOG_TEXT("alarm", alarm));
	return status;
}

/* ---- the latest revision ---- */

static Status
collect_latest_hashes(Compare *compare, int64_t *revision)
{
	uint64_t began_ns = compare_now_ns();
	Status status = compute_local_hash(&compare->access, &compare->hashes, revision);

	if (status != RUSD_OK)
		return status;
	return fetch_peer_hashes(&compare->access, *revision, compare_now_ns() - began_ns,
							 &compare->hashes);
}

static Status
find_latest_mismatches(Compare *compare, HashMismatches *found, int64_t *revision)
{
	MemberHashes *hashes = &compare->hashes;
	Status status = collect_latest_hashes(compare, revision);
	RootState root;
	uint64_t ahead;

	/*
	 * [compare-2] A peer may have applied more entries than this member.  It is corrupt only if it
	 * is still ahead after this member has applied all committed entries.
	 */
	if (status == RUSD_OK)
		status = wait_for_read_index(&compare->writer);
	if (status != RUSD_OK)
		return status;
	shm_root_read(compare->access.shm, &root);
	find_hash_mismatches(hashes, found);
	ahead = find_member_ahead(hashes, root.revision, root.compacted);
	if (ahead != 0)
	{
		found->count = 1;
		found->ids[0] = ahead;
	}
	return RUSD_OK;
}

static bool
has_mismatch(const HashMismatches *found, uint64_t member_id)
{
	for (uint32_t i = 0; i < found->count; i++)
		if (found->ids[i] == member_id)
			return true;
	return false;
}

/*
 * Raises an alarm for at most one member, which must differ in both the previous check (`last`) and
 * this one (`found`).  Returns true if a member differs only in this one, so that the caller must
 * check again.
 */
static bool
alarm_if_confirmed(Compare *compare, const HashMismatches *last, const HashMismatches *found,
				   int64_t revision)
{
	bool is_new = false;

	for (uint32_t i = 0; i < found->count; i++)
	{
		if (!has_mismatch(last, found->ids[i]))
			is_new = true;
		else if (raise_corrupt_alarm(compare, found->ids[i], revision, found->has_majority) !=
				 RUSD_AGAIN)
			break;
	}
	return is_new;
}

static void
check_latest_revision(Compare *compare)
{
	HashMismatches last = {0}, found;
	int64_t revision;
	Status status;

	for (int round = 0; round < 2 && !stop_requested; round++)
	{
		status = find_latest_mismatches(compare, &found, &revision);
		if (status != RUSD_OK)
		{
			if (!stop_requested)
				log_warn("could not run the corruption check",
						 LOG_TEXT("error", status_text(status)));
			return;
		}
		log_info("finished peer corruption check",
				 LOG_UNSIGNED("number-of-peers-checked", found.compared - 1),
				 LOG_INTEGER("revision", revision), LOG_UNSIGNED("differing", found.count));
		if (!alarm_if_confirmed(compare, &last, &found, revision))
			return;
		last = found;
	}
}

/* ---- compactions ---- */

/*
 * Returns false if no hash differs but some members lack one, so that the caller tries an older
 * compaction.
 */
static bool
compare_compaction(Compare *compare, const KeptHash *kept)
{
	MemberHashes *hashes = &compare->hashes;
	HashMismatches found;

	hashes->members[0] = (MemberHash){.id = compare->access.shm->recovered->member_id,
									  .hash = kept->hash,
									  .compact_revision = kept->compact_revision};
	if (step_failed("collect compaction hashes",
					fetch_peer_hashes(&compare->access, kept->revision, 0, hashes)))
		return false;
	find_hash_mismatches(hashes, &found);
	log_info("finished compaction hash check",
			 LOG_UNSIGNED("number-of-peers-checked", found.compared - 1),
			 LOG_INTEGER("revision", kept->revision), LOG_UNSIGNED("differing", found.count));
	if (found.count == 0 && found.compared == hashes->member_count)
		compare->compacted = kept->revision;
	if (found.count > 0 && !found.has_majority)
		(void) raise_corrupt_alarm(
			compare, 0, kept->revision,
			"the members have different data, and no majority agrees: keep all data directories, "
			"and determine which is correct (doc/disaster-recovery.md)");
	for (uint32_t i = 0; i < found.count && found.has_majority; i++)
		(void) raise_corrupt_alarm(compare, found.ids[i], kept->revision, true);
	return found.count > 0 || found.compared == hashes->member_count;
}

static void
check_compactions(Compare *compare)
{
	KeptHash kept[HASHES_KEPT];
	uint32_t count = hashes_kept(compare->access.shm->hashes_kept, kept);

	for (uint32_t i = 0; i < count && kept[i].revision > compare->compacted && !stop_requested; i++)
		if (compare_compaction(compare, &kept[i]))
			return;
}

/* ---- self-check and repair ---- */

/*
 * A member with a CORRUPT alarm runs its own check, because the alarm does not show whether a
 * majority agrees.  If one does, the member fetches a snapshot (consensus/repair.c), and clears the
 * alarm once its data matches.  Until then, DAMAGED_FILE is a hard link to the old data file.
 * Every step is idempotent, so this process may be killed at any time.
 */

#define SELF_CHECK_POLL_NS INT64_C(1000000000)
#define SELF_CHECK_INTERVAL_NS UINT64_C(60000000000)
/* raft keeps trying by itself, so a repeated request only repeats the warning. */
#define REPAIR_RETRY_NS UINT64_C(300000000000)

/* *differs is valid only if a majority agrees.  Otherwise returns RUSD_NOT_FOUND. */
static Status
compare_with_majority(Compare *compare, bool *differs)
{
	HashMismatches found;
	int64_t revision;
	Status status = collect_latest_hashes(compare, &revision);

	if (status != RUSD_OK)
		return status;
	find_hash_mismatches(&compare->hashes, &found);
	*differs = has_mismatch(&found, compare->hashes.members[0].id);
	return found.has_majority ? RUSD_OK : RUSD_NOT_FOUND;
}

static void
request_repair(Compare *compare)
{
	char name[DATA_NAME_BYTES];
	int result;
	Reply reply;

	compare->generation =
		atomic_load_explicit(&my_shm->root->data_generation, memory_order_acquire);
	data_file_name(name, compare->generation);
	result = my_fs->link(my_fs, name, DAMAGED_FILE);
	if (result == 0)
		result = my_fs->sync_dir(my_fs, ".");
	/* EEXIST means that an earlier attempt was interrupted. */
	if (result != 0 && result != -EEXIST)
	{
		log_error("this member's data differs from the majority, and the data file cannot be "
				  "preserved during repair: " ADVICE_REPLACE,
				  LOG_REPLACE(my_shm->recovered->member_id), LOG_ERRNO(-result));
		return;
	}
	compare->has_damaged_file = true;
	if (!question_may_begin(&compare->writer) ||
		step_failed("request a snapshot",
					wait_for_reply(&compare->writer,
								   question_put(&compare->writer, QUESTION_MEND, 0), &reply)))
		return;
	compare->repair_requested_ns = compare_now_ns();
	log_warn("data differs from the majority: restoring from a snapshot; the old data file "
			 "is kept until the repair is verified",
			 LOG_TEXT("file", DAMAGED_FILE));
}

/*
 * The file records that this member must clear the alarm, so it is removed only by a later check
 * that finds no alarm.
 */
static void
finish_repair(Compare *compare, bool has_alarm)
{
	if (has_alarm)
		(void) step_failed("clear the alarm",
						   propose_alarm(&compare->writer, &compare->access, ALARM_DEACTIVATE,
										 my_shm->recovered->member_id));
	else if (fs_probe(my_fs, DAMAGED_FILE) == -ENOENT ||
			 !step_failed("remove the old data file",
						  fs_status(my_fs->unlink(my_fs, DAMAGED_FILE))))
	{
		compare->has_damaged_file = false;
		log_info("data matches the majority again");
	}
}

static void
check_self(Compare *compare)
{
	bool differs = true;
	Snapshot snapshot;
	bool has_alarm = false;
	Status status = RUSD_OK;

	if (compare->repair_requested_ns != 0 &&
		compare_now_ns() - compare->repair_requested_ns < REPAIR_RETRY_NS &&
		compare->generation ==
			atomic_load_explicit(&my_shm->root->data_generation, memory_order_acquire))
		return;
	/* A snapshot was installed, or the request must be repeated. */
	if (compare->repair_requested_ns != 0)
		compare->repair_requested_ns = compare->self_check_due_ns = 0;
	if (snapshot_pin(&compare->access, &snapshot) != RUSD_OK)
		return;
	if (snapshot.root.alarms != 0)
		status = store_has_corrupt_alarm(&snapshot, my_shm->recovered->member_id, &has_alarm);
	snapshot_unpin(&snapshot);
	if (step_failed("read the alarms", status))
		return;
	if (!has_alarm && !compare->has_damaged_file)
		compare->self_check_due_ns = 0;
	if ((!has_alarm && !compare->has_damaged_file) || compare_now_ns() < compare->self_check_due_ns)
		return;
	/* A check is expensive, so limit its rate while there is no majority. */
	compare->self_check_due_ns = compare_now_ns() + SELF_CHECK_INTERVAL_NS;
	/* [compare-3] As on the leader, a mismatch must be found twice. */
	for (int round = 0; round < 2 && differs; round++)
		if (step_failed("find a majority hash", compare_with_majority(compare, &differs)))
			return;
	if (differs)
		request_repair(compare);
	else if (compare->has_damaged_file)
	{
		finish_repair(compare, has_alarm);
		compare->self_check_due_ns = 0;
	}
	/* The data matches, so the alarm was raised for another reason. */
	else
		compare->self_check_due_ns = UINT64_MAX;
}

/* ---- the process ---- */

typedef struct Timer
{
	int64_t interval_ns;   /* 0 or less: disabled */
	bool runs_in_any_role; /* otherwise only on the leader */
	uint64_t due_ns;
	void (*run)(Compare *compare);
} Timer;

static bool
is_leader(void)
{
	ControlState control;

	shm_control_read(my_shm, &control);
	return control.role == ROLE_LEADER;
}

/* Runs the timer's function if it is due.  Returns how many ms the process may sleep. */
static int
run_timer(Compare *compare, Timer *timer)
{
	if (timer->interval_ns <= 0)
		return SLEEP_MS;
	if (compare_now_ns() >= timer->due_ns)
	{
		if (timer->runs_in_any_role || is_leader())
			timer->run(compare);
		timer->due_ns = compare_now_ns() + (uint64_t) timer->interval_ns;
	}
	return (int) Min((timer->due_ns - Min(compare_now_ns(), timer->due_ns)) / NS_PER_MS + 1,
					 SLEEP_MS);
}

does_not_return void
compare_main(void)
{
	static Compare compare;
	Timer timers[] = {
		{.interval_ns = config.corrupt_check_time, .run = check_latest_revision},
		{.interval_ns = config_gate("CompactHashCheck") ? config.compact_hash_check_time : 0,
		 .run = check_compactions},
		{.interval_ns = config.corrupt_mend ? SELF_CHECK_POLL_NS : 0,
		 .runs_in_any_role = true,
		 .run = check_self}};

	if (shm_restrict(my_shm, my_slot, 1) != RUSD_OK)
		_exit(1);
	confine(CONFINE_COMPARE);
	process_yields();
	compare.access =
		(PageAccess){.shm = my_shm, .area = my_area, .slot = my_slot, .wait = page_wait_latch};
	proposal_writer_init(&compare.writer, my_shm, my_slot);
	compare.has_damaged_file = fs_probe(my_fs, DAMAGED_FILE) != -ENOENT;
	for (size_t i = 0; i < lengthof(timers); i++)
		timers[i].due_ns = compare_now_ns() + (uint64_t) timers[i].interval_ns;
	while (!stop_requested)
	{
		int sleep_ms = SLEEP_MS;

		latch_reset(my_latch);
		for (size_t i = 0; i < lengthof(timers); i++)
			sleep_ms = Min(sleep_ms, run_timer(&compare, &timers[i]));
		if (!stop_requested)
			(void) latch_wait(my_latch, sleep_ms, WAIT_EVENT_COMPARE_MAIN);
	}
	_exit(0);
}
