/*
 * status.c - shards and moves as tables: fields separated by tabs, a header line each, an empty line between them.
 *
 * An operator needs to see which shards exist, and how far the moves of key ranges between them are. The tables are
 * made from this node's copy of the shard map (`Coordinator`). A *cut* is a bound of a range. This file also asks other
 * nodes for their tables, to learn which shard they are, or whether they have lost their data.
 *
 * Any node can make the tables, from what it knows.
 */
#include <stdio.h>

#include "mapper_internal.h"

#include "common/escape.h"
#include "ipc/move_progress.h"
#include "shard/prefix.h"
#include "storage/shard.h"

#define ANSWER_MS 2000
/* Only a shard's own map shows this state. */
#define STATE_LOST "lost"

/* Returns the hash slot at which the cut lies. An empty cut is slot 0 as a start, and SHARD_SLOTS as an end. */
static unsigned
slot_of(const Cut *c, bool end)
{
	if (c->len < SHARD_SORT_KEY_PREFIX)
		return end ? SHARD_SLOTS : 0;
	return (unsigned) c->bytes[0] << 8 | c->bytes[1];
}

static bool
is_of_databases(const Cut *bound)
{
	return bound->len == CUT_MAX && cut_is_in_databases(bound);
}

static Status
put_bound(const Cut *bound, Buf *text)
{
	if (is_of_databases(bound))
		return buf_printf(text, "(databases 1 to 15)");
	KV_TRY(buf_append(text, "\"", 1));
	KV_TRY(escape_text(text, cut_key(bound)));
	KV_TRY(buf_append(text, "\"", 1));
	return cut_database(bound) != 0 ? buf_printf(text, " in database %d", cut_database(bound)) : ST_OK;
}

Status
put_range(const Coordinator *h, const Cut *start, const Cut *end, Buf *text)
{
	if (h->map.placement == PLACEMENT_HASHED)
		return buf_printf(text, "%u-%u", slot_of(start, false), slot_of(end, true) - 1);
	KV_TRY(put_bound(start, text));
	if (is_of_databases(start) && end->len == 0)
		return ST_OK;
	KV_TRY(buf_printf(text, " to "));
	if (cut_database(end) != 0 && cut_key(end).len == 0)
		return buf_printf(text, "the end of database %d", cut_database(end) - 1);
	return end->len == 0 ? buf_printf(text, "the end") : put_bound(end, text);
}

Status
put_bytes(uint64_t bytes, Buf *text)
{
	bool is_small = bytes >> 20 == 0;

	return buf_printf(text, "%llu %s", (unsigned long long) (bytes >> (is_small ? 10 : 20)),
					  is_small ? "kB" : "MB");
}

Status
put_moves_sum(const Coordinator *h, Buf *text)
{
	uint64_t bytes = 0;
	size_t n;
	const CoordinatorMove *m = coordinator_moves(h, &n);

	for (size_t i = 0; i < n; i++)
		bytes += m[i].bytes;
	KV_TRY(buf_printf(text, "%zu %s with about ", n, n == 1 ? "move" : "moves"));
	return put_bytes(bytes, text);
}

static Status
put_name(const Coordinator *h, uint16_t id, Buf *text)
{
	const ShardInfo *s = shard_map_shard(&h->map, id);

	return s != NULL ? buf_append_slice(text, s->name) : ST_OK;
}

static Status
put_shards(const Coordinator *h, Buf *text)
{
	size_t n;
	const ShardInfo *s = shard_map_shards(&h->map, &n);

	KV_TRY(buf_printf(text, "shard\tid\tstate\tweight\tranges\taddresses\n"));
	for (size_t i = 0; i < n; i++) {
		const CoordinatorShard *more = &coordinator_shards(h)[i];
		size_t ranges = coordinator_ranges_of(h, s[i].id);

		KV_TRY(buf_append_slice(text, s[i].name));
		KV_TRY(buf_printf(text, "\t%u\t%s\t%u\t%zu\t", s[i].id,
						  more->lost          ? STATE_LOST
						  : !more->founded    ? "joining"
						  : more->weight != 0 ? "member"
						  : ranges > 0        ? "leaving"
											  : "empty",
						  more->weight, ranges));
		KV_TRY(buf_append_slice(text, s[i].addresses));
		KV_TRY(buf_append(text, "\n", 1));
	}
	return ST_OK;
}

/*
 * Appends the progress fields of a move's row. They are empty if p is NULL, since only the node whose mover receives
 * the range knows them.
 */
static Status
put_progress(const MoveProgress *p, Buf *text)
{
	if (p == NULL)
		return buf_append(text, "\t\t\t\t\n", 5);
	return buf_printf(text, "\t%s\t%llu\t%llu\t%s\n", move_phase_name(p->phase),
					  (unsigned long long) p->bytes, (unsigned long long) p->rate,
					  move_trouble_text(p->trouble));
}

/*
 * Returns the size of a move in bytes. The map has none for a move that an operator has asked for, so its source
 * estimates one once the move has begun.
 */
static uint64_t
size_of_move(const CoordinatorMove *m)
{
	uint64_t number;
	const Ownership *o = shard_table(&number);

	if (m->bytes != 0 || m->state != COORDINATOR_MOVES || o == NULL || o->self != m->from)
		return m->bytes;
	return range_size_here(&m->start, &m->end);
}

/*
 * Has the move m to this shard not begun because it would wipe a kept copy? The mapper holds such a move back
 * (kept_copies.c).
 */
