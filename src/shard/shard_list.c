/*
 * shard_list.c - from a list of shards to the first map and the first tables.
 *
 * New shards must agree on who owns which keys before they can reach each other. So each node derives that from the
 * setting `shards` alone, which this file parses and checks (shard/shard_list.h). The *map* tells clients where to ask.
 * A shard's *table* says which ranges it serves.
 */
#include "shard/shard_list.h"

#include "shard/names.h"

typedef struct List {
	size_t n;
	ShardInfo shard[SHARD_LIST_MAX];
} List;

static bool
is_blank(uint8_t c)
{
	return c == ' ' || c == '\t';
}

/* Removes the text up to and including the next separator from *rest, and returns it without the separator. */
static Slice
take(Slice *rest, bool (*separates)(uint8_t))
{
	size_t n = 0;
	Slice one;

	while (n < rest->len && !separates(rest->data[n]))
		n++;
	one = slice_of(rest->data, n);
	n += n < rest->len;
	*rest = slice_of(rest->data + n, rest->len - n);
	return one;
}

/* Does the comma-separated list `addresses` contain the address `one`? */
static bool
names_address(Slice addresses, Slice one)
{
	Slice next;

	while (shard_next_address(&addresses, &next))
		if (slice_eq(next, one))
			return true;
	return false;
}

static Status
check_address(const List *l, const ShardInfo *s, Slice one)
{
	Slice before = slice_of(s->addresses.data, (size_t) (one.data - s->addresses.data));

	if (!shard_address_ok(one))
		return status_fail(ST_BAD_SETTING, "shards: \"%.*s\", an address of %.*s, is not host:port",
						   (int) one.len, (const char *) one.data, (int) s->name.len,
						   (const char *) s->name.data);
	for (size_t i = 0; i < l->n; i++)
		if (names_address(l->shard[i].addresses, one))
			return status_fail(ST_BAD_SETTING, "shards names the address %.*s twice", (int) one.len,
							   (const char *) one.data);
	if (names_address(before, one))
		return status_fail(ST_BAD_SETTING, "shards names the address %.*s twice", (int) one.len,
						   (const char *) one.data);
	return ST_OK;
}

static Status
read_shard(List *l, Slice text)
{
	ShardInfo *s = &l->shard[l->n];
	const uint8_t *equals = memchr(text.data, '=', text.len);
	size_t name = equals == NULL ? text.len : (size_t) (equals - text.data);
	Slice rest;

	if (l->n == SHARD_LIST_MAX)
		return status_fail(ST_BAD_SETTING, "shards names more than %d shards", SHARD_LIST_MAX);
	if (equals == NULL || !shard_name_ok(slice_of(text.data, name)))
		return status_fail(ST_BAD_SETTING,
						   "shards: \"%.*s\" is not name=host:port,host:port; a name has at most %d letters, "
						   "digits, dots, dashes or underscores",
						   (int) text.len, (const char *) text.data, SHARD_NAME_MAX);
	*s = (ShardInfo){ .id = (uint16_t) (l->n + 1),
					  .name = slice_of(text.data, name),
					  .addresses = slice_of(equals + 1, text.len - name - 1) };
	for (size_t i = 0; i < l->n; i++)
		if (slice_eq(l->shard[i].name, s->name))
			return status_fail(ST_BAD_SETTING, "shards names the shard %.*s twice", (int) name,
							   (const char *) text.data);
	if (s->addresses.len > SHARD_ADDRESSES_MAX)
		return status_fail(ST_BAD_SETTING, "shards: the addresses of %.*s have more than %d bytes",
						   (int) name, (const char *) text.data, SHARD_ADDRESSES_MAX);
	rest = s->addresses;
	do {
		Slice one = slice_of(NULL, 0);

		(void) shard_next_address(&rest, &one);
		KV_TRY(check_address(l, s, one));
	} while (rest.len > 0);
	l->n++;
	return ST_OK;
}

static Status
put_map(const List *l, Placement placement, Buf *out)
{
	uint8_t start[SHARD_LIST_MAX][SHARD_SORT_KEY_PREFIX];
	ShardMap m = { .version = 1, .placement = placement };
	Status st = buf_append(&m.shards.buf, l->shard, l->n * sizeof *l->shard);

	for (size_t i = 0; i < l->n && st == ST_OK; i++) {
		uint32_t slot = (uint32_t) (i * SHARD_SLOTS / l->n);
		ShardRange r = { .shard = l->shard[i].id };

		start[i][0] = (uint8_t) (slot >> 8);
		start[i][1] = (uint8_t) slot;
		r.start = slice_of(start[i], i == 0 ? 0 : SHARD_SORT_KEY_PREFIX);
		st = buf_append(&m.ranges.buf, &r, sizeof r);
	}
	if (st == ST_OK)
		st = shard_map_encode(&m, out);
	shard_map_free(&m);
	return st;
}

Status
shard_list_map(const char *shards, Placement placement, Buf *out)
{
	Slice rest = slice_str(shards);
	List l = { 0 };

	while (rest.len > 0) {
		Slice one = take(&rest, is_blank);

		if (one.len > 0)
			KV_TRY(read_shard(&l, one));
	}
	if (l.n == 0)
		return status_fail(ST_BAD_SETTING, "shards names no shard");
	if (l.n > 1 && placement == PLACEMENT_ORDERED)
		return status_fail(ST_BAD_SETTING,
						   "placement is ordered, but shards names %zu shards: a set without keys cannot be "
						   "divided in their order. Use placement = hashed",
						   l.n);
	return put_map(&l, placement, out);
}

uint16_t
shard_list_id(const ShardMap *m, const char *name)
{
	size_t n;
	const ShardInfo *s = shard_map_shards(m, &n);

	for (size_t i = 0; i < n; i++)
		if (slice_eq(s[i].name, slice_str(name)))
			return s[i].id;
	return 0;
}

static bool
cut_of(Slice start, Cut *out)
{
	*out = (Cut){ .len = (uint8_t) start.len };
	if (start.len > CUT_BYTES_MAX)
		return false;
	if (start.len > 0)
		memcpy(out->bytes, start.data, start.len);
	return true;
}

bool
shard_list_ownership(const ShardMap *m, uint16_t id, Ownership *o)
{
	size_t n;
	const ShardRange *r = shard_map_ranges(m, &n);
	Cut start, end;

	ownership_init(o, id, m->placement, false);
	for (size_t i = 0; i < n; i++) {
		bool own = r[i].shard == id;

		if (!cut_of(r[i].start, &start) || !cut_of(i + 1 < n ? r[i + 1].start : slice_of(NULL, 0), &end) ||
			!ownership_assign(o, &start, &end, own, own ? 0 : r[i].shard))
			return false;
	}
	return true;
}
