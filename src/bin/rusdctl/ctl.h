/*
 * ctl.h
 *	  What the commands of rusdctl share.
 *
 * src/bin/rusdctl/ctl.h
 */
#ifndef RUSDCTL_CTL_H
#define RUSDCTL_CTL_H

#include "admin.pb-c.h"
#include "bootstrap/datadir/classify.h"
#include "etcdformat/bolt/read.h"
#include "rpc.h"
#include "rpc.pb-c.h"

/* The same exit statuses as in etcdctl. */
#define EXIT_ERROR 1
#define EXIT_BAD_CONNECTION 2
#define EXIT_INVALID_INPUT 3
#define EXIT_UNSUPPORTED 4 /* an option has a value that rusdctl does not know */
#define EXIT_INTERRUPTED 5 /* a watch or a snapshot ended too early, or an interrupt came */
#define EXIT_IO 6
#define EXIT_CORRUPT 7 /* not in etcdctl: verify has found corruption, or salvage would lose data */
#define EXIT_BAD_ARGS 128
#define EXIT_NO_READER 141 /* what a shell shows for a program that SIGPIPE has ended */

typedef enum OutputFormat
{
	OUTPUT_SIMPLE,
	OUTPUT_FIELDS,
	OUTPUT_JSON,
	OUTPUT_PROTOBUF,
	OUTPUT_TABLE
} OutputFormat;

/* How to connect to a cluster, and as which user. */
typedef struct Access
{
	ConnectOptions connect;
	const char *user; /* is NULL without authentication */
	/* if this is NULL, the user is asked for it before the first connection */
	const char *password;
	const char *password_file; /* replaces the prompt; may be NULL */
	const char *question;      /* the prompt that asks for the password */
	const char *jwt_token;     /* may be NULL */
} Access;

/* The values of the global options. */
typedef struct Ctl
{
	const char *name; /* the name by which we were called: rusdctl, etcdctl or etcdutl */
	char **endpoints;
	size_t endpoint_count;
	int64_t dial_timeout;
	int64_t command_timeout;
	OutputFormat format;
	bool hex;
	bool debug;
	bool help;
	bool version;
	Access access;
} Ctl;

extern Ctl ctl;

/* ==== options.c: flags in Go's manner, and the variables that stand for them ==== */

typedef enum FlagKind
{
	FLAG_BOOL,
	FLAG_TEXT,
	FLAG_SECRET, /* a text that is removed from the list of processes, such as a password */
	FLAG_LIST,   /* a text; if the option is given again, a comma and the new text are added */
	FLAG_INT,
	FLAG_DURATION, /* nanoseconds in an int64_t */
	FLAG_SINCE,    /* the same, but also given as the time at which the period began */
	/* all words after "--", as a char ** that ends with NULL; such a flag has the name "" */
	FLAG_PROGRAM
} FlagKind;

/* A row of a table of flags or commands has what it needs.  What it leaves out is 0. */
#pragma GCC diagnostic ignored "-Wmissing-field-initializers"

typedef struct Flag
{
	const char *name; /* NULL ends a table */
	FlagKind kind;
	/* the variable to set: a bool, const char *, int64_t or char **, depending on `kind` */
	void *value;
	const char *help;
	const char *shown_default; /* as --help prints it, or NULL if --help prints none */
	const char *choices;       /* separated by blanks, or NULL if any value is allowed */
	char letter;               /* '\0' if there is none */
	bool given;                /* as an argument or as a variable */
	int count;                 /* occurrences on the command line */
} Flag;

typedef int RunCommand(int argc, char **argv);

typedef struct Command
{
	const char *name;      /* NULL ends a table */
	const char *arguments; /* for the usage line */
	const char *summary;
	RunCommand *run; /* NULL for a group of commands */
	Flag *flags;
	const char *details;
	const char *alias;
	const struct Command *group; /* the commands of a group */
	bool offline;                /* it asks no server, or calls set_cluster() itself */
	const char *heading;         /* in the help, for this command and the following ones */
} Command;

/*
 * Reads the options of both tables, and leaves only the arguments in argv.  `own` and `global` may
 * be NULL.  If `own` has a FLAG_PROGRAM, this flag gets the words after "--" as its value.
 * Otherwise these words are arguments too.  argv must end with a NULL, before and after the call.
 * *error must not be freed.
 */
