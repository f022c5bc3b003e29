/*
 * joins.c - families of keys, and lists of joins between them.
 *
 * A list as bytes, little-endian: for each join u64 time, u8 kind, and two prefixes, each after its u8 length.
 */
#include "shard/joins.h"

#include <ctype.h>
#include <stdlib.h>

#include "cut_bytes.h"

#define JOIN_HEAD 9

_Static_assert((JOINS_MAX & (JOINS_MAX - 1)) == 0, "keep_fairly() finds a share bit by bit");

/* ---- families */

Cut
cut_of_key(Slice key)
{
	Cut c = { .len = (uint8_t) (key.len < CUT_MAX ? key.len : CUT_MAX) };

	if (c.len > 0)
		memcpy(c.bytes, key.data, c.len);
	return c;
}

static bool
is_separator(uint8_t c)
{
	return c == ':' || c == '/';
}

static size_t
first_digit(Slice key)
{
	size_t i = 0;

	while (i < key.len && !isdigit(key.data[i]))
		i++;
	return i;
}

static Slice
family_of(Slice key)
{
	size_t digit = first_digit(key), n = digit;
	bool numbered = digit < key.len;

	while (n > 0 && !is_separator(key.data[n - 1]))
		n--;
	if (n <= 1 && numbered)
		for (n = digit; n > 0 && isalpha(key.data[n - 1]);)
			n--;
	return slice_of(key.data, n > 1 ? n : digit + numbered);
}

/* The length of "user:7:" in user:7:name. 0: no separator follows a digit. */
static size_t
entity_length(Slice key)
{
	for (size_t i = first_digit(key); i < key.len; i++)
		if (is_separator(key.data[i]))
			return i + 1;
	return 0;
}

static bool
begin_alike(Slice one, Slice other, size_t n)
{
	return n > 0 && slice_has_prefix(other, slice_of(one.data, n));
}

Join
join_of_prefixes(JoinKind kind, Slice one, Slice other)
{
	bool ascend = slice_cmp(one, other) <= 0;

	return (
		Join){ 0, (uint8_t) kind, { cut_of_key(ascend ? one : other), cut_of_key(ascend ? other : one) } };
}

bool
join_of_keys(Slice one, Slice other, Join *out)
{
	one.len = one.len < CUT_MAX ? one.len : CUT_MAX;
	other.len = other.len < CUT_MAX ? other.len : CUT_MAX;
	if (slice_eq(one, other) || begin_alike(one, other, shard_cut_inside_tag(one)))
		return false;
	*out = join_of_prefixes(begin_alike(one, other, entity_length(one)) ? JOIN_ENTITY : JOIN_USED,
							family_of(one), family_of(other));
	return true;
}

/* ---- cuts */

static Cut
after_prefix(Slice prefix)
{
	Cut c;

	while (prefix.len > 0 && prefix.data[prefix.len - 1] == UINT8_MAX)
		prefix.len--;
	c = cut_of_key(prefix);
	if (c.len > 0)
		c.bytes[c.len - 1]++;
	return c;
}

static bool
is_before_end(const Cut *place, const Cut *end)
{
	return end->len == 0 || slice_cmp(cut_slice(place), cut_slice(end)) < 0;
}

bool
family_overlaps(const Cut *family, const Cut *start, const Cut *end)
{
	return is_before_end(family, end) && (slice_cmp(cut_slice(start), cut_slice(family)) <= 0 ||
										  slice_has_prefix(cut_slice(start), cut_slice(family)));
}

/* If the cut lies among keys that the join keeps together: the length of their prefix. Else 0. */
static size_t
prefix_around(const Join *j, const Cut *cut)
{
	for (int i = 0; i < 2 && j->kind != JOIN_UNPINNED; i++) {
		size_t n = j->kind == JOIN_ENTITY ? entity_length(cut_slice(cut)) : j->family[i].len;

		if (n < cut->len && slice_has_prefix(cut_slice(cut), cut_slice(&j->family[i])))
			return n;
	}
	return 0;
}

bool
join_is_divided(const Join *j, const Cut *start, const Cut *end)
{
	return prefix_around(j, start) > 0 || prefix_around(j, end) > 0 ||
		   (join_binds(j) &&
			family_overlaps(&j->family[0], start, end) != family_overlaps(&j->family[1], start, end));
}

static void
stop_at(const Cut *bound, const Cut *start, Cut *cut)
{
	if (slice_cmp(cut_slice(bound), cut_slice(start)) > 0 && is_before_end(bound, cut))
		*cut = *bound;
}

Cut
joins_next_cut(const Buf *list, const Cut *start, const Cut *wanted)
{
	size_t n, around;
	const Join *j = joins_of(list, &n);
	Cut cut = *wanted;

	for (size_t i = 0; i < n; i++)
		for (int side = 0; side < 2 && join_binds(&j[i]); side++) {
			Cut after = after_prefix(cut_slice(&j[i].family[side]));

			stop_at(&j[i].family[side], start, &cut);
			stop_at(&after, start, &cut);
		}
	do { /* each round makes the cut shorter */
		around = shard_cut_inside_tag(cut_slice(&cut));
		for (size_t i = 0; i < n && around == 0; i++)
			around = prefix_around(&j[i], &cut);
		if (around > 0)
			cut = after_prefix(slice_of(cut.bytes, around));
	} while (around > 0);
	return cut;
}

