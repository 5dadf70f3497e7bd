/*
 * shmemlist.h
 *	  The regions of shared memory: RUSD_REGION(field of Shm, its type, rights of backends, owner,
 *	  bytes, what it is).
 *
 * Rights of backends: READ.  OWN: each may write its own part and read the rest.  WRITE.  In the
 * column of bytes, "layout" is a const ShmLayout *, and "slots" is its slot_count.
 *
 * Each region begins on a page of the machine.  The order is that in the memfd, and it matters.
 * The regions that backends may write come last.  The reason is mremap(): it can stretch
 * a mapping over what follows it in the file, and the seals do not prevent that.  So only pages
 * that backends may write can follow a page that backends may write [ipc-6].
 *
 * The area of slot i lies at i * shm_area_stride(); Shm.areas points there.
 *
 * The frames and the WAL buffers are not regions: see ipc/shmem.c.
 *
 * No include guard: struct Shm, the layout and the table of rights are all made from this list.
 *
 * src/include/base/ipc/shmemlist.h
 */
RUSD_REGION(control, ShmControl, READ, "raft", sizeof(ShmControl), "role, term, leader, readiness")
RUSD_REGION(positions, ShmPositions, READ,
			"raft, walwriter, applier, pager, checkpointer, archiver", sizeof(ShmPositions),
			"positions in the log, a cache line for each writer")
RUSD_REGION(log_times, LogTimes, READ, "raft, walwriter", LOG_STEP_COUNT * sizeof(LogTimes),
			"when the log reached a position: a part for each step of an entry; ipc/logtimes.h")
RUSD_REGION(segments, ShmWalSegments, READ, "walwriter", sizeof(ShmWalSegments),
			"log segments that are ready")
RUSD_REGION(root, ShmRoot, READ, "applier", sizeof(ShmRoot), "the newest root")
RUSD_REGION(configuration, ShmConfiguration, READ, "applier", sizeof(ShmConfiguration),
			"the members at the applied index")
RUSD_REGION(peer_key, struct ShmPeerKey, READ, "applier, walwriter", sizeof(struct ShmPeerKey),
			"the key that members prove to each other; ipc/peerkey.h")
RUSD_REGION(leases, struct LeaseTable, READ, "applier", sizeof(struct LeaseTable),
			"what leases there are; ipc/leases.h")
RUSD_REGION(tokens, struct TokenTable, READ, "applier", sizeof(struct TokenTable),
			"simple tokens that were given to users; ipc/tokens.h")
RUSD_REGION(locks, struct LockTable, READ, "applier",
			sizeof(struct LockTable) + locks_capacity(layout) * sizeof(LockTableNode),
			"the queues of locks and elections; ipc/locks.h")
RUSD_REGION(lock_chains, _Atomic uint32_t, READ, "applier",
			locks_capacity(layout) * sizeof(uint32_t),
			"the first place of each hash chain of the lock table, + 1")
RUSD_REGION(budgets, struct BudgetTable, READ, "applier", sizeof(struct BudgetTable),
			"what users and prefixes may have; ipc/budgets.h")
RUSD_REGION(
	requests, ShmRequests, READ, "postmaster, raft, applier, checkpointer", sizeof(ShmRequests),
	"what essential processes want of each other, one writer a word; requests.h has the exceptions")
RUSD_REGION(heads, SlotHead, READ, "postmaster", slots * sizeof(SlotHead), "who lives in each slot")
RUSD_REGION(dead_slots, _Atomic uint64_t, READ, "postmaster", MARK_WORDS * sizeof(uint64_t),
			"a bit for each dead slot, so that nobody looks at all heads for them")
RUSD_REGION(live_slots, _Atomic uint64_t, READ, "postmaster", MARK_WORDS * sizeof(uint64_t),
			"the same for live slots")
RUSD_REGION(raft_acks, SlotAck, READ, "raft", slots * sizeof(SlotAck),
			"dead slots of which raft holds nothing any more")