extern bool options_parse(int *argc, char **argv, Flag *own, Flag *global, const char **error);
/*
 * Finds the flag that the first `length` bytes of `word` name, as "--name" or "-n".  Returns NULL
 * if there is none.
 */
extern const Flag *option_named(const char *word, size_t length, Flag *own, Flag *global);
/* Was the global option given, as an argument or as a variable? */
extern bool is_given(const char *name);
/* How often does the command line have this option of the table? */
extern int option_count(Flag *table, const char *name);
/* Sets global flags from the variables RUSDCTL_<FLAG> or ETCDCTL_<FLAG>. */
extern void options_environment(void);
/*
 * Returns the value of RUSDCTL_<FLAG>, or else that of ETCDCTL_<FLAG>, or "".  *name becomes the
 * name of the variable, which is valid until the next call.
 */
extern const char *options_variable(const char *flag, const char **name);
/* Copies a secret and overwrites the original: all users can read the arguments of a process. */
extern const char *concealed(char *argument);
/* These two accept the same syntax as Go, and return the same error texts. */
extern bool parse_int(const char *text, int base, int64_t *value, const char **error);
/* Reads the id of a member, which is hexadecimal and has no sign. */
extern bool parse_id(const char *text, uint64_t *id, const char **error);

/* Removes the command's name from the arguments and returns it, or NULL if there is none. */
extern const char *take_command_word(const Command *group, int *argc, char **argv);
/* Ends the program if there is no such command.  The error suggests similar ones. */
extern const Command *known_command(const Command *group, const char *name);
extern void print_general_help(void);
/* `group` is the group that has the command, or NULL if it is in none. */
extern void print_command_help(const Command *group, const Command *command);
extern int print_version(void);
/*
 * Prints the commands and options that could complete the last word, for the completion scripts.  If
 * that word is an argument, returns its command, and otherwise NULL.
 */
extern const Command *complete_syntax(int argc, char **argv);

/* ==== ls.c ==== */

extern RunCommand run_ls;
extern Flag ls_flags[];
/* Prints the keys that could complete the last word, or nothing.  May end the program silently. */
extern void complete_keys(const Command *command, int argc, char **argv);

/* ==== rusdctl.c: the commands ==== */

/* The most common commands come first. */
extern const Command commands[];
/* The names of the commands that exist under the name etcdutl, ending with NULL. */
extern const char *const offline_commands[];

extern RunCommand run_activity, run_cancel, run_compaction, run_defrag, run_del, run_elect,
	run_bootstrap, run_finish_upgrade, run_follow, run_force_new_cluster, run_member_declare,
	run_get, run_hashkv, run_choose, run_import, run_inspect, run_lock, run_locks, run_mirror,
	run_move_leader, run_options, run_put, run_report, run_salvage, run_verify, run_terminate,
	run_txn, run_undo_takeover, run_usage, run_watch;
extern Flag activity_flags[], cluster_flags[], compaction_flags[], defrag_flags[], delete_flags[],
	bootstrap_flags[], member_declare_flags[], elect_flags[], follow_flags[], hashkv_flags[],
	force_new_cluster_flags[], choose_flags[], import_flags[], inspect_flags[], lock_flags[],
	mirror_flags[], put_flags[], range_flags[], report_flags[], salvage_flags[], verify_flags[],
	txn_flags[], undo_takeover_flags[], usage_flags[], watch_flags[];
extern RunCommand run_history, run_recover, run_set_aside, run_snapshot_list;
extern Flag history_flags[], recover_flags[], set_aside_flags[], snapshot_list_flags[];
extern const Command alarm_group[], auth_group[], budget_group[], check_group[], completion_group[],
	downgrade_group[], endpoint_group[], lease_group[], member_group[], role_group[],
	snapshot_group[], user_group[];

/* ==== global.c: the options of all commands ==== */

extern Flag global_flags[];
/* Adds the options that exist only under the present program name. */
extern void global_flags_prepare(void);
extern const char *format_text; /* --write-out, not yet checked */
/*
 * Checks the options about endpoints, TLS and the user, and ends the program if one is wrong.  A
 * command that works on files must not call this: a backup is also restored on a machine that has
 * lost its certificates.
 */
extern void set_cluster(void);
/* These two do it for the second cluster of a command with options like --dest-cert. */
extern void set_tls(ConnectOptions *connect, bool insecure_transport);
extern void set_user(Access *access, const char *user, const char *password, const char *question);

/* ==== support.c: failing, memory, the program name, input ==== */

