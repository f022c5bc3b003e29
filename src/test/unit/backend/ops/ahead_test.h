/*
 * ahead_test.h - what the tests of writes ahead of the commit share: a node whose log has a tail.
 *
 * No WAL writer runs here. So a record stays in the tail until somebody waits for it, or the test commits or cuts it.
 */
#ifndef AHEAD_TEST_H
#define AHEAD_TEST_H

#include "../../storage/engine_test.h"

#include <sys/socket.h>

#include "../../../../backend/backend_internal.h"
#include "backend/backend.h"
#include "backend/txn.h"
#include "common/hash.h"
#include "storage/level.h"

#define ANSWERS_MAX 256
#define FAR_MS UINT64_C(9000000000000) /* a deadline that no test reaches */

static Client client;
/* What the client's protocol was given to answer. */
static WriteOutcome answer[ANSWERS_MAX];
static int answers;

static inline Status
record_answer(Client *c, const WriteOutcome *o)
{
	CHECK(answers < ANSWERS_MAX);
	answer[answers++] = *o;
	return buf_append_slice(&c->out, o->status != ST_OK  ? slice_str("!")
									 : o->answer.len > 0 ? o->answer
														 : slice_str("+"));
}

static inline void
start_node(void)
{
	static const Protocol protocol = { .answer_write = record_answer, .write_answer_max = 1 };

	start_engine();
	kvstore_set_level(LEVEL_NEWEST);
	replstate_shmem_init(shared_new(replstate_shmem_size(SLOTS)), SLOTS);
	replstate_set_heard(UINT64_MAX, 0);
	backend_shmem_init(shared_new(backend_shmem_size(SLOTS)), SLOTS);
	client.protocol = &protocol;
}

/* From now on answers may be left to the WAL writer. Returns the client's end of the connection. */
static inline int
make_node_busy(void)
{
	int pair[2];

	CHECK(socketpair(AF_UNIX, SOCK_STREAM, 0, pair) == 0);
	client.conn = (Conn) CONN_NONE;
	client.conn.fd = pair[0];
	CHECK(!delegate_ready(&client.conn));
	delegate_collect();
	atomic_store(&kvs->answering_many, 1);
	return pair[1];
}

/* Keys are one letter. */
static inline Slice
key(int letter)
{
	static uint8_t keys[128][2];

	keys[letter][0] = KEYSPACE_USER;
	keys[letter][1] = (uint8_t) letter;
	return slice_of(keys[letter], 2);
}

static inline Op
put_op(int letter, const char *value)
{
	return (Op) { .kind = OP_PUT, .key = key(letter), .value = slice_str(value) };
}

static inline Op
incr_op(int letter)
{
	static const uint8_t one[8] = { 1 };

	return (Op) { .kind = OP_INCR, .key = key(letter), .value = slice_of(one, sizeof one) };
}

/* Another client's record enters the tail. Returns its version. */
static inline Lsn
insert_body(Buf *body, uint32_t count)
{
	RecordId r;

	MUST(kvstore_submit(&(Submission) { slice_buf(body), count, wal_generation(), .timeout_ms = 10000 }, &r));
	buf_free(body);
	return r.start;
}

static inline Lsn
insert_ops(const Op *op, uint32_t count)
{
	Buf body = { 0 };

	for (uint32_t i = 0; i < count; i++)
		MUST(op_encode(&body, &op[i]));
	return insert_body(&body, count);
}

static inline Lsn
insert_op(Op op)
{
	return insert_ops(&op, 1);
}

static inline void
commit_tail(void)
{
	while (kvstore_applied() < wal_inserted())
		(void) commit_work(wal_inserted());
}

/* As after a failover: the tail is gone, and this node leads a new term. */
static inline void
lose_tail(void)
{
	Lsn start, end;
	int stuck;

	CHECK(wal_close_gate(60000, &stuck));
	MUST(wal_truncate(wal_commit()));
	MUST(wal_begin_term(wal_term() + 1, logclock_now(), &start, &end));
	wal_open_gate();
	commit_tail();
}

/* What a read has found. */
typedef struct Found {
	char text[32]; /* "-": nothing */
	uint64_t version, expire_ms;
} Found;

static inline Found
found_of(Status st, const Entry *e)
{
	Found f = { .text = "-" };

	CHECK(st == ST_OK || st == ST_NOT_FOUND);
	if (st == ST_OK) {
		f = (Found) { .version = e->version, .expire_ms = e->expire_ms };
		snprintf(f.text, sizeof f.text, "%s%.*s", e->typed ? "head " : "", (int) e->value.len,
				 (const char *) e->value.data);
	}
	return f;
}

/* What apply has made of the key below this position. */
static inline Found
stored_below(Slice k, Lsn at)
{
	Snapshot s;
	Entry e = { 0 };
	Found f;

	kvstore_begin_read(&s, 0);
	CHECK(at <= s.at);
	s.at = at;
	f = found_of(kvstore_get(&s, k, &e), &e);
	kvstore_end_read();
	return f;
}

static inline Found
stored(int letter)
{
	return stored_below(key(letter), kvstore_applied());
}

static inline bool
is_stored(int letter, const char *text)
{
	Found f = stored(letter);

	return strcmp(f.text, text) == 0;
}

static inline uint32_t
draw(uint64_t *seed, uint32_t n)
{
	return (uint32_t) (hash_mix(++*seed) % n);
}

/* Any operation on one key whose deadline is far away or long past. `version`: 8 bytes for a condition. */
static inline Op
draw_op(uint64_t *seed, int letter, const uint8_t *version)
{
	static const char *const values[] = { "1", "7", "text", "9223372036854775807", "" };
	static const OpKind kinds[] = { OP_PUT, OP_PUT, OP_PUT, OP_DELETE, OP_INCR, OP_INCR, OP_TOUCH };
	OpKind kind = kinds[draw(seed, 7)];
	Op op = kind == OP_INCR ? incr_op(letter) : put_op(letter, kind == OP_PUT ? values[draw(seed, 5)] : "");
	uint32_t deadline = kind == OP_DELETE ? 99 : draw(seed, 12);

	op.kind = kind;
	op.condition = draw(seed, 2) == 0 ? COND_NONE : (OpCondition) draw(seed, COND_VALUE + 1);
	if (op.condition >= COND_VERSION)
		op.expected = op.condition == COND_VALUE ? slice_str(values[draw(seed, 5)]) : slice_of(version, 8);
	if (deadline < 3) {
		op.flags = OP_TTL | OP_AT;
		op.ttl_ms = deadline == 0 ? 1000 : FAR_MS + draw(seed, 1000);
	} else if (deadline == 3 && kind == OP_PUT)
		op.flags = OP_KEEP_TTL;
	return op;
}

/* main() for a list of functions, each of which runs in a process and a directory of its own. */
/* clang-format off */
#define CASE_IN_CHILD(f) static void f##_test(void **state) { (void) state; run_child(f); }
#define CASE_ROW(f) cmocka_unit_test_setup_teardown(f##_test, engine_test_setup, engine_test_teardown),
#define RUN_CASES(list) \
	list(CASE_IN_CHILD) \
	int main(void) \
	{ \
		const struct CMUnitTest tests[] = { list(CASE_ROW) }; \
		return cmocka_run_group_tests(tests, NULL, NULL); \
	}
/* clang-format on */

#endif
