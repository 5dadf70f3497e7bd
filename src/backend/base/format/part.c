/*
 * part.c
 *	  Builds and validates WAL archive parts.
 *
 * The functions are pure.  The archiver, restore and the tools call them.
 *
 * src/backend/base/format/part.c
 */
#include "rusd.h"

#include "base/format/entry.h"
#include "base/format/part.h"
#include "base/port/crc32c.h"

#define INDEX_DIGITS 16

static const uint8_t zeros[8];

const char part_too_new[] = "written by a later version of rusd";

/* ---- names ---- */

uint64_t
part_term_at(const PartHeader *header, uint64_t index)
{
	const WalRecordHeader *record = part_first(header);

	Assert(header->first_index <= index && index <= header->last_index);
	if (index == header->last_index || header->first_term == header->last_term)
		return header->last_term;
	if (part_validate((Bytes){(const uint8_t *) header, sizeof(*header) + header->records_bytes}) !=
		NULL)
		return 0;
	while (record->index < index)
		record = part_next(header, record);
	return record->term;
}

bool
part_conflicts(const PartHeader *a, const PartHeader *b)
{
	uint64_t index = Min(a->last_index, b->last_index);
	uint64_t term_a = part_term_at(a, index);
	uint64_t term_b = part_term_at(b, index);

	return term_a != 0 && term_b != 0 && term_a != term_b;
}

void
part_name(char name[PART_NAME_BYTES], uint64_t first_index, uint64_t last_index)
{
	(void) snprintf(name, PART_NAME_BYTES, "%016" PRIx64 "-%016" PRIx64 ".part", first_index,
					last_index);
}

void
backup_name(char name[PART_NAME_BYTES], uint64_t index)
{
	(void) snprintf(name, PART_NAME_BYTES, "%016" PRIx64 ".db", index);
}

/* strtoull() accepts more than part_name() writes, so compare with the canonical name. */
bool
part_parse(const char *name, uint64_t *first_index, uint64_t *last_index)
{
	char canonical[PART_NAME_BYTES];

	if (strlen(name) < 2 * INDEX_DIGITS + 1)
		return false;
	*first_index = strtoull(name, NULL, 16);
	*last_index = strtoull(name + INDEX_DIGITS + 1, NULL, 16);
	part_name(canonical, *first_index, *last_index);
	return strcmp(name, canonical) == 0;
}

bool
backup_parse(const char *name, uint64_t *index)
{
	char canonical[PART_NAME_BYTES];

	*index = strtoull(name, NULL, 16);
	backup_name(canonical, *index);
	return strcmp(name, canonical) == 0;
}

/* ---- streams ---- */

bool
part_stream_add(PartStream *stream, Bytes *rest)
{
	const PartHeader *header = &stream->header;
	bool is_header = stream->offset < sizeof(*header);
	size_t piece =
		Min(rest->length, is_header ? sizeof(*header) - stream->offset
									: header->records_bytes - (stream->offset - sizeof(*header)));

	if (is_header)
		memcpy((uint8_t *) &stream->header + stream->offset, rest->data, piece);
	stream->crc = is_header ? 0 : crc32c(stream->crc, rest->data, piece);
	stream->offset += piece;
	*rest = (Bytes){rest->data + piece, rest->length - piece};
	if (stream->offset < sizeof(*header) ||
		stream->offset - sizeof(*header) < header->records_bytes)
		return false;
	stream->offset = 0;
	return part_validate_header(header, sizeof(*header) + header->records_bytes) == NULL &&
		   stream->crc == header->records_crc;
}

/* ---- building ---- */

void
part_begin(PartHeader *header, uint64_t cluster_id)
{
	*header = (PartHeader){.magic = PART_MAGIC, .version = PART_VERSION, .cluster_id = cluster_id};
}

/* Updates the indexes, terms, times and revisions of the header for one more entry. */
static void
update_header(PartHeader *header, const WalRecordHeader *record, const uint8_t *payload)
{
	EntryPoint point;

	if (header->first_index == 0)
	{
		header->first_index = record->index;
		header->first_term = record->term;
	}
	header->last_index = record->index;
	header->last_term = record->term;
	if (record->kind != ENTRY_POINT)
		return;
	memcpy(&point, payload + sizeof(EntryHeader), sizeof(point));
	if (header->last_ms == 0)
	{
		header->first_ms = point.wall_ms;
		header->first_revision = point.revision;
	}
	header->last_ms = point.wall_ms;
	header->last_revision = point.revision;
}

