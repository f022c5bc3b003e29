/*
 * resp_cmd_command.c - COMMAND: what the table of commands says. redis-cli has its help and its hints from here.
 *
 * Cluster clients also ask it where a command has its keys. The answers are derived from the rows that dispatch uses
 * (resp_commands.h), so a new command needs no second description. A subcommand is a *child* row, named like
 * "config|get".
 */
#include <ctype.h>

#include "launcher/resp_renames.h"
#include "resp_answer.h"
#include "syntax/resp_argument.h"
#include "resp_key_specs.h"
#include "syntax/resp_match.h"
#include "resp_modules.h"
#include "resp_syntax.h"
#include "resp_version.h"
#include "syntax/resp_word.h"

/* Returns the length of a command's name before its '|', or of the whole name if it has none. */
static size_t
parent_length(const char *name)
{
	return strcspn(name, "|");
}

static bool
is_child(const RespCommand *c)
{
	return c->name[parent_length(c->name)] != '\0';
}

static bool
is_child_of(const RespCommand *c, const RespCommand *parent)
{
	return is_child(c) && strlen(parent->name) == parent_length(c->name) &&
		   memcmp(c->name, parent->name, parent_length(c->name)) == 0;
}

static bool
is_listed_first_word(const RespCommand *c)
{
	return !is_child(c) && resp_is_offered(c);
}

/* Returns the command that clients reach under this name, or NULL. COMMAND also accepts names such as "config|get". */
static const RespCommand *
find_offered(Slice name)
{
	const RespCommand *c = resp_find(name);

	if (c == NULL || !is_child(c))
		return resp_find_offered(name);
	return resp_is_offered(c) ? c : NULL;
}

static size_t
count_children(const RespCommand *parent)
{
	size_t n = 0;

	for (const RespCommand *c = resp_next(NULL); c != NULL; c = resp_next(c))
		n += parent == NULL ? is_listed_first_word(c) : is_child_of(c, parent);
	return n;
}

/* ---- COMMAND INFO --------------------------------------------------------- */

/* Redis' flag and ACL category for each of kvd's flags. A command that neither reads nor writes uses no key. */
static const struct {
	/* The row applies to a command that has any of these flags. */
	int flags;
	const char *flag, *category;
} words[] = {
	{ RESP_READ, "readonly", "@read" },  { RESP_WRITE | RESP_ATOMIC, "write", "@write" },
	{ RESP_ADMIN, "admin", "@admin" },   { RESP_PUBSUB, "pubsub", "@pubsub" },
	{ RESP_FAST, "fast", "@fast" },      { RESP_BLOCKS, "blocking", "@blocking" },
	{ RESP_NO_MULTI, "no_multi", NULL }, { RESP_BEFORE_LOGIN, "no_auth", NULL },
};
#define WORDS (sizeof words / sizeof *words)

/*
 * The other categories of Redis' ACL. Each has the commands of one group, plus those in `also`, minus those in
 * `except`.
 */
static const struct {
	const char *category, *group, *also, *except;
} group_categories[] = {
	{ "@bitmap", "bitmap", "", "" },
	{ "@geo", "geo", "", "" },
	{ "@hash", "hash", "", "" },
	{ "@hyperloglog", "hyperloglog", "", "" },
	{ "@json", "json", "", "" },
	{ "@list", "list", "", "" },
	{ "@set", "set", "", "" },
	{ "@sortedset", "sorted-set", "", "" },
	{ "@stream", "stream", "", "" },
	{ "@string", "string", "", "" },
	{ "@keyspace", "generic", "dbsize flushall flushdb restore-asking swapdb",
	  "object sort sort_ro wait waitaof" },
	{ "@connection", "connection",
	  "asking command command|count command|docs command|getkeys command|getkeysandflags command|info "
	  "command|list readonly readwrite wait waitaof",
	  "client" },
	{ "@transaction", "transactions", "", "" },
	{ "@scripting", "scripting", "", "function script" },
};
#define GROUP_CATEGORIES (sizeof group_categories / sizeof *group_categories)

/* The commands in the category @dangerous, in addition to those for administrators. */
#define DANGEROUS "flushall flushdb info keys lastsave restore restore-asking role sort sort_ro swapdb"

