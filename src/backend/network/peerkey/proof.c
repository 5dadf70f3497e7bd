/*
 * proof.c
 *	  Makes and verifies proofs of the peer key.  The functions use only their arguments.
 *
 * src/backend/network/peerkey/proof.c
 */
#include "rusd.h"

#include <openssl/crypto.h>
#include <openssl/hmac.h>
#include <openssl/sha.h>

#include "base/utils/percent.h"
#include "network/peerkey/peerkey.h"

static PeerProof
compute_proof(const PeerKeyCheck *check, ProofPurpose purpose, Bytes detail, bool is_own)
{
	/* The order of the IDs keeps a proof from being sent back to the member that has made it. */
	struct
	{
		uint64_t purpose, prover, verifier, nonce, challenge;
		uint8_t detail[SHA256_DIGEST_LENGTH];
	} message = {.purpose = purpose,
				 .prover = is_own ? check->own_id : check->other_id,
				 .verifier = is_own ? check->other_id : check->own_id,
				 .nonce = check->nonce,
				 .challenge = check->challenge};
	uint8_t digest[PEER_PROOF_LENGTH / 2];
	PeerProof proof = {};

	if (check->key.index == 0)
		return proof;
	Check(SHA256(detail.data, detail.length, message.detail) != NULL);
	Check(HMAC(EVP_sha256(), check->key.secret, PEER_KEY_BYTES, (const uint8_t *) &message,
			   sizeof(message), digest, NULL) != NULL);
	for (size_t i = 0; i < sizeof(digest); i++)
		(void) snprintf(proof.text + 2 * i, 3, "%02x", digest[i]);
	return proof;
}

PeerProof
peer_key_prove(const PeerKeyCheck *check, ProofPurpose purpose, Bytes detail)
{
	return compute_proof(check, purpose, detail, true);
}

bool
peer_key_admits(const PeerKeyCheck *check, ProofPurpose purpose, Bytes detail, Bytes proof)
{
	return !peer_key_is_required(&check->key, check->other_id) ||
		   (proof.length == PEER_PROOF_LENGTH &&
			CRYPTO_memcmp(proof.data, compute_proof(check, purpose, detail, false).text,
						  PEER_PROOF_LENGTH) == 0);
}

bool
peer_key_is_lacking(const PeerKeyCheck *check)
{
	return check->nonce == 0 && peer_key_is_required(&check->key, check->other_id);
}

void
peer_key_request_lines(const PeerKeyCheck *check, Bytes detail, char lines[PEER_KEY_LINES_BYTES])
{
	lines[0] = '\0';
	if (check->key.index != 0)
		(void) snprintf(lines, PEER_KEY_LINES_BYTES,
						PEER_KEY_SENDER ": %" PRIx64 "\r\n" PEER_KEY_NONCE ": %" PRIx64
										"\r\n" PEER_KEY_PROOF ": %s\r\n",
						check->own_id, check->nonce,
						peer_key_prove(check, PROOF_REQUEST, detail).text);
}

uint64_t
peer_key_number(Bytes text)
{
	uint64_t number = 0;

	for (size_t i = 0; i < text.length; i++)
	{
		int digit = hex_digit((char) text.data[i]);

		if (digit < 0 || i == 2 * sizeof(number))
			return 0;
		number = number << 4 | (uint64_t) digit;
	}
	return number;
}
