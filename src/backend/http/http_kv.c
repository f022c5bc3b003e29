/*
 * http_kv.c - GET, HEAD, PUT and DELETE of a key, and POST, which adds to a number.
 */
#include <stdio.h>

#include "common/config.h"
#include "common/integer.h"
#include "common/proto.h"
#include "http_kv.h"

#define BYTES "application/octet-stream"
#define FIELDS_MAX 128

/* ---- reads ---------------------------------------------------------------- */

static bool
matches(const HttpTag *tag, uint64_t version)
{
	return tag->match == MATCH_ANY || tag->version == version;
}

static Status
answer_value(HttpClient *k, const HttpHead *h, const HttpKv *q, const Entry *e)
{
	Client *c = &k->client;
	char fields[FIELDS_MAX];
	HttpAnswer a = { .code = 200, .type = BYTES, .fields = fields, .body = e->value, .cache = "no-cache" };
	uint64_t ttl = op_ttl_left(c, e->expire_ms);

	http_etag_field(e->version, fields);
	if (ttl != 0)
		snprintf(fields + strlen(fields), sizeof fields - HTTP_ETAG_FIELD_MAX, "Kvd-TTL-Ms: %llu\r\n",
				 (unsigned long long) ttl);
	if (q->match.match != MATCH_NOTHING && !matches(&q->match, e->version))
		return http_refuse(k, h, status_fail(ST_CONDITION_FAILED, "the value has another version"),
						   e->version);
	if (q->none_match.match != MATCH_NOTHING && matches(&q->none_match, e->version)) {
		a.code = 304;
		a.type = NULL;
		a.body = slice_of(NULL, 0);
	}
	return http_answer(&c->out, h, c->closing, &a);
}

static Status
read_once(HttpClient *k, const HttpHead *h, const HttpKv *q)
{
	Client *c = &k->client;
	Entry e = { 0 };
	Status st = op_begin_read(c, &q->terms.read);

	if (st == ST_OK)
		st = op_get(c, q->key, &e);
	if (st == ST_NOT_FOUND && q->match.match != MATCH_NOTHING)
		st = status_fail(ST_CONDITION_FAILED, "no such key");
	return st == ST_OK ? answer_value(k, h, q, &e) : http_refuse(k, h, st, 0);
}

static Status
read_key(HttpClient *k, const HttpHead *h, const HttpKv *q)
{
	Client *c = &k->client;
	size_t mark = c->out.len;
	Status again, st = read_once(k, h, q);

	if (st == ST_OK && op_read_again(c, mark, &again))
		st = again == ST_OK ? read_once(k, h, q) : http_refuse(k, h, again, 0);
	op_end_read(c);
	return st;
}

/* ---- writes --------------------------------------------------------------- */

/* What the answer to a write that is done tells. */
enum { TAG_DONE, TAG_CREATED, TAG_NUMBER };

/* Protocol.answer_write() */
Status
http_kv_answer(Client *c, const WriteOutcome *o)
{
	HttpClient *k = http_client(c);
	char fields[FIELDS_MAX] = "";
	HttpAnswer a = { .code = o->tag == TAG_CREATED ? 201 : 204, .fields = fields };
	char number[INTEGER_TEXT_MAX + 2];

	if (o->status == ST_NOT_FOUND) /* If-Match, and there is nothing */
		return http_refuse(k, k->asked, ST_CONDITION_FAILED, 0);
	if (o->status != ST_OK)
		return http_refuse(k, k->asked, o->status, o->found_version);
	if (o->version != 0 && k->asked->method != HTTP_DELETE)
		http_etag_field(o->version, fields);
	if (o->tag == TAG_NUMBER) {
		snprintf(number, sizeof number, "%lld", (long long) o->number);
		a.code = 200;
		a.type = HTTP_TEXT;
		a.body = slice_str(number);
	}
	return http_answer(&c->out, k->asked, c->closing, &a);
}

