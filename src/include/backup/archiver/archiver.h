/*
 * archiver.h
 *	  Copies the log and backups to a place that survives the loss of this machine.
 *
 * src/include/backup/archiver/archiver.h
 */
#ifndef ARCHIVER_ARCHIVER_H
#define ARCHIVER_ARCHIVER_H

/* The main function of process archiver, which runs if there is an archive or --snap-db-interval. */
does_not_return extern void archiver_main(void);

#endif /* ARCHIVER_ARCHIVER_H */
