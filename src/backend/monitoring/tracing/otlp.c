/*
 * otlp.c
 *	  Turns trace records into OTLP spans, with the names and attributes of etcd 3.7.
 *
 * Concatenated protobuf messages merge, so each span is packed at once as a ScopeSpans of its own
 * and appended to its scope.  A batch thus needs no tree of messages.
 *
 * src/backend/monitoring/tracing/otlp.c
 */
#include "rusd.h"

#include <arpa/inet.h>

#include "base/utils/utf8.h"
#include "monitoring/tracing/otlp.h"
#include "otlp.pb-c.h"

#define KIND_INTERNAL 1
#define KIND_SERVER 2
#define STATUS_ERROR 2
#define FLAGS_LOCAL_PARENT 0x101 /* sampled; the parent is known to be local */
#define FLAGS_REMOTE_PARENT 0x301
#define ATTRIBUTES_MAX 8

typedef enum Scope
{
	SCOPE_CALLS,
	SCOPE_OPERATIONS,
	SCOPE_WAITS
} Scope;

/* Queries can select by scope, so the first two are etcd's. */
static const char *const scope_names[OTLP_SCOPES] = {
	[SCOPE_CALLS] = "go.opentelemetry.io/contrib/instrumentation/google.golang.org/grpc/otelgrpc",
	[SCOPE_OPERATIONS] = "go.etcd.io/etcd",
	[SCOPE_WAITS] = "rusd",
};

typedef enum NumberType
{
	AS_INTEGER,
	AS_BOOLEAN,
	AS_OPERATION /* the name of a TraceOperation */
} NumberType;

/* The attribute names of TraceRecord.keys and TraceRecord.numbers. */
typedef struct Operation
{
	const char *name;
	const char *keys[2];
	struct
	{
		const char *name;
		NumberType type;
	} numbers[6];
} Operation;

/* clang-format off */
#define INTEGER(name) {name, AS_INTEGER}
#define BOOLEAN(name) {name, AS_BOOLEAN}

static const Operation operations[TRACE_OPERATION_COUNT] = {
	[TRACE_NO_OPERATION] = {.name = ""},
	[TRACE_RANGE] = {"range", {"range_begin", "range_end"},
		{INTEGER("rev"), INTEGER("limit"), BOOLEAN("count_only"), BOOLEAN("keys_only")}},
	[TRACE_RANGE_STREAM] = {"range_streaming", {"range_begin", "range_end"},
		{INTEGER("rev"), INTEGER("limit"), BOOLEAN("count_only")}},
	[TRACE_PUT] = {"put", .keys = {"key"}},
	[TRACE_DELETE_RANGE] = {"delete_range", .keys = {"range_begin", "range_end"}},
	[TRACE_TXN] = {"txn", {"compare_first_key", "success_first_key"},
		{{"success_first_type", AS_OPERATION}, INTEGER("success_first_lease"),
		 INTEGER("compare_len"), INTEGER("success_len"), INTEGER("failure_len"),
		 BOOLEAN("read_only")}},
	[TRACE_COMPACT] = {"compact", .numbers = {BOOLEAN("is_physical"), INTEGER("rev")}},
	[TRACE_LEASE_GRANT] = {"lease_grant", .numbers = {INTEGER("id"), INTEGER("ttl")}},
	[TRACE_LEASE_REVOKE] = {"lease_revoke", .numbers = {INTEGER("id")}},
	[TRACE_LEASE_RENEW] = {"lease_renew", .numbers = {INTEGER("id")}},
	[TRACE_WATCH] = {"watch", {"key", "range_end"},
		{INTEGER("start_rev"), BOOLEAN("progress_notify"), BOOLEAN("prev_kv"), BOOLEAN("fragment")}},
};

/* By gRPC status code.  Only the server's own faults mark a span as failed. */
static const struct
{
	const char *name;
	bool is_error;
} codes[] = {
	{"OK", false}, {"CANCELLED", false}, {"UNKNOWN", true}, {"INVALID_ARGUMENT", false},
	{"DEADLINE_EXCEEDED", true}, {"NOT_FOUND", false}, {"ALREADY_EXISTS", false},
	{"PERMISSION_DENIED", false}, {"RESOURCE_EXHAUSTED", false}, {"FAILED_PRECONDITION", false},
	{"ABORTED", false}, {"OUT_OF_RANGE", false}, {"UNIMPLEMENTED", true}, {"INTERNAL", true},
	{"UNAVAILABLE", true}, {"DATA_LOSS", true}, {"UNAUTHENTICATED", false},
};
/* clang-format on */

