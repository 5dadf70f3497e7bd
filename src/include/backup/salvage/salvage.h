/*
 * salvage.h
 *	  Builds a backup from corrupt data directories and the archive.
 *
 * src/include/backup/salvage/salvage.h
 */
#ifndef SALVAGE_SALVAGE_H
#define SALVAGE_SALVAGE_H

#include "backup/catalog/archive.h"
#include "backup/verify/finding.h"

typedef struct SalvagePlan
{
	char *const *data_dirs;
	char *const *wal_dirs; /* NULL, or one for each data directory; "": it has not moved */
	uint32_t count;
	Archive *archive;    /* ready for archive_open_history(), or NULL */
	const char *scratch; /* a directory for temporary files */
	FILE *output;
	bool accepts_loss; /* otherwise no backup is written if it would lack anything */
} SalvagePlan;

/* Reads config.root_password_file, which is used if the auth records are lost. */
extern const Findings *salvage_members(const SalvagePlan *plan);

#endif /* SALVAGE_SALVAGE_H */
