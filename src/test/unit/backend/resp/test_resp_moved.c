/*
 * test_resp_moved.c - leadership or a range moves while the requests of a pipeline are on their way: each is done once.
 *
 * A run of writes becomes several records where ranges move or large values are touched. What came first may be done
 * when the next record is refused. Here the engine refuses from a chosen write on, until the run is over.
 *
 * A process that stands still may find that a range which it has just seen here is another shard's. Here that happens
 * between the look and the write or read; clients that know no shards must not notice.
 */
#include "../../storage/engine_test.h"

#include "../../../../backend/backend_internal.h"
#include "../../../../backend/resp/resp_answer.h"
#include "../../../../backend/resp/resp_commands.h"
#include "backend/backend.h"
#include "ipc/nodestate.h"
#include "storage/level.h"
#include "storage/shard.h"

static Client *client;
#define REQUESTS 3
/* So many have been asked for; from this one on they are refused, as long as the run lasts. */
static int writes, refused;

Status __real_kvstore_submit(const Submission *s, RecordId *out);
Status __wrap_kvstore_submit(const Submission *s, RecordId *out);

/* ---- a range leaves: keys that begin with m go to shard 2 */

static enum { NOT, BEFORE_A_WRITE, BEFORE_A_READ, HAS_LEFT } leaves;

static void
leave(void)
{
	MoveStep s = { .other = 2, .move = 7, .attempt = 1, .start = { 1, "m" }, .end = { 1, "n" } };
	uint64_t frozen = 0, at;

	leaves = HAS_LEFT;
	s.kind = STEP_OUT;
	MUST(kvstore_shard_step(wal_generation(), &s, 1000, &at));
	s.kind = STEP_FREEZE;
	MUST(kvstore_shard_step(wal_generation(), &s, 1000, &frozen));
	s.kind = STEP_GONE;
	s.position = frozen;
	MUST(kvstore_shard_step(wal_generation(), &s, 1000, &at));
}

RouteDestination __wrap_route_destination_of_key(const Router *r, Slice key, int database);
RouteDestination __wrap_route_destination(const Router *r, const RouteRequest *q);
Status __wrap_route_add(Router *r, RouteDestination destination, const RouteRequest *q);

RouteDestination
__wrap_route_destination_of_key(const Router *r, Slice key, int database)
{
	(void) database;
	bool gone = leaves == HAS_LEFT && key.data[0] == 'm';

	(void) r;
	if (leaves == BEFORE_A_READ && key.data[0] == 'm')
		leave();
	return gone ? 2 : ROUTE_HERE;
}

RouteDestination
__wrap_route_destination(const Router *r, const RouteRequest *q)
{
	return q->key.data != NULL && leaves == HAS_LEFT ? __wrap_route_destination_of_key(r, q->key, 0)
													 : ROUTE_HERE;
}

Status
__wrap_route_add(Router *r, RouteDestination destination, const RouteRequest *q)
{
	(void) q;
	return resp_simple(resp_client(r->client), destination == 2 ? "passed on" : "where to?");
}

/* ---- */

Status
__wrap_kvstore_submit(const Submission *s, RecordId *out)
{
	if (leaves == BEFORE_A_WRITE)
		leave(); /* what was judged before is refused by the fence */
	if (leaves != NOT || s->fence.word == NULL)
		return __real_kvstore_submit(s, out);
	if (writes++ == 0)
		return status_fail(ST_WRONG_SHARD, "ranges have changed"); /* now each request makes a record */
	if (writes > refused && writes <= REQUESTS + 1)
		return status_fail(ST_NOT_LEADER, "another node leads now");
	return __real_kvstore_submit(s, out);
}

static void
start_node(void)
{
	start_engine();
	kvstore_set_level(LEVEL_NEWEST);
	replstate_shmem_init(shared_new(replstate_shmem_size(SLOTS)), SLOTS);
	replstate_set_heard(UINT64_MAX, 0);
	backend_shmem_init(shared_new(backend_shmem_size(SLOTS)), SLOTS);
	nodestate_shmem_init(shared_new(nodestate_shmem_size()));
	resp_roster_shmem_init(shared_new(resp_roster_shmem_size(SLOTS)), SLOTS);
	client = resp_protocol.begin();
	client->protocol = &resp_protocol;
	client->conn.fd = -1;
}

