/*
 * compare.c
 *	  Compares the data of the members: process compare does it while this member leads, and the startup process
 *	  before a member takes part.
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
#include "base/ipc/positions.h"
#include "base/ipc/process.h"
#include "base/ipc/question.h"
#include "base/ipc/root.h"
#include "base/ipc/slot.h"
#include "base/port/clock.h"
#include "base/utils/advice.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "compare_int.h"
#include "network/sandbox/confine.h"
#include "network/tls/contexts.h"
#include "replication/compare/compare.h"
#include "replication/peer/ask.h"
#include "storage/btree/btree.h"
#include "storage/pagecache/checkpoint.h"
#include "storage/store/store.h"
#include "storage/wal/recovery.h"

/* ==== whose data differ ==== */

static bool
is_comparable(const MemberHashes *hashes, uint32_t which)
{
	return hashes->members[which].compact_revision == hashes->members[0].compact_revision;
}

/* Finds the hash that more than half of all members have. */
static bool
find_majority(const MemberHashes *hashes, uint32_t *hash)
{
	for (uint32_t i = 0; i < hashes->count; i++)
	{
		uint32_t alike = 0;

		for (uint32_t k = 0; k < hashes->count; k++)
			alike += is_comparable(hashes, k) && hashes->members[k].hash == hashes->members[i].hash;
		*hash = hashes->members[i].hash;
		if (is_comparable(hashes, i) && alike > hashes->member_count / 2)
			return true;
	}
	return false;
}

void
judge_hashes(const MemberHashes *hashes, Differing *differing)
{
	uint32_t right = 0;

	*differing = (Differing){.has_majority = find_majority(hashes, &right)};
	if (!differing->has_majority)
		right = hashes->members[0].hash;
	for (uint32_t i = 0; i < hashes->count; i++)
	{
		if (!is_comparable(hashes, i))
			continue;
		differing->compared++;
		if (hashes->members[i].hash != right)
			differing->ids[differing->count++] = hashes->members[i].id;
	}
}

uint64_t
judge_ahead(const MemberHashes *hashes, int64_t revision, int64_t compacted)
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
 * It sends GET /members/hashkv to the peer URLs of one member after the other, so that not all of
 * them are busy at once.  Runs in process compare and in the startup process.
 */

#define NS_PER_MS UINT64_C(1000000)
/*
 * While a member computes a hash, requests of its clients have priority.  So a busy member may need
 * up to SLOWER times as long for its hash as this member.
 */
#define SLOWER 4

/* ---- this member ---- */

/*
 * Puts this member's HashKV at its newest revision into hashes->members[0].  Returns
 * RUSD_SNAPSHOT_ENDED if the applier needed the pages of the snapshot, so that the hash is not
 * complete.
 */
static Status
hashes_begin(PageAccess *access, MemberHashes *hashes, int64_t *revision)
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

/* ---- the others ---- */

typedef struct Asked
{
	uint64_t cluster_id;
	MemberHash *answer; /* has the id of the member that is asked */
} Asked;

/* Numbers that are 0 are missing in the JSON, and json_integer_value() returns 0 for them. */
static Status
take_hash(void *taker, const PeerAnswer *answer, char error[PEER_ASK_ERROR_SIZE])
{
	Asked *asked = taker;
	json_t *object = json_loads(answer->body, JSON_DISABLE_EOF_CHECK, &(json_error_t){0});
	const json_t *header = json_object_get(object, "header");
	bool is_right = answer->cluster_id == asked->cluster_id &&
					answer->member_id == asked->answer->id && json_is_object(header);

	if (is_right)
	{
		asked->answer->hash = (uint32_t) json_integer_value(json_object_get(object, "hash"));
		asked->answer->compact_revision =
			json_integer_value(json_object_get(object, "compact_revision"));
		asked->answer->revision = json_integer_value(json_object_get(header, "revision"));
	}
	else
		snprintf(error, PEER_ASK_ERROR_SIZE, "a different member responded at its URL");
	json_decref(object);
	return is_right ? RUSD_OK : RUSD_IO;
}

