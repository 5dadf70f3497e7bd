/*
 * operator.c
 *	  What the operator and the bucket do in one seed, and the final check that all waits end.
 *
 * test/sim/archive/operator.c
 */
#include "rusd.h"

#include "world.h"

/* Covers the timeout of a large upload that hangs, and the pause between backups after a loss. */
#define SETTLE_S 30000
/* The simulated clock precedes all revisions, so this is how far a restore skips. */
#define BUMP INT64_C(1000000000)

static const RestoreTarget latest;
static RestoreTarget last_target;
const char *const tokens[2] = {"shop", "other"};

static Restored snapshot_file;
static Objects bucket_copy;
static Cluster copied_cluster;
static Volume copied_volumes[SITE_MEMBERS];

static void
each_member(Site *site, void (*act)(Member *member))
{
	for (uint32_t i = 0; i < site->cluster.size; i++)
		act(&site->members[i]);
}

static void
give_up_all_but(uint64_t history_id, Writes kept)
{
	world.given_up = writes_with(world.given_up, writes_without(archived_writes(0, NULL), kept));
	for (uint64_t id = 1; id <= world.history_count; id++)
		world.histories[id].lost_choice |= id != history_id;
}

/* Returns false if the bucket has lost the directory since it was named. */
static bool
choose(const char *directory)
{
	Storage storage = objects_storage(&world.bucket);
	CatalogHistory created;

	trace("chooses %s", directory);
	if (!lineage_choose(&storage, directory, &created))
	{
		if (!world.has_lost)
			violation("every wait ends", "%s", storage.message);
		return false;
	}
	world.may_need_choice = true;
	give_up_all_but(created.id, world.histories[created.id].latest);
	world.histories[created.id].is_rolled_back = false;
	world.histories[created.id].chosen_ns = world.now_ns;
	/* The chosen members have yet to archive what their directories cannot restore. */
	world.given_up = writes_with(
		world.given_up, writes_without(archived_writes(0, NULL), backed_up_writes(directory)));
	return true;
}

/* ---- restores ---- */

static void
install(Site *site, const Restored *restored, uint64_t read_ns, uint32_t size)
{
	if (site->target.revision != 0 || site->target.wall_ms != 0)
		give_up_all_but(0, restored->state);
	/* The restore of a chosen history replaces it, even if its parent has stood in. */
	for (uint32_t i = 0; i < restored->lineage.count; i++)
		if (restored->lineage.entries[i].history_id != restored->history_id)
			world.histories[restored->lineage.entries[i].history_id].lost_choice = true;
	site_found(site, size, restored);
	world.histories[world.history_count].restored_ns = read_ns;
}

/* As restore/recover.c: wait for silence, build, and look again before installing. */
static void
run_seed(Task *task)
{
	Site *site = task->member->site;
	Storage storage = objects_storage(&world.bucket);
	Restored built = {.status = RUSD_AGAIN};
	OwnerWatch watch = {.since_ns = 0};
	uint64_t read_ns = 0;

	while (site->cluster.id == 0 && task_sleep(built.status == RUSD_OK ? MS : 5 * NS_PER_S))
	{
		uint64_t uploads = world.uploads;
		Catalog catalog;
		bool good =
			catalog_read(&catalog, &storage, site->token) &&
			catalog_watch_owner(&catalog, catalog_heartbeat_s(world.settings.timeout_ns), &watch);

		if (!good)
			watch.since_ns = 0;
		if (!good || watch.state != OWNER_STOPPED)
			built.status = RUSD_AGAIN;
		else if (built.status != RUSD_OK)
		{
			check_no_owner(site, watch.since_ns);
			read_ns = catalog.read_ns;
			built = files_restore(&catalog, site->target, PURPOSE_UNATTENDED, NULL, NULL);
			if (!task->is_killed && uploads == world.uploads)
				oracle_check_target(site->token, site->target, &built);
			built.revision = BUMP + Max(Max(built.revision, built.highest_revision),
										catalog_restores(&catalog, 0, "").revision);
		}
		else if (catalog_put_restore(&catalog, built.revision, "latest"))
		{
			oracle_check_bump(site->token, &built);
			install(site, &built, read_ns, percent(70) ? 1 : SITE_MEMBERS);
			each_member(site, member_start);
		}
		catalog_free(&catalog);
	}
}

