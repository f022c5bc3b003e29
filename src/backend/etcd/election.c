/*
 * election.c - etcd's services Lock and Election (election.h).
 *
 * Each contender puts a key NAME/LEASE on its lease. These keys form a queue, and the one that was created first holds
 * the lock or leads. The others wait for their predecessor. etcd's Go client uses the same recipe on plain keys, so
 * both kinds of clients exclude each other.
 */
#include "election.h"

#include "backend/value_size.h"
#include "common/kv_assert.h"
#include "storage/kvstore.h"

/* The TTL of the lease that a contender gets if it brings none. As in etcd, that lease is never renewed. */
#define OWN_LEASE_MS 60000

/* ---- the keys of one name */

static Status
line_open(Line *line, Slice name)
{
	KV_TRY(buf_set(&line->start, name));
	KV_TRY(buf_append(&line->start, "/", 1));
	KV_TRY(buf_set(&line->end, name));
	/* '0' is the byte after the slash, so this ends the range of the prefix. */
	return buf_append(&line->end, "0", 1);
}

static Keys
line_keys(const Line *line)
{
	return (Keys){ slice_buf(&line->start), slice_buf(&line->end) };
}

static void
line_free(Line *line)
{
	buf_free(&line->start);
	buf_free(&line->end);
}

typedef struct Search {
	/* The search is for the last key created before this revision. With 0, it is for the oldest key of all. */
	uint64_t before;
	/* The creation revision of the key that was found, or 0 if there is none. */
	uint64_t created;
	/* This buffer gets the internal key that was found. */
	Buf *key;
} Search;

static Status
consider_candidate(Client *c, void *arg, const Entry *e, bool *stop)
{
	Search *s = arg;
	uint64_t created = entry_created(e);

	(void) c;
	*stop = false;
	if (s->before != 0 ? created >= s->before || created < s->created
					   : s->created != 0 && created >= s->created)
		return ST_OK;
	s->created = created;
	return buf_set(s->key, e->key);
}

/*
 * Read the oldest key of the queue, which is the leader's. Returns NOT_FOUND if there is none. REQUIRES an open read.
 */
static Status
find_leader(Client *c, const Line *line, Entry *out)
{
	Buf key = { 0 };
	Search s = { .key = &key };
	Status st = keys_walk(c, line_keys(line), false, consider_candidate, &s);

	KV_DEBUG_ASSERT(kvstore_is_reading());
	if (st == ST_OK)
		st = s.created != 0 ? keys_get(c, op_key_given(slice_buf(&key)), true, out) : ST_NOT_FOUND;
	buf_free(&key);
	return st;
}

/*
 * Write one key, on the condition that it has the creation revision `created`, or is absent if that is 0. This suspends
 * the call.
 */
static Status
write_key(Call *call, Op op, uint64_t created, uint64_t lease)
{
	uint8_t expected[8];

	put_u64(expected, created);
	op.condition = created != 0 ? COND_CREATED : COND_ABSENT;
	op.expected = slice_of(expected, created != 0 ? sizeof expected : 0);
	if (lease != 0)
		op_set_lease(&op, lease);
	KV_TRY(call_write_begin(call, 1, op.key.len + op.value.len));
	KV_TRY(op_key_copy(op.key, &call->client->key, &op.key));
	KV_TRY(op_write_add(call->client, &op));
	return call_write_end(call, NULL);
}

/* ---- Lock and Campaign */

static bool
is_campaign(const Call *call)
{
	return call->method->request_type == &pb_campaign_request;
}

static Slice
own_key(const ContestState *s)
{
	return op_key_given(slice_buf(&s->key));
}

static void
stop_waiting(ContestState *s)
{
	if (s->ahead_created == 0)
		return;
	wait_remove(interest_key(slice_buf(&s->key)));
	wait_remove(interest_key(slice_buf(&s->ahead)));
	s->ahead_created = 0;
}

static Status
name_key(ContestState *s, uint64_t lease)
{
	static const uint8_t space = KEYSPACE_USER;

	s->lease = lease;
	KV_TRY(buf_append(&s->key, &space, 1));
	KV_TRY(buf_append_slice(&s->key, slice_buf(&s->line.start)));
	return buf_printf(&s->key, "%s%llx", (int64_t) lease < 0 ? "-" : "",
					  (unsigned long long) ((int64_t) lease < 0 ? -lease : lease));
}

