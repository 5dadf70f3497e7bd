/*
 * test_rpc_watch.c
 *	  Watch: each watch gets every event of its range once, in order and whole, however its client reads.
 *
 * test/unit/api/test_rpc_watch.c
 */
#include "rusd.h"

#include "../fixtures/rpc_fixture.h"
#include "base/ipc/latch.h"
#include "base/ipc/positions.h"
#include "storage/store/skip.h"

#include "../fixtures/cmocka_all.h"
#include "../fixtures/tree_work.h"

/* ---- a client ---- */

/* A watch as its client knows it, and the next version of the model that the client has to get. */
typedef struct Known
{
	Client *client;
	int64_t id;
	Bytes key;
	Bytes range_end;
	int64_t start;
	bool created;
	bool previous;
	bool no_puts;
	bool no_deletes;
	size_t at; /* in the model */
	int64_t last;
	bool is_unfinished; /* fragments are to come */
	int64_t header;     /* revision in the header of the last message */
} Known;

static Client *
request_stream(Bytes hasleader, Bytes whole_history)
{
	Client *client = calloc(1, sizeof(*client));

	client->call.path = "/etcdserverpb.Watch/Watch";
	client->call.method = method_of(client->call.path);
	assert_non_null(client->call.method);
	client->call.deadline_ns = UINT64_MAX;
	client->call.hasleader = hasleader;
	client->call.whole_history = whole_history;
	arena_init(&client->call.arena, &budget.budget);
	tell_call(NET_CALL, &client->call);
	return client;
}

static Client *
open_stream(Bytes hasleader)
{
	Client *client = request_stream(hasleader, (Bytes){});

	assert_true(client->answered && client->asked);
	return client;
}

static void
send_request(Client *client, Etcdserverpb__WatchRequest *request)
{
	assert_true(client->asked);
	client->asked = false;
	text_free(&client->message);
	client->message.data = malloc(etcdserverpb__watch_request__get_packed_size(request) + 1);
	client->message.length = etcdserverpb__watch_request__pack(request, client->message.data);
	client->call.message = (Bytes){client->message.data, client->message.length};
	tell_call(NET_MESSAGE, &client->call);
}

static void
send_create(Client *client, Etcdserverpb__WatchCreateRequest *create)
{
	Etcdserverpb__WatchRequest request = ETCDSERVERPB__WATCH_REQUEST__INIT;

	request.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST;
	request.create_request = create;
	send_request(client, &request);
}

static void
send_cancel(Client *client, int64_t id)
{
	Etcdserverpb__WatchRequest request = ETCDSERVERPB__WATCH_REQUEST__INIT;
	Etcdserverpb__WatchCancelRequest cancel = ETCDSERVERPB__WATCH_CANCEL_REQUEST__INIT;

	cancel.watch_id = id;
	request.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CANCEL_REQUEST;
	request.cancel_request = &cancel;
	send_request(client, &request);
}

static void
send_progress(Client *client)
{
	Etcdserverpb__WatchRequest request = ETCDSERVERPB__WATCH_REQUEST__INIT;
	Etcdserverpb__WatchProgressRequest progress = ETCDSERVERPB__WATCH_PROGRESS_REQUEST__INIT;

	request.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_PROGRESS_REQUEST;
	request.progress_request = &progress;
	send_request(client, &request);
}

/*
 * Takes one message through a window of any size.  NULL: there is none yet; *status may say why no
 * other will come.
 */
static Etcdserverpb__WatchResponse *
take(Client *client, Status *status)
{
	static uint8_t piece[16 * 1024];
	size_t max = random_below(fixture, random_below(fixture, 4) == 0 ? 400 : sizeof(piece));
	Etcdserverpb__WatchResponse *response;
	NetMessage message;
	Text whole = {0};

	*status = client->source->next(client->source, piece, max, &message);
	if (*status != RUSD_OK)
		return NULL;
	assert_true(message.got <= max && message.got <= message.length);
	text_add(&whole, piece, message.got);
	while (whole.length < message.length)
	{
		size_t room = Min(1 + random_below(fixture, sizeof(piece)), message.length - whole.length);
		size_t got = 0;

		*status = client->source->pull(client->source, piece, room, &got);
		/* A long message may pause when the iteration's work budget is spent. */
		if (*status == RUSD_AGAIN)
		{
			client->resumed = false;
			turn();
			assert_true(client->resumed);
			continue;
		}
		if (*status != RUSD_OK)
		{
			text_free(&whole);
			return NULL;
		}
		assert_in_range(got, 1, room);
		text_add(&whole, piece, got);
	}
	response = etcdserverpb__watch_response__unpack(NULL, whole.length, whole.data);
	assert_non_null(response);
	text_free(&whole);
	return response;
}

static void
expect_nothing(Client *client)
{
	Status status;

	assert_null(take(client, &status));
	assert_int_equal(status, RUSD_AGAIN);
}

static void
done(Etcdserverpb__WatchResponse *response)
{
	etcdserverpb__watch_response__free_unpacked(response, NULL);
}

/* ---- the applier ---- */

static void
put(const char *key, const char *value)
{
	(void) fixture_put(fixture, key, value);
	publish();
	pass();
}

/* Takes the next message, after some turns if need be. */
static Etcdserverpb__WatchResponse *
receive(Client *client)
{
	Etcdserverpb__WatchResponse *response;
	Status status;

	for (int i = 0; i < 100; i++)
	{
		response = take(client, &status);
		if (response != NULL)
			return response;
		assert_int_equal(status, RUSD_AGAIN);
		pass();
	}
	fail_msg("nothing came");
	return NULL;
}

static int64_t
create_watch(Client *client, const char *key, const char *range_end, int64_t start)
{
	Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
	Etcdserverpb__WatchResponse *response;
	int64_t id;

	create.key = data_of(bytes_of(key));
	create.range_end = data_of(bytes_of(range_end));
	create.start_revision = start;
	send_create(client, &create);
	response = receive(client);
	assert_true(response->created);
	assert_false(response->canceled);
	assert_int_equal(response->header->revision, store_root(fixture->store)->revision);
	id = response->watch_id;
	done(response);
	return id;
}

/* ---- against the model ---- */

static bool
is_wanted(const Known *known, const ModelVersion *version)
{
	return version->main >= known->start &&
		   !(version->tombstone ? known->no_deletes : known->no_puts) &&
		   in_interval(version->key, known->key, known->range_end);
}

/* Returns the next version that the watch has to get, or NULL. */
static const ModelVersion *
next_version(Known *known)
{
	const Model *model = &fixture->model;

	while (known->at < model->count && !is_wanted(known, &model->versions[known->at]))
		known->at++;
	return known->at < model->count ? &model->versions[known->at] : NULL;
}

static void
expect_record(const Mvccpb__KeyValue *kv, const ModelVersion *version)
{
	assert_int_equal(bytes_order((Bytes){kv->key.data, kv->key.len}, version->key), 0);
	assert_int_equal(kv->mod_revision, version->main);
	assert_int_equal(kv->create_revision, version->tombstone ? 0 : version->create);
	assert_int_equal(kv->version, version->tombstone ? 0 : version->version);
	if (!version->tombstone)
		assert_int_equal(bytes_order((Bytes){kv->value.data, kv->value.len}, version->value), 0);
}

/* WATCH-25 to WATCH-27 */
static void
expect_event(Known *known, const Mvccpb__Event *event)
{
	const ModelVersion *version = next_version(known);
	const ModelVersion *before;

	assert_non_null(version);
	assert_int_equal(event->type == MVCCPB__EVENT__EVENT_TYPE__DELETE, version->tombstone);
	expect_record(event->kv, version);
	before = model_get(&fixture->model, version->key, version->main, 0);
	if (known->previous && before != NULL && !before->tombstone)
		expect_record(event->prev_kv, before);
	else
		assert_null(event->prev_kv);
	known->at++;
}

