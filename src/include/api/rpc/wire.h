/*
 * wire.h
 *	  Converts between our Bytes and the fields of a decoded message.
 *
 * src/include/api/rpc/wire.h
 */
#ifndef RPC_WIRE_H
#define RPC_WIRE_H

#include <protobuf-c/protobuf-c.h>

#include "base/format/protobuf.h"

static inline Bytes
bytes_of_data(ProtobufCBinaryData data)
{
	return (Bytes){data.data, data.len};
}

static inline ProtobufCBinaryData
field_of(Bytes bytes)
{
	return (ProtobufCBinaryData){.len = bytes.length, .data = (uint8_t *) (uintptr_t) bytes.data};
}

#endif /* RPC_WIRE_H */