/*
 * Decodes a Lock or Campaign request. The id of a contender's own lease is drawn once, and added to the request. A call
 * that starts again, perhaps at another leader, then renews that lease and finds its key, instead of waiting behind it.
 */
static Status
decode_contest(Call *call, LockRequest *q, uint64_t *own_lease)
{
	Buf field = { 0 };
	PbWriter w = { &field, ST_OK };
	IdRequest own;
	Status st;

	KV_TRY(etcd_request(call, q));
	KV_TRY(pb_decode(&pb_own_lease, call->request, &own));
	*own_lease = (uint64_t) own.id;
	if (q->lease != 0 || own.id != 0)
		return ST_OK;
	KV_TRY(op_lease_draw_id(own_lease));
	pb_put_number(&w, CONTEST_OWN_LEASE, *own_lease);
	st = w.status == ST_OK ? call_extend_request(call, slice_buf(&field)) : w.status;
	buf_free(&field);
	KV_TRY(st);
	return etcd_request(call, q);
}

/*
 * Check the permissions, and set the contender's key. If the request has no lease, this suspends the call to grant one.
 */
static Status
begin_contest(Call *call, ContestState *s, const LockRequest *q, uint64_t own_lease)
{
	if (call->written != 0) {
		KV_TRY(op_lease_refusal(&call->lease));
		KV_TRY(name_key(s, call->lease.id));
		/* The next write of this call is that of the key. */
		return call_wait(call, 0, 0);
	}
	KV_TRY(line_open(&s->line, q->name));
	KV_TRY(keys_check_permissions(call->client, line_keys(&s->line), PERM_READ_WRITE, "lock"));
	if (q->lease != 0)
		return name_key(s, (uint64_t) q->lease);
	return call_change_lease(call, LEASE_GRANT, own_lease, OWN_LEASE_MS);
}

/*
 * Reply that the contender holds the lock or leads. This fails if its lease has ended, because the key of such a lease
 * stays for a moment but holds nothing.
 */
static Status
answer_contest(Call *call, ContestState *s, const LockRequest *q)
{
	LeaseInfo lease;
	PbWriter w;
	size_t begun;

	KV_TRY(op_lease_get(call->client, s->lease, &lease));
	KV_TRY(reply_begin(call, history_now().revision, &w));
	s->entered = false;
	if (!is_campaign(call)) {
		pb_put_bytes(&w, LOCK_KEY, own_key(s));
		return reply_end(call, &w);
	}
	begun = pb_begin(&w, CAMPAIGN_LEADER, 0);
	pb_put_bytes(&w, LEADER_KEY_NAME, q->name);
	pb_put_bytes(&w, LEADER_KEY_KEY, own_key(s));
	pb_put_number(&w, LEADER_KEY_REV, s->created);
	pb_put_number(&w, LEADER_KEY_LEASE, s->lease);
	pb_end(&w, begun);
	return reply_end(call, &w);
}

/*
 * Reply if no older key is in the queue, and otherwise suspend until the key ahead changes. REQUIRES a read that shows
 * the contender's key.
 */
static Status
wait_until_first(Call *call, ContestState *s, const LockRequest *q)
{
	Search search = { .before = s->created, .key = &s->ahead };
	Entry e;

	KV_DEBUG_ASSERT(kvstore_is_reading());
	if (s->ahead_created != 0) {
		Status st = keys_get(call->client, op_key_given(slice_buf(&s->ahead)), false, &e);

		if (st == ST_OK && entry_created(&e) == s->ahead_created)
			return call_wait(call, WAIT_FOREVER, 0);
		if (st != ST_OK && st != ST_NOT_FOUND)
			return st;
	}
	stop_waiting(s);
	KV_TRY(keys_walk(call->client, line_keys(&s->line), false, consider_candidate, &search));
	if (search.created == 0)
		return answer_contest(call, s, q);
	s->ahead_created = search.created;
	wait_add(interest_key(slice_buf(&s->key)));
	wait_add(interest_key(slice_buf(&s->ahead)));
	/* Check again at once, now that no change can be missed. */
	return call_wait(call, 0, 0);
}

