/*
 * sandbox.c - the global variables of scripts: a part of Lua's own libraries, and ours.
 *
 * Clients' scripts run inside a server process, and one interpreter runs many of them. So a script must neither reach
 * the system, nor change what the next script sees.
 *
 * Scripts see each table that outlives a run through a proxy. That is an empty table, whose metatable reads from the
 * real one and refuses writes. Functions that ignore metatables are replaced or guarded, and so are those with which
 * a script could crash Lua 5.1.
 */
#include "script/script.h"

#ifdef WITH_LUA

#include <limits.h>
#include <math.h>
#include <time.h>

#include "interpreter.h"

/* ---- proxies */

/* Marks a proxy: the address of this variable is element 1 of a proxy's metatable. */
static char proxy_tag;

static int
refuse_write(lua_State *L)
{
	return luaL_error(L, "Attempt to modify a readonly table");
}

/* Replace the table on top of the stack by a proxy for it. */
static void
make_proxy(lua_State *L)
{
	lua_newtable(L);
	lua_createtable(L, 1, 3);
	lua_pushlightuserdata(L, &proxy_tag);
	lua_rawseti(L, -2, 1);
	lua_pushvalue(L, -3);
	lua_setfield(L, -2, "__index");
	lua_pushcfunction(L, refuse_write);
	lua_setfield(L, -2, "__newindex");
	lua_pushboolean(L, false);
	lua_setfield(L, -2, "__metatable");
	lua_setmetatable(L, -2);
	lua_replace(L, -2);
}

/*
 * If the first argument is a proxy, replaces it by the real table and returns true. No script may get hold of that
 * table.
 */
static bool
look_behind_proxy(lua_State *L)
{
	bool proxy;

	if (!lua_getmetatable(L, 1))
		return false;
	lua_rawgeti(L, -1, 1);
	proxy = lua_touserdata(L, -1) == &proxy_tag;
	if (proxy) {
		lua_getfield(L, -2, "__index");
		lua_replace(L, 1);
	}
	lua_pop(L, 2);
	return proxy;
}

/* ---- guards. Each has Lua's own function as its upvalue. */

static int
call_original(lua_State *L)
{
	return lua_tocfunction(L, lua_upvalueindex(1))(L);
}

/* The hook counts a call as one instruction, however long it takes. So the time is checked before a slow one. */
static int
guard_slow(lua_State *L)
{
	if (lua_istable(L, 1) || (lua_type(L, 1) == LUA_TSTRING && lua_objlen(L, 1) > SHORT_STRING))
		interpreter_check_or_unwind(L);
	return call_original(L);
}

static int
guard_write(lua_State *L)
{
	if (!look_behind_proxy(L))
		return call_original(L);
	lua_pushliteral(L, "Attempt to modify a readonly table");
	return lua_error(L);
}

static int
guard_read(lua_State *L)
{
	(void) look_behind_proxy(L);
	return call_original(L);
}

/* A call of a function in C, or a comparison, counts as the work on this many bytes. */
#define STEP_BYTES 64
/* A sort of strings that take less than this is quick. */
#define QUICK_SORT_BYTES ((size_t) 2 << 20)

/* Calls the C function that is its upvalue, and counts that as work. */
static int
call_with_check(lua_State *L)
{
	interpreter_add_work(interpreter_of(L), STEP_BYTES);
	lua_pushvalue(L, lua_upvalueindex(1));
	lua_insert(L, 1);
	lua_call(L, lua_gettop(L) - 1, 1);
	return 1;
}

/*
 * Guards a function that calls its second argument for each element. A callback in C runs no instruction, so the hook
 * would never come.
 */
static int
guard_callback(lua_State *L)
{
	if (lua_iscfunction(L, 2)) {
		lua_pushvalue(L, 2);
		lua_pushcclosure(L, call_with_check, 1);
		lua_replace(L, 2);
	}
	return guard_slow(L);
}

static size_t
work_of_value(lua_State *L, int index)
{
	return lua_type(L, index) == LUA_TSTRING ? STEP_BYTES + lua_objlen(L, index) : 0;
}

static int
less_with_check(lua_State *L)
{
	interpreter_add_work(interpreter_of(L), STEP_BYTES + work_of_value(L, 1));
	lua_pushboolean(L, lua_lessthan(L, 1, 2));
	return 1;
}

