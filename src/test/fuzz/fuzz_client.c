/*
 * fuzz_client.c - what clients send, to a backend over the whole engine, in this process.
 *
 * The bytes go through the dispatcher as they are, and once more with length and checksum of each frame made
 * right. Every answer has to be a whole frame.
 */
#include "../../backend/kv/kv_client.h"
#include "fuzz.h"
#include "here.h"

static void
check_answers(Slice out)
{
	while (out.len > 0) {
		ProtoHeader h;

		FUZZ_CHECK(out.len >= PROTO_HEADER_SIZE);
		proto_get_header(out.data, &h);
		FUZZ_CHECK(h.length <= out.len - PROTO_HEADER_SIZE && proto_crc_ok(out.data, &h));
		out = slice_of(out.data + PROTO_HEADER_SIZE + h.length, out.len - PROTO_HEADER_SIZE - h.length);
	}
}

/* A connection that sends all of this at once. */
static void
talk(const uint8_t *data, size_t size, bool greeted)
{
	KvClient k = { .client = { .protocol = &kv_protocol, .conn = CONN_NONE }, .hello_done = greeted };
	Client *c = &k.client;

	k.router = (Router){ .kind = &kv_route_kind, .client = c };
	FUZZ_MUST(buf_append(&c->in, data, size));
	(void) !kv_handle(c);
	check_answers(slice_buf(&c->out));
	FUZZ_CHECK(!c->read.is_open);
	buf_free(&c->in);
	buf_free(&c->out);
	buf_free(&c->key);
	buf_free(&c->run.body);
	buf_free(&c->run.requests.buf);
	route_end(&k.router);
}

static void
repair(uint8_t *p, size_t size)
{
	while (size >= PROTO_HEADER_SIZE) {
		ProtoHeader h;

		proto_get_header(p, &h);
		if (h.length > size - PROTO_HEADER_SIZE)
			h.length = (uint32_t) (size - PROTO_HEADER_SIZE);
		proto_put_header(p, h.length, h.id, h.type, 0);
		p += PROTO_HEADER_SIZE + h.length;
		size -= PROTO_HEADER_SIZE + h.length;
	}
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	uint8_t *copy;

	here_start();
	copy = malloc(size + 1);
	FUZZ_CHECK(copy != NULL);
	memcpy(copy, data, size);
	talk(copy, size, size % 2 == 0);
	repair(copy, size);
	talk(copy, size, true);
	free(copy);
	here_idle();
	return 0;
}

/* ---- one request of each command */
static void
add_frame(Buf *b, uint8_t command, Slice payload)
{
	size_t at;

	FUZZ_MUST(proto_begin(b, &at));
	FUZZ_MUST(buf_append_slice(b, payload));
	proto_finish(b, at, command, command, 0);
}

/* A BATCH of each kind of operation, on one key; and the same with the check of a range. */
static void
add_operations(Buf *out)
{
	static const uint8_t kinds[] = { OP_PUT, OP_CHECK, OP_TOUCH, OP_INCR, OP_DELETE, PROTO_OP_DELETE_RANGE };
	static const uint8_t check[PROTO_OP_HEADER + PROTO_CHECK_RANGE_EXPECTED] = {
		PROTO_OP_CHECK_RANGE, [12] = PROTO_CHECK_RANGE_EXPECTED
	};
	uint8_t head[16] = { [8] = sizeof kinds }, number[8] = { 1 };
	Buf b = { 0 };

	FUZZ_MUST(buf_append(&b, head, sizeof head));
	for (size_t i = 0; i < sizeof kinds; i++) {
		uint8_t op[PROTO_OP_HEADER + 1] = { kinds[i], kinds[i] == OP_CHECK ? COND_PRESENT : COND_NONE, 0, 0, 1 };

		op[PROTO_OP_HEADER] = 'k';
		op[8] = kinds[i] == OP_INCR ? sizeof number : 0;
		FUZZ_MUST(buf_append(&b, op, sizeof op));
		FUZZ_MUST(buf_append(&b, number, op[8]));
	}
	buf_clear(out);
	add_frame(out, PROTO_BATCH, slice_buf(&b));
	b.data[8]++;
	b.data[12] = 1;
	FUZZ_MUST(buf_append(&b, check, sizeof check));
	add_frame(out, PROTO_BATCH, slice_buf(&b));
	buf_free(&b);
}

/* Each action of LEASE and LOCK. The lease is the same, so that they reach each other's keys. */
static void
add_leases_and_locks(FuzzAdd add)
{
	Buf b = { 0 }, frames = { 0 };

	for (int action = 0; action <= PROTO_LOCK_JOIN; action++) {
		bool reads = action == PROTO_LOCK_HOLDER || action == PROTO_LOCK_LIST;
		ProtoLock lock = { .action = (ProtoLockAction) action, .deadline_ms = 1, .lease = !reads,
			.name = slice_str("n") };
		ProtoLease lease = { .action = (ProtoLeaseAction) action, .id = 1, .ttl_ms = action == 0 ? 1000 : 0 };

		buf_clear(&b);
		FUZZ_MUST(proto_lease_encode(&b, &lease));
		add_frame(&frames, PROTO_LEASE, slice_buf(&b));
		buf_clear(&b);
		FUZZ_MUST(proto_lock_encode(&b, &lock));
		add_frame(&frames, PROTO_LOCK, slice_buf(&b));
		add(frames.data, frames.len);
	}
	buf_free(&b);
	buf_free(&frames);
}

void
fuzz_seeds(FuzzAdd add)
{
	/* Prefix of 16 zero bytes, then what most commands begin with: lengths, a key, a value. */
	static uint8_t payload[64] = { [16] = 3, [20] = 2, [32] = 'k', [33] = 'e', [34] = 'y', [35] = 'v' };
	Buf all = { 0 }, one = { 0 };

	for (uint8_t c = 0; c < PROTO_COMMANDS; c++) {
		for (size_t len = 0; len <= sizeof payload; len += 16) {
			buf_clear(&one);
			add_frame(&one, c, slice_of(payload, len));
			add(one.data, one.len);
		}
		add_frame(&all, c, slice_of(payload, 40));
	}
	add(all.data, all.len);
	add_operations(&one);
	add(one.data, one.len);
	add_leases_and_locks(add);
	buf_free(&all);
	buf_free(&one);
}
