/*
 * session.c
 *	  The turns in which process "backend" serves a client connection.
 *
 * The loop reads bytes from the socket and gives them to net.  Each event that net reports goes to
 * rpc.  rpc answers through net, and the loop writes the bytes that net gives.  It waits for its
 * socket and its latch at the same time.
 *
 * While the client takes nothing of what it is sent, the loop does not read from it either.  So a
 * client that does not read costs one buffer and the answers that it has asked for, and no more.
 * But as long as the client takes something, the loop also reads from it, however much is still to
 * be sent.  The reason is that the client may want to cancel a request.  It may also send pings,
 * and would believe that the server is dead if the answers to them had to wait for a large answer.
 *
 * src/backend/api/session/session.c
 */
#include "rusd.h"

#include <malloc.h>
#include <sys/socket.h>
#include <unistd.h>

#include "api/auth/password.h"
#include "api/front/front.h"
#include "base/activity/metrics.h"
#include "base/ipc/area.h"
#include "base/ipc/control.h"
#include "base/ipc/inject.h"
#include "base/ipc/latch.h"
#include "base/ipc/process.h"
#include "base/ipc/reachability.h"
#include "base/ipc/repairs.h"
#include "base/ipc/requests.h"
#include "base/ipc/revocation.h"
#include "base/ipc/slot.h"
#include "base/ipc/terminate.h"
#include "base/port/discard.h"
#include "base/port/proc.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "monitoring/audit/audit.h"
#include "network/sandbox/confine.h"
#include "network/tls/contexts.h"
#include "session_int.h"

/*
 * A turn writes to the socket at most this many times.  Then it handles replies and timers, and
 * reads.  The next turn writes the rest.
 */
#define WRITES_A_TURN 16
/* raft wakes all backends when this member is ready.  They also look by themselves. */
#define READY_POLL_MS 1000
#define LINGER_MS 500
#define TLS_HEADER_LIST_MAX 1048896
/*
 * After QUIET_NS without a byte from or to the client, a backend gives memory back.  It does that at
 * most once in GIVE_BACK_NS, so that pings and keepalives do not cost two turns each.
 */
#define QUIET_NS ((uint64_t) 2000 * NS_PER_MS)
#define GIVE_BACK_NS ((uint64_t) 60000 * NS_PER_MS)
/* give_stack_back() needs less than this below the base of its frame, even with a sanitizer. */
#define STACK_KEPT 4096
#define STACK_GIVEN (96 * 1024)
/* How often a connection that is ending looks whether its time is over. */
#define DRAIN_LOOK_NS ((uint64_t) 50 * NS_PER_MS)
#define PAGE_POLL_MS 100
/* A wait for the disk counts less than CPU time, because gets fetch their pages in batches. */
#define NS_PER_WORK 1000
#define TLS_RECORD_BYTES (16 * 1024)
/* A pooled connection holds this much while its client does not read. */
#define POOLED_OUTPUT_BYTES TLS_RECORD_BYTES

/*
 * The kernel gives these buffers a page of memory only when the page is first used.  So a
 * connection with short messages needs little memory.
 */
static uint8_t in_buffer[BUFFER_BYTES] __attribute__((aligned(4096)));
/*
 * The output of a dedicated backend starts one cache line into this.  The kernel copies it to the
 * start of other pages, which takes twice as long if both have the same offset.
 */
static uint8_t out_buffer[CACHE_LINE + BUFFER_BYTES] __attribute__((aligned(4096)));

static uint64_t
session_read_clock(Session *session)
{
	return session->now_ns = session->clock->monotonic_ns(session->clock);
}

/* ---- beginning ---- */

/*
 * For some parameters, 0 means the default of etcd's gRPC library.
 *
 * If a TLS port serves both HTTP and gRPC, etcd uses Go's HTTP server, which sends no keepalive
 * pings, and speaks HTTP/2 only if ALPN has agreed on it.  rusd does the same.
 */
