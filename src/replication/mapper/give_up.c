/*
 * give_up.c - kvctl shard remove --force: the set continues without shards that are lost.
 *
 * A backend of the home's leader does all of it, in this order. After a stop at any point, the command can be repeated.
 *
 *   1. It makes sure that the lost shards do not run, and that all others answer.
 *   2. The map gives the lost shards no share, so no further move to them begins.
 *   3. Each other shard ends its moves with them, and tells its table. Only now is it certain which ranges are lost.
 *   4. The home takes those ranges empty, by a move number above all that were given.
 *   5. The lost shards leave the map. One that returns finds itself unlisted, and serves nothing.
 *
 * The home takes the ranges itself, because its log then decides between two such commands that run at once.
 *
 * PART WITH, little-endian (doc/dev/protocol.md): u8 1 only to ask, then the home's map, in which the lost shards are
 * marked. The answer is the highest shard id in the own map (u16), and the table.
 */
#include <stdlib.h>

#include "mapper_internal.h"

#include "common/elog.h"
#include "common/integer.h"
#include "shard/give_up.h"
#include "shard/names.h"
#include "storage/shard.h"

#define RANGES_NAMED 64
#define WIPE_TRIES 5
#define ANSWER_MS 6000
#define NAME(s) (int) (s)->name.len, (const char *) (s)->name.data

static Ownership table; /* large */

/* ---- each shard that remains */

static const Ownership *
own_table(void)
{
	uint64_t number;

	return shard_table(&number);
}

static Status
end_moves(const Home *h, int timeout_ms)
{
	uint32_t generation = wal_generation();
	size_t steps = 2 * (h->moves.len / sizeof(HomeMove)) + own_table()->n;
	uint64_t position;
	MoveStep s;

	while (give_up_next_step(h, own_table(), &s)) {
		if (steps-- == 0)
			return status_fail(ST_BUSY, "move %llu cannot be ended yet", (unsigned long long) s.move);
		KV_TRY(kvstore_shard_step(generation, &s, timeout_ms, &position));
	}
	return ST_OK;
}

Status
map_part_with(Slice request, int timeout_ms, Buf *out)
{
	uint8_t last_shard[2];
	uint64_t version;
	Home h = { 0 };
	Status st;

	if (request.len < 1 || request.data[0] > 1)
		return status_fail(ST_BAD_REQUEST, "a request to part with shards must begin with a flag");
	KV_TRY(kvstore_wait_gate(wal_generation(), timeout_ms));
	if (own_table() == NULL)
		return status_fail(ST_NOT_FOUND, "the server there is no shard");
	st = home_decode(&h, slice_of(request.data + 1, request.len - 1));
	if (st == ST_OK && give_up_is_lost(&h, map_self()))
		st = status_fail(ST_NOT_FOUND, "the server there is a shard that is to be given up");
	if (st == ST_OK && request.data[0] == 0)
		st = end_moves(&h, timeout_ms);
	if (st == ST_OK)
		st = map_load(&h, &version);
	put_u16(last_shard, h.last_shard);
	home_free(&h);
	KV_TRY(st);
	KV_TRY(buf_append(out, last_shard, sizeof last_shard));
	return ownership_encode_ranges(own_table(), out);
}

/* ---- the home: which shards are lost */

static Status
mark_lost(Home *h, Slice names)
{
	Slice name;

	while (shard_next_address(&names, &name)) {
		const ShardInfo *s = home_find(h, name);

		if (s == NULL)
			return status_fail(ST_BAD_REQUEST, "there is no shard %.*s", (int) name.len,
							   (const char *) name.data);
		if (s->id == home_id(&h->map))
			return status_fail(ST_BAD_REQUEST,
							   "%.*s is the coordinator shard, and it runs: without --force, kvctl shard "
							   "remove moves its data to the others",
							   NAME(s));
		home_shard(h, s->id)->lost = true;
	}
	return ST_OK;
}

static Status
check_not_running(const ShardInfo *s)
{
	for (Slice rest = s->addresses, one; shard_next_address(&rest, &one);) {
		OriginalSearch search = { .shard = s, .restored = true };

		original_search(&search, one);
		if (search.found)
			return status_fail(ST_BAD_REQUEST,
							   "shard %.*s runs at %s and has its data: without --force, kvctl shard remove "
							   "moves that data to the others",
							   NAME(s), search.address);
		if (search.unsure && !status_says_lost(one, s->name))
			return status_fail(ST_BAD_REQUEST,
							   "shard %.*s may still have its data at %s (%s). Recover it from that node, or "
							   "stop the node and repeat this command",
							   NAME(s), search.address, search.why);
	}
	return ST_OK;
}

/* ---- the home: which ranges are lost */

