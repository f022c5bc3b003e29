/*
 * report.c - a shard's regular report to the coordinator: its addresses, the ranges that arrived, and failed moves.
 *
 * The coordinator shard keeps the authoritative map of which shard owns which keys. But only a shard's own log decides
 * what it owns, so the map is updated from these reports.
 *
 * Little-endian (doc/dev/protocol.md, SHARD_MAP):
 *
 *   u16 shard, u16 length of the addresses, u32 ranges, u32 moves, u64 version of its map, addresses
 *   each range that it has and the map does not know: u64 move, u8 length of the start, u8 of the end, start, end
 *   each move that ended here without the range: u64 number
 *   counted as one more move, if it has any of these: u64 STATE, plus CoordinatorShard.down, plus IS_RECORDED if its
 *     map says that it has run
 *
 * A report states only facts from the shard's own log, with their move numbers, so it may arrive late or twice.
 */
#include "mapper_internal.h"

#include "common/config.h"
#include "ipc/shard_trouble.h"
#include "storage/shard.h"

#define REMOVED "this shard was removed: its nodes can be stopped"
#define RANGE_HEAD 10
/* This bit marks a report's entry that has the shard's state instead of a move. No move has so high a number. */
#define STATE (UINT64_C(1) << 63)
#define IS_RECORDED (UINT64_C(1) << 8)
#define ANSWER_MS 2000

/* Does the map already have r's move number, or a higher one, for all keys from r->start to `end`? */
static bool
is_known(const ShardMap *m, const OwnedRange *r, const Cut *end)
{
	size_t n;
	const ShardRange *range = shard_map_ranges(m, &n);
	size_t i = shard_map_find(m, slice_of(NULL, 0), cut_slice(&r->start));

	for (; i < n && (end->len == 0 || slice_cmp(range[i].start, cut_slice(end)) < 0); i++)
		if (range[i].move < r->move)
			return false;
	return true;
}

static Status
put_ranges(const ShardMap *m, const Ownership *o, bool all, Buf *out, uint32_t *n)
{
	for (uint32_t i = 0; i < o->n; i++) {
		const OwnedRange *r = &o->range[i];
		Cut end = i + 1 < o->n ? r[1].start : (Cut){ 0 };
		uint8_t head[RANGE_HEAD];

		if ((r->state != RANGE_OWNED && r->state != RANGE_LEAVING) ||
			(all ? r->move == 0 : is_known(m, r, &end)))
			continue;
		/* While a range is moving out, it has that move's number, which the map must not get yet. */
		if (r->attempt != ATTEMPT_OVER)
			continue;
		put_u64(head, r->move);
		head[8] = r->start.len;
		head[9] = end.len;
		KV_TRY(buf_append(out, head, sizeof head));
		KV_TRY(buf_append(out, r->start.bytes, r->start.len));
		KV_TRY(buf_append(out, end.bytes, end.len));
		++*n;
	}
	return ST_OK;
}

/* Is it certain that the move m will not bring its range to this shard, whose table is o? */
static bool
report_is_in_vain(const Ownership *o, const CoordinatorMove *m)
{
	const OwnedRange *r = &o->range[ownership_find(o, slice_of(NULL, 0), cut_slice(&m->start))];
	bool elsewhere = r->state == RANGE_NONE || r->state == RANGE_GONE;

	/* The range came by a move that a restored coordinator did not know of. */
	if (r->state == RANGE_OWNED && r->move < m->move)
		return true;
	/* The move has not begun and is cancelled, or this shard has already ended it. */
	return elsewhere && (m->state == COORDINATOR_ENDS || (r->state == RANGE_NONE && r->move >= m->move));
}

static Status
put_moves(const Coordinator *h, const Ownership *o, Buf *out, uint32_t *count)
{
	size_t n;
	const CoordinatorMove *m = coordinator_moves(h, &n);

	for (size_t i = 0; i < n; i++) {
		uint8_t number[8];

		if (m[i].state == COORDINATOR_WAITS || m[i].to != o->self || !report_is_in_vain(o, &m[i]))
			continue;
		put_u64(number, m[i].move);
		KV_TRY(buf_append(out, number, sizeof number));
		++*count;
	}
	return ST_OK;
}

static Status
put_state(Slice addresses, bool is_recorded, Buf *out, uint32_t *count)
{
	uint8_t number[8], down = own_nodes_down(addresses);

	if (down == 0 && !is_recorded)
		return ST_OK;
	put_u64(number, STATE | (is_recorded ? IS_RECORDED : 0) | down);
	++*count;
	return buf_append(out, number, sizeof number);
}

