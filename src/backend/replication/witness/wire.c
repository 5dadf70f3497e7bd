/*
 * wire.c
 *	  The two requests to a witness, as messages of etcd's API.
 *
 * src/backend/replication/witness/wire.c
 */
#include "rusd.h"

#include "replication/witness/wire.h"
#include "rpc.pb-c.h"

#define RANGE_PATH "/etcdserverpb.KV/Range"
#define TXN_PATH "/etcdserverpb.KV/Txn"
#define KEY_PREFIX "/rusd-witness/"
#define KEY_MAX (sizeof(KEY_PREFIX) + WITNESS_NAME_MAX)

const char *
witness_request_path(const WitnessRequest *request)
{
	return request->replaces ? TXN_PATH : RANGE_PATH;
}

static size_t
pack(const ProtobufCMessage *message, uint8_t buffer[WITNESS_MESSAGE_MAX])
{
	Check(protobuf_c_message_get_packed_size(message) <= WITNESS_MESSAGE_MAX);
	return protobuf_c_message_pack(message, buffer);
}

static ProtobufCBinaryData
text_as_bytes(char *text)
{
	return (ProtobufCBinaryData){.len = strlen(text), .data = (uint8_t *) text};
}

/* Returns false if the bytes do not fit or contain a null byte. */
static bool
copy_text(const ProtobufCBinaryData *bytes, char *text, size_t size)
{
	if (bytes->len >= size || (bytes->len > 0 && memchr(bytes->data, '\0', bytes->len) != NULL))
		return false;
	if (bytes->len > 0)
		memcpy(text, bytes->data, bytes->len);
	text[bytes->len] = '\0';
	return true;
}

/* ---- requests -------------------------------------------------------------------------------- */

/* The key has a slash between cluster and witness, where the name has a dash. */
static void
write_key(const char *name, char key[KEY_MAX])
{
	char *dash;

	snprintf(key, KEY_MAX, KEY_PREFIX "%s", name);
	dash = strchr(key + sizeof(KEY_PREFIX) - 1, '-');
	if (dash != NULL)
		*dash = '/';
}

size_t
witness_request_write(const WitnessRequest *request, uint8_t message[WITNESS_MESSAGE_MAX])
{
	Etcdserverpb__RangeRequest range = ETCDSERVERPB__RANGE_REQUEST__INIT;
	Etcdserverpb__PutRequest put = ETCDSERVERPB__PUT_REQUEST__INIT;
	Etcdserverpb__Compare compare = ETCDSERVERPB__COMPARE__INIT;
	Etcdserverpb__RequestOp then = ETCDSERVERPB__REQUEST_OP__INIT;
	Etcdserverpb__RequestOp otherwise = ETCDSERVERPB__REQUEST_OP__INIT;
	Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
	char key[KEY_MAX], text[WITNESS_TEXT_MAX];

	write_key(request->name, key);
	memcpy(text, request->text, sizeof(text));
	range.key = put.key = compare.key = text_as_bytes(key);
	if (!request->replaces)
		return pack(&range.base, message);
	put.value = text_as_bytes(text);
	compare.result = ETCDSERVERPB__COMPARE__COMPARE_RESULT__EQUAL;
	compare.target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__MOD;
	compare.target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_MOD_REVISION;
	compare.mod_revision = (int64_t) request->number;
	then.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
	then.request_put = &put;
	otherwise.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE;
	otherwise.request_range = &range;
	txn.n_compare = txn.n_success = txn.n_failure = 1;
	txn.compare = (Etcdserverpb__Compare *[]){&compare};
	txn.success = (Etcdserverpb__RequestOp *[]){&then};
	txn.failure = (Etcdserverpb__RequestOp *[]){&otherwise};
	return pack(&txn.base, message);
}

static bool
parse_key(const ProtobufCBinaryData *key, WitnessRequest *request)
{
	char text[KEY_MAX];
	uint64_t cluster_id, witness_id;
	char *end;

	if (!copy_text(key, text, sizeof(text)) ||
		strncmp(text, KEY_PREFIX, sizeof(KEY_PREFIX) - 1) != 0)
		return false;
	cluster_id = strtoull(text + sizeof(KEY_PREFIX) - 1, &end, 16);
	witness_id = *end == '/' ? strtoull(end + 1, NULL, 16) : 0;
	witness_name(cluster_id, witness_id, request->name);
	return true;
}

static bool
parse_txn_request(const Etcdserverpb__TxnRequest *txn, WitnessRequest *request)
{
	const Etcdserverpb__RequestOp *then;

	if (txn->n_compare != 1 || txn->n_success != 1 ||
		txn->success[0]->request_case != ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT ||
		txn->compare[0]->target_union_case != ETCDSERVERPB__COMPARE__TARGET_UNION_MOD_REVISION ||
		txn->compare[0]->mod_revision < 0)
		return false;
	then = txn->success[0];
	request->replaces = true;
	request->number = (uint64_t) txn->compare[0]->mod_revision;
	return parse_key(&then->request_put->key, request) &&
		   copy_text(&then->request_put->value, request->text, sizeof(request->text)) &&
		   request->text[0] != '\0';
}

