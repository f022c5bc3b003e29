/*
 * nearest.c - what the command of another store is called here.
 *
 * People type the names that they know from other stores, such as "rm" or "ls". A search for typing errors cannot find
 * "del" from "rm", so the hint for an unknown command looks into this table. It does no I/O.
 */
#include <strings.h>

#include "kvctl.h"

/* Returns kvctl's command for a name that other stores use, such as "del" for "rm", or NULL if there is none. */
const char *
command_synonym(const char *typed)
{
	static const char *const others[][2] = {
		{ "set", "put" },      { "rm", "del" },          { "remove", "del" },       { "unset", "del" },
		{ "ls", "scan" },      { "list", "scan" },       { "keys", "scan" },        { "range", "scan" },
		{ "info", "stats" },   { "shutdown", "stop" },   { "import", "load" },      { "export", "dump" },
		{ "dbsize", "count" }, { "members", "cluster" }, { "backup", "dump" },      { "restore", "load" },
		{ "multi", "begin" },  { "exec", "commit" },     { "discard", "rollback" }, { "abort", "rollback" },
	};

	for (size_t i = 0; i < sizeof others / sizeof others[0]; i++)
		if (strcasecmp(typed, others[i][0]) == 0)
			return others[i][1];
	return NULL;
}
