/*
 * resp_admit.h - what happens exactly once for each Redis request, however often it runs (rule O7).
 *
 * A request may run again after a conflict or a wait, or in a worker process (a borrowed backend). So it is *admitted*
 * once before its first attempt. Admission counts the request, shows it to MONITOR, and uses up a preceding CLIENT
 * CACHING, which applies to one request. A borrowed backend admits nothing, because the process with the client's
 * connection has done that.
 */
#ifndef BACKEND_RESP_ADMIT_H
#define BACKEND_RESP_ADMIT_H

#include "backend/attempt.h"
#include "resp_client.h"
#include "storage/limit_reads.h"

/*
 * Returns the longest argument that the parser accepts. It allows for a key or a value, and commands check their own
 * limits. In a CALL, which another node may forward, one argument of KVD FILL may contain many elements.
 */
size_t resp_longest_argument(const RespClient *k);
/*
 * Admits the present request if that has not happened yet. Call this before each attempt. Returns the function that
 * refuses the request if its connection may not send it, and otherwise NULL.
 */
RespHandler resp_admit(RespClient *k, const RespRequest *r);
/* Admit a later request of the input that has run together with the present one. */
void resp_admit_joined(RespClient *k, const RespRequest *r);

/*
 * Marks the request whose last argument is `last` as admitted. Returns true if it was not admitted before, in which
 * case the caller has to count it.
 */
static inline bool
resp_admit_through(RespClient *k, Slice last)
{
	size_t end = (size_t) (last.data + last.len + 2 - k->client.in.data);

	if (end <= k->batch.admitted_until)
		return false;
	k->batch.admitted_until = end;
	return true;
}

/* Returns true if the client has to log in first. This may end the client's open read. */
bool resp_lacks_login(RespClient *k);

/*
 * These wrap attempt_begin() and attempt_end() of backend/attempt.h, so that an abandoned attempt also does not count
 * as a use of the keys of a cache.
 */
static inline void
resp_attempt_begin(Attempt *a)
{
	attempt_begin(a);
	limit_reads_hold();
}

static inline void
resp_attempt_end(const Attempt *a, bool is_through)
{
	limit_reads_release(is_through);
	attempt_end(a, is_through);
}

#endif
