/*
 * fuzz_witness.c
 *	  Fuzz target: what members and a witness tell each other, and what lies in the record.
 *
 * The first byte chooses: a record, a request, a reply.  What is accepted must be written again as the
 * same bytes, or as something that is read as the same.
 *
 * test/fuzz/fuzz_witness.c
 */
#include "rusd.h"

#include "replication/witness/wire.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
try_record(Bytes bytes)
{
	char text[WITNESS_TEXT_MAX];
	WitnessRecord record;

	if (witness_text_read((const char *) bytes.data, bytes.length, &record) != RUSD_OK)
		return;
	Check(witness_text_write(&record, text) == bytes.length);
	Check(memcmp(text, bytes.data, bytes.length) == 0);
}

static void
try_request(const char *path, Bytes bytes)
{
	uint8_t message[WITNESS_MESSAGE_MAX];
	WitnessRequest request;

	if (witness_request_read(path, bytes, &request) != RUSD_OK)
		return;
	Check(strcmp(witness_request_path(&request), path) == 0);
	Check(witness_request_write(&request, message) == bytes.length);
	Check(memcmp(message, bytes.data, bytes.length) == 0);
}

static void
try_reply(bool replaces, Bytes bytes)
{
	const WitnessRequest request = {.name = "a-b", .replaces = replaces, .text = "text"};
	uint8_t message[WITNESS_MESSAGE_MAX];
	WitnessReply reply, again;
	size_t length;

	if (witness_reply_read(bytes, &request, &reply) != RUSD_OK)
		return;
	length = witness_reply_write(&reply, &request, message);
	Check(witness_reply_read((Bytes){message, length}, &request, &again) == RUSD_OK);
	Check(again.has_replaced == reply.has_replaced && again.stored.number == reply.stored.number);
	Check(strcmp(again.stored.text, reply.stored.text) == 0);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	Bytes bytes;
	uint8_t *copy;

	if (size == 0)
		return 0;
	copy = malloc(size); /* exactly as long: the sanitizer sees every byte beyond */
	Check(copy != NULL);
	memcpy(copy, data + 1, size - 1);
	bytes = (Bytes){copy, size - 1};
	switch (data[0] % 5)
	{
		case 0:
			try_record(bytes);
			break;
		case 1:
			try_request("/etcdserverpb.KV/Range", bytes);
			break;
		case 2:
			try_request("/etcdserverpb.KV/Txn", bytes);
			break;
		default:
			try_reply(data[0] % 5 == 3, bytes);
	}
	free(copy);
	return 0;
}
