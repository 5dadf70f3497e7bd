/*
 * json.c
 *	  The JSON gateway: takes requests, and hands over their answers.
 *
 * src/backend/api/front/json.c
 */
#include "rusd.h"

#include "api/rpc/trace.h"
#include "api/services/services.h"
#include "base/utils/config.h"
#include "front_int.h"
#include "network/json/json.h"
#include "network/net/grpc_frame.h"
#include "rpc.pb-c.h"
#include "v3election.pb-c.h"
#include "v3lock.pb-c.h"

/*
 * The JSON text is turned into an encoded message, and then the call is the same as one by gRPC.
 * If a method takes a stream of messages, the body has several JSON values in a row.  The next
 * value is read when the handler is done with the previous one.  The whole body is there from the
 * beginning, except in a WebSocket, where the values come one by one.
 */

#define JSON_TYPE "Content-Type: application/json\r\n"

typedef struct JsonCall
{
	JsonAsker asker;
	RpcCall *call;
	Bytes message;    /* the first JSON value of the body, as an encoded message */
	bool has_message; /* the value in `message` was not handled yet */
	Bytes rest;       /* the part of the body that was not read yet */
	char cors[HTTP_CORS_SIZE];
	char headers[HTTP_CORS_SIZE + 100];
	char failures[HTTP_CORS_SIZE + 40];
} JsonCall;

static void
json_fail(const JsonAsker *asker, GrpcCode code, const char *text)
{
	uint8_t body[JSON_SMALL_TEXT * 4];
	char lines[1024];
	size_t length = asker->is_stream ? json_write_error_line(code, text, body, sizeof(body))
									 : json_write_status(code, text, false, body, sizeof(body));
	int status = json_http_status(code);
	bool has_reason = status == 401 && !asker->is_stream;

	/* The text is always a constant without a line end, so it cannot break the header line. */
	snprintf(lines, sizeof(lines), "%s%s%s%s", asker->failures,
			 has_reason ? "WWW-Authenticate: " : "", has_reason ? text : "",
			 has_reason ? "\r\n" : "");
	net_http_reply(asker->http, status, lines, (Bytes){body, length});
}

static bool
json_deliver(void *asker, const Answer *answer)
{
	const JsonAsker *own = &((const JsonCall *) asker)->asker;
	NetSource *source;
	Bytes message = {answer->data, answer->length};
	uint8_t text[JSON_SMALL_TEXT];
	JsonWriter writer;
	size_t got;
	Status status;

	/* False, because the call must live until net reports NET_HTTP_CLOSED. */
	if (answer->kind == ANSWER_FAILURE)
	{
		json_fail(own, answer->code, answer->text);
		return false;
	}
	if (answer->kind == ANSWER_BYTES && answer->length <= sizeof(text))
	{
		json_write_begin(&writer, own->type, message.length, false, &own->http->arena);
		if (json_write(&writer, &message, text, sizeof(text), &got) == RUSD_END)
		{
			net_http_reply(own->http, 200, own->headers, (Bytes){text, got});
			return false;
		}
	}
	source = json_source(own, answer);
	if (source != NULL)
	{
		net_http_reply_pieces(own->http, 200, own->headers, source);
		return false;
	}
	if (answer->kind != ANSWER_BYTES)
		answer->source->close(answer->source);
	status = call_error(((const JsonCall *) asker)->call, RUSD_MEMORY_EXCEEDED);
	json_fail(own, status_grpc_code(status), status_text(status));
	return false;
}

/* ---- a stream of messages ---- */

/*
 * Reads the next message.  Returns RUSD_END if no value follows, or if the next value is not valid.
 * Returns RUSD_AGAIN if a WebSocket has not sent the next value yet.
 */
static Status
json_take_next(JsonCall *own)
{
	RpcCall *call = own->call;
	Arena *arena = request_next_arena(call);
	Bytes message = own->message;
	const char *error;

	if (!own->has_message)
	{
		JsonError problem;
		size_t used;
		Status status =
			json_read(call->method->request, own->rest, arena, &message, &used, &problem);

		if (status == RUSD_END && own->asker.http->is_websocket)
			return RUSD_AGAIN;
		if (status == RUSD_END || status == RUSD_INVALID)
			return RUSD_END;
		if (status != RUSD_OK)
			return status;
		own->rest.data += used;
		own->rest.length -= used;
	}
	own->has_message = false;
	return request_decode(call, message, arena, &error);
}

/*
 * Asks for the next message although it will be ignored.  Otherwise net does not report that the
 * client has gone.
 *
 * net frees the body of the present message then.  So a password in it is wiped now [rpc-21], and
 * not by auth.c.
 */
static void
ignore_next(RpcCall *call, NetHttp *http)
{
	if (http->body.length > 0)
		explicit_bzero((uint8_t *) (uintptr_t) http->body.data, http->body.length);
	call->sent[0] = (Bytes){NULL, 0};
	net_http_next_message(http);
}

