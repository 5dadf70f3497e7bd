/*
 * errlist.h
 *	  All statuses: RUSD_STATUS(symbol, gRPC code, text).
 *
 * The first block has the errors that etcd declares.  Their texts must be exactly those of etcd,
 * because clients compare them (ERR-1).  The second block has other texts of etcd, which come with
 * the code Unknown (ERR-2, ERR-3), and errors of the gRPC layer.  The third block is for the
 * server's own code.  A client sees one of these only if something is damaged or broken.  The
 * fourth block has statuses that were added later, and clients see them like those of the first
 * two.
 *
 * The previous release's rusdctl recognizes rusd's texts up to the second colon, after which advice
 * may change (rusdctl/errors.c).
 *
 * Members send each other the numbers of statuses.  So a new status goes to the end, where it does
 * not change the other numbers.  There is no include guard, because this file is included several
 * times.
 *
 * src/include/base/utils/errlist.h
 */

/* clang-format off */
/* ---- declared by etcd ---- */
RUSD_STATUS(EMPTY_KEY, GRPC_INVALID_ARGUMENT, "etcdserver: key is not provided")
RUSD_STATUS(KEY_NOT_FOUND, GRPC_INVALID_ARGUMENT, "etcdserver: key not found")
RUSD_STATUS(VALUE_PROVIDED, GRPC_INVALID_ARGUMENT, "etcdserver: value is provided")
RUSD_STATUS(LEASE_PROVIDED, GRPC_INVALID_ARGUMENT, "etcdserver: lease is provided")
RUSD_STATUS(TOO_MANY_OPS, GRPC_INVALID_ARGUMENT, "etcdserver: too many operations in txn request")
RUSD_STATUS(DUPLICATE_KEY, GRPC_INVALID_ARGUMENT, "etcdserver: duplicate key given in txn request")
RUSD_STATUS(INVALID_CLIENT_API_VERSION, GRPC_INVALID_ARGUMENT, "etcdserver: invalid client api version")
RUSD_STATUS(INVALID_SORT_OPTION, GRPC_INVALID_ARGUMENT, "etcdserver: invalid sort option")
RUSD_STATUS(MEMBER_BAD_URLS, GRPC_INVALID_ARGUMENT, "etcdserver: given member URLs are invalid")
RUSD_STATUS(BAD_DOWNGRADE_VERSION, GRPC_INVALID_ARGUMENT, "etcdserver: wrong downgrade target version format")
RUSD_STATUS(INVALID_DOWNGRADE_TARGET, GRPC_INVALID_ARGUMENT, "etcdserver: invalid downgrade target version")
RUSD_STATUS(REQUEST_TOO_LARGE, GRPC_INVALID_ARGUMENT, "etcdserver: request is too large")
RUSD_STATUS(COMPACTED, GRPC_OUT_OF_RANGE, "etcdserver: mvcc: required revision has been compacted")
RUSD_STATUS(FUTURE_REV, GRPC_OUT_OF_RANGE, "etcdserver: mvcc: required revision is a future revision")
RUSD_STATUS(LEASE_TTL_TOO_LARGE, GRPC_OUT_OF_RANGE, "etcdserver: too large lease TTL")
RUSD_STATUS(NOSPACE, GRPC_RESOURCE_EXHAUSTED, "etcdserver: mvcc: database space exceeded")
RUSD_STATUS(LEASE_NOT_FOUND, GRPC_NOT_FOUND, "etcdserver: requested lease not found")
RUSD_STATUS(MEMBER_NOT_FOUND, GRPC_NOT_FOUND, "etcdserver: member not found")
RUSD_STATUS(LEASE_EXISTS, GRPC_FAILED_PRECONDITION, "etcdserver: lease already exists")
RUSD_STATUS(MEMBER_EXISTS, GRPC_FAILED_PRECONDITION, "etcdserver: member ID already exist")
RUSD_STATUS(PEER_URL_EXISTS, GRPC_FAILED_PRECONDITION, "etcdserver: Peer URLs already exists")
RUSD_STATUS(MEMBER_NOT_LEARNER, GRPC_FAILED_PRECONDITION, "etcdserver: can only promote a learner member")
RUSD_STATUS(LEARNER_NOT_READY, GRPC_FAILED_PRECONDITION, "etcdserver: can only promote a learner member which is in sync with leader")
RUSD_STATUS(TOO_MANY_LEARNERS, GRPC_FAILED_PRECONDITION, "etcdserver: too many learner members in cluster")
RUSD_STATUS(NOT_LEADER, GRPC_FAILED_PRECONDITION, "etcdserver: not leader")
RUSD_STATUS(BAD_TRANSFEREE, GRPC_FAILED_PRECONDITION, "etcdserver: bad leader transferee")
RUSD_STATUS(CLUSTER_VERSION_UNAVAILABLE, GRPC_FAILED_PRECONDITION, "etcdserver: cluster version not found during downgrade")
RUSD_STATUS(NOT_CAPABLE, GRPC_FAILED_PRECONDITION, "etcdserver: not capable")
RUSD_STATUS(NOT_SUPPORTED_FOR_LEARNER, GRPC_FAILED_PRECONDITION, "etcdserver: rpc not supported for learner")
RUSD_STATUS(REQUEST_CANCELED, GRPC_CANCELLED, "etcdserver: request canceled")
RUSD_STATUS(CORRUPT, GRPC_DATA_LOSS, "etcdserver: corrupt cluster")
RUSD_STATUS(NO_LEADER, GRPC_UNAVAILABLE, "etcdserver: no leader")
RUSD_STATUS(LEADER_CHANGED, GRPC_UNAVAILABLE, "etcdserver: leader changed")
RUSD_STATUS(STOPPED, GRPC_UNAVAILABLE, "etcdserver: server stopped")
RUSD_STATUS(TIMEOUT, GRPC_UNAVAILABLE, "etcdserver: request timed out")
RUSD_STATUS(TIMEOUT_LEADER_FAIL, GRPC_UNAVAILABLE, "etcdserver: request timed out, possibly due to previous leader failure")
RUSD_STATUS(TIMEOUT_CONNECTION_LOST, GRPC_UNAVAILABLE, "etcdserver: request timed out, possibly due to connection lost")
RUSD_STATUS(TIMEOUT_WAIT_APPLIED, GRPC_UNAVAILABLE, "etcdserver: request timed out, waiting for the applied index took too long")
RUSD_STATUS(UNHEALTHY, GRPC_UNAVAILABLE, "etcdserver: unhealthy cluster")