/* Guards table.sort. Lua's own comparisons call no hook, and those of many or long strings are slow. */
static int
guard_sort(lua_State *L)
{
	size_t bytes = 0;

	luaL_checktype(L, 1, LUA_TTABLE);
	lua_settop(L, 2);
	if (!lua_isnil(L, 2))
		return guard_callback(L);
	for (int i = (int) lua_objlen(L, 1); i > 0 && bytes < QUICK_SORT_BYTES; i--) {
		lua_rawgeti(L, 1, i);
		bytes += work_of_value(L, -1);
		lua_pop(L, 1);
		interpreter_add_work(interpreter_of(L), sizeof(lua_Number));
	}
	if (bytes >= QUICK_SORT_BYTES) {
		lua_pushcfunction(L, less_with_check);
		lua_replace(L, 2);
	}
	return guard_slow(L);
}

/* Guards string.rep, in which Lua would append an empty string up to two billion times. */
static int
guard_rep(lua_State *L)
{
	if (string_argument(L, 1).len == 0 && luaL_checkint(L, 2) > 0) {
		lua_pushinteger(L, 0);
		lua_replace(L, 2);
	}
	return call_original(L);
}

/* Guards table.insert. For a negative position, Lua would move all elements from there on, even absent ones. */
static int
guard_insert(lua_State *L)
{
	luaL_argcheck(L, lua_gettop(L) != 3 || luaL_checkint(L, 2) >= 0, 2, "position out of bounds");
	if (lua_gettop(L) == 3)
		interpreter_check_or_unwind(L);
	return guard_write(L);
}

/*
 * Guards xpcall. Its handler would run within the hook that has raised an error, where no further hook comes. So during
 * xpcall, the hook stops a script by a jump.
 */
static int
guard_xpcall(lua_State *L)
{
	Interpreter *in = interpreter_of(L);
	bool could_unwind = in->may_unwind;
	int results;

	interpreter_must(in, in->stopped);
	in->may_unwind = false;
	results = call_original(L);
	in->may_unwind = could_unwind;
	return results;
}

/* Guards collectgarbage, and ignores changes of the collector's settings, which would outlive the run. */
static int
guard_collectgarbage(lua_State *L)
{
	const char *what = luaL_optstring(L, 1, "collect");

	if (strcmp(what, "stop") != 0 && strcmp(what, "setpause") != 0 && strcmp(what, "setstepmul") != 0) {
		interpreter_check(interpreter_of(L));
		return call_original(L);
	}
	lua_pushinteger(L, 0);
	return 1;
}

/* ---- replacements */

/* Replaces pairs(), so that it also iterates over proxies. Its upvalue is the guarded `next`. */
static int
own_pairs(lua_State *L)
{
	luaL_checktype(L, 1, LUA_TTABLE);
	lua_pushvalue(L, lua_upvalueindex(1));
	lua_pushvalue(L, 1);
	lua_pushnil(L);
	return 3;
}

/* Replaces unpack(), which in Lua overflows when it counts the results (CVE-2025-46817). */
static int
own_unpack(lua_State *L)
{
	int64_t first, last;

	luaL_checktype(L, 1, LUA_TTABLE);
	first = luaL_optint(L, 2, 1);
	last = lua_isnoneornil(L, 3) ? (int) lua_objlen(L, 1) : luaL_checkint(L, 3);
	if (first > last)
		return 0;
	if (last - first >= INT_MAX || !lua_checkstack(L, (int) (last - first + 1)))
		return luaL_error(L, "too many results to unpack");
	for (int64_t i = first; i <= last; i++)
		lua_rawgeti(L, 1, (int) i);
	return (int) (last - first + 1);
}

/* Replaces pcall(). As in Redis, it gives the text of an error that redis.call() has raised, and not its table. */
static int
own_pcall(lua_State *L)
{
	bool ok;

	luaL_checkany(L, 1);
	ok = lua_pcall(L, lua_gettop(L) - 1, LUA_MULTRET, 0) == 0;
	if (!ok && interpreter_of(L)->stopped != ST_OK)
		return lua_error(L);
	if (!ok && lua_istable(L, 1)) {
		if (push_field(L, 1, "err") == LUA_TSTRING)
			lua_replace(L, 1);
		lua_settop(L, 1);
	}
	luaL_checkstack(L, 1, "too many results");
	lua_pushboolean(L, ok);
	lua_insert(L, 1);
	return lua_gettop(L);
}

#define PIECE_BYTES 2048

/*
 * A lua_Reader that feeds the compiler small pieces, and asks the host between them. Lua compiles some long expressions
 * in a time that grows with the square of their length.
 */
static const char *
read_piece(lua_State *L, void *arg, size_t *len)
{
	Slice *rest = arg;
	const char *piece = (const char *) rest->data;

	*len = rest->len < PIECE_BYTES ? rest->len : PIECE_BYTES;
	*rest = slice_after(*rest, *len);
	if (rest->len > 0)
		interpreter_check(interpreter_of(L));
	return piece;
}