static Restored
restore_now(const char *token, RestoreTarget target, ArchivePurpose purpose)
{
	Restored restored = files_restore_from(&world.bucket, token, target, purpose, NULL);

	oracle_check_target(token, target, &restored);
	check_copy(token, target, purpose, &restored);
	return restored;
}

/* Mostly next to a write.  A repeated restore corrects its revision a little. */
static RestoreTarget
draw_target(void)
{
	Write write = world.writes > 0 ? world.written[below(world.writes)] : (Write){.revision = 1};

	if (last_target.revision != 0 && percent(40))
		return (RestoreTarget){.revision = last_target.revision + (int64_t) below(6)};
	if (write.wall_ms == 0 || percent(50))
		return (RestoreTarget){.revision = write.revision};
	return (RestoreTarget){.wall_ms = write.wall_ms - 2000 + below(percent(50) ? 5000 : 40000)};
}

/* ---- steps ---- */

/* clang-format off */
#define STEPS(X) \
	X(CRASH) X(STOP) X(STOP_ALL) X(RESTART_ALL) X(WEATHER) X(OUTAGE) \
	X(BOOTSTRAP) X(RESTORE) X(RESTORE_BY_HAND) X(RESTORE_WITH_FILE) X(RESTORE_FILE) X(FORCE) X(CLONE) \
	X(REPLACE) X(UPGRADE) X(MOVE) X(MISTAKE) X(SETTINGS) X(FILL_BUCKET) X(DELETE_STAGED) X(COPY_BUCKET) \
	X(CHOOSE) X(TOKEN) X(TARGET) X(REVERT_VOLUMES) X(LOSE) X(DAMAGE) X(REVERT_BUCKET) \
	X(START) X(RECOVER)
/* clang-format on */
#define AS_SYMBOL(name) STEP_##name,
#define AS_TEXT(name) #name,

typedef enum Step
{
	STEPS(AS_SYMBOL) STEP_COUNT
} Step;

#define BIT(step) (1u << STEP_##step)
/* A command cannot read its destination, and no server restores that. */
#define BUCKET_ONLY                                                                                \
	(BIT(OUTAGE) | BIT(RESTORE) | BIT(MOVE) | BIT(MISTAKE) | BIT(FILL_BUCKET) | BIT(TOKEN) |       \
	 BIT(REVERT_VOLUMES) | BIT(LOSE) | BIT(DAMAGE) | BIT(REVERT_BUCKET))
#define COMMAND_ONLY (BIT(RESTORE_WITH_FILE) | BIT(UPGRADE))

static const char *const step_names[] = {STEPS(AS_TEXT)};
static uint32_t enabled_steps;
static uint32_t taken_steps[2]; /* by any seed, without and with a command */

static bool
is_enabled(Step step)
{
	return (enabled_steps >> step & 1) != 0;
}

static void
set_weather(Weather weather)
{
	world.weather_ns = weather != world.weather ? world.now_ns : world.weather_ns;
	world.weather = weather;
	trace("the bucket's state is %d", (int) weather);
}

static void
note_loss(void)
{
	world.has_lost = true;
	world.lost_ns = world.now_ns;
}

static bool
follows_all_backups(const Object *part)
{
	for (const Object *file = world.bucket.items; file < world.bucket.items + world.bucket.count;
		 file++)
		if (file->weight != 0 && file->first_index == 0 && file->last_index >= part->last_index &&
			strcmp(file->directory, part->directory) == 0)
			return false;
	return true;
}

/* Mostly a part that a restore needs, and that has many newer ones.  A round may follow. */
static void
damage_part(const Site *site)
{
	uint32_t write_percent = world.write_percent, candidates = 0;
	bool takes_any = percent(20);
	Object *chosen = NULL;

	world.write_percent = 50;
	world_run(below(20) * world.settings.timeout_ns / NS_PER_S);
	world.write_percent = percent(50) ? 0 : 3;
	for (Object *file = world.bucket.items; file < world.bucket.items + world.bucket.count; file++)
		if (file->first_index != 0 && (takes_any || follows_all_backups(file)) &&
			below(++candidates) == 0)
			chosen = file;
	if (chosen != NULL)
	{
		objects_damage(chosen);
		note_loss();
		if (site->leader != NULL && percent(50))
			world_run((check_round_ns(site->leader) + check_period_ns()) / NS_PER_S);
	}
	world.write_percent = write_percent;
}

