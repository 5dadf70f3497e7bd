/*
 * maintenance.c
 *	  The services Maintenance and Health.
 *
 * src/backend/api/services/maintenance.c
 */
#include "rusd.h"

#include "api/services/services.h"
#include "base/ipc/condition.h"
#include "base/ipc/control.h"
#include "base/ipc/link.h"
#include "base/ipc/positions.h"
#include "base/ipc/requests.h"
#include "base/ipc/ring.h"
#include "base/ipc/root.h"
#include "base/ipc/slot.h"
#include "base/ipc/work.h"
#include "base/utils/config.h"
#include "base/utils/knowntexts.h"
#include "etcdformat/export/export.h"
#include "etcdformat/ids/ids.h"

/* ==== Hash and HashKV, for clients and for other members ==== */

/*
 * The hash of HashKV is used by the method of the API and by the page on the port for other
 * members.  Both get the result as a HashFound, and write their own answers.
 */

typedef struct Hashing
{
	SharedSnapshot *shared;
	HashKv *kv;
	HashAll *all;
} Hashing;

static void
hashing_end(RpcCall *call)
{
	Hashing *hashing = call->state;

	if (hashing->kv != NULL)
		hash_kv_end(hashing->kv);
	if (hashing->all != NULL)
		hash_all_end(hashing->all);
	snapshot_release(hashing->shared);
	call->on_gone = NULL;
}

/* Call it after each slice of a hash.  Returns RUSD_AGAIN if there is more to hash. */
static Status
hashing_settle(RpcCall *call, Status status)
{
	if (status == RUSD_AGAIN)
		call_to_list(call, LIST_SLICE);
	else
		hashing_end(call);
	return status;
}

/*
 * Begins to hash.  Hashing takes many turns, so the call needs its own reference to the snapshot.
 */
static void
hashing_begin(RpcCall *call, Hashing *hashing)
{
	call->state = hashing;
	call->on_gone = hashing_end;
	call->bounded = false;
	snapshot_reference(hashing->shared);
}

/* Finds a snapshot that the call may keep until the hash is done. */
static Status
hashing_state(RpcCall *call, Hashing **result)
{
	SharedSnapshot *shared;
	Status status;

	call->keeps = true;
	status = snapshot_for_read(call, true, &shared);
	if (status != RUSD_OK)
		return status;
	*result = arena_zalloc(&call->arena, sizeof(**result));
	if (*result == NULL)
		return RUSD_MEMORY_EXCEEDED;
	(*result)->shared = shared;
	return RUSD_OK;
}

Status
hashing_of_keys(RpcCall *call, int64_t revision, bool among_members)
{
	Hashing *hashing;
	Status status = hashing_state(call, &hashing);

	if (status == RUSD_OK)
		status = hash_kv_begin(&hashing->shared->snapshot, revision, among_members, &hashing->kv);
	if (status != RUSD_OK)
		return status;
	hash_kv_use_spare(hashing->kv, call->rpc->budget);
	hashing_begin(call, hashing);
	return RUSD_OK;
}

Status
hashing_slice_of_keys(RpcCall *call, HashFound *found)
{
	const Hashing *hashing = call->state;

	found->revision = hashing->shared->snapshot.root.revision;
	return hashing_settle(call, hash_kv_step(hashing->kv, &found->hash, &found->compact_revision,
											 &found->hash_revision));
}

/* ---- the methods ---- */

static Status
hash_kv_slice(RpcCall *call)
{
	Etcdserverpb__HashKVResponse response = ETCDSERVERPB__HASH_KVRESPONSE__INIT;
	Etcdserverpb__ResponseHeader header;
	HashFound found;
	Status status = hashing_slice_of_keys(call, &found);

	if (status != RUSD_OK)
		return status == RUSD_AGAIN ? RUSD_OK : status;
	header_fill_at(call->rpc, &header, found.revision);
	response.header = &header;
	response.hash = found.hash;
	response.compact_revision = found.compact_revision;
	response.hash_revision = found.hash_revision;
	return call_answer_message(call, &response.base);
}

Status
maintenance_hash_kv(RpcCall *call)
{
	const Etcdserverpb__HashKVRequest *request = call->request;

	Status status = hashing_of_keys(call, request->revision, false);

	return status == RUSD_OK ? call_go_on(call, hash_kv_slice) : status;
}

static Status
hash_all_slice(RpcCall *call)
{
	const Hashing *hashing = call->state;
	Etcdserverpb__HashResponse response = ETCDSERVERPB__HASH_RESPONSE__INIT;
	Etcdserverpb__ResponseHeader header;
	int64_t revision = hashing->shared->snapshot.root.revision;
	Status status = hashing_settle(call, hash_all_step(hashing->all, &response.hash));

	if (status != RUSD_OK)
		return status == RUSD_AGAIN ? RUSD_OK : status;
	header_fill_at(call->rpc, &header, revision);
	response.header = &header;
	return call_answer_message(call, &response.base);
}

