/*
 * crc32c.c
 *	  Computes CRC-32C with the CPU's instruction, three blocks at a time, or with tables.
 *
 * The implementation is selected at run time: hypervisors often hide PCLMUL, and some SSE 4.2 too.
 *
 * For any process, and for tools.  The instruction takes three cycles, but the CPU can begin a new
 * one in each cycle.  So a buffer is cut into three blocks, and their checksums are computed side
 * by side.
 *
 * Then the three checksums are joined.  For the checksum of blocks A and B together, that of A must
 * first be moved over the n bytes of B: it becomes the checksum of A followed by n zero bytes.  XOR
 * with the checksum of B gives the result.
 *
 * To move a checksum means to multiply it by x^8n modulo the polynomial.  One carry-less
 * multiplication by x^(8n-33) is enough, because the missing x^33 comes from two other steps.  Both
 * factors are bit-reflected, which adds x^1.  The CRC instruction then reduces the 64-bit product,
 * which adds x^32.
 *
 * src/backend/base/port/crc32c.c
 */
#include "rusd.h"

#include "base/port/crc32c.h"

#define POLYNOMIAL 0x82f63b78u /* bit-reflected */

static inline uint64_t
load64(const uint8_t *p)
{
	uint64_t word;

	memcpy(&word, p, sizeof(word));
	return word;
}

/* Multiplies two polynomials modulo that of the checksum.  The highest bit is x^0. */
static uint32_t
multiply(uint32_t a, uint32_t b)
{
	uint32_t product = 0;

	for (; a != 0; a <<= 1, b = (b >> 1) ^ ((b & 1) != 0 ? POLYNOMIAL : 0))
		product ^= (a >> 31) != 0 ? b : 0;
	return product;
}

/* Set before main() by select_implementation(). */
static struct
{
	uint32_t (*compute)(uint32_t before, const void *data, size_t length);
	/* Returns the checksum times x^(n + added_power), where `factor` is x^n. */
	uint32_t (*times)(uint32_t crc, uint32_t factor);
	int added_power;
} selected = {.compute = crc32c_portable, .times = multiply};

#if defined(__x86_64__)

#include <nmmintrin.h>
#include <wmmintrin.h>

#define NEEDS_SSE42 __attribute__((target("sse4.2")))
#define NEEDS_PCLMUL __attribute__((target("sse4.2,pclmul")))

/* The length of a block in bytes.  An 8 KiB page is six large blocks and 32 bytes. */
#define LARGE 1360
#define SMALL 128

/* x^(8n-33) modulo the polynomial, bit-reflected, for n bytes.  test_port checks the results. */
#define SHIFT_LARGE 0x3f70cc6fu
#define SHIFT_LARGE_TWICE 0x5aa1f3cfu
#define SHIFT_SMALL 0x0d3b6092u
#define SHIFT_SMALL_TWICE 0xb9e02b86u

/*
 * Returns the checksum after n more zero bytes, where the constant determines n.  The result is a
 * 64-bit product, which the CRC instruction must still reduce.
 */
NEEDS_PCLMUL static inline uint64_t
crc32c_moved(uint64_t crc, uint32_t constant)
{
	__m128i product = _mm_clmulepi64_si128(_mm_cvtsi64_si128((int64_t) crc),
										   _mm_cvtsi32_si128((int) constant), 0);

	return (uint64_t) _mm_cvtsi128_si64(product);
}

/* `size` is the length of one block in bytes.  It must be a multiple of 8. */
NEEDS_PCLMUL static inline uint64_t
three_blocks(uint64_t crc, const uint8_t *p, size_t size, uint32_t shift, uint32_t shift_twice)
{
	uint64_t second = 0;
	uint64_t third = 0;

	for (const uint8_t *end = p + size; p < end; p += 8)
	{
		crc = _mm_crc32_u64(crc, load64(p));
		second = _mm_crc32_u64(second, load64(p + size));
		third = _mm_crc32_u64(third, load64(p + 2 * size));
	}
	return _mm_crc32_u64(0, crc32c_moved(crc, shift_twice) ^ crc32c_moved(second, shift)) ^ third;
}

NEEDS_SSE42 static inline uint32_t
crc32c_sse42(uint32_t before, const void *data, size_t length)
{
	const uint8_t *p = data;
	uint64_t crc = (uint32_t) ~before;

	for (; length >= 8; p += 8, length -= 8)
		crc = _mm_crc32_u64(crc, load64(p));
	for (; length > 0; p++, length--)
		crc = _mm_crc32_u8((uint32_t) crc, *p);
	return ~(uint32_t) crc;
}

