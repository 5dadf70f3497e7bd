/*
 * audit.h
 *	  The audit log: records of backends, the packets that carry them, and the lines that become of them.
 *
 * src/backend/monitoring/audit/README tells how they travel.
 *
 * src/include/monitoring/audit/audit.h
 */
#ifndef AUDIT_AUDIT_H
#define AUDIT_AUDIT_H

#include "base/utils/log.h"

/* The most bytes of a packet.  A pipe never splits a write of this size (PIPE_BUF). */
#define AUDIT_PACKET_BYTES 4096

/*
 * Says which connection a packet comes from.  The seal proves that the postmaster has made the
 * badge.
 */
typedef struct AuditBadge
{
	/*
	 * The name of the connection (rpc/connection.h).  It is "" if the packet comes from the
	 * postmaster itself.
	 */
	char connection[32];
	char remote[64]; /* address of the client; both texts end with a NUL */
	uint8_t seal[16];
} AuditBadge;

/* What a process keeps for each connection that it speaks for. */
typedef struct AuditVoice
{
	AuditBadge badge;
	uint64_t lines;  /* how many records there were */
	uint64_t lost;   /* lost lines that no record has reported yet */
	bool has_failed; /* lines were lost since the last call of audit_send() */
} AuditVoice;

typedef struct AuditPacket
{
	uint32_t length; /* of the whole packet; never 0 */
	uint32_t count;  /* number of records */
	AuditBadge badge;
} AuditPacket;

/*
 * The texts of a record, in the order in which a line shows them.  If the line has no room for all
 * texts, it lacks those at the end of this order.
 */
typedef enum AuditText
{
	AUDIT_USER,
	AUDIT_METHOD,    /* like "/etcdserverpb.KV/Put" */
	AUDIT_OPERATION, /* "read", "put", ..., or what has happened to the log itself */
	AUDIT_NAME,      /* of a user or role, or the id of a lease or member */
	AUDIT_ROLE,      /* the role that a user gets or loses */
	AUDIT_KEY,
	AUDIT_RANGE_END,
	AUDIT_AGENT, /* the name of the client's program, as the client has sent it */
	AUDIT_TEXTS
} AuditText;

typedef struct AuditRecord
{
	uint64_t wall_ns; /* when the call was answered */
	uint64_t line;    /* number of the record in its connection, from 1 */
	/* Number of the call in its connection.  All lines of a transaction have the same number. */
	uint64_t request;
	uint64_t lost;    /* lines of this connection that were lost after the previous record */
	int64_t revision; /* of the store after a change; 0: none */
	int64_t keys;     /* how many keys were read or deleted; -1: not known */
	uint16_t code;    /* the gRPC code of the answer */
	uint16_t is_cut;  /* 1: a text was longer than AUDIT_TEXT_MAX */
	uint16_t lengths[AUDIT_TEXTS]; /* of the texts, which follow the record */
} AuditRecord;

/* A longer text is cut.  So a record with all its texts fits into a packet. */
#define AUDIT_TEXT_MAX 480

StaticAssert(sizeof(AuditPacket) + sizeof(AuditRecord) + AUDIT_TEXTS * AUDIT_TEXT_MAX <=
				 AUDIT_PACKET_BYTES,
			 "a record fits into a packet");

/* ---- badges ---- */
/*
 * Makes the key for the seals of badges.  The postmaster calls this before any fork.  Returns false
 * if the system supplies no random bytes.
 */
extern bool audit_make_key(void);
/* All processes except the postmaster and the audit logger call this. */
extern void audit_forget_key(void);
extern void audit_make_badge(const char *connection, const char *remote, AuditBadge *badge);

/* ---- sending ---- */
/*
 * The postmaster calls this.  `pipe` is the end of the pipe that packets are written to, or -1 if
 * there is no pipe any more.
 */
extern void audit_set_pipe(int pipe);
/*
 * The postmaster calls this.  Sets the badge of this process, and of all processes that it forks
 * later.  Lines are numbered from 1 again.
 */
extern void audit_set_badge(const AuditBadge *badge);
/*
 * Adds a record to the packet.  If the packet is full, sends it first.  Sets the fields `line`,
 * `lost`, `is_cut` and `lengths` of the record.
 */
extern void audit_put(AuditRecord *record, const Bytes texts[AUDIT_TEXTS]);
/*
 * Sends the packet to the audit logger.  Call this before the client gets its answer.  Returns
 * false if the pipe did not take all lines.
 */
must_check extern bool audit_send(void);
/*
 * For a process that speaks for several connections.  Sends what the packet has for the last one.
 * From now on all records are about the connection of this voice, which must stay until the next
 * call.
 */
extern void audit_speak_with(AuditVoice *next);
/* Returns how many lines of this connection were lost, except those that a record has reported. */
extern uint64_t audit_lost(void);

/* ---- lines ---- */
/* Room for the lines of all records that fit into a packet. */
#define AUDIT_LINES_BYTES (AUDIT_PACKET_BYTES / sizeof(AuditRecord) * LOG_LINE_SIZE)
/*
 * Writes a line of JSON for each record.  If the packet is invalid, writes a single line that says
 * so and has the time `wall_ns`.  Sets *lines to the number of lines that are lost if the caller
 * cannot write the text.  This includes the earlier lost lines that the text reports.
 *
 * The same arguments always give the same text.  So if an audit logger is killed, the next one can
 * write the rest.
 */
extern size_t audit_lines(const char packet[AUDIT_PACKET_BYTES], uint64_t wall_ns,
						  char text[AUDIT_LINES_BYTES], uint64_t *lines);
/*
 * Writes a line which says that `lost` lines are missing at this place in the file.  Returns the
 * length of the line.
 */
extern size_t audit_gap(uint64_t lost, uint64_t wall_ns, char text[LOG_LINE_SIZE]);

#endif /* AUDIT_AUDIT_H */
