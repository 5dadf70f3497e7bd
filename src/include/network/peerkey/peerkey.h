/*
 * peerkey.h
 *	  Proofs of the key by which the members of a cluster tell each other from strangers.
 *
 * src/include/network/peerkey/peerkey.h
 */
#ifndef PEERKEY_PEERKEY_H
#define PEERKEY_PEERKEY_H

#include "base/format/peerkey.h"
#include "base/ipc/shmem.h"

/* The headers of a link and of an HTTP request.  Numbers are hexadecimal. */
#define PEER_KEY_NONCE "rusd-nonce"
#define PEER_KEY_PROOF "rusd-proof"
#define PEER_KEY_SENDER "x-server-from"

/* The numbers are part of the protocol. */
typedef enum ProofPurpose
{
	PROOF_WELCOME = 1, /* the acceptance of a hello */
	PROOF_DIALER,      /* the first message of a link, if the acceptance has a challenge */
	PROOF_REFUSAL,     /* the detail is the gRPC code, as one byte */
	PROOF_LOAN,
	PROOF_REQUEST, /* the detail is the body, or the value of PROBE_HEADER */
	PROOF_RESPONSE /* the detail is the body */
} ProofPurpose;

/* An HMAC-SHA256 in hexadecimal, or "" from a member without a key. */
#define PEER_PROOF_LENGTH 64
typedef struct PeerProof
{
	char text[PEER_PROOF_LENGTH + 1];
} PeerProof;

/* One end's view of a link's handshake, a loan or a request. */
typedef struct PeerKeyCheck
{
	PeerKey key; /* as at the beginning, so that a key that arrives meanwhile changes nothing */
	uint64_t own_id;
	uint64_t other_id;  /* only claimed */
	uint64_t nonce;     /* from the end that begins; 0: it has no key, or this is a loan */
	uint64_t challenge; /* the nonce of a link's acceptor; 0: it asks for no proof */
} PeerKeyCheck;

/* ---- proof.c: pure functions ---- */

extern PeerProof peer_key_prove(const PeerKeyCheck *check, ProofPurpose purpose, Bytes detail);
/* [peerkey-1] The one check: is the other end exempt, or is this its proof? */
extern bool peer_key_admits(const PeerKeyCheck *check, ProofPurpose purpose, Bytes detail,
							Bytes proof);
/* Does the hello show that its sender cannot answer the challenge that it would get? */
extern bool peer_key_is_lacking(const PeerKeyCheck *check);

#define PEER_KEY_LINES_BYTES 160
/* Writes the header lines that prove an HTTP request, or "" if there is no key. */
extern void peer_key_request_lines(const PeerKeyCheck *check, Bytes detail,
								   char lines[PEER_KEY_LINES_BYTES]);
/* Reads a nonce or an ID.  Returns 0 if it is missing or malformed. */
extern uint64_t peer_key_number(Bytes text);

/* ---- check.c: for any process ---- */

/* The newest that this member knows, from its store or else from wal/state. */
extern PeerKey peer_key_current(const Shm *shm);
/* For the end that sends a hello or a request.  Draws the nonce. */
extern PeerKeyCheck peer_key_begin(const Shm *shm, uint64_t other_id);
/* For the end that receives one, and with the nonce 0 for both ends of a loan. */
extern PeerKeyCheck peer_key_respond(const Shm *shm, uint64_t other_id, uint64_t nonce);
/* Before a hello is accepted: draws a challenge unless the dialer needs no proof. */
extern void peer_key_challenge(PeerKeyCheck *check);

#endif /* PEERKEY_PEERKEY_H */
