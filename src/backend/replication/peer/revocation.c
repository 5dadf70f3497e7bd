/*
 * revocation.c
 *	  Closes open peer connections whose certificates appear in --peer-crl-file.
 *
 * The sandbox keeps an incoming connection's process from reading a new CRL.  So each process
 * publishes its peer's serial numbers, and the outgoing entries links, which reload the TLS files,
 * check them all.  They publish the digest of one revoked chain at a time, and every process with
 * that chain closes its connection.  A torn read or a digest collision costs at most a reconnect.
 *
 * A member may have other connections, with an earlier certificate or the other one of its pair.  So
 * the entries link to it also bars the member as a whole while its newest server or client
 * certificate is revoked [peer-12].  A connection is the only evidence of whose certificate that is,
 * so it stays open until that link has seen it.
 *
 * src/backend/replication/peer/revocation.c
 */
#include "rusd.h"

#include "base/ipc/link.h"
#include "base/ipc/slot.h"
#include "base/port/crc32c.h"
#include "base/utils/log.h"
#include "network/tls/contexts.h"
#include "peer_int.h"

#define INTERVAL_NS (1000 * NS_PER_MS)
/* Revoked chains are published in rotation, so that a stuck process shields no other. */
#define ROTATION_NS (3 * INTERVAL_NS)
#define SERIALS_BYTES sizeof(my_area->link_serials)

/* The newest certificates that a member has presented in one role. */
typedef struct Presented
{
	uint8_t serials[SERIALS_BYTES];
	uint64_t secured_ns;
	bool is_revoked;
} Presented;

static uint64_t own_digest;            /* 0 without a CRL or a TLS connection */
static uint64_t admitted_member;       /* 0 without a CRL, or until the connection carries data */
static uint64_t attributed_ns;         /* when link_subject was stored */
static Presented as_server, as_client; /* of the member that this process dials */

/* Never 0. */
static uint64_t
digest_serials(const uint8_t *serials)
{
	return (uint64_t) crc32c(0, serials, SERIALS_BYTES) + 1;
}

void
peer_revocation_register(const Stream *stream)
{
	own_digest = 0;
	if (stream == NULL)
		admitted_member = 0;
	atomic_store(&my_area->link_subject, 0);
	atomic_store(&my_area->link_secured_ns, clock_os.monotonic_ns(&clock_os));
	memset(my_area->link_serials, 0, SERIALS_BYTES);
	if (stream == NULL || !stream->has_tls || *config.peer_crl_file == '\0')
		return;
	stream_peer_serials(stream, my_area->link_serials, SERIALS_BYTES);
	own_digest = digest_serials(my_area->link_serials);
}

void
peer_revocation_attribute(uint64_t member_id)
{
	atomic_store(&my_area->link_subject, member_id);
	attributed_ns = clock_os.monotonic_ns(&clock_os);
}

void
peer_revocation_dialled(const Stream *stream, uint64_t member_id)
{
	peer_revocation_register(stream);
	peer_revocation_attribute(member_id);
	as_server = (Presented){.secured_ns = atomic_load(&my_area->link_secured_ns)};
	memcpy(as_server.serials, my_area->link_serials, SERIALS_BYTES);
}

void
peer_revocation_found(void)
{
	as_server = (Presented){.secured_ns = clock_os.monotonic_ns(&clock_os), .is_revoked = true};
}

static bool
is_listed(const uint8_t *serials)
{
	return tls_context_revokes(tls_contexts_get(TLS_TO_PEERS), (Bytes){serials, SERIALS_BYTES});
}

/* Only a later connection in the same role supersedes a revoked one.  `newest` may be empty. */
static void
update_presented(Presented *known, const Presented *newest)
{
	/* Another link's scan may have closed the connection already. */
	known->is_revoked |= is_listed(known->serials);
	if (!known->is_revoked || newest->secured_ns > known->secured_ns)
	{
		*known = *newest;
		known->is_revoked = is_listed(known->serials);
	}
}

static void
publish_bar(uint64_t member_id, uint64_t now_ns)
{
	uint64_t barred = as_server.is_revoked || as_client.is_revoked ? member_id : 0;

	if (barred != 0)
		condition_report(my_area, CONDITION_PEER_REFUSED, member_id, now_ns);
	if (atomic_exchange(&my_area->link_barred, barred) == barred)
		return;
	if (barred != 0)
		log_warn("cutting off a member that has presented a revoked certificate: to keep it out, "
				 "revoke all its certificates and remove it",
				 LOG_ID("remote-peer-id", member_id));
	else
		log_info("a member that was cut off has valid certificates again",
				 LOG_ID("remote-peer-id", member_id));
}

