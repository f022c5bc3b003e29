/*
 * commands_lease.c - lease grant, keep, revoke and list.
 *
 * A *lease* expires unless it is renewed within its time to live (TTL), and the server then deletes the keys that are
 * on it. So the keys of a program that has died go away by themselves. These commands give that to shell scripts: keep
 * renews a lease until a signal comes or the lease is lost.
 */
#include <stdlib.h>

#include "commands_lock.h"
#include "kv_raw.h"

#define TTL_MIN_MS 1000
#define USER_SHOWN 128

/* Options in the order of the command's table. */
enum { TTL, ONCE };

Status
lease_ttl(bool given, uint64_t given_ms, uint64_t *ttl_ms)
{
	*ttl_ms = given ? given_ms : CTL_LEASE_TTL_MS;
	return *ttl_ms >= TTL_MIN_MS ? ST_OK : status_fail(ST_USAGE, "the TTL must be at least 1s");
}

void
warn_of_leased_keys(Ctl *ctl, uint64_t n)
{
	char text[128];

	snprintf(text, sizeof text, "%" PRIu64 " %s left out, because a copy would never expire", n,
			 n == 1 ? "key is on a lease and was" : "keys are on leases and were");
	if (n > 0)
		ctl_warn(ctl, text);
}

Status
confirm_leased_key(Ctl *ctl, kv_bytes key)
{
	Status st = confirm_script(
		ctl, "it is on a lease, and such keys are left out, because a copy would never expire");

	return st == ST_OK ? ST_OK : name_key(slice_kv(key), st);
}

