/*
 * json_path_parse.c - turns the text of a path into steps (types/json_path.h). Pure.
 *
 *   steps     = { "." name | ".*" | "." bracket | bracket | ".." ( name | "*" | bracket ) }
 *   bracket   = "[" ( "*" | "?" any | slice | selector { "," selector } ) "]"
 *   selector  = integer | quoted
 *   slice     = [ integer ] ":" [ integer ] [ ":" [ integer ] ]
 *   any       = all { "||" all }
 *   all       = condition { "&&" condition }
 *   condition = "(" any ")" | term [ operator term ]
 *   term      = ( "@" | "$" ) steps | quoted | number | "true" | "false" | "null"
 *
 * Blanks may stand between the tokens inside brackets.
 */
#include "common/escape.h"
#include "common/integer.h"
#include "json_step.h"

/* An error message quotes at most this many bytes of the path. */
#define SHOWN_MAX 20
/* Parsing a byte of a path costs about this many steps. */
#define STEPS_PER_BYTE 16

typedef struct Parser {
	Json text;
	JsonPath *path;
	JsonBudget *budget;
	int steps, nesting, regexes;
	Buf contents, normal;
} Parser;

static Status
expected(const Parser *p, const char *what)
{
	size_t left = (size_t) (p->text.end - p->text.p);

	if (left == 0)
		return status_fail(ST_BAD_REQUEST, "invalid JSON path: it ends where %s is expected", what);
	return status_fail(ST_BAD_REQUEST, "invalid JSON path: expected %s at \"%.*s\"", what,
					   (int) min_u64(left, SHOWN_MAX), p->text.p);
}

static Status
exceeds(int limit, const char *what)
{
	return status_fail(ST_BAD_REQUEST, "a JSON path has at most %d %s", limit, what);
}

/* Returns zeroed memory, or NULL with the detail for OUT_OF_MEMORY. */
static void *
allocate(Parser *p, size_t bytes)
{
	void *memory = arena_alloc(&p->path->memory, bytes);

	if (memory != nullptr)
		return memset(memory, 0, bytes);
	(void) status_fail(ST_OUT_OF_MEMORY, "no memory for a JSON path");
	return nullptr;
}

/* Returns the next character without skipping blanks, or '\0' at the end. */
static char
next_char(const Parser *p)
{
	return p->text.p < p->text.end ? *p->text.p : '\0';
}

static bool
take_char(Parser *p, char c)
{
	bool is_next = next_char(p) == c;

	p->text.p += is_next;
	return is_next;
}

/* ---- names and constants */

/* Moves p->normal into the path's memory. */
static Status
keep_normal(Parser *p, Slice *out)
{
	void *copy = allocate(p, p->normal.len);

	if (copy == nullptr)
		return ST_OUT_OF_MEMORY;
	*out = slice_of(memcpy(copy, p->normal.data, p->normal.len), p->normal.len);
	buf_clear(&p->normal);
	return ST_OK;
}

static Status
take_name(Parser *p, Slice *name)
{
	const char *from = p->text.p;

	while ((uint8_t) next_char(p) > ' ' && strchr(".[]()*,'\"=!<>&|?", next_char(p)) == nullptr)
		p->text.p++;
	if (p->text.p == from)
		return expected(p, "a name");
	KV_TRY(json_put_string(&p->normal, slice_of(from, (size_t) (p->text.p - from))));
	return keep_normal(p, name);
}

static bool
is_quote(char c)
{
	return c == '"' || c == '\'';
}

/* As in Redis, a backslash escapes only itself and the quote. So "\d" reaches a regular expression unchanged. */
static Status
take_quoted(Parser *p, Slice *string)
{
	char quote = *p->text.p++;

	buf_clear(&p->contents);
	while (!take_char(p, quote)) {
		if (p->text.p == p->text.end)
			return expected(p, "a closing quote");
		if (p->text.end - p->text.p > 1 && p->text.p[0] == '\\' &&
			(p->text.p[1] == '\\' || p->text.p[1] == quote))
			p->text.p++;
		KV_TRY(buf_append(&p->contents, p->text.p++, 1));
	}
	KV_TRY(json_put_string(&p->normal, slice_buf(&p->contents)));
	return keep_normal(p, string);
}

