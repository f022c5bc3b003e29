/*
 * procslot.c - process slots: life, critical sections, sleeping and waking.
 *
 * Every attached process; the postmaster only where procslot.h says so. No locks.
 *
 * Invariants:
 * 1. A slot's state moves FREE -> LIVE -> DEAD -> FREE, each step by the one process procslot.h names (a
 *    child that dies before it attached goes FREE -> DEAD).
 * 2. `critical` is stored before the first and after the last change it covers. Only the order of
 *    instructions in the owner counts (the postmaster looks after waitpid), so compiler fences suffice.
 * 3. All slots that were ever live lie below high_water.
 */
#include "common/process_local.h"
#include "ipc/procslot.h"

#include <string.h>

#include "common/kv_assert.h"
#include "ipc/childsig.h"
#include "ipc/shortcut.h"
#include "ipc/stopwatch.h"
#include "port/child.h"
#include "port/clock.h"
#include "port/park.h"

#define SLEEP_MAX_US 1000000 /* rule P2: whatever is lost, a sleeper looks again within a second */

/* How long expected clients have to come. Who expects them may be gone by then. */
#define EXPECTED_MS 3000
#define EXPECTED_BITS 16

typedef struct SlotTable {
	_Alignas(64) _Atomic int high_water; /* raised by attaching children */
	_Alignas(64) _Atomic uint32_t clients; /* taken so far */
	_Alignas(64) _Atomic uint32_t deaths;  /* slots that were marked dead; postmaster */
	_Atomic uint32_t deaths_seen;          /* by the last look for them; WAL writer */
	_Atomic uint64_t expected;             /* clients, below EXPECTED_BITS; above, until when (ms); mover */
	_Alignas(64) ProcSlot slots[];
} SlotTable;

static SlotTable *table;
static int table_count;
static _Atomic uint8_t *duties; /* behind the slots */

CLIENT_STATE PROCESS_LOCAL int my_slot_no = -1;
CLIENT_STATE PROCESS_LOCAL ProcSlot *my_slot;
static int wake_pipes[PROC_PIPES_MAX][2]; /* the same numbers in all processes: made before fork, never closed */
static int npipes;
static CLIENT_STATE PROCESS_LOCAL _Atomic uint64_t *forbidden_sleeps;
/* Critical sections of a process without a slot (offline tools, tests). */
static CLIENT_STATE PROCESS_LOCAL uint32_t slotless_depth;

size_t
procslot_shmem_size(int n)
{
	/* Whole lines, so that what stands behind it begins at one. */
	return sizeof(SlotTable) + (size_t) n * sizeof(ProcSlot) + (((size_t) n * sizeof *duties + 63) & ~(size_t) 63);
}

void
procslot_shmem_init(void *mem, int n)
{
	KV_ASSERT(n >= PROC_AUX_COUNT && (uintptr_t) mem % 64 == 0);
	table = mem;
	table_count = n;
	duties = (_Atomic uint8_t *) (void *) &table->slots[n];
	my_slot_no = -1;
	my_slot = NULL;
	memset(mem, 0, procslot_shmem_size(n));
	for (int i = 0; i < n; i++) {
		atomic_init(&table->slots[i].pin_epoch, PROC_NO_PIN);
		atomic_init(&table->slots[i].pin_version, PROC_NO_PIN);
		atomic_init(&table->slots[i].kept_version, PROC_NO_PIN);
	}
}

int
procslot_count(void)
{
	return table_count;
}

ProcSlot *
procslot_get(int i)
{
	KV_ASSERT(i >= 0 && i < table_count);
	return &table->slots[i];
}

void
procslot_attach(int i, ProcKind kind)
{
	ProcSlot *s = procslot_get(i);
	int high = atomic_load(&table->high_water);

	KV_ASSERT(my_slot == NULL);
	KV_ASSERT(atomic_load(&s->state) == PROC_FREE);
	KV_ASSERT(kind == PROC_BACKEND ? i >= PROC_AUX_COUNT : i == (int) kind);
	while (high <= i && !atomic_compare_exchange_weak(&table->high_water, &high, i + 1))
		;
	atomic_store(&s->pid, (uint32_t) child_self());
	atomic_store(&s->kind, (uint32_t) kind);
	atomic_store(&s->state, PROC_LIVE);
	my_slot_no = i;
	my_slot = s;
}

static void
clear_pins(ProcSlot *s)
{
	atomic_store(&s->pin_epoch, PROC_NO_PIN);
	atomic_store(&s->pin_version, PROC_NO_PIN);
	atomic_store(&s->kept_version, PROC_NO_PIN);
}

void
procslot_end_client(void)
{
	KV_ASSERT(my_slot != NULL);
	KV_ASSERT(atomic_load(&my_slot->critical) == 0);
	clear_pins(my_slot);
}

void
procslot_detach(void)
{
	procslot_end_client();
	my_slot = NULL;
	my_slot_no = -1;
}

