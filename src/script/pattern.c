/*
 * pattern.c - a backtracking matcher for the patterns of Lua 5.1 (pattern.h). Pure.
 *
 * A pattern is a sequence of *items*. Most are a *class*, which matches one byte, and may be followed by a quantifier.
 * Nothing is compiled, because most patterns run once on a short string. An item that leaves no choice advances in a
 * loop. Only one that may have to be undone tries the rest of the pattern by recursion.
 */
#include "pattern.h"

#include <ctype.h>

#include "common/integer.h"
#include "common/kv_assert.h"

#define PAUSE_STEPS 32768

/* A literal byte, a dot, an escape such as %d, or a set in brackets. */
typedef struct Class {
	const uint8_t *begin, *end;
} Class;

static size_t match_rest(Matcher *m, size_t at, const uint8_t *p);

void
pattern_add_steps(Matcher *m, size_t steps)
{
	m->steps += steps;
	if (m->steps < PAUSE_STEPS)
		return;
	m->steps = 0;
	m->pause(m->arg);
}

static size_t
fail(Matcher *m, const char *error)
{
	m->error = error;
	return PATTERN_NO_MATCH;
}

/* Returns true if this result ends all backtracking, as anything other than "no match here" does. */
static bool
is_final(const Matcher *m, size_t end)
{
	return end != PATTERN_NO_MATCH || m->error != NULL;
}

/* ---- classes */

/* Returns the end of a set in brackets, or NULL if it has none. Its first member may be a closing bracket. */
static const uint8_t *
end_of_set(const uint8_t *open)
{
	const uint8_t *first = open + 1 + (open[1] == '^');

	for (const uint8_t *p = first; *p != '\0'; p += *p == '%' && p[1] != '\0' ? 2 : 1)
		if (*p == ']' && p != first)
			return p + 1;
	return NULL;
}

/* Parses the character class at `p`. Returns false, and sets m->error, if it is malformed. */
static bool
take_class(Matcher *m, const uint8_t *p, Class *c)
{
	*c = (Class){ p, *p == '[' ? end_of_set(p) : p + 1 + (*p == '%') };
	if (c->end == NULL)
		m->error = "malformed pattern (missing ']')";
	else if (*p == '%' && p[1] == '\0')
		m->error = "malformed pattern (ends with '%')";
	else
		pattern_add_steps(m, (size_t) (c->end - p));
	return m->error == NULL;
}

/*
 * Does the class %letter contain the byte? A capital letter means the opposite class, and a character without a meaning
 * stands for itself.
 */
static bool
escape_has(uint8_t letter, uint8_t byte)
{
	static int (*const tests['z' + 1])(int) = {
		['a'] = isalpha, ['c'] = iscntrl, ['d'] = isdigit, ['l'] = islower,  ['p'] = ispunct,
		['s'] = isspace, ['u'] = isupper, ['w'] = isalnum, ['x'] = isxdigit,
	};
	int lower = letter | 0x20;

	if (lower == 'z')
		return (byte == 0) == (letter == lower);
	if (lower < 'a' || lower > 'z' || tests[lower] == NULL)
		return byte == letter;
	return (tests[lower](byte) != 0) == (letter == lower);
}

static bool
set_has(Class set, uint8_t byte)
{
	const uint8_t *close = set.end - 1;
	bool is_negated = set.begin[1] == '^', has = false;

	for (const uint8_t *p = set.begin + 1 + is_negated; p < close && !has;) {
		if (*p == '%') {
			has = escape_has(p[1], byte);
			p += 2;
		} else if (close - p > 2 && p[1] == '-') {
			has = byte >= p[0] && byte <= p[2];
			p += 3;
		} else {
			has = byte == *p++;
		}
	}
	return has != is_negated;
}

static inline bool
class_matches(Matcher *m, Class c, size_t at)
{
	pattern_add_steps(m, (size_t) (c.end - c.begin));
	if (at == m->subject.len)
		return false;
	if (*c.begin == '%')
		return escape_has(c.begin[1], m->subject.data[at]);
	if (*c.begin == '[')
		return set_has(c, m->subject.data[at]);
	return *c.begin == '.' || *c.begin == m->subject.data[at];
}

