/*
 * coordinator.c - edits the shard map and its queue of planned moves (shard/coordinator.h).
 *
 * Clients need a map of which shard owns which keys, and moves of key ranges need one order. So one shard keeps both:
 * the coordinator. This file adds and removes shards, queues and numbers moves, and records their results. For each
 * range the higher move number wins, so a shard's report may arrive late or twice.
 *
 * It changes a decoded copy in memory and does no I/O. The caller stores the result by compare-and-swap, and can simply
 * repeat the change after a conflict.
 */
#include "shard/coordinator.h"

#include "shard/names.h"

static ShardInfo *
infos(const Coordinator *h, size_t *n)
{
	*n = ARRAY_COUNT(h->map.shards);
	return h->map.shards.items;
}

/* Is the range end `end` after the key `at`? An empty end is after all keys. */
static bool
ends_behind(Slice end, Slice at)
{
	return end.len == 0 || slice_cmp(at, end) < 0;
}

/* Copies a string into memory that lives as long as h, so that the map can point to it. */
static Status
keep(Coordinator *h, Slice s, Slice *out)
{
	uint8_t *copy = arena_alloc(&h->texts, s.len + 1);

	if (copy == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for the map of shards");
	if (s.len > 0)
		memcpy(copy, s.data, s.len);
	*out = slice_of(copy, s.len);
	return ST_OK;
}

void
coordinator_free(Coordinator *h)
{
	shard_map_free(&h->map);
	buf_free(&h->shards.buf);
	buf_free(&h->moves.buf);
	buf_free(&h->bytes);
	arena_free(&h->texts);
	*h = (Coordinator){ 0 };
}

/* ---- queries */

const ShardInfo *
coordinator_find(const Coordinator *h, Slice name)
{
	size_t n;
	const ShardInfo *s = infos(h, &n);

	for (size_t i = 0; i < n; i++)
		if (slice_eq(s[i].name, name))
			return &s[i];
	return NULL;
}

size_t
coordinator_ranges_of(const Coordinator *h, uint16_t id)
{
	size_t n, has = 0;
	const ShardRange *r = shard_map_ranges(&h->map, &n);

	for (size_t i = 0; i < n; i++)
		has += r[i].shard == id;
	return has;
}

bool
coordinator_is_leaving(const Coordinator *h, size_t i)
{
	size_t n;

	return coordinator_shards(h)[i].weight == 0 && coordinator_ranges_of(h, infos(h, &n)[i].id) > 0;
}

uint16_t
coordinator_id(const ShardMap *m)
{
	size_t n;
	const ShardInfo *s = shard_map_shards(m, &n);

	return n > 0 ? s[0].id : 0;
}

CoordinatorShard *
coordinator_shard(const Coordinator *h, uint16_t id)
{
	size_t n;
	const ShardInfo *s = shard_map_shard(&h->map, id);

	return s != NULL ? &coordinator_shards(h)[s - infos(h, &n)] : NULL;
}

bool
coordinator_has_run(const Coordinator *h, uint16_t id)
{
	const CoordinatorShard *s = coordinator_shard(h, id);

	return s != NULL && s->has_run;
}

/* ---- shards */

bool
coordinator_set_has_run(Coordinator *h, uint16_t id)
{
	CoordinatorShard *s = coordinator_shard(h, id);

	if (s == NULL || s->has_run)
		return false;
	s->has_run = true;
	return true;
}

static Status
check_addresses(const Coordinator *h, uint16_t self, Slice addresses)
{
	size_t n;
	const ShardInfo *s = infos(h, &n);

	if (addresses.len > SHARD_ADDRESSES_MAX)
		return status_fail(ST_BAD_REQUEST, "the addresses of a shard have at most %d bytes",
						   SHARD_ADDRESSES_MAX);
	for (Slice rest = addresses, one; shard_next_address(&rest, &one);) {
		if (!shard_address_ok(one))
			return status_fail(ST_BAD_REQUEST, "\"%.*s\" is not HOST:PORT", (int) one.len,
							   (const char *) one.data);
		for (size_t i = 0; i < n; i++)
			for (Slice others = s[i].addresses, other;
				 s[i].id != self && shard_next_address(&others, &other);)
				if (slice_eq(one, other))
					return status_fail(ST_BAD_REQUEST, "%.*s belongs to shard %.*s already", (int) one.len,
									   (const char *) one.data, (int) s[i].name.len,
									   (const char *) s[i].name.data);
	}
	return ST_OK;
}

static Status
append_shard(Coordinator *h, uint16_t id, Slice name, Slice addresses, CoordinatorShard more)
{
	ShardInfo s = { .id = id };

	KV_TRY(keep(h, name, &s.name));
	KV_TRY(keep(h, addresses, &s.addresses));
	KV_TRY(buf_append(&h->shards.buf, &more, sizeof more));
	KV_TRY(buf_append(&h->map.shards.buf, &s, sizeof s));
	h->last_shard = id;
	return ST_OK;
}

Status
coordinator_begin(Coordinator *h, Slice name, Slice addresses, Placement placement)
{
	ShardRange all = { .shard = 1 };

	h->map.placement = placement;
	KV_TRY(append_shard(h, 1, name, addresses,
						(CoordinatorShard){ .weight = COORDINATOR_WEIGHT, .founded = true }));
	return buf_append(&h->map.ranges.buf, &all, sizeof all);
}

/*
 * Refuses a new shard if only one of it and the coordinator has a loopback address. Clients on other machines would be
 * redirected to their own machine.
 */
static Status
check_reach(const Coordinator *h, Slice addresses)
{
	size_t n;
	const ShardInfo *s = infos(h, &n);
	Slice one, first, rest = n > 0 ? s[0].addresses : addresses;

	if (!shard_next_address(&addresses, &one) || !shard_next_address(&rest, &first) ||
		shard_address_is_local(one) == shard_address_is_local(first))
		return ST_OK;
	return status_fail(
		ST_BAD_REQUEST,
		"%.*s is at %.*s, the new shard at %.*s: other machines cannot reach both. Set advertise_address on "
		"the nodes that say 127.0.0.1",
		(int) s[0].name.len, (const char *) s[0].name.data, (int) first.len, (const char *) first.data,
		(int) one.len, (const char *) one.data);
}

Status
coordinator_add(Coordinator *h, Slice name, Slice addresses, uint16_t weight, uint16_t *id)
{
	if (!shard_name_ok(name))
		return status_fail(ST_BAD_REQUEST,
						   "a shard's name has at most %d letters, digits, dots, dashes or underscores",
						   SHARD_NAME_MAX);
	if (coordinator_find(h, name) != NULL)
		return status_fail(ST_BAD_REQUEST, "there is a shard %.*s already", (int) name.len,
						   (const char *) name.data);
	if (weight == 0 || weight > COORDINATOR_WEIGHT_MAX)
		return status_fail(ST_BAD_REQUEST, "a weight must be 1 to %d; the default is %d",
						   COORDINATOR_WEIGHT_MAX, COORDINATOR_WEIGHT);
	if (h->last_shard == SHARD_ID_MAX)
		return status_fail(ST_BAD_REQUEST, "%d shards were added in all, and no more can be", SHARD_ID_MAX);
	KV_TRY(check_addresses(h, 0, addresses));
	KV_TRY(check_reach(h, addresses));
	*id = (uint16_t) (h->last_shard + 1);
	return append_shard(h, *id, name, addresses, (CoordinatorShard){ .weight = weight });
}

/* Is the shard `id` the source or the target of any waiting or running move? */
static bool
is_moving(const Coordinator *h, uint16_t id)
{
	size_t n;
	const CoordinatorMove *m = coordinator_moves(h, &n);

	for (size_t i = 0; i < n; i++)
		if (m[i].from == id || m[i].to == id)
			return true;
	return false;
}

static void
cut_out(Buf *b, size_t i, size_t size)
{
	memmove(b->data + i * size, b->data + (i + 1) * size, b->len - (i + 1) * size);
	b->len -= size;
}

const ShardInfo *
coordinator_heir(const Coordinator *h)
{
	size_t n;
	const ShardInfo *s = infos(h, &n);

	for (size_t i = 1; i < n; i++)
		if (coordinator_shards(h)[i].founded && coordinator_shards(h)[i].weight > 0)
			return &s[i];
	return NULL;
}

static void
swap_shards(Coordinator *h, size_t a, size_t b)
{
	size_t n;
	ShardInfo *s = infos(h, &n), info = s[a];
	CoordinatorShard more = coordinator_shards(h)[a];

	s[a] = s[b];
	s[b] = info;
	coordinator_shards(h)[a] = coordinator_shards(h)[b];
	coordinator_shards(h)[b] = more;
}

/*
 * Makes the shard at index i the first one, and keeps the others in the order of their ids. Returns the new index of
 * the former first shard.
 */
static size_t
put_first(Coordinator *h, size_t i)
{
	size_t n, at = 1;
	const ShardInfo *s = infos(h, &n);

	for (; i > 0; i--)
		swap_shards(h, i, i - 1);
	for (; at + 1 < n && s[at].id > s[at + 1].id; at++)
		swap_shards(h, at, at + 1);
	return at;
}

Status
coordinator_remove(Coordinator *h, Slice name, bool *left)
{
	const ShardInfo *s = coordinator_find(h, name);
	size_t n, i, others = 0;

	*left = false;
	if (s == NULL)
		return status_fail(ST_BAD_REQUEST, "there is no shard %.*s", (int) name.len,
						   (const char *) name.data);
	i = (size_t) (s - infos(h, &n));
	for (size_t j = 0; j < n; j++)
		others += j != i && coordinator_shards(h)[j].weight > 0;
	if (others == 0)
		return status_fail(ST_BAD_REQUEST, "no other shard is there to take the data of %.*s", (int) name.len,
						   (const char *) name.data);
	if (i == 0) {
		const ShardInfo *heir = coordinator_heir(h);

		if (heir == NULL)
			return status_fail(
				ST_BAD_REQUEST,
				"%.*s keeps the map of the shards, and no other shard can take it yet: those that "
				"stay are still joining",
				(int) name.len, (const char *) name.data);
		i = put_first(h, (size_t) (heir - s));
		s = infos(h, &n) + i;
	}
	coordinator_shards(h)[i].weight = 0;
	if (coordinator_ranges_of(h, s->id) > 0 || is_moving(h, s->id))
		return ST_OK;
	cut_out(&h->map.shards.buf, i, sizeof(ShardInfo));
	cut_out(&h->shards.buf, i, sizeof(CoordinatorShard));
	*left = true;
	return ST_OK;
}

Status
coordinator_replace_addresses(Coordinator *h, uint16_t id, Slice addresses)
{
	size_t n;
	ShardInfo *s = infos(h, &n);

	for (size_t i = 0; i < n; i++)
		if (s[i].id == id)
			return keep(h, addresses, &s[i].addresses);
	return status_fail(ST_BAD_REQUEST, "the map has no shard %u", id);
}

Status
coordinator_set_addresses(Coordinator *h, uint16_t id, Slice addresses, bool *changed)
{
	const ShardInfo *s = shard_map_shard(&h->map, id);

	*changed = false;
	if (s == NULL)
		return status_fail(ST_BAD_REQUEST, "the map has no shard %u", id);
	if (addresses.len == 0 || slice_eq(s->addresses, addresses))
		return ST_OK;
	KV_TRY(check_addresses(h, id, addresses));
	*changed = true;
	return coordinator_replace_addresses(h, id, addresses);
}

bool
coordinator_set_down(Coordinator *h, uint16_t id, uint8_t down)
{
	size_t n;
	const ShardInfo *all = infos(h, &n), *s = shard_map_shard(&h->map, id);

	if (s == NULL || coordinator_shards(h)[s - all].down == down)
		return false;
	coordinator_shards(h)[s - all].down = down;
	return true;
}

bool
coordinator_node_is_down(const Coordinator *h, const ShardInfo *s, unsigned node_index)
{
	size_t n;
	const ShardInfo *all = infos(h, &n), *known = shard_map_shard(&h->map, s->id);

	return known != NULL && node_index > 0 && node_index <= COORDINATOR_DOWN_BITS &&
		   slice_eq(known->addresses, s->addresses) &&
		   (coordinator_shards(h)[known - all].down & 1U << (node_index - 1)) != 0;
}

/* ---- ranges */

static Status
append_range(Coordinator *h, ShardRangeArray *out, Slice start, uint16_t shard, uint64_t move)
{
	size_t n = ARRAY_COUNT(*out);
	ShardRange r = { .shard = shard, .move = move };
	const ShardRange *last = out->items + n - (n > 0);

	/*
	 * Ranges with different move numbers are never merged. A later report with a number between the two would be
	 * ignored for the older part.
	 */
	if (n > 0 && last->shard == shard && last->move == move)
		return ST_OK;
	KV_TRY(keep(h, start, &r.start));
	return buf_append(&out->buf, &r, sizeof r);
}

Status
coordinator_has(Coordinator *h, uint16_t id, const Cut *start, const Cut *end, uint64_t move, bool *changed)
{
	size_t n;
	const ShardRange *r = shard_map_ranges(&h->map, &n);
	Slice from = cut_slice(start), to = cut_slice(end);
	ShardRangeArray ranges = { 0 };
	Status st = ST_OK;

	*changed = false;
	if (!ends_behind(to, from))
		return status_fail(ST_BAD_REQUEST, "shard %u has reported a range that does not end after its start",
						   id);
	for (size_t i = 0; i < n && st == ST_OK; i++) {
		Slice first = r[i].start, next = i + 1 < n ? r[i + 1].start : slice_of(NULL, 0);
		bool newer = r[i].move < move && ends_behind(to, first) && ends_behind(next, from);

		*changed |= newer;
		if (newer && slice_cmp(first, from) < 0)
			st = append_range(h, &ranges, first, r[i].shard, r[i].move);
		if (st == ST_OK)
			st = newer ? append_range(h, &ranges, slice_cmp(first, from) < 0 ? from : first, id, move)
					   : append_range(h, &ranges, first, r[i].shard, r[i].move);
		if (st == ST_OK && newer && to.len > 0 && ends_behind(next, to))
			st = append_range(h, &ranges, to, r[i].shard, r[i].move);
	}
	if (st != ST_OK) {
		buf_free(&ranges.buf);
		return st;
	}
	buf_free(&h->map.ranges.buf);
	h->map.ranges.buf = ranges.buf;
	return ST_OK;
}

bool
coordinator_keeps_moves(const Coordinator *before, const Coordinator *after)
{
	Cut start, end = { 0 };

	do {
		const ShardRange *was, *is;

		start = end;
		end.len = 0;
		was = shard_map_piece(&before->map, &start, &end);
		is = shard_map_piece(&after->map, &start, &end);
		if (is->move < was->move && coordinator_shard(after, was->shard) != NULL)
			return false;
	} while (end.len > 0);
	return true;
}

/* ---- moves */

/* Returns the shard that owns all of [start, end), or 0 if several shards own parts of it. */
static uint16_t
owner_of(const Coordinator *h, Slice start, Slice end)
{
	size_t n;
	const ShardRange *r = shard_map_ranges(&h->map, &n);
	size_t i = shard_map_find(&h->map, slice_of(NULL, 0), start);
	uint16_t owner = r[i].shard;

	while (++i < n && ends_behind(end, r[i].start))
		if (r[i].shard != owner)
			return 0;
	return owner;
}

static bool
overlap(const CoordinatorMove *m, Slice start, Slice end)
{
	return ends_behind(end, cut_slice(&m->start)) && ends_behind(cut_slice(&m->end), start);
}

/*
 * Would a move with this bound split an entry in the table of the shard `id`? An entry is a run of keys that the shard
 * owns wholly or not at all.
 */
static bool
cuts_range(const Coordinator *h, uint16_t id, const Cut *bound)
{
	size_t n, i = shard_map_find(&h->map, slice_of(NULL, 0), cut_slice(bound));
	const ShardRange *r = shard_map_ranges(&h->map, &n);

	if (bound->len == 0)
		return false;
	return !slice_eq(r[i].start, cut_slice(bound)) || (r[i].shard == id) == (r[i - 1].shard == id);
}

static size_t
cuts_of(const Coordinator *h, uint16_t id, const CoordinatorMove *m)
{
	if (m->from != id && m->to != id)
		return 0;
	return (size_t) cuts_range(h, id, &m->start) + cuts_range(h, id, &m->end);
}

/*
 * Refuses the move `next` if it would overflow the table of ranges of the shard `id`. Such a move would wait for ever,
 * and all later ones with it.
 */
static Status
check_table_room(const Coordinator *h, uint16_t id, const CoordinatorMove *next)
{
	size_t n, moves, entries = 1;
	const ShardRange *r = shard_map_ranges(&h->map, &n);
	const CoordinatorMove *m = coordinator_moves(h, &moves);
	Slice name = shard_map_shard(&h->map, id)->name;

	for (size_t i = 1; i < n; i++)
		entries += (r[i].shard == id) != (r[i - 1].shard == id);
	for (size_t i = 0; i < moves; i++)
		entries += cuts_of(h, id, &m[i]);
	if (cuts_of(h, id, next) == 0 || entries + cuts_of(h, id, next) <= OWNERSHIP_RANGES_MAX)
		return ST_OK;
	return status_fail(
		ST_BAD_REQUEST,
		"shard %.*s would have more than %d ranges, counting the gaps between its own. First move "
		"ranges so that neighbours are in the same shard",
		(int) name.len, (const char *) name.data, OWNERSHIP_RANGES_MAX);
}

Status
coordinator_move(Coordinator *h, const Cut *start, const Cut *end, uint16_t to, uint64_t bytes)
{
	CoordinatorMove move = { .to = to, .bytes = bytes, .start = *start, .end = *end };
	Slice from = cut_slice(start), until = cut_slice(end);
	size_t n;
	const CoordinatorMove *m = coordinator_moves(h, &n);

	if (!ends_behind(until, from))
		return status_fail(ST_BAD_REQUEST, "the range ends before it begins");
	if (shard_map_shard(&h->map, to) == NULL)
		return status_fail(ST_BAD_REQUEST, "there is no shard %u", to);
	move.from = owner_of(h, from, until);
	if (move.from == 0)
		return status_fail(ST_BAD_REQUEST,
						   "several shards have parts of the range: move each part by itself");
	if (move.from == to)
		return status_fail(ST_BAD_REQUEST, "the shard has this range already");
	for (size_t i = 0; i < n; i++)
		if (overlap(&m[i], from, until))
			return status_fail(ST_BAD_REQUEST, "a part of the range is moving already, or waits for it");
	if (n == COORDINATOR_MOVES_MAX)
		return status_fail(ST_BAD_REQUEST, "%d moves are waiting already", COORDINATOR_MOVES_MAX);
	KV_TRY(check_table_room(h, move.from, &move));
	KV_TRY(check_table_room(h, move.to, &move));
	return buf_append(&h->moves.buf, &move, sizeof move);
}

/* May the move `next` begin? A shard sends at most one range at a time, and receives at most one. */
static bool
may_begin(const CoordinatorMove *m, size_t n, const CoordinatorMove *next)
{
	for (size_t i = 0; i < n; i++)
		if (m[i].state != COORDINATOR_WAITS && (m[i].from == next->from || m[i].to == next->to))
			return false;
	return true;
}

static bool
is_founded(const Coordinator *h, uint16_t id)
{
	size_t n;
	const ShardInfo *s = infos(h, &n);

	for (size_t i = 0; i < n; i++)
		if (s[i].id == id)
			return coordinator_shards(h)[i].founded;
	return false;
}

/* Drops the waiting moves whose source no longer owns the whole range. */
static void
drop_outdated(Coordinator *h)
{
	size_t n;
	CoordinatorMove *m = coordinator_moves(h, &n);

	for (size_t i = n; i > 0; i--)
		if (m[i - 1].state == COORDINATOR_WAITS &&
			owner_of(h, cut_slice(&m[i - 1].start), cut_slice(&m[i - 1].end)) != m[i - 1].from)
			cut_out(&h->moves.buf, i - 1, sizeof *m);
}

int
coordinator_begin_moves(Coordinator *h)
{
	size_t n;
	CoordinatorMove *m;
	int begun = 0;

	drop_outdated(h);
	m = coordinator_moves(h, &n);
	for (size_t i = 0; i < n && !h->paused; i++) {
		if (m[i].state != COORDINATOR_WAITS || !may_begin(m, n, &m[i]) || !is_founded(h, m[i].to))
			continue;
		m[i].state = COORDINATOR_MOVES;
		m[i].move = ++h->last_move;
		begun++;
	}
	return begun;
}

static bool
is_meant(const CoordinatorMove *m, const CoordinatorMoves *which)
{
	return (which->move == 0 || m->move == which->move) &&
		   (!which->by_range || overlap(m, cut_slice(&which->start), cut_slice(&which->end)));
}

int
coordinator_cancel(Coordinator *h, const CoordinatorMoves *which)
{
	size_t n;
	CoordinatorMove *m = coordinator_moves(h, &n);
	int were = 0;

	for (size_t i = n; i > 0; i--) {
		if (!is_meant(&m[i - 1], which))
			continue;
		were++;
		if (m[i - 1].state == COORDINATOR_WAITS)
			cut_out(&h->moves.buf, i - 1, sizeof *m);
		else
			m[i - 1].state = COORDINATOR_ENDS;
	}
	return were;
}

/* Does the map show the number of this move, or of a later one, for the move's whole range? */
static bool
is_done(const Coordinator *h, const CoordinatorMove *m)
{
	size_t n;
	const ShardRange *r = shard_map_ranges(&h->map, &n);
	size_t i = shard_map_find(&h->map, slice_of(NULL, 0), cut_slice(&m->start));

	for (; i < n && ends_behind(cut_slice(&m->end), r[i].start); i++)
		if (r[i].move < m->move)
			return false;
	return true;
}

int
coordinator_end_moves(Coordinator *h)
{
	size_t n;
	CoordinatorMove *m = coordinator_moves(h, &n);
	int ended = 0;

	for (size_t i = n; i > 0; i--)
		if (m[i - 1].state != COORDINATOR_WAITS && is_done(h, &m[i - 1])) {
			/* A later move into the source raises the number of the neighbouring ranges, too. */
			if (owner_of(h, cut_slice(&m[i - 1].start), cut_slice(&m[i - 1].end)) == m[i - 1].from)
				(void) coordinator_not_moved(h, m[i - 1].move);
			else
				cut_out(&h->moves.buf, i - 1, sizeof *m);
			ended++;
		}
	return ended;
}

bool
coordinator_not_moved(Coordinator *h, uint64_t move)
{
	size_t n;
	CoordinatorMove *m = coordinator_moves(h, &n);

	for (size_t i = 0; i < n && move != 0; i++) {
		if (m[i].move != move)
			continue;
		if (m[i].state == COORDINATOR_ENDS) {
			cut_out(&h->moves.buf, i, sizeof *m);
		} else {
			m[i].state = COORDINATOR_WAITS;
			m[i].move = 0;
		}
		return true;
	}
	return false;
}