static const char *const wait_names[TRACE_WAIT_COUNT] = {
	[TRACE_ADMISSION] = "admission",   [TRACE_FAIR_SCHEDULING] = "fair_scheduling",
	[TRACE_READ_INDEX] = "read_index", [TRACE_COMMIT] = "commit",
	[TRACE_APPLY] = "apply",           [TRACE_PASSWORD] = "password_hash",
	[TRACE_LOCK] = "lock_wait",
};

/* ---- attributes ---- */

/* Only `count` needs to be initialized. */
typedef struct Attributes
{
	size_t count;
	Otlp__KeyValue *list[ATTRIBUTES_MAX];
	Otlp__KeyValue pairs[ATTRIBUTES_MAX];
	Otlp__AnyValue values[ATTRIBUTES_MAX];
	char escaped[ATTRIBUTES_MAX][UTF8_SHOWN_BYTES(TRACE_KEY_BYTES)];
} Attributes;

static ProtobufCBinaryData
binary_field(const void *data, size_t length)
{
	return (ProtobufCBinaryData){.len = length, .data = (uint8_t *) (uintptr_t) data};
}

static ProtobufCBinaryData
text_field(const char *text)
{
	return binary_field(text, strlen(text));
}

static Otlp__AnyValue *
add_attribute(Attributes *attributes, const char *name, Otlp__AnyValue__ValueCase type)
{
	size_t i = attributes->count++;

	Check(i < ATTRIBUTES_MAX);
	otlp__any_value__init(&attributes->values[i]);
	otlp__key_value__init(&attributes->pairs[i]);
	attributes->values[i].value_case = type;
	attributes->pairs[i].key = text_field(name);
	attributes->pairs[i].value = &attributes->values[i];
	attributes->list[i] = &attributes->pairs[i];
	return &attributes->values[i];
}

static void
add_string(Attributes *attributes, const char *name, ProtobufCBinaryData text)
{
	add_attribute(attributes, name, OTLP__ANY_VALUE__VALUE_STRING_VALUE)->string_value = text;
}

/* A collector may reject the whole request for one string that is not UTF-8. */
static void
add_key(Attributes *attributes, const char *name, const TraceKey *key)
{
	char *escaped = attributes->escaped[attributes->count];

	add_string(attributes, name,
			   utf8_is_valid(key->bytes, key->length)
				   ? binary_field(key->bytes, key->length)
				   : binary_field(escaped, utf8_show(key->bytes, key->length, escaped)));
}

static void
add_number(Attributes *attributes, const char *name, NumberType type, int64_t value)
{
	if (type == AS_INTEGER)
		add_attribute(attributes, name, OTLP__ANY_VALUE__VALUE_INT_VALUE)->int_value = value;
	else if (type == AS_BOOLEAN)
		add_attribute(attributes, name, OTLP__ANY_VALUE__VALUE_BOOL_VALUE)->bool_value = value != 0;
	else
		add_string(
			attributes, name,
			text_field((uint64_t) value < lengthof(operations) ? operations[value].name : ""));
}

static void
add_server(Attributes *attributes, const TraceAddress *server, char text[INET6_ADDRSTRLEN])
{
	const struct in6_addr *v6 = &server->v6.sin6_addr;

	if (server->any.sa_family == AF_INET)
		(void) inet_ntop(AF_INET, &server->v4.sin_addr, text, INET6_ADDRSTRLEN);
	else if (server->any.sa_family != AF_INET6)
		return;
	else if (IN6_IS_ADDR_V4MAPPED(v6))
		(void) inet_ntop(AF_INET, &v6->s6_addr[12], text, INET6_ADDRSTRLEN);
	else
		(void) inet_ntop(AF_INET6, v6, text, INET6_ADDRSTRLEN);
	add_string(attributes, "server.address", text_field(text));
	/* Both families have the port at the same offset. */
	add_number(attributes, "server.port", AS_INTEGER, ntohs(server->v4.sin_port));
}

/* ---- spans ---- */