/* Returns how many bytes in a row match the class, up to `most`. This is the hot loop, so each kind has its own. */
static size_t
count_matches(Matcher *m, Class c, size_t at, size_t most)
{
	const uint8_t *from = m->subject.data + at;
	size_t n = 0, left = min_u64(most, m->subject.len - at);

	if (*c.begin == '.')
		return left;
	if (*c.begin == '[')
		while (n < left && class_matches(m, c, at + n))
			n++;
	else if (*c.begin == '%')
		while (n < left && escape_has(c.begin[1], from[n]))
			n++;
	else
		while (n < left && from[n] == *c.begin)
			n++;
	pattern_add_steps(m, n);
	return n;
}

/* ---- items that may be undone. Each matches the rest of the pattern, too */

/* The quantifiers ?, * and +: as many bytes as possible, between `least` and `most`. */
static size_t
match_longest(Matcher *m, size_t at, Class c, size_t least, size_t most)
{
	size_t end = PATTERN_NO_MATCH;

	for (size_t n = count_matches(m, c, at, most) + 1; n > least && !is_final(m, end); n--)
		end = match_rest(m, at + n - 1, c.end + 1);
	return end;
}

/* Matches a class with the quantifier -, which takes as few bytes as possible. */
static size_t
match_shortest(Matcher *m, size_t at, Class c)
{
	size_t end;

	do
		end = match_rest(m, at, c.end + 1);
	while (!is_final(m, end) && class_matches(m, c, at++));
	return end;
}

static size_t
match_opening(Matcher *m, size_t at, const uint8_t *p)
{
	bool is_position = p[1] == ')';
	size_t end;

	if (m->captures == PATTERN_CAPTURES_MAX)
		return fail(m, "too many captures");
	m->capture[m->captures++] = (Capture){ is_position ? CAPTURE_POSITION : CAPTURE_OPEN, at, 0 };
	end = match_rest(m, at, p + 1 + is_position);
	m->captures -= end == PATTERN_NO_MATCH;
	return end;
}

static size_t
match_closing(Matcher *m, size_t at, const uint8_t *p)
{
	int n = m->captures;
	Capture *innermost;
	size_t end;

	while (n > 0 && m->capture[n - 1].kind != CAPTURE_OPEN)
		n--;
	if (n == 0)
		return fail(m, "invalid pattern capture");
	innermost = &m->capture[n - 1];
	*innermost = (Capture){ CAPTURE_TEXT, innermost->at, at - innermost->at };
	end = match_rest(m, at, p + 1);
	if (end == PATTERN_NO_MATCH)
		innermost->kind = CAPTURE_OPEN;
	return end;
}

/* ---- items that leave no choice. Each returns where it ends in the subject, and moves *p past itself */

/* Matches %bxy: a text from x to the y that balances it. */
static size_t
pass_balanced(Matcher *m, size_t at, const uint8_t **p)
{
	const uint8_t *pair = *p + 2;
	size_t depth = 1, began = at;

	if (pair[0] == '\0' || pair[1] == '\0')
		return fail(m, "unbalanced pattern");
	*p = pair + 2;
	if (at == m->subject.len || m->subject.data[at] != pair[0])
		return PATTERN_NO_MATCH;
	for (at++; depth > 0 && at < m->subject.len; at++) {
		if (m->subject.data[at] == pair[1])
			depth--;
		else
			depth += m->subject.data[at] == pair[0];
	}
	pattern_add_steps(m, at - began);
	return depth == 0 ? at : PATTERN_NO_MATCH;
}

/*
 * Matches %f[set]: the point where a byte outside of the set is followed by one in it. Zero bytes surround the subject.
 */
