/*
 * admission.c - which connections may keep their process before they have logged in, in all protocols.
 *
 * Backends, and the postmaster when all connections are in use. A connection is provisional while it
 *   - has not logged in, and is beyond the share of max_backends that such connections have;
 *   - uses a reserved slot, and has not turned out to be an administrator's; or
 *   - waits for its turn to have a password checked.
 * A provisional connection is served as any other, so a pool that starts all at once is not refused. But it is closed
 * soon if it stays silent, or if another client waits for its slot. The postmaster lets that client wait meanwhile.
 *
 * Shared memory without locks. A count that is slightly wrong only lets a connection stay or wait a little longer.
 */
#include <stdatomic.h>
#include <string.h>

#include "backend/audit.h"
#include "backend/counters.h"
#include "backend/log_share.h"
#include "backend/pool.h"
#include "common/config.h"
#include "common/elog.h"
#include "common/hash.h"
#include "common/process_local.h"
#include "ipc/childsig.h"
#include "ipc/procslot.h"
#include "login_internal.h"
#include "port/clock.h"

#define SHARE_PART 8     /* one connection in so many may be without a login, ... */
#define SHARE_MIN 16     /* ... but at least so many; half of them from one address */
#define LISTENERS_PART 4 /* one connection in so many may be subscribed without a login */
#define LISTENER 2       /* stands for such a connection in place of its address, whose hash is odd */
/* A provisional connection is closed after these times. */
#define SILENT_NS (1000 * MS_NS)       /* it has sent nothing */
#define SILENT_WANTED_NS (100 * MS_NS) /* it has sent nothing, and another client waits for a slot */
#define HEARD_WANTED_NS (2000 * MS_NS) /* it has sent something, and another client waits */
#define LOOKS_MIN 3                    /* a process that was held up first reads what has come */
#define WANTED_NS (250 * MS_NS)        /* the postmaster repeats more often that a client waits */
#define STUCK_NS (3000 * MS_NS)        /* nobody waits for a process that has not looked for so long */
#define TURN_NAP_US 5000
#define TURN_NAPS_MAX 20
#define LOG_NS (10000 * MS_NS) /* between two lines about refused connections */
#define AUDIT_NS (1000 * MS_NS)
#define LOG_SHARES 1024

/* Each backend writes its own. Times are monotonic; an address is a hash that is never 0. */
typedef struct Slot {
	_Atomic uint64_t stranger;  /* the address of a client that has to log in; else 0 */
	_Atomic uint64_t since_ns;  /* when it became one */
	_Atomic uint64_t passed_ns; /* when it logged in */
	_Atomic uint64_t looked_ns; /* when a provisional connection last checked whether it must go; else 0 */
	_Atomic uint64_t attempt;   /* the address of a client whose login is checked or waits for that; else 0 */
	_Atomic uint64_t attempt_ns; /* when that login came */
	_Atomic bool checking;       /* it does not wait any more */
	_Atomic bool reserved;       /* the slot is one of reserved_connections, and has a client */
} Slot;

/* Events of which only some are written down. Any backend, and the postmaster. */
typedef struct Throttle {
	_Atomic uint64_t written_ns;
	_Atomic uint64_t events; /* since then */
} Throttle;

typedef struct AdmissionShared {
	_Atomic uint64_t wanted_ns; /* postmaster: when it last saw a client wait for a slot */
	Throttle refusals, missing_logins;
	_Atomic uint64_t lines[LOG_SHARES]; /* any backend, by a user's hash: a minute, and below it its lines */
	Slot slot[];
} AdmissionShared;

static AdmissionShared *shared;
CLIENT_STATE LoginDoor login_door;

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
my(void)
{
	return &shared->slot[my_slot_no];
}

/* NULL for the caller's own slot, and for one without a client: a killed process leaves its entries behind. */
static Slot *
other_slot(int i)
{
	return i != my_slot_no && procslot_duty(i) == DUTY_SERVING ? &shared->slot[i] : NULL;
}

static int
share(void)
{
	int most = (int) config.max_backends / SHARE_PART;

	return most > SHARE_MIN ? most : SHARE_MIN;
}

static bool
slot_is_wanted(uint64_t now_ns)
{
	return now_ns < atomic_load(&shared->wanted_ns) + WANTED_NS;
}

/* ---- the log and the audit log */

/* Counts an event. Returns how many are to be written down now; 0: it is too early for another line. */
static uint64_t
throttle(Throttle *t, uint64_t interval_ns)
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
	uint64_t n = throttle(&shared->refusals, LOG_NS);

	count_refused_connection();
	if (n > 0)
		elog(LOG_LEVEL_WARNING, "a client was refused (%llu since the last such line): %s",
			 (unsigned long long) n, why);
}