static void
read_next(JsonCall *own)
{
	RpcCall *call = own->call;
	NetHttp *http = own->asker.http;
	Status status = json_take_next(own);

	call->half_closed = status == RUSD_END;
	if (status == RUSD_AGAIN)
	{
		own->rest = call->sent[0] = (Bytes){NULL, 0};
		net_http_next_message(http);
		return;
	}
	if (status == RUSD_OK || status == RUSD_END)
		call_to_list(call, LIST_READY);
	else
		call->ending = status == RUSD_NO_MEMORY ? RUSD_MEMORY_EXCEEDED : status;
	/* What follows a broken message is ignored, but net has to answer pings and the client's end. */
	if (status != RUSD_OK && http->is_websocket)
		ignore_next(call, http);
}

void
json_message(NetHttp *http)
{
	RpcCall *call = http->user;
	JsonCall *own = call->sink.asker;

	if (!call_has_requests(call) || call_is_over(call) || call->half_closed ||
		call->ending != RUSD_OK)
	{
		ignore_next(call, http);
		return;
	}
	own->rest = http->body;
	read_next(own);
	if (call->ending != RUSD_OK && call->stage != CALL_ASKED)
		net_http_resume(http);
}

static void
json_go_on(void *asker, bool next)
{
	JsonCall *own = asker;
	RpcCall *call = own->call;

	if (next && !call->half_closed && call->ending == RUSD_OK)
		read_next(own);
	if (call->stage != CALL_ASKED)
		net_http_resume(own->asker.http);
}

/* ---- the request ---- */

typedef struct JsonPath
{
	const char *path; /* what follows /v3/ or /v3beta/ */
	const ProtobufCServiceDescriptor *service;
	const char *method;
} JsonPath;

static const JsonPath paths[] = {
#define RUSD_PATH(path, service, method) {path, &service##__descriptor, method},
#include "api/rpc/pathlist.h"
#undef RUSD_PATH
};

const char *
json_path(const char *target)
{
	static const char *const prefixes[] = {"/v3/", "/v3beta/"};

	for (size_t i = 0; i < lengthof(prefixes); i++)
		if (strncmp(target, prefixes[i], strlen(prefixes[i])) == 0)
			return target + strlen(prefixes[i]);
	return NULL;
}

/*
 * Finds the method of a path, and the type of its answer.  If there is no such method, sends the
 * error to the client and returns NULL.
 */
static const RpcMethod *
json_find_method(JsonCall *own)
{
	const char *target = json_path(own->asker.http->target);
	size_t length = strcspn(target, "?");
	Listener listener = LISTENER_CLIENT;
	const JsonPath *path = NULL;
	const RpcMethod *method;
	char name[128];
	char text[256];

	for (size_t i = 0; i < lengthof(paths) && path == NULL; i++)
		if (strncmp(paths[i].path, target, length) == 0 && paths[i].path[length] == '\0')
			path = &paths[i];
	if (path == NULL)
	{
		json_fail(&own->asker, GRPC_NOT_FOUND, "Not Found");
		return NULL;
	}
	if (strcmp(own->asker.http->method, "POST") != 0)
	{
		json_fail(&own->asker, GRPC_UNIMPLEMENTED, "Method Not Allowed");
		return NULL;
	}
	snprintf(name, sizeof(name), "/%s/%s", path->service->name, path->method);
	method = method_find(name);
	/* The client gets the same error as by gRPC. */
	if (method == NULL)
		json_fail(&own->asker, GRPC_UNIMPLEMENTED,
				  rpc_unknown_method(&listener, name, text, sizeof(text)));
	for (unsigned i = 0; i < path->service->n_methods; i++)
		if (strcmp(path->service->methods[i].name, path->method) == 0)
			own->asker.type = path->service->methods[i].output;
	return method;
}

static Status
json_begin_unary(RpcCall *call)
{
	const JsonCall *own = call->sink.asker;

	return request_begin(call, own->message, &own->asker.http->arena);
}

/* If the value is refused, sends the error to the client and returns false. */
static bool
read_first(JsonCall *own, const RpcMethod *method)
{
	NetHttp *http = own->asker.http;
	uint64_t most = (uint64_t) Min(config_message_max(), INT32_MAX);
	char text[256];
	JsonError problem;
	size_t used = 0;
	Status status =
		json_read(method->request, http->body, &http->arena, &own->message, &used, &problem);

	/* The body is empty.  For a method that takes one message it counts as {}. */
	if (status == RUSD_END)
		return true;
	own->rest = (Bytes){http->body.data + used, http->body.length - used};
	own->has_message = true;
	if (status == RUSD_INVALID)
	{
		snprintf(text, sizeof(text), "the body is not a valid request: %s (byte %zu)", problem.text,
				 problem.at);
		json_fail(&own->asker, GRPC_INVALID_ARGUMENT, text);
		return false;
	}
	if (status != RUSD_OK)
	{
		json_fail(&own->asker, GRPC_RESOURCE_EXHAUSTED, status_text(RUSD_MEMORY_EXCEEDED));
		return false;
	}
	if (own->message.length > most)
	{
		snprintf(text, sizeof(text), "grpc: received message larger than max (%zu vs. %" PRIu64 ")",
				 own->message.length, most);
		json_fail(&own->asker, GRPC_RESOURCE_EXHAUSTED, text);
		return false;
	}
	return true;
}

