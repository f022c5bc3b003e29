/*
 * type_name.c - the names of the types of keys.
 *
 * The protocol tells a key's type as a number, enum kv_type. Programs that show it get the word that Redis' command
 * TYPE uses. A number that this release does not know gives "unknown", so the result can always be printed.
 */
#include "kv.h"

const char *
kv_type_name(int type)
{
	static const char *const names[] = { "string", "hash", "list", "set", "zset", "stream" };

	if (type == KV_TYPE_JSON)
		return "ReJSON-RL";
	return type >= 0 && type < (int) (sizeof names / sizeof *names) ? names[type] : "unknown";
}