NetLimits
session_net_limits(Serves serves, const Stream *stream)
{
	bool tls = stream->has_tls;
	/*
	 * In etcd, a TLS port that serves only gRPC uses the gRPC server, and not Go's HTTP server.
	 */
	bool is_mixed = tls && serves != SERVES_GRPC;
	bool own_keepalive =
		!is_mixed && config.grpc_keepalive_interval > 0 && config.grpc_keepalive_timeout > 0;
	uint64_t default_interval_ns = is_mixed ? INT64_MAX : UINT64_C(7200) * 1000 * NS_PER_MS;

	return (NetLimits){
		.message_max = config_message_max(),
		/*
		 * A message is longer as JSON, because its bytes are in base64 and its fields have names.
		 */
		.body_max = (uint32_t) Min(2 * (uint64_t) config_message_max(), INT32_MAX),
		.streams_max = config.max_concurrent_streams > 0 ? (uint32_t) config.max_concurrent_streams
														 : UINT32_MAX,
		.keepalive_min_ns = config.grpc_keepalive_min_time > 0
								? (uint64_t) config.grpc_keepalive_min_time
								: UINT64_C(300) * 1000 * NS_PER_MS,
		.keepalive_interval_ns =
			own_keepalive ? (uint64_t) config.grpc_keepalive_interval : default_interval_ns,
		.keepalive_timeout_ns = own_keepalive ? (uint64_t) config.grpc_keepalive_timeout
											  : UINT64_C(20) * 1000 * NS_PER_MS,
		.pings_are_free = is_mixed,
		.http_over_h2 = is_mixed,
		.no_grpc = serves == SERVES_HTTP,
		.secured = tls,
		.http1_only = my_listener == LISTENER_PEER || (serves == SERVES_HTTP && !tls) ||
					  (tls && strcmp(stream_protocol(stream), "h2") != 0),
		.http2_only = serves == SERVES_GRPC,
		.header_list_max = tls ? TLS_HEADER_LIST_MAX : 0,
	};
}

/*
 * The store calls this in the middle of a turn, to wait for a page that is read from the disk.
 *
 * Waits on the latch, and resets it.  But the latch may have been set for other work.  So this
 * function sets latch_taken, which makes the turn look for that work.
 */
static Status
wait_for_page(PageAccess *access)
{
	SessionPages *pages = (SessionPages *) access;
	uint64_t began = clock_os.monotonic_ns(&clock_os), waited_ns;

	(void) latch_wait(my_latch, PAGE_POLL_MS, WAIT_EVENT_PAGE_WANTED);
	latch_reset(my_latch);
	pages->latch_taken = true;
	waited_ns = clock_os.monotonic_ns(&clock_os) - began;
	access->waited_ns += waited_ns;
	/* The other connections of a pooled backend have waited too. */
	access->work += waited_ns / NS_PER_WORK;
	return RUSD_OK;
}

/*
 * Identifies the connection for calls without a user, and for the limits on memory and logins, which
 * apply before the user is known.  Monitors have memory of their own, so they count apart.
 */
static void
identify_connection(const Session *session)
{
	const char *name = session->rpc->identities.certified;
	ClientId client = name[0] != '\0' ? client_of_name(bytes_of_text(name))
									  : client_of_origin(session->from->origin);

	session->rpc->anonymous.client = client;
	atomic_store_explicit(&my_shm->claims[my_slot].source,
						  my_listener == LISTENER_METRICS ? 0 : (uint32_t) client,
						  memory_order_relaxed);
}

static Status
set_up_session(Session *session)
{
	const NetMethods methods = {
		.arg = &my_listener, .find_method = rpc_find_method, .unknown_method = rpc_unknown_method};
	NetLimits limits = session_net_limits(session->from->serves, &session->stream);
	uint64_t memory = my_shm->layout.backend_memory;
	char name[CERTIFIED_NAME_BYTES];
	Status status;

	if (my_listener == LISTENER_METRICS)
		memory += MEMORY_FOR_METRICS;
	session_memory_init(&session->memory, my_shm, my_slot, memory, session_largest_request());
	limits.gate = &session->memory.gate;
	limits.calls_advised = (uint32_t) Min(session->memory.share / NET_SMALL_CALL_BYTES, INT32_MAX);
	session->pages.access =
		(PageAccess){.shm = my_shm, .area = my_area, .slot = my_slot, .wait = wait_for_page};
	status = front_create(my_shm, my_slot, &session->pages.access, &session->memory.budget,
						  &session->rpc);
	if (status != RUSD_OK)
		return status;
	session->rpc->gate = limits.gate;
	if (config.client_cert_auth && session->stream.has_tls)
		front_certify(session->rpc, stream_peer_name(&session->stream, name, sizeof(name)));
	else if (config.client_cert_auth && my_listener == LISTENER_CLIENT)
		session->rpc->identities.needs_login = session->from->is_exposed;
	if (trace_ring != NULL)
		(void) getsockname(session->stream.socket, &session->rpc->server_address.any,
						   &(socklen_t){sizeof(TraceAddress)});
	identify_connection(session);
	status = net_session_create(&limits, &methods, &session->memory.budget,
								session_read_clock(session), &session->net);
	if (status != RUSD_OK)
		front_destroy(session->rpc);
	return status;
}

