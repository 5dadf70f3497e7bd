/*
 * methods.c
 *	  The methods of the API, and who may call each of them.
 *
 * src/backend/api/rpc/methods.c
 */
#include "rusd.h"

#include "admin.pb-c.h"
#include "api/rpc/methods.h"
#include "api/rpc/rpc.h"
#include "base/ipc/process.h"
#include "follow.pb-c.h"
#include "health.pb-c.h"
#include "rpc.pb-c.h"
#include "v3election.pb-c.h"
#include "v3lock.pb-c.h"

/* ==== the table ==== */

/*
 * It calls no other file of the server.  Any process may use it.
 */

/*
 * For an unknown method of these services, the error names the method.  For all other services, it
 * says that the service is unknown (ERR-9).
 */
static const char *const services[] = {
	"etcdserverpb.KV",
	"etcdserverpb.Watch",
	"etcdserverpb.Lease",
	"etcdserverpb.Cluster",
	"etcdserverpb.Maintenance",
	"etcdserverpb.Auth",
	"v3electionpb.Election",
	"v3lockpb.Lock",
	"grpc.health.v1.Health",
	"rusdpb.Admin",
	"rusdpb.Follow",
};

static const RpcMethod methods[] = {
#define RUSD_METHOD(symbol, service, method, messages, request, handler, rights, audit)            \
	{service, method, &request##__descriptor, MESSAGES_##messages, METHOD_##symbol},
#include "api/rpc/methodlist.h"
#undef RUSD_METHOD
};

/* The parts of "/service/method".  Like gRPC, split_path() cuts at the last slash. */
typedef struct Path
{
	const char *service;
	int service_length;
	const char *method; /* NULL: there is no slash */
} Path;

static Path
split_path(const char *path)
{
	Path result = {.service = path[0] == '/' ? path + 1 : path};
	const char *slash = strrchr(result.service, '/');

	if (slash == NULL)
		return result;
	result.service_length = (int) (slash - result.service);
	result.method = slash + 1;
	return result;
}

static bool
methods_is_name(const char *name, const char *text, int length)
{
	return strncmp(name, text, (size_t) length) == 0 && name[length] == '\0';
}

const RpcMethod *
method_find(const char *path)
{
	Path parts = split_path(path);
	size_t i;

	if (parts.method == NULL)
		return NULL;
	for (i = 0; i < lengthof(methods); i++)
		if (strcmp(methods[i].method, parts.method) == 0 &&
			methods_is_name(methods[i].service, parts.service, parts.service_length))
			return &methods[i];
	return NULL;
}

NewWork
method_work(const RpcMethod *method)
{
	if (method->number == METHOD_LEASE_KEEP_ALIVE)
		return NEW_KEEPALIVE;
	if (method->messages == MESSAGES_UNARY)
		return method->number == METHOD_LOCK || method->number == METHOD_CAMPAIGN ? NEW_LONG_LIVED
																				  : NEW_CALL;
	return method->number == METHOD_RANGE_STREAM || method->number == METHOD_SNAPSHOT
			   ? NEW_CALL
			   : NEW_LONG_LIVED;
}

/* Only the ports for clients have gRPC methods. */
NetMethod
rpc_find_method(void *arg, const char *path)
{
	const Listener *listener = arg;
	const RpcMethod *method = *listener == LISTENER_CLIENT ? method_find(path) : NULL;

	return (NetMethod){.method = method,
					   .request_stream = method != NULL && method->messages == MESSAGES_BIDI_STREAM,
					   .is_long_lived = method != NULL && method_work(method) != NEW_CALL};
}

/* Writes the path in quotes, as Go's %q does. */
static void
quote(const char *path, char *buffer, size_t size)
{
	size_t at = (size_t) snprintf(buffer, size, "malformed method name: \"");

	for (; *path != '\0' && at + 6 < size; path++)
	{
		unsigned char byte = (unsigned char) *path;

		if (byte == '"' || byte == '\\')
			at += (size_t) snprintf(buffer + at, size - at, "\\%c", byte);
		else if (byte >= 0x20 && byte < 0x7f)
			buffer[at++] = (char) byte;
		else
			at += (size_t) snprintf(buffer + at, size - at, "\\x%02x", byte);
	}
	snprintf(buffer + at, size - at, "\"");
}

const char *
rpc_unknown_method(void *arg, const char *path, char *buffer, size_t size)
{
	const Listener *listener = arg;
	Path parts = split_path(path);
	size_t i;

	if (parts.method == NULL)
	{
		quote(path, buffer, size);
		return buffer;
	}
	for (i = 0; i < lengthof(services) && *listener == LISTENER_CLIENT; i++)
	{
		if (!methods_is_name(services[i], parts.service, parts.service_length))
			continue;
		if (method_find(path) != NULL)
			return NULL;
		snprintf(buffer, size, "unknown method %s for service %s", parts.method, services[i]);
		return buffer;
	}
	snprintf(buffer, size, "unknown service %.*s", parts.service_length, parts.service);
	return buffer;
}

/* ==== rights ==== */

/*
 * These functions use nothing but the request.  They run in backends.
 */

/*
 * If by_request is not NULL, this function chooses the rights for each request, and `rights` is
 * ignored.
 */
typedef struct MethodRights
{
	Rights rights;
	bool late;
	bool by_newest;
	Rights (*by_request)(const void *request);
} MethodRights;

#define RIGHTS_BY_REQUEST(function) RIGHTS_ADMIN, .by_request = function, .by_newest = true
#define RIGHTS_LATE(needs) RIGHTS_##needs, .late = true
#define RIGHTS_NEWEST(needs) RIGHTS_##needs, .by_newest = true

/* Any user may list the alarms.  Only the role root may change them (AUTH-51, AUTH-52). */
static Rights
alarm_rights(const void *request)
{
	const Etcdserverpb__AlarmRequest *alarm = request;

	return alarm->action == ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__GET ? RIGHTS_USER
																		   : RIGHTS_ADMIN;
}

/*
 * Any user may ask how long a lease lives, but to get the keys of the lease, the user must have the
 * right to read them.
 */
static Rights
time_to_live_rights(const void *request)
{
	const Etcdserverpb__LeaseTimeToLiveRequest *asked = request;

	return asked->keys ? RIGHTS_KEYS : RIGHTS_USER;
}

static const MethodRights method_table[METHOD_COUNT] = {
#define RUSD_METHOD(symbol, service, method, messages, request, handler, needs, audit)             \
	[METHOD_##symbol] = {.rights = RIGHTS_##needs},
#include "api/rpc/methodlist.h"
#undef RUSD_METHOD
};

Rights
method_rights(MethodNumber method, const void *request)
{
	const MethodRights *row = &method_table[method];

	return row->by_request != NULL ? row->by_request(request) : row->rights;
}

bool
method_is_judged_late(MethodNumber method)
{
	return method_table[method].late;
}

bool
method_is_judged_by_newest(MethodNumber method)
{
	return method_table[method].by_newest;
}
