/*
 * serve.c
 *	  Sends the state of this member to another one that has asked for it.
 *
 * For processes peer with an accepted connection.  A snapshot pin keeps the root that is being
 * sent, while the store goes on changing.  The chunks are compressed.  --snapshot-transfer-rate
 * limits the bytes on the wire, so that heartbeats and entries get their part of the network.
 * Pages that the other side already has are not sent again.
 *
 * src/backend/replication/peer/serve.c
 */
#include "rusd.h"

#include "base/activity/metrics.h"
#include "base/ipc/latch.h"
#include "base/ipc/ring.h"
#include "base/ipc/work.h"
#include "base/port/largestatic.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "base/utils/tokenbucket.h"
#include "peer_int.h"

#define UNSENT_MAX (512 * 1024)
/*
 * After a pause, the process may send at once as many bytes as the transfer rate allows in
 * BURST_NS.
 */
#define BURST_NS (UINT64_C(50) * NS_PER_MS)

/* How often to look whether raft has taken the report.  raft does not wake this process for it. */
#define REPORT_POLL_MS 10

/*
 * The other side writes each chunk uncompressed to its disk.  So for the transfer rate, a chunk
 * counts as at least its uncompressed length divided by PACKED_LEAST.
 */
#define PACKED_LEAST 2

typedef struct Serve
{
	PeerWire *wire;
	uint64_t to;
	TransferSend *send;
	TransferPack *pack;
	TokenBucket bucket; /* for --snapshot-transfer-rate, in ns */
	/* Total length of the chunks that were sent, before and after compression. */
	uint64_t bytes;
	uint64_t packed;
	bool all; /* all chunks were sent */
} Serve;

void
peer_report(const PeerFrame *report, Bytes body)
{
	static uint8_t bytes[sizeof(PeerFrame) + sizeof(RaftConfiguration)];
	ProposalWriter writer;
	ProposalPiece piece = {.total_length = (uint32_t) (sizeof(*report) + body.length)};
	uint32_t offset = 0;

	Check(piece.total_length <= sizeof(bytes));
	memcpy(bytes, report, sizeof(*report));
	if (body.length > 0)
		memcpy(bytes + sizeof(*report), body.data, body.length);
	proposal_writer_init(&writer, my_shm, my_slot);
	/* The ring has room, because this process puts nothing else into it. */
	(void) proposal_put(&writer, &piece, bytes, &offset);
	proposal_wake(&writer);
}

/*
 * Sends a chunk if the transfer rate and the link allow it.  Only one, because the disk may be slow and
 * the link must be served.  After RUSD_OK, call it again until serve->all is set.
 */
static Status
send_chunk(Serve *serve)
{
	uint8_t *chunk = *LARGE_STATIC(uint8_t[PEER_CHUNK_BYTES]);
	uint64_t rate = (uint64_t) config.snapshot_transfer_rate;
	uint64_t now = clock_os.monotonic_ns(&clock_os);
	uint64_t total;
	uint64_t done = transfer_send_progress(serve->send, &total);
	Bytes packed;
	size_t length;
	Status status;

	work_report_progress(my_area, WORK_SNAPSHOT_SEND, now, done, total);
	if (serve->all || net_link_unsent(serve->wire->link) >= UNSENT_MAX ||
		bucket_debt(&serve->bucket, now) > 0)
		return RUSD_OK;
	status = transfer_send_next(serve->send, chunk, PEER_CHUNK_BYTES, &length);
	serve->all = status == RUSD_END;
	if (status == RUSD_AGAIN || status == RUSD_END)
		return RUSD_OK;
	if (status == RUSD_OK)
		status = transfer_pack(serve->pack, (Bytes){chunk, length}, &packed);
	if (status == RUSD_OK)
		status = net_link_put(serve->wire->link, &packed, 1);
	if (status != RUSD_OK)
		return status;
	serve->bytes += length;
	serve->packed += packed.length;
	if (rate > 0)
		bucket_take(&serve->bucket, clock_os.monotonic_ns(&clock_os), BURST_NS,
					Max(packed.length, length / PACKED_LEAST) * UINT64_C(1000000000) / rate,
					INT64_MAX);
	return RUSD_OK;
}

/* Waits until more can be sent.  Returns false if the connection is lost. */
static bool
wait_a_while(const Serve *serve)
{
	PeerWire *wire = serve->wire;
	bool is_blocked = peer_wire_flush(wire);
	uint64_t now = clock_os.monotonic_ns(&clock_os);
	uint64_t debt_ns = bucket_debt(&serve->bucket, now);
	int limit_ms = PEER_WIRE_SLEEP_MS;

	if (wire->is_lost || peer_wire_is_silent(wire, now))
		return false;
	if (!serve->all && debt_ns > 0)
		limit_ms = (int) Min(debt_ns / NS_PER_MS + 1, PEER_WIRE_SLEEP_MS);
	else if (!serve->all && !is_blocked && net_link_unsent(wire->link) < UNSENT_MAX)
		limit_ms = 0;
	peer_wire_wait(wire, is_blocked, limit_ms, WAIT_EVENT_TRANSFER_SEND);
	return !wire->is_lost;
}

