/*
 * commands_txn.c - kvctl: begin, commit and rollback, and the access to keys while a transaction is open.
 *
 * In kvctl's shell and scripts, commands such as get and put have to work both inside and outside a transaction. So
 * they call the key_...() wrappers here, which choose between libkv's plain call and its transactional one.
 *
 * Inside a transaction, kvctl itself checks a condition such as --if-absent, against the value that the transaction
 * reads. If it does not hold, or a command fails, the transaction is marked as failed and commit stores nothing.
 * Otherwise a script could commit only a part of its writes.
 */
#include <inttypes.h>
#include <stdlib.h>

#include "common/limits.h"
#include "kv_raw.h"
#include "kvctl.h"

/* The most bytes that a write adds to a batch besides its key and its value. */
#define OPERATION_BYTES_MAX 128

static int
fail_transaction(Ctl *ctl, int code)
{
	ctl->txn_state = TXN_FAILED;
	return code;
}

int
key_get(Ctl *ctl, kv_client *client, kv_bytes key, const kv_read_options *o, kv_value *out)
{
	return ctl->txn == NULL ? kv_get(client, key, o, out) : kv_txn_get(ctl->txn, key, out);
}

int
key_mget(Ctl *ctl, kv_client *client, const kv_bytes *keys, size_t n, const kv_read_options *o, kv_items *out)
{
	Buf values = { 0 };
	kv_value v = { 0 };
	Status st = ST_OK;
	size_t at = 0;

	if (ctl->txn == NULL)
		return kv_mget(client, keys, n, o, out);
	*out = (kv_items){ .items = calloc(n + 1, sizeof *out->items), .n = n };
	if (out->items == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "out of memory for %zu items", n);
	for (size_t i = 0; i < n && st == ST_OK; i++) {
		st = (Status) kv_txn_get(ctl->txn, keys[i], &v);
		out->items[i] = (kv_item){ .key = keys[i], .found = st == ST_OK };
		if (st == ST_OK) {
			out->items[i].value.len = v.len;
			out->items[i].version = v.version;
			out->items[i].ttl_ms = v.ttl_ms;
			st = buf_append(&values, v.data, v.len);
		} else if (st == ST_NOT_FOUND)
			st = ST_OK;
	}
	for (size_t i = 0; i < n; i++) { /* The buffer no longer grows, so the items can point into it now. */
		out->items[i].value.data = values.data != NULL ? values.data + at : NULL;
		at += out->items[i].value.len;
	}
	out->memory = values.data;
	kv_value_free(&v);
	if (st != ST_OK)
		kv_items_free(out);
	return st;
}

/*
 * Checks a write's condition against the value that the transaction sees. Returns KV_NOT_FOUND if KV_IF_PRESENT fails,
 * and KV_CONDITION_FAILED if another condition does. *version gets the value's version, which is 0 if the key is absent
 * or the transaction has written it.
 */
static int
evaluate_condition(kv_txn *t, kv_bytes key, const kv_write_options *o, uint64_t *version)
{
	kv_value v = { 0 };
	int code = o->condition == KV_IF_ALWAYS ? KV_NOT_FOUND : kv_txn_get(t, key, &v);
	bool there = code == KV_OK, holds = true;

	if (code != KV_OK && code != KV_NOT_FOUND)
		return code;
	if (o->condition == KV_IF_ABSENT)
		holds = !there;
	else if (o->condition == KV_IF_PRESENT)
		holds = there;
	else if (o->condition == KV_IF_VERSION)
		holds = there && v.version == o->if_version;
	else if (o->condition == KV_IF_VALUE)
		holds = there && slice_eq(slice_of(v.data, v.len), slice_kv(o->if_value));
	*version = v.version;
	kv_value_free(&v);
	if (holds)
		return KV_OK;
	return o->condition == KV_IF_PRESENT ? status_fail(ST_NOT_FOUND, "no such key")
										 : status_fail(ST_CONDITION_FAILED, "the condition did not hold");
}

