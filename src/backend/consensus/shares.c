/*
 * shares.c
 *	  Lets the users take turns, so that one who writes as fast as he can does not delay the others.
 *
 * What is in the log cannot be overtaken any more, but what is in the ring of a backend can.  So the
 * queue has to stand in the rings.  raft takes proposals in rounds.  In each round a user may have
 * a certain cost taken, his share.  Then his proposals wait for the next round.  A round begins when
 * the one that was ROUNDS before it is settled, which means applied or refused.  So little is on its
 * way through the log, and who asks little never waits here.
 *
 * A follower does the same with what it sends to the leader.  The leader counts what other members
 * send, but takes it at once, because those behind it may be of other users.
 *
 * Who writes far more than all others together gets fewer shares, if these are busy too.
 *
 * A single entry may be larger than many shares.  While others write small ones, its user rests after it.  A
 * short entry is large too if it makes much work, such as a compare of all keys.
 *
 * While only one user writes, his share is as large as it may ever be.  Nobody would gain anything
 * if he waited.
 *
 * A user may also have a budget: so many writes a second, in the whole cluster.  Who has used it up waits
 * in the same way.  Each member sees in its log what all others let him write, so they need not talk.
 *
 * src/backend/consensus/shares.c
 */
#include "rusd.h"

#include "activity/metrics.h"
#include "consensus_int.h"
#include "ipc/cores.h"
#include "ipc/positions.h"

/*
 * The largest share (SHARE_MIN is the smallest).  With it a user can have some 4,400 of the smallest
 * entries under way, and with 5,000 everybody would be refused (APPLY_BACKLOG_MAX).
 */
#define SHARE_MAX (UINT64_C(3) * 1024 * 1024)
/*
 * What a page that an entry may change costs, compared with a byte of the entry.  A put of 1,000
 * bytes changes some 20 pages.
 */
#define PAGE_COST 256
/* A large deletion costs no more than so many pages.  Otherwise its user would have to wait for long. */
#define PAGES_COUNTED 4096
/*
 * The leader revokes a lease whose time is up, and that entry has no user.  So the grant pays for it, as for so many
 * more pages.
 */
#define PAGES_OF_END 16
/* Users count as alone again when nobody else has written for this time. */
#define ALONE_NS UINT64_C(60000000000)

/* An entry of so many bytes or more is large. */
#define LARGE_BYTES SHARE_MIN
/*
 * So many bytes count as taking at least this time.  An estimate of work may be far too high.  Without this
 * bound, some such entries would make all large ones seem cheap for long.
 */
#define LARGE_LEAST_NS UINT64_C(125000)
/* Large entries leave time to small ones as long as these come at least so often. */
#define SMALL_NS UINT64_C(250000000)
/* A user rests only when he owes more time than this.  So a large value now and then costs him nothing. */
#define REST_CREDIT_NS UINT64_C(100000000)
#define REST_MAX_NS UINT64_C(1000000000)

/* When so many entries are counted by their users, the counts are halved.  So the latest ones matter most. */
#define COUNTED_MOST 4096
/* The others are busy if so many of these are theirs: about a sixteenth. */
#define BUSY_LEAST 192
/*
 * Maximum cost multiplier for a heavy writer while other users are busy.  At 4 they gain a third in
 * throughput, and the heavy writer loses almost half.
 */
#define LEAD_MOST 4

/* A budget is so many writes in this time.  A user may make them at once, if he has made none before. */
#define BUDGET_PERIOD_NS UINT64_C(1000000000)
/* Who has used up his budget waits for so long at least.  So raft need not wake for each write. */
#define BUDGET_STEP_NS UINT64_C(10000000)

/* ---- budgets ---------------------------------------------------------------------------------- */

