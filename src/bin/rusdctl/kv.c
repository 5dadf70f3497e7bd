/*
 * kv.c
 *	  The commands about keys: get, put, del, compaction, txn.
 *
 * src/bin/rusdctl/kv.c
 */
#include "rusd_fe.h"

#include <ctype.h>
#include <strings.h>
#include <unistd.h>

#include "base/utils/utf8.h"
#include "ctl.h"
#include "decoder.h"

/* ==== keys ==== */

/* ---- flags ---- */

static struct
{
	const char *consistency;
	const char *decoder;
	const char *order;
	const char *sort_by;
	int64_t limit;
	int64_t rev;
	int64_t min_create, max_create, min_mod, max_mod;
	bool prefix, from_key, keys_only, count_only, value_only, stream;
} get;

static struct
{
	const char *lease;
	bool prev_kv, ignore_value, ignore_lease;
} put;

static struct
{
	bool prefix, prev_kv, from_key, range;
} del;

static bool physical;

Flag range_flags[] = {
	{"consistency", FLAG_TEXT, &get.consistency, "linearizable (l) or serializable (s)", "\"l\"",
	 "l s"},
	{"count-only", FLAG_BOOL, &get.count_only, "print only the count; not with --write-out=simple"},
	{"decoder", FLAG_TEXT, &get.decoder, DECODER_HELP},
	{"from-key", FLAG_BOOL, &get.from_key, "select all keys greater than or equal to KEY"},
	{"keys-only", FLAG_BOOL, &get.keys_only, "omit the values"},
	{"limit", FLAG_INT, &get.limit, "maximum number of keys", "0: no limit"},
	{"max-create-rev", FLAG_INT, &get.max_create, "maximum create revision"},
	{"max-mod-rev", FLAG_INT, &get.max_mod, "maximum modification revision"},
	{"min-create-rev", FLAG_INT, &get.min_create, "minimum create revision"},
	{"min-mod-rev", FLAG_INT, &get.min_mod, "minimum modification revision"},
	{"order", FLAG_TEXT, &get.order, "ASCEND or DESCEND", "ASCEND", "ASCEND DESCEND"},
	{"prefix", FLAG_BOOL, &get.prefix, "select all keys with the prefix KEY"},
	{"print-value-only", FLAG_BOOL, &get.value_only,
	 "print only values; requires --write-out=simple"},
	{"rev", FLAG_INT, &get.rev, "read at this revision", "0: now"},
	{"sort-by", FLAG_TEXT, &get.sort_by, "CREATE, KEY, MODIFY, VALUE or VERSION", "KEY",
	 "CREATE KEY MODIFY VALUE VERSION"},
	{"stream", FLAG_BOOL, &get.stream,
	 "accepted for etcdctl compatibility; does not change the output"},
	{0}};

Flag put_flags[] = {
	{"ignore-lease", FLAG_BOOL, &put.ignore_lease, "keep the key's current lease"},
	{"ignore-value", FLAG_BOOL, &put.ignore_value, "keep the key's current value"},
	{"lease", FLAG_TEXT, &put.lease, "hexadecimal ID of the lease to attach", "\"0\""},
	{"prev-kv", FLAG_BOOL, &put.prev_kv, "print the previous key-value pair"},
	{0}};

Flag delete_flags[] = {
	{"from-key", FLAG_BOOL, &del.from_key, "select all keys greater than or equal to KEY"},
	{"prefix", FLAG_BOOL, &del.prefix, "select all keys with the prefix KEY"},
	{"prev-kv", FLAG_BOOL, &del.prev_kv, "print the deleted key-value pairs"},
	{"range", FLAG_BOOL, &del.range,
	 "accepted for etcdctl compatibility; RANGE_END needs no confirmation"},
	{0}};

Flag compaction_flags[] = {
	{"physical", FLAG_BOOL, &physical, "wait until old revisions are physically removed"}, {0}};

void
reset_kv_flags(void)
{
	memset(&get, 0, sizeof(get));
	memset(&put, 0, sizeof(put));
	memset(&del, 0, sizeof(del));
	get.consistency = "l";
	get.order = get.sort_by = "";
	put.lease = "0";
}

/* ---- requests ---- */

