/*
 * accept.c
 *	  Process peer, for a connection to the port for members: passes its messages to raft.
 *
 * Until the process knows who the other side is, it keeps nothing that the other side says.  A
 * client that does not speak HTTP/2 is served as a backend would serve it, for example with
 * /version.  When raft cannot take more messages, the process does not read its socket.  TCP then
 * slows down the other side.
 *
 * A firewall or a certificate may keep a member from connecting to others that can connect to it.
 * Such a member borrows connections (borrow.c).  peer_lend_main() connects to it and says which
 * member it lends the connection for.  From then on the two sides change their roles: the other
 * member sends a hello, as if it had made the connection.  This side has checked the certificate of
 * the other one against the URL, and the other side has checked the certificate of this one.  So
 * both know as much of each other as on other links.
 *
 * src/backend/replication/peer/accept.c
 */
#include "rusd.h"

#include <signal.h>
#include <sys/queue.h>
#include <sys/socket.h>
#include <unistd.h>

#include "api/front/front.h"
#include "api/session/session.h"
#include "base/activity/metrics.h"
#include "base/ipc/area.h"
#include "base/ipc/latch.h"
#include "base/ipc/link.h"
#include "base/ipc/ring.h"
#include "base/ipc/root.h"
#include "base/port/largestatic.h"
#include "base/utils/advice.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "base/utils/socket.h"
#include "network/sandbox/confine.h"
#include "network/tls/contexts.h"
#include "peer_int.h"
#include "replication/consensus/consensus.h"
#include "replication/history/awaited.h"
#include "replication/membership/probe.h"
#include "replication/peer/peer.h"
#include "storage/wal/recovery.h"

/* Within this time the other side must have sent a valid hello. */
#define HANDSHAKE_NS (UINT64_C(10000) * NS_PER_MS)
/* A link closes if its messages have been held for this long. */
#define HELD_NS (UINT64_C(3000) * NS_PER_MS)
#define SLEEP_MS 1000
/* How often the process checks whether another node runs as the same member. */
#define DOUBLE_MS 10
/* The beginning of HTTP/2's preface.  It is as long as PEER_LOAN_MAGIC. */
#define HTTP2_PREFACE "PRI "
#define FIRST_BYTES 4

/* A received message that waits for space in the ring. */
typedef struct QueuedMessage
{
	STAILQ_ENTRY(QueuedMessage) next;
	ProposalPiece piece;
	uint32_t offset; /* of the first byte that is not in the ring */
	uint8_t bytes[];
} QueuedMessage;

typedef struct Acceptor
{
	const char *address;
	PeerWire *wire;
	PeerHello hello;
	/* When the hello came, if it is valid but not accepted yet.  It is 0 if no such hello waits. */
	uint64_t came_ns;
	uint64_t challenged_ns; /* came_ns of a hello whose proof is awaited; otherwise 0 */
	bool is_accepted;
	bool is_control;
	bool history_is_settled; /* for identity_recheck() */
	bool serves;             /* the other side wants the state of this member */
	bool has_received;       /* the other side has got the whole state */
	bool has_ended;
	bool is_draining; /* the sender has ended the stream, and waits for raft to take the rest */
	uint64_t lent_to; /* the member that this connection is lent to; 0: it is not lent */
	bool is_unused;   /* the connection is lent, and the other member has not sent anything */
	uint64_t begun_ns;
	PageAccess access;
	/* The configuration's change count when the other member was last looked up. */
	uint64_t members;
	ProposalWriter writer;
	/* At most the messages that one read completes, because the wire is paused meanwhile. */
	STAILQ_HEAD(, QueuedMessage) backlog;
	/* Since when the backlog has been held because the member is cut off; otherwise 0. */
	uint64_t held_since_ns;
	bool must_wake; /* a message for which raft must be woken is in the ring */
} Acceptor;

/* What the other side speaks, as its first bytes tell. */
typedef enum Speech
{
	SPEAKS_HTTP,
	SPEAKS_HTTP2,
	LENDS /* a PeerLoan follows */
} Speech;

/* ---- the first bytes ------------------------------------------------------------------------- */

