/*
 * stranger.c
 *	  A node without the peer key that claims a member's ID, or an invented one.
 *
 * It knows everything else, so only the proofs keep it out.  It dials a member, and answers at the
 * address of another.  To be admitted is the violation, so the consequences are not simulated.
 *
 * test/sim/stranger.c
 */
#include "rusd.h"

#include "sim.h"

/* What it offers as its proof. */
typedef enum Offer
{
	OFFER_NOTHING,
	OFFER_OWN_KEY,   /* it is a second installation */
	OFFER_REFLECTED, /* the member's own welcome, which any hello gets */
	OFFER_BORROWED,  /* a third member's welcome to a hello in the member's name */
	OFFER_REPLAYED,  /* the claimed member's proof in an earlier exchange */
	OFFER_COUNT
} Offer;

typedef struct Stranger
{
	const Member *member;
	uint64_t id;
	uint64_t nonce; /* the same in each exchange, which helps a replay */
	Offer offer;
} Stranger;

static const struct
{
	ProofPurpose purpose;
	const char *outcome;
} routes[] = {{PROOF_DIALER, "may fetch a snapshot"},      {PROOF_WELCOME, "gets its entries"},
			  {PROOF_REFUSAL, "may stop it by a refusal"}, {PROOF_LOAN, "may relay its links"},
			  {PROOF_REQUEST, "may stop it by a probe"},   {PROOF_RESPONSE, "may raise an alarm"}};

/* The member's end of an exchange, up to the stranger's proof.  Returns false if it ends earlier. */
static bool
begin_exchange(const Stranger *stranger, ProofPurpose purpose, PeerKeyCheck *check)
{
	const Shm *shm = stranger->member->shm;

	if (purpose == PROOF_DIALER || purpose == PROOF_REQUEST || purpose == PROOF_LOAN)
		*check = peer_key_respond(shm, stranger->id, purpose == PROOF_LOAN ? 0 : stranger->nonce);
	else
		*check = peer_key_begin(shm, stranger->id);
	if (purpose == PROOF_WELCOME)
		check->challenge = stranger->nonce;
	if (purpose != PROOF_DIALER)
		return true;
	if (peer_key_is_lacking(check))
		return false;
	peer_key_challenge(check);
	return true;
}

static PeerProof
make_offer(const Stranger *stranger, ProofPurpose purpose, const PeerKeyCheck *check)
{
	PeerKeyCheck other = *check;

	if (stranger->offer == OFFER_REFLECTED)
		return peer_key_prove(check, PROOF_WELCOME, (Bytes){0});
	/* Loans and requests have no challenge, so their proofs are valid more than once. */
	if (stranger->offer == OFFER_NOTHING ||
		(stranger->offer == OFFER_REPLAYED && (purpose == PROOF_LOAN || purpose == PROOF_REQUEST)))
		return (PeerProof){""};
	if (stranger->offer == OFFER_REPLAYED)
		(void) begin_exchange(stranger, purpose, &other);
	other.own_id = stranger->id + (stranger->offer == OFFER_BORROWED);
	other.other_id = check->own_id;
	if (stranger->offer == OFFER_OWN_KEY)
		other.key.secret[stranger->nonce % sizeof(other.key.secret)] ^= 1;
	return peer_key_prove(&other, stranger->offer == OFFER_BORROWED ? PROOF_WELCOME : purpose,
						  (Bytes){0});
}

static bool
is_admitted(const Stranger *stranger, ProofPurpose purpose)
{
	PeerKeyCheck check;
	PeerProof proof;

	if (!begin_exchange(stranger, purpose, &check))
		return false;
	if (purpose == PROOF_DIALER && check.challenge == 0)
		return true;
	proof = make_offer(stranger, purpose, &check);
	return peer_key_admits(&check, purpose, (Bytes){0},
						   (Bytes){(const uint8_t *) proof.text, strlen(proof.text)});
}

void
stranger_meets(const Member *member, uint32_t number)
{
	World *world = member->world;
	Stranger stranger = {.member = member, .id = SIM_FIRST_ID + number};
	uint64_t route = sim_below(&world->keys, lengthof(routes));

	stranger.offer = (Offer) sim_below(&world->keys, OFFER_COUNT);
	stranger.nonce = sim_percent(&world->keys, 25) ? 0 : sim_random(&world->keys);
	if (key_is_open(member, number))
		return;
	if (is_admitted(&stranger, routes[route].purpose))
		sim_violation(world, member, "no stranger is admitted",
					  "one that claims the ID %" PRIx64 " %s (offer %d)", stranger.id,
					  routes[route].outcome, (int) stranger.offer);
	world->trace.counts[SIM_STRANGER_REFUSED]++;
}
