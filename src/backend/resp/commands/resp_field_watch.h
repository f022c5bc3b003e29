/*
 * resp_field_watch.h - WATCH on a hash whose fields expire.
 *
 * EXEC notices a change of a watched key by its version, but the expiry of a field changes no version. So EXEC also
 * looks for deadlines of fields that have passed since the WATCH. What it needs for that is packed into the one number
 * that is kept for each watched key.
 */
#ifndef BACKEND_RESP_FIELD_WATCH_H
#define BACKEND_RESP_FIELD_WATCH_H

#include "resp_client.h"

/* Returns what WATCH keeps of a key that exists: a number below 2^62, which is mostly its version. */
uint64_t field_watch_begin(Client *c, Slice key, const Entry *e);
/* Returns true if the entry still has the version in `watched`, a result of field_watch_begin(). */
bool field_watch_has_version(uint64_t watched, const Entry *e);
/*
 * Sets *expired if a field of the watched hash has expired since the WATCH, so that EXEC must fail. `words` are the
 * arguments of all queued requests. REQUIRES field_watch_has_version().
 */
KV_CHECK Status field_watch_check(Txn *t, Slice key, uint64_t watched, const Entry *e,
								  const SliceArray *words, bool *expired);

#endif
