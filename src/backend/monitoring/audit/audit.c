/*
 * audit.c
 *	  Transports audit records to the audit logger, and formats them as JSON lines.
 *
 * Runs in backends, in the postmaster and in the audit logger.
 *
 * src/backend/monitoring/audit/audit.c
 */
#include "rusd.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>
#include <poll.h>
#include <unistd.h>

#include "base/port/clock.h"
#include "base/utils/base64.h"
#include "base/utils/status.h"
#include "base/utils/utf8.h"
#include "monitoring/audit/audit.h"

/* ==== badges ==== */

/*
 * The postmaster issues badges, and the audit logger verifies them.  No other process keeps the
 * HMAC key.
 */

static uint8_t key[32];
static bool has_key;
/* Cache of recently verified badges, because each verification takes a microsecond. */
static AuditBadge verified_badges[UINT8_MAX + 1];

bool
audit_make_key(void)
{
	has_key = true;
	return RAND_bytes(key, sizeof(key)) == 1;
}

void
audit_forget_key(void)
{
	/*
	 * If auditing is off, writing the key would only cause a copy-on-write fault in each process.
	 */
	if (has_key)
		OPENSSL_cleanse(key, sizeof(key));
}

static void
compute_mac(const AuditBadge *badge, uint8_t seal[EVP_MAX_MD_SIZE])
{
	Check(HMAC(EVP_sha256(), key, sizeof(key), (const uint8_t *) badge, offsetof(AuditBadge, seal),
			   seal, NULL) != NULL);
}

void
audit_make_badge(const char *connection, const char *remote, AuditBadge *badge)
{
	uint8_t seal[EVP_MAX_MD_SIZE];

	/* The MAC covers all bytes, so those after each string must be zero. */
	memset(badge, 0, sizeof(*badge));
	(void) snprintf(badge->connection, sizeof(badge->connection), "%s", connection);
	(void) snprintf(badge->remote, sizeof(badge->remote), "%s", remote);
	compute_mac(badge, seal);
	memcpy(badge->seal, seal, sizeof(badge->seal));
	explicit_bzero(seal, sizeof(seal));
}

static bool
badge_is_authentic(const AuditBadge *badge)
{
	AuditBadge *cached = &verified_badges[badge->seal[0]];
	uint8_t seal[EVP_MAX_MD_SIZE];

	if (memcmp(cached, badge, sizeof(*badge)) == 0 && badge->remote[0] != '\0')
		return true;
	compute_mac(badge, seal);
	if (CRYPTO_memcmp(badge->seal, seal, sizeof(badge->seal)) != 0)
		return false;
	*cached = *badge;
	return true;
}

/* ==== lines ==== */

/*
 * Runs in the audit logger.  A packet may come from a compromised backend, so only its badge is
 * trusted, and only after verification.
 */

#define FIELDS_MAX 20

/* Buffer for a text as it appears in a line.  Base64 is the longest encoding. */
typedef char EncodedText[AUDIT_TEXT_MAX / 3 * 4 + 8];

typedef struct AuditLine
{
	LogField fields[FIELDS_MAX];
	int count;
	EncodedText encoded[AUDIT_TEXTS];
} AuditLine;

static void
add_field(AuditLine *line, LogField field)
{
	line->fields[line->count++] = field;
}

/*
 * A text that is not UTF-8 or contains a NUL goes into a separate base64 field, so that different
 * keys never look the same.
 */
static void
add_text(AuditLine *line, AuditText which, const uint8_t *text, size_t length)
{
	static const char *const names[AUDIT_TEXTS][2] = {
		[AUDIT_USER] = {"user", "user-base64"},
		[AUDIT_METHOD] = {"method", "method-base64"},
		[AUDIT_OPERATION] = {"operation", "operation-base64"},
		[AUDIT_NAME] = {"name", "name-base64"},
		[AUDIT_ROLE] = {"role", "role-base64"},
		[AUDIT_KEY] = {"key", "key-base64"},
		[AUDIT_RANGE_END] = {"range-end", "range-end-base64"},
		[AUDIT_AGENT] = {"user-agent", "user-agent-base64"},
	};
	char *encoded = line->encoded[which];
	bool is_text = memchr(text, '\0', length) == NULL && utf8_is_valid(text, length);

	if (length == 0)
		return;
	if (is_text)
		memcpy(encoded, text, length);
	else
		length = base64_encode(text, length, encoded);
	encoded[length] = '\0';
	add_field(line, LOG_TEXT(names[which][!is_text], encoded));
}

