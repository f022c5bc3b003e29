/*
 * restore_history.c - restore --at and --before: brings keys back from the server's history.
 *
 * The server compares and copies the keys. kvctl goes through them twice: first to show what would change, then to
 * make these changes and no others.
 *
 * This undoes a wrong write or deletion without a backup, because the server keeps old versions for a while. The
 * server is told to keep the chosen point in time while the user reads the plan (revert_steps.h).
 */
#include <inttypes.h>
#include <unistd.h>

#include "port/clock.h"
#include "terminal/question.h"
#include "revert_steps.h"

#define KEYS_SHOWN 10
#define KEY_BYTES_SHOWN 100
/*
 * The longest time for which history is pinned while kvctl waits for an answer. A forgotten prompt must not let the log
 * grow for days.
 */
#define KEPT_WHILE_ASKING_MS 3600000

static const char *const own_options[] = { "--start", "--end", "--shard", "--dry-run", NULL };
static const char *const shared_options[] = { "--at",      "--before",   "--prefix", "--missing",
											  "--replace", "--database", "--yes",    NULL };

typedef struct Undo {
	Ctl *ctl;
	RevertSteps steps;
	bool dry, asks;
	uint64_t listed;
	uint64_t asked_ms;
} Undo;

/* ---- options */

static const kv_bytes *
option(const Args *a, const char *name)
{
	return args_option(command_find("restore"), a, name);
}

static bool
is_among(const char *name, const char *const *names)
{
	while (*names != NULL && strcmp(name, *names) != 0)
		names++;
	return *names != NULL;
}

bool
restore_reads_history(const Args *a)
{
	return option(a, "--at") != NULL || option(a, "--before") != NULL;
}

const char *
restore_history_option(const Args *a)
{
	const char *const *name = own_options;

	while (*name != NULL && option(a, *name) == NULL)
		name++;
	return *name;
}

/*
 * Refuses an empty --prefix, --start or --end with --replace, except in a dry run. An unset shell variable is enough to
 * widen the range, and --replace deletes the newer keys in all of it.
 */
static int
check_bounds(Ctl *ctl, const Args *a)
{
	static const char *const bounds[] = { "--prefix", "--start", "--end", NULL };

	if (option(a, "--replace") == NULL || option(a, "--dry-run") != NULL)
		return EXIT_DONE;
	for (const char *const *name = bounds; *name != NULL; name++)
		if (option(a, *name) != NULL && option(a, *name)->len == 0)
			return ctl_usage(ctl,
							 "%s is empty, so it does not limit which keys --replace deletes; "
							 "if you mean that, leave %s out",
							 *name, *name);
	return EXIT_DONE;
}

static int
check_options(Ctl *ctl, const Args *a)
{
	const ArgSpec *spec = command_find("restore")->option;
	const char *given = option(a, "--at") != NULL ? "--at" : "--before";

	if (option(a, "--at") != NULL && option(a, "--before") != NULL)
		return ctl_usage(ctl, "use only one of --at and --before");
	if (a->n > 0)
		return ctl_usage(ctl, "%s reads the server's history and takes no FOLDER; for a backup, use --time",
						 given);
	for (int i = 0; i < ARGS_OPTIONS_MAX && spec[i].name != NULL; i++)
		if (a->option[i] != NULL && !is_among(spec[i].name, own_options) &&
			!is_among(spec[i].name, shared_options))
			return ctl_usage(ctl, "%s works only with a FOLDER, and not with %s", spec[i].name, given);
	if (option(a, "--replace") != NULL && option(a, "--missing") != NULL)
		return ctl_usage(ctl, "use only one of --replace and --missing");
	if (ctl->txn != NULL)
		return ctl_usage(ctl, "restore does not work in a transaction: commit or rollback first");
	return check_bounds(ctl, a);
}

/* Finds the id of a shard from its name or from its number, which is what a node's log prints. */
static Status
find_shard(kv_client *client, const char *name, int *shard)
{
	kv_shard_map m = { 0 };
	uint64_t number = 0;
	Status st = (Status) kv_shards(client, 0, &m);

	if (u64_parse(name, &number) != ST_OK)
		number = 0;
	for (size_t i = 0; st == ST_OK && i < m.shard_count && *shard == 0; i++)
		if ((uint64_t) m.shards[i].id == number)
			*shard = m.shards[i].id;
	for (size_t i = 0; st == ST_OK && i < m.shard_count && *shard == 0; i++)
		if (strcmp(m.shards[i].name, name) == 0)
			*shard = m.shards[i].id;
	kv_shards_free(&m);
	if (st == ST_OK && *shard == 0)
		return status_fail(ST_USAGE, "there is no shard %.80s: kvctl shard lists them", name);
	return st;
}

/* ---- the plan */

