/*
 * resp_cmd_batch.c - KVD BATCH, an internal command: runs several commands as one transaction. Runs in a backend.
 *
 * The keys of an MSET, a MULTI or a pipeline may lie in several shards. If the operator has waived atomicity for them,
 * the client's node splits the commands (resp_split.h). It sends each shard its share in one request, which costs one
 * round trip and one sync. This file is the receiving end. Each command follows the count of its words:
 *
 *   KVD BATCH ALL|SOME count word ... [count word ...]
 *
 * It takes published messages and *simple* commands, which get, set, delete or expire each key regardless of others.
 * ALL runs them all. SOME ends early when the answers have grown large, and the sender asks again for the rest. Like
 * KVD PART (resp_part.h), it is accepted only from nodes, and is refused if a key has moved away.
 */
#include "backend/work.h"
#include "common/integer.h"
#include "launcher/resp_renames.h"
#include "resp_answer.h"
#include "resp_part.h"
#include "resp_timing.h"
#include "syntax/resp_word.h"

#define SOME_ANSWER_BYTES ((size_t) 1 << 20)

static bool
is_allowed(const RespRequest *r)
{
	const int64_t message = RESP_WRITE | RESP_PUBSUB | RESP_ADDRESSED;

	return r->command != NULL && resp_has_arity(r->command, r->n) &&
		   (resp_is_simple(r) || (r->command->flags & message) == message);
}

/*
 * Takes the command whose number of words is batch->arg[*at], and advances *at. Returns false at the end, or if the
 * command is malformed or not allowed in a batch.
 */
static bool
take_command(const RespRequest *batch, int *at, RespRequest *r)
{
	int64_t n;

	if (*at == batch->n || !integer_parse(batch->arg[*at], &n) || n < 1 || n >= batch->n - *at)
		return false;
	r->arg = batch->arg + *at + 1;
	r->n = (int) n;
	r->command = resp_find_offered_in_words(r->arg, (size_t) n);
	*at += r->n + 1;
	return is_allowed(r);
}

static Status
run_commands(RespClient *k, const RespRequest *batch, bool runs_all)
{
	const Buf *out = &k->client.out;
	size_t out_start = out->len, n = 0;
	int at = RESP_PART_WORDS;
	RespRequest r;

	for (; (runs_all || out->len - out_start < SOME_ANSWER_BYTES) && take_command(batch, &at, &r); n++) {
		KV_TRY(resp_timing_call(k, &r, r.command->run));
		KV_TRY(txn_failure(k->txn));
		if (out->len - out_start > TXN_ANSWERS_MAX)
			return status_fail(ST_BATCH_TOO_LARGE, "the answers of one shard take more than %zu bytes",
							   TXN_ANSWERS_MAX);
		KV_TRY(work_go_on(&k->client, WORK_STEP / 16));
	}
	return resp_begin_before(k, out_start, resp_array, n);
}

static Status
cmd_kvd_batch(RespClient *k, const RespRequest *batch)
{
	bool runs_all = resp_is_word(batch->arg[2], "all"), writes = false;
	RespRequest r;

	if (!k->is_part)
		return resp_error(k, "ERR only the nodes of shards send KVD BATCH");
	if (!runs_all && !resp_is_word(batch->arg[2], "some"))
		return resp_error(k, "ERR syntax error");
	for (int at = RESP_PART_WORDS; at < batch->n;) {
		if (!take_command(batch, &at, &r))
			return resp_error(k,
							  "ERR KVD BATCH takes only simple commands, each after the number of its words");
		writes |= (r.command->flags & RESP_READ) == 0;
	}
	txn_allow_any_slot(k->txn);
	if (!writes)
		KV_TRY(txn_only_reads(k->txn));
	return run_commands(k, batch, runs_all);
}

const RespCommand resp_batch_commands[] = {
	{ "kvd|batch", cmd_kvd_batch, -5, RESP_ATOMIC | RESP_NO_MULTI | RESP_ADDRESSED | RESP_OF_NODES,
	  ACCESS_KEYS, RESP_NO_KEYS, PROTO_BATCH, "cluster", "ALL|SOME count arg [arg ...]",
	  "Runs simple commands on the keys of this shard, as one transaction." },
	{ 0 },
};
