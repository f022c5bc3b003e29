/*
 * resp_script_room.c - limits the space that stored Lua scripts take (resp_script_room.h). Runs in backends of the
 * leader.
 *
 * A program that puts its values into its scripts stores ever new texts. Once their sum reaches script_store_size, each
 * user has only a *reserve*, so that one such program does not make the scripts of all users fail.
 *
 * The sum is measured now and then, and new texts are added to it in between. It is only nearly right, because
 * transactions may fail or run again. Reserves begin again on a node that starts, and when there is room again.
 */
#include "resp_script_room.h"

#include <stdatomic.h>

#include "backend/script_texts.h"
#include "backend/share.h"
#include "common/config.h"
#include "common/elog.h"
#include "port/clock.h"
#include "resp_roster.h"

/*
 * Each text counts this many bytes more. With script_store_size, that keeps their number below
 * SCRIPT_TEXTS_COUNTED_MAX.
 */
#define TEXT_OVERHEAD 1024
#define RESERVE_PART 8
/* A measurement is used for this long, and longer for each text, so that measuring takes about 1 % of a processor. */
#define MEASURED_NS UINT64_C(100000000)
#define MEASURED_TEXT_NS UINT64_C(50000)
#define LOG_NS UINT64_C(60000000000)

/* The space that stored scripts take, in shared memory. Any backend writes any field. */
typedef struct ScriptRoom {
	_Alignas(64) _Atomic uint64_t used;
	/* When the next measurement is due, and when the next warning may be logged. */
	_Atomic uint64_t measure_ns, log_ns;
	_Atomic bool has_accounts;
	/* The bytes that each user has stored since script_store_size was used up. */
	_Atomic uint32_t account[SHARE_ACCOUNTS];
} ScriptRoom;

static ScriptRoom *room;

size_t
script_room_shmem_size(void)
{
	return sizeof *room;
}

void
script_room_shmem_init(void *mem)
{
	room = memset(mem, 0, sizeof *room);
}

void
script_room_measure_again(void)
{
	room->measure_ns = 0;
}

/* Returns true, for only one backend, if *due_ns has passed, and moves it interval_ns ahead. */
static bool
is_due(_Atomic uint64_t *due_ns, uint64_t interval_ns)
{
	uint64_t due = *due_ns, now = clock_mono_ns();

	return now >= due && atomic_compare_exchange_strong(due_ns, &due, now + interval_ns);
}

static Status
measure_scripts(Snapshot *s)
{
	ScriptTexts texts;

	KV_TRY(script_texts_measure(s, &texts));
	room->measure_ns = clock_mono_ns() + MEASURED_NS + texts.count * MEASURED_TEXT_NS;
	room->used = texts.bytes + texts.count * TEXT_OVERHEAD;
	if (room->used < (uint64_t) config.script_store_size / 2 && atomic_exchange(&room->has_accounts, false))
		for (size_t i = 0; i < SHARE_ACCOUNTS; i++)
			room->account[i] = 0;
	return ST_OK;
}

static Status
take_reserve(size_t bytes, bool for_good)
{
	_Atomic uint32_t *account = &room->account[share_account()];
	size_t reserve = (size_t) config.script_store_size / RESERVE_PART / (for_good ? 1 : 2);

	if (*account + bytes <= reserve) {
		*account += (uint32_t) bytes;
		room->has_accounts = true;
		return ST_OK;
	}
	if (is_due(&room->log_ns, LOG_NS))
		elog(LOG_LEVEL_WARNING,
			 "a script of the user \"%s\" was not stored, because the texts of scripts have used up "
			 "script_store_size: pass values as arguments, and remove the texts with SCRIPT FLUSH",
			 resp_user());
	return status_fail(ST_BAD_REQUEST, "the stored scripts have used up script_store_size, and this user its "
									   "reserve: remove them with SCRIPT FLUSH, or raise the setting");
}

Status
script_room_take(Snapshot *s, size_t bytes, bool for_good)
{
	bytes += TEXT_OVERHEAD;
	if (is_due(&room->measure_ns, MEASURED_NS))
		KV_TRY(measure_scripts(s));
	if (room->used >= (uint64_t) config.script_store_size)
		KV_TRY(take_reserve(bytes, for_good));
	room->used += bytes;
	return ST_OK;
}
