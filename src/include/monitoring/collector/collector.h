/*
 * collector.h
 *	  The collector process, which keeps a week of the node's statistics.
 *
 * src/include/monitoring/collector/collector.h
 */
#ifndef COLLECTOR_COLLECTOR_H
#define COLLECTOR_COLLECTOR_H

/* Calls `check` with each sample: a health check that needs higher modules. */
does_not_return extern void collector_main(void (*check)(void));

#endif /* COLLECTOR_COLLECTOR_H */