/*
 * Ends the program.  If standard output could not be written, the exit status is EXIT_IO instead of
 * `status`.  If it is a pipe that nobody reads any more, as in "get a --prefix | head -1", the
 * status is EXIT_NO_READER, and nothing is complained of.
 */
does_not_return extern void leave(int status);
/* Ends the program.  First flushes standard output, then prints "Error: ..." to standard error. */
does_not_return printf_like(2, 3) extern void ctl_fail(int status, const char *format, ...);
/* Flushes standard output and prints a line to standard error, so that the lines are in order. */
printf_like(1, 2) extern void ctl_complain(const char *format, ...);

/* The memory is zeroed and never NULL.  ctl_release() or the end of the program frees it. */
extern void *ctl_alloc(size_t size);
printf_like(1, 2) extern char *ctl_printf(const char *format, ...);
/*
 * ctl_release() frees everything allocated since ctl_mark(), also the answers to calls.  A command
 * that runs for ever must call both in each turn of its loop.
 */
extern const void *ctl_mark(void);
extern void ctl_release(const void *mark);
extern void ctl_keep(ProtobufCMessage *answer); /* until then */
/*
 * Runs `work` on each of `count` items of `size` bytes at once, in threads, and waits for all [ctl-20].
 * It may allocate, connect and call, but must not print or use the connection of ctl_call().  Call
 * ctl_know_password() first.
 */
extern void ctl_at_once(void (*work)(void *item), void *items, size_t count, size_t size);

/*
 * Was the program called as etcdctl?  Under this name it prints the same tables as etcdctl, because
 * scripts may read them.
 */
extern bool is_etcdctl(void);
/* Was it called as etcdutl?  Under this name it has only commands that work on files. */
extern bool is_etcdutl(void);
/* If `path` is standard input, no password is read from there.  `path` may be NULL. */
extern void reserve_input(const char *path, const char *use);
/*
 * Returns the next line of standard input.  If there is none, or if it is reserved or a terminal,
 * asks at the terminal without showing what is typed.  Ends the program if there is no terminal.
 */
extern const char *ask_password(const char *question);
/* Returns the first line of the file.  Ends the program if there is none. */
extern const char *read_password(const char *path);
/*
 * Reads a word in double quotes, with Go's escapes, and moves *at behind it.  Returns NULL if the
 * word is wrong.  The word may have NUL bytes in it, so its length is returned too.
 */
extern char *take_quoted(const char **at, size_t *length);
/* Returns the line without a byte order mark, which some editors put at the beginning of a file. */
extern const char *behind_mark(const char *line);
/* Reads a line without buffering.  Returns NULL at the end of the input. */
extern const char *user_take_line(int fd);

/* ==== errors.c: commands decide on these fields, and only print the texts ==== */

/* A failed call or connection attempt.  The text lives until ctl_release(). */
typedef struct CtlError
{
	const char *text;
	GrpcCode code;     /* the gRPC status code */
	Status status;     /* see server_status() */
	int exit_status;   /* for a command that ends with this error */
	bool is_etcd;      /* one of etcd's named errors, whose codes say little */
	bool is_transient; /* another endpoint or a later attempt may work [ctl-1] */
	bool is_tls_alert; /* only from http_get(): the server has refused the handshake */
} CtlError;

/* What the errors in a Status response say. */
typedef struct MemberErrors
{
	bool is_ill;          /* has an error other than no leader or another member's alarm */
	bool has_nospace;     /* some member has raised NOSPACE */
	bool has_own_nospace; /* this one has */
	bool is_disk_full;
	bool is_full;        /* at the quota, in a mode in which it clears the alarm itself */
	bool is_degraded;    /* is_full, and existing keys remain writable */
	const char *witness; /* the first error about the witness, or NULL */
	const char *unfit;   /* the first that makes it unfit to serve although reads work, or NULL */
} MemberErrors;

/* The log warnings that show a witness voting, or unable to. */
typedef enum WitnessWarning
{
	WARNING_SERVES_ALONE,
	WARNING_AWAITS_MEMBER,
	WARNING_WITNESS_AWAY,
	WARNING_WITNESS_PROBLEM,
	WARNING_OTHER
} WitnessWarning;

