/*
 * h2_glitch.h
 *	  Disables the "glitch" rate limiter of recent nghttp2 versions, for servers and clients.
 *
 * It counts the frames that were in flight when their stream was reset, and closes the connection
 * after 1,000.  A few hundred refused or cancelled calls reach that.  Skipping such a frame needs no
 * response and costs no more than a valid one, which has no limit either.
 *
 * src/backend/network/net/h2_glitch.h
 */
#ifndef H2_GLITCH_H
#define H2_GLITCH_H

#include <nghttp2/nghttp2.h>

/* Weak, because the shared library at run time may be newer or older than its headers were. */
extern void nghttp2_option_set_glitch_rate_limit(nghttp2_option *option, uint64_t burst,
												 uint64_t rate) __attribute__((weak));

static inline void
h2_disable_glitch_limit(nghttp2_option *option)
{
	if (nghttp2_option_set_glitch_rate_limit != NULL)
		nghttp2_option_set_glitch_rate_limit(option, UINT64_MAX, UINT64_MAX);
}

#endif /* H2_GLITCH_H */