/* The condition of the request; `version` is memory for it. */
static void
set_condition(Op *op, const HttpKv *q, uint8_t version[8])
{
	if (q->none_match.match == MATCH_ANY) {
		op->condition = COND_ABSENT;
	} else if (q->match.match == MATCH_ANY) {
		op->condition = COND_PRESENT;
	} else if (q->match.match == MATCH_VERSION) {
		op->condition = COND_VERSION;
		put_u64(version, q->match.version);
		op->expected = slice_of(version, 8);
	}
}

static Status
add_write(HttpClient *k, const HttpHead *h, const HttpKv *q)
{
	uint8_t version[8], step[8];
	Op op = { .kind = OP_DELETE, .ttl_ms = q->ttl_ms, .key = op_key_in_place(q->key) };
	uint64_t tag = h->method == HTTP_POST             ? TAG_NUMBER
				   : q->none_match.match == MATCH_ANY ? TAG_CREATED
													  : TAG_DONE;

	if (h->method == HTTP_PUT) {
		op.kind = OP_PUT;
		op.value = k->value;
	} else if (h->method == HTTP_POST) {
		op.kind = OP_INCR;
		put_u64(step, (uint64_t) q->step);
		op.value = slice_of(step, sizeof step);
	}
	op.flags = q->ttl_ms != 0 ? OP_TTL : q->keep_ttl ? OP_KEEP_TTL : 0;
	set_condition(&op, q, version);
	KV_TRY(op_write_begin(&k->client, &q->terms.write));
	KV_TRY(op_write_add(&k->client, &op));
	return op_write_end(&k->client, &q->terms.write, tag);
}

/* k->value is what to store. */
static Status
write_key(HttpClient *k, const HttpHead *h, const HttpKv *q)
{
	Client *c = &k->client;
	Status st = add_write(k, h, q);

	if (st != ST_OK)
		return http_refuse(k, h, st, 0);
	k->asked = h;
	return op_write_commit(c, c->in_at == c->in.len && !c->closing);
}

/* ---- both ----------------------------------------------------------------- */

/* What refuses a write whatever its body is. */
static Status
check_write(const HttpHead *h)
{
	if (h->body > (uint64_t) config.max_value_size)
		return status_fail(ST_VALUE_TOO_LARGE,
						   "a value has at most %lld bytes (max_value_size), this one %llu",
						   (long long) config.max_value_size, (unsigned long long) h->body);
	return replstate_may_lead() ? ST_OK : ST_NOT_LEADER;
}

bool
http_kv_wants_body(HttpClient *k, const HttpHead *h)
{
	HttpKv q;

	return h->method == HTTP_PUT && http_kv_parse(h, &k->key, &q) == ST_OK && check_write(h) == ST_OK;
}

Status
http_kv(HttpClient *k, const HttpHead *h)
{
	static const int commands[] = { [HTTP_GET] = PROTO_GET,
									[HTTP_HEAD] = PROTO_GET,
									[HTTP_POST] = PROTO_INCR,
									[HTTP_PUT] = PROTO_PUT,
									[HTTP_DELETE] = PROTO_DELETE };
	bool reads = (1U << h->method & HTTP_READS) != 0;
	HttpKv q;
	Status st;

	count_command(commands[h->method]);
	st = http_kv_parse(h, &k->key, &q);
	if (st == ST_OK && !reads)
		st = check_write(h);
	if (st == ST_OK && h->method == HTTP_PUT && !k->has_value) /* it could not be stored a moment ago */
		st = status_fail(ST_BUSY, "leadership has just moved, try again");
	if (st == ST_OK && h->method == HTTP_PUT && q.is_short)
		st = http_short_body(k->value, &k->body, &q, &k->value);
	if (st != ST_OK)
		return http_refuse(k, h, st, 0);
	return reads ? read_key(k, h, &q) : write_key(k, h, &q);
}
