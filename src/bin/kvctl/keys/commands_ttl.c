/*
 * commands_ttl.c - the commands expire, persist and ttl. kvctl.
 *
 * They set, remove and show a key's time to live (TTL). A key may instead be attached to a *lease*, a timer that a
 * client keeps renewing, and is deleted when that expires. "No TTL" would then mislead, so ttl and persist warn of the
 * lease. expire takes the key off its lease, so it asks or warns first.
 *
 * Within a transaction, the TTL is changed by storing the value again, which works only for strings.
 */
#include <inttypes.h>

#include "common/duration.h"
#include "common/limits.h"
#include "common/lock_key.h"
#include "kvctl.h"

#define SHOWN_SIZE 64

/*
 * Sets *lease to the lease that the stored key is attached to. It is 0 if there is none, or the user may not read the
 * key.
 */
static int
read_lease(Ctl *ctl, kv_bytes key, uint64_t *lease)
{
	kv_scan_options o = { .range.start = key, .limit = 1, .keys_only = 1 };
	Buf end = { 0 };
	kv_iter *it = NULL;
	kv_item item;
	int code = (int) buf_append(&end, key.data, key.len);

	*lease = 0;
	if (code == KV_OK)
		code = (int) buf_append(&end, "", 1);
	if (key.len < KV_KEY_MAX)
		o.range.end = (kv_bytes){ end.data, end.len };
	if (code == KV_OK)
		code = kv_scan_attributes(ctl->client, &o, &it);
	if (code == KV_OK)
		code = kv_iter_next(it, &item);
	if (code == KV_OK && slice_eq(slice_kv(item.key), slice_kv(key)))
		*lease = kv_iter_attributes(it)->lease;
	kv_iter_free(it);
	buf_free(&end);
	return code == KV_NOT_FOUND || code == KV_DENIED ? KV_OK : code;
}

static void
warn_of_lease(Ctl *ctl, uint64_t lease)
{
	char text[SHOWN_SIZE];

	if (lease == 0)
		return;
	(void) snprintf(text, sizeof text, "the key ends with its lease " LEASE_ID_FORMAT, lease);
	ctl_warn(ctl, text);
}

static int
get_in_transaction(kv_txn *txn, kv_bytes key, kv_value *v)
{
	int code = kv_txn_get(txn, key, v);

	if (code == KV_WRONG_TYPE)
		(void) status_fail(ST_WRONG_TYPE, "the TTL of a collection is not available in a transaction");
	return code;
}

/* Changes a TTL inside a transaction, by storing the value that the transaction sees again. */
static int
set_in_transaction(kv_txn *txn, kv_bytes key, uint64_t ttl_ms)
{
	kv_value v = { 0 };
	int code = get_in_transaction(txn, key, &v);

	/* A stored key without a TTL needs no persist, and a put would take it off its lease. */
	if (code == KV_OK && (ttl_ms > 0 || v.ttl_ms > 0 || v.version == 0))
		code = kv_txn_put(txn, key, (kv_bytes){ v.data, v.len }, &(kv_write_options){ .ttl_ms = ttl_ms });
	kv_value_free(&v);
	return code;
}

/* Sets the TTL of a key, and returns an exit code. If ttl_ms is 0, the key loses its TTL, but stays on its lease. */
static int
set_ttl(Ctl *ctl, kv_bytes key, uint64_t ttl_ms)
{
	uint64_t version = 0, lease;
	int code;

	if (ctl_client(ctl, &code) == NULL)
		return code;
	code = read_lease(ctl, key, &lease);
	if (code != KV_OK)
		return ctl_fail(ctl, code);
	if (lease != 0 && ttl_ms == 0)
		code = confirm_doubt(ctl, "the key still ends with its lease " LEASE_ID_FORMAT, lease);
	else if (lease != 0)
		code = confirm_doubt(ctl, "this takes the key off its lease " LEASE_ID_FORMAT, lease);
	if (code != EXIT_DONE) {
		txn_step_failed(ctl);
		return code;
	}
	if (ctl->txn != NULL)
		code = set_in_transaction(ctl->txn, key, ttl_ms);
	else if (ttl_ms > 0)
		code = kv_expire(ctl->client, key, ttl_ms, NULL, &version);
	else
		code = kv_persist(ctl->client, key, NULL, &version);
	if (code == KV_OK)
		return show_version(ctl, version);
	code = ctl_fail(ctl, code);
	/* The step also fails if the key is absent, as with put --if-present. */
	txn_step_failed(ctl);
	return code;
}

/*
 * Runs kvctl expire. The time needs a unit, because a bare number would mean seconds to a user of Redis, and
 * milliseconds to one of kvctl.
 */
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

/* Formats a TTL in a form that expire accepts, such as "1h59min58s". From a minute on, it is rounded to seconds. */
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
	uint64_t lease = 0;
	kv_value v = { 0 };
	int code;

	if (ctl_client(ctl, &code) == NULL)
		return code;
	code = ctl->txn != NULL ? get_in_transaction(ctl->txn, a->positional[0], &v)
							: kv_ttl(ctl->client, a->positional[0], &v.ttl_ms);
	/* What the transaction has written itself has no version and no lease. */
	if (code == KV_OK && v.ttl_ms == 0 && (ctl->txn == NULL || v.version != 0))
		code = read_lease(ctl, a->positional[0], &lease);
	warn_of_lease(ctl, lease);
	if (code == KV_OK) {
		format_ttl(v.ttl_ms, shown);
		output_fact(&ctl->out, "ttl_ms", v.ttl_ms > 0 ? CELL_OF_U64(v.ttl_ms) : (Cell){ .kind = CELL_NONE },
					shown);
	}
	kv_value_free(&v);
	return code == KV_OK ? EXIT_DONE : ctl_fail(ctl, code);
}
