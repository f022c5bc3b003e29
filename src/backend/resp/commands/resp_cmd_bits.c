/*
 * resp_cmd_bits.c - strings as rows of bits: SETBIT, GETBIT, BITCOUNT, BITPOS and BITOP.
 *
 * A bitmap may be large, while most commands need few of its bytes. So they read and patch ranges of the string
 * (backend/string_range.h) instead of copying the whole value. resp_bits.h has the arithmetic.
 */
#include <stdckdint.h>

#include "backend/string_range.h"
#include "common/config.h"
#include "common/integer.h"
#include "resp_answer.h"
#include "resp_bits.h"
#include "resp_commands.h"
#include "resp_version.h"
#include "syntax/resp_word.h"

/* BITPOS reads FIND_BYTES bytes first, and FIND_GROWTH times as many in each further step. */
#define FIND_BYTES 512
#define FIND_GROWTH 8

bool
resp_bit_offset(Slice arg, int64_t factor, uint64_t *at)
{
	int64_t n;

	if (!integer_parse(arg, &n) || n < 0 || ckd_mul(&n, n, factor) || n >= RESP_BITS_MAX)
		return false;
	*at = (uint64_t) n;
	return true;
}

static Status
resp_bad_offset(RespClient *k)
{
	return resp_error(k, "ERR bit offset is not an integer or out of range");
}

/* Opens the string, and reads the byte that contains this bit. *byte is 0 if the string is shorter or absent. */
static Status
read_byte(RespClient *k, Slice key, uint64_t bit, OpenString *s, uint8_t *byte)
{
	Status st = resp_open_string(k, key, s);
	Slice found;

	if (st != ST_OK && st != ST_NOT_FOUND)
		return st;
	KV_TRY(op_string_read(s, bit / 8, 1, &found));
	*byte = found.len > 0 ? found.data[0] : 0;
	return ST_OK;
}

static Status
cmd_setbit(RespClient *k, const RespRequest *r)
{
	OpenString s;
	uint64_t at;
	int64_t bit;
	uint8_t byte;
	bool old, grows;

	if (!resp_bit_offset(r->arg[2], 1, &at))
		return resp_bad_offset(k);
	if (!integer_parse(r->arg[3], &bit) || (bit != 0 && bit != 1))
		return resp_error(k, "ERR bit is not an integer or out of range");
	if (at / 8 >= (uint64_t) config.max_value_size)
		return resp_too_long(k);
	KV_TRY(read_byte(k, r->arg[1], at, &s, &byte));
	/* The permission is needed even if the bit does not change. */
	KV_TRY(permissions_key(resp_internal(k, r->arg[1]), PERM_READ_WRITE));
	old = bits_get(slice_of(&byte, 1), at % 8);
	grows = at / 8 >= s.length;
	field_set(&byte, (BitField){ .at = at % 8, .bits = 1 }, bit);
	if (grows || old != (bit != 0))
		KV_TRY(op_string_patch(&s, CAUSE_SETBIT, grows ? at / 8 + 1 : s.length,
							   &(StringPatch){ at / 8, slice_of(&byte, 1) }, 1));
	return resp_int(k, old);
}

static Status
cmd_getbit(RespClient *k, const RespRequest *r)
{
	OpenString s;
	uint8_t byte;
	uint64_t at;
	Status st;

	if (!resp_bit_offset(r->arg[2], 1, &at))
		return resp_bad_offset(k);
	st = read_byte(k, r->arg[1], at, &s, &byte);
	return st == ST_OK ? resp_int(k, bits_get(slice_of(&byte, 1), at % 8)) : resp_refuse(k, st);
}

/* ---- BITCOUNT, BITPOS ----------------------------------------------------- */

/* A range of bits or bytes, as arguments give it. */
typedef struct BitRange {
	int64_t from, to;
	bool bits;
} BitRange;

/*
 * Parses an integer argument. Otherwise answers with an error, puts the result of that into *answered, and returns
 * false.
 */
static bool
take_integer(RespClient *k, Slice arg, int64_t *n, Status *answered)
{
	if (integer_parse(arg, n))
		return true;
	*answered = resp_error(k, "ERR value is not an integer or out of range");
	return false;
}