static Otlp__Span
make_span(const TraceRecord *record, const char *name, const uint64_t *id, const uint64_t *parent)
{
	Otlp__Span span = OTLP__SPAN__INIT;

	span.trace_id = binary_field(record->context.trace_id, sizeof(record->context.trace_id));
	span.span_id = binary_field(id, sizeof(*id));
	span.parent_span_id = binary_field(parent, *parent != 0 ? sizeof(*parent) : 0);
	span.name = text_field(name);
	span.kind = KIND_INTERNAL;
	span.flags = FLAGS_LOCAL_PARENT;
	return span;
}

static void
append_span(OtlpBatch *batch, Scope scope, Otlp__Span *span, uint64_t start_ns, uint64_t end_ns)
{
	Otlp__ScopeSpans message = OTLP__SCOPE_SPANS__INIT;
	Otlp__Scope name = OTLP__SCOPE__INIT;
	size_t *length = &batch->lengths[scope];

	span->start_time_unix_nano = batch->epoch_ns + start_ns;
	span->end_time_unix_nano = batch->epoch_ns + Max(start_ns, end_ns);
	if (*length == 0)
	{
		name.name = text_field(scope_names[scope]);
		message.scope = &name;
	}
	message.n_spans = 1;
	message.spans = &span;
	*length += otlp__scope_spans__pack(&message, batch->scopes[scope] + *length);
	Check(*length <= OTLP_SCOPE_BYTES);
	batch->spans++;
}

/* Appends the span of a call or its operation.  The inner one has the events of a proposal. */
static void
append_etcd_span(OtlpBatch *batch, Scope scope, Otlp__Span span, Attributes *attributes,
				 const TraceRecord *record)
{
	const TraceTimes *times = &record->times;
	Otlp__Event sent = OTLP__EVENT__INIT, received = OTLP__EVENT__INIT;
	Otlp__Event *events[] = {&sent, &received};

	sent.name = text_field("Send raft proposal");
	sent.time_unix_nano = batch->epoch_ns + times->proposed_ns;
	received.name = text_field("Receive raft result");
	received.time_unix_nano = batch->epoch_ns + times->replied_ns;
	if (times->proposed_ns != 0 &&
		(scope == SCOPE_OPERATIONS || record->operation == TRACE_NO_OPERATION))
		span.n_events = times->replied_ns != 0 ? 2 : 1;
	span.events = events;
	span.n_attributes = attributes->count;
	span.attributes = attributes->list;
	append_span(batch, scope, &span, times->start_ns,
				scope == SCOPE_CALLS ? times->end_ns : times->answered_ns);
}

static void
append_call(OtlpBatch *batch, const TraceRecord *record)
{
	const TraceContext *context = &record->context;
	Otlp__Span span = make_span(record, record->method, &context->span_id, &context->parent_id);
	Otlp__SpanStatus error = OTLP__SPAN_STATUS__INIT;
	char address[INET6_ADDRSTRLEN];
	Attributes attributes;

	span.kind = KIND_SERVER;
	if (context->parent_id != 0)
		span.flags = FLAGS_REMOTE_PARENT;
	if (codes[record->code].is_error)
	{
		error.code = STATUS_ERROR;
		if (record->status != RUSD_OK)
			error.message = text_field(status_text((Status) record->status));
		span.status = &error;
	}
	attributes.count = 0;
	add_string(&attributes, "rpc.method", span.name);
	add_string(&attributes, "rpc.system.name", text_field("grpc"));
	add_server(&attributes, &record->server, address);
	add_string(&attributes, "rpc.response.status_code", text_field(codes[record->code].name));
	append_etcd_span(batch, SCOPE_CALLS, span, &attributes, record);
}

static void
append_operation(OtlpBatch *batch, const TraceRecord *record, uint64_t id)
{
	const Operation *operation = &operations[record->operation];
	Attributes attributes;

	attributes.count = 0;
	for (size_t i = 0; i < lengthof(operation->keys) && operation->keys[i] != NULL; i++)
		add_key(&attributes, operation->keys[i], &record->keys[i]);
	for (size_t i = 0; i < lengthof(operation->numbers) && operation->numbers[i].name != NULL; i++)
		add_number(&attributes, operation->numbers[i].name, operation->numbers[i].type,
				   record->numbers[i]);
	append_etcd_span(batch, SCOPE_OPERATIONS,
					 make_span(record, operation->name, &id, &record->context.span_id), &attributes,
					 record);
}

