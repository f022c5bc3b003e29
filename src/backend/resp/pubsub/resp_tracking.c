/*
 * resp_tracking.c - which keys a client may have cached, and their invalidations. A backend.
 *
 * With CLIENT TRACKING, a client caches what it reads, and relies on being told of each change. So a key is watched in
 * the log from before it is read (resp_tracking.h). A needless invalidation costs only a read, while a missed one
 * leaves a stale value. So in doubt, or when too many keys are tracked, the key or the whole cache is invalidated.
 */
#include "resp_tracking.h"

#include <stdlib.h>

#include "backend/shards.h"
#include "common/integer.h"
#include "common/kv_assert.h"
#include "resp_answer.h"
#include "resp_commands.h"
#include "launcher/resp_encodings.h"
#include "resp_feed.h"
#include "cluster/resp_forward.h"
#include "cluster/resp_length.h"
#include "resp_mailbox.h"
#include "resp_multi.h"
#include "resp_roster.h"
#include "resp_source.h"
#include "resp_subscribe.h"
#include "storage/wait.h"

/*
 * The limits on the keys that one client tracks. A client that reads more has everything invalidated, and begins again.
 */
#define KEYS_MAX 60000
#define KEY_BYTES_MAX ((size_t) 16 << 20)

/* An entry of RespTracking.keys. */
typedef struct TrackedKey {
	Slice entry;
	/* With Remote.times_expiry, the log time at which the key expires. It is 0 if none is known. */
	uint64_t deadline;
} TrackedKey;

static Slice
slice_at(const KeyTable *t, size_t i)
{
	return *(const Slice *) key_table_at(t, i);
}

/* The client's key in an entry of RespTracking.keys or .changed. */
static Slice
name_of(Slice entry)
{
	return slice_of(entry.data + 1, entry.len - 1);
}

static FeedRange
range_of(Slice entry)
{
	return (FeedRange){ .space = entry.data[0], .start = name_of(entry), .single = true };
}

static bool
may_read(Slice key)
{
	return permissions_name(key, PERM_READ, "this key") == ST_OK;
}

/* ---- on and off */

/* Notes an event of another shard, and returns true if the client has invalidations to get (Remote.invalidate()). */
static bool
take_remote_event(RespClient *k, const Event *e)
{
	resp_tracking_event(k, e);
	return k->tracking->all_changed || k->tracking->changed.n > 0;
}

/* An EventVisit for the events that have waited until the client's own writes are known (Remote.defers). */
static Status
take_deferred_event(void *client, const Event *e)
{
	resp_tracking_event(client, e);
	return ST_OK;
}

/* A FeedRangeVisit that watches a range on this shard and on the others. */
static Status
watch_range(void *client, const FeedRange *range)
{
	remote_add(&((RespClient *) client)->tracking->remote, range);
	return resp_feed_add(client, range);
}

Status
resp_tracking_begin(RespClient *k, const TrackingOptions *o)
{
	struct RespTracking *t = k->tracking;

	KV_TRY(permissions_login_valid());
	if (t == NULL) {
		t = k->tracking = calloc(1, sizeof *t);
		if (t == NULL)
			return status_fail(ST_OUT_OF_MEMORY, "no memory for tracking");
		t->prefixes.entry_size = t->changed.entry_size = sizeof(Slice);
		t->keys.entry_size = sizeof(TrackedKey);
		t->unawaited.names.entry_size = sizeof(Slice);
		t->remote = (Remote){ .client = k,
							  .invalidate = take_remote_event,
							  .times_expiry = change_source()->is_polled && !o->bcast };
		t->shard_table = shard_number();
		t->permissions_number = my_client->permissions.number;
		memcpy(t->user, identity()->user, sizeof t->user);
	}
	KV_TRY(resp_feed_open(k, false));
	t->o = *o;
	/* At a gateway, the event of a write may come before the answer that says whose write it was. */
	t->remote.defers = o->noloop && change_source()->is_polled;
	k->client.own.keeps_recent = o->noloop || k->router.from_node;
	t->broken = false;
	return ST_OK;
}

/* Visits the prefix's range in each database, because Redis tracks key names whatever their database is. */
static Status
visit_prefix(RespClient *k, Slice prefix, FeedRangeVisit visit)
{
	for (int database = 0; database < RESP_DATABASES; database++)
		KV_TRY(resp_visit_prefix(resp_space(database), prefix, false, visit, k));
	return ST_OK;
}

