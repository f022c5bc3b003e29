/*
 * http_lease.c - /v1/lease: grant, renew, revoke, show and list leases. A backend.
 *
 * A *lease* deletes the keys that are attached to it unless its client renews it in time. This file translates between
 * HTTP and backend/lease.h. A lease belongs to one shard, so a request may name a key or a lock to reach the shard of
 * that key. The option `own` limits a list to one shard.
 */
#include "http_lease.h"

#include "backend/lease_page.h"
#include "backend/shards.h"
#include "common/escape.h"
#include "common/json.h"
#include "common/proto.h"

#define LEASE_PATH "/v1/lease"

typedef struct LeaseRequest {
	HttpTerms terms;
	/* The lease id in the path, or 0 if the path has none. */
	uint64_t id;
	uint64_t ttl_ms;
	/* The options key= and lock=, not decoded. They direct the request to the shard of that key or lock. */
	Slice key, lock;
	/* The decoded key of key=, or the key prefix of the lock of lock=. It is empty without these options. */
	Slice named;
	bool own;
	Buf *body;
} LeaseRequest;

static Status
take_ttl(void *q, Slice value)
{
	return http_duration(value, &((LeaseRequest *) q)->ttl_ms);
}

static Status
take_key(void *q, Slice value)
{
	((LeaseRequest *) q)->key = value;
	return value.len > 0 ? ST_OK : status_fail(ST_BAD_REQUEST, "key= needs a key");
}

static Status
take_lock(void *q, Slice value)
{
	((LeaseRequest *) q)->lock = value;
	return value.len > 0 ? ST_OK : status_fail(ST_BAD_REQUEST, "lock= needs the name of a lock");
}

static Status
take_own(void *q, Slice value)
{
	return http_flag(value, "own", &((LeaseRequest *) q)->own);
}

static const HttpOption options[] = {
	{ "ttl", HTTP_POSTS, take_ttl },
	{ "key", HTTP_READS | HTTP_WRITES, take_key },
	{ "lock", HTTP_READS | HTTP_WRITES, take_lock },
	{ "own", HTTP_READS, take_own },
};

static Status
parse_request(const HttpHead *h, LeaseRequest *q)
{
	/* This length includes the slash after the path. */
	size_t before = sizeof LEASE_PATH;

	KV_TRY(http_options(h, options, sizeof options / sizeof *options, q));
	if (h->path.len >= before)
		KV_TRY(lease_id_parse(slice_of(h->path.data + before, h->path.len - before), &q->id));
	if (q->terms.write.ack != ACK_QUORUM)
		return status_fail(ST_BAD_REQUEST, "ack is not an option of this request");
	if (q->key.len > 0 && q->lock.len > 0)
		return status_fail(ST_BAD_REQUEST, "use key or lock, not both");
	if (h->method == HTTP_DELETE && q->id == 0)
		return status_fail(ST_BAD_REQUEST, "name the lease to revoke: " LEASE_PATH "/ID");
	if (h->method == HTTP_POST && (q->id == 0) == (q->ttl_ms == 0))
		return status_fail(ST_BAD_REQUEST, "POST " LEASE_PATH "?ttl=TIME grants a lease, and POST " LEASE_PATH
										   "/ID renews one");
	return ST_OK;
}

/* Set q->named, which points into `decoded`. Returns WRONG_SHARD if the request names another shard's key or lock. */
static Status
check_shard(LeaseRequest *q, Buf *decoded)
{
	LockKey lock;

	if (q->key.len == 0 && q->lock.len == 0)
		return ST_OK;
	buf_clear(decoded);
	KV_TRY(http_decode_query(q->key.len > 0 ? q->key : q->lock, decoded));
	if (q->lock.len > 0) {
		KV_TRY(lock_key_make(&lock, slice_buf(decoded), 0, 0));
		KV_TRY(buf_set(decoded, lock_key_prefix(&lock)));
	}
	q->named = slice_buf(decoded);
	return op_check_keys(&q->named, 1, 1, 0);
}

Status
http_json_lease(Buf *b, const char *name, uint64_t id)
{
	KV_TRY(http_json_name(b, name));
	return buf_printf(b, "\"" LEASE_ID_FORMAT "\"", id);
}

