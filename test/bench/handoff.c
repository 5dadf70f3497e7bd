/*
 * handoff.c
 *	  Passes one lock around: each client calls Lock, calls Unlock as soon as it holds it, and repeats.
 *
 *		handoff PORT WAITERS HANDOFFS
 *
 * There are WAITERS + 1 clients, each with its own connection and lease.  The first round is not
 * measured.  Prints the rate.  One thread, epoll, nghttp2.
 *
 * test/bench/handoff.c
 */
#include "rusd.h"

#include <unistd.h>

#include "wire.h"

#define WINDOW (1 << 20)
#define LEASE_TTL 3600
#define NAME "handoff"

typedef enum Step
{
	STEP_GRANT,
	STEP_LOCK,
	STEP_UNLOCK
} Step;

typedef struct Contender
{
	Wire wire;
	uint64_t lease;
	Step step;
	uint8_t request[WIRE_PREFIX_BYTES + 64];
	size_t length;
} Contender;

static uint64_t clients, granted, handoffs, began_ns;

static ssize_t
give_body(nghttp2_session *session, int32_t id, uint8_t *buffer, size_t room, uint32_t *flags,
		  nghttp2_data_source *source, void *user)
{
	const Contender *contender = user;

	(void) session;
	(void) id;
	(void) source;
	if (room < contender->length)
		return NGHTTP2_ERR_PAUSE;
	memcpy(buffer, contender->request, contender->length);
	*flags |= NGHTTP2_DATA_FLAG_EOF;
	return (ssize_t) contender->length;
}

static void
begin_step(Contender *contender, Step step)
{
	static const char *const paths[] = {"/etcdserverpb.Lease/LeaseGrant", "/v3lockpb.Lock/Lock",
										"/v3lockpb.Lock/Unlock"};
	nghttp2_nv fields[] = {GRPC_FIELDS(paths[step], "localhost")};
	nghttp2_data_provider provider = {.read_callback = give_body};
	uint8_t *at = contender->request + WIRE_PREFIX_BYTES;
	char key[32];

	snprintf(key, sizeof(key), NAME "/%" PRIx64, contender->lease);
	if (step == STEP_GRANT)
		at = put_number(put_number(at, 1, LEASE_TTL), 2, contender->lease);
	else if (step == STEP_LOCK)
		at = put_number(put_field(at, 1, NAME, strlen(NAME)), 2, contender->lease);
	else
		at = put_field(at, 1, key, strlen(key));
	contender->step = step;
	contender->length = put_prefix(contender->request, at);
	if (nghttp2_submit_request(contender->wire.session, NULL, fields, lengthof(fields), &provider,
							   NULL) < 0)
		die("a request");
}

static int
take_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
			size_t name_length, const uint8_t *value, size_t value_length, uint8_t flags,
			void *user)
{
	Contender *contender = user;

	(void) session;
	(void) frame;
	(void) flags;
	if (name_length != strlen("grpc-status") || memcmp(name, "grpc-status", name_length) != 0)
		return 0;
	if (value_length != 1 || *value != '0')
		die("a call failed");
	if (contender->step == STEP_GRANT)
	{
		granted++;
		return 0;
	}
	if (contender->step == STEP_LOCK && ++handoffs == clients)
		began_ns = wire_now_ns();
	begin_step(contender, contender->step == STEP_LOCK ? STEP_UNLOCK : STEP_LOCK);
	return 0;
}

static void
run_until(int epoll, const uint64_t *counter, uint64_t wanted)
{
	while (*counter < wanted)
	{
		struct epoll_event ready[64];
		int count = epoll_wait(epoll, ready, lengthof(ready), 60000);

		if (count == 0)
			die("no response for 60 s");
		for (int i = 0; i < count; i++)
		{
			Contender *contender = ready[i].data.ptr;

			if (ready[i].events & ~(uint32_t) EPOLLOUT)
				wire_read(&contender->wire, 16384);
			wire_send(&contender->wire, epoll, EPOLL_CTL_MOD, contender);
		}
	}
}

int
main(int argc, char **argv)
{
	static Contender *all;
	nghttp2_session_callbacks *callbacks;
	int epoll = epoll_create1(0);

	if (argc != 4)
	{
		fputs("usage: handoff PORT WAITERS HANDOFFS\n", stderr);
		return 2;
	}
	clients = strtoull(argv[2], NULL, 10) + 1;
	all = calloc(clients, sizeof(*all));
	if (all == NULL || epoll < 0 || nghttp2_session_callbacks_new(&callbacks) != 0)
		die("setup");
	nghttp2_session_callbacks_set_on_header_callback(callbacks, take_header);
	for (uint64_t i = 0; i < clients; i++)
	{
		all[i].lease = i + 1;
		wire_open(&all[i].wire, (int) strtol(argv[1], NULL, 10), callbacks, WINDOW, &all[i]);
		begin_step(&all[i], STEP_GRANT);
		wire_send(&all[i].wire, epoll, EPOLL_CTL_ADD, &all[i]);
	}
	run_until(epoll, &granted, clients);
	for (uint64_t i = 0; i < clients; i++)
	{
		begin_step(&all[i], STEP_LOCK);
		wire_send(&all[i].wire, epoll, EPOLL_CTL_MOD, &all[i]);
	}
	run_until(epoll, &handoffs, clients + strtoull(argv[3], NULL, 10));
	printf("rate=%.1f\n",
		   (double) (handoffs - clients) * 1e9 / (double) (wire_now_ns() - began_ns));
	nghttp2_session_callbacks_del(callbacks);
	return 0;
}
