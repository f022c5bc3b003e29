/*
 * resp_cmd_bitfield.c - BITFIELD: numbers of any width in a string.
 */
#include "common/config.h"
#include "common/integer.h"
#include "resp_answer.h"
#include "resp_argument.h"
#include "resp_bits.h"
#include "resp_commands.h"
#include "resp_word.h"

typedef enum StepKind { STEP_GET, STEP_SET, STEP_INCRBY } StepKind;

typedef struct Step {
	StepKind kind;
	FieldOverflow overflow;
	BitField field;
	int64_t n;
} Step;

/* "u8", "i64" */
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

/* "100"; "#2": the third field of this width. */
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
	static const char *const words[] = {
		[FIELD_WRAP] = "wrap", [FIELD_SATURATE] = "sat", [FIELD_FAIL] = "fail"
	};

	for (int i = FIELD_WRAP; i <= FIELD_FAIL; i++)
		if (resp_is_word(arg, words[i])) {
			*o = (FieldOverflow) i;
			return ST_OK;
		}
	return resp_mistake("Invalid OVERFLOW type specified");
}

/* One subcommand at arg[*i], moves behind it. *is_step false: it only says what happens on overflow. */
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

/* All of them, before any takes effect. *last: the highest bit that one writes; -1: none does. */
static Status
take_steps(const RespRequest *r, Buf *steps, int64_t *last)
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
		KV_TRY(buf_append(steps, &s, sizeof s));
	}
	return ST_OK;
}

/* SET answers what was there, INCRBY what is there now, and null if it does not fit. */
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

static Status
run_steps(RespClient *k, const RespRequest *r, const Buf *steps, int64_t last)
{
	const Step *step = (const Step *) (const void *) steps->data;
	size_t n = steps->len / sizeof *step;
	Entry before;
	Buf value = { 0 };
	Status st = resp_take_bits(k, r->arg[1], last, &value, &before);

	if (st != ST_OK && k->txn == NULL) { /* BITFIELD_RO: a read answers its own failures */
		buf_free(&value);
		return resp_refuse(k, st);
	}
	if (st == ST_OK)
		st = resp_array(k, n);
	for (size_t i = 0; i < n && st == ST_OK; i++)
		st = run_step(k, &step[i], &value);
	if (st == ST_OK && last >= 0 && !slice_eq(before.value, slice_buf(&value)))
		st = txn_replace(txn_with_cause(k->txn, CAUSE_SETBIT), resp_internal(k, r->arg[1]), &before,
						 slice_buf(&value));
	buf_free(&value);
	return st;
}

static Status
bitfield(RespClient *k, const RespRequest *r, bool only_read)
{
	Buf steps = { 0 };
	int64_t last;
	Status st = take_steps(r, &steps, &last);

	if (st != ST_OK)
		st = resp_refuse(k, st);
	else if (only_read && last >= 0)
		st = resp_error(k, "ERR BITFIELD_RO only supports the GET subcommand");
	else if (last / 8 >= config.max_value_size)
		st = resp_too_long(k);
	else
		st = run_steps(k, r, &steps, last);
	buf_free(&steps);
	return st;
}

static Status
cmd_bitfield(RespClient *k, const RespRequest *r)
{
	return bitfield(k, r, false);
}

static Status
cmd_bitfield_ro(RespClient *k, const RespRequest *r)
{
	return bitfield(k, r, true);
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
