/*
 * assembly.h
 *	  Puts together messages that cross a ring in pieces.
 *
 * The pieces of a message come in order, without pieces of another message between them.  The
 * reader of the ring looks at the next piece, asks assembly_place() where its bytes belong, and
 * copies them there.  So each byte is copied only once, and the sender cannot change it any more.
 *
 * Memory is limited.  A message longer than `kept` counts against one limit for all assemblies of a
 * reader, from its first piece until it is cleared.  While the limit is reached, other long
 * messages wait in their rings.
 *
 * src/include/base/ipc/assembly.h
 */
#ifndef IPC_ASSEMBLY_H
#define IPC_ASSEMBLY_H

typedef struct AssemblyMemory
{
	uint64_t limit; /* the most bytes that all long messages may take together */
	uint64_t taken;
	/* Each assembly may always keep a buffer of this size.  It does not count against `limit`. */
	uint32_t kept;
} AssemblyMemory;

/* One message that is being put together.  Set all fields to 0 before the first message. */
typedef struct Assembly
{
	uint8_t *bytes; /* aligned to 8 bytes */
	uint32_t capacity;
	uint32_t total; /* length of the present message; 0: there is none */
	uint32_t received;
} Assembly;

/*
 * Finds the place for the next piece of the message.  The caller must have checked that the piece
 * ends within `total_length`, and must then copy it to *place.  Returns RUSD_INVALID if this is not
 * the next piece.  Returns RUSD_AGAIN if there is no memory at present.
 */
extern Status assembly_place(Assembly *assembly, AssemblyMemory *memory, uint32_t total_length,
							 uint32_t offset, uint8_t **place);
/* To be called after the bytes of a piece were copied. */
extern void assembly_add(Assembly *assembly, uint32_t length);
/* Drops the message, complete or not. */
extern void assembly_clear(Assembly *assembly, AssemblyMemory *memory);
/* Like assembly_clear(), but also frees the buffer that the assembly may keep. */
extern void assembly_end(Assembly *assembly, AssemblyMemory *memory);

static inline bool
assembly_is_empty(const Assembly *assembly)
{
	return assembly->total == 0;
}

static inline bool
assembly_is_whole(const Assembly *assembly)
{
	return assembly->total != 0 && assembly->received == assembly->total;
}

#endif /* IPC_ASSEMBLY_H */