/* The first bytes show what the other side speaks.  They are not removed from the stream. */
static Speech
hear_speech(Stream *stream)
{
	uint64_t end = clock_os.monotonic_ns(&clock_os) + HANDSHAKE_NS;
	bool has_tls = stream->has_tls;
	/*
	 * Is set when poll() has reported the socket.  That means that enough bytes have come, or that
	 * no more will come.
	 */
	bool is_all = false;

	if (has_tls && strcmp(stream_protocol(stream), "h2") != 0)
		return SPEAKS_HTTP;

	/*
	 * The loop does not remove the bytes from the socket, so poll() would report an incomplete
	 * preface again and again.  This call makes poll() wait for the whole preface.  For a unix
	 * socket it has no effect: poll() reports the socket as soon as any byte has come.  That does
	 * no harm, because a client's first bytes come to a unix socket in one write.
	 */
	if (!has_tls)
		socket_set(stream->socket, SOL_SOCKET, SO_RCVLOWAT, FIRST_BYTES);
	for (;;)
	{
		char bytes[FIRST_BYTES];
		ssize_t got = stream_peek(stream, (uint8_t *) bytes, sizeof(bytes));
		uint64_t now = clock_os.monotonic_ns(&clock_os);
		/* With TLS, ALPN has decided between HTTP/1.1 and the other two. */
		bool may_lend = got > 0 && memcmp(bytes, PEER_LOAN_MAGIC, (size_t) got) == 0;
		bool may_be_http2 = got > 0 && (has_tls || memcmp(bytes, HTTP2_PREFACE, (size_t) got) == 0);

		if (got == sizeof(bytes) || (got > 0 && (has_tls || (!may_lend && !may_be_http2))))
		{
			if (!has_tls)
				socket_set(stream->socket, SOL_SOCKET, SO_RCVLOWAT, 1);
			if (may_lend && got == sizeof(bytes))
				return LENDS;
			return may_be_http2 ? SPEAKS_HTTP2 : SPEAKS_HTTP;
		}
		if (got == 0 || (got > 0 && is_all) || (got < 0 && errno != EAGAIN && errno != EINTR) ||
			now >= end || stop_requested)
			_exit(0);
		latch_reset(my_latch);
		is_all = latch_wait_socket(my_latch, stream->socket, stream->read_waits,
								   (int) ((end - now) / NS_PER_MS) + 1, WAIT_EVENT_PEER_RECEIVE) &
				 stream->read_waits;
	}
}

/* ---- accepting a link ------------------------------------------------------------------------ */

static void
peer_accept_refuse(Acceptor *acceptor, GrpcCode code, const char *why)
{
	const PeerHello *hello = &acceptor->hello;
	PeerProof proof = peer_key_prove(&acceptor->wire->check, PROOF_REFUSAL,
									 (Bytes){&(uint8_t){(uint8_t) code}, 1});

	log_warn("rejected a peer connection", LOG_TEXT("remote-addr", acceptor->address),
			 LOG_TEXT("reason", why), LOG_ID("remote-peer-id", hello->from),
			 LOG_ID("remote-peer-cluster-id", hello->cluster_id),
			 LOG_TEXT("remote-peer-version", hello->version),
			 LOG_UNSIGNED("remote-peer-protocol", hello->protocol));
	net_link_refuse(acceptor->wire->link, code, why,
					*proof.text != '\0' ? &(NetLinkField){PEER_KEY_PROOF, proof.text} : NULL);
}

static uint64_t
configuration_count(void)
{
	return atomic_load_explicit(&my_shm->configuration->change_count, memory_order_acquire);
}

/*
 * Was the member removed after its link was accepted?  The link then ends, and the member is told
 * the reason when it connects again.
 */
static bool
has_lost_its_place(Acceptor *acceptor)
{
	uint64_t count = configuration_count();

	if (likely(!acceptor->is_accepted || count == acceptor->members))
		return false;
	acceptor->members = count;
	return peer_standing(&acceptor->access, &acceptor->hello) == PEER_CODE_REMOVED;
}

