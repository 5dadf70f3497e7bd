/*
 * records.c
 *	  The records of a TLS 1.3 connection whose handshake another process has made (RFC 8446, section 5).
 *
 * OpenSSL encrypts and decrypts.  This file does the rest: headers and nonces, alerts, and new keys.  A
 * read never writes, except for the alert that ends a broken connection.  When the client asks for new
 * keys, the next write begins with them, as section 4.6.3 allows.
 *
 * src/backend/tls/records.c
 */
#include "rusd.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "tls/secured.h"
#include "tls_int.h"

#define HEADER_BYTES SSL3_RT_HEADER_LENGTH
#define TAG_BYTES 16
#define CONTENT_MAX SSL3_RT_MAX_PLAIN_LENGTH
#define SEALED_MAX SSL3_RT_MAX_TLS13_ENCRYPTED_LENGTH
/* The last byte of the content tells its type. */
#define RECORD_BYTES(content) (HEADER_BYTES + (content) + 1 + TAG_BYTES)
#define IN_BYTES (32 * 1024)
#define KEY_UPDATE_BYTES 5
#define ALERT_BYTES 2
/* A KeyUpdate, data and an alert. */
#define OUT_BYTES                                                                                  \
	(RECORD_BYTES(KEY_UPDATE_BYTES) + RECORD_BYTES(CONTENT_MAX) + RECORD_BYTES(ALERT_BYTES))
/*
 * AES-GCM is safe for 24 million records with one key (section 5.5).  ChaCha20 has no such limit, and
 * gets new keys as well.
 */
#define RECORDS_A_KEY (UINT64_C(1) << 23)
/* A client may send this many records in a row that carry no data. */
#define IDLE_MAX 32

typedef struct Suite
{
	uint16_t number;
	const char *name;
	const char *cipher_name;
	const EVP_MD *(*hash)(void);
	EVP_CIPHER *cipher; /* NULL until it is needed */
} Suite;

static Suite suites[] = {
	{0x1301, "TLS_AES_128_GCM_SHA256", "AES-128-GCM", EVP_sha256, NULL},
	{0x1302, "TLS_AES_256_GCM_SHA384", "AES-256-GCM", EVP_sha384, NULL},
	{0x1303, "TLS_CHACHA20_POLY1305_SHA256", "ChaCha20-Poly1305", EVP_sha256, NULL},
};

/* One direction.  `side.records` and the key never go back, so no nonce is used twice. */
typedef struct Direction
{
	SecuredSide side;
	EVP_CIPHER_CTX *cipher;
} Direction;

typedef struct TlsRecords
{
	Suite *suite;
	Secured secured; /* its secrets are erased; those in use are in the next two fields */
	Direction received;
	Direction sent;
	/* What has come from the socket and is still encrypted: in[in_begin] to in[in_end]. */
	uint8_t *in; /* NULL: nothing is kept */
	size_t in_begin;
	size_t in_end;
	/* Data that the caller has not fetched yet.  They lie in `in`, before in_begin. */
	const uint8_t *data;
	size_t data_length;
	/* Records that must go out before any others. */
	uint8_t *out; /* NULL: there are none */
	size_t out_begin;
	size_t out_end;
	size_t out_data;                   /* how many bytes of the caller they carry */
	uint8_t message[KEY_UPDATE_BYTES]; /* the beginning of a message of the client */
	size_t message_length;
	uint32_t idle;    /* records in a row without data */
	bool owes_update; /* the client has asked for new keys */
	bool has_ended;   /* the client sends nothing more */
} TlsRecords;

/* ==== keys: RFC 8446, section 7 ==== */

static const EVP_CIPHER *
cipher_of(Suite *suite)
{
	if (suite->cipher == NULL)
		suite->cipher = EVP_CIPHER_fetch(NULL, suite->cipher_name, NULL);
	return suite->cipher;
}

void
tls_prepare_ciphers(void)
{
	for (size_t i = 0; i < lengthof(suites); i++)
		(void) cipher_of(&suites[i]);
}

#define LABEL_PREFIX "tls13 "

/*
 * HKDF-Expand-Label() with an empty context.  The result must not be longer than the hash, so that one
 * round is enough (RFC 5869, section 2.3).
 */