static void
expect_response(Known *known, const Etcdserverpb__WatchResponse *response)
{
	int64_t last = 0;

	assert_false(response->canceled);
	if (response->created)
	{
		assert_false(known->created);
		known->created = true;
		if (known->start == 0)
			known->start = response->header->revision + 1;
		return;
	}
	assert_true(known->created);
	assert_true(response->n_events > 0);
	for (size_t i = 0; i < response->n_events; i++)
	{
		expect_event(known, response->events[i]);
		last = response->events[i]->kv->mod_revision;
	}
	assert_true(response->header->revision >= last);
	assert_true(response->header->revision >= known->header);
	known->header = response->header->revision;
	/* Whole revisions, or fragments that follow one another. */
	assert_true(known->is_unfinished || response->events[0]->kv->mod_revision > known->last);
	known->last = last;
	known->is_unfinished = response->fragment;
	/* Some clients go on after the header's revision, so nothing up to it may be missing. */
	if (!response->fragment && next_version(known) != NULL)
		assert_true(next_version(known)->main > response->header->revision);
}

#define STREAMS 4
#define WATCHES 60

/* Begins a watch of any kind, at any place in the history. */
static void
begin_any(Known *known, Client *client)
{
	Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
	Etcdserverpb__WatchCreateRequest__FilterType filter;
	int64_t revision = store_root(fixture->store)->revision;

	*known = (Known){.client = client, .key = random_key(fixture)};
	if (random_below(fixture, 2) == 0 && bytes_order(known->key, bytes_of("\xff")) < 0)
		known->range_end = bytes_of("\xff");
	else if (random_below(fixture, 3) == 0)
		known->range_end = (Bytes){(const uint8_t *) "", 1};
	if (random_below(fixture, 3) != 0)
		known->start = 1 + (int64_t) random_below(fixture, (uint64_t) revision + 20);
	known->previous = random_below(fixture, 2) == 0;
	create.key = data_of(known->key);
	create.range_end = data_of(known->range_end);
	create.start_revision = known->start;
	create.prev_kv = known->previous;
	create.fragment = random_below(fixture, 2) == 0;
	filter = random_below(fixture, 4);
	known->no_puts = filter == ETCDSERVERPB__WATCH_CREATE_REQUEST__FILTER_TYPE__NOPUT;
	known->no_deletes = filter == ETCDSERVERPB__WATCH_CREATE_REQUEST__FILTER_TYPE__NODELETE;
	create.filters = &filter;
	create.n_filters = 1;
	send_create(client, &create);
}

/* Takes some messages of a stream, or all that there are. */
static void
read_some(Client *client, Known *watches, uint64_t most)
{
	Etcdserverpb__WatchResponse *response;
	Status status;

	for (; most > 0 && (response = take(client, &status)) != NULL; most--)
	{
		Known *known = watches;

		while (known->client != client || known->id != response->watch_id)
			known++;
		expect_response(known, response);
		done(response);
	}
}

/* Fast and slow clients, watches that begin anywhere, while keys change. */
static void
test_every_event_once(void **state)
{
	static Known watches[WATCHES + 1];
	Client *streams[STREAMS];
	int64_t ids[STREAMS] = {0};
	int count = 0;

	(void) state;
	for (int i = 0; i < STREAMS; i++)
		streams[i] = open_stream((Bytes){NULL, 0});
	for (int round = 0; round < 1500; round++)
	{
		int chosen = (int) random_below(fixture, STREAMS);

		for (uint64_t i = random_below(fixture, 6); i > 0; i--)
		{
			TestOp op =
				random_below(fixture, 4) == 0 ? random_delete(fixture) : random_put(fixture);

			(void) fixture_op(fixture, &op);
		}
		if (random_below(fixture, 3) > 0)
			publish();
		if (random_below(fixture, 3) > 0)
			pass();
		if (count < WATCHES && streams[chosen]->asked && random_below(fixture, 10) == 0)
		{
			begin_any(&watches[count], streams[chosen]);
			watches[count++].id = ids[chosen]++;
		}
		/* The first client is slow. */
		if (chosen > 0 || random_below(fixture, 20) == 0)
			read_some(streams[chosen], watches, random_below(fixture, 8));
	}
	assert_int_equal(count, WATCHES);
	publish();
	for (int i = 0; i < 200; i++)
	{
		pass();
		for (int j = 0; j < STREAMS; j++)
			read_some(streams[j], watches, 50);
	}
	for (int i = 0; i < count; i++)
	{
		assert_true(watches[i].created);
		assert_null(next_version(&watches[i]));
	}
	for (int i = 0; i < STREAMS; i++)
		call_end(streams[i]);
}

/* Random changes of the keys that begin with "a", between many changes of one other key. */
static void
change_sparsely(int rounds)
{
	static const char *const keys[] = {"a1", "a2", "a3", "a4"};

	for (int round = 0; round < rounds; round++)
	{
		const char *key = keys[random_below(fixture, lengthof(keys))];

		for (int i = 0; i < 600; i++)
			fixture->model.revision = numbered_put(fixture, 0, 1).revision;
		if (random_below(fixture, 4) == 0)
			(void) fixture_delete(fixture, key, round % 3 == 0 ? "a5" : "");
		else
			(void) fixture_put(fixture, key, "value");
	}
	publish();
}

/* Runs only the iterations that the backend asks for, so a missed wakeup loses events. */
static void
test_resume_skips_unrelated_changes(void **state)
{
	static const char *const ranges[][2] = {
		{"a", "b"}, {"a1", ""}, {"a4", ""}, {"a2", "a4"}, {"x", "y"}};

	(void) state;
	change_sparsely(60);
	for (size_t i = 0; i < 4 * lengthof(ranges); i++)
	{
		const char *const *range = ranges[i % lengthof(ranges)];
		Known known = {.client = open_stream((Bytes){NULL, 0}),
					   .key = bytes_of(range[0]),
					   .range_end = bytes_of(range[1]),
					   .start = 1 + (int64_t) random_below(fixture, 3000),
					   .created = true};
		uint64_t work = 0;

		known.id = create_watch(known.client, range[0], range[1], known.start);
		for (int turns = 0; turns < 2 || front_next_due(rpc) <= now_ns; turns++)
		{
			change_sparsely(turns == 1);
			tree_work = 0;
			pass();
			read_some(known.client, &known, UINT64_MAX);
			work += tree_work;
		}
		assert_null(next_version(&known));
		assert_in_range(work, 1, (uint64_t) fixture->model.revision / 3);
		call_end(known.client);
	}
}

/* ---- large revisions ---- */

/* Keys a0, a1, ... with values of so many bytes. */
static void
put_large(int keys, size_t length)
{
	char *value = calloc(1, length + 1);
	char key[16];

	memset(value, 'v', length);
	for (int i = 0; i < keys; i++)
	{
		snprintf(key, sizeof(key), "a%d", i);
		(void) fixture_put(fixture, key, value);
	}
	free(value);
	publish();
	pass();
}

static Client *
watch_all(bool fragment)
{
	Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
	Client *client = open_stream((Bytes){NULL, 0});

	create.key = data_of(bytes_of("a"));
	create.range_end = data_of(bytes_of("b"));
	create.prev_kv = true;
	create.fragment = fragment;
	send_create(client, &create);
	done(receive(client));
	return client;
}