/* Returns where the user stands in budgeted_index, or where he would have to be entered. */
static uint16_t *
index_place(Shares *shares, uint32_t user)
{
	uint32_t at = user % lengthof(shares->budgeted_index);

	while (shares->budgeted_index[at] != 0 &&
		   shares->budgeted[shares->budgeted_index[at] - 1].user != user)
		at = (at + 1) % lengthof(shares->budgeted_index);
	return &shares->budgeted_index[at];
}

/* Returns NULL if the user has no budget of writes.  User 0 is any administrator, and nobody. */
static Share *
budgeted_share(Shares *shares, uint32_t user)
{
	uint16_t number = user == 0 ? 0 : *index_place(shares, user);

	return number == 0 ? NULL : &shares->budgeted[number - 1];
}

static void
set_budget(Shares *shares, uint32_t user, uint64_t writes)
{
	Share *share = budgeted_share(shares, user);

	for (uint32_t i = 0; share == NULL && i < lengthof(shares->budgeted); i++)
		if (shares->budgeted[i].user == 0)
		{
			share = &shares->budgeted[i];
			*index_place(shares, user) = (uint16_t) (i + 1);
			*share = (Share){.user = user};
			shares->budgeted_end = Max(shares->budgeted_end, i + 1);
		}
	if (share != NULL)
		share->writes = writes;
}

/*
 * Takes in what administrators have changed.  If the applier is changing budgets at this moment, the next
 * turn looks again.
 */
static void
read_budgets(Consensus *c)
{
	Shares *shares = &c->shares;
	uint64_t changes = budgets_changes(c->shm);
	BudgetState budget;

	if (likely(changes == shares->budgets_seen) || (changes & 1) != 0)
		return;
	for (uint32_t i = 0; i < shares->budgeted_end; i++)
		shares->budgeted[i].writes = 0;
	for (uint32_t place = 0; budget_at(c->shm, place, &budget); place++)
		if (budget.of == BUDGET_OF_USER && budget.limits[BUDGET_WRITES] != BUDGET_NONE)
			set_budget(shares, budget.user, budget.limits[BUDGET_WRITES]);
	if (budgets_changes(c->shm) != changes)
		return;
	shares->budgets_seen = changes;
	for (uint32_t i = 0; i < shares->budgeted_end; i++)
		if (shares->budgeted[i].writes == 0 && !shares->budgeted[i].is_listed)
			shares->budgeted[i].user = 0;
	while (shares->budgeted_end > 0 && shares->budgeted[shares->budgeted_end - 1].user == 0)
		shares->budgeted_end--;
	memset(shares->budgeted_index, 0, sizeof(shares->budgeted_index));
	for (uint32_t i = 0; i < shares->budgeted_end; i++)
		if (shares->budgeted[i].user != 0)
			*index_place(shares, shares->budgeted[i].user) = (uint16_t) (i + 1);
}

/* Members may together let a user write more than his budget.  He pays for that, but not without end. */
static void
pay(const Consensus *c, Share *share)
{
	if (share->writes == 0)
		return;
	share->paid_ns = Max(share->paid_ns, c->now_ns) + BUDGET_PERIOD_NS / share->writes;
	share->paid_ns = Min(share->paid_ns, c->now_ns + 3 * BUDGET_PERIOD_NS);
}

static bool
is_used_up(const Consensus *c, const Share *share)
{
	return share->writes != 0 && share->paid_ns > c->now_ns + BUDGET_PERIOD_NS;
}

uint64_t
shares_sleep_ns(const Consensus *c)
{
	uint64_t due_ns = c->shares.due_ns;

	/*
	 * If the time has passed, this turn has taken no proposals, because the log has no room even for raft's own
	 * records.  Then raft is woken when there is room.
	 */
	return likely(due_ns == UINT64_MAX) || due_ns <= c->now_ns || !has_leader(c)
			   ? UINT64_MAX
			   : due_ns - c->now_ns;
}

/* ---- how long entries take -------------------------------------------------------------------- */

