/*
 * witness.c
 *	  Process peer, for the link to the witness: asks it what raft wants to know.
 *
 * raft puts a PRE_VOTE or a VOTE into the ring of the link, as for any other member.  This process makes
 * requests for the record of the witness of it, and puts the answer into raft's ring (witness/talk.h).
 * It has one question at a time.  A newer one takes the place of those that still wait, and a question
 * without an answer is dropped: raft asks again.
 *
 * The record lies on a server, or in a directory that the members have mounted.  Such a directory may
 * hang for any time, and only this process with it.
 *
 * While raft has no requests, this process checks the record (witness/check.h).  Each member thus
 * knows whether the witness could vote, and has a connection when it needs one.
 *
 * After --force-new-cluster, a separate process uses the same transport to fence the old record.
 *
 * src/backend/replication/peer/witness.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

#include "base/activity/metrics.h"
#include "base/format/entry.h"
#include "base/ipc/area.h"
#include "base/ipc/condition.h"
#include "base/ipc/control.h"
#include "base/ipc/latch.h"
#include "base/ipc/link.h"
#include "base/ipc/marks.h"
#include "base/ipc/positions.h"
#include "base/ipc/requests.h"
#include "base/ipc/root.h"
#include "base/port/largestatic.h"
#include "base/utils/log.h"
#include "network/sandbox/confine.h"
#include "peer_int.h"
#include "replication/history/fence.h"
#include "replication/history/identity.h"
#include "replication/peer/probe.h"
#include "replication/witness/check.h"
#include "replication/witness/talk.h"
#include "storage/pagecache/checkpoint.h"
#include "storage/store/store.h"
#include "storage/wal/recovery.h"

/* A witness that has not answered a request within this time, or two election timeouts, is away. */
#define ANSWER_LEAST_MS 2000
/* The interval between checks while the witness is healthy, and while it is not. */
#define LOOK_MS 30000
#define LOOK_AGAIN_MS 5000
/* After a membership change the members need a few quick checks to see each other's writes. */
#define QUICK_CHECK_MS 250
#define QUICK_CHECKS 12
#define FENCE_RETRY_MS 1000
#define REPLAY_POLL_MS 5
#define FENCE_WARN_EVERY 60 /* attempts */
/* Programs of a lower level write no confirmation. */
#define LEVEL_CONFIRMS 12
/* While the store does not have the witness yet, this process looks there so often. */
#define STORE_LOOK_MS 20

typedef struct Asker
{
	uint64_t to;
	ConfigUrl server;
	char directory[CONFIG_URL_SIZE]; /* the path of the directory; "": it is a server */
	PageAccess access;
	PeerRoute route;
	PeerWire wire;
	WitnessTalk talk;
	WitnessCheck check;
	uint32_t quick_checks; /* how many remain */
	bool is_copy; /* the data directory may lack writes that this member has acknowledged */
	bool has_question;
	RaftMessage question; /* the newest one of raft */
	uint64_t look_ns;     /* when this process reads the record by itself */
	/* The request that is under way. */
	const WitnessRequest *request;
	WitnessReply reply;
	bool has_reply;
	bool has_ended;
	bool was_denied; /* it has failed, and certainly written nothing */
	/* What the log has been told. */
	char error[STREAM_ERROR_SIZE]; /* why the witness has not answered last */
	bool told_away;
	uint64_t told_names;
} Asker;

/* ---- where the record is --------------------------------------------------------------------- */

/* Nobody can change the URL of a witness, so it is read once. */
static bool
find_url(Asker *asker, char text[CONFIG_URL_SIZE])
{
	StoreMember member = {.id = 0};
	Snapshot snapshot;
	bool found = false;

	if (snapshot_pin(&asker->access, &snapshot) != RUSD_OK)
		return false;
	if (store_next_member(&snapshot, asker->to - 1, &member) == RUSD_OK)
	{
		found = member.id == asker->to && member.peer_url_count == 1 &&
				strncmp(member.peer_urls[0], WITNESS_URL, strlen(WITNESS_URL)) == 0;
		if (found)
			snprintf(text, CONFIG_URL_SIZE, "%s", member.peer_urls[0] + strlen(WITNESS_URL));
		store_member_free(&member);
	}
	snapshot_unpin(&snapshot);
	return found;
}