static Status
begin_sending(Serve *serve, PageAccess *access, const PeerHello *hello)
{
	Status status;

	serve->pack = transfer_pack_create(PEER_CHUNK_BYTES);
	if (serve->pack == NULL)
		return RUSD_NO_MEMORY;
	do
	{
		/* Makes wait_a_while() sleep for a millisecond. */
		bucket_take(&serve->bucket, clock_os.monotonic_ns(&clock_os), 0, NS_PER_MS, NS_PER_MS);
		status = transfer_send_create(access, &hello->base, &serve->send);
	} while (status == RUSD_AGAIN && wait_a_while(serve));
	return status;
}

void
peer_serve(PeerWire *wire, const PeerHello *hello, const bool *received, const bool *has_ended)
{
	PageAccess access = {.shm = my_shm, .area = my_area, .slot = my_slot, .wait = page_wait_latch};
	PeerFrame report = {.kind = LINK_REPORT_SENT, .length = sizeof(report), .from = hello->from};
	uint64_t began_ns = clock_os.monotonic_ns(&clock_os);
	Serve serve = {.wire = wire, .to = hello->from};
	ProposalWriter writer;
	Status status;

	count_peer(my_area, PEER_SENDS_BEGUN, 1);
	/* Compressing and checking gigabytes must not slow down the processes that serve clients. */
	process_yields();
	process_title("transfer to %" PRIx64, hello->from);
	status = begin_sending(&serve, &access, hello);
	if (status == RUSD_OK)
	{
		const TransferHeader *header = transfer_send_header(serve.send);

		log_info("sending a snapshot to a peer", LOG_ID("remote-peer-id", serve.to),
				 LOG_UNSIGNED("index", header->root.applied_index),
				 LOG_UNSIGNED("pages", header->page_count),
				 LOG_UNSIGNED("pages-spared", transfer_send_skipped_pages(serve.send)));
		/* The other side says when it has received everything. */
		while (status == RUSD_OK && !*received)
		{
			status = send_chunk(&serve);
			if (status == RUSD_OK && (!wait_a_while(&serve) || *has_ended) && !*received)
				status = RUSD_CONNECTION_LOST;
			else if (status == RUSD_OK && stop_requested && !*received)
				status = RUSD_STOPPED;
		}
		work_end(my_area);
		if (status == RUSD_OK)
			log_info("sent a snapshot to a peer", LOG_ID("remote-peer-id", serve.to),
					 LOG_UNSIGNED("index", header->root.applied_index),
					 LOG_UNSIGNED("pages", header->page_count), LOG_UNSIGNED("bytes", serve.bytes),
					 LOG_UNSIGNED("bytes-sent", serve.packed),
					 LOG_TIME("took", clock_os.monotonic_ns(&clock_os) - began_ns));
		transfer_send_destroy(serve.send);
	}
	if (status != RUSD_OK)
		log_warn("could not send a snapshot to a peer", LOG_ID("remote-peer-id", serve.to),
				 LOG_TEXT("error", status_text(status)));
	if (status == RUSD_DAMAGED || status == RUSD_IO || status == RUSD_NO_MEMORY)
		condition_report(my_area, CONDITION_SNAPSHOT_FAILING, serve.to,
						 clock_os.monotonic_ns(&clock_os));
	transfer_pack_destroy(serve.pack);
	count_peer(my_area, status == RUSD_OK ? PEER_SENDS_DONE : PEER_SENDS_FAILED, 1);
	if (status == RUSD_OK)
		observe_peer(my_area, SEND_TIME, clock_os.monotonic_ns(&clock_os) - began_ns);
	/* The Raft core has not offered this snapshot. */
	if (hello->repair_index != 0)
		return;
	report.flags = status == RUSD_OK ? 0 : FRAME_REJECT;
	peer_report(&report, (Bytes){NULL, 0});
	/*
	 * If this process ended before raft has read the report, its ring would be lost, and the report
	 * with it.
	 */
	proposal_writer_init(&writer, my_shm, my_slot);
	while (!stop_requested && !proposal_is_taken(&writer))
	{
		(void) latch_wait(my_latch, REPORT_POLL_MS, WAIT_EVENT_PEER_RING);
		latch_reset(my_latch);
	}
}
