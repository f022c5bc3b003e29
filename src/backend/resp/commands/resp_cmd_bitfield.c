/*
 * resp_cmd_bitfield.c - BITFIELD: numbers of any width in a string.
 *
 * One request has several subcommands, its *steps*, which may touch a few bytes far apart in a large string. All are
 * parsed before any takes effect. They then run on a copy of only those bytes, the *excerpt*, and the changes are
 * written back as patches (backend/string_range.h).
 */
#include <stdlib.h>

#include "backend/string_range.h"
#include "common/config.h"
#include "common/integer.h"
#include "resp_answer.h"
#include "syntax/resp_argument.h"
#include "resp_bits.h"
#include "resp_commands.h"
#include "syntax/resp_word.h"

typedef enum StepKind { STEP_GET, STEP_SET, STEP_INCRBY } StepKind;

typedef struct Step {
	StepKind kind;
	FieldOverflow overflow;
	BitField field;
	int64_t n;
} Step;

typedef ARRAY_OF(Step) StepArray;

/* The bytes of the string that one step uses. */
typedef struct ByteRange {
	size_t at, end;
	Step *step;
} ByteRange;

/* A copy of only those bytes of the string that the subcommands of BITFIELD use. */
typedef struct Excerpt {
	/* The ranges of bytes in ascending order. After read_excerpt(), no range overlaps an earlier one. */
	ARRAY_OF(ByteRange) byte_ranges;
	/* The bytes of all ranges, one after the other, before and after the subcommands have run. */
	Buf old, new;
	ARRAY_OF(StringPatch) patches;
} Excerpt;

/* Parses the type of a field, such as "u8" or "i64". */
static Status
take_type(Slice arg, BitField *f)
{
	int64_t bits;

	f->is_signed = arg.len > 0 && arg.data[0] == 'i';
	if (arg.len < 2 || (!f->is_signed && arg.data[0] != 'u') ||
		!integer_parse(slice_of(arg.data + 1, arg.len - 1), &bits) || bits < 1 || bits > 63 + f->is_signed)
		return resp_mistake(
			"Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 "
			"is.");
	f->bits = (int) bits;
	return ST_OK;
}

/* Parses the offset of a field: "100" is a bit offset, and "#2" means the third field of this width. */
static Status
take_offset(Slice arg, BitField *f)
{
	bool fields = arg.len > 0 && arg.data[0] == '#';

	if (!resp_bit_offset(slice_of(arg.data + fields, arg.len - fields), fields ? f->bits : 1, &f->at))
		return resp_mistake("bit offset is not an integer or out of range");
	return ST_OK;
}

static Status
take_overflow(Slice arg, FieldOverflow *o)
{
	static const char *const words[] = { [FIELD_WRAP] = "wrap",
										 [FIELD_SATURATE] = "sat",
										 [FIELD_FAIL] = "fail" };

	for (int i = FIELD_WRAP; i <= FIELD_FAIL; i++)
		if (resp_is_word(arg, words[i])) {
			*o = (FieldOverflow) i;
			return ST_OK;
		}
	return resp_mistake("Invalid OVERFLOW type specified");
}

/*
 * Parses the subcommand at r->arg[*i], and moves *i after it. *is_step is false for OVERFLOW, which only sets a mode.
 */
static Status
take_step(const RespRequest *r, int *i, Step *s, bool *is_step)
{
	Slice word = r->arg[*i];
	int left = r->n - *i - 1;

	*is_step = !(left >= 1 && resp_is_word(word, "overflow"));
	if (!*is_step) {
		*i += 2;
		return take_overflow(r->arg[*i - 1], &s->overflow);
	}
	if (left >= 2 && resp_is_word(word, "get"))
		s->kind = STEP_GET;
	else if (left >= 3 && resp_is_word(word, "set"))
		s->kind = STEP_SET;
	else if (left >= 3 && resp_is_word(word, "incrby"))
		s->kind = STEP_INCRBY;
	else
		return resp_mistake("syntax error");
	KV_TRY(take_type(r->arg[*i + 1], &s->field));
	KV_TRY(take_offset(r->arg[*i + 2], &s->field));
	if (s->kind != STEP_GET && !integer_parse(r->arg[*i + 3], &s->n))
		return resp_mistake("value is not an integer or out of range");
	*i += s->kind == STEP_GET ? 3 : 4;
	return ST_OK;
}

/*
 * Parses all subcommands, before any takes effect. *last is the highest bit that one of them writes, or -1 if none
 * writes.
 */
static Status
take_steps(const RespRequest *r, StepArray *steps, int64_t *last)
{
	Step s = { .overflow = FIELD_WRAP };

	*last = -1;
	for (int i = 2; i < r->n;) {
		int64_t end;
		bool is_step;

		KV_TRY(take_step(r, &i, &s, &is_step));
		if (!is_step)
			continue;
		end = s.kind == STEP_GET ? -1 : (int64_t) s.field.at + s.field.bits - 1;
		*last = end > *last ? end : *last;
		KV_TRY(buf_append(&steps->buf, &s, sizeof s));
	}
	return ST_OK;
}

/*
 * Runs one subcommand. SET answers with the old number, and INCRBY with the new one. Both answer null if the number
 * does not fit and the mode is FAIL.
 */
static Status
run_step(RespClient *k, const Step *s, Buf *value)
{
	int64_t old = field_get(slice_buf(value), s->field), result;
	bool incrby = s->kind == STEP_INCRBY;

	if (s->kind == STEP_GET)
		return resp_int(k, old);
	if (!field_step(s->field, incrby ? old : s->n, incrby ? s->n : 0, s->overflow, &result))
		return resp_null(k);
	field_set(value->data, s->field, result);
	return resp_int(k, incrby ? result : old);
}

