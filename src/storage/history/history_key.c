/*
 * history_key.c - the past of one key, newest first (storage/history.h).
 *
 * A client may ask when a key was written, deleted or expired. The store keeps all versions from a log position on, the
 * *floor*, so the log need not be searched for the key.
 *
 * Run by any process within history_begin_read(). Point reads lead from each version to the one before. A tombstone is
 * an event only if the key was live below it, and an expiry is derived from the deadline, as a watch derives it.
 */
#include "common/kv_assert.h"
#include "history_internal.h"
#include "port/clock.h"
#include "storage/chunks.h"
#include "storage/kvstore.h"

/* Each call may read this many versions however slow the machine is, so that it makes progress. */
#define STEPS_SURE 16

typedef struct KeyWalk {
	Snapshot *s;
	const KeyPast *asked;
	Lsn floor;
	Lsn below; /* The versions from here on are done. */
	/* The oldest tombstone that was passed since the last put, or 0 if there was none. */
	Lsn deleted;
} KeyWalk;

/*
 * Sets the event's `time` to when the operation of this version was applied, and its `distance` from the write's
 * revision.
 */
static Status
place_of(const Snapshot *s, Lsn version, KeyEvent *event)
{
	HistoryPosition position;

	event->time = s->log_time;
	if (version >= s->at)
		return ST_OK;
	KV_TRY(history_locate(s, version + 1, &position));
	event->time = position.time;
	event->distance = position.revision != 0 ? (uint32_t) (version - position.revision) : 0;
	return ST_OK;
}

/*
 * Makes the event for the expiry of a put. A key expires with the first record whose time reaches its deadline. An
 * increment may already be expired when it is written.
 */
static Status
expiry_of(const KeyWalk *w, const Entry *put, KeyEvent *out)
{
	HistoryPosition position = { 0 };
	Status st = history_locate_time(w->s, put->expire_ms - 1, &position);

	*out = (KeyEvent){ .kind = KEY_EXPIRED, .time = put->expire_ms, .entry.expire_ms = put->expire_ms };
	out->entry.version = position.cursor > put->version ? position.cursor : put->version;
	return st == ST_SNAPSHOT_GONE ? ST_OK : st;
}

/* Visits the deletion or expiry that ended this put, if there was one. */
static Status
visit_end(const KeyWalk *w, const Entry *put)
{
	KeyEvent event = { .kind = KEY_DELETED, .entry.version = w->deleted };

	if (w->deleted == 0 && put->expire_ms == 0)
		return ST_OK;
	KV_TRY(place_of(w->s, w->deleted != 0 ? w->deleted : w->below, &event));
	if (put->expire_ms != 0 && put->expire_ms <= event.time)
		KV_TRY(expiry_of(w, put, &event));
	else if (w->deleted == 0)
		return ST_OK;
	return w->asked->visit(w->asked->arg, &event);
}

/* Advances *at to the first position at which the shard served the key. */
static Status
skip_move(const KeyWalk *w, Lsn *at)
{
	for (Lsn high = w->below, tried = *at; *at < high; tried = *at + (high - *at) / 2) {
		bool served = true;

		KV_TRY(w->asked->served(w->asked->arg, tried, &served));
		if (served)
			high = tried;
		else
			*at = tried + 1;
	}
	return ST_OK;
}

/*
 * Joins the chunks of a past string into its value. They are complete at the end of the write, or of the move, that has
 * put the string's head.
 */
static Status
join_chunks(const KeyWalk *w, Entry *e)
{
	HistoryPosition end = { 0 };
	uint8_t head[CHUNK_HEAD_SIZE];
	Entry copy = *e;
	ChunkHead h;

	if (!w->asked->values || !entry_is_chunked(e))
		return chunks_join(0, w->asked->key, NULL, e);
	KV_TRY(chunk_head_decode(e->value, &h));
	copy.value = chunk_head_encode(&h, head); /* The next lookup may reuse the value's memory. */
	KV_TRY(history_locate(w->s, e->version < w->floor ? w->floor : e->version + 1, &end));
	KV_TRY(skip_move(w, &end.cursor));
	KV_TRY(chunks_join(end.cursor, w->asked->key, kvstore_value_memory(), &copy));
	*e = copy;
	return ST_OK;
}

/*
 * Visits a put, after the event that ended it. A put below the floor belongs to history if it was still live there, but
 * its time is not known.
 */
static Status
visit_put(const KeyWalk *w, Lsn version, uint64_t expire_ms)
{
	KeyEvent event = { .kind = KEY_PUT, .entry = { .version = version, .expire_ms = expire_ms } };
	HistoryPosition floor;

	if (version >= w->floor) {
		KV_TRY(place_of(w->s, version, &event));
	} else if (expire_ms != 0) {
		KV_TRY(history_locate(w->s, w->floor, &floor));
		if (expire_ms <= floor.time)
			return ST_OK;
	}
	KV_TRY(visit_end(w, &event.entry));
	/* Get the value last, because the lookups above may reuse the memory of a value. */
	KV_TRY((w->asked->values ? superversion_get : superversion_peek)(read_superversion(), w->asked->key,
																	 version + 1, &event.entry));
	KV_TRY(join_chunks(w, &event.entry));
	return w->asked->visit(w->asked->arg, &event);
}

/* Handles the key's next older version. Sets *over if no older one belongs to history. */
static Status
step(KeyWalk *w, bool *over)
{
	bool served = true;
	Entry e;
	Status st = superversion_peek(read_superversion(), w->asked->key, w->below, &e);

	*over = true;
	if (st != ST_OK)
		return st == ST_NOT_FOUND ? ST_OK : st;
	if (w->below == w->s->at)
		(void) read_entry_live(w->s, &e); /* This notes a deadline that the clock has passed (rule T3). */
	if (e.version >= w->floor)
		KV_TRY(w->asked->served(w->asked->arg, e.version, &served));
	*over = e.version < w->floor || !served;
	if (e.kind != ENTRY_DELETE)
		KV_TRY(visit_put(w, e.version, e.expire_ms));
	w->deleted = e.kind == ENTRY_DELETE ? e.version : 0;
	w->below = e.version;
	return ST_OK;
}

Status
history_of_key(Snapshot *s, Lsn floor, const KeyPast *asked, Lsn *next)
{
	KeyWalk w = { .s = s, .asked = asked, .floor = floor, .below = s->at };
	uint64_t until_ns = clock_mono_ns() + SCAN_MS_MAX * UINT64_C(1000000);
	bool over = false;

	KV_DEBUG_ASSERT(kvstore_is_reading());
	if (asked->below != 0 && asked->below < s->at)
		w.below = asked->below;
	if (w.below < floor)
		return history_too_old();
	for (int i = 0; !over && !asked->full(asked->arg) && (i < STEPS_SURE || clock_mono_ns() < until_ns); i++)
		KV_TRY(step(&w, &over));
	/* Whether the last tombstone is an event depends on what lies below it, so the next call meets it again. */
	*next = over ? 0 : w.deleted != 0 ? w.deleted + 1 : w.below;
	return ST_OK;
}