/* Finds the member's newest open connection in each role. */
static void
find_newest(uint64_t member_id, Presented *server, Presented *client)
{
	*server = *client = (Presented){0};
	for (uint32_t slot = PROC_ESSENTIAL_COUNT; slot < shm_first_backend(&my_shm->layout); slot++)
	{
		const BackendArea *area = my_shm->areas[slot];
		Presented seen = {0}, *newest;

		if (atomic_load(&my_shm->heads[slot].state) != SLOT_LIVE)
			continue;
		newest = atomic_load(&my_shm->heads[slot].link) == LINK_ACCEPTED ? client : server;
		seen.secured_ns = atomic_load(&area->link_secured_ns);
		if (atomic_load(&area->link_subject) != member_id)
			continue;
		memcpy(seen.serials, area->link_serials, SERIALS_BYTES);
		if (seen.secured_ns > newest->secured_ns &&
			seen.secured_ns <= clock_os.monotonic_ns(&clock_os) &&
			seen.secured_ns == atomic_load(&area->link_secured_ns))
			*newest = seen;
	}
}

static void
publish_revoked(uint64_t now_ns)
{
	uint64_t revoked[LINK_SLOTS];
	uint8_t serials[SERIALS_BYTES];
	uint32_t count = 0;

	for (uint32_t slot = PROC_ESSENTIAL_COUNT; slot < shm_first_backend(&my_shm->layout); slot++)
	{
		if (atomic_load(&my_shm->heads[slot].state) != SLOT_LIVE)
			continue;
		memcpy(serials, my_shm->areas[slot]->link_serials, SERIALS_BYTES);
		if (is_listed(serials))
			revoked[count++] = digest_serials(serials);
	}
	atomic_store(&my_area->link_revoked, count == 0 ? 0 : revoked[now_ns / ROTATION_NS % count]);
}

void
peer_revocation_scan(uint64_t now_ns)
{
	static uint64_t due_ns;
	uint64_t member_id;
	Presented server, client;

	if (*config.peer_crl_file == '\0' || now_ns < due_ns)
		return;
	due_ns = now_ns + INTERVAL_NS;
	member_id = atomic_load(&my_shm->heads[my_slot].member_id);
	find_newest(member_id, &server, &client);
	/* In this order, the CRL is at least as new as any that has closed a missing connection. */
	(void) tls_contexts_look();
	update_presented(&as_server, &server);
	update_presented(&as_client, &client);
	publish_bar(member_id, now_ns);
	publish_revoked(now_ns);
	atomic_store(&my_area->link_scanned_ns, now_ns);
}

/* Has the entries link to this connection's member yet to see it? */
static bool
awaits_scan(void)
{
	uint64_t subject = atomic_load(&my_area->link_subject);

	for (uint32_t slot = PROC_ESSENTIAL_COUNT; slot < shm_first_backend(&my_shm->layout); slot++)
	{
		const SlotHead *head = &my_shm->heads[slot];

		if (atomic_load(&head->state) == SLOT_LIVE && atomic_load(&head->link) == LINK_ENTRIES &&
			atomic_load(&head->member_id) == subject)
			return atomic_load(&my_shm->areas[slot]->link_scanned_ns) <= attributed_ns;
	}
	return false;
}

/* Are this connection's certificates revoked, or is the member barred?  `member_id` may be 0. */
static bool
is_excluded(uint64_t member_id)
{
	for (uint32_t slot = PROC_ESSENTIAL_COUNT; slot < shm_first_backend(&my_shm->layout); slot++)
	{
		const BackendArea *area = my_shm->areas[slot];

		if (atomic_load(&my_shm->heads[slot].state) == SLOT_LIVE &&
			atomic_load(&my_shm->heads[slot].link) == LINK_ENTRIES &&
			((own_digest != 0 && atomic_load(&area->link_revoked) == own_digest) ||
			 (member_id != 0 && atomic_load(&area->link_barred) == member_id)))
			return true;
	}
	return member_id != 0 && as_server.is_revoked;
}

bool
peer_revocation_admits(uint64_t member_id)
{
	if (*config.peer_crl_file == '\0')
		return true;
	if (is_excluded(member_id))
		return false;
	admitted_member = member_id;
	return true;
}

bool
peer_is_revoked(void)
{
	static uint64_t due_ns;
	uint64_t now_ns;

	if ((own_digest == 0 && admitted_member == 0) ||
		(now_ns = clock_os.monotonic_ns(&clock_os)) < due_ns)
		return false;
	if (!is_excluded(admitted_member) || awaits_scan())
	{
		due_ns = now_ns + INTERVAL_NS;
		return false;
	}
	log_warn("closing a peer connection: its certificate is revoked",
			 LOG_TEXT("link", my_area->what));
	return true;
}
