/*
 * rusdctl.c
 *	  The command line client of rusd: finds the command and runs it.
 *
 * src/bin/rusdctl/rusdctl.c
 */
#include "rusd_fe.h"

#include <signal.h>

#include "base/port/init.h"
#include "ctl.h"

/* ==== the commands ==== */

/*
 * It can talk to servers of rusd and of etcd.  Commands, options, output and exit statuses are
 * those of etcdctl.
 */

const Command commands[] = {
	{"get", "KEY [RANGE_END]", "Get a key or a range of keys", run_get, range_flags,
	 "With RANGE_END, gets the range [KEY, RANGE_END).  Each pair is printed as two lines.",
	 .heading = "Keys and coordination"},
	{"put", "KEY [VALUE]", "Set the value of a key", run_put, put_flags,
	 "If VALUE is omitted, it is read from standard input.  Arguments after -- are not options."},
	{"del", "KEY [RANGE_END]", "Delete a key or a range of keys", run_del, delete_flags,
	 "Prints how many keys were deleted."},
	{"ls", "[PREFIX]", "List one level of keys", run_ls, ls_flags,
	 "Prints the keys directly below PREFIX, and each sub-prefix with its number of keys, all "
	 "from\n"
	 "one revision.  With --match, PREFIX defaults to the text before the first wildcard."},
	{"txn", "", "Run a transaction from standard input", run_txn, txn_flags,
	 "The input has three blocks, each ended by an empty line:\n"
	 "  compares    value(\"KEY\") = \"VALUE\", one per line; value, version, create, mod, lease; "
	 "= != < >\n"
	 "  success     get, put and del lines, run if all comparisons are true\n"
	 "  failure     get, put and del lines, run otherwise"},
	{"watch", "KEY [RANGE_END] [-- PROGRAM ARGUMENTS]", "Watch keys for changes", run_watch,
	 watch_flags,
	 "With RANGE_END, watches the range [KEY, RANGE_END).  Prints PUT or DELETE and the pair for "
	 "each\n"
	 "event.  Runs until interrupted, failing over between endpoints.  Exits with status 5 if the\n"
	 "server cancels the watch, for example after a compaction."},
	{"history", "KEY [RANGE_END] | --match=PATTERN | --all", "List past changes of keys",
	 run_history, history_flags,
	 "Prints the time in UTC, revision, operation and key of each change, oldest first, and ends.\n"
	 "Reads the cluster, a snapshot or an archive, and reports how far back that reaches.\n"
	 "A burst of deletes takes one line.  etcd and snapshots have no times.",
	 .offline = true},
	{"lease", "", "Manage leases", .group = lease_group},
	{"lock", "NAME [PROGRAM ARGUMENT...]", "Acquire a named lock", run_lock, lock_flags,
	 "Waits for the lock, prints its key, and holds it until interrupted.  With PROGRAM, runs it "
	 "under\n"
	 "the lock with ETCD_LOCK_KEY and ETCD_LOCK_REV set, and returns its exit status.  Put "
	 "PROGRAM's\n"
	 "options after --.  PROGRAM and its children get SIGTERM if the lease is lost or rusdctl "
	 "dies."},
	{"elect", "NAME [PROPOSAL]", "Campaign in or observe a leader election", run_elect, elect_flags,
	 "Waits until elected, prints its key and PROPOSAL, and remains leader until interrupted."},

	{"endpoint", "", "Show endpoint health, status and hashes", .flags = cluster_flags,
	 .group = endpoint_group, .heading = "Cluster"},
	{"member", "", "Manage cluster members", .group = member_group},
	{"move-leader", "ID|NAME", "Transfer leadership to another member", run_move_leader,
	 .details = "--endpoints must include the leader."},
	{"alarm", "", "Manage alarms", .group = alarm_group},
	{"compaction", "REVISION", "Discard the history before a revision", run_compaction,
	 compaction_flags, .alias = "compact"},
	{"defrag", "", "Release unused space in each endpoint's data file", run_defrag, defrag_flags,
	 .offline = true},
	{"finish-upgrade", "", "Finalize an upgrade and enable its features (prevents rollback)",
	 run_finish_upgrade,
	 .details =
		 "All members must run the new version.  Without this command, the upgrade is finalized "
		 "after\n"
		 "--level-delay; endpoint status shows the remaining time.  Requires a rusd server."},
	{"downgrade", "", "Manage an etcd version downgrade", .group = downgrade_group},

	{"auth", "", "Enable or disable authentication", .group = auth_group,
	 .heading = "Access and limits"},
	{"user", "", "Manage users", .group = user_group},
	{"role", "", "Manage roles and permissions (RBAC)", .group = role_group},
	{"budget", "", "Manage quotas and rate limits for users and prefixes", .group = budget_group},

	{"usage", "[PREFIX]", "Show disk usage: prefixes, old versions and the largest keys", run_usage,
	 usage_flags,
	 "Kubernetes keys are labeled by resource.  OLD is the part of SIZE that a compaction would\n"
	 "remove, and SINCE the part written during --since.  --writers queries all members:\n"
	 "EXAMINED is what reads have visited, READ what they have returned, WATCHED what watches "
	 "have\n"
	 "received, and TIME how long the servers have worked.  Requires a rusd server.",
	 .heading = "Diagnosis"},
	{"activity", "", "Show client connections and their requests", run_activity, activity_flags,
	 "Pass an ID to cancel or terminate.  Requires a rusd server."},
	{"cancel", "ID ...", "Cancel requests of other clients", run_cancel,
	 .details = "activity shows the IDs.  The client receives a Canceled error that names the "
				"administrator.\n"
				"A canceled write may still take effect.  Requires a rusd server."},
	{"terminate", "ID ...", "Terminate client connections and all their requests", run_terminate,
	 .details = "activity shows the IDs.  Most clients reconnect.  Requires a rusd server."},
	{"locks", "[PREFIX]", "Show holders and waiters of locks and elections", run_locks,
	 .details =
		 "Queries all members, and reports cycles of waiting leases as possible deadlocks.  To\n"
		 "break a lock, stop its holder and revoke its LEASE.  Requires a rusd server."},
	{"report", "> FILE.html", "Generate an HTML report of recent cluster activity", run_report,
	 report_flags,
	 "The self-contained page shows rates, latencies, sizes, the busiest clients and prefixes, "
	 "leader\n"
	 "changes, slow disks and warnings of all members.  Requires a rusd server."},
	{"check", "", "Run performance and memory checks", .group = check_group},

	{"snapshot", "", "Save, inspect and restore backups", .group = snapshot_group,
	 .heading = "Backup and migration"},
	{"recover", "KEY ... | --match=PATTERN | --all | --undo=FILE | --resume=FILE",
	 "Recover deleted or changed keys into a running cluster", run_recover, recover_flags,
	 "Reads the cluster's history, a snapshot or an archive: the last values of deleted keys\n"
	 "(--deleted-since), or the state at one point (--to-time, --to-revision).\n"
	 "Prints a plan, and writes only with --apply.  By default it only creates missing keys.\n"
	 "Skips keys with a lease, and never overwrites a write that was made after planning.\n"
	 "Keeps the source values in $TMPDIR until it has succeeded, and a rerun continues from them."},
	{"import", "--from-data-dir=DIR", "Create a data directory from a stopped etcd member",
	 run_import, import_flags,
	 "Creates a new cluster with etcd's revisions, history, leases, users and alarms.\n"
	 "Changes that a killed member had only in its WAL are imported too.",
	 .offline = true},
	{"follow", "--from=ENDPOINTS", "Migrate a live cluster: replicate from it, then cut over",
	 run_follow, follow_flags,
	 "--endpoints names the new cluster, which must be empty and serves no clients before the "
	 "switch.\n"
	 "It receives a copy of the old cluster (etcd 3.5 or newer, or rusd), then every change.  The\n"
	 "command can be interrupted and resumed.  With --switch, it blocks writes to the old "
	 "cluster,\n"
	 "runs --stop-command, and exits once the new one is serving."},
	{"make-mirror", "DESTINATION", "Mirror keys to another cluster", run_mirror, mirror_flags,
	 "Copies all keys to the endpoint DESTINATION, then replicates changes until interrupted.  "
	 "Keys\n"
	 "that exist only at the destination are kept.  Prints the number of changes every 30 "
	 "seconds."},
	{"undo-takeover", "--data-dir=DIR", "Return a stopped member's data directory to etcd",
	 run_undo_takeover, undo_takeover_flags,
	 "Reverses rusd --take-over-etcd: deletes rusd's data and restores etcd's files.  Stop all "
	 "members\n"
	 "first, and run it on each.  To keep the writes since the takeover, use snapshot save and\n"
	 "etcd's etcdutl snapshot restore instead.",
	 .offline = true},

	{"inspect", "--data-dir=DIR", "Summarize a rusd or etcd data directory", run_inspect,
	 inspect_flags,
	 "Revision and size describe the database.  WAL entries after the applied index are\n"
	 "replayed when the member starts.",
	 .offline = true, .heading = "Stopped members"},
	{"verify", "--data-dir=DIR", "Check the data directory of a stopped member for corruption",
	 run_verify, verify_flags,
	 "Reads the data file and the WAL without modifying them, and lists the affected keys and\n"
	 "Raft entries.  Exits with status 0 if they are intact, 7 if they are corrupt, and 1 if they\n"
	 "could not be checked.",
	 .offline = true},
	{"hashkv", "FILE | --data-dir=DIR", "Print the key history hash of a file or a stopped member",
	 run_hashkv, hashkv_flags,
	 "FILE is a snapshot or an etcd database.  For running members, use endpoint hashkv.",
	 .offline = true},

	{"salvage", "--data-dir=DIR... FILE", "Build a backup from corrupt data directories",
	 run_salvage, salvage_flags,
	 "Combines what is intact in the stopped members of one cluster and in its archive, without\n"
	 "modifying them.  FILE must not exist; use it with snapshot restore.  If anything would be\n"
	 "lost, lists it and exits with status 7, unless --accept-data-loss is given.",
	 .offline = true, .heading = "Recovery"},
	{"set-aside", "--data-dir=DIR", "Rename a stopped member's files, so that it starts empty",
	 run_set_aside, set_aside_flags,
	 "Deletes no data, and prints the new path and what it holds.  verify, salvage and snapshot\n"
	 "save accept that path as --data-dir.  If it is interrupted, run it again.",
	 .offline = true},
	{"force-new-cluster", "--data-dir=DIR", "Recover from quorum loss with one surviving member",
	 run_force_new_cluster, force_new_cluster_flags,
	 "Makes the member the only one of its cluster, once: now if it runs, otherwise at a start\n"
	 "within 10 minutes.  Writes that only other members had are lost.  The member refuses if a\n"
	 "reachable peer has a leader or a newer Raft log.",
	 .offline = true},
	{"bootstrap", "--data-dir=DIR", "Start an empty cluster despite signs of an earlier one",
	 run_bootstrap, bootstrap_flags,
	 "An empty member does not bootstrap next to an archive, or if members of an earlier cluster\n"
	 "have data or call it.  This command overrides that, once and for 10 minutes.",
	 .offline = true},

	{"completion", "", "Print a shell completion script", .group = completion_group,
	 .heading = "This program"},
	{"options", "", "List the global options", run_options, .offline = true},
	{0}};

