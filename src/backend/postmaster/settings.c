/*
 * settings.c
 *	  The validation that precedes a start, and rusd --check-config, which does nothing else.
 *
 * src/backend/postmaster/settings.c
 */
#include "rusd.h"

#include "api/auth/rootpassword.h"
#include "api/auth/token.h"
#include "base/port/largestatic.h"
#include "base/utils/configcheck.h"
#include "base/utils/log.h"
#include "bootstrap/datadir/classify.h"
#include "bootstrap/startup/discovery.h"
#include "monitoring/tracing/tracer.h"
#include "network/tls/contexts.h"
#include "postmaster/postmaster.h"
#include "postmaster_int.h"

bool
settings_load(void)
{
	/* Before the takeover's processes, which need the keys too: a pipe can be read only once. */
	return listen_validate() && logging_configure_audit() && tls_contexts_read_pipes() &&
		   tokens_configure() == RUSD_OK;
}

/* A running member may own the store, so the check cannot see whether authentication is on. */
static void
warn_of_auto_auth(void)
{
	if (root_password_hash() == NULL || config_is_set("auto-enable-auth"))
		return;
	if (strcmp(config.initial_cluster_state, "new") == 0 && !config.restore_from_archive &&
		datadir_classify(config.data_dir, config.wal_dir, LARGE_STATIC(DirFacts)) == DIR_EMPTY)
		return;
	log_warn("if authentication is off in the existing data, the root password will turn it on and "
			 "lock out anonymous clients: confirm this with --auto-enable-auth, or prevent it with "
			 "--auto-enable-auth=false");
}

/* [pm-13] */
bool
settings_check(void)
{
	static TracerSecurity security;
	bool is_valid;

	(void) members_file_load();
	is_valid = logging_check() && settings_load() && tls_contexts_check() && bootstrap_check();
	if (tracer_configure())
		tracer_security_load(&security, false);
	warn_of_auto_auth();
	config_print_settings();
	if (root_password_hash() != NULL && *config.root_password_file == '\0')
		printf("root-password=(not shown)  # variable\n");
	if (is_valid)
		printf("# the configuration is valid\n");
	if (fflush(stdout) == 0 && !ferror(stdout))
		return is_valid;
	log_error("could not write to standard output", LOG_ERRNO(errno));
	return false;
}