Status
step_contest(Call *call)
{
	ContestState *s = call->state;
	uint64_t own_lease;
	LockRequest q;
	Entry e;
	Status st;

	KV_TRY(decode_contest(call, &q, &own_lease));
	if (s->key.len == 0)
		KV_TRY(value_size_check(q.value.len));
	/* The key may be that of a contender that has just given up. */
	if (call->written == 0 && s->created == 0)
		KV_TRY(call_await_last_writes(call));
	if (call->written == 0)
		KV_TRY(call_read(call, CALL_READ_LEADER));
	if (s->key.len == 0)
		KV_TRY(begin_contest(call, s, &q, own_lease));
	st = keys_get(call->client, own_key(s), true, &e);
	if (st != ST_OK && st != ST_NOT_FOUND)
		return st;
	if (s->created == 0 && call->written == 0 &&
		(st == ST_NOT_FOUND || (is_campaign(call) && !slice_eq(e.value, q.value)))) {
		Op put = { .kind = OP_PUT, .key = own_key(s), .value = q.value };

		s->entered = true;
		return write_key(call, put, st == ST_OK ? entry_created(&e) : 0, s->lease);
	}
	if (st == ST_NOT_FOUND || (s->created != 0 && entry_created(&e) != s->created))
		return status_fail(ST_LEASE_GONE, "the contender's key was deleted while it waited");
	s->entered = true;
	s->created = entry_created(&e);
	return wait_until_first(call, s, &q);
}

void
end_contest(Call *call)
{
	ContestState *s = call->state;

	stop_waiting(s);
	if (call->cancelled && s->entered)
		call_write_last(call, &(Op){ .kind = OP_DELETE, .key = slice_buf(&s->key) },
						"a client gave up waiting for a lock, but its key stays until its lease ends");
	line_free(&s->line);
	buf_free(&s->key);
	buf_free(&s->ahead);
}

/* ---- Unlock, Proclaim and Resign */

/*
 * Make this write if the key exists with the creation revision *created, or with any if `created` is NULL. Otherwise
 * *found is set to false.
 */
static Status
change_key(Call *call, Op op, const int64_t *created, bool *found)
{
	Entry e;
	Status st;

	*found = true;
	if (op.key.len == 0)
		return etcd_fail(call, ETCD_EMPTY_KEY);
	if (call->written != 0)
		return reply_header(call, call->written);
	KV_TRY(keys_check_permissions(call->client, (Keys){ .key = op.key }, PERM_READ_WRITE, "lock"));
	KV_TRY(call_read(call, CALL_READ_LEADER));
	st = keys_get(call->client, op.key, false, &e);
	if (st == ST_OK && (created == NULL || (uint64_t) *created == entry_created(&e)))
		return write_key(call, op, entry_created(&e), 0);
	*found = false;
	return st == ST_NOT_FOUND ? ST_OK : st;
}

static Status
delete_key(Call *call, Slice key, const int64_t *created)
{
	bool found;

	KV_TRY(change_key(call, (Op){ .kind = OP_DELETE, .key = key }, created, &found));
	return found ? ST_OK : reply_header(call, op_read_revision(call->client));
}

Status
step_unlock(Call *call)
{
	LockRequest q;

	KV_TRY(etcd_request(call, &q));
	return delete_key(call, q.key, NULL);
}

static Status
decode_with_leader(Call *call, LockRequest *q, LockRequest *leader)
{
	KV_TRY(etcd_request(call, q));
	KV_TRY(pb_decode(&pb_leader_key, q->leader, leader));
	return q->leader.data == NULL ? etcd_fail(call, ETCD_LEADER_MISSING) : ST_OK;
}

/* Runs Proclaim, which changes the value of an election's leader. The key stays on its lease. */
Status
step_proclaim(Call *call)
{
	Op put = { .kind = OP_PUT, .flags = OP_COUNTED | OP_KEEP_TTL };
	LockRequest q, leader;
	bool found;

	KV_TRY(decode_with_leader(call, &q, &leader));
	if (call->written == 0)
		KV_TRY(value_size_check(q.value.len));
	put.key = leader.key;
	put.value = q.value;
	KV_TRY(change_key(call, put, &leader.rev, &found));
	return found ? ST_OK : etcd_fail(call, ETCD_NOT_ELECTED);
}

