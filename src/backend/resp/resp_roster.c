/*
 * resp_roster.c - publishes the state of each Redis connection in shared memory (resp_roster.h).
 *
 * Commands such as CLIENT LIST and INFO report on connections that other processes serve. So each connection keeps a
 * client entry, with its database, subscriptions and the like, in its row of the shared table of connections (its
 * *seat*). This file also keeps each process's hits and misses, and the Lua functions that have been running for long.
 */
#include "resp_roster.h"

#include <stdatomic.h>
#include <stdlib.h>

#include "backend/attempt.h"
#include "backend/seat.h"
#include "common/hash.h"
#include "common/integer.h"
#include "ipc/procslot.h"
#include "resp_commands.h"
#include "launcher/resp_encodings.h"
#include "stats/resp_stats.h"
#include "pubsub/resp_subscribe.h"
#include "pubsub/resp_tracking.h"
#include "commands/resp_time.h"
#include "storage/wait.h"

_Static_assert(SEAT_SUBSCRIPTION_KINDS == SUBSCRIPTION_KINDS, "an entry counts each kind");

/* The counters of one process slot, in shared memory. Only the slot's process writes them. */
typedef struct SlotState {
	/* The misses and the hits of all clients that the slot has served. */
	_Alignas(64) _Atomic uint64_t lookups[2];
} SlotState;

/*
 * The number of entries that describe long-running functions. These are rare, so processes share the entries, and the
 * last writer wins. A reader uses an entry only if its checksum is right.
 */
#define FUNCTION_SLOTS 64
typedef struct FunctionSlot {
	_Alignas(64) uint64_t checksum;
	RunningFunction function;
} FunctionSlot;

static SlotState *by_slot;
static FunctionSlot *function_slots;

static uint64_t
blocked_word(uint64_t id, RespBlocked state)
{
	return id << 2 | state;
}

static size_t
own_size(int slots)
{
	return (size_t) slots * sizeof(SlotState) + FUNCTION_SLOTS * sizeof(FunctionSlot);
}

size_t
resp_roster_shmem_size(int slots)
{
	return own_size(slots) + resp_time_shmem_size() + resp_stats_shmem_size() + resp_encodings_shmem_size();
}

void
resp_roster_shmem_init(void *mem, int slots)
{
	uint8_t *next = (uint8_t *) mem + own_size(slots);

	by_slot = memset(mem, 0, own_size(slots));
	function_slots = (FunctionSlot *) (void *) (by_slot + slots);
	resp_time_shmem_init(next);
	next += resp_time_shmem_size();
	resp_stats_shmem_init(next);
	resp_encodings_shmem_init(next + resp_stats_shmem_size());
}

const char *
resp_user(void)
{
	return identity()->user[0] != '\0' ? identity()->user : "default";
}

void
resp_roster_enter(const RespClient *k)
{
	RespClientEntry *c;

	if (!my_client->owns_seat || k->called)
		return;
	activity_set_name(slice_buf(&k->name));
	if (k->router.from_node)
		activity_set_node();
	c = &seat_row(my_client->seat)->entry;
	seat_begin_change();
	if (c->id == 0)
		resp_roster_set_multi(-1, 0);
	c->id = client_number();
	c->database = k->database;
	c->version = k->version;
	for (int kind = 0; kind < SUBSCRIPTION_KINDS; kind++)
		c->subscriptions[kind] = (uint32_t) resp_subscriptions(k, (SubscriptionKind) kind);
	c->tracks = k->tracking != NULL;
	c->bcasts = c->tracks && k->tracking->o.bcast;
	c->redirect = c->tracks ? k->tracking->o.redirect : 0;
	c->monitors = k->monitors;
	c->no_touch = k->no_touch;
	c->from_node = k->router.from_node;
	c->listens = k->client.subscribed;
	seat_end_change();
}

void
resp_roster_set_multi(int queued, int watched)
{
	if (!my_client->owns_seat)
		return;
	seat_row(my_client->seat)->entry.queued = queued;
	seat_row(my_client->seat)->entry.watched = watched;
}

bool
resp_roster_read(int seat, RespClientEntry *out)
{
	if (!seat_copy(seat, &seat_row(seat)->entry, out, sizeof *out) || out->id == 0)
		return false;
	out->blocked = atomic_load(&seat_row(seat)->blocked) == blocked_word(out->id, BLOCKED);
	return true;
}

