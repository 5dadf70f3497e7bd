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

typedef enum Status
{
	RUSD_OK = 0,
#define RUSD_STATUS(symbol, code, text) RUSD_##symbol,
#include "base/utils/errlist.h"
#undef RUSD_STATUS
	RUSD_STATUS_COUNT
} Status;

/* Returns the text that a client sees.  Never returns NULL, even for an unknown number. */
extern const char *status_text(Status status);

/* Returns the gRPC code, from 0 to 16.  For an unknown number that is 2 (UNKNOWN). */
extern int status_grpc_code(Status status);

/* Returns the name of a gRPC code from 0 to 16, as Go's library writes it. */
extern const char *grpc_code_name(int code);

/* Returns the name of the status for logs: its symbol without "RUSD_". */
extern const char *status_name(Status status);

#endif /* STATUS_H */
