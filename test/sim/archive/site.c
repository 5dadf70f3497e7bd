/*
 * site.c
 *	  Clusters and their members, which drive the real archiver as archiver.c does.
 *
 * test/sim/archive/site.c
 */
#include "rusd.h"

#include "base/format/entry.h"
#include "world.h"

/* ---- the Raft log ---- */

static LogEntry *
append(Site *site, uint32_t kind)
{
	Cluster *cluster = &site->cluster;
	LogEntry *entry = &cluster->log[++cluster->last_index];

	if (cluster->last_index == ENTRIES_MAX - LIMIT_MARGIN)
		violation("every wait ends", "the Raft log keeps growing");
	Check(cluster->last_index < ENTRIES_MAX);
	*entry = (LogEntry){.term = cluster->term,
						.kind = kind,
						.weight = 100,
						.wall_ms = clock_os.wall_ns(&clock_os) / MS,
						.revision = entry[-1].revision,
						.state = entry[-1].state};
	for (Member *member = site->members; member < site->members + cluster->size; member++)
	{
		if (!member->is_up || member->stop_ns != 0)
			continue;
		member->volume.last_index = cluster->last_index;
		member->volume.tail = 0;
	}
	return entry;
}

static void
begin_term(Site *site)
{
	site->cluster.term =
		term_tagged(term_untagged(site->cluster.term) + 1, 1 + (uint32_t) below(1 << 23));
	(void) append(site, ENTRY_EMPTY);
}

/* The store grows up to its quota, and takes as much again for its WAL. */
static int64_t
free_bytes(const Member *member)
{
	uint64_t used = QUOTA_BYTES + Min(member->volume.last_index * 2 * MIB, QUOTA_BYTES);

	return (int64_t) (world.volume_bytes - used - member->archiver.facts.queue.bytes);
}

void
site_write(Site *site)
{
	LogEntry *entry = append(site, ENTRY_PUT);

	Check(world.writes < WRITES_MAX);
	entry->write = (uint8_t) world.writes++;
	entry->state.words[entry->write / 64] |= UINT64_C(1) << entry->write % 64;
	entry->revision++;
	/* Without points, no part ends here, and the model has no other limit for its size. */
	if (site->leader->mistake != MISTAKE_NO_ARCHIVE)
		entry->weight += percent(world.heavy_percent) ? below(16 * MIB) : 0;
	world.histories[site->cluster.history.id].latest = entry->state;
	world.written[entry->write] =
		(Write){site->cluster.history.id, entry->revision, entry->wall_ms, entry->state};
	/* A position cannot tell the two branches of a history apart. */
	if (exempt_if(EXEMPT_rolled_back_writes,
				  world.histories[site->cluster.history.id].is_rolled_back))
		world.given_up.words[entry->write / 64] |= UINT64_C(1) << entry->write % 64;
	if (free_bytes(site->leader) < 0 && world.now_ns > site->led_ns + NS_PER_S)
		violation("no refused write", "the backlog of site %td fills its volume",
				  site - world.sites);
}

static bool
may_campaign(const Member *member)
{
	ArchiveHold hold = member->archiver.hold;

	return hold == ARCHIVE_HOLD_NONE ||
		   (hold == ARCHIVE_HOLD_COMPARING &&
			world.now_ns >= member->started_ns + ARCHIVE_HOLD_NS + ARCHIVE_COMPARE_NS) ||
		   (hold == ARCHIVE_HOLD_CHECKING && world.now_ns >= member->started_ns + ARCHIVE_HOLD_NS);
}

