/*
 * lib_redis.c - the table `redis`: commands, and what belongs to their answers.
 *
 * A Lua script reaches the data through redis.call() and redis.pcall(). The interpreter knows no keys, so they pass the
 * command to the *host*, the server's callbacks (script/script.h), and convert its answer to Lua values. The other
 * functions, such as redis.log(), are those that scripts for Redis expect.
 */
#include "script/script.h"

#ifdef WITH_LUA

#include "common/double_text.h"
#include "common/elog.h"
#include "common/escape.h"
#include "interpreter.h"

/* A message of redis.log() is cut to this many bytes. */
#define LOGGED_MAX 1024
/* The most lines of each level that redis.log() writes in a second. */
#define LOG_LINES_MAX 100

static int
push_error(lua_State *L, const char *text)
{
	reply_push_error(L, slice_str(lua_pushfstring(L, "ERR %s", text)));
	return 1;
}

int
raise_error(lua_State *L, const char *text)
{
	(void) push_error(L, text);
	return lua_error(L);
}

/* ---- commands */

/* Replaces a number on the stack by its text. Lua's own conversion would keep only 14 digits. */
static void
number_to_string(lua_State *L, int index)
{
	double d = lua_tonumber(L, index);
	char text[DOUBLE_TEXT_MAX];

	if (interpreter_of(L)->host->as_7_0)
		(void) double_text(d, DIGITS_ALL, text);
	else
		/* A negative zero is written as "0". */
		(void) double_text(d == 0 ? 0 : d, DIGITS_FEWEST, text);
	lua_pushstring(L, text);
	lua_replace(L, index);
}

/* Returns all arguments as the words of a command. On failure, pushes an error and returns NULL. */
static const Slice *
take_words(lua_State *L)
{
	Interpreter *in = interpreter_of(L);
	int n = lua_gettop(L);
	Slice *word;

	if (n == 0) {
		(void) push_error(L, "Please specify at least one argument for this redis lib call");
		return NULL;
	}
	buf_clear(&in->scratch);
	word = (Slice *) (void *) scratch_extend(in, (size_t) n * sizeof *word);
	for (int i = 1; i <= n; i++) {
		if (!lua_isstring(L, i)) {
			(void) push_error(L, "Lua redis lib command arguments must be strings or integers");
			return NULL;
		}
		if (lua_type(L, i) == LUA_TNUMBER)
			number_to_string(L, i);
		word[i - 1] = string_at(L, i);
		interpreter_count_word(in, word[i - 1].len);
	}
	return word;
}

/* Runs the arguments as a command, and pushes its answer. Returns false if the answer is an error. */
static bool
call(lua_State *L)
{
	Interpreter *in = interpreter_of(L);
	const Slice *word = take_words(L);
	Slice answer;

	if (word == NULL)
		return false;
	interpreter_must(in, in->stopped);
	interpreter_unwind_unless_ok(L, in->host->call(in->host->arg, word, lua_gettop(L), in->version, &answer));
	reply_push(L, answer);
	return answer.data[0] != '-';
}

static int
redis_call(lua_State *L)
{
	return call(L) ? 1 : lua_error(L);
}

static int
redis_pcall(lua_State *L)
{
	(void) call(L);
	return 1;
}

static int
redis_acl_check_cmd(lua_State *L)
{
	Interpreter *in = interpreter_of(L);
	const Slice *word = take_words(L);
	bool allowed = false;
	Status st;

	if (word == NULL)
		return lua_error(L);
	st = in->host->may_call(in->host->arg, word, lua_gettop(L), &allowed);
	if (st == ST_NOT_FOUND)
		return raise_error(L, "Invalid command passed to redis.acl_check_cmd()");
	interpreter_must(in, st);
	lua_pushboolean(L, allowed);
	return 1;
}

static int
redis_setresp(lua_State *L)
{
	int64_t version = whole_number(lua_tonumber(L, 1));

	if (lua_gettop(L) != 1)
		return raise_error(L, "redis.setresp() requires one argument.");
	if (version != 2 && version != 3)
		return raise_error(L, "RESP version must be 2 or 3.");
	interpreter_of(L)->version = (int) version;
	return 0;
}

/* ---- helpers */

static bool
has_one_string(lua_State *L)
{
	return lua_gettop(L) == 1 && lua_type(L, 1) == LUA_TSTRING;
}

/* Implements redis.error_reply(). A text of only one word gets the code ERR before it. */
static int
redis_error_reply(lua_State *L)
{
	const char *text;

	if (!has_one_string(L))
		return push_error(L, "wrong number or type of arguments");
	text = lua_tostring(L, 1);
	text += text[0] == '-';
	if (strchr(text, ' ') == NULL)
		return push_error(L, text);
	reply_push_error(L, slice_str(text));
	return 1;
}

static int
redis_status_reply(lua_State *L)
{
	if (!has_one_string(L))
		return push_error(L, "wrong number or type of arguments");
	lua_createtable(L, 0, 1);
	lua_pushvalue(L, 1);
	lua_setfield(L, -2, "ok");
	return 1;
}

static int
redis_sha1hex(lua_State *L)
{
	char digits[SCRIPT_DIGITS + 1];
	ScriptDigest d;

	if (lua_gettop(L) != 1)
		return raise_error(L, "wrong number of arguments");
	d = script_digest(string_at(L, 1));
	interpreter_check(interpreter_of(L));
	script_digest_text(&d, digits);
	lua_pushstring(L, digits);
	return 1;
}