/* ---- commands ---- */

/*
 * Reads the options.  `command` is NULL if the user has named none.  Ends the program if an option
 * is wrong.
 */
static void
take_options(const Command *group, const Command *command, int *argc, char **argv)
{
	const char *error;

	if (options_parse(argc, argv, command != NULL ? command->flags : NULL, global_flags, &error))
		return;
	fflush(stdout);
	fprintf(stderr, "Error: %s\nRun '%s%s%s%s%s --help' for usage.\n", error, ctl.name,
			group != NULL ? " " : "", group != NULL ? group->name : "", command != NULL ? " " : "",
			command != NULL ? command->name : "");
	exit(EXIT_ERROR);
}

static int
rusdctl_run(const Command *group, const char *name, int argc, char **argv)
{
	/* in the order of OutputFormat */
	static const char *const formats[] = {"simple", "fields", "json", "protobuf", "table"};
	const Command *command = known_command(group, name);
	const char *inner = command->group != NULL ? take_command_word(command, &argc, argv) : NULL;
	size_t format = 0;

	if (inner != NULL)
		return rusdctl_run(command, inner, argc, argv);
	take_options(group, command, &argc, argv);
	if (ctl.version)
		return print_version();
	if (ctl.help || command->group != NULL)
	{
		print_command_help(group, command);
		return 0;
	}
	/* etcdctl and etcdutl read no variables for commands that work on files, but for defrag. */
	if (strcmp(ctl.name, "rusdctl") == 0 || command->run == run_defrag ||
		command->run == run_history || !command->offline)
		options_environment();
	/* etcdctl connects while the command runs already, so a limit of 0 does not end it. */
	if (ctl.dial_timeout <= 0)
		ctl.dial_timeout = ctl.command_timeout;
	/* They are added to the time of a clock. */
	ctl.dial_timeout = Min(ctl.dial_timeout, INT64_MAX / 2);
	ctl.command_timeout = Min(ctl.command_timeout, INT64_MAX / 2);
	while (format < lengthof(formats) && strcmp(format_text, formats[format]) != 0)
		format++;
	if (format == lengthof(formats))
		ctl_fail(EXIT_UNSUPPORTED, "unsupported output format");
	ctl.format = (OutputFormat) format;
	if (!command->offline)
		set_cluster();
	return command->run(argc, argv);
}