Status
maintenance_hash(RpcCall *call)
{
	Hashing *hashing;
	Status status = hashing_state(call, &hashing);

	if (status == RUSD_OK)
		status = hash_all_begin(&hashing->shared->snapshot, &hashing->all);
	if (status != RUSD_OK)
		return status;
	hashing_begin(call, hashing);
	return call_go_on(call, hash_all_slice);
}

/* ==== MoveLeader ==== */

/*
 * The call asks this member's raft to hand over (ipc/question.h).  raft answers at once, before the
 * other member leads.  So the call then waits until ControlState names the new leader.  Only the
 * client's deadline limits this wait.
 */

/* As in etcd, the call goes on waiting after raft has given up the hand-over. */
static Status
wait_for_leader(RpcCall *call)
{
	const Etcdserverpb__MoveLeaderRequest *request = call->request;

	if (rpc_control(call->rpc)->leader_id == request->targetid)
		return call_answer(call, call->rpc->scratch, 0);
	return call->rpc->now_ns >= call->deadline_ns ? RUSD_TRANSFER_TIMEOUT : RUSD_AGAIN;
}

static Status
transfer_replied(RpcCall *call, const Reply *reply)
{
	(void) reply;
	call->last_word = wait_for_leader;
	return call_go_on(call, wait_for_leader);
}

Status
maintenance_move_leader(RpcCall *call)
{
	const Etcdserverpb__MoveLeaderRequest *request = call->request;

	if (rpc_control(call->rpc)->role != ROLE_LEADER)
		return RUSD_NOT_LEADER;
	call->bounded = false;
	call->on_reply = transfer_replied;
	return ask(call, QUESTION_TRANSFER, request->targetid);
}

/* ==== Downgrade ==== */

/*
 * ENABLE is always refused, because no older rusd can read the files of this one, and VALIDATE
 * predicts that.  So there is never a downgrade for CANCEL to end.
 */

#define ACTION(name) ETCDSERVERPB__DOWNGRADE_REQUEST__DOWNGRADE_ACTION__##name

typedef struct Version
{
	int64_t major;
	int64_t minor;
} Version;

/* Reads a number.  Returns false if there is no digit, or if the number is too large. */
static bool
downgrade_take_number(const char **at, const char *end, int64_t *number)
{
	const char *start = *at;

	*number = 0;
	for (; *at < end && **at >= '0' && **at <= '9'; (*at)++)
		if (ckd_mul(number, *number, 10) || ckd_add(number, *number, **at - '0'))
			return false;
	return *at > start;
}

/*
 * Checks the part of a version that follows the hyphen, such as "rc.1" in "3.7.0-rc.1".  This part
 * must be one or more words, separated by dots.
 */
static bool
is_pre_release(const char *at, const char *end)
{
	bool empty = true;

	for (; at < end; at++)
	{
		if (*at == '.' && empty)
			return false;
		if (*at != '.' && *at != '-' && !(*at >= '0' && *at <= '9') &&
			!(*at >= 'a' && *at <= 'z') && !(*at >= 'A' && *at <= 'Z'))
			return false;
		empty = *at == '.';
	}
	return !empty;
}

/* Reads "X.Y" or a semantic version.  Returns false if the text is neither. */
static bool
parse_version(const char *text, Version *version)
{
	const char *end = text + strcspn(text, "+");
	const char *at = text;
	int64_t patch;

	if (!downgrade_take_number(&at, end, &version->major) || !(at < end && *at++ == '.') ||
		!downgrade_take_number(&at, end, &version->minor))
		return false;
	if (*at == '\0')
		return true;
	if (!(at < end && *at++ == '.') || !downgrade_take_number(&at, end, &patch))
		return false;
	if (at == end)
		return true;
	return *at == '-' && is_pre_release(at + 1, end);
}

Status
maintenance_downgrade(RpcCall *call)
{
	const Etcdserverpb__DowngradeRequest *request = call->request;
	Etcdserverpb__DowngradeResponse response = ETCDSERVERPB__DOWNGRADE_RESPONSE__INIT;
	Etcdserverpb__ResponseHeader header;
	SharedSnapshot *shared;
	Version target = {0};
	Version cluster;
	char text[48];
	Status status;

	if (request->action != ACTION(VALIDATE) && request->action != ACTION(ENABLE) &&
		request->action != ACTION(CANCEL))
		return RUSD_UNKNOWN_METHOD;
	if (request->action != ACTION(CANCEL) && !parse_version(request->version, &target))
		return RUSD_BAD_DOWNGRADE_VERSION;
	status = snapshot_for_read(call, false, &shared);
	if (status == RUSD_OK)
		status = store_cluster_version(&shared->snapshot, text, sizeof(text));
	if (status != RUSD_OK)
		return status;
	if (!parse_version(text, &cluster))
		return RUSD_CLUSTER_VERSION_UNAVAILABLE;
	if (request->action != ACTION(CANCEL))
		return RUSD_INVALID_DOWNGRADE_TARGET;
	snprintf(text, sizeof(text), "%" PRId64 ".%" PRId64, cluster.major, cluster.minor);
	header_fill_at(call->rpc, &header, shared->snapshot.root.revision);
	response.header = &header;
	response.version = text;
	return call_answer_message(call, &response.base);
}

