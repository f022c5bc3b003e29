/*
 * proxy_fields.h - the header fields by which a proxy shows itself, in HTTP/1.1 and in HTTP/2. Pure.
 *
 * Clients on the server's own machine are trusted more: for example, they need no TLS (doc/users.md). A reverse proxy
 * on that machine would make all of its clients look local. So a request with one of these fields counts as remote. The
 * address in the field is ignored, because a client can write anything there.
 */
#ifndef BACKEND_PROXY_FIELDS_H
#define BACKEND_PROXY_FIELDS_H

#include <strings.h>

#include "common/bytes.h"

static inline bool
is_proxy_field(Slice name)
{
	static const char *const names[] = { "Forwarded", "X-Forwarded-For", "X-Real-IP", "Via" };

	for (size_t i = 0; i < sizeof names / sizeof *names; i++)
		if (name.len == strlen(names[i]) && strncasecmp((const char *) name.data, names[i], name.len) == 0)
			return true;
	return false;
}

#endif
