/*
 * eventencode.c
 *	  Encodes a change as protobuf's Event, straight from the pages.
 *
 * For backends.  The record of the change has the replaced version, and change_version() finds the
 * new one.  A small event is written in one go.
 * Keys and values in overflow pages come piece by piece.
 *
 * src/backend/store/eventencode.c
 */
#include "rusd.h"

#include "format/protobuf.h"
#include "reading.h"
#include "store/events.h"

enum
{
	TAG_EVENT = 0x5a, /* WatchResponse.events */
	TAG_TYPE = 0x08,
	TAG_KV = 0x12,
	TAG_PREVIOUS = 0x1a,
	TYPE_DELETE = 1
};

typedef enum EventPart
{
	PART_HEAD, /* everything before the record */
	PART_KV,
	PART_PREVIOUS,
	PART_DONE
} EventPart;

/* The event of a deletion has only key and mod_revision (WATCH-26). */
static RangeItem
item_of_tombstone(const TreeCell *cell, int64_t revision)
{
	return (RangeItem){.cell = *cell, .mod_revision = revision};
}

/*
 * Returns false if the key was created at this revision, or if the revision is compacted
 * (WATCH-27).
 */
static bool
may_have_previous(const EventEncoder *encoder, const Snapshot *snapshot, const Change *change)
{
	return change->main > snapshot->root.compacted &&
		   (change->is_delete || encoder->kv.create_revision != change->main);
}

static Status
find_previous(EventEncoder *encoder, VersionSource *source)
{
	TreeCell previous;
	Status status = change_previous(source, &previous);

	encoder->has_previous = status == RUSD_OK && (previous.flags & RECORD_TOMBSTONE) == 0;
	if (encoder->has_previous)
		return item_from_cell(&previous, &encoder->previous);
	return status == RUSD_NOT_FOUND ? RUSD_OK : status;
}

Status
event_begin(EventEncoder *encoder, const Snapshot *snapshot, const Change *change,
			bool with_previous, uint64_t *length)
{
	VersionSource source;
	TreeCell version;
	Status status;

	encoder->access = snapshot->access;
	encoder->is_delete = change->is_delete;
	encoder->has_previous = false;
	encoder->part = PART_HEAD;
	encoder->offset = 0;
	status = change_version(&source, snapshot, change, &version);
	if (status == RUSD_OK && change->is_delete)
		encoder->kv = item_of_tombstone(&version, change->main);
	else if (status == RUSD_OK)
		status = item_from_cell(&version, &encoder->kv);
	if (status == RUSD_OK && with_previous && may_have_previous(encoder, snapshot, change))
		status = find_previous(encoder, &source);
	if (status != RUSD_OK)
		return status;
	encoder->length = (encoder->is_delete ? 2 : 0) + item_field_length(&encoder->kv, ITEM_FULL);
	if (encoder->has_previous)
		encoder->length += item_field_length(&encoder->previous, ITEM_FULL);
	*length = framed_size(encoder->length);
	return RUSD_OK;
}

static uint8_t *
event_put_head(const EventEncoder *encoder, uint8_t *out)
{
	*out++ = TAG_EVENT;
	out = put_varint(out, encoder->length);
	if (!encoder->is_delete)
		return out; /* PUT is 0, which protobuf leaves out */
	*out++ = TAG_TYPE;
	*out++ = TYPE_DELETE;
	return out;
}

/*
 * If the event does not fit, or has parts in overflow pages, writes nothing and returns `buffer`.
 */
static uint8_t *
put_whole(EventEncoder *encoder, uint8_t *buffer, size_t max)
{
	uint8_t *out = buffer;

	if (max < framed_size(encoder->length) || !item_is_inline(&encoder->kv, ITEM_FULL) ||
		(encoder->has_previous && !item_is_inline(&encoder->previous, ITEM_FULL)))
		return buffer;
	out = item_put(&encoder->kv, ITEM_FULL, TAG_KV, event_put_head(encoder, out));
	if (encoder->has_previous)
		out = item_put(&encoder->previous, ITEM_FULL, TAG_PREVIOUS, out);
	encoder->part = PART_DONE;
	return out;
}

static size_t
pull_head(EventEncoder *encoder, uint8_t *buffer, size_t max)
{
	uint8_t head[EVENT_HEAD_BYTES];
	size_t left = (size_t) (event_put_head(encoder, head) - head) - encoder->offset;
	size_t length = Min(left, max);

	memcpy(buffer, head + encoder->offset, length);
	encoder->offset += length;
	if (length == left)
	{
		encoder->part = PART_KV;
		encoder_begin(&encoder->item, &encoder->kv, ITEM_FULL, TAG_KV);
	}
	return length;
}

static Status
pull_item(EventEncoder *encoder, uint8_t *buffer, size_t max, size_t *got)
{
	Status status = encoder_pull(&encoder->item, encoder->access, buffer, max, got);

	if (status != RUSD_OK || !encoder_is_done(&encoder->item))
		return status;
	if (encoder->part == PART_KV && encoder->has_previous)
	{
		encoder->part = PART_PREVIOUS;
		encoder_begin(&encoder->item, &encoder->previous, ITEM_FULL, TAG_PREVIOUS);
	}
	else
		encoder->part = PART_DONE;
	return RUSD_OK;
}

Status
event_pull(EventEncoder *encoder, uint8_t *buffer, size_t max, size_t *got)
{
	size_t done = 0;

	*got = 0;
	if (encoder->part == PART_DONE)
		return RUSD_END;
	if (encoder->part == PART_HEAD && encoder->offset == 0)
		done = (size_t) (put_whole(encoder, buffer, max) - buffer);
	while (encoder->part != PART_DONE && done < max)
	{
		size_t length = 0;
		Status status = RUSD_OK;

		if (encoder->part == PART_HEAD)
			length = pull_head(encoder, buffer + done, max - done);
		else
			status = pull_item(encoder, buffer + done, max - done, &length);
		if (status != RUSD_OK)
			return status;
		done += length;
	}
	*got = done;
	return RUSD_OK;
}
