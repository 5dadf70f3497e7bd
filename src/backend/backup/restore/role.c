/*
 * role.c
 *	  Reads the permissions of a role from its record, to grant them in another cluster.
 *
 * A role may have two permissions for one range, such as read and write.  They are granted without
 * AUTH_REPLACES_ALL.  Such a grant still replaces the type of the first permission with the same key
 * if the range matches too (AUTH-25), so the second grant must include the first.
 *
 * src/backend/backup/restore/role.c
 */
#include "rusd.h"

#include "backup/restore/role.h"
#include "etcdformat/bolt/record.h"

/* authpb.Permission.Type.  Any other number grants nothing. */
enum
{
	TYPE_READ,
	TYPE_WRITE,
	TYPE_READWRITE
};

static bool
grants_access(int32_t type)
{
	return type >= TYPE_READ && type <= TYPE_READWRITE;
}

/* Returns the type that grants both. */
static int32_t
merge_types(int32_t one, int32_t other)
{
	if (one == other || !grants_access(other))
		return one;
	return grants_access(one) ? TYPE_READWRITE : other;
}

/* The record is an authpb.Permission with the fields permType, key and range_end. */
static Status
read_permission(Bytes record, RolePermission *permission)
{
	RecordField fields[4];
	Status status = record_fields(record, fields, lengthof(fields));

	*permission = (RolePermission){(int32_t) fields[1].value, fields[2].bytes, fields[3].bytes};
	return status;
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
		 * Merge with the first permission for this key if the ranges match.  Permissions are sorted
		 * by key, and none has the empty key that `first` starts with.
		 */
		if (compare_bytes(reader->first.key, reader->permission.key) != 0)
			reader->first = reader->permission;
		else if (compare_bytes(reader->first.range_end, reader->permission.range_end) == 0)
			reader->first.type = reader->permission.type =
				merge_types(reader->first.type, reader->permission.type);
	}
	return status;
}
