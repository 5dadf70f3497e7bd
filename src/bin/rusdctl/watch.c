/*
 * watch.c
 *	  Watches that go on after a lost connection, and the command watch.
 *
 * src/bin/rusdctl/watch.c
 */
#include "rusd_fe.h"

#include <unistd.h>

#include "ctl.h"
#include "decoder.h"
#include "watcher.h"

/* ==== watches ==== */

/*
 * All watches use one stream.  The server answers the requests for watches in their order.  So an
 * answer with `created` belongs to the first watch that has none yet.  It contains an id, which is
 * also in all later answers for that watch.
 */

static struct
{
	Failover failover;
	Rpc *stream; /* NULL: none is open */
	Watch *first;
	ProtobufCMessage *answer;
	/* the watch for which an answer about progress is reported next, or NULL */
	Watch *rest;

	int64_t warn_at;    /* if no endpoint has served by then; 0 before the first attempt */
	bool has_served;    /* an endpoint has served at least once */
	bool is_serving;    /* this one has */
	bool asks_progress; /* ask_progress() waits until the watches are confirmed */
	bool is_renewed;    /* we have got a new token since the last watch was created */
} all;

/* ---- requests ---- */

static void
watcher_ask(Watch *watch)
{
	Etcdserverpb__WatchRequest r = ETCDSERVERPB__WATCH_REQUEST__INIT;
	Etcdserverpb__WatchCreateRequest create = watch->request;

	watch->state = WATCH_ASKED;
	/*
	 * A watch without events would stay at its old revision.  Once that is compacted, the watch
	 * could not go on after a lost connection.  So the server must always tell the progress from
	 * time to time.  Unlike the answers to ask_progress(), these messages never overtake
	 * events, whatever the version of etcd.
	 */
	create.progress_notify = !watch->is_plain;
	r.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST;
	r.create_request = &create;
	rpc_send(all.stream, &r.base);
}

static void
cancel(int64_t id)
{
	Etcdserverpb__WatchRequest r = ETCDSERVERPB__WATCH_REQUEST__INIT;
	Etcdserverpb__WatchCancelRequest which = ETCDSERVERPB__WATCH_CANCEL_REQUEST__INIT;

	which.watch_id = id;
	r.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CANCEL_REQUEST;
	r.cancel_request = &which;
	rpc_send(all.stream, &r.base);
}

void
watcher_add(Watch *watch)
{
	Watch **last = &all.first;

	while (*last != NULL)
		last = &(*last)->next;
	*last = watch;
	if (all.stream != NULL)
		watcher_ask(watch);
}

/*
 * Asks the server up to which revision it has sent all events.  watcher_next() returns the answer
 * once for each watch, as news without events.
 */
static void
ask_progress(void)
{
	Etcdserverpb__WatchRequest r = ETCDSERVERPB__WATCH_REQUEST__INIT;
	Etcdserverpb__WatchProgressRequest nothing = ETCDSERVERPB__WATCH_PROGRESS_REQUEST__INIT;
	const Watch *w = all.first;

	while (w != NULL && w->state == WATCH_CREATED)
		w = w->next;
	/* A server may leave the question unanswered while a watch is new. */
	all.asks_progress = all.first != NULL && (all.stream == NULL || w != NULL);
	if (all.asks_progress || all.stream == NULL)
		return;
	r.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_PROGRESS_REQUEST;
	r.progress_request = &nothing;
	rpc_send(all.stream, &r.base);
}

/* ---- connections ---- */

/*
 * Tries each endpoint at most once, and sends the requests for all watches.  Warns once per outage,
 * but not within the first --command-timeout, because servers may be starting.
 */
static void
watch_connect(void)
{
	Failover *f = &all.failover;

	if (all.warn_at == 0)
		all.warn_at = client_now() + ctl.command_timeout;
	if (failover_connect(f, 0) != NULL)
	{
		if ((all.stream = rpc_open(f->client, &watch_method)) == NULL)
			ctl_fail(EXIT_ERROR, "out of memory");
		for (Watch *w = all.first; w != NULL; w = w->next)
		{
			w->is_plain = false;
			watcher_ask(w);
		}
	}
	else if (all.has_served ? failover_is_locked_out(f) : !f->error.is_transient)
	{
		if (all.first->fail != NULL)
			all.first->fail(EXIT_BAD_CONNECTION, f->error.text);
		ctl_fail(EXIT_BAD_CONNECTION, "%s", f->error.text);
	}
	else if (all.has_served ? f->rounds == 1 : client_now() >= all.warn_at)
	{
		ctl_complain("no endpoint is available for the watch: retrying (%s)", f->error.text);
		all.warn_at = INT64_MAX;
	}
}