/*
 * Clients wait until this member has published its name and URLs (BOOT-25), but peers and monitors
 * do not.  Returns RUSD_AGAIN to wait, or RUSD_END if the client has gone.
 *
 * A gRPC client must not even get SETTINGS, or its balancer would send requests to this member.  Only
 * the page that says what the member waits for is served, if it is named in the first packet.
 */
static Status
await_member(Session *session)
{
	/* Under automatic membership or without a store, a member may wait for long, and must pass for live meanwhile. */
	static const char *const exempt[] = {"GET /conditions ", "GET /livez", "GET /readyz",
										 "GET /health", "GET /metrics"};
	uint8_t first[16];
	ControlState control;
	size_t exempt_count;
	ssize_t got;

	if (my_listener != LISTENER_CLIENT)
		return RUSD_OK;
	shm_control_read(my_shm, &control);
	if (control.ready)
		return RUSD_OK;
	got = stream_peek(&session->stream, first, sizeof(first));
	/* With a leader it is catching up, which a restart by a liveness probe would begin again. */
	exempt_count = control.leader_id != 0 ? 2 : 1;
	if (config_is_auto() || shm_store_is_missing(my_shm))
		exempt_count = lengthof(exempt);
	for (size_t i = 0; i < exempt_count; i++)
		if (got >= (ssize_t) strlen(exempt[i]) && memcmp(first, exempt[i], strlen(exempt[i])) == 0)
			return RUSD_OK;
	if (got == 0 || (got < 0 && errno != EAGAIN && errno != EINTR))
		return RUSD_END;
	session->wanted = got < 0 ? session->stream.read_waits : WAIT_CLOSED;
	session->due_ns = session->now_ns + (uint64_t) READY_POLL_MS * NS_PER_MS;
	return RUSD_AGAIN;
}

/* [session-2] A connection that borrows request memory waits until requests have left it free. */
static Status
await_memory(Session *session)
{
	if (my_listener != LISTENER_CLIENT || !session_memory_is_overdrawn(my_shm))
		return RUSD_OK;
	if (session->now_ns >= session->handshake_deadline_ns)
		return RUSD_MEMORY_EXCEEDED;
	session->wanted = WAIT_CLOSED;
	session->due_ns = session->now_ns + MEMORY_POLL_NS;
	return RUSD_AGAIN;
}

/* Advances the phases before SESSION_SERVES.  Returns RUSD_AGAIN to wait. */
static Status
open_connection(Session *session)
{
	Status status;

	if (session->phase == SESSION_HANDSHAKE)
	{
		status = session_handshake(session->from, &session->stream, session->handshake_deadline_ns);
		session->wanted = session->stream.read_waits;
		session->due_ns = session->handshake_deadline_ns;
		if (status != RUSD_OK)
			return status;
		if (!session->is_pooled)
			tls_contexts_keep(TLS_NO_SIDE);
		session->phase = SESSION_AWAITS_MEMBER;
	}
	status = await_member(session);
	if (status != RUSD_OK)
		return status;
	status = await_memory(session);
	if (status == RUSD_OK)
		status = set_up_session(session);
	if (status != RUSD_OK && status != RUSD_AGAIN)
		log_warn("could not serve a connection", LOG_TEXT("remote-addr", session->from->peer),
				 LOG_TEXT("error", status_text(status)));
	return status;
}

