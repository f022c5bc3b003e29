/*
 * confirm.c - kvctl: asks before a large deletion, and before using an argument that is probably a mistake.
 *
 * One mistyped prefix can delete much data. So a person at a terminal has to confirm the deletion of all keys, or of
 * more than a thousand. A script cannot answer. It may delete a large range that it has named, but a *doubt*, such as
 * an empty bound from an unset variable, is a refusal there.
 */
#include <stdarg.h>
#include <strings.h>
#include <unistd.h>

#include "kvctl.h"
#include "question.h"

#define KEYS_WITHOUT_ASKING 1000

bool
confirm_can_ask(const Ctl *ctl)
{
	return ctl->source == NULL && isatty(STDIN_FILENO) && isatty(STDOUT_FILENO);
}

/*
 * Returns true if a person can be asked to confirm. A redirected output still allows a question, but only in the
 * foreground: a background job would be stopped if it read from its terminal.
 */
bool
confirm_has_person(const Ctl *ctl)
{
	return confirm_can_ask(ctl) || (ctl->source == NULL && tcgetpgrp(STDIN_FILENO) == getpgrp());
}

/* Returns the refusal of a doubt, which names --yes if the running command has that option. */
static Status
refuse_doubt(const Ctl *ctl, const char *text)
{
	const Command *c = ctl->command != NULL ? command_find(ctl->command) : NULL;
	bool has_yes = false, is_sentence = text[0] != '\0' && strchr(".?", text[strlen(text) - 1]) != NULL;

	for (int i = 0; c != NULL && i < ARGS_OPTIONS_MAX && c->option[i].name != NULL; i++)
		has_yes |= strcmp(c->option[i].name, "--yes") == 0;
	return status_fail(ST_USAGE, "%s%s was done%s", text, is_sentence ? " Nothing" : "; nothing",
					   has_yes ? ". If that is meant, add --yes" : "");
}

Status
confirm_loss(Ctl *ctl, const char *text)
{
	FILE *terminal;
	bool agrees;

	if (ctl->agrees) {
		ctl_warn(ctl, text);
		return ST_OK;
	}
	if (!confirm_has_person(ctl))
		return refuse_doubt(ctl, text);
	terminal = isatty(STDOUT_FILENO) ? stdout : fopen("/dev/tty", "w");
	if (terminal == NULL)
		return status_fail_errno(ST_CONDITION_FAILED,
								 "nothing was done, because kvctl cannot ask on /dev/tty");
	terminal_printf(terminal, "%s.\n", text);
	agrees = input_yes_on(terminal, "Go on?");
	if (terminal != stdout)
		(void) fclose(terminal);
	return agrees ? ST_OK : status_fail(ST_CONDITION_FAILED, "nothing was done");
}

Status
confirm_script(Ctl *ctl, const char *text)
{
	return ctl->agrees || confirm_can_ask(ctl) ? ST_OK : refuse_doubt(ctl, text);
}

Status
confirm_partial(Ctl *ctl, const char *text)
{
	KV_TRY(confirm_script(ctl, text));
	if (!ctl->agrees)
		ctl_warn(ctl, text);
	return ST_OK;
}

int
confirm_doubt(Ctl *ctl, const char *fmt, ...)
{
	char text[CTL_PATH_MAX];
	va_list args;

	va_start(args, fmt);
	vsnprintf(text, sizeof text, fmt, args);
	va_end(args);
	if (ctl->mute || ctl->agrees)
		return EXIT_DONE;
	if (!confirm_can_ask(ctl))
		return ctl_fail_hint(ctl, refuse_doubt(ctl, text), "");
	ctl_warn(ctl, text);
	if (input_yes("Go on?"))
		return EXIT_DONE;
	return ctl_fail(ctl, status_fail(ST_CONDITION_FAILED, "nothing was done"));
}

