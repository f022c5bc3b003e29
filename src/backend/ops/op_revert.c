/*
 * op_revert.c - one step of bringing keys back from history (backend/revert.h). A backend of the leader.
 *
 * kvd keeps old versions of keys for a while (its *history*), so "kvctl restore --at" can undo changes without a
 * backup. A range may be of any size, so that takes bounded *steps*. A step lists some keys as they were then and as
 * they are now, compares the two lists, and writes the old state back as new writes.
 *
 * A process has one read open at a time, so the old values are fetched during the read of the present. That read does
 * not stop compaction from dropping them. So each fetch is followed by a check of the *floor*, the oldest log position
 * whose versions are kept. If the floor has not passed the wanted point in time, nothing was missing (rule H2).
 */
#include "backend/collection.h"
#include "backend/identity.h"
#include "common/arena.h"
#include "ipc/stop_point.h"
#include "ops_internal.h"
#include "port/clock.h"
#include "revert_span.h"
#include "storage/history.h"
#include "storage/history_keep.h"
#include "storage/history_request.h"
#include "storage/shard.h"
#include "storage/part_keys.h"
#include "txn_view.h"
#include "types/fields.h"

/*
 * Each of a step's two lists of keys ends at this many keys, or at this many bytes. Values count only in the list of
 * the past.
 */
#define STEP_KEYS 2000
#define STEP_BYTES ((size_t) 2 << 20)
/* The size of a collection with parts is guessed as COLLECTION_BYTES, plus ELEMENT_BYTES for each element. */
#define COLLECTION_BYTES 16384
#define ELEMENT_BYTES 256
#define READ_MS 5000
/* The timeout of a step's write is long, because one collection may be as large as the disk. */
#define WRITE_MS 3600000
#define KEEP_EVERY_MS 30000
/*
 * A user who may write only some keys can pin a point in history until the log after it is this multiple of
 * history_max_size.
 */
#define KEPT_SIZES 16

typedef struct Listed {
	/* The key in its internal form. */
	Slice key;
	uint64_t version, expire_ms;
	/* In the list of the past: the earliest deadline of a hash field, or UINT64_MAX if no field has one. */
	uint64_t earliest;
	/* The size of the value in bytes. */
	size_t size;
	bool typed, leased;
	/* How the key differs from its old state. This is set only in Step.writes. */
	RevertKind kind;
	/* In Step.writes: the version that was compared with the old state, or 0 if the key was absent. */
	uint64_t compared;
} Listed;

typedef ARRAY_OF(Listed) ListedArray;

typedef struct List {
	Arena *memory;
	ListedArray items;
	size_t bytes;
	/* Values count towards `bytes`, and not only keys. */
	bool weighs;
	/* The internal key before which both the old and the new list are complete. */
	Buf *ends_at;
} List;

typedef struct Step {
	Revert *asked;
	RevertSpan span;
	ReadOptions past;
	Snapshot then;
	/* The version that is compared with the past, and from a ticket the internal key at which its step ended. */
	uint64_t compared_at;
	Slice ticket_end;
	Arena memory;
	List old, new;
	Buf ends_at, value;
	ListedArray writes;
	/* The items [from, to) of `writes` are those that the present transaction writes. */
	size_t from, to;
	/* For each RevertKind, how many keys are left alone because a client has written them since they were listed. */
	uint64_t overtaken[REVERT_ADDED + 1];
	/* For each RevertKind, how many keys have expired since they were listed. */
	uint64_t expired[REVERT_ADDED];
	/* For each RevertKind, how many keys have been put on a lease since they were listed. */
	uint64_t leased[REVERT_ADDED + 1];
	/* When history was last told to keep the point in time that is being restored. */
	uint64_t kept_ms;
} Step;

static const Listed *
items_of(const ListedArray *items, size_t *n)
{
	*n = ARRAY_COUNT(*items);
	return items->items;
}

/* ---- the two lists */