static size_t
format_record(const AuditBadge *badge, const AuditRecord *record, const uint8_t *texts, char *text)
{
	AuditLine line; /* not initialized, because most of it stays unused */

	line.count = 0;
	add_field(&line, LOG_WALL("ts", record->wall_ns));
	if (*badge->connection != '\0')
	{
		add_field(&line, LOG_TEXT("connection", badge->connection));
		add_field(&line, LOG_UNSIGNED("line", record->line));
		add_field(&line, LOG_UNSIGNED("request", record->request));
		add_field(&line, LOG_TEXT("remote", badge->remote));
	}
	if (record->keys >= 0)
		add_field(&line, LOG_INTEGER("keys", record->keys));
	if (record->revision != 0)
		add_field(&line, LOG_INTEGER("revision", record->revision));
	if (*badge->connection != '\0')
		add_field(&line, LOG_TEXT("result", grpc_code_name(Min(record->code, GRPC_CODES - 1))));
	if (record->lost != 0)
		add_field(&line, LOG_UNSIGNED("lost-lines", record->lost));
	/* The texts come last, because a client can make them too long to fit in the line. */
	for (int i = 0; i < AUDIT_TEXTS; i++)
	{
		add_text(&line, (AuditText) i, texts, record->lengths[i]);
		texts += record->lengths[i];
	}
	/*
	 * If the line is too long, log_object() drops the last fields and adds "truncated" itself, so
	 * the field appears either way.
	 */
	if (record->is_cut != 0)
		add_field(&line, LOG_BOOL("truncated", true));
	return log_object(text, line.fields, line.count);
}

/* Formats a line about the audit log itself, rather than about a client request. */
static size_t
format_notice(const char *operation, uint64_t lost, uint64_t wall_ns, char text[LOG_LINE_SIZE])
{
	const LogField fields[] = {LOG_WALL("ts", wall_ns), LOG_TEXT("operation", operation),
							   LOG_UNSIGNED("lost-lines", lost)};

	return log_object(text, fields, lengthof(fields));
}

size_t
audit_gap(uint64_t lost, uint64_t wall_ns, char text[LOG_LINE_SIZE])
{
	return format_notice("lines are missing here", lost, wall_ns, text);
}

/*
 * Returns the record's texts and advances *at past them.  Returns NULL if the record is truncated
 * or malformed.
 */
static const uint8_t *
next_record(const char *packet, size_t end, size_t *at, AuditRecord *record)
{
	size_t size = sizeof(*record);
	const uint8_t *texts = (const uint8_t *) packet + *at + size;

	if (end - *at < size)
		return NULL;
	memcpy(record, packet + *at, sizeof(*record));
	for (int i = 0; i < AUDIT_TEXTS; i++)
		size += record->lengths[i];
	if (AlignUp(size, 8) > end - *at)
		return NULL;
	for (int i = 0; i < AUDIT_TEXTS; i++)
		if (record->lengths[i] > AUDIT_TEXT_MAX)
			return NULL;
	*at += AlignUp(size, 8);
	return texts;
}

size_t
audit_lines(const char packet[AUDIT_PACKET_BYTES], uint64_t wall_ns, char text[AUDIT_LINES_BYTES],
			uint64_t *lines)
{
	AuditPacket header;
	AuditRecord record;
	const uint8_t *texts;
	size_t at = sizeof(header);
	size_t length = 0;

	memcpy(&header, packet, sizeof(header));
	*lines = 0;
	if (header.length >= sizeof(header) && header.length <= AUDIT_PACKET_BYTES &&
		badge_is_authentic(&header.badge))
	{
		while (at < header.length &&
			   (texts = next_record(packet, header.length, &at, &record)) != NULL)
		{
			length += format_record(&header.badge, &record, texts, text + length);
			*lines += 1 + Min(record.lost, UINT32_MAX);
		}
	}
	if (*lines > 0)
		return length;
	*lines = 1;
	return format_notice("refused a packet that no backend of this node makes", 0, wall_ns, text);
}

/* ==== sending ==== */

/*
 * Runs in backends, and in the postmaster, which writes the first and last lines of the audit log.
 *
 * All processes share the non-blocking write end of the pipe.  If the pipe is full, a backend waits
 * for up to SEND_TIMEOUT_MS.  After a timeout the packet is lost, and the backend does not wait
 * again until a write has succeeded.
 */

