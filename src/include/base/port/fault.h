/*
 * fault.h
 *	  Deliberate mistakes, to prove that the checks of the simulator find them.
 *
 * FAULT(name) is a condition at the place where the code would do something wrong.  In normal
 * builds it is always false.  Only in the simulator's own build (make FAULTS=1) the command line
 * can switch on one of the faults in port/faultlist.h.
 *
 * src/include/base/port/fault.h
 */
#ifndef PORT_FAULT_H
#define PORT_FAULT_H

typedef enum Fault
{
	FAULT_NONE,
#define RUSD_FAULT(name, text) FAULT_##name,
#include "base/port/faultlist.h"
#undef RUSD_FAULT
	FAULT_COUNT
} Fault;

#ifdef USE_FAULTS
/* The fault that is switched on.  The simulator sets it before a run. */
extern Fault fault_switched_in;
#define FAULT(name) unlikely(fault_switched_in == FAULT_##name)
#else
#define FAULT(name) false
#endif

#endif /* PORT_FAULT_H */