ProtobufCBinaryData
prefix_end(ProtobufCBinaryData key)
{
	uint8_t *end = ctl_alloc(key.len + 1);

	if (key.len > 0)
		memcpy(end, key.data, key.len);
	for (size_t n = key.len; n > 0; n--)
	{
		if (end[n - 1] < 0xff)
		{
			end[n - 1]++;
			return (ProtobufCBinaryData){n, end};
		}
	}
	end[0] = 0;
	return (ProtobufCBinaryData){1, end};
}

void
key_range(int argc, char **argv, bool prefix, bool from_key, ProtobufCBinaryData *key,
		  ProtobufCBinaryData *end)
{
	static uint8_t zero[1];

	if (prefix && from_key)
		ctl_fail(EXIT_BAD_ARGS,
				 "`--prefix` and `--from-key` cannot be set at the same time, choose one");
	if (argc > 1 && (prefix || from_key))
		ctl_fail(
			EXIT_BAD_ARGS,
			"too many arguments, only accept one argument when `--prefix` or `--from-key` is set");
	*key = word_bytes(argv[0]);
	if (argc > 1)
		*end = word_bytes(argv[1]);
	else if (prefix)
		*end = prefix_end(*key);
	else if (from_key)
		*end = (ProtobufCBinaryData){1, zero};
	if ((prefix || from_key) && key->len == 0)
		*key = (ProtobufCBinaryData){1, zero};
}

void
prefix_range(const char *prefix, ProtobufCBinaryData *key, ProtobufCBinaryData *end)
{
	char *text = ctl_printf("%s", prefix);

	key_range(1, &text, true, false, key, end);
}

/* Returns the index of `text` in `names`.  An error calls it `what`. */
static int
choice(const char *text, const char *const *names, const char *what)
{
	if (*text == '\0')
		return 0;
	for (int i = 0; names[i] != NULL; i++)
	{
		if (strcasecmp(text, names[i]) == 0)
			return i;
	}
	ctl_fail(EXIT_UNSUPPORTED, "bad sort %s %s", what, text);
}

/* These make requests for a command or a line of a transaction.  A usage error ends the program. */

static Etcdserverpb__RangeRequest *
make_range(int argc, char **argv)
{
	static const char *const orders[] = {"", "ASCEND", "DESCEND", NULL};
	/* in the order of Etcdserverpb__RangeRequest__SortTarget */
	static const char *const targets[] = {"KEY", "VERSION", "CREATE", "MODIFY", "VALUE", NULL};
	Etcdserverpb__RangeRequest *r = ctl_alloc(sizeof(*r));

	etcdserverpb__range_request__init(r);
	if (argc < 1 || argc > 2)
		ctl_fail(EXIT_BAD_ARGS,
				 "get command needs one argument as key and an optional argument as range_end");
	if (strcmp(get.consistency, "s") == 0)
		r->serializable = true;
	else if (strcmp(get.consistency, "l") != 0)
		ctl_fail(EXIT_UNSUPPORTED, "unknown consistency flag \"%s\"", get.consistency);
	key_range(argc, argv, get.prefix, get.from_key, &r->key, &r->range_end);
	if (get.keys_only && get.count_only)
		ctl_fail(EXIT_BAD_ARGS,
				 "`--keys-only` and `--count-only` cannot be set at the same time, choose one");
	r->sort_order = (Etcdserverpb__RangeRequest__SortOrder) choice(get.order, orders, "order");
	r->sort_target =
		(Etcdserverpb__RangeRequest__SortTarget) choice(get.sort_by, targets, "target");
	/* The server returns keys in this order anyway, and has less work if we do not ask for it. */
	if (r->sort_target == ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__KEY &&
		r->sort_order == ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__ASCEND)
		r->sort_order = ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__NONE;
	r->limit = get.limit;
	r->revision = Max(get.rev, 0);
	r->keys_only = get.keys_only;
	r->count_only = get.count_only;
	r->min_create_revision = get.min_create;
	r->max_create_revision = get.max_create;
	r->min_mod_revision = get.min_mod;
	r->max_mod_revision = get.max_mod;
	return r;
}