void
resp_roster_begin_blocking(const RespClient *k, const RespRequest *r)
{
	RespKeys keys = resp_keys(r);
	Awaited *a;
	unsigned room;

	if (!my_client->owns_seat || resp_roster_blocked() != NOT_BLOCKED)
		return;
	a = &seat_row(my_client->seat)->awaited;
	seat_begin_change();
	if (a->hashes > 0)
		*a = (Awaited){ 0 };
	room = a->watch.ranges == 0 ? BLOCKING_HASHES : 0;
	a->rest_hash = a->rest = 0;
	for (size_t i = 0; i < keys.span && a->rest < UINT16_MAX; i += keys.step) {
		uint32_t hash = (uint32_t) hash64(keys.first[i].data, keys.first[i].len, (uint64_t) k->database);

		if (a->hashes < room) {
			a->hash[a->hashes++] = hash;
		} else {
			a->rest_hash += hash;
			a->rest++;
		}
	}
	seat_end_change();
	atomic_store(&seat_row(my_client->seat)->blocked, blocked_word(client_number(), BLOCKED));
}

void
resp_roster_end_blocking(void)
{
	if (my_client->owns_seat)
		atomic_store(&seat_row(my_client->seat)->blocked, blocked_word(client_number(), NOT_BLOCKED));
}

static bool
is_blocked(int seat)
{
	return atomic_load(&seat_row(seat)->blocked) == blocked_word(seat_client(seat), BLOCKED);
}

static Status
add_word(Uint64Array *all, uint32_t hash, uint32_t keys)
{
	uint64_t word = (uint64_t) hash << 32 | keys;

	return keys > 0 ? buf_append(&all->buf, &word, sizeof word) : ST_OK;
}

/*
 * Appends a u64 for each hash of keys that clients wait for. The high half is the hash, and the low half is the number
 * of keys that it stands for.
 */
static Status
gather_blocking_keys(Uint64Array *all)
{
	Awaited a;

	for (int seat = 0, seats = seats_high_water(); seat < seats; seat++) {
		if (!is_blocked(seat) || !seat_copy(seat, &seat_row(seat)->awaited, &a, sizeof a))
			continue;
		for (unsigned i = 0; i < a.hashes; i++)
			KV_TRY(add_word(all, a.hash[i], 1));
		KV_TRY(add_word(all, a.rest_hash, a.rest));
	}
	return ST_OK;
}

static int
word_order(const void *a, const void *b)
{
	return memcmp(a, b, sizeof(uint64_t));
}

Status
resp_roster_blocking_keys(uint64_t *n)
{
	Uint64Array all = { 0 };
	Status st = gather_blocking_keys(&all);
	uint64_t *word = all.items;
	size_t words = ARRAY_COUNT(all);

	*n = 0;
	if (words > 0)
		qsort(word, words, sizeof *word, word_order);
	for (size_t i = 0; i < words; i++)
		if (i == 0 || word[i] != word[i - 1])
			*n += word[i] & UINT32_MAX;
	buf_free(&all.buf);
	return st;
}

RespBlocked
resp_roster_blocked(void)
{
	uint64_t word = my_client->seat >= 0 ? atomic_load(&seat_row(my_client->seat)->blocked) : 0;

	return word >> 2 == client_number() ? (RespBlocked) (word & 3) : NOT_BLOCKED;
}

bool
resp_roster_unblock(const ConnectionView *v, RespBlocked how)
{
	uint64_t blocked = blocked_word(v->is.id, BLOCKED);
	int slot;

	if (!atomic_compare_exchange_strong(&seat_row(v->seat)->blocked, &blocked, blocked_word(v->is.id, how)))
		return false;
	slot = seat_slot(v->seat);
	if (slot >= 0)
		wait_poke_client(slot, v->seat);
	return true;
}

RespCensus
resp_roster_census(void)
{
	RespCensus n = { 0 };
	RespClientEntry c;

	for (int i = 0, seats = seats_high_water(); i < seats; i++) {
		n.blocked += is_blocked(i);
		if (!resp_roster_read(i, &c))
			continue;
		n.tracking += c.tracks;
		n.subscribed += resp_entry_subscribes(&c);
		n.watching += c.watched > 0;
	}
	return n;
}