static void
opening_turn(Session *session)
{
	TerminateNotice notice;
	Status status;

	(void) session_read_clock(session);
	status = session->lost ? RUSD_END : open_connection(session);
	if (status == RUSD_OK)
	{
		session->phase = SESSION_SERVES;
		session->wanted = 0;
	}
	else if (status != RUSD_AGAIN || stop_requested ||
			 (terminate_notice_read(my_shm, my_slot, &notice) &&
			  notice.request == TERMINATE_CONNECTION))
	{
		/* Lingering lets a refused client read the TLS alert. */
		stream_shutdown(&session->stream);
		session->phase = SESSION_LINGERS;
		session->ended_ns = session->now_ns;
	}
}

StaticAssert(STREAM_READABLE == WAIT_READABLE && STREAM_WRITABLE == WAIT_WRITABLE,
			 "what a stream waits for is what a latch waits for");

/* ---- sending ---- */

/*
 * Takes all events from net and passes them to rpc.  Returns false if there were none.  The clock
 * must have been read since this process slept last.
 */
static bool
session_take_events(Session *session)
{
	NetEvent event;
	bool any = false;

	while (net_session_next(session->net, &event))
	{
		front_take(session->rpc, &event, session->now_ns);
		any = true;
	}
	return any;
}

static void
release_output(Session *session)
{
	if (session->is_pooled)
		free(session->output);
	session->output = NULL;
}

/*
 * Gets the next bytes to send from net, and passes the events of net to rpc.  If there were events
 * but no bytes, asks net again, because rpc may have answered the events.
 */
static bool
fill_output(Session *session)
{
	size_t size = session->is_pooled ? POOLED_OUTPUT_BYTES : BUFFER_BYTES;
	bool any;

	if (session->output == NULL)
		session->output = session->is_pooled ? malloc(size) : out_buffer + CACHE_LINE;
	if (unlikely(session->output == NULL))
	{
		log_warn("closing a connection: out of memory",
				 LOG_TEXT("remote-addr", session->from->peer));
		session->lost = true;
		return false;
	}
	session->unsent_start = 0;
	do
	{
		session->unsent_length = net_session_send(session->net, session->output, size);
		any = session_take_events(session);
	} while (session->unsent_length == 0 && any);
	if (session->unsent_length == 0)
		release_output(session);
	return session->unsent_length > 0;
}

/*
 * Returns false if the audit log does not accept the lines, and --audit-log-on-failure is "refuse".
 * In that case the answers must not be sent [audit-1].
 */
static bool
session_tell_audit_log(void)
{
	bool told = audit_send();

	atomic_store_explicit(&my_area->audit_lost, (uint32_t) Min(audit_lost(), UINT32_MAX),
						  memory_order_relaxed);
	return told || strcmp(config.audit_log_on_failure, "refuse") != 0;
}

static void
flush(Session *session)
{
	session->more = false;
	session->took = false;
	for (int i = 0; i < WRITES_A_TURN; i++)
	{
		ssize_t sent;

		if (session->unsent_length == 0)
		{
			if (session->is_pooled && line_is_full(&session->line))
			{
				release_output(session);
				break;
			}
			if (!fill_output(session))
				return;
			INJECT("backend-before-send");
		}
		if (unlikely(*config.audit_log != '\0') && !session_tell_audit_log())
		{
			session->lost = true;
			return;
		}
		sent = stream_write(&session->stream, session->output + session->unsent_start,
							session->unsent_length);
		if (sent < 0)
		{
			session->lost |= errno != EAGAIN && errno != EINTR;
			return;
		}
		count(my_area, COUNTER_SENT_BYTES, (uint64_t) sent);
		session->took = true;
		session->line.unchecked += (uint64_t) sent;
		session->unsent_start += (size_t) sent;
		session->unsent_length -= (size_t) sent;
		if (session->unsent_length > 0)
			return;
	}
	session->more = true;
}

/* ---- receiving ---- */

static void
client_is_active(Session *session)
{
	session->give_back_ns = Max(session->now_ns + QUIET_NS, session->gave_back_ns + GIVE_BACK_NS);
}

/* The client has closed its side of the connection. */
static void
end_receiving(Session *session)
{
	session->receive_over = true;
	session->lost |= session->phase != SESSION_SERVES || net_session_eof(session->net);
}

