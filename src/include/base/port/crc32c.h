/*
 * crc32c.h
 *	  CRC-32C (Castagnoli), the checksum of everything that rusd stores.
 *
 * src/include/base/port/crc32c.h
 */
#ifndef CRC32C_H
#define CRC32C_H

/* crc32c(crc32c(0, `a`), `b`) is the checksum of `a` followed by `b`. */
extern uint32_t crc32c(uint32_t crc, const void *data, size_t length);

/*
 * Returns the checksum of `a` followed by `b`, from those of `a` and `b` and the length of `b`.  Takes a few
 * hundred nanoseconds.
 */
extern uint32_t crc32c_join(uint32_t a, uint32_t b, uint64_t length);

/*
 * Returns the same result as crc32c(), but computes it with tables.  For CPUs that have no
 * instruction for CRC-32C.
 */
extern uint32_t crc32c_portable(uint32_t crc, const void *data, size_t length);

#endif /* CRC32C_H */
