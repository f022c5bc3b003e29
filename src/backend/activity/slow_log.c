/*
 * slow_log.c - stores the log of slow requests, and the samples for Redis' LATENCY, in shared memory. Backends run it.
 *
 * Many processes serve requests, and an operator asks any one of them for the slow requests of all. So the newest
 * entries are in a shared ring. It has no lock, which a killed or stopped process could keep. A writer takes the next
 * id and fills that id's position in the ring, and readers skip an entry whose checksum is wrong. So the ring needs no
 * clearing either.
 */
#include "backend/slow_log.h"

#include "backend/monitor.h"
#include "common/config.h"
#include "common/hash.h"

typedef struct Slot {
	uint64_t checksum;
	SlowEntry entry;
} Slot;

typedef struct Event {
	/* The number of samples that were ever begun. */
	_Atomic uint64_t count;
	/* The samples. Each is second << 32 | ms, or 0 if it is unused. */
	_Atomic uint64_t sample[LATENCY_SAMPLES];
	_Atomic uint64_t max_ms;
} Event;

/* Any backend writes any field but `seed`. */
typedef struct Shared {
	/* The limit for slow requests, to which slow_limit points. */
	_Alignas(64) _Atomic uint64_t limit;
	_Alignas(64) _Atomic uint64_t next_id;
	/* The id of the first entry that still counts. Earlier entries are forgotten. */
	_Atomic uint64_t first_id;
	/* The seed of the checksums, which differs after each start. */
	uint64_t seed;
	Event event[LATENCY_EVENTS];
	Slot slots[SLOW_LOG_MAX];
} Shared;

static Shared *shared;
static const _Atomic uint64_t never = UINT64_MAX;
CLIENT_STATE const _Atomic uint64_t *slow_limit = &never;

size_t
slow_shmem_size(void)
{
	return sizeof(Shared) + monitor_shmem_size();
}

void
slow_shmem_init(void *mem)
{
	shared = memset(mem, 0, offsetof(Shared, slots));
	shared->seed = clock_mono_ns();
	slow_limit = &shared->limit;
	ticks_calibrate();
	monitor_shmem_init(shared + 1);
	slow_review_limit();
}

static void
raise_to(_Atomic uint64_t *word, uint64_t value)
{
	uint64_t there = atomic_load(word);

	while (there < value && !atomic_compare_exchange_weak(word, &there, value))
		continue;
}

/* Forgets the entries beyond slow_log_length. They stay forgotten if that setting is raised later. */
static void
trim_entries(void)
{
	uint64_t next = atomic_load(&shared->next_id), length = (uint64_t) config.slow_log_length;

	if (next > length)
		raise_to(&shared->first_id, next - length);
}

void
slow_review_limit(void)
{
	uint64_t limit = UINT64_MAX;

	if (config.latency_event_time > 0)
		limit = ticks_of_us((uint64_t) config.latency_event_time * 1000);
	if (config.slow_request_us >= 0 && ticks_of_us((uint64_t) config.slow_request_us) < limit)
		limit = ticks_of_us((uint64_t) config.slow_request_us);
	if (monitor_is_on())
		limit = 0;
	if (atomic_load(&shared->limit) == limit)
		return;
	atomic_store(&shared->limit, limit);
	/* A MONITOR has begun meanwhile. */
	if (limit != 0 && monitor_is_on())
		atomic_store(&shared->limit, 0);
}

/* ---- the log */

const char *
spent_name(SpentKind kind)
{
	static const char *const names[] = { [SPENT_CPU] = "cpu",
										 [SPENT_DISK] = "disk",
										 [SPENT_SYNC] = "sync",
										 [SPENT_CONFLICTS] = "conflicts",
										 [SPENT_OTHER] = "other" };

	return names[kind];
}

void
slow_log_add(SlowEntry *e)
{
	Slot *p;

	e->id = atomic_fetch_add(&shared->next_id, 1);
	p = &shared->slots[e->id % SLOW_LOG_MAX];
	memcpy(&p->entry, e, sizeof *e);
	p->checksum = hash64(e, sizeof *e, shared->seed);
	trim_entries();
}

Status
slow_log_read(size_t most, SlowEntryArray *entries)
{
	uint64_t id = atomic_load(&shared->next_id);

	trim_entries();
	for (uint64_t first = atomic_load(&shared->first_id); id > first && most > 0; id--) {
		Slot p;

		memcpy(&p, &shared->slots[(id - 1) % SLOW_LOG_MAX], sizeof p);
		if (p.entry.id != id - 1 || p.checksum != hash64(&p.entry, sizeof p.entry, shared->seed))
			continue;
		KV_TRY(buf_append(&entries->buf, &p.entry, sizeof p.entry));
		most--;
	}
	return ST_OK;
}

void
slow_log_reset(void)
{
	raise_to(&shared->first_id, atomic_load(&shared->next_id));
}

/* ---- latency events */

const char *
latency_event_name(int event)
{
	return event == LATENCY_EVENT_COMMAND ? "command" : spent_name((SpentKind) event);
}

static void
add_sample(Event *v, uint64_t second, uint64_t ms)
{
	uint64_t count = atomic_load(&v->count);

	if (ms > UINT32_MAX)
		ms = UINT32_MAX;
	/* If another process begins a sample at the same moment, this one joins it. */
	if ((count == 0 || atomic_load(&v->sample[(count - 1) % LATENCY_SAMPLES]) >> 32 < second) &&
		atomic_compare_exchange_strong(&v->count, &count, count + 1))
		count++;
	raise_to(&v->sample[(count - 1) % LATENCY_SAMPLES], second << 32 | ms);
	raise_to(&v->max_ms, ms);
}

void
latency_events_add(const SlowEntry *e)
{
	for (int i = 0; i < LATENCY_EVENTS && config.latency_event_time > 0; i++) {
		uint64_t ms = (i == LATENCY_EVENT_COMMAND ? e->total_us : e->us[i]) / 1000;

		if (ms >= (uint64_t) config.latency_event_time)
			add_sample(&shared->event[i], e->time_ms / 1000, ms);
	}
}

void
latency_event_read(int event, LatencyHistory *out)
{
	const Event *v = &shared->event[event];
	uint64_t count = atomic_load(&v->count);

	out->n = 0;
	out->max_ms = (uint32_t) atomic_load(&v->max_ms);
	for (uint64_t i = count > LATENCY_SAMPLES ? count - LATENCY_SAMPLES : 0; i < count; i++) {
		uint64_t sample = atomic_load(&v->sample[i % LATENCY_SAMPLES]);
		uint32_t second = (uint32_t) (sample >> 32), ms = (uint32_t) sample;
		bool same = out->n > 0 && out->sample[out->n - 1].second >= second;

		if (sample == 0 || (same && out->sample[out->n - 1].ms >= ms))
			continue;
		if (!same)
			out->sample[out->n++].second = second;
		out->sample[out->n - 1].ms = ms;
	}
}

bool
latency_event_reset(int event)
{
	Event *v = &shared->event[event];

	for (size_t i = 0; i < LATENCY_SAMPLES; i++)
		atomic_store(&v->sample[i], 0);
	return atomic_exchange(&v->max_ms, 0) != 0;
}