typedef struct Words {
	size_t n;
	const char *word[WORDS + GROUP_CATEGORIES + 2];
} Words;

/*
 * These commands read or write in kvd, but Redis gives the flags "readonly" and "write" only to commands on keys and
 * libraries.
 */
static const char *const without_keys[] = {
	"cluster|countkeysinslot", "eval",    "evalsha",       "fcall",        "function|dump", "function|list",
	"function|stats",          "publish", "script|exists", "script|flush", "script|load",   "spublish"
};

static int64_t
shown_flags(const RespCommand *c)
{
	if ((c->flags & RESP_PARENT) != 0)
		return 0;
	for (size_t i = 0; i < sizeof without_keys / sizeof *without_keys; i++)
		if (resp_command_is(c, without_keys[i]))
			return c->flags & ~(RESP_READ | RESP_WRITE | RESP_ATOMIC);
	return c->flags;
}

/* Returns Redis' flags for a command, or with `categories` its ACL categories. */
static Words
words_of(const RespCommand *c, bool categories)
{
	int64_t flags = shown_flags(c);
	Words all = { 0 };

	for (size_t i = 0; i < WORDS; i++)
		if ((flags & words[i].flags) != 0 && (!categories || words[i].category != NULL))
			all.word[all.n++] = categories ? words[i].category : words[i].flag;
	if (!categories && (c->flags & RESP_PARENT) == 0 && !resp_is_for_scripts(c))
		all.word[all.n++] = "noscript";
	if (!categories && c->keys.find != NULL && strcmp(c->group, "scripting") == 0)
		all.word[all.n++] = "no_mandatory_keys";
	/* This flag makes clients of Redis Cluster find the keys with COMMAND GETKEYS. */
	if (!categories && c->keys.find != NULL)
		all.word[all.n++] = "movablekeys";
	if (categories && (c->flags & RESP_FAST) == 0)
		all.word[all.n++] = "@slow";
	if (categories && ((flags & RESP_ADMIN) != 0 || resp_command_is_among(c, DANGEROUS)))
		all.word[all.n++] = "@dangerous";
	for (size_t i = 0; categories && i < GROUP_CATEGORIES; i++)
		if (strcmp(c->group, group_categories[i].group) == 0
				? !resp_command_is_among(c, group_categories[i].except)
				: resp_command_is_among(c, group_categories[i].also))
			all.word[all.n++] = group_categories[i].category;
	return all;
}

static Status
put_words(RespClient *k, const RespCommand *c, bool categories)
{
	Words all = words_of(c, categories);

	KV_TRY(resp_set(k, all.n));
	for (size_t i = 0; i < all.n; i++)
		KV_TRY(resp_simple(k, all.word[i]));
	return ST_OK;
}

static Status
put_spec_flags(RespClient *k, const char *flags)
{
	size_t out_start = k->client.out.len, n = 0;

	for (size_t len; *flags != '\0'; flags += len + (flags[len] == ' '), n++) {
		len = strcspn(flags, " ");
		KV_TRY(buf_printf(&k->client.out, "+%.*s\r\n", (int) len, flags));
	}
	return resp_begin_before(k, out_start, resp_set, n);
}

/* Appends the beginning of one step of a key specification, after which the caller appends `fields` fields. */
static Status
begin_search_step(RespClient *k, const char *step, const char *type, size_t fields)
{
	KV_TRY(resp_text(k, step));
	KV_TRY(resp_map(k, 2));
	KV_TRY(resp_text(k, "type"));
	KV_TRY(resp_text(k, type));
	KV_TRY(resp_text(k, "spec"));
	return resp_map(k, fields);
}

static Status
put_number(RespClient *k, const char *name, int n)
{
	KV_TRY(resp_text(k, name));
	return resp_int(k, n);
}

