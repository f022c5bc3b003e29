/*
 * admission.c - keeps connections that have not logged in from using up the server, in all protocols.
 *
 * Processes (*slots*) and connections (*seats*) are limited, and unauthenticated clients get only a share of them. But
 * refusing all beyond that share would break a program that opens many connections at once. So those are *provisional*:
 * they are served as usual, but are closed soon if they stay silent, or if another client waits for their slot. The
 * postmaster lets that client wait meanwhile. A *pooled* connection shares its process with others, so it has to go
 * early only if another client waits for its seat.
 *
 * A connection is also provisional while it uses one of reserved_connections and has not proved to be an
 * administrator's, and while it waits to have its password checked.
 *
 * The counts are in shared memory without locks. A slightly wrong one only lets a connection stay or wait longer.
 */
#include <stdatomic.h>
#include <string.h>

#include "backend/audit.h"
#include "backend/counters.h"
#include "backend/log_share.h"
#include "backend/pool.h"
#include "backend/seat.h"
#include "common/config.h"
#include "common/elog.h"
#include "common/hash.h"
#include "ipc/procslot.h"
#include "login_internal.h"
#include "port/clock.h"

/* The share of unauthenticated clients is one connection in SHARE_PART. */
#define SHARE_PART 8
/* The least size of that share. One address gets half of the share. */
#define SHARE_MIN 16
/* One connection in LISTENERS_PART may be subscribed without a login. */
#define LISTENERS_PART 4
/* A provisional connection is closed after the following times. */
/* The time for a connection that has sent nothing. */
#define SILENT_NS (1000 * MS_NS)
/* The time for a connection that has sent nothing, while another client waits for a slot. */
#define SILENT_WANTED_NS (100 * MS_NS)
/* The time for a connection that has sent something, while another client waits for a slot. */
#define HEARD_WANTED_NS (2000 * MS_NS)
/* A connection is closed at this check at the earliest, so that a process that was held up first reads its input. */
#define LOOKS_MIN 3
/* How long a report counts that a client waits for a slot. The postmaster repeats it more often than that. */
#define WANTED_NS (250 * MS_NS)
/* A provisional connection whose process has made no check for this time is not expected to free its slot. */
#define STUCK_NS (3000 * MS_NS)

/* While a burst of pooled clients makes progress, they get up to this multiple of login_timeout. */
#define BURST_TIMEOUTS 12
/* The least time between two log lines about refused connections. */
#define LOG_NS (10000 * MS_NS)
#define AUDIT_NS (1000 * MS_NS)
#define LOG_SHARES 1024

/* The classes in which TALLY_DOOR counts unauthenticated clients. WAITS_POOLED is added for a pooled client. */
enum { WAITS_IN_SHARE = 1, WAITS_BEYOND_SHARE, WAITS_LISTENING, WAITS_POOLED = 4 };

/*
 * The state of one backend's login in shared memory. Each backend with one client writes its own. Times are monotonic.
 */
typedef struct Slot {
	/* Since when the backend's client has had to log in. */
	_Atomic uint64_t since_ns;
	/* When the client logged in, or 0 if it has not. */
	_Atomic uint64_t passed_ns;
	/* When a provisional connection last checked whether it has to close. It is 0 for other connections. */
	_Atomic uint64_t checked_ns;
	/* The slot is one of reserved_connections, and has a client. */
	_Atomic bool reserved;
} Slot;

/* Limits how often a frequent event is logged. Any backend and the postmaster write it. */
typedef struct Throttle {
	_Atomic uint64_t written_ns;
	/* The number of events since the last line, which was logged at written_ns. */
	_Atomic uint64_t events;
} Throttle;

typedef struct AdmissionShared {
	/* When the postmaster, which writes this, last saw a client wait for a process slot. */
	_Atomic uint64_t wanted_ns;
	/* When a client was last seen waiting because max_connections are in use. Any process writes this. */
	_Atomic uint64_t seat_wanted_ns;
	/* When a client in a burst of connections last made progress with its login. Pool backends write this. */
	_Atomic uint64_t progress_ns;
	Throttle refusals, missing_logins;
	/*
	 * The log lines of users, indexed by a hash of the name. The upper 32 bits of a word are a minute, and the lower
	 * ones count the lines in that minute. Any backend writes them.
	 */
	_Atomic uint64_t lines[LOG_SHARES];
	Slot slot[];
} AdmissionShared;