/*
 * Checks the options and the condition of a write in a transaction. A false condition marks the transaction as failed.
 */
static int
admit_write(Ctl *ctl, kv_bytes key, const kv_write_options *o, uint64_t *version)
{
	int code;

	if (o->ack != KV_ACK_DEFAULT)
		return status_fail(ST_USAGE, "--ack does not work in a transaction");
	code = evaluate_condition(ctl->txn, key, o, version);
	return code == KV_CONDITION_FAILED || code == KV_NOT_FOUND ? fail_transaction(ctl, code) : code;
}

/*
 * Checks after a write that the transaction still fits into one commit. Measuring is slow, so it waits until a rough
 * sum has passed the limits.
 */
static int
check_size(Ctl *ctl, size_t bytes)
{
	int code;

	ctl->txn_operations++;
	ctl->txn_bytes += bytes + OPERATION_BYTES_MAX;
	if (ctl->txn_operations <= KV_BATCH_OPS_MAX && ctl->txn_bytes <= KV_FRAME_MAX)
		return KV_OK;
	code = kv_raw_txn_size(ctl->txn, &ctl->txn_operations, &ctl->txn_bytes);
	if (code != KV_BATCH_TOO_LARGE)
		return KV_OK;
	(void) status_fail(ST_BATCH_TOO_LARGE,
					   "the transaction has become too large to commit (%s): split it, or use load",
					   status_detail());
	return code;
}

int
key_put(Ctl *ctl, kv_client *client, kv_bytes key, kv_bytes value, const kv_write_options *o,
		uint64_t *version)
{
	int code;

	if (ctl->txn == NULL)
		return kv_put(client, key, value, o, version);
	code = admit_write(ctl, key, o, version);
	*version = code == KV_OK ? 0 : *version;
	if (code == KV_OK)
		code = kv_txn_put(ctl->txn, key, value, o);
	return code == KV_OK ? check_size(ctl, key.len + value.len) : code;
}

int
key_delete(Ctl *ctl, kv_client *client, kv_bytes key, const kv_write_options *o, uint64_t *version)
{
	int code;

	if (ctl->txn == NULL)
		return kv_delete(client, key, o, version);
	/* Deleting an absent key does not fail the transaction. */
	if (o->condition == KV_IF_PRESENT)
		code = evaluate_condition(ctl->txn, key, o, version);
	else
		code = admit_write(ctl, key, o, version);
	if (code == KV_OK)
		code = kv_txn_delete(ctl->txn, key);
	return code == KV_OK ? check_size(ctl, key.len) : code;
}

int
key_incr(Ctl *ctl, kv_client *client, kv_bytes key, int64_t step, const kv_write_options *o, int64_t *result)
{
	char text[32];
	int code;

	if (ctl->txn == NULL)
		return kv_incr(client, key, step, o, result, NULL);
	code = kv_txn_incr(ctl->txn, key, step, result);
	if (code == KV_OK)
		code = check_size(ctl, key.len);
	if (code != KV_OK || o->ttl_ms == 0)
		return code;
	snprintf(text, sizeof text, "%" PRId64, *result);
	return kv_txn_put(ctl->txn, key, kv_str(text), o);
}

/* Reports a command that is well formed but not allowed now, and returns the exit code. */
static int
refuse(Ctl *ctl, const char *text)
{
	return ctl_fail(ctl, status_fail(ST_USAGE, "%s", text));
}

/* ---- the commands ---------------------------------------------------------- */

int
run_begin(Ctl *ctl, const Args *a)
{
	int code = EXIT_DONE;
	kv_client *client;

	(void) a;
	if (!ctl->shell)
		return ctl_usage(
			ctl, "a transaction takes several commands: use the shell, or a script from standard input");
	if (ctl->txn != NULL)
		return refuse(ctl, "a transaction is open already: commit or rollback ends it");
	client = ctl_client(ctl, &code);
	if (client == NULL)
		return code;
	code = kv_txn_begin(client, &ctl->txn);
	ctl->txn_state = TXN_OPEN;
	ctl->txn_operations = ctl->txn_bytes = 0;
	return code == KV_OK ? EXIT_DONE : ctl_fail(ctl, code);
}

