/*
 * regex_compile.c - turns a regular expression into a program (regex_program.h). Pure.
 *
 * The syntax is the common part of Perl's and Rust's. A search only says whether there is a match, so groups capture
 * nothing, and a lazy repetition is the same as a greedy one.
 */
#include "common/escape.h"
#include "regex_program.h"

#define GROUPS_MAX 32
#define UNBOUNDED (-1)

typedef struct Flags {
	bool ignores_case, dot_takes_newline, has_lines;
} Flags;

typedef struct Compiler {
	Slice rest;
	Flags flags;
	int groups;
	JsonBudget *budget;
	int32_t n;
	RegexInstruction program[REGEX_PROGRAM_MAX];
} Compiler;

static Status
refuse(const char *why)
{
	return status_fail(ST_BAD_REQUEST, "invalid or unsupported regular expression: %s", why);
}

static int
peek(const Compiler *c)
{
	return c->rest.len > 0 ? c->rest.data[0] : REGEX_NO_CHARACTER;
}

static bool
take(Compiler *c, char wanted)
{
	if (peek(c) != wanted)
		return false;
	c->rest = slice_after(c->rest, 1);
	return true;
}

static bool
is_among(int32_t character, const char *set)
{
	return character > 0 && character < 0x80 && strchr(set, character) != nullptr;
}

static Status
insert(Compiler *c, int32_t at, RegexInstruction instruction)
{
	if (c->n == REGEX_PROGRAM_MAX)
		return refuse("it is too large");
	memmove(c->program + at + 1, c->program + at, (size_t) (c->n - at) * sizeof instruction);
	c->program[at] = instruction;
	return json_spend(c->budget, (uint64_t) (JSON_STEPS_PER_VALUE + c->n++ - at));
}

static Status
emit(Compiler *c, RegexInstruction instruction)
{
	return insert(c, c->n, instruction);
}

static RegexInstruction
range_of(int32_t character)
{
	return (RegexInstruction){ .op = REGEX_RANGE, .a = character, .b = character };
}

/* ---- characters */

/* Takes the digits of \xHH, \uHHHH or \x{H...}. */
static Status
take_code(Compiler *c, int digits, RegexInstruction *item)
{
	bool has_braces = take(c, '{');
	int32_t code = 0;
	int n = 0;

	for (; n < (has_braces ? 6 : digits) && hex_digit((char) peek(c)) >= 0; n++)
		code = code * 16 + hex_digit((char) regex_take_character(&c->rest));
	*item = range_of(code);
	if (code > REGEX_CHARACTER_MAX || (has_braces ? n == 0 || !take(c, '}') : n < digits))
		return refuse("\\x and \\u need the hexadecimal code of a character");
	return ST_OK;
}

/* Takes a character or an escape, as a REGEX_RANGE or a REGEX_CLASS. */
static Status
take_item(Compiler *c, RegexInstruction *item)
{
	static const char letters[] = "afnrtv", controls[] = "\a\f\n\r\t\v";
	bool is_escaped = take(c, '\\');
	int32_t character = regex_take_character(&c->rest);

	*item = range_of(character);
	if (character == REGEX_NO_CHARACTER)
		return refuse("it ends inside brackets or after a backslash");
	if (!is_escaped || is_among(character, " !\"#$%&'()*+,-./:;=?@[\\]^_`{|}~"))
		return ST_OK;
	if (character == 'x' || character == 'u')
		return take_code(c, character == 'x' ? 2 : 4, item);
	if (is_among(character, letters))
		*item = range_of(controls[strchr(letters, character) - letters]);
	else if (is_among(character, "dswDSW"))
		*item = (RegexInstruction){ .op = REGEX_CLASS, .a = character | ' ', .is_negated = character < 'a' };
	else
		return refuse("it has an unknown escape, a backreference or a Unicode property");
	return ST_OK;
}

