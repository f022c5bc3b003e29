/*
 * resp_cmd_command.c - COMMAND: what the table of commands says. redis-cli has its help and its hints from here.
 */
#include <ctype.h>

#include "resp_answer.h"
#include "resp_commands.h"
#include "resp_match.h"
#include "resp_syntax.h"
#include "resp_word.h"

/* The part of a name in front of its '|'; all, if it has none. */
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

static size_t
count_children(const RespCommand *parent)
{
	size_t n = 0;

	for (const RespCommand *c = resp_next(NULL); c != NULL; c = resp_next(c))
		n += parent == NULL ? !is_child(c) : is_child_of(c, parent);
	return n;
}

/* ---- COMMAND INFO --------------------------------------------------------- */

/* As Redis knows them; a command that is neither READ nor WRITE looks at no key. */
static const struct {
	int flags; /* any of these */
	const char *flag, *category;
} words[] = {
	{ RESP_READ, "readonly", "@read" },  { RESP_WRITE | RESP_ATOMIC, "write", "@write" },
	{ RESP_ADMIN, "admin", "@admin" },   { RESP_PUBSUB, "pubsub", "@pubsub" },
	{ RESP_FAST, "fast", "@fast" },      { RESP_BLOCKS, "blocking", "@blocking" },
	{ RESP_NO_MULTI, "no_multi", NULL }, { RESP_BEFORE_LOGIN, "no_auth", NULL },
};
#define WORDS (sizeof words / sizeof *words)

/* The categories of Redis' ACL that stand for a type of data. */
static const struct {
	const char *group, *category;
} type_categories[] = {
	{ "bitmap", "@bitmap" },           { "geo", "@geo" },       { "hash", "@hash" },
	{ "hyperloglog", "@hyperloglog" }, { "list", "@list" },     { "set", "@set" },
	{ "sorted-set", "@sortedset" },    { "stream", "@stream" }, { "string", "@string" },
};

typedef struct Words {
	size_t n;
	const char *word[WORDS + 3];
} Words;

/* These read or write in the log, but Redis gives "readonly" and "write" only to commands on keys and libraries. */
static const char *const without_keys[] = {
	"cluster|countkeysinslot", "eval",    "evalsha",       "fcall",        "function|dump", "function|list",
	"function|stats",          "publish", "script|exists", "script|flush", "script|load",   "spublish"
};

static int
shown_flags(const RespCommand *c)
{
	if ((c->flags & RESP_PARENT) != 0)
		return 0;
	for (size_t i = 0; i < sizeof without_keys / sizeof *without_keys; i++)
		if (resp_command_is(c, without_keys[i]))
			return c->flags & ~(RESP_READ | RESP_WRITE | RESP_ATOMIC);
	return c->flags;
}