/* WATCH-65 to WATCH-67 */
static void
test_fragments(void **state)
{
	Client *whole, *parts;
	Etcdserverpb__WatchResponse *response;
	int64_t revision;
	size_t events = 0;

	(void) state;
	config.max_request_bytes = 0;
	put_large(20, 100000);
	whole = watch_all(false);
	parts = watch_all(true);
	(void) fixture_delete(fixture, "a", "b");
	publish();
	pass();
	revision = store_root(fixture->store)->revision;
	/* Another event and an answer are ready.  Neither may come between the fragments. */
	put("a5", "");
	send_cancel(parts, 17);
	response = receive(whole);
	assert_int_equal(response->n_events, 20);
	assert_false(response->fragment);
	assert_int_equal(response->header->revision, revision);
	done(response);
	for (bool more = true; more;)
	{
		response = receive(parts);
		assert_in_range(response->n_events, 1, 5);
		assert_true(etcdserverpb__watch_response__get_packed_size(response) < 512 * 1024);
		for (size_t i = 0; i < response->n_events; i++)
		{
			assert_int_equal(response->events[i]->kv->mod_revision, revision);
			assert_int_equal(response->events[i]->prev_kv->value.len, 100000);
		}
		events += response->n_events;
		more = response->fragment;
		done(response);
	}
	assert_int_equal(events, 20);
	response = receive(parts);
	assert_int_equal(response->events[0]->kv->mod_revision, revision + 1);
	done(response);
	call_end(whole);
	call_end(parts);
}

/* A client cancels a watch, or goes, in the middle of a message of that watch. */
static void
test_end_in_the_middle(void **state)
{
	uint8_t piece[1000];
	Client *clients[3];
	NetMessage message;
	size_t left, got;

	(void) state;
	for (int i = 0; i < 3; i++)
		clients[i] = watch_all(false);
	put_large(1, 100000);
	for (int i = 0; i < 3; i++)
	{
		assert_int_equal(
			clients[i]->source->next(clients[i]->source, piece, sizeof(piece), &message), RUSD_OK);
		assert_int_equal(clients[i]->source->pull(clients[i]->source, piece, 1000, &got), RUSD_OK);
	}
	call_end(clients[0]);
	send_cancel(clients[1], 0);
	for (left = message.length - message.got - got; left > 0; left -= got)
		assert_int_equal(
			clients[1]->source->pull(clients[1]->source, piece, Min(left, sizeof(piece)), &got),
			RUSD_OK);
	put("a", "");
	done(receive(clients[1]));
	expect_nothing(clients[1]);
	call_end(clients[1]);
	/*
	 * The applier ends the snapshot of the watch to make room.  The client is told, and begins
	 * again where it was.
	 */
	atomic_store(&fixture->shm->root->oldest_allowed_root, store_root(fixture->store)->number + 1);
	pass();
	while ((got = 0, clients[2]->source->pull(clients[2]->source, piece, 1000, &got)) == RUSD_OK)
		assert_true(got > 0);
	assert_int_equal(clients[2]->call.code, 0);
	call_end(clients[2]);
	atomic_store(&fixture->shm->root->oldest_allowed_root, 0);
	assert_int_equal(handled(METHOD_WATCH, 14), 1);
	assert_int_equal(handled(METHOD_WATCH, 1), 2);
}

/* ---- who does not read ---- */

/* [rpc-12] A slow client takes constant memory, however many events wait for it. */
static void
test_slow_reader(void **state)
{
	Client *client = open_stream((Bytes){NULL, 0});
	uint8_t piece[10];
	NetMessage message;
	size_t taken, got;
	size_t events = 0;

	(void) state;
	create_watch(client, "a", "b", 0);
	put("a", "first");
	/* Compactions wait until the client has got these events, but not for ever. */
	assert_int_equal(interests_oldest_unread(fixture->interests), 2);
	assert_int_equal(client->source->next(client->source, piece, sizeof(piece), &message), RUSD_OK);
	pass();
	assert_int_equal(interests_oldest_unread(fixture->interests), INT64_MAX);
	assert_int_equal(message.got, 0);
	taken = budget.taken;
	for (int i = 0; i < 3000; i++)
		put("a", "0123456789012345678901234567890123456789");
	assert_int_equal(budget.taken, taken);
	for (size_t left = message.length; left > 0; left -= got)
		assert_int_equal(
			client->source->pull(client->source, piece, Min(left, sizeof(piece)), &got), RUSD_OK);
	while (events < 3000)
	{
		Etcdserverpb__WatchResponse *response = receive(client);

		assert_in_range(response->n_events, 1, 1000);
		assert_int_equal(response->events[0]->kv->mod_revision, events + 3);
		events += response->n_events;
		done(response);
	}
	expect_nothing(client);
	call_end(client);
}

/*
 * If a client does not take its answers, the backend asks for no more of its requests.  Those that
 * it has sent are not lost.
 */
static void
test_held_requests(void **state)
{
	Client *client = open_stream((Bytes){NULL, 0});
	Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
	int sent = 0;

	(void) state;
	create.start_revision = -1;
	for (; client->asked; sent++)
		send_create(client, &create);
	assert_in_range(sent, 2, 100);
	pass();
	assert_false(client->asked);
	assert_int_equal(front_next_due(rpc), UINT64_MAX);
	for (; sent > 0; sent--)
		done(receive(client));
	assert_true(client->asked);
	expect_nothing(client);
	call_end(client);
}

/*
 * The applier already knows the range of the second watch, so it wakes nobody.  The backend must go
 * on by itself.
 */
static void
test_same_range_again(void **state)
{
	Client *client = open_stream((Bytes){NULL, 0});
	Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;

	(void) state;
	create_watch(client, "a", "", 0);
	pass();
	assert_int_equal(front_next_due(rpc), UINT64_MAX);
	create.key = data_of(bytes_of("a"));
	send_create(client, &create);
	assert_int_equal(front_next_due(rpc), 0);
	turn();
	done(receive(client));
	assert_int_equal(front_next_due(rpc), UINT64_MAX);
	call_end(client);
}

/* [session-8] Events keep their priority, unless very many watches get them at once. */
static void
test_crowd_gives_way(void **state)
{
	Client *client = open_stream((Bytes){NULL, 0});

	(void) state;
	for (int watches = 150; watches <= 300; watches += 150)
	{
		for (int i = 0; i < 150; i++)
			create_watch(client, "a", "", 0);
		put("a", "1");
		assert_int_equal(front_serves_crowd(rpc), watches == 300);
		assert_int_equal(front_may_give_way(rpc, true), watches == 300);
		for (int i = 0; i < watches; i++)
			done(receive(client));
		later(SECOND);
		assert_false(front_may_give_way(rpc, true));
	}
	call_end(client);
}

/* Each of these watches has one event, and then falls far behind. */
static void
test_lagging_crowd_shares_a_search(void **state)
{
	const int watches = 300, changes = 2500;
	Client *client = open_stream((Bytes){NULL, 0});
	uint64_t work;
	char key[16];

	(void) state;
	for (int i = 0; i <= watches; i++)
	{
		snprintf(key, sizeof(key), "a%d", i);
		create_watch(client, key, "", 0);
	}
	for (int i = 0; i < watches + changes; i++)
	{
		snprintf(key, sizeof(key), "%c%d", i < watches ? 'a' : 'b', i);
		(void) fixture_put(fixture, key, "1");
		if (i % 100 == 99)
		{
			publish();
			turn();
		}
	}
	work = rpc->access->work;
	for (int i = 0; i < watches; i++)
		done(receive(client));
	for (int turns = 0; turns < 2 || front_next_due(rpc) <= now_ns; turns++)
	{
		pass();
		expect_nothing(client);
	}
	assert_in_range(rpc->access->work - work, 1, (uint64_t) (watches * changes / 5));
	call_end(client);
}

/* [rpc-13] Until the applier has taken the range, it would not report a change in it. */
static void
test_created_when_the_applier_looks(void **state)
{
	Client *client = open_stream((Bytes){NULL, 0});
	Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;

	(void) state;
	create.key = data_of(bytes_of("a"));
	send_create(client, &create);
	turn();
	expect_nothing(client);
	(void) interests_take(fixture->interests, true);
	turn();
	done(receive(client));
	call_end(client);
}

