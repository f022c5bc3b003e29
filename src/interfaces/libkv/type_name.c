/*
 * type_name.c - the names of the types of keys.
 */
#include "kv.h"

const char *
kv_type_name(int type)
{
	static const char *const names[] = { "string", "hash", "list", "set", "zset", "stream" };

	return type >= 0 && type < (int) (sizeof names / sizeof *names) ? names[type] : "unknown";
}