static void
lose_objects(void)
{
	Object chosen = world.bucket.items[below(world.bucket.count)];
	uint64_t extent = below(4);

	for (uint32_t i = world.bucket.count; i > 0; i--)
	{
		Object *object = &world.bucket.items[i - 1];

		if (extent == 0 || (strcmp(object->directory, chosen.directory) == 0 &&
							(extent == 1 || strcmp(object->name, chosen.name) == 0)))
			objects_remove(&world.bucket, object);
	}
	note_loss();
}

/* The first call for a history copies its volumes, and the second returns to the copies. */
static void
revert_volumes(Site *site)
{
	History *history = &world.histories[site->cluster.history.id];
	bool returns = copied_cluster.history.id == site->cluster.history.id;

	/* A member without an archived part cannot tell a rollback from joining (doc/reference/fault-model.md). */
	for (uint32_t i = 0; i < site->cluster.size && !returns; i++)
		if (!site->members[i].volume.has_sent_part)
			return;
	each_member(site, member_crash);
	for (uint32_t i = 0; i < site->cluster.size; i++)
	{
		if (returns)
			site->members[i].volume = copied_volumes[i];
		copied_volumes[i] = site->members[i].volume;
		copied_volumes[i].staging = objects_copy(&copied_volumes[i].staging);
	}
	if (returns)
	{
		Writes kept = copied_cluster.log[copied_cluster.last_index].state;

		site->cluster = copied_cluster;
		world.given_up = writes_with(world.given_up, writes_without(history->latest, kept));
		history->latest = kept;
		history->promised_index = 0;
		world.has_untimed_write = true;
		history->is_rolled_back = history->has_branches = world.may_need_choice = true;
	}
	copied_cluster = site->cluster;
	each_member(site, member_start);
}

static void
replace_site(Step step, Site *site)
{
	const char *source = site->token;
	Restored from = step == STEP_RESTORE_FILE ? snapshot_file : (Restored){.revision = 1};

	site_destroy(site);
	site->token = tokens[is_enabled(STEP_TOKEN) && percent(30)];
	site->target = last_target = is_enabled(STEP_TARGET) && percent(40) ? draw_target() : latest;
	if (step == STEP_RESTORE)
		task_start(&site->seed, run_seed);
	else if (step == STEP_RESTORE_WITH_FILE)
	{
		if ((from = command_restore_snapshot(site->target)).status == RUSD_OK)
			install(site, &from, world.now_ns, percent(70) ? 1 : SITE_MEMBERS);
	}
	else if (step != STEP_RESTORE_BY_HAND)
		site_found(site, percent(60) ? 1 : SITE_MEMBERS, &from);
	else if ((from = restore_now(source, site->target, PURPOSE_MANUAL)).status == RUSD_OK)
		install(site, &from, world.now_ns, percent(70) ? 1 : SITE_MEMBERS);
	if (percent(90))
		each_member(site, member_start);
}

static Restored
save_snapshot(const Site *site, const Member *member)
{
	const LogEntry *entry = &site->cluster.log[member->volume.last_index];
	Replaced source = {.history_id = site->cluster.history.id,
					   .up_to = {term_untagged(entry->term), member->volume.last_index}};

	return (Restored){.state = entry->state,
					  .revision = entry->revision,
					  .history_id = source.history_id,
					  .lineage = {.count = 1, .entries = {source}}};
}