static bool
expand(Suite *suite, const uint8_t *secret, const char *label, uint8_t *result, size_t length)
{
	int hash_length = EVP_MD_get_size(suite->hash());
	uint8_t hash[EVP_MAX_MD_SIZE];
	char info[32];
	/* Two bytes with the length, the label, the context, and the number of the round. */
	int info_length =
		snprintf(info, sizeof(info), "%c%c%c%s%s%c%c", 0, (int) length,
				 (int) (strlen(LABEL_PREFIX) + strlen(label)), LABEL_PREFIX, label, 0, 1);
	bool done = HMAC(suite->hash(), secret, hash_length, (const uint8_t *) info,
					 (size_t) info_length, hash, NULL) != NULL;

	Check(length <= (size_t) hash_length && info_length < (int) sizeof(info));
	memcpy(result, hash, length);
	OPENSSL_cleanse(hash, sizeof(hash));
	return done;
}

/* Makes key and IV from the secret. */
static bool
derive(Suite *suite, SecuredSide *side)
{
	const EVP_CIPHER *cipher = cipher_of(suite);

	return cipher != NULL &&
		   expand(suite, side->secret, "key", side->key,
				  (size_t) EVP_CIPHER_get_key_length(cipher)) &&
		   expand(suite, side->secret, "iv", side->iv, sizeof(side->iv));
}

static bool
use_key(Suite *suite, const Direction *direction, bool encrypts)
{
	return EVP_CipherInit_ex(direction->cipher, cipher_of(suite), NULL, direction->side.key, NULL,
							 encrypts) == 1;
}

static bool
renew_keys(Suite *suite, Direction *direction, bool encrypts)
{
	uint8_t next[SECURED_SECRET_BYTES];
	size_t length = (size_t) EVP_MD_get_size(suite->hash());
	bool done = expand(suite, direction->side.secret, "traffic upd", next, length);

	memcpy(direction->side.secret, next, length);
	direction->side.records = 0;
	OPENSSL_cleanse(next, sizeof(next));
	return done && derive(suite, &direction->side) && use_key(suite, direction, encrypts);
}

/* Prepares the cipher for the next record of this direction. */
static bool
begin_record(Direction *direction, const uint8_t header[static HEADER_BYTES])
{
	uint8_t nonce[SECURED_IV_BYTES];
	int length;

	memcpy(nonce, direction->side.iv, sizeof(nonce));
	for (size_t i = 0; i < 8; i++)
		nonce[sizeof(nonce) - 1 - i] ^= (uint8_t) (direction->side.records >> 8 * i);
	direction->side.records++;
	return EVP_CipherInit_ex(direction->cipher, NULL, NULL, NULL, nonce, -1) == 1 &&
		   EVP_CipherUpdate(direction->cipher, NULL, &length, header, HEADER_BYTES) == 1;
}

/* ==== writing ==== */

/* Adds a record to those that must go out.  Returns false if OpenSSL cannot encrypt it. */
static bool
put_record(TlsRecords *records, int type, const uint8_t *content, size_t length)
{
	EVP_CIPHER_CTX *cipher = records->sent.cipher;
	size_t sealed = length + 1 + TAG_BYTES;
	uint8_t *out, last = (uint8_t) type;
	int written, rest, end;

	if ((records->out == NULL && (records->out = OPENSSL_malloc(OUT_BYTES)) == NULL) ||
		records->out_end + HEADER_BYTES + sealed > OUT_BYTES)
		return false;
	out = records->out + records->out_end;
	out[0] = SSL3_RT_APPLICATION_DATA;
	out[1] = out[2] = TLS1_2_VERSION_MAJOR; /* so for all records of TLS 1.3 */
	out[3] = (uint8_t) (sealed >> 8);
	out[4] = (uint8_t) sealed;
	if (!begin_record(&records->sent, out) ||
		EVP_CipherUpdate(cipher, out + HEADER_BYTES, &written, content, (int) length) != 1 ||
		EVP_CipherUpdate(cipher, out + HEADER_BYTES + written, &rest, &last, 1) != 1 ||
		EVP_CipherFinal_ex(cipher, out + HEADER_BYTES + written + rest, &end) != 1 ||
		EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_AEAD_GET_TAG, TAG_BYTES,
							out + HEADER_BYTES + length + 1) != 1)
		return false;
	Check((size_t) (written + rest + end) == length + 1);
	records->out_end += HEADER_BYTES + sealed;
	return true;
}

/* Sends what must go out.  Returns false with errno if the socket does not take all of it. */
static bool
send_records(const Stream *stream)
{
	TlsRecords *records = stream->records;

	while (records->out_begin < records->out_end)
	{
		ssize_t sent = send(stream->socket, records->out + records->out_begin,
							records->out_end - records->out_begin, MSG_NOSIGNAL);

		if (sent < 0)
			return false;
		records->out_begin += (size_t) sent;
	}
	records->out_begin = records->out_end = 0;
	return true;
}

