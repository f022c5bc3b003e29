/*
 * lib_msgpack.c - the table `cmsgpack`: MessagePack, without the types bin and ext, as Redis has it.
 *
 * Lua scripts that were written for Redis expect this library to serialize their values. Any call of Lua may leave by
 * longjmp, so the output is built in the interpreter's scratch buffer, which cannot leak.
 */
#include "common/big_endian.h"
#include "script/script.h"

#ifdef WITH_LUA

#include <float.h>
#include <math.h>

#include "common/coding.h"
#include "interpreter.h"

/* Tables that are nested deeper than this are packed as nil. */
#define PACK_DEPTH_MAX 16

/* The first bytes of MessagePack's values. The codes for the larger sizes of a kind follow the one that is listed. */
enum {
	MP_FIXMAP = 0x80,
	MP_FIXARRAY = 0x90,
	MP_FIXSTR = 0xa0,
	MP_NIL = 0xc0,
	MP_FALSE = 0xc2,
	MP_TRUE = 0xc3,
	MP_FLOAT = 0xca,
	MP_DOUBLE = 0xcb,
	MP_UINT8 = 0xcc,
	MP_INT8 = 0xd0,
	MP_STR8 = 0xd9,
	MP_ARRAY16 = 0xdc,
	MP_MAP16 = 0xde,
	MP_NEGATIVE = 0xe0
};

/* ---- packing */

/* Appends the byte `first`, and then n in `size` big-endian bytes. */
static void
put_head(lua_State *L, int first, uint64_t n, size_t size)
{
	uint8_t *p = scratch_extend(interpreter_of(L), 1 + size);

	p[0] = (uint8_t) first;
	put_big(p + 1, n, size);
}

/* The smallest i so that n fits into 2^i bytes. */
static int
width_of(uint64_t n)
{
	return (n > UINT8_MAX) + (n > UINT16_MAX) + (n > UINT32_MAX);
}

static void
pack_integer(lua_State *L, int64_t n)
{
	int width = width_of(n < 0 ? ~(uint64_t) n << 1 : (uint64_t) n);

	if (n >= -32 && n <= INT8_MAX)
		put_head(L, (uint8_t) n, 0, 0);
	else
		put_head(L, (n < 0 ? MP_INT8 : MP_UINT8) + width, (uint64_t) n, (size_t) 1 << width);
}

static void
pack_number(lua_State *L, double d)
{
	float single = isinf(d) || fabs(d) <= FLT_MAX ? (float) d : 0;
	uint32_t half;
	uint64_t bits;

	memcpy(&half, &single, sizeof half);
	memcpy(&bits, &d, sizeof bits);
	if ((double) whole_number(d) == d)
		pack_integer(L, whole_number(d));
	else if (single == d)
		put_head(L, MP_FLOAT, half, sizeof half);
	else
		put_head(L, MP_DOUBLE, bits, sizeof bits);
}

static void
pack_string(lua_State *L, Slice s)
{
	int width = width_of(s.len);

	if (s.len < 32)
		put_head(L, MP_FIXSTR + (int) s.len, 0, 0);
	else
		put_head(L, MP_STR8 + width, s.len, (size_t) 1 << width);
	scratch_append(interpreter_of(L), s.data, s.len);
}

static void
put_count(lua_State *L, int short_form, int long_form, uint64_t n)
{
	if (n < 16)
		put_head(L, short_form + (int) n, 0, 0);
	else
		put_head(L, long_form + (n > UINT16_MAX), n, n > UINT16_MAX ? 4 : 2);
}

static void pack_value(lua_State *L, int depth);

/* Packs the table on top of the stack: as an array if its keys are 1 to n, and otherwise as a map. */
static void
pack_table(lua_State *L, int depth)
{
	double highest = 0;
	bool array = true;
	int n = 0;

	luaL_checkstack(L, 4, "cmsgpack.pack");
	for (lua_pushnil(L); lua_next(L, -2); lua_pop(L, 1), n++) {
		double key = lua_type(L, -2) == LUA_TNUMBER ? lua_tonumber(L, -2) : 0;

		array &= key >= 1 && key == floor(key);
		highest = fmax(highest, key);
	}
	if (array && highest == n) {
		put_count(L, MP_FIXARRAY, MP_ARRAY16, (uint64_t) n);
		for (int i = 1; i <= n; i++) {
			lua_rawgeti(L, -1, i);
			pack_value(L, depth + 1);
		}
		return;
	}
	put_count(L, MP_FIXMAP, MP_MAP16, (uint64_t) n);
	for (lua_pushnil(L); lua_next(L, -2);) {
		lua_pushvalue(L, -2);
		pack_value(L, depth + 1);
		pack_value(L, depth + 1);
	}
}

/* Appends the value on top of the stack as MessagePack to the scratch buffer, and pops it. */
static void
pack_value(lua_State *L, int depth)
{
	int type = lua_type(L, -1);

	if (type == LUA_TSTRING)
		pack_string(L, string_at(L, -1));
	else if (type == LUA_TNUMBER)
		pack_number(L, lua_tonumber(L, -1));
	else if (type == LUA_TBOOLEAN)
		put_head(L, lua_toboolean(L, -1) ? MP_TRUE : MP_FALSE, 0, 0);
	else if (type == LUA_TTABLE && depth < PACK_DEPTH_MAX)
		pack_table(L, depth);
	else
		put_head(L, MP_NIL, 0, 0);
	lua_pop(L, 1);
}