/* The clients stop.  Then each machine in turn is restored from a file or the archive, and stopped. */
static void
move_site(Site *site, const Member *saving)
{
	uint32_t write_percent = world.write_percent, size = site->cluster.size;
	bool uses_file = percent(50);
	Restored from[SITE_MEMBERS];

	world.write_percent = 0;
	world_run(below(12));
	for (uint32_t i = 0; i < size; i++)
	{
		from[i] = !uses_file ? restore_now(site->token, latest, PURPOSE_MANUAL)
				  : i == 0   ? save_snapshot(site, saving)
							 : from[0];
		if (size == 1 && percent(50))
		{
			member_crash(site->members);
			member_start(site->members);
			world_run(3);
		}
		member_stop(site->leader != NULL ? site->leader : &site->members[i]);
		world_run(3);
	}
	each_member(site, member_stop);
	world_run(9);
	world.write_percent = write_percent;
	for (uint32_t i = 0; i < size; i++)
		if (from[i].status != RUSD_OK || from[i].history_id != from[0].history_id ||
			from[i].revision != from[0].revision)
			return;
	site_destroy(site);
	site->token = percent(70) ? site->token : tokens[site->token == tokens[0]];
	site->target = latest;
	if (uses_file)
		site_found(site, size, &from[0]);
	else
		install(site, &from[0], world.now_ns, size);
	for (uint32_t i = 0; i < size; i++)
		site->members[i].volume.lineage = from[i].lineage;
	each_member(site, member_start);
}

static void
restart_with(Member *member, Mistake mistake)
{
	member_crash(member);
	member->mistake = mistake;
	member_start(member);
}

/* A single node with another token or path is no mistake, but a change. */
static void
make_mistake(Site *site, Member *member)
{
	restart_with(member, member->mistake != MISTAKE_NONE ? MISTAKE_NONE
						 : site->cluster.size == 1       ? MISTAKE_NO_ARCHIVE
												   : (Mistake) (1 + below(MISTAKE_COUNT - 1)));
	if (member->mistake != MISTAKE_NO_ARCHIVE || percent(30))
		return;
	world_run(below(30));
	if (member->mistake == MISTAKE_NO_ARCHIVE)
		restart_with(member, MISTAKE_NONE);
}

static void
delete_staged(Objects *staging)
{
	for (uint32_t i = staging->count, chance = percent(50) ? 100 : 40; i > 0; i--)
		if (percent(chance))
			objects_remove(staging, &staging->items[i - 1]);
}

/* All members in turn, or only this one, once the first has stored the record. */
static void
replace_members(Site *site, Member *member)
{
	for (uint32_t i = 0, count = percent(50) ? site->cluster.size : 1; i < count; i++)
	{
		Member *replaced = count > 1 ? &site->members[i] : member;

		if (site->leader == NULL || replaced->mistake != MISTAKE_NONE ||
			!world.histories[site->cluster.history.id].is_recorded)
			return;
		member_replace(replaced);
		world_run(below(12));
	}
}

static void
step_on_member(Step step, Site *site, Member *member)
{
	Site *other = step == STEP_FORCE ? site : &world.sites[below(SITES)];

	if (percent(30))
		snapshot_file = save_snapshot(site, member);
	if (world.has_command && percent(40))
		command_save_snapshot(member);
	if (step == STEP_CRASH)
		member_crash(member);
	else if (step == STEP_STOP)
		member_stop(member);
	else if (step == STEP_STOP_ALL || step == STEP_RESTART_ALL || step == STEP_TOKEN)
		each_member(site, step == STEP_STOP_ALL ? member_stop : member_crash);
	else if (step == STEP_REPLACE)
		replace_members(site, member);
	else if (step == STEP_UPGRADE)
		for (uint32_t i = 0; i < SITE_MEMBERS; i++)
			site->members[i].is_old = false;
	else if (step == STEP_MOVE)
		move_site(site, member);
	else if (step == STEP_MISTAKE)
		make_mistake(site, member);
	else if (step == STEP_DELETE_STAGED)
		delete_staged(&member->volume.staging);
	else if (step == STEP_REVERT_VOLUMES)
		revert_volumes(site);
	else if (step == STEP_FORCE || step == STEP_CLONE)
	{
		other->token = site->token;
		site_force(other, member);
		each_member(other, member_start);
	}
	if (step == STEP_TOKEN)
	{
		site->token = tokens[site->token == tokens[0]];
		site->advice[0] = '\0';
	}
	if (step == STEP_START || step == STEP_RESTART_ALL || step == STEP_TOKEN)
		each_member(site, member_start);
}