/* As consensus/announce.c.  A point may come a second after its write. */
static void
append_point(Site *site)
{
	Cluster *cluster = &site->cluster;
	const LogEntry *last = &cluster->log[cluster->last_index], *entry;
	bool is_asked = site->requests != site->leader->archiver.requests;
	uint64_t unmarked = is_asked;
	bool ends_part;

	for (entry = last; entry > cluster->log && !entry->ends_part; entry--)
		unmarked += entry->weight;
	ends_part = unmarked >= 16 * MIB ||
				(unmarked > 0 && world.now_ns >= site->part_ns + world.settings.timeout_ns);
	if (!ends_part && (last->kind == ENTRY_POINT ||
					   (last->kind == ENTRY_PUT && last[-1].kind == ENTRY_POINT && percent(30) &&
						last->wall_ms == clock_os.wall_ns(&clock_os) / MS)))
		return;
	for (entry = last; entry > cluster->log && entry->kind != ENTRY_POINT; entry--)
		world.has_untimed_write |= entry->kind == ENTRY_PUT && entry->term != cluster->term;
	if (last->ends_part)
		world.histories[cluster->history.id].further_index = cluster->last_index + 1;
	append(site, ENTRY_POINT)->ends_part = ends_part;
	if (!ends_part)
		return;
	site->part_ns = world.now_ns;
	site->requests = site->leader->archiver.requests;
}

static void
site_tick(Site *site)
{
	Cluster *cluster = &site->cluster;
	Member *candidate = &site->members[below(cluster->size)];
	uint32_t voters = 0;

	for (uint32_t i = 0; i < cluster->size; i++)
		voters += site->members[i].is_up && site->members[i].stop_ns == 0;
	if (2 * voters <= cluster->size)
		site->leader = NULL;
	else if (site->leader == NULL && candidate->is_up && candidate->stop_ns == 0 &&
			 may_campaign(candidate) && candidate->volume.last_index == cluster->last_index)
	{
		site->leader = candidate;
		site->led_ns = world.now_ns;
		trace("s%td elects m%td", site - world.sites, candidate - site->members);
		check_election(site);
		begin_term(site);
	}
	if (site->leader == NULL)
		return;
	oracle_note_running(site);
	if (site->leader->mistake != MISTAKE_NONE)
		world.histories[cluster->history.id].escaped_ns = world.now_ns;
	for (uint32_t i = 0; i < cluster->size; i++)
		if (site->members[i].is_up && site->members[i].started_ns + NS_PER_S >= world.now_ns)
			(void) append(site, ENTRY_EMPTY);
	if (world.writes < WRITES_MAX - 8 && percent(world.write_percent))
		site_write(site);
	if (site->leader->mistake != MISTAKE_NO_ARCHIVE)
		append_point(site);
}

/* ---- facts ---- */

static MemberPosition
position_of(const Member *member)
{
	const Site *site = member->site;
	uint64_t index = member->volume.last_index;
	const LogEntry *entry = &site->cluster.log[index];
	bool has_leader = site->leader != NULL && member->stop_ns == 0;

	return (MemberPosition){.applied = {index, entry->term},
							.revision = entry->revision,
							.last_index = index + member->volume.tail,
							.election_term =
								term_untagged(has_leader ? site->cluster.term : entry->term),
							.has_leader = has_leader,
							.is_leader = site->leader == member,
							.marks_leader = site->cluster.size > 1,
							.has_records = true,
							.is_ready = has_leader && index == site->cluster.last_index};
}

static void
read_position(MemberPosition *position)
{
	*position = position_of(world.task->member);
}

static int
compare_names(const void *a, const void *b)
{
	return strcmp(((const Object *) a)->name, ((const Object *) b)->name);
}

static void
scan_queue(Member *member)
{
	Objects *staging = &member->volume.staging;
	ArchiveQueue *queue = &member->archiver.facts.queue;

	*queue = (ArchiveQueue){.files = staging->count,
							.next_index = member->volume.next_index,
							.done_index = member->volume.done_index};
	/* Only the files show a command's member where its parts end. */
	if (world.has_command)
		queue->next_index = queue->done_index + (queue->done_index != 0);
	qsort(staging->items, staging->count, sizeof(Object), compare_names);
	for (const Object *object = staging->items; object < staging->items + staging->count; object++)
	{
		ArchivedFile file;

		Check(archived_parse(&(StorageEntry){object->name, object->weight, 0}, &file));
		memcpy(queue->oldest, staging->items[0].name, sizeof(queue->oldest));
		queue->bytes += file.bytes;
		if (!file.is_backup)
			queue->next_index = Max(queue->next_index, file.last_index + 1);
		queue->part_bytes += file.is_backup ? 0 : file.bytes;
		if (file.is_backup)
			queue->has_backup =
				backup_parse(archived_name(&file, queue->backup), &queue->backup_index);
		else if (queue->part_count < BATCH_PARTS_MAX)
			queue->parts[queue->part_count++] = file;
	}
}

