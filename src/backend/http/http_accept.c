/*
 * http_accept.c - what kind of answer a client prefers: the field Accept (RFC 9110 12.5.1). Pure.
 *
 * Some paths have several formats: / is HTML or text, /metrics has two, and a watch is lines of JSON or Server-Sent
 * Events. The caller asks for the weight of a media type, in thousandths. Only a type that the client names counts, so
 * a wildcard gets the default format.
 */
#include "http_client.h"

/* Convert the value of a q parameter to thousandths, so that 0.5 becomes 500. A malformed value gives 0. */
static int
weight_of(Slice value)
{
	int weight = 0, scale = 1000;

	for (size_t i = 0; i < value.len && scale > 0; i++) {
		if (value.data[i] == '.')
			continue;
		if (value.data[i] < '0' || value.data[i] > '9')
			return 0;
		weight += (value.data[i] - '0') * scale;
		scale /= 10;
	}
	return weight;
}

/* Returns the weight, from 0 to 1000, that one element of an Accept header gives this type and version. */
static int
wish_for(Slice element, const char *type, const char *version)
{
	const Slice version_is = slice_str("version=");
	int weight = 1000;
	Slice part;

	if (!http_next_element(&element, ';', &part) || !http_same_word(part, type))
		return 0;
	while (http_next_element(&element, ';', &part)) {
		if (slice_has_prefix(part, slice_str("q=")))
			weight = weight_of(slice_of(part.data + 2, part.len - 2));
		else if (slice_has_prefix(part, version_is) &&
				 !http_same_word(slice_of(part.data + version_is.len, part.len - version_is.len), version))
			return 0;
	}
	return weight;
}

int
http_accepts(Slice accept, const char *type, const char *version)
{
	int best = 0;
	Slice element;

	while (http_next_element(&accept, ',', &element)) {
		int weight = wish_for(element, type, version);

		best = weight > best ? weight : best;
	}
	return best;
}

bool
http_wants_event_stream(const HttpHead *h)
{
	return slice_eq(h->path, slice_str("/v1/watch")) && http_accepts(h->accept, HTTP_EVENT_STREAM, "") > 0;
}
