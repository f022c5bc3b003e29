/*
 * commands_limit.c - the command limit: caches and quotas.
 *
 * A limit bounds the size of the keys with a prefix. When it is reached, a *cache* evicts keys, and a *quota* refuses
 * writes (doc/caches.md). The server enforces both, and this file lists and changes them. A mistyped size or prefix
 * would evict keys at once, so a person may be asked first.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <strings.h>

#include "activity/commands_clients.h"

#define COUNT(array) ((int) (sizeof(array) / sizeof *(array)))

/* Options in the order of the command's table. */
enum { CACHE, QUOTA, DATABASE, NO_SYNC, YES };

/* KVD LIMITS shows the cache of all databases with the database -1. */
#define ALL_DATABASES UINT64_MAX

static const char *const columns[] = { "prefix", "db",   "kind",   "sync",    "limit",  "size",
									   "keys",   "hits", "misses", "evicted", "refused" };

static kv_bytes
word(const char *text)
{
	return (kv_bytes){ text, strlen(text) };
}

static Cell
short_cell(const kv_answer *limit, const char *column, char text[SHORT_TEXT_BYTES])
{
	Cell cell = member_as_text(limit, column, text);

	if (strcmp(column, "db") == 0 && member_number(limit, column) == ALL_DATABASES)
		return CELL_OF_STR("all");
	if (cell.kind == CELL_NONE && strcmp(column, "size") == 0)
		return CELL_OF_STR("not measured yet");
	if (cell.kind == CELL_NONE || (strcmp(column, "limit") != 0 && strcmp(column, "size") != 0))
		return cell;
	size_text((double) member_number(limit, column), text, SHORT_TEXT_BYTES);
	return CELL_OF_STR(text);
}

/*
 * Fetches the list of limits, and returns an exit code. *limits is NULL after a failure. With shards the timeout is
 * raised, because one shard after the other may wait for a scan.
 */
static int
ask_limits(Ctl *ctl, kv_answer **limits)
{
	int code = EXIT_DONE;

	*limits = NULL;
	if (ctl_client(ctl, &code) == NULL)
		return code;
	if (has_shards(ctl->client))
		be_patient(ctl);
	return ask_words(ctl, (kv_bytes[]){ word("KVD"), word("LIMITS") }, 2, limits);
}

static int
list_limits(Ctl *ctl)
{
	kv_answer *limits;
	int code = ask_limits(ctl, &limits);

	if (limits == NULL)
		return code;
	if (output_is_table(&ctl->out))
		show_what_fits(&ctl->out, limits, columns, COUNT(columns), short_cell);
	else
		show_members(&ctl->out, limits, columns, COUNT(columns));
	kv_answer_free(limits);
	return EXIT_DONE;
}

/*
 * Returns the measured size of the keys under the existing limit with this prefix, or UINT64_MAX if there is no such
 * limit or it is not measured yet.
 */
static uint64_t
listed_size(const kv_answer *limits, uint64_t database, kv_bytes prefix)
{
	for (size_t i = 0; i < limits->count; i++) {
		const kv_answer *l = &limits->elements[i];

		if (member_number(l, "db") == database && member_cell(l, "size").kind != CELL_NONE &&
			slice_eq(member_text(l, "prefix"), slice_of(prefix.data, prefix.len)))
			return member_number(l, "size");
	}
	return UINT64_MAX;
}

/*
 * Asks the user before a cache is set that may evict keys at once, as after a mistyped size or prefix. Only database 0
 * has estimates of sizes. Returns an exit code.
 */
static int
confirm_cache(Ctl *ctl, uint64_t database, kv_bytes prefix, uint64_t bytes)
{
	char has[SHORT_TEXT_BYTES], keeps[SHORT_TEXT_BYTES];
	kv_answer *limits;
	kv_size size = { 0 };
	int code = ask_limits(ctl, &limits);

	if (limits == NULL)
		return code;
	size.bytes = listed_size(limits, database, prefix);
	kv_answer_free(limits);
	size_text((double) bytes, keeps, sizeof keeps);
	if (size.bytes == UINT64_MAX && database == ALL_DATABASES)
		return confirm_doubt(ctl, "if all databases together have more than %s, the rest is evicted at once",
							 keeps);
	if (size.bytes == UINT64_MAX && database != 0)
		return confirm_doubt(
			ctl, "if these keys of database %" PRIu64 " have more than %s, the rest is evicted at once",
			database, keeps);
	code = size.bytes == UINT64_MAX ? kv_estimate(ctl->client, &(kv_range){ .prefix = prefix }, NULL, &size)
									: KV_OK;
	if (code != KV_OK)
		return ctl_fail(ctl, code);
	size_text((double) size.bytes, has, sizeof has);
	return size.bytes <= bytes
			   ? EXIT_DONE
			   : confirm_doubt(ctl, "these keys have about %s, and all but %s is evicted at once", has,
							   keeps);
}