static void
take_step(Step step)
{
	Site *site = &world.sites[percent(world.has_command ? 85 : 50) ? 0 : below(SITES)];
	Object some = world.bucket.count > 0 ? world.bucket.items[below(world.bucket.count)]
										 : (Object){.weight = 0};

	trace("---- %s s%td", step_names[step], site - world.sites);
	taken_steps[world.has_command] |= 1u << step;
	if (step == STEP_WEATHER || step == STEP_RECOVER)
		set_weather(step == STEP_WEATHER ? (Weather) below(WEATHER_COUNT) : BUCKET_GOOD);
	else if (step == STEP_OUTAGE && site->cluster.id == 0)
	{
		/* An empty site waits for the bucket, and races the owner when that returns. */
		set_weather(percent(70) ? BUCKET_DOWN : BUCKET_HANGS);
		replace_site(STEP_RESTORE, site);
		world_run(30 + below(60));
		set_weather(BUCKET_GOOD);
		world_run(25);
	}
	else if (STEP_BOOTSTRAP <= step && step <= STEP_RESTORE_FILE)
		replace_site(step, site);
	else if (step == STEP_SETTINGS)
	{
		world.settings.interval_ns = percent(70) ? (30 + below(90)) * NS_PER_S : 0;
		world.settings.keep = (uint32_t) below(5);
		each_member(site, member_crash);
		each_member(site, member_start);
	}
	else if (step == STEP_FILL_BUCKET)
		world.bucket_bytes = objects_weight(&world.bucket) + below(48 * MIB);
	else if (step == STEP_COPY_BUCKET)
	{
		objects_renew_times(&world.bucket, &world.random);
		world.needs_check = true;
	}
	else if (step == STEP_CHOOSE && strchr(some.name, '_') != NULL)
		(void) choose(catalog_name_history(1, COMMAND_TOKEN, some.history_id).name);
	else if (step == STEP_CHOOSE && some.directory[0] != '\0')
		(void) choose(some.directory);
	else if (step == STEP_DAMAGE)
		damage_part(site);
	else if (step == STEP_LOSE && world.bucket.count > 0)
		lose_objects();
	else if (step == STEP_REVERT_BUCKET && bucket_copy.count == 0)
		bucket_copy = objects_copy(&world.bucket);
	else if (step == STEP_REVERT_BUCKET)
	{
		world.bucket = objects_copy(&bucket_copy);
		note_loss();
	}
	else if (site->cluster.id != 0)
		step_on_member(step, site, &site->members[below(site->cluster.size)]);
}

/* ---- the end ---- */

static bool
is_protected(const Site *site)
{
	for (uint32_t i = 0; i < site->cluster.size; i++)
	{
		const ArchiveStatus *status = &site->members[i].status;

		if (!site->members[i].is_up || site->members[i].archiver.expiry_fails ||
			status->is_stopped || status->is_failing || status->is_behind ||
			status->archived.revision != site->cluster.log[site->cluster.last_index].revision)
			return false;
	}
	return site->leader != NULL;
}

static void
end_mistakes(Site *site)
{
	bool differs = false, is_reported = false, has_archives = true;

	for (uint32_t i = 0; i < site->cluster.size; i++)
	{
		differs |= site->members[i].mistake != site->members[0].mistake;
		has_archives &= site->members[i].mistake != MISTAKE_NO_ARCHIVE;
	}
	each_member(site, member_start);
	for (uint32_t waited_s = 0; differs && has_archives && !is_reported; waited_s += 5)
	{
		world_run(5);
		is_reported =
			site->leader == NULL && exempt_if(EXEMPT_flags_without_leader, waited_s > 100);
		for (uint32_t i = 0; i < site->cluster.size; i++)
			is_reported |= site->members[i].status.is_failing || site->members[i].status.is_stopped;
		if (waited_s > SETTLE_S / 5 && !is_reported)
			violation("differences are reported", "site %td is silent", site - world.sites);
		is_reported |= world.has_failed;
	}
	for (uint32_t i = 0; i < site->cluster.size; i++)
		if (site->members[i].mistake != MISTAKE_NONE)
			restart_with(&site->members[i], MISTAKE_NONE);
}