/* Returns the row of errlist.h for a text from any version of rusd or etcd, or RUSD_OK. */
extern Status server_status(const char *message);
/* As in etcdctl, etcd's named errors keep their text, and others begin with their gRPC code. */
extern CtlError ctl_rpc_error(GrpcCode code, const char *message);
/* Appends the text of another endpoint's error, unless it is a repetition. */
extern void ctl_error_append(CtlError *error, const CtlError *other);
extern MemberErrors member_errors(const Etcdserverpb__StatusResponse *response);
extern WitnessWarning witness_warning(const char *message);

/* ==== calls.c ==== */

/*
 * Asks for the password if it is missing.  The password may be the first line of standard input, so
 * call this before the command reads its own input.
 */
extern void ctl_know_password(Access *access);
/* Connects, and logs in if --user was given.  Like the calls below, returns NULL on failure. */
extern Client *ctl_open(const char *endpoint, CtlError *error);
/* Like ctl_open(), with another user, connection options and dial timeout. */
extern Client *ctl_open_as(Access *access, const char *endpoint, int64_t timeout_ns,
						   CtlError *error);
/* Replaces the client's token by a login with `method`. */
extern bool ctl_log_in(Client *client, const RpcMethod *method, const Access *access,
					   CtlError *error);
/* Has the server refused a request only because our token is too old? */
extern bool ctl_is_old_token(const Client *client, Status status);
/* Repeats the call if our token was refused.  The answer lives until ctl_release(). */
extern void *ctl_try(Client *client, const RpcMethod *method, const ProtobufCMessage *request,
					 CtlError *error);

/*
 * A connection to one of several endpoints, which are tried in rounds (CLIENT-6).  All zero selects
 * --endpoints and the global options.
 */
typedef struct Failover
{
	Access *access;
	char **endpoints;
	size_t count;
	bool is_impatient; /* as etcdctl: a timeout, or a learner as the only endpoint, ends a call */
	bool wants_whole_history; /* see client_want_whole_history() */
	Client *client;           /* may be NULL */
	size_t current;           /* the endpoint of `client`, or the next one to try */
	size_t failures;          /* in this round */
	size_t rounds;            /* that have failed */
	bool has_connected;       /* in this round */
	/* Of the round: the last failed call, or else all connection errors.  Transient if any was. */
	CtlError error;
	char text[8192];
} Failover;

/*
 * Returns f->client, connecting if necessary.  Returns NULL with f->error if a round has failed
 * permanently or after the deadline.  With a deadline of 0, it returns after each failed round.
 */
extern Client *failover_connect(Failover *f, int64_t deadline);
/* After failover_connect() has failed: was the password refused, with no endpoint left to wait for? */
extern bool failover_is_locked_out(const Failover *f);
/* Closes the connection, which has no open calls, and moves on to the next endpoint. */
extern void failover_drop(Failover *f, const CtlError *why);
/* Forgets earlier failures, because an endpoint has served. */
extern void failover_reset(Failover *f);
/* Like ctl_try(), but fails over as far as the method allows [ctl-1]. */
extern void *failover_call(Failover *f, const RpcMethod *method, const ProtobufCMessage *request,
						   int64_t deadline, CtlError *error);

/* One of many calls of a method. */
typedef struct Call
{
	const ProtobufCMessage *request;
	void *reply;    /* NULL until the call has succeeded */
	CtlError error; /* of the latest attempt, if `reply` is NULL */
} Call;

/* Like ctl_try() for each call that has no reply yet, but pipelined, and in no particular order. */
extern void ctl_try_all(Client *client, const RpcMethod *method, Call *calls, size_t count);
/*
 * Does that on the connection of the latest ctl_call(), if it is still open.  Use ctl_call() for the
 * calls that get no reply.
 */
extern void ctl_prefetch(const RpcMethod *method, Call *calls, size_t count);
/*
 * Like ctl_open(), but waits for a server that is still starting.  All these waits of a command end
 * together: --command-timeout after the first one has begun.
 */
extern Client *ctl_await(const char *endpoint, CtlError *error);
/* Makes one call to one endpoint, on a connection of its own. */
extern void *ctl_ask(const char *endpoint, const RpcMethod *method, const ProtobufCMessage *request,
					 CtlError *error);
/* The error if a server does not know a method that only rusd has. */
#define NOT_RUSD "the server does not support this command: it is not rusd, or too old"
/* Tries all endpoints until --command-timeout has passed.  On failure ends the program. */
extern void *ctl_call(const RpcMethod *method, const ProtobufCMessage *request);
/* ctl_call() to remove a member or set its URLs.  Warns if the declared list will reverse that. */
extern void *member_call_and_warn(const RpcMethod *method, const ProtobufCMessage *request,
								  uint64_t id, char *const *urls, size_t url_count);
