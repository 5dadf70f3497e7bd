/*
 * fuzz_http1_parser.c
 *	  Any bytes as a head and a body of HTTP/1.1: what http1_parser.h promises of those that are taken.
 *
 * test/fuzz/fuzz_http1_parser.c
 */
#include "rusd.h"

#include <strings.h>

#include "../../src/backend/network/net/http1_parser.h"

extern int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Where the first empty line ends; 0: there is none. */
static size_t
head_length(const uint8_t *data, size_t size)
{
	for (size_t i = 1; i < size; i++)
		if (data[i] == '\n' &&
			(data[i - 1] == '\n' || (i > 1 && data[i - 1] == '\r' && data[i - 2] == '\n')))
			return i + 1;
	return 0;
}

static void
check_text(const char *text, bool may_have_tabs, const char *end)
{
	for (; *text != '\0'; text++)
		Check(text < end && ((uint8_t) *text >= ' ' || (may_have_tabs && *text == '\t')) &&
			  *text != 0x7f);
}

static void
check_head(const Http1Head *head, const char *end)
{
	unsigned hosts = 0;

	check_text(head->method, false, end);
	check_text(head->target, false, end);
	check_text(head->host, false, end);
	Check(*head->method != '\0' && *head->target != '\0' && strchr(head->host, ' ') == NULL);
	Check(*head->target == '/' || strcmp(head->method, "CONNECT") == 0 ||
		  strcmp(head->target, "*") == 0);
	for (const char *name = head->fields, *value; *name != '\0'; name = value + strlen(value) + 1)
	{
		value = name + strlen(name) + 1;
		check_text(name, false, end);
		check_text(value, true, end);
		Check(strpbrk(name, " :") == NULL && http1_field(head->fields, name).data != NULL);
		hosts += strcasecmp(name, "host") == 0;
	}
	Check(hosts <= 1 && (hosts == 1 || head->minor == 0));
}

/* The length and a sum of the content, read in pieces of that size; *rest: what is behind it. */
static uint64_t
read_body(const Http1Head *head, Bytes all, size_t piece, size_t *rest, Status *status)
{
	uint64_t sum = 0;
	Http1Body body;

	http1_body_begin(&body, head);
	do
	{
		Bytes part = {all.data, Min(piece, all.length)}, content;

		*status = http1_body_next(&body, &part, &content);
		if (*status == RUSD_INVALID)
			return *rest = 0;
		for (size_t i = 0; i < content.length; i++)
			sum = sum * 31 + content.data[i] + 1;
		*rest = all.length - (size_t) (part.data - all.data);
		all = (Bytes){part.data, *rest};
	} while (*status == RUSD_AGAIN && all.length > 0);
	return sum;
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	size_t length = head_length(data, size), rest = 0, other_rest = 0;
	const uint8_t *line_end = memchr(data, '\n', length);
	Status status, other_status;
	Http1Head head;
	char *text;

	if (length == 0 ||
		http1_check_line((const char *) data, (size_t) (line_end - data) + 1) != NULL)
		return 0;
	text = malloc(length);
	Check(text != NULL);
	memcpy(text, data, length);
	if (http1_parse_head(text, length, &head) == NULL)
	{
		Bytes all = {data + length, size - length};
		uint64_t sum = read_body(&head, all, SIZE_MAX, &rest, &status);

		check_head(&head, text + length);
		Check(sum == read_body(&head, all, 1, &other_rest, &other_status));
		Check(status == other_status && rest == other_rest);
	}
	free(text);
	return 0;
}