/* WATCH-15, but jetcd only ends its requests when it has cancelled its watch. */
static void
test_stream_without_watches_ends(void **state)
{
	Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
	Client *client = open_stream((Bytes){NULL, 0});
	Status status;

	(void) state;
	assert_int_equal(create_watch(client, "a", "", 0), 0);
	tell_call(NET_HALF_CLOSED, &client->call);
	expect_nothing(client);
	call_end(client);
	/* This watch is refused. */
	client = open_stream((Bytes){NULL, 0});
	create.key = data_of(bytes_of("b"));
	create.range_end = data_of(bytes_of("a"));
	send_create(client, &create);
	done(receive(client));
	tell_call(NET_HALF_CLOSED, &client->call);
	expect_nothing(client);
	call_end(client);
	client = open_stream((Bytes){NULL, 0});
	assert_int_equal(create_watch(client, "a", "", 0), 0);
	send_cancel(client, 0);
	done(receive(client));
	tell_call(NET_HALF_CLOSED, &client->call);
	assert_null(take(client, &status));
	assert_int_equal(status, RUSD_CONTEXT_CANCELED);
	call_end(client);
}

/* The client cancels the watch right after it has created it. */
static void
test_cancel_at_once(void **state)
{
	Client *client = open_stream((Bytes){NULL, 0});
	Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
	Etcdserverpb__WatchResponse *response;

	(void) state;
	create.key = data_of(bytes_of("a"));
	send_create(client, &create);
	send_cancel(client, 0);
	put("a", "");
	response = receive(client);
	assert_true(response->created && !response->canceled);
	done(response);
	response = receive(client);
	assert_true(!response->created && response->canceled);
	done(response);
	assert_int_equal(create_watch(client, "a", "", 0), 1);
	/* Cancelling an unknown watch gives no answer. */
	send_cancel(client, 0);
	expect_nothing(client);
	call_end(client);
}

/* ---- a long history ---- */

#define ROUNDS 5
#define RARE_KEYS 20

static void
put_rare(int key)
{
	char name[8];

	snprintf(name, sizeof(name), "k%02d", key);
	(void) fixture_put(fixture, name, "");
}

/*
 * Many watches begin far in the past and have few events each.  One search finds the events of all
 * of them, while keys change.
 */
static void
test_long_history(void **state)
{
	Client *client = open_stream((Bytes){NULL, 0});
	int events[RARE_KEYS] = {0};
	int left = RARE_KEYS * (ROUNDS + 1);

	(void) state;
	for (int round = 0; round < ROUNDS; round++)
	{
		for (int i = 0; i < 7000; i++)
			(void) fixture_put(fixture, "often", "");
		for (int i = 0; i < RARE_KEYS; i++)
			put_rare(i);
	}
	publish();
	for (int i = 0; i < RARE_KEYS; i++)
	{
		Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
		char name[16];

		snprintf(name, sizeof(name), "k%02d", i);
		create.key = data_of(bytes_of(name));
		create.range_end = data_of(bytes_of(i % 2 == 0 ? "" : "k99"));
		create.start_revision = 2;
		send_create(client, &create);
	}
	for (int i = 0; i < RARE_KEYS; i++)
		put_rare(i);
	publish();
	/* These watches cover more than one key. */
	for (int i = 1; i < RARE_KEYS; i += 2)
		left += (RARE_KEYS - 1 - i) * (ROUNDS + 1);
	while (left > 0)
	{
		Etcdserverpb__WatchResponse *response = receive(client);

		left -= (int) response->n_events;
		events[response->watch_id] += (int) response->n_events;
		done(response);
	}
	for (int i = 0; i < RARE_KEYS; i++)
		assert_int_equal(events[i], (ROUNDS + 1) * (i % 2 == 0 ? 1 : RARE_KEYS - i));
	for (int i = 0; i < 30; i++)
		pass();
	expect_nothing(client);
	assert_int_equal(front_next_due(rpc), UINT64_MAX);
	send_progress(client);
	done(receive(client));
	call_end(client);
}

/* ---- progress and compaction ---- */

static void
compact(int64_t revision)
{
	EntryCompact compact = {.revision = revision};

	fixture_entry(fixture, ENTRY_COMPACT, &compact, sizeof(compact));
	publish();
	fixture_finish_background(fixture);
	pass();
}

/*
 * A watch without events loses nothing by a compaction, and counts as having read up to the newest
 * revision (WATCH-32, WATCH-52).
 */
static void
test_quiet_watch(void **state)
{
	Client *client = open_stream((Bytes){NULL, 0});
	Etcdserverpb__WatchResponse *response;
	int64_t revision;

	(void) state;
	create_watch(client, "quiet", "", 0);
	for (int i = 0; i < 100; i++)
		put("a", "");
	revision = store_root(fixture->store)->revision;
	compact(revision);
	send_progress(client);
	response = receive(client);
	assert_int_equal(response->watch_id, -1);
	assert_int_equal(response->header->revision, revision);
	assert_int_equal(response->n_events, 0);
	done(response);
	put("quiet", "");
	/* The answer to a progress request comes behind the events before it. */
	send_progress(client);
	response = receive(client);
	assert_int_equal(response->events[0]->kv->mod_revision, revision + 1);
	done(response);
	response = receive(client);
	assert_int_equal(response->watch_id, -1);
	assert_int_equal(response->header->revision, revision + 1);
	done(response);
	expect_nothing(client);
	call_end(client);
}

/* WATCH-52: also if the last watch is cancelled before the responses are sent. */
static void
test_each_progress_request_is_answered(void **state)
{
	Client *client = open_stream((Bytes){NULL, 0});

	(void) state;
	create_watch(client, "a", "", 0);
	for (int cancels = 0; cancels < 2; cancels++)
	{
		for (int i = 0; i < 3; i++)
			send_progress(client);
		if (cancels)
			send_cancel(client, 0);
		for (int i = -cancels; i < 3; i++)
		{
			Etcdserverpb__WatchResponse *response = receive(client);

			assert_int_equal(response->watch_id, i < 0 ? 0 : -1);
			done(response);
		}
		expect_nothing(client);
	}
	send_progress(client);
	expect_nothing(client);
	call_end(client);
}

/* Another watch for the newest event of key "a".  Has that event the previous version, too? */
static bool
newest_has_previous(Client *client)
{
	Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
	int64_t revision = store_root(fixture->store)->revision;
	Etcdserverpb__WatchResponse *response;
	bool has_previous;

	create.key = data_of(bytes_of("a"));
	create.start_revision = revision;
	create.prev_kv = true;
	send_create(client, &create);
	response = receive(client);
	assert_true(response->created && !response->canceled);
	done(response);
	response = receive(client);
	assert_int_equal(response->n_events, 1);
	assert_int_equal(response->events[0]->kv->mod_revision, revision);
	has_previous = response->events[0]->prev_kv != NULL;
	if (has_previous)
		assert_int_equal(response->events[0]->prev_kv->mod_revision, revision - 1);
	done(response);
	return has_previous;
}

/* WATCH-27, also if the same events were just read for another watch. */
static void
test_previous_is_compacted(void **state)
{
	Client *client = open_stream((Bytes){NULL, 0});
	int64_t revision;

	(void) state;
	for (int i = 0; i < 5; i++)
		put("a", "");
	revision = store_root(fixture->store)->revision;
	assert_true(newest_has_previous(client));
	compact(revision - 1);
	assert_true(newest_has_previous(client));
	compact(revision);
	assert_false(newest_has_previous(client));
	call_end(client);
}

