/*
 * figures.c
 *	  Admin.Figures: the collector's statistics over time, for rusdctl report.
 *
 * src/backend/api/views/figures.c
 */
#include "rusd.h"

#include "admin.pb-c.h"
#include "base/activity/figures.h"
#include "base/ipc/condition.h"
#include "base/utils/config.h"
#include "base/utils/utf8.h"
#include "timeline_int.h"

#define STEPS_MAX (FIGURES_HOURS * FIGURES_SAMPLES)
#define WARNINGS_MAX (FIGURES_HOURS * FIGURES_WARNINGS)
#define SLOWEST_MAX 20

typedef struct SlowMessage
{
	Rusdpb__FiguresSlowRequest message;
	char wait[UTF8_SHOWN_BYTES(sizeof(((SlowRequest *) 0)->wait))];
	char method[UTF8_SHOWN_BYTES(sizeof(((SlowRequest *) 0)->method))];
	char client[UTF8_SHOWN_BYTES(TRAFFIC_CLIENT_BYTES)];
} SlowMessage;

/* The messages of one response, and the pointer arrays that protobuf-c needs. */
typedef struct StatisticsBuffer
{
	Rusdpb__FiguresStep steps[STEPS_MAX];
	Rusdpb__FiguresStep *step_list[STEPS_MAX];
	Rusdpb__FiguresWarning warnings[WARNINGS_MAX];
	Rusdpb__FiguresWarning *warning_list[WARNINGS_MAX];
	FiguresHour hour; /* a copy, because the collector may be updating it */
	char texts[WARNINGS_MAX][sizeof(((FiguresWarning *) 0)->message)];
	SlowRequest slowest[SLOWEST_MAX + 1]; /* sorted; the last is the one that drops out */
	SlowMessage slow_messages[SLOWEST_MAX];
	Rusdpb__FiguresSlowRequest *slow_list[SLOWEST_MAX];
} StatisticsBuffer;

/* Returns the upper bound of the bucket that has this percentile, or 0 without requests. */
static uint64_t
latency_percentile(const FiguresSample *sample, uint64_t percent)
{
	uint64_t total = 0, seen = 0;
	uint32_t bucket = 0;

	for (size_t i = 0; i < lengthof(sample->latencies); i++)
		total += sample->latencies[i];
	while (bucket < REQUEST_BOUNDS && (seen += sample->latencies[bucket]) * 100 < total * percent)
		bucket++;
	return total == 0 ? 0 : (uint64_t) REQUEST_FIRST_NS << bucket;
}

static void
rank_slow(Rusdpb__FiguresResponse *response, StatisticsBuffer *buffer, const SlowRequest *request,
		  uint64_t since_ms)
{
	size_t at = response->n_slowest;

	if (request->took_ns == 0 || request->wall_ms + request->took_ns / NS_PER_MS < since_ms ||
		request->checksum != slow_request_checksum(request))
		return;
	for (; at > 0 && buffer->slowest[at - 1].took_ns < request->took_ns; at--)
		buffer->slowest[at] = buffer->slowest[at - 1];
	buffer->slowest[at] = *request;
	response->n_slowest = Min(response->n_slowest + 1, SLOWEST_MAX);
}

/* Any backend may have written the field [ipc-2]. */
static char *
show_field(const char *field, size_t size, char *text)
{
	(void) utf8_show((const uint8_t *) field, strnlen(field, size), text);
	return text;
}

static Rusdpb__FiguresSlowRequest *
fill_slow(SlowRequest *request, SlowMessage *slow)
{
	Rusdpb__FiguresSlowRequest *message = &slow->message;

	rusdpb__figures_slow_request__init(message);
	message->time_ms = request->wall_ms;
	message->took_ns = request->took_ns;
	message->waited_for = show_field(request->wait, sizeof(request->wait), slow->wait);
	message->waited_ns = request->waited_ns;
	message->method = show_field(request->method, sizeof(request->method), slow->method);
	message->code = (char *) (uintptr_t) grpc_code_name(Min(request->code, GRPC_CODES - 1));
	message->client = show_field(request->client, sizeof(request->client), slow->client);
	message->key = field_of((Bytes){request->key, Min(request->key_length, sizeof(request->key))});
	message->key_bytes = request->key_length;
	message->scope = (char *) (uintptr_t) key_scope_name(request->scope);
	return message;
}