/* [session-12] Like stream_read(), but in_buffer gets a request that this process has composed. */
static ssize_t
read_from_relay(Session *session)
{
	PageRequest request;
	ssize_t got = stream_read(&session->stream, (uint8_t *) &request, sizeof(request));

	if (got != sizeof(request))
		return Min(got, 0);
	return (ssize_t) page_request_text(request, (char *) in_buffer, sizeof(in_buffer));
}

/*
 * Reads once.  If the client has sent more, the next turn reads it.
 *
 * If little memory is left, reads little, and then answers that.  So a client that opens thousands of
 * streams at once is told that there is no memory for them, and keeps those that it has.
 */
static void
session_receive(Session *session)
{
	uint64_t most = session_memory_before_read(&session->memory);
	ssize_t got = unlikely(my_listener == LISTENER_METRICS)
					  ? read_from_relay(session)
					  : stream_read(&session->stream, in_buffer, Min(most, sizeof(in_buffer)));
	LineInput input;
	Status status;

	if (got < 0)
	{
		session->lost |= errno != EAGAIN && errno != EINTR;
		return;
	}
	if (got == 0)
	{
		end_receiving(session);
		return;
	}
	count(my_area, COUNTER_RECEIVED_BYTES, (uint64_t) got);
	client_is_active(session);
	/* The clock is read after the kernel was asked, or a delay in between would count twice. */
	input = line_input(&session->line, session->now_ns);
	if (unlikely(input.age_ns > 0))
		(void) session_read_clock(session);
	net_session_set_input_age(session->net, input.age_ns);
	front_note_input(session->rpc, input.age_ns, input.is_abandoned);
	/* A TLS read may return only one record. */
	if ((uint64_t) got >= Min(most, TLS_RECORD_BYTES))
		front_note_more_input(session->rpc);
	status = net_session_receive(session->net, in_buffer, (size_t) got, session->now_ns);
	(void) session_take_events(session);
	if (status == RUSD_END)
		session->receive_over = true;
	else if (status != RUSD_OK)
	{
		log_debug("closed a connection", LOG_TEXT("remote-addr", session->from->peer),
				  LOG_TEXT("reason", net_session_end_reason(session->net)));
		session->lost = true;
	}
	/* [session-11] The end of the input would cancel the new calls, so they never start. */
	if (unlikely(input.is_abandoned) && !session->lost && net_session_needs_client(session->net))
	{
		flush(session);
		end_receiving(session);
	}
	if (unlikely(session->titled != net_session_protocol(session->net)))
	{
		session->titled = net_session_protocol(session->net);
		if (!session->is_pooled)
			process_title("backend %s %s", session->from->peer, session->titled);
		activity_set_protocol(session->rpc, session->titled);
		if (strcmp(session->titled, "http/1.1") == 0)
			line_limit_input(&session->line, session->memory.gate.window);
	}
}

/* ---- the loop ---- */

/*
 * If this member has received the state of another member, it has a new data file, which this
 * process cannot open.  So the connection is closed.  The client's next connection gets a process
 * that has the new file.
 */
static void
see_other_file(Session *session)
{
	if (likely(!page_file_is_old(my_shm) && my_shm->file_pages != NULL) || session->is_cut_off)
		return;
	session->is_cut_off = true;
	log_info("closing a client connection after installing a snapshot: the client can reconnect",
			 LOG_TEXT("remote-addr", session->from->peer));
}

/* If this function were inlined, its frame would have the variables of its caller, too. */
static __attribute__((noinline)) void
give_stack_back(void)
{
	discard_pages((uint8_t *) __builtin_frame_address(0) - STACK_KEPT - STACK_GIVEN, STACK_GIVEN);
}

void
session_trim_process(void)
{
	page_drop_tables(my_shm);
	page_drop_copies(my_shm);
	store_drop_clearing_index();
	store_drop_decoder();
	(void) malloc_trim(0);
	discard_pages(rpc_scratch, sizeof(rpc_scratch));
	discard_pages(in_buffer, sizeof(in_buffer));
	give_stack_back();
}

/*
 * Most connections are idle most of the time.  What a request or a handshake has left behind goes
 * back to the kernel: page tables, and free pages of heap, buffers and stack.
 */
