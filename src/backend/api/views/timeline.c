/*
 * timeline.c
 *	  Serves revision times, and the records of large deletes (ipc/timeline.h).
 *
 * src/backend/api/views/timeline.c
 */
#include "rusd.h"

#include "api/services/services.h"
#include "base/ipc/timeline.h"
#include "base/utils/config.h"
#include "base/utils/utf8.h"
#include "timeline_int.h"

/* Keeps a response, and the work for it, small. */
#define SPANS_LISTED_MAX 4096

/* How much history a compaction for space keeps at least [consensus-33]. */
static uint64_t
quota_history_ns(void)
{
	uint64_t period_ns = 0, revisions;

	if (!config_archives())
		(void) config_auto_compaction(&config, &period_ns, &revisions);
	return Max((uint64_t) config.quota_history, period_ns);
}

/*
 * Any user may call this.  It shows when the revision rose, which every response header reveals to a
 * client that polls, and nothing about keys.
 */
Status
admin_revision_times(RpcCall *call)
{
	const Rusdpb__RevisionTimesRequest *request = call->request;
	Rusdpb__RevisionTimesResponse response = RUSDPB__REVISION_TIMES_RESPONSE__INIT;
	TimelineQuery query = {.from_revision = request->from_revision,
						   .limit = Min(request->limit, SPANS_LISTED_MAX),
						   .at_ms = request->at_ms};
	Etcdserverpb__ResponseHeader header;
	Rusdpb__RevisionSpan *messages;
	TimelineResult result;
	RevisionSpan *spans;

	/* The buffer is kept for a retry. */
	if (call->state == NULL)
		call->state = arena_alloc(&call->arena, (query.limit + 1) * sizeof(*spans));
	spans = call->state;
	if (spans == NULL)
		return RUSD_MEMORY_EXCEEDED;
	header_fill_now(call->rpc, &header);
	query.revision = header.revision;
	query.now_ms = clock_os.wall_ns(&clock_os) / 1000000;
	if (!timeline_query(call->rpc->shm->timeline, &query, spans, &result))
		return RUSD_AGAIN;
	messages = arena_alloc(&call->arena, (result.count + 1) * sizeof(*messages));
	response.spans = arena_alloc(&call->arena, (result.count + 1) * sizeof(*response.spans));
	if (messages == NULL || response.spans == NULL)
		return RUSD_MEMORY_EXCEEDED;
	for (uint32_t i = 0; i < result.count; i++)
	{
		rusdpb__revision_span__init(&messages[i]);
		messages[i].first_revision = spans[i].first;
		messages[i].last_revision = spans[i].last;
		messages[i].earliest_ms = spans[i].earliest_ms;
		messages[i].latest_ms = spans[i].latest_ms;
		messages[i].known = span_is_known(&spans[i]);
		response.spans[i] = &messages[i];
	}
	response.header = &header;
	response.n_spans = result.count;
	response.more = result.more;
	response.at_min_revision = result.at_min;
	response.at_max_revision = result.at_max;
	response.at_known = result.at_known;
	response.oldest_revision = result.oldest.first;
	response.oldest_ms = result.oldest.latest_ms;
	response.compacts_near_quota = config_serves_when_full();
	response.quota_history_ms = quota_history_ns() / 1000000;
	return call_answer_message(call, &response.base);
}

/* A message, with the memory that it points to. */
typedef struct ShownDelete
{
	Rusdpb__FiguresDelete message;
	DeletedKeys keys;
	char user[UTF8_SHOWN_BYTES(sizeof(((LargeDelete *) NULL)->user))];
	char address[UTF8_SHOWN_BYTES(sizeof(((LargeDelete *) NULL)->address))];
} ShownDelete;

static void
show_delete(const LargeDelete *record, ShownDelete *shown)
{
	Rusdpb__FiguresDelete *message = &shown->message;

	shown->keys = record->keys;
	(void) utf8_show((const uint8_t *) record->user, strlen(record->user), shown->user);
	(void) utf8_show((const uint8_t *) record->address, strlen(record->address), shown->address);
	rusdpb__figures_delete__init(message);
	message->kind = (char *) (uintptr_t) delete_kind_name((DeleteKind) record->kind);
	message->time_ms = record->time_ms;
	message->revision = record->revision;
	message->last_revision = record->last_revision;
	message->keys = record->keys.count;
	message->key = field_of((Bytes){shown->keys.key, shown->keys.key_length});
	message->range_end = field_of(deleted_keys_end(&shown->keys));
	message->lease = record->lease;
	message->member_id = record->member_id;
	message->user = shown->user;
	message->address = shown->address;
	message->suppressed = record->suppressed;
	message->suppressed_keys = record->suppressed_keys;
}

Status
figures_add_deletes(RpcCall *call, uint64_t since_ms, Rusdpb__FiguresResponse *response)
{
	const Timeline *timeline = call->rpc->shm->timeline;

	if (atomic_load(&timeline->epoch) == 0)
		return RUSD_OK;
	response->deletes = arena_alloc(&call->arena, TIMELINE_DELETES * sizeof(*response->deletes));
	if (response->deletes == NULL)
		return RUSD_MEMORY_EXCEEDED;
	for (uint32_t i = 0; i < TIMELINE_DELETES; i++)
	{
		LargeDelete record;
		ShownDelete *shown;

		/* A record that is being written is no older than this request. */
		if (!timeline_read_delete(timeline, i, &record) || record.kind == DELETE_NONE ||
			record.recorded_ms < since_ms)
			continue;
		shown = arena_alloc(&call->arena, sizeof(*shown));
		if (shown == NULL)
			return RUSD_MEMORY_EXCEEDED;
		show_delete(&record, shown);
		response->deletes[response->n_deletes++] = &shown->message;
	}
	return RUSD_OK;
}