static Status
ask_for_table(const Home *h, const ShardInfo *s, Slice request, int timeout_ms, Buf *out)
{
	ShardLink link = SHARD_LINK_CLOSED;
	Slice answer;
	Status st;

	if (s->id == map_self())
		return map_part_with(request, timeout_ms, out);
	link.client.answer_ms = ANSWER_MS;
	st = map_call(&link, s->addresses, PROTO_MAP_PART_WITH, request, &answer);
	if (st == ST_OK)
		st = buf_set(out, answer);
	link_close(&link);
	if (st == ST_BAD_REQUEST)
		return status_prefix(st, "upgrade shard %.*s first", NAME(s));
	if (st == ST_OK &&
		(out->len < 2 || ownership_decode(&table, slice_of(out->data + 2, out->len - 2)) != ST_OK ||
		 table.self != s->id))
		st = status_fail(ST_NOT_FOUND, "the server there is another shard");
	if (st != ST_OK)
		return status_prefix(ST_BAD_REQUEST,
							 "shard %.*s has to tell which ranges it has. Start it, or if it is lost, too, "
							 "name both shards in this command",
							 NAME(s));
	if (get_u16(out->data) > h->last_shard)
		return status_fail(ST_BUSY, "the coordinator has not taken the later map of shard %.*s yet", NAME(s));
	return ST_OK;
}

/* tables: an answer to PART WITH for each shard of h, or nothing. */
static Status
learn_from(Home *h, const Buf *tables, Status (*learn)(Home *h, const Ownership *o))
{
	size_t n;
	const ShardInfo *s = shard_map_shards(&h->map, &n);

	for (size_t i = 0; i < n; i++) {
		Status st;

		if (tables[i].len == 0)
			continue;
		KV_TRY(ownership_decode(&table, slice_of(tables[i].data + 2, tables[i].len - 2)));
		st = learn(h, &table);
		if (st != ST_OK)
			return status_prefix(st, "shard %.*s", NAME(&s[i]));
	}
	return ST_OK;
}