/* Returns the number of the latest entry, or of the latest message to the leader. */
static uint64_t
latest_number(const Consensus *c)
{
	return c->raft.role == ROLE_LEADER ? c->raft.last_index : c->forward.number;
}

/* Returns a number up to which everything is settled.  It is of the same kind as latest_number(). */
static uint64_t
settled_number(const Consensus *c)
{
	const Requests *requests = &c->requests;

	if (c->raft.role == ROLE_LEADER)
		return c->raft.applied_index;
	return requests->sent_count + requests->logged_count == 0 ? c->forward.number
															  : requests->settled;
}

/* Do others write small entries, which would have to wait behind large ones? */
static bool
others_write(const Consensus *c)
{
	return c->now_ns < c->shares.mixed_until_ns && c->now_ns < c->shares.others_ns + SMALL_NS;
}

/* How many bytes the proposal counts as.  A backend may have written any number for its work. */
static uint64_t
proposal_weight(const ProposalPiece *piece)
{
	return piece->total_length + Min(piece->work, UINT32_MAX);
}

/* Large entries are rare, so one of them is watched in place of a small one. */
void
shares_passed_on(Consensus *c, const ProposalPiece *piece)
{
	Timing *timing = &c->shares.timing;
	bool is_large = proposal_weight(piece) >= LARGE_BYTES;

	if (timing->number != 0 && (!is_large || timing->length >= LARGE_BYTES))
		return;
	/* Who is alone may have a long queue, and that tells nothing of what one entry takes. */
	if (is_large && !others_write(c))
		return;
	timing->number = latest_number(c);
	timing->length = proposal_weight(piece);
	timing->began_ns = c->now_ns;
}

/*
 * Returns a mean in which the new time counts for one part.  A disk may stand still for a moment, and raft
 * is not woken when a small entry is settled.  So a very long time counts only as a long one.
 */
static uint64_t
mean_with(uint64_t mean_ns, uint64_t new_ns, uint64_t parts)
{
	return mean_ns == 0 ? new_ns : (mean_ns * (parts - 1) + Min(new_ns, 3 * mean_ns)) / parts;
}

static void
take_time(Shares *shares, uint64_t now_ns)
{
	Timing *timing = &shares->timing;
	uint64_t took_ns = now_ns - timing->began_ns;

	timing->number = 0;
	if (timing->length >= LARGE_BYTES)
	{
		took_ns = Min(took_ns - Min(took_ns, timing->least_ns), REST_MAX_NS);
		took_ns = Max(took_ns * LARGE_BYTES / timing->length, LARGE_LEAST_NS);
		timing->large_ns = mean_with(timing->large_ns, took_ns, 4);
		return;
	}
	timing->small_ns = mean_with(timing->small_ns, took_ns, 8);
	if (shares->limit == SHARE_MIN || timing->small_ns < timing->least_ns)
		timing->least_ns = mean_with(timing->least_ns, timing->small_ns, 8);
}

/* ---- rounds ----------------------------------------------------------------------------------- */

/* Returns the number that must be settled before the next round begins. */
static uint64_t
needed_number(const Shares *shares)
{
	return shares->begins[(shares->round + 2) % ROUNDS];
}

/*
 * A slow disk or a distant member needs more entries under way for the same rate.  If the applier has
 * had nothing to do while proposals waited, there may be too few.  But if entries take longer than with the
 * smallest shares, more of them would only stand in a queue, and delay others.
 *
 * On busy cores these times vary so much that the limit would wander up and down by chance.  That would undo what a user
 * pays for a lead.  So while one does, the limit shrinks faster than it grows.
 */
