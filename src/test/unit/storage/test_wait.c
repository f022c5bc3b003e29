/*
 * test_wait.c - waiting for changes: rules W1 to W6.
 *
 * In the stories one process is writer, waiter and notifier in turn, so each step has its place. The last test runs
 * them as processes, and kills the notifier.
 */
#include <sys/socket.h>

#include "../../../storage/notify/wait_shared.h"
#include "../../lib/seed.h"
#include "engine_test.h"
#include "port/net.h"
#include "storage/notifier.h"

#define OTHER (PROC_AUX_COUNT + 1)
#define PATIENCE_NS UINT64_C(60000000000)

static uint8_t key_bytes[2][5];
static bool has_sigio = true;

bool __real_net_signal_ready(int fd, void (*handler)(int signo));
bool __wrap_net_signal_ready(int fd, void (*handler)(int signo));

bool
__wrap_net_signal_ready(int fd, void (*handler)(int signo))
{
	return has_sigio && __real_net_signal_ready(fd, handler);
}

static Slice
key(uint32_t n)
{
	return number_key(n, key_bytes[0]);
}

static Slice
end_key(uint32_t n)
{
	return number_key(n, key_bytes[1]);
}

/* Returns the record's position. */
static Lsn
put(uint32_t n)
{
	Lsn at = kvstore_applied();

	write_op(&(Op){ .kind = OP_PUT, .key = key(n), .value = slice_str("v") });
	return at;
}

static void
run_notifier(void)
{
	while (notifier_round() == 0)
		;
}

static bool
changed(void)
{
	return (wait_sleep(&(WaitSleep){ 0 }) & WOKEN_CHANGE) != 0;
}

static bool
notified(void)
{
	run_notifier();
	return changed();
}

/* Until the notifier has all interests, and no wake-up is left over. */
static void
settle(void)
{
	do
		run_notifier();
	while (changed() || atomic_load(&wait_shared->slots[my_slot_no].pushed) !=
							atomic_load(&wait_shared->slots[my_slot_no].drained));
}

static void
begin(void)
{
	CHECK(setenv("KVD_TEST_NO_PERIODIC_LOOK", "1", 1) == 0);
	start_engine();
	MUST(notifier_start());
	run_notifier();
}

static void
what_matches(void)
{
	begin();
	wait_add(interest_key(key(1)));
	wait_add(interest_key(key(1)));
	wait_add(interest_range(key(10), end_key(20)));
	put(2);
	put(21);
	write_op(&(Op){ .kind = OP_CHECK, .condition = COND_ABSENT, .key = key(1) });
	write_op(&(Op){ .kind = OP_DELETE_RANGE, .key = key(2), .value = end_key(9) });
	CHECK(!notified());
	put(19);
	CHECK(notified() && !notified());
	write_op(&(Op){ .kind = OP_DELETE_RANGE, .key = key(0), .value = end_key(2) });
	CHECK(notified());
	wait_remove(interest_key(key(1)));
	put(1);
	CHECK(notified());
	wait_remove(interest_key(key(1)));
	put(1);
	CHECK(!notified());
	CHECK(figure("wait.waiters") == 1 && figure("wait.interests") == 1);
	wait_clear();
	run_notifier();
	CHECK(figure("wait.waiters") == 0 && figure("wait.interests") == 0);
	CHECK(atomic_load(&wait_shared->follows) == 0);
}

/* ---- a pool backend. It has more waiters than its queue has room for notes. */

#define POOLED 200

static Waiter pooled[POOLED];
static int woken_count, woken_last;

/* The last one is a linked client. */
static int
seat_of_pooled(void)
{
	return my_waiter == &pooled[POOLED - 1] ? -1 : (int) (my_waiter - pooled);
}

static void
note_woken(Waiter *w)
{
	woken_count++;
	woken_last = (int) (w - pooled);
}

/* How many are woken until all notes have arrived. */
static int
woken_in_pool(void)
{
	woken_count = 0;
	for (int i = 0; i < POOLED; i++) {
		run_notifier();
		(void) wait_look_for_all(seat_of_pooled, note_woken);
	}
	return woken_count;
}

