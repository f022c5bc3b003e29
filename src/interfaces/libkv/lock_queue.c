/*
 * lock_queue.c - tracks the keys that a handle has in the queues of locks. Runs in the client's threads.
 *
 * Each client that holds or awaits a lock has a key on its lease, which is its entry in the queue. A key that is left
 * behind on a live lease blocks the queue for all clients. So an entry is forgotten only when its release was answered
 * or its lease has ended.
 */
#include <stdlib.h>

#include "lease.h"
#include "port/proc.h"
#include "port/clock.h"

static bool
is_taken(const kv_client *owner, const LockKey *key)
{
	for (const QueueEntry *p = owner->places; p != NULL; p = p->next)
		if (slice_eq(lock_key_whole(&p->key), lock_key_whole(key)))
			return true;
	return false;
}

/*
 * Choose the key of a queue entry, and add the entry to the handle's list. The handle that granted the lease reuses
 * small numbers, so that few deleted keys accumulate. Any other handle begins at a random number, because two waiters
 * with one key would both hold the lock.
 */
static Status
choose_key(kv_client *owner, Slice name, QueueEntry *p)
{
	Status st = ST_OK;

	if (!lease_state(owner, p->held.lease).granted) {
		KV_TRY(proc_random(&p->number, sizeof p->number));
		p->number |= UINT32_C(1) << 31;
	}
	pthread_mutex_lock(&owner->lease_lock);
	while ((st = lock_key_make(&p->key, name, p->held.lease, p->number)) == ST_OK && is_taken(owner, &p->key))
		p->number++;
	if (st == ST_OK) {
		p->name = slice_of(p->key.text + strlen(LOCK_KEY_START), name.len);
		p->held.key = (kv_bytes){ p->key.text, p->key.len };
		p->next = owner->places;
		owner->places = p;
	}
	pthread_mutex_unlock(&owner->lease_lock);
	return st == ST_OK ? ST_OK : ST_USAGE;
}

Status
queue_entry_open(kv_client *owner, kv_bytes name, uint64_t lease, QueueEntry **out)
{
	QueueEntry *p;
	Status st;

	*out = NULL;
	if (lease == 0)
		return status_fail(ST_USAGE, "a lock needs a lease: see kv_lease_grant()");
	p = calloc(1, sizeof *p);
	if (p == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "out of memory for a lock");
	p->owner = owner;
	p->held.lease = lease;
	st = choose_key(owner, slice_of(name.data, name.len), p);
	if (st == ST_OK)
		*out = p;
	else
		free(p);
	return st;
}

void
queue_entry_free(QueueEntry *p)
{
	kv_client *owner = p->owner;
	QueueEntry **link = &owner->places;

	pthread_mutex_lock(&owner->lease_lock);
	while (*link != p)
		link = &(*link)->next;
	*link = p->next;
	pthread_mutex_unlock(&owner->lease_lock);
	free(p);
}

void
queue_entry_abandon(QueueEntry *p)
{
	kv_client *owner = p->owner;

	pthread_mutex_lock(&owner->lease_lock);
	p->abandoned = true;
	pthread_mutex_unlock(&owner->lease_lock);
}

Status
queue_entry_call(kv_client *via, const QueueEntry *p, ProtoLockAction action, kv_bytes value, Call *call)
{
	ProtoLock q = { .action = action,
					.has_session = action != PROTO_LOCK_ACQUIRE && action != PROTO_LOCK_RELEASE,
					.lease = p->held.lease,
					.token = p->held.token,
					.number = p->number,
					.name = p->name,
					.value = slice_of(value.data, value.len) };

	call->command = PROTO_LOCK;
	call->write = q.has_session;
	call->deadline_at = 4;
	KV_TRY(call_again(via));
	KV_TRY(proto_lock_encode(&via->out, &q));
	return call_run(via, call);
}

Status
queue_entry_release(kv_client *via, QueueEntry *p, int timeout_ms)
{
	Call call = { .repeatable = true, .timeout_ms = timeout_ms };
	Status st = queue_entry_call(via, p, PROTO_LOCK_RELEASE, (kv_bytes){ NULL, 0 }, &call);

	if (st == ST_OK)
		queue_entry_free(p);
	else
		queue_entry_abandon(p);
	return st;
}

/* Claim an abandoned queue entry of this lease for the caller. Returns NULL if there is none. */
static QueueEntry *
take_abandoned(kv_client *owner, uint64_t lease)
{
	QueueEntry *p;

	pthread_mutex_lock(&owner->lease_lock);
	for (p = owner->places; p != NULL && !(p->abandoned && p->held.lease == lease);)
		p = p->next;
	if (p != NULL)
		p->abandoned = false;
	pthread_mutex_unlock(&owner->lease_lock);
	return p;
}

void
queue_entries_clean(kv_client *owner, kv_client *via, uint64_t lease, uint64_t deadline_ns)
{
	QueueEntry *p;

	while ((p = take_abandoned(owner, lease)) != NULL) {
		if (via == NULL)
			queue_entry_free(p);
		else if (queue_entry_release(via, p, deadline_left_ms(deadline_ns) + 1) != ST_OK)
			return;
	}
}

/* ---- locks that are held */

void
queue_entry_set_holds(QueueEntry *p, bool holds)
{
	pthread_mutex_lock(&p->owner->lease_lock);
	p->holds = holds;
	pthread_mutex_unlock(&p->owner->lease_lock);
}

/* Append copies of the entries whose locks are held on this lease. Other threads may free the originals at any time. */
static Status
copy_held(kv_client *owner, uint64_t lease, QueueEntryArray *out)
{
	Status st = ST_OK;

	pthread_mutex_lock(&owner->lease_lock);
	for (const QueueEntry *p = owner->places; p != NULL && st == ST_OK; p = p->next)
		if (p->holds && p->held.lease == lease)
			st = buf_append(&out->buf, p, sizeof *p);
	pthread_mutex_unlock(&owner->lease_lock);
	return st;
}

static bool
is_still_held(const QueueEntry *copy)
{
	bool held = false;

	pthread_mutex_lock(&copy->owner->lease_lock);
	for (const QueueEntry *p = copy->owner->places; p != NULL && !held; p = p->next)
		held = p->holds && p->held.token == copy->held.token &&
			   slice_eq(lock_key_whole(&p->key), lock_key_whole(&copy->key));
	pthread_mutex_unlock(&copy->owner->lease_lock);
	return held;
}

/*
 * ACQUIRE with a token only reads. A failure other than NOT_FOUND says nothing about the key, so the next renewal asks
 * again.
 */
Status
queue_entries_check(kv_client *owner, kv_client *via, uint64_t lease, uint64_t deadline_ns)
{
	QueueEntryArray held = { 0 };
	Status st = copy_held(owner, lease, &held);

	for (size_t i = 0; st == ST_OK && i < ARRAY_COUNT(held) && clock_mono_ns() < deadline_ns; i++) {
		QueueEntry *p = &held.items[i];
		Call call = { .repeatable = true, .timeout_ms = deadline_left_ms(deadline_ns) + 1 };

		p->name = slice_of(p->key.text + strlen(LOCK_KEY_START), p->name.len);
		if (queue_entry_call(via, p, PROTO_LOCK_ACQUIRE, (kv_bytes){ NULL, 0 }, &call) == ST_NOT_FOUND &&
			is_still_held(p))
			st = status_fail(ST_LEASE_GONE,
							 "the key of a lock on lease " LEASE_ID_FORMAT " was deleted or overwritten",
							 lease);
	}
	buf_free(&held.buf);
	return st;
}