/*
 * Reads the header Grpc-Timeout.  If the header is not valid, sends the error to the client and
 * returns false.
 */
static bool
read_timeout(const JsonCall *own, uint64_t *timeout_ns)
{
	Bytes text = net_http_header(own->asker.http, "grpc-timeout");
	char refusal[128];

	*timeout_ns = UINT64_MAX;
	if (text.length == 0 ||
		grpc_timeout_parse(text.data, text.length, timeout_ns) == GRPC_TIMEOUT_OK)
		return true;
	snprintf(refusal, sizeof(refusal), "invalid grpc-timeout: %.*s", (int) Min(text.length, 64),
			 (const char *) text.data);
	json_fail(&own->asker, GRPC_INVALID_ARGUMENT, refusal);
	return false;
}

/*
 * A browser can send a token only in the list of protocols, after "Bearer".  Some clients write no
 * blank behind the comma.
 */
static Bytes
websocket_token(const NetHttp *http)
{
	static const char lead[] = "Bearer,";
	Bytes text = net_http_header(http, "sec-websocket-protocol");
	size_t at = sizeof(lead) - 1;

	if (text.length < at || memcmp(text.data, lead, at) != 0)
		return (Bytes){NULL, 0};
	while (at < text.length && text.data[at] == ' ')
		at++;
	return at == text.length ? (Bytes){NULL, 0} : (Bytes){text.data + at, text.length - at};
}

bool
json_upgrade(NetHttp *http)
{
	return net_http_upgrade(
		http, websocket_token(http).data != NULL ? "Sec-WebSocket-Protocol: Bearer\r\n" : "");
}

Bytes
json_token(const NetHttp *http)
{
	Bytes token = net_http_header(http, "grpc-metadata-token");

	if (token.data == NULL)
		token = net_http_header(http, "authorization");
	if (token.data == NULL)
		token = net_http_header(http, "grpc-metadata-authorization");
	if (token.data == NULL && net_http_header(http, "upgrade").data != NULL)
		token = websocket_token(http);
	return token;
}

/* Reads the headers that correspond to gRPC's metadata (HTTP-34). */
static void
read_metadata(const NetHttp *http, RpcCall *call)
{
	Bytes hasleader = net_http_header(http, "grpc-metadata-hasleader");

	call->token = json_token(http);
	call->needs_leader = hasleader.length == 4 && memcmp(hasleader.data, "true", 4) == 0;
	if (trace_ring != NULL)
		trace_begin(call, net_http_header(http, "grpc-metadata-traceparent"));
}

RpcCall *
json_call(Rpc *rpc, NetHttp *http)
{
	JsonCall *own = arena_zalloc(&http->arena, sizeof(*own));
	const RpcMethod *method;
	uint64_t timeout_ns;
	RpcCall *call;

	if (own == NULL)
	{
		net_http_reply(http, 503, JSON_TYPE, bytes_of_text("{\"code\":8}"));
		return NULL;
	}
	http_cors_lines(http, own->cors, sizeof(own->cors));
	snprintf(own->failures, sizeof(own->failures), JSON_TYPE "%s", own->cors);
	snprintf(own->headers, sizeof(own->headers),
			 JSON_TYPE "Grpc-Metadata-Content-Type: application/grpc\r\n%s", own->cors);
	own->asker = (JsonAsker){
		.http = http, .budget = rpc->budget, .headers = own->headers, .failures = own->failures};
	method = json_find_method(own);
	if (method == NULL || !read_timeout(own, &timeout_ns) || !read_first(own, method))
		return NULL;
	own->asker.is_stream = method->messages != MESSAGES_UNARY;
	call = budget_admits(rpc->budget, method_work(method)) ? call_create(rpc) : NULL;
	if (call == NULL)
	{
		json_fail(&own->asker, GRPC_RESOURCE_EXHAUSTED, status_text(RUSD_MEMORY_EXCEEDED));
		return NULL;
	}
	own->call = call;
	http->user = call;
	http->ends_with_client = true;
	call->sink = (Sink){.deliver = json_deliver, .go_on = json_go_on, .asker = own};
	call->method = method;
	call->sent[0] = http->body;
	call->sent[1] = own->message;
	call->length = own->message.length;
	call->step = json_begin_unary;
	call->by_gateway = true;
	read_metadata(http, call);
	if (timeout_ns != UINT64_MAX)
		call_end_at(call, rpc->now_ns + timeout_ns - Min(timeout_ns, rpc->input_age_ns));
	if (call_has_requests(call))
	{
		call->bounded = false;
		call->step = handle_method;
	}
	else if (http->is_websocket)
		ignore_next(call, http);
	return call;
}