static void
each_client_has_its_own_hits(void)
{
	Lsn start, at, cursor;

	begin();
	CHECK(woken_in_pool() == 0);
	for (int i = POOLED - 1; i >= 0; i--) {
		my_waiter = &pooled[i];
		wait_add(interest_key(key((uint32_t) i)));
		wait_add(interest_first(key(1000)));
	}
	CHECK(woken_in_pool() > 0); /* their notes were late */
	CHECK(figure("wait.waiters") == POOLED);
	start = put(2000);
	at = put(7);
	CHECK(woken_in_pool() == 1 && woken_last == 7);
	my_waiter = &pooled[7];
	cursor = start;
	CHECK(wait_skip(&cursor) && cursor == at);
	my_waiter = &pooled[8];
	cursor = start;
	CHECK(!wait_skip(&cursor) && cursor == kvstore_applied());
	wait_poke_readers(my_slot_no);
	CHECK(woken_in_pool() == 2);
	wait_poke_client(my_slot_no, 9);
	CHECK(woken_in_pool() == 1 && woken_last == 9);

	notifier_end();
	MUST(notifier_start());
	CHECK(woken_in_pool() == POOLED);
	put(1000);
	for (int i = POOLED - 1; i >= 0; i--) {
		CHECK(woken_in_pool() == 1 && woken_last == i);
		my_waiter = &pooled[i];
		wait_clear();
	}
	CHECK(woken_in_pool() == 0 && figure("wait.interests") == 0);
}

/* ---- one client */

static void
writers_wake_only_for_waiters(void)
{
	_Atomic uint32_t *wake;
	uint32_t before;

	begin();
	wake = &procslot_get(PROC_NOTIFIER)->wake;
	before = atomic_load(wake);
	put(1);
	CHECK(atomic_load(wake) == before);
	wait_add(interest_key(key(1)));
	settle();
	before = atomic_load(wake);
	put(2);
	CHECK(atomic_load(wake) != before);
	for (int i = 0; i < 64; i++) {
		run_notifier();
		put(2);
	}
	CHECK(notifier_round() != WAIT_FOREVER && atomic_load(&wait_shared->follows) == 0); /* it naps */
	CHECK(notifier_round() == WAIT_FOREVER && atomic_load(&wait_shared->follows) == 1);
}

static int loads_before_write; /* of `applied`; 0: no write is planned */
static bool writes_after_load;

Lsn __real_kvstore_applied(void);
Lsn __wrap_kvstore_applied(void);

/* Another process adds an interest and writes, just before or after a load of the notifier. */
Lsn
__wrap_kvstore_applied(void)
{
	Lsn before = __real_kvstore_applied();

	if (loads_before_write == 0 || --loads_before_write > 0)
		return before;
	wait_add(interest_key(key(1)));
	put(1);
	return writes_after_load ? before : __real_kvstore_applied();
}

/* W1 */
static void
a_write_in_the_middle_of_a_round(void)
{
	begin();
	wait_add(interest_key(key(2)));
	for (int i = 0; i < 16; i++) {
		_Atomic uint32_t *wake = &procslot_get(PROC_NOTIFIER)->wake;
		uint32_t token;

		if (i >= 8)
			wait_add(interest_key(key(1))); /* so that only the write can wake the notifier */
		settle();
		loads_before_write = 1 + i % 4;
		writes_after_load = i / 4 % 2 != 0;
		do
			token = atomic_load(wake);
		while (notifier_round() != WAIT_FOREVER || atomic_load(wake) != token || loads_before_write > 0);
		CHECK(changed());
		wait_remove(interest_key(key(1)));
	}
}

/* W2, W3 */
static void
skips_up_to_the_first_hit(void)
{
	Lsn cursor, first;

	begin();
	cursor = first = put(1);
	run_notifier();
	wait_add(interest_key(key(1)));
	CHECK(!notified() && wait_skip(&cursor) && cursor == first);
	cursor = kvstore_applied();
	put(2);
	CHECK(!notified() && !wait_skip(&cursor) && cursor == kvstore_applied());
	put(2);
	first = put(1);
	run_notifier();
	put(1);
	CHECK(notified() && wait_skip(&cursor) && cursor == first);
	cursor = first + 1;
	CHECK(!notified() && wait_skip(&cursor) && cursor == first + 1);
	cursor = put(3);
	CHECK(!notified());
	wait_add(interest_key(key(3)));
	first = cursor;
	CHECK(wait_skip(&cursor) && cursor == first);
}