static Status
compare_hashes_ask_member(const StoreMember *member, uint64_t cluster_id, int64_t revision,
						  uint64_t limit_ns, MemberHash *answer)
{
	char headers[96], body[48], error[PEER_ASK_ERROR_SIZE] = "member has no URL";
	Asked who = {.cluster_id = cluster_id, .answer = answer};
	PeerQuestion question = {.path = "/members/hashkv",
							 .headers = headers,
							 .body = body,
							 .take = take_hash,
							 .taker = &who};
	uint64_t end_ns = clock_os.monotonic_ns(&clock_os) + limit_ns;
	Status status = RUSD_IO;

	snprintf(headers, sizeof(headers),
			 "Content-Type: application/json\r\nX-Etcd-Cluster-ID: %" PRIx64 "\r\n", cluster_id);
	snprintf(body, sizeof(body), "{\"revision\":%" PRId64 "}", revision);
	for (uint32_t i = 0; i < member->peer_url_count && status != RUSD_OK && !stop_requested; i++)
	{
		uint64_t now = clock_os.monotonic_ns(&clock_os);
		/* Shares the remaining time among the URLs that are still to be asked. */
		uint64_t left_ns = (end_ns - Min(now, end_ns)) / (member->peer_url_count - i);
		ConfigUrl url;

		/* The text need not be a valid URL, because MemberUpdate accepts any text. */
		if (config_urls(member->peer_urls[i], &url, 1) == 1 && config_allows_peer_url(&url))
			status = peer_ask(&url, tls_contexts_get(TLS_TO_PEERS), &question,
							  (int) (left_ns / NS_PER_MS) + 1, error);
	}
	if (status != RUSD_OK && !stop_requested)
		log_warn("skipping a member in the corruption check", LOG_ID("remote-peer-id", answer->id),
				 LOG_INTEGER("revision", revision), LOG_TEXT("reason", error));
	return status;
}

/* Pins the state only for this call, because it must not stay pinned while the member is asked. */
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
hashes_count_members(PageAccess *access, uint32_t *count)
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
 * Adds the hashes of the other members.  Those that do not answer in time are left out.  `took_ns`
 * is the time that this member needed for its own hash.  If this was long, the other members get
 * more time too.  `took_ns` is 0 if the members only have to look up a hash that they have kept.
 * If the members cannot be counted, returns an error and asks nobody.
 */
static Status
hashes_ask(PageAccess *access, int64_t revision, uint64_t took_ns, MemberHashes *hashes)
{
	const NodeRecovered *own = access->shm->recovered;
	Status status = hashes_count_members(access, &hashes->member_count);
	uint32_t left = hashes->member_count;
	uint64_t end_ns = clock_os.monotonic_ns(&clock_os) + config_request_limit_ns() +
					  (uint64_t) left * SLOWER * took_ns;
	StoreMember member;

	/*
	 * If the members could not be counted, nothing is compared.  If the count were too low, a
	 * minority with the same hash would look like a majority.
	 */
	if (status != RUSD_OK)
		return status;
	/* Loads the certificate files again if they have changed. */
	(void) tls_contexts_look();
	hashes->count = 1;
	for (uint64_t after = 0; !stop_requested && hashes->count < CONFIG_MEMBERS_MAX &&
							 next_member(access, after, &member) == RUSD_OK;
		 left -= left > 1)
	{
		uint64_t now = clock_os.monotonic_ns(&clock_os);
		MemberHash *answer = &hashes->members[hashes->count];

		after = answer->id = member.id;
		if (member.id != own->member_id && !member.is_witness &&
			compare_hashes_ask_member(&member, own->cluster_id, revision,
									  (end_ns - Min(now, end_ns)) / left, answer) == RUSD_OK)
			hashes->count++;
		store_member_free(&member);
	}
	return RUSD_OK;
}

/* ==== questions to raft ==== */

/*
 * Like a backend, process compare has rings of its own to raft, and waits for the answer.
 */

#define LOOK_MS 20

