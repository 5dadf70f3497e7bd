/*
 * decoder.h
 *	  --decoder and --diff: values as other programs render and compare them.
 *
 * A decoder is a list of words that ends with NULL.  Results live until ctl_release().
 *
 * src/bin/rusdctl/decoder.h
 */
#ifndef RUSDCTL_DECODER_H
#define RUSDCTL_DECODER_H

#include "ctl.h"

#define DECODER_HELP "program with arguments that converts each value, such as \"jq .\""

/* Returns NULL if `option` is NULL.  Ends the program if there is no such decoder. */
extern char **decoder_of(const char *option);
/* Replaces *value by the decoder's output.  If that fails, warns and returns false. */
extern bool decode(char *const *decoder, Bytes key, int64_t revision, Bytes *value);
/* Returns a copy to print, which is decoded unless `decoder` is NULL, and safe for a terminal. */
extern Mvccpb__KeyValue *decoded_kv(char *const *decoder, const Mvccpb__KeyValue *kv);
/* Returns the hunks of a unified diff.  If diff fails, warns and returns none. */
extern Bytes diff_hunks(Bytes key, int64_t revision, Bytes before, Bytes after);
/* Ends the program with an error if there has been such a warning. */
extern void decoder_finish(void);

#endif /* RUSDCTL_DECODER_H */
