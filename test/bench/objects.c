/*
 * objects.c
 *	  The objects of a Kubernetes cluster at its official limits.
 *
 * Kubernetes names these limits for a cluster: 5,000 nodes, 150,000 pods, 10,000 namespaces and 10,000
 * services ("Kubernetes Scalability thresholds" of its SIG Scalability).  The other numbers follow from
 * them:
 *
 *		node		a lease, and what it knows of its volumes
 *		namespace	an account, the certificate of the cluster, a secret
 *		service		its endpoints, in both forms, and two deployments (as in Kubernetes' own load test)
 *		deployment	a configuration, and two replica sets: today's and the one before
 *		pod			six events within the hour that events live: created, scheduled, image pulled (2), container
 *					created and started
 *
 * The sizes are typical ones, and single objects differ from them by up to a quarter.
 *
 * test/bench/objects.c
 */
#include "rusd.h"

#include "objects.h"
#include "wire.h"

#define NAMESPACES 10000
#define PODS 150000
#define EVENTS_OF_A_POD 6
#define CREATED_BITS 21 /* as many as OBJECT_COUNT has */
#define TEXT_BYTES (64 << 10)

typedef struct Kind
{
	const char *path;
	uint32_t count;
	uint32_t bytes; /* of key and value, on average */
	bool has_namespace;
} Kind;

static const Kind kinds[] = {
	{"leases/kube-node-lease", OBJECT_LEASES, 500, false},
	{"minions", 5000, 6000, false},
	{"csinodes", 5000, 500, false},
	{"namespaces", NAMESPACES, 400, false},
	{"serviceaccounts", 10000, 300, true},
	{"configmaps", 10000 + 20000, 1067, true},
	{"secrets", 10000, 1000, true},
	{"services/specs", 10000, 1000, true},
	{"services/endpoints", 10000, 1500, true},
	{"endpointslices", 10000, 2200, true},
	{"deployments", 20000, 1900, true},
	{"replicasets", 40000, 1300, true},
	{"pods", PODS, 4300, true},
	{"events", PODS *EVENTS_OF_A_POD, 600, true},
};

/*
 * Looks like chance, but any two numbers of so many bits give different ones of as many.  Names and the
 * order of creation must not be spread evenly: then all leaves of a tree would be full at the same time.
 */
static uint32_t
mixed(uint64_t number, unsigned bits)
{
	uint32_t mask = (uint32_t) ((UINT64_C(1) << bits) - 1);
	uint32_t result = (uint32_t) number & mask;

	for (int i = 0; i < 3; i++)
	{
		result = (result * UINT32_C(2654435761)) & mask;
		result ^= result >> (bits / 2);
	}
	return result;
}

static const Kind *
kind_of(uint64_t *number)
{
	const Kind *kind = kinds;

	for (; *number >= kind->count; kind++)
		*number -= kind->count;
	return kind;
}

uint64_t
object_created(uint64_t i)
{
	do
		i = mixed(i, CREATED_BITS);
	while (i >= OBJECT_COUNT);
	return i;
}

/* The same as sprintf() with "%0*x" or "%0*u", which would take a third of the client's time. */
static char *
put_digits(char *at, uint64_t number, unsigned base, int count)
{
	for (int i = count - 1; i >= 0; i--, number /= base)
		at[i] = "0123456789abcdef"[number % base];
	return at + count;
}

size_t
object_key(uint64_t number, char key[OBJECT_KEY_BYTES])
{
	const Kind *kind = kind_of(&number);
	bool is_event = kind == &kinds[lengthof(kinds) - 1];
	uint64_t name = is_event ? number / EVENTS_OF_A_POD : number;
	char *at = stpcpy(stpcpy(key, "/registry/"), kind->path);

	if (kind->has_namespace)
		at = put_digits(stpcpy(at, "/team-"), name % NAMESPACES, 10, 4);
	at = put_digits(stpcpy(at, "/web-"), mixed(name, 32), 16, 8);
	if (is_event)
	{
		at = put_digits(stpcpy(at, ".17f3a"), number % EVENTS_OF_A_POD, 16, 3);
		at = put_digits(at, mixed(number, 32), 16, 8);
	}
	*at = '\0';
	return (size_t) (at - key);
}

/* What most of an object consists of: words that come again and again, and numbers that do not. */
static const char *
text(void)
{
	static const char *const words[] = {
		"{\"f:metadata\":{\"f:labels\":{\".\":{},\"f:app\":{},\"f:pod-template-hash\":{}},\"f:"
		"uid\":",
		"\"f:status\":{\"f:conditions\":{\".\":{},\"k:{\\\"type\\\":\\\"Ready\\\"}\":{\"f:"
		"lastProbeTime\":",
		"/var/run/secrets/kubernetes.io/serviceaccount\"\0322\022 ",
		"registry.example.com/team/web@sha256:",
		"node.kubernetes.io/not-ready\022\006Exists\032\"\tNoExecute(",
	};
	static char made[TEXT_BYTES + OBJECT_MOST_BYTES];

	if (made[0] != '\0')
		return made;
	for (size_t at = 0, i = 0; at + 1 < sizeof(made); i++)
	{
		int length =
			snprintf(made + at, sizeof(made) - at, "%s%08x%08x",
					 words[mixed(i, 32) % lengthof(words)], mixed(i, 32), mixed(i * i, 32));

		at = Min(at + (size_t) length, sizeof(made) - 1);
	}
	return made;
}

size_t
object_value(uint64_t number, uint64_t change, uint8_t value[OBJECT_MOST_BYTES])
{
	char key[OBJECT_KEY_BYTES];
	size_t key_length = object_key(number, key);
	uint64_t percent = 75 + (mixed(number, 32) >> 8) % 51;
	const Kind *kind = kind_of(&number);
	size_t length = kind->bytes * percent / 100 - key_length;
	uint8_t *at = value;

	memcpy(at, "k8s", 4);
	at = put_field(at + 4, 1, kind->path, strlen(kind->path));
	at = put_field(at, 2, key, key_length);
	at = put_field(at, 3, &change, sizeof(change));
	if (at > value + length || length > OBJECT_MOST_BYTES)
		die("size of an object");
	memcpy(at, text() + change % TEXT_BYTES, length - (size_t) (at - value));
	return length;
}