/* WATCH-30, WATCH-31 */
static void
test_overtaken(void **state)
{
	Client *client = open_stream((Bytes){NULL, 0});
	Etcdserverpb__WatchResponse *response;
	int64_t revision;

	(void) state;
	for (int i = 0; i < 10; i++)
		put("a", "");
	create_watch(client, "a", "", 0);
	create_watch(client, "a", "", 2);
	for (int i = 0; i < 10; i++)
		put("a", "");
	revision = store_root(fixture->store)->revision;
	compact(revision);
	/* Both clients have not read the last ten events. */
	for (int i = 0; i < 2; i++)
	{
		response = receive(client);
		assert_true(response->canceled && !response->created);
		assert_int_equal(response->compact_revision, revision);
		assert_int_equal(response->header->revision, 0);
		assert_int_equal(response->header->member_id, MEMBER_ID);
		done(response);
	}
	send_progress(client);
	put("a", "");
	expect_nothing(client);
	for (int64_t i = 0; i < 2; i++)
	{
		send_cancel(client, i);
		response = receive(client);
		assert_int_equal(response->watch_id, i);
		assert_int_equal(response->compact_revision, 0);
		done(response);
	}
	call_end(client);
}

/* Removes what was deleted together, but not yet the change that has done it. */
static void
remove_clearings(void)
{
	Snapshot snapshot;
	TreeRoot root;
	Status status;

	do
	{
		assert_int_equal(store_background(fixture->store, UINT64_MAX), RUSD_OK);
		(void) store_publish(fixture->store);
		snapshot = fixture_snapshot(fixture);
		status = store_tree(&snapshot, STORE_TREES, &root);
		snapshot_unpin(&snapshot);
	} while (status == RUSD_OK);
}

/* The same for a client that was to hear of many deletions. */
static void
test_overtaken_by_removal(void **state)
{
	EntryCompact compact = {.revision = 0};
	Client *client = open_stream((Bytes){NULL, 0});
	Etcdserverpb__WatchResponse *response;

	(void) state;
	for (char name[] = "k0"; name[1] <= '9'; name[1]++)
		(void) fixture_put(fixture, name, "");
	/* fixture_op() deletes keys one by one after each third entry. */
	while (fixture->index % 3 == 0)
		(void) fixture_put(fixture, "a", "");
	publish();
	create_watch(client, "k5", "", 0);
	(void) fixture_delete(fixture, "k", "l");
	(void) fixture_put(fixture, "a", "");
	compact.revision = fixture->model.revision;
	fixture_entry(fixture, ENTRY_COMPACT, &compact, sizeof(compact));
	publish();
	remove_clearings();
	response = receive(client);
	assert_true(response->canceled);
	assert_int_equal(response->compact_revision, compact.revision);
	done(response);
	fixture_finish_background(fixture);
	call_end(client);
}

/* WATCH-51 */
static void
test_notifications(void **state)
{
	Client *client;
	Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
	Etcdserverpb__WatchResponse *response;
	uint64_t due_ns;

	(void) state;
	config.watch_progress_notify_interval = 10 * (int64_t) SECOND;
	client = open_stream((Bytes){NULL, 0});
	create_watch(client, "a", "", 0);
	assert_int_equal(front_next_due(rpc), UINT64_MAX);
	create.key = data_of(bytes_of("a"));
	create.progress_notify = true;
	send_create(client, &create);
	done(receive(client));
	due_ns = front_next_due(rpc);
	assert_in_range(due_ns - now_ns, 10 * SECOND, 11 * SECOND);
	put("b", "");
	later(due_ns - now_ns - 1);
	expect_nothing(client);
	later(1);
	response = receive(client);
	assert_int_equal(response->watch_id, 1);
	assert_int_equal(response->header->revision, store_root(fixture->store)->revision);
	assert_int_equal(response->n_events, 0);
	done(response);
	expect_nothing(client);
	/* A watch that has had an event since gets no notification. */
	put("a", "");
	done(receive(client));
	done(receive(client));
	later(front_next_due(rpc) - now_ns);
	expect_nothing(client);
	later(front_next_due(rpc) - now_ns);
	done(receive(client));
	call_end(client);
}

/* An event that is larger than a batch is one too. */
static void
test_large_event_is_progress(void **state)
{
	Client *client;
	Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;

	(void) state;
	config.watch_progress_notify_interval = 10 * (int64_t) SECOND;
	client = open_stream((Bytes){NULL, 0});
	create.key = data_of(bytes_of("a0"));
	create.progress_notify = true;
	send_create(client, &create);
	done(receive(client));
	put_large(1, 100000);
	done(receive(client));
	later(front_next_due(rpc) - now_ns);
	expect_nothing(client);
	later(front_next_due(rpc) - now_ns);
	done(receive(client));
	call_end(client);
}

/*
 * Another state is about to replace this one.  That may take long, so the backend sleeps meanwhile.
 */
static void
test_no_snapshot_for_a_while(void **state)
{
	Client *client = open_stream((Bytes){NULL, 0});
	Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;

	(void) state;
	create_watch(client, "a", "", 0);
	pass();
	(void) fixture_put(fixture, "a", "");
	publish();
	atomic_store(&fixture->shm->root->oldest_allowed_root, store_root(fixture->store)->number + 1);
	send_progress(client);
	expect_nothing(client);
	assert_int_equal(front_next_due(rpc), now_ns + RETRY_NS);
	create.key = data_of(bytes_of("a"));
	send_create(client, &create);
	turn();
	assert_int_equal(front_next_due(rpc), now_ns + RETRY_NS);
	atomic_store(&fixture->shm->root->oldest_allowed_root, 0);
	later(RETRY_NS);
	/* What is created, the event, progress. */
	for (int i = 0; i < 3; i++)
		done(receive(client));
	expect_nothing(client);
	call_end(client);
}

/* RPC-7 */
static void
test_leader_is_lost(void **state)
{
	Client *client = open_stream(bytes_of("true"));
	Client *other = open_stream((Bytes){NULL, 0});
	Status status;

	(void) state;
	create_watch(client, "a", "", 0);
	create_watch(other, "a", "", 0);
	control.leader_id = 0;
	set_control();
	for (int i = 0; i < 3; i++)
		later(rpc->election_ns);
	assert_null(take(client, &status));
	assert_int_equal(status, RUSD_NO_LEADER);
	call_end(client);
	put("a", "");
	done(receive(other));
	call_end(other);
	assert_int_equal(handled(METHOD_WATCH, 14), 1);
}

/* RPC-7 */
static void
test_stream_begins_during_an_election(void **state)
{
	(void) state;
	for (uint64_t winner = 0; winner <= 1; winner++)
	{
		Client *client;
		Status status;

		control.leader_id = 0;
		control.is_electing = true;
		set_control();
		client = request_stream(bytes_of("true"), (Bytes){});
		later(rpc->election_ns / 2);
		assert_false(client->answered);
		control.leader_id = winner;
		set_control();
		later(rpc->election_ns / 2);
		if (winner == 0)
		{
			expect_failure(client, RUSD_NO_LEADER);
			continue;
		}
		assert_true(client->answered && client->asked);
		assert_null(take(client, &status));
		assert_int_equal(status, RUSD_AGAIN);
		call_end(client);
	}
}

/* RPC-7 */
static void
test_slow_election(void **state)
{
	Client *client = open_stream(bytes_of("true"));
	Status status;

	(void) state;
	create_watch(client, "a", "", 0);
	control.leader_id = 0;
	control.is_electing = true;
	set_control();
	for (int i = 0; i < 15; i++)
		later(rpc->election_ns);
	assert_null(take(client, &status));
	assert_int_equal(status, RUSD_AGAIN);
	later(rpc->election_ns);
	assert_null(take(client, &status));
	assert_int_equal(status, RUSD_NO_LEADER);
	call_end(client);
}

/*
 * If there is no memory for a new watch, only that one is refused.  If there is none for an event, the
 * event waits for it.
 */
