/*
 * collector.h
 *	  The process "collector", which keeps the node's figures of its last days.
 *
 * src/include/monitoring/collector/collector.h
 */
#ifndef COLLECTOR_COLLECTOR_H
#define COLLECTOR_COLLECTOR_H

does_not_return extern void collector_main(void);

#endif /* COLLECTOR_COLLECTOR_H */