/* Takes an integer if one comes next. No array has 2^63 elements, so a larger one counts as that. */
static bool
take_integer(Parser *p, int64_t *out)
{
	bool is_negative = json_peek(&p->text) == '-';
	const char *from = p->text.p + is_negative, *end = from;
	uint64_t n;

	while (end < p->text.end && *end >= '0' && *end <= '9')
		end++;
	if (end == from)
		return false;
	if (!integer_parse_u64(slice_of(from, (size_t) (end - from)), &n) || n > INT64_MAX)
		n = INT64_MAX;
	*out = is_negative ? -(int64_t) n : (int64_t) n;
	p->text.p = end;
	return true;
}

/* ---- filters */

static Status take_steps(Parser *p, JsonStep **link);
static Status take_list(Parser *p, FilterKind kind, Filter *f);

static Status
take_term(Parser *p, Term *t)
{
	char c = json_peek(&p->text);
	Slice number;

	if (c == '@' || c == '$') {
		p->text.p++;
		t->kind = c == '@' ? TERM_FROM_CURRENT : TERM_FROM_ROOT;
		return take_steps(p, &t->first);
	}
	if (is_quote(c))
		return take_quoted(p, &t->value);
	if (json_take_number(&p->text, &number)) {
		KV_TRY(json_put_number(&p->normal, number));
	} else {
		Status st = json_copy_word(&p->text, &p->normal);

		KV_TRY(st == ST_USAGE ? expected(p, "@, $, a string, a number, true, false or null") : st);
	}
	return keep_normal(p, &t->value);
}

static Status
take_nested(Parser *p, Filter *f)
{
	if (++p->nesting > JSON_PATH_NESTING_MAX)
		return exceeds(JSON_PATH_NESTING_MAX, "filters and parentheses inside each other");
	KV_TRY(take_list(p, FILTER_ANY, f));
	p->nesting--;
	return ST_OK;
}

static Status
take_condition(Parser *p, Filter *f)
{
	static const char *const operators[] = {
		[FILTER_EQUAL] = "==", [FILTER_UNEQUAL] = "!=", [FILTER_AT_MOST] = "<=", [FILTER_AT_LEAST] = ">=",
		[FILTER_LESS] = "<",   [FILTER_GREATER] = ">",  [FILTER_MATCHES] = "=~"
	};
	Slice pattern;

	if (json_take(&p->text, '(')) {
		KV_TRY(take_nested(p, f));
		return json_take(&p->text, ')') ? ST_OK : expected(p, "an operator or )");
	}
	KV_TRY(take_term(p, &f->left));
	f->kind = FILTER_EXISTS;
	for (int kind = FILTER_EQUAL; kind <= FILTER_MATCHES && f->kind == FILTER_EXISTS; kind++)
		if (json_take_word(&p->text, operators[kind]))
			f->kind = (FilterKind) kind;
	if (f->kind == FILTER_EXISTS)
		return ST_OK;
	KV_TRY(take_term(p, &f->right));
	if (f->kind != FILTER_MATCHES || json_kind(f->right.value) != JSON_STRING)
		return ST_OK;
	if (++p->regexes > JSON_PATH_PATTERNS_MAX)
		return exceeds(JSON_PATH_PATTERNS_MAX, "regular expressions");
	KV_TRY(json_contents(f->right.value, &p->contents, &pattern));
	return regex_compile(pattern, &p->path->memory, p->budget, &f->regex);
}

/* Takes the operands of || if `kind` is FILTER_ANY, or those of && if it is FILTER_ALL. */
static Status
take_list(Parser *p, FilterKind kind, Filter *f)
{
	Filter **link = &f->operands;

	f->kind = kind;
	do {
		*link = allocate(p, sizeof **link);
		if (*link == nullptr)
			return ST_OUT_OF_MEMORY;
		KV_TRY(kind == FILTER_ANY ? take_list(p, FILTER_ALL, *link) : take_condition(p, *link));
		link = &(*link)->next;
	} while (json_take_word(&p->text, kind == FILTER_ANY ? "||" : "&&"));
	return ST_OK;
}

/* ---- steps */

/* Takes a slice, and returns false without taking anything if something else comes next. */
static bool
take_slice(Parser *p, JsonStep *s)
{
	Json before = p->text;

	s->end = INT64_MAX;
	s->stride = 1;
	(void) take_integer(p, &s->start);
	if (!json_take(&p->text, ':')) {
		p->text = before;
		return false;
	}
	(void) take_integer(p, &s->end);
	if (json_take(&p->text, ':'))
		(void) take_integer(p, &s->stride);
	return true;
}