/* An alert goes out if the socket takes it at once. */
static void
send_alert(const Stream *stream, int alert)
{
	uint8_t content[ALERT_BYTES] = {alert == SSL3_AD_CLOSE_NOTIFY ? SSL3_AL_WARNING : SSL3_AL_FATAL,
									(uint8_t) alert};

	if (put_record(stream->records, SSL3_RT_ALERT, content, sizeof(content)))
		(void) send_records(stream);
}

static void
break_off(Stream *stream, const char *why)
{
	stream->failed = true;
	snprintf(stream->error, sizeof(stream->error), "%s", why);
}

/* The client has broken a rule of the protocol. */
static void
refuse(Stream *stream, int alert, const char *why)
{
	send_alert(stream, alert);
	break_off(stream, why);
}

/* Puts new keys into use, and tells the client before that. */
static bool
update_keys(TlsRecords *records)
{
	static const uint8_t message[KEY_UPDATE_BYTES] = {SSL3_MT_KEY_UPDATE, 0, 0, 1,
													  SSL_KEY_UPDATE_NOT_REQUESTED};

	records->owes_update = false;
	return put_record(records, SSL3_RT_HANDSHAKE, message, sizeof(message)) &&
		   renew_keys(records->suite, &records->sent, true);
}

ssize_t
records_write(Stream *stream, const uint8_t *data, size_t length)
{
	TlsRecords *records = stream->records;
	size_t total = 0;

	while (total < length && !stream->failed)
	{
		if (records->out_data == 0)
		{
			size_t part = Min(length - total, CONTENT_MAX);

			if (((records->owes_update || records->sent.side.records >= RECORDS_A_KEY) &&
				 !update_keys(records)) ||
				!put_record(records, SSL3_RT_APPLICATION_DATA, data + total, part))
			{
				break_off(stream, tls_library_error());
				break;
			}
			records->out_data = part;
		}
		/* If the socket is full, the caller must pass the same bytes again. */
		Check(records->out_data <= length - total);
		if (!send_records(stream))
		{
			if (errno != EAGAIN && errno != EINTR)
				break_off(stream, strerror(errno));
			return total > 0 ? (ssize_t) total : -1;
		}
		total += records->out_data;
		records->out_data = 0;
	}
	if (total > 0)
		return (ssize_t) total;
	errno = EPROTO;
	return -1;
}

/* ==== reading ==== */

/* Decrypts the content of a record in its place. */
static bool
open_record(Direction *direction, uint8_t *record, size_t length)
{
	uint8_t *content = record + HEADER_BYTES;
	int written, end;

	return begin_record(direction, record) &&
		   EVP_CipherUpdate(direction->cipher, content, &written, content, (int) length) == 1 &&
		   EVP_CIPHER_CTX_ctrl(direction->cipher, EVP_CTRL_AEAD_SET_TAG, TAG_BYTES,
							   content + length) == 1 &&
		   EVP_CipherFinal_ex(direction->cipher, content + written, &end) == 1;
}

/* After its handshake a client sends no message but KeyUpdate, which may come in pieces. */
static void
take_message(Stream *stream, const uint8_t *content, size_t length)
{
	static const uint8_t begin[KEY_UPDATE_BYTES - 1] = {SSL3_MT_KEY_UPDATE, 0, 0, 1};
	TlsRecords *records = stream->records;

	/* Nothing may follow it in its record, because its successor has other keys. */
	if (length == 0 || length > KEY_UPDATE_BYTES - records->message_length)
	{
		refuse(stream, SSL3_AD_UNEXPECTED_MESSAGE, "unexpected message");
		return;
	}
	memcpy(records->message + records->message_length, content, length);
	records->message_length += length;
	if (memcmp(records->message, begin, Min(records->message_length, sizeof(begin))) != 0)
	{
		refuse(stream,
			   records->message[0] == SSL3_MT_KEY_UPDATE ? TLS1_AD_DECODE_ERROR
														 : SSL3_AD_UNEXPECTED_MESSAGE,
			   "unexpected message");
		return;
	}
	if (records->message_length < KEY_UPDATE_BYTES)
		return;
	records->message_length = 0;
	if (records->message[KEY_UPDATE_BYTES - 1] > SSL_KEY_UPDATE_REQUESTED)
		refuse(stream, SSL3_AD_ILLEGAL_PARAMETER, "bad key update");
	else if (!renew_keys(records->suite, &records->received, false))
		refuse(stream, TLS1_AD_INTERNAL_ERROR, tls_library_error());
	else
		records->owes_update |= records->message[KEY_UPDATE_BYTES - 1] == SSL_KEY_UPDATE_REQUESTED;
}

