/*
 * source.c - the mover's requests to the source shard, from which a range of keys is moving here.
 *
 * The mover is the process that pulls the range over. A *step* changes the state of the move and has to be logged, so
 * it goes to the source's leader. A *page* of data may come from any of its nodes, and is requested ahead of its use.
 * After a failure, the addresses are read again from the shard map (replication/mapper.h), since they may have changed.
 *
 * Each shard expires keys by its own *log time*, the time stamps in its log. So this file also compares the two clocks,
 * and converts the deadlines in each page.
 */
#include "common/coding.h"
#include "common/proto.h"
#include "ipc/logclock.h"
#include "mover_internal.h"
#include "replication/mapper.h"
#include "replication/shard_client.h"
#include "storage/op.h"
#include "types/fields.h"

/* The size of a step request's header: u8 action, three zero bytes, and u32 deadline. */
#define STEP_HEAD 8
#define STEP_MS 5000
/* The time limit for an answer, which is longer than the source's own wait. After it, another node is tried. */
#define ANSWER_MS 6000
#define TIME_DIFFERS_MS 1000

static struct {
	uint16_t shard;
	/* The addresses of the source's nodes. If this is empty, they are read from the shard map again. */
	Buf addresses;
	ShardClient remote;
	Buf request;
	/* The request in `page` was sent in advance, and its answer has not been read yet. */
	bool ahead;
	Buf page;
	uint64_t differs_ms;
	/* The two shards' wall times have agreed at some step of this move. */
	bool agreed;
	/* Adding this to a log time of the source gives a log time of this shard. */
	int64_t shift_ms;
	/* The operations of the last page, with their deadlines shifted by shift_ms. */
	Buf shifted;
	/* A copy of one collection's head, in which the deadlines are shifted. */
	Buf head;
	uint32_t clients;
} source = { .remote = SHARD_CLIENT_CLOSED };

void
source_choose(uint16_t shard)
{
	if (source.shard != shard)
		source_leave();
	source.shard = shard;
	source.differs_ms = 0;
	source.agreed = false;
	source.clients = 0;
}

void
source_leave(void)
{
	shard_client_close(&source.remote);
	source.ahead = false;
	buf_free(&source.addresses);
	buf_free(&source.request);
	buf_free(&source.page);
	buf_free(&source.shifted);
	buf_free(&source.head);
}

uint64_t
source_rest_us(void)
{
	return fetch_client_rest_us(&source.remote.client);
}

bool
source_time_agrees(bool now)
{
	return now ? source.differs_ms <= TIME_DIFFERS_MS : source.agreed;
}

uint32_t
source_clients(void)
{
	return source.clients;
}

static Status
look_up(void)
{
	const ShardInfo *s;
	uint64_t version;
	Coordinator h = { 0 };
	Status st = map_load(&h, &version);

	if (st == ST_OK) {
		s = shard_map_shard(&h.map, source.shard);
		st = s != NULL ? buf_set(&source.addresses, s->addresses)
					   : status_fail(ST_CANNOT_CONNECT, "the map of shards does not have shard %u",
									 (unsigned) source.shard);
	}
	coordinator_free(&h);
	return st;
}

static Status
request(int command, Slice *answer)
{
	Status st = source.addresses.len > 0 ? ST_OK : look_up();

	/* A page that was requested in advance is no longer wanted. */
	if (source.ahead)
		(void) !fetch_client_answer(&source.remote.client, answer);
	source.ahead = false;
	source.remote.client.answer_ms = ANSWER_MS;
	if (st == ST_OK)
		st = shard_client_request(&source.remote, slice_buf(&source.addresses), command,
								  slice_buf(&source.request), answer);
	if (st != ST_OK)
		/* The source's nodes may have other addresses by now. */
		buf_clear(&source.addresses);
	return st;
}

/*
 * Compares the source's log time `there` with this shard's, which was `before` at the request and `after` at the
 * answer. Once the clocks have agreed, a new difference of the clock offsets counts only if it explains the difference
 * of the log times, because one shard may see a clock's step first.
 */