static void
admit(Acceptor *acceptor)
{
	const PeerHello *hello = &acceptor->hello;

	acceptor->is_accepted = true;
	acceptor->wire->disk_bound_peer = acceptor->is_control ? 0 : hello->from;
	atomic_store_explicit(&my_area->counted_member, hello->from, memory_order_relaxed);
	memcpy(my_area->link_urls, hello->urls, LINK_URLS_BYTES);
	atomic_store_explicit(&my_area->link_incarnation, hello->incarnation, memory_order_relaxed);
	atomic_store_explicit(&my_area->link_member, hello->from, memory_order_release);
	if (acceptor->serves)
	{
		acceptor->wire->transfer_peer = hello->from;
		return;
	}
	atomic_store(&my_area->link_open_as, acceptor->is_control ? LINK_CONTROL : LINK_ENTRIES);
	snprintf(my_area->what, sizeof(my_area->what), "%s from %" PRIx64,
			 acceptor->is_control ? "control" : "entries", hello->from);
	process_title("peer %s", my_area->what);
	peer_wake_links_to(my_shm, hello->from);
	/* Wake the postmaster: it may have to start the links from this member to the other one. */
	(void) kill(getppid(), SIGURG);
}

/* [peer-5] After a challenge, nothing is published or sent until the first message answers it. */
static void
welcome(Acceptor *acceptor)
{
	PeerKeyCheck *check = &acceptor->wire->check;
	char request_max[16], level[16], challenge[20];
	PeerProof proof;
	const NetLinkField answer[] = {{PEER_REQUEST_MAX, request_max},
								   {PEER_LEVEL, level},
								   {PEER_KEY_NONCE, challenge},
								   {PEER_KEY_PROOF, proof.text}};

	peer_key_challenge(check);
	proof = peer_key_prove(check, PROOF_WELCOME, (Bytes){});
	snprintf(request_max, sizeof(request_max), "%" PRIu32, consensus_request_max(&my_shm->layout));
	snprintf(level, sizeof(level), "%d", RUSD_LEVEL);
	snprintf(challenge, sizeof(challenge), "%" PRIx64, check->challenge);
	net_link_accept(acceptor->wire->link, answer, *proof.text != '\0' ? lengthof(answer) : 2);
	if (check->challenge == 0)
		admit(acceptor);
	else
	{
		acceptor->challenged_ns = acceptor->came_ns;
		acceptor->begun_ns = clock_os.monotonic_ns(&clock_os);
	}
}

static void
take_proof(Acceptor *acceptor, Bytes proof)
{
	if (!peer_key_admits(&acceptor->wire->check, PROOF_DIALER, (Bytes){}, proof))
		log_warn("closed a peer connection: its proof of the peer key is wrong",
				 LOG_TEXT("remote-addr", acceptor->address),
				 LOG_ID("remote-peer-id", acceptor->hello.from));
	/* [peer-7] Another incarnation may have been admitted since the hello. */
	else if (peer_find_double(my_shm, &acceptor->hello, acceptor->challenged_ns) == 0)
		admit(acceptor);
	acceptor->wire->is_lost |= !acceptor->is_accepted;
	acceptor->challenged_ns = 0;
}

/* Refuses a hello without a key.  A lagging member does not know yet that a new one is exempt. */
static GrpcCode
judge_key(const PeerKeyCheck *check, const RaftConfiguration *members)
{
	if (!peer_key_is_lacking(check))
		return 0;
	return raft_configuration_find(members, check->other_id) < members->member_count
			   ? PEER_CODE_REVERTED
			   : PEER_CODE_STRANGER;
}

/*
 * Accepts or refuses the member that has sent the hello.  Until this member knows whether the other
 * one has a place, or whether two nodes run as that member, this function does nothing, and
 * take_link() calls it again.
 */