static void
watcher_disconnect(const CtlError *why)
{
	rpc_close(all.stream);
	all.stream = NULL;
	failover_drop(&all.failover, why);
	if (all.is_serving || all.first == NULL)
		failover_reset(&all.failover);
	/* Otherwise failover_connect() pauses after the round. */
	if (all.is_serving && all.first != NULL)
		ctl_pause();
	all.is_serving = false;
}

/* ---- news ---- */

static void
end_watch(Watch *watch)
{
	Watch **place = &all.first;

	while (*place != watch)
		place = &(*place)->next;
	*place = watch->next;
	watch->next = NULL;
	watch->state = WATCH_OVER;
}

/*
 * Returns true if the server has refused an old token.  The program then connects again, which
 * brings a new token.  Returns false if the server has refused the new token too.
 */
static bool
wants_new_token(Status status)
{
	if (all.is_renewed || !ctl_is_old_token(all.failover.client, status))
		return false;
	all.is_renewed = true;
	return true;
}

/* Returns true if watcher_next() must go on with the next endpoint. */
static bool
goes_on_elsewhere(GrpcCode code, const char *why)
{
	const void *mark = ctl_mark();
	CtlError error = ctl_rpc_error(code, why);

	/* Like a read, a watch does not wait for the promotion of its only endpoint. */
	if ((error.status == RUSD_NOT_SUPPORTED_FOR_LEARNER && all.failover.count == 1) ||
		(!error.is_transient && !wants_new_token(error.status)))
		return false;
	watcher_disconnect(&error);
	ctl_release(mark);
	return true;
}

static Watch *
find_watch(const Etcdserverpb__WatchResponse *r)
{
	Watch *w = all.first;

	while (w != NULL && (r->created ? w->state != WATCH_ASKED
									: w->state != WATCH_CREATED || w->id != r->watch_id))
		w = w->next;
	return w;
}

/* After a new connection the watch continues behind `revision`. */
static void
watcher_advance(Watch *watch, int64_t revision)
{
	watch->request.start_revision = Max(watch->request.start_revision, revision + 1);
}

/* Drops events that were reported before.  Returns false if none is left. */
static bool
watch_take_events(Watch *watch, Etcdserverpb__WatchResponse *r)
{
	size_t known = 0;

	while (known < r->n_events &&
		   r->events[known]->kv->mod_revision < watch->request.start_revision)
		protobuf_c_message_free_unpacked(&r->events[known++]->base, NULL);
	r->n_events -= known;
	memmove(r->events, r->events + known, r->n_events * sizeof(*r->events));
	if (r->n_events > 0)
		watcher_advance(watch, r->events[r->n_events - 1]->kv->mod_revision);
	return r->n_events > 0;
}

/* Handles one answer of the server.  Returns false if there is nothing to report to the caller. */
static bool
watch_take_answer(WatchNews *news, Etcdserverpb__WatchResponse *r)
{
	Watch *watch = find_watch(r);

	*news = (WatchNews){watch, r, NULL};
	if (watch == NULL || r->header == NULL)
		return false;
	if (r->canceled && wants_new_token(server_status(r->cancel_reason)))
	{
		watcher_disconnect(&(CtlError){r->cancel_reason});
		return false;
	}
	if (r->canceled)
	{
		if (!r->created) /* the server keeps the id of the watch until we cancel it (CLIENT-16) */
			cancel(watch->id);
		/* The texts are etcdctl's. */
		news->over = r->compact_revision != 0
						 ? "etcdserver: mvcc: required revision has been compacted"
					 : r->cancel_reason[0] != '\0'
						 ? ctl_printf("%s", r->cancel_reason)
						 : "etcdserver: mvcc: required revision is a future revision";
		end_watch(watch);
		/* After a recovery, asking for progress alone ends a watch [rpc-35]. */
		if (r->compact_revision != 0 && !watch->request.progress_notify && !watch->is_plain)
		{
			watch->is_plain = true;
			watcher_add(watch);
			return false;
		}
	}
	else if (r->created)
	{
		all.has_served = all.is_serving = true;
		all.is_renewed = false;
		watch->state = WATCH_CREATED;
		watch->id = r->watch_id;
		/*
		 * If the user has given no start revision, the watch begins after the revision of this answer.
		 * Like etcd, the server may still send a few older events.  watch_take_events() drops them,
		 * so that the user never sees events from before the watch.
		 */
		if (watch->request.start_revision == 0)
			watch->request.start_revision = r->header->revision + 1;
	}
	if (all.asks_progress)
		ask_progress();
	if (r->canceled || r->created)
		return r->canceled;
	if (r->n_events > 0)
		return watch_take_events(watch, r);
	watcher_advance(watch, r->header->revision);
	return watch->request.progress_notify;
}

