/*
 * resp_match.c - matches Redis' glob patterns, for commands such as KEYS, SCAN and PSUBSCRIBE.
 *
 * Clients choose the patterns, and full backtracking would take exponential time on one with many stars. So after a
 * mismatch only the most recent * takes another byte: whatever an earlier one could take, that one can take as well. A
 * match can still cost the product of both lengths, so callers can give it a budget of steps.
 */
#include "resp_match.h"

/* The steps that a budget gains for each byte of text. Ordinary patterns need 2 to 6. */
#define STEPS_PER_BYTE 32
#define ROUND_STEPS (INT64_C(1) << 20)

/*
 * Returns true if c is in the character class. *at points after its [, and is moved after its end. A class that is not
 * closed ends with the pattern. "a-]" is a range, and "]" is a member only if it is escaped.
 */
static bool
in_class(const uint8_t **at, const uint8_t *end, uint8_t c)
{
	const uint8_t *p = *at;
	bool negated = p < end && *p == '^', in = false;

	p += negated;
	while (p < end && *p != ']') {
		if (end - p >= 2 && *p == '\\') {
			in |= p[1] == c;
			p += 2;
		} else if (end - p >= 3 && p[1] == '-') {
			uint8_t low = p[0] < p[2] ? p[0] : p[2], high = p[0] < p[2] ? p[2] : p[0];

			in |= c >= low && c <= high;
			p += 3;
		} else {
			in |= *p++ == c;
		}
	}
	*at = p < end ? p + 1 : p;
	return in != negated;
}

/*
 * Returns true if the pattern's element at *at, which is not a star, matches the byte c. Moves *at after the element.
 */
static bool
element_matches(const uint8_t **at, const uint8_t *end, uint8_t c)
{
	uint8_t first = *(*at)++;

	if (first == '?')
		return true;
	if (first == '[')
		return in_class(at, end, c);
	if (first == '\\' && *at < end)
		first = *(*at)++;
	return first == c;
}

bool
resp_match(Slice pattern, Slice text)
{
	int64_t steps = INT64_MAX;

	return resp_match_within(pattern, text, &steps);
}

bool
resp_match_continue(Slice pattern, Slice text, RespMatchPosition *so_far, int64_t *steps, bool *matches)
{
	const uint8_t *p = pattern.data + so_far->element, *end = pattern.data + pattern.len;
	const uint8_t *after_star = so_far->after_star != 0 ? pattern.data + so_far->after_star : NULL;
	size_t at = so_far->at, from = so_far->from;

	while (at < text.len && *steps >= 0) {
		const uint8_t *element = p;
		bool star = p < end && *p == '*', taken = p < end && !star && element_matches(&p, end, text.data[at]);

		*steps -= 1 + (p - element);
		if (star) {
			after_star = ++p;
			from = at;
		} else if (taken) {
			at++;
		} else if (after_star != NULL && after_star < end) {
			p = after_star;
			at = ++from;
		} else {
			/* A * at the end of the pattern matches the rest of the text. */
			*matches = after_star != NULL;
			return true;
		}
	}
	if (at < text.len) {
		*so_far =
			(RespMatchPosition){ (size_t) (p - pattern.data),
								 after_star != NULL ? (size_t) (after_star - pattern.data) : 0, at, from };
		return false;
	}
	for (; p < end && *p == '*'; p++)
		--*steps;
	*matches = p == end;
	return true;
}

bool
resp_match_within(Slice pattern, Slice text, int64_t *steps)
{
	bool matches = false;

	return resp_match_continue(pattern, text, &(RespMatchPosition){ 0 }, steps, &matches) && matches;
}

Status
resp_match_prefix(Slice pattern, Buf *prefix, bool *whole)
{
	const uint8_t *p = pattern.data, *end = p + pattern.len;

	buf_clear(prefix);
	for (; p < end && *p != '*' && *p != '?' && *p != '['; p++) {
		p += *p == '\\' && end - p >= 2;
		KV_TRY(buf_append(prefix, p, 1));
	}
	*whole = p == end;
	return ST_OK;
}

Status
resp_match_next(Slice pattern, Slice text, RespMatchBudget *budget, bool *matches)
{
	RespMatchPosition so_far = { 0 };
	bool finished = false;

	budget->steps += STEPS_PER_BYTE * (int64_t) text.len;
	while (!finished && budget->steps >= 0) {
		int64_t given = budget->steps < ROUND_STEPS ? budget->steps : ROUND_STEPS, left = given;

		finished = resp_match_continue(pattern, text, &so_far, &left, matches);
		budget->steps -= given - left;
		if (budget->spent != NULL)
			KV_TRY(budget->spent(budget->arg, (size_t) (given - left)));
	}
	if (budget->steps >= 0)
		return ST_OK;
	return status_fail(ST_BAD_REQUEST,
					   "the pattern takes more than %d steps for each byte of the keys: use a simpler one",
					   STEPS_PER_BYTE);
}
