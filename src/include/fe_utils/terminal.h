/*
 * terminal.h - text that may come from users or their files, printed so that it cannot control a terminal.
 *
 * An escape sequence in a key could redraw the operator's screen, and a newline could forge a line of output.
 *
 * Callers pass the text as it is. It is escaped here, once.
 */
#ifndef FE_UTILS_TERMINAL_H
#define FE_UTILS_TERMINAL_H

#include <stdarg.h>
#include <stdio.h>

#include "common/bytes.h"

/*
 * These print a message, or a part of one, with its control characters escaped. A newline is escaped too, unless it
 * ends the format itself.
 */
void terminal_printf(FILE *f, const char *fmt, ...) KV_PRINTF(2, 3);
void terminal_vprintf(FILE *f, const char *fmt, va_list args) KV_PRINTF(2, 0);
/* Prints text with its control characters escaped, except for newlines and tabs. */
void terminal_lines(FILE *f, const char *text);
/*
 * Escapes, in place, the control characters that lines of JSON, TSV or CSV still have. JSON and TSV keep their meaning.
 */
KV_CHECK Status terminal_escape(Buf *lines, bool json);

#endif