/* Like ctl_call(), but returns NULL on failure. */
extern void *ctl_attempt(const RpcMethod *method, const ProtobufCMessage *request, CtlError *error);
/* Waits before a retry, and longer with each one [ctl-22]. */
extern void ctl_pause(void);

extern const RpcMethod range_method, put_method, delete_method, txn_method, compact_method,
	authenticate_method, status_method, hashkv_method, snapshot_method, defragment_method,
	alarm_method, move_leader_method, downgrade_method, member_list_method, member_add_method,
	member_remove_method, member_update_method, member_promote_method, lease_grant_method,
	lease_revoke_method, lease_time_method, lease_list_method, watch_method,
	lease_keep_alive_method, auth_enable_method, auth_disable_method, auth_status_method,
	user_add_method, user_delete_method, user_get_method, user_list_method, user_passwd_method,
	user_grant_role_method, user_revoke_role_method, role_add_method, role_delete_method,
	role_get_method, role_list_method, role_grant_method, role_revoke_method, follow_take_method,
	follow_login_method, follow_users_method, follow_roles_method, usage_method, activity_method,
	traffic_method, figures_method, cancel_method, terminate_method, upgrade_method,
	finish_upgrade_method, learner_add_method, declare_method, budget_set_method,
	budget_remove_method, budget_list_method, locks_method, revision_times_method;

/* ==== discovery.c ==== */

/*
 * Returns the endpoints from the SRV records of _etcd-client-ssl._tcp.DOMAIN as https:// URLs, then
 * those of _etcd-client._tcp.DOMAIN as http:// URLs.  If `suffix` is not "", the names begin with
 * _etcd-client-ssl-SUFFIX and _etcd-client-SUFFIX.  On failure returns NULL, and *error says why.
 */
extern char **discover_endpoints(const char *domain, const char *suffix, size_t *count,
								 const char **error);
/*
 * Gets a page over HTTP/1, with its headers.  Returns NULL if there was no answer within `timeout`
 * ns.
 */
extern const char *http_get(const char *endpoint, const char *path, ConnectOptions *options,
							int64_t timeout, CtlError *error);
/*
 * Call this if a program answers at the endpoint, but does not speak the protocol of the endpoint.
 * Returns a text that says which protocol it speaks, and how to write the endpoint.  Returns NULL
 * if that is not known.
 */
extern const char *diagnose_endpoint(const char *endpoint, ConnectOptions *options);

/* ==== support.c: interrupts and other programs ==== */

/*
 * Returns a descriptor that becomes readable, and stays so, when SIGINT, SIGTERM or SIGHUP comes.
 * After the first call, these signals do not end rusdctl any more.
 */
extern int interrupt_fd(void);

typedef struct Program
{
	pid_t pid;
	int fd; /* becomes readable, or is closed, when the program may have ended */
} Program;

/*
 * Starts a program from PATH with our environment.  `stdio` has its three standard descriptors; if
 * it is NULL, the program has our outputs and an empty input.  It gets `death_signal`, unless that
 * is 0, if this process dies.
 */
extern bool program_start(Program *program, char *const *argv, const int *stdio, int death_signal,
						  const char **error);
/* Call it again after program->fd has become readable, because another one may have ended. */
extern bool program_has_ended(const Program *program);
/*
 * Waits until the program ends, and returns its exit status, or -1 if a signal has ended it.  If
 * the status is not 0, *error says why, in Go's words.
 */
extern int program_end(Program *program, const char **error);

/* ==== offline.c: files and stopped members ==== */

/*
 * Prepares this process to run the server's code: fills `config` from the server flags, which end with
 * NULL, and opens the server log on standard error.  Ends the program if a flag is wrong.
 */
extern void offline_begin(const char *command, const char *log_level, const char *const *flags);

extern const DirFacts *data_facts(const char *directory);
/* Does it have the data of etcd, rather than of rusd?  Ends the program if it has neither. */
extern bool data_is_etcd(const char *directory);
extern const char *data_etcd_file(const char *directory);
/* `wal_dir` is the value of --wal-dir, or NULL if it was not given. */
extern const char *data_etcd_log(const char *directory, const char *wal_dir);
/* Ends the program if a member runs on the directory. */
extern void data_check_stopped(const char *directory);
/*
 * Returns the PID of the rusd that runs on the directory, 0 if none runs, and -1 if its PID is unknown
 * here.  Ends the program if that cannot be determined.
 */