static void
peer_accept_judge(Acceptor *acceptor)
{
	const HistoryIdentity *other = &acceptor->hello.identity;
	RaftConfiguration members;
	HistoryIdentity own;
	GrpcCode code;

	if (!identity_read(my_shm, &own))
		return;
	/* The applier publishes an exemption before its member, so read them in the opposite order. */
	(void) shm_configuration_read(my_shm, &members);
	acceptor->wire->check = peer_key_respond(my_shm, acceptor->hello.from, acceptor->hello.nonce);
	code = peer_standing(&acceptor->access, &acceptor->hello);
	/* What this history knows about a member id does not apply to a member of another history. */
	if (identity_conflicts(other, &own) &&
		!(code == PEER_CODE_REMOVED && identity_may_precede(other, &own)))
		code = PEER_CODE_HISTORY;
	/* [takeover-6] Even a peer that is still joining could later lead another history. */
	if (identity_is_awaiting(my_shm, &own) && other->history.origin != own.history.origin)
	{
		code = PEER_CODE_HISTORY;
		log_error("a peer lacks the data of the unfinished takeover from etcd: " AWAITED_ADVICE,
				  LOG_OFFLINE("undo-takeover"), LOG_ID("remote-peer-id", acceptor->hello.from));
	}
	/* This member may have no link of its own to the peer, whose refusal would report it. */
	if (code == PEER_CODE_HISTORY && identity_excludes(other, &own))
		condition_report(my_area, CONDITION_HISTORY_MISMATCH, acceptor->hello.from,
						 clock_os.monotonic_ns(&clock_os));
	/* [peerkey-4] */
	if (code == 0)
		code = judge_key(&acceptor->wire->check, &members);
	if (code == 0)
		code = peer_find_double(my_shm, &acceptor->hello, acceptor->came_ns);
	if (code == 0 && acceptor->serves && acceptor->hello.repair_index != 0)
	{
		Status status = transfer_may_repair(&acceptor->access, acceptor->hello.repair_index);

		if (status != RUSD_OK)
			code = status == RUSD_AGAIN ? PEER_CODE_UNKNOWN : PEER_CODE_CORRUPT;
	}
	if (code == PEER_CODE_UNKNOWN ||
		(code == 0 && acceptor->serves && peer_is_cut_off(acceptor->hello.from)))
		return;
	if (code == 0)
		welcome(acceptor);
	else
		peer_accept_refuse(acceptor, code, peer_standing_text(code));
	acceptor->came_ns = 0;
}

static void
peer_accept_on_open(void *arg, const char *path, const NetLinkField *fields, uint32_t count)
{
	Acceptor *acceptor = arg;
	PeerHello *hello = &acceptor->hello;
	const char *why;

	acceptor->serves = strcmp(path, PEER_PATH_SNAPSHOT) == 0;
	acceptor->is_control = strcmp(path, PEER_PATH_CONTROL) == 0;
	if (!acceptor->is_control && !acceptor->serves && strcmp(path, PEER_PATH_ENTRIES) != 0)
	{
		peer_accept_refuse(acceptor, GRPC_UNIMPLEMENTED,
						   "this port is for members, clients are served at another one");
		return;
	}
	if (peer_hello_read(fields, count, hello) != RUSD_OK)
	{
		peer_accept_refuse(acceptor, GRPC_INVALID_ARGUMENT,
						   "the connection does not say which member it comes from");
		return;
	}
	why = peer_hello_refusal(hello);
	if (why != NULL)
	{
		peer_accept_refuse(acceptor, PEER_CODE_OTHER, why);
		return;
	}
	/* The certificate has proved who the member at this URL is. */
	if (acceptor->lent_to != 0 && acceptor->lent_to != hello->from)
	{
		peer_accept_refuse(acceptor, PEER_CODE_OTHER, "the connection was lent to another member");
		return;
	}
	acceptor->members = configuration_count();
	acceptor->came_ns = clock_os.monotonic_ns(&clock_os);
	peer_accept_judge(acceptor);
}

/* ---- messages -------------------------------------------------------------------------------- */

/* The handler must not wait for the ring, because nghttp2 cannot send pings from a callback. */
static void
backlog_add(Acceptor *acceptor, const ProposalPiece *piece, const uint8_t *data, uint32_t offset)
{
	QueuedMessage *message = malloc(sizeof(*message) + piece->total_length);

	if (message == NULL)
	{
		acceptor->wire->is_lost = true;
		return;
	}
	message->piece = *piece;
	message->offset = offset;
	memcpy(message->bytes + offset, data + offset, piece->total_length - offset);
	STAILQ_INSERT_TAIL(&acceptor->backlog, message, next);
}

static void
backlog_drain(Acceptor *acceptor)
{
	QueuedMessage *message;

	/* [peer-12] The link in the other direction may be about to open, so nothing is dropped yet. */
	if (unlikely(!STAILQ_EMPTY(&acceptor->backlog)) && peer_is_cut_off(acceptor->hello.from))
	{
		uint64_t now_ns = clock_os.monotonic_ns(&clock_os);

		if (acceptor->held_since_ns == 0)
			acceptor->held_since_ns = now_ns;
		acceptor->wire->is_paused = true;
		acceptor->wire->is_lost |= now_ns - acceptor->held_since_ns > HELD_NS;
		return;
	}
	acceptor->held_since_ns = 0;
	acceptor->must_wake |= !STAILQ_EMPTY(&acceptor->backlog);
	while ((message = STAILQ_FIRST(&acceptor->backlog)) != NULL &&
		   proposal_put(&acceptor->writer, &message->piece, message->bytes, &message->offset))
	{
		STAILQ_REMOVE_HEAD(&acceptor->backlog, next);
		free(message);
	}
	acceptor->wire->is_paused = message != NULL;
}

