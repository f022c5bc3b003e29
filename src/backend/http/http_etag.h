/*
 * http_etag.h - the ETags in If-Match and If-None-Match (RFC 9110 13.1). Pure.
 *
 * A key's ETag is its version in quotes, so these standard fields give HTTP clients compare-and-swap and cache
 * validation. A field may list several ETags, but a write has only one version as its condition. So the parser also
 * tells how many versions the list names.
 */
#ifndef BACKEND_HTTP_ETAG_H
#define BACKEND_HTTP_ETAG_H

#include <stdbool.h>
#include <stdint.h>

#include "common/bytes.h"
#include "common/status.h"

typedef enum HttpMatch {
	/* The header was not sent. */
	MATCH_NOTHING,
	/* The header is a star, which matches any version. */
	MATCH_ANY,
	/* The header lists ETags. */
	MATCH_VERSION,
} HttpMatch;

typedef struct HttpTags {
	HttpMatch match;
	/* The value of the header. */
	Slice list;
	/* Weak ETags, W/"VERSION", can match too. */
	bool takes_weak;
	/* The list contains a weak ETag. */
	bool has_weak;
	/* The number of listed ETags that name a version and can match. */
	int versions;
	/* The last version in the list that can match. If there is none it is 0, which no key has. */
	uint64_t version;
} HttpTags;

/*
 * Parse an If-Match or If-None-Match value, whose data is NULL if the header was not sent. Returns BAD_REQUEST if it is
 * neither a star nor a list of ETags.
 */
KV_CHECK Status http_tags_parse(Slice field, bool takes_weak, HttpTags *out);
/* Does a value of this version match? */
bool http_tags_match(const HttpTags *tags, uint64_t version);

#endif