/* Parses the optional last argument BIT or BYTE at index i. Returns false if it has answered a syntax error. */
static bool
take_unit(RespClient *k, const RespRequest *r, int i, bool *bits, Status *answered)
{
	*bits = r->n > i && resp_is_word(r->arg[i], "bit");
	if (r->n <= i || (r->n == i + 1 && (*bits || resp_is_word(r->arg[i], "byte"))))
		return true;
	*answered = resp_error(k, "ERR syntax error");
	return false;
}

/* Converts the range to bit positions, clipped to a string of `len` bytes. Returns false if it is empty. */
static bool
to_bits(BitRange *range, size_t len)
{
	if (!resp_range(&range->from, &range->to, range->bits ? (uint64_t) len * 8 : len))
		return false;
	if (!range->bits) {
		range->from *= 8;
		range->to = range->to * 8 + 7;
	}
	return true;
}

/* Answers a command whose key could not be opened: with if_absent if st is NOT_FOUND, and otherwise with the error. */
static Status
answer_without_value(RespClient *k, Status st, int64_t if_absent)
{
	return st == ST_NOT_FOUND ? resp_int(k, if_absent) : resp_refuse(k, st);
}

/* Two negative positions in the wrong order give 0. Redis 7.0 stops checking the arguments once it has an answer. */
static Status
cmd_bitcount(RespClient *k, const RespRequest *r)
{
	BitRange range = { .to = -1 };
	Status st, answered;
	bool reversed = false;
	OpenString s;
	Slice bytes;

	st = resp_open_string(k, r->arg[1], &s);
	if (status_is_interruption(st) || (st != ST_OK && resp_as_7_0()))
		return answer_without_value(k, st, 0);
	if (r->n == 3 || r->n > 5)
		return resp_error(k, "ERR syntax error");
	if (r->n > 3) {
		if (!take_integer(k, r->arg[2], &range.from, &answered) ||
			!take_integer(k, r->arg[3], &range.to, &answered))
			return answered;
		reversed = range.from < 0 && range.to < 0 && range.from > range.to;
		if (!(reversed && resp_as_7_0()) && !take_unit(k, r, 4, &range.bits, &answered))
			return answered;
	}
	if (st != ST_OK)
		return answer_without_value(k, st, 0);
	if (reversed || !to_bits(&range, s.length))
		return resp_int(k, 0);
	st = op_string_read(&s, (size_t) range.from / 8, (size_t) (range.to / 8 - range.from / 8) + 1, &bytes);
	k->read_bytes += bytes.len;
	if (st != ST_OK)
		return resp_refuse(k, st);
	return resp_int(k, (int64_t) bits_count(bytes, (uint64_t) range.from % 8,
											(uint64_t) (range.to - range.from / 8 * 8)));
}

/*
 * Finds a bit like bits_find(), but reads the string in growing pieces, so that the cost follows the distance to the
 * bit.
 */
static Status
find_bit(OpenString *s, bool bit, uint64_t from, uint64_t to, int64_t *found)
{
	*found = -1;
	for (uint64_t step = FIND_BYTES; from <= to && *found < 0; step *= FIND_GROWTH) {
		uint64_t base = from / 8 * 8, last = to - base < step * 8 ? to - base : step * 8 - 1;
		Slice bytes;

		KV_TRY(op_string_read(s, base / 8, last / 8 + 1, &bytes));
		*found = bits_find(bytes, bit, from - base, last);
		if (*found >= 0)
			*found += (int64_t) base;
		from = base + last + 1;
	}
	return ST_OK;
}

/*
 * Runs BITPOS. Without an end argument, the string counts as followed by zeros. So in a string of ones, the first 0 is
 * after its end.
 */