/* [peer-5] Returns the full form of a frame, valid until the next call, or NULL if it is corrupt. */
static const PeerFrame *
verify_frame(const PeerHello *hello, Bytes bytes)
{
	void *buffer = LARGE_STATIC(uint64_t[PEER_COMPACT_FRAME_MAX / sizeof(uint64_t)]);
	const PeerFrame *frame;

	if (peer_frame_expand(&bytes, hello->from, hello->to, buffer) != RUSD_OK ||
		peer_frame_unseal(bytes.data, bytes.length) != RUSD_OK)
		return NULL;
	frame = (const PeerFrame *) (const void *) bytes.data;
	if (frame->kind >= PEER_KIND_COUNT || frame->from != hello->from || frame->to != hello->to)
		return NULL;
	return frame;
}

static void
peer_accept_on_message(void *arg, const uint8_t *data, size_t length)
{
	Acceptor *acceptor = arg;
	const PeerFrame *frame;
	ProposalPiece piece;
	uint32_t offset = 0;

	if (unlikely(acceptor->challenged_ns != 0))
	{
		take_proof(acceptor, (Bytes){data, length});
		return;
	}
	acceptor->has_received = acceptor->serves;
	if (acceptor->wire->is_lost || !acceptor->is_accepted || acceptor->serves)
		return;
	frame = verify_frame(&acceptor->hello, (Bytes){data, length});
	if (frame == NULL)
	{
		count_peer(my_area, PEER_RECEIVED_FAILURES, 1);
		log_warn("closed a peer connection: a message was corrupt or named the wrong sender",
				 LOG_TEXT("remote-addr", acceptor->address),
				 LOG_ID("remote-peer-id", acceptor->hello.from));
		acceptor->wire->is_lost = true;
		return;
	}
	/* The refusal of the next hello reports the mismatch. */
	if (!identity_recheck(my_shm, &acceptor->hello.identity, &acceptor->history_is_settled))
	{
		acceptor->wire->is_lost = true;
		return;
	}
	piece = (ProposalPiece){.total_length = frame->length};
	if (!STAILQ_EMPTY(&acceptor->backlog) || peer_is_cut_off(acceptor->hello.from) ||
		!proposal_put(&acceptor->writer, &piece, (const uint8_t *) frame, &offset))
		backlog_add(acceptor, &piece, (const uint8_t *) frame, offset);
	acceptor->must_wake |=
		frame->kind != PEER_RAFT || !peer_message_can_wait(my_shm, frame->raft_kind, frame->term,
														   (frame->flags & FRAME_REJECT) != 0);
}

static void
peer_accept_on_end(void *arg, GrpcCode grpc_code, const char *text)
{
	Acceptor *acceptor = arg;

	acceptor->has_ended = true;
	acceptor->is_draining = acceptor->is_accepted && grpc_code != NET_LINK_TOO_LONG;
	acceptor->must_wake |= acceptor->is_draining;
	if (!acceptor->is_accepted || grpc_code != NET_LINK_TOO_LONG)
		return;
	condition_report(my_area, CONDITION_ENTRY_TOO_LARGE, CONDITION_NO_DETAIL,
					 clock_os.monotonic_ns(&clock_os));
	log_error("entry from a peer is too large: restart this member with the same "
			  "--max-request-bytes as its peers",
			  LOG_ID("remote-peer-id", acceptor->hello.from), LOG_TEXT("error", text));
}

/*
 * An accepted member sends pings more often than --raft-read-timeout.  Any other connection must be
 * accepted within HANDSHAKE_NS, however much it sends.
 */
static bool
is_silent(const Acceptor *acceptor, uint64_t now_ns)
{
	if (!acceptor->is_accepted)
		return !acceptor->is_unused && now_ns - acceptor->begun_ns > HANDSHAKE_NS;
	return peer_wire_has_timed_out(acceptor->wire, now_ns, (uint64_t) config.raft_read_timeout);
}

