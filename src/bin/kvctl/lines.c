/*
 * lines.c - a file's text, piece by piece, in large reads: lines, or whatever a CutFn finds the end of.
 *
 * Data files and scripts come through here. common/text.c decodes them.
 *
 * Invariant: [at, len) of buf is text that was not given out; raw holds bytes that are not text yet.
 */
#include <errno.h>
#include <unistd.h>

#include "kvctl.h"
#include "port/fs.h"

#define READ_BYTES (1u << 20)

/* Appends the next bytes to l->raw, and sets *last if there are none. */
static Status
read_more(Lines *l, bool *last)
{
	ssize_t n;

	KV_TRY(buf_reserve(&l->raw, READ_BYTES));
	do
		n = read(l->fd, l->raw.data + l->raw.len, READ_BYTES);
	while (n < 0 && errno == EINTR && !ctl_interrupted);
	if (n < 0)
		return status_fail_errno(ST_USAGE, "cannot read");
	*last = n == 0;
	l->raw.len += (size_t) n;
	l->read += (uint64_t) n;
	return ST_OK;
}

/* Moves what it can from l->raw to l->buf. */
static Status
decode(Lines *l, bool last)
{
	Slice rest = slice_buf(&l->raw);
	size_t len;

	KV_TRY(buf_reserve(&l->buf, TEXT_ROOM(rest.len)));
	if (text_decode(&l->decoder, &rest, last, (char *) l->buf.data + l->buf.len, &len) == ST_OK)
		l->eof = last;
	else
		snprintf(l->not_text, sizeof l->not_text, "%s", status_detail());
	l->buf.len += len;
	memmove(l->raw.data, rest.data, rest.len);
	l->raw.len = rest.len;
	return ST_OK;
}

/* More text behind what is there. */
static Status
fill(Lines *l)
{
	bool last = false;

	if (l->not_text[0] != '\0') {
		l->number = text_line(&l->decoder);
		return status_fail(ST_USAGE, "%s; save the file as UTF-8", l->not_text);
	}
	if (l->at > 0) {
		memmove(l->buf.data, l->buf.data + l->at, l->buf.len - l->at);
		l->buf.len -= l->at;
		l->at = 0;
	}
	if (l->buf.len > LINE_MAX_BYTES)
		return status_fail(ST_USAGE, "the line is longer than %u MB", LINE_MAX_BYTES >> 20);
	KV_TRY(read_more(l, &last));
	return decode(l, last);
}

uint64_t
lines_bytes(const Lines *l)
{
	uint64_t waiting = l->raw.len + l->buf.len - l->at;

	/* The text of another encoding may be longer than its bytes. */
	return l->read > waiting ? l->read - waiting : 0;
}

Status
lines_ahead(Lines *l, size_t want, Slice *out)
{
	while (l->buf.len - l->at < want && !l->eof)
		KV_TRY(fill(l));
	*out = slice_of(l->buf.data + l->at, l->buf.len - l->at);
	return ST_OK;
}

Status
lines_cut(Lines *l, CutFn cut, void *state, const char **piece, size_t *len)
{
	size_t seen = 0;

	*piece = NULL;
	if (l->buf.data == NULL && !l->eof)
		KV_TRY(fill(l));
	l->next_line += l->next_line == 0;
	l->number = l->next_line;
	for (;;) {
		const char *start = (const char *) l->buf.data + l->at;
		size_t have = l->buf.len - l->at;
		size_t used;

		if (have > seen && cut(state, start + seen, have - seen, &used))
			have = seen + used;
		else if (!l->eof) {
			seen = have;
			KV_TRY(fill(l));
			continue;
		}
		if (have == 0)
			return ST_OK;
		*piece = start;
		*len = have;
		l->at += have;
		return ST_OK;
	}
}

void
lines_count(Lines *l, const char *piece, size_t len)
{
	const char *end = piece + len;

	l->next_line += len > 0 && end[-1] == '\r';
	while ((piece = memchr(piece, '\n', (size_t) (end - piece))) != NULL) {
		piece++;
		l->next_line++;
	}
}

static bool
cut_line(void *state, const char *p, size_t n, size_t *used)
{
	const char *newline = memchr(p, *(const char *) state, n);

	*used = newline != NULL ? (size_t) (newline - p) + 1 : 0;
	return newline != NULL;
}

Status
lines_next(Lines *l, const char **line, size_t *len)
{
	char end = l->old_ends ? '\r' : '\n';

	KV_TRY(lines_cut(l, cut_line, &end, line, len));
	if (*line == NULL)
		return ST_OK;
	l->next_line++;
	if ((*line)[*len - 1] == end)
		--*len;
	return ST_OK;
}

Status
lines_copy(Lines *l, int fd)
{
	for (uint64_t copied = 0;;) {
		Slice text;

		KV_TRY(lines_ahead(l, 1, &text));
		if (text.len == 0)
			return ST_OK;
		KV_TRY(fs_pwrite(fd, text.data, text.len, copied));
		copied += text.len;
		l->at += text.len;
	}
}

void
lines_free(Lines *l)
{
	text_end(&l->decoder);
	buf_free(&l->buf);
	buf_free(&l->raw);
}
