/*
 * trial_data.c - kvctl trial: imports into the scratch kvd, and reports each kind of key that it cannot take.
 *
 * A trial finds what would break if kvd replaced a Redis (trial.h). It runs the real import into a temporary
 * (*scratch*) server, so it meets the same refusals as a migration. These are grouped by cause, with one example each.
 * A key's name may be a secret, so only its prefix is shown.
 */
#include <ctype.h>

#include "common/slice_take.h"
#include "port/clock.h"
#include "trial.h"

#define LEFT_OUT_FIX                                                                                         \
	"Change or delete them in Redis, or import with --skip-unsupported, which lists them all."

/* The text before a key's name in a message, as name_key() writes it. */
#define BEFORE_KEY "key \""
#define PREFIX_SHOWN 20

typedef struct RefusedKind {
	/* The cause of the refusal without its digits, so that similar refusals are counted together. */
	Slice key;
	uint64_t count;
	bool is_of_keys;
	char example[STATUS_DETAIL_MAX];
} RefusedKind;

typedef struct DataCheck {
	Trial *trial;
	KeyTable kinds;
} DataCheck;

/*
 * Copies a message, and keeps only a short prefix of the name in `key "NAME"`. A name such as session:TOKEN is a
 * secret.
 */
static void
mask_key(const char *text, char out[STATUS_DETAIL_MAX])
{
	const char *name = strstr(text, BEFORE_KEY), *end = strrchr(text, '"');
	size_t kept = 0;

	if (name == NULL) {
		(void) snprintf(out, STATUS_DETAIL_MAX, "%s", text);
		return;
	}
	name += strlen(BEFORE_KEY);
	while (kept < PREFIX_SHOWN && (isalnum((uint8_t) name[kept]) || name[kept] == '_' || name[kept] == '-'))
		kept++;
	kept = name[kept] == ':' ? kept + 1 : 0;
	(void) snprintf(out, STATUS_DETAIL_MAX, "%.*s*%s", (int) (name + kept - text), text,
					end >= name ? end : "");
}

static void
record_left_out(void *arg, const LeftOut *entry)
{
	DataCheck *d = arg;
	size_t len = strlen(entry->why), head = len - min_u64(entry->cause_len, len), kept = 0;
	Slice cause = error_before_quote(slice_of(entry->why + head, len - head));
	uint8_t name[STATUS_DETAIL_MAX];
	RefusedKind *kind;

	/* import_database() has refused the database. */
	if (entry->cause == ST_USAGE) {
		d->trial->high_databases = true;
		return;
	}
	for (size_t i = 0; i < cause.len && kept < sizeof name; i++)
		if (!isdigit(cause.data[i]))
			name[kept++] = cause.data[i];
	kind = key_table_entry(&d->kinds, slice_of(name, kept));
	if (kind == NULL) {
		d->trial->report.out_of_memory = true;
	} else if (kind->count++ == 0) {
		char text[STATUS_DETAIL_MAX];

		kind->is_of_keys = head > 0;
		(void) snprintf(text, sizeof text, "%.*s", (int) (head + cause.len), entry->why);
		mask_key(text, kind->example);
	}
}

static void
report_kind(Trial *t, const RefusedKind *kind)
{
	char count[COUNT_TEXT];

	count_text(kind->count, count, sizeof count);
	if (!kind->is_of_keys)
		trial_add(t, SEVERITY_PROBLEM, "data", NULL, LEFT_OUT_FIX, "kvd cannot take some functions: %s",
				  kind->example);
	else
		trial_add(t, SEVERITY_PROBLEM, "data", NULL, LEFT_OUT_FIX, "kvd cannot take %s %s %s", count,
				  kind->count == 1 ? "key, namely" : "keys, such as", kind->example);
}

/* Sets *bytes to the size of the server's tables and files of large values. The log is not counted. */
static Status
ask_for_disk_bytes(kv_client *client, uint64_t *bytes)
{
	kv_value text = { 0 };
	uint64_t position, n;
	Status st;

	KV_TRY((Status) kv_checkpoint(client, 0, 0, &position));
	st = (Status) kv_stats(client, "", &text);
	*bytes = 0;
	for (Slice rest = slice_of(text.data, text.len); st == ST_OK && rest.len > 0;) {
		Slice line = slice_take_until(&rest, '\n'), name = slice_take_until(&line, ' ');

		if ((slice_has_prefix(name, slice_str("level.")) || slice_has_prefix(name, slice_str("values."))) &&
			slice_has_suffix(name, slice_str(".bytes")) && integer_parse_u64(line, &n))
			*bytes += n;
	}
	kv_value_free(&text);
	return st;
}

static Status
describe_import(Trial *t, uint64_t keys, uint64_t took_ns)
{
	char count[COUNT_TEXT], took[COUNT_TEXT], size[COUNT_TEXT];
	uint64_t bytes;

	KV_TRY(ask_for_disk_bytes(t->scratch.client, &bytes));
	count_text(keys, count, sizeof count);
	duration_text(took_ns, took, sizeof took);
	size_text((double) bytes, size, sizeof size);
	(void) snprintf(t->imported, sizeof t->imported, "%s key%s imported in %s, %s on disk. ", count,
					keys == 1 ? "" : "s", took, size);
	if (t->for_launcher)
		trial_add(t, SEVERITY_ADVICE, "data", NULL, "Make sure that the volume has room for all of them.",
				  "besides the %s of the store, dir will have Redis' present files, and two dumps of Redis' "
				  "size while "
				  "one is written. With appendonly yes, that can be four",
				  size);
	return ST_OK;
}

/* Reports a failed import. If the cause is in the data, it is a problem, because it would stop the real import too. */
static void
report_failure(Trial *t, Status st)
{
	char why[STATUS_DETAIL_MAX];
	int len;

	mask_key(status_detail(), why);
	len = (int) error_before_quote(slice_str(why)).len;
	if (st == ST_BAD_VERSION)
		trial_add(t, SEVERITY_PROBLEM, "data", NULL, "", "the import stops: %.*s", len, why);
	else
		trial_add(t, SEVERITY_UNCHECKED, "data", NULL, "Remove the cause, and run the trial again.",
				  "the keys, because the import has failed: %.*s", len, why);
}

Status
trial_check_data(Trial *t, const char *from)
{
	DataCheck d = { .trial = t, .kinds.entry_size = sizeof(RefusedKind) };
	Import m = { .ctl = t->ctl,
				 .skips = true,
				 .takes_part = true,
				 .may_scan = true,
				 .only = -1,
				 .into = -1,
				 .progress.shown = t->shows_progress,
				 .take_left_out = record_left_out,
				 .take_left_out_arg = &d };
	uint64_t start_ns = clock_mono_ns();
	Status st;

	import_open(&m, &t->address);
	import_choose_server(&m, t->scratch.client);
	st = import_copy(&m, from, false);
	if (st != ST_OK)
		report_failure(t, st);
	import_list_left_out(&m);
	for (size_t i = 0; i < d.kinds.n; i++)
		report_kind(t, key_table_at(&d.kinds, i));
	st = st == ST_OK ? describe_import(t, m.keys, clock_mono_ns() - start_ns) : ST_OK;
	import_close(&m);
	key_table_free(&d.kinds);
	return ctl_interrupted ? ST_CLOSED : st;
}