/* [peer-11] The ring is lost when this process exits. */
static bool
is_finished(const Acceptor *acceptor)
{
	if (acceptor->is_draining)
		return STAILQ_EMPTY(&acceptor->backlog) && proposal_is_taken(&acceptor->writer);
	return acceptor->has_ended;
}

static int
acceptor_sleep_ms(const Acceptor *acceptor)
{
	if (acceptor->is_draining)
		return PEER_DRAIN_POLL_MS;
	return acceptor->came_ns != 0 || acceptor->held_since_ns != 0 ? DOUBLE_MS : SLEEP_MS;
}

/* ---- probes ---------------------------------------------------------------------------------- */

static Status
serve_probe(const NetHttp *http, bool is_member, Arena *arena, const char **body)
{
	ProbeRequest request = probe_request_decode(net_http_header(http, PROBE_HEADER));
	ProbeReport *report = LARGE_STATIC(ProbeReport);
	char *text;

	/* A member that knows none of the current members cannot learn this from a refused link. */
	if (is_member && probe_proves_removal(my_shm, &request))
		_exit(EXIT_REMOVED);
	if (!probe_report_running(my_shm, report))
		return RUSD_AGAIN;
	*body = text = arena_alloc(arena, PROBE_RESPONSE_BYTES);
	if (text == NULL)
		return RUSD_MEMORY_EXCEEDED;
	probe_report_encode(report, text);
	return RUSD_OK;
}

/* ---- the connection -------------------------------------------------------------------------- */

/*
 * Takes the messages that come by this connection, until it ends.  `address` is for log messages.
 * If the connection is lent, lent_to is the only member that may use it, and this member may wait
 * as long as it likes before it does.  Otherwise lent_to is 0.
 */
static void
take_link(PeerWire *wire, const char *address, uint64_t lent_to)
{
	static Acceptor acceptor;
	const NetLinkHandlers handlers = {.arg = &acceptor,
									  .on_open = peer_accept_on_open,
									  .on_message = peer_accept_on_message,
									  .on_end = peer_accept_on_end};

	STAILQ_INIT(&acceptor.backlog);
	acceptor.wire = wire;
	acceptor.address = address;
	acceptor.lent_to = lent_to;
	acceptor.is_unused = lent_to != 0;
	acceptor.access =
		(PageAccess){.shm = my_shm, .area = my_area, .slot = my_slot, .wait = page_wait_latch};
	/*
	 * The limit is not --max-request-bytes of this member, because the other members may allow
	 * more.
	 */
	if (net_link_listen(&handlers, peer_frame_max(consensus_request_max(&my_shm->layout)),
						&wire->link) != RUSD_OK)
		_exit(1);
	proposal_writer_init(&acceptor.writer, my_shm, my_slot);
	acceptor.begun_ns = wire->heard_ns = clock_os.monotonic_ns(&clock_os);
	while (!wire->is_lost && !stop_requested)
	{
		bool is_blocked = peer_wire_flush(wire);
		uint64_t now = clock_os.monotonic_ns(&clock_os);

		/*
		 * The time for the hello of a member that borrows the connection begins with its first
		 * bytes.
		 */
		if (unlikely(acceptor.is_unused && wire->heard_ns != acceptor.begun_ns))
		{
			acceptor.begun_ns = wire->heard_ns;
			acceptor.is_unused = false;
		}
		/* If the link was refused, the loop runs until the refusal is sent. */
		if (wire->is_lost || (is_finished(&acceptor) && !is_blocked) || is_silent(&acceptor, now) ||
			has_lost_its_place(&acceptor) ||
			(acceptor.is_accepted && !peer_level_suffices(acceptor.hello.level)))
			break;
		/* Sends a ping each second.  The answers tell peer_find_double() that the member lives. */
		if (acceptor.is_accepted)
			peer_wire_ping(wire, now);
		peer_wire_wait(wire, is_blocked, acceptor_sleep_ms(&acceptor), WAIT_EVENT_PEER_RECEIVE);
		if (acceptor.came_ns != 0 && !acceptor.has_ended)
			peer_accept_judge(&acceptor);
		backlog_drain(&acceptor);
		if (acceptor.must_wake)
			proposal_wake(&acceptor.writer);
		acceptor.must_wake = false;
		if (acceptor.serves && acceptor.is_accepted)
		{
			peer_serve(wire, &acceptor.hello, &acceptor.has_received, &acceptor.has_ended);
			return;
		}
	}
	if (acceptor.challenged_ns != 0 && !stop_requested)
		log_warn("a peer connection has ended without a proof of the peer key",
				 LOG_TEXT("remote-addr", address), LOG_ID("remote-peer-id", acceptor.hello.from));
	if (acceptor.is_accepted && !stop_requested)
		log_info("peer connection closed", LOG_ID("remote-peer-id", acceptor.hello.from),
				 LOG_TEXT("remote-addr", address));
}

