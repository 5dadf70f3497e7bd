/*
 * decompress.c
 *	  Reads a stream that may be compressed with zstd or gzip.
 *
 * Parallel compressors write several frames.  libzstd's default limit on the window, 128 MiB, bounds
 * the memory.
 *
 * src/bin/rusdctl/decompress.c
 */
#include "rusd_fe.h"

#define ZLIB_CONST
#include <zlib.h>
#include <zstd.h>
#include <zstd_errors.h>

#include "decompress.h"

#define BUFFER_BYTES (64 * 1024)
#define GZIP_WINDOW_BITS (16 + MAX_WBITS)

typedef struct Decoder
{
	ZSTD_DCtx *zstd; /* NULL for gzip */
	z_stream gzip;
	bool is_between_frames;
	bool is_in_padding;
	const char *error;
	size_t length;
	uint8_t output[BUFFER_BYTES];
} Decoder;

Compression
compression_of(Bytes start)
{
	if (start.length < COMPRESSION_MAGIC_BYTES)
		return COMPRESSION_NONE;
	/* pzstd begins with a skippable frame. */
	if (memcmp(start.data, "\x28\xb5\x2f\xfd", 4) == 0 ||
		((start.data[0] & 0xf0) == 0x50 && memcmp(start.data + 1, "\x2a\x4d\x18", 3) == 0))
		return COMPRESSION_ZSTD;
	return memcmp(start.data, "\x1f\x8b", 2) == 0 ? COMPRESSION_GZIP : COMPRESSION_NONE;
}

static Status
decode_zstd(Decoder *decoder, Bytes *input)
{
	ZSTD_inBuffer in = {input->data, input->length, 0};
	ZSTD_outBuffer out = {decoder->output, BUFFER_BYTES, 0};
	size_t result = ZSTD_decompressStream(decoder->zstd, &out, &in);
	ZSTD_ErrorCode code = ZSTD_getErrorCode(result);

	bytes_skip(input, in.pos);
	decoder->length = out.pos;
	decoder->is_between_frames = result == 0;
	decoder->error = ZSTD_getErrorName(result);
	if (code == ZSTD_error_memory_allocation || code == ZSTD_error_frameParameter_windowTooLarge)
		return RUSD_NO_MEMORY;
	return ZSTD_isError(result) ? RUSD_DAMAGED : RUSD_OK;
}

/* Like gzip, accepts the zeros with which a tape or dd fills the last block. */
static Status
skip_padding(Decoder *decoder, Bytes *input)
{
	decoder->is_in_padding = true;
	decoder->length = 0;
	decoder->error = "data follows its padding";
	while (input->length > 0 && input->data[0] == 0)
		bytes_skip(input, 1);
	return input->length == 0 ? RUSD_OK : RUSD_DAMAGED;
}

static Status
decode_gzip(Decoder *decoder, Bytes *input)
{
	z_stream *stream = &decoder->gzip;
	int result;

	if (decoder->is_in_padding || (decoder->is_between_frames && input->data[0] == 0))
		return skip_padding(decoder, input);
	if (decoder->is_between_frames)
		(void) inflateReset(stream);
	stream->next_in = input->data;
	stream->avail_in = (uInt) input->length;
	stream->next_out = decoder->output;
	stream->avail_out = BUFFER_BYTES;
	result = inflate(stream, Z_NO_FLUSH);
	bytes_skip(input, input->length - stream->avail_in);
	decoder->length = BUFFER_BYTES - stream->avail_out;
	decoder->is_between_frames = result == Z_STREAM_END;
	decoder->error = stream->msg != NULL ? stream->msg : zError(result);
	if (result == Z_MEM_ERROR)
		return RUSD_NO_MEMORY;
	/* Z_BUF_ERROR only asks for more input. */
	return result == Z_OK || result == Z_STREAM_END || result == Z_BUF_ERROR ? RUSD_OK
																			 : RUSD_DAMAGED;
}

static Status
decode_input(Decompress *job, Decoder *decoder, Bytes input)
{
	do
	{
		Status status =
			decoder->zstd != NULL ? decode_zstd(decoder, &input) : decode_gzip(decoder, &input);

		if (status != RUSD_OK)
			return status;
		if (!job->write(job, (Bytes){decoder->output, decoder->length}))
			return RUSD_IO;
	} while (input.length > 0 || (decoder->length == BUFFER_BYTES && !decoder->is_between_frames));
	return RUSD_OK;
}

Status
decompress(Decompress *job)
{
	uint8_t buffer[BUFFER_BYTES];
	ssize_t length = job->read(job, buffer, sizeof(buffer));
	Compression kind = compression_of((Bytes){buffer, (size_t) Max(length, 0)});
	const char *name = kind == COMPRESSION_ZSTD ? "zstd" : "gzip";
	Decoder decoder = {.error = "out of memory"};
	Status status = RUSD_OK;

	if ((kind == COMPRESSION_ZSTD && (decoder.zstd = ZSTD_createDCtx()) == NULL) ||
		(kind == COMPRESSION_GZIP && inflateInit2(&decoder.gzip, GZIP_WINDOW_BITS) != Z_OK))
		status = RUSD_NO_MEMORY;
	while (status == RUSD_OK && length > 0)
	{
		Bytes input = {buffer, (size_t) length};

		if (kind != COMPRESSION_NONE)
			status = decode_input(job, &decoder, input);
		else if (!job->write(job, input))
			status = RUSD_IO;
		if (status == RUSD_OK)
			length = job->read(job, buffer, sizeof(buffer));
	}
	if (length < 0)
		status = RUSD_IO;
	else if (status == RUSD_DAMAGED)
		(void) snprintf(job->message, sizeof(job->message), "the %s stream is corrupt: %s", name,
						decoder.error);
	else if (status == RUSD_NO_MEMORY)
		(void) snprintf(job->message, sizeof(job->message),
						"could not decompress (%s): unpack it first with `%s`", decoder.error,
						kind == COMPRESSION_ZSTD ? "zstd -d --long=31" : "gzip -d");
	else if (status == RUSD_OK && kind != COMPRESSION_NONE && !decoder.is_between_frames)
	{
		(void) snprintf(job->message, sizeof(job->message), "the %s stream is truncated", name);
		status = RUSD_DAMAGED;
	}
	ZSTD_freeDCtx(decoder.zstd);
	if (kind == COMPRESSION_GZIP)
		(void) inflateEnd(&decoder.gzip);
	return status;
}