void
login_audit_missing(void)
{
	uint64_t n = config.audit_log[0] != '\0' ? throttle(&shared->missing_logins, AUDIT_NS) : 0;

	if (n > 0)
		audit_times("refused", slice_of(NULL, 0), n, ST_LOGIN_NEEDED);
}

/* Without shared memory, as in a unit test, each line is the first. */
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

/* Do older connections use up the share? *passed_ns: when the last of the older ones has logged in. */
static bool
share_is_used(uint64_t *passed_ns)
{
	uint64_t from = atomic_load(&my()->stranger);
	int all = 0, same = 0;

	*passed_ns = 0;
	for (int i = 0; i < procslot_high_water(); i++) {
		Slot *s = other_slot(i);
		uint64_t address, passed;

		if (s == NULL || atomic_load(&s->since_ns) > login_door.since_ns)
			continue;
		address = atomic_load(&s->stranger);
		passed = atomic_load(&s->passed_ns);
		all += address != 0 && address != LISTENER;
		same += address == from;
		*passed_ns = passed > *passed_ns ? passed : *passed_ns;
	}
	return all >= share() || same >= share() / 2;
}

static void
set_provisional(bool provisional)
{
	login_door.provisional = provisional;
	login_door.watched = provisional || login_door.stranger;
	if (provisional || atomic_load_explicit(&my()->looked_ns, memory_order_relaxed) != 0)
		atomic_store(&my()->looked_ns, provisional ? clock_mono_ns() : 0);
}

static void
start_clock(void)
{
	login_door.since_ns = clock_mono_ns();
	login_door.until_ns = login_door.since_ns + MS_NS * (uint64_t) config.login_timeout;
	login_door.looks = 0;
}

static void
become_stranger(void)
{
	uint64_t passed_ns;

	start_clock();
	login_door.stranger = true;
	atomic_store(&my()->since_ns, login_door.since_ns);
	atomic_store(&my()->passed_ns, 0);
	atomic_store(&my()->stranger, login_address_hash());
	set_provisional(login_door.reserved || share_is_used(&passed_ns));
}

void
login_leave(void)
{
	Slot *s = my();

	/* Mostly there is nothing to undo, and the memory is only read. */
	if (atomic_load(&s->stranger) != 0 || atomic_load(&s->looked_ns) != 0 || atomic_load(&s->attempt) != 0 ||
		atomic_load(&s->reserved)) {
		atomic_store(&s->stranger, 0);
		atomic_store(&s->looked_ns, 0);
		atomic_store(&s->reserved, false);
		login_end_turn();
	}
	login_door = (LoginDoor){ 0 };
}

void
login_enter(bool reserved)
{
	login_leave(); /* the last process in this slot may have been killed */
	login_door.reserved = reserved;
	if (reserved) {
		start_clock();
		set_provisional(true);
		atomic_store(&my()->reserved, true);
	}
	if (users_ask_login(identity()))
		become_stranger();
}

void
login_pass(void)
{
	if (!login_door.stranger)
		return;
	atomic_store(&my()->stranger, 0);
	atomic_store(&my()->passed_ns, clock_mono_ns());
	login_door.stranger = false;
	set_provisional(login_door.reserved);
}

void
login_listens(void)
{
	int listeners = 0;

	if (!login_door.stranger)
		return;
	if (atomic_load(&my()->stranger) != LISTENER) {
		for (int i = 0; i < procslot_high_water(); i++)
			listeners += other_slot(i) != NULL && atomic_load(&shared->slot[i].stranger) == LISTENER;
		if (listeners >= config.max_backends / LISTENERS_PART)
			return;
		atomic_store(&my()->stranger, LISTENER);
		set_provisional(false);
	}
	start_clock();
}

void
login_review(bool keeps_reserved)
{
	bool must_log_in = !login_door.node && users_ask_login(identity());

	if (identity()->login == LOGIN_NONE && !login_door.per_call)
		login_leave_place();
	if (must_log_in && !login_door.stranger)
		become_stranger();
	if (must_log_in)
		return;
	login_pass();
	if (login_door.provisional && keeps_reserved)
		set_provisional(false);
}

/* Logs the failure that was just made. */
static Status
logged(Status st)
{
	login_log_refusal(status_detail());
	return st;
}

Status
login_no_slot(void)
{
	ConnectionLimit limit = pool_limit_reached();

	return logged(status_fail(ST_TOO_MANY_CONNECTIONS,
							  "all %d connections are in use (%s); the last ones are kept for administration",
							  limit.most, limit.setting));
}