static size_t
pass_frontier(Matcher *m, size_t at, const uint8_t **p)
{
	uint8_t before = at > 0 ? m->subject.data[at - 1] : 0,
			next = at < m->subject.len ? m->subject.data[at] : 0;
	Class set;

	if ((*p)[2] != '[')
		return fail(m, "missing '[' after '%f' in pattern");
	if (!take_class(m, *p + 2, &set))
		return PATTERN_NO_MATCH;
	*p = set.end;
	return !set_has(set, before) && set_has(set, next) ? at : PATTERN_NO_MATCH;
}

/* Matches %1 to %9: the same text as an earlier capture. */
static size_t
pass_earlier_capture(Matcher *m, size_t at, const uint8_t **p)
{
	int n = (*p)[1] - '0';
	Slice text;

	if (n == 0 || n > m->captures || m->capture[n - 1].kind == CAPTURE_OPEN)
		return fail(m, "invalid capture index");
	*p += 2;
	if (m->capture[n - 1].kind == CAPTURE_POSITION)
		return PATTERN_NO_MATCH;
	text = slice_of(m->subject.data + m->capture[n - 1].at, m->capture[n - 1].len);
	pattern_add_steps(m, text.len);
	return slice_has_prefix(slice_after(m->subject, at), text) ? at + text.len : PATTERN_NO_MATCH;
}

/* ---- sequences */

static size_t
match_quantified(Matcher *m, size_t at, Class c)
{
	return *c.end == '-' ? match_shortest(m, at, c)
						 : match_longest(m, at, c, *c.end == '+', *c.end == '?' ? 1 : SIZE_MAX);
}

static size_t
match_rest(Matcher *m, size_t at, const uint8_t *p)
{
	for (Class c; at != PATTERN_NO_MATCH;) {
		pattern_add_steps(m, 1);
		if (*p == '\0')
			return at;
		if (*p == '$' && p[1] == '\0')
			return at == m->subject.len ? at : PATTERN_NO_MATCH;
		if (*p == '(')
			return match_opening(m, at, p);
		if (*p == ')')
			return match_closing(m, at, p);
		if (*p == '%' && p[1] == 'b') {
			at = pass_balanced(m, at, &p);
		} else if (*p == '%' && p[1] == 'f') {
			at = pass_frontier(m, at, &p);
		} else if (*p == '%' && isdigit(p[1])) {
			at = pass_earlier_capture(m, at, &p);
		} else if (!take_class(m, p, &c)) {
			return PATTERN_NO_MATCH;
		} else if (*c.end == '?' || *c.end == '*' || *c.end == '+' || *c.end == '-') {
			return match_quantified(m, at, c);
		} else {
			at = class_matches(m, c, at) ? at + 1 : PATTERN_NO_MATCH;
			p = c.end;
		}
	}
	return PATTERN_NO_MATCH;
}

#define NESTS_MAX 2000

bool
pattern_is_too_complex(Slice pattern)
{
	/* Each of these characters may take a call. */
	static const char nesting[] = "()?*+-";
	size_t nests = 0;

	for (size_t i = 0; pattern.len > NESTS_MAX && i < pattern.len; i++)
		nests += memchr(nesting, pattern.data[i], sizeof nesting - 1) != NULL;
	return nests > NESTS_MAX;
}

size_t
pattern_match(Matcher *m, size_t at, const char *pattern)
{
	/* The check reads the whole pattern, which would take too long at each offset of a search. */
	KV_DEBUG_ASSERT(at > 0 || !pattern_is_too_complex(slice_str(pattern)));
	m->error = NULL;
	m->captures = 0;
	return match_rest(m, at, (const uint8_t *) pattern);
}

size_t
pattern_find_text(Matcher *m, size_t at, Slice text)
{
	if (text.len == 0)
		return at;
	while (m->subject.len - at >= text.len) {
		const uint8_t *from = m->subject.data + at;
		const uint8_t *first = memchr(from, text.data[0], m->subject.len - at - text.len + 1);

		if (first == NULL)
			break;
		at += (size_t) (first - from);
		if (memcmp(first, text.data, text.len) == 0)
			return at;
		pattern_add_steps(m, text.len);
		at++;
	}
	return PATTERN_NO_MATCH;
}
