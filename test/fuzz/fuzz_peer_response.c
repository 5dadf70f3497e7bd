/*
 * fuzz_peer_response.c
 *	  Any bytes as the HTTP response of another member (peer/request.c).
 *
 * Only status 200 is accepted, the body cannot supply a header, and an error is one line.
 *
 * test/fuzz/fuzz_peer_response.c
 */
#include "rusd.h"

#include "replication/peer/request.h"

extern int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Cuts the body off. */
static void
check_accepted(char *text, size_t size, const PeerHttpResponse *answer)
{
	size_t head = (size_t) (answer->body - text);
	char error[PEER_ERROR_SIZE];
	PeerHttpResponse again;

	Check(strncmp(text, "HTTP/1.1 200 ", 13) == 0 && head <= size);
	if (peer_response_is_complete(text, size) && head < size)
	{
		text[size - 1] = '\0';
		Check(!peer_response_is_complete(text, size - 1));
	}
	text[head] = '\0';
	Check(peer_response_parse(text, &again, error) == RUSD_OK && again.body == answer->body);
	Check(again.cluster_id == answer->cluster_id && again.member_id == answer->member_id);
	Check(again.proof.data == answer->proof.data && again.proof.length == answer->proof.length);
	Check(again.proof.length == 0 ||
		  (const char *) again.proof.data + again.proof.length < again.body);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *text = calloc(1, size + 1);
	char error[PEER_ERROR_SIZE] = "";
	PeerHttpResponse answer;

	Check(text != NULL);
	memcpy(text, data, size);
	(void) peer_response_is_complete(text, size);
	if (peer_response_parse(text, &answer, error) == RUSD_OK)
		check_accepted(text, size, &answer);
	else
		Check(error[0] != '\0' && strpbrk(error, "\r\n") == NULL);
	free(text);
	return 0;
}
