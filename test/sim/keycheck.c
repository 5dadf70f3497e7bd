/*
 * keycheck.c
 *	  The peer key between members: its model, their proofs, and faults while it is distributed.
 *
 * Links stay open, so members seldom have to prove anything.  Each is therefore also audited: it
 * exchanges proofs with its peers and with a stranger, without any effect on the run.
 *
 * test/sim/keycheck.c
 */
#include "rusd.h"

#include "sim.h"

#define AUDIT_NS (2 * SIM_SECOND)
#define EARLY_FAULTS_MAX 2

/* ---- faults at the steps of the distribution ---- */

bool
key_run_upgrades(const World *world)
{
	return world->options.seed % 3 == 0 && !world->options.is_liveness;
}

/*
 * A step is a few milliseconds from the next, which a random fault would hardly hit.  Moving a planned
 * fault keeps the number of disasters, on which the shares of the exemptions depend.
 */
static void
advance_fault(const History *history, uint32_t victim)
{
	World *world = history->world;
	SimRandom *random = &world->keys;

	if (history->is_replaying || !key_run_upgrades(world) || world->member_count == 1 ||
		chaos_is_left_out(world, CHAOS_PEER_KEY) || world->early_faults == EARLY_FAULTS_MAX ||
		!sim_percent(random, 35))
		return;
	/* The disasters are the last ones. */
	for (uint32_t i = Min(world->fault_count, world->options.fault_limit); i-- > 0;)
	{
		PlannedFault *fault = &world->faults[i];

		if (fault->at <= world->now || chaos_is_left_out(world, fault->class))
			continue;
		fault->at = world->now;
		fault->is_early = true;
		if (victim < world->first_members)
			fault->member = victim;
		if (fault->class == CHAOS_CORRUPTION || fault->class == CHAOS_FORCE)
			fault->length = sim_below(random, 20 * SIM_MS);
		world->early_faults++;
		sim_tell(world, NULL, SIM_FAULT_ADVANCED, i, 0);
		world_add_event(world, world->now + sim_below(random, 2 * SIM_MS), EVENT_FAULT, 0, i);
		return;
	}
}

/* ---- the model ---- */

void
key_model_level(History *history, uint32_t level)
{
	history->model.key.is_allowed |= level >= KEY_LEVEL;
	if (level >= KEY_LEVEL)
		advance_fault(history, SIM_MEMBERS);
}

static void
end_exemption(ModelKey *key, uint32_t number, uint64_t index)
{
	key->exempt_until[number] = Min(key->exempt_until[number], index);
}

void
key_model_change(History *history, uint32_t number, MemberAction action, uint64_t index)
{
	ModelKey *key = &history->model.key;

	if (action == MEMBER_REMOVE)
		end_exemption(key, number, index);
	if (action != MEMBER_ADD || number == SIM_WITNESS)
		return;
	key->added_at[number] = index;
	if (key->index != 0)
		key->exempt_until[number] = UINT64_MAX;
}

void
key_model_apply(History *history, const EntryPeerKey *entry, uint64_t index)
{
	ModelKey *key = &history->model.key;
	uint32_t number =
		entry->member_id != 0 ? (uint32_t) (entry->member_id - SIM_FIRST_ID) : SIM_MEMBERS;

	if (!key->is_allowed)
		sim_violation(history->world, NULL, "the previous release reads all entries",
					  "entry %" PRIu64 " concerns the peer key below level %d", index, KEY_LEVEL);
	if (entry->member_id != 0)
	{
		key->has_recorded[number] |= key->exempt_until[number] == UINT64_MAX;
		end_exemption(key, number, index);
	}
	else if (key->index == 0)
	{
		key->index = index;
		memcpy(key->secret, entry->secret, sizeof(key->secret));
		for (uint32_t i = 0; i < SIM_MEMBERS; i++)
			key->exempt_until[i] = model_has_member(history, i) ? UINT64_MAX : 0;
	}
	if (!history->is_replaying)
		sim_tell(history->world, NULL, entry->member_id != 0 ? SIM_KEY_RECORDED : SIM_KEY_PROPOSED,
				 entry->member_id, index);
	advance_fault(history, number);
}

bool
key_is_recorded(const Member *member)
{
	return member->history->model.key.has_recorded[member->number];
}

bool
key_is_open(const Member *member, uint32_t number)
{
	const ModelKey *key = &member->history->model.key;
	const SimVolume *volume = &member->volume;
	uint64_t known = member->seen_applied;

	if (volume->stored_history == member->history)
		known = Max(known, volume->stored_index);
	if (key_is_recorded(member) && !volume->may_lack_key)
		known = Max(known, key->index);
	return key->index == 0 || known < key->index ||
		   (number <= SIM_WITNESS && known < key->exempt_until[number]);
}

/* ---- proofs between members ---- */

static bool
verifies(const PeerKeyCheck *verifier, const PeerKeyCheck *prover, ProofPurpose purpose)
{
	PeerProof proof = peer_key_prove(prover, purpose, (Bytes){0});

	return peer_key_admits(verifier, purpose, (Bytes){0},
						   (Bytes){(const uint8_t *) proof.text, strlen(proof.text)});
}

/* Always returns false. */
static bool
check_refusal(const Member *verifier, const Member *prover, const char *what)
{
	const ModelKey *key = &verifier->history->model.key;
	bool is_foreign =
		!model_has_member(verifier->history, prover->number) ||
		memcmp(key->secret, prover->history->model.key.secret, sizeof(key->secret)) != 0;
	bool is_unknown = !key->has_recorded[prover->number] &&
					  verifier->seen_applied < key->added_at[prover->number];

	if (!is_foreign && !is_unknown && !prover->volume.may_lack_key)
		sim_violation(verifier->world, verifier, "no honest member is refused",
					  "it does not accept the %s of m%u", what, prover->number + 1);
	return false;
}

