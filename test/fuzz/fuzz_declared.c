/*
 * fuzz_declared.c
 *	  Any text as a declared list of members.
 *
 * Members are sorted, URLs are unique, and the canonical text parses to itself: the leader stores
 * that text, and every member must be able to read it.
 *
 * test/fuzz/fuzz_declared.c
 */
#include "rusd.h"

#include "storage/store/declared.h"

extern int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
check_list(const DeclaredList *list)
{
	static DeclaredList again;
	char error[DECLARED_ERROR_BYTES];

	Check(list->count > 0 && list->count <= CONFIG_MEMBERS_MAX);
	for (uint32_t i = 0; i < list->count; i++)
	{
		const DeclaredMember *member = &list->members[i];

		Check(i == 0 || strcmp(member[-1].name, member->name) < 0);
		Check(member->url_count > 0 && member->url_count <= MEMBER_URLS_MAX);
		for (uint32_t k = 0; k < member->url_count; k++)
			Check(declared_find_url(list, member->urls[k]) == (int) i);
	}
	Check(declared_parse(list->text, &again, error));
	Check(again.count == list->count && strcmp(again.text, list->text) == 0);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static DeclaredList list;
	char *text = strndup((const char *) data, size);
	char error[DECLARED_ERROR_BYTES] = "";

	Check(text != NULL);
	if (declared_parse(text, &list, error))
		check_list(&list);
	else
		Check(error[0] != '\0');
	free(text);
	return 0;
}