bool
procslot_was_critical(int i)
{
	return atomic_load(&procslot_get(i)->critical) != 0;
}

void
procslot_mark_dead(int i)
{
	atomic_store(&procslot_get(i)->state, PROC_DEAD);
	atomic_fetch_add(&table->deaths, 1);
}

bool
procslot_is_free(int i)
{
	return atomic_load(&procslot_get(i)->state) == PROC_FREE;
}

int
procslot_high_water(void)
{
	return atomic_load(&table->high_water);
}

int
procslot_reap(void (*cleared)(int slot))
{
	uint32_t deaths = atomic_load(&table->deaths);
	int reaped = 0;

	/* A thousand slots are looked at only if there is one to find: whoever waits for answers waits for this, too. */
	if (atomic_exchange(&table->deaths_seen, deaths) == deaths)
		return 0;
	/* All slots, not only those below high_water: one whose child died before it attached is there too. */
	for (int i = 0; i < table_count; i++) {
		ProcSlot *s = &table->slots[i];

		if (atomic_load_explicit(&s->state, memory_order_acquire) != PROC_DEAD)
			continue;
		if (cleared != NULL)
			cleared(i);
		clear_pins(s);
		atomic_store(&s->sleeping, 0);
		atomic_store(&s->piped, 0);
		atomic_store(&s->awaits_change, 0);
		atomic_store(&s->files_seen, 0);
		atomic_store(&s->critical, 0);
		atomic_store(&s->pid, 0);
		atomic_store(&duties[i], DUTY_NONE);
		atomic_fetch_add(&s->generation, 1);
		atomic_store(&s->state, PROC_FREE);
		reaped++;
	}
	/* The dead may have eaten a wake-up that was meant to be passed on (rule P2). */
	for (int i = 0, high = reaped > 0 ? procslot_high_water() : 0; i < high; i++)
		if (atomic_load(&table->slots[i].awaits_change) == 0)
			procslot_wake(i);
	return reaped;
}

void
procslot_ask_interrupt(int i)
{
	atomic_store(&procslot_get(i)->wants_interrupt, 1);
}

bool
procslot_take_interrupt(int i)
{
	_Atomic uint32_t *wanted = &procslot_get(i)->wants_interrupt;

	return atomic_load(wanted) != 0 && atomic_exchange(wanted, 0) != 0;
}

void
procslot_set_duty(ProcDuty duty)
{
	atomic_store(&duties[my_slot_no], (uint8_t) duty);
	if (duty == DUTY_SERVING)
		procslot_count_client();
}

void
procslot_count_client(void)
{
	atomic_fetch_add_explicit(&table->clients, 1, memory_order_relaxed);
}

uint32_t
procslot_clients_taken(void)
{
	return atomic_load_explicit(&table->clients, memory_order_relaxed);
}

ProcDuty
procslot_duty(int i)
{
	return (ProcDuty) atomic_load(&duties[i]);
}

int
procslot_count_duty(ProcDuty duty)
{
	int n = 0;

	for (int i = PROC_AUX_COUNT, high = procslot_high_water(); i < high; i++)
		n += atomic_load_explicit(&duties[i], memory_order_relaxed) == (uint8_t) duty;
	return n;
}

/* The postmaster measures how long it sees the same number: nobody else needs a clock. */
static void
next_stay(void)
{
	uint64_t stay = atomic_load_explicit(&my_slot->critical_stay, memory_order_relaxed);

	atomic_store_explicit(&my_slot->critical_stay, stay + 1, memory_order_relaxed);
}

void
procslot_expect_clients(int n)
{
	uint64_t until = clock_mono_ns() / 1000000 + EXPECTED_MS;

	KV_ASSERT(n >= 0 && n < 1 << EXPECTED_BITS);
	atomic_store(&table->expected, until << EXPECTED_BITS | (uint64_t) n);
}

int
procslot_expected_clients(void)
{
	uint64_t e = atomic_load(&table->expected);

	return e != 0 && clock_mono_ns() / 1000000 < e >> EXPECTED_BITS ? (int) (e & ((1 << EXPECTED_BITS) - 1)) : 0;
}

void
critical_enter(void)
{
	if (my_slot == NULL) {
		slotless_depth++;
		return;
	}

	uint32_t depth = atomic_load_explicit(&my_slot->critical, memory_order_relaxed);

	if (depth == 0)
		next_stay();
	atomic_store_explicit(&my_slot->critical, depth + 1, memory_order_release);
	atomic_signal_fence(memory_order_seq_cst);
}

void
critical_leave(void)
{
	atomic_signal_fence(memory_order_seq_cst);
	if (my_slot == NULL) {
		KV_ASSERT(slotless_depth > 0);
		slotless_depth--;
		return;
	}

	uint32_t depth = atomic_load_explicit(&my_slot->critical, memory_order_relaxed);

	KV_ASSERT(depth > 0);
	atomic_store_explicit(&my_slot->critical, depth - 1, memory_order_release);
}

