/*
 * candidate.c
 *	  Gathers the facts about the peers of an empty or removed member.
 *
 * It probes the listed members and the sources of signs in rounds.  Two rounds with the same candidate
 * ids are a double collect, as in atomic snapshots: all were empty at one instant between the rounds.
 *
 * src/backend/replication/membership/candidate.c
 */
#include "rusd.h"

#include "etcdformat/ids/ids.h"
#include "replication/membership/candidate.h"
#include "storage/wal/recovery.h"

#define SEED_ROUND_NS (NS_PER_S / 4)
#define OTHER_ROUND_NS (2 * NS_PER_S)
/* Founders that remember each other, and exit and restart, must stay long enough to meet. */
#define MEETING_NS (10 * NS_PER_S)

/* A leader repeats its probe well within this time, even if other members are slow to respond. */
static uint64_t
leader_silence_ns(void)
{
	return 5 * (uint64_t) probe_timeout_ms() * (NS_PER_S / 1000);
}

static const char *
candidate_peer_name(const Candidate *c, int peer)
{
	if (peer == START_NO_PEER)
		return "a member at an unknown URL";
	return peer < c->facts.listed ? c->list->members[peer].name : c->peers[peer].url;
}

/* [membership-8] Returns the name of a member in reach that lacks the leader's history, or NULL. */
static const char *
find_rival(const Candidate *c, uint64_t now_ns)
{
	ProbeHistory history = {0};

	for (int i = 0; i < c->facts.listed; i++)
		if (c->facts.peers[i].state >= PEER_LED)
			history = c->peers[i].history;
	if (c->facts.call != LEADER_SILENT)
		history = PROBE_HISTORY(&c->callers[0].request);
	for (int i = 0; i < c->facts.listed; i++)
		if (probe_histories_differ(c->peers[i].history, history))
			return candidate_peer_name(c, i);
	if (now_ns < c->callers[1].until_ns &&
		probe_histories_differ(PROBE_HISTORY(&c->callers[1].request), history))
		return "a leader that has contacted this member";
	return NULL;
}

static StartAction
candidate_decide(Candidate *c, uint64_t now_ns)
{
	const ProbeRequest *leader = &c->callers[0].request;
	const char *rival = find_rival(c, now_ns);
	char detail[sizeof(c->archive_detail)];

	c->facts.has_rival = rival != NULL;
	c->decision = start_decide(&c->facts);
	if (c->decision.reason == REASON_OTHER_HISTORY)
		(void) snprintf(detail, sizeof(detail),
						"this member (revision %" PRIu64
						"%s) may have the only copy of writes that the cluster (revision %" PRIu64
						") lacks",
						c->report.revision, c->last_write, leader->revision);
	else if (rival != NULL && c->decision.reason == REASON_TWO_HISTORIES)
		(void) snprintf(detail, sizeof(detail), "%s does not share the history of the leader",
						rival);
	else if (c->decision.reason == REASON_NEARBY ||
			 c->decision.reason == REASON_NEARBY_BEFORE_RESTORE)
		(void) snprintf(detail, sizeof(detail), "%.1000s", c->nearby);
	else if (c->facts.call != LEADER_SILENT)
		(void) snprintf(detail, sizeof(detail), "%" PRIx64, leader->cluster_id);
	else
		(void) snprintf(detail, sizeof(detail), "%s",
						c->decision.peer != START_NO_PEER ? c->peers[c->decision.peer].detail
														  : c->archive_detail);
	start_explain(c->decision.reason, candidate_peer_name(c, c->decision.peer),
				  c->facts.mode == MODE_NEW ? NULL : c->list->members[0].name, detail, c->reason);
	return c->decision.action;
}