static uint64_t
keys_to_write(const RevertSteps *s)
{
	uint64_t n = 0;

	for (int i = 0; i <= (int) s->up_to; i++)
		n += s->count[i];
	return n;
}

static const char *
verb_of(kv_bytes difference)
{
	if (slice_eq(slice_kv(difference), slice_str("missing")))
		return "bring back";
	return slice_eq(slice_kv(difference), slice_str("changed")) ? "overwrite" : "delete";
}

/* The callback RevertSteps.each_key. A dry run prints all keys as its result. Otherwise the first ones go to stderr. */
static void
show_key(void *arg, int database, kv_bytes difference, kv_bytes key)
{
	static const char *const columns[] = { "change", "database", "key" };
	Undo *u = arg;
	Slice shown = slice_of(key.data, key.len < KEY_BYTES_SHOWN ? key.len : KEY_BYTES_SHOWN);
	Buf text = { 0 };

	if (u->dry && u->listed == 0)
		output_begin(&u->ctl->out, 3, columns);
	u->listed++;
	if (u->dry)
		output_row(&u->ctl->out, (Cell[]){ CELL_OF_STR(verb_of(difference)), CELL_OF_U64((uint64_t) database),
										   CELL_OF_BYTES(key) });
	else if (u->listed == KEYS_SHOWN + 1)
		(void) fputs("  ... --dry-run lists all keys\n", stderr);
	else if (u->listed <= KEYS_SHOWN && escape_text(&text, shown) == ST_OK &&
			 buf_printf(&text, "%s", key.len > shown.len ? "..." : "") == ST_OK &&
			 (database == 0 || buf_printf(&text, " (database %d)", database) == ST_OK))
		(void) fprintf(stderr, "  %-10s  %.*s\n", verb_of(difference), (int) text.len,
					   (const char *) text.data);
	buf_free(&text);
}

static void
tell_counts(const Undo *u)
{
	static const struct {
		const char *written, *left;
	} words[DIFFERENCES] = {
		[KEY_MISSING] = { "to bring back", NULL },
		[KEY_CHANGED] = { "to overwrite, written since then", "left alone, changed since then" },
		[KEY_ADDED] = { "to delete, added since then", "left alone, added since then" },
		[KEY_EXPIRED] = { NULL, "left out, expired since then" },
		[KEY_LEASED] = { NULL, "left out, on a lease" },
	};

	for (int i = 0; i < DIFFERENCES; i++) {
		uint64_t n = u->steps.count[i];

		if (n > 0 || i == KEY_MISSING)
			(void) fprintf(stderr, "%" PRIu64 " key%s %s\n", n, n == 1 ? "" : "s",
						   i <= (int) u->steps.up_to ? words[i].written : words[i].left);
	}
	/* A queue is such a key as soon as one job has arrived since, and then its older jobs stay lost. */
	if (u->steps.up_to < KEY_CHANGED && u->steps.count[KEY_CHANGED] > 0)
		(void) fputs(
			"Changed keys do not get their old contents back. --dry-run without --missing lists them.\n",
			stderr);
}

static Status
plan(Undo *u)
{
	Status st;

	u->steps.each_key = u->dry || u->asks || !u->ctl->quiet ? show_key : NULL;
	st = revert_plan(&u->steps);
	if (u->dry && u->listed > 0)
		output_end(&u->ctl->out, st == ST_OK);
	if (st != ST_OK)
		return status_prefix(st, "nothing was changed");
	/* end_result() reports a failure. */
	(void) fflush(u->ctl->out.file);
	if (u->asks || !u->ctl->quiet)
		tell_counts(u);
	return ST_OK;
}

/*
 * Raises a doubt if the version in --at lies within a request that has deleted keys. A version stands for the end of
 * its write. So a user who subtracts 1 from the version of a deletion may still be after that deletion, and would
 * conclude that the keys are lost. This is only a further check, so its failures are ignored.
 */
static Status
doubt_within_deletion(const Undo *u)
{
	RevertSteps earlier = u->steps;
	char text[STATUS_DETAIL_MAX];
	uint64_t missing;

	earlier.each_key = NULL;
	earlier.plan = (Buf){};
	earlier.up_to = KEY_MISSING;
	if (revert_go_before(&earlier) != ST_OK || strcmp(earlier.timepoint, u->steps.timepoint) == 0)
		return ST_OK;
	missing = revert_plan(&earlier) == ST_OK ? earlier.count[KEY_MISSING] : 0;
	buf_free(&earlier.plan);
	revert_release(&earlier);
	if (missing <= u->steps.count[KEY_MISSING])
		return ST_OK;
	missing -= u->steps.count[KEY_MISSING];
	(void) snprintf(text, sizeof text,
					"version %s belongs to a request that has deleted %" PRIu64
					" more of these keys, and --at does not undo it: use --before %s",
					u->steps.timepoint, missing, u->steps.timepoint);
	if (!u->dry)
		return confirm_script(u->ctl, text);
	ctl_warn(u->ctl, text);
	return ST_OK;
}

