/*
 * version.c
 *	  The cluster's version: a record of the system tree.
 *
 * src/backend/store/version.c
 */
#include "rusd.h"

#include "store_int.h"

#define RECORD "cluster-version"

Status
apply_version(Store *store, const EntryBody *body, ApplyResult *result)
{
	EntryHeader header;
	Snapshot snapshot;
	TreeCell cell;
	Status status;

	(void) result;
	/*
	 * A new cluster has no history id while a member is absent.  But its first leader proposes the
	 * version, and the request id of that entry contains the leader's random incarnation.
	 */
	memcpy(&header, body->data - sizeof(header), sizeof(header));
	store_building(store, &snapshot);
	status = system_find(&snapshot, RECORD, (Bytes){0}, &cell);
	if (status == RUSD_NOT_FOUND)
		status = lineage_set_provisional(store, header.id.incarnation);
	if (status != RUSD_OK)
		return status;
	return system_put(store, RECORD, (Bytes){0}, (Bytes){body->data, body->length});
}

Status
store_cluster_version(const Snapshot *snapshot, char *buffer, size_t size)
{
	TreeHint hint = {0};
	TreeCell cell;
	Status status = system_find(snapshot, RECORD, (Bytes){0}, &cell);
	uint64_t length;

	if (size == 0)
		return RUSD_OK;
	buffer[0] = '\0';
	if (status != RUSD_OK)
		return status == RUSD_NOT_FOUND ? RUSD_OK : status;
	length = Min(cell.value_length, (uint64_t) size - 1);
	status = tree_read_value(snapshot->access, &cell, 0, buffer, length, &hint);
	buffer[status == RUSD_OK ? length : 0] = '\0';
	return status;
}