static void
give_memory_back(Session *session)
{
	session->give_back_ns = UINT64_MAX;
	session->gave_back_ns = session->now_ns;
	net_session_trim(session->net);
	if (session->is_pooled)
		return;
	if (session->unsent_length == 0)
		discard_pages(out_buffer, sizeof(out_buffer));
	session_trim_process();
}

/*
 * Sends a GOAWAY to the client, and ends the streams that would never end by themselves.  Running
 * calls may finish within T_req, which is 5 s plus two election timeouts (BOOT-51).
 *
 * Not all clients close an idle connection after the GOAWAY.  So an idle connection is cut after
 * LINGER_MS, which is enough time for the client to see the GOAWAY.  The errors of applied writes get
 * as long to cross a full link.
 */
static void
drain(Session *session, uint64_t now_ns)
{
	bool idle = (net_session_streams(session->net) == 0 && !front_is_busy(session->rpc)) ||
				session->rpc->is_terminated;
	uint64_t linger_ns = (uint64_t) LINGER_MS * NS_PER_MS;

	if (atomic_load_explicit(&my_shm->requests->member_removed, memory_order_relaxed) != 0)
		front_stop(session->rpc);
	front_end_endless(session->rpc);
	if (session->drain_began_ns == 0)
	{
		session->drain_began_ns = now_ns;
		net_session_drain(session->net);
		return;
	}
	if (now_ns - session->drain_began_ns >= config_request_limit_ns() - linger_ns)
	{
		flush(session);
		front_end_applied(session->rpc);
	}
	if (now_ns - session->drain_began_ns >= (idle ? linger_ns : config_request_limit_ns()))
	{
		front_stop(session->rpc);
		flush(session);
		net_session_cut(session->net);
		flush(session);
		session->lost = true;
	}
}

static bool
session_is_over(const Session *session)
{
	return session->lost ||
		   (session->unsent_length == 0 && !session->more && net_session_is_done(session->net));
}

/*
 * [session-13] An allocation cannot wait for the checks, so they begin as soon as a connection needs
 * more of the memory while that is short.
 */
static void
check_memory_holders(Session *session)
{
	const SessionMemory *memory = &session->memory;
	bool needs_more =
		memory->claimed > session->claimed_before || memory->refused + memory->gate.waits > 0;

	session->claimed_before = memory->claimed;
	if (likely(!needs_more) ||
		atomic_load_explicit(my_shm->memory_is_tight, memory_order_relaxed) == 0)
		return;
	for (uint32_t slot = session_memory_next_claimer(my_shm, 0); slot < MAX_SLOTS;
		 slot = session_memory_next_claimer(my_shm, slot + 1))
		if (atomic_load_explicit(&my_shm->claims[slot].memory_taken, memory_order_relaxed) > 0)
			(void) reachability_request(my_shm, slot, session->now_ns);
}

/* Returns when the connection's reservations need another turn. */
static uint64_t
tend_memory(Session *session)
{
	SessionMemory *memory = &session->memory;
	uint32_t live = atomic_load_explicit(&my_shm->requests->slots_live, memory_order_relaxed);

	if (unlikely(memory->refused + memory->gate.waits > 0))
	{
		count(my_area, COUNTER_MEMORY_REFUSED, memory->refused);
		count(my_area, COUNTER_MEMORY_WAITS, memory->gate.waits);
		memory->refused = memory->gate.waits = 0;
	}
	session_memory_trim(
		Max(page_tables_share(my_shm), my_shm->layout.retained_bytes / Max(live, 1)));
	/* While the client does not read, they are left to expire. */
	return memory->reserved + memory->wanted > 0 && session->unsent_length == 0 && !session->more
			   ? session->now_ns + MEMORY_POLL_NS
			   : UINT64_MAX;
}

/*
 * [session-16] This cannot deadlock, because what waits for a leader or a commit ends without input
 * from the client.
 */
static bool
waits_for_writes(Session *session)
{
	SessionMemory *memory = &session->memory;

	return session_memory_pauses_input(
		memory, unlikely(memory->gate.is_tight) ? front_awaiting_cluster(session->rpc) : 0);
}

