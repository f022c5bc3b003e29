/*
 * troubles.c - detects lasting problems among shards: a silent shard, repeated failures of the mapper, a stuck move.
 *
 * The mapper is the background process that keeps the shard map up to date. It retries what fails, so an operator has
 * to be told when that does not help. A *finding* is such a problem, as kvctl doctor shows it.
 *
 * An election or a restart takes some seconds, so a problem has to last 15 seconds to become a finding (findings.c).
 * The exception is a shard that was replaced. The coordinator shard probes a silent shard after about 3 seconds, and
 * reports at once if another server answers at its address.
 */
#include <stdio.h>

#include "mapper_internal.h"

#include "ipc/move_progress.h"
#include "ipc/shard_trouble.h"
#include "shard/names.h"

#define LASTS_NS (15 * SECOND_NS)
/* The coordinator probes a shard that has been silent this much longer than the pause between two reports. */
#define PROBE_AFTER_NS (3 * SECOND_NS)
/* The longest pause between two reports grows by this much for each shard of the map. */
#define PAUSE_SHARD_NS UINT64_C(8000000)
/* A probe of a dead machine is slow, so the next probe waits this many times as long as the last one took. */
#define PROBE_REST 10
/* A problem counts as over after this long without it, because some work is not tried in each iteration. */
#define MENDED_NS (2 * SECOND_NS)

/* When a problem was first and last seen. Both times are 0 while there is no problem. */
typedef struct Lasting {
	uint64_t since_ns, last_ns;
} Lasting;

static Lasting failing, stuck;
/* The mapper has failed since the last call of troubles_watch(). */
static bool has_failed;
static char failure[FINDING_TEXT];
/* When each shard last reported, by its id. It is 0 if this leader has not begun to watch that shard. */
static uint64_t heard_ns[SHARD_ID_MAX + 1];
/* Marks the shards at whose address another server has answered since their last report. */
static bool is_replaced[SHARD_ID_MAX + 1];
static uint16_t highest_watched;

static bool
lasts(Lasting *l, bool is_so, uint64_t now)
{
	if (is_so)
		*l = (Lasting){ l->since_ns != 0 ? l->since_ns : now, now };
	else if (now - l->last_ns > MENDED_NS)
		*l = (Lasting){ 0 };
	return l->last_ns - l->since_ns > LASTS_NS;
}

void
troubles_record_failure(const char *what, const char *why)
{
	has_failed = true;
	(void) snprintf(failure, sizeof failure, "%.60s: %.250s", what, why);
}

static void
watch_move(uint64_t now)
{
	char text[FINDING_TEXT] = "";
	MoveProgress p;
	bool is_stuck;

	move_progress(&p);
	/* A wait for the copy of a lost range is reported separately. */
	is_stuck = p.trouble != MOVE_NO_TROUBLE && p.trouble != MOVE_PACED && p.trouble != MOVE_RANGES &&
			   p.trouble != MOVE_NO_COPY;
	if (lasts(&stuck, is_stuck, now) && is_stuck)
		(void) snprintf(text, sizeof text, "move %llu makes no progress: %s", (unsigned long long) p.move,
						move_trouble_text(p.trouble));
	shard_trouble_set(SHARD_TROUBLE_MOVE, text);
}

/*
 * Asks one node of the silent shard s whether another server has replaced it. `rotation` selects the node, so that each
 * is asked in turn.
 */
static void
probe(const Coordinator *h, const ShardInfo *s, size_t rotation)
{
	Slice rest = s->addresses, one;
	size_t nodes = 0;

	while (shard_next_address(&rest, &one))
		nodes++;
	rest = s->addresses;
	for (size_t i = 0; nodes > 0 && i <= rotation % nodes; i++)
		(void) shard_next_address(&rest, &one);
	is_replaced[s->id] = nodes > 0 && status_is_of_other(one, s->name);
	if (is_replaced[s->id])
		report_to_plain_server(h, one);
}

/*
 * Writes a problem to `text` if a shard is silent or was replaced. Returns true if the text is about a replaced shard.
 */
static bool
watch_shards(const Coordinator *h, uint64_t now, char text[FINDING_TEXT])
{
	static uint64_t next_probe_ns;
	static size_t rotation;
	size_t n, silent = 0, first = rotation;
	const ShardInfo *s = shard_map_shards(&h->map, &n), *chosen = NULL;
	uint64_t pause_ns = PAUSE_SHARD_NS * n;

	for (size_t k = 1; k < n; k++) {
		const ShardInfo *one = &s[1 + (first + k) % (n - 1)];
		uint64_t silence_ns;

		if (shard_trouble_take_report(one->id) || heard_ns[one->id] == 0) {
			heard_ns[one->id] = now;
			is_replaced[one->id] = false;
			highest_watched = one->id > highest_watched ? one->id : highest_watched;
		}
		silence_ns = now - heard_ns[one->id];
		if (silence_ns < pause_ns + PROBE_AFTER_NS || !coordinator_shard(h, one->id)->founded)
			continue;
		if (now >= next_probe_ns) {
			probe(h, one, rotation++ / (n - 1));
			next_probe_ns = now + SECOND_NS + PROBE_REST * (clock_mono_ns() - now);
		}
		if (!is_replaced[one->id] && silence_ns < pause_ns + LASTS_NS)
			continue;
		silent++;
		if (chosen == NULL || one < chosen)
			chosen = one;
	}
	if (chosen != NULL)
		(void) snprintf(text, FINDING_TEXT, "shard %.*s %s%s", (int) chosen->name.len,
						(const char *) chosen->name.data,
						is_replaced[chosen->id] ? CHECKLIST_REPLACED : CHECKLIST_SILENT,
						silent > 1 ? ". Further shards are missing" : "");
	return chosen != NULL && is_replaced[chosen->id];
}

void
troubles_watch(bool leads)
{
	char text[FINDING_TEXT] = "";
	uint64_t version, now = clock_mono_ns();
	bool is_other = false;
	Coordinator h = { 0 };

	if (!leads)
		failing = (Lasting){ 0 };
	shard_trouble_set(SHARD_TROUBLE_MAPPER, lasts(&failing, has_failed && leads, now) ? failure : "");
	has_failed = false;
	watch_move(now);
	/* A map that cannot be read makes the mapper's iteration fail, which is reported separately. */
	if (leads && claim_serves() == ST_OK && map_load(&h, &version) == ST_OK && map_is_coordinator(&h)) {
		is_other = watch_shards(&h, now, text);
	} else {
		for (; highest_watched > 0; highest_watched--)
			heard_ns[highest_watched] = 0;
	}
	shard_trouble_set(SHARD_TROUBLE_OTHER, is_other ? text : "");
	shard_trouble_set(SHARD_TROUBLE_SILENT, is_other ? "" : text);
	coordinator_free(&h);
}
