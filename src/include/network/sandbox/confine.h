/*
 * confine.h
 *	  The sandboxes of the server processes that parse network input.
 *
 * src/include/network/sandbox/confine.h
 */
#ifndef SANDBOX_CONFINE_H
#define SANDBOX_CONFINE_H

typedef enum Confinement
{
	CONFINE_BACKEND,
	CONFINE_PEER_HANDSHAKE, /* incoming, while it verifies the certificate's names in DNS */
	CONFINE_PEER_INCOMING,
	CONFINE_PEER_OUTGOING,
	CONFINE_TRANSFER,
	CONFINE_COMPARE,
	CONFINE_RECONCILER,
	CONFINE_WITNESS_CLIENT,
	CONFINE_WITNESS_DIRECTORY,
	CONFINE_FENCE,
	CONFINE_STARTUP,
	CONFINE_TRACER,
	CONFINE_COUNT
} Confinement;

/* For the postmaster: compiles all filters.  Logs the reason if it returns false. */
extern bool confine_prepare(void);
/* Sets the sandboxes that this process and its children may enter, as a bit for each. */
extern void confine_allow(uint32_t sandboxes);
/* Enters a sandbox, or exits.  Call it after shm_restrict().  A later call can only narrow it. */
extern void confine(Confinement confinement);

#endif /* SANDBOX_CONFINE_H */
