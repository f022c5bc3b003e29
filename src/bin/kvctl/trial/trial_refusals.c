/*
 * trial_refusals.c - kvctl trial: turns the errors of the scratch kvd into findings that have no values.
 *
 * A trial replays Redis' requests on a temporary (*scratch*) kvd, and reports each problem as a *finding* (trial.h).
 * The requests contain the user's data, which must not get into the report.
 *
 * A finding shows only the name of the command, words that COMMAND DOCS has as tokens of its syntax, and the error up
 * to the place where it begins to repeat the request, without its numbers. An option is missing if Redis' syntax has
 * it, and kvd's has not.
 */
#include <ctype.h>

#include "common/slice_take.h"
#include "trial.h"

#define TOKENS_TEXT 1024
/* The units of distances. kvd has them, but its COMMAND DOCS does not list them. */
#define UNITS " M KM FT MI "
#define TOKEN_MAX 32
#define OPTIONS_TEXT 128
/* An error that contains this many bytes of an argument counts as repeating that argument. */
#define ECHO_BYTES 8

/*
 * The beginnings of errors that depend on the data. They are ignored, because the scratch kvd has other data than
 * Redis.
 */
static const char *const of_data[] = {
	"WRONGTYPE",
	"NOGROUP",
	"BUSYGROUP",
	"BUSYKEY",
	"INVALIDOBJ",
	"ERR no such key",
	"ERR index out of range",
	"ERR The ID specified in",
	"ERR The entries_added specified in",
	"ERR The XGROUP subcommand requires the key",
	"ERR The specified keys must contain",
	"ERR could not decode requested zset member",
	"ERR hash value is not",
	"ERR increment ",
	"ERR resulting score is not",
	"ERR One or more scores can't be converted",
	"ERR Library '",
};
/* Errors that may come from the data, but may also mean that kvd has taken an unknown option for a number. */
static const char *const of_data_or_option[] = { "ERR value is not an integer",
												 "ERR value is not a valid float" };

/* The option words of one command in Redis and in kvd. In each list, a space comes before and after each word. */
typedef struct Syntax {
	Slice key;
	char of_redis[TOKENS_TEXT], of_kvd[TOKENS_TEXT];
} Syntax;

typedef struct RefusalGroup {
	/* The text of the finding. */
	Slice key;
	uint64_t count;
	/* The options and the client of the first request that was refused in this way. */
	char options[OPTIONS_TEXT], client[TRIAL_CLIENT_MAX];
} RefusalGroup;

/* ---- errors without values */

/*
 * The quotation in Redis' denial of a command is kept, because it is no value. A "the" before a quotation is cut too.
 */
Slice
error_before_quote(Slice error)
{
	for (size_t i = 1; i < error.len; i++) {
		Slice before = slice_of(error.data, i - (error.data[i - 1] == ' '));

		if ((error.data[i] != '\'' && error.data[i] != '`') || isalnum(error.data[i - 1]) ||
			slice_has_suffix(before, slice_str("has no permissions to run the")))
			continue;
		if (slice_has_suffix(before, slice_str(" the")))
			before.len -= strlen(" the");
		return before;
	}
	return error;
}

/*
 * Returns true if `text` begins with an echo of the argument. An error has spaces for control characters, may change
 * the case, and may have only the start of an argument.
 */
static bool
begins_with_argument(Slice text, Slice argument)
{
	size_t n = min_u64(argument.len, ECHO_BYTES);
	const uint8_t *nul = memchr(argument.data, '\0', n);

	n = nul != NULL ? (size_t) (nul - argument.data) : n;
	if (n == 0 || n > text.len)
		return false;
	for (size_t i = 0; i < n; i++)
		if (tolower(text.data[i]) != tolower(argument.data[i]) && !iscntrl(argument.data[i]))
			return false;
	return n == ECHO_BYTES || n == text.len || !isalnum(text.data[n]);
}

static Slice
error_before_argument(Slice error, const TrialRequest *r)
{
	for (size_t at = 1; at < error.len; at++)
		for (size_t i = 1; !isalnum(error.data[at - 1]) && i < r->n; i++)
			if (error.data[at] == '"' || begins_with_argument(slice_after(error, at), r->word[i]))
				return slice_of(error.data, at - 1);
	return error;
}

/* A number may be an argument in another notation, or its size. So no word with a digit is kept. */
void
error_without_values(Slice error, const TrialRequest *r, char out[STATUS_DETAIL_MAX])
{
	Slice rest = error_before_argument(error_before_quote(error), r);

	out[0] = '\0';
	while (rest.len > 0) {
		Slice word = slice_take_until(&rest, ' ');
		size_t len = strlen(out);
		bool is_number = false;

		for (size_t i = 0; i < word.len; i++)
			is_number |= isdigit(word.data[i]) != 0;
		word = is_number ? slice_str("N") : word;
		(void) snprintf(out + len, STATUS_DETAIL_MAX - len, "%s%.*s", len > 0 ? " " : "", (int) word.len,
						(const char *) word.data);
	}
}

static bool
begins_with_any(Slice error, const char *const *starts, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (slice_has_prefix(error, slice_str(starts[i])))
			return true;
	return false;
}

/* ---- options */

/* Writes a word as " WORD ", in upper case. Returns false if it cannot be an option, such as a long word or a sign. */
static bool
token_text(Slice word, char out[TOKEN_MAX + 3])
{
	if (word.len == 0 || word.len > TOKEN_MAX || !isalpha(word.data[0]))
		return false;
	for (size_t i = 0; i < word.len; i++) {
		if (!isgraph(word.data[i]))
			return false;
		out[i + 1] = (char) toupper(word.data[i]);
	}
	out[0] = out[word.len + 1] = ' ';
	out[word.len + 2] = '\0';
	return true;
}

