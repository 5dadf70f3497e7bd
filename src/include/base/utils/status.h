/*
 * status.h
 *	  Every function that may fail returns a Status.  Its out-parameters are valid only on RUSD_OK.
 *
 * Errors are never propagated by exceptions or longjmp() (doc/internals/design.md).
 *
 * src/include/base/utils/status.h
 */
#ifndef STATUS_H
#define STATUS_H

/* gRPC's status codes.  One that was received may have any other value. */
typedef enum GrpcCode : int
{
	GRPC_OK = 0,
	GRPC_CANCELLED = 1,
	GRPC_UNKNOWN = 2,
	GRPC_INVALID_ARGUMENT = 3,
	GRPC_DEADLINE_EXCEEDED = 4,
	GRPC_NOT_FOUND = 5,
	GRPC_ALREADY_EXISTS = 6,
	GRPC_PERMISSION_DENIED = 7,
	GRPC_RESOURCE_EXHAUSTED = 8,
	GRPC_FAILED_PRECONDITION = 9,
	GRPC_ABORTED = 10,
	GRPC_OUT_OF_RANGE = 11,
	GRPC_UNIMPLEMENTED = 12,
	GRPC_INTERNAL = 13,
	GRPC_UNAVAILABLE = 14,
	GRPC_DATA_LOSS = 15,
	GRPC_UNAUTHENTICATED = 16,
	GRPC_CODES
} GrpcCode;

typedef enum [[nodiscard]] Status{RUSD_OK = 0,
#define RUSD_STATUS(symbol, code, text) RUSD_##symbol,
#include "base/utils/errlist.h"
#undef RUSD_STATUS
								  RUSD_STATUS_COUNT} Status;

/* Returns the text that a client sees.  Never returns NULL, even for an unknown number. */
extern const char *status_text(Status status);

/* Returns GRPC_UNKNOWN for an unknown number. */
extern GrpcCode status_grpc_code(Status status);

/* Returns the name of a code below GRPC_CODES, as Go's library writes it. */
extern const char *grpc_code_name(GrpcCode code);

/* Returns the name of the status for logs: its symbol without "RUSD_". */
extern const char *status_name(Status status);

#endif /* STATUS_H */