static Status
refuse_provisional(void)
{
	if (login_door.reserved)
		return login_no_slot();
	return logged(status_fail(ST_TOO_MANY_CONNECTIONS,
							  "too many connections have not logged in: at most %d may wait, %d from one "
							  "address (an eighth of max_backends). Log in right after connecting",
							  share(), share() / 2));
}

static Status
check_provisional(uint64_t now_ns)
{
	uint64_t waited_ns = now_ns - login_door.since_ns, passed_ns = 0;
	bool wanted =
		slot_is_wanted(now_ns) && waited_ns > (login_door.heard ? HEARD_WANTED_NS : SILENT_WANTED_NS);

	atomic_store(&my()->looked_ns, now_ns);
	if (++login_door.looks < LOOKS_MIN || (!wanted && (login_door.heard || waited_ns < SILENT_NS)))
		return ST_OK;
	if (!login_door.reserved && !share_is_used(&passed_ns)) {
		set_provisional(false);
		return ST_OK;
	}
	if (!wanted && now_ns < passed_ns + SILENT_NS) /* a pool is logging in, one connection after the other */
		return ST_OK;
	return refuse_provisional();
}

Status
login_in_time(void)
{
	uint64_t now;

	if (!login_door.watched)
		return ST_OK;
	now = clock_mono_ns();
	if (now >= login_door.until_ns)
		return status_fail(ST_CLOSED, "the client has not logged in within login_timeout");
	return login_door.provisional ? check_provisional(now) : ST_OK;
}

/* ---- logins that are checked at the same time */

/* How many naps are worth taking before the next look? 0: it is this login's turn. One address is served in order. */
static int
naps_before_turn(uint64_t from, uint64_t since_ns)
{
	int checked = 0, older = 0, naps;

	for (int i = 0; i < procslot_high_water(); i++) {
		Slot *s = other_slot(i);

		if (s == NULL)
			continue;
		checked += atomic_load(&s->checking);
		older += atomic_load(&s->attempt) == from && atomic_load(&s->attempt_ns) < since_ns;
	}
	naps = older / (share() / 2) + (checked >= share());
	return naps < TURN_NAPS_MAX ? naps : TURN_NAPS_MAX;
}

static Status
wait_for_turn(uint64_t from, uint64_t since_ns)
{
	uint64_t until_ns =
		login_door.stranger ? login_door.until_ns : since_ns + MS_NS * (uint64_t) config.login_timeout;
	int naps;

	while ((naps = naps_before_turn(from, since_ns)) > 0) {
		uint64_t now = clock_mono_ns();

		if (child_stop)
			return status_fail(ST_SHUTTING_DOWN, "the server is shutting down");
		if (now >= until_ns || (slot_is_wanted(now) && now - since_ns > HEARD_WANTED_NS))
			return status_fail(ST_TOO_MANY_CONNECTIONS,
							   "too many logins are being checked: at most %d at a time, %d from one address "
							   "(an eighth of max_backends). Try again in a moment",
							   share(), share() / 2);
		atomic_store(&my()->looked_ns, now);
		procslot_sleep(procslot_prepare_sleep(), (uint64_t) naps * TURN_NAP_US);
	}
	return ST_OK;
}

Status
login_take_turn(void)
{
	uint64_t from = login_address_hash(), now = clock_mono_ns();
	Status st;

	atomic_store(&my()->attempt_ns, now);
	atomic_store(&my()->attempt, from);
	st = wait_for_turn(from, now);
	set_provisional(login_door.provisional);
	if (st == ST_OK)
		atomic_store(&my()->checking, true);
	else
		login_end_turn();
	return st == ST_TOO_MANY_CONNECTIONS ? logged(st) : st;
}

bool
login_try_turn(void)
{
	uint64_t from = login_address_hash(), now = clock_mono_ns();

	atomic_store(&my()->attempt_ns, now);
	atomic_store(&my()->attempt, from);
	if (naps_before_turn(from, now) > 0) {
		login_end_turn();
		return false;
	}
	atomic_store(&my()->checking, true);
	return true;
}

void
login_end_turn(void)
{
	atomic_store(&my()->checking, false);
	atomic_store(&my()->attempt, 0);
}

/* ---- the postmaster */

bool
login_ask_for_slot(bool reserved_too)
{
	uint64_t now = clock_mono_ns();
	int provisional = 0, reserved_kept = 0;

	for (int i = 0; i < procslot_high_water(); i++) {
		Slot *s = other_slot(i);
		uint64_t looked_ns = s != NULL ? atomic_load(&s->looked_ns) : 0;
		bool leaves = looked_ns != 0 && now < looked_ns + STUCK_NS;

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