static void
end_transaction(Ctl *ctl)
{
	kv_txn_free(ctl->txn);
	ctl->txn = NULL;
	ctl->txn_state = TXN_NONE;
}

int
run_rollback(Ctl *ctl, const Args *a)
{
	(void) a;
	if (ctl->txn == NULL)
		return refuse(ctl, "no transaction is open");
	end_transaction(ctl);
	return EXIT_DONE;
}

int
run_commit(Ctl *ctl, const Args *a)
{
	uint64_t version = 0;
	int code;

	(void) a;
	if (ctl->txn == NULL)
		return refuse(ctl, "no transaction is open");
	if (ctl->txn_state == TXN_FAILED)
		code = status_fail(ST_CONDITION_FAILED, "a command of the transaction failed; nothing was done");
	else
		code = kv_txn_commit(ctl->txn, &version);
	end_transaction(ctl);
	ctl->a_commit_worked |= code == KV_OK;
	ctl->a_commit_failed |= code != KV_OK;
	return code == KV_OK ? show_version(ctl, version) : ctl_fail(ctl, code);
}

/*
 * Explains the exit code 1 of a script whose commits have all succeeded. A failed commit has that code too, so the user
 * might otherwise run the script again.
 */
void
txn_explain_exit(Ctl *ctl, int code)
{
	if (code != EXIT_ABSENT || !ctl->a_commit_worked || ctl->a_commit_failed)
		return;
	ctl->command = NULL;
	ctl_warn(ctl, "each commit has succeeded, so do not run the script again. "
				  "The exit code 1 is for an absent key or a false condition");
}

static const char outside_text[] = "this shows what is stored, without what the open transaction has written";

void
txn_warn_outside(Ctl *ctl)
{
	if (!ctl->agrees)
		ctl_warn(ctl, outside_text);
}

int
txn_admit(Ctl *ctl, const Command *c, bool writes)
{
	if (ctl->txn == NULL)
		return EXIT_DONE;
	switch (c->in_transaction) {
	case TXN_STEP:
		if (ctl->txn_state == TXN_FAILED && ctl_is_interactive(ctl))
			return refuse(ctl, "the transaction has failed: type rollback, and begin again");
		break;
	case TXN_CONTROL:
		break;
	case TXN_BESIDE:
		if (writes)
			return confirm_doubt(
				ctl, "this takes effect at once, and rollback does not undo it: commit or rollback first");
		break;
	case TXN_READS_STORED:
		return confirm_partial(ctl, outside_text) == ST_OK ? EXIT_DONE : ctl_fail(ctl, KV_USAGE);
	case TXN_REFUSED:
		if (c->completes == TAB_REDIS && ctl_is_interactive(ctl))
			return refuse(ctl, "Redis commands do not work between begin and commit: type rollback, "
							   "and put them between multi and exec");
		return ctl_fail(
			ctl,
			status_fail(ST_USAGE, "%s does not work in a transaction: commit or rollback first", c->name));
	case TXN_REFUSED_FILE:
		return refuse(ctl, "a file can't be loaded in a transaction: commit or rollback first");
	}
	return EXIT_DONE;
}

void
txn_step_failed(Ctl *ctl)
{
	if (ctl->txn == NULL || ctl->txn_state == TXN_FAILED)
		return;
	ctl->txn_state = TXN_FAILED;
	if (ctl_is_interactive(ctl))
		ctl_warn(ctl, "nothing of this transaction will be stored: type rollback, and begin again");
}

int
txn_leave(Ctl *ctl)
{
	if (ctl->txn == NULL)
		return EXIT_DONE;
	end_transaction(ctl);
	ctl->command = NULL;
	ctl_warn(ctl, "the transaction was not committed: nothing of it is stored");
	return EXIT_USAGE;
}
