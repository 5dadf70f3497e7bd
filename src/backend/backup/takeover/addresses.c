/*
 * addresses.c
 *	  The peer URLs that members have after a takeover, which may differ from those in etcd.
 *
 * etcd ignores --initial-cluster after its first start, so the flag is often outdated.  It counts only
 * with --initial-cluster-state=auto, which cannot be left over from etcd.
 *
 * src/backend/backup/takeover/addresses.c
 */
#include "rusd.h"

#include "base/port/largestatic.h"
#include "base/utils/log.h"
#include "bootstrap/startup/auto.h"
#include "takeover_int.h"

void
addresses_assign(EtcdMember *member, const DeclaredMember *listed)
{
	member->url_count = Min(listed->url_count, (uint32_t) CONFIG_URLS_MAX);
	for (uint32_t i = 0; i < member->url_count; i++)
		(void) snprintf(member->urls[i], sizeof(member->urls[i]), "%s", listed->urls[i]);
}

bool
addresses_read(const EtcdDirectory *etcd, Addresses *addresses)
{
	const DeclaredList *list = config_is_auto() ? auto_initial_list() : NULL;
	const EtcdMember *recorded = etcd_members_find(&etcd->members, etcd->member_id);

	*addresses = (Addresses){.list = NULL};
	/* The default list has only this member, and says nothing about a cluster. */
	if (list == NULL || (list->count == 1 && etcd->members.count > 1 && !config.force_new_cluster))
		return true;
	for (uint32_t i = 0; i < list->count; i++)
		if (strcmp(list->members[i].name, config.name) == 0)
			*addresses = (Addresses){.list = list, .own = &list->members[i], .has_moved = true};
	for (uint32_t i = 0; addresses->has_moved && recorded != NULL && i < recorded->url_count; i++)
		if (declared_find_url(list, recorded->urls[i]) == addresses->own - list->members)
			addresses->has_moved = false;
	/* A copy that kept the original's list must not take the place of the original. */
	return !addresses->has_moved || config_initial_cluster(LARGE_STATIC(InitialCluster)) == RUSD_OK;
}

void
addresses_encode(const EtcdMembers *members, char text[ADDRESSES_TEXT_BYTES])
{
	*text = '\0';
	for (const EtcdMember *at = members->members; at < members->members + members->count; at++)
		for (uint32_t i = 0; i < at->url_count; i++)
			text += snprintf(text, ADDRESS_TEXT_BYTES, "%" PRIx64 "=%s,", at->id, at->urls[i]);
}

void
addresses_decode(const char *text, EtcdMembers *members)
{
	for (EtcdMember *at = members->members; at < members->members + members->count; at++)
	{
		uint32_t count = 0;
		InitialUrl item;

		for (const char *rest = text; count < CONFIG_URLS_MAX && config_next_initial(&rest, &item);)
			if (strtoull(item.name, NULL, 16) == at->id)
				(void) snprintf(at->urls[count++], CONFIG_URL_SIZE, "%.*s", (int) item.url_length,
								item.url);
		if (count > 0)
			at->url_count = count;
	}
}
