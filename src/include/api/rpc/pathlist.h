/*
 * pathlist.h
 *	  The paths of the JSON gateway, one row each: RUSD_PATH(path, service, method).
 *
 * path		What follows /v3/ or /v3beta/.
 * service	The service's descriptor, without __descriptor.  It also tells the type of the answer.
 * method	The method's name.  If it is not on methodlist.h, clients get the same error as by gRPC.
 *
 * RangeStream and the service Health have no path.  Frequent paths come first, because a path is
 * searched from the top.  There is no include guard: front/json.c expands the list.
 *
 * src/include/api/rpc/pathlist.h
 */
/* clang-format off */
RUSD_PATH("kv/range", etcdserverpb__kv, "Range")
RUSD_PATH("kv/put", etcdserverpb__kv, "Put")
RUSD_PATH("kv/txn", etcdserverpb__kv, "Txn")
RUSD_PATH("kv/deleterange", etcdserverpb__kv, "DeleteRange")
RUSD_PATH("kv/compaction", etcdserverpb__kv, "Compact")
RUSD_PATH("watch", etcdserverpb__watch, "Watch")
RUSD_PATH("lease/grant", etcdserverpb__lease, "LeaseGrant")
RUSD_PATH("lease/revoke", etcdserverpb__lease, "LeaseRevoke")
RUSD_PATH("lease/keepalive", etcdserverpb__lease, "LeaseKeepAlive")
RUSD_PATH("lease/timetolive", etcdserverpb__lease, "LeaseTimeToLive")
RUSD_PATH("lease/leases", etcdserverpb__lease, "LeaseLeases")
RUSD_PATH("kv/lease/revoke", etcdserverpb__lease, "LeaseRevoke")
RUSD_PATH("kv/lease/timetolive", etcdserverpb__lease, "LeaseTimeToLive")
RUSD_PATH("kv/lease/leases", etcdserverpb__lease, "LeaseLeases")
RUSD_PATH("lock/lock", v3lockpb__lock, "Lock")
RUSD_PATH("lock/unlock", v3lockpb__lock, "Unlock")
RUSD_PATH("election/campaign", v3electionpb__election, "Campaign")
RUSD_PATH("election/proclaim", v3electionpb__election, "Proclaim")
RUSD_PATH("election/leader", v3electionpb__election, "Leader")
RUSD_PATH("election/observe", v3electionpb__election, "Observe")
RUSD_PATH("election/resign", v3electionpb__election, "Resign")
RUSD_PATH("auth/authenticate", etcdserverpb__auth, "Authenticate")
RUSD_PATH("auth/status", etcdserverpb__auth, "AuthStatus")
RUSD_PATH("auth/enable", etcdserverpb__auth, "AuthEnable")
RUSD_PATH("auth/disable", etcdserverpb__auth, "AuthDisable")
RUSD_PATH("auth/user/add", etcdserverpb__auth, "UserAdd")
RUSD_PATH("auth/user/get", etcdserverpb__auth, "UserGet")
RUSD_PATH("auth/user/list", etcdserverpb__auth, "UserList")
RUSD_PATH("auth/user/delete", etcdserverpb__auth, "UserDelete")
RUSD_PATH("auth/user/changepw", etcdserverpb__auth, "UserChangePassword")
RUSD_PATH("auth/user/grant", etcdserverpb__auth, "UserGrantRole")
RUSD_PATH("auth/user/revoke", etcdserverpb__auth, "UserRevokeRole")
RUSD_PATH("auth/role/add", etcdserverpb__auth, "RoleAdd")
RUSD_PATH("auth/role/get", etcdserverpb__auth, "RoleGet")
RUSD_PATH("auth/role/list", etcdserverpb__auth, "RoleList")
RUSD_PATH("auth/role/delete", etcdserverpb__auth, "RoleDelete")
RUSD_PATH("auth/role/grant", etcdserverpb__auth, "RoleGrantPermission")
RUSD_PATH("auth/role/revoke", etcdserverpb__auth, "RoleRevokePermission")
RUSD_PATH("cluster/member/list", etcdserverpb__cluster, "MemberList")
RUSD_PATH("cluster/member/add", etcdserverpb__cluster, "MemberAdd")
RUSD_PATH("cluster/member/remove", etcdserverpb__cluster, "MemberRemove")
RUSD_PATH("cluster/member/update", etcdserverpb__cluster, "MemberUpdate")
RUSD_PATH("cluster/member/promote", etcdserverpb__cluster, "MemberPromote")
RUSD_PATH("maintenance/status", etcdserverpb__maintenance, "Status")
RUSD_PATH("maintenance/alarm", etcdserverpb__maintenance, "Alarm")
RUSD_PATH("maintenance/defragment", etcdserverpb__maintenance, "Defragment")
RUSD_PATH("maintenance/hash", etcdserverpb__maintenance, "Hash")
RUSD_PATH("maintenance/hashkv", etcdserverpb__maintenance, "HashKV")
RUSD_PATH("maintenance/snapshot", etcdserverpb__maintenance, "Snapshot")
RUSD_PATH("maintenance/transfer-leadership", etcdserverpb__maintenance, "MoveLeader")
RUSD_PATH("maintenance/downgrade", etcdserverpb__maintenance, "Downgrade")
/* clang-format on */
