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
	Bytes rest;                /* initially the whole record, an authpb.Role */
	RolePermission first;      /* the first permission that has the key of `permission` */
	RolePermission permission; /* what role_next() has read */
} RoleReader;

/*
 * Reads the next permission, or returns RUSD_END.  Granting them in this order gives an equivalent
 * role.
 */
extern Status role_next(RoleReader *reader);

#endif /* RESTORE_ROLE_H */