extern pid_t data_find_server(const char *directory);
/* If `path` is where etcd would have its database in a rusd member, returns the data directory. */
extern const char *data_owning_db(const char *path);
/* Writes a snapshot of a stopped rusd member to a file.  Ends the program on failure. */
extern void data_export(const char *directory, int file);
/* `output` is the file that `take` writes, or -1. */
extern void data_export_to(const char *directory, void (*take)(Bytes data), int output);

/* Opens the file, and checks its digest if it has one.  Ends the program if anything is wrong. */
extern void dbfile_open(BoltFile *file, const char *path);

/* ==== snapshotsave.c ==== */

extern RunCommand run_snapshot_save;
extern Flag snapshot_save_flags[];

/*
 * Saves a snapshot of the server and returns 0.  `deadline` is a time of client_now().  If the
 * server fails or is too slow, returns an exit status and sets *why.  Ends the program if the file
 * cannot be written.
 */
extern int snapshot_fetch(Client *client, const char *path, int64_t deadline, CtlError *why);

/*
 * Creates PATH.part for snapshot_stream_write().  It is removed at exit, unless snapshot_finish() has
 * verified and renamed it.  Both end the program on failure.
 */
extern void snapshot_begin(const char *path);
extern void snapshot_finish(const char *path, bool may_replace);
/* Removes PATH.part now.  Async-signal-safe. */
extern void snapshot_discard(void);

/* ==== output.c ==== */

extern const char *yes_no(bool value);
/* Joins texts, and puts `between` between them.  Returns "" if there are no texts. */
extern const char *joined(char *const *texts, size_t count, const char *between);
/* These return a number as text.  lease_id() has 16 digits, as Go's %016x prints them. */
extern const char *hex_id(uint64_t id);
extern const char *lease_id(int64_t id);
extern const char *decimal(uint64_t number);
extern const char *signed_decimal(int64_t number);
extern const char *human_bytes(uint64_t bytes);
extern const char *go_duration(int64_t ns);
/* Returns bytes as a text in quotes, with the escapes of Go's %q. */
extern const char *quoted(const void *data, size_t length);

/* Prints any message in json or protobuf.  Returns false for the other formats. */
extern bool print_encoded(const ProtobufCMessage *message);
/*
 * If `delimited` is set, prints the length of the message as a varint first, so that readers can
 * separate several messages.
 */
extern void print_protobuf(const ProtobufCMessage *message, bool delimited);
/* Whether print_json() prints ids as texts in hexadecimal.  It is false at the beginning. */
extern bool ids_in_hex;
extern void print_json(const ProtobufCMessage *message);
extern void print_json_text(const char *text);

/* How the value of a field is written. */
typedef enum FieldKind
{
	FIELD_NUMBER,
	FIELD_SIGNED,
	FIELD_SIZE,  /* a number of bytes, which people see as 1.2 MB */
	FIELD_ID,    /* of a cluster or a member: people see it in hexadecimal */
	FIELD_LEASE, /* the same for a lease */
	FIELD_BOOL,
	FIELD_TEXT,
	FIELD_BYTES, /* a key, a value or any other text, in `bytes` */
	FIELD_WORD   /* a text that has no quotes in the format fields */
} FieldKind;

/*
 * One value of an answer, with its name in each format.  A format for which it has no name leaves
 * it out.
 */
typedef struct Field
{
	const char *column; /* its title in a table; also for the format simple */
	const char *name;   /* in the format fields */
	const char *json;
	FieldKind kind;
	uint64_t number;
	const char *text;
	ProtobufCBinaryData bytes;
} Field;

/* Prints fields one a line, for the format fields. */
extern void print_fields(const Field *fields, size_t count);
/* Prints fields as members of a JSON object, without the braces. */
extern void print_json_fields(const Field *fields, size_t count);
/* Prints an answer that has no message in the API.  In protobuf this is an error. */
extern void print_record(const Field *fields, size_t count);
/* The same, but the simple format has one line per field, which begins with its column title. */
extern void print_labeled(const Field *fields, size_t count);

