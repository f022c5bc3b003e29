/*
 * commands_ttl.c - the commands expire, persist and ttl. kvctl.
 */
#include <inttypes.h>

#include "common/duration.h"
#include "kvctl.h"

#define SHOWN_SIZE 64

/* A transaction stores the value that it sees again, with the new TTL. */
static int
set_in_transaction(kv_txn *txn, kv_bytes key, uint64_t ttl_ms)
{
	kv_value v = { 0 };
	int code = kv_txn_get(txn, key, &v);

	if (code == KV_OK)
		code = kv_txn_put(txn, key, (kv_bytes){ v.data, v.len }, &(kv_write_options){ .ttl_ms = ttl_ms });
	kv_value_free(&v);
	return code;
}

/* If ttl_ms is 0, the key no longer expires. */
static int
set_ttl(Ctl *ctl, kv_bytes key, uint64_t ttl_ms)
{
	uint64_t version = 0;
	int code;

	if (ctl_client(ctl, &code) == NULL)
		return code;
	if (ctl->txn != NULL)
		code = set_in_transaction(ctl->txn, key, ttl_ms);
	else if (ttl_ms > 0)
		code = kv_expire(ctl->client, key, ttl_ms, NULL, &version);
	else
		code = kv_persist(ctl->client, key, NULL, &version);
	if (code == KV_OK)
		return show_version(ctl, version);
	code = ctl_fail(ctl, code);
	txn_step_failed(ctl); /* also if the key is absent, as with put --if-present */
	return code;
}

/* A bare number would be seconds to a user of Redis, and milliseconds to one of kvctl. */
int
run_expire(Ctl *ctl, const Args *a)
{
	uint64_t ttl_ms;

	if (duration_parse(slice_kv(a->positional[1]), DURATION_NEEDS_UNIT, &ttl_ms) != ST_OK)
		return ctl_usage(ctl, "%s", status_detail());
	if (ttl_ms == 0)
		return ctl_usage(ctl,
						 "the time must be longer than 0: del deletes a key, and persist removes its TTL");
	return set_ttl(ctl, a->positional[0], ttl_ms);
}

int
run_persist(Ctl *ctl, const Args *a)
{
	return set_ttl(ctl, a->positional[0], 0);
}

/* In a form that expire takes, such as "1h59min58s". From a minute on, it is rounded to seconds. */
static void
format_ttl(uint64_t ms, char out[SHOWN_SIZE])
{
	static const struct {
		uint64_t ms;
		const char *name;
	} units[] = { { 86400000, "d" }, { 3600000, "h" }, { 60000, "min" }, { 1000, "s" }, { 1, "ms" } };
	size_t at = 0;

	if (ms >= 60000)
		ms = (ms + 500) / 1000 * 1000;
	for (size_t i = 0; i < sizeof units / sizeof *units; i++) {
		if (ms >= units[i].ms)
			at += (size_t) snprintf(out + at, SHOWN_SIZE - at, "%" PRIu64 "%s", ms / units[i].ms,
									units[i].name);
		ms %= units[i].ms;
	}
}

int
run_ttl(Ctl *ctl, const Args *a)
{
	char shown[SHOWN_SIZE] = "no TTL";
	kv_value v = { 0 };
	int code;

	if (ctl_client(ctl, &code) == NULL)
		return code;
	code = ctl->txn != NULL ? kv_txn_get(ctl->txn, a->positional[0], &v)
							: kv_ttl(ctl->client, a->positional[0], &v.ttl_ms);
	if (code == KV_OK) {
		format_ttl(v.ttl_ms, shown);
		output_fact(&ctl->out, "ttl_ms", v.ttl_ms > 0 ? CELL_OF_U64(v.ttl_ms) : (Cell){ .kind = CELL_NONE },
					shown);
	}
	kv_value_free(&v);
	return code == KV_OK ? EXIT_DONE : ctl_fail(ctl, code);
}
