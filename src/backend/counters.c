/*
 * counters.c - what clients asked for and got, counted per slot in shared memory, added up for STATS.
 *
 * Each slot's line is written by its owner only, with relaxed stores; a slot's next owner counts on. Readers add up
 * without a lock: a sum may miss the last moment.
 */
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "backend/activity.h"
#include "backend/attempt.h"
#include "backend/counters.h"
#include "common/figure.h"
#include "common/process_local.h"
#include "common/proto.h"
#include "ipc/fresh_memory.h"
#include "ipc/procslot.h"
#include "ipc/shortcut.h"
#include "port/clock.h"

#define STATUS_SLOTS 128 /* codes that travel are below 100 */

typedef struct Counters {
	_Alignas(64) _Atomic uint64_t command[PROTO_COMMANDS]; /* 0: unknown ones */
	_Atomic uint64_t error[STATUS_SLOTS];
	_Atomic uint64_t bytes_in, bytes_out;
	_Atomic uint64_t started, reused, connections;
	_Atomic uint64_t in_seconds; /* of the commands, so many are in NodeCounters.second */
	_Atomic uint64_t transactions, attempts, transactions_late;
	_Atomic uint64_t parts_read, parts_written, staged_builds, temporary_bytes;
	_Atomic uint64_t scripts, scripts_stopped, compilations;
	_Atomic uint64_t watch_events, watch_scanned_keys, watch_too_old;
	_Atomic uint64_t cpu_ns; /* of all processes that had the slot */
	_Atomic uint64_t etcd_connections, etcd_streams, etcd_watches; /* of the client that is served now */
} Counters;

#define CALL_METHODS 64
#define CALL_NAME_MAX 48

#define SECOND_SHIFT 40
#define SECOND_COUNT ((UINT64_C(1) << SECOND_SHIFT) - 1)

/* Of all slots together. Any backend adds, and writes a method's name before its first count. */
typedef struct NodeCounters {
	EtcdCalls calls[CALL_METHODS];
	_Atomic bool named[CALL_METHODS];
	_Atomic char name[CALL_METHODS][CALL_NAME_MAX];
	_Atomic uint64_t refused; /* the postmaster adds, too */
	_Atomic uint64_t numbered; /* clients */
	_Atomic uint64_t lost_answers[LOST_KINDS];
	/* For an even and an odd second: its number above SECOND_SHIFT, and its requests below. */
	_Alignas(64) _Atomic uint64_t second[2];
} NodeCounters;

static NodeCounters *node;

static Counters *all;
static CLIENT_STATE uint64_t cpu_before; /* of those that had this process's slot before it */

size_t
counters_shmem_size(int slots)
{
	return (size_t) slots * sizeof(Counters) + sizeof(NodeCounters);
}

void
counters_shmem_init(void *mem, int slots)
{
	all = fresh_memory_clear(mem, counters_shmem_size(slots));
	node = (NodeCounters *) (void *) (all + slots);
}

void
count_command(int command)
{
	figure_add(&all[my_slot_no].command[command], 1);
	my_client->time.commands[command]++;
}

/* AttemptCounter */
static void
add_commands(uint32_t command, uint64_t n)
{
	figure_add(&all[my_slot_no].command[command], n);
	my_client->time.commands[command] += n;
}

void
count_inner_command(int command)
{
	attempt_count(add_commands, (uint32_t) command, 1);
}

/* AttemptCounter */
static void
add_errors(uint32_t code, uint64_t n)
{
	figure_add(&all[my_slot_no].error[code], n);
}

void
count_error(Status code)
{
	attempt_count(add_errors, (unsigned) code < STATUS_SLOTS ? code : 0, 1);
}

void
count_received(uint64_t bytes)
{
	figure_add(&all[my_slot_no].bytes_in, bytes);
	my_client->activity->bytes_in += bytes;
}

void
count_sent(uint64_t bytes)
{
	figure_add(&all[my_slot_no].bytes_out, bytes);
	my_client->activity->bytes_out += bytes;
}

