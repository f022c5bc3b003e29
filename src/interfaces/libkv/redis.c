/*
 * redis.c - kv_call(): a Redis command, and its answer as a tree.
 *
 * Hashes, lists and the other collections are changed by Redis commands. These travel inside CALL, a request of kvd's
 * own protocol, so a program needs no second client library. The answer's tree is one allocation.
 *
 * The library does not know what a command does, so it treats each as a write that must not simply be sent again. With
 * the option retry, a single command gets a request id. After a lost answer, the library asks the server by that id
 * whether the command has run (call_ids.c).
 *
 * Runs in the client's threads.
 */
#include <stdlib.h>
#include <strings.h>

#include "common/kv_assert.h"
#include "common/proto_call.h"
#include "common/redis_wire.h"
#include "kv_raw.h"
#include "libkv_internal.h"
#include "port/clock.h"

_Static_assert((int) KV_ANSWER_NULL == REDIS_NULL && (int) KV_ANSWER_ERROR == REDIS_ERROR &&
				   (int) KV_ANSWER_NUMBER == REDIS_NUMBER && (int) KV_ANSWER_MAP == REDIS_MAP,
			   "the kinds are the same");

static Status
begin_call(kv_client *c, const kv_call_options *o, Call *call)
{
	*call = (Call){ .command = PROTO_CALL, .write = true, .deadline_at = -1, .timeout_ms = o->timeout_ms };
	if (c->options.patient && o->timeout_ms == 0)
		call->patient_since_ns = clock_mono_ns();
	if (o->database < 0 || o->database > UINT8_MAX)
		return status_fail(ST_USAGE, "there is no database %d", o->database);
	return encode_u64(&c->out, (uint64_t) o->database);
}

/*
 * Should this CALL get a request id? That needs the option retry and a single command. REQUIRES that c->out has the
 * whole request.
 */
static bool
wants_id(const kv_client *c)
{
	Slice rest = slice_after(slice_buf(&c->out), PROTO_HEADER_SIZE + PROTO_CALL_HEAD), first;

	KV_DEBUG_ASSERT(c->out.len >= PROTO_HEADER_SIZE + PROTO_CALL_HEAD);
	return c->options.retry && rest.len <= KV_FRAME_MAX - CALL_REQUEST_HEAD &&
		   redis_take_whole(&rest, &first) == ST_OK && rest.len == 0;
}

static Status
call_raw(kv_client *c, Slice commands, const kv_call_options *o, kv_value *out)
{
	Call call;

	KV_TRY(begin_call(c, o, &call));
	KV_TRY(buf_append_slice(&c->out, commands));
	call.wants_id = wants_id(c);
	return call_text(c, &call, out);
}

int
kv_raw_commands(kv_client *c, kv_bytes commands, const kv_call_options *o, kv_value *out)
{
	KV_TRY(call_begin(c));
	return call_end(c, call_raw(c, slice_of(commands.data, commands.len), o, out));
}

/*
 * Fill the nodes from one complete answer. Until a node has all its elements, its `integer` is the index of its parent.
 */
static void
build_tree(Slice in, kv_answer *nodes)
{
	size_t at = 0, unused = 1;
	int64_t parent = -1;
	RedisValue v;

	while (redis_take(&in, &v) == ST_OK) {
		nodes[at] =
			(kv_answer){ .kind = (int) v.kind, .text = { v.text.data, v.text.len }, .integer = v.integer };
		if (v.count > 0) {
			nodes[at].count = v.count;
			nodes[at].elements = nodes + unused;
			nodes[at].integer = parent;
			parent = (int64_t) at;
			at = unused;
			unused += v.count;
			continue;
		}
		while (parent >= 0 && nodes + at + 1 == nodes[parent].elements + nodes[parent].count) {
			at = (size_t) parent;
			parent = nodes[at].integer;
			nodes[at].integer = 0;
		}
		at++;
	}
}

/* Turn the bytes of an answer into a tree. The nodes and a copy of the bytes are one allocation. */
static Status
decode_answer(kv_client *c, Slice bytes, kv_answer **out)
{
	Slice rest = bytes, whole;
	RedisValue first = { 0 }, v;
	size_t n = 0;

	if (redis_take_whole(&rest, &whole) != ST_OK || rest.len > 0)
		return call_short_write_answer(c, PROTO_CALL);
	for (rest = whole; redis_take(&rest, &v) == ST_OK; n++)
		if (n == 0)
			first = v;
	if (n > 0 && first.kind == REDIS_ERROR)
		return redis_failure(first.text);
	*out = malloc(n * sizeof **out + whole.len + 1);
	if (*out == NULL)
		return status_fail(ST_OUTCOME_UNKNOWN, "the command has run, but there is no memory for its answer");
	build_tree(slice_of(memcpy(*out + n, whole.data, whole.len), whole.len), *out);
	return ST_OK;
}

/*
 * Does this command run a script that may write? A script keeps its writes if it fails, and chooses its own error, so
 * no error proves that it has done nothing.
 */
static bool
runs_writing_script(kv_bytes command)
{
	static const char *const names[] = { "eval", "evalsha", "fcall" };

	for (size_t i = 0; i < sizeof names / sizeof *names; i++)
		if (command.len == strlen(names[i]) && strncasecmp(command.data, names[i], command.len) == 0)
			return true;
	return false;
}

static Status
call_words(kv_client *c, const kv_bytes *words, size_t n, const kv_call_options *o, kv_answer **out)
{
	Call call;

	if (n == 0)
		return status_fail(ST_USAGE, "a command has at least one word");
	KV_TRY(begin_call(c, o, &call));
	KV_TRY(buf_printf(&c->out, "*%zu\r\n", n));
	for (size_t i = 0; i < n; i++)
		KV_TRY(redis_put_word(&c->out, slice_of(words[i].data, words[i].len)));
	call.wants_id = wants_id(c);
	KV_TRY(call_run(c, &call));
	c->may_have_written = runs_writing_script(words[0]);
	return decode_answer(c, call.answer, out);
}

int
kv_call(kv_client *c, const kv_bytes *words, size_t n, const kv_call_options *o, kv_answer **out)
{
	kv_call_options options = o != NULL ? *o : (kv_call_options){ 0 };

	*out = NULL;
	KV_TRY(call_begin(c));
	if (options.database == 0)
		options.database = c->database;
	return call_end(c, call_words(c, words, n, &options, out));
}

void
kv_answer_free(kv_answer *answer)
{
	free(answer);
}
