/*
 * resp_syntax.c - from "key value [NX|XX]" to its parts.
 *
 * COMMAND DOCS has to describe arguments as a tree, but the table of commands has just one line of text for each. This
 * parser takes one part off that line at a time, and its caller descends into nested ones. A *token* is a literal word
 * such as NX. resp_syntax.h has the notation.
 */
#include "resp_syntax.h"

/* Returns the offset of the first `c` outside of brackets, or s.len if there is none. */
static size_t
up_to(Slice s, uint8_t c)
{
	int depth = 0;

	for (size_t i = 0; i < s.len; i++) {
		if (depth == 0 && s.data[i] == c)
			return i;
		depth += (s.data[i] == '[') - (s.data[i] == ']');
	}
	return s.len;
}

static bool
is_token(Slice word)
{
	return word.len > 0 && word.data[0] >= 'A' && word.data[0] <= 'Z';
}

/* Determines the kind and the contents of a part, whose enclosing brackets have been removed. */
static void
classify_part(Slice text, SyntaxPart *out)
{
	size_t word = up_to(text, ' ');
	Slice first = slice_of(text.data, word), second = slice_after(text, word < text.len ? word + 1 : word);

	if (up_to(text, '|') < text.len) {
		out->kind = SYNTAX_ONE_OF;
		out->text = text;
	} else if (second.len == 0) {
		out->kind = is_token(first) ? SYNTAX_TOKEN : SYNTAX_VALUE;
		if (is_token(first))
			out->token = first;
		else
			out->name = first;
	} else if (is_token(first) && !is_token(second) && up_to(second, ' ') == second.len &&
			   second.data[0] != '[') {
		out->kind = SYNTAX_VALUE;
		out->token = first;
		out->name = second;
	} else {
		out->kind = SYNTAX_BLOCK;
		out->text = text;
	}
}

/* Returns the length of a beginning of s that is then repeated in brackets, as in "key value [key value ...]", or 0. */
static size_t
repeated_front(Slice s)
{
	for (size_t n = up_to(s, ' '); n < s.len; n += 1 + up_to(slice_after(s, n + 1), ' ')) {
		Slice rest = slice_after(s, n);

		if (rest.len >= n + 7 && memcmp(rest.data, " [", 2) == 0 && memcmp(rest.data + 2, s.data, n) == 0 &&
			memcmp(rest.data + 2 + n, " ...]", 5) == 0)
			return n;
	}
	return 0;
}

bool
syntax_next(Slice *rest, bool alternatives, SyntaxPart *out)
{
	size_t n;

	*out = (SyntaxPart){ 0 };
	if (rest->len == 0)
		return false;
	if (alternatives) {
		n = up_to(*rest, '|');
		classify_part(slice_of(rest->data, n), out);
	} else if ((n = repeated_front(*rest)) > 0) {
		classify_part(slice_of(rest->data, n), out);
		out->repeated = true;
		n += n + 7;
	} else {
		Slice text;

		n = up_to(*rest, ' ');
		text = slice_of(rest->data, n);
		out->optional = text.data[0] == '[';
		if (out->optional)
			text = slice_of(text.data + 1, text.len - 2);
		out->repeated = slice_has_suffix(text, slice_str(" ..."));
		if (out->repeated)
			text.len -= 4;
		classify_part(text, out);
	}
	*rest = slice_after(*rest, n < rest->len ? n + 1 : n);
	return true;
}

int
syntax_count(Slice text, bool alternatives)
{
	SyntaxPart part;
	int n = 0;

	while (syntax_next(&text, alternatives, &part))
		n++;
	return n;
}