/* ==== Alarm, Status, Defragment ==== */

/* The most alarms that an answer lists. */
#define ALARMS_MAX 256
#define OWN_ERRORS_MAX 15

/* ---- Alarm ---- */

typedef struct AlarmList
{
	AlarmMember stored[ALARMS_MAX];
	Etcdserverpb__AlarmMember alarms[ALARMS_MAX];
	Etcdserverpb__AlarmMember *pointers[ALARMS_MAX];
	uint32_t count;
} AlarmList;

static void
maintenance_add_alarm(AlarmList *list, uint64_t member_id, uint32_t alarm)
{
	Etcdserverpb__AlarmMember *place = &list->alarms[list->count];

	etcdserverpb__alarm_member__init(place);
	place->memberid = member_id;
	place->alarm = (Etcdserverpb__AlarmType) alarm;
	list->pointers[list->count++] = place;
}

static Status
alarm_answer(RpcCall *call)
{
	const Etcdserverpb__AlarmRequest *request = call->request;
	Etcdserverpb__AlarmResponse response = ETCDSERVERPB__ALARM_RESPONSE__INIT;
	Etcdserverpb__ResponseHeader header;
	uint32_t type = (uint32_t) request->alarm;
	SharedSnapshot *shared;
	AlarmList list;
	uint32_t found = 0;
	/* The applier publishes the change before it replies, so the newest state has it. */
	Status status = snapshot_current(call->rpc, &shared);

	if (status != RUSD_OK)
		return status;
	list.count = 0;
	status = store_alarms(&shared->snapshot, list.stored, ALARMS_MAX, &found);
	if (status != RUSD_OK)
		return status;
	/* The type NONE means all of them (MAINT-2). */
	for (uint32_t i = 0; i < Min(found, ALARMS_MAX); i++)
		if (type == ETCDSERVERPB__ALARM_TYPE__NONE || list.stored[i].alarm == type)
			maintenance_add_alarm(&list, list.stored[i].member_id, list.stored[i].alarm);
	header_fill_at(call->rpc, &header, shared->snapshot.root.revision);
	response.header = &header;
	response.n_alarms = list.count;
	response.alarms = list.pointers;
	return call_answer_message(call, &response.base);
}

static Status
alarm_replied(RpcCall *call, const Reply *reply)
{
	const Etcdserverpb__AlarmRequest *request = call->request;
	Etcdserverpb__AlarmResponse response = ETCDSERVERPB__ALARM_RESPONSE__INIT;
	Etcdserverpb__ResponseHeader header;
	AlarmList list;

	if (request->action == ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__GET)
		return call_go_on(call, alarm_answer);
	list.count = 0;
	/*
	 * The answer names the alarm if the alarm is active, or was active until this request (MAINT-3,
	 * MAINT-4).
	 */
	if (reply->value != 0)
		maintenance_add_alarm(&list, request->memberid, (uint32_t) request->alarm);
	header_fill_at(call->rpc, &header, reply->revision);
	response.header = &header;
	response.n_alarms = list.count;
	response.alarms = list.pointers;
	return call_answer_message(call, &response.base);
}

Status
maintenance_alarm(RpcCall *call)
{
	const Etcdserverpb__AlarmRequest *request = call->request;
	EntryAlarm alarm = {.action = (uint32_t) request->action,
						.alarm = (uint32_t) request->alarm,
						.member_id = request->memberid};

	call->on_reply = alarm_replied;
	return propose_body(call, ENTRY_ALARM, &alarm, sizeof(alarm));
}

/* ---- Status ---- */

#define ALARM_TEXT_BYTES 64
/* The longest name of a member in an error; the rest of it is cut off. */
#define NAME_SHOWN_MAX 128

typedef struct StatusText
{
	AlarmMember alarms[ALARMS_MAX];
	char text[ALARMS_MAX][ALARM_TEXT_BYTES];
	char awaited[2 * NAME_SHOWN_MAX];
	char progress[48];
	char conditions[CONDITION_COUNT][CONDITION_TEXT_BYTES];
	char *errors[ALARMS_MAX + OWN_ERRORS_MAX + CONDITION_COUNT + 1];
	size_t count;
} StatusText;

