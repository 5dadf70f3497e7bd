/*
 * fuzz_takeover.c
 *	  Any bytes as etcd's snapshot file, as its membership changes, and as reports for a takeover.
 *
 * The member list stays ordered and within its limits, and a report survives its encoding.
 *
 * test/fuzz/fuzz_takeover.c
 */
#include "rusd.h"

#include "backup/takeover/copies.h"
#include "base/port/crc32c.h"
#include "etcdformat/etcddir/members.h"

extern int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static EtcdMembers members;

static void
check_members(void)
{
	Check(members.count <= CONFIG_MEMBERS_MAX);
	for (uint32_t i = 0; i < members.count; i++)
		Check(etcd_members_find(&members, members.members[i].id) == &members.members[i]);
	(void) etcd_members_digest(&members);
}

/* Always five bytes, which protobuf allows. */
static uint8_t *
put_padded_varint(uint8_t *at, uint32_t value)
{
	for (int i = 0; i < 5; i++, value >>= 7)
		*at++ = (uint8_t) ((value & 0x7f) | (i < 4 ? 0x80 : 0));
	return at;
}

/* Wraps the input in an envelope with the right checksum. */
static void
load_snapshot(const uint8_t *data, size_t size)
{
	uint8_t *file = malloc(size + 12);
	EtcdSnapshot snapshot = {.index = 0};

	Check(file != NULL);
	file[0] = 1 << 3;
	*put_padded_varint(file + 1, crc32c(0, data, size)) = 2 << 3 | 2;
	memcpy(put_padded_varint(file + 7, (uint32_t) size), data, size);
	if (etcd_members_load(&members, (Bytes){file, size + 12}, &snapshot))
		check_members();
	v2_keys_apply(&snapshot.v2_keys, (Bytes){data, size});
	(void) v2_keys_example(&snapshot.v2_keys);
	v2_keys_clear(&snapshot.v2_keys);
	free(file);
}

static bool
is_odd(void *arg, uint64_t id, bool is_first)
{
	(void) arg;
	return is_first || id % 2 != 0;
}

/* Each change has a byte for its length. */
static void
apply_changes(const uint8_t *data, size_t size)
{
	members.count = members.removals = 0;
	while (size > 0)
	{
		size_t length = Min(data[0], size - 1);

		if (etcd_members_change(&members, (Bytes){data + 1, length}, is_odd, NULL))
			check_members();
		data += 1 + length;
		size -= 1 + length;
	}
}

/* Each member's text ends with a NUL. */
static void
read_reports(const uint8_t *data, size_t size)
{
	static TakeoverCopy copies[4], again;
	char *text = calloc(1, size + 1);
	char encoded[COPY_TEXT_BYTES], verdict[COPIES_TEXT_BYTES];
	uint32_t count = 0;

	Check(text != NULL);
	memcpy(text, data, size);
	(void) decision_covers(text, &(TakeoverReport){.member_id = 1});
	(void) decision_origin(text);
	for (size_t at = 0;
		 at < size && count < lengthof(copies) && copy_decode(text + at, &copies[count]);
		 at += strlen(text + at) + 1)
	{
		const TakeoverCopy *copy = &copies[count++];

		copy_encode(copy, encoded);
		Check(copy_decode(encoded, &again) && again.hash_count == copy->hash_count &&
			  memcmp(&again.report, &copy->report, sizeof(again.report)) == 0 &&
			  memcmp(&again.summary, &copy->summary, sizeof(again.summary)) == 0 &&
			  memcmp(again.hashes, copy->hashes, again.hash_count * sizeof(KeysHash)) == 0);
	}
	if (count > 0)
		Check((copies_compare(copies, count, copies[0].report.member_id, verdict) ==
			   COPIES_AGREE) == (*verdict == '\0'));
	free(text);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	load_snapshot(data, size);
	apply_changes(data, size);
	read_reports(data, size);
	return 0;
}
