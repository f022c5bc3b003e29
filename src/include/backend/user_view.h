/*
 * user_view.h - what other users may do, found by the same checks that their own requests meet. Not within a read.
 *
 * ACL LIST, GETUSER and DRYRUN report on users other than the caller. A second evaluation of permissions could differ
 * from the real one. So the process takes on that user's permissions for the time of a callback.
 */
#ifndef BACKEND_USER_VIEW_H
#define BACKEND_USER_VIEW_H

#include "common/bytes.h"

/* Clients without a login have this name, unless a stored user has it. */
#define USER_ANYBODY "default"

/* Append the names of all users, each with a zero byte after it. DENIED: only administrators may. */
KV_CHECK Status user_view_names(Buf *out);
/*
 * Run `ask` while the checks of backend/rights.h answer for this user, as if it came from a place that it may come
 * from. `ask` must touch no key. DENIED: only administrators may name another user. NOT_FOUND.
 */
typedef Status (*UserAsk)(void *arg, Slice name);
KV_CHECK Status user_view_as(Slice name, UserAsk ask, void *arg);

#endif