static Status
wait_for_reply(ProposalWriter *writer, uint64_t sequence, Reply *reply)
{
	uint64_t end_ns = clock_os.monotonic_ns(&clock_os) + config_request_limit_ns();

	proposal_wake(writer);
	while (!stop_requested && clock_os.monotonic_ns(&clock_os) < end_ns)
	{
		latch_reset(my_latch);
		while (reply_take(writer, reply))
		{
			if ((reply->flags & REPLY_PINNED) != 0)
				result_unpin(my_area);
			if (reply->sequence == sequence)
				return reply->status < RUSD_STATUS_COUNT ? (Status) reply->status : RUSD_INVALID;
		}
		(void) latch_wait(my_latch, LOOK_MS, WAIT_EVENT_COMPARE_RAFT);
	}
	return RUSD_TIMEOUT;
}

/* Waits until this member has applied all that was committed at the time of the call. */
static Status
alarms_catch_up(ProposalWriter *writer)
{
	const _Atomic uint64_t *applied = &writer->shm->positions->applied_index;
	uint64_t end_ns = clock_os.monotonic_ns(&clock_os) + config_request_limit_ns();
	Status status = RUSD_TIMEOUT;
	Reply reply;

	if (proposal_may_begin(writer))
		status = wait_for_reply(writer, question_put(writer, QUESTION_READ_INDEX, 0), &reply);
	while (status == RUSD_OK && atomic_load_explicit(applied, memory_order_acquire) < reply.value)
	{
		if (stop_requested || clock_os.monotonic_ns(&clock_os) >= end_ns)
			return RUSD_TIMEOUT;
		latch_reset(my_latch);
		(void) latch_wait(my_latch, LOOK_MS, WAIT_EVENT_COMPARE_RAFT);
	}
	return status;
}

/*
 * Raises the alarm CORRUPT, or takes it back.  `member_id` is 0 if it is not known which member is
 * wrong.  Returns RUSD_AGAIN if that was done already, or if earlier requests to raft still wait for
 * their answers.
 */
static Status
alarms_change(ProposalWriter *writer, PageAccess *access, uint32_t action, uint64_t member_id)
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
	/* The ring may be full, if raft has not taken an earlier proposal out of it yet. */
	if (!proposal_put(writer, &piece, payload, &offset))
		return RUSD_TIMEOUT;
	return wait_for_reply(writer, piece.sequence, &reply);
}

/* ==== at the start ==== */

/*
 * Runs in the startup process, after recovery and before any other process begins.  So a member
 * with wrong data takes no part: it gives no client a wrong answer, and sends no other member its
 * state.  There is no pager yet, so this process reads the pages itself.  It puts them into the
 * frames where other processes find them later.
 */

static Status
compare_start_read_page(PageAccess *access)
{
	(void) pager_step(access->arg);
	return RUSD_OK;
}

static Status
compare_start_compare(PageAccess *access, uint64_t *member_id)
{
	static MemberHashes hashes;
	uint64_t began_ns = clock_os.monotonic_ns(&clock_os);
	uint64_t checked = 0;
	int64_t revision;
	Status status = hashes_count_members(access, &hashes.member_count);

	if (status == RUSD_OK && hashes.member_count == 1)
	{
		log_info("no other member is available for the corruption check");
		return RUSD_OK;
	}
	if (status == RUSD_OK)
		status = hashes_begin(access, &hashes, &revision);
	if (status == RUSD_OK)
		status = hashes_ask(access, revision, clock_os.monotonic_ns(&clock_os) - began_ns, &hashes);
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
	PageAccess access = {.shm = shm,
						 .area = shm->areas[PROC_PAGER],
						 .slot = PROC_PAGER,
						 .wait = compare_start_read_page};
	Pager *pager = NULL;
	Status status;

	log_info("starting initial corruption check");
	status = checkpoint_mark_stored(shm, fs);
	if (status == RUSD_OK)
		status = pager_create(shm, fs, tree_page_is_sane, &pager);
	if (status == RUSD_OK)
	{
		access.arg = pager;
		status = compare_start_compare(&access, member_id);
	}
	pager_destroy(pager);
	return status;
}

/* ==== the process ==== */

