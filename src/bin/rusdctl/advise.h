/*
 * advise.h
 *	  The rusdctl commands that rusdctl itself advises.
 *
 * src/bin/rusdctl/advise.h
 */
#ifndef RUSDCTL_ADVISE_H
#define RUSDCTL_ADVISE_H

#include "ctl.h"
#include "selection.h"

/* The options that name a snapshot or an archive. */
#define SOURCE_OPTIONS                                                                             \
	"snapshot archive archive-remote rclone-program initial-cluster-token skip-hash-check"

/* Why the last value of a deleted Kubernetes object is the wrong one to recover. */
#define KUBERNETES_ADVICE                                                                          \
	"Kubernetes marks an object for deletion before it deletes it, and would delete a marked "     \
	"value again: follow \"Recovering a Kubernetes namespace\" in doc/undo.md"

/* Does the key, or the value if it is known, look like that of a Kubernetes object? */
extern bool is_kubernetes_object(Bytes key, Bytes value);

typedef struct Advised
{
	const char *command; /* such as "recover" */
	/* Several must be all keys or all prefixes. */
	const Selection *selections;
	size_t selection_count;
	/* Those options of `flags` are repeated that the user gave and `kept` names, between blanks;
NULL keeps all. */
	const Flag *flags;
	const char *kept;
	const char *added;   /* shell syntax, or NULL */
	const char *omitted; /* options that are not repeated after all, or NULL */
	/* Connection options that `added` takes the place of, together with their variables; or NULL. */
	const char *replaced;
	bool is_offline; /* the command does not connect, so it needs no variables */
	bool is_for_log;
} Advised;

/*
 * Returns a new line with the indented command.  It connects as this run does, but has no secret:
 * it prompts for a password, and has a placeholder for any other.
 */
extern const char *advised_line(Advised advised);
/* Returns the same command alone. */
extern const char *advised_text(Advised advised);
/* Returns one quoted word for Advised.added.  `lead` is an option with its "=", or "". */
extern const char *advised_word(const char *lead, const char *text);

#endif /* RUSDCTL_ADVISE_H */
