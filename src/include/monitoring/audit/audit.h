/*
 * audit.h
 *	  The audit log: records, the packets that carry them, and the JSON lines made from them.
 *
 * src/backend/monitoring/audit/README describes the transport.
 *
 * src/include/monitoring/audit/audit.h
 */
#ifndef AUDIT_AUDIT_H
#define AUDIT_AUDIT_H

#include "base/utils/log.h"

/* Maximum packet size.  Pipe writes of up to this size are atomic (PIPE_BUF). */
#define AUDIT_PACKET_BYTES 4096

/* Identifies a packet's connection.  `seal` is an HMAC that proves the postmaster issued it. */
typedef struct AuditBadge
{
	/* The connection's name (rpc/connection.h), or "" for the postmaster itself. */
	char connection[32];
	char remote[64]; /* client address; both strings are NUL-terminated */
	uint8_t seal[16];
} AuditBadge;

/* Per-connection state of the sending process. */
typedef struct AuditSource
{
	AuditBadge badge;
	uint64_t lines;  /* number of records so far */
	uint64_t lost;   /* lost lines that no record has reported yet */
	bool has_failed; /* lines were lost since the last call of audit_send() */
} AuditSource;

typedef struct AuditPacket
{
	uint32_t length; /* of the whole packet; never 0 */
	uint32_t count;  /* number of records */
	AuditBadge badge;
} AuditPacket;

/* The texts of a record, in output order.  A line that is too long omits the last ones. */
typedef enum AuditText
{
	AUDIT_USER,
	AUDIT_METHOD,    /* like "/etcdserverpb.KV/Put" */
	AUDIT_OPERATION, /* "read", "put", ..., or an event of the audit log itself */
	AUDIT_NAME,      /* of a user or role, or the id of a lease or member */
	AUDIT_ROLE,      /* the role that is granted or revoked */
	AUDIT_KEY,
	AUDIT_RANGE_END,
	AUDIT_AGENT, /* the user agent, as sent by the client */
	AUDIT_TEXTS
} AuditText;

typedef struct AuditRecord
{
	uint64_t wall_ns; /* time of the response */
	uint64_t line;    /* number of the record in its connection, from 1 */
	/* Number of the call in its connection.  All lines of a transaction have the same number. */
	uint64_t request;
	uint64_t lost;    /* lines of this connection that were lost after the previous record */
	int64_t revision; /* of the store after a change; 0: none */
	int64_t keys;     /* how many keys were read or deleted; -1: not known */
	uint16_t code;    /* gRPC status code of the response */
	uint16_t is_cut;  /* 1: a text was longer than AUDIT_TEXT_MAX */
	uint16_t lengths[AUDIT_TEXTS]; /* of the texts, which follow the record */
} AuditRecord;

/* Longer texts are truncated, so that a record always fits into a packet. */
#define AUDIT_TEXT_MAX 480

StaticAssert(sizeof(AuditPacket) + sizeof(AuditRecord) + AUDIT_TEXTS * AUDIT_TEXT_MAX <=
				 AUDIT_PACKET_BYTES,
			 "a record fits into a packet");

/* ---- badges ---- */
/*
 * Generates the HMAC key for badges.  The postmaster calls this before any fork.  Returns false if
 * no random bytes are available.
 */
extern bool audit_make_key(void);
/* All processes except the postmaster and the audit logger call this. */
extern void audit_forget_key(void);
extern void audit_make_badge(const char *connection, const char *remote, AuditBadge *badge);

/* ---- sending ---- */
/* For the postmaster.  `pipe` is the write end of the pipe, or -1 once it is closed. */
extern void audit_set_pipe(int pipe);
/*
 * For the postmaster.  Sets the badge of this process and of its future children, and restarts line
 * numbers at 1.
 */
extern void audit_set_badge(const AuditBadge *badge);
/*
 * Adds a record to the packet.  If the packet is full, sends it first.  Sets the fields `line`,
 * `lost`, `is_cut` and `lengths` of the record.
 */
extern void audit_put(AuditRecord *record, const Bytes texts[AUDIT_TEXTS]);
/*
 * Sends the packet to the audit logger.  Call this before responding to the client.  Returns false
 * if any lines were lost.
 */
must_check extern bool audit_send(void);
/*
 * For a process that serves several connections.  Flushes the packet, and attributes later records
 * to `next`, which must stay valid until the next call.
 */
extern void audit_set_source(AuditSource *next);
/* Returns the number of this connection's lost lines that no record has reported yet. */
extern uint64_t audit_lost(void);

/* ---- lines ---- */
/* Buffer size for the lines of a full packet. */
#define AUDIT_LINES_BYTES (AUDIT_PACKET_BYTES / sizeof(AuditRecord) * LOG_LINE_SIZE)
/*
 * Formats each record as a JSON line.  An invalid packet yields a single error line with the time
 * `wall_ns`.
 *
 * Sets *lines to the number of lines lost if the caller cannot write the text, including earlier
 * losses that the text reports.
 *
 * The output is deterministic, so if an audit logger is killed, its successor can write the rest.
 */
extern size_t audit_lines(const char packet[AUDIT_PACKET_BYTES], uint64_t wall_ns,
						  char text[AUDIT_LINES_BYTES], uint64_t *lines);
/* Formats a line that reports `lost` missing lines at this point, and returns its length. */
extern size_t audit_gap(uint64_t lost, uint64_t wall_ns, char text[LOG_LINE_SIZE]);

#endif /* AUDIT_AUDIT_H */
