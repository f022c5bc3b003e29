/*
 * answer_table.c - tables in a server's answer.
 *
 * The server reports on its cluster and shards as lines of tab-separated fields, with a heading. An empty line ends a
 * table. This parser cuts the text in place. Cells are found by their column's name, and a missing one is empty, so
 * kvctl can read older and newer servers (answer_table.h).
 */
#include "answer_table.h"

#include <string.h>

/* Splits the line at *at into fields, moves *at past it, and returns the number of fields. */
static int
take_line(char **at, char *field[ANSWER_FIELDS_MAX])
{
	char *p = *at, *end = strchr(p, '\n');
	int n = 0;

	*at = end != NULL ? end + 1 : p + strlen(p);
	if (end != NULL)
		*end = '\0';
	while (p != NULL && n < ANSWER_FIELDS_MAX) {
		field[n++] = p;
		p = strchr(p, '\t');
		if (p != NULL)
			*p++ = '\0';
	}
	return n;
}

void
table_open(Table *t, char *text)
{
	*t = (Table){ .next = text };
	t->names = take_line(&t->next, t->name);
}

bool
table_next(Table *t)
{
	static char none[1];
	int n;

	if (*t->next == '\0' || *t->next == '\n')
		return false;
	n = take_line(&t->next, t->cell);
	while (n < t->names)
		t->cell[n++] = none;
	return true;
}

const char *
cell(const Table *t, const char *name)
{
	for (int i = 0; i < t->names; i++)
		if (strcmp(t->name[i], name) == 0)
			return t->cell[i];
	return "";
}

char *
table_behind(char *text)
{
	char *end = text != NULL ? strstr(text, "\n\n") : NULL;

	if (end == NULL)
		return NULL;
	end[1] = '\0';
	return end + 2;
}