/* The flags of a command, or its categories. */
static Words
words_of(const RespCommand *c, bool categories)
{
	int flags = shown_flags(c);
	Words all = { 0 };

	for (size_t i = 0; i < WORDS; i++)
		if ((flags & words[i].flags) != 0 && (!categories || words[i].category != NULL))
			all.word[all.n++] = categories ? words[i].category : words[i].flag;
	if (!categories && (c->flags & RESP_PARENT) == 0 && !resp_is_for_scripts(c))
		all.word[all.n++] = "noscript";
	if (!categories && c->keys.find != NULL && strcmp(c->group, "scripting") == 0)
		all.word[all.n++] = "no_mandatory_keys";
	if (!categories && c->keys.find != NULL) /* clients of Redis Cluster then ask COMMAND GETKEYS */
		all.word[all.n++] = "movablekeys";
	if (categories && (c->flags & RESP_FAST) == 0)
		all.word[all.n++] = "@slow";
	for (size_t i = 0; categories && i < sizeof type_categories / sizeof *type_categories; i++)
		if (strcmp(c->group, type_categories[i].group) == 0)
			all.word[all.n++] = type_categories[i].category;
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
	KV_TRY(resp_set(k, 0)); /* tips for proxies */
	KV_TRY(resp_set(k, 0)); /* key specifications: clients use the three numbers, or COMMAND GETKEYS */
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
		if (!is_child(c))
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
		const RespCommand *c = resp_find(r->arg[i]);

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

/* What redis-cli checks a word by while it is typed. */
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
	static const char *const types[] = {
		[SYNTAX_TOKEN] = "pure-token", [SYNTAX_ONE_OF] = "oneof", [SYNTAX_BLOCK] = "block"
	};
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

/* Of unknown commands nothing is said. */
static Status
cmd_command_docs(RespClient *k, const RespRequest *r)
{
	size_t n = 0;

	for (int i = 2; i < r->n; i++)
		n += resp_find(r->arg[i]) != NULL;
	KV_TRY(resp_map(k, r->n == 2 ? count_children(NULL) : n));
	for (const RespCommand *c = resp_next(NULL); r->n == 2 && c != NULL; c = resp_next(c))
		if (!is_child(c))
			KV_TRY(put_docs(k, c));
	for (int i = 2; i < r->n; i++)
		if (resp_find(r->arg[i]) != NULL)
			KV_TRY(put_docs(k, resp_find(r->arg[i])));
	return ST_OK;
}

/* ---- COMMAND LIST, GETKEYS ------------------------------------------------ */

/* What COMMAND LIST is to name: by is "pattern", "aclcat", "module" or NULL. */
static bool
listed(const RespCommand *c, const char *by, Slice what)
{
	Words categories = words_of(c, true);

	if (by == NULL)
		return true;
	if (strcmp(by, "pattern") == 0)
		return resp_match(what, slice_str(c->name));
	for (size_t i = 0; i < categories.n && strcmp(by, "aclcat") == 0; i++)
		if (resp_is_word(what, categories.word[i] + 1))
			return true;
	return strcmp(by, "aclcat") == 0 && resp_is_word(what, c->group);
}

static Status
cmd_command_list(RespClient *k, const RespRequest *r)
{
	static const char *const filters[] = { "pattern", "aclcat", "module" };
	const char *by = NULL;
	size_t n = 0;

	for (size_t i = 0; i < 3 && r->n == 5 && resp_is_word(r->arg[2], "filterby"); i++)
		if (resp_is_word(r->arg[3], filters[i]))
			by = filters[i];
	if (r->n != 2 && by == NULL)
		return resp_error(k, "ERR syntax error");
	for (const RespCommand *c = resp_next(NULL); c != NULL; c = resp_next(c))
		n += listed(c, by, r->arg[r->n - 1]);
	KV_TRY(resp_array(k, n));
	for (const RespCommand *c = resp_next(NULL); c != NULL; c = resp_next(c))
		if (listed(c, by, r->arg[r->n - 1]))
			KV_TRY(resp_text(k, c->name));
	return ST_OK;
}

static Status
cmd_command_getkeys(RespClient *k, const RespRequest *r)
{
	int n = r->n - 2;
	const RespCommand *c = resp_find_in_words(r->arg + 2, (size_t) n);
	RespKeys keys;

	if (c == NULL)
		return resp_error(k, "ERR Invalid command specified");
	if (c->keys.first == 0 && c->keys.find == NULL)
		return resp_error(k, "ERR The command has no key arguments");
	if (!resp_has_arity(c, n))
		return resp_error(k, "ERR Invalid number of arguments specified for command");
	keys = resp_keys(&(RespRequest){ c, n, r->arg + 2 });
	if (keys.span == 0 && strcmp(c->group, "scripting") != 0) /* a script may have none */
		return resp_error(k, "ERR Invalid arguments specified for command");
	KV_TRY(resp_array(k, keys.span > 0 ? (keys.span + keys.step - 1) / keys.step : 0));
	for (size_t i = 0; i < keys.span; i += keys.step)
		KV_TRY(resp_bulk(k, keys.first[i]));
	return ST_OK;
}

/* ---- HELP ----------------------------------------------------------------- */

/* `text` in capital letters, and what follows. */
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
	{ "command", cmd_command, -1, RESP_ALONE | RESP_IN_SCRIPT | RESP_PARENT, ACCESS_FREE, RESP_NO_KEYS,
	  PROTO_PING, "server", "", "Describes all commands." },
	{ "command|count", cmd_command_count, 2, RESP_ALONE | RESP_IN_SCRIPT, ACCESS_FREE, RESP_NO_KEYS,
	  PROTO_PING, "server", "", "Returns the number of commands." },
	{ "command|docs", cmd_command_docs, -2, RESP_ALONE | RESP_IN_SCRIPT, ACCESS_FREE, RESP_NO_KEYS,
	  PROTO_PING, "server", "[command-name ...]", "Documents commands." },
	{ "command|getkeys", cmd_command_getkeys, -4, RESP_ALONE | RESP_IN_SCRIPT, ACCESS_FREE, RESP_NO_KEYS,
	  PROTO_PING, "server", "command [arg ...]", "Returns the keys in a request." },
	{ "command|info", cmd_command_info, -2, RESP_ALONE | RESP_IN_SCRIPT, ACCESS_FREE, RESP_NO_KEYS,
	  PROTO_PING, "server", "[command-name ...]", "Describes commands for programs." },
	{ "command|list", cmd_command_list, -2, RESP_ALONE | RESP_IN_SCRIPT, ACCESS_FREE, RESP_NO_KEYS,
	  PROTO_PING, "server", "[FILTERBY [MODULE module-name|ACLCAT category|PATTERN pattern]]",
	  "Lists the names of commands." },
	{ 0 },
};