RUSD_REGION(applier_acks, SlotAck, READ, "applier", slots * sizeof(SlotAck),
			"dead slots of which the applier holds nothing any more")
RUSD_REGION(ring_tails, RingTails, READ, "raft", slots * sizeof(RingTails),
			"how far the rings of each backend are taken")
RUSD_REGION(raft_replies, ReplyRing, READ, "raft", slots * sizeof(ReplyRing), "raft's answers")
RUSD_REGION(applier_replies, ReplyRing, READ, "applier", slots * sizeof(ReplyRing),
			"the applier's answers")
RUSD_REGION(interest_lines, InterestLine, READ, "applier", slots * sizeof(InterestLine),
			"what has changed for the watches of each backend")
RUSD_REGION(link_rings, LinkRing, READ, "raft", layout->link_slots * sizeof(LinkRing),
			"messages for other members")
RUSD_REGION(ended_counters, _Atomic uint64_t, READ, "postmaster", SLOT_COUNTERS * sizeof(uint64_t),
			"counters of processes that have ended")
RUSD_REGION(ended_peers, EndedPeer, READ, "postmaster", ENDED_PEERS * sizeof(EndedPeer),
			"counters of links that have ended, for each member")
RUSD_REGION(ended_conditions, struct ConditionState, READ, "postmaster",
			CONDITION_COUNT * sizeof(struct ConditionState),
			"conditions reported by processes that have exited; ipc/condition.h")
RUSD_REGION(repairs, struct ShmRepairs, READ, "startup, essential processes",
			sizeof(struct ShmRepairs), "corruption that was found and repaired; ipc/repairs.h")
RUSD_REGION(recovered, struct NodeRecovered, READ, "postmaster, at start", SHM_RECOVERED_BYTES,
			"what was found on disk; wal/recovery.h")
RUSD_REGION(hashes_kept, struct HashKept, READ, "applier", SHM_HASHES_BYTES,
			"the last ten hashes of finished compactions (MAINT-34); store/store.h")
RUSD_REGION(checkpoint_root, struct CheckpointRoot, READ, "applier", SHM_CHECKPOINT_ROOT_BYTES,
			"the root handed to the checkpointer; pagecache/checkpoint.h")
RUSD_REGION(checkpoint_bitmap, uint64_t, READ, "applier",
			(layout->frame_count / 64 * 3 + 3) * sizeof(uint64_t),
			"the map of the pages of the root in checkpoint_root")
RUSD_REGION(replay_pages, uint64_t, READ, "applier",
			(layout->frame_count / 64 + 1) * sizeof(uint64_t),
			"a bit for each page that the replay of the log will probably read")
RUSD_REGION(page_meta, struct PageMeta, READ, "applier, pager, checkpointer",
			layout->frame_count *SHM_PAGE_META_BYTES, "state and birth of each page")
RUSD_REGION(half_meta, struct PageMeta, READ, "applier, pager, checkpointer",
			2 * layout->frame_count * SHM_PAGE_META_BYTES,
			"the same for each half of a page that is split")
RUSD_REGION(page_frames, _Atomic uint32_t, READ, "applier", layout->frame_count * sizeof(uint32_t),
			"the frame of each page, counted from 1; 0: it has none")
RUSD_REGION(frame_states, _Atomic uint8_t, READ, "applier", layout->frame_count,
			"whether each frame has a page, and memory; pagecache/page.h")
RUSD_REGION(vacated_pages, _Atomic uint64_t, READ, "checkpointer sets, applier clears",
			(layout->frame_count / 64 + 1) * sizeof(uint64_t),
			"a bit for each page that has left its frame")
RUSD_REGION(timeline, struct Timeline, READ, "applier, raft", sizeof(struct Timeline),
			"when revisions happened, and large deletes; ipc/timeline.h")
