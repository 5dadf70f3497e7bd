/*
 * names.c
 *	  Recognizes the names of an archive's files and directories.
 *
 * src/backend/backup/catalog/names.c
 */
#include "rusd.h"

#include "backup/catalog/catalog.h"
#include "storage_int.h"

#define DIGITS "0123456789"
#define LOWER "abcdefghijklmnopqrstuvwxyz"
#define UPPER "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define PREFIX_FORMAT                                                                              \
	"%08" PRIu32 "-%016" PRIx64 "-%" PRIx64 "-%" PRIx64 "-%" PRIx64 "-%" PRIx64 "_"

bool
catalog_parse_history(const char *name, CatalogHistory *history)
{
	int length = 0;

	*history = (CatalogHistory){.id = 0};
	if (sscanf(name, "%8" SCNu32 "-%16" SCNx64 "-%16" SCNx64 "%n", &history->sequence,
			   &history->token, &history->id, &length) != 3)
		return false;
	(void) snprintf(history->name, sizeof(history->name), "%.*s", length, name);
	return name[length] == '\0' || strcmp(name + length, "/") == 0;
}

bool
catalog_parse_path(const char *path, CatalogHistory *history)
{
	for (; *path != '\0'; path += Max(strcspn(path, ":/"), 1))
		if (catalog_parse_history(path, history))
			return true;
	return false;
}

/* The command cannot list the archive, so the number is only known to exceed those in the record. */
void
catalog_make_prefix(char prefix[CATALOG_NAME_BYTES], uint64_t id, uint64_t forced_id,
					const Lineage *lineage)
{
	const Replaced *end = lineage->entries + lineage->count;
	Replaced parent = {.history_id = 0};

	for (const Replaced *entry = lineage->entries; entry < end; entry++)
		if (entry->sequence >= parent.sequence)
			parent = (Replaced){entry->sequence,
								.history_id = forced_id != 0 ? forced_id : entry->history_id};
	for (const Replaced *entry = lineage->entries; entry < end; entry++)
		if (entry->history_id == parent.history_id && entry->up_to.index >= parent.up_to.index)
			parent = (Replaced){parent.sequence, parent.history_id, entry->up_to, entry->revision};
	(void) snprintf(prefix, CATALOG_NAME_BYTES, PREFIX_FORMAT,
					(uint32_t) parent.sequence + lineage->count + 1, id, parent.history_id,
					parent.up_to.term, parent.up_to.index, (uint64_t) parent.revision);
}

bool
catalog_parse_prefix(const char *name, CatalogHistory *history, Replaced *replaced)
{
	int length = 0;

	*history = (CatalogHistory){.token = COMMAND_TOKEN};
	*replaced = (Replaced){.sequence = 0};
	(void) sscanf(name, PREFIX_FORMAT "%n", &history->sequence, &history->id, &replaced->history_id,
				  &replaced->up_to.term, &replaced->up_to.index, (uint64_t *) &replaced->revision,
				  &length);
	(void) snprintf(history->name, sizeof(history->name), "%.*s", length, name);
	return length > 0 && length < CATALOG_NAME_BYTES;
}

const char *
catalog_directory(const char *name)
{
	return strchr(name, '_') != NULL ? "" : name;
}

bool
archived_parse(const StorageEntry *entry, ArchivedFile *file)
{
	*file = (ArchivedFile){.bytes = entry->bytes, .stored_ns = entry->stored_ns};
	file->is_backup = backup_parse(entry->name, &file->last_index);
	file->first_index = file->last_index;
	return file->is_backup || part_parse(entry->name, &file->first_index, &file->last_index);
}

/* Is it the unpadded encoding of whole cipher blocks, with so many bits per character? */
static bool
encodes_blocks(const char *name, size_t length, const char *alphabet, size_t bits)
{
	size_t spare = length * bits % 128;

	return strspn(name, alphabet) >= length && length * bits >= 128 && spare < bits &&
		   (strchr(alphabet, name[length - 1]) - alphabet) % (1 << spare) == 0;
}

bool
archived_is_wrapped(const char *name)
{
	size_t length = strcspn(name, "/"), number = strspn(name, DIGITS), foreign = 0, wide = 0;
	const char *suffix =
		strstr(name, ".part.") != NULL ? strstr(name, ".part.") : strstr(name, ".db.");

	/* compress, chunker, and crypt with readable names add a suffix.  So does an unfinished upload. */
	if (strspn(name, DIGITS "abcdef") == 16 && suffix != NULL)
		return strstr(suffix, ".partial") == NULL;
	while ((uint8_t) name[foreign] >= 0x80)
		wide += (uint8_t) name[foreign++] >= 0xe0;
	/* The name encodings of crypt: base32, base64, base32768 and obfuscation. */
	return encodes_blocks(name, length, DIGITS "abcdefghijklmnopqrstuv", 5) ||
		   (encodes_blocks(name, length, UPPER LOWER DIGITS "-_", 6) &&
			strpbrk(name + 1, UPPER) != NULL && strpbrk(name, LOWER) != NULL) ||
		   (foreign == length && length >= 24 && wide >= 7) ||
		   (0 < number && number <= 3 && name[number] == '.' &&
			strchr(name + number + 1, '.') == NULL && strpbrk(name, LOWER UPPER) != NULL &&
			(name[length] == '/' || length > 20));
}