/* The member may be gone, or may have no name.  Then its id has to do. */
static void
name_awaited(const Snapshot *snapshot, uint64_t member_id, StatusText *text)
{
	char name[NAME_SHOWN_MAX];
	StoreMember member;

	snprintf(name, sizeof(name), "%" PRIx64, member_id);
	if (snapshot != NULL && store_next_member(snapshot, member_id - 1, &member) == RUSD_OK)
	{
		if (member.id == member_id && *member.name != '\0')
			snprintf(name, sizeof(name), "%s", member.name);
		store_member_free(&member);
	}
	snprintf(text->awaited, sizeof(text->awaited),
			 "waiting for member %s, which may have answered writes that this member lacks", name);
}

/* Lists the faults that are neither alarms nor conditions.  etcd reports only the first one. */
static void
list_errors(const Rpc *rpc, const ControlState *control, const Snapshot *snapshot,
			bool leader_known, ConditionEffect min_effect, StatusText *text)
{
	const Shm *shm = rpc->shm;
	WitnessSeen witness = {.names = 0};
	bool has_witness = link_see_witness(shm, rpc->now_ns, &witness);
	bool waits =
		has_witness && !leader_known && witness.names != 0 && control->term <= witness.term;
	bool warns = min_effect <= EFFECT_WARNING;
	uint32_t full = atomic_load_explicit(&shm->root->full, memory_order_relaxed);
	const struct
	{
		bool is_so;
		const char *text;
	} errors[OWN_ERRORS_MAX] = {
		{!leader_known, status_text(RUSD_NO_LEADER)},
		{(control->ills & ILL_FLUSH) != 0, "writing the log stands still"},
		{(control->ills & ILL_APPLY) != 0, "applying stands still"},
		{(control->ills & ILL_PAGES) != 0, "reading pages stands still"},
		{(control->ills & ILL_POSTMASTER) != 0, "the postmaster is stalled"},
		{shm_disk_is_full(shm), TEXT_DISK_FULL},
		{full == FULL_SERVES, TEXT_FULL_SERVES},
		{full == FULL_STOPS, TEXT_FULL_STOPS},
		{atomic_load_explicit(&shm->requests->audit_fails, memory_order_relaxed) != 0,
		 status_text(RUSD_AUDIT_FAILS)},
		{atomic_load_explicit(&shm->root->follows, memory_order_relaxed) != 0,
		 status_text(RUSD_FOLLOWING)},
		{warns && control->holds_witness != 0, TEXT_SERVES_ALONE},
		{warns && control->asked_witness != 0 && control->holds_witness == 0,
		 "this member has asked for the vote of the witness: the other one may not be able to take "
		 "over"},
		{waits, text->awaited},
		{warns && has_witness && witness.is_away, TEXT_WITNESS_AWAY},
	};

	if (waits)
		name_awaited(snapshot, witness.names, text);
	text->count = 0;
	for (size_t i = 0; i < lengthof(errors); i++)
		if (errors[i].is_so)
			text->errors[text->count++] = (char *) (uintptr_t) errors[i].text;
}

static void
list_conditions(const Rpc *rpc, ConditionEffect min_effect, StatusText *text)
{
	Conditions conditions;

	conditions_read(rpc->shm, rpc->now_ns, &conditions);
	for (Condition i = 0; i < CONDITION_COUNT; i++)
	{
		if (!conditions.is_raised[i] || condition_effect(i) < min_effect)
			continue;
		condition_describe(i, conditions.details[i], text->conditions[i]);
		text->errors[text->count++] = text->conditions[i];
	}
}

/*
 * Describes the alarms as etcd does.  A member id of 0 is left out, and an unknown type is written
 * as its number.
 */
static Status
maintenance_list_alarms(const Snapshot *snapshot, StatusText *list)
{
	uint32_t found = 0;
	Status status = RUSD_OK;

	if (snapshot->root.alarms != 0)
		status = store_alarms(snapshot, list->alarms, ALARMS_MAX, &found);
	for (uint32_t i = 0; i < Min(found, ALARMS_MAX); i++)
	{
		const AlarmMember *alarm = &list->alarms[i];
		const ProtobufCEnumValue *type = protobuf_c_enum_descriptor_get_value(
			&etcdserverpb__alarm_type__descriptor, (int) alarm->alarm);
		char *text = list->text[i];
		size_t at = 0;

		if (alarm->member_id != 0)
			at = (size_t) snprintf(text, ALARM_TEXT_BYTES, "memberID:%" PRIu64 " ",
								   alarm->member_id);
		if (type != NULL)
			snprintf(text + at, ALARM_TEXT_BYTES - at, "alarm:%s", type->name);
		else
			snprintf(text + at, ALARM_TEXT_BYTES - at, "alarm:%u", alarm->alarm);
		list->errors[list->count++] = text;
	}
	return status;
}