static Status
put_key_spec(RespClient *k, const KeySpec *s)
{
	bool counted = s->search == KEYS_COUNTED;

	KV_TRY(resp_map(k, 3));
	KV_TRY(resp_text(k, "flags"));
	KV_TRY(put_spec_flags(k, s->flags));
	if (s->search == KEYS_UNKNOWN) {
		KV_TRY(begin_search_step(k, "begin_search", "unknown", 0));
		return begin_search_step(k, "find_keys", "unknown", 0);
	}
	KV_TRY(begin_search_step(k, "begin_search", s->keyword != NULL ? "keyword" : "index",
							 1 + (s->keyword != NULL)));
	if (s->keyword != NULL) {
		KV_TRY(resp_text(k, "keyword"));
		KV_TRY(resp_text(k, s->keyword));
	}
	KV_TRY(put_number(k, s->keyword != NULL ? "startfrom" : "index", s->index));
	KV_TRY(begin_search_step(k, "find_keys", counted ? "keynum" : "range", 3));
	KV_TRY(counted ? put_number(k, "keynumidx", 0) : put_number(k, "lastkey", s->last));
	if (counted)
		KV_TRY(put_number(k, "firstkey", 1));
	KV_TRY(put_number(k, "keystep", s->step));
	return counted ? ST_OK : put_number(k, "limit", s->limit);
}

static Status
put_key_specs(RespClient *k, const RespCommand *c)
{
	KeySpec spec[KEY_SPECS_MAX];
	size_t n = resp_key_specs(c, spec);

	KV_TRY(resp_set(k, n));
	for (size_t i = 0; i < n; i++)
		KV_TRY(put_key_spec(k, &spec[i]));
	return ST_OK;
}

static Status
put_info(RespClient *k, const RespCommand *c)
{
	KV_TRY(resp_array(k, 10));
	KV_TRY(resp_text(k, c->name));
	KV_TRY(resp_int(k, c->arity));
	KV_TRY(put_words(k, c, false));
	KV_TRY(resp_int(k, c->keys.first));
	KV_TRY(resp_int(k, c->keys.last));
	KV_TRY(resp_int(k, c->keys.step));
	KV_TRY(put_words(k, c, true));
	/* The set of tips for proxies is empty. */
	KV_TRY(resp_set(k, 0));
	KV_TRY(put_key_specs(k, c));
	if ((c->flags & RESP_PARENT) == 0)
		return resp_array(k, 0);
	KV_TRY(resp_array(k, count_children(c)));
	for (const RespCommand *child = resp_next(NULL); child != NULL; child = resp_next(child))
		if (is_child_of(child, c))
			KV_TRY(put_info(k, child));
	return ST_OK;
}

static Status
cmd_command(RespClient *k, const RespRequest *r)
{
	(void) r;
	KV_TRY(resp_array(k, count_children(NULL)));
	for (const RespCommand *c = resp_next(NULL); c != NULL; c = resp_next(c))
		if (is_listed_first_word(c))
			KV_TRY(put_info(k, c));
	return ST_OK;
}

static Status
cmd_command_info(RespClient *k, const RespRequest *r)
{
	if (r->n == 2)
		return cmd_command(k, r);
	KV_TRY(resp_array(k, (size_t) r->n - 2));
	for (int i = 2; i < r->n; i++) {
		const RespCommand *c = find_offered(r->arg[i]);

		KV_TRY(c != NULL ? put_info(k, c) : resp_null(k));
	}
	return ST_OK;
}

static Status
cmd_command_count(RespClient *k, const RespRequest *r)
{
	(void) r;
	return resp_int(k, (int64_t) count_children(NULL));
}

/* ---- COMMAND DOCS --------------------------------------------------------- */

/* Returns the type of the argument with this name, by which redis-cli checks a word while it is typed. */
static const char *
type_of(Slice name)
{
	static const char *const numbers[] = { "seconds", "milliseconds", "count", "offset", "index", "cursor" };

	if (slice_has_prefix(name, slice_str("key")))
		return "key";
	if (slice_has_prefix(name, slice_str("unix-time")))
		return "unix-time";
	if (slice_eq(name, slice_str("pattern")))
		return "pattern";
	for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++)
		if (slice_eq(name, slice_str(numbers[i])))
			return "integer";
	return "string";
}

static Status put_arguments(RespClient *k, Slice syntax, bool alternatives);

