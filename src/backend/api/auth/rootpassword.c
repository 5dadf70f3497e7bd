/*
 * rootpassword.c
 *	  Reads the root password, and keeps only its hash in memory.
 *
 * The password is no parameter, so that nothing which shows or copies parameters ever has it.
 * consensus/rootauth.c uses the hash.
 *
 * src/backend/api/auth/rootpassword.c
 */
#include "rusd.h"

#include <fcntl.h>
#include <strings.h>
#include <sys/mman.h>
#include <unistd.h>

#include "api/auth/rootpassword.h"
#include "auth_int.h"
#include "base/ipc/process.h"
#include "base/utils/config.h"
#include "base/utils/log.h"
#include "base/utils/textfile.h"

#define TEXT_BYTES 256 /* a password, line endings, and enough to detect a longer text */
#define BYTE_ORDER_MARK "\xef\xbb\xbf"

typedef struct PasswordText
{
	const char *source; /* the file or variable; NULL if there is none */
	const char *error;
	size_t length;
	char bytes[TEXT_BYTES];
} PasswordText;

/* As for parameters, a later variable overrides an earlier one. */
static const char *const variables[] = {"ETCD_ROOT_PASSWORD", "RUSD_ROOT_PASSWORD"};

static char root_hash[PASSWORD_HASH_BYTES];
int root_password_copy = -1;

/* Returns the value if `entry` of the environment sets one of the variables. */
static const char *
find_password(const char *before, const char *entry)
{
	(void) before;
	for (size_t i = 0; i < lengthof(variables); i++)
	{
		size_t length = strlen(variables[i]);

		if (strncmp(entry, variables[i], length) == 0 && entry[length] == '=')
			return entry + length + 1;
	}
	return NULL;
}

/* In Bitnami's image, this variable says that an empty ETCD_ROOT_PASSWORD is intended. */
static bool
allows_no_password(void)
{
	const char *value = getenv("ALLOW_NONE_AUTHENTICATION");

	return value != NULL && (strcasecmp(value, "yes") == 0 || strcasecmp(value, "true") == 0 ||
							 strcmp(value, "1") == 0);
}

static void
consume_environment(PasswordText *text)
{
	for (size_t i = 0; i < lengthof(variables); i++)
	{
		const char *value = getenv(variables[i]);

		if (value == NULL || (*value == '\0' && (text->source != NULL || allows_no_password())))
			continue;
		text->source = variables[i];
		text->length = strnlen(value, TEXT_BYTES);
		memcpy(text->bytes, value, text->length);
	}
	/* /proc/PID/environ shows the original strings, and environ points to copies. */
	process_title_hide(find_password);
	for (char **entry = environ; entry != NULL && *entry != NULL; entry++)
	{
		char *value = (char *) (uintptr_t) find_password("", *entry);

		if (value != NULL)
			explicit_bzero(value, strlen(value));
	}
	for (size_t i = 0; i < lengthof(variables); i++)
		(void) unsetenv(variables[i]);
}

/* An empty path usually comes from a template or shell variable that was not filled in. */
static bool
has_empty_path(void)
{
	return *config.root_password_file == '\0' &&
		   (config_is_set("root-password-file") || getenv("ETCD_ROOT_PASSWORD_FILE") != NULL ||
			getenv("RUSD_ROOT_PASSWORD_FILE") != NULL);
}

/* Not stdio, whose buffer would keep a copy.  The file may be a pipe. */
static void
read_password_file(PasswordText *text, const char *path)
{
	int file = open(path, O_RDONLY | O_CLOEXEC);
	ssize_t bytes_read = file < 0 ? -1 : 1;

	text->source = path;
	while (bytes_read > 0 && text->length < TEXT_BYTES)
	{
		bytes_read = read(file, text->bytes + text->length, TEXT_BYTES - text->length);
		text->length += bytes_read > 0 ? (size_t) bytes_read : 0;
	}
	if (bytes_read < 0)
		text->error = strerror(errno);
	if (file >= 0)
		close(file);
}

/* Returns why the text is no password, or NULL after it has terminated the password. */
static const char *
parse_text(PasswordText *text)
{
	char *bytes = text->bytes;
	size_t length = text->length;

	while (length > 0 && length < TEXT_BYTES &&
		   (bytes[length - 1] == '\n' || bytes[length - 1] == '\r'))
		length--;
	if (length == 0)
		return "the password is empty";
	if (length > PASSWORD_BYTES_MAX)
		return "the password is longer than 72 bytes";
	bytes[length] = '\0';
	if (strlen(bytes) != length || strncmp(bytes, BYTE_ORDER_MARK, strlen(BYTE_ORDER_MARK)) == 0)
		return "the password has a NUL byte or a byte order mark: save it as plain UTF-8";
	if (strpbrk(bytes, "\r\n") != NULL)
		return "the password has more than one line";
	return NULL;
}

bool
root_password_load(bool allows_empty_path)
{
	PasswordText text = {.source = NULL};

	consume_environment(&text);
	if (*config.root_password_file != '\0' && text.length > 0)
		text.error = "--root-password-file is set too: use only one of them";
	else if (*config.root_password_file != '\0')
		read_password_file(&text, config.root_password_file);
	else if (text.source == NULL && has_empty_path() && !allows_empty_path && !allows_no_password())
		text = (PasswordText){.source = "--root-password-file",
							  .error = "the path is empty: name a file, or remove the setting"};
	else if (text.source == NULL && config.auto_enable_auth && config_is_set("auto-enable-auth"))
		text = (PasswordText){.source = "--auto-enable-auth",
							  .error = "there is none: set --root-password-file"};
	if (text.source != NULL && text.error == NULL)
		text.error = parse_text(&text);
	if (text.source != NULL && text.error == NULL)
		text_check_secret(text.source, text.bytes, strlen(text.bytes));
	if (text.source != NULL && text.error == NULL &&
		password_hash(text.bytes, password_cost(), NULL, root_hash) != RUSD_OK)
		text.error = "could not hash the password";
	if (text.source != NULL && text.error == NULL && config.auto_enable_auth &&
		((root_password_copy = memfd_create("rusd-root", MFD_CLOEXEC)) < 0 ||
		 write(root_password_copy, text.bytes, strlen(text.bytes)) < 0))
		text.error = strerror(errno);
	explicit_bzero(text.bytes, sizeof(text.bytes));
	if (text.error != NULL)
		log_error("cannot use the root password", LOG_TEXT("source", text.source),
				  LOG_TEXT("error", text.error));
	return text.error == NULL;
}

const char *
root_password_hash(void)
{
	return root_hash[0] != '\0' ? root_hash : NULL;
}

void
root_password_forget(void)
{
	explicit_bzero(root_hash, sizeof(root_hash));
}

const char *
root_password_compare(bool reads_file, const char hash[PASSWORD_HASH_BYTES])
{
	PasswordText text = {.source = NULL};

	if (reads_file)
		read_password_file(&text, config.root_password_file);
	else if (lseek(root_password_copy, 0, SEEK_SET) == 0)
		text.length = (size_t) Max(read(root_password_copy, text.bytes, TEXT_BYTES), 0);
	if (text.error == NULL)
		text.error = parse_text(&text);
	if (text.error == NULL && password_check(text.bytes, password_cost(), hash, false) != RUSD_OK)
		text.error = "the passwords differ";
	explicit_bzero(text.bytes, sizeof(text.bytes));
	return text.error;
}
