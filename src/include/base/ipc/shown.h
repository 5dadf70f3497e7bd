/*
 * shown.h
 *	  What a backend shows others of its client: who it is, and which of its requests are under way.
 *
 * A backend writes this into its own area, and may die at any instruction.  A reader takes a copy,
 * and sees whether the backend has changed it meanwhile.  The backend may be hostile [ipc-2].  So
 * texts in a copy always end, but numbers may mean anything.
 *
 * src/include/base/ipc/shown.h
 */
#ifndef IPC_SHOWN_H
#define IPC_SHOWN_H

/* ---- who the client is ---- */

/* Longer texts are cut.  Each ends with a NUL. */
typedef struct ClientFacts
{
	char address[64];
	char protocol[16]; /* "h2" or "http/1.1"; "": the client has not sent anything yet */
	char agent[128];   /* the latest value of the header user-agent */
	char user[128];    /* the user of the latest request that had a user; "": there was none */
	/* `user` has changed, for example because the client is a proxy. */
	uint64_t has_several_users;
} ClientFacts;

#define CLIENT_FACTS_WORDS (sizeof(ClientFacts) / sizeof(uint64_t))

typedef struct ShownClient
{
	_Atomic uint64_t change_count;
	_Atomic uint64_t words[CLIENT_FACTS_WORDS];
} ShownClient;

/* ---- its requests ---- */

/*
 * How many requests of a kind can be shown at once.  The two kinds are requests with a single
 * answer, and streams.
 */
#define SHOWN_OF_A_KIND 16
#define SHOWN_CALLS (2 * SHOWN_OF_A_KIND)
#define SHOWN_KEY_BYTES 64

typedef enum KeyScope
{
	SCOPE_KEY,
	SCOPE_PREFIX, /* all keys that begin with the key shown */
	SCOPE_RANGE   /* a range that begins with the key shown */
} KeyScope;

/*
 * The backend sets `number` to 0 before it changes the rest, and stores the new number last.  No
 * number is used twice.  So a copy is whole if `number` was the same before and after.
 */
typedef struct ShownCall
{
	_Atomic uint64_t number; /* counts the requests of the connection; 0: the place is free */
	_Atomic uint64_t begun_ns;
	_Atomic uint32_t method;
	_Atomic uint32_t state; /* changes while the request goes on */
	/*
	 * KeyScope << 32 | length of the key, stored after `key`.  0: there is no key, or it is not
	 * known yet.
	 */
	_Atomic uint64_t key_form;
	_Atomic uint64_t key[SHOWN_KEY_BYTES / sizeof(uint64_t)];
} ShownCall;

typedef struct CallFacts
{
	uint64_t number;
	uint64_t begun_ns; /* by the monotonic clock */
	uint32_t method;   /* a MethodNumber, unless the backend is hostile */
	uint32_t state;
	KeyScope scope;
	uint32_t key_length; /* length of the whole key; `key` has only the beginning of a long key */
	uint8_t key[SHOWN_KEY_BYTES];
} CallFacts;

/* ---- the backend ---- */
extern void shown_client_write(ShownClient *shown, const ClientFacts *facts);
extern void shown_call_begin(ShownCall *shown, uint64_t number, uint64_t begun_ns, uint32_t method);
/* To be called once at most for each request. */
extern void shown_call_key(ShownCall *shown, const uint8_t *key, size_t length, KeyScope scope);

static inline void
shown_call_end(ShownCall *shown)
{
	atomic_store_explicit(&shown->number, 0, memory_order_relaxed);
}

/* ---- any process ---- */
/*
 * Returns false if the backend is changing its texts, or has died while it changed them.  All texts
 * are empty then.
 */
extern bool shown_client_read(const ShownClient *shown, ClientFacts *facts);
/* Returns false if the place is free, or if its request has just ended. */
extern bool shown_call_read(const ShownCall *shown, CallFacts *facts);

#endif /* IPC_SHOWN_H */