/* ---- raw texts, and those of the gRPC layer ---- */
RUSD_STATUS(TOO_MANY_REQUESTS, GRPC_UNKNOWN, "etcdserver: too many requests")
RUSD_STATUS(NOT_ENOUGH_STARTED, GRPC_UNKNOWN, "etcdserver: re-configuration failed due to not enough started members")
RUSD_STATUS(PROPOSAL_DROPPED, GRPC_UNKNOWN, "raft proposal dropped")
RUSD_STATUS(STREAM_SORT, GRPC_UNIMPLEMENTED, "RangeStream does not support custom sort orders")
RUSD_STATUS(STREAM_FILTER, GRPC_UNIMPLEMENTED, "RangeStream does not support revision filters")
RUSD_STATUS(UNKNOWN_METHOD, GRPC_UNKNOWN, "etcdserver: unknown method")
RUSD_STATUS(TRANSFER_TIMEOUT, GRPC_UNKNOWN, "etcdserver: request timed out, leader transfer took too long")
RUSD_STATUS(CONTEXT_CANCELED, GRPC_CANCELLED, "context canceled")
RUSD_STATUS(DEADLINE_EXCEEDED, GRPC_DEADLINE_EXCEEDED, "context deadline exceeded")
RUSD_STATUS(MEMORY_EXCEEDED, GRPC_RESOURCE_EXHAUSTED, "rusd: out of the memory granted to requests (see --backend-memory): retry later, or request less at a time")
RUSD_STATUS(SNAPSHOT_ENDED, GRPC_RESOURCE_EXHAUSTED, "rusd: a slow read was canceled to free memory or disk space: retry it with fewer keys per request")
RUSD_STATUS(ANSWER_TOO_LARGE, GRPC_RESOURCE_EXHAUSTED, "rusd: the response is larger than 2147483647 bytes: request fewer keys at a time")

/* ---- used only inside of rusd ---- */
/* not done yet: the caller must call the function again; the comment on the function says when */
RUSD_STATUS(AGAIN, GRPC_UNKNOWN, "not now")
RUSD_STATUS(NOT_FOUND, GRPC_UNKNOWN, "not found")
RUSD_STATUS(END, GRPC_UNKNOWN, "end")							/* the iteration has no further item */
RUSD_STATUS(NO_MEMORY, GRPC_RESOURCE_EXHAUSTED, "out of memory")
RUSD_STATUS(NO_ROOM, GRPC_RESOURCE_EXHAUSTED, "no space left on device")	/* ENOSPC or EDQUOT */
RUSD_STATUS(IO, GRPC_INTERNAL, "input/output error")			/* any other error of a file */
/* a checksum or another field that is checked is wrong */
RUSD_STATUS(DAMAGED, GRPC_DATA_LOSS, "stored data is damaged")
RUSD_STATUS(CONNECTION_LOST, GRPC_UNAVAILABLE, "the connection is lost")
RUSD_STATUS(INVALID, GRPC_INTERNAL, "invalid encoding")		/* bytes that do not decode */

