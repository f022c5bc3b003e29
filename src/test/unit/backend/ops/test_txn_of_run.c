/*
 * test_txn_of_run.c - conditional writes that run as a transaction have the outcomes and the entries of apply.
 *
 * This process also plays the WAL writer, which sends the answers.
 */
#include "ahead_test.h"

#include "../../../lib/seed.h"
#include <sys/socket.h>

#define KEYS 3
#define TWIN ('A' - 'a') /* each key has a twin that gets the same operations through the log */
#define RUN_MAX 4
#define ROUNDS 600

static int peer; /* the client's end of the connection */

static void
start_busy_node(void)
{
	start_node();
	peer = make_node_busy();
}

/* Returns how many bytes of answers have reached the client. */
static int
send_what_is_due(void)
{
	char bytes[ANSWERS_MAX];
	ssize_t n;

	(void) delegate_send(kvstore_applied(), wal_commit(), wal_generation(), 1000);
	n = recv(peer, bytes, sizeof bytes, MSG_DONTWAIT);
	return n > 0 ? (int) n : 0;
}

/* last: the answers may be left to the WAL writer, so the outcomes are predicted. */
static void
write_run(const Op *ops, int n, bool last)
{
	WriteOptions o = { .ack = ACK_QUORUM, .timeout_ms = 10000 };

	answers = 0;
	buf_clear(&client.out);
	for (int i = 0; i < n; i++) {
		Op op = ops[i];

		MUST(op_write_begin(&client, &o));
		MUST(op_write_add(&client, &op));
		MUST(op_write_end(&client, &o, (uint64_t) i));
	}
	MUST(op_write_commit(&client, last));
	CHECK(answers == n);
}

static void
answers_wait_for_the_commit(void)
{
	Op op = incr_op('n');

	start_busy_node();
	insert_op(put_op('n', "41"));
	write_run(&op, 1, true);
	CHECK(answer[0].number == 42 && client.out.len == 0 && send_what_is_due() == 0);
	commit_tail();
	CHECK(send_what_is_due() == 1 && is_stored('n', "42") && stored('n').version == answer[0].version);

	/* Rule X4: a refusal that rests on the tail waits, too, although it writes nothing. */
	op = put_op('l', "mine");
	op.condition = COND_ABSENT;
	insert_op(put_op('l', "theirs"));
	write_run(&op, 1, true);
	CHECK(answer[0].status == ST_CONDITION_FAILED && client.out.len == 0 && send_what_is_due() == 0);
	commit_tail();
	CHECK(send_what_is_due() == 1 && stored('l').version == answer[0].found_version);
	CHECK(figure("write.conditions_failed") == 1);
}

static void
compare_twins(const Op *op, const WriteOutcome *predicted, const WriteOutcome *applied)
{
	CHECK(predicted->status == applied->status && predicted->tag == applied->tag);
	if (predicted->status == ST_OK) {
		Snapshot s;

		kvstore_begin_read(&s, 0);
		MUST(kvstore_took_effect(op->key, predicted->version));
		kvstore_end_read();
		CHECK(predicted->number == applied->number);
	} else if (predicted->found_version != 0)
		CHECK(stored_below(op->key, predicted->found_version + 1).version == predicted->found_version);
	CHECK((predicted->found_version == 0) == (applied->found_version == 0));
}

/* The same operation for a key and its twin. */
static void
draw_twins(uint64_t *seed, Op *op, Op *twin, uint8_t version[2][8])
{
	int letter = 'a' + (int) draw(seed, KEYS);
	uint64_t same = *seed;

	put_u64(version[0], stored(letter).version);
	put_u64(version[1], stored(letter + TWIN).version);
	*op = draw_op(seed, letter, version[0]);
	*twin = draw_op(&same, letter + TWIN, version[1]);
	if (op->kind == OP_PUT && draw(seed, 3) == 0) { /* the head of a collection */
		op->flags |= OP_TYPED;
		twin->flags |= OP_TYPED;
	}
}

static void
outcomes_are_those_of_apply(void)
{
	uint64_t seed = seed_or(1) << 32;
	int predictions = 0;

	CHECK(fflush(stdout) == 0);
	start_busy_node();
	for (int round = 0; round < ROUNDS; round++) {
		Op op[2 * RUN_MAX], twin[2 * RUN_MAX];
		uint8_t version[2 * RUN_MAX][2][8];
		WriteOutcome predicted[RUN_MAX];
		int tail = (int) draw(&seed, RUN_MAX), n = 1 + (int) draw(&seed, RUN_MAX);

		for (int i = 0; i < tail + n; i++)
			draw_twins(&seed, &op[i], &twin[i], version[i]);
		for (int i = 0; i < tail; i++) {
			insert_op(op[i]);
			insert_op(twin[i]);
		}
		write_run(op + tail, n, true);
		predictions += delegate_pending();
		memcpy(predicted, answer, (size_t) n * sizeof *answer);
		write_run(twin + tail, n, false);
		(void) send_what_is_due();
		for (int i = 0; i < n; i++)
			compare_twins(&op[tail + i], &predicted[i], &answer[i]);
		for (int letter = 'a'; letter < 'a' + KEYS; letter++) {
			Found f = stored(letter + TWIN);

			CHECK(is_stored(letter, f.text) && stored(letter).expire_ms == f.expire_ms);
		}
	}
	CHECK(predictions > ROUNDS / 2);
}

/* clang-format off */
#define CASES(X) \
	X(answers_wait_for_the_commit) \
	X(outcomes_are_those_of_apply)

RUN_CASES(CASES)
/* clang-format on */