/* Longer than the postmaster may take to restart a logger, which is just over a second. */
#define SEND_TIMEOUT_MS 3000

static struct
{
	int pipe;
	uint64_t reported_lost; /* lost lines that the records in the packet report */
	uint32_t used;          /* bytes of the packet in use, or 0 if it has no record */
	bool is_stalled;        /* the last packet was lost because the pipe was full */
	alignas(8) char packet[AUDIT_PACKET_BYTES];
} sender = {.pipe = -1};

/* Used by a process that serves a single connection. */
static AuditSource default_source;
static AuditSource *source = &default_source;

void
audit_set_pipe(int pipe)
{
	sender.pipe = pipe;
}

void
audit_set_badge(const AuditBadge *badge)
{
	/*
	 * The packet may still contain another connection's badge, which a new backend must not
	 * inherit.
	 */
	explicit_bzero(sender.packet, sizeof(sender.packet));
	*source = (AuditSource){.badge = *badge};
}

uint64_t
audit_lost(void)
{
	return source->lost;
}

static AuditPacket *
packet_header(char *packet)
{
	return (AuditPacket *) (void *) packet;
}

static bool
wait_until_writable(uint64_t deadline_ns)
{
	struct pollfd polled = {.fd = sender.pipe, .events = POLLOUT};
	uint64_t now_ns = clock_os.monotonic_ns(&clock_os);

	if (sender.is_stalled || now_ns >= deadline_ns)
		return false;
	(void) poll(&polled, 1, (int) ((deadline_ns - now_ns) / NS_PER_MS) + 1);
	return true;
}

static void
send_packet(void)
{
	AuditPacket *header = packet_header(sender.packet);
	uint64_t deadline_ns;
	ssize_t written;

	if (sender.used == 0)
		return;
	header->length = sender.used;
	sender.used = 0;
	written = write(sender.pipe, sender.packet, header->length);
	if (unlikely(written < 0))
	{
		deadline_ns = clock_os.monotonic_ns(&clock_os) + SEND_TIMEOUT_MS * NS_PER_MS;
		while (written < 0 && (errno == EAGAIN || errno == EINTR) &&
			   wait_until_writable(deadline_ns))
			written = write(sender.pipe, sender.packet, header->length);
	}
	sender.is_stalled = written < 0;
	if (sender.is_stalled)
	{
		source->lost += sender.reported_lost + header->count;
		source->has_failed = true;
	}
}

bool
audit_send(void)
{
	bool failed;

	send_packet();
	failed = source->has_failed;
	source->has_failed = false;
	return !failed;
}

void
audit_set_source(AuditSource *next)
{
	send_packet();
	source = next;
}

static size_t
record_size(const AuditRecord *record)
{
	size_t size = sizeof(*record);

	for (int i = 0; i < AUDIT_TEXTS; i++)
		size += record->lengths[i];
	return AlignUp(size, 8);
}

void
audit_put(AuditRecord *record, const Bytes texts[AUDIT_TEXTS])
{
	AuditPacket *header = packet_header(sender.packet);
	char *at;

	record->is_cut = 0;
	for (int i = 0; i < AUDIT_TEXTS; i++)
	{
		bool is_cut = texts[i].length > AUDIT_TEXT_MAX;

		record->lengths[i] =
			(uint16_t) (is_cut ? utf8_complete_length(texts[i].data, AUDIT_TEXT_MAX)
							   : texts[i].length);
		record->is_cut |= is_cut;
	}
	/*
	 * Flush a full packet before setting `record->lost`, which must include the packet's lines if
	 * sending fails.
	 */
	if (sender.used + record_size(record) > AUDIT_PACKET_BYTES)
		send_packet();
	if (sender.used == 0)
	{
		*header = (AuditPacket){.badge = source->badge};
		sender.used = sizeof(*header);
		sender.reported_lost = 0;
	}
	record->line = ++source->lines;
	record->lost = source->lost;
	sender.reported_lost += source->lost;
	source->lost = 0;
	at = sender.packet + sender.used;
	memcpy(at, record, sizeof(*record));
	at += sizeof(*record);
	for (int i = 0; i < AUDIT_TEXTS; i++)
	{
		if (record->lengths[i] > 0)
			memcpy(at, texts[i].data, record->lengths[i]);
		at += record->lengths[i];
	}
	sender.used += (uint32_t) record_size(record);
	header->count++;
}
