/*
 * test_txn_schedules.c - transactions under random schedules of other writes, commits and failovers.
 *
 * The real engine runs, and apply is the judge: what a transaction has read has to be what apply has stored just below
 * its record. Events happen between transactions and between the reads of one. KVD_SEED chooses other schedules.
 */
#include "ahead_test.h"

#include "../../../lib/seed.h"
#include "storage/session.h"

#define KEYS 4
#define READS 2
#define ROUNDS 1500
#define PIPELINE_MAX 4

static uint64_t seed;

typedef struct Trial {
	uint8_t marker[5]; /* a key that only this transaction writes, as its first one */
	bool writes;
	int letter[READS];
	/* Of its last run */
	Found found[READS];
	Lsn snapshot;
} Trial;

static int
draw_letter(void)
{
	return 'a' + (int) draw(&seed, KEYS);
}

static void
insert_random_record(void)
{
	uint32_t n = 1 + draw(&seed, 3) / 2, has_session = draw(&seed, 20) == 0;
	uint8_t version[8] = { 0 };
	Buf body = { 0 };

	if (has_session)
		MUST(session_encode_stamp(&body, session_never_opened(0), 1, slice_of(NULL, 0)));
	put_u64(version, wal_reserved() - 64); /* perhaps that of the record before */
	for (uint32_t i = 0; i < n; i++) {
		Op op = draw_op(&seed, draw_letter(), version);

		if (op.flags == 0 && op.kind == OP_PUT && draw(&seed, 10) == 0) {
			op.flags = OP_TTL;
			op.ttl_ms = 100000000;
		}
		if (has_session || (i > 0 && draw(&seed, 2) == 0))
			op.flags |= OP_GROUPED;
		MUST(op_encode(&body, &op));
	}
	insert_body(&body, n + has_session);
}

static void
random_event(void)
{
	uint32_t what = draw(&seed, 100);

	if (what < 35)
		insert_random_record();
	else if (what < 38)
		commit_tail();
	else if (what < 39)
		insert_op((Op){ .kind = OP_DELETE_RANGE, .key = key('a'), .value = key(draw_letter() + 1) });
	else if (what < 40)
		lose_tail();
}

static Status
body(Txn *t, void *arg)
{
	Trial *trial = arg;

	trial->snapshot = client.snapshot.at;
	if (trial->writes)
		KV_TRY(txn_put(t, slice_of(trial->marker, sizeof trial->marker), slice_str("1"), 0));
	for (int i = 0; i < READS; i++) {
		Entry e = { 0 };
		Status st = txn_get(t, key(trial->letter[i]), &e);

		if (st != ST_OK && st != ST_NOT_FOUND)
			return st;
		trial->found[i] = found_of(st, &e);
		random_event();
	}
	return trial->writes ? txn_put(t, key(trial->letter[0]), slice_str("3"), 0) : ST_OK;
}

static bool
has_read_state_below(const Trial *trial, Lsn at)
{
	for (int i = 0; i < READS; i++) {
		Found f = stored_below(key(trial->letter[i]), at);
		const Found *read = &trial->found[i];

		if (strcmp(f.text, read->text) != 0 || f.version != read->version || f.expire_ms != read->expire_ms)
			return false;
	}
	return true;
}

/* A transaction without writes has read a state that is applied by its answer, and not older than its snapshot. */
static void
check_reader(const Trial *trial)
{
	Lsn at = trial->snapshot;

	for (; !has_read_state_below(trial, at); at += 8)
		CHECK(at < kvstore_applied());
}

/* Returns whether it took effect. */
static bool
check_writer(const Trial *trial, Status told)
{
	Found marker = stored_below(slice_of(trial->marker, sizeof trial->marker), kvstore_applied());

	CHECK(told == ST_OUTCOME_UNKNOWN || (told == ST_OK) == (marker.version != 0));
	CHECK(marker.version == 0 || has_read_state_below(trial, marker.version));
	return marker.version != 0;
}

/* One pipeline. Returns how many of its transactions took effect. */
static int
run_pipeline(uint32_t *number)
{
	Trial trial[PIPELINE_MAX];
	Status told[PIPELINE_MAX];
	int n = 1 + (int) draw(&seed, PIPELINE_MAX), done = 0;

	for (int i = 0; i < n; i++) {
		trial[i] = (Trial){ .writes = draw(&seed, 4) > 0, .letter = { draw_letter(), draw_letter() } };
		number_key(++*number, trial[i].marker);
		random_event();
		told[i] = op_txn_held(&client, 10000, body, &trial[i], client.out.len, (uint64_t) i);
		CHECK(told[i] == ST_OK || told[i] == ST_BUSY);
		if (told[i] == ST_OK && !trial[i].writes && !op_writes_wait(&client))
			check_reader(&trial[i]);
	}
	random_event();
	answers = 0;
	MUST(op_write_commit(&client, false));
	for (int i = 0; i < answers; i++) {
		told[answer[i].tag] = answer[i].status;
		if (answer[i].status == ST_OK && !trial[answer[i].tag].writes)
			check_reader(&trial[answer[i].tag]);
	}
	for (int i = 0; i < n; i++)
		done += trial[i].writes && check_writer(&trial[i], told[i]);
	buf_clear(&client.out);
	return done;
}

static void
transactions_read_what_apply_stores(void)
{
	uint32_t number = 0;
	int done = 0;

	seed = seed_or(1) << 32;
	CHECK(fflush(stdout) == 0);
	start_node();
	for (int round = 0; round < ROUNDS; round++)
		done += run_pipeline(&number);
	CHECK(done > ROUNDS);
}

/* clang-format off */
#define CASES(X) X(transactions_read_what_apply_stores)
RUN_CASES(CASES)
/* clang-format on */