/* Append the JSON object of a lease, without its closing brace. */
static Status
put_lease(Buf *b, const LeaseInfo *lease)
{
	const ShardInfo *shard = shards_self() != 0 ? shard_map_shard(shards_map(), shards_self()) : NULL;

	KV_TRY(http_json_element(b, '{'));
	KV_TRY(http_json_lease(b, "id", lease->id));
	KV_TRY(http_json_number(b, "ttl_ms", true, lease->ttl_ms));
	KV_TRY(http_json_number(b, "left_ms", true, lease->left_ms));
	KV_TRY(http_json_text(b, "user", lease->user));
	KV_TRY(http_json_name(b, "shard"));
	return shard != NULL ? escape_json(b, shard->name) : buf_append(b, "null", 4);
}

static Status
grant_or_renew(const LeaseRequest *q)
{
	LeaseRenewal renewal = { .id = q->id };
	LeaseInfo lease;
	uint64_t moves;

	if (q->id == 0) {
		KV_TRY(op_lease_grant(0, q->ttl_ms, q->terms.write.timeout_ms, &lease));
		renewal = (LeaseRenewal){ .id = lease.id, .ttl_ms = lease.ttl_ms };
	} else {
		KV_TRY(op_lease_renew(&renewal, 1, q->terms.write.timeout_ms, &moves));
	}
	if (renewal.status != ST_OK)
		return status_fail(renewal.status, "lease " LEASE_ID_FORMAT " %s", q->id,
						   renewal.status == ST_DENIED ? "belongs to another user"
													   : "has ended, or never existed");
	if (q->named.len > 0)
		KV_TRY(op_lease_follow(&renewal, q->named, q->terms.write.timeout_ms));
	KV_TRY(http_json_element(q->body, '{'));
	KV_TRY(http_json_lease(q->body, "id", renewal.id));
	KV_TRY(http_json_number(q->body, "ttl_ms", true, renewal.ttl_ms));
	return http_json_close(q->body, '}');
}

/* A ScanVisit that appends one key of the lease to the answer. */
static Status
put_key(Client *c, void *arg, const Entry *e, bool *stop)
{
	Buf *b = arg;

	(void) c;
	*stop = b->len >= HTTP_LIST_BYTES;
	if (*stop)
		return ST_OK;
	KV_TRY(http_json_element(b, '{'));
	KV_TRY(json_put_bytes(b, "key", op_key_given(e->key)));
	return http_json_close(b, '}');
}

/* An OpRead that builds the answer about one lease. */
static Status
show_lease(Client *c, void *arg)
{
	const LeaseRequest *q = arg;
	LeaseInfo lease;
	bool more;

	buf_clear(q->body);
	KV_TRY(op_lease_get(c, q->id, &lease));
	KV_TRY(put_lease(q->body, &lease));
	KV_TRY(http_json_open(q->body, "keys", '['));
	KV_TRY(op_lease_page_of_keys(c, q->id, slice_of(NULL, 0), put_key, q->body, &more));
	KV_TRY(http_json_close(q->body, ']'));
	KV_TRY(http_json_flag(q->body, "more", more));
	return http_json_close(q->body, '}');
}

/* A LeaseVisit that appends one lease to the list. */
static Status
put_listed(Client *c, void *arg, const LeaseInfo *lease, bool *stop)
{
	HttpList *l = arg;

	(void) c;
	*stop = http_list_is_full(l);
	if (*stop)
		return ST_OK;
	KV_TRY(put_lease(l->out, lease));
	return http_json_close(l->out, '}');
}

/* Reads this shard's list of leases. This implements HttpList.read. */
static Status
list_leases(Client *c, void *arg)
{
	HttpList *l = arg;

	return op_lease_page(c, 0, put_listed, l, &l->cut);
}

static Status
run_lease_request(HttpClient *k, const HttpHead *h, LeaseRequest *q)
{
	uint64_t version;

	KV_TRY(parse_request(h, q));
	KV_TRY(check_shard(q, &k->key));
	if (h->method == HTTP_POST)
		return grant_or_renew(q);
	if (h->method == HTTP_DELETE)
		return op_lease_revoke(q->id, q->terms.write.timeout_ms, &version);
	if (q->id != 0)
		return op_read_with(&k->client, &q->terms.read, show_lease, q);
	return http_list(k, h,
					 &(HttpList){ .name = "leases",
								  .options = &q->terms.read,
								  .own = q->own || q->key.len + q->lock.len > 0,
								  .read = list_leases });
}

Status
http_lease(HttpClient *k, const HttpHead *h)
{
	LeaseRequest q = { .body = &k->body };

	http_count(k, PROTO_LEASE);
	buf_clear(&k->body);
	return http_json_answer(k, h, run_lease_request(k, h, &q));
}