/* The fields of the header of an answer. */
#define HEADER_FIELDS 4
extern void header_fields(Field fields[HEADER_FIELDS], const Etcdserverpb__ResponseHeader *header);
/*
 * Prints the header of an answer, and one more value.  Only for the formats fields and table.  If
 * the value has no name in a format, it is left out there.
 */
extern void print_header(const Etcdserverpb__ResponseHeader *header, Field more);
/*
 * Prints the answer to a change, whose first field is its header.  People see only the sentence,
 * others also `more`.
 */
extern void print_change(const void *reply, Field more, const char *sentence);

typedef struct Table
{
	const char **head;
	size_t columns;
	const char **cells; /* the texts of all cells, row by row */
	size_t rows;
	size_t room;
} Table;

/* Begins an empty table with these titles, which are not copied. */
extern Table table_begin(const char *const *head, size_t columns);
/* The same with the titles of the fields. */
extern Table table_for(const Field *fields, size_t count);
/* Adds a copy of a row.  The row must have as many cells as the table has columns. */
extern void table_add(Table *table, const char *const *row);
/* In the format fields, prints them, and an empty line.  In other formats adds them as a row. */
extern void table_add_fields(Table *table, const Field *fields, size_t count);
/* Returns a key or value as the text of a cell.  Bytes that would break the line become escapes. */
extern const char *table_bytes(ProtobufCBinaryData bytes);
/* The same for text, which --hex does not affect. */
extern const char *printable(const char *text);
/* The same, but keeps tabs and newlines, except a final one. */
extern const char *printable_lines(Bytes text);
/*
 * These print a table: with lines around it; in columns without lines, where cells of the last one
 * may be long; with commas between the cells, and without titles.
 */
extern void print_table(const Table *table);
extern void print_columns(const Table *table);
/* Prints it with lines around it in the format table, and as rows in the format simple. */
extern void print_answer(const Table *table);
/* Prints it with lines around it in the format table, and otherwise as columns. */
extern void print_for_people(const Table *table);

/* Prints a key or a value in the format simple. */
extern void print_bytes(ProtobufCBinaryData bytes);
/* Prints pairs in the formats simple, fields and table.  `prefix` stands before names of fields. */
extern void print_kvs(Mvccpb__KeyValue *const *kvs, size_t count, const char *prefix);
/*
 * Prints events in the formats simple, fields and table.  If an event has the previous version of
 * its key, that is printed too.
 */
extern void print_events(Mvccpb__Event *const *events, size_t count);
/* Returns "PUT" or "DELETE". */
extern const char *event_name(const Mvccpb__Event *event);

/* ==== words.c ==== */

typedef struct List
{
	void **items;
	size_t count;
	size_t room;
} List;

extern void append(List *list, void *item);
/*
 * Splits a line into words, which may be in 'single quotes' or, with escapes, in "double quotes".
 * A NULL ends the list, but is not counted.  Do not call this between ctl_mark() and ctl_release().
 */
extern bool split_words(const char *line, List *words);
/* Returns an argument, or a word of split_words(), with the NUL bytes that it may have in it. */
extern ProtobufCBinaryData word_bytes(const char *word);

/* ==== kv.c ==== */

/*
 * Returns the end of the range of all keys that begin with `key`.  Returns "\0" if the range has no
 * end.
 */
extern ProtobufCBinaryData prefix_end(ProtobufCBinaryData key);
/* Makes a range from KEY [RANGE_END], --prefix and --from-key.  A usage error ends the program. */
extern void key_range(int argc, char **argv, bool prefix, bool from_key, ProtobufCBinaryData *key,
					  ProtobufCBinaryData *end);
/* Makes the range of all keys that begin with `prefix`. */
extern void prefix_range(const char *prefix, ProtobufCBinaryData *key, ProtobufCBinaryData *end);
/*
 * Sets the options of get, put and del to their defaults.  Each line of a transaction has options of
 * its own.
 */
extern void reset_kv_flags(void);
extern void print_range(const Etcdserverpb__RangeResponse *r);

/* ==== endpoint.c ==== */

/* An endpoint to ask.  With --cluster its member is known too. */
typedef struct Endpoint
{
	const char *address;                /* is "" if the member has not started */
	const Etcdserverpb__Member *member; /* NULL without --cluster */
} Endpoint;

/*
 * The answers of several endpoints.  Each endpoint has either a reply or an error.  Both are NULL
 * if the endpoint has no address.
 */
