/*
 * pieces.c - what this shard has, cut into pieces that can move, with about how many bytes each has.
 *
 * With hashed keys a piece is a slot. Ordered keys are cut where sizes are: a cut is found by halving, byte after byte,
 * what lies in front of it, so it is short and no key is read. Each estimate takes microseconds.
 *
 * Estimates count old versions and deleted keys, and a busy queue has little else. So the size of a piece comes from a
 * walk over its last keys, and only the rest is estimated. A key that outweighs a piece is the last one in it.
 *
 * Little-endian: each piece u64 bytes, u8 length of the start, u8 of the end, start, end.
 */
#include "mapper_internal.h"

#include "common/shard_map.h"
#include "ipc/scaled_bound.h"
#include "shard/joins.h"
#include "storage/live_bytes.h"
#include "storage/range.h"
#include "storage/shard.h"
#include "storage/twin.h"

#define PIECES_WANTED 256 /* of ordered keys in a shard: so evenly can it give away */
#define PIECE_BYTES_MIN scaled_bound(65536)
#define WALKED_SLOTS 1024 /* at most */
#define HEAD 10
#define RENEW 64 /* estimates in one read: a pin does not last long */

/* ---- sizes */

/* Internal keys. */
typedef Status (*Measure)(Snapshot *s, Slice start, Slice end, uint64_t *bytes);

/* Measure: with all that is dead, so that a longer range never has less. */
static Status
stored_bytes(Snapshot *s, Slice start, Slice end, uint64_t *bytes)
{
	EntrySum sum;
	uint32_t cuts;

	(void) s;
	KV_TRY(kvstore_estimate(start, end, false, &sum, &cuts));
	*bytes += sum.bytes;
	return ST_OK;
}

/* The keys and their parts. */
static Status
measure(Measure how, Snapshot *s, const Cut *start, const Cut *end, uint64_t *bytes)
{
	uint8_t first[1 + CUT_MAX], last[1 + CUT_MAX];
	uint8_t twin_room[2][TWIN_BOUND_ROOM(1 + CUT_MAX)];
	Slice from = shard_cut_key(start, false, first), to = shard_cut_key(end, true, last);

	*bytes = 0;
	KV_TRY(how(s, from, to, bytes));
	return twin_is_used() ? how(s, twin_bound_in(from, twin_room[0]), twin_bound_in(to, twin_room[1]), bytes)
						  : ST_OK;
}

static Status
size_between(const Cut *start, const Cut *end, uint64_t *bytes)
{
	return measure(stored_bytes, NULL, start, end, bytes);
}

uint64_t
range_size_here(const Cut *start, const Cut *end)
{
	uint64_t bytes;
	Snapshot s;
	Status st;

	kvstore_begin_read(&s, 0);
	st = size_between(start, end, &bytes);
	kvstore_end_read();
	return st == ST_OK ? bytes : 0;
}

/* ---- pieces */

static Status
put_piece(const Cut *start, const Cut *end, uint64_t bytes, Buf *out)
{
	uint8_t head[HEAD];

	put_u64(head, bytes);
	head[8] = start->len;
	head[9] = end->len;
	KV_TRY(buf_append(out, head, sizeof head));
	KV_TRY(buf_append(out, start->bytes, start->len));
	return buf_append(out, end->bytes, end->len);
}

/* Slots are too many to walk through each. Only those above `usual` bytes are. */
static Status
cut_slots(const Cut *start, const Cut *end, uint64_t usual, Snapshot *s, Buf *out)
{
	uint32_t slot = start->len > 0 ? (uint32_t) start->bytes[0] << 8 | start->bytes[1] : 0;
	uint32_t last = end->len > 0 ? (uint32_t) end->bytes[0] << 8 | end->bytes[1] : SHARD_SLOTS;

	for (; slot < last; slot++) {
		Cut from = shard_cut_of_slot(slot), to = shard_cut_of_slot(slot + 1);
		uint64_t bytes;

		if (slot % RENEW == 0)
			kvstore_renew_read(s);
		KV_TRY(size_between(&from, &to, &bytes));
		if (bytes > usual) {
			kvstore_renew_read(s);
			KV_TRY(measure(kvstore_live_bytes, s, &from, &to, &bytes));
		}
		KV_TRY(put_piece(&from, &to, bytes, out));
	}
	return ST_OK;
}

