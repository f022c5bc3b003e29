/*
 * value_collect.c - collects the dead values of value files, one step at a time.
 *
 * Only the compaction worker runs this. value_pick.c makes the choices, and this file remembers the batch that is
 * under way. Each step is an ordinary compaction, which rewrites tables in their own level. So nothing of this state
 * has to survive a crash: the files of an interrupted batch are then the deadest ones, and are chosen again.
 */
#include "common/integer.h"
#include "value_choice.h"

/*
 * A choice that found no batch is repeated for the same Version only if the room has grown by about 1/MORE_ROOM_PART.
 */
#define MORE_ROOM_PART 8

static struct {
	GcBatch batch;
	/* Why the batch was chosen. This is GC_NONE if the last choice found none. */
	GcNeed need;
	/* The bytes of values that have been copied for the batch. */
	uint64_t copied;
	/* The bytes that collection has written since the last other compaction, and what that one wrote. */
	uint64_t written, others_written;
	/* The counter of all compactions' output after the last step. */
	uint64_t bytes_out;
	/* The circumstances of the last choice that found no batch. */
	uint64_t failed_version, failed_room, failed_below_id;
	GcNeed failed_need;
} gc;

void
value_collect_reset(void)
{
	gc_batch_free(&gc.batch);
	memset(&gc, 0, sizeof gc);
	gc.bytes_out = atomic_load(&lsm_shared->bytes_out);
}

uint64_t
lsm_collecting_bytes(void)
{
	return gc.copied;
}

static void
end_batch(void)
{
	buf_clear(&gc.batch.files.buf);
	gc.copied = 0;
}

/*
 * Returns true if the garbage collection of value files runs before the next compaction. The two share the worker by
 * the bytes that they write, so that neither starves.
 */
static bool
goes_before_compaction(GcNeed need)
{
	uint64_t bytes_out = atomic_load(&lsm_shared->bytes_out);
	uint64_t priority = max_u64(gc_priority(need), gc.batch.files.buf.len > 0);

	if (bytes_out != gc.bytes_out) {
		uint64_t allowed = gc.others_written * priority;

		/* A step that wrote more than it was allowed to is made up for. */
		gc.written -= min_u64(gc.written, allowed);
		gc.others_written = bytes_out - gc.bytes_out;
		gc.bytes_out = bytes_out;
	}
	return priority > 0 && gc.written / priority < gc.others_written;
}

static Status
choose_batch(const PickConfig *c, const Version *v, GcNeed need, uint64_t room, uint64_t below_id)
{
	gc.need = GC_NONE;
	if (need == GC_NONE || (v->number == gc.failed_version && need == gc.failed_need &&
							below_id == gc.failed_below_id && room - room / MORE_ROOM_PART <= gc.failed_room))
		return ST_OK;
	KV_TRY(gc_choose_batch(c, v, need, room, below_id, &gc.batch));
	if (gc.batch.files.buf.len > 0) {
		gc.need = need;
		return ST_OK;
	}
	gc.failed_version = v->number;
	gc.failed_need = need;
	gc.failed_room = room;
	gc.failed_below_id = below_id;
	return ST_OK;
}

static Status
run_step(const Pick *p, const LsmCompactOptions *opt, bool others_wait)
{
	uint64_t bytes_out = atomic_load(&lsm_shared->bytes_out),
			 relocated = atomic_load(&lsm_shared->relocated_bytes);
	Status st = compact_run(p, opt, false);
	uint64_t written = atomic_load(&lsm_shared->bytes_out) - bytes_out;

	gc.bytes_out += written;
	gc.written = others_wait ? gc.written + written : 0;
	gc.copied += atomic_load(&lsm_shared->relocated_bytes) - relocated;
	if (st == ST_NO_SPACE)
		end_batch();
	return st;
}

Status
lsm_collect_values(const LsmCompactOptions *opt, bool others_wait, Version **out)
{
	const Version *v = lsm_writer.current;
	PickConfig c = pick_config();
	GcNeed need = gc_need(&c, v, &opt->space, gc.need);
	uint64_t room = opt->room != 0 ? opt->room : UINT64_MAX;
	uint64_t below_id = gc_collectable_below(v, &opt->space);
	Pick p;

	*out = NULL;
	if (below_id == 0)
		end_batch();
	if (others_wait && !goes_before_compaction(need))
		return ST_OK;
	p = gc_next_step(&c, v, &gc.batch, room);
	if (!p.any) {
		end_batch();
		KV_TRY(choose_batch(&c, v, need, room, below_id));
		p = gc_next_step(&c, v, &gc.batch, room);
	}
	if (!p.any)
		return ST_OK;
	KV_TRY(run_step(&p, opt, others_wait));
	*out = lsm_writer.current;
	/* The files of a finished batch are about to go, so their copies no longer take extra space. */
	if (!gc_next_step(&c, lsm_writer.current, &gc.batch, UINT64_MAX).any)
		end_batch();
	return ST_OK;
}
