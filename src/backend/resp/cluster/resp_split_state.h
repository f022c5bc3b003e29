/*
 * resp_split_state.h - the state of commands that are being split among shards, shared by the files resp_split*.c.
 *
 * No transaction spans shards. Where the operator has waived atomicity, an MSET, a MULTI or a pipeline with keys in
 * several shards is divided into *pieces*, one for each key (resp_split.h). In a *round*, the shards get their pieces
 * in parallel. A shard may fail or a key may move, so each piece records whether it has ended, and only the others go
 * into the next round. The shards' answers are kept until the client can be answered in the order of its commands.
 */
#ifndef BACKEND_RESP_SPLIT_STATE_H
#define BACKEND_RESP_SPLIT_STATE_H

#include "common/key_table.h"
#include "resp_split.h"

typedef enum SplitKind { SPLIT_PIPELINE, SPLIT_MULTI, SPLIT_MESSAGES } SplitKind;

/* One key of a command, or the copy of a message for one shard. */
typedef struct SplitPiece {
	/* The piece's arguments, encoded as they are sent. */
	Slice words;
	/* The key, which points into `words`. */
	Slice key;
	/* The piece is sent only when all pieces with a lower stage have ended. */
	uint32_t stage;
	/* The shard to which the piece was last sent. */
	uint16_t shard;
	/* True if the piece is sent in the present round. */
	bool is_asked;
	bool has_ended;
	/* The element of the shard's answer that belongs to this key, or else the shard's whole answer to the command. */
	Slice answer;
} SplitPiece;

typedef struct SplitFailure {
	/* The error message. Its data is NULL if there is no failure. */
	Slice text;
	/* The status of the failure, or OK if `text` is an error that the shard has answered. */
	Status outcome;
	/* The shard that has failed, or 0 if this node has refused the command. */
	uint16_t shard;
} SplitFailure;

/* What one shard has answered to one command. */
typedef struct SplitAnswer {
	struct SplitAnswer *next;
	size_t len;
	uint8_t bytes[];
} SplitAnswer;

typedef struct SplitCommand {
	const RespCommand *row;
	size_t input_bytes;
	/* True if the command is in the same MULTI as the previous one. */
	bool joins_previous;
	SplitPiece *piece, *end;
	size_t words_of_piece;
	/* The number of pieces that have not ended. */
	size_t left;
	bool may_have_written;
	/* The first byte of the shards' answers, and so their RESP type. */
	uint8_t type;
	/* The sum of the numbers that the shards have answered. */
	int64_t sum;
	/* The first failure of one of the command's pieces. */
	SplitFailure failure;
	SplitAnswer *answers;
} SplitCommand;

typedef struct RespSplit {
	SplitKind kind;
	ARRAY_OF(SplitCommand) commands;
	/* The index of the first command that has not been answered to the client. */
	size_t next;
	/* The number of pieces of all commands. */
	size_t pieces;
	/* A KeyStage for each key, which orders the commands on that key (resp_split.c). */
	KeyTable keys;
	/* True if the present round has only the next command, or its MULTI. */
	bool goes_singly;
	/* True if every further round has only one command or MULTI. */
	bool stays_single;
	/* True while the subrequests of a round are under way. */
	bool asks;
	/* How many commands of the next MULTI have been answered with QUEUED. */
	size_t queued;
	const RespCommand *multi_row, *exec_row;
	bool round_writes;
	int round_ms;
	RouteTries tries;
	Arena memory;
	/* The bytes in SplitCommand.answers of all commands. */
	size_t answer_bytes;
} RespSplit;

static inline SplitCommand *
split_next(const RespSplit *s)
{
	return s->commands.items + s->next;
}

static inline SplitCommand *
split_end(const RespSplit *s)
{
	return ARRAY_END(s->commands);
}

/* Returns the command after `c`, or after the MULTI that `c` belongs to. */
static inline SplitCommand *
split_after(const RespSplit *s, SplitCommand *c)
{
	do
		c++;
	while (c < split_end(s) && c->joins_previous);
	return c;
}

static inline bool
split_writes(const SplitCommand *c)
{
	return (c->row->flags & RESP_READ) == 0;
}

/* ---- resp_split_rounds.c */
/* Copies *bytes into `memory`, and makes *bytes point to the copy. */
KV_CHECK Status split_keep(Arena *memory, Slice *bytes);
void split_free_answers(RespSplit *s, SplitCommand *c);
uint16_t split_shard_of(const RespClient *k, Slice key);
/*
 * Asks the shards until all pieces of `c` have ended. Returns PARKED if the client has parked. Any other failure closes
 * the connection.
 */
KV_CHECK Status split_run(RespClient *k, const SplitCommand *c);

/* ---- resp_split_answer.c. These are RespHandlers for resp_continue_with(). */
KV_CHECK Status split_answer_next(RespClient *k, const RespRequest *r);
KV_CHECK Status split_answer_exec(RespClient *k, const RespRequest *r);

#endif
