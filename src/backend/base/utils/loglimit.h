/*
 * loglimit.h
 *	  Limits how often the same message is logged.  Only for utils/.
 *
 * src/backend/base/utils/loglimit.h
 */
#ifndef LOGLIMIT_H
#define LOGLIMIT_H

#include "base/utils/tokenbucket.h"

/*
 * This many lines with the same message may be logged at once.  In the long run, one such line may
 * be logged in each LOG_LIMIT_PAUSE_NS.
 */
#define LOG_LIMIT_BURST 100
#define LOG_LIMIT_PAUSE_NS (UINT64_C(10) * 1000 * 1000 * 1000)

#define LOG_LIMIT_MESSAGES 256
#define LOG_LIMIT_SHOWN 116

/* What is counted for each message. */
typedef enum LogCountKind
{
	LOG_COUNT_LEFT_OUT,
	LOG_COUNT_WARNINGS, /* lines of the levels warn and error, also those that were left out */
	LOG_COUNT_KINDS
} LogCountKind;

typedef struct LogLimits
{
	struct
	{
		TokenBucket bucket; /* a line takes LOG_LIMIT_PAUSE_NS */
		/* lines that log_limit_take() has not returned yet */
		_Atomic uint64_t counts[LOG_COUNT_KINDS];
		_Atomic uint32_t hash; /* hash of the message, or 0 if this place is free */
		char message[LOG_LIMIT_SHOWN];
	} messages[LOG_LIMIT_MESSAGES];
} LogLimits;

/* May this line be logged?  If not, counts it as left out.  Any process may call this. */
extern bool log_limit_passes(LogLimits *limits, const char *message, uint64_t now_ns);
extern void log_limit_warned(LogLimits *limits, const char *message);
/*
 * Looks for a message whose count of this kind is not 0.  The search begins at the index *at.
 * Returns the count and resets it to 0, and sets *at to the index after this message.  If there is
 * no such message, returns 0.
 */
extern uint64_t log_limit_take(LogLimits *limits, LogCountKind kind, uint32_t *at,
							   char message[LOG_LIMIT_SHOWN]);

#endif /* LOGLIMIT_H */