static Status
put_argument(RespClient *k, const SyntaxPart *p)
{
	static const char *const types[] = { [SYNTAX_TOKEN] = "pure-token",
										 [SYNTAX_ONE_OF] = "oneof",
										 [SYNTAX_BLOCK] = "block" };
	bool nested = p->kind == SYNTAX_ONE_OF || p->kind == SYNTAX_BLOCK, flags = p->optional || p->repeated;

	KV_TRY(resp_map(k, 2 + (p->token.len > 0) + flags + nested));
	KV_TRY(resp_text(k, "name"));
	KV_TRY(resp_bulk(k, p->name.len > 0 ? p->name : nested ? slice_str("option") : p->token));
	KV_TRY(resp_text(k, "type"));
	KV_TRY(resp_text(k, p->kind == SYNTAX_VALUE ? type_of(p->name) : types[p->kind]));
	if (p->token.len > 0) {
		KV_TRY(resp_text(k, "token"));
		KV_TRY(resp_bulk(k, p->token));
	}
	if (flags) {
		KV_TRY(resp_text(k, "flags"));
		KV_TRY(resp_set(k, (size_t) p->optional + p->repeated));
		if (p->optional)
			KV_TRY(resp_simple(k, "optional"));
		if (p->repeated)
			KV_TRY(resp_simple(k, "multiple"));
	}
	return nested ? put_arguments(k, p->text, p->kind == SYNTAX_ONE_OF) : ST_OK;
}

static Status
put_arguments(RespClient *k, Slice syntax, bool alternatives)
{
	SyntaxPart part;

	KV_TRY(resp_text(k, "arguments"));
	KV_TRY(resp_array(k, (size_t) syntax_count(syntax, alternatives)));
	while (syntax_next(&syntax, alternatives, &part))
		KV_TRY(put_argument(k, &part));
	return ST_OK;
}

static Status
put_docs(RespClient *k, const RespCommand *c)
{
	bool parent = (c->flags & RESP_PARENT) != 0, arguments = !parent && c->syntax[0] != '\0';

	KV_TRY(resp_text(k, c->name));
	KV_TRY(resp_map(k, 3 + (parent || arguments)));
	KV_TRY(resp_text(k, "summary"));
	KV_TRY(resp_text(k, c->summary));
	KV_TRY(resp_text(k, "since"));
	KV_TRY(resp_text(k, "kvd " KVD_VERSION));
	KV_TRY(resp_text(k, "group"));
	KV_TRY(resp_text(k, c->group));
	if (arguments)
		return put_arguments(k, slice_str(c->syntax), false);
	if (!parent)
		return ST_OK;
	KV_TRY(resp_text(k, "subcommands"));
	KV_TRY(resp_map(k, count_children(c)));
	for (const RespCommand *child = resp_next(NULL); child != NULL; child = resp_next(child))
		if (is_child_of(child, c))
			KV_TRY(put_docs(k, child));
	return ST_OK;
}

/* Carries out COMMAND DOCS. Unknown commands are left out of the answer. */
static Status
cmd_command_docs(RespClient *k, const RespRequest *r)
{
	size_t n = 0;

	for (int i = 2; i < r->n; i++)
		n += find_offered(r->arg[i]) != NULL;
	KV_TRY(resp_map(k, r->n == 2 ? count_children(NULL) : n));
	for (const RespCommand *c = resp_next(NULL); r->n == 2 && c != NULL; c = resp_next(c))
		if (is_listed_first_word(c))
			KV_TRY(put_docs(k, c));
	for (int i = 2; i < r->n; i++)
		if (find_offered(r->arg[i]) != NULL)
			KV_TRY(put_docs(k, find_offered(r->arg[i])));
	return ST_OK;
}

/* ---- COMMAND LIST, GETKEYS ------------------------------------------------ */

/*
 * Returns true if COMMAND LIST names c under the filter `by` with the value `what`. `by` is "pattern", "aclcat",
 * "module" or NULL.
 */
