/*
 * fold.c - help on a terminal: a line that is wider than the window continues below its own text, not in the middle of
 * a word. Files and pipes get the lines as they are.
 *
 * Help texts are written for a wide window, often as an option and its description. The terminal's own wrapping would
 * break that layout. So the text is collected in memory, its continued lines are joined, and they are wrapped again
 * for the real width.
 */
#include <stdlib.h>
#include <unistd.h>

#include "kvctl.h"

/* In a window with fewer columns than this, lines are not folded. */
#define NARROWEST 40
/* A line of at least this width was broken for lack of room, so the next line may continue it. */
#define FULL 96

/*
 * Returns the column at which a line's text begins: after the first gap of two blanks in an indented line, as between
 * an option and its description, and otherwise after the indent.
 */
static size_t
text_column(const char *line, size_t len)
{
	size_t indent = 0, i;

	while (indent < len && line[indent] == ' ')
		indent++;
	for (i = indent; indent > 0 && i + 2 < len; i++)
		if (line[i] == ' ' && line[i + 1] == ' ') {
			while (i < len && line[i] == ' ')
				i++;
			return i;
		}
	return indent;
}

void
fold_line(FILE *f, const char *line, size_t len, size_t width)
{
	size_t column = text_column(line, len);
	size_t room = width;

	if (width < NARROWEST || column > width / 2)
		room = len;
	while (len > room) {
		size_t end = room;

		while (end > 0 && line[end] != ' ')
			end--;
		if (end <= (room == width ? column : 0))
			/* One long word cannot be folded. */
			break;
		fprintf(f, "%.*s\n%*s", (int) end, line, (int) column, "");
		line += end + 1;
		len -= end + 1;
		room = width - column;
	}
	fprintf(f, "%.*s\n", (int) len, line);
}

/* Joins, in place, each line of at least FULL columns with the lines that continue it below its text. */
void
fold_join(char *text)
{
	for (char *line = text; *line != '\0';) {
		size_t width = strcspn(line, "\n"), column = text_column(line, width);
		char *end = line + width;

		while (*end == '\n' && width >= FULL) {
			size_t indent = strspn(end + 1, " ");
			char *more = end + 1 + indent;

			if (indent != column || *more == '\n' || *more == '\0')
				break;
			*end++ = ' ';
			memmove(end, more, strlen(more) + 1);
			width = indent + strcspn(end, "\n");
			end += strcspn(end, "\n");
		}
		line = end + (*end == '\n');
	}
}

FILE *
fold_begin(Fold *fold, FILE *f)
{
	Output o = { .file = f, .tty = isatty(fileno(f)) };

	*fold = (Fold){ .to = f };
	window_size(&o);
	fold->width = o.window;
	if (fold->width > 0)
		fold->from = open_memstream(&fold->text, &fold->len);
	return fold->from != NULL ? fold->from : f;
}

void
fold_end(Fold *fold)
{
	if (fold->from == NULL)
		return;
	fclose(fold->from);
	if (fold->text != NULL)
		fold_join(fold->text);
	for (const char *line = fold->text; line != NULL && *line != '\0';) {
		size_t len = strcspn(line, "\n");

		fold_line(fold->to, line, len, fold->width);
		line += len + (line[len] == '\n');
	}
	free(fold->text);
}
