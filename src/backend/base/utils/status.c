/*
 * status.c
 *	  Texts, gRPC codes and names of all statuses, from errlist.h.
 *
 * Runs in any process, and in the tools.
 *
 * src/backend/base/utils/status.c
 */
#include "rusd.h"

typedef struct StatusInfo
{
	GrpcCode code;
	const char *name;
	const char *text;
} StatusInfo;

static const StatusInfo infos[] = {
	{GRPC_OK, "OK", "OK"},
#define RUSD_STATUS(symbol, code, text) {code, #symbol, text},
#include "base/utils/errlist.h"
#undef RUSD_STATUS
};

StaticAssert(lengthof(infos) == RUSD_STATUS_COUNT, "one row for each status");

static const char *const grpc_codes[] = {
	"OK",       "Canceled",        "Unknown",          "InvalidArgument",   "DeadlineExceeded",
	"NotFound", "AlreadyExists",   "PermissionDenied", "ResourceExhausted", "FailedPrecondition",
	"Aborted",  "OutOfRange",      "Unimplemented",    "Internal",          "Unavailable",
	"DataLoss", "Unauthenticated",
};

StaticAssert(lengthof(grpc_codes) == GRPC_CODES, "one name for each code");

static const StatusInfo *
info_of(Status status)
{
	static const StatusInfo unknown = {GRPC_UNKNOWN, "UNKNOWN", "unknown status"};

	return (unsigned) status < RUSD_STATUS_COUNT ? &infos[status] : &unknown;
}

const char *
status_text(Status status)
{
	return info_of(status)->text;
}

GrpcCode
status_grpc_code(Status status)
{
	return info_of(status)->code;
}

const char *
status_name(Status status)
{
	return info_of(status)->name;
}

const char *
grpc_code_name(GrpcCode code)
{
	Assert(code >= 0 && code < GRPC_CODES);
	return grpc_codes[code];
}
