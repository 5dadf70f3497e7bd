/*
 * peer.h
 *	  Processes peer: one for each connection to or from another member.
 *
 * src/include/replication/peer/peer.h
 */
#ifndef PEER_PEER_H
#define PEER_PEER_H

#include "api/session/session.h"
#include "network/net/link.h"

/*
 * The main function for all links that this member makes, but for LINK_FETCH.  SlotHead names the other
 * member.
 */
does_not_return extern void peer_send_main(void);
/*
 * The main function for LINK_ACCEPTED.  The other side may be a member, or a client that speaks
 * HTTP/1.1.  Such a client is served as in a backend.
 */
does_not_return extern void peer_accept_main(const Connection *connection);

/*
 * The main function for LINK_FETCH.  It fetches the state of the member that SlotHead names, and
 * informs raft when the state is complete.
 */
does_not_return extern void transfer_main(void);

/*
 * For tls_expect_hosts(): the hosts of the https peer URLs in --initial-cluster, and in the store
 * if this process has shared memory.
 */
extern const char *peer_places_hosts(void);

/* Is this the hello of a member that has had a leader, or was restored?  Copies its peer URLs. */
extern bool peer_hello_has_data(const NetLinkField *fields, uint32_t count, char *urls,
								size_t size);

#endif /* PEER_PEER_H */