static bool
witness_use_url(Asker *asker, const char *url)
{
	witness_name(my_shm->recovered->cluster_id, asker->to, asker->talk.name);
	peer_route_to(&asker->route, &asker->access, asker->to, "witness");
	*asker->directory = '\0';
	if (strncmp(url, WITNESS_URL_FILE "/", strlen(WITNESS_URL_FILE "/")) != 0)
		return config_urls(url, &asker->server, 1) == 1;
	snprintf(asker->directory, sizeof(asker->directory), "%s", url + strlen(WITNESS_URL_FILE));
	/* While a file system hangs, only a signal without a handler ends the process. */
	(void) signal(SIGTERM, SIG_DFL);
	return true;
}

static bool
witness_find(Asker *asker)
{
	char text[CONFIG_URL_SIZE];

	/* The store lags behind the configuration, most of all after a start.  raft may need the witness soon. */
	for (uint64_t waited_ms = 0; !find_url(asker, text) || !witness_use_url(asker, text);
		 waited_ms += STORE_LOOK_MS)
	{
		if (stop_requested)
			return false;
		if (waited_ms == LOOK_MS)
			log_warn("could not read the URL of the witness from the member list: retrying",
					 LOG_ID("witness-id", asker->to));
		(void) latch_wait(my_latch, STORE_LOOK_MS, WAIT_EVENT_WITNESS);
		latch_reset(my_latch);
	}
	return true;
}

/* ---- a request to a server ------------------------------------------------------------------- */

static void
peer_witness_on_message(void *arg, const uint8_t *data, size_t length)
{
	Asker *asker = arg;

	asker->has_reply =
		witness_reply_read((Bytes){data, length}, asker->request, &asker->reply) == RUSD_OK;
	if (!asker->has_reply)
		snprintf(asker->error, sizeof(asker->error), "invalid response");
}

static void
peer_witness_on_end(void *arg, int grpc_code, const char *text)
{
	Asker *asker = arg;

	asker->has_ended = true;
	if (grpc_code == 0)
		return;
	asker->has_reply = false;
	snprintf(asker->error, sizeof(asker->error), "%s", text);
}

/* Begins a call, over a new connection if there is none. */
static Status
peer_witness_begin(Asker *asker)
{
	const NetLinkHandlers handlers = {
		.arg = asker, .on_message = peer_witness_on_message, .on_end = peer_witness_on_end};
	const char *path = witness_request_path(asker->request);
	char authority[CONFIG_URL_SIZE];

	config_url_authority(&asker->server, authority);
	if (asker->wire.link != NULL)
		return net_link_dial_again(asker->wire.link, authority, path, NULL, 0);
	peer_route_only(&asker->route, &asker->server);
	if (peer_reach(&asker->route, &asker->wire) != RUSD_OK)
	{
		snprintf(asker->error, sizeof(asker->error), "%s", asker->route.error);
		return RUSD_IO;
	}
	peer_route_leads(&asker->route);
	return net_link_dial(authority, path, NULL, 0, &handlers, WITNESS_MESSAGE_MAX,
						 &asker->wire.link);
}

static uint64_t
answer_limit_ns(void)
{
	return (uint64_t) Max(ANSWER_LEAST_MS, 2 * config.election_timeout) * NS_PER_MS;
}

static Status
ask_server(Asker *asker)
{
	PeerWire *wire = &asker->wire;
	uint8_t message[WITNESS_MESSAGE_MAX];
	Bytes bytes = {message, witness_request_write(asker->request, message)};
	uint64_t now, end;

	if (peer_witness_begin(asker) != RUSD_OK || net_link_put(wire->link, &bytes, 1) != RUSD_OK)
		return RUSD_IO;
	net_link_finish(wire->link);
	snprintf(asker->error, sizeof(asker->error), "timed out or connection closed");
	end = clock_os.monotonic_ns(&clock_os) + answer_limit_ns();
	while (!asker->has_ended && !wire->is_lost && !stop_requested &&
		   (now = clock_os.monotonic_ns(&clock_os)) < end)
	{
		bool is_blocked = peer_wire_flush(wire);

		if (!wire->is_lost)
			peer_wire_wait(wire, is_blocked, (int) ((end - now) / NS_PER_MS) + 1,
						   WAIT_EVENT_WITNESS);
	}
	return asker->has_ended && asker->has_reply ? RUSD_OK : RUSD_IO;
}

