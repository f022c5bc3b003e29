/*
 * http_lock.c - /v1/lock: take, release, show and list locks. A backend.
 *
 * This file translates between HTTP and the fair locks of backend/lock.h. Each contender has a key on a lease, so a
 * client that dies loses the lock when its lease expires. The keys form a queue, called "line" in the JSON, whose first
 * one holds the lock. `token` is the fencing token, which rises from holder to holder.
 */
#include "backend/lock.h"
#include "backend/value_size.h"
#include "common/config.h"
#include "common/duration.h"
#include "common/integer.h"
#include "common/json.h"
#include "common/proto.h"
#include "http_lease.h"

#define LOCK_PATH "/v1/lock"

typedef struct LockRequest {
	HttpTerms terms;
	/* The decoded name of the lock. For a list, it is the prefix of the names. */
	Slice name;
	bool lists, own;
	/* The option prefix=, not decoded. */
	Slice prefix;
	uint64_t lease, token, number, wait_ms;
	LockKey key;
	Buf *body;
} LockRequest;

static Status
take_lease(void *q, Slice value)
{
	return lease_id_parse(value, &((LockRequest *) q)->lease);
}

static Status
take_token(void *q, Slice value)
{
	return integer_parse_u64(value, &((LockRequest *) q)->token)
			   ? ST_OK
			   : status_fail(ST_BAD_REQUEST, "token must be a whole number");
}

static Status
take_number(void *arg, Slice value)
{
	LockRequest *q = arg;

	if (integer_parse_u64(value, &q->number) && q->number <= UINT32_MAX)
		return ST_OK;
	return status_fail(ST_BAD_REQUEST, "number must be from 0 to %u", UINT32_MAX);
}

/* Parse the option wait=. It is at most PROTO_DEADLINE_MS, because a forwarding node waits no longer for an answer. */
static Status
take_wait(void *arg, Slice value)
{
	LockRequest *q = arg;

	if (value.len > 0 && duration_parse(value, DURATION_NEEDS_UNIT, &q->wait_ms) == ST_OK && q->wait_ms > 0 &&
		q->wait_ms <= PROTO_DEADLINE_MS)
		return ST_OK;
	return status_fail(ST_BAD_REQUEST,
					   "wait must be a time from 1ms to %ds; repeat the request to wait longer",
					   PROTO_DEADLINE_MS / 1000);
}

static Status
take_prefix(void *q, Slice value)
{
	((LockRequest *) q)->prefix = value;
	return ST_OK;
}

static Status
take_own(void *q, Slice value)
{
	return http_flag(value, "own", &((LockRequest *) q)->own);
}

static const HttpOption options[] = {
	{ "lease", HTTP_WRITES, take_lease },
	{ "number", HTTP_WRITES, take_number },
	{ "token", HTTP_PUTS | HTTP_DELETES, take_token },
	{ "wait", HTTP_POSTS, take_wait },
	{ "prefix", HTTP_READS, take_prefix },
	{ "own", HTTP_READS, take_own },
};

static bool
is_read(const HttpHead *h)
{
	return (HTTP_READS >> h->method & 1) != 0;
}

/* Parse a request for /v1/lock into q. q->name points into `memory`. */
static Status
parse_request(const HttpHead *h, Buf *memory, LockRequest *q)
{
	/* This length includes the slash after the path. */
	size_t before = sizeof LOCK_PATH;

	KV_TRY(http_options(h, options, sizeof options / sizeof *options, q));
	q->lists = h->path.len < before;
	if (!is_read(h) && (q->lists || q->lease == 0))
		return status_fail(ST_BAD_REQUEST, "name the lock and your lease: " LOCK_PATH "/NAME?lease=ID");
	if (q->terms.write.ack != ACK_QUORUM || (!q->lists && (q->own || q->prefix.data != NULL)))
		return status_fail(ST_BAD_REQUEST,
						   "a request for one lock takes none of the options ack, own and prefix");
	buf_clear(memory);
	KV_TRY(q->lists ? http_decode_query(q->prefix, memory)
					: http_decode(slice_of(h->path.data + before, h->path.len - before), false, memory));
	q->name = slice_buf(memory);
	return q->lists ? ST_OK : lock_key_make(&q->key, q->name, q->lease, (uint32_t) q->number);
}

/* Append the JSON object of one entry in a lock's queue, without its closing brace. */
static Status
put_queue_entry(Buf *b, const LockPosition *position)
{
	KV_TRY(http_json_element(b, '{'));
	KV_TRY(json_put_bytes(b, "key", position->key));
	KV_TRY(http_json_lease(b, "lease", position->lease));
	return buf_printf(b, ",\"token\":\"%" PRIu64 "\"", position->token);
}

/* ---- reads */

/*
 * Append a lock and its queue as JSON. Once the buffer has `limit` bytes, further waiters are left out and *cut is set.
 */
