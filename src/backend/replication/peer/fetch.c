/*
 * fetch.c
 *	  Process transfer: fetches the state of another member into incoming/.
 *
 * The postmaster starts it when raft wants a state.  If the transfer is broken off, the process
 * makes a new connection and continues.  The other side then sends its newest root, without the
 * pages that have already arrived (transfer/README).  The process ends when raft has handled the
 * complete state.  It also ends if the state is not wanted any more, for example because another
 * member has become leader.
 *
 * For a repair, raft chooses the source and the backoff (consensus/repair.c).  So the process only
 * reconnects while it makes progress, and otherwise reports the failure.
 *
 * src/backend/replication/peer/fetch.c
 */
#include "rusd.h"

#include <unistd.h>

#include "base/activity/metrics.h"
#include "base/ipc/area.h"
#include "base/ipc/control.h"
#include "base/ipc/inject.h"
#include "base/ipc/latch.h"
#include "base/ipc/repairs.h"
#include "base/ipc/requests.h"
#include "base/ipc/ring.h"
#include "base/ipc/slot.h"
#include "base/ipc/work.h"
#include "base/port/largestatic.h"
#include "base/utils/log.h"
#include "network/sandbox/confine.h"
#include "peer_int.h"
#include "replication/peer/peer.h"

#define RETRY_FIRST_MS 50
#define RETRY_MAX_MS 2000
#define SETTLED_POLL_MS 20
/* The pause after the disk was full.  Somebody has to free space first. */
#define ROOM_NS (UINT64_C(60000) * NS_PER_MS)
#define ROOM_POLL_MS 1000

typedef struct Fetch
{
	uint64_t from;
	uint64_t repair; /* ShmRequests.repair_attempt at the start of this process */
	PeerWire wire;
	PageAccess access;
	PeerRoute route;
	TransferReceive *receive;
	TransferUnpack *unpack; /* decompresses the chunks of the current connection */
	Status status;          /* the first error in the chunks of this connection, or RUSD_OK */
	bool is_whole;          /* the state is complete and durable */
	bool is_open;           /* the other side has accepted the stream */
	bool has_ended;
	GrpcCode end_code; /* the gRPC code with which the stream has ended */
	char reason[256];
	/* InstallOrder.count before raft got the report.  It rises if raft orders the installation. */
	uint64_t orders;
	PeerFrame report;
	RaftConfiguration configuration;
	bool is_confined;
} Fetch;

/*
 * The state is not wanted any more if there is another leader, because that leader offers its own
 * state.  It is not wanted either if the log has brought the missing entries.
 */
static bool
peer_fetch_is_wanted(const Fetch *fetch)
{
	ControlState control;

	if (atomic_load(&my_shm->requests->repair_attempt) != fetch->repair)
		return false;
	if (fetch->repair != 0)
		return atomic_load(&my_shm->requests->fetch_from) == fetch->from;
	shm_control_read(my_shm, &control);
	return (control.leader_id == 0 || control.leader_id == fetch->from) &&
		   control.commit_index <
			   atomic_load_explicit(&my_shm->requests->fetch_index, memory_order_relaxed);
}

/*
 * Removes the received files.  The transfer will not be completed, and the log and checkpoints need
 * the disk space.
 */
static void
peer_fetch_give_back(Fetch *fetch)
{
	if (fetch->receive == NULL)
		return;
	transfer_receive_destroy(fetch->receive);
	fetch->receive = NULL;
	/* If this fails, the next transfer removes the files. */
	(void) transfer_incoming_remove(my_fs);
}

/*
 * Waits until raft has handled the report: the state was installed, that has failed, or the state
 * is not needed any more.  The report lies in the ring of this process, and would be lost if the
 * process ended.
 *
 * raft may also still be installing another state from incoming/.  The next transfer process
 * empties incoming/, but it starts only when this process has ended.  So this process goes on
 * waiting, unless the whole node stops.
 */
