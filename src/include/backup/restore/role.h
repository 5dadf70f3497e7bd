/*
 * role.h
 *	  Reads the permissions of a role from its record, to grant them in another cluster.
 *
 * src/include/backup/restore/role.h
 */
#ifndef RESTORE_ROLE_H
#define RESTORE_ROLE_H

typedef struct RolePermission
{
	int32_t type; /* the number of an authpb.Permission.Type */
	Bytes key;
	Bytes range_end;
} RolePermission;

typedef struct RoleReader
{
	Bytes rest;                /* begins as the record, which is an authpb.Role */
	RolePermission first;      /* the first permission that has the key of `permission` */
	RolePermission permission; /* what role_next() has read */
} RoleReader;

/*
 * Reads the next permission.  Returns RUSD_END if there is none.  If all permissions are granted in
 * this order, the new role gives the same rights as the old one.
 */
extern Status role_next(RoleReader *reader);

#endif /* RESTORE_ROLE_H */