static bool
is_listed(const RespCommand *c, const char *by, Slice what)
{
	Words categories = words_of(c, true);

	if (by == NULL || !resp_is_offered(c))
		return resp_is_offered(c);
	if (strcmp(by, "pattern") == 0)
		return resp_match(what, slice_str(c->name));
	for (size_t i = 0; i < categories.n && strcmp(by, "aclcat") == 0; i++)
		if (resp_is_word(what, categories.word[i] + 1))
			return true;
	if (strcmp(by, "module") == 0)
		return resp_module_has(what, c);
	return strcmp(by, "aclcat") == 0 && resp_is_word(what, c->group);
}

static Status
put_listed(RespClient *k, const char *by, Slice what)
{
	size_t n = 0;

	for (const RespCommand *c = resp_next(NULL); c != NULL; c = resp_next(c))
		n += is_listed(c, by, what);
	KV_TRY(resp_array(k, n));
	for (const RespCommand *c = resp_next(NULL); c != NULL; c = resp_next(c))
		if (is_listed(c, by, what))
			KV_TRY(resp_text(k, c->name));
	return ST_OK;
}

static Status
cmd_acl_cat(RespClient *k, const RespRequest *r)
{
	Words all = { .n = 2, .word = { "@slow", "@dangerous" } };

	if (r->n > 3)
		return resp_refuse(k, resp_wrong_subcommand(r, "ACL"));
	for (size_t i = 0; i < WORDS; i++)
		if (words[i].category != NULL)
			all.word[all.n++] = words[i].category;
	for (size_t i = 0; i < GROUP_CATEGORIES; i++)
		all.word[all.n++] = group_categories[i].category;
	for (size_t i = 0; r->n == 3 && i < all.n; i++)
		if (resp_is_word(r->arg[2], all.word[i] + 1))
			return put_listed(k, "aclcat", r->arg[2]);
	if (r->n == 3)
		return resp_error(k, "ERR Unknown category '%.*s'", RESP_SHOWN(r->arg[2]));
	KV_TRY(resp_array(k, all.n));
	for (size_t i = 0; i < all.n; i++)
		KV_TRY(resp_text(k, all.word[i] + 1));
	return ST_OK;
}

static Status
cmd_command_list(RespClient *k, const RespRequest *r)
{
	static const char *const filters[] = { "pattern", "aclcat", "module" };
	const char *by = NULL;
	Buf what = { 0 };
	Status st;

	for (size_t i = 0; i < 3 && r->n == 5 && resp_is_word(r->arg[2], "filterby"); i++)
		if (resp_is_word(r->arg[3], filters[i]))
			by = filters[i];
	if (r->n != 2 && by == NULL)
		return resp_error(k, "ERR syntax error");
	KV_TRY(buf_set(&what, r->arg[r->n - 1]));
	/* Command names are in lower case, so convert the argument. */
	for (size_t i = 0; i < what.len; i++)
		if (what.data[i] >= 'A' && what.data[i] <= 'Z')
			what.data[i] |= 0x20;
	st = put_listed(k, by, slice_buf(&what));
	buf_free(&what);
	return st;
}

static Status
put_key_and_flags(RespClient *k, const RespRequest *r, Slice key, bool is_first)
{
	KV_TRY(resp_array(k, 2));
	KV_TRY(resp_bulk(k, key));
	return put_spec_flags(k, resp_key_flags(r, is_first));
}

static Status
cmd_command_getkeys(RespClient *k, const RespRequest *r)
{
	int n = r->n - 2;
	const RespCommand *c = resp_find_in_words(r->arg + 2, (size_t) n);
	const RespRequest inner = { c, n, r->arg + 2 };
	bool with_flags = resp_command_is(r->command, "command|getkeysandflags");
	RespKeys keys;

	if (n == 1 && resp_as_7_0())
		return resp_error(k, "ERR wrong number of arguments for '%s' command", r->command->name);
	if (c == NULL)
		return resp_error(k, "ERR Invalid command specified");
	if (c->keys.first == 0 && c->keys.find == NULL)
		return resp_error(k, "ERR The command has no key arguments");
	if (!resp_has_arity(c, n))
		return resp_error(k, "ERR Invalid number of arguments specified for command");
	keys = resp_keys(&inner);
	/* A command without keys is an error here, except for a script, which may have none. */
	if (keys.span == 0 && strcmp(c->group, "scripting") != 0)
		return resp_error(k, "ERR Invalid arguments specified for command");
	KV_TRY(resp_array(k, keys.span > 0 ? (keys.span + keys.step - 1) / keys.step : 0));
	for (size_t i = 0; i < keys.span; i += keys.step)
		KV_TRY(with_flags ? put_key_and_flags(k, &inner, keys.first[i], i == 0)
						  : resp_bulk(k, keys.first[i]));
	return ST_OK;
}