/* Retention alone must free a full bucket.  It is enlarged only if no backup is left to expire. */
static void
make_space(Site *site)
{
	const Archiver *archiver = &site->members[0].archiver;
	uint32_t backups = 0;

	if (world.bucket_bytes == UINT64_MAX)
		return;
	if (archiver->settings.keep != 1 || archiver->settings.interval_ns == 0)
	{
		world.settings.keep = 1;
		world.settings.interval_ns = 120 * NS_PER_S;
		each_member(site, member_crash);
		return;
	}
	for (const Object *file = world.bucket.items; file < world.bucket.items + world.bucket.count;
		 file++)
		backups += file->weight != 0 && file->first_index == 0 &&
				   strcmp(file->directory, archiver->view.history.name) == 0;
	if (backups <= 1 + (archiver->view.chain.unproven.last_index != 0) &&
		(archiver->view.is_located || archiver->hold == ARCHIVE_HOLD_SUPERSEDED))
		world.bucket_bytes = UINT64_MAX;
}

/* Two checks notice a rival, and a round of them any loss. */
static uint64_t
notice_ns(const Site *site)
{
	return check_period_ns() + (world.has_lost && site->leader != NULL
									? check_round_ns(site->leader)
									: check_period_ns());
}

/* The only running site is protected by itself, or after the one choice that its messages name. */
static void
end_with_survivor(Site *site)
{
	uint64_t end_ns = world.now_ns + SETTLE_S * NS_PER_S, troubled_ns = world.now_ns;
	bool has_chosen = false, has_written = false;
	Restored restored;

	end_mistakes(site);
	troubled_ns = world.now_ns;
	/* A superseded member gives its advice only once. */
	if (site->leader != NULL)
		site->advice[0] = '\0';
	while (world.now_ns < troubled_ns + notice_ns(site) && !world.has_failed)
	{
		each_member(site, member_start);
		world_run(5);
		if (site->leader != NULL && !has_written)
			site_write(site);
		has_written |= site->leader != NULL;
		if (is_protected(site))
			continue;
		troubled_ns = world.now_ns;
		make_space(site);
		if (site->advice[0] != '\0' && !has_chosen)
			has_chosen = choose(site->advice);
		if (world.now_ns > end_ns)
			violation("every wait ends", "site %td stays unprotected", site - world.sites);
	}
	restored = restore_now(site->token, latest, PURPOSE_UNATTENDED);
	if (restored.status != RUSD_OK ||
		memcmp(&restored.state, &site->cluster.log[site->cluster.last_index].state,
			   sizeof(Writes)) != 0)
		violation("ok means restorable", "site %td gets history %" PRIx64 ": %s",
				  site - world.sites, restored.history_id, restored.message);
}

static bool
has_copied_all(const Site *site)
{
	for (const Member *member = site->members; member < site->members + site->cluster.size;
		 member++)
		if (member->archiver.facts.queue.files > 0 || member->archiver.facts.prefix_lacks_backup ||
			member->status.is_behind || member->status.is_failing ||
			member->volume.next_index <= site->cluster.last_index)
			return false;
	return true;
}

/* No member notices a rival here, so the restore asks for the choice. */
static void
end_with_command(Site *site)
{
	uint64_t end_ns = world.now_ns + SETTLE_S * NS_PER_S, id = site->cluster.history.id;
	bool has_written = false;
	Restored restored;

	while ((!has_written || !has_copied_all(site)) && !world.has_failed)
	{
		each_member(site, member_start);
		if (site->leader != NULL && !has_written)
			site_write(site);
		has_written |= site->leader != NULL;
		world_run(5);
		if (world.now_ns > end_ns)
			violation("every wait ends", "site %td stays unprotected", site - world.sites);
	}
	restored = restore_now(site->token, latest, PURPOSE_MANUAL);
	if (restored.question != ASKS_NOTHING &&
		choose(catalog_name_history(1, COMMAND_TOKEN, id).name))
		restored = restore_now(site->token, latest, PURPOSE_MANUAL);
	if (restored.status != RUSD_OK || !writes_cover(restored.state, world.histories[id].latest))
		violation("ok means restorable", "site %td gets history %" PRIx64 ": %s",
				  site - world.sites, restored.history_id, restored.message);
}

