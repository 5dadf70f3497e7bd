/*
 * scan.c
 *	  Decodes single cells of the key index and the history, without searching any tree.
 *
 * src/backend/storage/store/read/scan.c
 */
#include "rusd.h"

#include "../reading.h"
#include "storage/store/scan.h"

Status
scan_clearing(const TreeCell *cell, ScannedClearing *clearing)
{
	Clearing found;
	Status status = read_clearing(cell, &found);

	if (status == RUSD_OK)
		*clearing = (ScannedClearing){found.tree, (int64_t) found.main, found.sub};
	return status;
}

Status
scan_record(const TreeCell *cell, ScannedRecord *record)
{
	record->cleared = 0;
	if ((cell->flags & RECORD_CLEARED) != 0)
	{
		if (cell->value_inline.length == sizeof(record->cleared))
			memcpy(&record->cleared, inline_value(cell).data, sizeof(record->cleared));
		return record->cleared > 0 ? RUSD_OK : RUSD_DAMAGED;
	}
	record->has_replaced =
		record_check(cell) == RUSD_OK && record_replaced(cell, &record->replaced);
	cell_assign(&record->change, cell);
	return record_open(&record->change);
}

Status
scan_compressed(const TreeCell *cell, bool is_record, RangeItem *item)
{
	TreeCell version;
	Status status = cell_compressed_version(cell, is_record, &version)
						? item_from_cell(&version, item)
						: RUSD_NOT_FOUND;

	return status == RUSD_OK && !item->is_compressed ? RUSD_NOT_FOUND : status;
}

Status
scan_check_value(PageAccess *access, const TreeCell *cell, bool is_record)
{
	RangeItem item;
	Status status = scan_compressed(cell, is_record, &item);

	if (status == RUSD_NOT_FOUND)
		return RUSD_OK;
	return status == RUSD_OK ? value_checksum(access, &item, &(uint32_t){0}) : status;
}

Status
scan_key(PageAccess *access, const TreeCell *cell, Arena *arena, Bytes *key)
{
	uint8_t *bytes = arena_alloc(arena, cell->key_length);

	*key = (Bytes){bytes, cell->key_length};
	return bytes == NULL ? RUSD_NO_MEMORY
						 : tree_read_key(access, cell, 0, bytes, key->length, &(TreeHint){0});
}

Status
scan_value(PageAccess *access, const TreeCell *cell, Arena *arena, Bytes *value)
{
	uint8_t *bytes = arena_alloc(arena, cell->value_length);

	*value = (Bytes){bytes, cell->value_length};
	return bytes == NULL ? RUSD_NO_MEMORY
						 : tree_read_value(access, cell, 0, bytes, value->length, &(TreeHint){0});
}

Status
scan_version(PageAccess *access, const TreeCell *cell, Arena *arena, ImportedVersion *version)
{
	RangeItem item;
	uint8_t *value;
	Status status = item_from_cell(cell, &item);

	if (status != RUSD_OK)
		return status;
	value = arena_alloc(arena, item.value_length);
	status = value == NULL
				 ? RUSD_NO_MEMORY
				 : value_read(access, &item, 0, value, item.value_length, &(ValueReader){0});
	if (status != RUSD_OK)
		return status;
	*version = (ImportedVersion){.main = item.mod_revision,
								 .sub = ~cell->lo,
								 .record = {item.create_revision, item.version, item.lease},
								 .value = {value, item.value_length}};
	return scan_key(access, cell, arena, &version->key);
}
