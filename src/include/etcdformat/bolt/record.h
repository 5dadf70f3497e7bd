/*
 * record.h
 *	  Reads the protobuf messages that etcd stores, without copying them.
 *
 * src/include/etcdformat/bolt/record.h
 */
#ifndef BOLT_RECORD_H
#define BOLT_RECORD_H

typedef struct RecordField
{
	uint32_t number;
	uint64_t value;
	Bytes bytes;
} RecordField;

/*
 * Reads the next field, and removes it from the front of *rest.  Returns RUSD_END if there is none.
 */
extern Status record_next(Bytes *rest, RecordField *field);
/* Sets fields[n] to the last field with the number n, or to zeros, for each n below `count`. */
extern Status record_fields(Bytes record, RecordField *fields, size_t count);

/* An mvccpb.KeyValue.  A tombstone has only the key. */
typedef struct RecordKeyValue
{
	Bytes key;
	Bytes value;
	int64_t create_revision;
	int64_t mod_revision;
	int64_t version;
	int64_t lease;
} RecordKeyValue;

extern Status record_key_value(Bytes record, RecordKeyValue *result);

#endif /* BOLT_RECORD_H */
