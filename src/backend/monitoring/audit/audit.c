/*
 * audit.c
 *	  Hands the lines of the audit log over to the process that writes them.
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
#include "base/utils/status.h"
#include "base/utils/utf8.h"
#include "monitoring/audit/audit.h"

/* ==== badges ==== */

/*
 * Runs in the postmaster, which makes badges, and in the audit logger, which checks them.  No other
 * process keeps the key.
 */

static uint8_t key[32];
static bool has_key;
/*
 * The badges that the audit logger has checked most recently.  It remembers them, because each
 * check takes a microsecond.
 */
static AuditBadge known[UINT8_MAX + 1];

bool
audit_make_key(void)
{
	has_key = true;
	return RAND_bytes(key, sizeof(key)) == 1;
}

void
audit_forget_key(void)
{
	/* Without an audit log, a write would only give each process a copy of the page. */
	if (has_key)
		OPENSSL_cleanse(key, sizeof(key));
}

static void
make_seal(const AuditBadge *badge, uint8_t seal[EVP_MAX_MD_SIZE])
{
	Check(HMAC(EVP_sha256(), key, sizeof(key), (const uint8_t *) badge, offsetof(AuditBadge, seal),
			   seal, NULL) != NULL);
}

void
audit_make_badge(const char *connection, const char *remote, AuditBadge *badge)
{
	uint8_t seal[EVP_MAX_MD_SIZE];

	/* The seal is computed from all bytes, so the bytes after the ends of the texts must be 0. */
	memset(badge, 0, sizeof(*badge));
	(void) snprintf(badge->connection, sizeof(badge->connection), "%s", connection);
	(void) snprintf(badge->remote, sizeof(badge->remote), "%s", remote);
	make_seal(badge, seal);
	memcpy(badge->seal, seal, sizeof(badge->seal));
	explicit_bzero(seal, sizeof(seal));
}

static bool
audit_badge_holds(const AuditBadge *badge)
{
	AuditBadge *place = &known[badge->seal[0]];
	uint8_t seal[EVP_MAX_MD_SIZE];

	if (memcmp(place, badge, sizeof(*badge)) == 0 && badge->remote[0] != '\0')
		return true;
	make_seal(badge, seal);
	if (CRYPTO_memcmp(badge->seal, seal, sizeof(badge->seal)) != 0)
		return false;
	*place = *badge;
	return true;
}

/* ==== lines ==== */

/*
 * Runs in the audit logger.  A packet may come from a backend that an attacker has taken over, so
 * nothing in it is believed but the badge, after its seal was checked.
 */

#define LAST_GRPC_CODE 16
#define FIELDS_MAX 20

/* Room for a text in the form in which a line shows it.  The longest form is base64. */
typedef char Shown[AUDIT_TEXT_MAX / 3 * 4 + 8];

typedef struct Fields
{
	LogField fields[FIELDS_MAX];
	int count;
	Shown shown[AUDIT_TEXTS];
} Fields;

static void
audit_lines_add(Fields *line, LogField field)
{
	line->fields[line->count++] = field;
}

/*
 * A text that is not UTF-8 or has a NUL goes into another field, in base64.  So two different keys
 * never look the same in the log.
 */
static void
add_text(Fields *line, AuditText which, const uint8_t *text, size_t length)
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
	char *shown = line->shown[which];
	bool is_text = memchr(text, '\0', length) == NULL && utf8_is_valid(text, length);

	if (length == 0)
		return;
	if (is_text)
	{
		memcpy(shown, text, length);
		shown[length] = '\0';
	}
	else
		(void) EVP_EncodeBlock((uint8_t *) shown, text, (int) length);
	audit_lines_add(line, LOG_TEXT(names[which][!is_text], shown));
}