Status
report_make(const Coordinator *h, bool is_first, Buf *out)
{
	uint64_t number;
	const Ownership *o = shard_table(&number);
	const ShardInfo *self = o != NULL ? shard_map_shard(&h->map, o->self) : NULL;
	uint8_t head[REPORT_HEAD] = { 0 };
	uint32_t ranges = 0, moves = 0;
	Buf addresses = { 0 };
	Status st;

	buf_clear(out);
	if (o == NULL)
		return status_fail(ST_INTERNAL, "this node belongs to no shard");
	put_u16(head, o->self);
	put_u64(head + 12, h->map.version);
	/* A removed shard only asks for a newer map. */
	if (self == NULL)
		return buf_append(out, head, sizeof head);
	st = own_nodes(self->addresses, &addresses);
	/*
	 * Only changed addresses are reported. Otherwise a shard that was replaced would put its own back before it hears
	 * of that.
	 */
	if (!(is_first && config.shard_addresses[0] != '\0') && slice_eq(slice_buf(&addresses), self->addresses))
		buf_clear(&addresses);
	if (st == ST_OK)
		st = buf_append(out, head, sizeof head);
	if (st == ST_OK)
		st = buf_append_slice(out, slice_buf(&addresses));
	if (st == ST_OK)
		st = put_ranges(&h->map, o, is_first, out, &ranges);
	if (st == ST_OK)
		st = put_moves(h, o, out, &moves);
	if (st == ST_OK)
		st = put_state(addresses.len > 0 ? slice_buf(&addresses) : self->addresses,
					   first_start_is_recorded(h, o->self), out, &moves);
	if (st == ST_OK) {
		put_u16(out->data + 2, (uint16_t) addresses.len);
		put_u32(out->data + 4, ranges);
		put_u32(out->data + 8, moves);
	}
	buf_free(&addresses);
	return st;
}

static Status
send_empty(const ShardInfo *other, uint16_t self, uint64_t version, Coordinator *out)
{
	ShardClient remote = SHARD_CLIENT_CLOSED;
	uint8_t report[REPORT_HEAD] = { 0 };
	Slice answer;
	Status st;

	put_u16(report, self);
	put_u64(report + 12, version);
	remote.client.answer_ms = ANSWER_MS;
	st = map_call(&remote, other->addresses, PROTO_MAP_REPORT, slice_of(report, sizeof report), &answer);
	if (st == ST_OK)
		st = coordinator_decode(out, answer);
	shard_client_close(&remote);
	return st;
}

/* This sends a report without addresses, ranges, moves or a version, which changes nothing at the other shard. */
Status
report_ask_for_map(const ShardInfo *other, uint16_t self, Coordinator *out)
{
	return send_empty(other, self, 0, out);
}

/*
 * The server is probed first, and only one without a map gets a report with a version. A real shard might take that
 * version for news. The server's answer is always a refusal.
 */
void
report_to_plain_server(const Coordinator *h, Slice address)
{
	const ShardInfo other = { .addresses = address };
	Coordinator theirs = { 0 };

	if (report_ask_for_map(&other, 0, &theirs) == ST_NOT_FOUND)
		(void) send_empty(&other, coordinator_id(&h->map), h->map.version, &theirs);
	coordinator_free(&theirs);
}

/* ---- the coordinator's side */

static void
take_cut(Reader *r, size_t len, Cut *out)
{
	const uint8_t *p = reader_take(r, len);

	*out = (Cut){ 0 };
	if (p == NULL || len > CUT_BYTES_MAX) {
		r->failed = true;
		return;
	}
	out->len = (uint8_t) len;
	if (len > 0)
		memcpy(out->bytes, p, len);
}

static Status
take_ranges(Coordinator *h, uint16_t id, Reader *r, uint32_t n, bool *changed)
{
	for (; n > 0; n--) {
		const uint8_t *head = reader_take(r, RANGE_HEAD);
		Cut start, end;
		bool news;

		if (head == NULL)
			break;
		take_cut(r, head[8], &start);
		take_cut(r, head[9], &end);
		if (!reader_ok(r))
			break;
		KV_TRY(coordinator_has(h, id, &start, &end, get_u64(head), &news));
		*changed |= news;
	}
	return ST_OK;
}

/* Enters a report's n failed moves and its unreachable nodes into h. Returns whether h has changed. */
static bool
take_moves(Coordinator *h, uint16_t id, Reader *r, uint32_t n)
{
	bool changed = false;
	uint8_t down = 0;

	for (; n > 0 && reader_ok(r); n--) {
		uint64_t number = read_u64(r);

		if ((number & STATE) != 0)
			down = (uint8_t) number;
		else
			changed |= coordinator_not_moved(h, number);
	}
	return coordinator_set_down(h, id, down) || changed;
}