/* W4 */
static void
records_left_out(void)
{
	static uint8_t large[1048576];
	Lsn cursor, first;

	begin();
	wait_add(interest_key(key(1)));
	settle();
	cursor = first = put(1);
	while (wal_ring_floor() <= first)
		write_op(&(Op){ .kind = OP_PUT,
						.key = key(2),
						.value = slice_of(large, 16),
						.condition = COND_VALUE,
						.expected = slice_of(large, sizeof large) });
	CHECK(notified() && wait_skip(&cursor) && cursor == first);
}

/* W5 */
static void
a_new_notifier(void)
{
	Lsn cursor, first;

	begin();
	wait_add(interest_key(key(1)));
	settle();
	notifier_end();
	cursor = first = put(1);
	MUST(notifier_start());
	CHECK(notified() && wait_skip(&cursor) && cursor == first);
	settle();
	put(1);
	CHECK(notified());
}

static void
more_than_the_queue_holds(void)
{
	Lsn cursor, first;

	begin();
	for (uint32_t i = 0; i < 1000; i++)
		wait_add(interest_key(key(i)));
	cursor = first = put(999);
	CHECK(!notified() && wait_skip(&cursor) && cursor == first);
	for (int i = 0; !notified(); i++)
		CHECK(i < 1000);
	CHECK(wait_skip(&cursor) && cursor == first);
	settle();
	CHECK(figure("wait.interests") == 1000);
	put(1000);
	CHECK(!notified());
	for (uint32_t i = 1000; i <= WAIT_INTERESTS_MAX; i++)
		wait_add(interest_key(key(i)));
	settle();
	put(WAIT_INTERESTS_MAX);
	CHECK(notified());
	for (uint32_t i = 0; i < 1000; i++)
		wait_remove(interest_key(key(i)));
	wait_clear(); /* into a full queue */
	run_notifier();
	CHECK(figure("wait.interests") == 0);
}

/* Another backend, of the user with the account 1, adds interests in key 5 or in the keys from there on. */
static void
another_adds(uint32_t n, bool with_filters)
{
	for (uint32_t i = 0; i < n; i++) {
		Span span = span_of_key(key(with_filters ? 5 : 5 + i));
		InterestMessage note;

		span.filter = with_filters ? UINT64_C(1) << 56 | i : 0;
		note = interest_message_make(INTEREST_ADD, &span, 0);
		note.account = 1;
		while (!queue_push(OTHER, &note))
			run_notifier();
		queue_announce(OTHER);
	}
	run_notifier();
}

static void
a_user_has_half_of_the_interests(void)
{
	begin();
	another_adds(530000, false);
	CHECK(figure("wait.interests") == 524288);
	wait_add(interest_key(key(1)));
	settle();
	put(2);
	CHECK(!notified() && figure("wait.interests") == 524289);
}

static void
a_costly_round_wakes_all(void)
{
	Lsn cursor, first;

	begin();
	another_adds(50000, true);
	wait_add(interest_key(key(1)));
	settle();
	cursor = first = put(5);
	for (int i = 0; i < 20; i++)
		put(5);
	CHECK(notified() && wait_skip(&cursor) && cursor > first && cursor < kvstore_applied());
}

static void
a_log_time(void)
{
	uint64_t time;
	Lsn cursor, reached;

	begin();
	time = kvstore_applied_time() + 3600000;
	cursor = kvstore_applied();
	wait_set_time(time);
	put(1);
	CHECK(!notified() && notifier_wanted_time() == time);
	MUST(kvstore_advance_time(time - 1));
	reached = kvstore_applied();
	MUST(kvstore_advance_time(time));
	put(1);
	CHECK(notified() && wait_skip(&cursor) && cursor == reached);
	CHECK(notifier_wanted_time() == 0 && changed());
	wait_set_time(0);
	CHECK(!notified());
}

static void
stand_in_line(void)
{
	alarm(300); /* if the test has gone */
	wait_add(interest_first(key(1)));
	for (;;)
		pause();
}