static Status
emit_single(Compiler *c, RegexInstruction item)
{
	KV_TRY(emit(c, (RegexInstruction){ .op = REGEX_SET, .a = 1, .ignores_case = c->flags.ignores_case }));
	return emit(c, item);
}

/* Takes what follows an opening bracket. */
static Status
take_set(Compiler *c)
{
	int32_t at = c->n;

	KV_TRY(emit(c, (RegexInstruction){
					   .op = REGEX_SET, .is_negated = take(c, '^'), .ignores_case = c->flags.ignores_case }));
	do {
		RegexInstruction item, last;

		if (peek(c) == '[' || (is_among(peek(c), "&-~") && c->rest.len > 1 && c->rest.data[1] == peek(c)))
			return refuse("brackets contain [, &&, -- or ~~ without a backslash");
		KV_TRY(take_item(c, &item));
		if (c->rest.len > 1 && c->rest.data[1] != ']' && take(c, '-')) {
			KV_TRY(take_item(c, &last));
			if (item.op != REGEX_RANGE || last.op != REGEX_RANGE || last.a < item.a)
				return refuse("a range does not go from one character to a later one");
			item.b = last.a;
		}
		KV_TRY(emit(c, item));
	} while (!take(c, ']'));
	c->program[at].a = c->n - at - 1;
	return ST_OK;
}

/* ---- groups */

static Status take_alternatives(Compiler *c);

static void
take_flags(Compiler *c)
{
	for (bool on = true;;) {
		if (take(c, 'i'))
			c->flags.ignores_case = on;
		else if (take(c, 's'))
			c->flags.dot_takes_newline = on;
		else if (take(c, 'm'))
			c->flags.has_lines = on;
		else if (on && take(c, '-'))
			on = false;
		else
			return;
	}
}

/* Takes what follows an opening parenthesis. Flags without a colon hold until the end of the enclosing group. */
static Status
take_group(Compiler *c)
{
	Flags outer = c->flags;

	if (take(c, '?')) {
		take_flags(c);
		if (take(c, ')'))
			return ST_OK;
		if (!take(c, ':'))
			return refuse("after (? only the flags i, m and s and a colon are known");
	}
	if (++c->groups > GROUPS_MAX)
		return refuse("its groups are nested too deeply");
	KV_TRY(take_alternatives(c));
	c->groups--;
	c->flags = outer;
	return take(c, ')') ? ST_OK : refuse("a ) is missing");
}

static Status
take_atom(Compiler *c)
{
	RegexInstruction item;

	if (take(c, '('))
		return take_group(c);
	if (take(c, '['))
		return take_set(c);
	if (take(c, '^'))
		return emit(c, (RegexInstruction){ .op = REGEX_START, .a = c->flags.has_lines });
	if (take(c, '$'))
		return emit(c, (RegexInstruction){ .op = REGEX_END, .a = c->flags.has_lines });
	if (take(c, '.')) {
		KV_TRY(emit(c, (RegexInstruction){ .op = REGEX_SET, .is_negated = true, .a = 1 }));
		return emit(c, range_of(c->flags.dot_takes_newline ? REGEX_NO_CHARACTER : '\n'));
	}
	if (is_among(peek(c), "*+?{"))
		return refuse("a repetition has nothing to repeat");
	if (peek(c) == '\\' && c->rest.len > 1 && is_among(c->rest.data[1], "AzbB")) {
		uint8_t letter = c->rest.data[1];

		c->rest = slice_after(c->rest, 2);
		return emit(c, (RegexInstruction){ .op = letter == 'A'   ? REGEX_START
												 : letter == 'z' ? REGEX_END
																 : REGEX_BOUNDARY,
										   .is_negated = letter == 'B' });
	}
	KV_TRY(take_item(c, &item));
	return emit_single(c, item);
}

/* ---- repetitions */