static void
peer_fetch_wait_for_raft(const Fetch *fetch)
{
	ShmRequests *requests = my_shm->requests;

	for (;;)
	{
		ControlState control;
		InstallOrder order;

		shm_control_read(my_shm, &control);
		shm_install_read(my_shm, &order);
		if (control.commit_index >= fetch->report.index || control.role == ROLE_LEADER ||
			(order.count != fetch->orders &&
			 order.count == atomic_load_explicit(&requests->install_done, memory_order_acquire)) ||
			(stop_requested &&
			 atomic_load_explicit(&requests->stop_wanted, memory_order_acquire) > 1))
			return;
		(void) latch_wait(my_latch, SETTLED_POLL_MS, WAIT_EVENT_PEER_RING);
		latch_reset(my_latch);
	}
}

static void
peer_fetch_on_end(void *arg, GrpcCode grpc_code, const char *text)
{
	Fetch *fetch = arg;

	fetch->has_ended = true;
	fetch->end_code = grpc_code;
	snprintf(fetch->reason, sizeof(fetch->reason), "%s", text);
}

static void
peer_fetch_on_open(void *arg, const char *path, const NetLinkField *fields, uint32_t count)
{
	Fetch *fetch = arg;

	(void) path;
	if (!peer_answer_is_proven(&fetch->wire, fields, count))
		peer_fetch_on_end(fetch, PEER_CODE_OTHER, PEER_UNPROVEN);
	if (fetch->has_ended || peer_is_cut_off(fetch->from))
	{
		fetch->wire.is_lost = true;
		return;
	}
	fetch->is_open = true;
	fetch->wire.disk_bound_peer = fetch->wire.transfer_peer = fetch->from;
	peer_route_leads(&fetch->route);
	log_info("fetching a snapshot from a peer", LOG_ID("remote-peer-id", fetch->from));
}

static void
peer_fetch_on_message(void *arg, const uint8_t *data, size_t length)
{
	Fetch *fetch = arg;
	const TransferHeader *header;
	Bytes chunk;

	if (!fetch->is_open || fetch->status != RUSD_OK || fetch->is_whole)
		return;
	fetch->status = transfer_unpack(fetch->unpack, (Bytes){data, length}, &chunk);
	if (fetch->status != RUSD_OK)
		return;
	INJECT("transfer-chunk");
	fetch->status = transfer_receive_chunk(fetch->receive, chunk.data, chunk.length);
	if (fetch->status != RUSD_OK)
		return;
	work_report_progress(my_area, WORK_SNAPSHOT_FETCH, clock_os.monotonic_ns(&clock_os),
						 transfer_receive_offset(fetch->receive),
						 transfer_receive_length(fetch->receive));
	fetch->status = transfer_receive_finish(fetch->receive, &header);
	fetch->is_whole = fetch->status == RUSD_OK;
	if (fetch->status == RUSD_AGAIN)
		fetch->status = RUSD_OK;
	if (!fetch->is_whole)
		return;
	fetch->report = (PeerFrame){.kind = LINK_REPORT_FETCHED,
								.length = sizeof(PeerFrame) + sizeof(RaftConfiguration),
								.index = header->root.applied_index,
								.log_term = header->root.applied_term};
	fetch->configuration = header->configuration;
}

/* Tells the sender that the state is complete.  Otherwise it would offer its state again. */
static void
acknowledge(Fetch *fetch)
{
	static const uint8_t done = 1;

	if (net_link_put(fetch->wire.link, &(Bytes){&done, 1}, 1) == RUSD_OK)
		(void) peer_wire_flush(&fetch->wire);
}

/*
 * A disk that has corrupted data must prove that it holds the new file before the old one goes.  Except
 * in a repair, the sender still waits, and its pings need answers.
 */
static Status
verify(Fetch *fetch)
{
	PeerWire *wire = &fetch->wire;
	Status status = RUSD_AGAIN;

	INJECT("transfer-before-verify");
	while (status == RUSD_AGAIN && !stop_requested &&
		   (fetch->repair == 0 || peer_fetch_is_wanted(fetch)))
	{
		status = transfer_receive_verify(fetch->receive);
		if (fetch->repair == 0 && !wire->is_lost)
			peer_wire_wait(wire, peer_wire_flush(wire), 0, WAIT_EVENT_TRANSFER_RECEIVE);
	}
	if (status == RUSD_OK)
		return status;
	fetch->is_whole = false;
	peer_fetch_give_back(fetch);
	return status;
}

