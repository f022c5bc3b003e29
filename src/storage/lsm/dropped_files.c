/*
 * dropped_files.c - tells each process which of its open files the list of tables has dropped.
 *
 * The space of a deleted file returns only when the last process has closed it. A process may have tens of thousands
 * of files open, and must not check them all after each flush. So the compaction worker appends the numbers of dropped
 * files to a ring in shared memory, and each process reads on from where it was. A process that has fallen behind by
 * more than the ring checks all its files.
 */
#include "common/process_local.h"
#include "ipc/procslot.h"
#include "lsm_internal.h"

/* This process has closed the files that were dropped before this position of the ring. */
static CLIENT_STATE PROCESS_LOCAL uint64_t closed_until;
/* This process has read since it last met dropped files outside a read. */
static CLIENT_STATE PROCESS_LOCAL bool has_read;

/*
 * Appends a file's number to the ring. The position moves first, so a reader that has met an overwritten entry sees
 * that afterwards.
 */
static void
append(uint64_t number)
{
	uint64_t at = atomic_fetch_add(&lsm_shared->dropped_end, 1);

	atomic_store(&lsm_shared->dropped[at % DROPPED_RING], number);
}

void
dropped_files_record(const Version *before, Version *after)
{
	uint32_t kept = 0;

	for (uint32_t i = 0; i < before->nnumbers; i++) {
		while (kept < after->nnumbers && after->numbers[kept] < before->numbers[i])
			kept++;
		if (kept == after->nnumbers || after->numbers[kept] != before->numbers[i])
			append(before->numbers[i]);
	}
	kept = 0;
	for (uint32_t i = 0; i < before->nvalues; i++) {
		uint64_t id = before->values[i].file->info.file_id;

		while (kept < after->nvalues && after->values[kept].file->info.file_id < id)
			kept++;
		if (kept == after->nvalues || after->values[kept].file->info.file_id != id)
			append(id);
	}
	after->dropped_end = atomic_load(&lsm_shared->dropped_end);
}

static bool
is_listed(void *arg, uint64_t number)
{
	return lsm_version_has(*(const Version **) arg, number);
}

/* Closes the files in [from, to) of the ring. Returns false if the ring no longer has all these entries. */
static bool
close_from_ring(uint64_t from, uint64_t to)
{
	if (to - from > DROPPED_RING)
		return false;
	for (uint64_t at = from; at < to; at++)
		table_files_close(atomic_load(&lsm_shared->dropped[at % DROPPED_RING]));
	return atomic_load(&lsm_shared->dropped_end) - from <= DROPPED_RING;
}

/* ProcSlot.files_seen is closed_until + 1 from a read on, and 0 once the process is idle without open files. */
static void
publish(uint64_t files_seen)
{
	if (my_slot != NULL)
		atomic_store_explicit(&my_slot->files_seen, files_seen, memory_order_relaxed);
}

static void
catch_up(const Version *v)
{
	if (v->dropped_end == closed_until)
		return;
	if (table_files_open() > 0 && !close_from_ring(closed_until, v->dropped_end))
		table_files_sweep(is_listed, (void *) &v);
	closed_until = v->dropped_end;
}

void
lsm_close_dropped(const Version *v)
{
	catch_up(v);
	has_read = true;
	publish(closed_until + 1);
}

/* A process that stays idle closes all its files, so that it need not be woken after each compaction. */
void
lsm_close_while_idle(const Version *v)
{
	if (v->dropped_end != closed_until) {
		if (!has_read)
			table_files_close_all();
		has_read = false;
	}
	catch_up(v);
	publish(table_files_open() > 0 ? closed_until + 1 : 0);
}

bool
lsm_may_hold_files(void)
{
	return table_files_open() > 0 || (my_slot != NULL && atomic_load(&my_slot->files_seen) != 0);
}

bool
lsm_may_hold_dropped(int slot, const Version *v)
{
	uint64_t files_seen = atomic_load_explicit(&procslot_get(slot)->files_seen, memory_order_relaxed);

	return files_seen != 0 && files_seen <= v->dropped_end;
}