/*
 * There are two ways, each with an interval of its own.  The first compares the newest revision
 * (--corrupt-check-time, MAINT-70).  Every member reads all of its data for that.  The second
 * compares the hashes that members have kept of their compactions (feature gate CompactHashCheck,
 * MAINT-71).  With that gate the applier keeps whole hashes only.
 *
 * An alarm stops all writes.  So a difference at the newest revision counts only if a second
 * comparison, right after the first, finds it too.  The first one may be wrong, because a
 * compaction may have come between the hashes of two members.
 */

#define SLEEP_MS (3600 * 1000)

/* What the log says of a member: with a majority that agrees, and without one. */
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
	int64_t compacted;  /* the newest compaction at which all members had the same data */
	bool keeps_damaged; /* there is a file DAMAGED_FILE */
	/*
	 * When raft was last asked for another state, or 0.  That state takes the place of the data file
	 * of `generation`.
	 */
	uint64_t mend_asked_ns;
	uint64_t generation;
	uint64_t own_due_ns; /* when this member may compare its own data next, because of an alarm */
} Compare;

static uint64_t
compare_now_ns(void)
{
	return clock_os.monotonic_ns(&clock_os);
}

/* Logs a failure of a step that the next check repeats. */
static bool
compare_step_fails(const char *step, Status status)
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

/*
 * Raises the alarm CORRUPT.  `member_id` is 0 if it is not known whose data are wrong.  Returns
 * RUSD_AGAIN if the alarm is raised already, or if earlier requests to raft still wait for their
 * answers.
 */
static Status
compare_accuse(Compare *compare, uint64_t member_id, int64_t revision, const char *verdict)
{
	Status status = alarms_change(&compare->writer, &compare->access, ALARM_ACTIVATE, member_id);

	if (status == RUSD_AGAIN)
		return status;
	log_error(verdict, LOG_ID("member-id", member_id), LOG_INTEGER("revision", revision),
			  LOG_TEXT("alarm", status == RUSD_OK ? "raised" : status_text(status)));
	return status;
}

/* ---- the newest revision ---- */

static Status
ask_at_newest(Compare *compare, int64_t *revision)
{
	uint64_t began_ns = compare_now_ns();
	Status status = hashes_begin(&compare->access, &compare->hashes, revision);

	if (status != RUSD_OK)
		return status;
	return hashes_ask(&compare->access, *revision, compare_now_ns() - began_ns, &compare->hashes);
}

static Status
compare_newest(Compare *compare, Differing *found, int64_t *revision)
{
	MemberHashes *hashes = &compare->hashes;
	Status status = ask_at_newest(compare, revision);
	RootState root;
	uint64_t ahead;

	/*
	 * When another member answered, it may have applied more entries than this member.  So this
	 * member first applies all committed entries.  If the other member is still ahead after that,
	 * its data are wrong.
	 */
	if (status == RUSD_OK)
		status = alarms_catch_up(&compare->writer);
	if (status != RUSD_OK)
		return status;
	shm_root_read(compare->access.shm, &root);
	judge_hashes(hashes, found);
	ahead = judge_ahead(hashes, root.revision, root.compacted);
	if (ahead != 0)
	{
		found->count = 1;
		found->ids[0] = ahead;
	}
	return RUSD_OK;
}

static bool
compare_is_among(const Differing *found, uint64_t member_id)
{
	for (uint32_t i = 0; i < found->count; i++)
		if (found->ids[i] == member_id)
			return true;
	return false;
}

/*
 * `last` is the result of the previous comparison, and `found` is the result of this one.  Raises
 * an alarm for at most one member, which must differ in both.  Returns true if a member differs in
 * `found` but not in `last`.  In this case the caller has to compare once more.
 */
static bool
judge_newest(Compare *compare, const Differing *last, const Differing *found, int64_t revision)
{
	bool is_new = false;

	for (uint32_t i = 0; i < found->count; i++)
	{
		if (!compare_is_among(last, found->ids[i]))
			is_new = true;
		else if (compare_accuse(compare, found->ids[i], revision,
								found->has_majority ? DIFFERS : DIFFERS_FROM_LEADER) != RUSD_AGAIN)
			break;
	}
	return is_new;
}