/* Receives chunks until the state is complete or the connection is lost. */
static Status
attempt(Fetch *fetch)
{
	NetLinkHandlers handlers = {.arg = fetch,
								.on_open = peer_fetch_on_open,
								.on_message = peer_fetch_on_message,
								.on_end = peer_fetch_on_end};
	PeerWire *wire = &fetch->wire;
	InstallOrder order;
	TransferBase base;
	Status status = RUSD_OK;

	fetch->is_whole = fetch->is_open = fetch->has_ended = false;
	fetch->status = RUSD_OK;
	if (fetch->receive == NULL)
		status = transfer_receive_create(my_shm, my_fs, &fetch->receive);
	/* The sandbox grants the incoming/ that exists now.  Only a new process can recreate it. */
	if (status == RUSD_IO && fetch->is_confined)
		_exit(1);
	if (status != RUSD_OK)
		return status;
	if (!fetch->is_confined)
		confine(CONFINE_TRANSFER);
	fetch->is_confined = true;
	fetch->unpack = transfer_unpack_create(PEER_CHUNK_BYTES);
	if (fetch->unpack == NULL)
		return RUSD_NO_MEMORY;
	transfer_receive_begin(fetch->receive, &base);
	status = peer_connect(&fetch->route, PEER_PATH_SNAPSHOT, &base, &handlers,
						  TRANSFER_PACKED_MAX(PEER_CHUNK_BYTES), &fetch->wire);
	if (status != RUSD_OK)
		return status;
	fetch->wire.heard_ns = clock_os.monotonic_ns(&clock_os);
	while (fetch->status == RUSD_OK && !fetch->is_whole && !fetch->has_ended && !wire->is_lost &&
		   !stop_requested && (fetch->repair == 0 || peer_fetch_is_wanted(fetch)))
	{
		bool is_blocked = peer_wire_flush(wire);

		if (wire->is_lost)
			break;
		peer_wire_wait(wire, is_blocked, PEER_WIRE_SLEEP_MS, WAIT_EVENT_TRANSFER_RECEIVE);
		if (peer_wire_is_silent(wire, clock_os.monotonic_ns(&clock_os)))
			break;
	}
	if (!fetch->is_open && !stop_requested)
		peer_route_fails(&fetch->route,
						 fetch->has_ended ? fetch->reason : "closed before it was accepted",
						 fetch->has_ended && fetch->end_code == PEER_CODE_OTHER);
	if (!fetch->is_whole)
		return fetch->status != RUSD_OK ? fetch->status : RUSD_CONNECTION_LOST;
	if (fetch->repair != 0)
		acknowledge(fetch);
	if ((fetch->repair != 0 || shm_data_is_corrupt(my_shm)) && (status = verify(fetch)) != RUSD_OK)
		return status;
	log_info("fetched a snapshot from a peer", LOG_ID("remote-peer-id", fetch->from),
			 LOG_UNSIGNED("index", fetch->report.index));
	if (fetch->repair != 0)
		return RUSD_OK;
	shm_install_read(my_shm, &order);
	fetch->orders = order.count;
	atomic_store_explicit(&my_area->fetch_is_over, 1, memory_order_relaxed);
	peer_report(&fetch->report,
				(Bytes){(const uint8_t *) &fetch->configuration, sizeof(fetch->configuration)});
	acknowledge(fetch);
	return RUSD_OK;
}

static Status
counted_attempt(Fetch *fetch)
{
	uint64_t began_ns = clock_os.monotonic_ns(&clock_os);
	Status status;

	count_peer(my_area, PEER_RECEIVES_BEGUN, 1);
	status = attempt(fetch);
	work_end(my_area);
	count_peer(my_area, status == RUSD_OK ? PEER_RECEIVES_DONE : PEER_RECEIVES_FAILED, 1);
	if (status == RUSD_OK)
	{
		observe_peer(my_area, RECEIVE_TIME, clock_os.monotonic_ns(&clock_os) - began_ns);
		return status;
	}
	transfer_unpack_destroy(fetch->unpack);
	fetch->unpack = NULL;
	peer_wire_close(&fetch->wire);
	log_warn("could not fetch a snapshot from a peer", LOG_ID("remote-peer-id", fetch->from),
			 LOG_TEXT("error", fetch->has_ended ? fetch->reason : status_text(status)));
	return status;
}

