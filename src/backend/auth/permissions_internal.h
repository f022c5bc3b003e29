/*
 * permissions_internal.h - what the checks of keys (permissions.c) and of channels (permissions_channels.c) share.
 */
#ifndef BACKEND_PERMISSIONS_INTERNAL_H
#define BACKEND_PERMISSIONS_INTERNAL_H

#include "grants.h"

/*
 * Returns the error for an access that `range` does not allow. `range` belongs to `grants`, and is NULL if there are
 * none. `what` is for the message, as "this key".
 */
KV_CHECK Status permissions_deny(const Grants *grants, const GrantRange *range, unsigned wanted,
								 const char *what);

#endif
