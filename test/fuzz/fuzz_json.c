/*
 * fuzz_json.c
 *	  JSON from a stranger: what is read of it can be decoded, written, and read again as the same.
 *
 * The first byte chooses the message.
 *
 * test/fuzz/fuzz_json.c
 */
#include "rusd.h"

#include "auth.pb-c.h"
#include "network/json/json.h"
#include "rpc.pb-c.h"

static const ProtobufCMessageDescriptor *const types[] = {
	&etcdserverpb__txn_request__descriptor, &etcdserverpb__range_request__descriptor,
	&etcdserverpb__watch_request__descriptor, &etcdserverpb__member_update_request__descriptor,
	&etcdserverpb__auth_role_grant_permission_request__descriptor};

extern int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Returns the length of the text. */
static size_t
write_text(const ProtobufCMessageDescriptor *type, Bytes message, Arena *arena, uint8_t *text,
		   size_t room)
{
	JsonWriter writer;
	size_t length = 0, got;
	Status status;

	json_write_begin(&writer, type, message.length, false, arena);
	do
	{
		status = json_write(&writer, &message, text + length, Min(room - length, 100), &got);
		length += got;
	} while (status == RUSD_AGAIN && length + 100 < room);
	/* Numbers of a list come one by one or packed, and packed ones are never answered. */
	Check(status == RUSD_END);
	return length;
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const ProtobufCMessageDescriptor *type;
	Bytes first, second;
	JsonError error;
	Arena arena;
	size_t used;

	if (size == 0)
		return 0;
	type = types[*data % lengthof(types)];
	arena_init(&arena, NULL);
	if (json_read(type, (Bytes){data + 1, size - 1}, &arena, &first, &used, &error) == RUSD_OK)
	{
		size_t room = 16 * size + 4096;
		uint8_t *text = arena_alloc(&arena, room);
		uint8_t *again = arena_alloc(&arena, room);
		size_t length = write_text(type, first, &arena, text, room);

		Check(used <= size - 1);
		Check(json_read(type, (Bytes){text, length}, &arena, &second, &used, &error) == RUSD_OK);
		Check(write_text(type, second, &arena, again, room) == length);
		Check(memcmp(text, again, length) == 0);
	}
	arena_destroy(&arena);
	return 0;
}