/* Reads standard input to its end. */
static ProtobufCBinaryData
kv_read_input(void)
{
	size_t room = 1 << 16;
	ProtobufCBinaryData all = {0, ctl_alloc(room)};

	/* A pipe cannot be read again, so fail for a missing password first. */
	reserve_input("/dev/stdin", "the value");
	if (!isatty(STDIN_FILENO))
		ctl_know_password(&ctl.access);
	for (;;)
	{
		size_t n = fread(all.data + all.len, 1, room - all.len, stdin);
		uint8_t *larger;

		all.len += n;
		if (n == 0)
			break;
		if (all.len < room)
			continue;
		larger = ctl_alloc(room * 2);
		memcpy(larger, all.data, all.len);
		all.data = larger;
		room *= 2;
	}
	if (ferror(stdin))
		ctl_fail(EXIT_IO, "could not read standard input: %s", strerror(errno));
	return all;
}

/* If `reads_input` is true, a missing value is read from standard input. */
static Etcdserverpb__PutRequest *
make_put(int argc, char **argv, bool reads_input)
{
	Etcdserverpb__PutRequest *r = ctl_alloc(sizeof(*r));
	const char *why;

	etcdserverpb__put_request__init(r);
	if (argc < 1 || argc > 2)
		ctl_fail(EXIT_BAD_ARGS, "put command needs 1 argument and input from stdin or 2 arguments");
	if (put.ignore_value && argc > 1)
		ctl_fail(EXIT_BAD_ARGS, "put command needs only 1 argument when 'ignore-value' is set");
	r->key = word_bytes(argv[0]);
	if (argc > 1)
		r->value = word_bytes(argv[1]);
	else if (!put.ignore_value)
	{
		if (reads_input)
			r->value = kv_read_input();
		if (r->value.len == 0)
			ctl_fail(EXIT_BAD_ARGS,
					 "put command needs 1 argument and input from stdin or 2 arguments");
	}
	if (!parse_int(put.lease, 16, &r->lease, &why))
		ctl_fail(EXIT_BAD_ARGS, "bad lease ID (%s), expecting ID in Hex", why);
	r->prev_kv = put.prev_kv;
	r->ignore_value = put.ignore_value;
	r->ignore_lease = put.ignore_lease;
	return r;
}

static Etcdserverpb__DeleteRangeRequest *
make_delete(int argc, char **argv)
{
	Etcdserverpb__DeleteRangeRequest *r = ctl_alloc(sizeof(*r));

	etcdserverpb__delete_range_request__init(r);
	if (argc < 1 || argc > 2)
		ctl_fail(EXIT_BAD_ARGS,
				 "del command needs one argument as key and an optional argument as range_end");
	key_range(argc, argv, del.prefix, del.from_key, &r->key, &r->range_end);
	r->prev_kv = del.prev_kv;
	return r;
}

/* ---- answers, in the formats simple, fields and table ---- */

void
print_range(const Etcdserverpb__RangeResponse *r)
{
	const Field end[] = {{NULL, "More", NULL, FIELD_BOOL, r->more},
						 {"COUNT", "Count", NULL, FIELD_SIGNED, (uint64_t) r->count}};

	if (ctl.format == OUTPUT_TABLE && r->n_kvs == 0)
	{
		print_header(r->header, end[1]);
		return;
	}
	if (ctl.format == OUTPUT_FIELDS)
		print_header(r->header, (Field){0});
	print_kvs(r->kvs, r->n_kvs, "");
	if (ctl.format == OUTPUT_FIELDS)
		print_fields(end, lengthof(end));
}

static void
print_put(const Etcdserverpb__PutResponse *r)
{
	if (ctl.format == OUTPUT_SIMPLE)
		puts("OK");
	else
		print_header(r->header, (Field){0});
	if (r->prev_kv != NULL)
		print_kvs(&r->prev_kv, 1, "Prev");
}

static void
print_delete(const Etcdserverpb__DeleteRangeResponse *r)
{
	if (ctl.format == OUTPUT_SIMPLE)
		printf("%" PRId64 "\n", r->deleted);
	else
		print_header(r->header,
					 (Field){"DELETED", "Deleted", NULL, FIELD_SIGNED, (uint64_t) r->deleted});
	if (r->n_prev_kvs > 0)
		print_kvs(r->prev_kvs, r->n_prev_kvs, "Prev");
}

/* ---- commands ---- */