Status
resp_tracking_add_prefix(RespClient *k, Slice prefix)
{
	if (key_table_find(&k->tracking->prefixes, prefix) != NULL)
		return ST_OK;
	if (key_table_entry(&k->tracking->prefixes, prefix) == NULL)
		return ST_OUT_OF_MEMORY;
	return visit_prefix(k, prefix, watch_range);
}

Status
resp_tracking_watch(RespClient *k)
{
	const struct RespTracking *t = k->tracking;

	for (size_t i = 0; t != NULL && i < t->prefixes.n; i++)
		KV_TRY(visit_prefix(k, slice_at(&t->prefixes, i), resp_feed_add));
	for (size_t i = 0; t != NULL && i < t->keys.n; i++) {
		FeedRange range = range_of(slice_at(&t->keys, i));

		KV_TRY(resp_feed_add(k, &range));
	}
	return ST_OK;
}

void
resp_tracking_end(RespClient *k)
{
	struct RespTracking *t = k->tracking;

	if (t == NULL)
		return;
	key_table_free(&t->prefixes);
	key_table_free(&t->keys);
	key_table_free(&t->changed);
	key_table_free(&t->unawaited.names);
	buf_free(&t->scratch);
	remote_end(&t->remote);
	free(t);
	k->tracking = NULL;
	k->client.withholds = 0;
	k->tracks_script = k->read_unnamed = false;
	resp_feed_outdate(k);
}

/* ---- reads */

/*
 * Builds the table entry for a key in RespTracking.scratch. If memory is short, the result is empty, and everything is
 * invalidated.
 */
static Slice
make_entry(struct RespTracking *t, uint8_t space, Slice key)
{
	if (buf_set(&t->scratch, slice_of(&space, 1)) == ST_OK && buf_append_slice(&t->scratch, key) == ST_OK)
		return slice_buf(&t->scratch);
	t->all_changed = true;
	return slice_of(NULL, 0);
}

static void
record_change(struct RespTracking *t, Slice entry)
{
	if (!t->all_changed && key_table_entry(&t->changed, entry) == NULL)
		t->all_changed = true;
}

static bool
watch_key(RespClient *k, Slice entry)
{
	struct RespTracking *t = k->tracking;
	FeedRange range = range_of(entry);
	void *added;

	if (key_table_find(&t->keys, entry) != NULL)
		return true;
	if (t->keys.n == KEYS_MAX || t->keys.n >= resp_tracked_keys_max() || t->keys.key_bytes > KEY_BYTES_MAX)
		return false;
	t->databases |= UINT32_C(1) << (range.space - KEYSPACE_USER);
	added = key_table_entry(&t->keys, entry);
	if (added != NULL && t->remote.times_expiry)
		remote_ask_deadline(&t->remote, entry);
	if (added == NULL || watch_range(k, &range) == ST_OK)
		return added != NULL;
	key_table_remove(&t->keys, added);
	return false;
}

static void
track_key(RespClient *k, int database, Slice key)
{
	struct RespTracking *t = k->tracking;
	Slice entry = make_entry(t, resp_space(database), key);

	if (t->all_changed || resp_check_key(key) != ST_OK)
		return;
	/* Another shard's events may not come here, and a refused read must not reveal when its key changes. */
	if (!may_read(key) || (!remote_covers(&t->remote) && !change_source()->has_key(key, database)))
		record_change(t, entry);
	else if (!t->o.bcast && !watch_key(k, entry))
		t->all_changed = true;
}

bool
resp_runs_script(const RespCommand *c)
{
	return c->keys.find != NULL && strcmp(c->group, "scripting") == 0;
}

/* The named keys of a script stand for what it reads, because a key has to be watched before it is read. */
static bool
is_tracked(const RespCommand *c)
{
	return (c->flags & RESP_READ) != 0 || resp_runs_script(c);
}

/* Returns true if the client may cache the answer to this command, as far as OPTIN and OPTOUT allow. */
static bool
may_cache(const RespClient *k, const RespCommand *c)
{
	const TrackingOptions *o = &k->tracking->o;
	bool caching = k->batch.caching_end == k->client.in_at;

	return is_tracked(c) && (o->optin ? caching : !o->optout || !caching);
}

/* A QueuedVisit that watches the keys which the request will read. */
static void
track_request(RespClient *k, const RespRequest *r, int database)
{
	struct RespTracking *t = k->tracking;
	RespKeys keys = resp_keys(r);

	if (!may_cache(k, r->command))
		return;
	for (size_t i = 0; i < keys.span; i += keys.step)
		track_key(k, database, keys.first[i]);
	k->tracks_script |= !t->o.bcast && resp_runs_script(r->command);
	if (t->all_changed || t->changed.n > 0 || k->tracks_script)
		resp_feed_hurry(k);
}