/* ---- HELP ----------------------------------------------------------------- */

/* Appends a line of help: `text` in capital letters, followed by `rest`. */
static Status
put_help_line(RespClient *k, const char *text, const char *rest)
{
	Buf *out = &k->client.out;
	size_t at = out->len + 1;

	KV_TRY(buf_printf(out, "+%s %s\r\n", text, rest));
	for (size_t i = at; i < at + strlen(text); i++)
		out->data[i] = (uint8_t) toupper(out->data[i]);
	return ST_OK;
}

Status
resp_help(RespClient *k, const RespCommand *parent)
{
	KV_TRY(resp_array(k, 1 + 2 * count_children(parent)));
	KV_TRY(put_help_line(k, parent->name, "<subcommand> [<arg> [value] [opt] ...]. Subcommands are:"));
	for (const RespCommand *c = resp_next(NULL); c != NULL; c = resp_next(c)) {
		if (!is_child_of(c, parent))
			continue;
		KV_TRY(put_help_line(k, c->name + parent_length(c->name) + 1, c->syntax));
		KV_TRY(buf_printf(&k->client.out, "+    %s\r\n", c->summary));
	}
	return ST_OK;
}

const RespCommand resp_command_commands[] = {
	{ "acl|cat", cmd_acl_cat, -2, RESP_ALONE, ACCESS_FREE, RESP_NO_KEYS, PROTO_PING, "server", "[category]",
	  "Lists the categories, or the commands of one." },
	{ "command", cmd_command, -1, RESP_GATEWAY_RUNS | RESP_ALONE | RESP_IN_SCRIPT | RESP_PARENT, ACCESS_FREE,
	  RESP_NO_KEYS, PROTO_PING, "server", "", "Describes all commands." },
	{ "command|count", cmd_command_count, 2, RESP_GATEWAY_RUNS | RESP_ALONE | RESP_IN_SCRIPT, ACCESS_FREE,
	  RESP_NO_KEYS, PROTO_PING, "server", "", "Returns the number of commands." },
	{ "command|docs", cmd_command_docs, -2, RESP_GATEWAY_RUNS | RESP_ALONE | RESP_IN_SCRIPT, ACCESS_FREE,
	  RESP_NO_KEYS, PROTO_PING, "server", "[command-name ...]", "Documents commands." },
	{ "command|getkeys", cmd_command_getkeys, -3, RESP_GATEWAY_RUNS | RESP_ALONE | RESP_IN_SCRIPT,
	  ACCESS_FREE, RESP_NO_KEYS, PROTO_PING, "server", "command [arg ...]",
	  "Returns the keys in a request." },
	{ "command|getkeysandflags", cmd_command_getkeys, -3, RESP_GATEWAY_RUNS | RESP_ALONE | RESP_IN_SCRIPT,
	  ACCESS_FREE, RESP_NO_KEYS, PROTO_PING, "server", "command [arg ...]",
	  "Returns the keys in a request, and what it does with each." },
	{ "command|info", cmd_command_info, -2, RESP_GATEWAY_RUNS | RESP_ALONE | RESP_IN_SCRIPT, ACCESS_FREE,
	  RESP_NO_KEYS, PROTO_PING, "server", "[command-name ...]", "Describes commands for programs." },
	{ "command|list", cmd_command_list, -2, RESP_GATEWAY_RUNS | RESP_ALONE | RESP_IN_SCRIPT, ACCESS_FREE,
	  RESP_NO_KEYS, PROTO_PING, "server", "[FILTERBY [MODULE module-name|ACLCAT category|PATTERN pattern]]",
	  "Lists the names of commands." },
	{ 0 },
};