int
run_get(int argc, char **argv)
{
	const Etcdserverpb__RangeRequest *request = make_range(argc, argv);
	char **decoder = decoder_of(get.decoder);
	Etcdserverpb__RangeResponse reply;
	List decoded = {0};

	if (get.count_only && ctl.format == OUTPUT_SIMPLE)
		ctl_fail(EXIT_BAD_ARGS,
				 "--count-only is only for `--write-out=fields` and `--write-out=json`");
	if (get.value_only && ctl.format != OUTPUT_SIMPLE)
		ctl_fail(EXIT_BAD_ARGS, "print-value-only is only for `--write-out=simple`");
	if (decoder != NULL && (get.keys_only || get.count_only))
		ctl_fail(EXIT_BAD_ARGS, "--decoder cannot be used with --keys-only or --count-only");
	reply = *(Etcdserverpb__RangeResponse *) ctl_call(&range_method, &request->base);
	for (size_t i = 0; ctl.format == OUTPUT_SIMPLE && i < reply.n_kvs && !ferror(stdout); i++)
	{
		const void *mark = ctl_mark();
		const Mvccpb__KeyValue *kv =
			decoder != NULL ? decoded_kv(decoder, reply.kvs[i]) : reply.kvs[i];

		if (!get.value_only)
			print_bytes(kv->key);
		print_bytes(kv->value);
		ctl_release(mark);
	}
	for (size_t i = 0; ctl.format != OUTPUT_SIMPLE && decoder != NULL && i < reply.n_kvs; i++)
		append(&decoded, decoded_kv(decoder, reply.kvs[i]));
	if (decoded.count > 0)
		reply.kvs = (Mvccpb__KeyValue **) decoded.items;
	if (ctl.format != OUTPUT_SIMPLE && !print_encoded(&reply.base))
		print_range(&reply);
	decoder_finish();
	return 0;
}

int
run_put(int argc, char **argv)
{
	const Etcdserverpb__PutRequest *request = make_put(argc, argv, true);
	const Etcdserverpb__PutResponse *reply = ctl_call(&put_method, &request->base);

	if (!print_encoded(&reply->base))
		print_put(reply);
	return 0;
}

int
run_del(int argc, char **argv)
{
	const Etcdserverpb__DeleteRangeRequest *request = make_delete(argc, argv);
	const Etcdserverpb__DeleteRangeResponse *reply = ctl_call(&delete_method, &request->base);

	if (!print_encoded(&reply->base))
		print_delete(reply);
	return 0;
}

int
run_compaction(int argc, char **argv)
{
	Etcdserverpb__CompactionRequest request = ETCDSERVERPB__COMPACTION_REQUEST__INIT;
	const char *why;

	if (argc != 1)
		ctl_fail(EXIT_BAD_ARGS, "compaction command needs 1 argument");
	if (!parse_int(argv[0], 10, &request.revision, &why))
		ctl_fail(EXIT_ERROR, "%s", why);
	request.physical = physical;
	print_change(ctl_call(&compact_method, &request.base),
				 (Field){"COMPACTED", "Compacted", NULL, FIELD_SIGNED, (uint64_t) request.revision},
				 ctl_printf("compacted revision %" PRId64, request.revision));
	return 0;
}

/* ==== transactions ==== */

/*
 *   compares      value("k") = "v"      one a line; also version, create, mod, lease; = != < >
 *   (empty line)
 *   success       put k v               get, put, del lines with the flags of these commands
 *   (empty line)
 *   failure       get k
 *   (empty line)
 */

static bool interactive;

Flag txn_flags[] = {
	{"interactive", FLAG_BOOL, &interactive, "prompt for each block", .letter = 'i'}, {0}};

/* ---- lines ---- */

/*
 * Returns the next line, without a byte order mark and without the blanks around the text.  Returns
 * NULL for an empty line, which ends a block.
 */
static char *
read_line(void)
{
	char *line = NULL;
	size_t room = 0;
	ssize_t length = getline(&line, &room, stdin);
	char *kept;
	char *start;

	if (length <= 0 || line[length - 1] != '\n')
	{
		free(line);
		ctl_fail(EXIT_INVALID_INPUT, "EOF (each of the three blocks ends with an empty line)");
	}
	if (strlen(line) != (size_t) length)
	{
		free(line);
		ctl_fail(EXIT_INVALID_INPUT,
				 "a line contains a NUL byte (if the text is UTF-16, save it as UTF-8)");
	}
	kept = ctl_printf("%s", behind_mark(line));
	free(line);
	for (start = kept; isspace((unsigned char) *start); start++)
		;
	length = (ssize_t) strlen(start);
	while (length > 0 && isspace((unsigned char) start[length - 1]))
		start[--length] = '\0';
	return length > 0 ? start : NULL;
}

