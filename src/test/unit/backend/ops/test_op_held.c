/*
 * test_op_held.c - pooled clients park for their records, and learn their outcomes later (rules A8, G3, X4).
 */
#include "ahead_test.h"

static Client pooled[3];

static Client *
resume(int i)
{
	my_client = &pooled[i];
	my_client->park = (Park){ 0 };
	op_wait_resume(my_client);
	return my_client;
}

/* Returns the position from which the outcome needs versions. */
static Lsn
park_increment(int i)
{
	const WriteOptions o = { .ack = ACK_QUORUM, .timeout_ms = 60000 };
	const uint8_t one[8] = { 1 };
	Client *c;

	pooled[i] = no_client;
	pooled[i].protocol = client.protocol;
	pooled[i].pooled = true;
	c = resume(i);
	MUST(op_write_begin(c, &o));
	MUST(op_write_add(c, &(Op){ .kind = OP_INCR, .key = key('n'), .value = slice_of(one, sizeof one) }));
	MUST(op_write_end(c, &o, 0));
	CHECK(op_write_commit(c, false) == ST_PARKED);
	CHECK(c->park.on == PARK_LOG && c->park.position == wal_inserted() && c->out.len == 0);
	return kvstore_applied();
}

static void
a8_versions_stay_for_the_oldest_parked_client(void)
{
	Lsn from[3];

	start_node();
	for (int i = 0; i < 3; i++) {
		from[i] = park_increment(i);
		CHECK(kvstore_drive(wal_inserted(), wal_inserted(), true));
	}
	op_held_abandon(resume(1));
	CHECK(atomic_load(&my_slot->kept_version) == from[0]);
	MUST(op_write_commit(resume(0), false));
	CHECK(atomic_load(&my_slot->kept_version) == from[2]);
	MUST(op_write_commit(resume(2), false));
	CHECK(atomic_load(&my_slot->kept_version) == PROC_NO_PIN);
	CHECK(answers == 2 && answer[0].number == 1 && answer[1].number == 3);
}

static void
a_client_that_is_woken_early_writes_once(void)
{
	Lsn end;

	start_node();
	(void) park_increment(0);
	end = wal_inserted();
	CHECK(op_write_commit(resume(0), false) == ST_PARKED);
	CHECK(wal_inserted() == end && pooled[0].park.position == end && answers == 0);
}

static void
g3_another_record_at_its_position_is_no_success(void)
{
	start_node();
	(void) park_increment(0);
	lose_tail();
	(void) park_increment(1);
	commit_tail();
	MUST(op_write_commit(resume(0), false));
	MUST(op_write_commit(resume(1), false));
	CHECK(answer[0].status == ST_OUTCOME_UNKNOWN && answer[1].status == ST_OK && answer[1].number == 1);
}

/* The calls of etcd's API ask in this way. */
static void
g3_a_replaced_record_is_settled_as_unknown(void)
{
	RecordId record;
	Status outcome;

	start_node();
	record = (RecordId){ .start = wal_inserted(), .term = wal_term(), .generation = wal_generation() };
	(void) park_increment(0);
	record.end = wal_inserted();
	CHECK(!kvstore_settled(&record, &outcome));
	lose_tail();
	(void) park_increment(1);
	commit_tail();
	CHECK(kvstore_applied() >= record.end);
	CHECK(kvstore_settled(&record, &outcome) && outcome == ST_OUTCOME_UNKNOWN);
}

/* clang-format off */
#define CASES(X) \
	X(a8_versions_stay_for_the_oldest_parked_client) \
	X(a_client_that_is_woken_early_writes_once) \
	X(g3_a_replaced_record_is_settled_as_unknown) \
	X(g3_another_record_at_its_position_is_no_success)
RUN_CASES(CASES)
/* clang-format on */
