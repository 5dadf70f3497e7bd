/*
 * tell.c
 *	  What other processes learn of raft, and whether this member is ill.
 *
 * src/backend/replication/consensus/tell.c
 */
#include "rusd.h"

#include "base/ipc/area.h"
#include "base/ipc/latch.h"
#include "base/ipc/marks.h"
#include "base/ipc/positions.h"
#include "base/ipc/repairs.h"
#include "base/utils/knowntexts.h"
#include "base/utils/log.h"
#include "consensus_int.h"
#include "etcdformat/ids/ids.h"
#include "replication/history/fence.h"
#include "storage/store/skip.h"

/* ==== health ==== */

/*
 * This member is ill if its log, applier, pager or postmaster has work but makes no progress, or if
 * it has found corruption.
 *
 * An ill member would be a bad leader.  So it says in its answers that it is ill, does not stand
 * for election, and hands over if it leads (raft/raft.h).  Only progress counts, not time: an
 * applier that needs many pages for one long entry, or waits for one page read after the other, is
 * not ill.  The core itself measures how long the disk of the log makes no progress.
 */

static bool
stands_still(const Consensus *c, Watch *watch, bool has_work, uint64_t progress)
{
	if (!has_work || progress != watch->progress)
		watch->ticks = 0;
	else
		watch->ticks++;
	watch->progress = progress;
	return watch->ticks >= c->options.raft.ill_ticks;
}

static bool
applier_stands_still(Consensus *c)
{
	const Shm *shm = c->shm;
	const ShmPositions *positions = shm->positions;
	uint64_t applied = atomic_load_explicit(&positions->applied_position, memory_order_relaxed);
	uint64_t progress =
		applied + atomic_load_explicit(&positions->pages_taken, memory_order_relaxed);

	/* If the applier waits for a page, the work of the pager counts as its progress. */
	if (atomic_load_explicit(&shm->areas[PROC_APPLIER]->page_wanted, memory_order_relaxed) != 0)
		progress += atomic_load_explicit(&positions->page_service, memory_order_relaxed);
	/* If the applier waits for memory, the work of the checkpointer counts as its progress too. */
	if (frames_are_full(shm))
		progress += atomic_load_explicit(&positions->pages_written, memory_order_relaxed) +
					atomic_load_explicit(&positions->frames_vacated, memory_order_relaxed);
	return stands_still(c, &c->health.applier,
						applied < positions_committed(positions) && !applier_is_paused(c) &&
							!shm_store_is_missing(shm),
						progress);
}

/*
 * A broken backend may set a mark without waking the pager, so this function wakes it.  If marks
 * remain, the pager stands still.
 */
static bool
pager_stands_still(Consensus *c)
{
	Shm *shm = c->shm;
	uint64_t service = atomic_load_explicit(&shm->positions->page_service, memory_order_relaxed);
	bool has_work = marks_exist(shm->page_marks);

	if (has_work)
		latch_set(&shm->latches[PROC_PAGER]);
	return stands_still(c, &c->health.pager, has_work || service % 2 == 1, service);
}

/*
 * How many stall timeouts the postmaster may go without progress.  A stopped one gets one.  A blocked
 * one may be waiting for a kernel lock whose holder is throttled.  A runnable one competes with
 * hundreds of backends for the CPU, so only an endless loop may reach its limit.
 */
#define POSTMASTER_BLOCKED_TIMEOUTS 5
#define POSTMASTER_RUNNABLE_TIMEOUTS 30

/*
 * A stalled postmaster accepts no connections and restarts no links.  An idle one sleeps for seconds,
 * so it is woken after an election timeout without progress.  Each further tick adds suspicion,
 * weighted by the postmaster's state.
 */
static bool
postmaster_is_stalled(Consensus *c)
{
	Health *health = &c->health;
	uint32_t progress =
		atomic_load_explicit(&c->shm->requests->postmaster_progress, memory_order_relaxed);
	char state;

	if (c->options.probe_postmaster == NULL)
		return false;
	if (progress != health->postmaster.progress)
	{
		health->postmaster = (Watch){.progress = progress};
		health->postmaster_suspicion = 0;
	}
	if (health->postmaster.ticks < c->options.raft.election_ticks)
	{
		health->postmaster.ticks++;
		return false;
	}
	state = c->options.probe_postmaster();
	if (state == 'T' || state == 't')
		health->postmaster_suspicion += POSTMASTER_RUNNABLE_TIMEOUTS;
	else if (state == 'R')
		health->postmaster_suspicion++;
	else
		health->postmaster_suspicion += POSTMASTER_RUNNABLE_TIMEOUTS / POSTMASTER_BLOCKED_TIMEOUTS;
	return health->postmaster_suspicion >=
		   (uint64_t) c->options.raft.ill_ticks * POSTMASTER_RUNNABLE_TIMEOUTS;
}

