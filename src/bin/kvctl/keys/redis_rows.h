/*
 * redis_rows.h - what kvctl has to know of a Redis command, beyond what the server tells. Most commands need no row.
 *
 * kvctl forwards Redis commands, but some need care: FLUSHALL needs a confirmation, AUTH contains a password, and the
 * answer to HGETALL needs names for its columns. A *row* of one table has these facts for a command.
 */
#ifndef KVCTL_REDIS_ROWS_H
#define KVCTL_REDIS_ROWS_H

#include "kvctl.h"

enum {
	ROW_ALL_KEYS = 1,  /* with hashed keys, it may cover only one shard */
	ROW_BLOCKS = 2,    /* it would wait in a client of Redis */
	ROW_MAY_BLOCK = 4, /* the same, with the word BLOCK */
	ROW_SHOWS_NODE = 8,
	ROW_CHANGES_NODE = 16,
	ROW_NEEDS_PREFIX = 32, /* without the word redis, the shell names its own command for that */
	ROW_SELECTS = 64,
	ROW_LOSES_DATABASE = 128, /* the number of the database follows the text of `loss` */
	ROW_BEGINS = 256,
	ROW_HAS_NAMESAKE = 512, /* kvctl has a command of this name, with other arguments */
	ROW_HAS_SECRET = 1024,  /* its arguments may contain a password */
	ROW_ENDS = 2048,        /* it ends what MULTI has begun */
	ROW_EXECUTES = 4096,
	ROW_WATCHES = 8192,
	ROW_UNWATCHES = 16384,
	ROW_STREAMS = 32768, /* its answers continue until the connection is closed */
	ROW_ENDS_STREAM = 65536,
	ROW_DECLINES_WITH_ZERO = 131072, /* the answer 0 says that its condition was false */
	ROW_DECLINES_WITH_NIL = 262144   /* so does a nil, unless the word GET has asked for the old value */
};

#define SELECT_ADVICE "--database N, or \\db N in the shell"

typedef struct RedisRow {
	const char *names; /* separated by spaces; a subcommand is written as config|get */
	unsigned flags;
	const char *loss;    /* a person is asked with this text */
	const char *columns; /* of the answer's rows on a terminal, separated by spaces */
	const char *record;  /* the same, if the whole answer is one row of so many values */
} RedisRow;

/* The row of the command that these words begin with. Never NULL: a command without a row gets an empty one. */
const RedisRow *redis_row(const kv_bytes *words, int n);
/* The same for a line of the shell, with or without the word redis. REQUIRES at least one word. */
const RedisRow *redis_row_of_line(const Words *w);
/* Might the line contain the password of a Redis command? */
bool redis_line_has_secret(const char *line);

#endif