/*
 * Returns true if this command uses up a CLIENT CACHING. As in Redis, that outlasts other CLIENT commands, and covers a
 * whole MULTI.
 */
static bool
uses_up_caching(const RespClient *k, const RespCommand *c)
{
	if (resp_queueing(k))
		return (c->flags & RESP_EXECUTES) != 0 || resp_command_is(c, "discard");
	return (c->flags & RESP_QUEUES) == 0 && strncmp(c->name, "client|", 7) != 0;
}

/* A QueuedVisit that lets a read wait for the events of the client's earlier writes to its keys. */
static void
admit_read(RespClient *k, const RespRequest *r, int database)
{
	if (may_cache(k, r->command))
		resp_barrier_record_read(k, r, database);
}

void
resp_tracking_admit(RespClient *k, const RespRequest *r)
{
	k->tracking->barrier.requests++;
	if (k->tracking->caching && uses_up_caching(k, r->command)) {
		k->tracking->caching = false;
		k->batch.caching_end = k->client.in_at;
	}
	if (change_source()->is_polled)
		resp_visit_running(k, r, admit_read);
}

static void
record_write(RespClient *k, const RespCommand *c)
{
	if ((c->flags & (RESP_EXECUTES | RESP_WRITE | RESP_ATOMIC)) != 0)
		k->tracking->wrote_at_leader |= route_to_leader(&k->router, false);
}

Status
resp_tracking_before_block(RespClient *k, const RespRequest *r)
{
	if (k->tracking == NULL)
		return ST_OK;
	KV_TRY(resp_tracking_learn_writes(k));
	record_write(k, r->command);
	return ST_OK;
}

Status
resp_tracking_request(RespClient *k, const RespRequest *r)
{
	bool exec = (r->command->flags & RESP_EXECUTES) != 0;

	if (resp_queueing(k) && !exec)
		return ST_OK;
	if ((r->command->flags & RESP_BLOCKS) == 0)
		record_write(k, r->command);
	/* A read waits for earlier writes anyway. If they are committed first, the watch need not report them. */
	if ((exec || is_tracked(r->command)) && op_writes_wait(&k->client))
		KV_TRY(resp_commit(k));
	(void) permissions_refresh();
	resp_visit_running(k, r, track_request);
	resp_barrier_record_request(k, r);
	return ST_OK;
}

/* ---- changes */

Status
resp_ask_own_writes_within(RespClient *k, int timeout_ms, OwnWrites *own, uint64_t *newest)
{
	const Slice request = slice_str("*2\r\n$3\r\nKVD\r\n$7\r\nWRITTEN\r\n");
	Slice answer;
	int64_t n, version, ops;

	own->n = 0;
	KV_TRY(resp_ask_leader_within(k, request, timeout_ms, &answer));
	if (answer.data[0] != '*' || !resp_take_number(&answer, &n))
		return ST_PROTOCOL;
	while (resp_take_number(&answer, &version) && resp_take_number(&answer, &ops)) {
		if (newest != NULL && (uint64_t) version > *newest)
			*newest = (uint64_t) version;
		if (ops == 0 || own->n == OWN_WRITES_MAX)
			continue;
		own->record[own->n].version = (uint64_t) version;
		own->record[own->n++].ops = (uint32_t) ops;
	}
	return ST_OK;
}

Status
resp_ask_own_writes(RespClient *k, OwnWrites *own, uint64_t *newest)
{
	return resp_ask_own_writes_within(k, RESP_PATIENCE_MS, own, newest);
}

Status
resp_tracking_learn_writes(RespClient *k)
{
	struct RespTracking *t = k->tracking;

	KV_DEBUG_ASSERT(!op_writes_wait(&k->client));
	if (t == NULL || !t->wrote_at_leader)
		return ST_OK;
	t->wrote_at_leader = t->o.noloop && resp_ask_own_writes(k, &t->own, NULL) == ST_PARKED;
	return t->wrote_at_leader ? ST_PARKED : ST_OK;
}

/* Marks the keys whose deadlines have come as changed, and waits for the next deadline. */
static void
expire_keys(struct RespTracking *t)
{
	uint64_t next = 0;

	if (t->remote.due == 0 || t->remote.due > t->remote.time)
		return;
	for (size_t i = 0; i < t->keys.n; i++) {
		const TrackedKey *key = key_table_at(&t->keys, i);

		if (key->deadline > t->remote.time)
			next = next == 0 ? key->deadline : min_u64(next, key->deadline);
		else if (key->deadline != 0)
			record_change(t, key->entry);
	}
	remote_set_due(&t->remote, next);
}