static void
read_prefix(Member *member)
{
	const RootHistory *history = &member->site->cluster.history;
	ArchiveFacts *facts = &member->archiver.facts;
	char prefix[CATALOG_NAME_BYTES];

	lineage_note_parent(&member->archiver.view.lineage, history->id, history->parent);
	catalog_make_prefix(prefix, history->id, history->parent, &member->archiver.view.lineage);
	if (strcmp(prefix, facts->prefix) == 0)
		return;
	memcpy(facts->prefix, prefix, sizeof(prefix));
	member->prefix_index = facts->queue.done_index;
	facts->prefix_lacks_backup = strcmp(prefix, member->volume.claimed_prefix) != 0;
}

static void
read_facts(Member *member)
{
	ArchiveFacts *facts = &member->archiver.facts;

	facts->now_ns = world.now_ns;
	facts->wall_ns = clock_os.wall_ns(&clock_os);
	facts->own = position_of(member);
	facts->has_identity = true;
	facts->identity =
		(HistoryIdentity){.history = member->site->cluster.history, .is_member = true};
	facts->is_stopping = member->stop_ns != 0;
	facts->free_bytes = Max(free_bytes(member), 0);
	facts->disk_is_full = free_bytes(member) <= 0;
	if (world.has_command && !member->is_old)
		read_prefix(member);
}

/* ---- actions ---- */

static bool
stage(Member *member, Object file, uint64_t reserve_bytes)
{
	if (free_bytes(member) < (int64_t) (file.weight + reserve_bytes))
		return false;
	objects_put(&member->volume.staging, "", file);
	return true;
}

static bool
make_part(Member *member)
{
	const Cluster *cluster = &member->site->cluster;
	Volume *volume = &member->volume;
	uint64_t first = Max(volume->next_index, 1), last = 0, weight = 0;
	bool coalesces = lanes_coalesce(&member->archiver);

	for (uint64_t index = first; index <= volume->last_index; index++)
	{
		weight += cluster->log[index].weight;
		if (!cluster->log[index].ends_part && (member->stop_ns == 0 || index < volume->last_index))
			continue;
		last = index;
		if (weight >= 8 * MIB || (!coalesces && !member->is_overdue))
			break;
	}
	member->is_overdue = last != 0 && coalesces && weight < 8 * MIB && member->stop_ns == 0;
	member->archiver.facts.staging_fails = false;
	if (last == 0 || member->is_overdue)
		return false;
	if (stage(member, file_part(cluster, first, last), 0))
		volume->next_index = last + 1;
	else
		member->archiver.facts.staging_fails = true;
	scan_queue(member);
	return !member->archiver.facts.staging_fails;
}

static void
dequeue(Member *member, const char *name)
{
	Object *file = objects_find(&member->volume.staging, "", name);

	if (file != NULL && file->first_index != 0)
		member->volume.done_index = Max(member->volume.done_index, file->last_index);
	objects_remove(&member->volume.staging, file);
	scan_queue(member);
}

static void
run_job(Task *task)
{
	if (!world.has_command)
		task->result = destination_run(&task->place, &task->job);
	else
		task->result = objects_run_command(&task->member->volume.staging, &task->job) ? SEND_DONE
																					  : SEND_FAILED;
}

static void
start_job(Member *member, Lane lane)
{
	const RootHistory *history = &member->site->cluster.history;
	const Archiver *archiver = &member->archiver;
	Task *task = &member->tasks[lane];

	task->member = member;
	task->job = archiver->lanes[lane];
	/* [archive-11] */
	if (task->job.kind == SEND_PARTS && archiver->settings.kind->has_histories &&
		!archiver->view.chain.has_backup && !member->backup_has_failed &&
		!archiver->fails[SEND_BACKUP])
		violation("parts wait for the first backup", "%s", task->job.name);
	if (task->job.kind == SEND_CHECK)
		member->saw_whole = is_whole(member);
	task->place = lanes_describe(&member->archiver, lane, &task->view);
	task->place.was_claimed = member->volume.claimed == history->id;
	task_start(task, run_job);
}

