/*
 * file.c - splits an ACL file into lines and words. kvctl and the launcher run it.
 *
 * Redis splits such a file at spaces and knows no quotes there, so a password may contain any other character. People
 * also save what redis-cli shows for ACL LIST on a terminal, where each line has a number and is in quotes.
 */
#include "acl_internal.h"
#include "common/escape.h"
#include "common/slice_take.h"

typedef struct Splitting {
	Arena *memory;
	/* The words of the present line, and the names of the earlier users. */
	SliceArray words, names;
} Splitting;

static bool
is_blank(uint8_t c)
{
	return c == ' ' || c == '\t' || c == '\r';
}

static Slice
trim(Slice s)
{
	while (s.len > 0 && is_blank(s.data[0]))
		s = slice_after(s, 1);
	while (s.len > 0 && is_blank(s.data[s.len - 1]))
		s.len--;
	return s;
}

/* Turns a line such as 1) "user app on" into the text within its quotes. Other lines stay as they are. */
static Status
remove_numbering(Splitting *s, Slice *line)
{
	size_t at = 0;
	Buf text = {};
	Status st;

	while (at < line->len && line->data[at] >= '0' && line->data[at] <= '9')
		at++;
	if (at == 0 || line->len < at + 4 || memcmp(line->data + at, ") \"", 3) != 0 ||
		line->data[line->len - 1] != '"')
		return ST_OK;
	st = unescape(&text, (const char *) line->data + at + 3, line->len - at - 4);
	if (st == ST_OK)
		st = acl_keep(s->memory, slice_buf(&text), line);
	buf_free(&text);
	return st;
}

static Status
split_line(Splitting *s, Slice line)
{
	const Slice *word;

	KV_TRY(remove_numbering(s, &line));
	buf_clear(&s->words.buf);
	for (size_t n; line.len > 0; line = trim(slice_after(line, n))) {
		for (n = 0; n < line.len && !is_blank(line.data[n]);)
			n++;
		KV_TRY(buf_append(&s->words.buf, (Slice[]){ slice_of(line.data, n) }, sizeof(Slice)));
	}
	word = s->words.items;
	if (ARRAY_COUNT(s->words) < 2 || !slice_eq(word[0], slice_str("user")))
		return status_fail(ST_USAGE, "each line has to begin with the word user and a name, as in ACL LIST");
	for (size_t i = 0; i < ARRAY_COUNT(s->names); i++)
		if (slice_eq(s->names.items[i], word[1]))
			return status_fail(ST_USAGE, "an earlier line has the same user: remove one of the two");
	return buf_append(&s->names.buf, &word[1], sizeof *word);
}

Status
acl_read_lines(Slice text, const char *name, Arena *memory, AclLineVisit visit, void *arg)
{
	Splitting s = { .memory = memory };
	Status st = ST_OK;

	for (int number = 1; text.len > 0 && st == ST_OK; number++) {
		Slice line = trim(slice_take_until(&text, '\n'));

		if (line.len == 0 || line.data[0] == '#')
			continue;
		st = split_line(&s, line);
		if (st == ST_OK)
			st = visit(arg, s.words.items + 1, ARRAY_COUNT(s.words) - 1, number);
		else
			st = status_prefix(st == ST_OUT_OF_MEMORY ? st : ST_USAGE, "%s:%d", name, number);
	}
	buf_free(&s.words.buf);
	buf_free(&s.names.buf);
	return st;
}
