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
	Slice words;    /* its arguments, as they are sent */
	Slice key;      /* in `words` */
	uint32_t stage; /* it is sent when all pieces of earlier stages have ended */
	uint16_t shard; /* that was last asked for it */
	bool is_asked;  /* in the present round */
	bool has_ended;
	Slice answer; /* the element for this key, or else the shard's answer to the command */
} SplitPiece;

typedef struct SplitFailure {
	Slice text;     /* data NULL: there is no failure */
	Status outcome; /* OK: the text is an error that the shard has answered */
	uint16_t shard; /* 0: this node has refused the command */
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
	bool joins_previous; /* in one MULTI */
	SplitPiece *piece, *end;
	size_t words_of_piece;
	size_t left; /* pieces that have not ended */
	bool may_have_written;
	uint8_t type;         /* the first byte of the shards' answers */
	int64_t sum;          /* of their numbers */
	SplitFailure failure; /* the first one */
	SplitAnswer *answers;
} SplitCommand;

typedef struct RespSplit {
	SplitKind kind;
	ARRAY_OF(SplitCommand) commands;
	size_t next;       /* the first command whose answer the client lacks */
	size_t pieces;     /* of all commands */
	KeyTable keys;     /* resp_split.c */
	bool goes_singly;  /* the round has only the next command, or its MULTI */
	bool stays_single; /* so has each further one */
	bool asks;         /* the questions of a round are open */
	size_t queued;     /* commands of the next MULTI that have got their QUEUED */
	const RespCommand *multi_row, *exec_row;
	bool round_writes;
	int round_ms;
	RouteTries tries;
	Arena memory;
	size_t answer_bytes; /* in SplitCommand.answers of all commands */
} RespSplit;

static inline SplitCommand *
split_next(const RespSplit *s)
{
	return s->commands.items + s->next;
}

static inline SplitCommand *
split_end(const RespSplit *s)
{
	return (SplitCommand *) (void *) (s->commands.buf.data + s->commands.buf.len);
}

/* The command after `c`, or after its MULTI. */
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
/* Have *bytes point to a copy in `memory`. */
KV_CHECK Status split_keep(Arena *memory, Slice *bytes);
void split_free_answers(RespSplit *s, SplitCommand *c);
uint16_t split_shard_of(const RespClient *k, Slice key);
/* Ask the shards until all pieces of `c` have ended. PARKED: the client has parked. Others close the connection. */
KV_CHECK Status split_run(RespClient *k, const SplitCommand *c);

/* ---- resp_split_answer.c. These are RespHandlers for resp_continue_with(). */
KV_CHECK Status split_answer_next(RespClient *k, const RespRequest *r);
KV_CHECK Status split_answer_exec(RespClient *k, const RespRequest *r);

#endif
