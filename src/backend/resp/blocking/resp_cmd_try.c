/*
 * resp_cmd_try.c - the leader's side of blocking commands (resp_block.h): KVD TRY, RECALL and AWAIT. Runs in a
 * backend.
 *
 * A client in BLPOP or its like waits on its own node, so that its wait survives a failover. But only the leader can
 * take an element. So that node sends internal commands. TRY runs the command once without blocking. RECALL asks what a
 * try has done whose answer was lost. AWAIT waits for a key on behalf of a node of another shard, which cannot watch
 * it.
 *
 * A try that finds nothing answers "+WAIT timeout keys in_line last_words", which the client never sees. `keys` is how
 * many keys to wait for, `in_line` says that a change should wake only the longest waiter, and `last_words` replace the
 * command's last arguments in later tries.
 */
#include "backend/outcome_log.h"
#include "common/integer.h"
#include "common/kv_assert.h"
#include "common/process_local.h"
#include "port/clock.h"
#include "launcher/resp_renames.h"
#include "resp_answer.h"
#include "resp_block.h"
#include "resp_collection.h"
#include "syntax/resp_float.h"
#include "resp_outage.h"
#include "resp_receipt.h"
#include "resp_version.h"
#include "syntax/resp_word.h"

#define WAIT_ANSWER "+WAIT"

/* The state of the try that runs now. */
static CLIENT_STATE struct {
	bool runs, again, waits;
	/* The number of keys in which the try has found nothing (resp_block_passes()). */
	int passed;
	/* The try's retry id, which is empty if it stores no receipt. */
	Slice retry_id;
} current;

/* ---- for the commands */

bool
resp_may_block(void)
{
	return current.runs;
}

bool
resp_has_blocked(void)
{
	return current.runs && current.again;
}

void
resp_block_passes(int keys)
{
	current.passed = keys;
}

Status
resp_block_wait(RespClient *k, const RespWait *wait)
{
	Buf *out = &k->client.out;

	KV_DEBUG_ASSERT(resp_may_block());
	current.waits = true;
	/* The request is not finished: XREADGROUP may have created a consumer, and the client does not get this answer. */
	if (k->called)
		outcome_log_request_continues();
	KV_TRY(
		buf_printf(out, WAIT_ANSWER " %lld %d %d", (long long) wait->timeout_ms, wait->keys, wait->in_line));
	KV_TRY(buf_append_slice(out, wait->last_words));
	return buf_append(out, "\r\n", 2);
}

static Status
check_timeout(int64_t ms)
{
	if (!resp_as_7_0() && ms > INT64_MAX - (int64_t) clock_wall_ms())
		return status_fail(ST_BAD_REQUEST, "timeout is out of range");
	return ms >= 0 ? ST_OK : status_fail(ST_BAD_REQUEST, "timeout is negative");
}

Status
resp_timeout_seconds(Slice arg, int64_t *ms)
{
	long double n;

	if (!resp_float(arg, &n))
		return status_fail(ST_BAD_REQUEST, "timeout is not a float or out of range");
	n *= 1000;
	/* Redis 7.0 reports a timeout that does not fit into 64 bits as negative. */
	*ms = n > (long double) INT64_MIN && n < (long double) INT64_MAX ? (int64_t) n : -1;
	if (n >= (long double) INT64_MAX && !resp_as_7_0())
		*ms = INT64_MAX;
	if (*ms == 0 && n > 0)
		*ms = 1;
	return check_timeout(*ms);
}

Status
resp_timeout_ms(Slice arg, int64_t *ms)
{
	if (!integer_parse(arg, ms))
		return status_fail(ST_BAD_REQUEST, "timeout is not an integer or out of range");
	return check_timeout(*ms);
}

/*
 * The timeout is the last argument if the keys have fixed positions. Otherwise it is an option, or the first argument.
 */
bool
resp_timeout_of(const RespRequest *r, int64_t *ms)
{
	Slice value;

	if (r->command->keys.find == NULL)
		return resp_timeout_seconds(r->arg[r->n - 1], ms) == ST_OK;
	if (resp_read_option(r, "block", &value))
		return resp_timeout_ms(value, ms) == ST_OK;
	return resp_timeout_seconds(r->arg[1], ms) == ST_OK;
}

/* ---- one try */

/* Take a space and a number off the front of the text. */
static bool
take_number(Slice *text, int64_t *n)
{
	size_t end = 1;

	while (end < text->len && text->data[end] != ' ')
		end++;
	if (text->len < 2 || !integer_parse(slice_of(text->data + 1, end - 1), n) || *n < 0)
		return false;
	*text = slice_of(text->data + end, text->len - end);
	return true;
}

bool
resp_try_waits(Slice answer, RespWait *wait)
{
	const size_t head = strlen(WAIT_ANSWER);
	Slice text;
	int64_t keys, in_line;

	if (!slice_has_prefix(answer, slice_str(WAIT_ANSWER " ")) || !slice_has_suffix(answer, slice_str("\r\n")))
		return false;
	text = slice_of(answer.data + head, answer.len - head - 2);
	if (!take_number(&text, &wait->timeout_ms) || !take_number(&text, &keys) || keys > INT32_MAX ||
		!take_number(&text, &in_line))
		return false;
	wait->keys = (int) keys;
	wait->in_line = in_line != 0;
	wait->last_words = text;
	return true;
}

/* The RespHandler that runs a try inside its transaction, and stores a receipt if it has a retry id and has written. */
static Status
run_try(RespClient *k, const RespRequest *r)
{
	const Buf *out = &k->client.out;
	size_t out_start = out->len;
	Status st;

	current.waits = false;
	if ((r->command->flags & RESP_READ) != 0)
		KV_TRY(txn_only_reads(k->txn));
	current.runs = true;
	st = r->command->run(k, r);
	current.runs = false;
	if (st != ST_OK || current.waits || current.retry_id.len == 0 || txn_writes(k->txn) == 0)
		return st;
	return receipt_store(k->txn, current.retry_id, slice_of(out->data + out_start, out->len - out_start));
}