Status
confirm_leased_keys(Ctl *ctl, kv_client *client, const kv_bytes *prefix)
{
	const kv_scan_options o = { .range = range_from(prefix, NULL, NULL), .keys_only = 1 };
	kv_item item;
	kv_iter *it;
	Status st;

	/* Only this database has leases. */
	kv_raw_set_database(client, 0);
	if (ctl->agrees || confirm_can_ask(ctl))
		return ST_OK;
	KV_TRY((Status) kv_scan_attributes(client, &o, &it));
	do
		st = (Status) kv_iter_next(it, &item);
	while (st == ST_OK && kv_iter_attributes(it)->lease == 0);
	if (st == ST_OK)
		st = confirm_leased_key(ctl, item.key);
	kv_iter_free(it);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

/* The actions get the TTL or the lease as their argument. They return a code of libkv. */

static int
grant(Ctl *ctl, const Args *a, uint64_t ttl_ms)
{
	char text[LEASE_ID_TEXT];
	uint64_t lease;

	(void) a;
	KV_TRY((Status) kv_lease_grant(ctl->client, ttl_ms, &lease));
	snprintf(text, sizeof text, LEASE_ID_FORMAT, lease);
	output_fact(&ctl->out, "lease", CELL_OF_STR(text), NULL);
	return KV_OK;
}

static int
keep(Ctl *ctl, const Args *a, uint64_t lease)
{
	int code;

	if (a->option[ONCE] != NULL)
		return kv_lease_renew(ctl->client, lease);
	/* The thread renews for as long as the handle lives, and a shell keeps its handle. */
	if (ctl->shell)
		return status_fail(ST_USAGE, "in the shell and in scripts, keep needs --once");
	KV_TRY(lock_signals_catch(ctl->client));
	code = lock_keep_lease(ctl, lease);
	if (code == KV_OK && ctl->out.tty && !ctl->quiet)
		fputs("renewing the lease until you press Ctrl-C\n", stderr);
	if (code == KV_OK)
		code = lock_await_loss(ctl);
	lock_signals_release(ctl);
	return code;
}

static int
revoke_lease(Ctl *ctl, const Args *a, uint64_t lease)
{
	(void) a;
	KV_TRY((Status) kv_lease_revoke(ctl->client, lease));
	if (ctl->out.tty && !ctl->quiet)
		fputs("OK (the lease's keys are deleted)\n", ctl->out.file);
	return KV_OK;
}

/* A kv_lease_visit that prints one lease as a row of the Output `out`. */
static int
print_lease(const kv_lease_info *lease, void *out)
{
	char id[LEASE_ID_TEXT];

	snprintf(id, sizeof id, LEASE_ID_FORMAT, lease->id);
	output_row(out, (Cell[]){ CELL_OF_STR(id), CELL_OF_U64(lease->ttl_ms), CELL_OF_U64(lease->left_ms),
							  CELL_OF_BYTES(lease->user), CELL_OF_U64((uint64_t) lease->shard) });
	return KV_OK;
}

/* One shard's copy of a lease. */
typedef struct LeaseCopy {
	/* The lease. Its member `user` is not valid, because that text is copied to the array below. */
	kv_lease_info info;
	char user[USER_SHOWN];
} LeaseCopy;

/* A kv_lease_visit that appends a LeaseCopy to the Buf `copies`. */
static int
keep_copy(const kv_lease_info *lease, void *copies)
{
	LeaseCopy copy = { .info = *lease };

	snprintf(copy.user, sizeof copy.user, "%.*s", (int) lease->user.len,
			 lease->user.len > 0 ? (const char *) lease->user.data : "");
	return buf_append(copies, &copy, sizeof copy);
}

static int
by_id_and_shard(const void *x, const void *y)
{
	const kv_lease_info *a = x, *b = y;

	return a->id != b->id ? (a->id > b->id) - (a->id < b->id) : a->shard - b->shard;
}

static Status
add_shard_name(Buf *names, const kv_shard_map *map, int shard)
{
	KV_TRY(buf_append(names, ", ", names->len > 0 ? 2 : 0));
	for (size_t i = 0; i < map->shard_count; i++)
		if (map->shards[i].id == shard)
			return buf_printf(names, "%s", map->shards[i].name);
	return buf_printf(names, "%d", shard);
}

/* Prints one row for each lease, with the names of its shards and the time left in the copy that expires first. */
static int
print_joined(Ctl *ctl, const kv_shard_map *map)
{
	ARRAY_OF(LeaseCopy) all = { 0 };
	Buf names = { 0 };
	int code = kv_lease_list(ctl->client, keep_copy, &all);
	LeaseCopy *copy = all.items;
	size_t n = ARRAY_COUNT(all);
	uint64_t left_ms = UINT64_MAX;
	char id[LEASE_ID_TEXT];

	if (n > 0)
		qsort(copy, n, sizeof *copy, by_id_and_shard);
	for (size_t i = 0; i < n && code == KV_OK; i++) {
		const kv_lease_info *lease = &copy[i].info;

		code = add_shard_name(&names, map, lease->shard);
		left_ms = lease->left_ms < left_ms ? lease->left_ms : left_ms;
		if (i + 1 < n && copy[i + 1].info.id == lease->id)
			continue;
		snprintf(id, sizeof id, LEASE_ID_FORMAT, lease->id);
		output_row(&ctl->out, (Cell[]){ CELL_OF_STR(id), CELL_OF_U64(lease->ttl_ms), CELL_OF_U64(left_ms),
										CELL_OF_STR(copy[i].user), CELL_OF_BYTES(names) });
		buf_clear(&names);
		left_ms = UINT64_MAX;
	}
	buf_free(&all.buf);
	buf_free(&names);
	return code;
}

static int
list(Ctl *ctl, const Args *a, uint64_t unused)
{
	static const char *const columns[] = { "lease", "ttl_ms", "left_ms", "user", "shard" };
	kv_shard_map map = { 0 };
	bool joined = output_is_table(&ctl->out) && kv_shards(ctl->client, 0, &map) == KV_OK && map.self != 0;
	int code;

	(void) a;
	(void) unused;
	output_begin(&ctl->out, sizeof columns / sizeof *columns, columns);
	code = joined ? print_joined(ctl, &map) : kv_lease_list(ctl->client, print_lease, &ctl->out);
	kv_shards_free(&map);
	if (code == KV_OK || ctl->out.rows > 0)
		output_end(&ctl->out, code == KV_OK && !ctl->quiet);
	return code;
}

typedef enum Takes { TAKES_NOTHING, TAKES_TTL, TAKES_LEASE } Takes;

typedef struct LeaseAction {
	const char *name;
	Takes takes;
	int (*run)(Ctl *ctl, const Args *a, uint64_t argument);
} LeaseAction;

static const LeaseAction actions[] = {
	{ "list", TAKES_NOTHING, list },
	{ "grant", TAKES_TTL, grant },
	{ "keep", TAKES_LEASE, keep },
	{ "revoke", TAKES_LEASE, revoke_lease },
};

static Status
parse_argument(const Args *a, const LeaseAction *action, uint64_t ttl_ms, uint64_t *out)
{
	const kv_bytes *word = a->n > 1 ? &a->positional[1] : NULL;

	if (a->option[TTL] != NULL && (action->takes != TAKES_TTL || word != NULL))
		return status_fail(ST_USAGE, "--ttl belongs to grant, in place of its TIME");
	if (a->option[ONCE] != NULL && action->run != keep)
		return status_fail(ST_USAGE, "--once belongs to keep");
	if (action->takes == TAKES_TTL)
		return lease_ttl(word != NULL || a->option[TTL] != NULL, ttl_ms, out);
	if (action->takes == TAKES_NOTHING)
		return word == NULL ? ST_OK : status_fail(ST_USAGE, "too many arguments");
	return word != NULL ? lease_id_parse(slice_kv(*word), out)
						: status_fail(ST_USAGE, "the id of the lease is missing");
}

int
run_lease(Ctl *ctl, const Args *a)
{
	const LeaseAction *action = actions, *end = actions + sizeof actions / sizeof *actions;
	uint64_t argument = 0, ttl_ms = a->number[TTL];
	int code = EXIT_DONE;

	while (a->n > 0 && action < end && strcmp(a->positional[0].data, action->name) != 0)
		action++;
	if (action == end)
		return ctl_usage(ctl, "unknown action \"%s\"; there are grant, keep, revoke and list",
						 (const char *) a->positional[0].data);
	if (action->takes == TAKES_TTL && a->n > 1 &&
		arg_duration(ctl, "the TTL", a->positional[1].data, ARG_DURATION, &ttl_ms) != EXIT_DONE)
		return EXIT_USAGE;
	if (parse_argument(a, action, ttl_ms, &argument) != ST_OK)
		return ctl_usage(ctl, "%s", status_detail());
	if (ctl_client(ctl, &code) == NULL)
		return code;
	code = action->run(ctl, a, argument);
	return code == KV_OK ? EXIT_DONE : ctl_fail(ctl, code);
}