/* The clock must just have been read.  Returns false if the connection is over. */
static bool
serve(Session *session)
{
	uint64_t now_ns = session->now_ns, due_ns, memory_ns;
	bool pauses;

	session->pages.latch_taken = false;
	see_other_file(session);
	session_memory_refresh(&session->memory);
	front_turn(session->rpc, now_ns);
	(void) session_take_events(session);
	/* Under backpressure the socket is not read, so the response to a ping may be waiting there. */
	if (unlikely(now_ns >= session->timers_ns) && line_has_input(&session->line))
		net_session_note_unread(session->net, now_ns);
	due_ns = session->timers_ns = net_session_timers(session->net, now_ns);
	if (unlikely(stop_requested || session->is_cut_off || session->rpc->is_terminated))
	{
		drain(session, now_ns);
		due_ns = Min(due_ns, now_ns + DRAIN_LOOK_NS);
	}
	flush(session);
	if (session->took)
		client_is_active(session);
	check_memory_holders(session);
	memory_ns = tend_memory(session);
	due_ns = Min(due_ns, memory_ns);
	due_ns = Min(due_ns, front_next_due(session->rpc));
	atomic_store_explicit(&my_area->streams, net_session_streams(session->net),
						  memory_order_relaxed);
	if (unlikely(session_is_over(session)))
		return false;

	if (session->unsent_length > 0 || session->more)
		session->wanted = session->stream.write_waits;
	pauses = waits_for_writes(session);
	if (unlikely(pauses))
		count(my_area, COUNTER_INPUT_PAUSES, 1);
	if ((session->wanted == 0 || session->took) && !session->receive_over)
	{
		if (net_session_wants_read(session->net) && !pauses && !front_has_backlog(session->rpc))
			session->reads = session->stream.read_waits;
		else if (net_session_needs_client(session->net))
			session->wanted |= WAIT_CLOSED;
	}
	front_rest(session->rpc);
	/* This comes last, because whatever is read of shared memory afterwards needs page tables again. */
	if (unlikely(now_ns >= session->give_back_ns))
		give_memory_back(session);
	else
		page_trim_tables(my_shm, page_tables_share(my_shm));
	due_ns = Min(due_ns, session->give_back_ns);
	session->due_ns =
		session->pages.latch_taken || (session->reads != 0 && session->stream.pending) ? 0 : due_ns;
	return true;
}

/* ---- the end ---- */

/*
 * Ends all calls, to release their snapshots.  A reply that comes later is dropped, because the
 * slot then has another generation.
 */
static void
begin_end(Session *session)
{
	session->phase = SESSION_UNDOES;
	session->ended_ns = session_read_clock(session);
	net_session_close(session->net);
	(void) session_take_events(session);
	net_session_destroy(session->net);
	release_output(session);
	stream_shutdown(&session->stream);
}

/*
 * The client has gone, but its calls may have changed something.  This function lets each call undo
 * that.  For example, a call that waits for a lock deletes its key.  Otherwise it would later get
 * the lock for nobody.
 *
 * This takes at most T_req.  Keys that were not deleted by then disappear when their leases end.
 */
static void
undo(Session *session)
{
	uint64_t now_ns = session_read_clock(session);
	uint64_t give_up_ns = session->ended_ns + config_request_limit_ns();

	session->pages.latch_taken = false;
	if (front_is_undoing(session->rpc) && now_ns < give_up_ns)
	{
		front_turn(session->rpc, now_ns);
		session->due_ns = Min(give_up_ns, front_next_due(session->rpc));
		front_rest(session->rpc);
		if (session->pages.latch_taken)
			session->due_ns = 0;
		if (front_is_undoing(session->rpc))
			return;
	}
	front_destroy(session->rpc);
	/* A leak would accumulate in a pooled backend. */
	Assert(session->memory.used == 0);
	(void) session_tell_audit_log();
	session->phase = SESSION_LINGERS;
}

/*
 * Reads until the client has closed its side too, for LINGER_MS at most.  If the socket were closed
 * with unread input, the kernel would reset the connection, and the client might lose the last
 * bytes.
 */