/* Runs "help", "help get" or "help endpoint status". */
static int
run_help(int argc, char **argv)
{
	const Command *group = NULL;
	const Command *command = NULL;

	take_options(NULL, NULL, &argc, argv);
	if (ctl.version)
		return print_version();
	for (int i = 0; i < argc && (command == NULL || command->group != NULL); i++)
	{
		group = command;
		command = known_command(group, argv[i]);
	}
	if (command == NULL)
		print_general_help();
	else
		print_command_help(group, command);
	return 0;
}

const char *const offline_commands[] = {"snapshot", "defrag", "hashkv", "completion", NULL};

/* If rusdctl lacks a command of etcdutl, ends the program and says what to use instead. */
static void
refuse_offline(const char *command)
{
	int count = 0;

	/* The first letters of a name will do, if they are those of no other one. */
	for (const char *const *name = offline_commands; *name != NULL; name++)
		count += strncmp(*name, command, strlen(command)) == 0;
	if (count == 1)
		return;
	if (strcmp(command, "migrate") == 0)
		ctl_fail(EXIT_ERROR, "migrate is not needed: rusd reads the data of its earlier versions, "
							 "and rusdctl import copies the data of etcd 3.4 or newer");
	ctl_fail(EXIT_ERROR, "rusd has no equivalent of etcdutl %s", command);
}