/* ---- writing */

/* The callback RevertSteps.after_step, which updates the progress line. */
static void
show_progress(void *arg)
{
	const Undo *u = arg;

	(void) fprintf(stderr, "\rrestored: %" PRIu64 " keys\033[K", keys_to_write(&u->steps));
}

/*
 * Keeps the point in history pinned while the user is asked. If that fails, the first step after the answer reports it.
 */
static void
keep_while_asking(void *arg)
{
	Undo *u = arg;

	if (clock_mono_ms() - u->asked_ms < KEPT_WHILE_ASKING_MS)
		(void) !revert_keep(&u->steps);
}

static Status
write_keys(Undo *u)
{
	bool shown = isatty(STDERR_FILENO) && !u->ctl->quiet;
	uint64_t planned = keys_to_write(&u->steps);
	Status st;

	u->asked_ms = clock_mono_ms();
	if (u->asks && !input_yes_while("Go on?", keep_while_asking, u))
		return status_fail(ST_CONDITION_FAILED, "nothing was changed");
	/* A person has agreed to lose only what was there at the plan. A script has to get past a busy writer. */
	u->steps.only_unchanged = u->asks;
	u->steps.after_step = shown ? show_progress : NULL;
	st = revert_write(&u->steps);
	if (shown)
		(void) fputs("\r\033[K", stderr);
	if (st == ST_OK && keys_to_write(&u->steps) < planned && (u->asks || !u->ctl->quiet))
		(void) fprintf(stderr,
					   "%" PRIu64 " of the listed keys left alone: written, leased or expired meanwhile\n",
					   planned - keys_to_write(&u->steps));
	if (st == ST_OK)
		return ST_OK;
	if (st == ST_DENIED)
		return status_prefix(st, "after %" PRIu64 " keys", keys_to_write(&u->steps));
	return status_prefix(st,
						 "after %" PRIu64 " keys (to go on, run it again with --at %s within a few minutes)",
						 keys_to_write(&u->steps), u->steps.timepoint);
}

static Status
undo(Undo *u, const Args *a)
{
	const kv_bytes *shard = option(a, "--shard");
	char shown[64];

	u->steps.arg = u;
	if (option(a, "--missing") == NULL)
		u->steps.up_to = option(a, "--replace") != NULL ? KEY_ADDED : KEY_CHANGED;
	if (shard != NULL)
		KV_TRY(find_shard(u->steps.client, shard->data, &u->steps.shard));
	if (option(a, "--before") != NULL)
		KV_TRY(revert_go_before(&u->steps));
	KV_TRY(plan(u));
	if (option(a, "--at") != NULL && a->at.revision != 0)
		KV_TRY(doubt_within_deletion(u));
	if (u->dry)
		return ST_OK;
	if (keys_to_write(&u->steps) > 0)
		KV_TRY(write_keys(u));
	(void) snprintf(shown, sizeof shown, "OK (%" PRIu64 " restored)", keys_to_write(&u->steps));
	output_fact(&u->ctl->out, "keys", CELL_OF_U64(keys_to_write(&u->steps)), shown);
	return ST_OK;
}

int
restore_from_history(Ctl *ctl, const Args *a)
{
	kv_range range = range_from(option(a, "--prefix"), option(a, "--start"), option(a, "--end"));
	Undo u = { .ctl = ctl, .dry = option(a, "--dry-run") != NULL };
	int database = -1, code = check_options(ctl, a);
	const kv_bytes *before = option(a, "--before");
	kv_at at = a->at;
	Status st;

	if (code != EXIT_DONE)
		return code;
	if (before != NULL && (u64_parse(before->data, &at.revision) != ST_OK || at.revision == 0))
		return ctl_usage(ctl,
						 "--before takes a version, as kvctl history KEY shows it; for a time, use --at");
	if (!database_option(ctl, option(a, "--database"), &database))
		return EXIT_USAGE;
	if (ctl_client(ctl, &code) == NULL)
		return code;
	u.asks = !u.dry && option(a, "--yes") == NULL && confirm_can_ask(ctl);
	st = revert_begin(&u.steps, ctl->client, at, &range);
	u.steps.database = database;
	if (st == ST_OK)
		st = undo(&u, a);
	/*
	 * After a failure, the point in history stays pinned, because the user needs it for the next try. The exceptions
	 * are CONDITION_FAILED, as when the user has said no, and DENIED.
	 */
	if (st != ST_OK && st != ST_CONDITION_FAILED && st != ST_DENIED)
		u.steps.kept_ms = 0;
	revert_end(&u.steps);
	return st == ST_OK ? EXIT_DONE : ctl_fail_hint(ctl, (int) st, "");
}
