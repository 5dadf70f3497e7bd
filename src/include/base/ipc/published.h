/*
 * published.h
 *	  The activity that a backend publishes: its client's identity and its requests in progress.
 *
 * A backend writes this to its own area, and may die at any instruction.  A reader takes a copy and
 * checks for concurrent changes.  The backend may be compromised [ipc-2], so strings in a copy are
 * always terminated, but numbers are untrusted.
 *
 * src/include/base/ipc/published.h
 */
#ifndef IPC_PUBLISHED_H
#define IPC_PUBLISHED_H

/* ---- client identity ---- */

/* The strings are NUL-terminated, and truncated if necessary. */
typedef struct ClientDetails
{
	char address[64];
	char protocol[16]; /* "h2" or "http/1.1"; "": the client has not sent anything yet */
	char agent[128];   /* the latest user-agent header */
	char user[128];    /* of the latest request that had a user; "": none so far */
	/* `user` has changed, for example because the client is a proxy. */
	uint64_t has_several_users;
} ClientDetails;

#define CLIENT_DETAILS_WORDS (sizeof(ClientDetails) / sizeof(uint64_t))

typedef struct PublishedClient
{
	_Atomic uint64_t change_count;
	_Atomic uint64_t words[CLIENT_DETAILS_WORDS];
} PublishedClient;

/* ---- requests ---- */

/* How many requests of each kind, unary or streaming, can be published at once. */
#define PUBLISHED_CALLS_PER_KIND 16
#define PUBLISHED_CALLS_MAX (2 * PUBLISHED_CALLS_PER_KIND)
#define PUBLISHED_KEY_BYTES 64

typedef enum KeyScope
{
	SCOPE_KEY,
	SCOPE_PREFIX, /* all keys that begin with the key shown */
	SCOPE_RANGE   /* a range that begins with the key shown */
} KeyScope;

static inline const char *
key_scope_name(uint32_t scope)
{
	return scope == SCOPE_KEY ? "key" : scope == SCOPE_PREFIX ? "prefix" : "range";
}

/*
 * The backend zeroes `number` before it changes the rest, and stores the new number last.  Numbers
 * are never reused, so a copy is consistent if `number` was the same before and after.
 */
typedef struct PublishedCall
{
	_Atomic uint64_t number; /* the request's number in its connection; 0: unused */
	_Atomic uint64_t begun_ns;
	_Atomic uint32_t method;
	_Atomic uint32_t state; /* changes as the request progresses */
	/*
	 * KeyScope << 32 | length of the key, stored after `key`.  0: there is no key, or it is not
	 * known yet.
	 */
	_Atomic uint64_t key_form;
	_Atomic uint64_t key[PUBLISHED_KEY_BYTES / sizeof(uint64_t)];
} PublishedCall;

typedef struct CallDetails
{
	uint64_t number;
	uint64_t begun_ns; /* by the monotonic clock */
	uint32_t method;   /* a MethodNumber, unless the backend is compromised */
	uint32_t state;
	KeyScope scope;
	uint32_t key_length; /* full length; `key` may be truncated */
	uint8_t key[PUBLISHED_KEY_BYTES];
} CallDetails;

/* ---- the backend ---- */
extern void published_client_write(PublishedClient *shown, const ClientDetails *facts);
extern void published_call_begin(PublishedCall *shown, uint64_t number, uint64_t begun_ns,
								 uint32_t method);
/* Call this at most once per request. */
extern void published_call_set_key(PublishedCall *shown, const uint8_t *key, size_t length,
								   KeyScope scope);

static inline void
published_call_end(PublishedCall *shown)
{
	atomic_store_explicit(&shown->number, 0, memory_order_relaxed);
}

/* ---- any process ---- */
/* Returns false, with all strings empty, if the backend is updating them or died while doing so. */
extern bool published_client_read(const PublishedClient *shown, ClientDetails *facts);
/* Returns false if the entry is unused, or if its request has just ended. */
extern bool published_call_read(const PublishedCall *shown, CallDetails *facts);

#endif /* IPC_PUBLISHED_H */