static void
fetch_for_repair(Fetch *fetch)
{
	PeerFrame report = {
		.kind = LINK_REPORT_REPAIR, .length = sizeof(PeerFrame), .number = fetch->repair};
	Status status = RUSD_STOPPED;

	fetch->route.repair_index = Max(atomic_load(&my_shm->requests->fetch_index), 1);
	while (!stop_requested && peer_fetch_is_wanted(fetch))
	{
		status = counted_attempt(fetch);
		if (status != RUSD_CONNECTION_LOST || transfer_receive_offset(fetch->receive) == 0)
			break;
	}
	if (status != RUSD_OK)
		peer_fetch_give_back(fetch);
	if (stop_requested || !peer_fetch_is_wanted(fetch))
		return;
	report.status =
		fetch->has_ended && fetch->end_code == PEER_CODE_CORRUPT ? RUSD_DAMAGED : status;
	report.index = fetch->report.index;
	report.log_term = fetch->report.log_term;
	atomic_store_explicit(&my_area->fetch_is_over, 1, memory_order_relaxed);
	peer_report(&report, (Bytes){NULL, 0});
	/* The ring, and the report in it, end with this process. */
	while (!stop_requested && peer_fetch_is_wanted(fetch))
	{
		(void) latch_wait(my_latch, SETTLED_POLL_MS, WAIT_EVENT_PEER_RING);
		latch_reset(my_latch);
	}
}

does_not_return void
transfer_main(void)
{
	Fetch *fetch = LARGE_STATIC(Fetch);
	uint32_t retry_ms = RETRY_FIRST_MS;

	fetch->from = atomic_load_explicit(&my_shm->heads[my_slot].member_id, memory_order_relaxed);
	fetch->wire.socket = -1;
	atomic_store_explicit(&my_area->counted_member, fetch->from, memory_order_relaxed);
	if (shm_restrict(my_shm, my_slot, 1) != RUSD_OK)
		_exit(1);
	fetch->access =
		(PageAccess){.shm = my_shm, .area = my_area, .slot = my_slot, .wait = page_wait_latch};
	peer_route_to(&fetch->route, &fetch->access, fetch->from, "state");
	process_yields();
	process_title("transfer from %" PRIx64, fetch->from);
	snprintf(my_area->what, sizeof(my_area->what), "transfer from %" PRIx64, fetch->from);
	fetch->repair = atomic_load(&my_shm->requests->repair_attempt);
	if (fetch->repair != 0)
	{
		fetch_for_repair(fetch);
		_exit(0);
	}
	while (!stop_requested && peer_fetch_is_wanted(fetch))
	{
		Status status = counted_attempt(fetch);

		if (status == RUSD_OK)
			break;
		/*
		 * The transfer must not go on after a failed sync (RUSD_IO).  Data may be lost, and the
		 * next sync would not report that.
		 */
		if (fetch->status == RUSD_IO || status == RUSD_NO_ROOM || status == RUSD_NO_MEMORY ||
			status == RUSD_NOT_CAPABLE)
			peer_fetch_give_back(fetch);
		condition_raise(my_area,
						status == RUSD_NO_ROOM ? CONDITION_SNAPSHOT_NO_SPACE
											   : CONDITION_SNAPSHOT_FAILING,
						fetch->from);
		if (status == RUSD_NO_ROOM)
		{
			uint64_t end = clock_os.monotonic_ns(&clock_os) + ROOM_NS;

			while (!stop_requested && peer_fetch_is_wanted(fetch) &&
				   clock_os.monotonic_ns(&clock_os) < end)
			{
				(void) latch_wait(my_latch, ROOM_POLL_MS, WAIT_EVENT_PEER_PAUSE);
				latch_reset(my_latch);
			}
			condition_clear(my_area, CONDITION_SNAPSHOT_NO_SPACE);
			continue;
		}
		latch_reset(my_latch);
		(void) latch_wait(my_latch, (int) peer_jitter(retry_ms), WAIT_EVENT_PEER_PAUSE);
		retry_ms = Min(2 * retry_ms, RETRY_MAX_MS);
	}
	condition_clear(my_area, CONDITION_SNAPSHOT_FAILING);
	if (fetch->is_whole)
		peer_fetch_wait_for_raft(fetch);
	else
		peer_fetch_give_back(fetch);
	_exit(0);
}
