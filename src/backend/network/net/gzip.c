/*
 * gzip.c
 *	  Decompresses request messages and compresses answers, by gzip (RPC-25).
 *
 * For backends.  Both directions work on whole messages in memory and keep nothing afterwards.
 * Clients that compress are rare, and zlib needs many times the memory of a connection.
 *
 * src/backend/network/net/gzip.c
 */
#include "rusd.h"

#include <ctype.h>
#include <zlib.h>

#include "net_int.h"

/*
 * The memory that zlib allocates for its windows, hash tables and state.  zconf.h has the formulas.
 */
#define INFLATE_MEMORY (48 * 1024)
#define DEFLATE_WINDOW_BITS 14
#define DEFLATE_LEVEL_OF_MEMORY 7
#define DEFLATE_MEMORY                                                                             \
	((1 << (DEFLATE_WINDOW_BITS + 2)) + (1 << (DEFLATE_LEVEL_OF_MEMORY + 9)) + 12 * 1024)
#define GZIP_WRAPPER 16 /* this is added to the window bits, and makes zlib use the gzip format */
#define ROOM_FIRST (16 * 1024)

/* Decompresses all gzip members that follow each other in the input, as Go's library does. */
static Status
inflate_all(z_stream *zlib, size_t most, MemoryBudget *budget, Buffer *data, const char **error)
{
	int result = Z_OK;

	while (result != Z_STREAM_END || zlib->avail_in > 0)
	{
		size_t room;

		if (result == Z_STREAM_END && inflateReset(zlib) != Z_OK)
			return RUSD_NO_MEMORY;
		if (data->used == most)
			return RUSD_AGAIN;
		if (data->used == data->room &&
			!buffer_reserve(data, budget, Min(most - data->used, (size_t) ROOM_FIRST), most))
			return RUSD_NO_MEMORY;
		room = data->room - data->used;
		zlib->next_out = data->data + data->used;
		zlib->avail_out = (uInt) room;
		result = inflate(zlib, Z_NO_FLUSH);
		data->used += room - zlib->avail_out;
		if (result == Z_MEM_ERROR)
			return RUSD_NO_MEMORY;
		if (result != Z_OK && result != Z_STREAM_END && result != Z_BUF_ERROR)
		{
			*error = zlib->msg != NULL ? zlib->msg : "corrupt input";
			return RUSD_INVALID;
		}
		if (result != Z_STREAM_END && zlib->avail_in == 0 && zlib->avail_out > 0)
		{
			*error = "unexpected EOF";
			return RUSD_INVALID;
		}
	}
	return data->used == most ? RUSD_AGAIN : RUSD_OK;
}

Status
gzip_inflate(Bytes compressed, uint32_t max, MemoryBudget *budget, Buffer *data, const char **error)
{
	z_stream zlib = {.next_in = (Bytef *) (uintptr_t) compressed.data,
					 .avail_in = (uInt) compressed.length};
	Status status = RUSD_NO_MEMORY;

	if (!budget->take(budget, INFLATE_MEMORY))
		return RUSD_NO_MEMORY;
	if (inflateInit2(&zlib, MAX_WBITS + GZIP_WRAPPER) == Z_OK)
	{
		/* One byte above the limit is enough to see that the message is too long. */
		status = inflate_all(&zlib, (size_t) max + 1, budget, data, error);
		(void) inflateEnd(&zlib);
	}
	budget->give(budget, INFLATE_MEMORY);
	if (status != RUSD_OK)
		buffer_free(data, budget);
	return status;
}

size_t
gzip_deflate(const uint8_t *data, size_t length, int level, uint8_t *buffer, size_t max,
			 MemoryBudget *budget)
{
	z_stream zlib = {.next_in = (Bytef *) (uintptr_t) data,
					 .avail_in = (uInt) length,
					 .next_out = buffer,
					 .avail_out = (uInt) max};
	int result = Z_MEM_ERROR;

	if (!budget->take(budget, DEFLATE_MEMORY))
		return 0;
	if (deflateInit2(&zlib, level, Z_DEFLATED, DEFLATE_WINDOW_BITS + GZIP_WRAPPER,
					 DEFLATE_LEVEL_OF_MEMORY, Z_DEFAULT_STRATEGY) == Z_OK)
	{
		result = deflate(&zlib, Z_FINISH);
		(void) deflateEnd(&zlib);
	}
	budget->give(budget, DEFLATE_MEMORY);
	return result == Z_STREAM_END ? max - zlib.avail_out : 0;
}

bool
gzip_is_accepted(Bytes codings)
{
	for (size_t at = 0; at < codings.length; at++)
	{
		char coding[16] = ""; /* without spaces, and in lower case */

		for (size_t used = 0; at < codings.length && codings.data[at] != ','; at++)
			if (!isblank(codings.data[at]) && used < sizeof(coding) - 1)
				coding[used++] = (char) tolower(codings.data[at]);
		if (strcmp(coding, "gzip") == 0 ||
			(strncmp(coding, "gzip;q=", 7) == 0 && strtod(coding + 7, NULL) > 0))
			return true;
	}
	return false;
}