static int
msgpack_pack(lua_State *L)
{
	int n = lua_gettop(L);

	if (n == 0)
		return luaL_argerror(L, 0, "MessagePack pack needs input.");
	buf_clear(&interpreter_of(L)->scratch);
	for (int i = 1; i <= n; i++) {
		lua_pushvalue(L, i);
		pack_value(L, 0);
	}
	scratch_push(L);
	return 1;
}

/* ---- unpacking */

static Slice
take(lua_State *L, Reader *r, uint64_t n)
{
	if (n > reader_left(r))
		luaL_error(L, "Missing bytes in input.");
	return read_bytes(r, (size_t) n);
}

/* Reads a big-endian number of 2^width bytes. */
static uint64_t
take_number(lua_State *L, Reader *r, int width)
{
	Slice s = take(L, r, 1U << width);

	return get_big(s.data, s.len);
}

static double
take_signed(lua_State *L, Reader *r, int width)
{
	uint64_t sign = UINT64_C(1) << ((8 << width) - 1);

	return (double) (int64_t) ((take_number(L, r, width) ^ sign) - sign);
}

static double
take_real(lua_State *L, Reader *r, bool is_single)
{
	uint64_t bits = take_number(L, r, is_single ? 2 : 3);
	uint32_t half = (uint32_t) bits;
	float single;
	double d;

	memcpy(&single, &half, sizeof single);
	memcpy(&d, &bits, sizeof d);
	return is_single ? single : d;
}

static void unpack_value(lua_State *L, Reader *r, int depth);

static void
unpack_table(lua_State *L, Reader *r, bool map, uint64_t n, int depth)
{
	/* A larger count may be a lie, so no memory is reserved for it. */
	int room = n < 16 ? (int) n : 0;

	if (depth == DEPTH_MAX)
		luaL_error(L, "Too many nested tables in input.");
	lua_createtable(L, map ? 0 : room, map ? room : 0);
	for (uint64_t i = 1; i <= n; i++) {
		if (map)
			unpack_value(L, r, depth + 1);
		else
			lua_pushnumber(L, (lua_Number) i);
		unpack_value(L, r, depth + 1);
		lua_rawset(L, -3);
	}
}

static bool
is_one_of(int first, int lowest, int count)
{
	return first >= lowest && first < lowest + count;
}

static void
unpack_value(lua_State *L, Reader *r, int depth)
{
	int first = (int) take_number(L, r, 0);

	luaL_checkstack(L, 3, "too many return values at once; use unpack_one or unpack_limit instead.");
	if (first < MP_FIXMAP || first >= MP_NEGATIVE)
		lua_pushinteger(L, first < MP_FIXMAP ? first : first - 256);
	else if (first < MP_FIXSTR)
		unpack_table(L, r, first < MP_FIXARRAY, first % 16, depth);
	else if (first < MP_NIL)
		push_slice(L, take(L, r, first % 32));
	else if (first == MP_NIL)
		lua_pushnil(L);
	else if (first == MP_FALSE || first == MP_TRUE)
		lua_pushboolean(L, first == MP_TRUE);
	else if (first == MP_FLOAT || first == MP_DOUBLE)
		lua_pushnumber(L, take_real(L, r, first == MP_FLOAT));
	else if (is_one_of(first, MP_UINT8, 4))
		lua_pushnumber(L, (lua_Number) take_number(L, r, first - MP_UINT8));
	else if (is_one_of(first, MP_INT8, 4))
		lua_pushnumber(L, take_signed(L, r, first - MP_INT8));
	else if (is_one_of(first, MP_STR8, 3))
		push_slice(L, take(L, r, take_number(L, r, first - MP_STR8)));
	else if (is_one_of(first, MP_ARRAY16, 4))
		unpack_table(L, r, first >= MP_MAP16, take_number(L, r, 1 + first % 2), depth);
	else
		luaL_error(L, "Bad data format in input.");
}

/*
 * Unpacks up to `limit` values from `offset` on. The first result is where the next value begins, or -1 at the end. If
 * both numbers are 0, all values are unpacked, and that result is left out.
 */
static int
unpack_some(lua_State *L, int limit, int offset)
{
	Slice s = string_argument(L, 1);
	bool all = limit == 0 && offset == 0;
	Reader r;

	if (offset < 0 || limit < 0)
		return luaL_error(L, "Invalid request to unpack with offset of %d and limit of %d.", offset, limit);
	if ((size_t) offset > s.len)
		return luaL_error(L, "Start offset %d greater than input length %d.", offset, (int) s.len);
	r = reader_of(s.data + offset, s.len - (size_t) offset);
	lua_settop(L, 2);
	for (int n = 0; reader_left(&r) > 0 && (all || n < limit); n++)
		unpack_value(L, &r, 0);
	lua_pushnumber(L, reader_left(&r) > 0 ? (lua_Number) (s.len - reader_left(&r)) : -1);
	lua_replace(L, 2);
	return lua_gettop(L) - 1 - all;
}

static int
msgpack_unpack(lua_State *L)
{
	return unpack_some(L, 0, 0);
}

static int
msgpack_unpack_one(lua_State *L)
{
	return unpack_some(L, 1, luaL_optint(L, 2, 0));
}

static int
msgpack_unpack_limit(lua_State *L)
{
	int limit = luaL_checkint(L, 2);

	return unpack_some(L, limit, luaL_optint(L, 3, 0));
}

void
lib_msgpack_open(lua_State *L)
{
	static const luaL_Reg functions[] = {
		{ "pack", msgpack_pack },
		{ "unpack", msgpack_unpack },
		{ "unpack_limit", msgpack_unpack_limit },
		{ "unpack_one", msgpack_unpack_one },
		{ NULL, NULL },
	};

	lua_newtable(L);
	luaL_register(L, NULL, functions);
}

#endif