/*
 * The server sends one answer about the progress of all watches.  This function reports it for the
 * next watch.  Returns false if it was already reported for every watch.
 *
 * A watch does not continue behind that revision after a new connection.  An older etcd sends such an
 * answer although some events are still missing.
 */
static bool
tell_next(WatchNews *news)
{
	const Etcdserverpb__WatchResponse *r = (Etcdserverpb__WatchResponse *) all.answer;

	while (all.rest != NULL && all.rest->state != WATCH_CREATED)
		all.rest = all.rest->next;
	if (all.rest == NULL)
		return false;
	*news = (WatchNews){all.rest, r, NULL};
	all.rest = all.rest->next;
	return true;
}

bool
watcher_next(WatchNews *news, struct pollfd *others, size_t other_count)
{
	static const Etcdserverpb__WatchResponse ended = ETCDSERVERPB__WATCH_RESPONSE__INIT;
	GrpcCode code;
	const char *why;

	while (all.rest == NULL || !tell_next(news))
	{
		if (all.answer != NULL)
			protobuf_c_message_free_unpacked(all.answer, NULL);
		all.answer = all.stream != NULL ? rpc_next_message(all.stream) : NULL;
		if (all.answer != NULL)
		{
			Etcdserverpb__WatchResponse *r = (Etcdserverpb__WatchResponse *) all.answer;

			if (r->watch_id == -1 && !r->created)
				all.rest = all.first;
			else if (watch_take_answer(news, r))
				return true;
		}
		else if (all.first == NULL)
		{
			if (other_count > 0)
				/* if a signal interrupts poll(), the caller calls this again */
				(void) poll(others, other_count, -1);
			return false;
		}
		else if (all.stream == NULL)
		{
			watch_connect();
			if (other_count > 0 && poll(others, other_count, 0) > 0)
				return false;
		}
		else if (!rpc_ended(all.stream, &code, &why))
		{
			client_wait(all.failover.client, others, other_count, INT64_MAX);
			for (size_t i = 0; i < other_count; i++)
				if (others[i].revents != 0)
					return false;
		}
		else if (!goes_on_elsewhere(code, why))
		{
			*news = (WatchNews){all.first, &ended, ctl_rpc_error(code, why).text};
			end_watch(all.first);
			if (all.first == NULL)
				watcher_disconnect(&(CtlError){news->over});
			return true;
		}
	}
	return true;
}

/* ==== the command ==== */

/*
 * With -i it reads lines from standard input that ask for more watches, while the others go on.
 */

static struct
{
	int64_t revision;
	bool interactive, prefix, prev_kv, progress;
	const char *decoder;
	char **program; /* NULL: none */
} asked;

Flag watch_flags[] = {
	{"decoder", FLAG_TEXT, &asked.decoder, DECODER_HELP},
	{"interactive", FLAG_BOOL, &asked.interactive,
	 "read lines \"watch [OPTIONS] KEY...\" and \"progress\"", .letter = 'i'},
	{"prefix", FLAG_BOOL, &asked.prefix, "select all keys with the prefix KEY"},
	{"prev-kv", FLAG_BOOL, &asked.prev_kv, "also print the previous key-value pair"},
	{"progress-notify", FLAG_BOOL, &asked.progress, "request periodic progress notifications"},
	{"rev", FLAG_INT, &asked.revision, "revision to start from", "0: from now on"},
	{"", FLAG_PROGRAM, &asked.program,
	 "run for each event, with ETCD_WATCH_KEY, _VALUE, _EVENT_TYPE and _REVISION set"},
	{0}};

/* ---- making a watch ---- */

/*
 * Reads the key and the range end from environment variables.  A missing variable counts as "".
 * Returns how many of the two are not "".
 */
static int
read_variables(char **range)
{
	const char *name;
	const char *key = options_variable("watch-key", &name);
	const char *end;

	range[0] = ctl_printf("%s", key);
	end = options_variable("watch-range-end", &name);
	range[1] = ctl_printf("%s", end);
	if (*key == '\0' && *end != '\0')
		ctl_fail(EXIT_BAD_ARGS, "ETCDCTL_WATCH_KEY is empty but got %s=%s", name,
				 quoted(end, strlen(end)));
	return (*key != '\0') + (*end != '\0');
}

