/*
 * words.c
 *	  Splits a line into words, as etcdctl does for txn and watch.
 *
 * src/bin/rusdctl/words.c
 */
#include "rusd_fe.h"

#include <ctype.h>

#include "ctl.h"

void
append(List *list, void *item)
{
	if (list->count == list->room)
	{
		void **larger = ctl_alloc((list->room * 2 + 8) * sizeof(void *));

		if (list->count > 0)
			memcpy(larger, list->items, list->count * sizeof(void *));
		list->items = larger;
		list->room = list->room * 2 + 8;
	}
	list->items[list->count++] = item;
}

/* A word with a NUL byte in it, whose length strlen() does not find. */
typedef struct Whole
{
	struct Whole *next;
	const char *word;
	size_t length;
} Whole;

static Whole *wholes;

ProtobufCBinaryData
word_bytes(const char *word)
{
	const Whole *w = wholes;

	while (w != NULL && w->word != word)
		w = w->next;
	return (ProtobufCBinaryData){w != NULL ? w->length : strlen(word),
								 (uint8_t *) (uintptr_t) word};
}

bool
split_words(const char *line, List *words)
{
	while (*line != '\0')
	{
		char *word;

		if (isspace((unsigned char) *line))
		{
			line++;
			continue;
		}
		if (*line == '"')
		{
			size_t length;

			word = take_quoted(&line, &length);
			if (word != NULL && strlen(word) != length)
			{
				Whole *whole = ctl_alloc(sizeof(*whole));

				*whole = (Whole){wholes, word, length};
				wholes = whole;
			}
		}
		else
		{
			bool literal = *line == '\'';
			const char *start = line + literal;
			size_t length = strcspn(start, literal ? "'" : " \t\r\v\f");

			if (literal && start[length] == '\0')
				return false;
			word = ctl_printf("%.*s", (int) length, start);
			line = start + length + literal;
		}
		if (word == NULL)
			return false;
		append(words, word);
	}
	append(words, NULL);
	words->count--;
	return true;
}
