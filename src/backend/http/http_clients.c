/*
 * http_clients.c - what the clients of this node do, as JSON: /v1/clients and /v1/hotkeys.
 *
 * An operator uses them to find the source of a load: the open connections, and the keys that are used most. DELETE
 * /v1/clients/ID closes a connection. Redis commands offer the same, so the data comes from backend/connections.h and
 * backend/hot_keys.h, and this file translates it.
 */
#include "backend/connections.h"
#include "backend/resp.h"
#include "common/integer.h"
#include "common/json.h"
#include "http_json.h"

#define CLIENTS "/v1/clients"

static Status
put_connection(void *arg, const ConnectionView *v)
{
	Buf *b = arg;
	ConnectionFields all;

	connection_fields(v, &all);
	KV_TRY(http_json_element(b, '{'));
	for (const ConnectionField *f = all.field; f < all.field + CONNECTION_FIELDS; f++)
		KV_TRY(f->text != NULL ? http_json_text(b, f->name, f->text)
							   : http_json_number(b, f->name, true, f->number));
	return http_json_close(b, '}');
}

static Status
list_connections(Buf *b, const BehindGateways *more)
{
	KV_TRY(buf_append(b, "{", 1));
	KV_TRY(http_json_open(b, "clients", '['));
	KV_TRY(op_connections(CLIENTS, more, put_connection, b));
	KV_TRY(http_json_close(b, ']'));
	KV_TRY(http_json_number(b, "self", true, client_number()));
	return buf_append(b, "}\n", 2);
}

static bool
has_id(const void *arg, const ConnectionView *v)
{
	return v->is.id == *(const uint64_t *) arg;
}

/* Close the connection that DELETE /v1/clients/ID names. `below` is the end of the path, "/ID". */
static Status
end_connection(HttpClient *k, Slice below, Buf *room)
{
	BehindGateways more = { 0 };
	uint64_t id, ended;

	if (below.len < 2 || !integer_parse_u64(slice_of(below.data + 1, below.len - 1), &id))
		return status_fail(ST_BAD_REQUEST, "name the connection by its id: DELETE " CLIENTS "/ID");
	if (id >= REPORTED_ID_MIN)
		KV_TRY(resp_behind_gateways(&k->client, id, room, &more));
	KV_TRY(op_end_connections(&k->client, "ending a connection", has_id, &id, &more, &ended));
	if (ended == 0)
		return status_fail(ST_NOT_FOUND, "this node has no connection %llu", (unsigned long long) id);
	return buf_printf(&k->body, "{\"ended\":%llu}\n", (unsigned long long) id);
}

static Status
serve_clients(HttpClient *k, const HttpHead *h, Buf *room)
{
	BehindGateways more;
	Slice below = slice_of(h->path.data + strlen(CLIENTS), h->path.len - strlen(CLIENTS));

	if (h->query.len > 0)
		return status_fail(ST_BAD_REQUEST, CLIENTS " has no options");
	if (h->method == HTTP_DELETE)
		return end_connection(k, below, room);
	if (below.len > 1)
		return status_fail(ST_NOT_FOUND,
						   "there is nothing at this path; GET " CLIENTS " lists all connections");
	KV_TRY(resp_behind_gateways(&k->client, 0, room, &more));
	return list_connections(&k->body, &more);
}

static Status
answer_or_refuse(HttpClient *k, const HttpHead *h, Status st)
{
	HttpAnswer a = { .code = 200, .type = "application/json", .fields = "", .body = slice_buf(&k->body) };

	return st == ST_OK ? http_answer(&k->client.out, h, k->client.closing, &a) : http_refuse(k, h, st, 0);
}

Status
http_clients(HttpClient *k, const HttpHead *h)
{
	Buf room = { 0 };
	Status st;

	buf_clear(&k->body);
	st = serve_clients(k, h, &room);
	buf_free(&room);
	return status_is_interruption(st) ? st : answer_or_refuse(k, h, st);
}

static Status
put_hot_key(Buf *b, const HotKey *hot)
{
	KV_TRY(http_json_element(b, '{'));
	KV_TRY(json_put_bytes(b, "key", slice_of(hot->key, hot->len)));
	KV_TRY(http_json_number(b, "db", true, (uint64_t) hot->database));
	KV_TRY(http_json_number(b, "reads", true, hot->reads));
	KV_TRY(http_json_number(b, "writes", true, hot->writes));
	return http_json_close(b, '}');
}

static Status
take_limit(Slice query, uint64_t *limit)
{
	const Slice name = slice_str("limit=");

	*limit = HOT_KEYS_USUAL;
	if (query.len == 0 || (slice_has_prefix(query, name) &&
						   integer_parse_u64(slice_of(query.data + name.len, query.len - name.len), limit) &&
						   *limit >= 1 && *limit <= HOT_KEYS_MAX))
		return ST_OK;
	return status_fail(ST_BAD_REQUEST, "the only option of /v1/hotkeys is limit, from 1 to %d", HOT_KEYS_MAX);
}

static Status
list_hot_keys(Buf *b, Slice query, HotKeyArray *found)
{
	uint64_t limit;

	KV_TRY(take_limit(query, &limit));
	KV_TRY(hot_keys_list((size_t) limit, found));
	KV_TRY(buf_append(b, "{", 1));
	KV_TRY(http_json_open(b, "keys", '['));
	for (size_t i = 0; i < ARRAY_COUNT(*found); i++)
		KV_TRY(put_hot_key(b, found->items + i));
	return buf_append(b, "]}\n", 3);
}

Status
http_hot_keys(HttpClient *k, const HttpHead *h)
{
	HotKeyArray found = { 0 };
	Status st;

	buf_clear(&k->body);
	st = list_hot_keys(&k->body, h->query, &found);
	buf_free(&found.buf);
	return answer_or_refuse(k, h, st);
}
