/*
 * op_field_expiry.c - a request that meets expired fields of a hash has them removed, and runs again (rule K10).
 *
 * So no command needs to know of deadlines. A read that cannot write, such as a local one or one of the past, sees the
 * fields until the reaper has removed them.
 */
#include "common/item.h"
#include "common/key_table.h"
#include "common/process_local.h"
#include "ops_internal.h"
#include "port/clock.h"
#include "storage/twin.h"

#define TIMEOUT_MS 30000

static CLIENT_STATE struct Due {
	Buf keys;          /* that the present read has met, each after its length */
	KeyTable met;      /* the same keys. A script or SORT may open one hash any number of times */
	uint64_t until_ms; /* their fields are due up to here */
	/*
	 * The present transaction has had fields removed up to here; 0: none. It began before that time, so it may see what
	 * has expired since. Else it would never end on a hash whose fields expire all the time.
	 */
	uint64_t removed_ms;
} due;

void
field_expiry_new_transaction(void)
{
	due.removed_ms = 0;
}

static void
forget_keys(void)
{
	buf_free(&due.keys);
	key_table_free(&due.met);
}

void
field_expiry_set_aside(void (*other)(void *arg), void *arg)
{
	struct Due mine = due;

	due = (struct Due){ 0 };
	other(arg);
	forget_keys();
	due = mine;
}

Status
field_expiry_note(Client *c, Slice key, uint64_t earliest_ms)
{
	Snapshot *s = &c->snapshot;
	uint64_t until_ms;

	if (s->now == 0 || (c->txn == NULL && !c->shared_read))
		return ST_OK;
	until_ms = c->txn != NULL && due.removed_ms != 0 ? due.removed_ms : kvstore_read_time(s);
	if (earliest_ms > until_ms)
		return ST_OK;
	if (!s->time_behind)
		forget_keys();
	s->time_behind = true;
	due.until_ms = until_ms;
	due.met.entry_size = sizeof key;
	if (key_table_find(&due.met, key) != NULL)
		return ST_OK;
	KV_TRY(item_put_string(&due.keys, key));
	return key_table_entry(&due.met, key) != NULL ? ST_OK : ST_OUT_OF_MEMORY;
}

static Status
remove_all(Client *c)
{
	uint64_t deadline_ns = clock_mono_ns() + TIMEOUT_MS * MS_NS;
	bool done = false;

	for (int steps = 0; !done; steps++) {
		if (c->budgeted && steps > 1)
			return client_put_back(c);
		if (clock_mono_ns() > deadline_ns)
			return status_fail(ST_BUSY, "the expired fields of a hash are still being removed: try again");
		KV_TRY(field_expiry_step(slice_buf(&due.keys), due.until_ms, TIMEOUT_MS, &done));
	}
	return ST_OK;
}

Status
field_expiry_remove_noted(Client *c)
{
	Status st;

	if (due.keys.len == 0)
		return ST_OK;
	st = remove_all(c);
	due.removed_ms = due.until_ms;
	forget_keys();
	return st;
}