Status
maintenance_status(RpcCall *call)
{
	Rpc *rpc = call->rpc;
	const Etcdserverpb__StatusRequest *request = call->request;
	ConditionEffect min_effect = request->warnings ? EFFECT_WARNING : EFFECT_UNFIT;
	Etcdserverpb__StatusResponse response = ETCDSERVERPB__STATUS_RESPONSE__INIT;
	Etcdserverpb__DowngradeInfo downgrade = ETCDSERVERPB__DOWNGRADE_INFO__INIT;
	Etcdserverpb__ResponseHeader header;
	char version[32];
	SharedSnapshot *shared;
	const RootState *root;
	const ControlState *control = rpc_control(rpc);
	StatusText text;
	Status status = snapshot_for_read(call, true, &shared);
	Status leader = status == RUSD_OK ? leader_status(call, control) : status;

	if (leader != RUSD_OK && leader != RUSD_NO_LEADER)
		return leader;
	list_errors(rpc, control, &shared->snapshot, leader == RUSD_OK, min_effect, &text);
	status = store_cluster_version(&shared->snapshot, version, sizeof(version));
	if (status == RUSD_OK)
		status = maintenance_list_alarms(&shared->snapshot, &text);
	if (status == RUSD_DAMAGED || status == RUSD_IO)
	{
		version[0] = '\0';
		text.errors[text.count++] = (char *) (uintptr_t) "the store cannot be read";
	}
	else if (status != RUSD_OK)
		return status;
	list_conditions(rpc, min_effect, &text);
	root = &shared->snapshot.root;
	header_fill_at(rpc, &header, root->revision);
	response.header = &header;
	/* What this member knows about itself (MAINT-10). */
	response.version = (char *) (uintptr_t) ETCD_VERSION_STRING;
	response.dbsize =
		(int64_t) (atomic_load_explicit(&rpc->shm->positions->size_pages, memory_order_relaxed) *
				   PAGE_BYTES);
	response.dbsizeinuse = (int64_t) (root->pages_used * PAGE_BYTES);
	response.leader = leader == RUSD_OK ? control->leader_id : 0;
	/* The applied index may be ahead of the commit index that raft has published (MAINT-11). */
	response.raftindex = Max(control->commit_index, root->applied_index);
	response.raftterm = control->shown_term;
	response.raftappliedindex = root->applied_index;
	response.islearner = control->is_learner != 0;
	response.dbsizequota = config_quota_told();
	response.storageversion = version;
	response.n_errors = text.count;
	response.errors = text.errors;
	response.downgradeinfo = &downgrade;
	return call_answer_message(call, &response.base);
}

/* What a member that is not ready waits for.  Until then it cannot serve rusdctl activity. */
static const char *
startup_wait(const Shm *shm, const ControlState *control, StatusText *text)
{
	for (uint32_t slot = slot_next_live(shm, PROC_ESSENTIAL_COUNT);
		 slot < shm_first_backend(&shm->layout); slot = slot_next_live(shm, slot + 1))
	{
		const BackendArea *area = shm->areas[slot];
		uint64_t total = atomic_load(&area->work_all);

		if (atomic_load(&area->work) != WORK_SNAPSHOT_FETCH || total == 0)
			continue;
		snprintf(text->progress, sizeof(text->progress), "fetched %" PRIu64 "%% of a snapshot",
				 100 * Min(atomic_load(&area->work_done), total) / total);
		return text->progress;
	}
	if (control->leader_id == 0 && control->last_index == 0)
		return "waiting for the leader to contact this new member";
	if (control->leader_id == 0)
		return "waiting for a leader: a quorum of the members must be up and reachable";
	if (atomic_load(&shm->positions->applied_index) < control->commit_index)
		return "waiting for committed entries to be applied";
	if (atomic_load(&shm->root->declared) == DECLARED_FIRST)
		return "waiting until the new cluster has all its declared members: see the leader's log";
	if (control->is_learner && member_id_is_candidate(control->member_id))
		return "waiting to be promoted: a single voter waits for two learners that have caught up";
	return "waiting to catch up and to publish this member through Raft";
}

Status
maintenance_conditions(RpcCall *call, Bytes *lines)
{
	Rpc *rpc = call->rpc;
	const ControlState *control = rpc_control(rpc);
	StatusText *text = arena_alloc(&call->arena, sizeof(*text));
	size_t size = 1;
	char *buffer, *end;

	if (text == NULL)
		return RUSD_MEMORY_EXCEEDED;
	/* The store is not read, because it may not be open yet. */
	list_errors(rpc, control, NULL, leader_status(call, control) == RUSD_OK, EFFECT_NOTICE, text);
	list_conditions(rpc, EFFECT_NOTICE, text);
	if (!control->ready)
		text->errors[text->count++] = (char *) (uintptr_t) startup_wait(rpc->shm, control, text);
	for (size_t i = 0; i < text->count; i++)
		size += strlen(text->errors[i]) + 1;
	end = buffer = arena_alloc(&call->arena, size);
	if (buffer == NULL)
		return RUSD_MEMORY_EXCEEDED;
	for (size_t i = 0; i < text->count; i++)
		end += snprintf(end, size - (size_t) (end - buffer), "%s\n", text->errors[i]);
	*lines = (Bytes){(const uint8_t *) buffer, size - 1};
	return RUSD_OK;
}

