/*
 * timeunits.h
 *	  Factors between units of time.  c.h includes it.
 *
 * They are signed, so a product keeps the signedness of a 64-bit operand, and widens a narrower one.
 *
 * src/include/base/port/timeunits.h
 */
#ifndef PORT_TIMEUNITS_H
#define PORT_TIMEUNITS_H

#define S_PER_MINUTE INT64_C(60)
#define S_PER_HOUR (60 * S_PER_MINUTE)
#define S_PER_DAY (24 * S_PER_HOUR)

#define MS_PER_S INT64_C(1000)
#define MS_PER_HOUR (S_PER_HOUR * MS_PER_S)

#define NS_PER_MS INT64_C(1000000)
#define NS_PER_S (MS_PER_S * NS_PER_MS)
#define NS_PER_HOUR (S_PER_HOUR * NS_PER_S)
#define NS_PER_DAY (S_PER_DAY * NS_PER_S)

#endif /* PORT_TIMEUNITS_H */
