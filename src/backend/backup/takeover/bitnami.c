/*
 * bitnami.c
 *	  Refuses to start where a container for Bitnami's etcd image would lose its data or settings.
 *
 * That image's scripts choose the data directory and a configuration file themselves, so a Compose
 * file does not name them.
 *
 * src/backend/backup/takeover/bitnami.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <unistd.h>

#include "base/utils/log.h"
#include "storage/pagecache/checkpoint.h"
#include "takeover_int.h"

#define VOLUME "/bitnami/etcd"
#define DATA_DIR VOLUME "/data"
#define CONFIG_FILE "/opt/bitnami/etcd/conf/etcd.yaml"
#define VARIABLE_PREFIX "ETCD_CFG_"

/* What cannot be examined counts as present. */
static bool
may_have_member(const char *directory)
{
	char path[PATH_MAX];

	(void) snprintf(path, sizeof(path), "%s/" MEMBER_FOLDER, directory);
	return faccessat(AT_FDCWD, path, F_OK, AT_EACCESS) == 0 || errno == EACCES;
}

/* The image overrides ETCD_DATA_DIR, so that variable may name a directory that was never used. */
static bool
is_data_dir_chosen(void)
{
	const char *overridden = getenv("ETCD_DATA_DIR");
	char by_default[PATH_MAX];

	(void) snprintf(by_default, sizeof(by_default), "%s.etcd", config.name);
	return strcmp(config.data_dir, by_default) != 0 &&
		   (overridden == NULL || strcmp(config.data_dir, overridden) != 0);
}

bool
bitnami_check_data_dir(void)
{
	bool is_inside = strcmp(config.data_dir, VOLUME) == 0 ||
					 strncmp(config.data_dir, VOLUME "/", strlen(VOLUME "/")) == 0;

	if (access(VOLUME, F_OK) != 0 || may_have_member(config.data_dir) ||
		(is_inside ? !may_have_member(DATA_DIR) : is_data_dir_chosen()))
		return true;
	log_error("this member would start empty next to the volume of Bitnami's etcd image: set "
			  "RUSD_DATA_DIR=" DATA_DIR " and RUSD_TAKE_OVER_ETCD=true, or data-dir and "
			  "take-over-etcd in the configuration file if there is one; to start empty, unset "
			  "ETCD_DATA_DIR and name a directory outside " VOLUME " instead",
			  LOG_TEXT("data-dir", config.data_dir));
	return false;
}

bool
bitnami_check_settings(void)
{
	for (char **entry = environ; entry != NULL && *entry != NULL; entry++)
	{
		char name[128];

		if (strncmp(*entry, VARIABLE_PREFIX, strlen(VARIABLE_PREFIX)) != 0)
			continue;
		(void) snprintf(name, sizeof(name), "%.*s", (int) strcspn(*entry, "="), *entry);
		log_error("cannot take over with a setting that only Bitnami's etcd image reads: replace "
				  "it with etcd's own variable, usually the same without CFG_",
				  LOG_TEXT("environment-variable", name));
		return false;
	}
	if (*config.config_file != '\0' || access(CONFIG_FILE, F_OK) != 0)
		return true;
	log_error("cannot take over without the configuration file of Bitnami's etcd image: set "
			  "ETCD_CONFIG_FILE=" CONFIG_FILE ", and add data-dir: " DATA_DIR
			  " and take-over-etcd: true to that file");
	return false;
}
