/*
 * check.c
 *	  Creates the witness record, verifies that all voters share it, and fences it.
 *
 * src/backend/replication/witness/check.c
 */
#include "rusd.h"

#include "replication/witness/check.h"

/* This does not parse as a record, so it denies the vote to every member. */
#define FENCED_TEXT "fenced"

WitnessHealth
witness_health_of(const WitnessStored *stored)
{
	WitnessRecord record;

	if (stored->number == 0)
		return WITNESS_MISSING;
	if (strcmp(stored->text, FENCED_TEXT) == 0)
		return WITNESS_FENCED;
	if (witness_text_read(stored->text, strlen(stored->text), &record) != RUSD_OK)
		return WITNESS_CORRUPT;
	return WITNESS_USABLE;
}

/* ---- requests -------------------------------------------------------------------------------- */

/*
 * Reads the confirmation of a member, or the record itself if member_id is 0.  Combining the ids
 * gives a name that every version of rusd_witness accepts.
 */
static void
check_request(WitnessCheck *check, WitnessCheckStep step, uint64_t member_id)
{
	check->step = step;
	check->request = (WitnessRequest){.replaces = false};
	witness_name(check->cluster_id, check->witness_id ^ member_id, check->request.name);
}

/* Turns a read into a compare-and-swap. */
static void
request_replacement(WitnessRequest *request, uint64_t number, const char *text)
{
	request->replaces = true;
	request->number = number;
	snprintf(request->text, sizeof(request->text), "%s", text);
}

/* ---- the check ------------------------------------------------------------------------------- */

static void
check_finish(WitnessCheck *check, WitnessHealth health, uint64_t unconfirmed)
{
	check->step = CHECK_IDLE;
	check->health = health;
	check->unconfirmed = unconfirmed;
	check->checked_index = check->configuration.index;
}

void
witness_check_begin(WitnessCheck *check, const RaftConfiguration *configuration)
{
	if (check->step == CHECK_CREATE)
		check->has_created = false; /* the request was never sent */
	check->configuration = *configuration;
	check_request(check, CHECK_READ, 0);
}

static void
check_take_record(WitnessCheck *check, const WitnessStored *stored)
{
	WitnessHealth health = witness_health_of(stored);

	check->record = *stored;
	if (health == WITNESS_MISSING && check->may_create && !check->has_created)
	{
		char text[WITNESS_TEXT_MAX];

		(void) witness_text_write(&(WitnessRecord){0}, text);
		check_request(check, CHECK_CREATE, 0);
		request_replacement(&check->request, 0, text);
		/* [witness-2] A second attempt could reach other storage, such as an empty mount point. */
		check->has_created = true;
	}
	else if (health == WITNESS_USABLE)
	{
		check->has_created = true;
		check_request(check, CHECK_DRY_RUN, 0);
		request_replacement(&check->request, WITNESS_DRY_RUN, stored->text);
	}
	else
		check_finish(check, health, 0);
}

static void
check_next_voter(WitnessCheck *check, uint32_t first)
{
	const RaftConfiguration *configuration = &check->configuration;

	for (uint32_t i = first; i < configuration->member_count; i++)
	{
		uint64_t id = configuration->members[i].id;

		if (configuration->members[i].is_learner == 0 && id != check->member_id)
		{
			check->position = i;
			check_request(check, CHECK_READ_OTHER, id);
			return;
		}
	}
	check_finish(check, WITNESS_USABLE, 0);
}

/* Only the existence of a confirmation matters.  Its text is for operators. */
static void
check_confirm(WitnessCheck *check)
{
	char text[WITNESS_TEXT_MAX];

	snprintf(text, sizeof(text), "confirmed witness=%" PRIx64 " member=%" PRIx64, check->witness_id,
			 check->member_id);
	check_request(check, CHECK_CONFIRM, check->member_id);
	request_replacement(&check->request, 0, text);
}

void
witness_check_take(WitnessCheck *check, const WitnessReply *reply)
{
	bool exists = reply->stored.number != 0;

	Check(check->step != CHECK_IDLE);
	switch (check->step)
	{
		case CHECK_READ:
		case CHECK_CREATE:
			check_take_record(check, &reply->stored);
			break;
		case CHECK_DRY_RUN:
			check_request(check, CHECK_READ_OWN, check->member_id);
			break;
		case CHECK_READ_OWN:
			if (exists)
				check_next_voter(check, 0);
			else
			{
				check_request(check, CHECK_UPDATE, 0);
				request_replacement(&check->request, check->record.number, check->record.text);
			}
			break;
		case CHECK_UPDATE:
			if (reply->has_replaced)
				check_confirm(check);
			else
				check_take_record(check, &reply->stored);
			break;
		case CHECK_CONFIRM:
			check_next_voter(check, 0);
			break;
		case CHECK_READ_OTHER:
			if (exists)
				check_next_voter(check, check->position + 1);
			else
				check_finish(check, WITNESS_USABLE,
							 check->configuration.members[check->position].id);
			break;
		case CHECK_IDLE:
			break;
	}
}

void
witness_check_failed(WitnessCheck *check, bool was_denied)
{
	if (check->step == CHECK_CREATE && was_denied)
		check->has_created = false;
	check_finish(check, check->request.replaces ? WITNESS_READ_ONLY : WITNESS_UNKNOWN, 0);
}

/* [witness-5] */
bool
witness_check_admits(WitnessCheck *check, const RaftMessage *vote_request)
{
	check->may_create |= vote_request->may_create;
	if (!vote_request->to_learner)
		return true;
	return check->health == WITNESS_USABLE && check->unconfirmed == 0 &&
		   check->checked_index == check->configuration.index;
}

/* ---- fencing --------------------------------------------------------------------------------- */

/* [witness-6] A record that is missing here may exist on a share that is not mounted. */
Status
witness_fence_take(const WitnessReply *reply, WitnessRequest *request)
{
	WitnessHealth health = witness_health_of(&reply->stored);

	if (health == WITNESS_FENCED)
		return RUSD_OK;
	if (health == WITNESS_MISSING)
		return RUSD_NOT_FOUND;
	request_replacement(request, reply->stored.number, FENCED_TEXT);
	return RUSD_AGAIN;
}