static void
look_at_newest(Compare *compare)
{
	Differing last = {0}, found;
	int64_t revision;
	Status status;

	for (int round = 0; round < 2 && !stop_requested; round++)
	{
		status = compare_newest(compare, &found, &revision);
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
		if (!judge_newest(compare, &last, &found, revision))
			return;
		last = found;
	}
}

/* ---- compactions ---- */

/*
 * Returns false if no hash differs, but some members have not kept their hashes.  In this case the
 * caller tries an older compaction.
 */
static bool
compare_compaction(Compare *compare, const KeptHash *kept)
{
	MemberHashes *hashes = &compare->hashes;
	Differing found;

	hashes->members[0] = (MemberHash){.id = compare->access.shm->recovered->member_id,
									  .hash = kept->hash,
									  .compact_revision = kept->compact_revision};
	if (compare_step_fails("collect compaction hashes",
						   hashes_ask(&compare->access, kept->revision, 0, hashes)))
		return false;
	judge_hashes(hashes, &found);
	log_info("finished compaction hash check",
			 LOG_UNSIGNED("number-of-peers-checked", found.compared - 1),
			 LOG_INTEGER("revision", kept->revision), LOG_UNSIGNED("differing", found.count));
	if (found.count == 0 && found.compared == hashes->member_count)
		compare->compacted = kept->revision;
	if (found.count > 0 && !found.has_majority)
		(void) compare_accuse(
			compare, 0, kept->revision,
			"the members have different data, and no majority agrees: keep all data directories, "
			"and determine which is correct (doc/disaster-recovery.md)");
	for (uint32_t i = 0; i < found.count && found.has_majority; i++)
		(void) compare_accuse(compare, found.ids[i], kept->revision, DIFFERS);
	return found.count > 0 || found.compared == hashes->member_count;
}

static void
look_at_compactions(Compare *compare)
{
	KeptHash kept[HASHES_KEPT];
	uint32_t count = hashes_kept(compare->access.shm->hashes_kept, kept);

	for (uint32_t i = 0; i < count && kept[i].revision > compare->compacted && !stop_requested; i++)
		if (compare_compaction(compare, &kept[i]))
			return;
}

/* ---- wrong data of this member ---- */

/*
 * A member with the alarm CORRUPT compares its data itself, because the alarm does not tell whether a
 * majority agrees.  If one does, the member fetches the state anew (consensus/repair.c), and takes the
 * alarm back when its data are right.  Until then the old data file has the name DAMAGED_FILE too.  Each
 * step can be repeated, so this process may be killed at any time.
 */

#define OWN_LOOK_NS INT64_C(1000000000)
#define OWN_PAUSE_NS UINT64_C(60000000000)
/* raft keeps trying by itself, so a repeated request only repeats the warning. */
#define MEND_AGAIN_NS UINT64_C(300000000000)

static bool
damaged_exists(void)
{
	int file = my_fs->open(my_fs, DAMAGED_FILE, O_RDONLY);

	if (file >= 0)
		my_fs->close(my_fs, file);
	return file != -ENOENT;
}

/* Sets *is_wrong only if a majority agrees.  Otherwise returns RUSD_NOT_FOUND. */
static Status
compare_judge_own(Compare *compare, bool *is_wrong)
{
	Differing found;
	int64_t revision;
	Status status = ask_at_newest(compare, &revision);

	if (status != RUSD_OK)
		return status;
	judge_hashes(&compare->hashes, &found);
	*is_wrong = compare_is_among(&found, compare->hashes.members[0].id);
	return found.has_majority ? RUSD_OK : RUSD_NOT_FOUND;
}

static void
begin_mending(Compare *compare)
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
	/* If there is such a file, an earlier attempt was broken off. */
	if (result != 0 && result != -EEXIST)
	{
		log_error("this member's data differs from the majority, and the data file cannot be "
				  "preserved during repair: " ADVICE_REPLACE,
				  LOG_ERRNO(-result));
		return;
	}
	compare->keeps_damaged = true;
	if (!proposal_may_begin(&compare->writer) ||
		compare_step_fails("request a snapshot",
						   wait_for_reply(&compare->writer,
										  question_put(&compare->writer, QUESTION_MEND, 0),
										  &reply)))
		return;
	compare->mend_asked_ns = compare_now_ns();
	log_warn("data differs from the majority: restoring from a snapshot; the old data file "
			 "is kept until the repair is verified",
			 LOG_TEXT("file", DAMAGED_FILE));
}

