/*
 * salvage.h
 *	  Builds a backup from corrupt data directories and the archive.
 *
 * src/include/backup/salvage/salvage.h
 */
#ifndef SALVAGE_SALVAGE_H
#define SALVAGE_SALVAGE_H

/*
 * rusd --salvage FD SCRATCH accept|refuse --root-password-file=FILE ARCHIVE (DIR WAL_DIR)...
 *
 * Writes the backup to the descriptor FD, and a report (verify/finding.h) to standard output.  With
 * "refuse", it writes no backup that lacks anything.  FILE, ARCHIVE and WAL_DIR may be "".
 */
extern int salvage_main(int argc, char **argv);

#endif /* SALVAGE_SALVAGE_H */