void
candidate_begin(Candidate *c, uint64_t now_ns)
{
	StartFacts *f = &c->facts;

	f->count = f->listed = (int) c->list->count;
	for (int i = 0; i < f->listed; i++)
	{
		(void) snprintf(c->peers[i].url, sizeof(c->peers[i].url), "%s",
						c->list->members[i].urls[0]);
		if (strncmp(c->list->members[i].name, c->report.name, PROBE_NAME_BYTES - 1) == 0)
			f->peers[i].state = PEER_SELF;
	}
	f->is_removed = c->report.state != PROBE_EMPTY;
	f->is_seed = !f->is_removed && f->peers[0].state == PEER_SELF;
	c->begun_ns = now_ns;
	/* The list may be left over from before the cluster grew. */
	c->listen_ns = now_ns + probe_call_interval_ns();
	(void) candidate_decide(c, now_ns);
}

/* ---- rounds ---- */

static PeerState
classify_empty(const Candidate *c, const ProbeReport *report)
{
	bool forbids = (report->flags & PROBE_FORBIDS) != 0;
	PeerState plain = (report->flags & PROBE_SAW_CLUSTER) != 0 ? PEER_HAS_SIGN : PEER_EMPTY;

	/* A source may have advertised a URL that leads to this member, such as localhost. */
	if (c->next >= c->facts.listed && report->member_id == c->report.member_id &&
		strcmp(report->name, c->report.name) == 0)
		return PEER_UNREACHABLE;
	if (c->facts.mode == MODE_NEW)
		return plain;
	if (report->token != c->report.token ||
		strcmp(report->name, candidate_peer_name(c, c->next)) != 0)
		return PEER_MISMATCH;
	if (report->member_id == 0)
		return PEER_NOT_AUTO;
	if (strcmp(report->extra, c->report.extra) != 0 &&
		(c->facts.is_seed ? *report->extra != '\0' : c->next == 0 && *c->report.extra != '\0'))
		return PEER_OTHER_TARGET;
	if ((report->flags & PROBE_UNDECIDED) != 0)
		return PEER_UNDECIDED;
	if ((report->flags & PROBE_AWAITS_RESTORE) != 0)
		return forbids ? PEER_NEEDS_RESTORE : PEER_AWAITS_RESTORE;
	return forbids ? PEER_FORBIDS : plain;
}

static PeerState
classify_running(const Candidate *c, const ProbeReport *report, const Sighting *seen)
{
	bool is_restored = (report->flags & PROBE_RESTORED) != 0;

	if (c->facts.mode == MODE_NEW || c->next >= c->facts.listed)
	{
		/* A member that has bootstrapped, but has never had a leader, has no data yet. */
		if (!is_restored && report->last_term <= BOOTSTRAP_TERM)
			return PEER_EMPTY;
		if (!is_restored && report->cluster_id == c->founded_id &&
			(c->facts.forbids ? seen->standing == STANDING_UNSTARTED
							  : seen->standing != STANDING_ABSENT))
			return PEER_EXPECTS;
		return report->token != c->report.token ? PEER_FOREIGN : PEER_SURVIVOR;
	}
	/* A member reports no history until it has applied the entry that added it. */
	if (report->leader_id == 0)
		return report->history_id == 0 &&
					   (report->revision <= 1 || term_is_tagged(report->last_term)) &&
					   member_id_is_candidate(report->member_id)
				   ? PEER_HALF_JOINED
				   : PEER_SURVIVOR;
	if (report->token != c->report.token)
		return PEER_FOREIGN;
	if (probe_histories_differ(PROBE_HISTORY(&c->report), PROBE_HISTORY(report)))
		return PEER_LED;
	/* [membership-1] An id of "member add" is free until its member has started. */
	if (seen->standing == STANDING_UNSTARTED && !member_id_is_candidate(seen->own_id))
		return PEER_EXPECTS;
	return seen->standing == STANDING_STARTED ? PEER_KNOWS : PEER_LED;
}

static PeerState
classify_sighting(const Candidate *c, const Sighting *seen)
{
	if (seen->standing == STANDING_ETCD)
		return PEER_ETCD;
	if (seen->standing == STANDING_STARTED && c->facts.mode == MODE_NEW)
		return PEER_KNOWS;
	if (seen->outcome != PROBE_ANSWERED)
		return (PeerState) seen->outcome;
	if (seen->report->state == PROBE_EMPTY)
		return classify_empty(c, seen->report);
	if (seen->report->state == PROBE_MEMBER)
		return classify_running(c, seen->report, seen);
	return seen->report->state == PROBE_ETCD ? PEER_ETCD : PEER_REMOVED;
}