typedef struct Answers
{
	const Endpoint *endpoints;
	const ProtobufCMessage **replies;
	const char **errors;
	size_t count;
	bool failed; /* at least one endpoint has not answered */
} Answers;

extern bool whole_cluster; /* whether --cluster was given */
/*
 * Returns --endpoints, or with --cluster the client URLs of all members.  If `all` is true, the
 * result also has an item for each member without a URL.
 */
extern Endpoint *chosen_endpoints(bool all, size_t *count);
/* Does this member only keep a vote? */
extern bool is_witness(const Etcdserverpb__Member *member);
/*
 * Ends the program if the command has arguments.  etcdctl ignores them, so scripts that name
 * servers there learn nothing about these servers.
 */
extern void expect_no_arguments(int argc, const char *command);
/*
 * Prints the answers in json or protobuf.  Returns false for the other formats.  In json, `name` is
 * the name of the field that has the answer of an endpoint.
 */
extern bool print_answers_encoded(const Answers *answers, const char *name);

typedef struct MemberLink
{
	/* the member, with the URL that was tried last, or its first URL if none was tried yet */
	Endpoint endpoint;
	Client *client; /* is NULL if there is no connection */
	size_t url;     /* index of the URL to try next, in the member's list */
} MemberLink;

/* Returns the members that have client URLs.  The list lives until ctl_release(). */
extern MemberLink *all_members(size_t *count);
/*
 * Sends a request to the member.  If the connection is lost, connects again.  To connect, it tries
 * each URL of the member in turn.
 */
extern void *ask_member(MemberLink *member, const RpcMethod *method,
						const ProtobufCMessage *request, CtlError *error);
/* The same with ctl_try_all(). */
extern void ask_member_all(MemberLink *member, const RpcMethod *method, Call *calls, size_t count);
/*
 * Asks all members at once.  The answer or error of a member has the same index as the member.
 */
extern Answers ask_members(MemberLink *members, size_t count, const RpcMethod *method,
						   const ProtobufCMessage *request);
/* Ends the program if no member has answered. */
extern void expect_reply(const Answers *answers);
/* Complains of each member that has not answered. */
extern void complain_of_members(const Answers *answers);
extern void close_members(MemberLink *members, size_t count);

/* `term` is the highest of all answers, and `lag` tells how many entries are not applied yet. */
extern const char *endpoint_state_of(const Etcdserverpb__StatusResponse *r, uint64_t term,
									 uint64_t lag);

extern const char *alarm_name(Etcdserverpb__AlarmType alarm);

/* ==== lease.c ==== */

/*
 * Renews a lease in another process, which ends with the lease or with the command.  `until` is the
 * time of client_now() at which the lease ends.  Call interrupt_fd() first: it blocks the signals
 * that would end that process.  Unless `is_patient`, a refused password ends it early.
 */
extern void keeper_start(Program *keeper, int64_t lease, int64_t until, bool is_patient);
/* Ends that process.  Returns false if the lease has already ended. */
extern bool keeper_end(Program *keeper);

/* ==== budget.c, for report.c ==== */

/* A limit of a budget. */
typedef struct BudgetRow
{
	const char *what; /* is limited */
	const char *limit;
	const char *used; /* is "" if nobody knows */
} BudgetRow;

#define BUDGET_ROWS_MAX 4
/* Returns how many limits there are. */
extern size_t budget_rows(const Rusdpb__Budget *budget, BudgetRow rows[BUDGET_ROWS_MAX]);

/* ==== usage.c, for report.c ==== */

/* Asks all members, and complains of each one that does not answer. */
extern Answers fetch_traffic(const Rusdpb__UsageRequest *usage);

/* The sum of the members' responses. */
typedef struct TrafficSums
{
	Rusdpb__TrafficSize total;
	List groups; /* of Rusdpb__TrafficSize, the heaviest first */
	List clients;
	uint64_t since_ms; /* UINT64_MAX if no member has responded */
} TrafficSums;

extern TrafficSums add_traffic(const Answers *answers);
/* Returns a duration with three or four digits, such as "250ms" or "2.204s". */
extern const char *rounded_duration(uint64_t ns);
/* Returns a time such as "21 Dec 01:00".  `ms` is in milliseconds since 1970. */
extern const char *time_text(uint64_t ms);
/* Returns a human-readable name for a prefix or a client. */
extern const char *traffic_name(const Rusdpb__TrafficSize *size);

#endif /* RUSDCTL_CTL_H */