/* What a client gets for these bytes. */
static const char *
ask(const char *requests)
{
	writes = 0;
	client->in_at = client->in.len = client->out.len = 0;
	MUST(buf_append(&client->in, requests, strlen(requests)));
	MUST(resp_protocol.handle(client));
	MUST(buf_append(&client->out, "", 1));
	return (const char *) client->out.data;
}

#define INCR(key) "*2\r\n$4\r\nINCR\r\n$1\r\n" key "\r\n"
#define APPEND(key) "*3\r\n$6\r\nAPPEND\r\n$1\r\n" key "\r\n$1\r\nx\r\n"
#define GET(key) "*2\r\n$3\r\nGET\r\n$1\r\n" key "\r\n"

static void
moved(void)
{
	start_node();
	for (refused = 1; refused <= REQUESTS + 1; refused++) {
		char want[64];

		snprintf(want, sizeof want, ":%d\r\n:%d\r\n:%d\r\n", 2 * refused - 1, refused, 2 * refused);
		CHECK(strcmp(ask(INCR("a") INCR("b") INCR("a")), want) == 0);
	}
}

static void
moved_inline(void)
{
	start_node();
	refused = 2;
	CHECK(strcmp(ask("INCR a\r\nINCR \"\\x62\"\r\nINCR b\r\n"), ":1\r\n:1\r\n:2\r\n") == 0);
}

static void
inline_commands_are_read_again(void **state)
{
	(void) state;
	run_child(moved_inline);
}

static void
each_write_is_done_once(void **state)
{
	(void) state;
	run_child(moved);
}

static void
range_leaves(void)
{
	static Ownership table;

	start_node();
	leaves = HAS_LEFT; /* nothing is refused by chance */
	ownership_init(&table, 1, PLACEMENT_ORDERED, true);
	MUST(kvstore_shard_found(wal_generation(), &table, 1000));
	leaves = NOT;
}

static void
a_range_leaves_before_a_write(void)
{
	range_leaves();
	leaves = BEFORE_A_WRITE;
	CHECK(strcmp(ask(INCR("a") INCR("m") INCR("a") INCR("m")), ":1\r\n+passed on\r\n:2\r\n+passed on\r\n") ==
		  0);
	CHECK(strcmp(ask(INCR("a")), ":3\r\n") == 0);
}

/* The answers of the transactions are still held when the write after them is refused. */
static void
a_range_leaves_after_transactions(void)
{
	range_leaves();
	leaves = BEFORE_A_WRITE;
	CHECK(strcmp(ask(APPEND("a") APPEND("a") INCR("m") APPEND("a") INCR("m") APPEND("a")),
				 ":1\r\n:2\r\n+passed on\r\n:3\r\n+passed on\r\n:4\r\n") == 0);
}

static void
a_range_leaves_before_a_read(void)
{
	range_leaves();
	leaves = BEFORE_A_READ;
	CHECK(strcmp(ask(GET("a") GET("m") GET("a")), "$-1\r\n+passed on\r\n$-1\r\n") == 0);
}

static void
writes_follow_a_range(void **state)
{
	(void) state;
	run_child(a_range_leaves_before_a_write);
}

static void
transactions_are_done_once(void **state)
{
	(void) state;
	run_child(a_range_leaves_after_transactions);
}

static void
reads_follow_a_range(void **state)
{
	(void) state;
	run_child(a_range_leaves_before_a_read);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(each_write_is_done_once, engine_test_setup, engine_test_teardown),
		cmocka_unit_test_setup_teardown(inline_commands_are_read_again, engine_test_setup,
										engine_test_teardown),
		cmocka_unit_test_setup_teardown(writes_follow_a_range, engine_test_setup, engine_test_teardown),
		cmocka_unit_test_setup_teardown(transactions_are_done_once, engine_test_setup, engine_test_teardown),
		cmocka_unit_test_setup_teardown(reads_follow_a_range, engine_test_setup, engine_test_teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
