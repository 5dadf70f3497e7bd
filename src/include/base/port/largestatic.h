/*
 * largestatic.h
 *	  Large static variables that most processes do not use.
 *
 * The kernel commits memory for all static variables in every new process, used or not.  There may
 * be 10,000 backends, and overcommit may be disabled.  So a large variable that few backends use is
 * allocated on first use:
 *
 *	  Copying *copying = LARGE_STATIC(Copying);
 *	  char *piece = *LARGE_STATIC(char[PIECE_BYTES]);
 *
 * The postmaster must not use such a variable, because its children would inherit the memory.
 *
 * src/include/base/port/largestatic.h
 */
#ifndef PORT_LARGESTATIC_H
#define PORT_LARGESTATIC_H

/* Returns a pointer to the variable, which is initially zeroed. */
#define LARGE_STATIC(type)                                                                         \
	__extension__({                                                                                \
		static typeof(type) *variable;                                                             \
                                                                                                   \
		if (unlikely(variable == NULL))                                                            \
			variable = calloc(1, sizeof(*variable));                                               \
		Check(variable != NULL);                                                                   \
		variable;                                                                                  \
	})

#endif /* PORT_LARGESTATIC_H */