static size_t
line_of(const AuditBadge *badge, const AuditRecord *record, const uint8_t *texts, char *text)
{
	Fields line; /* not initialized, because most of it stays unused */

	line.count = 0;
	audit_lines_add(&line, LOG_WALL("ts", record->wall_ns));
	if (*badge->connection != '\0')
	{
		audit_lines_add(&line, LOG_TEXT("connection", badge->connection));
		audit_lines_add(&line, LOG_UNSIGNED("line", record->line));
		audit_lines_add(&line, LOG_UNSIGNED("request", record->request));
		audit_lines_add(&line, LOG_TEXT("remote", badge->remote));
	}
	if (record->keys >= 0)
		audit_lines_add(&line, LOG_INTEGER("keys", record->keys));
	if (record->revision != 0)
		audit_lines_add(&line, LOG_INTEGER("revision", record->revision));
	if (*badge->connection != '\0')
		audit_lines_add(&line,
						LOG_TEXT("result", grpc_code_name(Min(record->code, LAST_GRPC_CODE))));
	if (record->lost != 0)
		audit_lines_add(&line, LOG_UNSIGNED("lost-lines", record->lost));
	/*
	 * The texts come last, because a client can make them so long that the line has no room for
	 * all.
	 */
	for (int i = 0; i < AUDIT_TEXTS; i++)
	{
		add_text(&line, (AuditText) i, texts, record->lengths[i]);
		texts += record->lengths[i];
	}
	/*
	 * If a line is too long, log_object() leaves out the last fields, and then adds the field
	 * "truncated" itself.  So the line has this field in any case.
	 */
	if (record->is_cut != 0)
		audit_lines_add(&line, LOG_BOOL("truncated", true));
	return log_object(text, line.fields, line.count);
}

/* Writes a line that reports something about the audit log, and not a request of a client. */
static size_t
line_of_log(const char *what, uint64_t lost, uint64_t wall_ns, char text[LOG_LINE_SIZE])
{
	const LogField fields[] = {LOG_WALL("ts", wall_ns), LOG_TEXT("operation", what),
							   LOG_UNSIGNED("lost-lines", lost)};

	return log_object(text, fields, lengthof(fields));
}

size_t
audit_gap(uint64_t lost, uint64_t wall_ns, char text[LOG_LINE_SIZE])
{
	return line_of_log("lines are missing here", lost, wall_ns, text);
}

/*
 * Returns the texts of the record, and moves *at behind them.  Returns NULL if the packet is too
 * short.
 */
static const uint8_t *
audit_lines_next_record(const char *packet, size_t end, size_t *at, AuditRecord *record)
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
	AuditPacket head;
	AuditRecord record;
	const uint8_t *texts;
	size_t at = sizeof(head);
	size_t length = 0;

	memcpy(&head, packet, sizeof(head));
	*lines = 0;
	if (head.length >= sizeof(head) && head.length <= AUDIT_PACKET_BYTES &&
		audit_badge_holds(&head.badge))
	{
		while (at < head.length &&
			   (texts = audit_lines_next_record(packet, head.length, &at, &record)) != NULL)
		{
			length += line_of(&head.badge, &record, texts, text + length);
			*lines += 1 + Min(record.lost, UINT32_MAX);
		}
	}
	if (*lines > 0)
		return length;
	*lines = 1;
	return line_of_log("refused a packet that no backend of this node makes", 0, wall_ns, text);
}

/* ==== sending ==== */

/*
 * Runs in backends, and in the postmaster, which writes the first and the last line of the log.
 *
 * All processes share one end of the pipe, which never blocks.  If the pipe is full, a backend
 * waits for room, for PATIENCE_MS at most.  If that was in vain, the packet is lost, and the
 * backend does not wait again until the pipe has taken another packet.
 */

#define PATIENCE_MS 1000
#define NS_PER_MS UINT64_C(1000000)

static struct
{
	int pipe;
	uint64_t told; /* lost lines that the records in the packet report */
	uint32_t used; /* bytes of the packet in use, or 0 if it has no record */
	bool is_stuck; /* the last packet was lost, because the pipe had no room for it */
	alignas(8) char packet[AUDIT_PACKET_BYTES];
} own = {.pipe = -1};