void
resp_tracking_prepare(RespClient *k)
{
	struct RespTracking *t = k->tracking;

	if (t == NULL)
		return;
	t->all_changed |= remote_deliver(&t->remote, take_deferred_event, k) != ST_OK;
	t->all_changed |= remote_look(&t->remote) != ST_OK;
	expire_keys(t);
	/* The client may have cached keys that have left this shard, or of which it may not be told any more. */
	t->all_changed |=
		(t->shard_table != shard_number() && !remote_covers(&t->remote)) ||
		(!permissions_on_all(PERM_READ) &&
		 (t->permissions_number != my_client->permissions.number || strcmp(t->user, identity()->user) != 0));
	t->shard_table = shard_number();
	t->permissions_number = my_client->permissions.number;
	memcpy(t->user, identity()->user, sizeof t->user);
	if (t->o.noloop && !route_to_leader(&k->router, false))
		own_writes_list(&t->own);
}

/* Returns the index of the tracked prefix with which the key begins, or the number of prefixes if there is none. */
static size_t
prefix_of(const struct RespTracking *t, Slice key)
{
	size_t i = 0;

	while (i < t->prefixes.n && !slice_has_prefix(key, slice_at(&t->prefixes, i)))
		i++;
	return i;
}

/* Returns true if invalidations are yet to be sent, so that the client still caches those keys. */
static bool
has_unsent(const struct RespTracking *t)
{
	return t->all_changed || t->changed.n > 0;
}

bool
resp_tracking_tells_own_writes(const RespClient *k)
{
	const struct RespTracking *t = k->tracking;

	return !t->o.noloop && (k->version == 3 || t->o.redirect != 0) &&
		   (t->keys.n > 0 || t->prefixes.n > 0 || has_unsent(t) || k->tracks_script);
}

/* COPY and MOVE write into another database than the selected one. */
bool
resp_tracking_has_name(RespClient *k, Slice key)
{
	struct RespTracking *t = k->tracking;

	for (int database = 0; t->databases >> database != 0; database++) {
		Slice entry = make_entry(t, resp_space(database), key);

		if (t->all_changed || key_table_find(&t->keys, entry) != NULL)
			return true;
	}
	return has_unsent(t) || k->tracks_script || prefix_of(t, key) < t->prefixes.n;
}

static void
record_deadline(struct RespTracking *t, const Event *e)
{
	Slice entry = make_entry(t, e->space, e->key);
	TrackedKey *key = t->all_changed ? NULL : key_table_find(&t->keys, entry);

	if (key == NULL)
		return;
	key->deadline = e->entry.expire_ms;
	if (key->deadline != 0 && (t->remote.due == 0 || key->deadline < t->remote.due))
		remote_set_due(&t->remote, key->deadline);
}

/* A deadline that has passed before its write is applied deletes the key, and no expiry follows. */
static bool
is_expiry(const Event *e)
{
	return e->kind == EVENT_EXPIRE || (e->kind == EVENT_DELETE && e->cause == CAUSE_EXPIRE);
}

void
resp_tracking_event(RespClient *k, const Event *e)
{
	struct RespTracking *t = k->tracking;
	bool is_own = t->o.noloop && !is_expiry(e) && own_writes_have(&t->own, e->entry.version);
	bool tells_deadline = t->remote.times_expiry && (is_own || e->kind == EVENT_EXPIRE);
	Slice entry;

	t->all_changed |= e->kind == EVENT_RANGE;
	if (tells_deadline)
		record_deadline(t, e);
	/* After an own write the key stays watched: the client may have read it again since. */
	if (is_own || tells_deadline)
		return;
	entry = make_entry(t, e->space, e->key);
	if (!t->all_changed && (prefix_of(t, e->key) < t->prefixes.n || key_table_find(&t->keys, entry) != NULL))
		record_change(t, entry);
}

void
resp_tracking_lose(RespClient *k)
{
	if (k->tracking != NULL)
		k->tracking->all_changed = true;
}

/* ---- invalidations */

/* Appends an invalidation of n keys, or of all keys if n is 0. A client of RESP2 can get it only as a subscriber. */
static Status
put_invalidation(RespClient *k, const Slice *keys, size_t n)
{
	if (k->version == 2 && k->subscriptions == NULL)
		return ST_OK;
	KV_TRY(resp_push(k, k->version == 2 ? 3 : 2));
	if (k->version == 2)
		KV_TRY(resp_text(k, "message"));
	KV_TRY(resp_text(k, k->version == 2 ? RESP_INVALIDATE_CHANNEL : "invalidate"));
	KV_TRY(n == 0 ? resp_null(k) : resp_array(k, n));
	for (size_t i = 0; i < n; i++)
		KV_TRY(resp_bulk(k, keys[i]));
	return ST_OK;
}