static void
adapt_limit(Consensus *c)
{
	Shares *shares = &c->shares;
	const Timing *timing = &shares->timing;
	uint64_t idles = atomic_load_explicit(&c->shm->positions->applier_idles, memory_order_relaxed);
	uint64_t part = c->now_ns < shares->lead_until_ns ? 8 : 32;

	/* With distant members all rounds that are under way are settled at once, after one wait of the applier. */
	if (idles != shares->idles)
		shares->idle_round = shares->round;
	shares->idles = idles;
	if (shares->round < shares->idle_round + ROUNDS &&
		timing->small_ns <= timing->least_ns + timing->least_ns / 8)
		shares->adapted = Min(shares->adapted + shares->adapted / 32, SHARE_MAX);
	else
		shares->adapted = Max(shares->adapted - shares->adapted / part, SHARE_MIN);
}

void
shares_begin_round(Consensus *c)
{
	Shares *shares = &c->shares;
	uint64_t settled = settled_number(c);
	uint64_t settled_before = shares->settled;

	read_budgets(c);
	shares->served = NULL;
	/* The numbers of another term mean nothing now. */
	if (unlikely(shares->term != c->raft.hard_state.term))
	{
		shares->term = c->raft.hard_state.term;
		memset(shares->begins, 0, sizeof(shares->begins));
		settled_before = 0;
		shares->timing.number = 0;
	}
	if (shares->timing.number != 0 && settled >= shares->timing.number)
		take_time(shares, c->now_ns);
	shares->settled = settled;
	if (unlikely(c->now_ns >= shares->due_ns))
	{
		shares->due_ns = UINT64_MAX;
		shares->unasked = shares->count;
	}
	if (settled < needed_number(shares) && !handover_is_leaving(c))
		return;
	if (shares->wait_for_round && settled_before < needed_number(shares) &&
		c->now_ns < shares->mixed_until_ns)
		adapt_limit(c);
	shares->wait_for_round = false;
	shares->round++;
	shares->begins[shares->round % ROUNDS] = latest_number(c);
	shares->limit = c->now_ns < shares->mixed_until_ns ? shares->adapted : SHARE_MAX;
	shares->unasked = shares->count;
}

uint64_t
shares_wanted_applied(const Consensus *c)
{
	const Shares *shares = &c->shares;
	const Timing *timing = &shares->timing;
	uint64_t number = UINT64_MAX;

	/* If some were not asked in this round, they wait for something else. */
	if (unlikely(shares->wait_for_round) && shares->unasked == 0)
		number = needed_number(shares);
	if (unlikely(timing->length >= LARGE_BYTES) && timing->number > settled_number(c))
		number = Min(number, timing->number);
	if (likely(number == UINT64_MAX) || !has_leader(c))
		return 0;
	if (c->raft.role == ROLE_LEADER)
		return Max(number, 1);
	return c->raft.applied_index + (settled_number(c) < number ? 1 : 0);
}

/* ---- what a user has taken -------------------------------------------------------------------- */

/* [consensus-16] What matters most is counted apart.  So it never waits for the other proposals of its user. */
static Lane
lane_of(uint32_t kind, uint64_t length)
{
	if (judge_kind_is_urgent(kind))
		return LANE_URGENT;
	return length >= LARGE_BYTES ? LANE_LARGE : LANE_SMALL;
}

static Share *
share_of(Consensus *c, uint64_t user, Lane lane)
{
	Shares *shares = &c->shares;
	Share *share = NULL;

	if (unlikely(shares->budgeted_end > 0) && lane != LANE_URGENT)
		share = budgeted_share(shares, (uint32_t) (user >> PROPOSAL_USER_SHIFT));
	return share != NULL ? share : &shares->places[lane][user % SHARES];
}

/*
 * Who has taken more than his share has less in the next rounds.  If his entries count several times, he still gets a
 * whole share at once, and then sits out some rounds.  One entry in each round would wake his backends for each.
 * At a follower where nobody else writes, rounds without entries take no time.  So there he always has one share under way.
 */
static bool
has_left(const Shares *shares, Share *share)
{
	uint64_t rounds = shares->round - share->round;

	if (rounds > 0)
	{
		share->taken += share->surcharge;
		share->surcharge = 0;
		share->taken -= Min(share->taken, rounds * shares->limit);
		share->round = shares->round;
	}
	return share->taken < shares->limit;
}