RUSD_REGION(ended_traffic, EndedTraffic, READ, "postmaster", sizeof(EndedTraffic),
			"what clients had read and written when their connections ended; ipc/traffic.h")
RUSD_REGION(
	taken_traffic, CollectedTraffic, READ, "collector",
	sizeof(CollectedTraffic) + slots * sizeof(CollectedTable),
	"how much of ended_traffic, and of the traffic in all areas, the collector has added up")
RUSD_REGION(figures, struct Figures, READ, "collector", SHM_FIGURES_BYTES,
			"how the node has done, and who has read and written how much, for each hour; "
			"activity/figures.h")
RUSD_REGION(inject, struct InjectTable, WRITE, "postmaster, and who passes a point",
			sizeof(struct InjectTable),
			"injection points; touched in builds for tests only; ipc/inject.h")
RUSD_REGION(token_uses, struct TokenUses, WRITE, "any", sizeof(struct TokenUses),
			"when each token was last used")
RUSD_REGION(latches, Latch, WRITE, "any", slots * sizeof(Latch), "how each process is woken")
RUSD_REGION(claims, SlotClaim, WRITE, "the process in the slot", slots * sizeof(SlotClaim),
			"memory and turns that backends have taken")
RUSD_REGION(claimers, _Atomic uint64_t, WRITE, "any backend", MARK_WORDS * sizeof(uint64_t),
			"a bit for each slot that may have claimed or reserved memory")
RUSD_REGION(memory_is_tight, _Atomic uint32_t, WRITE, "any backend", sizeof(uint32_t),
			"a hint that most of --backend-memory is claimed")
RUSD_REGION(reachability, struct ReachabilityCheck, WRITE, "postmaster, any backend",
			slots * sizeof(struct ReachabilityCheck),
			"requests to check that a client is reachable; ipc/reachability.h")
RUSD_REGION(cores, struct CpuAccounts, WRITE, "any backend, raft", sizeof(struct CpuAccounts),
			"CPU time per client; ipc/cputhrottle.h")
RUSD_REGION(proposal_marks, Marks, WRITE, "any", sizeof(Marks),
			"slots with new proposals; taken by raft")
RUSD_REGION(page_marks, Marks, WRITE, "any", sizeof(Marks),
			"slots that want a page; taken by the pager")
RUSD_REGION(applied_marks, Marks, WRITE, "any", sizeof(Marks),
			"slots that have set applied_wanted in their area; taken by the applier")
RUSD_REGION(interest_marks, Marks, WRITE, "any", sizeof(Marks),
			"slots with new ranges of watches; taken by the applier")
RUSD_REGION(lock_waiters, struct LockWaiters, WRITE,
			"the process in the slot; the applier after its death",
			sizeof(struct LockWaiters) +
				sizeof(uint64_t) * LOCK_BUCKETS * locks_bitmap_words(layout),
			"slots that wait for a lock; ipc/locks.h")
RUSD_REGION(link_marks, Marks, WRITE, "any", sizeof(Marks),
			"links with messages for raft, which takes them")
RUSD_REGION(flush_marks, Marks, WRITE, "any", sizeof(Marks),
			"links to be woken by the next flush; taken by walwriter")
RUSD_REGION(wal_unreadable, _Atomic uint64_t, WRITE, "any", sizeof(uint64_t),
			"a WAL position that a reader could not read, or 0; verified by the walwriter")
RUSD_REGION(check_passed, _Atomic uint8_t, WRITE, "any backend", SHM_HEALTH_CHECKS,
			"the latest result of each check of /livez and /readyz; only for /metrics")
RUSD_REGION(end_marks, Marks, WRITE, "any", sizeof(Marks),
			"backends that want to end a request or a connection; taken by the postmaster")
RUSD_REGION(area_bytes, uint8_t, OWN, "the process in the slot", slots *shm_area_stride(),
			"pins, proposals, activity, counters")