static void
take_alert(Stream *stream, const uint8_t *content, size_t length)
{
	char why[64];

	if (length != ALERT_BYTES)
		refuse(stream, length == 0 ? SSL3_AD_UNEXPECTED_MESSAGE : TLS1_AD_DECODE_ERROR,
			   "bad alert");
	else if (content[1] == SSL3_AD_CLOSE_NOTIFY)
		stream->records->has_ended = true;
	else if (content[1] != TLS1_AD_USER_CANCELLED)
	{
		snprintf(why, sizeof(why), "received TLS alert %s", SSL_alert_desc_string_long(content[1]));
		break_off(stream, why);
	}
}

static void
take_content(Stream *stream, int type, const uint8_t *content, size_t length)
{
	TlsRecords *records = stream->records;

	records->idle = type == SSL3_RT_APPLICATION_DATA && length > 0 ? 0 : records->idle + 1;
	if (records->idle > IDLE_MAX)
		refuse(stream, SSL3_AD_UNEXPECTED_MESSAGE, "too many records without data");
	else if (type == SSL3_RT_HANDSHAKE)
		take_message(stream, content, length);
	else if (records->message_length > 0)
		refuse(stream, SSL3_AD_UNEXPECTED_MESSAGE, "a message is incomplete");
	else if (type == SSL3_RT_ALERT)
		take_alert(stream, content, length);
	else if (type == SSL3_RT_APPLICATION_DATA)
	{
		records->data = content;
		records->data_length = length;
	}
	else
		refuse(stream, SSL3_AD_UNEXPECTED_MESSAGE, "unexpected record");
}

/* Returns the length that the header of the next record tells.  The header must have come. */
static size_t
sealed_length(const TlsRecords *records)
{
	const uint8_t *header = records->in + records->in_begin;

	return (size_t) header[3] << 8 | header[4];
}

/* Has the next record come, or enough of it to refuse it? */
static bool
has_record(const TlsRecords *records)
{
	size_t have = records->in_end - records->in_begin;

	return have >= HEADER_BYTES &&
		   (have >= HEADER_BYTES + sealed_length(records) || sealed_length(records) > SEALED_MAX);
}

static void
take_record(Stream *stream)
{
	TlsRecords *records = stream->records;
	uint8_t *record = records->in + records->in_begin;
	const uint8_t *content = record + HEADER_BYTES;
	size_t length = sealed_length(records);

	if (record[0] != SSL3_RT_APPLICATION_DATA)
	{
		refuse(stream, SSL3_AD_UNEXPECTED_MESSAGE, "a record is not encrypted");
		return;
	}
	if (length > SEALED_MAX)
	{
		refuse(stream, TLS1_AD_RECORD_OVERFLOW, "a record is too long");
		return;
	}
	records->in_begin += HEADER_BYTES + length;
	if (length < TAG_BYTES || !open_record(&records->received, record, length - TAG_BYTES))
	{
		ERR_clear_error();
		refuse(stream, SSL3_AD_BAD_RECORD_MAC, "bad record MAC");
		return;
	}
	length -= TAG_BYTES;
	if (length > CONTENT_MAX + 1)
	{
		refuse(stream, TLS1_AD_RECORD_OVERFLOW, "a record is too long");
		return;
	}
	/* The last byte that is not 0 is the type.  What follows it is padding. */
	while (length > 0 && content[length - 1] == 0)
		length--;
	if (length == 0)
		refuse(stream, SSL3_AD_UNEXPECTED_MESSAGE, "a record has no type");
	else
		take_content(stream, content[length - 1], content, length - 1);
}

/* Reads once from the socket.  All data that came before must have been fetched. */
static ssize_t
receive(Stream *stream)
{
	TlsRecords *records = stream->records;
	ssize_t got;

	if (records->in == NULL && (records->in = OPENSSL_malloc(IN_BYTES)) == NULL)
	{
		break_off(stream, strerror(ENOMEM));
		errno = ENOMEM;
		return -1;
	}
	records->in_end -= records->in_begin;
	memmove(records->in, records->in + records->in_begin, records->in_end);
	records->in_begin = 0;
	got = recv(stream->socket, records->in + records->in_end, IN_BYTES - records->in_end, 0);
	if (got > 0)
		records->in_end += (size_t) got;
	else if (got < 0 && errno != EAGAIN && errno != EINTR)
		break_off(stream, strerror(errno));
	return got;
}

/*
 * Decrypts records until there are data to fetch.  Returns 1 then, and 0 at the end of the connection.
 * Otherwise returns -1 with errno.  Reads from the socket once at most, and not at all if may_receive is
 * false.
 */