static void
test_no_memory(void **state)
{
	Client *client = open_stream((Bytes){NULL, 0});
	Client *other = open_stream((Bytes){NULL, 0});
	Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
	static uint8_t key[100000];
	uint64_t limit = budget.limit;
	bool refused = false;
	NetMessage message;

	(void) state;
	create_watch(other, "a", "", 0);
	budget.limit = budget.taken + 250000;
	create.key = (ProtobufCBinaryData){.data = key, .len = sizeof(key)};
	for (int i = 0; !refused; i++)
	{
		Etcdserverpb__WatchResponse *response;

		assert_true(i < 10);
		send_create(client, &create);
		response = receive(client);
		assert_true(response->created);
		refused = response->canceled;
		if (refused)
			assert_string_equal(response->cancel_reason, status_text(RUSD_MEMORY_EXCEEDED));
		done(response);
	}
	/* Its other watches go on, and there may be more when there is room again. */
	budget.limit = limit;
	(void) create_watch(client, "a", "", 0);
	put("a", "");
	done(receive(client));
	done(receive(other));
	call_end(client);
	put("a", "");
	budget.limit = budget.taken;
	assert_int_equal(other->source->next(other->source, key, 1, &message), RUSD_AGAIN);
	assert_int_equal(other->source->next(other->source, key, 1, &message), RUSD_AGAIN);
	budget.limit = limit;
	done(receive(other));
	call_end(other);
	assert_int_equal(handled(METHOD_WATCH, 14), 0);
}

/* A cancellation would be final, but clients retry after UNAVAILABLE. */
static void
test_resumed_without_memory(void **state)
{
	Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
	Client *client = open_stream((Bytes){NULL, 0});
	static uint8_t key[100000];
	uint64_t limit = budget.limit;
	Status status;

	(void) state;
	budget.limit = budget.taken + 50000;
	create.key = (ProtobufCBinaryData){.data = key, .len = sizeof(key)};
	create.start_revision = 1;
	send_create(client, &create);
	assert_null(take(client, &status));
	assert_int_equal(status, RUSD_WATCH_ENDED);
	budget.limit = limit;
	call_end(client);
}

/* [session-7] */
static void
test_events_wait_for_cpu_time(void **state)
{
	Client *client = open_stream((Bytes){NULL, 0});

	(void) state;
	(void) create_watch(client, "a", "", 0);
	rpc->anonymous.resume_ns = now_ns + SECOND / 10;
	put("a", "1");
	expect_nothing(client);
	assert_int_equal(front_next_due(rpc), rpc->anonymous.resume_ns);
	later(SECOND / 10);
	done(receive(client));
	call_end(client);
}

/* ---- skipped revisions [rpc-35] ---- */

#define GAP 1000

/* Returns the new floor. */
static int64_t
skip_revisions(void)
{
	EntrySkip entry = {.revision = fixture->model.revision + GAP, .reason = SKIP_FORCED};

	fixture->model.revision = fixture_entry(fixture, ENTRY_SKIP, &entry, sizeof(entry)).revision;
	publish();
	return fixture->model.revision;
}

/* The first one reads the batches that the others then share. */
typedef enum Watcher
{
	WHOLE_HISTORY,
	PLAIN,
	WITH_PROGRESS,
	WITH_LEADER,
	WATCH_CACHE,
	WATCHERS
} Watcher;

static void
resume_as(Known *known, Watcher watcher)
{
	Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
	Etcdserverpb__WatchCreateRequest__FilterType filter =
		known->no_puts ? ETCDSERVERPB__WATCH_CREATE_REQUEST__FILTER_TYPE__NOPUT
					   : ETCDSERVERPB__WATCH_CREATE_REQUEST__FILTER_TYPE__NODELETE;

	known->client = request_stream(bytes_of(watcher >= WITH_LEADER ? "true" : ""),
								   bytes_of(watcher == WHOLE_HISTORY ? "true" : ""));
	create.key = data_of(known->key);
	create.range_end = data_of(known->range_end);
	create.start_revision = known->start;
	create.progress_notify = watcher == WITH_PROGRESS || watcher == WATCH_CACHE;
	create.filters = &filter;
	create.n_filters = known->no_puts || known->no_deletes;
	send_create(known->client, &create);
}

/* Returns the revision at which the watch must end as compacted, or 0. */
static int64_t
expected_end(Known known, Watcher watcher, const int64_t floors[2])
{
	int64_t compacted = store_root(fixture->store)->compacted;
	int64_t floor = watcher == WHOLE_HISTORY ? 0 : floors[1];
	const ModelVersion *first = next_version(&known);
	bool is_misled = watcher == WATCH_CACHE || (first != NULL && first->main < floor);

	for (int i = 0; i < 2; i++)
		is_misled |= known.start - 1 > floors[i] - GAP && known.start - 1 < floors[i];
	return known.start < compacted || (known.start < floor && is_misled) ? Max(compacted, floor)
																		 : 0;
}

/* Each kind of client resumes this watch, and gets either all its events or none. */
static void
expect_resumed(const Known *wish, const int64_t floors[2])
{
	Known known[WATCHERS];
	int64_t ends[WATCHERS] = {};

	for (Watcher i = 0; i < WATCHERS; i++)
	{
		known[i] = *wish;
		resume_as(&known[i], i);
	}
	for (int turns = 0; turns < 4 || front_next_due(rpc) <= now_ns; turns++)
	{
		pass();
		for (Watcher i = 0; i < WATCHERS; i++)
		{
			Etcdserverpb__WatchResponse *response;
			Status status;

			for (; (response = take(known[i].client, &status)) != NULL; done(response))
			{
				assert_int_equal(ends[i], 0);
				ends[i] = response->compact_revision;
				if (ends[i] == 0)
					expect_response(&known[i], response);
			}
			assert_int_equal(status, RUSD_AGAIN);
		}
	}
	for (Watcher i = 0; i < WATCHERS; i++)
	{
		assert_true(known[i].created);
		assert_int_equal(ends[i], expected_end(*wish, i, floors));
		assert_true(ends[i] != 0 ? known[i].last == 0 : next_version(&known[i]) == NULL);
		call_end(known[i].client);
	}
}

/* Each history has events of its own kinds: "a0" is too large for a batch, and "d" is deleted. */
static void
test_resume_across_gaps(void **state)
{
	static const char *const ranges[][2] = {
		{"a0", ""}, {"b", ""}, {"d", ""}, {"e", ""}, {"a", "f"}};
	int64_t floors[2];

	(void) state;
	(void) fixture_put(fixture, "d", "");
	put_large(1, 40000);
	(void) fixture_delete(fixture, "d", "");
	floors[0] = skip_revisions();
	put("x", "");
	/* So many that a search finds the next event, and not the watch's first read. */
	for (int i = 0; i < 200; i++)
		(void) fixture_put(fixture, "x", "");
	(void) fixture_put(fixture, "b", "");
	(void) fixture_put(fixture, "d", "");
	floors[1] = skip_revisions();
	put_large(1, 40000);
	(void) fixture_delete(fixture, "d", "");
	put("b", "");
	put("e", "");

	const int64_t edges[] = {3, floors[0] - GAP + 2, floors[0], floors[1] - GAP, floors[1]};
	const int64_t compactions[] = {
		0, 3, floors[0] - 1, floors[0] + 1, floors[1] - GAP, floors[1] + 1};

	for (size_t round = 0; round < lengthof(compactions); round++)
	{
		if (round > 0)
			compact(compactions[round]);
		for (size_t i = 0; i < lengthof(edges) * 5 * lengthof(ranges); i++)
		{
			const char *const *range = ranges[i % lengthof(ranges)];
			size_t start = i / lengthof(ranges), filter = (start + round) % 3;

			expect_resumed(&(Known){.key = bytes_of(range[0]),
									.range_end = bytes_of(range[1]),
									.start = edges[start / 5] - 2 + (int64_t) (start % 5),
									.no_puts = filter == 1,
									.no_deletes = filter == 2},
						   floors);
		}
	}
}

/* Whatever its watches have seen, the client must resume them. */
static void
test_skip_ends_open_streams(void **state)
{
	Client *client = open_stream((Bytes){});
	Status status;

	(void) state;
	create_watch(client, "a", "", 0);
	create_watch(client, "b", "", 100);
	put("a", "");
	(void) skip_revisions();
	put("b", "");
	assert_null(take(client, &status));
	assert_int_equal(status_grpc_code(status), GRPC_UNAVAILABLE);
	call_end(client);
}

