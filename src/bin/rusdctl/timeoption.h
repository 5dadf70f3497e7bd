/*
 * timeoption.h
 *	  Options whose value is a point in time.
 *
 * src/bin/rusdctl/timeoption.h
 */
#ifndef RUSDCTL_TIMEOPTION_H
#define RUSDCTL_TIMEOPTION_H

#include "base/utils/instant.h"

/*
 * Reads the value of an option such as "to-time", and prints on stderr what it understood.  Ends the
 * program if the value is refused.  All relative times of one run count from the same instant.
 */
extern Instant time_option(const char *name, const char *text);

#endif /* RUSDCTL_TIMEOPTION_H */