static void
claim_prefix(Member *member, const Job *job)
{
	ArchiveFacts *facts = &member->archiver.facts;

	if (job->kind != SEND_BACKUP || strcmp(job->prefix, facts->prefix) != 0 ||
		job->files[0].last_index < member->prefix_index)
		return;
	world.histories[job->history_id].is_recorded |= member == member->site->members;
	memcpy(member->volume.claimed_prefix, job->prefix, sizeof(job->prefix));
	facts->prefix_lacks_backup = false;
}

static void
collect_jobs(Member *member)
{
	for (Lane lane = LANE_MAIN; lane < LANE_COUNT; lane++)
	{
		const Task *task = &member->tasks[lane];
		bool was_pending = schedule_is_pending(&member->archiver.schedule);
		char name[PART_NAME_BYTES];

		if (!lanes_await_result(&member->archiver, lane) || task->is_alive)
			continue;
		lanes_finish(&member->archiver, lane, task->result, &task->view);
		if (!was_pending && schedule_is_pending(&member->archiver.schedule))
			check_repair(member);
		if (task->result == SEND_DONE)
			claim_prefix(member, &task->job);
		if (task->result == SEND_FAILED || task->result == SEND_FOREIGN)
			scan_queue(member);
		for (uint32_t i = 0; i < task->job.file_count && task->result == SEND_DONE; i++)
		{
			member->volume.has_sent_part |= task->job.kind == SEND_PARTS;
			member->volume.claimed = task->job.history_id;
			dequeue(member, i == 0 ? task->job.name : archived_name(&task->job.files[i], name));
		}
	}
}

static void
run_lanes(Member *member)
{
	ArchiveAction action;

	for (read_facts(member); (action = lanes_next(&member->archiver)).kind != ACTION_WAIT;
		 read_facts(member))
	{
		if (action.kind == ACTION_START)
			start_job(member, action.lane);
		else if (action.kind == ACTION_DISCARD)
		{
			trace("s%td discards %s", member->site - world.sites, action.name);
			dequeue(member, action.name);
		}
		else
			task_kill(&member->tasks[action.lane]);
		if (action.kind != ACTION_TIMEOUT)
			continue;
		lanes_finish(&member->archiver, action.lane, SEND_FAILED, NULL);
		scan_queue(member);
	}
}

static void
member_step(Member *member)
{
	Archiver *archiver = &member->archiver;
	ArchiveHold hold = archiver->hold;

	if (member->mistake == MISTAKE_NO_ARCHIVE)
	{
		member->wake_ns = UINT64_MAX;
		if (member->stop_ns != 0)
			member_crash(member);
		return;
	}
	read_facts(member);
	collect_jobs(member);
	/* Backups take no time here, so a needed one stands for one that the stop has interrupted. */
	if (member->stop_ns != 0 && lanes_need_backup(archiver) && !archiver->facts.queue.has_backup)
		attempts_note(&archiver->schedule.attempts, RUSD_STOPPED, world.now_ns);
	if (member->stop_ns != 0 && (world.now_ns >= member->stop_ns || !lanes_can_drain(archiver)))
	{
		member_crash(member);
		return;
	}
	if (member->stop_ns == 0 && schedule_begin_backup(archiver, lanes_need_backup(archiver)))
	{
		bool fits = stage(member, file_backup(&member->site->cluster, member->volume.last_index),
						  schedule_reserve_bytes(archiver));

		member->backup_has_failed = !fits;
		schedule_end_backup(&archiver->schedule, fits ? RUSD_OK : RUSD_NO_ROOM, world.now_ns);
		scan_queue(member);
	}
	do
		run_lanes(member);
	while (make_part(member));
	member->volume.backup_ns = archiver->schedule.durable_ns;
	member->volume.lineage = archiver->view.lineage;
	member->status = archiver_status(archiver);
	member->wake_ns = world.now_ns + ARCHIVER_IDLE_MS * MS;
	check_member(member, hold);
}

/* ---- starting and stopping ---- */