/* ---- statuses that were added later: users and roles, and errors of rusd's own ---- */
RUSD_STATUS(LEVEL_TOO_LOW, GRPC_FAILED_PRECONDITION, "rusd: the cluster does not take this kind of request yet: start and upgrade all members, then call rusdctl finish-upgrade or wait for --level-delay")
RUSD_STATUS(TOO_MANY_LEASES, GRPC_RESOURCE_EXHAUSTED, "rusd: lease limit reached: existing leases still work; revoke some, or let keys share a lease")
RUSD_STATUS(WATCH_ENDED, GRPC_UNAVAILABLE, "rusd: this watch stream was closed to free memory or disk space: resume each watch after the last revision received")
/* Users and roles: first the errors that etcd declares, then other texts of etcd. */
RUSD_STATUS(ROOT_USER_NOT_EXIST, GRPC_FAILED_PRECONDITION, "etcdserver: root user does not exist")
RUSD_STATUS(ROOT_ROLE_NOT_EXIST, GRPC_FAILED_PRECONDITION, "etcdserver: root user does not have root role")
RUSD_STATUS(USER_EXISTS, GRPC_FAILED_PRECONDITION, "etcdserver: user name already exists")
RUSD_STATUS(USER_EMPTY, GRPC_INVALID_ARGUMENT, "etcdserver: user name is empty")
RUSD_STATUS(USER_NOT_FOUND, GRPC_FAILED_PRECONDITION, "etcdserver: user name not found")
RUSD_STATUS(ROLE_EXISTS, GRPC_FAILED_PRECONDITION, "etcdserver: role name already exists")
RUSD_STATUS(ROLE_NOT_FOUND, GRPC_FAILED_PRECONDITION, "etcdserver: role name not found")
RUSD_STATUS(ROLE_EMPTY, GRPC_INVALID_ARGUMENT, "etcdserver: role name is empty")
RUSD_STATUS(AUTH_FAILED, GRPC_INVALID_ARGUMENT, "etcdserver: authentication failed, invalid user ID or password")
RUSD_STATUS(PERMISSION_NOT_GIVEN, GRPC_INVALID_ARGUMENT, "etcdserver: permission not given")
RUSD_STATUS(PERMISSION_DENIED, GRPC_PERMISSION_DENIED, "etcdserver: permission denied")
RUSD_STATUS(ROLE_NOT_GRANTED, GRPC_FAILED_PRECONDITION, "etcdserver: role is not granted to the user")
RUSD_STATUS(PERMISSION_NOT_GRANTED, GRPC_FAILED_PRECONDITION, "etcdserver: permission is not granted to the role")
RUSD_STATUS(AUTH_NOT_ENABLED, GRPC_FAILED_PRECONDITION, "etcdserver: authentication is not enabled")
RUSD_STATUS(INVALID_AUTH_TOKEN, GRPC_UNAUTHENTICATED, "etcdserver: invalid auth token")
RUSD_STATUS(INVALID_AUTH_MANAGEMENT, GRPC_INVALID_ARGUMENT, "etcdserver: invalid auth management")
RUSD_STATUS(AUTH_OLD_REVISION, GRPC_INVALID_ARGUMENT, "etcdserver: revision of auth store is old")
RUSD_STATUS(NO_PASSWORD_USER, GRPC_UNKNOWN, "auth: authentication failed, password was given for no password user")
RUSD_STATUS(TOKEN_VERIFY_ONLY, GRPC_UNKNOWN, "auth: token signing attempted with verify-only key")
RUSD_STATUS(PASSWORD_TOO_LONG, GRPC_UNKNOWN, "bcrypt: password length exceeds 72 bytes")
/* Users or roles have changed since the check.  A write is tried again, and a stream ends. */
RUSD_STATUS(RIGHTS_CHANGED, GRPC_UNAVAILABLE, "rusd: users or roles have changed")
RUSD_STATUS(TOO_MANY_USERS, GRPC_RESOURCE_EXHAUSTED, "rusd: user limit reached: delete a user before adding another")
RUSD_STATUS(PASSWORD_HAS_NUL, GRPC_INVALID_ARGUMENT, "rusd: a password cannot contain a NUL byte")
/* For a cluster that follows another one (rusdctl follow). */
RUSD_STATUS(FOLLOWING, GRPC_UNAVAILABLE, "rusd: this cluster follows another one as a standby or migration target: use the source cluster, or switch over with rusdctl follow --switch")
/* etcd's clients repeat a failed write at another endpoint only after this text (CLIENT-2). */
RUSD_STATUS(NOT_CONNECTED, GRPC_UNAVAILABLE, "there is no connection available")
RUSD_STATUS(NOT_FOLLOWING, GRPC_FAILED_PRECONDITION, "rusd: this cluster follows no other one: no live migration has begun, or it has already switched over")
RUSD_STATUS(FOLLOWS_ANOTHER, GRPC_FAILED_PRECONDITION, "rusd: this cluster follows another cluster, and takes data only from that one: check --from and --endpoints")
RUSD_STATUS(NOT_EMPTY, GRPC_FAILED_PRECONDITION, "rusd: only an empty cluster can follow another one, and this one has data of its own: check that --endpoints names the new cluster")
RUSD_STATUS(COPY_UNFINISHED, GRPC_FAILED_PRECONDITION, "rusd: the copy of the source cluster is not complete: let rusdctl follow finish it before switching over")
/* Used only if --audit-log-on-failure is "refuse". */
RUSD_STATUS(AUDIT_FAILS, GRPC_UNAVAILABLE, "rusd: the audit log cannot be written, so this member refuses audited requests: use another member, and see the server log")
RUSD_STATUS(HAS_WITNESS, GRPC_FAILED_PRECONDITION, "rusd: the cluster has a witness already: remove that one first")
RUSD_STATUS(WITNESS_STAYS, GRPC_FAILED_PRECONDITION, "rusd: a witness cannot have another URL, because its record would not move: remove the witness, and add one at the new URL")
/* Clients get a text that names the budget, but not at the end of a stream (rpc/budgets.c). */
RUSD_STATUS(BUDGET_EXCEEDED, GRPC_RESOURCE_EXHAUSTED, "rusd: a budget (quota or rate limit) is used up: see rusdctl budget list")
RUSD_STATUS(BUDGET_NOT_FOUND, GRPC_NOT_FOUND, "rusd: there is no such budget: see rusdctl budget list")
RUSD_STATUS(TOO_MANY_BUDGETS, GRPC_RESOURCE_EXHAUSTED, "rusd: budget limit reached: remove a budget before adding another")
RUSD_STATUS(MEMBER_NOT_DECLARED, GRPC_FAILED_PRECONDITION, "rusd: this voter is not in the declared list, so the leader would remove it again: run rusdctl member declare first")
RUSD_STATUS(BUDGET_BUSY, GRPC_UNAVAILABLE, "rusd: the user's budget of watches or connections is used up for now: close some, or retry later")
RUSD_STATUS(DATA_CORRUPT, GRPC_DATA_LOSS, "rusd: the data file is corrupt, and writes are refused until it is repaired: see rusdctl verify and rusdctl salvage")
/* Not USER_EMPTY, from which rusdctl follow concludes that the standby was promoted. */
RUSD_STATUS(STANDBY_PROTECTED, GRPC_UNAUTHENTICATED, "rusd: this standby has data of a cluster with authentication: use a current rusdctl, as a user with the root role")
/* Not UNAVAILABLE, after which etcd's client repeats a snapshot without end. */
RUSD_STATUS(SNAPSHOT_UNCONFIRMED, GRPC_FAILED_PRECONDITION, "rusd: this member could not confirm in time that it has all acknowledged writes: use another member, or stop this one and accept what it has with `rusdctl snapshot save --data-dir DIR NEW_FILE`")
/* npm's etcd3 retries CANCELLED, UNKNOWN, INTERNAL and others, but no client retries this code. */
RUSD_STATUS(RESPONSE_LOST, GRPC_ALREADY_EXISTS, "rusd: the write was applied, but its response is lost: read the current state instead of repeating it")
/* Follows the cancellation, which python-etcd3 and older releases of Patroni ignore. */
RUSD_STATUS(WATCH_DENIED, GRPC_UNAVAILABLE, "rusd: this watch stream was closed because a watch has lost its permission or its token was refused: resume the other watches after the last revision received")
