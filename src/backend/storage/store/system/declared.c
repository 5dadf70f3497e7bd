/*
 * declared.c
 *	  Parses and stores the declared list, and matches it with the member table.
 *
 * The record is one byte with the DeclaredState, followed by the text of the list.  Backups do not
 * contain it.
 *
 * src/backend/storage/store/system/declared.c
 */
#include "rusd.h"

#include "../store_int.h"
#include "base/port/crc32c.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "base/utils/match.h"
#include "base/utils/reason.h"
#include "storage/store/declared.h"

/* ---- parsing ---- */

#define declared_refuse(error, ...) false_because(error, DECLARED_ERROR_BYTES, __VA_ARGS__)

/* A blank after a comma would otherwise become part of a name that no member has. */
static bool
is_valid_name(const char *name)
{
	size_t length = strlen(name);

	for (size_t i = 0; i < length; i++)
		if ((unsigned char) name[i] < ' ' || name[i] == 0x7f)
			return false;
	return length > 0 && length <= DECLARED_NAME_MAX && name[0] != ' ' && name[length - 1] != ' ';
}

bool
declared_has_urls(const DeclaredList *list, int index, char *const *urls, size_t count)
{
	for (size_t i = 0; i < count; i++)
		if (declared_find_url(list, urls[i]) != index)
			return false;
	return count == list->members[index].url_count;
}

const char *
declared_with_urls(const DeclaredList *list, int index, char *const *urls, size_t count,
				   char text[DECLARED_BYTES])
{
	size_t used = 0;

	for (int i = 0; i < (int) list->count; i++)
	{
		const DeclaredMember *member = &list->members[i];

		for (size_t k = 0; k < (i == index ? count : member->url_count) && used < DECLARED_BYTES;
			 k++)
			used += (size_t) snprintf(text + used, DECLARED_BYTES - used, "%s%s=%s",
									  used > 0 ? "," : "", member->name,
									  i == index ? urls[k] : member->urls[k]);
	}
	return used > 0 && used < DECLARED_BYTES ? text : "MEMBERS";
}

int
declared_find_name(const DeclaredList *list, const char *name)
{
	for (uint32_t i = 0; i < list->count; i++)
		if (strcmp(list->members[i].name, name) == 0)
			return (int) i;
	return DECLARED_NONE;
}

int
declared_find_url(const DeclaredList *list, const char *url)
{
	for (uint32_t i = 0; i < list->count; i++)
		for (uint32_t k = 0; k < list->members[i].url_count; k++)
			if (strcmp(list->members[i].urls[k], url) == 0)
				return (int) i;
	return DECLARED_NONE;
}

/* Splits NAME=URL in place. */
static bool
declared_add(DeclaredList *list, char *name, char *error)
{
	char *url = strchr(name, '=');
	DeclaredMember *member;
	ConfigUrl parsed;
	int index;

	if (url == NULL)
		return declared_refuse(error, "\"%s\" is not of the form NAME=URL", name);
	*url++ = '\0';
	if (!is_valid_name(name))
		return declared_refuse(error, "invalid member name \"%s\"", name);
	if (config_urls(url, &parsed, 1) != 1 || strlen(parsed.text) > strlen(url))
		return declared_refuse(error, "invalid peer URL \"%s\"", url);
	memcpy(url, parsed.text, strlen(parsed.text) + 1);
	if (declared_find_url(list, url) != DECLARED_NONE)
		return declared_refuse(error, "duplicate peer URL \"%s\"", url);
	index = declared_find_name(list, name);
	if (index == DECLARED_NONE && list->count == CONFIG_MEMBERS_MAX)
		return declared_refuse(error, "more than %d members", CONFIG_MEMBERS_MAX);
	if (index == DECLARED_NONE)
	{
		index = (int) list->count++;
		list->members[index] = (DeclaredMember){.name = name};
	}
	member = &list->members[index];
	if (member->url_count == MEMBER_URLS_MAX)
		return declared_refuse(error, "more than %d URLs for \"%s\"", MEMBER_URLS_MAX, name);
	member->urls[member->url_count++] = url;
	return true;
}

bool
declared_parse(const char *text, DeclaredList *list, char error[DECLARED_ERROR_BYTES])
{
	char *rest = list->strings;
	size_t used = 0;

	list->count = 0;
	if (strlen(text) >= sizeof(list->strings))
		return declared_refuse(error, "the list is longer than %d bytes", DECLARED_BYTES - 1);
	memcpy(list->strings, text, strlen(text) + 1);
	for (char *item; (item = strsep(&rest, ",")) != NULL;)
		if (*item != '\0' && !declared_add(list, item, error))
			return false;
	if (list->count == 0)
		return declared_refuse(error, "the list is empty");
	qsort(list->members, list->count, sizeof(list->members[0]), compare_texts);
	for (DeclaredMember *member = list->members; member < list->members + list->count; member++)
	{
		qsort(member->urls, member->url_count, sizeof(member->urls[0]), compare_texts);
		/* The result is no longer than the input. */
		for (uint32_t i = 0; i < member->url_count; i++)
			used += (size_t) snprintf(list->text + used, sizeof(list->text) - used, "%s%s=%s",
									  used == 0 ? "" : ",", member->name, member->urls[i]);
	}
	return true;
}

