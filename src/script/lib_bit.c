/*
 * lib_bit.c - the table `bit`: operations on numbers as signed integers of 32 bits.
 *
 * Lua 5.1 has no bitwise operators, and scripts that were written for Redis expect this library. Lua's numbers are
 * doubles, so each argument is rounded and reduced modulo 2^32.
 */
#include "script/script.h"

#ifdef WITH_LUA

#include <math.h>
#include <stdio.h>

#include "interpreter.h"

/* Returns the argument at this index, rounded to the nearest integer and reduced modulo 2^32. */
static uint32_t
bits_at(lua_State *L, int index)
{
	return (uint32_t) whole_number(fmod(nearbyint(luaL_checknumber(L, index)), 0x1p32));
}

static int
push_bits(lua_State *L, uint32_t bits)
{
	lua_pushnumber(L, bits < 0x80000000 ? (double) bits : (double) bits - 0x1p32);
	return 1;
}

static int
bit_tobit(lua_State *L)
{
	return push_bits(L, bits_at(L, 1));
}

static int
bit_bnot(lua_State *L)
{
	return push_bits(L, ~bits_at(L, 1));
}

static int
combine(lua_State *L, char how)
{
	uint32_t bits = bits_at(L, 1);

	for (int i = lua_gettop(L); i > 1; i--) {
		uint32_t other = bits_at(L, i);

		bits = how == '&' ? bits & other : how == '|' ? bits | other : bits ^ other;
	}
	return push_bits(L, bits);
}

static int
bit_band(lua_State *L)
{
	return combine(L, '&');
}

static int
bit_bor(lua_State *L)
{
	return combine(L, '|');
}

static int
bit_bxor(lua_State *L)
{
	return combine(L, '^');
}

/* Pushes the low half of high:low after a shift to the right by n, which is 0 to 32. */
static int
push_shifted(lua_State *L, uint32_t high, uint32_t low, uint32_t n)
{
	return push_bits(L, (uint32_t) (((uint64_t) high << 32 | low) >> n));
}

static int
bit_lshift(lua_State *L)
{
	uint32_t bits = bits_at(L, 1);

	return push_shifted(L, bits, 0, 32 - bits_at(L, 2) % 32);
}

static int
bit_rshift(lua_State *L)
{
	uint32_t bits = bits_at(L, 1);

	return push_shifted(L, 0, bits, bits_at(L, 2) % 32);
}

static int
bit_arshift(lua_State *L)
{
	uint32_t bits = bits_at(L, 1);

	return push_shifted(L, 0 - (bits >> 31), bits, bits_at(L, 2) % 32);
}

static int
bit_rol(lua_State *L)
{
	uint32_t bits = bits_at(L, 1);

	return push_shifted(L, bits, bits, 32 - bits_at(L, 2) % 32);
}

static int
bit_ror(lua_State *L)
{
	uint32_t bits = bits_at(L, 1);

	return push_shifted(L, bits, bits, bits_at(L, 2) % 32);
}

static int
bit_bswap(lua_State *L)
{
	return push_bits(L, __builtin_bswap32(bits_at(L, 1)));
}

/* Implements bit.tohex(). A negative number of digits asks for capitals. */
static int
bit_tohex(lua_State *L)
{
	uint32_t bits = bits_at(L, 1), n = lua_isnone(L, 2) ? 8 : bits_at(L, 2);
	bool capitals = n >> 31 != 0;
	char text[9];

	n = capitals ? 0 - n : n;
	snprintf(text, sizeof text, capitals ? "%08X" : "%08x", (unsigned) bits);
	lua_pushstring(L, text + (n < 8 ? 8 - n : 0));
	return 1;
}

void
lib_bit_open(lua_State *L)
{
	static const luaL_Reg functions[] = {
		{ "arshift", bit_arshift },
		{ "band", bit_band },
		{ "bnot", bit_bnot },
		{ "bor", bit_bor },
		{ "bswap", bit_bswap },
		{ "bxor", bit_bxor },
		{ "lshift", bit_lshift },
		{ "rol", bit_rol },
		{ "ror", bit_ror },
		{ "rshift", bit_rshift },
		{ "tobit", bit_tobit },
		{ "tohex", bit_tohex },
		{ NULL, NULL },
	};

	lua_newtable(L);
	luaL_register(L, NULL, functions);
}

#endif
