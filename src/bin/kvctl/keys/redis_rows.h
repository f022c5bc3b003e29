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
	/* The command is about all keys, and may cover only one shard if keys are hashed. */
	ROW_ALL_KEYS = 1,
	/* The command blocks when a Redis client sends it. */
	ROW_BLOCKS = 2,
	/* The command blocks if its arguments include the word BLOCK. */
	ROW_MAY_BLOCK = 4,
	/* The command shows or changes one node, so it goes to the node that the user has named. */
	ROW_AT_NAMED_NODE = 8,
	/* The shell runs the command only after the word redis. Without that word, it suggests its own command. */
	ROW_NEEDS_PREFIX = 32,
	ROW_SELECTS = 64,
	/* The question in RedisRow.loss is followed by the number of the database. */
	ROW_LOSES_DATABASE = 128,
	ROW_BEGINS = 256,
	/* kvctl has a command of the same name, with other arguments. */
	ROW_HAS_NAMESAKE = 512,
	/* The arguments of the command may contain a password. */
	ROW_HAS_SECRET = 1024,
	/* The command ends the transaction that MULTI has begun. */
	ROW_ENDS = 2048,
	ROW_EXECUTES = 4096,
	ROW_WATCHES = 8192,
	ROW_UNWATCHES = 16384,
	/* The answers of the command continue until the connection is closed. */
	ROW_STREAMS = 32768,
	ROW_ENDS_STREAM = 65536,
	/* The answer 0 means that the command's condition was false. */
	ROW_DECLINES_WITH_ZERO = 131072,
	/* A nil answer means that the command's condition was false, unless the word GET has asked for the old value. */
	ROW_DECLINES_WITH_NIL = 262144,
	/* The command only reads, and can be typed again after \x. So its answer may be cut to the window, or paged. */
	ROW_REPEATS = 524288,
	/* The command takes a key and seconds, where kvctl's command of that name takes a time with a unit. */
	ROW_TAKES_SECONDS = 1048576
};

#define SELECT_ADVICE "--database N, or \\db N in the shell"

typedef struct RedisRow {
	/* The commands that this row describes, separated by spaces. A subcommand is written as config|get. */
	const char *names;
	unsigned flags;
	/* What the command destroys, as the text with which a user is asked to confirm it. May be NULL. */
	const char *loss;
	/* The names of the answer's columns on a terminal, separated by spaces. May be NULL. */
	const char *columns;
	/* The names of the columns if the whole answer is one row with that number of values. May be NULL. */
	const char *record;
} RedisRow;

/* Returns the row of the Redis command that these words begin with, or an empty row if it has none. Never NULL. */
const RedisRow *redis_row(const kv_bytes *words, int n);
/* Like redis_row(), for a line of the shell with or without the word redis. REQUIRES at least one word. */
const RedisRow *redis_row_of_line(const Words *w);
/* Returns true if a line of the shell may contain the password of a Redis command. */
bool redis_line_has_secret(const char *line);

#endif