/* W6 */
static void
the_first_of_a_line_dies(void)
{
	pid_t first;

	begin();
	first = fork_into(OTHER, stand_in_line);
	while (figure("wait.interests") == 0)
		run_notifier();
	wait_add(interest_first(key(1)));
	put(1);
	CHECK(!notified() && atomic_load(&wait_shared->slots[OTHER].hit) != 0);
	CHECK(kill(first, SIGKILL) == 0 && end_of(first) == -SIGKILL);
	procslot_mark_dead(OTHER);
	CHECK(procslot_reap(kvstore_slot_cleared) == 1);
	CHECK(notified() && figure("wait.interests") == 1);
	put(1);
	CHECK(notified());
}

static void
a_pause(void)
{
	begin();
	wait_add(interest_key(key(1)));
	settle();
	atomic_store(&wait_shared->pause_us, 60000000);
	wait_pause();
	put(1);
	CHECK(!notified());
	wait_poke(my_slot_no);
	CHECK(changed() && !changed());
	atomic_store(&wait_shared->pause_us, 1000);
	wait_pause();
	CHECK(wait_sleep(&(WaitSleep){ .deadline_ns = clock_mono_ns() + PATIENCE_NS }) == WOKEN_CHANGE);
}

static uint64_t frozen_ns; /* 0: the clock runs */

uint64_t __real_clock_mono_ns(void);
uint64_t __wrap_clock_mono_ns(void);
int __wrap_proc_cpu_count(void);

uint64_t
__wrap_clock_mono_ns(void)
{
	return frozen_ns != 0 ? frozen_ns : __real_clock_mono_ns();
}

int
__wrap_proc_cpu_count(void)
{
	return 1;
}

/* The pause after a tenth of a second with so many hits. They need no writes: another slot passes its turn on. */
static uint64_t
pause_after(int hits)
{
	const Span span = span_of_interest(interest_first(key(1)));
	const InterestMessage join = interest_message_make(INTEREST_ADD, &span, 1),
						  leave = interest_message_make(INTEREST_REMOVE, &span, 0);

	for (int i = 0; i < hits; i++) {
		CHECK(queue_push(OTHER, &join) && queue_push(OTHER, &leave));
		queue_announce(OTHER);
		CHECK(notified());
	}
	frozen_ns += 100000000;
	run_notifier();
	return figure("wait.pause_us");
}

static void
too_many_hits(void)
{
	begin();
	frozen_ns = clock_mono_ns();
	wait_add(interest_first(key(1)));
	CHECK(pause_after(0) == 0 && pause_after(1000) == 0);
	CHECK(pause_after(1001) == 100 && pause_after(500) == 100);
	CHECK(pause_after(100) == 0);
}

static int sockets[2];

static void
await_sleeper(void)
{
	while (atomic_load(&procslot_get(PROC_AUX_COUNT)->sleeping) == 0)
		procslot_sleep(procslot_prepare_sleep(), 1000);
	procslot_sleep(procslot_prepare_sleep(), 20000); /* so that it is usually past its last look */
}

static void
send_a_byte(void)
{
	await_sleeper();
	CHECK(write(sockets[1], "x", 1) == 1);
}

static void
write_a_key(void)
{
	await_sleeper();
	put(7);
}

static void
change_the_role(void)
{
	await_sleeper();
	notifier_role_changed();
	run_notifier();
}

static void
check_woken(int slot, void (*waker)(void), WaitSleep how, unsigned expected)
{
	pid_t pid = fork_into(slot, waker);

	how.deadline_ns = clock_mono_ns() + PATIENCE_NS;
	CHECK(wait_sleep(&how) == expected);
	CHECK(end_of(pid) == 0);
}

static void
other_reasons(void)
{
	Conn conn;
	char byte;

	begin();
	CHECK(socketpair(AF_UNIX, SOCK_STREAM, 0, sockets) == 0);
	conn = (Conn) CONN_NONE;
	conn.fd = sockets[0];
	check_woken(OTHER, send_a_byte, (WaitSleep){ .client = &conn }, WOKEN_CLIENT);
	CHECK(read(sockets[0], &byte, 1) == 1);
	has_sigio = false;
	check_woken(OTHER + 1, send_a_byte, (WaitSleep){ .other = &conn }, WOKEN_OTHER);
	check_woken(OTHER + 2, write_a_key, (WaitSleep){ .position = kvstore_applied() + 1 }, WOKEN_POSITION);
	check_woken(OTHER + 3, change_the_role, (WaitSleep){ 0 }, WOKEN_ROLE);
}