void
member_start(Member *member)
{
	Site *site = member->site;
	Archiver *archiver = &member->archiver;

	if (member->is_up)
		return;
	*archiver = (Archiver){.settings = world.settings,
						   .hold = ARCHIVE_HOLD_CHECKING,
						   .view.lineage = member->volume.lineage,
						   .schedule = schedule_begin(member->volume.backup_ns, world.now_ns)};
	archiver->settings.staging = objects_storage(&member->volume.staging);
	archiver->settings.cluster_id = site->cluster.id;
	archiver->settings.token =
		member->mistake == MISTAKE_TOKEN ? tokens[site->token == tokens[0]] : site->token;
	if (member->mistake == MISTAKE_PATH)
		archiver->settings.storage = objects_storage(&world.elsewhere);
	if (member->mistake == MISTAKE_NO_ARCHIVE || world.has_command)
		archiver->hold = ARCHIVE_HOLD_NONE;
	if (member->mistake == MISTAKE_NO_ARCHIVE || member->mistake == MISTAKE_PATH)
		member->located_ns = 0;
	world.may_need_choice |= site->cluster.history.id != world.history_count;
	archiver->settings.read_position = read_position;
	scan_queue(member);
	member->volume.next_index = Max(archiver->facts.queue.next_index, member->volume.first_index);
	member->is_up = true;
	member->backup_has_failed = false;
	member->started_ns = member->wake_ns = member->ok_ns = world.now_ns;
	member->idle_ns = world.histories[site->cluster.history.id].active_ns;
	member->archived_at_start = archived_writes(site->cluster.history.id, archiver->settings.token);
	member->status = (ArchiveStatus){.restores = false};
	/* A Raft snapshot leaves a gap in its parts. */
	if (site->leader != NULL && member->volume.last_index < site->cluster.last_index && percent(30))
	{
		member->volume.last_index = site->cluster.last_index;
		member->volume.tail = 0;
		member->volume.next_index = member->volume.first_index = site->cluster.last_index + 1;
		schedule_request(&archiver->schedule);
		member->volume.backup_ns = archiver->schedule.durable_ns;
	}
	scan_queue(member);
}

void
member_stop(Member *member)
{
	if (!member->is_up || member->stop_ns != 0)
		return;
	member->stop_ns = world.now_ns + 8 * NS_PER_S;
	member->wake_ns = world.now_ns;
	if (member->site->leader == member)
		member->site->leader = NULL;
	while (member->mistake != MISTAKE_NO_ARCHIVE && make_part(member))
		continue;
	lanes_begin_drain(&member->archiver);
}

void
member_crash(Member *member)
{
	for (Lane lane = LANE_MAIN; lane < LANE_COUNT; lane++)
		task_kill(&member->tasks[lane]);
	member->is_up = false;
	member->stop_ns = 0;
	if (member->site->leader != member)
		return;
	member->site->leader = NULL;
	member->volume.tail = percent(30) ? below(30) : 0;
}

void
member_replace(Member *member)
{
	uint64_t index = member->site->cluster.last_index;

	member_crash(member);
	/* It gets a Raft snapshot, or the whole Raft log. */
	member->volume = (Volume){.last_index = index,
							  .first_index = percent(70) ? index + 1 : 0,
							  .staging = objects_copy(&(Objects){.count = 0})};
	member_start(member);
}

void
site_destroy(Site *site)
{
	for (uint32_t i = 0; i < SITE_MEMBERS; i++)
	{
		member_crash(&site->members[i]);
		site->members[i].mistake = MISTAKE_NONE;
		site->members[i].is_old = false;
	}
	task_kill(&site->seed);
	site->cluster = (Cluster){.id = 0};
	site->advice[0] = '\0';
}

static void
begin_history(Site *site, uint64_t parent, uint64_t parent_index)
{
	const LogEntry *last = &site->cluster.log[site->cluster.last_index];

	Check(++world.history_count < HISTORIES_MAX);
	site->cluster.history.id = world.history_count;
	world.histories[world.history_count] = (History){.parent = parent,
													 .cluster_id = site->cluster.id,
													 .origin = last->state,
													 .latest = last->state,
													 .origin_revision = last->revision};
	oracle_note_history(parent_index);
	trace("s%td begins history %" PRIx64 " from %" PRIx64 " with the token %s", site - world.sites,
		  world.history_count, parent, site->token);
}