uint32_t
resp_database_clients(void)
{
	uint32_t n = 0;
	RespClientEntry c;

	for (int i = 0, seats = seats_high_water(); i < seats; i++)
		n += resp_roster_read(i, &c) && c.database != 0 && !c.from_node;
	return n;
}

static uint64_t
running_word(uint64_t id, RespRunning what)
{
	return id << 2 | what;
}

void
resp_roster_set_running(RespRunning what)
{
	if (my_client->seat >= 0 && seat_client(my_client->seat) == client_number())
		atomic_store(&seat_row(my_client->seat)->running, running_word(client_number(), what));
}

void
resp_roster_show_function(const Slice *word, int n, uint64_t began_ns)
{
	FunctionSlot *slot = &function_slots[my_slot_no % FUNCTION_SLOTS];
	RunningFunction made, *f = memset(&made, 0, sizeof made);
	size_t used = 0;

	if (n == 0 && slot->function.client != client_number())
		return;
	f->client = client_number();
	f->seat = my_client->seat;
	f->began_ns = began_ns;
	for (; f->words < n && f->words < (int) (sizeof f->len / sizeof *f->len) && used < sizeof f->bytes;
		 f->words++) {
		size_t len = (size_t) min_u64(word[f->words].len, sizeof f->bytes - used);

		if (len > 0)
			memcpy(f->bytes + used, word[f->words].data, len);
		f->len[f->words] = (uint16_t) len;
		used += len;
	}
	memcpy(&slot->function, f, sizeof *f);
	slot->checksum = hash64(f, sizeof *f, 0);
}

/*
 * Returns true if the function still runs, and the client may see it. Its arguments may contain any keys and values of
 * its user.
 */
static bool
may_see_function(const RunningFunction *f)
{
	ConnectionView v;

	return f->seat >= 0 &&
		   atomic_load(&seat_row(f->seat)->running) == running_word(f->client, RUNS_FUNCTION) &&
		   activity_read(f->seat, &v) &&
		   (connection_is_mine(&v) ||
			((my_client->permissions.cluster & PERM_ADMIN) != 0 && permissions_on_all(PERM_READ)));
}

bool
resp_roster_find_function(RunningFunction *out)
{
	RunningFunction f;
	bool found = false;

	for (int i = 0; i < FUNCTION_SLOTS; i++) {
		memcpy(&f, &function_slots[i].function, sizeof f);
		if (f.words < 2 || hash64(&f, sizeof f, 0) != function_slots[i].checksum ||
			(found && f.began_ns >= out->began_ns) || !may_see_function(&f))
			continue;
		*out = f;
		found = true;
	}
	return found;
}

bool
resp_roster_run_is_killed(void)
{
	return my_client->seat >= 0 &&
		   atomic_load(&seat_row(my_client->seat)->running) == running_word(client_number(), RUN_IS_KILLED);
}

bool
resp_roster_kill_run(const ConnectionView *v, RespRunning what)
{
	uint64_t running = running_word(v->is.id, what);

	return atomic_compare_exchange_strong(&seat_row(v->seat)->running, &running,
										  running_word(v->is.id, RUN_IS_KILLED));
}

bool
resp_entry_subscribes(const RespClientEntry *entry)
{
	const uint32_t *n = entry->subscriptions;

	return n[TO_CHANNEL] + n[TO_PATTERN] + n[TO_SHARD_CHANNEL] > 0;
}

bool
resp_roster_asked(void)
{
	return my_client->seat >= 0 && seat_is_asked(my_client->seat);
}

/* Adds to this process's count of keyspace hits, or of misses if `hit` is 0. This is an AttemptCounter. */
static void
add_lookups(uint32_t hit, uint64_t more)
{
	_Atomic uint64_t *n = &by_slot[my_slot_no].lookups[hit];

	atomic_store_explicit(n, atomic_load_explicit(n, memory_order_relaxed) + more, memory_order_relaxed);
}

void
resp_roster_count_lookup(bool hit)
{
	attempt_count(add_lookups, hit, 1);
}

uint64_t
resp_roster_lookups(bool hits)
{
	uint64_t sum = attempt_counted(add_lookups, hits);

	for (int i = 0, slots = procslot_high_water(); i < slots; i++)
		sum += atomic_load_explicit(&by_slot[i].lookups[hits], memory_order_relaxed);
	return sum;
}