/* Returns true, and writes what to say, if the ending of a file's name does not fit its contents. */
static bool
ending_misleads(const char *path, bool writes_rdb, char text[CTL_PATH_MAX])
{
	static const struct {
		const char *endings;
		/* The advice if the file has text, and if it is an RDB. It is NULL where the ending fits the contents. */
		const char *advice[2];
	} kinds[] = {
		{ ".gz.zst.xz.bz2.zip",
		  { "to compress it, write kvctl dump | gzip > FILE",
			"to compress it, write kvctl export - | gzip > FILE" } },
		{ ".xlsx.xls.ods.parquet",
		  { "for spreadsheets, let its name end in .csv", "for spreadsheets, use kvctl dump FILE.csv" } },
		{ ".json.jsonl.ndjson.csv.tsv.txt", { NULL, "for text, use kvctl dump" } },
		{ ".rdb.aof", { "for a file that Redis reads, use kvctl export", NULL } },
	};
	const char *ending = strrchr(path, '.');

	for (size_t i = 0; ending != NULL && i < sizeof kinds / sizeof *kinds; i++)
		for (const char *p = kinds[i].endings; p != NULL; p = strchr(p + 1, '.')) {
			const char *advice = kinds[i].advice[writes_rdb];
			size_t len = 1 + strcspn(p + 1, ".");

			if (advice == NULL || strlen(ending) != len || strncasecmp(ending, p, len) != 0)
				continue;
			snprintf(text, CTL_PATH_MAX, "%s is %s: %s", path, writes_rdb ? "an RDB file" : "plain text",
					 advice);
			return true;
		}
	return false;
}

int
confirm_ending(Ctl *ctl, const char *path, bool writes_rdb)
{
	char text[CTL_PATH_MAX];

	return ending_misleads(path, writes_rdb, text) ? confirm_doubt(ctl, "%s", text) : EXIT_DONE;
}

/* Counts the keys of a range in *n, but stops at KEYS_WITHOUT_ASKING + 1. Returns a code of libkv. */
static int
count_some(kv_client *client, const kv_range *r, uint64_t *n)
{
	kv_scan_options o = { .range = *r, .keys_only = 1, .limit = KEYS_WITHOUT_ASKING + 1 };
	kv_item item;
	kv_iter *it;
	int code = kv_scan(client, &o, &it);

	*n = 0;
	if (code != KV_OK)
		return code;
	while ((code = kv_iter_next(it, &item)) == KV_OK)
		++*n;
	kv_iter_free(it);
	return code == KV_NOT_FOUND ? KV_OK : code;
}

static int
declined(Ctl *ctl)
{
	(void) status_fail(ST_CONDITION_FAILED, "nothing was deleted");
	return ctl_fail(ctl, ST_CONDITION_FAILED);
}

/*
 * Doubts a range of which exactly one bound is empty, which an unset variable is enough for. Returns an exit code.
 */
static int
confirm_open_end(Ctl *ctl, const kv_range *r)
{
	if (r->prefix.len > 0 || (r->start.len == 0) == (r->end.len == 0))
		return EXIT_DONE;
	return confirm_doubt(ctl, "%s is empty, so this deletes all keys %s", r->end.len == 0 ? "END" : "START",
						 r->end.len == 0 ? "from START on" : "before END");
}

int
confirm_range(Ctl *ctl, kv_client *client, const kv_range *r)
{
	bool all = r->prefix.len == 0 && r->start.len == 0 && r->end.len == 0;
	char question[160];
	kv_size size;
	uint64_t n;
	int code;

	if (!confirm_can_ask(ctl))
		return all ? confirm_doubt(ctl, "the prefix or both bounds are empty, so this deletes every key")
				   : confirm_open_end(ctl, r);
	code = count_some(client, r, &n);
	if (code != KV_OK)
		return ctl_fail(ctl, code);
	if (n == 0)
		return EXIT_DONE;
	if (!all && n <= KEYS_WITHOUT_ASKING)
		return confirm_open_end(ctl, r);
	if (n > KEYS_WITHOUT_ASKING && kv_estimate(client, r, NULL, &size) == KV_OK && size.keys > n)
		snprintf(question, sizeof question, "This deletes %sabout %llu keys. Go on?",
				 all ? "everything, " : "", (unsigned long long) size.keys);
	else
		snprintf(question, sizeof question, "This deletes %s%s%llu key%s. Go on?", all ? "everything, " : "",
				 n > KEYS_WITHOUT_ASKING ? "more than " : "",
				 (unsigned long long) (n > KEYS_WITHOUT_ASKING ? KEYS_WITHOUT_ASKING : n), n == 1 ? "" : "s");
	return input_yes(question) ? EXIT_DONE : declined(ctl);
}

int
confirm_keys(Ctl *ctl, int n)
{
	char question[80];

	snprintf(question, sizeof question, "This deletes up to %d keys. Go on?", n);
	return n <= KEYS_WITHOUT_ASKING || !confirm_can_ask(ctl) || input_yes(question) ? EXIT_DONE
																					: declined(ctl);
}
