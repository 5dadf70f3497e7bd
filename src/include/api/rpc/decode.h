/*
 * decode.h
 *	  Decodes requests into protobuf-c messages in a call's arena.  Anybody may have sent them, so they are checked first.
 *
 * src/include/api/rpc/decode.h
 */
#ifndef RPC_DECODE_H
#define RPC_DECODE_H

#include <protobuf-c/protobuf-c.h>

#include "base/utils/arena.h"

typedef struct DecodeLimits
{
	uint32_t depth_max;  /* levels of nested messages, the outermost one included */
	uint64_t memory_max; /* bytes that the decoded form may take */
} DecodeLimits;

/*
 * The stack has room for this depth.  A limit is needed because protobuf-c and the checks of
 * transactions are recursive.
 */
#define DECODE_DEPTH_MAX 1000

typedef struct DecodeFacts
{
	uint32_t depth;
	uint64_t memory; /* upper bound of the bytes that unpacking takes from an arena */
	uint32_t repeated_max;
	bool has_parts;    /* a field that holds a message comes more than once */
	const char *error; /* for RUSD_INVALID: static text that says what is wrong */
} DecodeFacts;

/*
 * Checks and measures the message, and then unpacks it into `arena`.  If a field that holds a
 * message comes in several parts, they are merged.
 */
extern Status decode_message(const ProtobufCMessageDescriptor *descriptor, Bytes message,
							 const DecodeLimits *limits, Arena *arena, ProtobufCMessage **result,
							 DecodeFacts *facts);

/* Returns an allocator for protobuf-c.  It takes memory from `arena`, and never frees any. */
extern ProtobufCAllocator decode_allocator(Arena *arena);

#endif /* RPC_DECODE_H */
