/*
 * lib_pattern.c - string.find, match, gmatch and gsub for scripts, in place of Lua's own.
 *
 * Nothing could interrupt Lua's functions, so one search could outlast every limit of a script. These use the matcher
 * of pattern.h, which pauses to ask the host whether the script may continue. Their results and errors are Lua 5.1's.
 */
#include "script/script.h"

#ifdef WITH_LUA

#include "interpreter.h"
#include "pattern.h"

/* string.find takes a pattern without any of these for a plain text. */
#define MAGIC "$%(*+-.?[^"

/* The stack indexes of the arguments of find and match. */
enum { SUBJECT = 1, PATTERN, START, IS_PLAIN };
/* The stack indexes of the further arguments of gsub. */
enum { REPLACEMENT = PATTERN + 1, MOST };
/* The upvalues of gmatch's iterator are SUBJECT, PATTERN and NEXT_START. */
enum { NEXT_START = PATTERN + 1 };

typedef struct Search {
	lua_State *L;
	Matcher matcher;
	Slice pattern;
	/* The offsets at which the last match begins and ends. */
	size_t begin, end;
} Search;

static void
ask_host(void *L)
{
	interpreter_check(interpreter_of(L));
}

static void
begin_search(Search *s, lua_State *L, Slice subject, Slice pattern)
{
	s->L = L;
	s->pattern = pattern;
	s->matcher.subject = subject;
	s->matcher.pause = ask_host;
	s->matcher.arg = L;
	s->matcher.steps = 0;
	/* The hook counts a search as one instruction, and many searches may each be too short to pause. */
	ask_host(L);
}

static void
begin_with_arguments(Search *s, lua_State *L)
{
	(void) luaL_checkstring(L, SUBJECT);
	(void) luaL_checkstring(L, PATTERN);
	begin_search(s, L, string_at(L, SUBJECT), string_at(L, PATTERN));
}

static void
check_nesting(const Search *s)
{
	if (pattern_is_too_complex(s->pattern))
		luaL_error(s->L, "pattern too complex");
}

/* Removes a leading '^' from the pattern. Returns true if there was one, which ties a match to the search's start. */
static bool
take_anchor(Search *s)
{
	bool is_anchored = s->pattern.data[0] == '^';

	s->pattern = slice_after(s->pattern, is_anchored);
	return is_anchored;
}

/* Looks for the first match that begins at an offset from `from` to `to`. */
static bool
find_match(Search *s, size_t from, size_t to)
{
	for (s->begin = from; s->begin <= to; s->begin++) {
		s->end = pattern_match(&s->matcher, s->begin, (const char *) s->pattern.data);
		if (s->matcher.error != NULL)
			luaL_error(s->L, "%s", s->matcher.error);
		if (s->end != PATTERN_NO_MATCH)
			return true;
	}
	return false;
}

/* ---- captures */

static Slice
part_of(const Search *s, size_t begin, size_t end)
{
	return slice_of(s->matcher.subject.data + begin, end - begin);
}

/* Pushes capture n, counted from 0. The whole match stands in for the first capture of a pattern that has none. */
static void
push_capture(const Search *s, int n)
{
	const Capture *c = &s->matcher.capture[n];

	if (n == 0 && s->matcher.captures == 0)
		push_slice(s->L, part_of(s, s->begin, s->end));
	else if (n >= s->matcher.captures)
		luaL_error(s->L, "invalid capture index");
	else if (c->kind == CAPTURE_OPEN)
		luaL_error(s->L, "unfinished capture");
	else if (c->kind == CAPTURE_POSITION)
		lua_pushinteger(s->L, (lua_Integer) c->at + 1);
	else
		push_slice(s->L, part_of(s, c->at, c->at + c->len));
}

/* Pushes the captures of the match, but at least `least` values, and returns their number. */
static int
push_captures(const Search *s, int least)
{
	int count = s->matcher.captures > least ? s->matcher.captures : least;

	luaL_checkstack(s->L, count, "too many captures");
	for (int n = 0; n < count; n++)
		push_capture(s, n);
	return count;
}

/* ---- find and match */

/*
 * Returns the offset for the argument START. A negative one counts from the end. One outside of the subject means the
 * nearer end.
 */
static size_t
start_of(const Search *s)
{
	lua_Integer len = (lua_Integer) s->matcher.subject.len, given = luaL_optinteger(s->L, START, 1);

	if (given < 0)
		return given < -len ? 0 : (size_t) (len + given);
	return given > len ? (size_t) len : (size_t) (given - (given > 0));
}

static bool
find_from(Search *s, size_t start)
{
	check_nesting(s);
	return find_match(s, start, take_anchor(s) ? start : s->matcher.subject.len);
}

static bool
find_text_from(Search *s, size_t start)
{
	s->matcher.captures = 0;
	s->begin = pattern_find_text(&s->matcher, start, s->pattern);
	s->end = s->begin + s->pattern.len;
	return s->begin != PATTERN_NO_MATCH;
}

