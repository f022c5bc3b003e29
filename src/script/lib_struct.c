/*
 * lib_struct.c - the table `struct`: numbers and strings as binary records.
 *
 * Lua 5.1 cannot pack binary data, and scripts that were written for Redis expect struct.pack(), unpack() and size().
 * All three share one parser of the format string, in which a letter stands for a field. For example, ">I2" is a
 * big-endian unsigned integer of two bytes.
 */
#include "script/script.h"

#ifdef WITH_LUA

#include <limits.h>

#include "interpreter.h"

#define INTEGER_SIZE_MAX 32
#define ALIGNMENT_DEFAULT 8

typedef struct Format {
	lua_State *L;
	const char *next;
	bool big_endian;
	size_t alignment;
	/* The letter of the present field in the format string. */
	char letter;
	/* The size of the present field in bytes. It is 0 for s and c0, whose sizes vary. */
	size_t size;
} Format;

static Format
format_of(lua_State *L)
{
	return (Format){ .L = L, .next = luaL_checkstring(L, 1), .alignment = 1 };
}

static size_t
take_number(Format *f, size_t otherwise)
{
	size_t n = 0;

	if (*f->next < '0' || *f->next > '9')
		return otherwise;
	for (; *f->next >= '0' && *f->next <= '9'; f->next++) {
		if (n > (size_t) (INT_MAX - (*f->next - '0')) / 10)
			luaL_error(f->L, "integral size overflow");
		n = n * 10 + (size_t) (*f->next - '0');
	}
	return n;
}

static void
take_option(Format *f)
{
	if (f->letter == '<' || f->letter == '>') {
		f->big_endian = f->letter == '>';
	} else if (f->letter == '!') {
		f->alignment = take_number(f, ALIGNMENT_DEFAULT);
		if (f->alignment == 0 || (f->alignment & (f->alignment - 1)) != 0)
			luaL_error(f->L, "alignment %d is not a power of 2", (int) f->alignment);
	} else if (f->letter != ' ')
		luaL_argerror(f->L, 1, lua_pushfstring(f->L, "invalid format option '%c'", f->letter));
}

/* Advances to the next field of the format. Returns false if the format has ended. */
static bool
next_field(Format *f)
{
	static const char letters[] = "bBxchHiIflLTds";
	static const size_t sizes[] = { 1, 1, 1, 1, 2, 2, 4, 4, 4, 8, 8, 8, 8, 0 };

	while ((f->letter = *f->next) != '\0') {
		const char *known = strchr(letters, *f->next++);

		if (known == NULL) {
			take_option(f);
			continue;
		}
		f->size = sizes[known - letters];
		if (f->letter == 'c' || f->letter == 'i' || f->letter == 'I')
			f->size = take_number(f, f->size);
		if (f->letter != 'c' && f->size > INTEGER_SIZE_MAX)
			luaL_error(f->L, "integral size %d is larger than limit of %d", (int) f->size, INTEGER_SIZE_MAX);
		return true;
	}
	return false;
}

/* Returns the bytes of padding before the present field, if the fields before it end at `at`. */
static size_t
padding(const Format *f, size_t at)
{
	size_t unit = f->size < f->alignment ? f->size : f->alignment;

	return unit == 0 || f->letter == 'c' ? 0 : (unit - (at & (unit - 1))) & (unit - 1);
}

/* Returns the offset within the present field of the byte with the weight 256^i. */
static size_t
byte_offset(const Format *f, size_t i)
{
	return f->big_endian ? f->size - 1 - i : i;
}

/* ---- packing */

static uint64_t
bits_of(const Format *f, double d)
{
	float single = (float) d;
	uint32_t half;
	uint64_t bits;

	if (f->letter == 'f') {
		memcpy(&half, &single, sizeof half);
		return half;
	}
	if (f->letter != 'd')
		return d >= 0x1p63 && d < 0x1p64 ? (uint64_t) d : d >= 0x1p64 ? 0 : (uint64_t) whole_number(d);
	memcpy(&bits, &d, sizeof bits);
	return bits;
}

static void
pack_number(const Format *f, int index)
{
	uint64_t bits = bits_of(f, luaL_checknumber(f->L, index));
	uint8_t *p = scratch_extend(interpreter_of(f->L), f->size);

	for (size_t i = 0; i < f->size; i++, bits >>= 8)
		p[byte_offset(f, i)] = (uint8_t) bits;
}

