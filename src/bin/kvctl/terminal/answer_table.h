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

/* The most columns that are read from a table. A newer server may send more than kvctl knows. */
#define ANSWER_FIELDS_MAX 32

/*
 * A reader of a tab-separated table whose first line names the columns. It splits the text in place, and points into
 * it.
 */
typedef struct Table {
	char *name[ANSWER_FIELDS_MAX];
	int names;
	/* The text of the rows that have not been read yet. */
	char *next;
	char *cell[ANSWER_FIELDS_MAX];
} Table;

void table_open(Table *t, char *text);
/* Advances to the next row. Returns false at the table's end, which is an empty line or the end of the text. */
bool table_next(Table *t);
/* Returns the current row's cell in the column `name`, or "" if the server has sent no such column. */
const char *cell(const Table *t, const char *name);
/*
 * Cuts `text` at the empty line that ends its first table, and returns what follows. Returns NULL if there is no such
 * line.
 */
char *table_behind(char *text);

#endif