/* May he have more taken now?  If not, notes what he waits for. */
static bool
may_take(Consensus *c, Share *share)
{
	Shares *shares = &c->shares;

	if (!has_left(shares, share))
	{
		shares->wait_for_round = true;
		return false;
	}
	if (unlikely(share->rests_ns > c->now_ns + REST_CREDIT_NS))
	{
		shares->due_ns = Min(shares->due_ns, share->rests_ns - REST_CREDIT_NS);
		return false;
	}
	if (likely(!is_used_up(c, share)))
		return true;
	shares->due_ns =
		Min(shares->due_ns, Max(share->paid_ns - BUDGET_PERIOD_NS, c->now_ns + BUDGET_STEP_NS));
	return false;
}

/*
 * Whoever comes after a large entry waits until that is written and applied, however small the shares
 * are.  So its user rests afterwards, and the others have the log to themselves meanwhile.  He may do the
 * same at each voter.  So he rests for longer if there are more, and all together leave half of the time.
 */
static void
begin_rest(Consensus *c, Share *share, uint64_t length)
{
	uint64_t takes_ns = c->shares.timing.large_ns * length / LARGE_BYTES;

	share->rests_ns = Max(share->rests_ns, c->now_ns) + 2 * takes_ns * c->raft.voters_count;
	share->rests_ns = Min(share->rests_ns, c->now_ns + REST_MAX_NS);
}

/* Finds out whether different users write. */
static void
note_user(Consensus *c, uint64_t user, Lane lane)
{
	Shares *shares = &c->shares;

	/*
	 * Entries that members make themselves have no user.  A login or a command now and then is no reason
	 * to hold a user back who is alone otherwise.
	 */
	if (user == 0 || lane == LANE_URGENT)
		return;
	if (unlikely(lane == LANE_LARGE))
		shares->large_user = user;
	else if (user != shares->large_user)
		shares->others_ns = c->now_ns;
	if (unlikely(user != shares->user) && shares->user != 0)
		shares->mixed_until_ns = c->now_ns + ALONE_NS;
	shares->user = user;
}

/* No backend of this member tells of those who write through other members. */
static void
tell_cores(Consensus *c, uint32_t user)
{
	if (c->shares.told_turn != c->turn)
		cores_note_user(c->shm->cores, user, c->now_ns);
	c->shares.told_turn = c->turn;
}

/* `number` is that of the user of an entry.  0: an administrator, or anybody without authentication. */
static void
note_number(Consensus *c, uint32_t number, bool is_elsewhere)
{
	Shares *shares = &c->shares;

	if (number != shares->number)
		shares->numbers_ns = c->now_ns;
	shares->number = number;
	if (is_elsewhere && number != 0)
		shares->elsewhere_ns[number % SHARES] = c->now_ns;
	shares->counted[number % SHARES]++;
	if (likely(++shares->counted_all < COUNTED_MOST))
		return;
	shares->counted_all = 0;
	for (uint32_t i = 0; i < SHARES; i++)
		shares->counted_all += shares->counted[i] /= 2;
}

/*
 * A user with few writes under way cannot use his whole share, so a storm beside him gets more than he does.  Who
 * has lately had more entries than all others together pays for his lead.  But if the others write seldom, they would
 * gain far less than he loses.  Number 0 may be many users, so it never pays.
 */
static uint64_t
with_lead(Consensus *c, uint32_t number, uint64_t cost)
{
	Shares *shares = &c->shares;
	uint64_t own = shares->counted[number % SHARES];
	uint64_t others = shares->counted_all - own;

	if (number == 0 || own <= others || others < BUSY_LEAST ||
		c->now_ns >= shares->numbers_ns + SMALL_NS)
		return cost;
	shares->lead_until_ns = c->now_ns + SMALL_NS;
	return cost * Min(own, LEAD_MOST * others) / others;
}