Status
step_resign(Call *call)
{
	LockRequest q, leader;

	KV_TRY(decode_with_leader(call, &q, &leader));
	return delete_key(call, leader.key, &leader.rev);
}

/* ---- Leader and Observe */

/* REQUIRES a read. Reply with the leader's key, unless there is none, or it was sent last. */
static Status
tell_leader(Call *call, ObserveState *s, uint64_t revision)
{
	PbWriter w;
	Entry e;
	Status st = find_leader(call->client, &s->line, &e);

	KV_DEBUG_ASSERT(kvstore_is_reading());
	if (st != ST_OK || e.version == s->told)
		return st == ST_NOT_FOUND ? ST_OK : st;
	s->told = e.version;
	KV_TRY(reply_begin(call, revision, &w));
	put_key_value(&w, LEADER_KV, &e, true);
	return reply_end(call, &w);
}

static Status
tell_current_leader(Call *call, ObserveState *s, CallRead how)
{
	LockRequest q;

	KV_TRY(etcd_request(call, &q));
	KV_TRY(line_open(&s->line, q.name));
	if (how == CALL_READ_CONFIRMED) {
		KV_TRY(keys_check_permissions(call->client, line_keys(&s->line), PERM_READ, "read"));
		KV_TRY(call_mark_history(call));
	}
	KV_TRY(call_read(call, how));
	return tell_leader(call, s, op_read_revision(call->client));
}

Status
step_leader(Call *call)
{
	ObserveState *s = call->state;

	KV_TRY(tell_current_leader(call, s, CALL_READ_LEADER));
	return s->told != 0 ? ST_OK : etcd_fail(call, ETCD_NOBODY_ELECTED);
}

static Status
begin_observing(Call *call, ObserveState *s)
{
	WatchOptions o = { .flags = FEED_KEYS_ONLY, .shards = WATCH_WHOLE, .future = true };

	KV_TRY(tell_current_leader(call, s, CALL_READ_CONFIRMED));
	o.cursor = call->client->snapshot.at;
	op_end_read(call->client);
	KV_TRY(watch_open(&o, &s->watch));
	return watch_add(s->watch,
					 &(FeedRange){ .start = slice_buf(&s->line.start), .end = slice_buf(&s->line.end) });
}

static Status
collect_revision(void *arg, const Event *e)
{
	return e->first ? buf_append(arg, &e->revision, sizeof e->revision) : ST_OK;
}

/* Runs Observe. It reads the election's keys as of each change, so it leaves out no proclamation. */
Status
step_observe(Call *call)
{
	ObserveState *s = call->state;
	FeedPage page;

	if (s->watch == NULL)
		KV_TRY(begin_observing(call, s));
	if (s->at == s->revisions.buf.len && call_has_room(call)) {
		s->at = s->revisions.buf.len = 0;
		KV_TRY(watch_read(call->client, s->watch, collect_revision, &s->revisions.buf, &page));
		s->more = page.more;
	}
	while (s->at < s->revisions.buf.len && call_has_room(call) && !call_should_pause(call)) {
		uint64_t revision;

		memcpy(&revision, s->revisions.buf.data + s->at, sizeof revision);
		s->at += sizeof revision;
		/* A compaction may have come between the change and this check. */
		if (revision < watch_floor())
			revision = watch_floor();
		KV_TRY(keys_begin_past(call->client, revision));
		KV_TRY(tell_leader(call, s, revision));
		s->more = true;
	}
	if (!call_has_room(call))
		watch_suspend(s->watch);
	return call_wait(call,
					 call_has_room(call) && (s->more || s->at < s->revisions.buf.len) ? 0 : WAIT_FOREVER, 0);
}

void
end_observe(Call *call)
{
	ObserveState *s = call->state;

	watch_close(s->watch);
	buf_free(&s->revisions.buf);
	line_free(&s->line);
}