static AdmissionShared *shared;

size_t
admission_shmem_size(int slots)
{
	return sizeof *shared + (size_t) slots * sizeof shared->slot[0];
}

void
admission_shmem_init(void *mem, int slots)
{
	shared = mem;
	memset(mem, 0, admission_shmem_size(slots));
}

static Slot *
my_admission_slot(void)
{
	return &shared->slot[my_slot_no];
}

/* Returns slot i, or NULL if it is the caller's own or has no client. A killed process leaves its entries behind. */
static Slot *
other_slot(int i)
{
	return i != my_slot_no && procslot_duty(i) == DUTY_SERVING ? &shared->slot[i] : NULL;
}

static int
share_of(int64_t connections)
{
	return connections / SHARE_PART > SHARE_MIN ? (int) (connections / SHARE_PART) : SHARE_MIN;
}

int
admission_share(void)
{
	return share_of(config.max_backends);
}

/* Returns the limit on connections of the client's kind, which is pooled or with a backend of its own. */
static int64_t
connection_limit(void)
{
	return my_client->pooled ? config.max_connections : config.max_backends;
}

static bool
slot_is_wanted(uint64_t now_ns)
{
	return now_ns < atomic_load(my_client->pooled ? &shared->seat_wanted_ns : &shared->wanted_ns) + WANTED_NS;
}

/* ---- the log and the audit log */

/* Counts an event. Returns the number of events that a log line is to report now, or 0 if it is too early for one. */
static uint64_t
throttle_log(Throttle *t, uint64_t interval_ns)
{
	uint64_t before = atomic_load(&t->written_ns), now = clock_mono_ns();

	atomic_fetch_add(&t->events, 1);
	if ((before != 0 && now - before < interval_ns) ||
		!atomic_compare_exchange_strong(&t->written_ns, &before, now))
		return 0;
	return atomic_exchange(&t->events, 0);
}

void
login_log_refusal(const char *why)
{
	uint64_t n = throttle_log(&shared->refusals, LOG_NS);

	count_refused_connection();
	if (n > 0)
		elog(LOG_LEVEL_WARNING, "a client was refused (%llu since the last such line): %s",
			 (unsigned long long) n, why);
}

void
login_audit_missing(void)
{
	uint64_t n = config.audit_log[0] != '\0' ? throttle_log(&shared->missing_logins, AUDIT_NS) : 0;

	if (n > 0)
		audit_times("refused", slice_of(NULL, 0), n, ST_LOGIN_NEEDED);
}

/* Without shared memory, as in a unit test, nothing is counted, and each log line counts as the user's first. */
uint32_t
log_share_take(const char *user)
{
	uint64_t minute = clock_mono_ns() / (60000 * MS_NS), old, new;
	_Atomic uint64_t *word;

	if (shared == NULL)
		return 1;
	word = &shared->lines[hash64(user, strlen(user), 0) % LOG_SHARES];
	old = atomic_load(word);
	do
		new = (old >> 32 >= minute ? old : minute << 32) + 1;
	while (!atomic_compare_exchange_weak(word, &old, new));
	return (uint32_t) new;
}

/* ---- connections that have not logged in */

static uint64_t
tally_of(uint64_t which)
{
	return which + (my_client->pooled ? WAITS_POOLED : 0);
}

static void
count_as(uint64_t door, uint64_t address)
{
	(void) seat_count_in(TALLY_DOOR, door);
	(void) seat_count_in(TALLY_ADDRESS, address);
}

static bool
share_has_room(void)
{
	return seats_at_most(TALLY_DOOR, tally_of(WAITS_IN_SHARE)) < share_of(connection_limit()) &&
		   seats_at_most(TALLY_ADDRESS, tally_of(my_client->door.address)) < share_of(connection_limit()) / 2;
}

/* Counts the client in the share of unauthenticated clients. If that is full, counts it beyond and returns false. */
static bool
enter_share(void)
{
	if (!share_has_room())
		seats_sweep();
	if (!share_has_room()) {
		count_as(tally_of(WAITS_BEYOND_SHARE), 0);
		return false;
	}
	count_as(tally_of(WAITS_IN_SHARE), tally_of(my_client->door.address));
	return true;
}