/* Adds the token unless the list has it, or is full. */
static void
add_token(char *list, size_t size, const char *token)
{
	size_t len = strlen(list);

	if (strstr(list, token) == NULL && len + strlen(token) < size)
		(void) snprintf(list + len, size - len, "%s", token + (len > 0));
}

/* Collects the option words of a command from a server's COMMAND DOCS. If the server refuses, none are added. */
static Status
ask_for_tokens(Source *server, Slice command, char out[TOKENS_TEXT])
{
	char token[TOKEN_MAX + 3];
	bool is_token = false;
	RedisValue v;
	Slice rest;

	KV_TRY(redis_put_command(&server->out, (Slice[]){ slice_str("COMMAND"), slice_str("DOCS"), command }, 3));
	KV_TRY(source_answer(server, &v, &rest));
	while (redis_take(&rest, &v) == ST_OK) {
		if (is_token && token_text(v.text, token))
			add_token(out, TOKENS_TEXT, token);
		is_token = slice_eq(v.text, slice_str("token"));
	}
	return ST_OK;
}

/*
 * Asks kvd and Redis for the option words of a command. It opens another connection to kvd, because that of the replay
 * has unread answers.
 */
static Status
learn_syntax(Trial *t, Syntax *s)
{
	Source kvd = { .address = &t->scratch.address, .conn = CONN_NONE };
	Status st = source_connect(&kvd);

	(void) snprintf(s->of_kvd, sizeof s->of_kvd, "%s", UNITS);
	if (st == ST_OK)
		st = ask_for_tokens(&kvd, s->key, s->of_kvd);
	source_close(&kvd);
	if (st != ST_OK || t->is_unreachable)
		return st;
	KV_TRY(trial_connect(t));
	return ask_for_tokens(&t->source, s->key, s->of_redis);
}

static Status
find_syntax(Trial *t, Refusals *all, Slice command, Syntax **out)
{
	*out = key_table_find(&all->syntaxes, command);
	if (*out != NULL)
		return ST_OK;
	*out = key_table_entry(&all->syntaxes, command);
	return *out != NULL ? learn_syntax(t, *out) : ST_OUT_OF_MEMORY;
}

/* ---- findings */

void
refusals_begin(Refusals *all)
{
	*all = (Refusals){ .syntaxes.entry_size = sizeof(Syntax), .groups.entry_size = sizeof(RefusalGroup) };
}

static Status
count_refusal(Refusals *all, const TrialRequest *r, const char *text, const char *options)
{
	RefusalGroup *g = key_table_entry(&all->groups, slice_str(text));

	if (g == NULL)
		return ST_OUT_OF_MEMORY;
	if (g->count++ == 0) {
		(void) snprintf(g->options, sizeof g->options, "%s", options);
		trial_host_of(r->client, g->client);
	}
	return ST_OK;
}

/* Counts one refusal for each option in the list `missing`, so that each becomes a finding of its own. */
static Status
count_missing(Refusals *all, const TrialRequest *r, const char *name, const char *missing)
{
	char text[STATUS_DETAIL_MAX];

	for (Slice rest = slice_str(missing + 1); rest.len > 0;) {
		Slice option = slice_take_until(&rest, ' ');

		(void) snprintf(text, sizeof text, "kvd's %s has no option %.*s", name, (int) option.len,
						(const char *) option.data);
		KV_TRY(count_refusal(all, r, text, ""));
	}
	return ST_OK;
}

Status
refusals_count(Refusals *all, const TrialRequest *r, const char *text)
{
	return count_refusal(all, r, text, "");
}

Status
refusals_record(Trial *t, Refusals *all, const TrialRequest *r, Slice error)
{
	char name[TRIAL_NAME_MAX], token[TOKEN_MAX + 3], cause[STATUS_DETAIL_MAX], text[2 * STATUS_DETAIL_MAX];
	char options[OPTIONS_TEXT] = "", missing[OPTIONS_TEXT] = "";
	Syntax *syntax;

	if (begins_with_any(error, of_data, sizeof of_data / sizeof *of_data))
		return ST_OK;
	KV_TRY(find_syntax(t, all, r->command->key, &syntax));
	for (size_t i = 1; i < r->n; i++) {
		if (!token_text(r->word[i], token))
			continue;
		if (strstr(syntax->of_kvd, token) != NULL)
			add_token(options, sizeof options, token);
		else if (strstr(syntax->of_redis, token) != NULL)
			add_token(missing, sizeof missing, token);
	}
	trial_command_text(r->command->key, name);
	if (missing[0] != '\0')
		return count_missing(all, r, name, missing);
	if (begins_with_any(error, of_data_or_option, sizeof of_data_or_option / sizeof *of_data_or_option))
		return ST_OK;
	error_without_values(error, r, cause);
	(void) snprintf(text, sizeof text, "kvd refuses %s: %s", name, cause);
	return count_refusal(all, r, text, options);
}

void
refusals_end(Trial *t, Refusals *all)
{
	for (size_t i = 0; i < all->groups.n; i++) {
		const RefusalGroup *g = key_table_at(&all->groups, i);
		int options = (int) strlen(g->options);
		char count[COUNT_TEXT];

		count_text(g->count, count, sizeof count);
		trial_add(
			t, SEVERITY_PROBLEM, "requests", g->client,
			"Change the program, unless Redis refuses that, too. doc/reference/redis.md has each command.",
			"%.*s (%s request%s%s%.*s)", (int) g->key.len, (const char *) g->key.data, count,
			g->count == 1 ? "" : "s", options > 0 ? ", with" : "", options - (options > 0), g->options);
	}
	key_table_free(&all->syntaxes);
	key_table_free(&all->groups);
}
