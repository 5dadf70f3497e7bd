/*
 * archiver.h
 *	  Copies WAL parts and backups to storage that survives the loss of this machine.
 *
 * src/include/backup/archiver/archiver.h
 */
#ifndef ARCHIVER_ARCHIVER_H
#define ARCHIVER_ARCHIVER_H

/* The archiver process, which runs if there is an archive or --snap-db-interval. */
does_not_return extern void archiver_main(void);

#endif /* ARCHIVER_ARCHIVER_H */
