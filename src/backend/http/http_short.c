/*
 * http_short.c - parses the JSON body of PUT /KEY, the short form of an HTTP write.
 *
 * kvd's usual form, PUT /v1/kv/KEY, stores the body as it is. But many small key-value stores take a body such as
 * {"value":"x","ttl":3600}, so kvd accepts that too. Its values are plain bytes. So a JSON string is stored without its
 * quotes and escapes, and any other JSON value except null as its text without white space. The member "value64" takes
 * base64.
 */
#include "common/config.h"
#include "common/json.h"
#include "common/proto.h"
#include "http_kv.h"

/* The parsed body of PUT /KEY: the value, and its TTL in seconds (0 for none). */
typedef struct Short {
	/* The parsed value. Its data is NULL until a value has been parsed. */
	Slice value;
	uint64_t ttl;
} Short;

static Status
take_ttl(Json *j, Short *out)
{
	bool negative;

	if (json_take_word(j, "null"))
		return ST_OK;
	KV_TRY(json_whole(j, &negative, &out->ttl));
	return !negative && out->ttl > 0 && out->ttl <= PROTO_TTL_MAX / 1000
			   ? ST_OK
			   : status_fail(ST_USAGE, "it must be a number of seconds, at least 1; leave it out for none");
}

static Status
take_member(Json *j, Slice name, Buf *memory, Short *out)
{
	bool base64 = slice_eq(name, slice_str("value64"));

	if (slice_eq(name, slice_str("ttl")))
		return take_ttl(j, out);
	if (!base64 && !slice_eq(name, slice_str("value")))
		return status_fail(ST_USAGE, "it is unknown here; the members are value or value64, and ttl");
	if (out->value.data != NULL)
		return status_fail(ST_USAGE, "there is a value already");
	return base64 ? json_base64(j, memory, &out->value) : json_text(j, memory, &out->value);
}

static Status
parse_body(Slice body, Buf *memory, Short *out)
{
	Json j = json_of(body);
	Buf names = { 0 };
	bool begun = false, found = true;
	Slice name;
	Status st = ST_OK;

	while (st == ST_OK && found) {
		st = json_member(&j, &begun, &names, &name, &found);
		if (st == ST_OK && found)
			st = http_in_member(name, take_member(&j, name, memory, out));
	}
	buf_free(&names);
	if (st == ST_OK)
		st = json_end(&j);
	return st == ST_OK && out->value.data == NULL ? status_fail(ST_USAGE, "there is no value") : st;
}

Status
http_short_body(Slice body, Buf *memory, HttpKv *q, Slice *value)
{
	Short s = { 0 };
	Status st = parse_body(body, memory, &s);

	if (st == ST_USAGE)
		return status_prefix(
			ST_BAD_REQUEST,
			"PUT /KEY takes {\"value\":\"x\",\"ttl\":SECONDS}, PUT /v1/kv/KEY any bytes as they are");
	KV_TRY(st);
	if (s.ttl != 0 && (q->ttl_ms != 0 || q->keep_ttl))
		return status_fail(ST_BAD_REQUEST, "give ttl in the JSON or in the path, not in both");
	if (s.ttl != 0)
		q->ttl_ms = s.ttl * 1000;
	*value = s.value;
	return ST_OK;
}
