/*
 * estimate.h
 *	  Lets a client predict the space that values take in a store.
 *
 * src/include/storage/store/estimate.h
 */
#ifndef STORE_ESTIMATE_H
#define STORE_ESTIMATE_H

/* The length of the value in a member that compresses.  Not thread-safe. */
extern size_t store_compressed_length(Bytes value);

#endif /* STORE_ESTIMATE_H */