Status
resp_try(RespClient *k, const RespRequest *r, bool again, bool *waits)
{
	Status st;

	current.again = again;
	current.waits = false;
	st = resp_atomic(k, r, run_try);
	*waits = current.waits;
	return st;
}

/* Finds the blocking command inside KVD TRY, RECALL or AWAIT. Returns false if there is no valid one. */
static bool
find_inner(const RespRequest *r, RespRequest *inner)
{
	const RespCommand *c = resp_find_offered(r->arg[RESP_TRY_WORDS]);

	*inner = (RespRequest){ c, r->n - RESP_TRY_WORDS, r->arg + RESP_TRY_WORDS };
	return c != NULL && (c->flags & RESP_BLOCKS) != 0 && resp_has_arity(c, inner->n);
}

static RespKeys
inner_keys(const RespRequest *r)
{
	RespRequest inner;

	return find_inner(r, &inner) ? resp_keys(&inner) : (RespKeys){ 0 };
}

static Status
cmd_kvd_try(RespClient *k, const RespRequest *r)
{
	size_t retry_id = r->arg[2].len > RETRY_ID_SIZE ? RETRY_ID_SIZE : 0, writes = txn_writes(k->txn);
	Slice word = slice_of(r->arg[2].data, r->arg[2].len - retry_id);
	bool again = resp_is_word(word, "again"), waits;
	RespRequest inner;
	Status st;

	if (!find_inner(r, &inner) || (!again && !resp_is_word(word, "first")))
		return resp_error(k, "ERR syntax error");
	/* The worker may connect to this node when its own node stops. */
	resp_outage_record_worker();
	/* The sender learns only from its link whether the try gets an outcome record. If so, it asks for no receipt. */
	current.retry_id = slice_of(word.data + word.len, outcome_log_is_on() ? 0 : retry_id);
	st = resp_try(k, &inner, again, &waits);
	/* A full quota goes by the row of the command inside. */
	txn_set_rule_when_full(k->txn, writes, (WhenFull) RESP_WHEN_FULL(inner.command->flags));
	current.retry_id = slice_of(NULL, 0);
	return st;
}

/*
 * Runs KVD RECALL, which looks up the receipt of a try. It has no keys for routing, because a receipt stays in the
 * shard that has run the try.
 */
static Status
cmd_kvd_recall(RespClient *k, const RespRequest *r)
{
	RespKeys keys = inner_keys(r);

	if (keys.span == 0 || r->arg[2].len != RETRY_ID_SIZE || resp_check_key_size(*keys.first) != ST_OK)
		return resp_error(k, "ERR syntax error");
	KV_TRY(permissions_key(resp_internal(k, *keys.first), PERM_READ_WRITE));
	return receipt_recall(k, r->arg[2], keys);
}

/* ---- waiting for a node of another shard */

/* The TxnBody for a try without effect. It fails with NOT_FOUND, so that the writes and the answer are discarded. */
static Status
try_without_effect(Txn *t, void *request)
{
	Status st;

	txn_allow_any_slot(t);
	st = resp_call_in(t, request, run_try);
	return st == ST_OK ? ST_NOT_FOUND : st;
}

Status
resp_would_answer(RespClient *k, RespRequest *r, bool again, int *ready)
{
	Status st;

	current.again = again;
	current.passed = 0;
	st = op_txn(&k->client, RESP_DEADLINE_MS, try_without_effect, r, NULL);
	*ready = st == ST_NOT_FOUND && current.waits ? 0 : current.passed + 1;
	return status_if_interruption(st);
}

/*
 * Runs KVD AWAIT, which waits for the keys of a blocking command. It pops nothing, so a client that leaves meanwhile
 * loses no element, and a lost answer does no harm.
 */
static Status
cmd_kvd_await(RespClient *k, const RespRequest *r)
{
	RespRequest inner;
	RespKeys keys;
	int64_t ms;

	if (!find_inner(r, &inner) || !integer_parse(r->arg[2], &ms) || ms < 0 || ms > RESP_AWAIT_MS)
		return resp_error(k, "ERR syntax error");
	keys = resp_keys(&inner);
	for (size_t i = 0; i < keys.span; i += keys.step)
		if (resp_check_key_size(keys.first[i]) != ST_OK)
			return resp_int(k, 1);
	return resp_block_look(k, &inner, (int) ms);
}

const RespCommand resp_try_commands[] = {
	{ "kvd|await", cmd_kvd_await, -5, RESP_ALONE | RESP_NO_MULTI, ACCESS_KEYS, RESP_NO_KEYS, PROTO_PING,
	  "cluster", "milliseconds command arg [arg ...]",
	  "Waits until a blocking command would answer, and tells for which key." },
	{ "kvd|recall", cmd_kvd_recall, -5, RESP_ATOMIC | RESP_NO_MULTI | RESP_ADDRESSED, ACCESS_KEYS,
	  RESP_NO_KEYS, PROTO_BATCH, "cluster", "ticket command arg [arg ...]",
	  "Repeats the answer of KVD TRY, or cancels that try." },
	{ "kvd|try",
	  cmd_kvd_try,
	  -5,
	  RESP_ATOMIC | RESP_NO_MULTI,
	  ACCESS_KEYS,
	  { 0, 0, 0, inner_keys },
	  PROTO_BATCH,
	  "cluster",
	  "FIRST|AGAIN command arg [arg ...]",
	  "Runs a blocking command once, or tells what it waits for." },
	{ 0 },
};
