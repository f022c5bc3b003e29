/*
 * reclaim.c - space from a full disk, table by table.
 *
 * Compaction worker only. A compaction gives space back when it has ended, and needs room for all that it keeps until
 * then: on a full disk, where the deletes are in shallow tables and what they hide is below, it can't begin. So here
 * one table at a time is written anew without what shallower levels hide (compact.c, rule 2a), and without what has
 * expired. What hides it stays where it is: the order of the levels, and what every snapshot sees, are unchanged.
 *
 * Each table is first only read, to see whether it gains. A round looks at each table once, the deepest levels first,
 * where most of the data is; after its end, the next round begins when there can be something new to find. A table
 * whose result found no room is looked at again in the round when there is enough, since others have made some.
 *
 * A table may also hide its own entries: history or a reader needed the old versions when it was written. Nothing tells
 * which tables do, so as a last resort each one is read once, when nobody needs an old version of it any more.
 */
#include <stdlib.h>

#include "common/integer.h"
#include "lsm_internal.h"

/* Writing a table anew has to give back this much of it, or so many bytes. */
#define GAIN_SHARE 16
#define GAIN_BYTES (1024u * 1024u)

/* A table that was looked at. */
typedef struct Seen {
	uint64_t number;
	uint64_t room;      /* it gains once there is so much; UINT64_MAX: it does not */
} Seen;

/* Of the compaction worker: the round under way. */
static struct {
	uint64_t visible;   /* entries below this could hide others when it began */
	uint64_t tables;    /* table numbers from here on were made since */
	Buf seen;           /* Seen[], in the order of their numbers */
} now;

/* False: a new round would find nothing new. */
static bool
begin_round(const Version *v, uint64_t oldest)
{
	uint64_t visible = oldest < v->flushed ? oldest : v->flushed;

	if (visible == now.visible)
		return false;
	now.visible = visible;
	now.tables = lsm_writer.next_number;
	buf_clear(&now.seen);
	return true;
}

static int
seen_order(const void *number, const void *seen)
{
	return u64_order(number, &((const Seen *) seen)->number);
}

/* NULL: not looked at. */
static Seen *
find_seen(uint64_t number)
{
	size_t n = now.seen.len / sizeof(Seen);

	return n > 0 ? bsearch(&number, now.seen.data, n, sizeof(Seen), seen_order) : NULL;
}

static bool
is_done(uint64_t number, uint64_t room)
{
	const Seen *s = find_seen(number);

	return number >= now.tables || (s != NULL && s->room > room);
}

static Status
note_seen(uint64_t number, uint64_t room)
{
	Seen *s = find_seen(number);

	if (s == NULL) {
		const Seen *first;

		KV_TRY(buf_append(&now.seen, &(Seen){ 0 }, sizeof *s));
		first = (const Seen *) (const void *) now.seen.data;
		for (s = (Seen *) (void *) (now.seen.data + now.seen.len) - 1; s > first && s[-1].number > number; s--)
			s[0] = s[-1];
	}
	*s = (Seen){ number, room };
	return ST_OK;
}

/* How many entries of the tables above t, which is number i of its level, may hide some of t's? */
static uint64_t
entries_above(const Version *v, uint32_t level, uint32_t i, uint64_t oldest)
{
	const Table *t = v->tables[level][i];
	uint64_t entries = 0;

	for (uint32_t l = 0; l <= level; l++) {
		uint32_t n = l < level ? v->ntables[l] : level == 0 ? i : 0;

		for (uint32_t k = l == 0 ? 0 : version_find(v->tables[l], n, t->smallest); k < n; k++) {
			if (tables_share_keys(v->tables[l][k], t))
				entries += v->tables[l][k]->info.version_min < oldest ? v->tables[l][k]->info.entries : 0;
			else if (l > 0)
				break;
		}
	}
	return entries;
}

static bool
gains(const TableInfo *t, uint64_t bytes)
{
	return bytes >= GAIN_BYTES || bytes >= t->bytes / GAIN_SHARE;
}