static void
compare_times(uint64_t there, int64_t offset_there, uint64_t before, uint64_t after)
{
	int64_t shift = logclock_offset() - offset_there;

	there = logclock_shift(there, shift);
	source.differs_ms = there < before ? before - there : there > after ? there - after : 0;
	if (source_time_agrees(true) || !source.agreed)
		source.shift_ms = shift;
	source.agreed |= source_time_agrees(true);
}

Status
source_step(const MoveStep *s, MoverView *view)
{
	uint8_t head[STEP_HEAD] = { PROTO_SHARD_MOVE };
	uint64_t before = logclock_now();
	int64_t offset = 0;
	const uint8_t *p;
	Slice answer;

	put_u32(head + 4, STEP_MS);
	KV_TRY(buf_set(&source.request, slice_of(head, sizeof head)));
	KV_TRY(move_step_encode(s, &source.request));
	KV_TRY(request(PROTO_SHARD_STEP, &answer));
	if (answer.len < PROTO_SHARD_STEP_ANSWER)
		return status_fail(ST_CLOSED, "the other shard's answer is too short");
	p = answer.data;
	*view = (MoverView){ .state = (RangeState) p[24],
						 .move = get_u64(p + 32),
						 .attempt = get_u64(p + 40),
						 .freeze = get_u64(p + 48),
						 .keep = get_u64(p + 56),
						 .fence = get_u64(p + 64),
						 .position = get_u64(p),
						 .version = get_u64(p + 8),
						 .time = get_u64(p + 16) };
	source.clients = get_u32(p + 28);
	if (answer.len >= PROTO_SHARD_STEP_ANSWER + sizeof offset)
		offset = (int64_t) get_u64(p + PROTO_SHARD_STEP_ANSWER);
	compare_times(view->time, offset, before, logclock_now());
	view->time = logclock_shift(view->time, source.shift_ms);
	return ST_OK;
}

void
source_ask_ahead(const CopyAsk *ask)
{
	buf_clear(&source.page);
	source.ahead =
		fetch_client_is_open(&source.remote.client) && copy_ask_encode(ask, &source.page) == ST_OK &&
		fetch_client_ask(&source.remote.client, PROTO_SHARD_READ, slice_buf(&source.page)) == ST_OK;
}

/* Decodes a page, and converts its deadlines to this shard's log time (rule T5). */
static Status
decode_page(CopyPage *page, Slice answer)
{
	Reader r;
	Op op;

	KV_TRY(copy_page_decode(page, answer));
	if (source.shift_ms == 0)
		return ST_OK;
	buf_clear(&source.shifted);
	for (r = reader_of(page->ops.data, page->ops.len); reader_left(&r) > 0;) {
		KV_TRY(op_decode(&r, &op));
		if ((op.flags & OP_AT) != 0)
			op.ttl_ms = logclock_shift(op.ttl_ms, source.shift_ms);
		if ((op.flags & OP_TYPED) != 0 && (op.flags & OP_NEWER_HEAD) != 0) {
			KV_TRY(buf_set(&source.head, op.value));
			KV_TRY(fields_shift_head(&source.head, source.shift_ms));
			op.value = slice_buf(&source.head);
		}
		KV_TRY(op_encode(&source.shifted, &op));
	}
	page->ops = slice_buf(&source.shifted);
	return ST_OK;
}

Status
source_page(const CopyAsk *ask, CopyPage *page)
{
	Slice answer;

	buf_clear(&source.request);
	KV_TRY(copy_ask_encode(ask, &source.request));
	if (source.ahead && slice_eq(slice_buf(&source.request), slice_buf(&source.page))) {
		source.ahead = false;
		if (fetch_client_answer(&source.remote.client, &answer) == ST_OK)
			return decode_page(page, answer);
	}
	KV_TRY(request(PROTO_SHARD_READ, &answer));
	return decode_page(page, answer);
}