void
critical_progress(void)
{
	if (my_slot != NULL)
		next_stay();
}

void
critical_sync_begin(void)
{
	if (my_slot != NULL)
		atomic_store_explicit(&my_slot->syncing, 1, memory_order_relaxed);
}

void
critical_sync_end(void)
{
	critical_progress(); /* before the shorter limit counts again */
	if (my_slot != NULL)
		atomic_store_explicit(&my_slot->syncing, 0, memory_order_release);
}

uint32_t
procslot_prepare_sleep(void)
{
	uint32_t token = atomic_load(&my_slot->wake);

	atomic_store(&my_slot->sleeping, 1);
	atomic_thread_fence(memory_order_seq_cst);
	return token;
}

void
procslot_cancel_sleep(void)
{
	atomic_store_explicit(&my_slot->sleeping, 0, memory_order_release);
}

static int
my_pipe(void)
{
	return wake_pipes[atomic_load_explicit(&my_slot->piped, memory_order_relaxed) - 1][0];
}

static void
drain_pipe(void)
{
	char bytes[64];

	while (child_pipe_get(my_pipe(), bytes, sizeof bytes) == (int) sizeof bytes)
		;
}

/* Who is woken by the pipe is woken by nothing else: also where it waits for no sockets. */
static void
sleep_on_pipe(uint32_t token, uint64_t timeout_us)
{
	bool readable = false;

	if (atomic_load(&my_slot->wake) == token)
		child_poll(&(int){ my_pipe() }, &readable, 1, (int) ((timeout_us + 999) / 1000));
	if (readable)
		drain_pipe();
}

void
procslot_sleep(uint32_t token, uint64_t timeout_us)
{
	child_end_if_orphaned();
	procslot_note_sleep();
	/* Again: what was called since prepare may have slept itself. A wake since prepare shows in the token. */
	atomic_store(&my_slot->sleeping, 1);
	atomic_thread_fence(memory_order_seq_cst);
	if (timeout_us > SLEEP_MAX_US)
		timeout_us = SLEEP_MAX_US;
	stopwatch_wait();
	if (!atomic_load_explicit(&my_slot->piped, memory_order_relaxed))
		park(&my_slot->wake, token, timeout_us);
	else
		sleep_on_pipe(token, timeout_us);
	stopwatch_waited(SPENT_OTHER);
	procslot_cancel_sleep();
}

static void
wake_sleeper(ProcSlot *s)
{
	uint32_t piped = atomic_load_explicit(&s->piped, memory_order_relaxed);

	if (piped != 0) {
		child_pipe_put(wake_pipes[piped - 1][1], 'w');
		return;
	}
	/*
	 * The `sleeping` that was taken away may be that of a sleep which is just beginning, with a token that includes
	 * this wake. That sleep must not happen, because no later waker would see it.
	 */
	atomic_fetch_add(&s->wake, 1);
	unpark(&s->wake, 1);
}

/*
 * Only the first of several wakers pays for the system call: it takes `sleeping` away. The others may
 * leave, because the owner raises `sleeping` again (and looks at the condition after it) before its next
 * sleep.
 */
void
procslot_wake(int i)
{
	ProcSlot *s = &table->slots[i];

	atomic_fetch_add(&s->wake, 1);
	atomic_thread_fence(memory_order_seq_cst);
	if (atomic_load_explicit(&s->sleeping, memory_order_relaxed) != 0 && atomic_exchange(&s->sleeping, 0) != 0)
		wake_sleeper(s);
}

/* ---- sleeping in poll() */

Status
procslot_make_pipes(int n)
{
	KV_ASSERT(n <= PROC_PIPES_MAX);
	for (; npipes < n; npipes++)
		KV_TRY(child_pipe(wake_pipes[npipes]));
	return ST_OK;
}

int
procslot_use_pipe(int pipe)
{
	KV_ASSERT(pipe < npipes && my_slot != NULL);
	atomic_store(&my_slot->piped, (uint32_t) pipe + 1);
	return my_pipe();
}

void
procslot_forbid_sleep(_Atomic uint64_t *counter)
{
	forbidden_sleeps = counter;
}

bool
procslot_may_sleep(void)
{
	return forbidden_sleeps == NULL;
}

void
procslot_note_sleep(void)
{
	if (forbidden_sleeps == NULL)
		return;
	atomic_fetch_add(forbidden_sleeps, 1);
	KV_ASSERT(!shortcut_hook.strict);
}

bool
procslot_prepare_pipe_sleep(const uint32_t *seen)
{
	/* The token is read before `sleeping` is raised. A waker between the two writes nothing to the pipe. */
	(void) procslot_prepare_sleep();
	return atomic_load(&my_slot->wake) == *seen;
}

void
procslot_end_pipe_sleep(uint32_t *seen, bool readable)
{
	procslot_cancel_sleep();
	if (readable)
		drain_pipe();
	*seen = atomic_load(&my_slot->wake);
}
