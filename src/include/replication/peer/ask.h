/*
 * ask.h
 *	  Asks another member one question by HTTP, on its port for members.
 *
 * For processes that have no link: the startup process, and the one that compares the data of the
 * members.  The calling process does nothing else until the answer is there.
 *
 * src/include/replication/peer/ask.h
 */
#ifndef PEER_ASK_H
#define PEER_ASK_H

#include "base/utils/config.h"
#include "network/outbound/outbound.h"

#define PEER_ASK_ERROR_SIZE 512
/* The error if the other side has accepted the connection, but has not responded in time. */
#define PEER_ASK_TIMED_OUT OUTBOUND_TIMED_OUT

typedef struct PeerAnswer
{
	uint64_t cluster_id; /* 0: the answer does not say */
	uint64_t member_id;  /* 0: the answer does not say */
	const char *body;    /* NUL-terminated */
} PeerAnswer;

typedef struct PeerQuestion
{
	const char *path;
	/* Header lines that end with "\r\n".  peer_ask() adds Host, Connection and Content-Length. */
	const char *headers;
	const char *body;
	/*
	 * Called for an answer with status 200.  If it returns RUSD_OK, the answer is accepted.
	 * Otherwise peer_ask() asks the next address.
	 */
	Status (*take)(void *taker, const PeerAnswer *answer, char error[PEER_ASK_ERROR_SIZE]);
	void *taker;
	int reach_ms; /* the time to connect, if 5 seconds may be too short */
} PeerQuestion;

/*
 * Asks the URL's addresses in turn, until take() accepts an answer.  Blocks while the resolver
 * works, and then for `timeout_ms` at most.  A connection must be made within 5 seconds.  `context`
 * is needed for https.  If it is NULL, an https URL fails.
 */
extern Status peer_ask(const ConfigUrl *url, TlsContext *context, const PeerQuestion *question,
					   int timeout_ms, char error[PEER_ASK_ERROR_SIZE]);

/* The parser of peer_ask().  `text` is NUL-terminated, and answer->body points into it. */
extern Status peer_response_parse(const char *text, PeerAnswer *answer,
								  char error[PEER_ASK_ERROR_SIZE]);
/* Does the response have a Content-Length, and a body of that length? */
extern bool peer_response_is_complete(const char *text, size_t length);

#endif /* PEER_ASK_H */
