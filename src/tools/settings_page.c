/*
 * settings_page.c - writes the manual page of the settings from CONFIG_LIST. The build runs it.
 *
 *   settings_page < kvd.conf.5.in > kvd.conf.5
 *
 * CONFIG_LIST is the server's own table of settings, so the page's help texts, defaults and allowed values cannot drift
 * from the code. The tool copies its input, and replaces the line @SETTINGS@ with one mdoc list item for each setting.
 */
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/config.h"

#define MARKER "@SETTINGS@\n"
/* A line ends at the first space after this column. */
#define WRAP_COLUMN 60

/* Writes text as lines of mdoc. Each sentence begins a line, and \& keeps a line from being read as a macro. */
static void
write_text(const char *text)
{
	int column = 0;

	for (const char *p = text; *p != '\0'; p++) {
		if (column == 0 && (*p == '.' || *p == '\''))
			fputs("\\&", stdout);
		if (*p == ' ' && column > 0 && (p[-1] == '.' || column >= WRAP_COLUMN)) {
			putchar('\n');
			column = 0;
			continue;
		}
		putchar(*p);
		if (*p == '\\')
			putchar('e');
		column++;
	}
	putchar('\n');
}

/* Writes the values that setting i allows, as a sentence. */
static bool
write_allowed(int i)
{
	char text[CONFIG_TEXT_MAX] = "";
	FILE *out = fmemopen(text, sizeof text - 1, "w");

	if (out == NULL)
		return false;
	config_write_allowed(out, i);
	if (fclose(out) != 0)
		return false;
	text[0] = (char) tolower((unsigned char) text[0]);
	fputs("Allowed: ", stdout);
	write_text(text);
	return true;
}

static bool
write_settings(void)
{
	for (int i = 0; i < config_count(); i++) {
		ConfigItem item;

		config_item(i, &item);
		printf(".It Ic %s\n", item.name);
		write_text(item.help);
		printf(".Pp\nDefault: %s.\n", item.def[0] == '\0' ? "empty" : item.def);
		if (!write_allowed(i))
			return false;
		printf("Takes effect at %s.\n", item.context == CONFIG_RESTART ? "restart" : "reload");
	}
	return true;
}

int
main(void)
{
	char *line = NULL;
	size_t size = 0;
	int markers = 0;
	bool ok = true;

	config_init();
	while (ok && getline(&line, &size, stdin) > 0) {
		if (strcmp(line, MARKER) == 0) {
			markers++;
			ok = write_settings();
		} else
			fputs(line, stdout);
	}
	free(line);
	if (!ok || ferror(stdin) || fflush(stdout) != 0 || ferror(stdout)) {
		perror("settings_page: cannot make the page");
		return 1;
	}
	if (markers != 1) {
		fputs("settings_page: the input must have exactly one line " MARKER, stderr);
		return 1;
	}
	return 0;
}
