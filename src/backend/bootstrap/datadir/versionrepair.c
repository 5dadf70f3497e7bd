/*
 * versionrepair.c
 *	  Rewrites a corrupt or missing RUSD_VERSION from the copy of its value in wal/state.
 *
 * The file has no checksum, so a flipped bit can yield another valid level.  The level never falls,
 * which exposes a lower one.  A higher one is believed unless it is one bit from the recorded level
 * and no newer program has started here, as every program records its level before it can raise it.
 *
 * src/backend/bootstrap/datadir/versionrepair.c
 */
#include "rusd.h"

#include <fcntl.h>

#include "base/format/entry.h"
#include "base/port/smallfile.h"
#include "base/utils/log.h"
#include "bootstrap/datadir/datadir.h"
#include "storage/pagecache/checkpoint.h"
#include "storage/wal/state.h"

#define TEXT_BYTES 16

static bool
differs_by_one_bit(uint32_t level, uint32_t other)
{
	char text[TEXT_BYTES] = "", other_text[TEXT_BYTES] = "";
	int bits = 0;

	(void) snprintf(text, sizeof(text), "%" PRIu32, level);
	(void) snprintf(other_text, sizeof(other_text), "%" PRIu32, other);
	for (size_t i = 0; i < sizeof(text); i++)
		bits += __builtin_popcount((unsigned char) (text[i] ^ other_text[i]));
	return bits == 1;
}

static bool
is_corrupt(FileOps *fs, const WalStateBody *recorded)
{
	uint32_t version = 0;
	Status status = version_file_read(fs, &version);

	/* A file that cannot even be opened has the wrong permissions, which is not corruption. */
	if (status != RUSD_OK)
		return status == RUSD_NOT_FOUND || fs_probe(fs, VERSION_FILE_NAME) == 0;
	return version < recorded->directory_version ||
		   (version > recorded->program_level &&
			differs_by_one_bit(version, recorded->directory_version));
}

bool
version_file_repair(FileOps *fs)
{
	WalState state;
	Status status;

	/* The files of a newer program are not this one's to change. */
	if (wal_state_read(fs, 0, 0, &state) != 0 || !wal_state_allows_repair(&state.body) ||
		state.body.program_level > RUSD_LEVEL || !is_corrupt(fs, &state.body))
		return false;
	status = version_file_write(fs, state.body.directory_version);
	log_warn("RUSD_VERSION is corrupt or missing: rewriting it from " WAL_STATE_NAME,
			 LOG_UNSIGNED("version", state.body.directory_version),
			 LOG_TEXT("result", status_text(status)));
	return status == RUSD_OK;
}