static bool
waits_for_member(const CoordinatorMove *m)
{
	uint64_t number;
	const Ownership *o = shard_table(&number);

	return m->state == COORDINATOR_MOVES && o != NULL && o->self == m->to &&
		   o->range[ownership_at(o, &m->start)].move < m->move && kept_is_in(o, &m->start, &m->end);
}

Status
put_moves_table(const Coordinator *h, Buf *text)
{
	static const char *const states[] = { [COORDINATOR_WAITS] = "waiting",
										  [COORDINATOR_MOVES] = "moving",
										  [COORDINATOR_ENDS] = "ending" };
	size_t n;
	const CoordinatorMove *m = coordinator_moves(h, &n);
	MoveProgress p;

	move_progress(&p);
	KV_TRY(buf_printf(text, "move\tstate\tfrom\tto\trange\tbytes\tphase\tdone\trate\ttrouble\n"));
	for (size_t i = 0; i < n; i++) {
		KV_TRY(m[i].move != 0 ? buf_printf(text, "%llu", (unsigned long long) m[i].move) : ST_OK);
		KV_TRY(buf_printf(text, "\t%s\t", states[m[i].state]));
		KV_TRY(put_name(h, m[i].from, text));
		KV_TRY(buf_append(text, "\t", 1));
		KV_TRY(put_name(h, m[i].to, text));
		KV_TRY(buf_append(text, "\t", 1));
		KV_TRY(put_range(h, &m[i].start, &m[i].end, text));
		KV_TRY(buf_printf(text, "\t%llu", (unsigned long long) size_of_move(&m[i])));
		KV_TRY(put_progress(m[i].move != 0 && m[i].move == p.move ? &p
							: waits_for_member(&m[i])             ? &(MoveProgress){ .trouble = MOVE_KEPT }
																  : NULL,
							text));
	}
	return ST_OK;
}

/*
 * Appends a row for each shard that is being emptied but has no planned move. So a program that waits for the end of
 * all moves also waits for that shard.
 */
static Status
put_unplanned(const Coordinator *h, Buf *text)
{
	size_t shards, moves;
	const ShardInfo *s = shard_map_shards(&h->map, &shards);
	const CoordinatorMove *m = coordinator_moves(h, &moves);

	for (size_t i = 0; i < shards; i++) {
		bool planned = false;

		for (size_t j = 0; j < moves; j++)
			planned |= m[j].from == s[i].id;
		if (planned || !coordinator_is_leaving(h, i))
			continue;
		KV_TRY(
			buf_printf(text, "\tplanning\t%.*s\t\t\t0", (int) s[i].name.len, (const char *) s[i].name.data));
		KV_TRY(put_progress(NULL, text));
	}
	return ST_OK;
}

static Status
put_set(const Coordinator *h, Buf *text)
{
	uint64_t number;
	const Ownership *o = shard_table(&number);

	KV_TRY(buf_printf(text, "version\tplacement\tpaused\thome\tself\n%llu\t%s\t%d\t",
					  (unsigned long long) h->map.version,
					  h->map.placement == PLACEMENT_HASHED ? "hashed" : "ordered", h->paused));
	KV_TRY(put_name(h, coordinator_id(&h->map), text));
	KV_TRY(buf_append(text, "\t", 1));
	KV_TRY(put_name(h, o != NULL ? o->self : 0, text));
	return buf_append(text, "\n", 1);
}

Status
map_status(Buf *text)
{
	uint64_t version;
	Coordinator h = { 0 };
	Status st = map_load(&h, &version);

	if (st == ST_NOT_FOUND)
		return ST_OK;
	if (st == ST_OK)
		st = put_set(&h, text);
	if (st == ST_OK)
		st = buf_append(text, "\n", 1);
	if (st == ST_OK)
		st = put_shards(&h, text);
	if (st == ST_OK)
		st = buf_append(text, "\n", 1);
	if (st == ST_OK)
		st = put_moves_table(&h, text);
	if (st == ST_OK)
		st = put_unplanned(&h, text);
	coordinator_free(&h);
	return st;
}

/* ---- what another node says of itself */

/*
 * Puts the answer of the node at this address to STATUS into `text`, with a NUL after it. Returns false if there is no
 * answer.
 */
static bool
ask_for_status(Slice address, Buf *text)
{
	ShardClient remote = SHARD_CLIENT_CLOSED;
	Slice answer;
	bool has_it;

	remote.client.answer_ms = ANSWER_MS;
	has_it = map_call(&remote, address, PROTO_MAP_STATUS, slice_of(NULL, 0), &answer) == ST_OK &&
			 buf_set(text, answer) == ST_OK && buf_append(text, "", 1) == ST_OK;
	shard_client_close(&remote);
	return has_it;
}

bool
status_is_of_other(Slice address, Slice name)
{
	char self[SHARD_NAME_MAX + 1] = "";
	Buf text = { 0 };
	bool is_other = ask_for_status(address, &text) &&
					(sscanf((const char *) text.data, "%*[^\n] %*s %*s %*s %*s%*[\t]%32[^\t\n]", self) != 1 ||
					 !slice_eq(slice_str(self), name));

	buf_free(&text);
	return is_other;
}

bool
status_says_lost(Slice address, Slice name)
{
	char state[sizeof STATE_LOST], shard[SHARD_NAME_MAX + 1];
	Buf text = { 0 };
	bool is_lost = false;

	for (const char *line = ask_for_status(address, &text) ? (const char *) text.data : NULL;
		 line != NULL && !is_lost; line = strchr(line + 1, '\n'))
		is_lost = sscanf(line, "%32s %*u %4s", shard, state) == 2 && slice_eq(slice_str(shard), name) &&
				  strcmp(state, STATE_LOST) == 0;
	buf_free(&text);
	return is_lost;
}
