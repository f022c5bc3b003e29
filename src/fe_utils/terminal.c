/*
 * terminal.c - messages and results without control characters (fe_utils/terminal.h). Runs in the tools.
 *
 * Keys, values and names come from other people. An escape sequence in one could control the operator's terminal, and
 * a newline could forge a line of output. So a message is formatted first, and then escaped as a whole.
 */
#include "fe_utils/terminal.h"

#include <string.h>

#include "common/address_secret.h"
#include "common/escape.h"

/* The size of a formatted message. It has room for several paths, and a longer message is cut. */
#define MESSAGE_MAX 16384

static void
print_escaped(FILE *f, Slice text, const char *kept)
{
	Buf b = { 0 };

	if (escape_controls(&b, text, kept) != ST_OK)
		fputs("(out of memory for this text)", f);
	else if (b.len > 0)
		fwrite(b.data, 1, b.len, f);
	buf_free(&b);
}

void
terminal_vprintf(FILE *f, const char *fmt, va_list args)
{
	char text[MESSAGE_MAX] = "";
	bool ends_line = fmt[0] != '\0' && fmt[strlen(fmt) - 1] == '\n';
	size_t len;

	vsnprintf(text, sizeof text, fmt, args);
	len = strlen(text);
	if (ends_line && len > 0)
		text[len - 1] = '\0';
	print_escaped(f, slice_str(f == stderr ? address_hide(text) : text), "");
	if (ends_line)
		fputc('\n', f);
}

void
terminal_printf(FILE *f, const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	terminal_vprintf(f, fmt, args);
	va_end(args);
}

void
terminal_lines(FILE *f, const char *text)
{
	print_escaped(f, slice_str(text), "\t\n");
}

/*
 * Appends JSON with its remaining control characters as \u escapes. escape_json() has left only those beyond ASCII,
 * which are all within strings.
 */
static Status
escape_json_controls(Buf *out, Slice text)
{
	for (size_t i = 0, n; i < text.len; i += n) {
		uint32_t control;

		n = utf8_length(text.data + i, text.len - i);
		control = utf8_control(text.data + i, n);
		n += n == 0;
		KV_TRY(control != 0 ? buf_printf(out, "\\u%04x", (unsigned) control)
							: buf_append(out, text.data + i, n));
	}
	return ST_OK;
}

Status
terminal_escape(Buf *lines, bool json)
{
	Buf b = { 0 };
	Status st =
		json ? escape_json_controls(&b, slice_buf(lines)) : escape_controls(&b, slice_buf(lines), "\t\n");

	if (st == ST_OK && b.len > lines->len)
		st = buf_set(lines, slice_buf(&b));
	buf_free(&b);
	return st;
}