/* ---- Defragment ---- */

static Status
defragment_replied(RpcCall *call, const Reply *reply)
{
	(void) reply;
	/* The answer has no header (MAINT-20). */
	return call_answer(call, call->rpc->scratch, 0);
}

/*
 * Decides whether the call may go on after the time limit T_req.  Defragmenting may take longer,
 * but finding a leader may not, nor a majority that takes the entry.  A leader that has lost its
 * majority leads no more when T_req is over.  An applier that has begun needs neither.
 */
static bool
may_defragment(const RpcCall *call)
{
	const BackendArea *applier = call->rpc->shm->areas[PROC_APPLIER];

	return call->list == LIST_REPLY && (rpc_control(call->rpc)->leader_id != 0 ||
										(atomic_load(&applier->work) == WORK_DEFRAGMENTATION &&
										 atomic_load(&applier->work_begun_ns) >= call->begun_ns));
}

Status
maintenance_defragment(RpcCall *call)
{
	call->on_reply = defragment_replied;
	call->goes_on = may_defragment;
	return propose(call, ENTRY_DEFRAGMENT, call->rpc->scratch, sizeof(EntryHeader), 0);
}

/* ==== Snapshot: the state of the store as a database file of etcd, MAINT-50 to MAINT-55 ==== */

/*
 * First the length of the file is measured, in slices.  Then the file is made while the client
 * takes it, straight from the pages of the store.  During all that time the call holds a snapshot.
 * If the snapshot must be released to make room in the store, the client gets an error.  Runs in
 * backends.
 */

#define BLOB_BYTES (32 * 1024)
#define DIGEST_BYTES 32
#define VERSION_BYTES 32

enum
{
	FIELD_REMAINING = 2,
	FIELD_BLOB = 3,
	FIELD_VERSION = 4
};

/*
 * The most bytes that a message has besides its blob.  HEAD_MAX counts remaining_bytes, and the tag
 * and the length of the blob.  TAIL_MAX counts the version, and a header with a revision.
 */
#define HEAD_MAX (1 + 10 + 1 + 5)
#define TAIL_MAX (2 + VERSION_BYTES + 2 + 1 + 10)

typedef struct FileStream
{
	NetSource source;
	RpcCall *call;
	Export *export;
	uint64_t left; /* bytes of the file that are still to come in later messages */
	/* The message that is being sent. */
	uint64_t of_file; /* bytes of the file that this message still has to send */
	/* what the message has before the bytes of the file; in the last message also the digest */
	Bytes head;
	Bytes tail; /* what the message has after the bytes of the file */
	uint8_t small[HEAD_MAX + DIGEST_BYTES + TAIL_MAX];
	uint8_t suffix[TAIL_MAX]; /* the fields at the end of each message */
	size_t suffix_length;
	uint64_t leader_ns; /* when the call began, or last saw a leader or an election */
} FileStream;

/* ---- the messages ---- */

static Status
snapshot_stream_may_go_on(const FileStream *stream)
{
	if (stream->call->ending != RUSD_OK)
		return stream->call->ending;
	return answer_may_continue(stream->call);
}

static Status
snapshot_stream_next(NetSource *source, uint8_t *buffer, size_t max, NetMessage *message)
{
	FileStream *stream = (FileStream *) source;
	Status status = snapshot_stream_may_go_on(stream);
	uint8_t *at = stream->small;

	(void) buffer;
	(void) max;
	*message = (NetMessage){.last = stream->left == 0};
	if (status == RUSD_OK && message->last)
	{
		/* The client already has the whole file, and gets its digest. */
		at = put_frame(at, FIELD_BLOB, DIGEST_BYTES);
		export_digest(stream->export, at);
		at += DIGEST_BYTES;
	}
	else if (status == RUSD_OK)
	{
		stream->of_file = Min(stream->left, BLOB_BYTES);
		stream->left -= stream->of_file;
		at = put_varint_field(at, FIELD_REMAINING, stream->left);
		at = put_frame(at, FIELD_BLOB, stream->of_file);
	}
	stream->head = (Bytes){stream->small, (size_t) (at - stream->small)};
	stream->tail = (Bytes){stream->suffix, stream->suffix_length};
	message->length = stream->head.length + stream->of_file + stream->tail.length;
	if (status != RUSD_OK || message->last)
		stream->call->answer.status = status;
	return status;
}