static bool
accepts(const Member *verifier, const PeerKeyCheck *check, const Member *prover,
		const PeerKeyCheck *proving, ProofPurpose purpose)
{
	static const char *const names[] = {
		[PROOF_WELCOME] = "welcome", [PROOF_DIALER] = "first message",
		[PROOF_REFUSAL] = "refusal", [PROOF_LOAN] = "loan",
		[PROOF_REQUEST] = "request", [PROOF_RESPONSE] = "response"};

	return verifies(check, proving, purpose) || check_refusal(verifier, prover, names[purpose]);
}

bool
key_proves(const Member *from, const Member *to, ProofPurpose purpose)
{
	PeerKeyCheck first = purpose == PROOF_LOAN ? peer_key_respond(from->shm, to->id, 0)
											   : peer_key_begin(from->shm, to->id);
	PeerKeyCheck second = peer_key_respond(to->shm, from->id, first.nonce);

	if (purpose == PROOF_LOAN || purpose == PROOF_REQUEST)
		return accepts(to, &second, from, &first, purpose);
	if (purpose == PROOF_REFUSAL || purpose == PROOF_RESPONSE)
		return accepts(from, &first, to, &second, purpose);
	/* A link, in the order of peer/accept.c. */
	if (peer_key_is_lacking(&second))
		return check_refusal(to, from, "hello");
	peer_key_challenge(&second);
	first.challenge = second.challenge;
	return accepts(from, &first, to, &second, PROOF_WELCOME) &&
		   (second.challenge == 0 || accepts(to, &second, from, &first, PROOF_DIALER));
}

bool
key_proves_request(const Member *from, const PeerKeyCheck *sent, const Member *to)
{
	PeerKeyCheck received = peer_key_respond(to->shm, from->id, sent->nonce);

	/* Its sender may have got the key while it was under way, and probes again. */
	return verifies(&received, sent, PROOF_REQUEST) ||
		   (sent->key.index != 0 && check_refusal(to, from, "probe"));
}

bool
key_opens_link(Member *from, Member *to)
{
	if (key_proves(from, to, PROOF_DIALER))
		return true;
	sim_tell(from->world, to, SIM_KEY_REFUSED, from->id, 0);
	/* A member without a store dials nobody, so its peers give the advice. */
	from->volume.is_told_to_go |= to->history->model.key.has_recorded[from->number];
	to->volume.is_told_to_go |= from->history->model.key.has_recorded[to->number];
	return false;
}

bool
key_is_lost(const Member *member)
{
	return member->volume.is_told_to_go && member->volume.may_lack_key &&
		   peer_key_current(member->shm).index == 0;
}

/* ---- audits ---- */

/* Peers that have yet to return rely on it, also across a forcing. */
static void
check_kept(Member *member, const PeerKey *current)
{
	SimVolume *volume = &member->volume;

	if (volume->may_lack_key || !history_is_intact(member->world))
		return;
	if (key_is_recorded(member) && volume->recorded_in == NULL)
		volume->recorded_in = member->history;
	if (volume->recorded_in != NULL &&
		memcmp(current->secret, volume->recorded_in->model.key.secret, sizeof(current->secret)) !=
			0)
		sim_violation(member->world, member, "a member keeps its key", "it has %s",
					  current->index == 0 ? "none" : "another one");
}

/* One exchange with a peer, and one with a stranger that claims the peer's ID. */
static void
audit(Member *member, uint32_t number)
{
	World *world = member->world;
	const Member *peer = &world->members[number];
	ProofPurpose purpose = (ProofPurpose) (PROOF_WELCOME + sim_below(&world->keys, PROOF_RESPONSE));

	if (peer == member)
	{
		stranger_meets(member, sim_percent(&world->keys, 50) ? SIM_WITNESS : SIM_INVENTED);
		return;
	}
	stranger_meets(member, number);
	if (peer->state != MEMBER_UP)
		return;
	if (sim_percent(&world->keys, 50))
		(void) key_proves(member, peer, purpose);
	else
		(void) key_proves(peer, member, purpose);
}

void
key_observe(Member *member)
{
	World *world = member->world;
	bool has_started = member->audit_at == 0;
	PeerKey current;

	if (chaos_is_left_out(world, CHAOS_PEER_KEY) ||
		(world->now < member->audit_at && member->audited_index == member->seen_applied))
		return;
	current = peer_key_current(member->shm);
	member->audited_index = member->seen_applied;
	if (current.index == member->audited_key && world->now < member->audit_at)
		return;
	member->audited_key = current.index;
	member->audit_at = world->now + AUDIT_NS;
	check_kept(member, &current);
	for (uint32_t i = 0; has_started && i < world->member_count; i++)
		audit(member, i);
	if (!has_started)
		audit(member, (uint32_t) sim_below(&world->keys, world->member_count));
}

bool
key_is_distributed(World *world)
{
	const ModelKey *key = &world->history->model.key;

	for (uint32_t i = 0; i < SIM_MEMBERS && !chaos_is_left_out(world, CHAOS_PEER_KEY); i++)
	{
		if (model_has_member(world->history, i) && !key->has_recorded[i])
		{
			snprintf(world->lacking, sizeof(world->lacking), "m%u has not recorded the peer key",
					 i + 1);
			return false;
		}
	}
	return true;
}
