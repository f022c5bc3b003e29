/*
 * resp_cmd_revert.c - KVD REVERT, by which kvctl and the console bring keys back from history (backend/revert.h).
 *
 * The server keeps old versions for a while, so a mistaken write can be undone without a backup. Each request does one
 * bounded step, and returns a cursor for the next. This file only parses the request and encodes the result. The
 * *point in time* is the time or version to go back to.
 */
#include <inttypes.h>
#include <stdio.h>

#include "backend/revert.h"
#include "common/integer.h"
#include "common/timepoint.h"
#include "ipc/logclock.h"
#include "resp_answer.h"
#include "resp_commands.h"
#include "syntax/resp_word.h"

#define TIMEPOINT_MAX 64

enum { CURSOR = 2, ACTION, SCOPE, TIMEPOINT, START, END, SHARD, TICKET, UNCHANGED, WORDS_MAX };

static const char *const actions[] = { "plan", "write", "keep", "release", "before" };
static const char *const kinds[REVERT_KINDS] = { "missing", "changed", "added", "expired", "leased" };

/* Returns the index of `word` among the first n words, or n if it is none of them. */
static int
number_of(Slice word, const char *const *words, int n)
{
	int i = 0;

	while (i < n && !resp_is_word(word, words[i]))
		i++;
	return i;
}

static Status
parse_revert(const RespRequest *r, Revert *q)
{
	int action = number_of(r->arg[ACTION], actions, REVERT_BEFORE + 1);
	int scope = number_of(r->arg[SCOPE], kinds, REVERT_ADDED + 1);
	char timepoint[TIMEPOINT_MAX] = "";
	uint64_t shard;

	if (action > REVERT_BEFORE || scope > REVERT_ADDED || r->arg[TIMEPOINT].len >= sizeof timepoint ||
		!integer_parse_u64(r->arg[SHARD], &shard) || shard > UINT16_MAX || r->n > WORDS_MAX ||
		(r->n > TICKET && r->arg[TICKET].len == 0) ||
		(r->n > UNCHANGED && !resp_is_word(r->arg[UNCHANGED], "unchanged")))
		return status_fail(ST_BAD_REQUEST, "syntax error");
	if (r->arg[START].len > op_key_max() || r->arg[END].len > op_key_max())
		return status_fail(ST_KEY_TOO_LARGE, "a key has at most %zu bytes", op_key_max());
	memcpy(timepoint, r->arg[TIMEPOINT].data, r->arg[TIMEPOINT].len);
	if (timepoint_or_version(timepoint, logclock_cluster_ms(), &q->at, &q->at_time) != ST_OK)
		return ST_BAD_REQUEST;
	if (q->at == 0)
		return status_fail(ST_BAD_REQUEST, "0 is no version and no time to read at");
	if (action == REVERT_BEFORE && q->at_time)
		return status_fail(ST_BAD_REQUEST, "BEFORE needs a version, not a time");
	q->action = (RevertAction) action;
	q->up_to = (RevertKind) scope;
	q->shard = (uint16_t) shard;
	q->cursor = r->arg[CURSOR];
	q->start = r->arg[START];
	q->end = r->arg[END];
	if (r->n > TICKET)
		q->ticket = r->arg[TICKET];
	q->only_unchanged = r->n > UNCHANGED;
	return ST_OK;
}

/* Appends a key to the Buf `keys` as its kind, its length and its bytes (Revert.visit). */
static Status
append_key(void *keys, RevertKind kind, Slice key)
{
	uint8_t head[5] = { (uint8_t) kind };

	put_u32(head + 1, (uint32_t) key.len);
	KV_TRY(buf_append(keys, head, sizeof head));
	return buf_append_slice(keys, key);
}

static Status
put_keys(RespClient *k, const Revert *q, const Buf *keys)
{
	Reader r = reader_of(keys->data, keys->len);
	size_t n = 0;

	for (int kind = 0; kind <= (int) q->up_to && q->action == REVERT_PLAN; kind++)
		n += q->count[kind];
	KV_TRY(resp_array(k, 2 * n));
	while (reader_left(&r) > 0) {
		KV_TRY(resp_text(k, kinds[read_u8(&r)]));
		KV_TRY(resp_bulk(k, read_bytes(&r, read_u32(&r))));
	}
	return ST_OK;
}

/* Answers KVD REVERT. The point in time is repeated in an absolute form, which stays the same, unlike "5min ago". */
static Status
answer_revert(RespClient *k, const Revert *q, const Buf *keys)
{
	char timepoint[TIMEPOINT_MAX];

	if (q->at_time)
		(void) snprintf(timepoint, sizeof timepoint, "@%" PRIu64 ".%03u", q->at / 1000,
						(unsigned) (q->at % 1000));
	else
		(void) snprintf(timepoint, sizeof timepoint, "%" PRIu64, q->at);
	KV_TRY(resp_array(k, 5));
	KV_TRY(resp_bulk(k, slice_buf(&q->next)));
	KV_TRY(resp_text(k, timepoint));
	KV_TRY(resp_array(k, REVERT_KINDS));
	for (int kind = 0; kind < REVERT_KINDS; kind++)
		KV_TRY(resp_int(k, (int64_t) q->count[kind]));
	KV_TRY(put_keys(k, q, keys));
	return resp_bulk(k, slice_buf(&q->new_ticket));
}

static Status
cmd_kvd_revert(RespClient *k, const RespRequest *r)
{
	Buf keys = { 0 };
	Revert q = { .space = resp_space(k->database), .visit = append_key, .arg = &keys };
	Status st;

	KV_TRY(resp_commit(k));
	st = parse_revert(r, &q);
	if (st == ST_OK)
		st = op_revert(&k->client, &q);
	st = st == ST_OK ? answer_revert(k, &q, &keys) : resp_refuse(k, st);
	buf_free(&q.next);
	buf_free(&q.new_ticket);
	buf_free(&keys);
	return st;
}

const RespCommand resp_revert_commands[] = {
	{ "kvd|revert", cmd_kvd_revert, -TICKET, RESP_WRITE | RESP_NO_MULTI | RESP_BORROWS | RESP_KEY_IS_CURSOR,
	  ACCESS_KEYS, RESP_KEY(CURSOR), PROTO_BATCH, "generic",
	  "cursor PLAN|WRITE|KEEP|RELEASE|BEFORE MISSING|CHANGED|ADDED moment start end shard [ticket "
	  "[UNCHANGED]]",
	  "Takes one step of kvctl restore --at." },
	{ 0 },
};
