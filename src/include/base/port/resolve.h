/*
 * resolve.h
 *	  Finds the addresses of a host, the names of an address, the address of a unix socket, and SRV
 *	  records.
 *
 * For the processes that hold connections to other members, the startup process, and tools.  An
 * answer may take seconds.  So neither the postmaster nor a process on which the cluster depends may
 * ask for one.
 *
 * src/include/base/port/resolve.h
 */
#ifndef PORT_RESOLVE_H
#define PORT_RESOLVE_H

#include <netdb.h>

#define RESOLVE_ERROR_BYTES 512
/* The longest time that a process waits for answers, unless it has a deadline of its own. */
#define RESOLVE_WAIT_NS (UINT64_C(10) * 1000 * 1000 * 1000)

/*
 * `host` is a name, or an address without brackets.  The caller should try all addresses in their
 * order, and must free them with resolve_free().  If the result is NULL, `error` says why, and
 * errno is ENOENT if the name does not exist, or EAGAIN if DNS has failed.
 */
extern struct addrinfo *resolve(const char *host, const char *port,
								char error[RESOLVE_ERROR_BYTES]);
/* The same with a deadline: a time of clock_os.monotonic_ns(). */
extern struct addrinfo *resolve_until(const char *host, const char *port, uint64_t deadline_ns,
									  char error[RESOLVE_ERROR_BYTES]);
/*
 * Returns what needs no question: an address, or those of localhost.  Returns NULL for any other
 * name.  Any process may call this.
 */
extern struct addrinfo *resolve_known(const char *host, const char *port);
/* Is this localhost or a loopback address?  Any process may call this. */
extern bool resolve_is_loopback(const char *host);
extern struct addrinfo *resolve_path(const char *path, char error[RESOLVE_ERROR_BYTES]);
/* `found` may be NULL. */
extern void resolve_free(struct addrinfo *found);
/* Returns true if an address is in both lists, with the same port. */
extern bool resolve_meet(const struct addrinfo *left, const struct addrinfo *right);

/*
 * Returns true if an address, which is given as text, has a name that fits() accepts, or is an
 * address of one of `hosts`.  All lookups run concurrently, and the first match ends them.  No name
 * has a dot at its end.  If the result is false and the address has no name, `error` says why;
 * otherwise it is empty.
 */
extern bool resolve_names(const char *address, bool (*fits)(void *arg, const char *name), void *arg,
						  const char *const *hosts, size_t host_count, uint64_t deadline_ns,
						  char error[RESOLVE_ERROR_BYTES]);

/*
 * For the handler of a stop signal.  Ends the process when it next waits for an answer, or if it
 * does so now.
 */
extern void resolve_stop(void);
/* Lookups of this process time out as soon as condition() is true.  NULL removes the condition. */
extern void resolve_give_up_if(bool (*condition)(void *arg), void *arg);
/* Likewise, but lookups only poll: wait() must sleep briefly, and can serve other sockets. */
extern void resolve_wait_in(bool (*wait)(void *arg), void *arg);

#define SRV_TARGET_BYTES 256
#define SRV_ERROR_BYTES 512

typedef struct SrvRecord
{
	char target[SRV_TARGET_BYTES]; /* name of the host, without a dot at its end */
	uint16_t port;
} SrvRecord;

/*
 * Returns how many records there are.  Returns -1 if there are none or more than `max`, or if there
 * was no valid answer.
 */
extern int srv_lookup(const char *name, SrvRecord *records, int max, char error[SRV_ERROR_BYTES]);

#endif /* PORT_RESOLVE_H */
