/*
 * configcheck.h
 *	  What rusd --check-config needs of the parameters.
 *
 * src/include/base/utils/configcheck.h
 */
#ifndef UTILS_CONFIGCHECK_H
#define UTILS_CONFIGCHECK_H

#include "base/utils/config.h"
#include "base/utils/textfile.h"

/*
 * Has config_parse() found --check-config?  Like --help it is no parameter, so that no variable or
 * file can keep a member from starting.
 */
extern bool config_is_only_checked(void);

/* Prints a line "name=value  # source" for each parameter, with secrets hidden. */
extern void config_print_settings(void);

/* Does a client or peer listener accept connections from other hosts? */
extern bool config_is_exposed(void);

/* Like config_initial_cluster(), but logs nothing. */
extern bool config_read_initial_cluster(InitialCluster *cluster, char error[TEXT_ERROR_SIZE]);

#endif /* UTILS_CONFIGCHECK_H */
