/*
 * fragment.c
 *	  Reassembles fragmented batches, for readers, recovery and the tools.
 *
 * src/backend/storage/wal/fragment.c
 */
#include "rusd.h"

#include "storage/wal/fragment.h"

void
wal_assembly_reset(WalAssembly *assembly)
{
	free(assembly->batch);
	*assembly = (WalAssembly){0};
}

Status
wal_assemble(WalAssembly *assembly, const WalBatchHeader *header, const WalBatchHeader **batch)
{
	const uint8_t *stored = (const uint8_t *) *batch;
	WalFragment fragment;
	uint32_t length;

	if (likely(!wal_is_fragment(header)))
	{
		if (unlikely(assembly->batch != NULL))
			wal_assembly_reset(assembly);
		return RUSD_OK;
	}
	*batch = NULL;
	if (header->length <= sizeof(fragment))
		return RUSD_DAMAGED;
	memcpy(&fragment, stored, sizeof(fragment));
	length = header->length - (uint32_t) sizeof(fragment);
	if (fragment.total < Max(length, sizeof(WalBatchHeader)) ||
		fragment.total > WAL_BATCH_BYTES_MAX || fragment.offset > fragment.total - length)
		return RUSD_DAMAGED;
	if (fragment.offset == 0)
	{
		wal_assembly_reset(assembly);
		*assembly = (WalAssembly){
			.batch = malloc(fragment.total), .position = header->position, .total = fragment.total};
	}
	if (assembly->batch == NULL)
		return fragment.offset == 0 ? RUSD_NO_MEMORY : RUSD_OK;
	if (fragment.total != assembly->total || fragment.offset != assembly->filled)
		return RUSD_DAMAGED;
	memcpy((uint8_t *) assembly->batch + assembly->filled, stored + sizeof(fragment), length);
	assembly->filled += length;
	if (assembly->filled < assembly->total)
		return RUSD_OK;
	if (assembly->batch->length != assembly->total || !wal_batch_well_formed(assembly->batch))
		return RUSD_DAMAGED;
	assembly->batch->position = assembly->position;
	*batch = assembly->batch;
	return RUSD_OK;
}