/* Afterwards h shows which ranges the lost shards have. */
static Status
ask_remaining(Home *h, bool only_ask, int timeout_ms)
{
	size_t n;
	const ShardInfo *s = shard_map_shards(&h->map, &n);
	Buf request = { 0 }, *tables = calloc(n, sizeof *tables);
	Status st;

	if (tables == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for the tables of the shards");
	st = buf_append(&request, &(uint8_t){ only_ask }, 1);
	if (st == ST_OK)
		st = home_encode(h, &request);
	for (size_t i = 0; i < n && st == ST_OK; i++)
		if (home_shards(h)[i].founded && !home_shards(h)[i].lost)
			st = ask_for_table(h, &s[i], slice_buf(&request), timeout_ms, &tables[i]);
	if (st == ST_OK)
		st = learn_from(h, tables, give_up_learn_owned);
	if (st == ST_OK)
		st = learn_from(h, tables, give_up_learn_given);
	for (size_t i = 0; i < n; i++)
		buf_free(&tables[i]);
	free(tables);
	buf_free(&request);
	return st;
}

static Status
put_loss(const Home *h, const MapRequest *q, Buf *text)
{
	size_t at = 0, ranges = 0;
	uint16_t shard;
	Cut start, end;

	KV_TRY(buf_printf(text, "%.*s %s given up", (int) q->what.len, (const char *) q->what.data,
					  q->dry_run ? "would be" : "was"));
	while (give_up_next_range(h, &at, &shard, &start, &end)) {
		if (++ranges > RANGES_NAMED)
			continue;
		KV_TRY(ranges > 1 ? buf_printf(text, ", ")
						  : buf_printf(text, ". All keys of these %s are lost: ",
									   h->map.placement == PLACEMENT_HASHED ? "slots" : "ranges"));
		KV_TRY(put_range(h, &start, &end, text));
	}
	if (ranges == 0)
		return buf_printf(text, ". No keys are lost");
	if (ranges > RANGES_NAMED)
		KV_TRY(buf_printf(text, ", and %zu more", ranges - RANGES_NAMED));
	return buf_printf(text,
					  q->dry_run ? ". Shard %.*s would serve them empty"
								 : ". Shard %.*s serves them empty. kvctl restore --missing brings keys back "
								   "from a backup, and kvctl shard rebalance makes the shards even",
					  NAME(shard_map_shard(&h->map, map_self())));
}

/* ---- the home: the changes */

typedef struct Parting {
	Home *known;   /* the working copy, with the marks */
	uint64_t move; /* by which the home takes the ranges */
} Parting;

/* MapChange */
static Status
close_shards(Home *h, void *arg, bool *changed)
{
	Parting *p = arg;
	size_t n;
	const ShardInfo *s = shard_map_shards(&h->map, &n);

	for (size_t i = 0; i < n; i++)
		if (give_up_is_lost(p->known, s[i].id)) {
			home_shards(h)[i].weight = 0;
			give_up_moves(h, s[i].id, false);
		}
	*changed = true;
	return ST_OK;
}

/* MapChange */
static Status
reserve_number(Home *h, void *arg, bool *changed)
{
	Parting *p = arg;

	p->move = h->last_move = max_u64(h->last_move, p->known->last_move) + 1;
	*changed = true;
	return ST_OK;
}

static OwnedRange
range_at(const Cut *place)
{
	const Ownership *o = own_table();

	return o->range[ownership_at(o, place)];
}

/* COMING wakes the mover, whose own attempt may overtake this one. Then the WIPE has done nothing. */
static Status
take_empty(MoveStep *s, int timeout_ms)
{
	uint32_t generation = wal_generation();
	uint64_t position;

	for (int tries = 0; tries < WIPE_TRIES; tries++) {
		s->kind = STEP_COMING;
		KV_TRY(kvstore_shard_step(generation, s, timeout_ms, &position));
		s->kind = STEP_WIPE;
		s->attempt = position;
		KV_TRY(kvstore_shard_step(generation, s, timeout_ms, &position));
		if (range_at(&s->start).attempt != s->attempt)
			continue;
		s->kind = STEP_OWN;
		KV_TRY(kvstore_shard_step(generation, s, timeout_ms, &position));
		if (range_at(&s->start).state == RANGE_OWNED)
			return ST_OK;
	}
	return status_fail(ST_BAD_REQUEST,
					   "the coordinator shard could not take a range: repeat this command. If that shard has "
					   "nearly %d ranges, first move some so that neighbours are in the same shard",
					   OWNERSHIP_RANGES_MAX);
}

static Status
take_ranges(const Parting *p, int timeout_ms)
{
	MoveStep s = { .move = p->move };

	for (size_t at = 0; give_up_next_range(p->known, &at, &s.other, &s.start, &s.end);) {
		if (s.end.len == 0 && !p->known->grew && range_at(&s.start).state == RANGE_NONE)
			KV_TRY(check_databases()); /* as for a move: it would wipe what an older release has left there */
		KV_TRY(take_empty(&s, timeout_ms));
	}
	return ST_OK;
}

/* MapChange */
static Status
remove_shards(Home *h, void *arg, bool *changed)
{
	const Parting *p = arg;
	size_t n;
	const ShardRange *r = shard_map_ranges(&p->known->map, &n);
	const ShardInfo *s;

	for (size_t i = 0; i < n; i++) {
		bool is_lost = give_up_is_lost(p->known, r[i].shard);
		Cut start = give_up_start(p->known, i), end = give_up_start(p->known, i + 1);

		KV_TRY(home_has(h, is_lost ? map_self() : r[i].shard, &start, &end, is_lost ? p->move : r[i].move,
						changed));
	}
	s = shard_map_shards(&p->known->map, &n);
	for (size_t i = 0; i < n; i++) {
		bool left;

		if (!give_up_is_lost(p->known, s[i].id) || home_shard(h, s[i].id) == NULL)
			continue;
		give_up_moves(h, s[i].id, true);
		KV_TRY(home_remove(h, s[i].name, &left));
		if (!left)
			return status_fail(ST_BUSY, "shard %.*s has got a range meanwhile: try again", NAME(&s[i]));
	}
	*changed = true;
	return ST_OK;
}

/* known: the working copy. It is made again from the map that allows no further move. */
static Status
carry_out(Home *known, Slice names, int timeout_ms, Home *stored)
{
	Parting p = { .known = known };
	uint64_t version;

	KV_TRY(map_change(stored, close_shards, &p, timeout_ms));
	KV_TRY(map_load(known, &version));
	KV_TRY(mark_lost(known, names));
	KV_TRY(ask_remaining(known, false, timeout_ms));
	KV_TRY(map_change(stored, reserve_number, &p, timeout_ms));
	KV_TRY(take_ranges(&p, timeout_ms));
	return map_change(stored, remove_shards, &p, timeout_ms);
}

static Status
check(Home *h, Slice names, int timeout_ms)
{
	uint64_t version;
	size_t n;
	const ShardInfo *s;

	KV_TRY(map_load(h, &version));
	if (!map_is_home(h))
		return status_fail(ST_BUSY, "another shard keeps the map now: try again in a moment");
	KV_TRY(mark_lost(h, names));
	s = shard_map_shards(&h->map, &n);
	for (size_t i = 0; i < n; i++)
		if (home_shards(h)[i].lost)
			KV_TRY(check_not_running(&s[i]));
	return ask_remaining(h, true, timeout_ms);
}

Status
give_up_shards(const MapRequest *q, int timeout_ms, Buf *text)
{
	size_t at = text->len;
	Home known = { 0 }, stored = { 0 };
	Status st = check(&known, q->what, timeout_ms);

	if (st == ST_OK && !q->dry_run)
		st = carry_out(&known, q->what, timeout_ms, &stored);
	if (st == ST_OK)
		st = put_loss(&known, q, text);
	if (st == ST_OK && !q->dry_run) {
		elog(LOG_LEVEL_WARNING, "%.*s", (int) (text->len - at), (const char *) text->data + at);
		(void) all_know(&stored); /* so that the next request finds the new owner at any node */
	}
	home_free(&known);
	home_free(&stored);
	return st;
}