/*
 * A MapChange that enters a shard's report into the coordinator's map, and ends and begins moves. `arg` points to the
 * report, a Slice.
 */
static Status
report_take(Coordinator *h, void *arg, bool *changed)
{
	const Slice *report = arg;
	Reader r = reader_of(report->data, report->len);
	const uint8_t *head = reader_take(&r, REPORT_HEAD);
	uint16_t id = head != NULL ? get_u16(head) : 0;
	const uint8_t *addresses = head != NULL ? reader_take(&r, get_u16(head + 2)) : NULL;

	if (addresses == NULL)
		return status_fail(ST_BAD_REQUEST, "a report of a shard is cut off");
	if (shard_map_shard(&h->map, id) == NULL)
		return status_fail(ST_BAD_REQUEST, REMOVED);
	KV_TRY(coordinator_set_addresses(h, id, slice_of(addresses, get_u16(head + 2)), changed));
	*changed |= first_start_record(h, id, get_u64(head + 12));
	KV_TRY(take_ranges(h, id, &r, get_u32(head + 4), changed));
	*changed |= take_moves(h, id, &r, get_u32(head + 8));
	if (!reader_ok(&r) || reader_left(&r) != 0)
		return status_fail(ST_BAD_REQUEST, "a report of a shard is cut off");
	*changed |= coordinator_end_moves(h) > 0;
	*changed |= coordinator_begin_moves(h) > 0;
	return ST_OK;
}

/*
 * Is this report from a shard that the map h no longer lists? Such a shard still gets newer maps, which tell it of its
 * removal, and where to copy the users from.
 */
static bool
is_of_removed_shard(const Coordinator *h, Slice report)
{
	return shard_map_shard(&h->map, get_u16(report.data)) == NULL &&
		   h->map.version >= get_u64(report.data + 12);
}

static Status
check_reporter(Coordinator *h, uint64_t version, Slice report)
{
	uint64_t last_move = get_u32(report.data + 8) > 0 ? get_u64(report.data + report.len - 8) : 0;
	const Reporter from = { get_u16(report.data), get_u64(report.data + 12),
							(last_move & STATE) != 0 && (last_move & IS_RECORDED) != 0 };

	KV_TRY(first_start_check_report(h, version, &from));
	return rejoin_check_report(h, &from);
}

bool
map_is_asked_at_first_start(Slice report)
{
	return first_start_seen() == FIRST_START_UNCONFIRMED && claim_state() == CLAIM_WAITS &&
		   report.len == REPORT_HEAD && get_u64(report.data + 12) == 0;
}

/*
 * Adds to h the ranges that have arrived at this shard, but that the coordinator has not heard of. Their source may be
 * the shard that asks for the map.
 */
static Status
add_own_ranges(Coordinator *h)
{
	uint64_t number;
	const Ownership *o = shard_table(&number);
	Buf ranges = { 0 };
	uint32_t n = 0;
	bool changed = false;
	Status st = o != NULL && coordinator_shard(h, o->self) != NULL
					? put_ranges(&h->map, o, false, &ranges, &n)
					: ST_OK;
	Reader r = reader_of(ranges.data, ranges.len);

	if (st == ST_OK && n > 0)
		st = take_ranges(h, o->self, &r, n, &changed);
	buf_free(&ranges);
	return st;
}

Status
map_take_report(Slice report, int timeout_ms, Buf *news)
{
	uint64_t version;
	Coordinator h = { 0 };
	Status st = map_load(&h, &version);

	if (st == ST_NOT_FOUND && shard_number() == 0)
		st = rejoin_record_dispute(report.len >= REPORT_HEAD && get_u64(report.data + 12) != 0);
	if (report.len < REPORT_HEAD)
		st = status_fail(ST_BAD_REQUEST, "a report of a shard is cut off");
	if (st == ST_OK && get_u64(report.data + 12) != 0)
		shard_trouble_record_report(get_u16(report.data));
	if (st == ST_OK)
		st = check_reporter(&h, version, report);
	/* A shard that is not the coordinator only returns its map, which names the coordinator. */
	if (st == ST_OK && map_is_coordinator(&h) && !is_of_removed_shard(&h, report))
		st = map_change(&h, report_take, &report, timeout_ms);
	/* A report with version 0 is from report_ask_for_map(). */
	if (st == ST_OK && get_u64(report.data + 12) == 0)
		st = add_own_ranges(&h);
	if (st == ST_OK && get_u64(report.data + 12) == 0 && map_self() != 0 &&
		get_u16(report.data) == coordinator_id(&h.map))
		st = rejoin_add_given_ranges(&h);
	if (st == ST_OK && h.map.version > get_u64(report.data + 12))
		st = coordinator_encode(&h, news);
	coordinator_free(&h);
	return st;
}