uint64_t
declared_digest(const DeclaredList *list)
{
	size_t length = strlen(list->text);

	return (uint64_t) (length + 1) << 32 | crc32c(0, list->text, length);
}

/* ---- the record ---- */

static Status
declared_read_record(const Snapshot *snapshot, char record[1 + DECLARED_BYTES])
{
	TreeHint hint = {0};
	TreeCell cell;
	Status status = system_find(snapshot, DECLARED_RECORD, (Bytes){0}, &cell);

	record[0] = DECLARED_NOT;
	if (status != RUSD_OK)
		return status == RUSD_NOT_FOUND ? RUSD_OK : status;
	if (cell.value_length == 0 || cell.value_length > DECLARED_BYTES)
		return RUSD_DAMAGED;
	record[cell.value_length] = '\0';
	return tree_read_value(snapshot->access, &cell, 0, record, cell.value_length, &hint);
}

Status
store_read_declared(const Snapshot *snapshot, DeclaredList *list, DeclaredState *state)
{
	char record[1 + DECLARED_BYTES];
	char error[DECLARED_ERROR_BYTES];
	Status status = declared_read_record(snapshot, record);

	list->count = 0;
	list->text[0] = '\0';
	if (state != NULL)
		*state = (DeclaredState) record[0];
	if (status != RUSD_OK || record[0] == DECLARED_NOT)
		return status;
	return declared_parse(record + 1, list, error) ? RUSD_OK : RUSD_DAMAGED;
}

Status
declared_load(Store *store)
{
	char record[1 + DECLARED_BYTES];
	Snapshot snapshot;
	Status status;

	store_building(store, &snapshot);
	status = declared_read_record(&snapshot, record);
	if (status == RUSD_OK)
		atomic_store(&store->shm->root->declared, (uint8_t) record[0]);
	return status;
}

/* ---- matching ---- */

static void
roster_assign(Roster *roster, uint32_t member, int declared)
{
	if (declared == DECLARED_NONE || roster->member_of[declared] != DECLARED_NONE ||
		roster->members[member].declared != DECLARED_NONE)
		return;
	roster->member_of[declared] = (int) member;
	roster->members[member].declared = declared;
}

static void
roster_match_urls(Roster *roster, uint32_t index, const StoreMember *stored)
{
	RosterMember *member = &roster->members[index];
	uint32_t same = 0;

	for (uint32_t i = 0; i < stored->peer_url_count; i++)
	{
		int declared = declared_find_url(&roster->list, stored->peer_urls[i]);

		roster_assign(roster, index, declared);
		same += declared != DECLARED_NONE && declared == member->declared;
	}
	member->has_declared_urls = same > 0 && same == stored->peer_url_count &&
								same == roster->list.members[member->declared].url_count;
}

Status
store_match_declared(const Snapshot *snapshot, Roster *roster)
{
	int by_name[CONFIG_MEMBERS_MAX];
	StoreMember stored;
	Status status = RUSD_END;
	uint32_t count = 0;

	for (uint32_t i = 0; i < roster->list.count; i++)
		roster->member_of[i] = DECLARED_NONE;
	for (uint64_t after = 0; count < CONFIG_MEMBERS_MAX &&
							 (status = store_next_member(snapshot, after, &stored)) == RUSD_OK;
		 count++)
	{
		after = stored.id;
		roster->members[count] = (RosterMember){.id = stored.id,
												.declared = DECLARED_NONE,
												.is_learner = stored.is_learner,
												.is_witness = stored.is_witness};
		by_name[count] = DECLARED_NONE;
		if (!stored.is_witness)
		{
			roster_match_urls(roster, count, &stored);
			by_name[count] = declared_find_name(&roster->list, stored.name);
		}
		store_member_free(&stored);
	}
	roster->count = count;
	for (uint32_t i = 0; i < count; i++)
		roster_assign(roster, i, by_name[i]);
	return status == RUSD_END ? RUSD_OK : status;
}

uint32_t
roster_count_undeclared(const Roster *roster)
{
	uint32_t count = 0;

	for (const RosterMember *member = roster->members; member < roster->members + roster->count;
		 member++)
		count += member->declared == DECLARED_NONE && !member->is_learner && !member->is_witness;
	return count;
}