/* Validates all other fields by encoding the request again. */
static bool
is_canonical(const WitnessRequest *request, Bytes message)
{
	uint8_t canonical[WITNESS_MESSAGE_MAX];

	return witness_request_write(request, canonical) == message.length &&
		   memcmp(canonical, message.data, message.length) == 0;
}

Status
witness_request_read(const char *path, Bytes message, WitnessRequest *request)
{
	bool is_valid = false;

	memset(request, 0, sizeof(*request));
	if (message.length == 0 || message.length > WITNESS_MESSAGE_MAX)
		return RUSD_INVALID;
	if (strcmp(path, RANGE_PATH) == 0)
	{
		Etcdserverpb__RangeRequest *range =
			etcdserverpb__range_request__unpack(NULL, message.length, message.data);

		is_valid = range != NULL && parse_key(&range->key, request);
		etcdserverpb__range_request__free_unpacked(range, NULL);
	}
	else if (strcmp(path, TXN_PATH) == 0)
	{
		Etcdserverpb__TxnRequest *txn =
			etcdserverpb__txn_request__unpack(NULL, message.length, message.data);

		is_valid = txn != NULL && parse_txn_request(txn, request);
		etcdserverpb__txn_request__free_unpacked(txn, NULL);
	}
	return is_valid && is_canonical(request, message) ? RUSD_OK : RUSD_INVALID;
}

/* ---- replies --------------------------------------------------------------------------------- */

size_t
witness_reply_write(const WitnessReply *reply, const WitnessRequest *request,
					uint8_t message[WITNESS_MESSAGE_MAX])
{
	Etcdserverpb__ResponseHeader header = ETCDSERVERPB__RESPONSE_HEADER__INIT;
	Etcdserverpb__RangeResponse range = ETCDSERVERPB__RANGE_RESPONSE__INIT;
	Etcdserverpb__PutResponse put = ETCDSERVERPB__PUT_RESPONSE__INIT;
	Etcdserverpb__ResponseOp response = ETCDSERVERPB__RESPONSE_OP__INIT;
	Etcdserverpb__TxnResponse txn = ETCDSERVERPB__TXN_RESPONSE__INIT;
	Mvccpb__KeyValue pair = MVCCPB__KEY_VALUE__INIT;
	char key[KEY_MAX], text[WITNESS_TEXT_MAX];

	write_key(request->name, key);
	memcpy(text, reply->stored.text, sizeof(text));
	pair.key = text_as_bytes(key);
	pair.value = text_as_bytes(text);
	pair.create_revision = 1;
	pair.mod_revision = pair.version = header.revision = (int64_t) reply->stored.number;
	range.kvs = (Mvccpb__KeyValue *[]){&pair};
	range.n_kvs = reply->stored.number != 0;
	range.count = (int64_t) range.n_kvs;
	if (!request->replaces)
	{
		range.header = &header;
		return pack(&range.base, message);
	}
	txn.header = &header;
	txn.succeeded = reply->has_replaced;
	txn.n_responses = 1;
	txn.responses = (Etcdserverpb__ResponseOp *[]){&response};
	response.response_case = reply->has_replaced
								 ? ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_PUT
								 : ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_RANGE;
	if (reply->has_replaced)
		response.response_put = &put;
	else
		response.response_range = &range;
	return pack(&txn.base, message);
}

static bool
parse_range_response(const Etcdserverpb__RangeResponse *range, WitnessStored *stored)
{
	if (range->n_kvs == 0)
		return true;
	if (range->n_kvs != 1 || range->kvs[0]->mod_revision <= 0)
		return false;
	stored->number = (uint64_t) range->kvs[0]->mod_revision;
	return copy_text(&range->kvs[0]->value, stored->text, sizeof(stored->text));
}

/* The new version is the revision of the whole store. */
static bool
parse_txn_response(const Etcdserverpb__TxnResponse *txn, const WitnessRequest *request,
				   WitnessReply *reply)
{
	reply->has_replaced = txn->succeeded;
	if (txn->succeeded)
	{
		if (txn->header == NULL || txn->header->revision <= 0)
			return false;
		reply->stored.number = (uint64_t) txn->header->revision;
		memcpy(reply->stored.text, request->text, sizeof(request->text));
		return true;
	}
	return txn->n_responses == 1 &&
		   txn->responses[0]->response_case == ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_RANGE &&
		   parse_range_response(txn->responses[0]->response_range, &reply->stored);
}

Status
witness_reply_read(Bytes message, const WitnessRequest *request, WitnessReply *reply)
{
	bool is_valid;

	memset(reply, 0, sizeof(*reply));
	if (request->replaces)
	{
		Etcdserverpb__TxnResponse *txn =
			etcdserverpb__txn_response__unpack(NULL, message.length, message.data);

		is_valid = txn != NULL && parse_txn_response(txn, request, reply);
		etcdserverpb__txn_response__free_unpacked(txn, NULL);
	}
	else
	{
		Etcdserverpb__RangeResponse *range =
			etcdserverpb__range_response__unpack(NULL, message.length, message.data);

		is_valid = range != NULL && parse_range_response(range, &reply->stored);
		etcdserverpb__range_response__free_unpacked(range, NULL);
	}
	return is_valid ? RUSD_OK : RUSD_INVALID;
}