/* The next table of the round that may gain. */
static bool
next_table(const Version *v, const LsmCompactOptions *opt, Pick *p)
{
	for (uint32_t level = LSM_LEVELS; level-- > 0;) {
		for (uint32_t i = v->ntables[level]; i-- > 0;) { /* level 0: the oldest first */
			const TableInfo *t = &v->tables[level][i]->info;
			double entry = (double) (t->bytes + t->value_bytes) / (double) t->entries;
			uint64_t gain;

			if (is_done(t->number, opt->room))
				continue;
			gain = (uint64_t) ((double) entries_above(v, level, i, opt->oldest) * entry) +
				table_expired(v->tables[level][i], opt->now_ms).bytes;
			if (gain == 0 || !gains(t, gain))
				continue;
			*p = (Pick){ .any = true, .out_level = level };
			p->first[level] = i;
			p->n[level] = 1;
			return true;
		}
	}
	return false;
}

/* Where a table stands now: flushes between may have put others before it in level 0. */
static void
find_again(Pick *p, uint64_t number)
{
	const Version *v = lsm_writer.current;
	uint32_t level = p->out_level;

	while (p->first[level] < v->ntables[level] && v->tables[level][p->first[level]]->info.number != number)
		p->first[level]++;
}

/*
 * What was given up for other work, or for want of memory, is looked at again; what found no space although there
 * should have been some waits for more. A table that can't be read does not keep the round from the others.
 */
static Status
note_failure(uint64_t number, const LsmCompactOptions *opt, Status st)
{
	if (st == ST_BUSY || st == ST_OUT_OF_MEMORY)
		return st;
	return note_seen(number, st == ST_NO_SPACE ? opt->room + 1 : UINT64_MAX) == ST_OK ? st : ST_OUT_OF_MEMORY;
}

static const TableInfo *
picked(const Pick *p)
{
	return &lsm_writer.current->tables[p->out_level][p->first[p->out_level]]->info;
}

/* Writes the table anew if that gains. *room is what it lacks for that, or UINT64_MAX. */
static Status
rewrite_if_it_gains(Pick *p, const LsmCompactOptions *opt, Version **out, uint64_t *room)
{
	uint64_t number = picked(p)->number, bytes = picked(p)->bytes, kept;
	ReclaimPlan plan;

	*room = UINT64_MAX;
	KV_TRY(compact_hidden(p, opt, &plan));
	find_again(p, number);
	kept = plan.seen > 0 ? (uint64_t) ((double) plan.kept * (double) bytes / (double) plan.seen) : bytes;
	if (!gains(picked(p), bytes - kept + plan.values))
		return ST_OK;
	if (kept > opt->room) {
		*room = kept;
		return ST_OK;
	}
	KV_TRY(compact_run(p, opt, true));
	*out = lsm_writer.current;
	return ST_OK;
}

Status
lsm_reclaim(const LsmCompactOptions *opt, Version **out, bool *more)
{
	uint64_t number, room;
	Status st;
	Pick p;

	*out = NULL;
	/* If each flush began a new round, steady writes would keep it at the first few tables. */
	*more = next_table(lsm_writer.current, opt, &p) ||
		(begin_round(lsm_writer.current, opt->oldest) && next_table(lsm_writer.current, opt, &p));
	if (!*more)
		return ST_OK;
	number = picked(&p)->number;
	st = rewrite_if_it_gains(&p, opt, out, &room);
	if (st != ST_OK)
		return note_failure(number, opt, st);
	return *out != NULL ? ST_OK : note_seen(number, room);
}

/* Picks the table with the lowest number from `least` on. False: there is none. */
static bool
pick_by_number(const Version *v, uint64_t least, Pick *p)
{
	*p = (Pick){ 0 };
	for (uint32_t level = 0; level < LSM_LEVELS; level++) {
		for (uint32_t i = 0; i < v->ntables[level]; i++) {
			uint64_t number = v->tables[level][i]->info.number;

			if (number < least || (p->any && number > picked(p)->number))
				continue;
			*p = (Pick){ .any = true, .out_level = level };
			p->first[level] = i;
			p->n[level] = 1;
		}
	}
	return p->any;
}

Status
lsm_reclaim_old_versions(const LsmCompactOptions *opt, Version **out, bool *more)
{
	static uint64_t unread; /* the tables with lower numbers have been looked at */
	uint64_t number, room;
	Status st;
	Pick p;

	*out = NULL;
	*more = pick_by_number(lsm_writer.current, unread, &p) && picked(&p)->version_max < opt->oldest &&
		picked(&p)->bytes <= opt->room;
	if (!*more)
		return ST_OK;
	number = picked(&p)->number;
	st = rewrite_if_it_gains(&p, opt, out, &room);
	if (st != ST_BUSY && st != ST_OUT_OF_MEMORY)
		unread = number + 1;
	return st;
}
