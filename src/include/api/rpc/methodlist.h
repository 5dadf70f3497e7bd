/*
 * methodlist.h
 *	  The methods that rusd has, one row each: RUSD_METHOD(symbol, service, method, messages, request, handler, rights, audit).
 *
 * messages	UNARY; SERVER_STREAM: the answer is a stream of messages; BIDI_STREAM: the request is one too, and the handler is
 *		called when the call opens, then for each message.
 * request	The type of the request as protobuf-c names it.
 * rights	Who may call it where authentication is on (AUTH-50 to AUTH-54): a name of enum Rights (rpc/methods.h).  KEYS is
 *		checked with the users and roles of the state that the handler reads or changes.  The other names are checked before the handler runs.
 *		LATE(name): the handler checks the rights itself.  MemberAdd first checks the URLs (CLUSTER-20).  MemberList uses
 *		the users and roles of the state that it reads (AUTH-52).
 *		NEWEST(name): checked before the handler runs.  Only a state that is no older than the request may refuse it.  Finding
 *		such a state takes a quorum, so a refusal may have to wait for one (AUTH-6).
 *		BY_REQUEST(function): the same, but this function of rpc/methods.c chooses the rights by the request.
 * audit	What it counts as for --audit-log-kinds: READ, WRITE, AUTH or ADMIN.  NONE: it does nothing that the audit log must have.
 *
 * For any other method of one of etcd's services, clients get the error for an unknown method
 * (rpc/methods.c).  Frequent methods come first, because a path is searched from the top.  There is
 * no include guard, because the list is expanded several times.
 *
 * src/include/api/rpc/methodlist.h
 */