does_not_return void
peer_accept_main(const Connection *connection)
{
	static PeerWire wire;
	bool resolves = connection->transport != TRANSPORT_PLAIN;
	uint64_t loan;
	int listener = peer_borrow_listen(&loan); /* not possible in the sandbox */

	process_title("peer from %s", connection->peer);
	snprintf(my_area->what, sizeof(my_area->what), "from %.42s", connection->peer);
	if (shm_restrict(my_shm, my_slot, 1) != RUSD_OK)
		_exit(1);
	wire.socket = connection->socket;
	peer_wire_set_up(connection->socket);
	confine(resolves ? CONFINE_PEER_HANDSHAKE : CONFINE_PEER_INCOMING);
	tls_expect_hosts(peer_places_hosts);
	if (!session_secure(connection, &wire.stream))
		_exit(0);
	if (resolves)
		confine(CONFINE_PEER_INCOMING);
	switch (hear_speech(&wire.stream))
	{
		case SPEAKS_HTTP:
			close(listener);
			confine(CONFINE_BACKEND);
			front_peer_page =
				(FrontPeerPage){.path = PROBE_PATH, .header = PROBE_HEADER, .serve = serve_probe};
			session_main(connection, &wire.stream);
		case SPEAKS_HTTP2:
			close(listener);
			take_link(&wire, connection->peer, 0);
			break;
		case LENDS:
			peer_borrow(&wire, connection->peer, listener, loan);
			break;
	}
	_exit(0);
}

does_not_return void
peer_lend_main(void)
{
	PeerRoute *route = LARGE_STATIC(PeerRoute);
	static PeerWire wire = {.socket = -1};
	uint64_t to = atomic_load_explicit(&my_shm->heads[my_slot].member_id, memory_order_relaxed);
	PageAccess access = {.shm = my_shm, .area = my_area, .slot = my_slot, .wait = page_wait_latch};
	PeerLoan loan = {.cluster_id = my_shm->recovered->cluster_id,
					 .from = my_shm->recovered->member_id,
					 .to = to};
	PeerKeyCheck check;
	const BackendArea *area;
	char text[CONFIG_URL_SIZE];
	ConfigUrl url;

	process_title("peer lends to %" PRIx64, to);
	snprintf(my_area->what, sizeof(my_area->what), "lent to %" PRIx64, to);
	if (shm_restrict(my_shm, my_slot, 1) != RUSD_OK)
		_exit(1);
	confine(CONFINE_PEER_OUTGOING);
	peer_route_to(route, &access, to, "lent");
	/*
	 * Use the URL where the member has accepted the control link.  At its other URLs another member
	 * may answer by now, and that one would close the connection.  If there is no such URL, the
	 * postmaster starts the process again after a while.
	 */
	area = link_open_to(my_shm, to);
	if (area == NULL)
		_exit(0);
	memcpy(text, area->link_urls, sizeof(text));
	text[sizeof(text) - 1] = '\0';
	if (config_urls(text, &url, 1) != 1)
		_exit(0);
	peer_route_only(route, &url);
	if (peer_reach(route, &wire) != RUSD_OK)
		_exit(0);
	tls_contexts_keep(TLS_NO_SIDE);
	confine(CONFINE_PEER_INCOMING);
	check = peer_key_respond(my_shm, to, 0);
	memcpy(loan.magic, PEER_LOAN_MAGIC, sizeof(loan.magic));
	memcpy(loan.proof, peer_key_prove(&check, PROOF_LOAN, (Bytes){}).text, sizeof(loan.proof));
	loan.has_proof = loan.proof[0] != '\0';
	if (stream_write(&wire.stream, (const uint8_t *) &loan, peer_loan_length(&loan)) !=
		(ssize_t) peer_loan_length(&loan))
		_exit(0);
	atomic_store_explicit(&my_area->link_is_up, 1, memory_order_relaxed);
	take_link(&wire, route->url->text, to);
	_exit(0);
}
