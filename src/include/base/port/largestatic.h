/*
 * largestatic.h
 *	  Large static variables that most processes do not use.
 *
 * Each new process inherits all static variables, and the kernel promises it memory for all of them,
 * used or not.  There may be 10,000 backends, and a machine may promise no more memory than it has.
 * So a large variable that few backends use gets its memory when it is first used:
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

/* Returns a pointer to the variable, which is filled with zeros at first. */
#define LARGE_STATIC(type)                                                                         \
	__extension__({                                                                                \
		static __typeof__(type) *variable;                                                         \
                                                                                                   \
		if (unlikely(variable == NULL))                                                            \
			variable = calloc(1, sizeof(*variable));                                               \
		Check(variable != NULL);                                                                   \
		variable;                                                                                  \
	})

#endif /* PORT_LARGESTATIC_H */