uint64_t
counted_bytes(void)
{
	return atomic_load_explicit(&all[my_slot_no].bytes_in, memory_order_relaxed) +
		   atomic_load_explicit(&all[my_slot_no].bytes_out, memory_order_relaxed);
}

void
count_process(void)
{
	figure_add(&all[my_slot_no].started, 1);
	count_etcd_client(false); /* its predecessor may have been killed */
	cpu_before = atomic_load_explicit(&all[my_slot_no].cpu_ns, memory_order_relaxed);
}

static uint64_t
in_second(uint64_t word, uint64_t second)
{
	return (word & ~SECOND_COUNT) == second << SECOND_SHIFT ? word & SECOND_COUNT : 0;
}

static void
count_in_second(void)
{
	Counters *c = &all[my_slot_no];
	uint64_t second, before, commands = 0, more;

	for (int i = 0; i < PROTO_COMMANDS; i++)
		commands += atomic_load_explicit(&c->command[i], memory_order_relaxed);
	more = commands - atomic_load_explicit(&c->in_seconds, memory_order_relaxed);
	if (more == 0)
		return;
	atomic_store_explicit(&c->in_seconds, commands, memory_order_relaxed);
	second = clock_mono_ns() / SECOND_NS;
	before = atomic_load(&node->second[second % 2]);
	while (!atomic_compare_exchange_weak(&node->second[second % 2], &before,
										 second << SECOND_SHIFT | (in_second(before, second) + more)))
		continue;
}

uint64_t
requests_last_second(void)
{
	uint64_t second = clock_mono_ns() / SECOND_NS - 1;

	return in_second(atomic_load(&node->second[second % 2]), second);
}

void
count_cpu(void)
{
	count_in_second();
	atomic_store_explicit(&all[my_slot_no].cpu_ns, cpu_before + clock_cpu_ns(0), memory_order_relaxed);
}

void
count_transaction(bool late)
{
	figure_add(late ? &all[my_slot_no].transactions_late : &all[my_slot_no].transactions, 1);
}

void
count_attempt(void)
{
	figure_add(&all[my_slot_no].attempts, 1);
}

void
count_part(bool written)
{
	figure_add(written ? &all[my_slot_no].parts_written : &all[my_slot_no].parts_read, 1);
}

void
count_staged_build(void)
{
	figure_add(&all[my_slot_no].staged_builds, 1);
}

void
count_script(bool stopped)
{
	figure_add(&all[my_slot_no].scripts, 1);
	figure_add(&all[my_slot_no].scripts_stopped, stopped);
}

void
count_temporary_file(uint64_t bytes)
{
	figure_add(&all[my_slot_no].temporary_bytes, bytes);
}

void
count_compilation(void)
{
	figure_add(&all[my_slot_no].compilations, 1);
}

void
count_watch_page(uint32_t events, uint32_t scanned_keys, bool too_old)
{
	figure_add(&all[my_slot_no].watch_events, events);
	figure_add(&all[my_slot_no].watch_scanned_keys, scanned_keys);
	figure_add(&all[my_slot_no].watch_too_old, too_old);
}

void
count_etcd_client(bool speaks)
{
	atomic_store_explicit(&all[my_slot_no].etcd_connections, speaks, memory_order_relaxed);
	atomic_store_explicit(&all[my_slot_no].etcd_watches, 0, memory_order_relaxed);
	count_etcd_streams(0);
}

void
count_etcd_streams(uint32_t streams)
{
	atomic_store_explicit(&all[my_slot_no].etcd_streams, streams, memory_order_relaxed);
}

void
count_etcd_watches(int more)
{
	figure_add(&all[my_slot_no].etcd_watches, (uint64_t) (int64_t) more);
}