/* Takes a count if one comes next. It stops growing where the program would be too large anyway. */
static bool
take_count(Compiler *c, int32_t *count)
{
	if (!is_among(peek(c), "0123456789"))
		return false;
	for (*count = 0; is_among(peek(c), "0123456789");) {
		*count = *count * 10 + regex_take_character(&c->rest) - '0';
		*count = *count > REGEX_PROGRAM_MAX ? REGEX_PROGRAM_MAX + 1 : *count;
	}
	return true;
}

static Status
take_bounds(Compiler *c, int32_t *least, int32_t *most)
{
	int32_t sign = regex_take_character(&c->rest);

	*least = sign == '+';
	*most = sign == '?' ? 1 : UNBOUNDED;
	if (sign == '{') {
		bool has_least = take_count(c, least);

		if (take(c, ','))
			(void) take_count(c, most);
		else
			*most = *least;
		if (!has_least || !take(c, '}') || (*most != UNBOUNDED && *most < *least))
			return refuse("a count is {n}, {n,} or {n,m}");
	}
	(void) take(c, '?');
	return ST_OK;
}

/* Repeats the instructions from `start` on. Each copy beyond `least` can be skipped, and the last one may loop. */
static Status
repeat(Compiler *c, int32_t start, int32_t least, int32_t most)
{
	int32_t len = c->n - start, copies = most != UNBOUNDED ? most : least > 0 ? least : 1;

	if (len == 0 || copies == 0) {
		c->n = start;
		return ST_OK;
	}
	for (int32_t i = 0; i < copies; i++) {
		for (int32_t k = 0; i > 0 && k < len; k++)
			KV_TRY(emit(c, c->program[start + k]));
		if (i >= least) {
			KV_TRY(insert(c, c->n - len, (RegexInstruction){ .op = REGEX_FORK, .a = len + 1 }));
			start += i == 0;
		}
	}
	return most == UNBOUNDED ? emit(c, (RegexInstruction){ .op = REGEX_FORK, .a = -len }) : ST_OK;
}

static Status
take_sequence(Compiler *c)
{
	while (c->rest.len > 0 && !is_among(peek(c), "|)")) {
		int32_t start = c->n, least, most;

		KV_TRY(take_atom(c));
		while (is_among(peek(c), "*+?{")) {
			KV_TRY(take_bounds(c, &least, &most));
			KV_TRY(repeat(c, start, least, most));
		}
	}
	return ST_OK;
}

static Status
take_alternatives(Compiler *c)
{
	int32_t start = c->n;

	KV_TRY(take_sequence(c));
	while (take(c, '|')) {
		int32_t jump = c->n + 1;

		KV_TRY(insert(c, start, (RegexInstruction){ .op = REGEX_FORK, .a = jump + 1 - start }));
		KV_TRY(emit(c, (RegexInstruction){ .op = REGEX_JUMP }));
		KV_TRY(take_sequence(c));
		c->program[jump].a = c->n - jump;
	}
	return ST_OK;
}

Status
regex_compile(Slice pattern, Arena *memory, JsonBudget *budget, Regex **out)
{
	Compiler c = { .rest = pattern, .budget = budget };
	Regex *r;
	size_t n;

	KV_TRY(json_spend(budget, REGEX_PROGRAM_MAX / 4 + (uint64_t) pattern.len * JSON_STEPS_PER_VALUE));
	KV_TRY(take_alternatives(&c));
	if (c.rest.len > 0)
		return refuse("a ) has no (");
	n = (size_t) c.n + 1;
	r = arena_alloc(memory, sizeof *r + n * (sizeof(uint64_t) + sizeof *c.program + 2 * sizeof(int32_t)));
	if (r == nullptr)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for a regular expression");
	*r = (Regex){ .n = c.n, .reached_in = memset(r + 1, 0, n * sizeof(uint64_t)) };
	r->program = memcpy(r->reached_in + n, c.program, (n - 1) * sizeof *c.program);
	r->waiting = (void *) (r->program + n);
	r->pending = r->waiting + n;
	*out = r;
	return ST_OK;
}