/* Does not end the program if the arguments are wrong: with -i another line may come. */
static Watch *
make_watch(int argc, char **argv, const char **error)
{
	char *range[2];
	int variables = read_variables(range);
	Watch *watch = ctl_alloc(sizeof(*watch));

	if (asked.program != NULL && asked.program[0] == NULL)
		ctl_fail(EXIT_BAD_ARGS, "bad number of arguments (found separator --, but no commands)");
	if (variables > 0 && argc > 0)
		ctl_fail(EXIT_BAD_ARGS, "bad number of arguments (found conflicting environment key)");
	if (variables > 0)
	{
		argc = variables;
		argv = range;
	}
	*error = NULL;
	if (argc < 1 || argc > 2)
		*error = "bad number of arguments";
	else if (argc == 2 && asked.prefix)
		*error = "`range_end` and `--prefix` are mutually exclusive";
	if (*error != NULL)
		return NULL;
	etcdserverpb__watch_create_request__init(&watch->request);
	key_range(argc, argv, asked.prefix, false, &watch->request.key, &watch->request.range_end);
	watch->request.start_revision = asked.revision;
	watch->request.prev_kv = asked.prev_kv;
	watch->request.progress_notify = asked.progress;
	watch->program = asked.program;
	watch->decoder = decoder_of(asked.decoder);
	return watch;
}

/* ---- printing news ---- */

/*
 * Prints the answer in the same form as etcdctl.  etcdctl prints a struct of its client library,
 * which has other names for the fields.  It also prints fields with default values.
 */
static void
print_go_json(const Etcdserverpb__WatchResponse *r)
{
	fputs("{\"Header\":", stdout);
	print_json(&r->header->base);
	fputs(",\"Events\":", stdout);
	for (size_t i = 0; i < r->n_events; i++)
	{
		putchar(i == 0 ? '[' : ',');
		print_json(&r->events[i]->base);
	}
	printf("%s,\"CompactRevision\":%" PRId64 ",\"Canceled\":%s,\"Created\":false,\"CancelReason\":",
		   r->n_events > 0 ? "]" : "null", r->compact_revision, yes_no(r->canceled));
	print_json_text(r->cancel_reason);
	puts("}");
}

static Mvccpb__Event *
decoded_event(char *const *decoder, const Mvccpb__Event *event)
{
	Mvccpb__Event *copy = memcpy(ctl_alloc(sizeof(*event)), event, sizeof(*event));

	copy->prev_kv = event->prev_kv != NULL ? decoded_kv(decoder, event->prev_kv) : NULL;
	copy->kv =
		decoded_kv(event->type == MVCCPB__EVENT__EVENT_TYPE__PUT ? decoder : NULL, event->kv);
	return copy;
}

static void
print_news(const WatchNews *news)
{
	Etcdserverpb__ResponseHeader none = ETCDSERVERPB__RESPONSE_HEADER__INIT;
	Etcdserverpb__WatchResponse r = *news->answer;
	List decoded = {0};

	if (news->over != NULL)
		ctl_complain("watch was canceled (%s)", news->over);
	else if (r.n_events == 0)
		printf("progress notify: %" PRId64 "\n", r.header->revision);
	/*
	 * If the server refuses a watch, `created` is set in its answer.  As in etcdctl, only the
	 * reason is printed then.
	 */
	if (r.created || r.header == NULL)
		r = (Etcdserverpb__WatchResponse) ETCDSERVERPB__WATCH_RESPONSE__INIT;
	r.canceled = news->over != NULL;
	r.header = r.header != NULL ? r.header : &none;
	for (size_t i = 0; news->watch->decoder != NULL && i < r.n_events; i++)
		append(&decoded, decoded_event(news->watch->decoder, r.events[i]));
	if (decoded.count > 0)
		r.events = (Mvccpb__Event **) decoded.items;
	if (ctl.format == OUTPUT_JSON)
		print_go_json(&r);
	else if (ctl.format == OUTPUT_PROTOBUF)
	{
		r.watch_id = 0;
		r.cancel_reason = (char *) protobuf_c_empty_string;
		print_protobuf(&r.base, false);
	}
	else
	{
		if (ctl.format == OUTPUT_FIELDS)
			print_header(r.header, (Field){0});
		print_events(r.events, r.n_events);
	}
	if (fflush(stdout) != 0)
		leave(EXIT_IO);
}

/* ---- programs ---- */

