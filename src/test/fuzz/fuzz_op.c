/*
 * fuzz_op.c - operations of a log record's body (storage/op.h), the slots of sessions, and the keys of parts.
 */
#include "fuzz.h"
#include "storage/lease_format.h"
#include "storage/outcome_record.h"
#include "storage/op.h"
#include "storage/range.h"
#include "storage/session.h"
#include "storage/part_keys.h"

/* The key of a part can be made again from what it says. */
static void
look_at_part(Slice key)
{
	Buf head = { 0 }, prefix = { 0 };
	PartKey part;

	if (!part_key_parse(key, &part))
		return;
	fuzz_touch(part.name);
	FUZZ_MUST(part_head_key(key, &head));
	FUZZ_MUST(part_key_prefix(slice_buf(&head), part.generation, &prefix));
	FUZZ_CHECK(slice_eq(slice_buf(&prefix), part.prefix));
	buf_free(&head);
	buf_free(&prefix);
}

static void
look_at_note(Slice value)
{
	Reader entries = reader_of(value.data + REQUEST_ID_BYTES, value.len - REQUEST_ID_BYTES);
	OutcomeEntry e;

	while (reader_left(&entries) > 0 && outcome_record_take_entry(&entries, &e) == ST_OK)
		fuzz_touch(e.answers);
}

static void
look_at(const Op *op)
{
	Buf again = { 0 };
	Reader r;
	Op same;

	fuzz_touch(op->key);
	fuzz_touch(op->value);
	fuzz_touch(op->expected);
	look_at_part(op->key);
	if (op->kind == OP_DELETE_RANGE)
		FUZZ_CHECK(range_is_sound(op->key, op->value));
	if (op->kind == OP_OUTCOME_RECORD)
		look_at_note(op->value);
	if (op->kind == OP_LEASE)
		fuzz_touch(lease_change_of(op).user);
	if ((op->flags & (OP_COUNTED | OP_ATTRIBUTES)) == OP_ATTRIBUTES)
		FUZZ_CHECK(op_given_attributes(op).lease == op->lease);
	FUZZ_CHECK(op->lease == 0 || LEASE_KEY_SIZE + op->key.len <= INTERNAL_KEY_MAX);
	/* What was decoded can be encoded, and means the same. */
	FUZZ_MUST(op_encode(&again, op));
	FUZZ_CHECK(again.len == op_encoded_size(op));
	r = reader_of(again.data, again.len);
	FUZZ_MUST(op_decode(&r, &same));
	FUZZ_CHECK(same.kind == op->kind && slice_eq(same.key, op->key) && slice_eq(same.value, op->value));
	FUZZ_CHECK(same.lease == op->lease);
	buf_free(&again);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	Reader r = reader_of(data, size);
	uint8_t key[LEASE_KEY_SIZE];
	SlotValue slot;
	Lease lease;
	Op op;

	while (reader_left(&r) > 0 && op_decode(&r, &op) == ST_OK)
		look_at(&op);
	if (session_get_slot(slice_of(data, size), &slot) == ST_OK)
		fuzz_touch(slot.answer);
	if (lease_decode(&(Entry){ .key = lease_key(1, key), .value = slice_of(data, size) }, &lease) == ST_OK)
		fuzz_touch(slice_str(lease.user));
	return 0;
}

void
fuzz_seeds(FuzzAdd add)
{
	static const uint8_t number[OP_GIVEN_SIZE] = { 5 };
	uint8_t room[SLOT_VALUE_SIZE + 16];
	SlotValue slot = {
		.serial = 9, .status = ST_CONDITION_FAILED, .place = 1, .detail = 4, .answer = slice_str("so far")
	};
	Slice key = slice_of("\1key", 4);
	Op ops[] = {
		{ .kind = OP_PUT, .key = key, .value = slice_str("value"), .flags = OP_TTL, .ttl_ms = 1000 },
		{ .kind = OP_PUT,
		  .key = key,
		  .value = slice_str(""),
		  .condition = COND_VALUE,
		  .expected = slice_str("old") },
		{ .kind = OP_DELETE, .key = key, .condition = COND_PRESENT, .flags = OP_GROUPED },
		{ .kind = OP_DELETE_RANGE, .key = slice_of("\1a", 2), .value = slice_of("\1b", 2) },
		{ .kind = OP_DELETE_RANGE, .key = slice_of("\20a", 2), .value = range_space_end(KEYSPACE_LAST) },
		{ .kind = OP_MESSAGE, .cause = 2, .key = slice_of("\0p", 2), .value = slice_of("\2\0\0\0\300cm", 7) },
		{ .kind = OP_PUT, .key = key, .flags = OP_TYPED, .value = slice_of("\2\0\0", 3) },
		{ .kind = OP_DELETE, .key = slice_of("\201k\0\377\0\001generatefname", 19) },
		{ .kind = OP_CHECK, .key = key, .condition = COND_ABSENT },
		{ .kind = OP_CHECK, .key = key, .condition = COND_CREATED, .expected = slice_of(number, 8) },
		{ .kind = OP_PUT, .key = key, .flags = OP_COUNTED | OP_ATTRIBUTES, .lease = 7 },
		{ .kind = OP_PUT, .key = key, .flags = OP_ATTRIBUTES, .expected = slice_of(number, OP_GIVEN_SIZE) },
		{ .kind = OP_RELEASE, .key = key, .value = slice_of(number, 8) },
		{ .kind = OP_TOUCH, .key = key, .flags = OP_TTL | OP_AT, .ttl_ms = 1796026476492 },
		{ .kind = OP_INCR,
		  .key = key,
		  .value = slice_of(number, 8),
		  .condition = COND_VERSION,
		  .expected = slice_of(number, 8) },
	};
	Buf b = { 0 };
	Slice s;

	FUZZ_MUST(session_encode_stamp(&b, 77, 3, slice_str("answer")));
	for (size_t i = 0; i < sizeof ops / sizeof ops[0]; i++)
		FUZZ_MUST(op_encode(&b, &ops[i]));
	FUZZ_MUST(lease_encode_change(&b, &(LeaseChange){ LEASE_GRANT, 7, 5000, .user = slice_str("app") }, 0));
	FUZZ_MUST(session_encode_open(&b, 60000));
	FUZZ_MUST(session_encode_close(&b, 77));
	add(b.data, b.len);
	FUZZ_MUST(outcome_record_begin(&b, &(RequestId){ .bytes = { 7 } }, true));
	FUZZ_MUST(outcome_record_put_entry(&b, &(OutcomeEntry){ OUTCOME_ENTRY_EARLIER, 20,
	    .answers = slice_str(":1\r\n") }));
	FUZZ_MUST(outcome_record_put_entry(&b, &(OutcomeEntry){ OUTCOME_ENTRY_WRITE, 50, .ops = 1, .tag = 3 }));
	outcome_record_end(&b);
	add(b.data, b.len);
	buf_free(&b);
	s = session_put_slot(&slot, room);
	add(s.data, s.len);
}