static Status
redirect_invalidation(RespClient *k, const Slice *keys, size_t n)
{
	const TrackingOptions *o = &k->tracking->o;

	if (seat_client(o->redirect_seat) == o->redirect) {
		int slot = seat_slot(o->redirect_seat);

		resp_mailbox_post(o->redirect_seat, o->redirect, keys, n);
		if (slot >= 0)
			wait_poke_client(slot, o->redirect_seat);
		return ST_OK;
	}
	k->tracking->broken = true;
	if (k->version == 2)
		return ST_OK;
	KV_TRY(resp_push(k, 2));
	KV_TRY(resp_text(k, "tracking-redir-broken"));
	return resp_int(k, (int64_t) o->redirect);
}

static Status
invalidate_keys(RespClient *k, const Slice *keys, size_t n)
{
	if (k->tracking->o.redirect != 0)
		return redirect_invalidation(k, keys, n);
	return k->version == 3 ? put_invalidation(k, keys, n) : ST_OK;
}

static Status
unwatch_key(RespClient *k, Slice entry)
{
	FeedRange range = range_of(entry);

	return resp_feed_remove(k, &range);
}

static Status
invalidate_all(RespClient *k)
{
	struct RespTracking *t = k->tracking;

	for (size_t i = 0; i < t->keys.n; i++)
		KV_TRY(unwatch_key(k, slice_at(&t->keys, i)));
	key_table_free(&t->keys);
	return invalidate_keys(k, NULL, 0);
}

/* Sends one invalidation for each prefix of BCAST. Sorting brings the keys of each prefix together. */
static Status
invalidate_by_prefix(RespClient *k, Slice *name, size_t n)
{
	qsort(name, n, sizeof *name, slice_order);
	for (size_t from = 0, to = 0; from < n; from = to) {
		size_t prefix = prefix_of(k->tracking, name[from]);

		while (to < n && prefix_of(k->tracking, name[to]) == prefix)
			to++;
		KV_TRY(invalidate_keys(k, name + from, to - from));
	}
	return ST_OK;
}

/*
 * Sends invalidations for the tracked keys that have changed. BCAST has one message for each prefix, and the default
 * mode one for each key.
 */
static Status
invalidate_changed(RespClient *k, SliceArray *names)
{
	struct RespTracking *t = k->tracking;

	for (size_t i = 0; i < t->changed.n; i++) {
		Slice entry = slice_at(&t->changed, i), name = name_of(entry);
		void *watched = key_table_find(&t->keys, entry);

		if (watched != NULL) {
			KV_TRY(unwatch_key(k, entry));
			key_table_remove(&t->keys, watched);
		}
		if (may_read(name))
			KV_TRY(t->o.bcast ? buf_append(&names->buf, &name, sizeof name) : invalidate_keys(k, &name, 1));
	}
	return names->buf.len > 0 ? invalidate_by_prefix(k, names->items, ARRAY_COUNT(*names)) : ST_OK;
}

Status
resp_tracking_flush(RespClient *k)
{
	struct RespTracking *t = k->tracking;
	SliceArray names = { 0 };
	Status st;

	KV_DEBUG_ASSERT(!op_writes_wait(&k->client));
	if (t == NULL)
		return ST_OK;
	t->all_changed |= k->read_unnamed;
	k->tracks_script = k->read_unnamed = false;
	if (!t->all_changed && t->changed.n == 0)
		return ST_OK;
	st = t->all_changed ? invalidate_all(k) : invalidate_changed(k, &names);
	buf_free(&names.buf);
	key_table_free(&t->changed);
	t->all_changed = false;
	return st;
}

/*
 * A MailVisit that appends a redirected invalidation. This client may have logged in as another user since the
 * redirection began, so an unreadable key invalidates everything instead.
 */
static Status
take_mail(void *arg, const Slice *keys, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (!may_read(keys[i]))
			return put_invalidation(arg, NULL, 0);
	return put_invalidation(arg, keys, n);
}

Status
resp_tracking_put_mail(RespClient *k)
{
	(void) permissions_refresh();
	return k->client.owns_seat ? resp_mailbox_take(k->client.seat, client_number(), take_mail, k) : ST_OK;
}