void
candidate_take_sighting(Candidate *c, const Sighting *seen, uint64_t now_ns)
{
	static const ProbeReport silence;
	const ProbeReport *report = seen->outcome == PROBE_ANSWERED ? seen->report : &silence;
	PeerFacts *facts = &c->facts.peers[c->next];
	CandidatePeer *peer = &c->peers[c->next];
	PeerState state = classify_sighting(c, seen);
	bool is_listed = c->next < c->facts.listed;
	/*
 * A restore would fork that cluster, and take over its archive.  With its token, this is probably
 * a member between "member remove" and "member add", whose clients would get an empty store.
 */
	bool has_released = !is_listed && !c->facts.restores && seen->standing == STANDING_ABSENT &&
						report->leader_id != 0 && report->token != c->report.token;

	/* Probes fill the backlog of a frozen member, whose kernel then drops further connections. */
	if (c->facts.mode == MODE_NEW && facts->state == PEER_STALLED && state == PEER_UNREACHABLE)
		state = PEER_STALLED;
	c->has_changed |= is_listed && (facts->state != state || facts->id != report->member_id);
	*facts =
		(PeerFacts){state, facts->sign, report->member_id, report->last_term, report->last_index};
	/* [membership-13] */
	if (state >= PEER_HALF_JOINED && !has_released)
		facts->sign = SIGN_SEEN;
	else if (now_ns >= peer->calling_ns)
		facts->sign = state >= PEER_EMPTY ? SIGN_NONE : Min(facts->sign, SIGN_SEEN);
	c->has_seen_data |= state >= PEER_HALF_JOINED;
	peer->has_answered |= state >= PEER_EMPTY;
	if (peer->has_answered)
		facts->sign = Min(facts->sign, SIGN_SEEN);
	peer->history = report->state == PROBE_MEMBER ? PROBE_HISTORY(report) : (ProbeHistory){0};
	peer->own_id = seen->own_id;
	if (state < PEER_SELF)
		(void) snprintf(peer->detail, sizeof(peer->detail), "%s", seen->error);
	else
		(void) snprintf(peer->detail, sizeof(peer->detail), "%" PRIx64, seen->own_id);
	c->next++;
}

bool
candidate_must_probe(Candidate *c, uint64_t now_ns)
{
	if (c->next < c->facts.count && c->facts.peers[c->next].state == PEER_SELF)
		c->next++;
	return now_ns >= c->round_ns && c->next < c->facts.count;
}

StartAction
candidate_step(Candidate *c, uint64_t now_ns)
{
	StartFacts *f = &c->facts;
	bool is_quiet = true, sees_data = false, was_member = false;

	if (now_ns < c->round_ns || c->next < f->count)
		return START_WAIT;
	for (const PeerFacts *peer = f->peers; peer < f->peers + f->listed; peer++)
	{
		/* Another member's sign may be a wrong flag, which a rolling update is about to correct. */
		is_quiet &=
			peer->state == PEER_CLOSED || (peer->state >= PEER_SELF && peer->state <= PEER_FORBIDS);
		sees_data |= peer->state >= PEER_HAS_SIGN;
		was_member |= peer->state == PEER_KNOWS || (peer->state >= PEER_HALF_JOINED &&
													c->peers[peer - f->peers].calling_ns != 0);
	}
	if (!is_quiet || c->quiet_ns == 0)
		c->quiet_ns = is_quiet ? now_ns : 0;
	if (now_ns >= c->callers[0].until_ns)
		f->call = LEADER_SILENT;
	f->has_round = true;
	f->is_confirmed = now_ns >= c->listen_ns && !c->has_changed;
	if (f->mode == MODE_NEW)
		f->is_confirmed = now_ns - c->begun_ns >= MEETING_NS;
	c->round_ns = now_ns + (f->is_seed && !sees_data ? SEED_ROUND_NS : OTHER_ROUND_NS);
	c->next = 0;
	c->has_changed = false;
	(void) candidate_decide(c, now_ns);
	/* The listed cluster has run, so its silent members may have data too. */
	for (int i = 0; i < f->listed && was_member && f->mode == MODE_NEW; i++)
		if (f->peers[i].state < PEER_SELF)
			f->peers[i].sign = SIGN_SEEN;
	return c->decision.action;
}