/* Shares the iteration's slice with the ranges that are being sent [rpc-25]. */
static Status
snapshot_stream_export(FileStream *stream, uint8_t *buffer, size_t max, size_t *got)
{
	Rpc *rpc = stream->call->rpc;
	uint64_t work = rpc->access->work;
	Status status = limit_is_spent(&rpc->keys_left) ? RUSD_AGAIN
													: export_pull(stream->export, buffer, max, got);

	limit_spend(&rpc->keys_left, (rpc->access->work - work) / KEYS_PER_LOOKUP);
	return status;
}

static Status
snapshot_stream_pull(NetSource *source, uint8_t *buffer, size_t max, size_t *got)
{
	FileStream *stream = (FileStream *) source;
	size_t done = bytes_take(&stream->head, buffer, max);
	size_t part = 0;
	Status status = RUSD_OK;

	if (stream->of_file > 0 && done < max)
	{
		status = snapshot_stream_may_go_on(stream);
		if (status == RUSD_OK)
			status = snapshot_stream_export(stream, buffer + done, Min(stream->of_file, max - done),
											&part);
		if (status != RUSD_OK)
		{
			status = status == RUSD_END ? RUSD_DAMAGED : status;
			part = 0;
		}
		stream->of_file -= part;
	}
	done += part;
	if (status == RUSD_OK && stream->of_file == 0)
		done += bytes_take(&stream->tail, buffer + done, max - done);
	*got = done;
	if (status == RUSD_AGAIN)
		return done > 0 ? RUSD_OK : call_yield(stream->call);
	if (status != RUSD_OK)
		stream->call->answer.status = status;
	return status;
}

/* ---- the call ---- */

/* Frees what the stream has outside of the call's arena. */
static void
snapshot_stream_give_back(FileStream *stream)
{
	if (stream->export != NULL)
		export_end(stream->export);
	snapshot_let_go(stream->call);
}

static void
snapshot_stream_close(NetSource *source)
{
	FileStream *stream = (FileStream *) source;
	RpcCall *call = stream->call;

	observe(call->rpc->area, FILE_SENT, clock_os.monotonic_ns(&clock_os) - call->begun_ns);
	snapshot_stream_give_back(stream);
	call_drop(call, HOLD_SOURCE);
}

/* Runs if the client goes away while the file is being measured. */
static void
measuring_gone(RpcCall *call)
{
	snapshot_stream_give_back(call->state);
}

static Status
measure_slice(RpcCall *call)
{
	FileStream *stream = call->state;
	Status status = snapshot_stream_may_go_on(stream);

	if (status == RUSD_OK)
		status = export_measure(stream->export, &stream->left);
	if (status == RUSD_AGAIN)
	{
		call_to_list(call, LIST_SLICE);
		return RUSD_OK;
	}
	call->on_gone = NULL;
	if (status != RUSD_OK)
	{
		snapshot_stream_give_back(stream);
		return status;
	}
	return call_answer_stream(call, &stream->source, false);
}

/*
 * A member without a leader first waits for one, long enough for every other member's election
 * timeout to expire.  The wait ends before the call would time out.
 */
static bool
has_lost_quorum(RpcCall *call)
{
	Rpc *rpc = call->rpc;
	const ControlState *control = rpc_control(rpc);
	FileStream *stream = call->state;

	if (control->leader_id != 0 || control->is_electing)
		stream->leader_ns = rpc->now_ns;
	return control->leader_id == 0 &&
		   rpc->now_ns >= Min(stream->leader_ns + rpc->election_ns * 3 / 2,
							  call->begun_ns + rpc->request_limit_ns - NS_PER_S);
}

static Status
snapshot_overdue(RpcCall *call)
{
	return call->rpc->now_ns - call->begun_ns >= call->rpc->request_limit_ns
			   ? RUSD_SNAPSHOT_UNCONFIRMED
			   : RUSD_AGAIN;
}

/*
 * Each message has the storage version (MAINT-52).  A header without a term marks a state that no
 * leader has confirmed (D74).
 */
static Status
make_suffix(FileStream *stream, const Snapshot *snapshot, bool is_unconfirmed)
{
	char version[VERSION_BYTES];
	uint8_t *at = stream->suffix;
	Status status = store_cluster_version(snapshot, version, sizeof(version));

	if (status == RUSD_OK && version[0] != '\0')
		at = put_bytes_field(at, FIELD_VERSION, version, strlen(version));
	if (is_unconfirmed)
		at += header_encode(NULL, snapshot->root.revision, at);
	stream->suffix_length = (size_t) (at - stream->suffix);
	return status;
}

