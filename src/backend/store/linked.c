/*
 * linked.c
 *	  Reads the records of linked versions in the history: the replaced version, and the new one.
 *
 * For any process with a snapshot, and the applier.
 *
 * src/backend/store/linked.c
 */
#include "rusd.h"

#include "reading.h"

bool
record_replaced(const TreeCell *record, TreeCell *old)
{
	RecordHead head;

	memcpy(&head, inline_value(record).data, sizeof(head));
	cell_assign(old, record);
	old->hi = ~head.main;
	old->lo = ~(uint64_t) head.sub;
	old->flags = (uint8_t) (head.flags & ~RECORD_LIVE);
	cell_skip_value(old, sizeof(head) + head.new_length);
	return head.main != 0;
}

bool
record_written(const TreeCell *record, TreeCell *new)
{
	RecordHead head;

	memcpy(&head, inline_value(record).data, sizeof(head));
	cell_assign(new, record);
	new->hi = ~record->hi;
	new->lo = ~record->lo;
	new->flags = record->flags &RECORD_TOMBSTONE;
	cell_skip_value(new, sizeof(head));
	new->value_inline.length = head.new_length;
	new->value_length = head.new_length;
	new->value_overflow_page = PAGE_NONE;
	return head.new_length > 0 || new->flags != 0;
}

/* The lengths in a record come from the disk. */
static bool
is_record_sane(const TreeCell *record)
{
	RecordHead head;

	if ((record->flags & RECORD_LINKED) == 0 || record->value_inline.length < sizeof(head))
		return false;
	memcpy(&head, inline_value(record).data, sizeof(head));
	return record->value_inline.length >=
		   sizeof(head) + head.new_length + (head.flags >> RECORD_RUNGS_SHIFT) * sizeof(Place);
}

Status
record_check(const TreeCell *record)
{
	return likely(is_record_sane(record)) ? RUSD_OK : RUSD_DAMAGED;
}
