/*
 * idle_readers.c - wakes idle processes that hold deleted files open, when their space is needed.
 *
 * The space of a deleted file returns only when the last process has closed it. A process closes such files when it
 * next reads, or when a wait ends, which can take as long as client_timeout. A compaction may replace all files in that
 * time, and would fill a well-filled disk. So the compaction worker wakes those processes whenever it has removed a
 * noticeable part of the spare space. On a roomy disk that is rare.
 *
 * The files are not truncated instead, as those of the log are, because backups may have hard links to them.
 */
#include "ipc/childsig.h"
#include "ipc/procslot.h"
#include "kvstore_internal.h"
#include "port/clock.h"
#include "storage/wait.h"

/* Idle processes may hold this part of the space that is left until writes are refused. */
#define HELD_PART 16
/* A signal is lost if it comes just before the wait begins, so it is repeated a few times. */
#define ROUNDS 3
#define ROUND_MS 50

static void
wake_holders(const Version *v)
{
	bool interrupts = false;

	for (int i = 0, n = procslot_high_water(); i < n; i++) {
		if (i == my_slot_no || !lsm_may_hold_dropped(i, v))
			continue;
		if (i < PROC_AUX_COUNT) {
			procslot_wake(i);
		} else if (atomic_load(&procslot_get(i)->awaits_change) != 0) {
			wait_poke(i);
		} else {
			procslot_ask_interrupt(i);
			interrupts = true;
		}
	}
	if (interrupts)
		child_report(REPORT_INTERRUPT);
}

void
idle_readers_wake(const Version *v)
{
	static uint64_t removed_before, next_round_ms;
	static int rounds_left;
	uint64_t removed = lsm_removed_bytes();

	if (removed != removed_before &&
		(int64_t) (removed - removed_before) > space_planned_room(ROOM_WRITES) / HELD_PART) {
		removed_before = removed;
		rounds_left = ROUNDS;
		next_round_ms = 0;
	}
	if (rounds_left == 0 || clock_mono_ms() < next_round_ms)
		return;
	rounds_left--;
	next_round_ms = clock_mono_ms() + ROUND_MS;
	wake_holders(v);
}