static Status
put_lock(Buf *b, Slice name, const LockLine *line, Slice holder_value, size_t limit, bool *cut)
{
	size_t n, i;
	const LockPosition *position = lock_positions(line, &n);

	KV_TRY(http_json_element(b, '{'));
	KV_TRY(json_put_bytes(b, "name", name));
	KV_TRY(http_json_open(b, "line", '['));
	for (i = 0; i < n && (i == 0 || b->len < limit); i++) {
		KV_TRY(put_queue_entry(b, &position[i]));
		KV_TRY(buf_append(b, ",", 1));
		KV_TRY(json_put_bytes(b, "value", i == 0 ? holder_value : position[i].preview));
		KV_TRY(http_json_close(b, '}'));
	}
	*cut = i < n;
	KV_TRY(http_json_close(b, ']'));
	KV_TRY(http_json_number(b, "waiting", true, n - 1));
	return http_json_close(b, '}');
}

/* An OpRead that builds the answer about one lock. */
static Status
show_lock(Client *c, void *arg)
{
	const LockRequest *q = arg;
	LockLine line = { 0 };
	Entry e;
	bool cut;
	Status st = op_lock_holder(c, lock_key_prefix(&q->key), &line, &e);

	buf_clear(q->body);
	if (st == ST_OK)
		st = put_lock(q->body, q->name, &line, e.value, 6 * e.value.len + HTTP_LIST_BYTES, &cut);
	lock_line_free(&line);
	return st;
}

/* A LockVisit that appends one lock to the list. */
static Status
put_listed(void *arg, Slice name, const LockLine *line, bool *stop)
{
	HttpList *l = arg;
	size_t n;

	KV_TRY(
		put_lock(l->out, name, line, lock_positions(line, &n)->preview, l->from + HTTP_LIST_BYTES, &l->cut));
	*stop = http_list_is_full(l);
	return ST_OK;
}

/* Reads this shard's list of locks. This implements HttpList.read. */
static Status
list_locks(Client *c, void *arg)
{
	HttpList *l = arg;
	const LockRequest *q = l->arg;
	bool more = false;

	KV_TRY(op_lock_list(c, q->name, slice_of(NULL, 0), put_listed, l, &more));
	l->cut |= more;
	return ST_OK;
}

/* ---- writes */

static Status
check_write(const HttpHead *h)
{
	KV_TRY(value_size_check(h->body));
	return replstate_may_lead() ? ST_OK : ST_NOT_LEADER;
}

bool
http_lock_wants_body(HttpClient *k, const HttpHead *h, size_t *max)
{
	*max = (size_t) config.max_value_size;
	return (h->method == HTTP_POST || h->method == HTTP_PUT) && http_forward_wants_body(k, h, check_write(h));
}

static Status
acquire_lock(Client *c, const LockRequest *q, LockWaiter *w)
{
	Status st;

	if (q->wait_ms == 0)
		return op_lock_try(c, w);
	/* Join before the timeout is set, so that a short wait does not limit the time for this write. */
	KV_TRY(op_lock_join(c, w));
	w->write.timeout_ms = (int) q->wait_ms;
	st = w->holds ? ST_OK : op_lock_acquire(c, w);
	return st == ST_TIMEOUT ? ST_CONDITION_FAILED : st;
}

static Status
change_lock(HttpClient *k, const HttpHead *h, const LockRequest *q)
{
	LockWaiter w = { .prefix = lock_key_prefix(&q->key),
					 .key = lock_key_whole(&q->key),
					 .lease = q->lease,
					 .write = q->terms.write,
					 .token = q->token };

	KV_TRY(check_write(h));
	if (h->method == HTTP_DELETE)
		return op_lock_release(&k->client, &w);
	/* The body was skipped because this node did not lead when the request arrived. */
	if (!k->has_value)
		return status_fail(ST_BUSY, "leadership has just moved, try again");
	w.value = k->value;
	KV_TRY(h->method == HTTP_PUT ? op_lock_proclaim(&k->client, &w) : acquire_lock(&k->client, q, &w));
	KV_TRY(put_queue_entry(q->body, &(LockPosition){ .key = w.key, .lease = w.lease, .token = w.token }));
	return http_json_close(q->body, '}');
}

static Status
run_lock_request(HttpClient *k, const HttpHead *h, LockRequest *q)
{
	KV_TRY(parse_request(h, &k->key, q));
	if (!is_read(h))
		return change_lock(k, h, q);
	if (!q->lists)
		return op_read_with(&k->client, &q->terms.read, show_lock, q);
	return http_list(
		k, h,
		&(HttpList){
			.name = "locks", .options = &q->terms.read, .own = q->own, .read = list_locks, .arg = q });
}

Status
http_lock(HttpClient *k, const HttpHead *h)
{
	LockRequest q = { .body = &k->body };

	http_count(k, PROTO_LOCK);
	buf_clear(&k->body);
	return http_json_answer(k, h, run_lock_request(k, h, &q));
}