/* ---- processes */

#define RECORDS 1000
#define WATCHERS 3 /* the i-th watches key i */

static struct {
	Lsn base, record_size;
	uint8_t keys[RECORDS];
	_Atomic int got[WATCHERS];
} *run;

static void
be_notifier(void)
{
	alarm(300);
	my_slot = NULL;
	procslot_attach(PROC_NOTIFIER, PROC_NOTIFIER);
	MUST(notifier_start());
	for (;;)
		(void) notifier_tick();
}

static pid_t
fork_notifier(void)
{
	pid_t pid = fork();

	if (pid == 0)
		be_notifier();
	return pid;
}

/* It counts the records of its key that it reads, one for each page. */
static void
be_watcher(void)
{
	int me = my_slot_no - OTHER;
	Lsn cursor = run->base;

	alarm(300);
	wait_add(interest_key(key((uint32_t) me)));
	for (;;) {
		bool reads = wait_skip(&cursor);

		if (reads) {
			atomic_fetch_add(&run->got[me], run->keys[(cursor - run->base) / run->record_size] == me);
			cursor += run->record_size;
		}
		(void) wait_sleep(&(WaitSleep){ .deadline_ns = reads ? 0 : WAIT_FOREVER });
	}
}

static void
await_watchers(const int *written)
{
	uint64_t until = clock_mono_ns() + PATIENCE_NS;

	for (int i = 0; i < WATCHERS; i++)
		while (atomic_load(&run->got[i]) != written[i]) {
			CHECK(clock_mono_ns() < until);
			procslot_sleep(procslot_prepare_sleep(), 100);
		}
}

static void
nothing_is_missed(void)
{
	int written[2 * WATCHERS] = { 0 };
	pid_t pids[WATCHERS + 1];
	Prng prng;

	CHECK(setenv("KVD_TEST_NO_PERIODIC_LOOK", "1", 1) == 0);
	start_engine();
	prng_seed(&prng, seed_or(29));
	run = shared_new(sizeof *run);
	run->base = put(0);
	run->record_size = kvstore_applied() - run->base;
	run->base = kvstore_applied();
	for (int i = 0; i < RECORDS; i++)
		run->keys[i] = (uint8_t) prng_below(&prng, sizeof written / sizeof *written);
	for (int i = 0; i < WATCHERS; i++)
		pids[i] = fork_into(OTHER + i, be_watcher);
	pids[WATCHERS] = fork_notifier();
	for (int i = 0; i < RECORDS; i++) {
		put(run->keys[i]);
		written[run->keys[i]]++;
		if (prng_below(&prng, 40) == 0) {
			CHECK(kill(pids[WATCHERS], SIGKILL) == 0 && end_of(pids[WATCHERS]) == -SIGKILL);
			procslot_mark_dead(PROC_NOTIFIER);
			CHECK(procslot_reap(kvstore_slot_cleared) == 1);
			pids[WATCHERS] = fork_notifier();
		}
		if (prng_below(&prng, 3) == 0)
			await_watchers(written);
	}
	await_watchers(written);
	for (int i = 0; i <= WATCHERS; i++)
		CHECK(kill(pids[i], SIGKILL) == 0 && end_of(pids[i]) == -SIGKILL);
}

static void
story(void **state)
{
	enter_new_dir();
	run_child((void (*)(void)) *state);
	leave_dir();
}

#define STORY(name) { #name, story, NULL, NULL, (void *) (name) }

int
main(void)
{
	const struct CMUnitTest tests[] = {
		STORY(what_matches),
		STORY(each_client_has_its_own_hits),
		STORY(writers_wake_only_for_waiters),
		STORY(a_write_in_the_middle_of_a_round),
		STORY(skips_up_to_the_first_hit),
		STORY(records_left_out),
		STORY(a_new_notifier),
		STORY(more_than_the_queue_holds),
		STORY(a_user_has_half_of_the_interests),
		STORY(a_costly_round_wakes_all),
		STORY(a_log_time),
		STORY(the_first_of_a_line_dies),
		STORY(a_pause),
		STORY(too_many_hits),
		STORY(other_reasons),
		STORY(nothing_is_missed),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