/* Sets which property of the key is compared, and the value to compare it with. */
static void
set_target(Etcdserverpb__Compare *c, const char *line, const char *target,
		   ProtobufCBinaryData value)
{
	static const struct
	{
		const char *name, *short_name;
		Etcdserverpb__Compare__CompareTarget target;
		Etcdserverpb__Compare__TargetUnionCase member;
	} known[] = {{"version", "ver", ETCDSERVERPB__COMPARE__COMPARE_TARGET__VERSION,
				  ETCDSERVERPB__COMPARE__TARGET_UNION_VERSION},
				 {"create", "c", ETCDSERVERPB__COMPARE__COMPARE_TARGET__CREATE,
				  ETCDSERVERPB__COMPARE__TARGET_UNION_CREATE_REVISION},
				 {"mod", "m", ETCDSERVERPB__COMPARE__COMPARE_TARGET__MOD,
				  ETCDSERVERPB__COMPARE__TARGET_UNION_MOD_REVISION},
				 {"value", "val", ETCDSERVERPB__COMPARE__COMPARE_TARGET__VALUE,
				  ETCDSERVERPB__COMPARE__TARGET_UNION_VALUE},
				 {"lease", "lease", ETCDSERVERPB__COMPARE__COMPARE_TARGET__LEASE,
				  ETCDSERVERPB__COMPARE__TARGET_UNION_LEASE}};
	bool is_lease = strcmp(target, "lease") == 0;
	const char *text = (const char *) value.data;
	const char *why;
	size_t i = 0;

	while (i < lengthof(known) && strcmp(target, known[i].name) != 0 &&
		   strcmp(target, known[i].short_name) != 0)
		i++;
	if (i == lengthof(known))
		ctl_fail(EXIT_INVALID_INPUT, "malformed comparison: %s (unknown target %s)", line, target);
	c->target = known[i].target;
	c->target_union_case = known[i].member;
	if (c->target == ETCDSERVERPB__COMPARE__COMPARE_TARGET__VALUE)
		c->value = value;
	/* All numbers have the same place in the union. */
	else if (strlen(text) != value.len || !parse_int(text, is_lease ? 16 : 10, &c->version, &why))
		ctl_fail(EXIT_INVALID_INPUT, "invalid txn compare request: %s", line);
}

static void
skip_blanks(const char **at)
{
	while (isspace((unsigned char) **at))
		(*at)++;
}

/* In backquotes a backslash means nothing.  If the text is wrong, `data` is NULL. */
static ProtobufCBinaryData
take_bytes(const char **at)
{
	ProtobufCBinaryData text = {0};
	const char *end;

	if (**at != '`')
	{
		text.data = (uint8_t *) take_quoted(at, &text.len);
		return text;
	}
	end = strchr(*at + 1, '`');
	if (end != NULL)
	{
		text.len = (size_t) (end - *at) - 1;
		text.data = (uint8_t *) ctl_printf("%.*s", (int) text.len, *at + 1);
		*at = end + 1;
	}
	return text;
}

static Etcdserverpb__Compare *
parse_compare(const char *line)
{
	/* in the order of Etcdserverpb__Compare__CompareResult */
	static const char *const operators[] = {"=", ">", "<", "!="};
	Etcdserverpb__Compare *c = ctl_alloc(sizeof(*c));
	size_t target = strcspn(line, "(");
	const char *at = line + target;
	ProtobufCBinaryData key = {0};
	ProtobufCBinaryData value = {0};
	size_t length = 0;
	size_t result;

	etcdserverpb__compare__init(c);
	if (*at == '(')
	{
		at++;
		key = take_bytes(&at);
	}
	if (key.data != NULL && *at == ')')
	{
		at++;
		skip_blanks(&at);
		length = strcspn(at, " \t\"`");
		for (result = 0; result < lengthof(operators); result++)
		{
			if (strlen(operators[result]) == length && strncmp(at, operators[result], length) == 0)
				break;
		}
		if (length > 0 && result == lengthof(operators))
			ctl_fail(EXIT_INVALID_INPUT, "malformed comparison: %s (unknown operator %.*s)", line,
					 (int) length, at);
		c->result = (Etcdserverpb__Compare__CompareResult) result;
		at += length;
		skip_blanks(&at);
		if (length > 0)
			value = take_bytes(&at);
	}
	if (value.data == NULL || *at != '\0')
		ctl_fail(EXIT_INVALID_INPUT,
				 "malformed comparison: %s; expected TARGET(\"KEY\") OPERATOR \"VALUE\"", line);
	c->key = key;
	set_target(c, line, ctl_printf("%.*s", (int) target, line), value);
	return c;
}