int
lib_pattern_find(lua_State *L)
{
	Search s;
	bool is_plain;

	begin_with_arguments(&s, L);
	is_plain = lua_toboolean(L, IS_PLAIN) || strpbrk((const char *) s.pattern.data, MAGIC) == NULL;
	if (!(is_plain ? find_text_from : find_from)(&s, start_of(&s))) {
		lua_pushnil(L);
		return 1;
	}
	lua_pushinteger(L, (lua_Integer) s.begin + 1);
	lua_pushinteger(L, (lua_Integer) s.end);
	return 2 + push_captures(&s, 0);
}

int
lib_pattern_match(lua_State *L)
{
	Search s;

	begin_with_arguments(&s, L);
	if (find_from(&s, start_of(&s)))
		return push_captures(&s, 1);
	lua_pushnil(L);
	return 1;
}

/* ---- gmatch. It knows no anchor */

static int
next_match(lua_State *L)
{
	Search s;

	begin_search(&s, L, string_at(L, lua_upvalueindex(SUBJECT)), string_at(L, lua_upvalueindex(PATTERN)));
	if (!find_match(&s, (size_t) lua_tointeger(L, lua_upvalueindex(NEXT_START)), s.matcher.subject.len))
		return 0;
	lua_pushinteger(L, (lua_Integer) s.end + (s.end == s.begin));
	lua_replace(L, lua_upvalueindex(NEXT_START));
	return push_captures(&s, 1);
}

int
lib_pattern_gmatch(lua_State *L)
{
	Search s;

	begin_with_arguments(&s, L);
	check_nesting(&s);
	lua_settop(L, PATTERN);
	lua_pushinteger(L, 0);
	lua_pushcclosure(L, next_match, NEXT_START);
	return 1;
}

/* ---- gsub */

static void
add_part(Search *s, luaL_Buffer *out, size_t begin, size_t end)
{
	pattern_add_steps(&s->matcher, end - begin);
	luaL_addlstring(out, (const char *) s->matcher.subject.data + begin, end - begin);
}

/*
 * Appends gsub's replacement text, with its captures filled in. A percent sign at the end escapes the zero byte that
 * follows each string of Lua.
 */
static void
add_template(Search *s, luaL_Buffer *out)
{
	Slice text = string_at(s->L, REPLACEMENT);

	pattern_add_steps(&s->matcher, text.len);
	for (size_t i = 0; i < text.len; i++) {
		bool is_escaped = text.data[i] == '%';
		uint8_t c = text.data[i += is_escaped];

		if (!is_escaped || c < '0' || c > '9') {
			luaL_addchar(out, c);
		} else if (c == '0') {
			add_part(s, out, s->begin, s->end);
		} else {
			push_capture(s, c - '1');
			pattern_add_steps(&s->matcher, lua_objlen(s->L, -1));
			luaL_addvalue(out);
		}
	}
}

/* Appends the replacement that a table or a function gives for the match. With nil or false, the match stays. */
static void
add_computed(Search *s, luaL_Buffer *out)
{
	lua_State *L = s->L;

	if (lua_istable(L, REPLACEMENT)) {
		push_capture(s, 0);
		lua_gettable(L, REPLACEMENT);
	} else {
		lua_pushvalue(L, REPLACEMENT);
		lua_call(L, push_captures(s, 1), 1);
	}
	if (!lua_toboolean(L, -1)) {
		lua_pop(L, 1);
		add_part(s, out, s->begin, s->end);
	} else if (lua_isstring(L, -1)) {
		luaL_addvalue(out);
	} else {
		luaL_error(L, "invalid replacement value (a %s)", luaL_typename(L, -1));
	}
}

int
lib_pattern_gsub(lua_State *L)
{
	bool is_template = lua_isstring(L, REPLACEMENT);
	size_t copied = 0, from = 0, last;
	int most, count = 0;
	luaL_Buffer out;
	Search s;

	begin_with_arguments(&s, L);
	check_nesting(&s);
	most = luaL_optint(L, MOST, (lua_Integer) s.matcher.subject.len + 1);
	luaL_argcheck(L, is_template || lua_istable(L, REPLACEMENT) || lua_isfunction(L, REPLACEMENT),
				  REPLACEMENT, "string/function/table expected");
	last = take_anchor(&s) ? 0 : s.matcher.subject.len;
	luaL_buffinit(L, &out);
	for (; count < most && find_match(&s, from, last); count++) {
		add_part(&s, &out, copied, s.begin);
		(is_template ? add_template : add_computed)(&s, &out);
		copied = s.end;
		from = s.end + (s.end == s.begin);
	}
	add_part(&s, &out, copied, s.matcher.subject.len);
	luaL_pushresult(&out);
	lua_pushinteger(L, count);
	return 2;
}

#endif
