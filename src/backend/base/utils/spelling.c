/*
 * spelling.c
 *	  Tells how much a misspelled name differs from a known one.
 *
 * Runs in any process, and in the tools.
 *
 * src/backend/base/utils/spelling.c
 */
#include "rusd.h"

#include "base/utils/spelling.h"

size_t
spelling_distance(const char *left, const char *right, size_t limit)
{
	/*
	 * rows[i % 3][j] is the edit distance, with transpositions, between the first i letters of
	 * `left` and the first j letters of `right`.
	 */
	size_t rows[3][SPELLING_MAX + 1];
	size_t height = strlen(left);
	size_t width = strlen(right);

	if (width > SPELLING_MAX || Max(height, width) - Min(height, width) >= limit)
		return limit;
	for (size_t i = 0; i <= height; i++)
	{
		size_t *row = rows[i % 3];
		const size_t *above = rows[(i + 2) % 3];

		row[0] = i;
		for (size_t j = 1; j <= width; j++)
		{
			if (i == 0)
			{
				row[j] = j;
				continue;
			}
			row[j] =
				Min(Min(above[j], row[j - 1]) + 1, above[j - 1] + (left[i - 1] != right[j - 1]));
			if (i > 1 && j > 1 && left[i - 1] == right[j - 2] && left[i - 2] == right[j - 1])
				row[j] = Min(row[j], rows[(i + 1) % 3][j - 2] + 1);
		}
	}
	return rows[height % 3][width];
}