/* ---- operations ---- */

static Etcdserverpb__RequestOp *
parse_operation(const char *line)
{
	Etcdserverpb__RequestOp *op = ctl_alloc(sizeof(*op));
	List words = {0};
	int argc;
	char **argv;
	Flag *flags;
	const char *why;

	etcdserverpb__request_op__init(op);
	if (!split_words(line, &words) || words.count < 2)
		ctl_fail(EXIT_INVALID_INPUT, "invalid txn request: %s", line);
	argv = (char **) words.items + 1;
	argc = (int) words.count - 1;
	if (strcmp(words.items[0], "get") == 0)
		flags = range_flags;
	else if (strcmp(words.items[0], "put") == 0)
		flags = put_flags;
	else if (strcmp(words.items[0], "del") == 0)
		flags = delete_flags;
	else
		ctl_fail(EXIT_INVALID_INPUT, "invalid txn request: %s", line);
	reset_kv_flags();
	if (!options_parse(&argc, argv, flags, NULL, &why))
		ctl_fail(EXIT_INVALID_INPUT, "invalid txn request: %s (%s)", line, why);
	if (get.decoder != NULL)
		ctl_fail(EXIT_INVALID_INPUT, "invalid txn request: %s (txn has no --decoder)", line);
	if (flags == range_flags)
	{
		op->request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE;
		op->request_range = make_range(argc, argv);
	}
	else if (flags == put_flags)
	{
		op->request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
		/* Standard input has the rest of the transaction, and no value. */
		op->request_put = make_put(argc, argv, false);
	}
	else
	{
		op->request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE;
		op->request_delete_range = make_delete(argc, argv);
	}
	return op;
}

/* ---- the command ---- */

static void
prompt(const char *text)
{
	if (!interactive)
		return;
	puts(text);
	fflush(stdout);
}

static List
read_operations(const char *question)
{
	List list = {0};
	const char *line;

	prompt(question);
	while ((line = read_line()) != NULL)
		append(&list, parse_operation(line));
	return list;
}

int
run_txn(int argc, char **argv)
{
	Etcdserverpb__TxnRequest request = ETCDSERVERPB__TXN_REQUEST__INIT;
	const Etcdserverpb__TxnResponse *reply;
	List compares = {0};
	List success;
	List failure;
	const char *line;

	(void) argv;
	if (argc != 0)
		ctl_fail(EXIT_BAD_ARGS, "txn command does not accept argument");
	ctl_know_password(&ctl.access);
	prompt("compares:");
	while ((line = read_line()) != NULL)
		append(&compares, parse_compare(line));
	success = read_operations("success requests (get, put, del):");
	failure = read_operations("failure requests (get, put, del):");
	request.n_compare = compares.count;
	request.compare = (Etcdserverpb__Compare **) compares.items;
	request.n_success = success.count;
	request.success = (Etcdserverpb__RequestOp **) success.items;
	request.n_failure = failure.count;
	request.failure = (Etcdserverpb__RequestOp **) failure.items;
	reply = ctl_call(&txn_method, &request.base);
	if (print_encoded(&reply->base))
		return 0;
	if (ctl.format == OUTPUT_SIMPLE)
		puts(reply->succeeded ? "SUCCESS" : "FAILURE");
	else
		print_header(reply->header,
					 (Field){"SUCCEEDED", "Succeeded", NULL, FIELD_BOOL, reply->succeeded != 0});
	for (size_t i = 0; i < reply->n_responses; i++)
	{
		const Etcdserverpb__ResponseOp *op = reply->responses[i];

		if (ctl.format == OUTPUT_SIMPLE)
			putchar('\n');
		if (op->response_case == ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_RANGE)
			print_range(op->response_range);
		else if (op->response_case == ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_PUT)
			print_put(op->response_put);
		else if (op->response_case == ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_DELETE_RANGE)
			print_delete(op->response_delete_range);
	}
	return 0;
}