/* The read is linearizable, unless the quorum is lost: then this may be the last copy of the data. */
static Status
snapshot_stream_begin(RpcCall *call)
{
	FileStream *stream = call->state;
	SharedSnapshot *shared;
	Status status = snapshot_for_read(call, false, &shared);
	bool is_unconfirmed = status == RUSD_AGAIN && has_lost_quorum(call);

	if (is_unconfirmed)
		status = snapshot_for_read(call, true, &shared);
	call->last_word = status == RUSD_AGAIN && !call->waits_for_others ? snapshot_overdue : NULL;
	if (status != RUSD_OK)
		return status;
	stream->source = (NetSource){
		.pull = snapshot_stream_pull, .close = snapshot_stream_close, .next = snapshot_stream_next};
	call->on_gone = measuring_gone;
	call->bounded = false;
	snapshot_take(call, shared);
	status = make_suffix(stream, &shared->snapshot, is_unconfirmed);
	if (status == RUSD_OK)
		status = export_create(&shared->snapshot, &call->arena, &stream->export);
	if (status == RUSD_OK)
		return call_go_on(call, measure_slice);
	call->on_gone = NULL;
	snapshot_stream_give_back(stream);
	return status;
}

Status
maintenance_snapshot(RpcCall *call)
{
	FileStream *stream = arena_zalloc(&call->arena, sizeof(*stream));

	if (stream == NULL)
		return RUSD_MEMORY_EXCEEDED;
	stream->call = call;
	stream->leader_ns = call->rpc->now_ns;
	call->state = stream;
	call->keeps = true;
	return call_go_on(call, snapshot_stream_begin);
}

/* ==== the service grpc.health.v1.Health ==== */

/*
 * A server that can answer at all is SERVING.  So the status does not change while a stream is
 * open: Watch sends it once, and then only keeps the stream open.
 */

#define SERVING GRPC__HEALTH__V1__HEALTH_CHECK_RESPONSE__SERVING_STATUS__SERVING
#define SERVICE_UNKNOWN GRPC__HEALTH__V1__HEALTH_CHECK_RESPONSE__SERVING_STATUS__SERVICE_UNKNOWN

/* Length of a HealthCheckResponse in bytes: a tag, and a status below 128. */
#define MESSAGE_BYTES 2

typedef struct HealthWatch
{
	SmallSource small;
	uint8_t message[MESSAGE_BYTES];
	bool begun;
} HealthWatch;

Status
health_check(RpcCall *call)
{
	const Grpc__Health__V1__HealthCheckRequest *request = call->request;
	Grpc__Health__V1__HealthCheckResponse response = GRPC__HEALTH__V1__HEALTH_CHECK_RESPONSE__INIT;

	if (request->service[0] != '\0')
		return call_answer_failure(call, GRPC_NOT_FOUND, "unknown service");
	response.status = SERVING;
	return call_answer_message(call, &response.base);
}

Status
health_list(RpcCall *call)
{
	Grpc__Health__V1__HealthListResponse response = GRPC__HEALTH__V1__HEALTH_LIST_RESPONSE__INIT;
	Grpc__Health__V1__HealthListResponse__StatusesEntry entry =
		GRPC__HEALTH__V1__HEALTH_LIST_RESPONSE__STATUSES_ENTRY__INIT;
	Grpc__Health__V1__HealthCheckResponse check = GRPC__HEALTH__V1__HEALTH_CHECK_RESPONSE__INIT;
	Grpc__Health__V1__HealthListResponse__StatusesEntry *entries[] = {&entry};

	check.status = SERVING;
	entry.value = &check;
	response.n_statuses = lengthof(entries);
	response.statuses = entries;
	return call_answer_message(call, &response.base);
}

static Status
watch_next(NetSource *source, uint8_t *buffer, size_t max, NetMessage *message)
{
	HealthWatch *watch = (HealthWatch *) source;
	RpcCall *call = watch->small.call;

	if (call->ending != RUSD_OK)
		return call->answer.status = call->ending;
	if (watch->begun)
		return RUSD_AGAIN;
	watch->begun = true;
	*message = (NetMessage){0};
	small_source_begin(&watch->small, buffer, max, message);
	return RUSD_OK;
}

Status
health_watch(RpcCall *call)
{
	const Grpc__Health__V1__HealthCheckRequest *request = call->request;
	Grpc__Health__V1__HealthCheckResponse response = GRPC__HEALTH__V1__HEALTH_CHECK_RESPONSE__INIT;
	HealthWatch *watch = arena_zalloc(&call->arena, sizeof(*watch));

	if (watch == NULL)
		return RUSD_MEMORY_EXCEEDED;
	response.status = request->service[0] == '\0' ? SERVING : SERVICE_UNKNOWN;
	Check(grpc__health__v1__health_check_response__get_packed_size(&response) == MESSAGE_BYTES);
	(void) grpc__health__v1__health_check_response__pack(&response, watch->message);
	watch->small = (SmallSource){
		.source = {.pull = small_source_pull, .close = small_source_close, .next = watch_next},
		.call = call,
		.rest = {watch->message, MESSAGE_BYTES}};
	return call_answer_stream(call, &watch->small.source, true);
}
