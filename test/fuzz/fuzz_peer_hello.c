/*
 * fuzz_peer_hello.c
 *	  Lines of NAME=VALUE as the fields of a hello, and of the response to one.
 *
 * A member that has the state of an accepted hello sends one that is read as the same.
 *
 * test/fuzz/fuzz_peer_hello.c
 */
#include "rusd.h"

#include "../../src/backend/replication/peer/peer_int.h"
#include "replication/peer/peer.h"
#include "storage/wal/recovery.h"

extern int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define FIELDS_MAX 32

static ShmRoot root;
static NodeRecovered recovered;
static Shm shm = {.root = &root, .recovered = &recovered};

static void
check_round_trip(const PeerHello *hello)
{
	static PeerHelloText text;
	PeerHello again;

	recovered.cluster_id = hello->cluster_id;
	recovered.member_id = hello->from;
	shm.incarnation = hello->incarnation;
	peer_hello_make(&text, hello->to, hello->urls, &hello->base, hello->repair_index,
					&hello->identity, hello->nonce);
	Check(peer_hello_read(text.fields, lengthof(text.fields), &again) == RUSD_OK);
	Check(again.protocol == PEER_PROTOCOL && again.level == RUSD_LEVEL);
	Check(again.cluster_id == hello->cluster_id && again.from == hello->from &&
		  again.to == hello->to && again.incarnation == hello->incarnation);
	Check(again.log_term == hello->log_term && again.repair_index == hello->repair_index);
	Check(memcmp(&again.base, &hello->base, sizeof(again.base)) == 0);
	Check(memcmp(&again.identity.history, &hello->identity.history, sizeof(RootHistory)) == 0);
	Check(again.identity.is_member == hello->identity.is_member);
	Check(strcmp(again.urls, hello->urls) == 0 && again.nonce == hello->nonce);
}

/* Only a response whose proof is right is believed, and a fuzzer finds no such proof. */
static void
check_unproven(const NetLinkField *fields, uint32_t count)
{
	static PeerWire wire = {.check = {.key = {.index = 1}, .own_id = 1, .other_id = 2, .nonce = 3}};

	Check(!peer_answer_is_proven(&wire, fields, count));
}

static void
read_fields(const NetLinkField *fields, uint32_t count)
{
	PeerHello hello;
	char urls[64];

	check_unproven(fields, count);
	(void) peer_answer_request_max(fields, count);
	(void) peer_hello_has_data(fields, count, urls, sizeof(urls));
	if (peer_hello_read(fields, count, &hello) != RUSD_OK)
		return;
	Check(hello.from != 0 && strlen(hello.version) < sizeof(hello.version));
	recovered.cluster_id = 0xc;
	recovered.member_id = 1;
	if (peer_hello_refusal(&hello) == NULL)
		Check(hello.cluster_id == 0xc && hello.to == 1 && hello.from != 1 &&
			  hello.level >= LEVEL_OLDEST);
	check_round_trip(&hello);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *text = strndup((const char *) data, size);
	NetLinkField fields[FIELDS_MAX];
	uint32_t count = 0;

	Check(text != NULL);
	my_shm = &shm;
	atomic_store(&root.level, LEVEL_OLDEST);
	for (char *rest = text; rest != NULL && count < FIELDS_MAX; count++)
	{
		char *value = strsep(&rest, "\n");

		fields[count].name = strsep(&value, "=");
		fields[count].value = value != NULL ? value : "";
	}
	read_fields(fields, count);
	free(text);
	return 0;
}