static void
linger(Session *session)
{
	uint64_t now_ns = session_read_clock(session);
	uint64_t give_up_ns = session->ended_ns + (uint64_t) LINGER_MS * NS_PER_MS;
	ssize_t got = recv(session->stream.socket, in_buffer, sizeof(in_buffer), MSG_DONTWAIT);

	session->wanted = WAIT_READABLE;
	session->due_ns = give_up_ns;
	if (got == 0 || (got < 0 && errno != EAGAIN && errno != EINTR) || now_ns >= give_up_ns)
		session->phase = SESSION_OVER;
}

/* [session-13] A connection that is ending does not confirm, so that others wait for its end. */
static void
close_if_unreachable(Session *session)
{
	uint64_t request = reachability_pending(my_shm, my_slot);

	if (likely(request == 0) || session->lost || session->phase > SESSION_SERVES)
		return;
	if (!line_is_unreachable(&session->line))
	{
		reachability_confirm(my_shm, my_slot, request);
		return;
	}
	log_warn("closing the connection of an unreachable client: another client has reached a limit",
			 LOG_TEXT("remote-addr", session->from->peer));
	/*
	 * This skips lingering.  Unlike a reset, the FIN is retransmitted for a while, so a client that
	 * returns soon learns that its watches have ended.
	 */
	(void) shutdown(session->line.socket, SHUT_RD);
	session->lost = true;
}

/* [session-15] */
static void
close_if_revoked(Session *session)
{
	if (likely(!revocation_applies(my_shm, my_slot)) || session->lost ||
		session->phase > SESSION_SERVES)
		return;
	session_log_revoked(session->from->peer);
	session->lost = true;
}

static void
run_phases(Session *session)
{
	session->wanted = session->reads = 0;
	close_if_revoked(session);
	close_if_unreachable(session);
	if (unlikely(session->phase < SESSION_SERVES))
		opening_turn(session);
	if (likely(session->phase == SESSION_SERVES))
	{
		accounts_start_clock(session->rpc, session_read_clock(session));
		if (!session_is_over(session) && serve(session))
		{
			/* [session-7] */
			accounts_stop_clock(session->rpc, session_read_clock(session));
			accounts_charge(session->rpc, session->cores, session->now_ns);
			return;
		}
		begin_end(session);
	}
	if (session->phase == SESSION_UNDOES)
		undo(session);
	if (session->phase == SESSION_LINGERS)
		linger(session);
}

void
session_turn(Session *session)
{
	bool logs_in;

	run_phases(session);
	logs_in = session->phase == SESSION_SERVES && !hasher_is_idle(session->rpc->hasher);
	atomic_store_explicit(&my_area->progress, logs_in ? PROGRESS_LOGIN : PROGRESS_SERVED,
						  memory_order_relaxed);
}

void
session_hear(Session *session, int happened)
{
	if ((happened & WAIT_CLOSED) != 0)
		end_receiving(session);
	if (session->reads != 0 && ((happened & session->reads) != 0 || session->stream.pending))
	{
		accounts_start_clock(session->rpc, session_read_clock(session));
		session_receive(session);
		accounts_stop_clock(session->rpc, session_read_clock(session));
	}
}

/* ---- the process ---- */

void
session_begin(Session *session, const Connection *connection, const Stream *secured)
{
	ClientDetails client = {.address = ""};

	session->from = connection;
	session->clock = &clock_os;
	session->cores = cpu_share_cores(proc_cores());
	session->give_back_ns = UINT64_MAX;
	session->timers_ns = UINT64_MAX;
	session->titled = "";
	snprintf(client.address, sizeof(client.address), "%s", connection->peer);
	published_client_write(&my_area->client, &client);
	line_set_up(&session->line, connection->socket);
	line_limit_output(&session->line, session->is_pooled ? POOLED_OUTPUT_BYTES / 2 : BUFFER_BYTES);
	INJECT("backend-start");
	session->handshake_deadline_ns = session_read_clock(session) + TLS_HANDSHAKE_NS;
	session->phase = secured != NULL ? SESSION_AWAITS_MEMBER : SESSION_HANDSHAKE;
	if (secured != NULL)
		session->stream = *secured;
	else
		stream_plain(&session->stream, connection->socket);
}

void
session_give_up_rights(uint32_t places)
{
	if (shm_restrict(my_shm, my_slot, places) != RUSD_OK)
	{
		log_warn("could not drop write access to shared memory: exiting");
		_exit(1);
	}
	confine(CONFINE_BACKEND);
}
