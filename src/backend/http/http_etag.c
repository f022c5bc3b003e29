/*
 * http_etag.c - the ETags in If-Match and If-None-Match. A backend.
 *
 * A key's ETag is its version in quotes, so these standard fields give HTTP clients compare-and-swap and cache
 * validation. This file parses their lists (http_etag.h). An ETag that is no number is valid, but matches no key.
 */
#include "http_etag.h"

#include <string.h>

#include "common/integer.h"

static Slice
skip_separators(Slice s)
{
	while (s.len > 0 && (s.data[0] == ',' || s.data[0] == ' ' || s.data[0] == '\t'))
		s = slice_after(s, 1);
	return s;
}

/*
 * Take the first ETag off the list. *version is 0 if that ETag is no number. Returns false if the list does not begin
 * with an ETag.
 */
static bool
take_tag(Slice *list, bool *weak, uint64_t *version)
{
	Slice s = skip_separators(*list);
	const uint8_t *end;
	size_t len;

	*weak = slice_has_prefix(s, slice_str("W/"));
	s = slice_after(s, *weak ? 2 : 0);
	end = s.len >= 2 && s.data[0] == '"' ? memchr(s.data + 1, '"', s.len - 1) : NULL;
	if (end == NULL)
		return false;
	len = (size_t) (end - s.data) - 1;
	if (!integer_parse_u64(slice_of(s.data + 1, len), version))
		*version = 0;
	*list = skip_separators(slice_after(s, len + 2));
	return true;
}

Status
http_tags_parse(Slice field, bool takes_weak, HttpTags *out)
{
	*out = (HttpTags){ .match = MATCH_NOTHING, .list = field, .takes_weak = takes_weak };
	if (field.data == NULL)
		return ST_OK;
	out->match = slice_eq(field, slice_str("*")) ? MATCH_ANY : MATCH_VERSION;
	if (out->match == MATCH_ANY)
		return ST_OK;
	do {
		uint64_t version;
		bool weak;

		if (!take_tag(&field, &weak, &version))
			return status_fail(ST_BAD_REQUEST,
							   "a condition must be * or a list of ETags, each with its quotes");
		out->has_weak |= weak;
		if (version != 0 && (takes_weak || !weak)) {
			out->versions++;
			out->version = version;
		}
	} while (field.len > 0);
	return ST_OK;
}

bool
http_tags_match(const HttpTags *tags, uint64_t version)
{
	Slice list = tags->list;
	uint64_t listed;
	bool weak;

	if (tags->match != MATCH_VERSION)
		return tags->match == MATCH_ANY;
	while (take_tag(&list, &weak, &listed))
		if (listed == version && (tags->takes_weak || !weak))
			return true;
	return false;
}
