/*
 * operationlist.h
 *	  The operations of etcd's latency histograms, which have them as the labels "type" and "op".
 *
 * RUSD_OPERATION(symbol, label) is also the operation of the method with the same symbol in
 * rpc/methodlist.h.  RUSD_OTHER_OPERATION has no such method.  As in etcd, the remaining methods
 * are not timed.
 *
 * There is no include guard, because the list is expanded several times.
 *
 * src/include/base/activity/operationlist.h
 */
#ifndef RUSD_OTHER_OPERATION
#define RUSD_OTHER_OPERATION RUSD_OPERATION
#endif

RUSD_OTHER_OPERATION(UNKNOWN, "unknown")
/* The report charts the operations before COMPACT, which are expected to be fast. */
RUSD_OPERATION(RANGE, "Range")
RUSD_OPERATION(PUT, "Put")
RUSD_OPERATION(TXN, "Txn")
RUSD_OTHER_OPERATION(READ_TXN, "ReadonlyTxn")
RUSD_OPERATION(DELETE_RANGE, "DeleteRange")
RUSD_OPERATION(LEASE_GRANT, "LeaseGrant")
RUSD_OPERATION(LEASE_REVOKE, "LeaseRevoke")
RUSD_OPERATION(COMPACT, "Compaction")
RUSD_OPERATION(ALARM, "Alarm")
RUSD_OPERATION(AUTHENTICATE, "Authenticate")
RUSD_OPERATION(AUTH_STATUS, "AuthStatus")
RUSD_OPERATION(USER_GET, "AuthUserGet")
RUSD_OPERATION(USER_LIST, "AuthUserList")
RUSD_OPERATION(ROLE_GET, "AuthRoleGet")
RUSD_OPERATION(ROLE_LIST, "AuthRoleList")
RUSD_OTHER_OPERATION(LEASE_CHECKPOINT, "LeaseCheckpoint")
RUSD_OTHER_OPERATION(MEMBER_ATTRIBUTES, "ClusterMemberAttrSet")
RUSD_OTHER_OPERATION(CLUSTER_VERSION, "ClusterVersionSet")
/* In the order of AuthAction (format/entry.h). */
RUSD_OPERATION(AUTH_ENABLE, "AuthEnable")
RUSD_OPERATION(AUTH_DISABLE, "AuthDisable")
RUSD_OPERATION(USER_ADD, "AuthUserAdd")
RUSD_OPERATION(USER_DELETE, "AuthUserDelete")
RUSD_OPERATION(USER_CHANGE_PASSWORD, "AuthUserChangePassword")
RUSD_OPERATION(USER_GRANT_ROLE, "AuthUserGrantRole")
RUSD_OPERATION(USER_REVOKE_ROLE, "AuthUserRevokeRole")
RUSD_OPERATION(ROLE_ADD, "AuthRoleAdd")
RUSD_OPERATION(ROLE_DELETE, "AuthRoleDelete")
RUSD_OPERATION(ROLE_GRANT_PERMISSION, "AuthRoleGrantPermission")
RUSD_OPERATION(ROLE_REVOKE_PERMISSION, "AuthRoleRevokePermission")

#undef RUSD_OPERATION
#undef RUSD_OTHER_OPERATION