static Status
cmd_bitpos(RespClient *k, const RespRequest *r)
{
	BitRange range = { .to = -1 };
	int64_t bit, found;
	Status st, answered;
	OpenString s;

	if (!take_integer(k, r->arg[2], &bit, &answered))
		return answered;
	if (bit != 0 && bit != 1)
		return resp_error(k, "ERR The bit argument must be 1 or 0.");
	st = resp_open_string(k, r->arg[1], &s);
	if (status_is_interruption(st) || (st != ST_OK && resp_as_7_0()))
		return answer_without_value(k, st, -bit);
	if (r->n > 6)
		return resp_error(k, "ERR syntax error");
	if ((r->n > 3 && !take_integer(k, r->arg[3], &range.from, &answered)) ||
		!take_unit(k, r, 5, &range.bits, &answered) ||
		(r->n > 4 && !take_integer(k, r->arg[4], &range.to, &answered)))
		return answered;
	if (st != ST_OK)
		return answer_without_value(k, st, -bit);
	if (!to_bits(&range, s.length))
		return resp_int(k, -1);
	st = find_bit(&s, bit != 0, (uint64_t) range.from, (uint64_t) range.to, &found);
	k->read_bytes += (size_t) ((found < 0 ? range.to : found) - range.from) / 8;
	if (st != ST_OK)
		return resp_refuse(k, st);
	return resp_int(k, found < 0 && bit == 0 && r->n <= 4 ? (int64_t) s.length * 8 : found);
}

/* ---- BITOP ---------------------------------------------------------------- */

static const char *const names[] = {
	[BITS_AND] = "and", [BITS_OR] = "or", [BITS_XOR] = "xor", [BITS_NOT] = "not"
};

/* Combines the value of one source key of BITOP with the result so far in *value. */
static Status
add_source(RespClient *k, BitsOp op, Slice key, bool first, Buf *value)
{
	Entry e = { 0 };
	Status st = resp_get(k, key, &e);
	size_t more;

	if (st != ST_OK && st != ST_NOT_FOUND)
		return st;
	more = e.value.len > value->len ? e.value.len - value->len : 0;
	KV_TRY(buf_reserve(value, more + 1));
	memset(value->data + value->len, 0, more);
	value->len += more;
	if (first && op != BITS_NOT) {
		if (e.value.len > 0)
			memcpy(value->data, e.value.data, e.value.len);
	} else {
		bits_combine(op, value->data, value->len, e.value);
	}
	return ST_OK;
}

static Status
cmd_bitop(RespClient *k, const RespRequest *r)
{
	Slice to = r->arg[2];
	Buf value = { 0 };
	int op = 0;
	Status st = resp_check_key_size(to);

	while (op <= BITS_NOT && !resp_is_word(r->arg[1], names[op]))
		op++;
	if (op > BITS_NOT)
		return resp_error(k, "ERR syntax error");
	if (op == BITS_NOT && r->n != 4)
		return resp_error(k, "ERR BITOP NOT must be called with a single source key.");
	for (int i = 3; i < r->n && st == ST_OK; i++)
		st = add_source(k, (BitsOp) op, r->arg[i], i == 3, &value);
	if (st == ST_OK)
		st = value.len > 0 ? txn_put(k->txn, resp_internal(k, to), slice_buf(&value), 0)
						   : txn_delete(k->txn, resp_internal(k, to));
	if (st == ST_OK)
		st = resp_int(k, (int64_t) value.len);
	buf_free(&value);
	return st;
}

const RespCommand resp_bits_commands[] = {
	{ "bitcount", cmd_bitcount, -2, RESP_READ, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "bitmap",
	  "key [start end [BYTE|BIT]]", "Counts the ones in a value." },
	{ "bitop", cmd_bitop, -4, RESP_ATOMIC, ACCESS_KEYS, RESP_KEYS(2, -1, 1), PROTO_PUT, "bitmap",
	  "AND|OR|XOR|NOT destkey key [key ...]", "Combines the bits of values and stores the result." },
	{ "bitpos", cmd_bitpos, -3, RESP_READ, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "bitmap",
	  "key bit [start [end [BYTE|BIT]]]", "Returns the place of the first 0 or 1 in a value." },
	{ "getbit", cmd_getbit, 3, RESP_READ | RESP_FAST, ACCESS_KEYS, RESP_KEY(1), PROTO_GET, "bitmap",
	  "key offset", "Returns a bit of a value." },
	{ "setbit", cmd_setbit, 4, RESP_ATOMIC, ACCESS_KEYS, RESP_KEY(1), PROTO_PUT, "bitmap", "key offset value",
	  "Sets a bit of a value and returns the one before." },
	{ 0 },
};
