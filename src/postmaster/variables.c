/*
 * variables.c - notices variables in the environment that nearly name a setting. kvd, at its start.
 *
 * A setting can be given as KVD_NAME, and a mistyped name would be ignored silently. Unknown names cannot be refused,
 * because clients use the same prefix. So only a name that is close to a setting's gets a warning. If that
 * setting protects the node, the start is refused.
 */
#include <ctype.h>
#include <string.h>

#include "common/config.h"
#include "common/elog.h"
#include "common/nearest.h"
#include "postmaster_internal.h"

#define PREFIX "KVD_"
#define NAME_SIZE 64
/*
 * A name counts as mistyped only if it has at least this many letters for each changed one. Clients have variables with
 * the prefix KVD_, too, and KVD_HOST is two changes away from KVD_PORT.
 */
#define LETTERS_PER_CHANGE 4

extern char **environ; /* NOLINT(readability-redundant-declaration): POSIX has it in no header */

/* Checks whether an environment variable nearly names a setting. `typed` is its name after the prefix KVD_. */
static Status
check_variable(const char *typed, size_t len)
{
	char name[NAME_SIZE] = "", meant[NAME_SIZE] = "";
	Nearest n = { 0 };

	for (size_t i = 0; i < len && i + 1 < sizeof name; i++)
		name[i] = (char) tolower((unsigned char) typed[i]);
	for (int i = 0; i < config_count(); i++) {
		ConfigItem item;

		config_item(i, &item);
		nearest_consider(&n, name, item.name);
	}
	for (size_t i = 0; n.name != NULL && n.name[i] != '\0' && i + 1 < sizeof meant; i++)
		meant[i] = (char) toupper((unsigned char) n.name[i]);
	if (n.name == NULL || n.changes * LETTERS_PER_CHANGE > len ||
		slice_eq(slice_str(meant), slice_of(typed, len)))
		return ST_OK;
	if (config_is_guard(n.name) || strcmp(n.name, "first_auth") == 0)
		return status_fail(ST_BAD_SETTING,
						   "the variable " PREFIX "%.*s names no setting: write " PREFIX "%s, or unset it",
						   (int) len, typed, meant);
	elog(LOG_LEVEL_WARNING,
		 "the variable " PREFIX "%.*s names no setting, and is ignored; did you mean " PREFIX "%s?",
		 (int) len, typed, meant);
	return ST_OK;
}

Status
variables_check(void)
{
	for (char **v = environ; *v != NULL; v++)
		if (strncmp(*v, PREFIX, strlen(PREFIX)) == 0)
			KV_TRY(check_variable(*v + strlen(PREFIX), strcspn(*v, "=") - strlen(PREFIX)));
	return ST_OK;
}
