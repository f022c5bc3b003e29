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
	MATCH_NOTHING, /* the field was not sent */
	MATCH_ANY,     /* it is a star */
	MATCH_VERSION, /* it lists ETags */
} HttpMatch;

typedef struct HttpTags {
	HttpMatch match;
	Slice list;       /* the field */
	bool takes_weak;  /* W/"VERSION" counts, too */
	bool has_weak;    /* the list has such an ETag */
	int versions;     /* how many of its ETags count and name a version */
	uint64_t version; /* the last of these; 0, which no key has, if there is none */
} HttpTags;

/* field.data NULL: it was not sent. BAD_REQUEST. */
KV_CHECK Status http_tags_parse(Slice field, bool takes_weak, HttpTags *out);
/* Does a value of this version match? */
bool http_tags_match(const HttpTags *tags, uint64_t version);

#endif
