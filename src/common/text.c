/*
 * text.c - turns bytes into UTF-8 text with iconv(). No other file decodes text or removes a byte-order mark.
 *
 * C libraries have UTF-8 built in. So a static program or a small container that lacks iconv's modules reads UTF-8,
 * and refuses other encodings.
 */
#include "common/text.h"

#include <errno.h>
#include <strings.h>

/* This many characters are overwritten in iconv's buffer at the end. A file of secrets is shorter. */
#define WIPED_BYTES 2048

/* Unicode 15, 23.8. UTF-32 comes first, because one of its marks begins like one of UTF-16. */
static const struct {
	const char *bytes;
	size_t len;
	const char *encoding;
} marks[] = {
	{ "\xff\xfe\0\0", 4, "UTF-32LE" }, { "\0\0\xfe\xff", 4, "UTF-32BE" }, { "\xff\xfe", 2, "UTF-16LE" },
	{ "\xfe\xff", 2, "UTF-16BE" },     { TEXT_MARK, 3, "UTF-8" },
};

/* Opens the converter, unless `start` is so short that the next bytes may complete a mark. */
static Status
begin(TextDecoder *d, Slice start, bool last)
{
	const char *of_mark = NULL;

	for (size_t i = 0; i < sizeof marks / sizeof *marks && of_mark == NULL; i++) {
		Slice mark = slice_of(marks[i].bytes, marks[i].len);

		if (slice_has_prefix(start, mark))
			of_mark = marks[i].encoding;
		else if (!last && slice_has_prefix(mark, start))
			return ST_OK;
	}
	if (d->encoding == NULL)
		d->encoding = of_mark != NULL ? of_mark : "UTF-8";
	if (of_mark != NULL && strncasecmp(d->encoding, "UTF", 3) != 0)
		return status_fail(ST_USAGE, "the file has the byte-order mark of %s, so it is not in %s", of_mark,
						   d->encoding);
	d->converter = iconv_open("UTF-8", d->encoding);
	d->is_open = (intptr_t) d->converter != -1;
	if (!d->is_open && errno == EINVAL)
		return status_fail(ST_USAGE, "this system's iconv does not know the encoding \"%s\"", d->encoding);
	return d->is_open ? ST_OK : status_fail_errno(ST_USAGE, "cannot decode %s", d->encoding);
}

/* Converts as much as it can, and returns 0 or the errno that has stopped it. */
static int
convert(const TextDecoder *d, Slice *bytes, char *out, size_t *len)
{
	char *from = (char *) bytes->data, *to = out;
	size_t left = bytes->len, room = TEXT_ROOM(left) - 1;
	int error = iconv(d->converter, &from, &left, &to, &room) == (size_t) -1 ? errno : 0;

	*bytes = slice_after(*bytes, bytes->len - left);
	*len = (size_t) (to - out);
	return error;
}

static unsigned long
count_byte(const char *text, size_t len, char byte)
{
	const char *end = text + len;
	unsigned long n = 0;

	for (; (text = memchr(text, byte, (size_t) (end - text))) != NULL; text++)
		n++;
	return n;
}

/* Removes the byte-order mark from the first text, and counts the lines. */
static void
take_text(TextDecoder *d, char *text, size_t *len)
{
	if (!d->has_text && *len > 0) {
		d->has_text = true;
		d->marked = slice_has_prefix(slice_of(text, *len), slice_str(TEXT_MARK));
		if (d->marked) {
			*len -= strlen(TEXT_MARK);
			memmove(text, text + strlen(TEXT_MARK), *len);
		}
	}
	d->lfs += count_byte(text, *len, '\n');
	if (d->lfs == 0)
		d->crs += count_byte(text, *len, '\r');
}

Status
text_decode(TextDecoder *d, Slice *bytes, bool last, char *out, size_t *len)
{
	const char *zero;
	int error;

	*len = 0;
	if (bytes->len == 0)
		return ST_OK;
	if (d->encoding != NULL && strcmp(d->encoding, TEXT_BYTES) == 0) {
		*len = bytes->len;
		memcpy(out, bytes->data, *len);
		*bytes = slice_after(*bytes, *len);
		return ST_OK;
	}
	if (!d->is_open)
		KV_TRY(begin(d, *bytes, last));
	if (!d->is_open)
		return ST_OK;
	error = convert(d, bytes, out, len);
	zero = memchr(out, '\0', *len);
	if (zero != NULL)
		*len = (size_t) (zero - out);
	take_text(d, out, len);
	if (zero != NULL)
		return status_fail(ST_USAGE, "a zero byte is not %s text", d->encoding);
	if (error == 0 || (error == EINVAL && !last))
		return ST_OK;
	/* The message does not quote the bytes, because they may be a part of a secret. */
	return status_fail(ST_USAGE, "%s is not %s text", error == EINVAL ? "the end of the file" : "a byte",
					   d->encoding);
}

unsigned long
text_line(const TextDecoder *d)
{
	return 1 + (d->lfs > 0 ? d->lfs : d->crs);
}

Status
text_fail(const TextDecoder *d, const char *name)
{
	char why[STATUS_DETAIL_MAX];

	memcpy(why, status_detail(), strlen(status_detail()) + 1);
	return status_fail(ST_USAGE, "%s:%lu: %s; save the file as UTF-8", name, text_line(d), why);
}

void
text_end(TextDecoder *d)
{
	static const char zeros[WIPED_BYTES];
	char out[TEXT_ROOM(WIPED_BYTES)];
	Slice bytes = slice_of(zeros, sizeof zeros);
	size_t len;

	if (!d->is_open)
		return;
	/* glibc keeps the last text in a buffer that it frees without wiping, so a core dump could have a secret. */
	(void) convert(d, &bytes, out, &len);
	(void) iconv_close(d->converter);
	d->is_open = false;
}

Status
text_decode_file(Slice bytes, const char *name, char *out, size_t *len)
{
	TextDecoder d = { 0 };
	Status st = text_decode(&d, &bytes, true, out, len);

	out[*len] = '\0';
	text_end(&d);
	return st == ST_OK ? ST_OK : text_fail(&d, name);
}