static Status
take_selectors(Parser *p, Selector **link)
{
	do {
		*link = allocate(p, sizeof **link);
		if (*link == nullptr)
			return ST_OUT_OF_MEMORY;
		if (is_quote(json_peek(&p->text)))
			KV_TRY(take_quoted(p, &(*link)->name));
		else if (!take_integer(p, &(*link)->index))
			return expected(p, "an index or a quoted name");
		link = &(*link)->next;
	} while (json_take(&p->text, ','));
	return ST_OK;
}

/* Takes what follows an opening bracket. */
static Status
take_bracket(Parser *p, JsonStep *s)
{
	if (json_take(&p->text, '*')) {
		s->kind = STEP_WILDCARD;
	} else if (json_take(&p->text, '?')) {
		s->kind = STEP_FILTER;
		s->filter = allocate(p, sizeof *s->filter);
		KV_TRY(s->filter != nullptr ? take_nested(p, s->filter) : ST_OUT_OF_MEMORY);
	} else if (take_slice(p, s)) {
		s->kind = STEP_SLICE;
		if (s->stride <= 0)
			return status_fail(ST_BAD_REQUEST, "invalid JSON path: the step of a slice has to be positive");
	} else {
		KV_TRY(take_selectors(p, &s->selectors));
	}
	return json_take(&p->text, ']') ? ST_OK : expected(p, "]");
}

static Status
add_step(Parser *p, JsonStep **link)
{
	if (++p->steps > JSON_PATH_STEPS_MAX)
		return exceeds(JSON_PATH_STEPS_MAX, "steps");
	*link = allocate(p, sizeof **link);
	return *link != nullptr ? ST_OK : ST_OUT_OF_MEMORY;
}

/* Takes one step after its dot, if it has one. */
static Status
take_step(Parser *p, JsonStep **link)
{
	JsonStep *s;

	KV_TRY(add_step(p, link));
	s = *link;
	if (take_char(p, '['))
		return take_bracket(p, s);
	if (take_char(p, '*')) {
		s->kind = STEP_WILDCARD;
		return ST_OK;
	}
	s->selectors = allocate(p, sizeof *s->selectors);
	return s->selectors != nullptr ? take_name(p, &s->selectors->name) : ST_OUT_OF_MEMORY;
}

static Status
take_steps(Parser *p, JsonStep **link)
{
	for (; next_char(p) == '[' || take_char(p, '.'); link = &(*link)->next) {
		if (take_char(p, '.')) {
			KV_TRY(add_step(p, link));
			(*link)->kind = STEP_DESCEND;
			link = &(*link)->next;
		}
		KV_TRY(take_step(p, link));
	}
	return ST_OK;
}

static Status
take_path(Parser *p)
{
	JsonStep **link = &p->path->first;

	if (!p->path->is_legacy) {
		p->text.p++;
	} else if (next_char(p) != '.') {
		KV_TRY(take_step(p, link));
		link = &(*link)->next;
	}
	KV_TRY(take_steps(p, link));
	return p->text.p == p->text.end ? ST_OK : expected(p, ". or [");
}

Status
json_path_parse(Slice text, JsonBudget *budget, JsonPath *path)
{
	Parser p = { .path = path, .budget = budget };
	Status st;

	json_path_free(path);
	*path = (JsonPath){ .text = text, .is_definite = true, .memory.block_size = 512 };
	path->is_legacy =
		text.len == 0 || text.data[0] != '$' || (text.len > 1 && text.data[1] != '.' && text.data[1] != '[');
	if (text.len == 1 && (text.data[0] == '$' || text.data[0] == '.'))
		return ST_OK;
	if (text.len > JSON_PATH_BYTES_MAX)
		return exceeds(JSON_PATH_BYTES_MAX, "bytes");
	if (text.len == 0 || !utf8_valid(text))
		return status_fail(ST_BAD_REQUEST, "invalid JSON path: it is %s",
						   text.len == 0 ? "empty" : "not UTF-8");
	KV_TRY(json_spend(budget, (uint64_t) text.len * STEPS_PER_BYTE));
	p.text = json_of(text);
	st = take_path(&p);
	buf_free(&p.contents);
	buf_free(&p.normal);
	for (JsonStep *s = path->first; st == ST_OK && s != nullptr; s = s->next) {
		path->is_definite &= s->kind == STEP_SELECT && s->selectors->next == nullptr;
		path->last = s;
	}
	return st;
}

void
json_path_free(JsonPath *path)
{
	arena_free(&path->memory);
	*path = (JsonPath){};
}

Slice
json_path_last_name(const JsonPath *path)
{
	const JsonStep *s = path->last;

	return s != nullptr && s->kind == STEP_SELECT && s->selectors->next == nullptr ? s->selectors->name
																				   : (Slice){};
}
