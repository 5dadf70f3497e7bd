/*
 * waitevent.h
 *	  Wait events: what a process is waiting for.  waiteventlist.h has them all.
 *
 * src/include/base/ipc/waitevent.h
 */
#ifndef IPC_WAITEVENT_H
#define IPC_WAITEVENT_H

typedef enum WaitEvent
{
#define RUSD_WAIT(symbol, name, sentence) WAIT_EVENT_##symbol,
#include "base/ipc/waiteventlist.h"
#undef RUSD_WAIT
	WAIT_EVENT_COUNT
} WaitEvent;

extern const char *wait_event_name(uint32_t event);

/*
 * Call wait_event_begin() before anything that may block, and wait_event_end() with its result
 * afterwards.  latch_wait() does both itself.
 */
extern uint32_t wait_event_begin(WaitEvent event);
extern void wait_event_end(uint32_t before);

#endif /* IPC_WAITEVENT_H */
