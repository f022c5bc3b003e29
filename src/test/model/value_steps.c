/*
 * value_steps.c - cuts the engine off inside the compactions that copy large values.
 *
 * Compactions sort or collect values only in some states of the store, so cuts at random calls hardly ever hit them.
 * Here some cuts are aimed at them. They are also counted, and `kvmodel power` fails if one kind of step gets none.
 */
#include "../../storage/lsm/lsm_internal.h"
#include "faultfs.h"
#include "model.h"

/* A small step makes fewer calls than this, up to the removal of its old files. */
#define STEP_CALLS 30

/* The compaction under way, or NULL. */
static const ValueGc *running;
static bool is_collecting;

/* The cut that waits for its step. Its on_cut is NULL if there is none. */
static FaultPlan aimed;
static bool aims_at_collection;

void
value_steps_aim(Prng *g, void (*on_cut)(void))
{
	aims_at_collection = prng_below(g, 4) != 0;
	aimed = (FaultPlan){
		.calls = FAULT_CHANGES, .nth = 1 + prng_below(g, STEP_CALLS), .kind = FAULT_CUT, .on_cut = on_cut
	};
}

__typeof__(value_gc_begin) __wrap_value_gc_begin, __real_value_gc_begin;
__typeof__(value_gc_free) __wrap_value_gc_free, __real_value_gc_free;

Status
__wrap_value_gc_begin(ValueGc *g, const Version *base, const Pick *p, const LsmSpace *space, uint64_t room,
					  Edit *edit)
{
	KV_TRY(__real_value_gc_begin(g, base, p, space, room, edit));
	running = g;
	is_collecting = p->collected != NULL;
	if (aimed.on_cut != NULL && g->fates.len > 0 && is_collecting == aims_at_collection) {
		fault_plan(&aimed);
		aimed.on_cut = NULL;
	}
	return ST_OK;
}

void
__wrap_value_gc_free(ValueGc *g)
{
	running = NULL;
	__real_value_gc_free(g);
}

void
value_steps_note_cut(void)
{
	if (running != NULL && running->relocated > 0)
		++*(is_collecting ? &world->cuts_collecting : &world->cuts_sorting);
}