static void
expect_compacted(Client *client, int64_t revision)
{
	Etcdserverpb__WatchResponse *response = receive(client);

	assert_true(response->canceled && !response->created);
	assert_int_equal(response->compact_revision, revision);
	done(response);
}

/* WATCH-22 */
static void
test_start_far_ahead(void **state)
{
	Client *client = open_stream((Bytes){});
	Client *tool = request_stream((Bytes){}, bytes_of("true"));

	(void) state;
	put("a", "");
	create_watch(client, "a", "", 2 + 500000);
	create_watch(client, "a", "", INT64_C(1) << 62);
	create_watch(client, "a", "", INT64_MAX);
	create_watch(tool, "a", "", 2 + 500001);
	expect_nothing(client);
	expect_nothing(tool);
	create_watch(client, "a", "", 2 + 500001);
	expect_compacted(client, 2);
	create_watch(client, "a", "", (INT64_C(1) << 62) - 1);
	expect_compacted(client, 2);
	expect_nothing(client);
	call_end(client);
	call_end(tool);
}

/* WATCH-22: a member that lags catches up before it decides, and serves other watches meanwhile. */
static void
test_start_far_ahead_of_a_follower(void **state)
{
	Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
	Client *client = open_stream((Bytes){});
	Status status;

	(void) state;
	control.reads_are_local = 0;
	set_control();
	create_watch(client, "a", "", 0);
	create.key = data_of(bytes_of("b"));
	for (int is_misled = 0; is_misled <= 1; is_misled++)
	{
		create.start_revision = fixture->model.revision + 500002 + is_misled;
		send_create(client, &create);
		put("a", "");
		done(receive(client));
		assert_true(answer_read_index(RUSD_OK, fixture->index + 1));
		pass();
		pass();
		expect_nothing(client);
		put("x", "");
		atomic_store(&fixture->shm->positions->applied_index, fixture->index);
		done(receive(client));
		if (is_misled)
			expect_compacted(client, fixture->model.revision);
		expect_nothing(client);
	}
	/* Without a read index, the client tries another member. */
	create.start_revision *= 2;
	send_create(client, &create);
	later(rpc->request_limit_ns);
	assert_null(take(client, &status));
	assert_int_equal(status, RUSD_TIMEOUT);
	call_end(client);
}

/* ---- overload [rpc-28] ---- */

/* Values are so long that each event is a message. */
#define HISTORY 10
#define HISTORY_VALUE_BYTES 17000
#define RESUMED_MAX 400

typedef struct Resumed
{
	Client *client; /* NULL: it has left */
	uint64_t deadline_ns;
	size_t events;
} Resumed;

/* Each gets another range, so that they cannot share their reads. */
static Resumed
resume_watch(void)
{
	static unsigned serial;
	Resumed resumed = {.client = open_stream((Bytes){NULL, 0}), .deadline_ns = now_ns + SECOND};
	char end[16];

	snprintf(end, sizeof(end), "b%u", serial++);
	(void) create_watch(resumed.client, "a", end, 2);
	return resumed;
}

static bool
read_event(Resumed *resumed)
{
	Status status;
	Etcdserverpb__WatchResponse *response = take(resumed->client, &status);

	if (response == NULL)
	{
		assert_int_equal(status, RUSD_AGAIN);
		return false;
	}
	assert_int_equal(response->n_events, 1);
	assert_int_equal(response->events[0]->kv->mod_revision, 2 + resumed->events++);
	done(response);
	return true;
}

/* Runs only the iterations that the backend asks for, and lets no time pass. */
static void
read_history(Resumed *resumed)
{
	for (int turns = 0; resumed->events < HISTORY; turns++)
	{
		assert_true(turns < 100);
		if (read_event(resumed))
			continue;
		assert_true(front_next_due(rpc) <= now_ns);
		pass();
	}
}

static void
test_resumed_finish_one_by_one(void **state)
{
	Resumed resumed[4];

	(void) state;
	put_large(HISTORY, HISTORY_VALUE_BYTES);
	for (int i = 0; i < 4; i++)
		resumed[i] = resume_watch();
	for (int i = 0; i < 3; i++)
	{
		pass();
		pass();
		assert_false(read_event(&resumed[i + 1]));
		read_history(&resumed[i]);
	}
	for (int i = 0; i < 4; i++)
		call_end(resumed[i].client);
	assert_int_equal(rpc->area->counters[COUNTER_WATCHES_QUEUED], 3);
	assert_int_equal(rpc->area->counters[COUNTER_WATCHES_ABANDONED], 1);
}

/*
 * A watch arrives every 10 ms, and one message is sent in that time, round-robin.  That is 10 times
 * the capacity.  Clients wait for 1 s, except `patient`.  Returns how many have caught up.
 */
static int
flood_with_watches(Resumed *resumed, int patient)
{
	int good = 0, next = 0;

	put_large(HISTORY, HISTORY_VALUE_BYTES);
	for (int count = 1; count <= RESUMED_MAX; count++)
	{
		resumed[count - 1] = resume_watch();
		for (int i = 0; i < count; i++)
		{
			next = (next + 1) % count;
			if (resumed[next].client != NULL && read_event(&resumed[next]))
				break;
		}
		now_ns += SECOND / 100;
		for (int i = 0; i < count; i++)
			if (resumed[i].client != NULL &&
				(resumed[i].events == HISTORY || count == RESUMED_MAX ||
				 (i != patient && now_ns >= resumed[i].deadline_ns)))
			{
				good += resumed[i].events == HISTORY;
				call_end(resumed[i].client);
				resumed[i].client = NULL;
			}
	}
	return good;
}

static void
test_goodput_survives_overload(void **state)
{
	static Resumed resumed[RESUMED_MAX];

	(void) state;
	assert_in_range(flood_with_watches(resumed, -1), RESUMED_MAX / HISTORY * 9 / 10,
					RESUMED_MAX / HISTORY);
}

static void
test_patient_client_is_served(void **state)
{
	static Resumed resumed[RESUMED_MAX];

	(void) state;
	(void) flood_with_watches(resumed, 50);
	assert_int_equal(resumed[50].events, HISTORY);
}

static void
test_stalled_streams_delay_nobody(void **state)
{
	Resumed resumed[10];

	(void) state;
	put_large(HISTORY, HISTORY_VALUE_BYTES);
	for (int i = 0; i < 10; i++)
		resumed[i] = resume_watch();
	for (int i = 0; i < 9; i++)
		resumed[i].client->is_blocked = true;
	read_history(&resumed[9]);
	pass();
	assert_int_equal(front_next_due(rpc), UINT64_MAX);
	for (int i = 0; i < 10; i++)
	{
		resumed[i].client->is_blocked = false;
		read_history(&resumed[i]);
		call_end(resumed[i].client);
	}
}

static void
test_long_catch_up_lets_others_start(void **state)
{
	Resumed slow, other;

	(void) state;
	put_large(HISTORY, HISTORY_VALUE_BYTES);
	slow = resume_watch();
	other = resume_watch();
	assert_int_equal(front_next_due(rpc), now_ns + SECOND);
	later(SECOND);
	read_history(&other);
	read_history(&slow);
	call_end(slow.client);
	call_end(other.client);
}

/* [rpc-29] */
static void
test_live_events_come_first(void **state)
{
	Client *live = open_stream((Bytes){NULL, 0});
	Resumed resumed;

	(void) state;
	put_large(HISTORY, HISTORY_VALUE_BYTES);
	(void) create_watch(live, "live", "", 0);
	resumed = resume_watch();
	for (int i = 0; i < 2 * HISTORY; i++)
	{
		put("live", "");
		assert_int_equal(read_event(&resumed), i % 2);
		done(receive(live));
	}
	call_end(live);
	call_end(resumed.client);
}