void
part_add(PartHeader *header, const WalRecordHeader *record, const uint8_t *payload)
{
	size_t padding = AlignUp((size_t) record->length, 8) - record->length;

	update_header(header, record, payload);
	header->records_bytes += wal_record_bytes(record->length);
	header->records_crc = crc32c(header->records_crc, record, sizeof(*record));
	header->records_crc = crc32c(header->records_crc, payload, record->length);
	header->records_crc = crc32c(header->records_crc, zeros, padding);
}

void
part_set_level(PartHeader *header, uint32_t level)
{
	header->version = level < LEVEL_IN_PARTS ? PART_VERSION : level;
}

static uint32_t
part_header_crc(const PartHeader *header)
{
	return crc32c(0, &header->magic, sizeof(*header) - offsetof(PartHeader, magic));
}

void
part_seal(PartHeader *header)
{
	header->crc = part_header_crc(header);
}

/* ---- validation ---- */

const WalRecordHeader *
part_first(const PartHeader *header)
{
	return (const WalRecordHeader *) (header + 1);
}

const WalRecordHeader *
part_next(const PartHeader *header, const WalRecordHeader *record)
{
	const uint8_t *end = (const uint8_t *) (header + 1) + header->records_bytes;
	const WalRecordHeader *next = wal_record_next(record);

	return (const uint8_t *) next < end ? next : NULL;
}

const char *
part_validate_header(const PartHeader *header, size_t length)
{
	if (length < sizeof(*header))
		return "header is truncated";
	if (header->magic != PART_MAGIC)
		return "not a WAL archive part";
	if (header->crc != part_header_crc(header))
		return "header is corrupt";
	if (header->version != PART_VERSION &&
		(header->version < LEVEL_IN_PARTS || header->version > RUSD_LEVEL))
		return part_too_new;
	if (length - sizeof(*header) < header->records_bytes)
		return "file is truncated";
	if (length - sizeof(*header) > header->records_bytes)
		return "file is longer than its header specifies";
	return NULL;
}

/*
 * Returns an error message, or NULL.  Fills *computed with the header that the entries imply, for
 * comparison with the stored one.
 */
static const char *
validate_records(PartHeader *computed, Bytes records)
{
	const uint8_t *cursor = records.data;
	size_t remaining = records.length;

	while (remaining > 0)
	{
		const WalRecordHeader *record = (const WalRecordHeader *) (const void *) cursor;

		if (remaining < sizeof(*record) || wal_record_bytes(record->length) > remaining ||
			record->index == 0 ||
			(computed->last_index != 0 && record->index != computed->last_index + 1))
			return "entries are not consecutive";
		if (entry_check(record->kind, cursor + sizeof(*record), record->length) != RUSD_OK)
			return "entry type is unknown to this version of rusd";
		update_header(computed, record, cursor + sizeof(*record));
		cursor += wal_record_bytes(record->length);
		remaining -= wal_record_bytes(record->length);
	}
	return computed->last_index == 0 ? "file has no entries" : NULL;
}

const char *
part_validate(Bytes bytes)
{
	const PartHeader *header = (const PartHeader *) (const void *) bytes.data;
	const char *error = part_validate_header(header, bytes.length);
	Bytes records = {bytes.data + sizeof(*header), bytes.length - sizeof(*header)};
	PartHeader computed;

	if (error != NULL)
		return error;
	if (crc32c(0, records.data, records.length) != header->records_crc)
		return "entries are corrupt";
	part_begin(&computed, header->cluster_id);
	error = validate_records(&computed, records);
	if (error != NULL)
		return error;
	computed.version = header->version;
	computed.records_bytes = header->records_bytes;
	computed.records_crc = header->records_crc;
	part_seal(&computed);
	return computed.crc == header->crc ? NULL : "header does not match the entries";
}