void
health_look(Consensus *c)
{
	uint32_t before = c->health.ills;
	uint32_t ills = 0;

	c->health.is_corrupt =
		c->repair.is_needed || conditions_find(c->shm, c->now_ns, EFFECT_CORRUPT) != NULL;
	if (c->options.raft.ill_ticks == 0)
		return;
	if (c->raft.stall_ticks >= c->options.raft.ill_ticks)
		ills |= ILL_FLUSH;
	if (applier_stands_still(c))
		ills |= ILL_APPLY;
	if (pager_stands_still(c))
		ills |= ILL_PAGES;
	if (postmaster_is_stalled(c))
		ills |= ILL_POSTMASTER;
	c->health.ills = ills;
	if (ills == 0 && before != 0)
		log_info("this member is no longer stalled", LOG_ID("local-member-id", c->raft.member_id));
	else if ((ills & ~before) != 0)
		log_warn("this member is stalled: it will not lead while another member can",
				 LOG_ID("local-member-id", c->raft.member_id),
				 LOG_TEXT("flush", (ills & ILL_FLUSH) != 0 ? "stalled" : "ok"),
				 LOG_TEXT("apply", (ills & ILL_APPLY) != 0 ? "stalled" : "ok"),
				 LOG_TEXT("page-reads", (ills & ILL_PAGES) != 0 ? "stalled" : "ok"),
				 LOG_TEXT("postmaster", (ills & ILL_POSTMASTER) != 0 ? "stalled" : "ok"));
}

/* ==== the state of raft ==== */

static void
tell_alone(const ControlState *control)
{
	if (control->holds_witness)
		log_warn(TEXT_SERVES_ALONE, LOG_ID("local-member-id", control->member_id),
				 LOG_UNSIGNED("term", control->term));
	else
		log_info("this member no longer serves alone",
				 LOG_ID("local-member-id", control->member_id),
				 LOG_UNSIGNED("term", control->term));
}

/* A member responds to each heartbeat. */
#define RESPONSIVE_TICKS 3

void
tell_progress(Consensus *c)
{
	const Raft *raft = &c->raft;
	Tell *tell = &c->tell;
	/* A new leader's commit index may be behind until it has committed an entry of its own. */
	uint64_t committed = Max(tell->progress_commit, raft->term_first_index);

	tell->responsive = tell->up_to_date = tell->unreachable = 0;
	tell->progress_term = raft->hard_state.term;
	tell->progress_configuration = raft->configuration.index;
	tell->progress_commit = raft->commit_index;
	if (raft->role != ROLE_LEADER || atomic_load(&c->shm->root->declared) == DECLARED_NOT)
		return;
	for (uint32_t i = 0; i < raft->configuration.member_count; i++)
	{
		const RaftProgress *progress = &raft->progress[i];
		bool responds =
			progress->match > 0 && !progress->is_gone && progress->silent_ticks <= RESPONSIVE_TICKS;
		bool is_current = responds && progress->match >= committed;
		bool is_unreachable =
			progress->silent_ticks / raft->options.election_ticks >= UNREACHABLE_TIMEOUTS;

		if (progress->id == raft->member_id)
			responds = is_current = true;
		else if (configuration_has_witness_at(&raft->configuration, i))
			responds = is_current = raft_learner_is_ready(raft, progress->id);
		tell->responsive |= (uint64_t) responds << i;
		tell->up_to_date |= (uint64_t) is_current << i;
		tell->unreachable |= (uint64_t) (is_unreachable && !responds) << i;
	}
}

/*
 * [membership-6] Under automatic membership, a new cluster would have its first writes on one disk only, and a
 * learner would refuse most requests of the clients that know its URL.
 */
static bool
membership_delays_serving(const Consensus *c, const ControlState *control)
{
	return atomic_load(&c->shm->root->declared) == DECLARED_FIRST ||
		   (control->is_learner && member_id_is_candidate(control->member_id));
}

static bool
root_auth_delays_serving(const Consensus *c)
{
	return c->options.root_password_hash != NULL && !c->root_auth.is_settled;
}

/*
 * The witness denies its vote if another member has it.  It has no connection whose loss would show,
 * so it also stops counting when the candidate times out.
 */
