/*
 * http_list.c - lists the leases or the locks of all shards, for GET /v1/lease and /v1/lock. Runs in a backend.
 *
 * Each shard knows only its own, but the client wants one list. So this node sends the same request to the leader of
 * each other shard, with the option `own`, which asks for that shard's part alone. It does so in the client's name, so
 * that the client's permissions apply. The parts are concatenated into one JSON array. If a shard does not answer, the
 * request fails.
 */
#include "backend/shards.h"
#include "common/json.h"
#include "http_lease.h"

/* How long to wait for the answer of one shard. */
#define SHARD_MS 5000

/* An OpRead that reads this shard's part of the list. */
static Status
read_own(Client *c, void *arg)
{
	HttpList *l = arg;

	l->out->len = l->from;
	l->cut = false;
	return l->read(c, l);
}

static Status
copy_elements(Json *j, Buf *memory, Buf *out)
{
	bool begun = false, found;

	for (;;) {
		KV_TRY(json_more(j, '[', &begun, &found));
		if (!found)
			return ST_OK;
		KV_TRY(buf_append(out, ",", out->data[out->len - 1] != '['));
		KV_TRY(json_copy(j, memory, out));
	}
}

static Status
copy_part(Slice body, Buf *memory, HttpList *l)
{
	Json j = json_of(body);
	bool begun = false, found;
	Slice name;

	KV_TRY(json_member(&j, &begun, memory, &name, &found));
	KV_TRY(copy_elements(&j, memory, l->out));
	KV_TRY(json_member(&j, &begun, memory, &name, &found));
	l->cut = json_take_word(&j, "true");
	return ST_OK;
}

/* Ask the leader of a shard (0 for this shard) for its part of the list, and append it. Returns BUSY if that fails. */
static Status
fetch_part(HttpClient *k, const HttpHead *h, uint16_t shard, HttpList *l)
{
	HttpHead own = { .method = HTTP_GET, .path = h->path };
	int asked_ms = http_forward_asked(h);
	Buf query = { 0 }, memory = { 0 };
	Slice body;
	Status st = buf_printf(&query, "own%s", h->query.len > 0 ? "&" : "");

	if (st == ST_OK)
		st = buf_append_slice(&query, h->query);
	own.query = slice_buf(&query);
	if (st == ST_OK)
		st = http_forward_fetch(k, &own, shard, asked_ms != 0 && asked_ms < SHARD_MS ? asked_ms : SHARD_MS,
								&body);
	if (st == ST_OK)
		st = copy_part(body, &memory, l);
	buf_free(&query);
	buf_free(&memory);
	return st == ST_OK
			   ? ST_OK
			   : status_prefix(ST_BUSY, "shard %u did not send its part", shard != 0 ? shard : shards_self());
}

/* Append one shard's part of the list. With `alone`, this node returns NOT_LEADER instead of asking its leader. */
static Status
put_part(HttpClient *k, const HttpHead *h, uint16_t shard, bool alone, HttpList *l)
{
	Status st;

	if (shard != shards_self())
		return fetch_part(k, h, shard, l);
	l->from = l->out->len;
	st = op_read_with(&k->client, l->options, read_own, l);
	if (st != ST_NOT_LEADER || alone)
		return st;
	l->out->len = l->from;
	return fetch_part(k, h, 0, l);
}

Status
http_list(HttpClient *k, const HttpHead *h, HttpList *l)
{
	bool alone = l->own || shards_self() == 0 || shards_apart(), more;
	size_t n;

	l->out = &k->body;
	KV_TRY(http_json_element(l->out, '{'));
	KV_TRY(http_json_open(l->out, l->name, '['));
	KV_TRY(put_part(k, h, shards_self(), alone, l));
	more = l->cut;
	for (size_t i = 0; !alone; i++) {
		const ShardInfo *all = shard_map_shards(shards_map(), &n);

		if (i >= n)
			break;
		if (all[i].id != shards_self())
			KV_TRY(put_part(k, h, all[i].id, false, l));
		more |= l->cut;
	}
	KV_TRY(http_json_close(l->out, ']'));
	KV_TRY(http_json_flag(l->out, "more", more));
	return http_json_close(l->out, '}');
}

Status
http_json_answer(HttpClient *k, const HttpHead *h, Status st)
{
	HttpAnswer a = { .code = 204, .fields = "" };

	if (st == ST_OK && k->body.len > 0) {
		st = buf_append(&k->body, "\n", 1);
		a = (HttpAnswer){
			.code = 200, .type = "application/json", .fields = "", .body = slice_buf(&k->body)
		};
	}
	return st == ST_OK ? http_answer(&k->client.out, h, k->client.closing, &a) : http_refuse(k, h, st, 0);
}