/*
 * Each member gives a user a share.  So who writes through all of them would get several, and his entries count
 * several times.  That holds only while other users write.
 */
static uint32_t
times_counted(const Consensus *c, uint32_t number)
{
	const Shares *shares = &c->shares;
	uint64_t elsewhere_ns = shares->elsewhere_ns[number % SHARES];

	return number != 0 && elsewhere_ns != 0 &&
				   c->now_ns < Min(elsewhere_ns, shares->numbers_ns) + SMALL_NS
			   ? c->raft.voters_count
			   : 1;
}

void
shares_count(Consensus *c, const ProposalPiece *piece, bool is_forwarded, bool is_accepted)
{
	Lane lane = lane_of(piece->kind, proposal_weight(piece));
	Share *share = share_of(c, piece->user, lane);
	uint64_t pages = Min(Max(piece->pages_needed, PATH_PAGES), PAGES_COUNTED);
	uint64_t cost = piece->total_length + Min(piece->work, SHARE_MAX) + PAGE_COST * pages;
	uint32_t number = (uint32_t) (piece->user >> PROPOSAL_USER_SHIFT);
	uint64_t surcharge = 0;

	if (piece->kind == ENTRY_LEASE_GRANT)
		cost += PAGE_COST * PAGES_OF_END;
	if (lane == LANE_SMALL && piece->user != 0)
	{
		note_number(c, number, is_forwarded);
		if (!is_forwarded)
			surcharge = with_lead(c, number, cost * times_counted(c, number)) - cost;
	}
	/*
	 * What comes from other members is taken at once, so it may be more than a share.  That must not grow into a
	 * debt: the user's clients at this member would wait for ever.  He rests for it where he has asked.
	 */
	if (has_left(&c->shares, share))
	{
		share->taken += cost;
		share->surcharge += surcharge;
	}
	if (is_accepted)
		pay(c, share);
	if (unlikely(lane == LANE_LARGE) && is_accepted && !is_forwarded && others_write(c))
		begin_rest(c, share, proposal_weight(piece));
	if (is_forwarded && piece->user != 0 && lane != LANE_URGENT)
		tell_cores(c, (uint32_t) piece->user);
	note_user(c, piece->user, lane);
}

/* An entry names its user only by his number, if he has one.  So most of them count as somebody else. */
void
shares_see_others(Consensus *c, const WalRecordHeader *record, uint32_t user)
{
	Shares *shares = &c->shares;
	Lane lane = lane_of(record->kind, record->length);

	if (lane == LANE_URGENT)
		return;
	if (lane == LANE_SMALL && (user == 0 || user != shares->large_user >> PROPOSAL_USER_SHIFT))
		shares->others_ns = c->now_ns;
	if (lane == LANE_SMALL)
		note_number(c, user, true);
	tell_cores(c, CORES_OTHER_MEMBERS);
	shares->mixed_until_ns = c->now_ns + ALONE_NS;
	if (unlikely(shares->budgeted_end > 0))
		pay(c, share_of(c, (uint64_t) user << PROPOSAL_USER_SHIFT, lane));
}

/* ---- who waits -------------------------------------------------------------------------------- */

/* Shows of all backends that wait for this share whether they do because of a budget. */
static void
tell_reason(const Consensus *c, Share *share)
{
	bool is_budget = is_used_up(c, share);

	if (likely(is_budget == share->tells_budget))
		return;
	share->tells_budget = is_budget;
	for (const Held *held = share->first; held != NULL; held = held->after)
		atomic_store_explicit(&c->shm->ring_tails[held - c->shares.held].held_by_budget, is_budget,
							  memory_order_relaxed);
}

