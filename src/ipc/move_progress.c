/*
 * move_progress.c - publishes in shared memory how far the move of a range to this shard has come.
 *
 * The *mover* process copies a range of keys from another shard, which can take long. Other processes report its
 * phase, its rate and what hinders it (ipc/move_progress.h). There is only one writer, so atomic fields do without a
 * lock.
 */
#include "ipc/move_progress.h"

#include <stdatomic.h>

#include "port/clock.h"

#define RATE_PART 4 /* Each new second counts for a quarter of the average rate. */

/* The shared form of MoveProgress. Only the mover writes it. */
typedef struct Shared {
	_Atomic uint64_t move, since_ms, phase_ns, bytes, rate;
	_Atomic uint32_t source, phase, trouble;
} Shared;

static Shared *sh;

/* The start of the second for which the copy rate is being measured, and its bytes so far. */
static uint64_t second_ns, second_bytes;

size_t
move_progress_shmem_size(void)
{
	return sizeof(Shared);
}

void
move_progress_shmem_init(void *mem)
{
	sh = mem;
	*sh = (Shared){ 0 };
}

void
move_progress(MoveProgress *out)
{
	*out = (MoveProgress){ .move = atomic_load(&sh->move),
						   .source = (uint16_t) atomic_load(&sh->source),
						   .phase = (MovePhase) atomic_load(&sh->phase),
						   .phase_ns = atomic_load(&sh->phase_ns),
						   .trouble = (MoveTrouble) atomic_load(&sh->trouble),
						   .since_ms = atomic_load(&sh->since_ms),
						   .bytes = atomic_load(&sh->bytes),
						   .rate = atomic_load(&sh->rate) };
}

const char *
move_phase_name(MovePhase phase)
{
	static const char *const names[MOVE_PHASES] = {
		[MOVE_NONE] = "",           [MOVE_BEGINS] = "begins",     [MOVE_COPIES] = "copies",
		[MOVE_FOLLOWS] = "follows", [MOVE_SWITCHES] = "switches", [MOVE_RESTS] = "paused"
	};

	return phase < MOVE_PHASES ? names[phase] : "";
}

const char *
move_trouble_text(MoveTrouble trouble)
{
	static const char *const texts[MOVE_TROUBLES] = {
		[MOVE_NO_TROUBLE] = "",
		[MOVE_NO_SOURCE] = "the source shard cannot be reached, or refuses",
		[MOVE_NO_LOG] = "this shard cannot write",
		[MOVE_TOO_FAST] = "more is written to the range than can be copied, even slowed down: trying again",
		[MOVE_NO_ROOM] = "the disk of the target shard is nearly full",
		[MOVE_CLOCKS] = "the clocks of the two shards differ by more than a second",
		[MOVE_PACED] = "writes to the range are slowed down, as more is written than can be copied",
		[MOVE_RANGES] = "the target shard is still working on range deletions",
		[MOVE_NO_BASES] = "the target shard has taken too many moves: cancel, and replace it with a new one",
		[MOVE_KEPT] =
			"a standby or follower of the source shard lacks the range: let it catch up, or remove it",
		[MOVE_NO_COPY] = "this shard waits for another one that may have a copy of the range"
	};

	return trouble < MOVE_TROUBLES ? texts[trouble] : "";
}

void
move_progress_begin(uint64_t move, uint16_t source)
{
	/* Reset the counters only for a new move. For the same move they continue. */
	if (atomic_load(&sh->move) != move) {
		atomic_store(&sh->source, source);
		atomic_store(&sh->since_ms, clock_wall_ms());
		atomic_store(&sh->bytes, 0);
		atomic_store(&sh->rate, 0);
		atomic_store(&sh->trouble, MOVE_NO_TROUBLE);
		atomic_store(&sh->move, move);
	}
	move_progress_phase(MOVE_BEGINS);
	second_ns = clock_mono_ns();
	second_bytes = 0;
}

void
move_progress_phase(MovePhase phase)
{
	if (atomic_load(&sh->phase) != (uint32_t) phase)
		/* This comes first, so a reader of the new phase sees its time. */
		atomic_store(&sh->phase_ns, clock_mono_ns());
	atomic_store(&sh->phase, phase);
}

void
move_progress_trouble(MoveTrouble trouble)
{
	atomic_store(&sh->trouble, trouble);
}

void
move_progress_copied(uint64_t bytes)
{
	uint64_t now = clock_mono_ns(), rate = atomic_load(&sh->rate);

	atomic_fetch_add(&sh->bytes, bytes);
	second_bytes += bytes;
	if (now - second_ns < SECOND_NS)
		return;
	second_bytes = second_bytes * SECOND_NS / (now - second_ns);
	atomic_store(&sh->rate, rate == 0 ? second_bytes : rate - rate / RATE_PART + second_bytes / RATE_PART);
	second_ns = now;
	second_bytes = 0;
}

void
move_progress_end(void)
{
	atomic_store(&sh->phase, MOVE_NONE);
	atomic_store(&sh->trouble, MOVE_NO_TROUBLE);
	atomic_store(&sh->move, 0);
}
