/*
 * run.c - compiles scripts, loads libraries, and runs both.
 *
 * A *script* is the Lua code of EVAL. A *library* is that of FUNCTION LOAD, which is run to register its functions. The
 * interpreter keeps both under the digest of their text, so a further call need not compile them. Any call of Lua may
 * leave by longjmp, so all work is done in callbacks of interpreter_protect().
 */
#include "script/script.h"

#ifdef WITH_LUA

#include <stdio.h>

#include "interpreter.h"

/* ---- errors */

/* The message handler of a run. It records the source and line at which the error was raised. */
static int
record_error_location(lua_State *L)
{
	Interpreter *in = interpreter_of(L);
	lua_Debug at;
	bool found = lua_getstack(L, 1, &at) && lua_getinfo(L, "Sl", &at);

	if (found && strcmp(at.what, "C") == 0)
		found = lua_getstack(L, 2, &at) && lua_getinfo(L, "Sl", &at);
	snprintf(in->source, sizeof in->source, "%s", found ? at.source : "");
	in->line = found ? at.currentline : 0;
	return 1;
}

/* Returns the text of the error on top of the stack, with its code. The text lives on the stack. */
static Slice
error_text(lua_State *L)
{
	int error = lua_gettop(L);

	if (lua_istable(L, error)) {
		(void) push_field(L, error, "err");
		return lua_isstring(L, -1) ? string_at(L, -1) : slice_str("ERR unknown error");
	}
	lua_pushliteral(L, "ERR ");
	if (lua_isstring(L, error))
		lua_pushvalue(L, error);
	else if (lua_isboolean(L, error))
		lua_pushstring(L, lua_toboolean(L, error) ? "true" : "false");
	else
		lua_pushstring(L, luaL_typename(L, error));
	lua_concat(L, 2);
	return string_at(L, -1);
}

/* ---- scripts */

typedef struct Compilation {
	const ScriptDigest *digest;
	Slice code;
	unsigned flags;
} Compilation;

/* An InterpreterWork that compiles a script, and keeps it. */
static Status
compile(Interpreter *in, void *arg)
{
	const Compilation *c = arg;

	if (!sandbox_compile(in->L, c->code, "@user_script"))
		return status_fail(ST_BAD_REQUEST, "Error compiling script (new function): %s",
						   lua_tostring(in->L, -1));
	interpreter_keep(in, c->digest, false, c->flags);
	return ST_OK;
}

Status
script_compile(const ScriptHost *host, const ScriptDigest *d, Slice text, unsigned *flags)
{
	Compilation c = { .digest = d };

	KV_TRY(script_first_line(text, &c.flags, &c.code));
	*flags = c.flags;
	return interpreter_protect(host, compile, &c);
}

/* ---- libraries */

typedef struct Loading {
	const ScriptDigest *digest;
	Slice code;
	ScriptVisit visit;
	void *arg;
	/* A reference into Lua's registry, to the table of the functions that were registered so far. */
	int functions;
	int count;
} Loading;

static unsigned
flags_at(lua_State *L, int list)
{
	unsigned flags = 0;

	if (!lua_istable(L, list))
		raise_error(L,
					"flags argument to redis.register_function must be a table representing function flags");
	for (int i = 1; lua_rawgeti(L, list, i), !lua_isnil(L, -1); i++) {
		unsigned flag = script_flag_of(string_at(L, -1));

		if (flag == 0)
			raise_error(L, "unknown flag given");
		flags |= flag;
		lua_pop(L, 1);
	}
	lua_pop(L, 1);
	return flags;
}

/*
 * Takes one named argument of redis.register_function(), whose key and value are on top of the stack. A callback is
 * stored at stack index 2.
 */
static void
take_named(lua_State *L, ScriptFunction *f)
{
	const char *key = lua_type(L, -2) == LUA_TSTRING ? lua_tostring(L, -2) : "";
	bool is_text = lua_type(L, -1) == LUA_TSTRING;

	if (strcmp(key, "function_name") == 0) {
		if (!is_text)
			raise_error(L, "function_name argument given to redis.register_function must be a string");
		f->name = string_at(L, -1);
	} else if (strcmp(key, "description") == 0) {
		if (!is_text)
			raise_error(L, "description argument given to redis.register_function must be a string");
		f->description = string_at(L, -1);
	} else if (strcmp(key, "callback") == 0) {
		if (!lua_isfunction(L, -1))
			raise_error(L, "callback argument given to redis.register_function must be a function");
		lua_pushvalue(L, -1);
		lua_replace(L, 2);
	} else if (strcmp(key, "flags") == 0) {
		f->flags = flags_at(L, lua_gettop(L));
	} else
		raise_error(L, "unknown argument given to redis.register_function");
}

/* Parses the arguments of redis.register_function() into *f, and leaves the callback at stack index 2. */
static void
take_arguments(lua_State *L, ScriptFunction *f)
{
	if (lua_gettop(L) < 1 || lua_gettop(L) > 2)
		raise_error(L, "wrong number of arguments to redis.register_function");
	if (lua_gettop(L) == 2) {
		if (!lua_isstring(L, 1))
			raise_error(L, "first argument to redis.register_function must be a string");
		if (!lua_isfunction(L, 2))
			raise_error(L, "second argument to redis.register_function must be a function");
		f->name = string_at(L, 1);
		return;
	}
	if (!lua_istable(L, 1))
		raise_error(L,
					"calling redis.register_function with a single argument is only applicable to Lua table "
					"(representing named arguments).");
	lua_settop(L, 3);
	for (; lua_next(L, 1); lua_pop(L, 1))
		take_named(L, f);
	if (f->name.data == NULL)
		raise_error(L, "redis.register_function must get a function name argument");
	if (lua_isnil(L, 2))
		raise_error(L, "redis.register_function must get a callback argument");
}