/* Has an older connection just logged in? Then a program's pool may be logging in, one connection after the other. */
static bool
older_has_just_passed(uint64_t now_ns)
{
	for (int i = 0; i < procslot_high_water(); i++) {
		Slot *s = other_slot(i);

		if (s != NULL && atomic_load(&s->since_ns) <= my_client->door.since_ns &&
			now_ns < atomic_load(&s->passed_ns) + SILENT_NS)
			return true;
	}
	return false;
}

/* Stores a time in this backend's slot, unless the client is pooled. An unchanged value is not written again. */
static void
store_in_slot(_Atomic uint64_t *word, uint64_t ns)
{
	if (!my_client->pooled && atomic_load_explicit(word, memory_order_relaxed) != ns)
		atomic_store(word, ns);
}

static void
set_provisional(bool provisional)
{
	my_client->door.provisional = provisional;
	my_client->door.watched = provisional || my_client->door.needs_login;
	store_in_slot(&my_admission_slot()->checked_ns, provisional ? clock_mono_ns() : 0);
}

static void
start_clock(void)
{
	my_client->door.since_ns = clock_mono_ns();
	my_client->door.until_ns = my_client->door.since_ns + MS_NS * (uint64_t) config.login_timeout;
	my_client->door.looks = 0;
}

static void
require_login(void)
{
	LoginDoor *d = &my_client->door;
	bool beyond_share;

	start_clock();
	d->needs_login = true;
	d->address = login_address_hash();
	d->in_burst = seats_at_most(TALLY_DOOR, tally_of(WAITS_IN_SHARE)) >= LOGIN_BURST_CLIENTS;
	beyond_share = !enter_share();
	d->in_burst |= beyond_share;
	store_in_slot(&my_admission_slot()->since_ns, d->since_ns);
	store_in_slot(&my_admission_slot()->passed_ns, 0);
	set_provisional(d->reserved || beyond_share);
}

void
login_leave(void)
{
	count_as(0, 0);
	store_in_slot(&my_admission_slot()->checked_ns, 0);
	if (atomic_load(&my_admission_slot()->reserved))
		atomic_store(&my_admission_slot()->reserved, false);
	my_client->door = (LoginDoor){ 0 };
}

void
login_enter(bool reserved)
{
	/* The last process in this slot may have been killed. */
	login_leave();
	my_client->door.reserved = reserved;
	if (reserved) {
		start_clock();
		set_provisional(true);
		atomic_store(&my_admission_slot()->reserved, !my_client->pooled);
	}
	if (users_ask_login(identity()))
		require_login();
}

void
admission_record_progress(void)
{
	if (my_client->pooled && my_client->door.in_burst)
		login_record_burst();
}

void
login_pass(void)
{
	LoginDoor *d = &my_client->door;

	if (!d->needs_login)
		return;
	count_as(0, 0);
	store_in_slot(&my_admission_slot()->passed_ns, clock_mono_ns());
	admission_record_progress();
	d->needs_login = d->listens = false;
	set_provisional(d->reserved);
}

void
login_listens(void)
{
	if (!my_client->door.needs_login)
		return;
	if (!my_client->door.listens) {
		seats_sweep();
		if (seats_at_most(TALLY_DOOR, tally_of(WAITS_LISTENING)) >= connection_limit() / LISTENERS_PART)
			return;
		count_as(tally_of(WAITS_LISTENING), 0);
		my_client->door.listens = true;
		set_provisional(false);
	}
	start_clock();
}

void
login_review(bool keeps_reserved)
{
	bool must_log_in = !my_client->door.node && !my_client->door.vouched && users_ask_login(identity());

	if (identity()->login == LOGIN_NONE && !my_client->door.per_call && !my_client->door.vouched)
		login_release_slot();
	if (must_log_in && !my_client->door.needs_login)
		require_login();
	if (must_log_in)
		return;
	login_pass();
	if (my_client->door.provisional && keeps_reserved)
		set_provisional(false);
}

/* Logs the failure that was just made. */
static Status
log_failure(Status st)
{
	login_log_refusal(status_detail());
	return st;
}