NEEDS_PCLMUL static uint32_t
crc32c_pclmul(uint32_t before, const void *data, size_t length)
{
	const uint8_t *p = data;
	uint64_t crc = (uint32_t) ~before;

	for (; length >= 3 * LARGE; p += 3 * LARGE, length -= 3 * LARGE)
		crc = three_blocks(crc, p, LARGE, SHIFT_LARGE, SHIFT_LARGE_TWICE);
	for (; length >= 3 * SMALL; p += 3 * SMALL, length -= 3 * SMALL)
		crc = three_blocks(crc, p, SMALL, SHIFT_SMALL, SHIFT_SMALL_TWICE);
	return crc32c_sse42(~(uint32_t) crc, p, length);
}

NEEDS_PCLMUL static uint32_t
multiply_pclmul(uint32_t crc, uint32_t factor)
{
	return (uint32_t) _mm_crc32_u64(0, crc32c_moved(crc, factor));
}

static void
select_implementation(void)
{
	__builtin_cpu_init(); /* required in a constructor */
	if (!__builtin_cpu_supports("sse4.2"))
		return;
	selected.compute = crc32c_sse42;
	if (!__builtin_cpu_supports("pclmul"))
		return;
	selected.compute = crc32c_pclmul;
	selected.times = multiply_pclmul;
	selected.added_power = 33;
}

#elif defined(__aarch64__)

#include <sys/auxv.h>

/* In assembly, so that no other code is compiled for this optional extension. */
static uint32_t
crc32c_armv8(uint32_t before, const void *data, size_t length)
{
	const uint8_t *p = data;
	uint32_t crc = ~before;

	for (; length >= 8; p += 8, length -= 8)
		__asm__(".arch_extension crc\ncrc32cx %w0, %w0, %x1" : "+r"(crc) : "r"(load64(p)));
	for (; length > 0; p++, length--)
		__asm__(".arch_extension crc\ncrc32cb %w0, %w0, %w1" : "+r"(crc) : "r"((uint32_t) *p));
	return ~crc;
}

static void
select_implementation(void)
{
	if ((getauxval(AT_HWCAP) & HWCAP_CRC32) != 0)
		selected.compute = crc32c_armv8;
}

#else

static void
select_implementation(void)
{
}

#endif

/* tables[k][b] is the checksum of the byte b followed by k zero bytes. */
static uint32_t tables[8][256];

/* moves[k][d] moves a checksum over n = d * 256^k bytes: it is x^(8n - added_power), for d > 0. */
static uint32_t moves[8][256];

uint32_t
crc32c(uint32_t before, const void *data, size_t length)
{
	return selected.compute(before, data, length);
}

uint32_t
crc32c_join(uint32_t a, uint32_t b, uint64_t length)
{
	for (int k = 0; length != 0; k++, length >>= 8)
	{
		if ((length & 0xff) != 0)
			a = selected.times(a, moves[k][length & 0xff]);
	}
	return a ^ b;
}

__attribute__((constructor)) static void
make_tables(void)
{
	uint32_t power = 1u << 23; /* x^8 */

	select_implementation();
	for (int i = 0; i < selected.added_power; i++)
		power = power >> 31 != 0 ? (power ^ POLYNOMIAL) << 1 | 1 : power << 1;
	for (int k = 0; k < 8; k++)
	{
		moves[k][1] = power;
		for (int d = 2; d < 256; d++)
			moves[k][d] = selected.times(moves[k][d - 1], power);
		power = selected.times(moves[k][255], power);
	}
	for (uint32_t b = 0; b < 256; b++)
	{
		uint32_t crc = b;

		for (int bit = 0; bit < 8; bit++)
			crc = (crc >> 1) ^ (crc & 1 ? POLYNOMIAL : 0);
		tables[0][b] = crc;
	}
	for (int k = 1; k < 8; k++)
	{
		for (uint32_t b = 0; b < 256; b++)
			tables[k][b] = (tables[k - 1][b] >> 8) ^ tables[0][tables[k - 1][b] & 0xff];
	}
}

uint32_t
crc32c_portable(uint32_t before, const void *data, size_t length)
{
	const uint8_t *p = data;
	uint32_t crc = ~before;

	for (; length >= 8; p += 8, length -= 8)
	{
		/* rusd runs only on little-endian machines (format/entry.h). */
		uint64_t word = load64(p) ^ crc;

		crc = tables[7][word & 0xff] ^ tables[6][word >> 8 & 0xff] ^ tables[5][word >> 16 & 0xff] ^
			  tables[4][word >> 24 & 0xff] ^ tables[3][word >> 32 & 0xff] ^
			  tables[2][word >> 40 & 0xff] ^ tables[1][word >> 48 & 0xff] ^ tables[0][word >> 56];
	}
	for (; length > 0; p++, length--)
		crc = (crc >> 8) ^ tables[0][(crc ^ *p) & 0xff];
	return ~crc;
}