/*
 * [membership-12] A rolling update must be able to replace the members of a cluster that has never
 * started, but must not continue past a member that fails to join a running one.  It replaces the seed
 * last, so the seed need not pass, and a cluster that cannot bootstrap is never ready as a whole.
 */
bool
candidate_awaits_bootstrap(const Candidate *c, uint64_t now_ns)
{
	uint64_t flags = start_report_flags(&c->facts);

	return !c->facts.is_seed && (flags == 0 || (flags & PROBE_AWAITS_RESTORE) != 0) &&
		   !c->has_seen_data && c->quiet_ns != 0 && now_ns - c->quiet_ns >= 2 * leader_silence_ns();
}

/* ---- calls ---- */

void
candidate_take_sign(Candidate *c, const char *urls, PeerSign sign, uint64_t now_ns)
{
	StartFacts *f = &c->facts;
	ConfigUrl parsed[CONFIG_URLS_MAX];
	int count = config_urls(urls, parsed, CONFIG_URLS_MAX), peer = DECLARED_NONE;

	for (int i = 0; i < count && peer == DECLARED_NONE; i++)
		peer = declared_find_url(c->list, parsed[i].text);
	for (int i = f->listed; count > 0 && i < START_PEERS_MAX && peer == DECLARED_NONE; i++)
	{
		if (i == f->count)
			memcpy(c->peers[f->count++].url, parsed[0].text, CONFIG_URL_SIZE);
		if (strcmp(c->peers[i].url, parsed[0].text) == 0)
			peer = i;
	}
	c->has_seen_data |= sign == SIGN_CALLING;
	/* Earlier versions have stored the whole list, with this member in it. */
	if (peer == DECLARED_NONE || f->peers[peer].state == PEER_SELF)
	{
		f->has_unnamed_sign |= peer == DECLARED_NONE || sign == SIGN_CALLING;
		return;
	}
	f->peers[peer].sign = c->peers[peer].has_answered ? SIGN_SEEN : sign;
	if (sign == SIGN_CALLING)
		c->peers[peer].calling_ns = now_ns + 2 * probe_call_interval_ns();
}

bool
candidate_take_request(Candidate *c, const ProbeRequest *request, uint64_t now_ns)
{
	StartFacts *f = &c->facts;
	bool joins;

	c->has_seen_data = true;
	if (f->mode != MODE_AUTO)
		return false;
	if (probe_histories_differ(PROBE_HISTORY(&c->callers[0].request), PROBE_HISTORY(request)))
		c->callers[1] = c->callers[0];
	c->listen_ns = now_ns + leader_silence_ns();
	c->callers[0] = (Caller){*request, c->listen_ns};
	if (request->name != probe_digest(c->report.name))
		f->call = LEADER_OTHER_NAME;
	else if (request->token != c->report.token)
		f->call = LEADER_OTHER_TOKEN;
	else if (probe_histories_differ(PROBE_HISTORY(&c->report), PROBE_HISTORY(request)))
		f->call = LEADER_OTHER_HISTORY;
	/* [membership-1] Any other id has promised what this member does not remember. */
	else
		f->call = request->member_id == c->report.member_id ? LEADER_INVITES : LEADER_CALLS;
	joins = candidate_decide(c, now_ns) == START_JOIN;
	/* An invitation holds only for this call. */
	f->call = Min(f->call, LEADER_CALLS);
	return joins;
}