int
run_register_function(lua_State *L)
{
	Interpreter *in = interpreter_of(L);
	ScriptFunction f = { 0 };

	if (in->loading == NULL)
		return raise_error(L, "redis.register_function can only be called on FUNCTION LOAD command");
	take_arguments(L, &f);
	if (!script_is_name(f.name))
		return raise_error(
			L, "Library names can only contain letters, numbers, or underscores(_) and must be at "
			   "least one character long");
	lua_rawgeti(L, LUA_REGISTRYINDEX, in->loading->functions);
	if (push_field(L, lua_gettop(L), (const char *) f.name.data) != LUA_TNIL)
		return raise_error(L, "Function already exists in the library");
	lua_pushvalue(L, 2);
	lua_setfield(L, -3, (const char *) f.name.data);
	in->loading->count++;
	if (in->loading->visit != NULL)
		interpreter_must(in, in->loading->visit(in->loading->arg, &f));
	return 0;
}

/* An InterpreterWork that runs a library's code, and keeps the functions that it registers. */
static Status
load(Interpreter *in, void *arg)
{
	lua_State *L = in->L;
	Loading *l = arg;
	bool failed;

	if (!sandbox_compile(L, l->code, "@user_function"))
		return status_fail(ST_BAD_REQUEST, "Error compiling function: %s", lua_tostring(L, -1));
	sandbox_use(in, GLOBALS_OF_LOADING);
	lua_newtable(L);
	lua_pushvalue(L, -1);
	l->functions = luaL_ref(L, LUA_REGISTRYINDEX);
	lua_pushvalue(L, 1);
	in->loading = l;
	failed = lua_pcall(L, 0, 0, 0) != 0;
	in->loading = NULL;
	luaL_unref(L, LUA_REGISTRYINDEX, l->functions);
	if (failed)
		return status_fail(ST_BAD_REQUEST, "Error registering functions: %s",
						   (const char *) error_text(L).data);
	if (l->count == 0)
		return status_fail(ST_BAD_REQUEST, "No functions registered");
	interpreter_keep(in, l->digest, true, SCRIPT_HAS_FLAGS);
	return ST_OK;
}

Status
script_load(const ScriptHost *host, const ScriptDigest *d, Slice text, ScriptVisit visit, void *arg)
{
	Loading l = { .digest = d, .visit = visit, .arg = arg };
	Slice name;

	KV_TRY(script_library_line(text, &name, &l.code));
	return interpreter_protect(host, load, &l);
}

/* ---- running */

typedef struct Running {
	const ScriptCall *call;
	Buf *out;
} Running;

static void
push_list(lua_State *L, const Slice *element, int n)
{
	lua_createtable(L, n, 0);
	for (int i = 0; i < n; i++) {
		push_slice(L, element[i]);
		lua_rawseti(L, -2, i + 1);
	}
}

/* Push the function and its arguments. Returns how many arguments these are. */
static int
push_call(Interpreter *in, const ScriptCall *call, const Compiled *c)
{
	lua_State *L = in->L;

	sandbox_use(in, c->library ? GLOBALS_OF_FUNCTIONS : GLOBALS_OF_SCRIPTS);
	if (c->library) {
		lua_rawgeti(L, LUA_REGISTRYINDEX, c->ref);
		push_slice(L, call->function);
		lua_rawget(L, -2);
		push_list(L, call->key, call->keys);
		push_list(L, call->arg, call->args);
		return 2;
	}
	push_list(L, call->key, call->keys);
	lua_setfield(L, -2, "KEYS");
	push_list(L, call->arg, call->args);
	lua_setfield(L, -2, "ARGV");
	lua_rawgeti(L, LUA_REGISTRYINDEX, c->ref);
	return 0;
}

static void
put_failure(Interpreter *in, const ScriptCall *call, Buf *out)
{
	char digits[SCRIPT_DIGITS + 1], location[SCRIPT_NAME_MAX + LUA_IDSIZE + 64] = "";
	Slice name = call->function;

	if (name.data == NULL) {
		script_digest_text(&call->digest, digits);
		name = slice_str(digits);
	}
	if (in->source[0] != '\0')
		snprintf(location, sizeof location, " script: %.*s, on %s:%d.", (int) name.len,
				 (const char *) name.data, in->source, in->line);
	reply_put_error(in, error_text(in->L), slice_str(location), out);
}

/* An InterpreterWork that calls a compiled script or function, and encodes its result or its error. */
static Status
run(Interpreter *in, void *arg)
{
	const Running *r = arg;
	const Compiled *c = interpreter_find(&r->call->digest, r->call->function.data != NULL);
	int arguments;
	bool failed;

	if (c == NULL)
		return status_fail(ST_INTERNAL, "the script has not been compiled");
	in->source[0] = '\0';
	lua_pushcfunction(in->L, record_error_location);
	arguments = push_call(in, r->call, c);
	in->may_unwind = true;
	failed = lua_pcall(in->L, arguments, 1, 1) != 0;
	in->may_unwind = false;
	/* The run may have changed the variables of its library halfway, so the next one must not see them. */
	if (in->stopped != ST_OK && c->library)
		interpreter_forget(in, &r->call->digest, true);
	KV_TRY(in->stopped);
	if (failed)
		put_failure(in, r->call, r->out);
	else
		reply_put(in, r->call, r->out);
	return ST_OK;
}

Status
script_run(const ScriptHost *host, const ScriptCall *call, Buf *out)
{
	return interpreter_protect(host, run, &(Running){ call, out });
}

#endif