static int
by_offset(const void *a, const void *b)
{
	const ByteRange *x = a, *y = b;

	return (x->at > y->at) - (x->at < y->at);
}

static Status
list_byte_ranges(Step *step, size_t n, Buf *byte_ranges)
{
	for (size_t i = 0; i < n; i++) {
		BitField f = step[i].field;
		ByteRange p = { f.at / 8, (f.at + (uint64_t) f.bits + 7) / 8, &step[i] };

		KV_TRY(buf_append(byte_ranges, &p, sizeof p));
	}
	if (n > 1)
		qsort(byte_ranges->data, n, sizeof(ByteRange), by_offset);
	return ST_OK;
}

/* Reads the bytes that the subcommands use, and changes their bit offsets to offsets within that copy. */
static Status
read_excerpt(OpenString *s, Excerpt *x)
{
	static const uint8_t zeros[sizeof(int64_t) + 1];
	ByteRange *p = x->byte_ranges.items;
	size_t read_until = 0;

	for (size_t n = ARRAY_COUNT(x->byte_ranges); n > 0; n--, p++) {
		size_t shared = read_until > p->at ? read_until - p->at : 0;
		Slice bytes;

		p->step->field.at = (uint64_t) (x->old.len - shared) * 8 + p->step->field.at % 8;
		p->at += shared;
		read_until = p->end = p->end > p->at ? p->end : p->at;
		KV_TRY(op_string_read(s, p->at, p->end - p->at, &bytes));
		KV_TRY(buf_append_slice(&x->old, bytes));
		KV_TRY(buf_append(&x->old, zeros, p->end - p->at - bytes.len));
	}
	return buf_set(&x->new, slice_buf(&x->old));
}

/* Writes the changed bytes of the excerpt back to the string. Nothing is written if the string stays as it is. */
static Status
write_excerpt(OpenString *s, Excerpt *x, size_t length)
{
	const ByteRange *p = x->byte_ranges.items;
	size_t offset = 0;

	for (size_t n = ARRAY_COUNT(x->byte_ranges); n > 0 && p->at < length; n--, p++) {
		StringPatch patch = { p->at,
							  slice_of(x->new.data + offset, (p->end < length ? p->end : length) - p->at) };

		if (!slice_eq(patch.bytes, slice_of(x->old.data + offset, patch.bytes.len)))
			KV_TRY(buf_append(&x->patches.buf, &patch, sizeof patch));
		offset += p->end - p->at;
	}
	if (x->patches.buf.len == 0 && length == s->length)
		return ST_OK;
	return op_string_patch(s, CAUSE_SETBIT, length, x->patches.items, ARRAY_COUNT(x->patches));
}

static Status
run_steps(RespClient *k, Slice key, StepArray *steps, int64_t last, Excerpt *x)
{
	Step *step = steps->items;
	size_t n = ARRAY_COUNT(*steps), needed = (size_t) (last + 8) / 8;
	OpenString s;
	Status st = resp_open_string(k, key, &s);

	if (st == ST_OK || st == ST_NOT_FOUND)
		st = list_byte_ranges(step, n, &x->byte_ranges.buf);
	if (st == ST_OK)
		st = read_excerpt(&s, x);
	/* This also runs as BITFIELD_RO, and a read has to answer its own failures. */
	if (st != ST_OK)
		return k->txn == NULL ? resp_refuse(k, st) : st;
	/* A writing subcommand needs the permission even if it changes nothing. */
	if (last >= 0)
		KV_TRY(permissions_key(resp_internal(k, key), PERM_READ_WRITE));
	KV_TRY(resp_array(k, n));
	for (size_t i = 0; i < n; i++)
		KV_TRY(run_step(k, &step[i], &x->new));
	return last >= 0 ? write_excerpt(&s, x, needed > s.length ? needed : s.length) : ST_OK;
}

static Status
run_bitfield(RespClient *k, const RespRequest *r, bool only_read)
{
	StepArray steps = { 0 };
	Excerpt x = { 0 };
	int64_t last;
	Status st = take_steps(r, &steps, &last);

	if (st != ST_OK)
		st = resp_refuse(k, st);
	else if (only_read && last >= 0)
		st = resp_error(k, "ERR BITFIELD_RO only supports the GET subcommand");
	else if (last / 8 >= config.max_value_size)
		st = resp_too_long(k);
	else
		st = run_steps(k, r->arg[1], &steps, last, &x);
	buf_free(&x.byte_ranges.buf);
	buf_free(&x.old);
	buf_free(&x.new);
	buf_free(&x.patches.buf);
	buf_free(&steps.buf);
	return st;
}

static Status
cmd_bitfield(RespClient *k, const RespRequest *r)
{
	return run_bitfield(k, r, false);
}

static Status
cmd_bitfield_ro(RespClient *k, const RespRequest *r)
{
	return run_bitfield(k, r, true);
}

const RespCommand resp_bitfield_commands[] = {
	{ "bitfield", cmd_bitfield, -2, RESP_ATOMIC, ACCESS_KEYS, RESP_KEY(1), PROTO_PUT, "bitmap",
	  "key [GET type offset] [SET type offset value] [INCRBY type offset increment] [OVERFLOW "
	  "[WRAP|SAT|FAIL]]",
	  "Reads and changes numbers of any width in a value." },
	{ "bitfield_ro", cmd_bitfield_ro, -2, RESP_READ | RESP_FAST, ACCESS_KEYS, RESP_KEY(1), PROTO_GET,
	  "bitmap", "key [GET type offset ...]", "Reads numbers of any width in a value." },
	{ 0 },
};