/* ---- any request ----------------------------------------------------------------------------- */

/*
 * Until the next connection, somebody may set the witness back.  Then other records have the same numbers
 * (witness/talk.h).
 */
static void
drop_connection(Asker *asker)
{
	peer_wire_close(&asker->wire);
	asker->talk.known = (WitnessStored){.number = 0};
}

static Status
ask_directory(Asker *asker)
{
	int directory = open(asker->directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	Status status = RUSD_IO;

	if (directory >= 0)
		status = witness_store_serve(directory, asker->request, &asker->reply);
	asker->was_denied = status == RUSD_IO && (errno == EACCES || errno == EPERM || errno == EROFS);
	if (status != RUSD_OK)
		snprintf(asker->error, sizeof(asker->error), "%s",
				 status == RUSD_IO ? strerror(errno) : status_text(status));
	if (directory >= 0)
		close(directory);
	return status;
}

/*
 * Returns RUSD_OK with asker->reply.  After any other status the connection is closed, and nobody knows
 * whether the witness has done what the request says.
 */
static Status
ask_witness(Asker *asker, const WitnessRequest *request)
{
	Status status;

	count(my_area, COUNTER_WITNESS_REQUESTS, 1);
	asker->request = request;
	asker->has_reply = asker->has_ended = asker->was_denied = false;
	status = *asker->directory != '\0' ? ask_directory(asker) : ask_server(asker);
	if (status != RUSD_OK)
		drop_connection(asker);
	return status;
}

/* ---- what others see ------------------------------------------------------------------------- */

/* Raises or clears a condition, and logs each change. */
static void
note_condition(const Asker *asker, Condition condition, bool is_raised, uint64_t detail)
{
	char text[CONDITION_TEXT_BYTES];

	condition_describe(condition, detail, text);
	if (is_raised && condition_raise(my_area, condition, detail))
		log_warn("found a problem with the witness", LOG_ID("witness-id", asker->to),
				 LOG_TEXT("problem", text),
				 LOG_TEXT("error", condition == CONDITION_WITNESS_READ_ONLY ? asker->error : ""));
	else if (!is_raised && condition_clear(my_area, condition))
		log_info("a problem with the witness has cleared", LOG_ID("witness-id", asker->to),
				 LOG_TEXT("condition", condition_name(condition)));
}

static bool
witness_is_learner(const Asker *asker)
{
	const RaftConfiguration *configuration = &asker->check.configuration;
	uint32_t position = raft_configuration_find(configuration, asker->to);

	return position < configuration->member_count &&
		   (configuration->members[position].is_learner & MEMBER_LEARNER) != 0;
}

/*
 * A leader that holds the vote would acknowledge writes without asking again, so a fence stops it.
 * Any other member can serve only in a majority that does not include the witness.  It keeps
 * running: forcing a copy of a data directory must not take down the original cluster.
 */
static void
note_health(const Asker *asker, WitnessHealth health)
{
	bool is_missing = health == WITNESS_MISSING;
	bool is_learner = witness_is_learner(asker);
	ControlState control;

	shm_control_read(my_shm, &control);
	if (health == WITNESS_FENCED && control.holds_witness)
		log_stop(
			"the witness is fenced because another member was started with --force-new-cluster: "
			"this member stops, and may hold writes that the forced cluster lacks; to join that "
			"cluster, run rusdctl set-aside, which keeps its data, and add it again",
			LOG_ID("witness-id", asker->to),
			LOG_UNSIGNED("local-commit-index", control.commit_index));
	note_condition(asker, CONDITION_WITNESS_FENCED, health == WITNESS_FENCED, CONDITION_NO_DETAIL);
	note_condition(asker, CONDITION_WITNESS_READ_ONLY, health == WITNESS_READ_ONLY,
				   CONDITION_NO_DETAIL);
	note_condition(asker, CONDITION_WITNESS_LOST,
				   health == WITNESS_CORRUPT || (is_missing && !is_learner), CONDITION_NO_DETAIL);
	note_condition(asker, CONDITION_WITNESS_NO_RECORD,
				   is_missing && is_learner && asker->quick_checks == 0, CONDITION_NO_DETAIL);
}

/* During a rolling upgrade, a missing confirmation is no sign of a fault. */
static bool
should_have_confirmed(const Asker *asker, uint64_t member_id)
{
	const BackendArea *link = link_area_to(my_shm, member_id);

	return witness_is_learner(asker) || atomic_load(&my_shm->root->level) >= LEVEL_CONFIRMS ||
		   (link != NULL && atomic_load(&link->link_level) >= LEVEL_CONFIRMS);
}

/* `member_id` is the member that this one has to wait for, or 0. */
static void
note_names(Asker *asker, uint64_t member_id)
{
	atomic_store_explicit(&my_area->witness_names, member_id, memory_order_relaxed);
	if (member_id != 0 && member_id != asker->told_names)
		log_warn("waiting for a member that may have acknowledged writes which this member lacks",
				 LOG_ID("remote-peer-id", member_id), LOG_ID("witness-id", asker->to));
	asker->told_names = member_id;
}

static void
note_outcome(Asker *asker, bool has_answered)
{
	uint64_t now = clock_os.monotonic_ns(&clock_os);

	if (has_answered)
	{
		atomic_store_explicit(&my_area->link_answered_ns, now, memory_order_relaxed);
		atomic_store_explicit(&my_area->witness_asked_ns, 0, memory_order_relaxed);
		if (asker->told_away)
			log_info("the witness is reachable again", LOG_ID("witness-id", asker->to));
	}
	else if (!asker->told_away && !stop_requested)
		log_warn("the witness does not answer", LOG_ID("witness-id", asker->to),
				 LOG_TEXT("error", asker->error));
	asker->told_away = !has_answered;
}

static void
note_asking(void)
{
	if (atomic_load_explicit(&my_area->witness_asked_ns, memory_order_relaxed) == 0)
		atomic_store_explicit(&my_area->witness_asked_ns, clock_os.monotonic_ns(&clock_os),
							  memory_order_relaxed);
}

/* ---- questions ------------------------------------------------------------------------------- */

/* Returns the member whose log this one would have to show, by the record as it was last read, or 0. */
static uint64_t
awaited_member(const Asker *asker)
{
	const char *text = asker->talk.known.text;
	WitnessRecord record;

	if (witness_text_read(text, strlen(text), &record) != RUSD_OK ||
		record.member == asker->question.from || record.term < asker->question.log_term)
		return 0;
	return record.member;
}

static void
tell_raft(const RaftMessage *answer)
{
	alignas(8) uint8_t head[PEER_FRAME_HEAD_MAX];
	PeerMessage message = {.kind = PEER_RAFT, .raft = *answer};

	Check(peer_frame_encode(&message, 0, head) == sizeof(PeerFrame));
	peer_report((const PeerFrame *) (const void *) head, (Bytes){NULL, 0});
}

static Status
discuss(Asker *asker, RaftMessage *answer)
{
	WitnessRequest request;
	Status status;

	/* A directory has no connection that would end when somebody sets it back. */
	if (*asker->directory != '\0')
		drop_connection(asker);
	witness_talk_ask(&asker->talk, &asker->question, &request);
	do
	{
		status = ask_witness(asker, &request);
		if (status != RUSD_OK)
			return RUSD_IO;
		status = witness_talk_take(&asker->talk, &asker->reply, &request, answer);
	} while (status == RUSD_AGAIN && !stop_requested);
	return status;
}

static void
answer_question(Asker *asker)
{
	bool was_connected = asker->wire.link != NULL;
	RaftMessage answer;
	Status status;

	asker->has_question = false;
	note_asking();
	status = discuss(asker, &answer);
	/* The witness may have closed the old connection, or may have been started again. */
	if (status == RUSD_IO && was_connected && !stop_requested)
		status = discuss(asker, &answer);
	note_outcome(asker, status != RUSD_IO);
	if (status == RUSD_OK)
	{
		if (answer.kind == MESSAGE_VOTE_ANSWER && !answer.reject)
			count(my_area, COUNTER_WITNESS_VOTES, 1);
		atomic_store_explicit(&my_area->witness_term, answer.term, memory_order_relaxed);
		note_names(asker, answer.reject ? awaited_member(asker) : 0);
		tell_raft(&answer);
	}
	else
		asker->look_ns = Min(asker->look_ns, clock_os.monotonic_ns(&clock_os) +
												 (uint64_t) LOOK_AGAIN_MS * NS_PER_MS);
	if (status == RUSD_NOT_FOUND || status == RUSD_DAMAGED)
	{
		note_names(asker, 0);
		note_health(asker, witness_health_of(&asker->talk.known));
	}
}

/* Keeps the newest question.  raft sends nothing else to a witness, and nothing that has entries. */
static void
witness_take_questions(Asker *asker)
{
	alignas(8) uint8_t bytes[LINK_PIECE_MAX];
	PeerMessage message;
	LinkPiece piece;

	while (link_peek(my_shm, my_slot, &piece) == RUSD_OK)
	{
		Check(piece.length <= sizeof(bytes));
		link_accept(my_shm, my_slot, &piece, bytes);
		if (piece.length != piece.total_length ||
			peer_frame_decode(bytes, piece.length, &message) != RUSD_OK ||
			message.kind != PEER_RAFT ||
			(message.raft.kind != MESSAGE_PRE_VOTE && message.raft.kind != MESSAGE_VOTE))
			continue;
		if (!witness_check_admits(&asker->check, &message.raft))
		{
			asker->look_ns = 0;
			continue;
		}
		asker->question = message.raft;
		asker->has_question = true;
	}
}

/* [raft-15] Has this member flushed what the question depends on?  If not, walwriter wakes this process. */
static bool
may_ask(const Asker *asker)
{
	const _Atomic uint64_t *flushed = &my_shm->positions->flushed;

	if (atomic_load_explicit(flushed, memory_order_acquire) >= asker->question.depends_on)
		return true;
	marks_set(my_shm->flush_marks, my_slot);
	return atomic_load_explicit(flushed, memory_order_seq_cst) >= asker->question.depends_on;
}

/*
 * A member that is ready has applied an entry of this start, so it lacks nothing that the other member
 * has.  An operator who knows that the copy is the newest one deletes the file.
 */
static void
judge_directory(Asker *asker)
{
	ControlState control;
	bool was_copy = asker->is_copy;

	shm_control_read(my_shm, &control);
	asker->is_copy = !control.ready && original_is_another();
	if (!asker->is_copy)
	{
		(void) condition_clear(my_area, CONDITION_WITNESS_COPY);
		if (original_is_this())
			return;
		/* The sandbox forbids recreating a deleted file.  The next process does it at its start. */
		if (was_copy)
			_exit(0);
		log_warn(
			"could not record the identity of the data directory: an outdated copy of it would "
			"not be detected",
			LOG_TEXT("file", ORIGINAL_FILE));
	}
	else if (condition_raise(my_area, CONDITION_WITNESS_COPY, CONDITION_NO_DETAIL))
		log_warn("this data directory is a copy and may lack writes: start the other member, or "
				 "delete the file if this member has not run since the copy was made",
				 LOG_TEXT("file", ORIGINAL_FILE));
}

/* ---- checks ---------------------------------------------------------------------------------- */

static void
begin_check_if_due(Asker *asker, uint64_t now_ns)
{
	RaftConfiguration configuration;

	if (!node_members(my_shm, &configuration))
		(void) shm_configuration_read(my_shm, &configuration);
	if (configuration.index != asker->check.configuration.index)
		asker->quick_checks = QUICK_CHECKS;
	else if (asker->check.step != CHECK_IDLE || now_ns < asker->look_ns)
		return;
	witness_check_begin(&asker->check, &configuration);
	if (witness_is_learner(asker))
		(void) condition_raise(my_area, CONDITION_WITNESS_NOT_PROMOTED, CONDITION_NO_DETAIL);
	else
		(void) condition_clear(my_area, CONDITION_WITNESS_NOT_PROMOTED);
}

static void
report_check(Asker *asker)
{
	const WitnessCheck *check = &asker->check;
	uint32_t pause_ms = LOOK_AGAIN_MS;
	ControlState control;

	note_outcome(asker, check->health != WITNESS_UNKNOWN);
	if (check->health != WITNESS_UNKNOWN)
	{
		note_health(asker, check->health);
		if (check->unconfirmed == 0 || asker->quick_checks == 0)
			note_condition(asker, CONDITION_WITNESS_UNCONFIRMED,
						   check->unconfirmed != 0 &&
							   should_have_confirmed(asker, check->unconfirmed),
						   check->unconfirmed);
	}
	shm_control_read(my_shm, &control);
	if (control.leader_id != 0)
		note_names(asker, 0);
	if (check->health == WITNESS_USABLE && check->unconfirmed == 0)
		pause_ms = LOOK_MS;
	else if (asker->quick_checks > 0)
	{
		asker->quick_checks--;
		pause_ms = QUICK_CHECK_MS;
	}
	asker->look_ns = clock_os.monotonic_ns(&clock_os) + peer_jitter(pause_ms) * NS_PER_MS;
}

/* Sends one request only, so that a vote never waits for a whole check. */
static void
continue_check(Asker *asker)
{
	WitnessCheck *check = &asker->check;
	bool may_retry = asker->wire.link != NULL && check->step != CHECK_CREATE;

	note_asking();
	if (ask_witness(asker, &check->request) == RUSD_OK)
	{
		note_outcome(asker, true);
		if (strcmp(check->request.name, asker->talk.name) == 0)
			asker->talk.known = asker->reply.stored;
		witness_check_take(check, &asker->reply);
	}
	else if (!may_retry) /* otherwise the old connection may just have been closed */
		witness_check_failed(check, asker->was_denied);
	if (check->step == CHECK_IDLE && !stop_requested)
		report_check(asker);
}

/* ---- fencing --------------------------------------------------------------------------------- */

/* Does the cluster from before the forcing still have a member at this member's peer URL? */
static bool
original_is_running(PageAccess *access)
{
	PeerPlaces *places = LARGE_STATIC(PeerPlaces);
	ProbeReport *report = LARGE_STATIC(ProbeReport);
	char error[PEER_ASK_ERROR_SIZE];
	RootHistory history;

	/* The fork and this member's URLs are known once the WAL is replayed. */
	while (atomic_load(&my_shm->positions->applied_index) <
			   my_shm->recovered->hard_state.commit_index ||
		   !shm_history_read(my_shm, &history))
	{
		if (stop_requested)
			_exit(1);
		(void) latch_wait(my_latch, REPLAY_POLL_MS, WAIT_EVENT_WITNESS);
		latch_reset(my_latch);
	}
	peer_places_find(places, access, my_shm->recovered->member_id);
	for (uint32_t i = 0; i < places->stored_count && history.parent != 0; i++)
		if (probe_send(&places->urls[i], NULL, probe_timeout_ms(), report, error) == RUSD_OK &&
			report->state == PROBE_MEMBER && report->history_id == history.parent)
			return true;
	return false;
}

/* Returns NULL on success, and otherwise the reason. */
static const char *
fence_record(Asker *asker)
{
	WitnessRequest request = {.replaces = false};
	char url[CONFIG_URL_SIZE];
	Status status;

	if (original_is_running(&asker->access))
	{
		log_warn("not fencing the witness: this member is a copy, and the witness belongs to the "
				 "original, which still runs",
				 LOG_ID("witness-id", asker->to));
		return fence_remove(my_fs, asker->to) == RUSD_OK ? NULL : "could not remove the file";
	}
	if (fence_read_url(my_fs, asker->to, url) != RUSD_OK || !witness_use_url(asker, url))
		return "could not read a URL from the file";
	memcpy(request.name, asker->talk.name, sizeof(request.name));
	do
	{
		if (ask_witness(asker, &request) != RUSD_OK)
			return asker->error;
		status = witness_fence_take(&asker->reply, &request);
	} while (status == RUSD_AGAIN);
	drop_connection(asker);
	if (status != RUSD_OK)
		return "the record is missing";
	if (fence_remove(my_fs, asker->to) != RUSD_OK)
		return "could not remove the file";
	log_info("fenced the former witness", LOG_ID("witness-id", asker->to), LOG_TEXT("url", url));
	return NULL;
}

/* Returns true if no witness remains to be fenced. */
static bool
fence_all(Asker *asker, bool warns)
{
	bool is_done = true;
	Status status;

	asker->to = 0;
	while ((status = fence_next(my_fs, &asker->to)) == RUSD_OK)
	{
		const char *error = fence_record(asker);
		char name[FENCE_NAME_BYTES];

		is_done &= error == NULL;
		fence_file_name(asker->to, name);
		if (error != NULL && warns)
			log_warn("witness not fenced: keep the former members stopped; retrying until it "
					 "succeeds or the file is deleted",
					 LOG_ID("witness-id", asker->to), LOG_TEXT("file", name),
					 LOG_TEXT("error", error));
	}
	if (status != RUSD_END && warns)
		log_warn("witness not fenced: could not list the data directory; retrying",
				 LOG_TEXT("error", status_text(status)));
	return is_done && status == RUSD_END;
}

static does_not_return void
fence_main(Asker *asker)
{
	confine(CONFINE_FENCE);
	process_title("peer fence");
	snprintf(my_area->what, sizeof(my_area->what), "fence");
	(void) condition_raise(my_area, CONDITION_WITNESS_NOT_FENCED, CONDITION_NO_DETAIL);
	for (uint32_t attempt = 0; !fence_all(asker, attempt % FENCE_WARN_EVERY == 0); attempt++)
	{
		if (stop_requested)
			_exit(1);
		(void) latch_wait(my_latch, FENCE_RETRY_MS, WAIT_EVENT_WITNESS);
		latch_reset(my_latch);
	}
	(void) condition_clear(my_area, CONDITION_WITNESS_NOT_FENCED);
	_exit(0);
}

/* ---- the process ----------------------------------------------------------------------------- */

/* Sleeps until there is something to do, and notices if the witness closes the connection. */
static void
peer_witness_rest(Asker *asker, uint64_t now_ns)
{
	PeerWire *wire = &asker->wire;
	int limit_ms = (int) ((asker->look_ns - now_ns) / NS_PER_MS) + 1;

	if (asker->is_copy)
		limit_ms = Min(limit_ms, QUICK_CHECK_MS);
	if (wire->link == NULL)
	{
		(void) latch_wait(my_latch, limit_ms, WAIT_EVENT_WITNESS);
		latch_reset(my_latch);
		return;
	}
	peer_wire_wait(wire, peer_wire_flush(wire), limit_ms, WAIT_EVENT_WITNESS);
	/* The next question makes a new connection, and so it is before a certificate expires. */
	if (wire->is_lost || now_ns >= wire->renew_ns)
		drop_connection(asker);
}

does_not_return void
peer_witness_main(void)
{
	Asker *asker = LARGE_STATIC(Asker);

	asker->to = atomic_load_explicit(&my_shm->heads[my_slot].member_id, memory_order_relaxed);
	asker->wire.socket = -1;
	if (shm_restrict(my_shm, my_slot, 1) != RUSD_OK)
		_exit(1);
	asker->access =
		(PageAccess){.shm = my_shm, .area = my_area, .slot = my_slot, .wait = page_wait_latch};
	if (atomic_load(&my_shm->heads[my_slot].link) == LINK_FENCE)
		fence_main(asker);
	process_title("peer witness %" PRIx64, asker->to);
	snprintf(my_area->what, sizeof(my_area->what), "witness %" PRIx64, asker->to);
	asker->check = (WitnessCheck){
		.cluster_id = my_shm->recovered->cluster_id,
		.witness_id = asker->to,
		.member_id = my_shm->recovered->member_id,
		.has_created = atomic_load(&my_shm->requests->witness_link_ended) == asker->to};
	note_asking(); /* without its URL the witness counts as unreachable */
	if (!witness_find(asker))
		_exit(0);
	judge_directory(asker);
	confine(*asker->directory != '\0' ? CONFINE_WITNESS_DIRECTORY : CONFINE_WITNESS_CLIENT);
	while (!stop_requested)
	{
		uint64_t now = clock_os.monotonic_ns(&clock_os);

		witness_take_questions(asker);
		begin_check_if_due(asker, now);
		if (asker->is_copy)
			judge_directory(asker);
		if (asker->is_copy || atomic_load(&my_shm->requests->member_removed) != 0)
			asker->has_question = false;
		if (asker->has_question && may_ask(asker))
			answer_question(asker);
		else if (asker->check.step != CHECK_IDLE)
			continue_check(asker);
		else
			peer_witness_rest(asker, now);
	}
	_exit(0);
}