static int
await_data(Stream *stream, bool may_receive)
{
	TlsRecords *records = stream->records;

	while (records->data_length == 0)
	{
		if (records->has_ended || stream->failed)
		{
			errno = EPROTO;
			return stream->failed ? -1 : 0;
		}
		if (has_record(records))
			take_record(stream);
		else if (may_receive)
		{
			ssize_t got = receive(stream);

			/* HTTP itself says where a message ends, so nobody needs the client's last alert. */
			if (got <= 0)
				return (int) got;
			may_receive = false;
		}
		else
		{
			errno = EAGAIN;
			return -1;
		}
	}
	return 1;
}

/* Is there something to read or to tell for which the socket will not wake anybody? */
static bool
has_more(const Stream *stream)
{
	const TlsRecords *records = stream->records;

	return records->data_length > 0 || records->has_ended || stream->failed || has_record(records);
}

ssize_t
records_peek(Stream *stream, uint8_t *buffer, size_t max)
{
	int state = await_data(stream, true);
	size_t part = Min(stream->records->data_length, max);

	if (state <= 0)
		return state;
	memcpy(buffer, stream->records->data, part);
	stream->pending = true;
	return (ssize_t) part;
}

ssize_t
records_read(Stream *stream, uint8_t *buffer, size_t max)
{
	TlsRecords *records = stream->records;
	int state = await_data(stream, true);
	size_t total = 0;

	stream->pending = false;
	if (state <= 0)
		return state;
	do
	{
		size_t part = Min(records->data_length, max - total);

		memcpy(buffer + total, records->data, part);
		records->data += part;
		records->data_length -= part;
		total += part;
	} while (total < max && await_data(stream, false) > 0);
	stream->pending = has_more(stream);
	return (ssize_t) total;
}

/* ==== beginning and end ==== */

static bool
begin_direction(Suite *suite, Direction *direction, const SecuredSide *side, bool encrypts)
{
	direction->side = *side;
	direction->cipher = EVP_CIPHER_CTX_new();
	return direction->cipher != NULL && use_key(suite, direction, encrypts);
}

static Suite *
suite_of(const Secured *secured)
{
	for (size_t i = 0; i < lengthof(suites); i++)
		if (suites[i].number == secured->suite)
			return &suites[i];
	return NULL;
}

bool
records_derive(Secured *secured)
{
	Suite *suite = suite_of(secured);

	return suite != NULL && derive(suite, &secured->received) && derive(suite, &secured->sent);
}

Status
tls_take_over(Stream *stream, int socket, const Secured *secured)
{
	TlsRecords *records = OPENSSL_zalloc(sizeof(TlsRecords));

	stream_plain(stream, socket);
	stream->has_tls = true;
	stream->records = records;
	if (records == NULL)
		return RUSD_NO_MEMORY;
	records->secured = *secured;
	records->secured.protocol[sizeof(secured->protocol) - 1] = '\0';
	records->secured.peer_name[sizeof(secured->peer_name) - 1] = '\0';
	OPENSSL_cleanse(&records->secured.received, sizeof(SecuredSide));
	OPENSSL_cleanse(&records->secured.sent, sizeof(SecuredSide));
	records->suite = suite_of(secured);
	if (records->suite == NULL || !secured->received.is_known || !secured->sent.is_known)
		return RUSD_INVALID;
	return begin_direction(records->suite, &records->received, &secured->received, false) &&
				   begin_direction(records->suite, &records->sent, &secured->sent, true)
			   ? RUSD_OK
			   : RUSD_NO_MEMORY;
}

void
records_trim(Stream *stream)
{
	TlsRecords *records = stream->records;

	if (records->data_length == 0 && records->in_begin == records->in_end)
	{
		OPENSSL_free(records->in);
		records->in = NULL;
		records->in_begin = records->in_end = 0;
	}
	if (records->out_begin == records->out_end)
	{
		OPENSSL_free(records->out);
		records->out = NULL;
	}
}

void
records_shutdown(Stream *stream)
{
	send_alert(stream, SSL3_AD_CLOSE_NOTIFY);
}

void
records_close(Stream *stream)
{
	TlsRecords *records = stream->records;

	if (records == NULL)
		return;
	EVP_CIPHER_CTX_free(records->received.cipher);
	EVP_CIPHER_CTX_free(records->sent.cipher);
	OPENSSL_free(records->in);
	OPENSSL_free(records->out);
	OPENSSL_clear_free(records, sizeof(*records));
	stream->records = NULL;
}

const Secured *
records_secured(const Stream *stream)
{
	return &stream->records->secured;
}

const char *
records_suite(const Stream *stream)
{
	return stream->records->suite->name;
}
