/*
 * main.c
 *	  main() of rusd: parameters, log, then the postmaster.
 *
 * src/backend/main/main.c
 */
#include "rusd.h"

#include "ipc/process.h"
#include "port/forbidden.h"
#include "port/init.h"
#include "postmaster/postmaster.h"
#include "tls/contexts.h"
#include "utils/config.h"
#include "utils/crash.h"
#include "utils/log.h"

int
main(int argc, char **argv)
{
	int exit_status;

	handle_signals_as_init();
	forbidden_calls_hide();
	crash_handlers_install();
	/* Must come before anything keeps a pointer into argv, which process titles overwrite. */
	process_title_init(argc, argv);
	if (argc > 1 && strcmp(argv[1], "--restore") == 0)
		return restore_main(argc, argv);
	if (argc > 1 && strcmp(argv[1], "--changes") == 0)
		return changes_main(argc, argv);
	if (argc > 1 && strcmp(argv[1], "--hashkv") == 0)
		return hashkv_main(argc, argv);
	if (argc > 1 && strcmp(argv[1], "--export") == 0)
		return export_main(argc, argv);
	exit_status = config_parse(argc, argv);
	if (exit_status >= 0)
		return exit_status;
	if (!logging_make_directories() ||
		log_open(config.log_level, config.log_format, config.log_outputs) != RUSD_OK)
		return 1;
	log_set_process("postmaster");
	config_announce();
	return tls_library_init() ? postmaster_main() : 1;
}