/* ---- lists */

static int
compare_subjects(const Join *x, const Join *y)
{
	int order = slice_cmp(cut_slice(&x->family[0]), cut_slice(&y->family[0]));

	if (order == 0)
		order = slice_cmp(cut_slice(&x->family[1]), cut_slice(&y->family[1]));
	return order != 0 || (x->kind >= JOIN_PINNED && y->kind >= JOIN_PINNED) ? order : x->kind - y->kind;
}

static int
newest_first(const Join *x, const Join *y)
{
	return (x->time_ms < y->time_ms) - (x->time_ms > y->time_ms);
}

static int
by_subject(const void *a, const void *b)
{
	int order = compare_subjects(a, b);

	return order != 0 ? order : newest_first(a, b);
}

static int
by_age(const void *a, const void *b)
{
	return newest_first(a, b);
}

static int
pins_first(const void *a, const void *b)
{
	const Join *x = a, *y = b;
	int order = (y->kind == JOIN_PINNED) - (x->kind == JOIN_PINNED);

	return order != 0 ? order : compare_subjects(x, y);
}

/* How many of the sorted joins agree with the first one in the byte `depth` of their first family? */
static size_t
branch_length(const Join *j, size_t n, size_t depth)
{
	size_t i = 1;

	while (i < n && j[i].family[0].bytes[depth] == j->family[0].bytes[depth])
		i++;
	return i;
}

/* How many joins are left if each branch keeps at most `share`? */
static size_t
left_with(const Join *j, size_t n, size_t depth, size_t share)
{
	size_t left = 0;

	for (size_t i = 0, len; i < n; i += len) {
		len = branch_length(j + i, n - i, depth);
		left += len < share ? len : share;
	}
	return left;
}

/*
 * Move `room` of the n sorted joins to the front. Their first families agree in `depth` bytes. The branches after those
 * get equal shares, so a program that makes ever new families displaces only its own (rule P7).
 */
static void
keep_fairly(Join *j, size_t n, size_t depth, size_t room)
{
	size_t share = 0, spare, kept = 0;

	if (room == n || room == 0)
		return;
	while (depth < CUT_MAX && j->family[0].bytes[depth] == j[n - 1].family[0].bytes[depth])
		depth++;
	if (depth == CUT_MAX) {
		qsort(j, n, sizeof *j, by_age);
		return;
	}
	for (size_t step = JOINS_MAX; step > 0; step /= 2)
		if (left_with(j, n, depth, share + step) <= room)
			share += step;
	spare = room - left_with(j, n, depth, share);
	for (size_t i = 0, len; i < n; i += len) {
		size_t part;

		len = branch_length(j + i, n - i, depth);
		part = len <= share ? len : share + (spare > 0);
		spare -= part > share;
		keep_fairly(j + i, len, depth + 1, part);
		memmove(j + kept, j + i, part * sizeof *j);
		kept += part;
	}
}

/* Leave JOINS_MAX of the n joins, with all pins among them. */
static void
shorten(Join *j, size_t n)
{
	size_t pins = 0;

	qsort(j, n, sizeof *j, pins_first);
	while (pins < JOINS_MAX && j[pins].kind == JOIN_PINNED)
		pins++;
	keep_fairly(j + pins, n - pins, 0, JOINS_MAX - pins);
	qsort(j, JOINS_MAX, sizeof *j, by_subject);
}

void
joins_tidy(Buf *list, uint64_t now_ms)
{
	size_t n, kept = 0;
	Join *j = joins_of(list, &n);

	if (n == 0)
		return;
	qsort(j, n, sizeof *j, by_subject);
	for (size_t i = 0; i < n; i++)
		if ((j[i].kind >= JOIN_PINNED || j[i].time_ms + JOIN_KEPT_MS > now_ms) &&
			(kept == 0 || compare_subjects(&j[kept - 1], &j[i]) != 0))
			j[kept++] = j[i];
	if (kept > JOINS_MAX) {
		shorten(j, kept);
		kept = JOINS_MAX;
	}
	list->len = kept * sizeof *j;
}

Status
joins_encode(const Buf *list, Buf *out)
{
	size_t n;
	const Join *j = joins_of(list, &n);

	for (size_t i = 0; i < n; i++) {
		uint8_t head[JOIN_HEAD];

		put_u64(head, j[i].time_ms);
		head[JOIN_HEAD - 1] = j[i].kind;
		KV_TRY(buf_append(out, head, sizeof head));
		KV_TRY(cut_encode(&j[i].family[0], out));
		KV_TRY(cut_encode(&j[i].family[1], out));
	}
	return ST_OK;
}

Status
joins_decode(Buf *list, Slice bytes)
{
	Reader r = reader_of(bytes.data, bytes.len);

	while (reader_left(&r) > 0) {
		const uint8_t *head = reader_take(&r, JOIN_HEAD);
		Join j = { 0 };

		cut_decode(&r, &j.family[0]);
		cut_decode(&r, &j.family[1]);
		if (head == NULL || !reader_ok(&r) || head[JOIN_HEAD - 1] > JOIN_UNPINNED)
			return status_fail(ST_BAD_REQUEST, "the list of keys that belong together is invalid");
		j.time_ms = get_u64(head);
		j.kind = head[JOIN_HEAD - 1];
		KV_TRY(buf_append(list, &j, sizeof j));
	}
	return ST_OK;
}