static uint64_t
number_of(kv_bytes database)
{
	return strcasecmp(database.data, "all") == 0 ? ALL_DATABASES : strtoull(database.data, NULL, 10);
}

static int
set_limit(Ctl *ctl, const Args *a, kv_bytes database, kv_bytes prefix)
{
	bool cache = a->option[CACHE] != NULL;
	char number[SHORT_TEXT_BYTES];
	kv_answer *answer;
	uint64_t bytes = a->number[cache ? CACHE : QUOTA];
	int code;

	if (cache == (a->option[QUOTA] != NULL))
		return ctl_usage(ctl, "set takes either --cache SIZE or --quota SIZE");
	if (!cache && a->option[NO_SYNC] != NULL)
		return ctl_usage(ctl, "--no-sync goes only with --cache");
	code = arg_starred_prefix(ctl, prefix, "");
	if (code == EXIT_DONE && cache && a->option[YES] == NULL && confirm_can_ask(ctl))
		code = confirm_cache(ctl, number_of(database), prefix, bytes);
	if (code != EXIT_DONE)
		return code;
	snprintf(number, sizeof number, "%" PRIu64, bytes);
	code = ask_words(ctl,
					 (kv_bytes[]){ word("KVD"), word("LIMIT"), database, prefix,
								   word(cache ? "CACHE" : "QUOTA"), word(number), word("NOSYNC") },
					 a->option[NO_SYNC] != NULL ? 7 : 6, &answer);
	if (answer == NULL)
		return code;
	kv_answer_free(answer);
	output_fact(&ctl->out, "limit", CELL_OF_I64((int64_t) bytes),
				cache ? "the cache is set" : "the quota is set");
	return EXIT_DONE;
}

static int
remove_limit(Ctl *ctl, kv_bytes database, kv_bytes prefix)
{
	kv_answer *answer;
	int code = ask_words(ctl, (kv_bytes[]){ word("KVD"), word("UNLIMIT"), database, prefix }, 4, &answer);
	int64_t removed;

	if (answer == NULL)
		return code;
	removed = answer->integer;
	kv_answer_free(answer);
	if (removed == 0) {
		(void) status_fail(ST_NOT_FOUND, "there is no such limit");
		return ctl_fail_hint(ctl, KV_NOT_FOUND, "kvctl limit lists them");
	}
	output_fact(&ctl->out, "removed", CELL_OF_I64(removed), "the limit is removed");
	return EXIT_DONE;
}

int
run_limit(Ctl *ctl, const Args *a)
{
	const char *action = a->n > 0 ? a->positional[0].data : "list";
	bool sets = strcmp(action, "set") == 0,
		 sized = a->option[NO_SYNC] != NULL || a->option[CACHE] != NULL || a->option[QUOTA] != NULL;
	char of_shell[16];
	int code;
	kv_bytes database;
	kv_bytes prefix = a->n > 1 ? a->positional[1] : word("");

	(void) snprintf(of_shell, sizeof of_shell, "%d", ctl->shell_database);
	database = a->option[DATABASE] != NULL ? *a->option[DATABASE] : word(of_shell);
	if (strcmp(action, "list") == 0)
		return a->n > 1 || sized || a->option[DATABASE] != NULL ? ctl_usage(ctl, "list takes no arguments")
																: list_limits(ctl);
	if (!sets && strcmp(action, "remove") != 0)
		return ctl_usage(ctl, "unknown action \"%s\"; use list, set or remove", action);
	/* An empty variable of a script must not make a cache of everything. */
	if (prefix.len == 0 && a->option[DATABASE] == NULL)
		return ctl_usage(ctl, "%s takes a prefix, or --database N for all keys of a database", action);
	code = a->n > 1 && prefix.len == 0 ? arg_prefix(ctl, "the prefix", prefix) : EXIT_DONE;
	if (code != EXIT_DONE)
		return code;
	if (sets)
		return set_limit(ctl, a, database, prefix);
	return sized ? ctl_usage(ctl, "remove takes no size") : remove_limit(ctl, database, prefix);
}