/* "/etcdserverpb.KV/Range" is named "kv_range". */
void
count_etcd_call(size_t method, const char *path, int code, uint64_t took_ns)
{
	if (!atomic_load(&node->named[method])) {
		const char *name = strrchr(path, '.') != NULL ? strrchr(path, '.') + 1 : path;

		for (size_t i = 0; name[i] != '\0' && i < CALL_NAME_MAX - 1; i++)
			atomic_store(&node->name[method][i], (char) (name[i] == '/' ? '_' : tolower((unsigned char) name[i])));
		atomic_store(&node->named[method], true);
	}
	atomic_fetch_add_explicit(&node->calls[method].ended[code], 1, memory_order_relaxed);
	time_counts_add(&node->calls[method].times, took_ns);
}

const EtcdCalls *
etcd_calls_of(size_t method)
{
	return atomic_load(&node->named[method]) ? &node->calls[method] : NULL;
}

void
count_connection(void)
{
	figure_add(&all[my_slot_no].connections, 1);
}

uint64_t
lost_answers(LostAnswer what)
{
	return atomic_load(&node->lost_answers[what]);
}

void
count_lost_answer(LostAnswer what)
{
	if (node != NULL)
		atomic_fetch_add(&node->lost_answers[what], 1);
}

void
count_refused_connection(void)
{
	if (node != NULL) /* tests of the postmaster have no backends */
		atomic_fetch_add(&node->refused, 1);
}

void
count_reuse(void)
{
	figure_add(&all[my_slot_no].reused, 1);
}

uint64_t
client_number(void)
{
	return my_client->number;
}

void
client_numbers_begin_after(uint64_t n)
{
	atomic_store(&node->numbered, n);
}

uint64_t
client_number_new(void)
{
	return atomic_fetch_add(&node->numbered, 1) + 1;
}

static uint64_t
sum(size_t offset)
{
	uint64_t total = 0;

	for (int i = 0, high = procslot_high_water(); i < high; i++) {
		const uint8_t *base = (const uint8_t *) &all[i];

		total += atomic_load_explicit((const _Atomic uint64_t *) (const void *) (base + offset),
									  memory_order_relaxed);
	}
	return total;
}

uint64_t
bytes_of_others(void)
{
	return sum(offsetof(Counters, bytes_in)) -
		   atomic_load_explicit(&all[my_slot_no].bytes_in, memory_order_relaxed);
}

uint64_t
command_count(int command)
{
	return sum(offsetof(Counters, command) + (size_t) command * sizeof(uint64_t));
}

/* A backend that was killed has not cleared its counters. */
static uint64_t
sum_of_serving(size_t offset)
{
	uint64_t total = 0;

	for (int i = 0, high = procslot_high_water(); i < high; i++)
		if (procslot_duty(i) == DUTY_SERVING)
			total += atomic_load((const _Atomic uint64_t *) (const void *) ((const uint8_t *) &all[i] + offset));
	return total;
}

static Status
emit_etcd(StatsEmit emit, void *arg)
{
	char name[32 + CALL_NAME_MAX], method[CALL_NAME_MAX];
	uint64_t ended[GRPC_CODES] = { 0 };

	KV_TRY(emit(arg, "etcd.connections", sum_of_serving(offsetof(Counters, etcd_connections))));
	KV_TRY(emit(arg, "etcd.streams", sum_of_serving(offsetof(Counters, etcd_streams))));
	KV_TRY(emit(arg, "etcd.watches", sum_of_serving(offsetof(Counters, etcd_watches))));
	for (size_t i = 0; i < CALL_METHODS; i++) {
		const EtcdCalls *calls = etcd_calls_of(i);
		uint64_t n = 0;

		if (calls == NULL)
			continue;
		for (int code = 0; code < GRPC_CODES; code++) {
			uint64_t more = atomic_load(&calls->ended[code]);

			n += more;
			ended[code] += more;
		}
		for (int at = 0; at < CALL_NAME_MAX; at++)
			method[at] = atomic_load(&node->name[i][at]);
		snprintf(name, sizeof name, "etcd.call.%s", method);
		KV_TRY(emit(arg, name, n));
	}
	for (int code = 1; code < GRPC_CODES; code++) {
		snprintf(name, sizeof name, "etcd.error.%d", code);
		if (ended[code] > 0)
			KV_TRY(emit(arg, name, ended[code]));
	}
	return ST_OK;
}