static bool
election_is_in_progress(const Consensus *c)
{
	const Raft *raft = &c->raft;
	bool is_lost = raft->witness.denied_term == raft->hard_state.term;
	bool has_timed_out = raft->hard_state.vote == raft->member_id && raft->role != ROLE_CANDIDATE;

	return raft->leader_id == 0 && raft->hard_state.vote != 0 && !is_lost &&
		   raft->hard_state.term > term_untagged(raft->last_term) &&
		   core_connected_voters(c, 0) + (raft->witness.votes && !has_timed_out) >
			   raft->voters_count / 2;
}

bool
tell_control(Consensus *c)
{
	Tell *tell = &c->tell;
	Shm *shm = c->shm;
	const Raft *raft = &c->raft;
	const RaftConfiguration *configuration = &raft->configuration;
	uint32_t place = raft_configuration_find(configuration, raft->member_id);
	bool was_ready = tell->is_ready;
	ControlState control = {.cluster_id = shm->recovered->cluster_id,
							.member_id = raft->member_id,
							.term = raft->hard_state.term,
							.leader_id = raft->leader_id,
							.is_electing = election_is_in_progress(c),
							.is_lagging = stalls_is_lagging(c),
							.commit_index = raft->commit_index,
							.last_index = raft->last_index,
							.last_term = raft->last_term,
							.voters_count = raft->voters_count,
							.role = raft->role,
							.is_learner = place < configuration->member_count &&
										  configuration->members[place].is_learner,
							.configuration_index = configuration->index,
							.reads_are_local = raft_reads_are_local(raft),
							.draining = handover_is_leaving(c),
							.ills = c->health.ills,
							.holds_witness = raft_holds_witness(raft),
							.asked_witness = raft->role == ROLE_LEADER &&
											 raft->witness.asked_term == raft->hard_state.term};

	/*
	 * Backends may serve when the name that this member publishes after each start is applied, and no
	 * version of the cluster is under way.  Entries that were acknowledged before the start lie
	 * before the name in the log.  So they are all applied when the name is applied.
	 */
	tell->is_ready |= !was_ready && c->own.requests[OWN_ATTRIBUTES].is_done &&
					  !membership_delays_serving(c, &control) &&
					  !c->own.requests[OWN_VERSION].is_open && !root_auth_delays_serving(c) &&
					  !peer_key_delays_serving(c) &&
					  !fence_delays_serving(shm, c->now_ns, &tell->fence_deadline_ns);
	control.ready = tell->is_ready;
	/* Patroni refuses a lower term.  Read after `is_ready`, which implies that the skip is applied. */
	control.shown_term = control.term + (skip_has_epochs(shm) ? shm->root->term_offset : 0);
	if (tell->progress_term == control.term && tell->progress_configuration == configuration->index)
	{
		control.responsive = tell->responsive;
		control.up_to_date = tell->up_to_date;
		control.unreachable = tell->unreachable;
	}
	if (memcmp(&control, &tell->control, sizeof(control)) == 0)
		return false;
	if (control.holds_witness != tell->control.holds_witness)
		tell_alone(&control);
	tell->control = control;
	shm_control_write(shm, &control);
	if (was_ready || !tell->is_ready)
		return true;
	for (uint32_t slot = slot_next_live(shm, PROC_ESSENTIAL_COUNT); slot < MAX_SLOTS;
		 slot = slot_next_live(shm, slot + 1))
		latch_set(&shm->latches[slot]);
	log_info("ready to serve client requests", LOG_ID("local-member-id", control.member_id),
			 LOG_ID("cluster-id", control.cluster_id));
	return true;
}

/*
 * Publishes which part of the log must be kept.  A leader keeps the entries that an active member
 * lacks.  While it sends a state to a member, it keeps the entries after that state.  Without them
 * the member would need another state at once.
 */
void
tell_log_needed(const Consensus *c)
{
	const Raft *raft = &c->raft;
	uint64_t spare = c->options.catchup_entries;
	uint64_t needed = raft->last_index + 1 - Min(spare, raft->last_index);
	uint64_t lacked = UINT64_MAX;

	for (uint32_t i = 0; raft->role == ROLE_LEADER && i < raft->configuration.member_count; i++)
	{
		const RaftProgress *progress = &raft->progress[i];

		if (progress->id != raft->member_id &&
			!configuration_has_witness_at(&raft->configuration, i) &&
			progress->silent_ticks <= raft->options.election_ticks)
			lacked = Min(lacked, Max(progress->match, progress->on_its_way) + 1);
	}
	needed = Min(needed, lacked);
	atomic_store_explicit(&c->shm->positions->log_lacked, raft->leader_id == 0 ? 0 : lacked,
						  memory_order_relaxed);
	/*
	 * UINT64_MAX means that no part of the log is needed.  If this member itself has to fetch a
	 * state, its log has no entries that others need, and the state needs the disk space.
	 */
	if (raft->configuration.member_count <= 1 || raft->commit_index < raft->snapshot.index)
		needed = UINT64_MAX;
	atomic_store_explicit(&c->shm->positions->log_needed, needed, memory_order_relaxed);
}

