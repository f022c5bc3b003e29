/*
 * refusals.c - a ring of the last refusals (backend/refusals.h).
 *
 * Redis' ACL LOG shows an administrator the failed logins and denied requests of all processes, so the ring is in
 * shared memory. Equal refusals within a minute share one entry, and so do not push the others out.
 *
 * Any backend writes any slot, without a lock. A race loses an entry or a count at most. A reader leaves out an entry
 * that does not match its checksum.
 */
#include "backend/refusals.h"

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/hash.h"
#include "port/clock.h"

#define SAME_WITHIN_MS 60000

typedef struct Slot {
	/* The checksum kind_of() of `entry`, or 0 while the slot is empty or being written. */
	_Atomic uint64_t kind;
	_Atomic uint64_t count, last_ms;
	Refusal entry;
} Slot;

typedef struct Ring {
	_Atomic uint64_t next_id;
	Slot slot[REFUSALS_MAX];
} Ring;

/* The ring in shared memory. It is NULL in programs that only test operations. */
static Ring *ring;

/* What the last failed check of a permission in this process was about. */
static Refusal checked;
static char checked_text[STATUS_DETAIL_MAX];

size_t
refusals_shmem_size(void)
{
	return sizeof *ring;
}

Status
refusals_shmem_init(void *mem)
{
	ring = memset(mem, 0, sizeof *ring);
	return ST_OK;
}

static void
set_object(Refusal *r, RefusalReason reason, Slice object)
{
	*r = (Refusal){ .reason = reason,
					.object_len = object.len < sizeof r->object ? object.len : sizeof r->object };
	if (r->object_len > 0)
		memcpy(r->object, object.data, r->object_len);
}

Status
refusals_about(Status st, RefusalReason reason, Slice object)
{
	set_object(&checked, reason, object);
	snprintf(checked_text, sizeof checked_text, "%s", status_detail());
	return st;
}

static uint64_t
kind_of(const Refusal *r)
{
	return hash64(r->user, sizeof r->user,
				  hash64(r->object, sizeof r->object, r->object_len << 2 | r->reason)) |
		   1;
}

static void
add_refusal(Refusal *r, const char *user)
{
	uint64_t now = clock_wall_ms(), kind;
	Slot *s;

	if (ring == NULL)
		return;
	snprintf(r->user, sizeof r->user, "%s", user);
	kind = kind_of(r);
	for (s = ring->slot; s < ring->slot + REFUSALS_MAX; s++)
		if (atomic_load(&s->kind) == kind && now < atomic_load(&s->last_ms) + SAME_WITHIN_MS) {
			atomic_fetch_add(&s->count, 1);
			atomic_store(&s->last_ms, now);
			return;
		}
	r->id = atomic_fetch_add(&ring->next_id, 1);
	r->first_ms = now;
	r->from = (UserNetwork){ .family = identity()->family, .bits = identity()->family == 4 ? 32 : 128 };
	memcpy(r->from.address, identity()->address, sizeof r->from.address);
	s = &ring->slot[r->id % REFUSALS_MAX];
	atomic_store(&s->kind, 0);
	s->entry = *r;
	atomic_store(&s->count, 1);
	atomic_store(&s->last_ms, now);
	atomic_store(&s->kind, kind);
}

/* A refusal that did not come from the check of a key, channel or command is listed with its message as the object. */
void
refusals_add_denied(void)
{
	Refusal r = checked;

	if (checked_text[0] == '\0' || strstr(status_detail(), checked_text) == NULL)
		set_object(&r, REFUSED_COMMAND, slice_str(status_detail()));
	add_refusal(&r, identity()->user);
}

void
refusals_add_login(const char *user)
{
	Refusal r;

	set_object(&r, REFUSED_LOGIN, slice_str("AUTH"));
	add_refusal(&r, user);
}

static int
recent_first(const void *a, const void *b)
{
	const Refusal *x = a, *y = b;

	if (x->last_ms != y->last_ms)
		return x->last_ms < y->last_ms ? 1 : -1;
	return (x->id < y->id) - (x->id > y->id);
}

size_t
refusals_list(Refusal out[REFUSALS_MAX])
{
	size_t n = 0;

	for (const Slot *s = ring->slot; s < ring->slot + REFUSALS_MAX; s++) {
		uint64_t kind = atomic_load(&s->kind);

		out[n] = s->entry;
		out[n].count = atomic_load(&s->count);
		out[n].last_ms = atomic_load(&s->last_ms);
		n += kind == kind_of(&out[n]);
	}
	qsort(out, n, sizeof *out, recent_first);
	return n;
}

void
refusals_clear(void)
{
	for (size_t i = 0; i < REFUSALS_MAX; i++)
		atomic_store(&ring->slot[i].kind, 0);
}
