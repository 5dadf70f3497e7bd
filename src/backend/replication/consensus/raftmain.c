/*
 * raftmain.c
 *	  Process raft: its parameters, the entry by which this member makes itself known, and the loop
 *	  around consensus_step().
 *
 * The process sleeps only in its latch.  It opens no socket and no file outside /proc, and looks up
 * no name.
 *
 * src/backend/replication/consensus/raftmain.c
 */
#include "rusd.h"

#include <signal.h>
#include <unistd.h>

#include "api/auth/rootpassword.h"
#include "base/ipc/latch.h"
#include "base/ipc/process.h"
#include "base/ipc/root.h"
#include "base/port/proc.h"
#include "base/utils/advice.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "replication/consensus/consensus.h"
#include "storage/wal/recovery.h"

/*
 * With --initial-election-tick-advance, a new process waits this many ticks before its first
 * election: enough to connect the links and to hear a leader.  Otherwise it waits an election
 * timeout (BOOT-26).
 */
#define LINKS_UP_TICKS 3
/*
 * One message has at most MESSAGE_BYTES of the log.  At most WINDOW_BYTES may be on their way to
 * one member (RAFT-52).
 */
#define MESSAGE_BYTES ((uint64_t) 1 << 20)
#define WINDOW_BYTES ((uint64_t) 16 << 20)

Bytes
member_entry_encode(const EntryMember *member, const char *name, const char *const *urls)
{
	EntryMember filled = *member;
	uint32_t count = member->peer_url_count + member->client_url_count;
	size_t length = sizeof(EntryHeader) + sizeof(filled) + 4 + strlen(name);
	uint8_t *payload, *at;

	filled.name_length = (uint32_t) strlen(name);
	for (uint32_t i = 0; i < count; i++)
		length += 4 + strlen(urls[i]);
	payload = calloc(1, length);
	Check(payload != NULL);
	memcpy(payload + sizeof(EntryHeader), &filled, sizeof(filled));
	at = member_put_string(payload + sizeof(EntryHeader) + sizeof(filled), name);
	for (uint32_t i = 0; i < count; i++)
		at = member_put_string(at, urls[i]);
	return (Bytes){payload, length};
}

/* The entry by which this member publishes its name and client URLs after a start (BOOT-25). */
static Bytes
encode_publication(uint64_t member_id)
{
	ConfigUrl urls[CONFIG_URLS_MAX];
	const char *texts[CONFIG_URLS_MAX];
	int count = config_urls(config.advertise_client_urls, urls, CONFIG_URLS_MAX);
	EntryMember member = {.member_id = member_id, .action = MEMBER_PUBLISH, .max_learners = 1};

	Check(count >= 0);
	member.client_url_count = (uint32_t) count;
	for (int i = 0; i < count; i++)
		texts[i] = urls[i].text;
	return member_entry_encode(&member, config.name, texts);
}

/* Converts --leader-stall-timeout to ticks.  By default it is twice the election timeout. */
static uint32_t
stall_ticks(void)
{
	int64_t timeout_ns = config.leader_stall_timeout;
	int64_t tick_ns = config.heartbeat_interval * (int64_t) NS_PER_MS;

	if (timeout_ns == 0)
		timeout_ns = 2 * config.election_timeout * (int64_t) NS_PER_MS;
	return (uint32_t) ((timeout_ns + tick_ns - 1) / tick_ns);
}

/* In /proc/PID/stat the state follows the name, which is in parentheses and may contain some. */
static char
probe_postmaster(void)
{
	char text[64];
	const char *name_end;

	(void) kill(getppid(), SIGURG);
	name_end = proc_read(getppid(), "stat", text, sizeof(text)) ? strrchr(text, ')') : NULL;
	if (name_end == NULL || name_end[1] != ' ')
		return '?';
	return name_end[2];
}

does_not_return static void
stop_diverged(void)
{
	RootState root;

	shm_root_read(my_shm, &root);
	log_stop(
		"history has diverged: this member may hold acknowledged writes that the cluster has lost "
		"(doc/disaster-recovery.md); to continue with the cluster's history, " ADVICE_REPLACE,
		LOG_REPLACE(my_shm->recovered->member_id), LOG_TEXT("data-dir", config.data_dir),
		LOG_INTEGER("local-revision", root.revision),
		LOG_UNSIGNED("local-applied-index", root.applied_index));
}

does_not_return void
raft_main(void)
{
	ConsensusOptions options = {
		.clock = &clock_os,
		.probe_postmaster = probe_postmaster,
		.heartbeat_ns = (uint64_t) config.heartbeat_interval * NS_PER_MS,
		.raft = {.election_ticks = (uint32_t) (config.election_timeout / config.heartbeat_interval),
				 .ill_ticks = stall_ticks(),
				 .window_bytes = WINDOW_BYTES,
				 .message_bytes = MESSAGE_BYTES},
		.catchup_entries = (uint64_t) config.snapshot_catchup_entries,
		.lease_checkpoints = config_gate("LeaseCheckpoint"),
		.keepalive_waits = !config_gate("FastLeaseKeepAlive"),
		.uses_peer_key = true,
		.repairs_data = config.corrupt_mend,
		.fair_scheduling_off = !config.fair_scheduling,
		.quota = config_serves_when_full() ? config_quota_requested() : 0,
		.lowered_quota = config_quota() < config_quota_requested() ? config_quota() : 0,
		.history_ns = (uint64_t) config.quota_history,
		.archive_timeout_ns = config_archives() ? (uint64_t) config.archive_timeout : 0,
		.level_delay_ns = (uint64_t) config.level_delay,
		.root_password_hash = root_password_hash(),
		.previous_root_hash = *root_password_previous != '\0' ? root_password_previous : NULL,
		.auto_auth = config.auto_enable_auth,
		.request_max = consensus_request_max(&my_shm->layout),
		.publication = encode_publication(my_shm->recovered->member_id)};
	uint32_t ticks = options.raft.election_ticks;
	Consensus *consensus;
	Status status;

	/* The parameters were checked at the start, so this cannot fail. */
	(void) config_auto_compaction(&config, &options.compaction_period_ns,
								  &options.compaction_revisions);
	if (config.initial_election_tick_advance && ticks > LINKS_UP_TICKS)
		options.elapsed = ticks - LINKS_UP_TICKS;
	options.peers = carrier_create(my_shm, options.request_max);
	status = consensus_create(my_shm, &options, &consensus);
	free((void *) (uintptr_t) options.publication.data); /* consensus_create() has made a copy */
	if (status != RUSD_OK)
		log_stop("could not start raft", LOG_TEXT("error", status_text(status)));
	for (;;)
	{
		uint64_t sleep_ns;

		latch_reset(my_latch);
		if (consensus_step(consensus, &sleep_ns) == RUSD_DAMAGED)
			stop_diverged();
		if (consensus_is_finished(consensus))
			exit(0);
		consensus_release_memory(consensus);
		latch_wait(my_latch, (int) Min((sleep_ns + NS_PER_MS - 1) / NS_PER_MS, 1000),
				   WAIT_EVENT_RAFT_MAIN);
	}
}
