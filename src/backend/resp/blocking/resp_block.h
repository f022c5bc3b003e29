/*
 * resp_block.h - commands that block: BLPOP, BZPOPMIN, XREAD and their like.
 *
 * Only the leader can pop an element, but a waiting client should keep no transaction open there, and should outlast a
 * failover. So the function of such a command never waits. Each call is one *try*: it answers, or it says what to wait
 * for with resp_block_wait(). The request is then suspended at the client's own node, which has the leader run the
 * function again when a key changes. In MULTI and in scripts nothing blocks, so the function runs as any other.
 */
#ifndef BACKEND_RESP_BLOCK_H
#define BACKEND_RESP_BLOCK_H

#include "resp_commands.h"

/* ---- resp_cmd_try.c: for the functions of the commands */

typedef struct RespWait {
	int64_t timeout_ms; /* 0: for ever */
	int keys;           /* so many of the command's keys are waited for, from the first one on */
	/* The command takes what it finds, so a change wakes only one waiter. REQUIRES that none of the keys exists. */
	bool in_line;
	Slice last_words; /* they replace the last arguments in later tries; each begins with a space */
} RespWait;

/* Is this a try? Otherwise the command has to answer at once. */
bool resp_may_block(void);
/* Has the command waited already? Then a try that finds nothing must write nothing, or it would wake itself. */
bool resp_has_blocked(void);
/* The try has found nothing in so many of its keys. */
void resp_block_passes(int keys);
/* REQUIRES resp_may_block(). In place of an answer. */
KV_CHECK Status resp_block_wait(RespClient *k, const RespWait *wait);
/* A timeout in seconds with a fraction, and one in whole milliseconds. BAD_REQUEST: the text is Redis'. */
KV_CHECK Status resp_timeout_seconds(Slice arg, int64_t *ms);
KV_CHECK Status resp_timeout_ms(Slice arg, int64_t *ms);

/* ---- resp_cmd_try.c: for resp_block.c */

/* KVD TRY, RECALL and AWAIT have so many arguments before the command. */
#define RESP_TRY_WORDS 3
/* KVD AWAIT waits at most so long. Older releases refuse more than the second time. */
#define RESP_AWAIT_MS 25000
#define RESP_AWAIT_BRIEF_MS 1000

/* Run one try on this node, in a transaction. *waits: as far as is known before the commit, it has found nothing. */
KV_CHECK Status resp_try(RespClient *k, const RespRequest *r, bool again, bool *waits);
/* Run a try, and throw its writes and its answer away. Returns at which key it has ended, from 1 on; 0: it waits. */
int resp_would_answer(RespClient *k, RespRequest *r, bool again);
/* The timeout that a try would tell. False: the command has none, or a wrong one. */
bool resp_timeout_of(const RespRequest *r, int64_t *ms);
/* Does the answer of a try say that the command has to wait? wait->last_words points into it. */
bool resp_try_waits(Slice answer, RespWait *wait);

/* ---- resp_cmd_xread.c */

/* Is it XREADGROUP, and of which group? REQUIRES that a try has accepted the arguments. */
bool resp_reads_for_group(const RespRequest *r, Slice *group);
/* The value of an option of XREAD or XREADGROUP. False: the request does not have it. */
bool resp_read_option(const RespRequest *r, const char *name, Slice *value);

/* ---- resp_block.c */

/* Does the request have to run by resp_block()? Otherwise it is routed and run as any other. */
bool resp_runs_in_tries(const RespClient *k, const RespRequest *r);
/* Run a command that is RESP_BLOCKS. REQUIRES that it is not in MULTI or in a script. */
KV_CHECK Status resp_block(RespClient *k, const RespRequest *r);
/* Answer resp_would_answer() as soon as it is not 0, or after `ms`. REQUIRES that the keys are valid. */
KV_CHECK Status resp_block_look(RespClient *k, const RespRequest *r, int ms);
/* *taken: the keys of this LMPOP or ZMPOP may be apart, so it takes the steps of its blocking sibling. */
KV_CHECK Status resp_block_span_mpop(RespClient *k, const RespRequest *r, bool *taken);
/* The client leaves. */
void resp_block_end(RespClient *k);

/* ---- resp_block_line.c */

/* Protocol.stall(). A waiter leaves its lines, and returns to its old places when it runs again. */
void resp_block_stall(Client *c);
size_t resp_block_shmem_size(void);
void resp_block_shmem_init(void *mem);

#endif