static void
add_hour(Rusdpb__FiguresResponse *response, StatisticsBuffer *buffer, uint64_t since_ms)
{
	const FiguresHour *hour = &buffer->hour;

	for (uint32_t i = 0; i < FIGURES_SAMPLES; i++)
	{
		const FiguresSample *sample = &hour->samples[i];
		Rusdpb__FiguresStep *step = &buffer->steps[response->n_steps];

		for (uint32_t k = 0; k < FIGURES_SLOW; k++)
			rank_slow(response, buffer, &sample->slowest[k], since_ms);
		if (sample->wall_ms == 0 || sample->wall_ms < since_ms)
			continue;
		rusdpb__figures_step__init(step);
		step->time_ms = sample->wall_ms;
		step->writes = sample->traffic.writes;
		step->written_bytes = sample->traffic.written_bytes;
		step->reads = sample->traffic.reads;
		step->read_bytes = sample->traffic.read_bytes;
		step->syncs = sample->syncs;
		step->slowest_sync_ns = sample->slowest_sync_ns;
		step->leader_changes = sample->leader_changes;
		step->warnings = sample->warnings;
		step->leads = sample->leads != 0;
		step->data_bytes = sample->data_bytes;
		step->used_bytes = sample->used_bytes;
		step->connections = sample->connections;
		step->request_p99_ns = latency_percentile(sample, 99);
		step->slowest_request_ns = latency_percentile(sample, 100);
		buffer->step_list[response->n_steps++] = step;
	}
	for (uint32_t i = 0; i < FIGURES_WARNINGS; i++)
	{
		const FiguresWarning *warning = &hour->warnings[i];
		Rusdpb__FiguresWarning *message = &buffer->warnings[response->n_warnings];
		char *text = buffer->texts[response->n_warnings];
		size_t length = strnlen(warning->message, sizeof(warning->message) - 1);

		/* Clients that validate UTF-8 would reject the whole response for one bad message. */
		if (warning->lines == 0 || warning->wall_ms < since_ms ||
			!utf8_is_valid((const uint8_t *) warning->message, length))
			continue;
		rusdpb__figures_warning__init(message);
		memcpy(text, warning->message, length);
		text[length] = '\0';
		message->message = text;
		message->lines = warning->lines;
		message->time_ms = warning->wall_ms;
		buffer->warning_list[response->n_warnings++] = message;
	}
}

static void
fill_archive(const Rpc *rpc, Rusdpb__FiguresArchive *archive)
{
	static const Condition worst_last[] = {CONDITION_ARCHIVE_BEHIND, CONDITION_ARCHIVE_FAILING,
										   CONDITION_ARCHIVE_STOPPED, CONDITION_SUPERSEDED};
	const ShmLayout *layout = &rpc->shm->layout;
	const BackendArea *area = rpc->shm->areas[shm_end_of_backends(layout) + layout->compare_slots];
	const char *state = "ok";
	Conditions conditions;

	conditions_read(rpc->shm, rpc->now_ns, &conditions);
	for (size_t i = 0; i < lengthof(worst_last); i++)
		if (conditions.is_raised[worst_last[i]])
			state = condition_name(worst_last[i]);
	rusdpb__figures_archive__init(archive);
	archive->state = (char *) (uintptr_t) state;
	archive->revision = (int64_t) atomic_load(&area->gauges[GAUGE_ARCHIVE_REVISION]);
	archive->time_ms = atomic_load(&area->gauges[GAUGE_ARCHIVE_REVISION_TIME]) * 1000;
	archive->waiting_bytes = atomic_load(&area->gauges[GAUGE_ARCHIVE_WAITING]);
}

Status
admin_figures(RpcCall *call)
{
	const Rusdpb__FiguresRequest *request = call->request;
	Rusdpb__FiguresResponse response = RUSDPB__FIGURES_RESPONSE__INIT;
	StatisticsBuffer *buffer = arena_alloc(&call->arena, sizeof(*buffer));
	uint64_t now = clock_os.wall_ns(&clock_os) / NS_PER_HOUR;
	Etcdserverpb__ResponseHeader header;
	Rusdpb__FiguresArchive archive;

	if (buffer == NULL || figures_add_deletes(call, request->since_ms, &response) != RUSD_OK)
		return RUSD_MEMORY_EXCEEDED;
	for (uint64_t number = now - FIGURES_HOURS + 1; number <= now; number++)
	{
		memcpy(&buffer->hour, &call->rpc->shm->figures->hours[number % FIGURES_HOURS],
			   sizeof(buffer->hour));
		if (buffer->hour.hour == number && (number + 1) * MS_PER_HOUR > request->since_ms)
			add_hour(&response, buffer, request->since_ms);
	}
	header_fill_now(call->rpc, &header);
	response.header = &header;
	response.version = (char *) (uintptr_t) RUSD_VERSION_STRING;
	if (call->rpc->shm->layout.archiver_slots > 0 && config_archives())
	{
		fill_archive(call->rpc, &archive);
		response.archive = &archive;
	}
	for (size_t i = 0; i < response.n_slowest; i++)
		buffer->slow_list[i] = fill_slow(&buffer->slowest[i], &buffer->slow_messages[i]);
	response.slowest = buffer->slow_list;
	response.steps = buffer->step_list;
	response.warnings = buffer->warning_list;
	return call_answer_message(call, &response.base);
}