bool
sandbox_compile(lua_State *L, Slice text, const char *name)
{
	int failed;

	/* The limit also keeps the lexer's counts from overflowing (CVE-2025-46819). */
	if (text.len > SCRIPT_TEXT_MAX) {
		lua_pushfstring(L, "the text is longer than %d bytes", (int) SCRIPT_TEXT_MAX);
		return false;
	}
	/* Lua does not check bytecode well enough. */
	if (text.len > 0 && text.data[0] == LUA_SIGNATURE[0]) {
		lua_pushliteral(L, "binary chunks are not allowed");
		return false;
	}
	/* The collector would free strings that the parser still uses (CVE-2025-49844). */
	lua_gc(L, LUA_GCSTOP, 0);
	failed = lua_load(L, read_piece, &text, name);
	lua_gc(L, LUA_GCRESTART, 0);
	return failed == 0;
}

static int
own_loadstring(lua_State *L)
{
	Slice text = string_argument(L, 1);

	if (sandbox_compile(L, text, luaL_optstring(L, 2, (const char *) text.data)))
		return 1;
	lua_pushnil(L);
	lua_insert(L, -2);
	return 2;
}

/* Replaces math.random by the generator of POSIX's lrand48(), so that a seed gives the same numbers as in Redis. */
static int
own_random(lua_State *L)
{
	Interpreter *in = interpreter_of(L);
	int n = lua_gettop(L);
	double r, low = 1, high;

	in->random = (in->random * UINT64_C(0x5DEECE66D) + 11) & ((UINT64_C(1) << 48) - 1);
	r = (double) ((in->random >> 17) % INT32_MAX) / INT32_MAX;
	if (n > 2)
		return luaL_error(L, "wrong number of arguments");
	if (n == 2)
		low = luaL_checkint(L, 1);
	if (n > 0) {
		high = luaL_checkint(L, n);
		luaL_argcheck(L, low <= high, n, "interval is empty");
		r = floor(r * (high - low + 1)) + low;
	}
	lua_pushnumber(L, r);
	return 1;
}

static int
own_randomseed(lua_State *L)
{
	interpreter_of(L)->random = (uint64_t) (uint32_t) luaL_checkint(L, 1) << 16 | 0x330E;
	return 0;
}

static int
own_clock(lua_State *L)
{
	lua_pushnumber(L, (double) clock() / CLOCKS_PER_SEC);
	return 1;
}

/* Opens the library `os`. As in Valkey, it has nothing but the processor time. */
static void
open_os(lua_State *L)
{
	lua_createtable(L, 0, 1);
	lua_pushcfunction(L, own_clock);
	lua_setfield(L, -2, "clock");
}

/* ---- the tables */

/* Of Lua's base library, scripts get only these. */
static const char *const base_names[] = { "_VERSION",     "assert",   "collectgarbage", "error",  "gcinfo",
										  "getmetatable", "ipairs",   "loadstring",     "next",   "pairs",
										  "pcall",        "rawequal", "rawget",         "rawset", "select",
										  "setmetatable", "tonumber", "tostring",       "type",   "unpack",
										  "xpcall" };
static const char *const lua_libraries[] = { "coroutine", "math", "string", "table" };

static const struct {
	const char *library, *name;
	lua_CFunction function;
} replaced[] = {
	{ "_G", "collectgarbage", guard_collectgarbage },
	{ "_G", "loadstring", own_loadstring },
	{ "_G", "next", guard_read },
	{ "_G", "pcall", own_pcall },
	{ "_G", "rawget", guard_read },
	{ "_G", "rawset", guard_write },
	{ "_G", "setmetatable", guard_write },
	{ "_G", "tonumber", guard_slow },
	{ "_G", "unpack", own_unpack },
	{ "_G", "xpcall", guard_xpcall },
	{ "math", "random", own_random },
	{ "math", "randomseed", own_randomseed },
	{ "string", "find", lib_pattern_find },
	{ "string", "gfind", lib_pattern_gmatch },
	{ "string", "gmatch", lib_pattern_gmatch },
	{ "string", "gsub", lib_pattern_gsub },
	{ "string", "lower", guard_slow },
	{ "string", "match", lib_pattern_match },
	{ "string", "rep", guard_rep },
	{ "string", "reverse", guard_slow },
	{ "string", "sub", guard_slow },
	{ "string", "upper", guard_slow },
	{ "table", "concat", guard_slow },
	{ "table", "foreach", guard_callback },
	{ "table", "foreachi", guard_callback },
	{ "table", "insert", guard_insert },
	{ "table", "maxn", guard_slow },
	{ "table", "remove", guard_slow },
	{ "table", "sort", guard_sort },
};