/* [tracing-2] */
static bool
record_is_valid(const TraceRecord *record)
{
	const TraceContext *context = &record->context;
	const TraceTimes *times = &record->times;
	size_t length = strnlen(record->method, sizeof(record->method));

	if ((context->trace_id[0] | context->trace_id[1]) == 0 || context->span_id == 0 ||
		length == sizeof(record->method) ||
		!utf8_is_valid((const uint8_t *) record->method, length) ||
		record->code >= lengthof(codes) || record->status >= RUSD_STATUS_COUNT ||
		record->operation >= TRACE_OPERATION_COUNT || times->wait_count > TRACE_WAITS_MAX)
		return false;
	for (size_t i = 0; i < times->wait_count; i++)
		if (times->waits[i].kind == TRACE_NO_WAIT || times->waits[i].kind >= TRACE_WAIT_COUNT)
			return false;
	return true;
}

/* ---- batches ---- */

void
otlp_begin(OtlpBatch *batch, uint64_t epoch_ns)
{
	memset(batch, 0, offsetof(OtlpBatch, scopes));
	batch->epoch_ns = epoch_ns;
}

bool
otlp_is_full(const OtlpBatch *batch)
{
	for (size_t i = 0; i < OTLP_SCOPES; i++)
		if (batch->lengths[i] > OTLP_SCOPE_BYTES - OTLP_HEADROOM)
			return true;
	return false;
}

bool
otlp_add(OtlpBatch *batch, const TraceRecord *record)
{
	uint64_t parent = record->context.span_id;

	Check(!otlp_is_full(batch));
	if (!record_is_valid(record))
		return false;
	if (record->method[0] != '\0')
		append_call(batch, record);
	if (record->operation != TRACE_NO_OPERATION)
	{
		parent = trace_new_id();
		append_operation(batch, record, parent);
	}
	for (size_t i = 0; i < record->times.wait_count; i++)
	{
		const TraceWait *wait = &record->times.waits[i];
		uint64_t id = trace_new_id();
		Otlp__Span span = make_span(record, wait_names[wait->kind], &id, &parent);

		append_span(batch, SCOPE_WAITS, &span, wait->start_ns, wait->end_ns);
	}
	return true;
}

Bytes
otlp_finish(OtlpBatch *batch, const char *service, const char *instance)
{
	Otlp__ExportRequest request = OTLP__EXPORT_REQUEST__INIT;
	Otlp__ResourceSpans spans = OTLP__RESOURCE_SPANS__INIT;
	Otlp__Resource resource = OTLP__RESOURCE__INIT;
	ProtobufCBinaryData scopes[OTLP_SCOPES];
	TraceKey name, id;
	Attributes attributes;

	trace_key_set(&name, bytes_of_text(service));
	trace_key_set(&id, bytes_of_text(instance));
	attributes.count = 0;
	add_key(&attributes, "service.name", &name);
	if (id.length > 0)
		add_key(&attributes, "service.instance.id", &id);
	resource.n_attributes = attributes.count;
	resource.attributes = attributes.list;
	for (size_t i = 0; i < OTLP_SCOPES; i++)
		if (batch->lengths[i] > 0)
			scopes[spans.n_scope_spans++] = binary_field(batch->scopes[i], batch->lengths[i]);
	spans.scope_spans = scopes;
	spans.resource = &resource;
	request.resource_spans = &spans;
	Check(otlp__export_request__get_packed_size(&request) <= sizeof(batch->request));
	return (Bytes){batch->request, otlp__export_request__pack(&request, batch->request)};
}

uint64_t
otlp_rejected(Bytes response, uint64_t spans, char *error, size_t size)
{
	Otlp__ExportResponse *message =
		otlp__export_response__unpack(NULL, response.length, response.data);
	const Otlp__PartialSuccess *partial;
	uint64_t rejected = 0;

	if (message == NULL)
	{
		snprintf(error, size, "response is not OTLP");
		return spans;
	}
	partial = message->partial_success;
	if (partial != NULL && partial->rejected_spans > 0)
	{
		ProtobufCBinaryData why =
			partial->error_message.len > 0 ? partial->error_message : text_field("no reason given");

		rejected = Min((uint64_t) partial->rejected_spans, spans);
		snprintf(error, size, "spans were rejected: %.*s", (int) Min(why.len, size),
				 (const char *) why.data);
	}
	otlp__export_response__free_unpacked(message, NULL);
	return rejected;
}