static void
pack_string(const Format *f, int index)
{
	Slice s = string_argument(f->L, index);

	luaL_argcheck(f->L, s.len >= f->size, index + 1, "string too short");
	scratch_append(interpreter_of(f->L), s.data, f->size > 0 ? f->size : s.len + (f->letter == 's'));
}

static int
struct_pack(lua_State *L)
{
	Interpreter *in = interpreter_of(L);
	Format f = format_of(L);
	int index = 2;

	buf_clear(&in->scratch);
	while (next_field(&f)) {
		size_t zeros = padding(&f, in->scratch.len) + (f.letter == 'x');

		memset(scratch_extend(in, zeros), 0, zeros);
		if (f.letter == 'c' || f.letter == 's')
			pack_string(&f, index++);
		else if (f.letter != 'x')
			pack_number(&f, index++);
	}
	scratch_push(L);
	return 1;
}

/* ---- unpacking */

static double
number_at(const Format *f, const uint8_t *p)
{
	uint64_t bits = 0;
	uint32_t half;
	float single;
	double d;

	for (size_t i = f->size; i-- > 0;)
		bits = bits << 8 | p[byte_offset(f, i)];
	half = (uint32_t) bits;
	if (f->letter == 'f')
		return *(float *) memcpy(&single, &half, sizeof single);
	if (f->letter == 'd')
		return *(double *) memcpy(&d, &bits, sizeof d);
	if (f->letter < 'a' || f->size == 0)
		return (double) bits;
	if (f->size < 8 && bits >> (8 * f->size - 1) != 0)
		bits |= UINT64_MAX << 8 * f->size;
	return (double) (int64_t) bits;
}

/* Pops the size for the format c0, which is the value that was unpacked before it. That value is then no result. */
static size_t
pop_size(lua_State *L, int results, size_t left)
{
	double size = lua_tonumber(L, -1);

	if (results == 0 || !lua_isnumber(L, -1))
		luaL_error(L, "format 'c0' needs a previous size");
	luaL_argcheck(L, size > -1 && size < (double) left + 1, 2, "data string too short");
	lua_pop(L, 1);
	return (size_t) size;
}

/* Push the present field, which begins `data`. Returns its size. */
static size_t
unpack_field(const Format *f, Slice data, int results)
{
	const uint8_t *end = f->letter == 's' ? memchr(data.data, 0, data.len) : NULL;
	size_t size = f->letter == 'c' && f->size == 0 ? pop_size(f->L, results, data.len) : f->size;

	if (f->letter == 's') {
		if (end == NULL)
			luaL_error(f->L, "unfinished string in data");
		lua_pushstring(f->L, (const char *) data.data);
		return (size_t) (end - data.data) + 1;
	}
	if (f->letter == 'c')
		push_slice(f->L, slice_of(data.data, size));
	else if (f->letter != 'x')
		lua_pushnumber(f->L, number_at(f, data.data));
	return size;
}

static int
struct_unpack(lua_State *L)
{
	Format f = format_of(L);
	Slice data = string_argument(L, 2);
	size_t at = (size_t) luaL_optinteger(L, 3, 1);

	luaL_argcheck(L, at > 0, 3, "offset must be 1 or greater");
	at--;
	lua_settop(L, 2);
	while (next_field(&f)) {
		at += at <= data.len ? padding(&f, at) : 0;
		luaL_argcheck(L, at <= data.len && f.size <= data.len - at, 2, "data string too short");
		luaL_checkstack(L, 2, "too many results");
		at += unpack_field(&f, slice_of(data.data + at, data.len - at), lua_gettop(L) - 2);
	}
	lua_pushnumber(L, (lua_Number) at + 1);
	return lua_gettop(L) - 2;
}

static int
struct_size(lua_State *L)
{
	Format f = format_of(L);
	size_t at = 0;

	while (next_field(&f)) {
		luaL_argcheck(L, f.letter != 's', 1, "option 's' has no fixed size");
		luaL_argcheck(L, f.letter != 'c' || f.size > 0, 1, "option 'c0' has no fixed size");
		at += padding(&f, at) + f.size;
	}
	lua_pushnumber(L, (lua_Number) at);
	return 1;
}

void
lib_struct_open(lua_State *L)
{
	static const luaL_Reg functions[] = {
		{ "pack", struct_pack }, { "size", struct_size }, { "unpack", struct_unpack }, { NULL, NULL }
	};

	lua_newtable(L);
	luaL_register(L, NULL, functions);
}

#endif