/* A rollback of all volumes can leave a backup of the abandoned branch. */
static bool
move_backup_away(const char *message)
{
	char directory[CATALOG_NAME_BYTES], name[CATALOG_NAME_BYTES];
	const char *advice = strstr(message, "that backup, move ");
	Object *backup;

	if (advice == NULL || sscanf(message, "archive/%42s", directory) != 1 ||
		sscanf(advice, "that backup, move %40s", name) != 1 ||
		!world.histories[directory_history(directory)].has_branches)
		return false;
	backup = objects_find(&world.bucket, directory, name);
	objects_remove(&world.bucket, backup);
	return backup != NULL;
}

/* With all volumes lost, a restore works at once, or after the steps that it names. */
static void
end_without_data(const char *token)
{
	Restored restored = restore_now(token, latest, PURPOSE_UNATTENDED);
	const char *advice = strstr(restored.message, "rusdctl snapshot choose");
	const char *name = advice != NULL ? strstr(advice, " 000000") : NULL;
	char directory[CATALOG_NAME_BYTES];

	if (restored.status == RUSD_OK || world.has_lost || !has_promise(token))
		return;
	trace("%s", restored.message);
	if (name != NULL)
	{
		(void) snprintf(directory, sizeof(directory), "%.42s", name + 1);
		(void) choose(directory);
		restored = restore_now(token, latest, PURPOSE_UNATTENDED);
	}
	if (restored.status != RUSD_OK && move_backup_away(restored.message))
	{
		end_without_data(token);
		return;
	}
	if (restored.status != RUSD_OK &&
		(advice = strstr(restored.message, "--restore-to-revision ")) != NULL)
		restored =
			restore_now(token, (RestoreTarget){.revision = strtoll(strchr(advice, ' '), NULL, 10)},
						PURPOSE_UNATTENDED);
	if (restored.status != RUSD_OK)
		violation("every wait ends", "%s", restored.message);
}

/* Each seed enables some of the steps (swarm testing). */
void
operator_play(void)
{
	Site *survivor = &world.sites[below(2)];

	snapshot_file = (Restored){.revision = 1};
	last_target = latest;
	bucket_copy.count = 0;
	copied_cluster.history.id = 0;
	enabled_steps = 1u << STEP_START | 1u << STEP_RECOVER;
	for (Step step = STEP_CRASH; step < STEP_START; step++)
		enabled_steps |= (uint32_t) percent(step >= STEP_REVERT_VOLUMES ? 15
											: step == STEP_WEATHER      ? 70
																		: 40)
						 << step;
	enabled_steps &= ~(world.has_command ? BUCKET_ONLY : COMMAND_ONLY);
	/* A scheduled backup would hide the damage. */
	if (is_enabled(STEP_DAMAGE) && percent(60))
		world.settings.interval_ns = 0;
	command_begin();
	replace_site(STEP_BOOTSTRAP, &world.sites[0]);
	for (uint32_t i = 0; i < SITE_MEMBERS; i++)
		world.sites[0].members[i].is_old = is_enabled(STEP_UPGRADE);
	for (uint64_t left = 4 + below(16); left > 0 && !world.has_failed; left--)
	{
		Step step;

		world_run(below(percent(20) ? 80 : 12));
		do
			step = (Step) below(STEP_COUNT);
		while (!is_enabled(step));
		take_step(step);
		for (uint32_t i = 0; i < 2; i++)
			(void) restore_now(world.sites[i].token, draw_target(), PURPOSE_MANUAL);
	}
	world_run(below(30));
	trace("---- the end, with s%td", survivor - world.sites);
	set_weather(BUCKET_GOOD);
	world.write_percent = 0;
	for (Site *site = world.sites; site < world.sites + SITES; site++)
		if (site != survivor || site->cluster.id == 0)
			site_destroy(site);
	if (survivor->cluster.id != 0)
		(world.has_command ? end_with_command : end_with_survivor)(survivor);
	else
		end_without_data(survivor->token);
	site_destroy(survivor);
}

uint32_t
operator_report(void)
{
	uint32_t untaken = ~((taken_steps[0] | COMMAND_ONLY) & (taken_steps[1] | BUCKET_ONLY)),
			 count = 0;

	for (Step step = STEP_CRASH; step < STEP_COUNT; step++)
	{
		if ((untaken >> step & 1) == 0)
			continue;
		printf("# the step %s is NEVER TAKEN with some kind of archive\n", step_names[step]);
		count++;
	}
	return count;
}
