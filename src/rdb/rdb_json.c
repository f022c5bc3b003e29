/*
 * rdb_json.c - reads and writes a JSON document, which Redis stores as a value of its module RedisJSON. Pure.
 *
 * The value is the module's id, one string, and the end of a module's data. The id's last ten bits are a version:
 *
 *   3   JSON text. Redis writes it until 8.6, and so does valkey-json
 *   4   CBOR, from Redis 8.8 on (rdb_cbor.c)
 *
 * kvd writes only version 3. All these servers read it, and older ones may crash on version 4.
 */
#include "rdb_internal.h"

/* The name ReJSON-RL, in six bits for each letter. */
#define JSON_MODULE UINT64_C(0x45e25238df912c00)
#define VERSION_MASK UINT64_C(0x3ff)

enum { VERSION_TEXT = 3, VERSION_CBOR = 4 };

/* Sets r->second to the normal form of the document in r->block. */
static Status
decode(RdbReader *r, bool is_cbor)
{
	JsonBudget unlimited = {}, *budget = r->budget != nullptr ? r->budget : &unlimited;

	if (is_cbor)
		KV_TRY(cbor_to_json(slice_buf(&r->block), r->string_max, budget, &r->first));
	buf_clear(&r->second);
	return json_normalize(slice_buf(is_cbor ? &r->first : &r->block), budget, &r->second);
}

static Status
read_document(RdbReader *r, bool is_cbor, ItemVisit visit, void *arg)
{
	uint64_t first, last = MODULE_STRING;
	Status st;

	KV_TRY(rdb_read_length(r, &first));
	if (first == MODULE_STRING) {
		KV_TRY(rdb_read_string(r, &r->block));
		KV_TRY(rdb_read_length(r, &last));
	}
	if (last != MODULE_END)
		return rdb_damaged("a JSON document");
	st = decode(r, is_cbor);
	if (st == ST_OK)
		return visit(arg, &(Item){ .kind = ITEM_MEMBER, .member = slice_buf(&r->second) });
	/* The value has been read to its end, so only this key is refused. */
	if (st == ST_BAD_REQUEST)
		r->lacks = "its JSON is invalid, or has more than 128 levels";
	else if (st == ST_BAD_VERSION)
		r->lacks = "its JSON has a kind of value that kvd does not know; try a newer kvd";
	return r->lacks != nullptr ? ST_OK : st;
}

Status
rdb_read_module(RdbReader *r, ItemVisit visit, void *arg)
{
	uint64_t id, version;

	static_assert(JSON_DEPTH_MAX == 128, "a message names the depth");
	KV_TRY(rdb_read_length(r, &id));
	version = id & VERSION_MASK;
	if (id - version != JSON_MODULE)
		r->lacks = "its value belongs to a module, and kvd has only that for JSON";
	else if (version < VERSION_TEXT)
		r->lacks =
			"it is JSON in an old format of RedisJSON, version 0 or 2; load and save it with Redis 8 first";
	else if (version > VERSION_CBOR)
		r->lacks = "it is JSON in a format that is newer than version 4; try a newer kvd";
	else
		return read_document(r, version == VERSION_CBOR, visit, arg);
	return rdb_skip_module_values(r);
}

Status
rdb_write_document(RdbWriter *w, Slice text)
{
	KV_TRY(rdb_put_length(&w->out, JSON_MODULE | VERSION_TEXT));
	KV_TRY(rdb_put_length(&w->out, MODULE_STRING));
	KV_TRY(rdb_write_string(w, text));
	return rdb_put_length(&w->out, MODULE_END);
}