/*
 * The data are right again.  The file is removed at a later look, when the alarm is gone, because it
 * tells that this member has to take the alarm back.
 */
static void
end_mending(Compare *compare, bool has_alarm)
{
	if (has_alarm)
		(void) compare_step_fails("clear the alarm",
								  alarms_change(&compare->writer, &compare->access,
												ALARM_DEACTIVATE, my_shm->recovered->member_id));
	else if (!damaged_exists() ||
			 !compare_step_fails("remove the old data file",
								 fs_status(my_fs->unlink(my_fs, DAMAGED_FILE))))
	{
		compare->keeps_damaged = false;
		log_info("data matches the majority again");
	}
}

static void
look_at_own(Compare *compare)
{
	bool is_wrong = true;
	Snapshot snapshot;
	bool has_alarm = false;
	Status status = RUSD_OK;

	if (compare->mend_asked_ns != 0 && compare_now_ns() - compare->mend_asked_ns < MEND_AGAIN_NS &&
		compare->generation ==
			atomic_load_explicit(&my_shm->root->data_generation, memory_order_acquire))
		return;
	/* Another state is here, or raft has to be asked again. */
	if (compare->mend_asked_ns != 0)
		compare->mend_asked_ns = compare->own_due_ns = 0;
	if (snapshot_pin(&compare->access, &snapshot) != RUSD_OK)
		return;
	if (snapshot.root.alarms != 0)
		status = store_has_corrupt_alarm(&snapshot, my_shm->recovered->member_id, &has_alarm);
	snapshot_unpin(&snapshot);
	if (compare_step_fails("read the alarms", status))
		return;
	if (!has_alarm && !compare->keeps_damaged)
		compare->own_due_ns = 0;
	if ((!has_alarm && !compare->keeps_damaged) || compare_now_ns() < compare->own_due_ns)
		return;
	/* To compare takes long, so it is not done all the time if there is no majority. */
	compare->own_due_ns = compare_now_ns() + OWN_PAUSE_NS;
	/* Wrong data must be found twice, as by the leader [compare-3]. */
	for (int round = 0; round < 2 && is_wrong; round++)
		if (compare_step_fails("find a majority hash", compare_judge_own(compare, &is_wrong)))
			return;
	if (is_wrong)
		begin_mending(compare);
	else if (compare->keeps_damaged)
	{
		end_mending(compare, has_alarm);
		compare->own_due_ns = 0;
	}
	/* The data are right, so somebody has raised the alarm for another reason. */
	else
		compare->own_due_ns = UINT64_MAX;
}

/* ---- the process ---- */

typedef struct Timer
{
	int64_t interval_ns; /* if this is 0 or less, the timer never runs */
	bool is_for_all;     /* it also runs while this member does not lead */
	uint64_t due_ns;
	void (*look)(Compare *compare);
} Timer;

static bool
compare_leads(void)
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
		if (timer->is_for_all || compare_leads())
			timer->look(compare);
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
		{.interval_ns = config.corrupt_check_time, .look = look_at_newest},
		{.interval_ns = config_gate("CompactHashCheck") ? config.compact_hash_check_time : 0,
		 .look = look_at_compactions},
		{.interval_ns = config.corrupt_mend ? OWN_LOOK_NS : 0,
		 .is_for_all = true,
		 .look = look_at_own}};

	if (shm_restrict(my_shm, my_slot, 1) != RUSD_OK)
		_exit(1);
	confine(CONFINE_COMPARE);
	process_yields();
	compare.access =
		(PageAccess){.shm = my_shm, .area = my_area, .slot = my_slot, .wait = page_wait_latch};
	proposal_writer_init(&compare.writer, my_shm, my_slot);
	compare.keeps_damaged = damaged_exists();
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