static int
run_complete(int argc, char **argv)
{
	const Command *command = complete_syntax(argc, argv);
	RunCommand *run = command != NULL && strcmp(argv[0], "help") != 0 ? command->run : NULL;

	if (run == run_get || run == run_del || run == run_ls || run == run_history || run == run_watch)
		complete_keys(command, argc, argv);
	return 0;
}

int
main(int argc, char **argv)
{
	const char *name = argc > 0 ? basename(argv[0]) : "";

	handle_signals_as_init();
	survive_file_size_limit();
	signal(SIGPIPE, SIG_IGN);
	/* Scripts that were written for one of etcd's tools work with a link to rusdctl. */
	ctl.name = strcmp(name, "etcdctl") == 0 || strcmp(name, "etcdutl") == 0 ? name : "rusdctl";
	reset_kv_flags();
	global_flags_prepare();
	argc--;
	argv++;
	if (argc > 0 && strcmp(argv[0], "__complete") == 0)
		leave(run_complete(argc - 1, argv + 1));
	name = take_command_word(NULL, &argc, argv);
	if (name != NULL && strcmp(name, "version") == 0)
		leave(print_version());
	if (name == NULL || strcmp(name, "help") == 0)
		leave(run_help(argc, argv));
	if (is_etcdutl())
		refuse_offline(name);
	leave(rusdctl_run(NULL, name, argc, argv));
}