/* The voice of a process that speaks for one connection. */
static AuditVoice inherited;
static AuditVoice *voice = &inherited;

void
audit_set_pipe(int pipe)
{
	own.pipe = pipe;
}

void
audit_set_badge(const AuditBadge *badge)
{
	/*
	 * The packet may still contain the badge of another connection.  No other backend may inherit
	 * that badge.
	 */
	explicit_bzero(own.packet, sizeof(own.packet));
	*voice = (AuditVoice){.badge = *badge};
}

uint64_t
audit_lost(void)
{
	return voice->lost;
}

static AuditPacket *
head_of(char *packet)
{
	return (AuditPacket *) (void *) packet;
}

static bool
audit_sending_wait_for_room(uint64_t until_ns)
{
	struct pollfd one = {.fd = own.pipe, .events = POLLOUT};
	uint64_t now_ns = clock_os.monotonic_ns(&clock_os);

	if (own.is_stuck || now_ns >= until_ns)
		return false;
	(void) poll(&one, 1, (int) ((until_ns - now_ns) / NS_PER_MS) + 1);
	return true;
}

static void
send_packet(void)
{
	AuditPacket *head = head_of(own.packet);
	uint64_t until_ns;
	ssize_t written;

	if (own.used == 0)
		return;
	head->length = own.used;
	own.used = 0;
	written = write(own.pipe, own.packet, head->length);
	if (unlikely(written < 0))
	{
		until_ns = clock_os.monotonic_ns(&clock_os) + PATIENCE_MS * NS_PER_MS;
		while (written < 0 && (errno == EAGAIN || errno == EINTR) &&
			   audit_sending_wait_for_room(until_ns))
			written = write(own.pipe, own.packet, head->length);
	}
	own.is_stuck = written < 0;
	if (own.is_stuck)
	{
		voice->lost += own.told + head->count;
		voice->has_failed = true;
	}
}

bool
audit_send(void)
{
	bool failed;

	send_packet();
	failed = voice->has_failed;
	voice->has_failed = false;
	return !failed;
}

void
audit_speak_with(AuditVoice *next)
{
	send_packet();
	voice = next;
}

static size_t
size_of(const AuditRecord *record)
{
	size_t size = sizeof(*record);

	for (int i = 0; i < AUDIT_TEXTS; i++)
		size += record->lengths[i];
	return AlignUp(size, 8);
}

void
audit_put(AuditRecord *record, const Bytes texts[AUDIT_TEXTS])
{
	AuditPacket *head = head_of(own.packet);
	char *at;

	record->is_cut = 0;
	for (int i = 0; i < AUDIT_TEXTS; i++)
	{
		bool is_cut = texts[i].length > AUDIT_TEXT_MAX;

		record->lengths[i] =
			(uint16_t) (is_cut ? utf8_whole(texts[i].data, AUDIT_TEXT_MAX) : texts[i].length);
		record->is_cut |= is_cut;
	}
	/*
	 * If the packet has no room for the record, it must be sent before `record->lost` is set.  If
	 * sending fails, the lines of the packet are lost, and `record->lost` must include them.
	 */
	if (own.used + size_of(record) > AUDIT_PACKET_BYTES)
		send_packet();
	if (own.used == 0)
	{
		*head = (AuditPacket){.badge = voice->badge};
		own.used = sizeof(*head);
		own.told = 0;
	}
	record->line = ++voice->lines;
	record->lost = voice->lost;
	own.told += voice->lost;
	voice->lost = 0;
	at = own.packet + own.used;
	memcpy(at, record, sizeof(*record));
	at += sizeof(*record);
	for (int i = 0; i < AUDIT_TEXTS; i++)
	{
		if (record->lengths[i] > 0)
			memcpy(at, texts[i].data, record->lengths[i]);
		at += record->lengths[i];
	}
	own.used += (uint32_t) size_of(record);
	head->count++;
}
