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

/*
 * Append the names of all users, each with a zero byte after it. Returns DENIED unless the client is an administrator.
 */
KV_CHECK Status user_view_names(Buf *out);
/*
 * user_view_as() calls `ask` while the checks of backend/permissions.h answer for the user `name`, as if it connected
 * from an allowed address. `ask` must touch no key. Returns DENIED if a client that is no administrator names another
 * user, and NOT_FOUND if there is no such user.
 */
typedef Status (*UserAsk)(void *arg, Slice name);
KV_CHECK Status user_view_as(Slice name, UserAsk ask, void *arg);

#endif