RUSD_METHOD(RANGE, "etcdserverpb.KV", "Range", UNARY, etcdserverpb__range_request, kv_range, KEYS, READ)
RUSD_METHOD(RANGE_STREAM, "etcdserverpb.KV", "RangeStream", SERVER_STREAM, etcdserverpb__range_request, kv_range_stream, KEYS, READ)
RUSD_METHOD(PUT, "etcdserverpb.KV", "Put", UNARY, etcdserverpb__put_request, kv_put, KEYS, WRITE)
RUSD_METHOD(TXN, "etcdserverpb.KV", "Txn", UNARY, etcdserverpb__txn_request, kv_txn, KEYS, WRITE)
RUSD_METHOD(DELETE_RANGE, "etcdserverpb.KV", "DeleteRange", UNARY, etcdserverpb__delete_range_request, kv_delete_range, KEYS, WRITE)
RUSD_METHOD(COMPACT, "etcdserverpb.KV", "Compact", UNARY, etcdserverpb__compaction_request, kv_compact, NEWEST(ADMIN), ADMIN)
RUSD_METHOD(WATCH, "etcdserverpb.Watch", "Watch", BIDI_STREAM, etcdserverpb__watch_request, watch_watch, KEYS, READ)
RUSD_METHOD(LEASE_GRANT, "etcdserverpb.Lease", "LeaseGrant", UNARY, etcdserverpb__lease_grant_request, lease_grant, NEWEST(USER), NONE)
RUSD_METHOD(LEASE_REVOKE, "etcdserverpb.Lease", "LeaseRevoke", UNARY, etcdserverpb__lease_revoke_request, lease_revoke, KEYS, WRITE)
RUSD_METHOD(LEASE_LEASES, "etcdserverpb.Lease", "LeaseLeases", UNARY, etcdserverpb__lease_leases_request, lease_leases, KEYS, NONE)
RUSD_METHOD(LEASE_KEEP_ALIVE, "etcdserverpb.Lease", "LeaseKeepAlive", BIDI_STREAM, etcdserverpb__lease_keep_alive_request, lease_keep_alive, KEYS, NONE)
RUSD_METHOD(LEASE_TIME_TO_LIVE, "etcdserverpb.Lease", "LeaseTimeToLive", UNARY, etcdserverpb__lease_time_to_live_request, lease_time_to_live, BY_REQUEST(time_to_live_rights), NONE)
RUSD_METHOD(LOCK, "v3lockpb.Lock", "Lock", UNARY, v3lockpb__lock_request, lock_lock, KEYS, WRITE)
RUSD_METHOD(UNLOCK, "v3lockpb.Lock", "Unlock", UNARY, v3lockpb__unlock_request, lock_unlock, KEYS, WRITE)
RUSD_METHOD(CAMPAIGN, "v3electionpb.Election", "Campaign", UNARY, v3electionpb__campaign_request, election_campaign, KEYS, WRITE)
RUSD_METHOD(PROCLAIM, "v3electionpb.Election", "Proclaim", UNARY, v3electionpb__proclaim_request, election_proclaim, KEYS, WRITE)
RUSD_METHOD(LEADER, "v3electionpb.Election", "Leader", UNARY, v3electionpb__leader_request, election_leader, KEYS, READ)
RUSD_METHOD(OBSERVE, "v3electionpb.Election", "Observe", SERVER_STREAM, v3electionpb__leader_request, election_observe, KEYS, READ)
RUSD_METHOD(RESIGN, "v3electionpb.Election", "Resign", UNARY, v3electionpb__resign_request, election_resign, KEYS, WRITE)
RUSD_METHOD(MEMBER_LIST, "etcdserverpb.Cluster", "MemberList", UNARY, etcdserverpb__member_list_request, cluster_member_list, LATE(USER), NONE)
RUSD_METHOD(MEMBER_ADD, "etcdserverpb.Cluster", "MemberAdd", UNARY, etcdserverpb__member_add_request, cluster_member_add, LATE(ADMIN), ADMIN)
RUSD_METHOD(MEMBER_REMOVE, "etcdserverpb.Cluster", "MemberRemove", UNARY, etcdserverpb__member_remove_request, cluster_member_remove, NEWEST(ADMIN), ADMIN)
RUSD_METHOD(MEMBER_UPDATE, "etcdserverpb.Cluster", "MemberUpdate", UNARY, etcdserverpb__member_update_request, cluster_member_update, NEWEST(ADMIN), ADMIN)
RUSD_METHOD(MEMBER_PROMOTE, "etcdserverpb.Cluster", "MemberPromote", UNARY, etcdserverpb__member_promote_request, cluster_member_promote, NEWEST(ADMIN), ADMIN)
RUSD_METHOD(ALARM, "etcdserverpb.Maintenance", "Alarm", UNARY, etcdserverpb__alarm_request, maintenance_alarm, BY_REQUEST(alarm_rights), NONE)
RUSD_METHOD(STATUS, "etcdserverpb.Maintenance", "Status", UNARY, etcdserverpb__status_request, maintenance_status, USER, NONE)
RUSD_METHOD(DEFRAGMENT, "etcdserverpb.Maintenance", "Defragment", UNARY, etcdserverpb__defragment_request, maintenance_defragment, NEWEST(ADMIN), ADMIN)
RUSD_METHOD(HASH, "etcdserverpb.Maintenance", "Hash", UNARY, etcdserverpb__hash_request, maintenance_hash, ADMIN, NONE)
RUSD_METHOD(HASH_KV, "etcdserverpb.Maintenance", "HashKV", UNARY, etcdserverpb__hash_kvrequest, maintenance_hash_kv, ADMIN, NONE)
RUSD_METHOD(SNAPSHOT, "etcdserverpb.Maintenance", "Snapshot", SERVER_STREAM, etcdserverpb__snapshot_request, maintenance_snapshot, ADMIN, READ)
RUSD_METHOD(MOVE_LEADER, "etcdserverpb.Maintenance", "MoveLeader", UNARY, etcdserverpb__move_leader_request, maintenance_move_leader, NEWEST(ADMIN), ADMIN)
RUSD_METHOD(DOWNGRADE, "etcdserverpb.Maintenance", "Downgrade", UNARY, etcdserverpb__downgrade_request, maintenance_downgrade, NEWEST(ADMIN), ADMIN)
RUSD_METHOD(AUTHENTICATE, "etcdserverpb.Auth", "Authenticate", UNARY, etcdserverpb__authenticate_request, auth_authenticate, NOBODY, AUTH)
RUSD_METHOD(AUTH_STATUS, "etcdserverpb.Auth", "AuthStatus", UNARY, etcdserverpb__auth_status_request, auth_status, VISITOR, NONE)
RUSD_METHOD(AUTH_ENABLE, "etcdserverpb.Auth", "AuthEnable", UNARY, etcdserverpb__auth_enable_request, auth_change, NEWEST(ADMIN), AUTH)
RUSD_METHOD(AUTH_DISABLE, "etcdserverpb.Auth", "AuthDisable", UNARY, etcdserverpb__auth_disable_request, auth_change, NEWEST(ADMIN), AUTH)
RUSD_METHOD(USER_ADD, "etcdserverpb.Auth", "UserAdd", UNARY, etcdserverpb__auth_user_add_request, auth_change, NEWEST(ADMIN), AUTH)
RUSD_METHOD(USER_GET, "etcdserverpb.Auth", "UserGet", UNARY, etcdserverpb__auth_user_get_request, users_get, NEWEST(OWN), NONE)
RUSD_METHOD(USER_LIST, "etcdserverpb.Auth", "UserList", UNARY, etcdserverpb__auth_user_list_request, users_list, NEWEST(ADMIN), NONE)
RUSD_METHOD(USER_DELETE, "etcdserverpb.Auth", "UserDelete", UNARY, etcdserverpb__auth_user_delete_request, auth_change, NEWEST(ADMIN), AUTH)
RUSD_METHOD(USER_CHANGE_PASSWORD, "etcdserverpb.Auth", "UserChangePassword", UNARY, etcdserverpb__auth_user_change_password_request, auth_change, NEWEST(ADMIN), AUTH)
RUSD_METHOD(USER_GRANT_ROLE, "etcdserverpb.Auth", "UserGrantRole", UNARY, etcdserverpb__auth_user_grant_role_request, auth_change, NEWEST(ADMIN), AUTH)
RUSD_METHOD(USER_REVOKE_ROLE, "etcdserverpb.Auth", "UserRevokeRole", UNARY, etcdserverpb__auth_user_revoke_role_request, auth_change, NEWEST(ADMIN), AUTH)
RUSD_METHOD(ROLE_ADD, "etcdserverpb.Auth", "RoleAdd", UNARY, etcdserverpb__auth_role_add_request, auth_change, NEWEST(ADMIN), AUTH)
RUSD_METHOD(ROLE_GET, "etcdserverpb.Auth", "RoleGet", UNARY, etcdserverpb__auth_role_get_request, roles_get, NEWEST(OWN), NONE)
RUSD_METHOD(ROLE_LIST, "etcdserverpb.Auth", "RoleList", UNARY, etcdserverpb__auth_role_list_request, roles_list, NEWEST(ADMIN), NONE)
RUSD_METHOD(ROLE_DELETE, "etcdserverpb.Auth", "RoleDelete", UNARY, etcdserverpb__auth_role_delete_request, auth_change, NEWEST(ADMIN), AUTH)
RUSD_METHOD(ROLE_GRANT_PERMISSION, "etcdserverpb.Auth", "RoleGrantPermission", UNARY, etcdserverpb__auth_role_grant_permission_request, auth_change, NEWEST(ADMIN), AUTH)
RUSD_METHOD(ROLE_REVOKE_PERMISSION, "etcdserverpb.Auth", "RoleRevokePermission", UNARY, etcdserverpb__auth_role_revoke_permission_request, auth_change, NEWEST(ADMIN), AUTH)
RUSD_METHOD(FOLLOW_TAKE, "rusdpb.Follow", "Take", UNARY, rusdpb__take_request, follow_take, NEWEST(ADMIN), WRITE)
RUSD_METHOD(FOLLOW_LOGIN, "rusdpb.Follow", "Login", UNARY, etcdserverpb__authenticate_request, follow_login, NOBODY, AUTH)
RUSD_METHOD(FOLLOW_USERS, "rusdpb.Follow", "Users", UNARY, rusdpb__names_request, users_list, NEWEST(ADMIN), NONE)
RUSD_METHOD(FOLLOW_ROLES, "rusdpb.Follow", "Roles", UNARY, rusdpb__names_request, roles_list, NEWEST(ADMIN), NONE)
RUSD_METHOD(USAGE, "rusdpb.Admin", "Usage", UNARY, rusdpb__usage_request, admin_usage, ADMIN, NONE)
RUSD_METHOD(ACTIVITY, "rusdpb.Admin", "Activity", UNARY, rusdpb__activity_request, admin_activity, ADMIN, NONE)
RUSD_METHOD(TRAFFIC, "rusdpb.Admin", "Traffic", UNARY, rusdpb__traffic_request, admin_traffic, ADMIN, NONE)
RUSD_METHOD(CANCEL, "rusdpb.Admin", "Cancel", UNARY, rusdpb__end_request, admin_cancel, ADMIN, ADMIN)
RUSD_METHOD(TERMINATE, "rusdpb.Admin", "Terminate", UNARY, rusdpb__end_request, admin_terminate, ADMIN, ADMIN)
RUSD_METHOD(FIGURES, "rusdpb.Admin", "Figures", UNARY, rusdpb__figures_request, admin_figures, ADMIN, NONE)
RUSD_METHOD(UPGRADE, "rusdpb.Admin", "Upgrade", UNARY, rusdpb__upgrade_request, admin_upgrade, ADMIN, NONE)
RUSD_METHOD(FINISH_UPGRADE, "rusdpb.Admin", "FinishUpgrade", UNARY, rusdpb__upgrade_request, admin_finish_upgrade, NEWEST(ADMIN), ADMIN)
RUSD_METHOD(LEARNER_ADD, "rusdpb.Admin", "AddLearner", UNARY, etcdserverpb__member_add_request, cluster_learner_add, LATE(ADMIN), ADMIN)
RUSD_METHOD(DECLARE, "rusdpb.Admin", "Declare", UNARY, rusdpb__declare_request, admin_declare, NEWEST(ADMIN), ADMIN)
RUSD_METHOD(BUDGET_SET, "rusdpb.Admin", "BudgetSet", UNARY, rusdpb__budget_set_request, admin_budget_set, NEWEST(ADMIN), ADMIN)
RUSD_METHOD(BUDGET_REMOVE, "rusdpb.Admin", "BudgetRemove", UNARY, rusdpb__budget_remove_request, admin_budget_remove, NEWEST(ADMIN), ADMIN)
RUSD_METHOD(BUDGET_LIST, "rusdpb.Admin", "BudgetList", UNARY, rusdpb__budget_list_request, admin_budget_list, NEWEST(ADMIN), NONE)
RUSD_METHOD(LOCKS, "rusdpb.Admin", "Locks", UNARY, rusdpb__locks_request, admin_locks, ADMIN, NONE)
RUSD_METHOD(REVISION_TIMES, "rusdpb.Admin", "RevisionTimes", UNARY, rusdpb__revision_times_request, admin_revision_times, USER, NONE)
RUSD_METHOD(HEALTH_CHECK, "grpc.health.v1.Health", "Check", UNARY, grpc__health__v1__health_check_request, health_check, NOBODY, NONE)
RUSD_METHOD(HEALTH_LIST, "grpc.health.v1.Health", "List", UNARY, grpc__health__v1__health_list_request, health_list, NOBODY, NONE)
RUSD_METHOD(HEALTH_WATCH, "grpc.health.v1.Health", "Watch", SERVER_STREAM, grpc__health__v1__health_check_request, health_watch, NOBODY, NONE)