static const struct {
	const char *name;
	void (*open)(lua_State *L);
} own_libraries[] = { { "bit", lib_bit_open },
					  { "cjson", lib_json_open },
					  { "cmsgpack", lib_msgpack_open },
					  { "os", open_os },
					  { "struct", lib_struct_open } };

#define COUNT(array) (sizeof(array) / sizeof *(array))

static void
open_lua_libraries(lua_State *L)
{
	static const lua_CFunction openers[] = { luaopen_base, luaopen_math, luaopen_string, luaopen_table };

	for (size_t i = 0; i < COUNT(openers); i++) {
		lua_pushcfunction(L, openers[i]);
		lua_call(L, 0, 0);
	}
	for (size_t i = 0; i < COUNT(replaced); i++) {
		lua_getglobal(L, replaced[i].library);
		lua_getfield(L, -1, replaced[i].name);
		lua_pushcclosure(L, replaced[i].function, 1);
		lua_setfield(L, -2, replaced[i].name);
		lua_pop(L, 1);
	}
	lua_getglobal(L, "next");
	lua_pushcclosure(L, own_pairs, 1);
	lua_setglobal(L, "pairs");
}

/* Push a table of what scripts and functions have in common. */
static void
push_common(lua_State *L)
{
	lua_newtable(L);
	for (size_t i = 0; i < COUNT(base_names); i++) {
		lua_getglobal(L, base_names[i]);
		lua_setfield(L, -2, base_names[i]);
	}
	for (size_t i = 0; i < COUNT(lua_libraries); i++) {
		lua_getglobal(L, lua_libraries[i]);
		make_proxy(L);
		lua_setfield(L, -2, lua_libraries[i]);
	}
	for (size_t i = 0; i < COUNT(own_libraries); i++) {
		own_libraries[i].open(L);
		make_proxy(L);
		lua_setfield(L, -2, own_libraries[i].name);
	}
}

/* Makes getmetatable("") return a proxy, because it would lead to the real table of the string library. */
static void
hide_string_metatable(lua_State *L, int common)
{
	lua_pushliteral(L, "");
	lua_getmetatable(L, -1);
	lua_newtable(L);
	lua_getfield(L, common, "string");
	lua_setfield(L, -2, "__index");
	make_proxy(L);
	lua_setfield(L, -2, "__metatable");
	lua_pop(L, 2);
}

static int
refuse_unknown_global(lua_State *L)
{
	if (!lua_isstring(L, 2))
		return luaL_error(L, "Script attempted to access a global variable that has no name");
	return luaL_error(L, "Script attempted to access nonexistent global variable '%s'", lua_tostring(L, 2));
}

/* Makes the table on top of the stack raise an error when an absent name is read. */
static void
refuse_unknown_names(lua_State *L)
{
	lua_createtable(L, 0, 1);
	lua_pushcfunction(L, refuse_unknown_global);
	lua_setfield(L, -2, "__index");
	lua_setmetatable(L, -2);
}

static void
push_globals(lua_State *L, Globals which, int common)
{
	lua_newtable(L);
	lua_pushnil(L);
	while (which != GLOBALS_OF_LOADING && lua_next(L, common)) {
		lua_pushvalue(L, -2);
		lua_insert(L, -2);
		lua_rawset(L, -4);
	}
	if (which == GLOBALS_OF_LOADING)
		lua_pop(L, 1);
	lib_redis_open(L, which);
	if (which == GLOBALS_OF_LOADING)
		refuse_unknown_names(L);
	make_proxy(L);
	lua_pushvalue(L, -1);
	/* "server" is Valkey's name for the table `redis`. */
	lua_setfield(L, -3, "server");
	lua_setfield(L, -2, "redis");
	refuse_unknown_names(L);
}

void
sandbox_open(Interpreter *in)
{
	enum { COMMON = 1, PROXY };
	lua_State *L = in->L;

	open_lua_libraries(L);
	push_common(L);
	hide_string_metatable(L, COMMON);
	lua_newtable(L);
	make_proxy(L);
	lua_pushvalue(L, PROXY);
	lua_setfield(L, COMMON, "_G");
	for (int which = 0; which < GLOBALS; which++) {
		push_globals(L, (Globals) which, COMMON);
		in->globals[which] = luaL_ref(L, LUA_REGISTRYINDEX);
	}
	lua_replace(L, LUA_GLOBALSINDEX);
	lua_settop(L, 0);
}

void
sandbox_use(Interpreter *in, Globals which)
{
	lua_State *L = in->L;

	lua_rawgeti(L, LUA_REGISTRYINDEX, in->globals[which]);
	lua_getmetatable(L, LUA_GLOBALSINDEX);
	lua_pushvalue(L, -2);
	lua_setfield(L, -2, "__index");
	lua_pop(L, 1);
}

#endif