/* Returns the log position that must be flushed before raft can go on, or 0 if there is none. */
static uint64_t
wanted_flush(const Consensus *c)
{
	const Raft *raft = &c->raft;

	if (raft->flushed >= raft->appended)
		return 0;
	if ((raft->role == ROLE_CANDIDATE || raft->withholds_commit) &&
		raft->hard_state_end > raft->flushed)
		return Min(raft->hard_state_end, raft->appended);
	if (handover_is_leaving(c) || !c->tell.is_ready || c->repair.phase == REPAIR_CATCHING_UP)
		return raft->appended;
	/* The idle mark that records a membership change can only follow a flush. */
	if (c->append.wal.configuration.index != raft->configuration.index)
		return raft->appended;
	/*
	 * Some entries are not flushed here, but enough other members have them.  So the next flush
	 * commits these entries.  raft waits for it, because it then has to tell the other members.
	 */
	if (raft->voters_count > 1 && raft->ceiling > raft->flushed)
		return raft->flushed + 1;
	/* Memory for new pages comes back without a flush, so only a full log waits for one. */
	return c->append.full_turn == c->turn ? raft->flushed + 1 : 0;
}

/* The lower of two indexes.  0 stands for none. */
static uint64_t
first_wanted(uint64_t a, uint64_t b)
{
	return a == 0 || b == 0 ? a + b : Min(a, b);
}

/*
 * Returns the index of the entry that must be applied before raft can go on, or 0 if there is none.
 */
static uint64_t
wanted_applied(const Consensus *c)
{
	uint64_t applied = c->raft.applied_index;
	uint64_t leases = first_wanted(c->leaseasks.wanted_applied, lessor_wanted_applied(c));
	uint64_t round = fairqueue_wanted_applied(c);

	if (!c->tell.is_ready && c->own.index > applied)
		return c->own.index;
	if ((append_is_full(c) || c->pages.awaited_turn == c->turn) && applied < c->raft.last_index)
		return applied + 1;
	return append_is_full(c) ? leases : first_wanted(leases, round);
}

/*
 * Tells the links whether raft must be woken for answers of other members.  Returns true if one has
 * come while they were told that it need not.
 *
 * raft stores settled_term, and then reads the marks.  A link sets its mark, and then reads
 * settled_term.  So raft sees the mark, or the link wakes raft.
 */
static bool
tell_settled(const Consensus *c)
{
	ShmControl *control = c->shm->control;
	uint64_t term = raft_is_settled(&c->raft) ? c->raft.hard_state.term : 0;

	if (term == atomic_load_explicit(&control->settled_term, memory_order_relaxed))
		return false;
	atomic_store_explicit(&control->settled_term, term, memory_order_seq_cst);
	atomic_thread_fence(memory_order_seq_cst);
	return term == 0 && marks_exist(c->shm->link_marks);
}

bool
tell_wakes(const Consensus *c)
{
	bool has_answers = tell_settled(c);
	Shm *shm = c->shm;
	ShmPositions *positions = shm->positions;
	BackendArea *own = shm->areas[PROC_RAFT];
	uint64_t flush = wanted_flush(c);
	uint64_t applied = wanted_applied(c);

	if (flush != atomic_load_explicit(&positions->flush_wanted, memory_order_relaxed))
		atomic_store_explicit(&positions->flush_wanted, flush, memory_order_seq_cst);
	if (applied != atomic_load_explicit(&own->applied_wanted, memory_order_relaxed))
		atomic_store_explicit(&own->applied_wanted, applied, memory_order_seq_cst);
	if (applied != 0)
		marks_set(shm->applied_marks, PROC_RAFT);
	return has_answers ||
		   (flush != 0 &&
			atomic_load_explicit(&positions->flushed, memory_order_seq_cst) >= flush) ||
		   (applied != 0 &&
			atomic_load_explicit(&positions->applied_index, memory_order_seq_cst) >= applied);
}
