/*
 * commands_range.c - scan, count, size.
 */
#include "kv_raw.h"
#include "kvctl.h"

kv_range
range_from(const kv_bytes *prefix, const kv_bytes *start, const kv_bytes *end)
{
	kv_range r = { 0 };

	if (prefix != NULL)
		r.prefix = *prefix;
	if (start != NULL)
		r.start = *start;
	if (end != NULL)
		r.end = *end;
	return r;
}

enum { PREFIX, START, END };

/* The range that the options and perhaps an argument, the prefix, name. */
static int
range_args(Ctl *ctl, const Args *a, kv_range *r)
{
	*r = range_from(a->n > 0 ? &a->positional[0] : a->option[PREFIX], a->option[START], a->option[END]);
	if (a->n > 0 && a->option[PREFIX] != NULL)
		return ctl_usage(ctl, "the prefix is given twice");
	return a->n > 0 ? arg_prefix(ctl, "the prefix", a->positional[0]) : EXIT_DONE;
}

/* The same, and the server. NULL after a message. */
static kv_client *
range_client(Ctl *ctl, const Args *a, kv_range *r, int *code)
{
	*code = range_args(ctl, a, r);
	return *code == EXIT_DONE ? ctl_client(ctl, code) : NULL;
}

static void
scan_row(Ctl *ctl, const kv_item *item, const kv_collection *about, bool keys, bool with_version)
{
	char text[SUMMARY_TEXT];
	Cell cells[4];
	int n = 0;

	cells[n++] = CELL_OF_BYTES(item->key);
	if (!keys)
		cells[n++] = about->type == KV_TYPE_STRING ? CELL_OF_BYTES(item->value)
			: summary_cell(ctl, item->key, about->type, about->count, text);
	if (with_version) {
		cells[n++] = CELL_OF_U64(item->version);
		cells[n] = CELL_OF_U64(item->ttl_ms);
		if (item->ttl_ms == 0)
			cells[n].kind = CELL_NONE;
	}
	summary_row(ctl, cells, about->type, about->count);
}

/* Somebody who may read only a part gets that part. A script has to say that this is enough. */
bool
try_allowed(Ctl *ctl, kv_client *client, int *code)
{
	if (*code != KV_DENIED)
		return false;
	if (confirm_partial(ctl, "you may not read all of this range: what you may not read is left out") != ST_OK) {
		*code = KV_USAGE;
		return false;
	}
	kv_set_allowed(client, 1);
	return true;
}

/* Does this read belong to the open transaction? If one is open and it does not, the user is warned. */
static bool
in_transaction(Ctl *ctl, bool can)
{
	if (ctl->txn != NULL && !can)
		txn_warn_outside(ctl);
	return ctl->txn != NULL && can;
}

/* A transaction cannot check a range of several shards, or one that the user may read only in part. */
static bool
stays_in_transaction(Ctl *ctl, int *code)
{
	if (*code != KV_CROSS_SHARD && *code != KV_DENIED)
		return true;
	*code = (int) confirm_partial(ctl, "this range is read outside the transaction, and commit does not check it");
	return *code != KV_OK;
}

/*
 * Each shard checks only its own part of the range, so any page may be the first that is denied.
 * *may_leave_out: this scan can still turn to the readable part.
 */
static int
next_item(Ctl *ctl, kv_client *client, kv_iter *it, kv_item *item, bool *may_leave_out)
{
	int code = kv_iter_next(it, item);

	if (!*may_leave_out || !try_allowed(ctl, client, &code))
		return code;
	*may_leave_out = false;
	return kv_iter_next(it, item);
}

/* The iterator, and its first item. */
static int
begin_scan(Ctl *ctl, kv_client *client, kv_at at, const kv_scan_options *o, kv_iter **it, kv_item *first,
	bool *may_leave_out)
{
	int code;

	if (in_transaction(ctl, o->read.read != KV_READ_LOCAL && at.revision == 0 && at.time_ms == 0)) {
		code = kv_txn_scan(ctl->txn, o, it);
		if (code == KV_OK && !o->keys_only)
			kv_raw_set_typed_in_txn(*it);
		if (code == KV_OK)
			code = kv_iter_next(*it, first);
		if (stays_in_transaction(ctl, &code))
			return code;
		kv_iter_free(*it);
	}
	KV_TRY(kv_scan_at(client, at, o, it));
	if (!o->keys_only)
		kv_iter_set_typed(*it);
	*may_leave_out = true;
	return next_item(ctl, client, *it, first, may_leave_out);
}