/* Adds the backend to those of its user, behind `before`.  NULL: it becomes the first. */
static void
begin_to_wait(Consensus *c, uint32_t slot, Share *share, Held *before)
{
	Shares *shares = &c->shares;
	Held *held = &shares->held[slot];

	*held = (Held){
		.share = share, .before = before, .after = before != NULL ? before->after : share->first};
	*(before != NULL ? &before->after : &share->first) = held;
	*(held->after != NULL ? &held->after->before : &share->last) = held;
	atomic_store_explicit(&c->shm->ring_tails[slot].held_by_budget, share->tells_budget,
						  memory_order_relaxed);
	tell_reason(c, share);
	atomic_store_explicit(&c->shm->ring_tails[slot].held_since_ns, c->now_ns, memory_order_relaxed);
	gauge_add(c->shm->areas[PROC_RAFT], GAUGE_HELD, 1);
	if (share->is_listed)
		return;
	share->is_listed = true;
	share->next = NULL;
	*(shares->first != NULL ? &shares->last->next : &shares->first) = share;
	shares->last = share;
	shares->count++;
}

static void
end_to_wait(Consensus *c, Held *held)
{
	RingTails *tails = &c->shm->ring_tails[held - c->shares.held];
	uint64_t since = atomic_load_explicit(&tails->held_since_ns, memory_order_relaxed);
	uint64_t sum = atomic_load_explicit(&tails->held_ns, memory_order_relaxed);

	*(held->before != NULL ? &held->before->after : &held->share->first) = held->after;
	*(held->after != NULL ? &held->after->before : &held->share->last) = held->before;
	held->share = NULL;
	atomic_store_explicit(&tails->held_since_ns, 0, memory_order_relaxed);
	atomic_store_explicit(&tails->held_ns, sum + c->now_ns - since, memory_order_relaxed);
	gauge_add(c->shm->areas[PROC_RAFT], GAUGE_HELD, -1);
}

bool
shares_hold(Consensus *c, uint32_t slot, const ProposalPiece *piece)
{
	Shares *shares = &c->shares;
	Share *share = share_of(c, piece->user, lane_of(piece->kind, proposal_weight(piece)));
	/* Those of the same user who wait already come first. */
	bool comes_first = share->first == NULL || share == shares->served;
	/* The client has given up, and raft will refuse the proposal. */
	bool is_late = piece->deadline_ns != 0 && c->now_ns >= piece->deadline_ns;

	if (likely(comes_first && may_take(c, share)) || handover_is_leaving(c) || is_late)
		return false;
	begin_to_wait(c, slot, share, share->last);
	count(c->shm->areas[PROC_RAFT], is_used_up(c, share) ? COUNTER_BUDGET_HELD : COUNTER_HELD, 1);
	return true;
}

uint32_t
shares_next(Consensus *c)
{
	Shares *shares = &c->shares;

	for (; shares->unasked > 0; shares->unasked--)
	{
		Share *share = shares->first;

		if (share->first != NULL && (may_take(c, share) || handover_is_leaving(c)))
		{
			uint32_t slot = (uint32_t) (share->first - shares->held);

			end_to_wait(c, share->first);
			shares->served = share;
			return slot;
		}
		tell_reason(c, share);
		/* The next share has its turn.  This one goes to the end, unless nobody waits for it. */
		shares->first = share->next;
		share->next = NULL;
		if (share->first == NULL)
		{
			share->is_listed = false;
			shares->count--;
			continue;
		}
		*(shares->first != NULL ? &shares->last->next : &shares->first) = share;
		shares->last = share;
	}
	shares->served = NULL;
	return 0;
}

void
shares_put_back(Consensus *c, uint32_t slot)
{
	begin_to_wait(c, slot, c->shares.served, NULL);
}

void
shares_forget_slot(Consensus *c, uint32_t slot)
{
	if (shares_is_held(&c->shares, slot))
		end_to_wait(c, &c->shares.held[slot]);
	atomic_store_explicit(&c->shm->ring_tails[slot].held_ns, 0, memory_order_relaxed);
}
