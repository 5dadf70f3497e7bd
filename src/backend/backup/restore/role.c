/*
 * role.c
 *	  Reads the permissions of a role from its record, to grant them in another cluster.
 *
 * A role may have two permissions for the same range, for example one to read and one to write.
 * But a grant replaces the type of the first permission with the same key, if that has the same
 * range too (AUTH-25).  So the second grant has to give what the first one gave.
 *
 * src/backend/backup/restore/role.c
 */
#include "rusd.h"

#include "backup/restore/role.h"
#include "etcdformat/bolt/record.h"

/* authpb.Permission.Type.  Any other number gives no right. */
enum
{
	TYPE_READ,
	TYPE_WRITE,
	TYPE_READWRITE
};

static bool
gives_right(int32_t type)
{
	return type >= TYPE_READ && type <= TYPE_READWRITE;
}

/* Returns the type that gives the rights of both. */
static int32_t
restore_role_unite(int32_t one, int32_t other)
{
	if (one == other || !gives_right(other))
		return one;
	return gives_right(one) ? TYPE_READWRITE : other;
}

/* The record is an authpb.Permission. */
static Status
read_permission(Bytes record, RolePermission *permission)
{
	RecordField field;
	Status status;

	*permission = (RolePermission){.type = TYPE_READ};
	while ((status = record_next(&record, &field)) == RUSD_OK)
	{
		if (field.number == 1)
			permission->type = (int32_t) field.value;
		else if (field.number == 2)
			permission->key = field.bytes;
		else if (field.number == 3)
			permission->range_end = field.bytes;
	}
	return status == RUSD_END ? RUSD_OK : status;
}

Status
role_next(RoleReader *reader)
{
	RecordField field;
	Status status;

	do
		status = record_next(&reader->rest, &field);
	while (status == RUSD_OK && field.number != 2);
	if (status == RUSD_OK)
		status = read_permission(field.bytes, &reader->permission);
	if (status == RUSD_OK)
	{
		/*
		 * Add the rights of the first permission with this key to this one, if both have the same
		 * range.  Permissions are sorted by key.  None has an empty key, which `first` has at the
		 * beginning.
		 */
		if (compare_bytes(reader->first.key, reader->permission.key) != 0)
			reader->first = reader->permission;
		else if (compare_bytes(reader->first.range_end, reader->permission.range_end) == 0)
			reader->first.type = reader->permission.type =
				restore_role_unite(reader->first.type, reader->permission.type);
	}
	return status;
}