int
run_scan(Ctl *ctl, const Args *a)
{
	enum { LIMIT = END + 1, REVERSE, KEYS, WITH_VERSION, LOCAL, AT };
	bool keys = a->option[KEYS] != NULL;
	bool with_version = a->option[WITH_VERSION] != NULL;
	const char *columns[4] = { "key", keys ? "version" : "value", keys ? "ttl_ms" : "version", "ttl_ms" };
	bool has_ttl = false, may_leave_out = false;
	kv_scan_options o = { .keys_only = keys, .reverse = a->option[REVERSE] != NULL };
	kv_item item;
	kv_iter *it;
	kv_at at = a->at;
	int code = EXIT_DONE;
	kv_client *client;

	o.read.read = a->option[LOCAL] != NULL ? KV_READ_LOCAL : KV_READ_DEFAULT;
	code = range_args(ctl, a, &o.range);
	if (code != EXIT_DONE)
		return code;
	if (a->option[LIMIT] != NULL && u64_parse(a->option[LIMIT]->data, &o.limit) != ST_OK)
		return ctl_usage(ctl, "--limit: %s", status_detail());
	client = ctl_client(ctl, &code);
	if (client == NULL)
		return code;
	if (a->option[LIMIT] != NULL && o.limit == 0)
		return EXIT_DONE;
	code = begin_scan(ctl, client, at, &o, &it, &item, &may_leave_out);
	if (code != KV_OK && code != KV_NOT_FOUND) { /* no heading and no "(0 rows)": nothing was read */
		kv_iter_free(it);
		kv_set_allowed(client, 0);
		return ctl_fail(ctl, code);
	}
	output_begin(&ctl->out, (keys ? 1 : 2) + (with_version ? 2 : 0), columns);
	for (; code == KV_OK && !ctl_interrupted && !output_lost(&ctl->out);
		code = next_item(ctl, client, it, &item, &may_leave_out)) {
		bool is_own_write = ctl->txn != NULL && item.version == 0;

		scan_row(ctl, &item, is_own_write ? &(kv_collection){ .type = KV_TYPE_STRING } : kv_iter_collection(it), keys,
			with_version);
		has_ttl |= item.ttl_ms != 0;
	}
	output_end(&ctl->out, true);
	if (ctl_is_interactive(ctl) && slice_eq(slice_kv(o.range.prefix), slice_str("0")))
		ctl_warn(ctl, "0 is a prefix here, and no cursor: scan alone lists all keys, and redis scan 0 is Redis' SCAN");
	/* A program reads the values of the past in order to store them again. */
	if (has_ttl && a->option[AT] != NULL && !keys && !with_version && !ctl->out.tty)
		ctl_warn(ctl, "keys have TTLs, which this output leaves out; --with-version prints them");
	kv_iter_free(it);
	kv_set_allowed(client, 0);
	return code == KV_NOT_FOUND || code == KV_OK ? EXIT_DONE : ctl_fail(ctl, code);
}

static int
count_allowed(Ctl *ctl, kv_client *client, const kv_range *r, kv_at at, const kv_read_options *o, uint64_t *count)
{
	int code = kv_count_at(client, r, at, o, count);

	if (try_allowed(ctl, client, &code))
		code = kv_count_at(client, r, at, o, count);
	kv_set_allowed(client, 0);
	return code;
}

int
run_count(Ctl *ctl, const Args *a)
{
	enum { LOCAL = END + 1, ESTIMATE, AT };
	kv_read_options o = { .read = a->option[LOCAL] != NULL ? KV_READ_LOCAL : KV_READ_DEFAULT };
	kv_range r;
	kv_size size;
	uint64_t count;
	kv_at at = a->at;
	int code = EXIT_USAGE;
	kv_client *client = range_client(ctl, a, &r, &code);

	if (client == NULL)
		return code;
	if (a->option[ESTIMATE] != NULL && a->option[AT] != NULL)
		return ctl_usage(ctl, "--estimate knows only the present: leave it out, or --at");
	if (in_transaction(ctl, a->option[LOCAL] == NULL && a->option[ESTIMATE] == NULL && a->option[AT] == NULL)) {
		code = kv_txn_count(ctl->txn, &r, &count);
		if (!stays_in_transaction(ctl, &code))
			code = count_allowed(ctl, client, &r, at, &o, &count);
	} else if (a->option[ESTIMATE] == NULL) {
		code = count_allowed(ctl, client, &r, at, &o, &count);
	} else if ((code = kv_estimate(client, &r, &o, &size)) == KV_OK)
		count = size.keys;
	if (code != KV_OK)
		return ctl_fail(ctl, code);
	output_fact(&ctl->out, "count", CELL_OF_U64(count), NULL);
	return EXIT_DONE;
}

int
run_size(Ctl *ctl, const Args *a)
{
	enum { LOCAL = END + 1 };
	static const char *const columns[] = { "keys", "bytes", "disk_bytes", "entries", "tombstones" };
	kv_read_options o = { .read = a->option[LOCAL] != NULL ? KV_READ_LOCAL : KV_READ_DEFAULT };
	kv_range r;
	kv_size size;
	int code;
	kv_client *client = range_client(ctl, a, &r, &code);

	if (client == NULL)
		return code;
	code = kv_estimate(client, &r, &o, &size);
	if (code == KV_OK)
		code = kv_raw_count_few(client, &r, &o, 0, &size.keys);
	if (code != KV_OK)
		return ctl_fail(ctl, code);
	output_begin(&ctl->out, 5, columns);
	output_row(&ctl->out, (Cell[]){ CELL_OF_U64(size.keys), CELL_OF_U64(size.bytes), CELL_OF_U64(size.disk_bytes),
		CELL_OF_U64(size.entries), CELL_OF_U64(size.tombstones) });
	output_end(&ctl->out, false);
	return EXIT_DONE;
}