static int
redis_log(lua_State *L)
{
	static const LogLevel levels[] = { LOG_LEVEL_DEBUG, LOG_LEVEL_INFO, LOG_LEVEL_LOG, LOG_LEVEL_WARNING };
	Interpreter *in = interpreter_of(L);
	int64_t level = whole_number(lua_tonumber(L, 1));
	uint8_t text[LOGGED_MAX];
	size_t len = 0;
	uint64_t messages;

	if (lua_gettop(L) < 2)
		return raise_error(L, "redis.log() requires two arguments or more.");
	if (!lua_isnumber(L, 1))
		return raise_error(L, "First argument must be a number (log level).");
	if (level < 0 || level >= LOG_LEVELS)
		return raise_error(L, in->host->as_7_0 ? "Invalid debug level." : "Invalid log level.");
	messages = interpreter_count_message(in, (int) level);
	if (messages == LOG_LINES_MAX + 1)
		elog(levels[level],
			 "a user's scripts log more than %d lines a second in this process: the rest is left out",
			 LOG_LINES_MAX);
	if (messages > LOG_LINES_MAX)
		return 0;
	for (int i = 2; i <= lua_gettop(L) && len < LOGGED_MAX; i++) {
		Slice s = string_at(L, i);

		text[len++] = ' ';
		for (size_t at = 0; at < s.len && len < LOGGED_MAX; at++)
			text[len++] = s.data[at] < ' ' || s.data[at] == 0x7f ? ' ' : s.data[at];
	}
	buf_clear(&in->scratch);
	interpreter_must(in, escape_controls(&in->scratch, slice_of(text, len), ""));
	elog(levels[level], "a script says:%.*s", (int) in->scratch.len, (const char *) in->scratch.data);
	return 0;
}

/*
 * Implements redis.set_repl(), which only checks its argument: all writes of a script are replicated, whatever it asks
 * for.
 */
static int
redis_set_repl(lua_State *L)
{
	int64_t flags = whole_number(lua_tonumber(L, 1));

	if (lua_gettop(L) != 1)
		return raise_error(L, interpreter_of(L)->host->as_7_0 ? "redis.set_repl() requires two arguments."
															  : "redis.set_repl() requires one argument.");
	if (flags < 0 || flags > 3)
		return raise_error(L,
						   "Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.");
	return 0;
}

static int
redis_replicate_commands(lua_State *L)
{
	lua_pushboolean(L, true);
	return 1;
}

/*
 * Implements redis.breakpoint(). There is no debugger, so this and the next function do what they do in Redis outside
 * of it.
 */
static int
redis_breakpoint(lua_State *L)
{
	lua_pushboolean(L, false);
	return 1;
}

static int
redis_debug(lua_State *L)
{
	(void) L;
	return 0;
}

/* ---- the table */

enum {
	SCRIPTS = 1 << GLOBALS_OF_SCRIPTS,
	FUNCTIONS = 1 << GLOBALS_OF_FUNCTIONS,
	LOADING = 1 << GLOBALS_OF_LOADING
};

static const struct {
	const char *name;
	lua_CFunction function;
	int in;
} functions[] = {
	{ "acl_check_cmd", redis_acl_check_cmd, SCRIPTS | FUNCTIONS },
	{ "breakpoint", redis_breakpoint, SCRIPTS },
	{ "call", redis_call, SCRIPTS | FUNCTIONS },
	{ "debug", redis_debug, SCRIPTS },
	{ "error_reply", redis_error_reply, SCRIPTS | FUNCTIONS },
	{ "log", redis_log, SCRIPTS | FUNCTIONS | LOADING },
	{ "pcall", redis_pcall, SCRIPTS | FUNCTIONS },
	{ "register_function", run_register_function, LOADING },
	{ "replicate_commands", redis_replicate_commands, SCRIPTS },
	{ "set_repl", redis_set_repl, SCRIPTS | FUNCTIONS },
	{ "setresp", redis_setresp, SCRIPTS | FUNCTIONS },
	{ "sha1hex", redis_sha1hex, SCRIPTS | FUNCTIONS },
	{ "status_reply", redis_status_reply, SCRIPTS | FUNCTIONS },
};

static const struct {
	const char *name;
	int value;
} numbers[] = {
	{ "LOG_DEBUG", 0 }, { "LOG_VERBOSE", 1 }, { "LOG_NOTICE", 2 },   { "LOG_WARNING", 3 }, { "REPL_NONE", 0 },
	{ "REPL_AOF", 1 },  { "REPL_SLAVE", 2 },  { "REPL_REPLICA", 2 }, { "REPL_ALL", 3 },
};

void
lib_redis_open(lua_State *L, Globals which)
{
	lua_newtable(L);
	for (size_t i = 0; i < sizeof functions / sizeof *functions; i++) {
		if ((functions[i].in & 1 << which) == 0)
			continue;
		lua_pushcfunction(L, functions[i].function);
		lua_setfield(L, -2, functions[i].name);
	}
	for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) {
		lua_pushinteger(L, numbers[i].value);
		lua_setfield(L, -2, numbers[i].name);
	}
	lua_pushinteger(L, interpreter_of(L)->host->version_number);
	lua_setfield(L, -2, "REDIS_VERSION_NUM");
	lua_pushstring(L, interpreter_of(L)->host->version);
	lua_setfield(L, -2, "REDIS_VERSION");
}

#endif