static Status
weigh_entry(List *l, const Entry *e, uint64_t *earliest)
{
	Head head = { .earliest = UINT64_MAX };

	*earliest = head.earliest;
	l->bytes += e->key.len;
	if (!l->weighs)
		return ST_OK;
	if (e->typed)
		KV_TRY(head_decode(e->value, &head));
	*earliest = head.earliest;
	l->bytes += e->value.len + (head.generation != 0 ? COLLECTION_BYTES + head.count * ELEMENT_BYTES : 0);
	return ST_OK;
}

/* A ScanVisit that adds a key to a list, and sets the list's end when it is full. */
static Status
add_key(Client *c, void *arg, const Entry *e, bool *stop)
{
	List *l = arg;
	Listed item = {
		.version = e->version, .expire_ms = e->expire_ms, .size = e->value.len, .typed = e->typed
	};
	uint8_t *key;

	(void) c;
	*stop = slice_cmp(e->key, slice_buf(l->ends_at)) >= 0;
	if (*stop)
		return ST_OK;
	KV_TRY(weigh_entry(l, e, &item.earliest));
	*stop = l->items.buf.len > 0 && (l->items.buf.len == STEP_KEYS * sizeof item || l->bytes > STEP_BYTES);
	if (*stop)
		return buf_set(l->ends_at, e->key);
	key = arena_alloc(l->memory, e->key.len);
	if (key == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for the keys of a restore");
	item.key = slice_of(memcpy(key, e->key.data, e->key.len), e->key.len);
	item.leased = entry_lease(e) != 0;
	return buf_append(&l->items.buf, &item, sizeof item);
}

static Status
list_keys(Client *c, Step *s, List *l)
{
	ScanEnd end;

	buf_clear(&l->items.buf);
	l->bytes = 0;
	KV_TRY(op_scan(c, &s->span.range, false, true, add_key, l, &end));
	if (end != SCAN_PAUSED)
		return ST_OK;
	KV_TRY(buf_set(&s->value, slice_of(&s->asked->space, 1)));
	KV_TRY(buf_append_slice(&s->value, slice_buf(&c->key)));
	KV_TRY(buf_append(&s->value, "", 1));
	if (slice_cmp(slice_buf(&s->value), slice_buf(&s->ends_at)) < 0)
		return buf_set(&s->ends_at, slice_buf(&s->value));
	return ST_OK;
}

/* ---- what differs */

static Status
check_floor(const Step *s)
{
	return history_floor() <= s->then.at ? ST_OK : history_too_old();
}

/* Reads a key as of the past snapshot, and fails if history has dropped that state. It also serves as Txn.get_past. */
static Status
get_past(void *arg, Slice key, Entry *e)
{
	Step *s = arg;
	Status st = kvstore_get(&s->then, key, e);

	KV_TRY(check_floor(s));
	e->key = key;
	return st;
}

static Status
get_old(Step *s, Slice key, Entry *e)
{
	Status st = get_past(s, key, e);

	return st == ST_NOT_FOUND ? status_fail(ST_INTERNAL, "a key has vanished from history") : st;
}

/* Sets *same if the key has not changed. Two versions of a head with parts always count as different. */
static Status
is_same(Client *c, Step *s, const Listed *old, const Listed *new, bool *same)
{
	Head head = { 0 };
	Entry e;

	*same = old->version == new->version;
	if (*same || old->typed != new->typed || old->size != new->size || old->expire_ms != new->expire_ms)
		return ST_OK;
	KV_TRY(get_old(s, old->key, &e));
	if (e.typed)
		KV_TRY(head_decode(e.value, &head));
	KV_TRY(buf_set(&s->value, e.value));
	KV_TRY(kvstore_get(&c->snapshot, new->key, &e));
	*same = head.generation == 0 && slice_eq(e.value, slice_buf(&s->value));
	return ST_OK;
}

/* Is the old deadline of the key over, or that of each of its fields? */
static Status
has_expired(Step *s, const Listed *old, uint64_t now, bool *expired)
{
	uint64_t last = UINT64_MAX;
	Entry e;

	if (old->earliest <= now) {
		KV_TRY(get_old(s, old->key, &e));
		KV_TRY(hash_deadline(&s->then, &e, now, &last));
		KV_TRY(check_floor(s));
	}
	*expired = last <= now || (old->expire_ms != 0 && old->expire_ms <= now);
	return ST_OK;
}

/*
 * Compares a key's old and new state, counts the difference, and queues the write if that kind of difference is to be
 * restored. One of the two may be NULL.
 */
static Status
compare_key(Client *c, Step *s, const Listed *old, const Listed *new)
{
	Listed item = old != NULL ? *old : *new;
	bool same = false, expired = false;

	if (old != NULL && new != NULL)
		KV_TRY(is_same(c, s, old, new, &same));
	if (same)
		return ST_OK;
	item.compared = new != NULL ? new->version : 0;
	item.kind = new == NULL ? REVERT_MISSING : old != NULL ? REVERT_CHANGED : REVERT_ADDED;
	if (item.kind <= s->asked->up_to && (item.leased || (new != NULL && new->leased)))
		item.kind = REVERT_LEASED;
	else if (item.kind <= s->asked->up_to && old != NULL)
		KV_TRY(has_expired(s, old, kvstore_clock(), &expired));
	if (expired)
		item.kind = REVERT_EXPIRED;
	s->asked->count[item.kind]++;
	return item.kind <= s->asked->up_to ? buf_append(&s->writes.buf, &item, sizeof item) : ST_OK;
}

static Status
compare_lists(Client *c, Step *s)
{
	size_t olds, news, i = 0, j = 0;
	const Listed *old = items_of(&s->old.items, &olds), *new = items_of(&s->new.items, &news);

	buf_clear(&s->writes.buf);
	memset(s->asked->count, 0, sizeof s->asked->count);
	while (olds > 0 && slice_cmp(old[olds - 1].key, slice_buf(&s->ends_at)) >= 0)
		olds--;
	while (i < olds || j < news) {
		int order = i == olds ? 1 : j == news ? -1 : slice_cmp(old[i].key, new[j].key);

		KV_TRY(compare_key(c, s, order <= 0 ? &old[i] : NULL, order >= 0 ? &new[j] : NULL));
		i += order <= 0;
		j += order >= 0;
	}
	return ST_OK;
}

/* ---- the reads, each an OpRead */

static bool
looks_at_keys(const Step *s)
{
	return s->asked->action == REVERT_PLAN || s->asked->action == REVERT_WRITE;
}

static KeyRange
asked_range(const Revert *r)
{
	return (KeyRange){ .start = r->start, .end = r->end, .unbounded = r->end.len == 0 };
}

static Status
read_span(Client *c, void *arg)
{
	Step *s = arg;
	const Revert *r = s->asked;
	KeyRange all = asked_range(r);

	KV_TRY(permissions_range(&all, r->action == REVERT_WRITE ? PERM_READ_WRITE : PERM_READ));
	if (r->action == REVERT_WRITE && r->up_to == REVERT_ADDED)
		KV_TRY(permissions_flush());
	KV_TRY(revert_span_find(c, r, &s->span));
	if (r->ticket.len == 0 || slice_cmp(s->ticket_end, slice_buf(&s->span.last)) >= 0)
		return buf_set(&s->ends_at, slice_buf(&s->span.last));
	if (slice_cmp(s->ticket_end, slice_buf(&s->span.first)) <= 0)
		return status_fail(ST_BAD_REQUEST, "this ticket belongs to another cursor or database");
	return buf_set(&s->ends_at, s->ticket_end);
}

static Status
read_past(Client *c, void *arg)
{
	Step *s = arg;

	KV_TRY(revert_span_check(c, s->asked, &s->span));
	s->then = (Snapshot){ .at = c->snapshot.at, .log_time = c->snapshot.log_time, .joins_chunks = true };
	return looks_at_keys(s) ? list_keys(c, s, &s->old) : ST_OK;
}

/*
 * Pins or releases the past state in history. A pin is a write, and it keeps the history of all users' keys. So the
 * permission to read is not enough.
 */
static Status
keep_or_release(Client *c, const Step *s)
{
	KeyRange range = asked_range(s->asked);
	Slice user = slice_str(identity()->user);
	bool of_all = permissions_on_all(PERM_WRITE) || permissions_command(ACCESS_BACKUP, "") == ST_OK;

	if (!of_all && permissions_range(&range, PERM_WRITE) != ST_OK)
		return ST_OK;
	if (s->asked->action == REVERT_RELEASE)
		return history_let_go(s->then.at - 1, user);
	if (!of_all && c->snapshot.at > s->then.at + KEPT_SIZES * (uint64_t) config.history_max_size)
		return ST_OK;
	return history_keep(&c->snapshot, s->then.at - 1, user);
}

static Status
read_differences(Client *c, void *arg)
{
	Step *s = arg;

	KV_TRY(list_keys(c, s, &s->new));
	return compare_lists(c, s);
}

static Status
read_present(Client *c, void *arg)
{
	Step *s = arg;

	s->kept_ms = clock_mono_ms();
	KV_TRY(keep_or_release(c, s));
	if (!looks_at_keys(s) || s->asked->ticket.len > 0)
		return ST_OK;
	s->compared_at = shard_version(c->snapshot.at - 1);
	return read_differences(c, s);
}

/* ---- writing */

static Status
keep_if_live(Collection *present, Collection *copy, Slice field, bool *kept)
{
	uint64_t deadline;
	Slice value;
	Status st = fields_get(present, field, &value);

	*kept = st == ST_OK;
	if (!*kept)
		return st == ST_NOT_FOUND ? ST_OK : st;
	KV_TRY(fields_deadline(present, field, &deadline));
	KV_TRY(fields_put_value(copy, field, value));
	return fields_set_deadline(copy, field, deadline);
}

/* Leaves each hash field whose old deadline has passed as it is now, in the same way as an expired key. */
static Status
keep_renewed_fields(Txn *t, Collection *present, Slice key)
{
	uint64_t rank = 0, deadline;
	bool kept, changed = false;
	Collection *copy;
	Slice field;
	Status st;

	KV_TRY(op_collection_open(t->client, key, TYPE_HASH, &copy));
	copy->view.now_ms = 0;
	while ((st = fields_by_deadline(copy, rank, &field, &deadline)) == ST_OK && deadline <= t->fields_ms) {
		KV_TRY(keep_if_live(present, copy, field, &kept));
		rank += !kept;
		changed |= kept;
		parts_forget(present->parts);
		parts_forget(copy->parts);
	}
	if (st != ST_OK && st != ST_NOT_FOUND)
		return st;
	/* These fields keep their deadlines, so it is no conflict if they expire meanwhile. */
	present->view.live_until = 0;
	return changed ? op_collection_save(copy, CAUSE_RESTORE) : ST_OK;
}

static Status
put_old(Txn *t, Step *s, const Listed *item)
{
	size_t open_count = op_collections_open_count();
	Collection *present = NULL;
	Status st = ST_OK;
	Entry e;

	if (item->earliest <= t->fields_ms)
		st = op_collection_open(t->client, item->key, TYPE_HASH, &present);
	if (st != ST_OK && st != ST_WRONG_TYPE)
		return st;
	KV_TRY(get_old(s, item->key, &e));
	KV_TRY(op_put_copy(t, &e, item->key, CAUSE_RESTORE));
	if (present != NULL && present->exists)
		KV_TRY(keep_renewed_fields(t, present, item->key));
	return op_collections_close(open_count);
}

/* Must the key keep what a client has written since it was listed? `version` is 0 if the key is absent now. */
static bool
is_overtaken(const Revert *r, const Listed *item, uint64_t version)
{
	if (r->only_unchanged)
		return version != item->compared;
	/* A plan that brings a key back has not said that it overwrites one. */
	return version != 0 && item->kind == REVERT_MISSING && (r->up_to == REVERT_MISSING || r->ticket.len > 0);
}

/* Restores one key. It is read again, because a client may have created it or put it on a lease since it was listed. */
static Status
write_key(Txn *t, Step *s, const Listed *item)
{
	bool expired;
	Entry e;
	Status st = txn_peek(t, item->key, &e);

	if (st != ST_OK && st != ST_NOT_FOUND)
		return st;
	if (is_overtaken(s->asked, item, st == ST_OK ? e.version : 0)) {
		s->overtaken[item->kind]++;
		return ST_OK;
	}
	if (st == ST_OK && entry_lease(&e) != 0) {
		s->leased[item->kind]++;
		return ST_OK;
	}
	if (item->kind == REVERT_ADDED)
		return txn_delete(t, item->key);
	KV_TRY(has_expired(s, item, txn_now(t), &expired));
	s->expired[item->kind] += expired;
	return expired ? ST_OK : put_old(t, s, item);
}

/*
 * The callback Txn.renew_history_pin. It renews the pin in history, which the client cannot do while it waits for this
 * step.
 */
static Status
keep_while_copying(Client *c, void *arg)
{
	Step *s = arg;
	Status st;

	if (clock_mono_ms() - s->kept_ms < KEEP_EVERY_MS)
		return ST_OK;
	s->kept_ms = clock_mono_ms();
	st = op_begin_read(c, &(ReadOptions){ .timeout_ms = READ_MS });
	if (st == ST_OK)
		st = keep_or_release(c, s);
	op_end_read(c);
	return st;
}

/* A TxnBody that restores the keys from Step.from to Step.to. */
static Status
write_keys(Txn *t, void *arg)
{
	Step *s = arg;
	size_t n;
	const Listed *item = items_of(&s->writes, &n);

	memset(s->overtaken, 0, sizeof s->overtaken);
	memset(s->expired, 0, sizeof s->expired);
	memset(s->leased, 0, sizeof s->leased);
	t->copies_from = &s->past;
	txn_keep_in_one_record(t);
	t->renew_history_pin = keep_while_copying;
	t->get_past = get_past;
	t->past_arg = s;
	txn_allow_any_slot(t);
	for (size_t i = s->from; i < s->to; i++)
		KV_TRY(write_key(t, s, &item[i]));
	return ST_OK;
}

/* Keys that do not fit into a size limit together are written in smaller parts. A cache then evicts between them. */
static Status
write_in_parts(Client *c, Step *s, size_t n)
{
	size_t most = n;

	for (s->from = 0; s->from < n;) {
		Status st;

		s->to = n - s->from > most ? s->from + most : n;
		st = op_txn(c, WRITE_MS, write_keys, s, NULL);
		if (st == ST_NO_SPACE && s->to - s->from > 1) {
			most = (s->to - s->from) / 2;
			continue;
		}
		KV_TRY(st);
		if (s->asked->up_to == REVERT_MISSING)
			s->asked->count[REVERT_CHANGED] += s->overtaken[REVERT_MISSING];
		for (int kind = 0; kind < REVERT_ADDED; kind++) {
			s->asked->count[kind] -= s->expired[kind];
			s->asked->count[REVERT_EXPIRED] += s->expired[kind];
		}
		for (int kind = 0; kind <= REVERT_ADDED; kind++) {
			s->asked->count[kind] -= s->leased[kind] + s->overtaken[kind];
			s->asked->count[REVERT_LEASED] += s->leased[kind];
		}
		s->from = s->to;
	}
	return ST_OK;
}

/* A ticket is Step.compared_at in eight bytes, and then the internal key before which the step has ended. */
static Status
put_ticket(const Step *s, Buf *ticket)
{
	uint8_t version[sizeof s->compared_at];

	put_u64(version, s->compared_at);
	KV_TRY(buf_set(ticket, slice_of(version, sizeof version)));
	return buf_append_slice(ticket, slice_buf(&s->ends_at));
}

static Status
take_ticket(Step *s, Slice ticket)
{
	s->compared_at = ticket.len > sizeof s->compared_at ? get_u64(ticket.data) : 0;
	if (s->compared_at == 0 || s->asked->action != REVERT_WRITE)
		return status_fail(ST_BAD_REQUEST, "only WRITE takes a ticket, which must come from a step of PLAN");
	s->ticket_end = slice_after(ticket, sizeof s->compared_at);
	return ST_OK;
}

static Status
carry_out(Client *c, Step *s)
{
	Revert *r = s->asked;
	size_t n;
	const Listed *item = items_of(&s->writes, &n);

	for (size_t i = 0; i < n && r->action == REVERT_PLAN; i++)
		KV_TRY(r->visit(r->arg, item[i].kind, op_key_given(item[i].key)));
	if (n > 0 && r->action == REVERT_PLAN)
		return put_ticket(s, &r->new_ticket);
	if (n == 0 || r->action != REVERT_WRITE)
		return ST_OK;
	stop_point("revert");
	return write_in_parts(c, s, n);
}

/* ---- a step */

static Status
is_wanted_shard(const Revert *r, bool *wanted)
{
	uint64_t number;
	const Ownership *o = shard_table(&number);

	*wanted = r->shard == 0 || r->shard == (o != NULL ? o->self : FIRST_SHARD);
	if (*wanted || (o != NULL && op_shard_addresses(r->shard).len > 0))
		return ST_OK;
	return status_fail(ST_BAD_REQUEST, "there is no shard %u", (unsigned) r->shard);
}

/*
 * Moves r->at to just before the request that wrote this version. REQUIRES that a read at r->at has succeeded, which
 * shows that this shard has the version.
 */
static Status
go_before_request(Revert *r)
{
	Lsn before;

	KV_TRY(history_before_request(shard_position(r->at), &before));
	r->at = shard_version(before);
	return ST_OK;
}

static Status
take_step(Client *c, Step *s)
{
	const ReadOptions now = { .timeout_ms = READ_MS };
	bool wanted, has_ticket = s->asked->ticket.len > 0;

	if (has_ticket)
		KV_TRY(take_ticket(s, s->asked->ticket));
	KV_TRY(op_read_with(c, &now, read_span, s));
	KV_TRY(is_wanted_shard(s->asked, &wanted));
	if (has_ticket && !wanted)
		return status_fail(ST_SNAPSHOT_GONE, "keys have left the shard since the plan was made");
	if (wanted)
		KV_TRY(op_read_with(c, &s->past, read_past, s));
	if (wanted && s->asked->action == REVERT_BEFORE) {
		KV_TRY(go_before_request(s->asked));
	} else if (wanted) {
		KV_TRY(op_read_with(c, &now, read_present, s));
		if (has_ticket)
			KV_TRY(op_read_with(c, &(ReadOptions){ .timeout_ms = READ_MS, .at = s->compared_at },
								read_differences, s));
		KV_TRY(carry_out(c, s));
	}
	if (has_ticket && slice_eq(slice_buf(&s->ends_at), s->ticket_end))
		return ST_OK;
	if (s->span.is_last && slice_eq(slice_buf(&s->ends_at), slice_buf(&s->span.last)))
		return ST_OK;
	return revert_set_cursor(s->asked, op_sort_key(slice_buf(&s->ends_at)));
}

Status
op_revert(Client *c, Revert *r)
{
	Step s = { .asked = r, .past = { .timeout_ms = READ_MS, .at = r->at, .at_time = r->at_time } };
	Status st;

	KV_ASSERT(!op_writes_wait(c));
	if (r->cursor.len == 0)
		return revert_first_cursor(r);
	s.old = s.new = (List){ .memory = &s.memory, .ends_at = &s.ends_at };
	s.old.weighs = true;
	st = take_step(c, &s);
	revert_span_free(&s.span);
	arena_free(&s.memory);
	buf_free(&s.old.items.buf);
	buf_free(&s.new.items.buf);
	buf_free(&s.ends_at);
	buf_free(&s.value);
	buf_free(&s.writes.buf);
	return st;
}
