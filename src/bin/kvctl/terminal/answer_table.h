/*
 * answer_table.h - tables in a server's answer (dev/protocol.md, CLUSTER and SHARD_MAP): lines of fields separated by
 * tabs, names of the fields first.
 *
 * Cells are found by their column's name, and a missing one is empty. So kvctl can read the answers of older and newer
 * servers.
 */
#ifndef ANSWER_TABLE_H
#define ANSWER_TABLE_H

#include <stdbool.h>

#define ANSWER_FIELDS_MAX 32 /* a newer server may have more than are known here */

/* Fields of the first line name those of the others. Points into the text, which is cut up. */
typedef struct Table {
	char *name[ANSWER_FIELDS_MAX];
	int names;
	char *next; /* the rows that have not been read */
	char *cell[ANSWER_FIELDS_MAX];
} Table;

void table_open(Table *t, char *text);
/* The next row. False at the table's end, an empty line. */
bool table_next(Table *t);
/* Of the row: "" for what the server does not tell. */
const char *cell(const Table *t, const char *name);
/* What follows a table's empty line; NULL: nothing. The text is cut there. */
char *table_behind(char *text);

#endif