Status
counters_emit(StatsEmit emit, void *arg)
{
	static const int codes[] = {
#define STATUS_NUMBER(name, number, text) number,
		STATUS_LIST(STATUS_NUMBER)
#undef STATUS_NUMBER
	};
	char name[64];

	KV_TRY(emit(arg, "client.bytes_in", sum(offsetof(Counters, bytes_in))));
	KV_TRY(emit(arg, "client.bytes_out", sum(offsetof(Counters, bytes_out))));
	KV_TRY(emit(arg, "client.connections", sum(offsetof(Counters, connections))));
	KV_TRY(emit(arg, "client.refused", atomic_load(&node->refused)));
	KV_TRY(emit(arg, "forward.outcomes_found", atomic_load(&node->lost_answers[LOST_FOUND])));
	KV_TRY(emit(arg, "forward.outcomes_repeated", atomic_load(&node->lost_answers[LOST_REPEATED])));
	KV_TRY(emit(arg, "forward.outcomes_unknown", atomic_load(&node->lost_answers[LOST_UNKNOWN])));
	KV_TRY(emit(arg, "process.backend.cpu_ms", sum(offsetof(Counters, cpu_ns)) / 1000000));
	KV_TRY(emit(arg, "process.reused", sum(offsetof(Counters, reused))));
	KV_TRY(emit(arg, "process.started", sum(offsetof(Counters, started))));
	KV_TRY(emit(arg, "collection.parts_read", sum(offsetof(Counters, parts_read))));
	KV_TRY(emit(arg, "collection.parts_written", sum(offsetof(Counters, parts_written))));
	KV_TRY(emit(arg, "collection.staged", sum(offsetof(Counters, staged_builds))));
	KV_TRY(emit(arg, "txn.temporary_bytes", sum(offsetof(Counters, temporary_bytes))));
	KV_TRY(emit(arg, "script.compiled", sum(offsetof(Counters, compilations))));
	KV_TRY(emit(arg, "script.run", sum(offsetof(Counters, scripts))));
	KV_TRY(emit(arg, "script.stopped", sum(offsetof(Counters, scripts_stopped))));
	KV_TRY(emit(arg, "transaction.run", sum(offsetof(Counters, transactions))));
	KV_TRY(emit(arg, "transaction.repeated", sum(offsetof(Counters, transactions_late))));
	KV_TRY(emit(arg, "transaction.attempts", sum(offsetof(Counters, attempts))));
	KV_TRY(emit(arg, "watch.events", sum(offsetof(Counters, watch_events))));
	KV_TRY(emit(arg, "watch.scanned_keys", sum(offsetof(Counters, watch_scanned_keys))));
	KV_TRY(emit(arg, "watch.too_old", sum(offsetof(Counters, watch_too_old))));
	KV_TRY(shortcut_emit(emit, arg));
	KV_TRY(emit_etcd(emit, arg));
	for (int i = 1; i < PROTO_COMMANDS; i++) {
		if (proto_command_name(i)[0] == '?')
			continue; /* no command has this number */
		snprintf(name, sizeof name, "command.%s", proto_command_name(i));
		KV_TRY(emit(arg, name, command_count(i)));
	}
	for (size_t i = 0; i < sizeof codes / sizeof codes[0]; i++) {
		uint64_t n = codes[i] < STATUS_SLOTS
						 ? sum(offsetof(Counters, error) + (size_t) codes[i] * sizeof(uint64_t))
						 : 0;

		snprintf(name, sizeof name, "error.%s", status_name(codes[i]));
		if (n > 0)
			KV_TRY(emit(arg, name, n));
	}
	return ST_OK;
}
