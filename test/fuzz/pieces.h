/*
 * pieces.h
 *	  For targets that turn their input into a directory of files.
 *
 * test/fuzz/pieces.h
 */
#ifndef PIECES_H
#define PIECES_H

/*
 * Takes the next piece of the input.  Pieces are separated by "@@@@" and have no lengths, so a
 * mutation that inserts or removes bytes affects only one of them.
 */
extern bool piece_next(Bytes *rest, Bytes *piece);

/* A directory in TMPDIR with an empty "wal" in it.  Each call empties it, and exit() removes it. */
extern const char *scratch_reset(void);
extern void scratch_append(const char *name, const void *bytes, size_t length);

#endif /* PIECES_H */
