/*
 * pack.c
 *	  Compresses the chunks of a snapshot for the wire.
 *
 * There is one zstd frame for the life of a connection.  It is flushed after each chunk.  So each
 * message can be unpacked as soon as it arrives, and the compressed form of a page can still refer
 * to earlier pages.  The window is small, because similar pages are near each other.  There is no
 * checksum here, because the chunks have their own.
 *
 * src/backend/storage/transfer/pack.c
 */
#include "rusd.h"

#include <zstd.h>

#include "transfer_int.h"

/* zstd level 1 takes 1.8 ms/MB.  Level 3 takes twice as long for 10% less output. */
#define LEVEL 1
#define WINDOW_LOG 20

struct TransferPack
{
	ZSTD_CStream *stream;
	size_t room;
	uint8_t bytes[];
};

struct TransferUnpack
{
	ZSTD_DStream *stream;
	size_t room;
	uint8_t bytes[];
};

TransferPack *
transfer_pack_create(size_t chunk_max)
{
	size_t room = TRANSFER_PACKED_MAX(chunk_max);
	TransferPack *pack = malloc(sizeof(*pack) + room);

	if (pack == NULL)
		return NULL;
	pack->room = room;
	pack->stream = ZSTD_createCStream();
	if (pack->stream != NULL &&
		!ZSTD_isError(ZSTD_CCtx_setParameter(pack->stream, ZSTD_c_compressionLevel, LEVEL)) &&
		!ZSTD_isError(ZSTD_CCtx_setParameter(pack->stream, ZSTD_c_windowLog, WINDOW_LOG)))
		return pack;
	transfer_pack_destroy(pack);
	return NULL;
}

void
transfer_pack_destroy(TransferPack *pack)
{
	if (pack == NULL)
		return;
	ZSTD_freeCStream(pack->stream);
	free(pack);
}

Status
transfer_pack(TransferPack *pack, Bytes chunk, Bytes *packed)
{
	ZSTD_inBuffer in = {.src = chunk.data, .size = chunk.length};
	ZSTD_outBuffer out = {.dst = pack->bytes, .size = pack->room};
	size_t left = ZSTD_compressStream2(pack->stream, &out, &in, ZSTD_e_flush);

	/*
	 * The buffer has room for any chunk.  So if zstd has not written everything, it had no memory.
	 */
	if (left != 0 || in.pos != in.size)
		return RUSD_NO_MEMORY;
	*packed = (Bytes){pack->bytes, out.pos};
	return RUSD_OK;
}

TransferUnpack *
transfer_unpack_create(size_t chunk_max)
{
	/* The buffer is one byte longer than the longest chunk: a chunk that fills it is too long. */
	TransferUnpack *unpack = malloc(sizeof(*unpack) + chunk_max + 1);

	if (unpack == NULL)
		return NULL;
	unpack->room = chunk_max + 1;
	unpack->stream = ZSTD_createDStream();
	if (unpack->stream != NULL &&
		!ZSTD_isError(ZSTD_DCtx_setParameter(unpack->stream, ZSTD_d_windowLogMax, WINDOW_LOG)))
		return unpack;
	transfer_unpack_destroy(unpack);
	return NULL;
}

void
transfer_unpack_destroy(TransferUnpack *unpack)
{
	if (unpack == NULL)
		return;
	ZSTD_freeDStream(unpack->stream);
	free(unpack);
}

Status
transfer_unpack(TransferUnpack *unpack, Bytes packed, Bytes *chunk)
{
	ZSTD_inBuffer in = {.src = packed.data, .size = packed.length};
	ZSTD_outBuffer out = {.dst = unpack->bytes, .size = unpack->room};

	while (in.pos < in.size)
	{
		size_t wanted = ZSTD_decompressStream(unpack->stream, &out, &in);

		if (ZSTD_isError(wanted) || out.pos == out.size)
			return RUSD_DAMAGED;
	}
	*chunk = (Bytes){unpack->bytes, out.pos};
	return RUSD_OK;
}
