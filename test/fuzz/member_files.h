/*
 * member_files.h
 *	  Turns an input into the data directory of a member, for verify and salvage.
 *
 * test/fuzz/member_files.h
 */
#ifndef MEMBER_FILES_H
#define MEMBER_FILES_H

/* Returns the path of the directory. */
extern const char *member_files_write(Bytes input);

/* Captures the findings, which go to standard output. */
extern void findings_begin(void);
/* Checks that they are well-formed.  Returns a bit for each FindingKind among them. */
extern uint32_t findings_end(void);

#endif /* MEMBER_FILES_H */