static void
test_queued_watch_delays_compaction(void **state)
{
	Resumed first, queued;

	(void) state;
	put_large(HISTORY, HISTORY_VALUE_BYTES);
	first = resume_watch();
	queued = resume_watch();
	assert_true(read_event(&first));
	now_ns += SECOND - 1;
	pass();
	assert_int_equal(interests_oldest_unread(fixture->interests), 2);
	call_end(queued.client);
	pass();
	assert_int_equal(interests_oldest_unread(fixture->interests), 3);
	call_end(first.client);
}

static void
test_input_comes_before_catching_up(void **state)
{
	Resumed first, queued;

	(void) state;
	put_large(HISTORY, HISTORY_VALUE_BYTES);
	first = resume_watch();
	queued = resume_watch();
	call_end(first.client);
	for (int i = 0; i < 300; i++)
	{
		front_note_more_input(rpc);
		pass();
		assert_true(!read_event(&queued) || i > 100);
	}
	assert_int_equal(queued.events, HISTORY);
	call_end(queued.client);
}

/* An iteration in the order of a session, which sends before it rests. */
static bool
iterate(Rpc *connection, Resumed *reader)
{
	bool has_read;

	rpc = connection;
	turn();
	has_read = reader != NULL && read_event(reader);
	front_rest(rpc);
	return has_read;
}

/* Returns another connection of this process, which has the token for the watch `ahead`. */
static Rpc *
open_rival(Resumed *ahead, ClientId user)
{
	Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
	Rpc *second = rpc, *first;
	static PageAccess access;

	access = fixture->reader;
	put_large(HISTORY, HISTORY_VALUE_BYTES);
	assert_true(slot_allocate(fixture->shm, &access.slot));
	access.area = fixture->shm->areas[access.slot];
	assert_int_equal(front_create(fixture->shm, access.slot, &access, &budget.budget, &first),
					 RUSD_OK);
	rpc = first;
	now_ns = first->now_ns;
	*ahead = (Resumed){.client = open_stream((Bytes){NULL, 0})};
	create.key = data_of(bytes_of("a"));
	create.range_end = data_of(bytes_of("b"));
	create.start_revision = 2;
	send_create(ahead->client, &create);
	first->anonymous.client = user;
	pass();
	turn();
	done(receive(ahead->client));
	rpc = second;
	return first;
}

static void
close_rival(Rpc *rival, Resumed *ahead)
{
	Rpc *own = rpc;

	rpc = rival;
	call_end(ahead->client);
	front_destroy(rival);
	rpc = own;
}

/* Two connections of one process.  The first stops after `events` events. */
static void
compete(size_t events, bool closes)
{
	Resumed ahead;
	Rpc *second = rpc, *first = open_rival(&ahead, CLIENT_UNKNOWN);
	Resumed behind = resume_watch();

	latch_reset(&fixture->shm->latches[second->slot]);
	while (ahead.events < events)
	{
		assert_false(iterate(second, &behind));
		assert_true(iterate(first, &ahead));
	}
	assert_int_equal(front_next_due(first), events < HISTORY ? 0 : UINT64_MAX);
	if (closes)
	{
		call_end(ahead.client);
		front_destroy(first);
	}
	else
		(void) iterate(first, NULL);
	assert_true(latch_is_set(&fixture->shm->latches[second->slot]));
	rpc = second;
	read_history(&behind);
	call_end(behind.client);
	if (!closes)
		close_rival(first, &ahead);
}

static void
test_users_catch_up_independently(void **state)
{
	Resumed ahead;
	Rpc *rival = open_rival(&ahead, CLIENT_UNKNOWN + 8);
	Resumed own = resume_watch();

	(void) state;
	for (int i = 0; i < HISTORY; i++)
		(void) iterate(rpc, &own);
	call_end(own.client);
	close_rival(rival, &ahead);
	assert_int_equal(own.events, HISTORY);
}

/* The rival's first watch finishes, and its second waits for the token. */
static void
requeue_rival(Rpc *rival, Resumed *ahead)
{
	while (ahead->events < HISTORY)
		assert_true(iterate(rival, ahead));
	call_end(ahead->client);
	*ahead = resume_watch();
}

static void
test_short_watches_share_a_turn(void **state)
{
	Resumed ahead, own[3];
	Rpc *connection = rpc, *rival = open_rival(&ahead, CLIENT_UNKNOWN);

	(void) state;
	for (int i = 0; i < 3; i++)
		own[i] = resume_watch();
	requeue_rival(rival, &ahead);
	for (int i = 0; i < 2 * HISTORY; i++)
		(void) iterate(connection, &own[i / HISTORY]);
	now_ns += SECOND / 100;
	(void) iterate(connection, &own[2]);
	(void) iterate(rival, &ahead);
	rpc = connection;
	for (int i = 0; i < 3; i++)
		call_end(own[i].client);
	close_rival(rival, &ahead);
	assert_int_equal(own[1].events, HISTORY);
	assert_int_equal(own[2].events, 0);
	assert_int_equal(ahead.events, 1);
}

static void
test_slow_reader_keeps_its_turn(void **state)
{
	Resumed ahead;
	Rpc *connection = rpc, *rival = open_rival(&ahead, CLIENT_UNKNOWN);
	Resumed slow = resume_watch();

	(void) state;
	slow.client->is_blocked = true;
	requeue_rival(rival, &ahead);
	(void) iterate(connection, NULL);
	assert_true(iterate(rival, &ahead));
	slow.client->is_blocked = false;
	(void) iterate(connection, &slow);
	call_end(slow.client);
	close_rival(rival, &ahead);
	assert_int_equal(slow.events, 1);
}

static void
test_connections_catch_up_one_by_one(void **state)
{
	(void) state;
	compete(HISTORY, false);
}

static void
test_stalled_connection_delays_nobody(void **state)
{
	(void) state;
	compete(2, false);
}

static void
test_closed_connection_delays_nobody(void **state)
{
	(void) state;
	compete(2, true);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_every_event_once),
		TEST(test_resume_skips_unrelated_changes),
		TEST(test_fragments),
		TEST(test_end_in_the_middle),
		TEST(test_slow_reader),
		TEST(test_held_requests),
		TEST(test_created_when_the_applier_looks),
		TEST(test_cancel_at_once),
		TEST(test_same_range_again),
		TEST(test_crowd_gives_way),
		TEST(test_lagging_crowd_shares_a_search),
		TEST(test_resumed_without_memory),
		TEST(test_events_wait_for_cpu_time),
		TEST(test_long_history),
		TEST(test_resumed_finish_one_by_one),
		TEST(test_goodput_survives_overload),
		TEST(test_patient_client_is_served),
		TEST(test_stalled_streams_delay_nobody),
		TEST(test_long_catch_up_lets_others_start),
		TEST(test_live_events_come_first),
		TEST(test_queued_watch_delays_compaction),
		TEST(test_input_comes_before_catching_up),
		TEST(test_connections_catch_up_one_by_one),
		TEST(test_stalled_connection_delays_nobody),
		TEST(test_closed_connection_delays_nobody),
		TEST(test_users_catch_up_independently),
		TEST(test_short_watches_share_a_turn),
		TEST(test_slow_reader_keeps_its_turn),
		TEST(test_previous_is_compacted),
		TEST(test_overtaken_by_removal),
		TEST(test_quiet_watch),
		TEST(test_stream_without_watches_ends),
		TEST(test_overtaken),
		TEST(test_notifications),
		TEST(test_leader_is_lost),
		TEST(test_stream_begins_during_an_election),
		TEST(test_slow_election),
		TEST(test_no_memory),
		TEST(test_large_event_is_progress),
		TEST(test_each_progress_request_is_answered),
		TEST(test_no_snapshot_for_a_while),
		TEST(test_resume_across_gaps),
		TEST(test_skip_ends_open_streams),
		TEST(test_start_far_ahead),
		TEST(test_start_far_ahead_of_a_follower),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