Status
login_no_slot(void)
{
	ConnectionLimit limit = pool_limit_reached();

	return log_failure(
		status_fail(ST_TOO_MANY_CONNECTIONS,
					"all %d connections are in use (%s); the last ones are kept for administration",
					limit.most, limit.setting));
}

static Status
refuse_provisional(void)
{
	if (my_client->door.reserved)
		return login_no_slot();
	return log_failure(
		status_fail(ST_TOO_MANY_CONNECTIONS,
					"too many connections have not logged in: at most %d may wait, %d from one "
					"address (an eighth of %s). Log in right after connecting",
					share_of(connection_limit()), share_of(connection_limit()) / 2,
					my_client->pooled ? "max_connections" : "max_backends"));
}

static Status
check_provisional(uint64_t now_ns)
{
	LoginDoor *d = &my_client->door;
	uint64_t waited_ns = now_ns - d->since_ns;
	bool wanted = slot_is_wanted(now_ns) && waited_ns > (d->heard ? HEARD_WANTED_NS : SILENT_WANTED_NS);
	bool is_silent = !d->heard && waited_ns >= SILENT_NS && (!my_client->pooled || d->reserved);

	store_in_slot(&my_admission_slot()->checked_ns, now_ns);
	if (++d->looks < LOOKS_MIN || (!wanted && !is_silent))
		return ST_OK;
	if (!d->reserved && enter_share()) {
		set_provisional(false);
		return ST_OK;
	}
	return !wanted && !d->reserved && older_has_just_passed(now_ns) ? ST_OK : refuse_provisional();
}

bool
login_is_late(uint64_t since_ns, uint64_t until_ns, uint64_t now_ns)
{
	uint64_t timeout_ns = until_ns - since_ns;

	return now_ns >= until_ns && (!my_client->pooled || now_ns >= since_ns + BURST_TIMEOUTS * timeout_ns ||
								  now_ns >= atomic_load(&shared->progress_ns) + timeout_ns);
}

void
login_record_burst(void)
{
	atomic_store(&shared->progress_ns, clock_mono_ns());
}

Status
login_in_time(void)
{
	uint64_t now;

	if (!my_client->door.watched)
		return ST_OK;
	now = clock_mono_ns();
	if (login_is_late(my_client->door.since_ns, my_client->door.until_ns, now))
		return status_fail(ST_CLOSED, "the client has not logged in within login_timeout");
	return my_client->door.provisional ? check_provisional(now) : ST_OK;
}

/* ---- logins that wait for a permit */

bool
admission_ends_wait(uint64_t since_ns, uint64_t now_ns)
{
	store_in_slot(&my_admission_slot()->checked_ns, now_ns);
	if (slot_is_wanted(now_ns) && now_ns - since_ns > HEARD_WANTED_NS)
		return true;
	return my_client->door.needs_login
			   ? login_is_late(my_client->door.since_ns, my_client->door.until_ns, now_ns)
			   : now_ns >= since_ns + MS_NS * (uint64_t) config.login_timeout;
}

void
admission_wait_is_over(void)
{
	set_provisional(my_client->door.provisional);
}

/* ---- the postmaster */

bool
login_ask_for_slot(bool reserved_too)
{
	uint64_t now = clock_mono_ns();
	int provisional = 0, reserved_kept = 0;

	for (int i = 0; i < procslot_high_water(); i++) {
		Slot *s = other_slot(i);
		uint64_t checked_ns = s != NULL ? atomic_load(&s->checked_ns) : 0;
		bool leaves = checked_ns != 0 && now < checked_ns + STUCK_NS;

		if (s != NULL && atomic_load(&s->reserved))
			reserved_kept += !leaves;
		else
			provisional += leaves;
	}
	if (provisional == 0 && (!reserved_too || reserved_kept >= config.reserved_connections))
		return false;
	atomic_store(&shared->wanted_ns, now);
	return true;
}

bool
login_ask_for_seat(void)
{
	uint64_t beyond = WAITS_BEYOND_SHARE + WAITS_POOLED;

	if (seats_at_most(TALLY_DOOR, beyond) <= 0 || seats_exactly(TALLY_DOOR, beyond) == 0)
		return false;
	atomic_store(&shared->seat_wanted_ns, clock_mono_ns());
	return true;
}