/* The program gets the event in environment variables, which it inherits from us. */
static void
run_program(char **argv, const Etcdserverpb__WatchResponse *r, const Mvccpb__Event *e)
{
	static const char *const names[] = {"ETCD_WATCH_REVISION", "ETCD_WATCH_EVENT_TYPE",
										"ETCD_WATCH_KEY", "ETCD_WATCH_VALUE"};
	const char *values[] = {
		ctl_printf("%" PRId64, r->header->revision), ctl_printf("\"%s\"", event_name(e)),
		quoted(e->kv->key.data, e->kv->key.len), quoted(e->kv->value.data, e->kv->value.len)};
	Program program;
	const char *error = NULL;
	const char *words = "";

	for (size_t i = 0; i < lengthof(names); i++)
	{
		if (putenv(ctl_printf("%s=%s", names[i], values[i])) != 0)
			ctl_fail(EXIT_ERROR, "out of memory");
	}
	if (program_start(&program, argv, NULL, 0, &error) && program_end(&program, &error) == 0)
	{
		for (size_t i = 0; i < lengthof(names); i++)
			unsetenv(names[i]);
		return;
	}
	for (char **word = argv; *word != NULL; word++)
		words = ctl_printf("%s%s%s", words, word > argv ? " " : "", quoted(*word, strlen(*word)));
	ctl_complain("command [%s] error (%s)", words, error);
	leave(EXIT_ERROR);
}

static void
watch_tell(const WatchNews *news)
{
	const void *mark = ctl_mark();

	print_news(news);
	for (size_t i = 0; news->watch->program != NULL && i < news->answer->n_events; i++)
		run_program(news->watch->program, news->answer, news->answer->events[i]);
	ctl_release(mark);
}

/* ---- interactive ---- */

/* Does not wait: returns NULL if no whole line has come yet. */
static char *
watch_take_line(void)
{
	static char *text;
	static size_t length, room, taken;
	char *end;
	char *line;
	ssize_t n;

	while ((end = length > taken ? memchr(text + taken, '\n', length - taken) : NULL) == NULL)
	{
		struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};

		if (poll(&input, 1, 0) <= 0)
			return NULL;
		if (taken > 0)
			memmove(text, text + taken, length -= taken);
		taken = 0;
		if (room - length < 4096)
			text = realloc(text, room += Max(room, 8192));
		if (text == NULL)
			ctl_fail(EXIT_ERROR, "out of memory");
		n = read(STDIN_FILENO, text + length, room - length);
		if (n <= 0)
			ctl_fail(EXIT_INVALID_INPUT, "error reading watch request line: %s",
					 n == 0 ? "EOF" : strerror(errno));
		length += (size_t) n;
	}
	*end = '\0';
	line = text + taken;
	taken = (size_t) (end + 1 - text);
	return line;
}

static void
watch_obey(const char *line, const char *decoder)
{
	List words = {0};
	const char *error;
	Watch *watch;
	int argc;

	if (!split_words(line, &words) || words.count == 0)
	{
		ctl_complain("Invalid command: %s (watch and progress supported)", line);
		return;
	}
	if (strcmp(words.items[0], "progress") == 0)
	{
		ask_progress();
		return;
	}
	if (strcmp(words.items[0], "watch") != 0)
	{
		ctl_complain("Invalid command %s (only support watch)", line);
		return;
	}
	memset(&asked, 0, sizeof(asked));
	asked.decoder = decoder;
	argc = (int) words.count - 1;
	if (!options_parse(&argc, (char **) words.items + 1, watch_flags, NULL, &error))
		ctl_fail(EXIT_BAD_ARGS, "%s", error);
	watch = make_watch(argc, (char **) words.items + 1, &error);
	if (watch == NULL && words.count == 1)
		error = "command type or key is not provided";
	if (watch == NULL)
		ctl_complain("Invalid command %s (%s)", line, error);
	else
		watcher_add(watch);
}

/* Reads lines and prints news until standard input ends. */
does_not_return static void
converse(void)
{
	struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
	const char *decoder = asked.decoder;
	WatchNews news;

	(void) decoder_of(decoder);
	ctl_know_password(&ctl.access);
	for (;;)
	{
		char *line;

		while (watcher_next(&news, &input, 1))
			watch_tell(&news);
		while ((line = watch_take_line()) != NULL)
			watch_obey(line, decoder);
	}
}

/* ---- the command ---- */

int
run_watch(int argc, char **argv)
{
	const char *error;
	Watch *watch;
	WatchNews news = {0};

	if (asked.interactive && argc > 0)
		ctl_fail(EXIT_BAD_ARGS, "with --interactive, keys are read from standard input");
	if (asked.interactive)
		converse();
	watch = make_watch(argc, argv, &error);
	if (watch == NULL)
		ctl_fail(EXIT_BAD_ARGS, "%s", error);
	watcher_add(watch);
	while (news.over == NULL && watcher_next(&news, NULL, 0))
		watch_tell(&news);
	ctl_fail(EXIT_INTERRUPTED, "watch is canceled by the server");
}