void
site_found(Site *site, uint32_t size, const Restored *from)
{
	uint64_t index = UINT64_MAX;

	for (uint32_t i = 0; i < from->lineage.count; i++)
		if (from->lineage.entries[i].history_id == from->history_id)
			index = Min(index, from->lineage.entries[i].up_to.index);
	site->cluster = (Cluster){.id = world.history_count + 1,
							  .size = size,
							  .log = seed_allocate(ENTRIES_MAX * sizeof(LogEntry))};
	site->cluster.log[0] = (LogEntry){.revision = from->revision, .state = from->state};
	begin_history(site, from->history_id, index);
	for (uint32_t i = 0; i < from->lineage.count; i++)
		world.histories[world.history_count].named |= UINT64_C(1)
													  << from->lineage.entries[i].history_id;
	for (uint32_t i = 0; i < size; i++)
		site->members[i].volume = (Volume){.staging = objects_copy(&(Objects){.count = 0})};
	/* After an automatic restore, the others join with nothing. */
	world.histories[world.history_count].has_joiners = world.task != NULL && size > 1;
	for (uint32_t i = 0; i < (world.task != NULL ? 1 : size); i++)
		site->members[i].volume.lineage = from->lineage;
}

/* The survivor may belong to another site, whose disk is cloned. */
void
site_force(Site *site, const Member *survivor)
{
	Cluster cluster = survivor->site->cluster;
	Volume volume = survivor->volume;

	site_destroy(site);
	cluster.log = memcpy(seed_allocate(ENTRIES_MAX * sizeof(LogEntry)), cluster.log,
						 (volume.last_index + 1) * sizeof(LogEntry));
	cluster.last_index = volume.last_index;
	cluster.term = cluster.log[volume.last_index].term;
	cluster.size = 1;
	cluster.history.parent = cluster.history.id;
	site->cluster = cluster;
	for (; volume.tail > 0; volume.tail--)
		(void) append(site, ENTRY_EMPTY);
	begin_history(site, cluster.history.id, cluster.last_index);
	volume.lineage =
		lineage_forced(volume.lineage, site->cluster.history.id,
					   (LogPosition){term_untagged(cluster.term), site->cluster.last_index});
	begin_term(site);
	volume.last_index = site->cluster.last_index;
	volume.has_sent_part = false;
	volume.staging = objects_copy(&volume.staging);
	site->members[0].volume = volume;
}

/* ---- time ---- */

/* Returns true if the task has just ended. */
static bool
advance_task(Task *task, uint64_t *next_ns)
{
	bool is_due = task->is_alive && task->wake_ns <= world.now_ns;

	if (is_due)
	{
		task_resume(task);
		check_bucket();
	}
	if (task->is_alive)
		*next_ns = Min(*next_ns, task->wake_ns);
	return is_due && !task->is_alive;
}

static void
advance_member(Member *member, uint64_t *next_ns)
{
	bool is_due = member->wake_ns <= world.now_ns;

	for (Lane lane = LANE_MAIN; lane < LANE_COUNT; lane++)
		is_due |= advance_task(&member->tasks[lane], next_ns);
	if (is_due)
		member_step(member);
	for (Lane lane = LANE_MAIN; lane < LANE_COUNT && is_due; lane++)
		(void) advance_task(&member->tasks[lane], next_ns);
	if (member->is_up)
		*next_ns = Min(*next_ns, member->wake_ns);
}

void
world_run(uint64_t seconds)
{
	uint64_t end_ns = world.now_ns + seconds * NS_PER_S + below(20) * 50 * MS;

	check_bucket();
	while (world.now_ns < end_ns && !world.has_failed)
	{
		uint64_t next_ns = Min((world.now_ns / NS_PER_S + 1) * NS_PER_S, end_ns);

		for (Site *site = world.sites; site < world.sites + SITES; site++)
		{
			(void) advance_task(&site->seed, &next_ns);
			if (site->cluster.id != 0 && world.now_ns % NS_PER_S == 0)
				site_tick(site);
			for (uint32_t i = 0; i < site->cluster.size; i++)
				if (site->members[i].is_up)
					advance_member(&site->members[i], &next_ns);
		}
		world.now_ns = next_ns;
	}
}