/*
 * A cut between start and end with about `wanted` bytes in front of it. False: what is there is one piece. A byte of it
 * is found by halving, then the next one, until it is near enough: a short cut is better than an exact one.
 */
static Status
next_cut(const Cut *start, const Cut *end, uint64_t wanted, Cut *out, bool *found)
{
	Slice from = slice_of(start->bytes, start->len), to = slice_of(end->bytes, end->len);
	Cut at = { 0 };
	uint64_t bytes;

	*found = false;
	KV_TRY(size_between(start, end, &bytes));
	if (bytes < 2 * wanted)
		return ST_OK;
	for (int i = 0; i < CUT_MAX / 2; i++) {
		int low = -1, high = 256; /* the byte: with low there is too little in front, with high too much */

		at.len = (uint8_t) (i + 1);
		while (high - low > 1) {
			Slice place = slice_of(at.bytes, at.len);
			int middle = (low + high + 1) / 2;

			at.bytes[i] = (uint8_t) middle;
			if (to.len > 0 && slice_cmp(place, to) >= 0) {
				high = middle;
				continue;
			}
			bytes = 0;
			if (slice_cmp(place, from) > 0)
				KV_TRY(size_between(start, &at, &bytes));
			if (bytes < wanted - wanted / 4) {
				low = middle;
				continue;
			}
			high = middle;
			*out = at;
			*found = true;
			if (bytes <= wanted + wanted / 4)
				return ST_OK;
		}
		if (low < 0) /* The bytes before this one are a large key, and no cut is closer to it. */
			break;
		at.bytes[i] = (uint8_t) low;
	}
	return ST_OK;
}

/* Keys with one {tag} stay together, and so do those of a lock (rule M14) and of a joined family. */
static Status
cut_keys(const Cut *start, const Cut *end, uint64_t wanted, const Buf *joins, Snapshot *s, Buf *out)
{
	Cut from = *start, to;
	uint64_t bytes;
	bool found = true;

	while (found) {
		kvstore_renew_read(s);
		KV_TRY(next_cut(&from, end, wanted, &to, &found));
		to = joins_next_cut(joins, &from, found ? &to : end);
		found = to.len > 0 && (end->len == 0 || slice_cmp(cut_slice(&to), cut_slice(end)) < 0);
		if (!found)
			to = *end;
		KV_TRY(measure(kvstore_live_bytes, s, &from, &to, &bytes));
		KV_TRY(put_piece(&from, &to, bytes, out));
		from = to;
	}
	return ST_OK;
}

static Status
own_bytes(const Ownership *o, uint64_t *bytes)
{
	*bytes = 0;
	for (uint32_t i = 0; i < o->n; i++) {
		Cut end = i + 1 < o->n ? o->range[i + 1].start : (Cut){ 0 };
		uint64_t part = 0;

		if (o->range[i].state == RANGE_OWNED)
			KV_TRY(size_between(&o->range[i].start, &end, &part));
		*bytes += part;
	}
	return ST_OK;
}

Status
map_pieces(Slice joins, Buf *out)
{
	Buf list = { 0 };
	uint64_t number, bytes;
	const Ownership *o = shard_table(&number);
	Snapshot s;
	Status st;

	if (o == NULL)
		return status_fail(ST_BAD_REQUEST, "this server is not one of several shards");
	kvstore_begin_read(&s, 0);
	st = own_bytes(o, &bytes);
	if (st == ST_OK)
		st = joins_decode(&list, joins);
	for (uint32_t i = 0; i < o->n && st == ST_OK; i++) {
		Cut end = i + 1 < o->n ? o->range[i + 1].start : (Cut){ 0 };
		uint64_t wanted = bytes / PIECES_WANTED < PIECE_BYTES_MIN ? PIECE_BYTES_MIN : bytes / PIECES_WANTED;

		if (o->range[i].state != RANGE_OWNED)
			continue;
		st = o->placement == PLACEMENT_HASHED
				 ? cut_slots(&o->range[i].start, &end, bytes / WALKED_SLOTS, &s, out)
				 : cut_keys(&o->range[i].start, &end, wanted, &list, &s, out);
	}
	kvstore_end_read();
	buf_free(&list);
	return st;
}
