/*
 * args_late.c - options of kvctl that stand among the data of a Redis command. kvctl.
 *
 * Most commands take their options anywhere. But a Redis command may have any word as data, so kvctl's options end at
 * its first argument. "redis del job --database 2" would therefore delete three keys in database 0, so it is
 * refused. A -- before the first argument says that all further words are meant as data.
 */
#include <ctype.h>

#include "common/nearest.h"
#include "kvctl.h"

#define OPTION_NAME_MAX 40

/*
 * Returns the option that a word was probably meant as, or the word. Capitals are ignored. Typing errors count only for
 * --database, because the command would then change keys of another database.
 */
static const char *
meant_option(const char *word, char name[OPTION_NAME_MAX])
{
	size_t len = strcspn(word, "=");
	Nearest nearest = { 0 };

	if (strcmp(word, "-n") == 0) /* That is how redis-cli names the database. */
		return "--database";
	if (strncmp(word, "--", 2) != 0 || len >= OPTION_NAME_MAX)
		return word;
	for (size_t i = 0; i < len; i++)
		name[i] = (char) tolower((unsigned char) word[i]);
	name[len] = '\0';
	if (strpbrk(name, " \t\r\n") == NULL)
		nearest_consider(&nearest, name, "--database");
	return nearest.name != NULL || strcmp(name, "--db") == 0 ? "--database" : name;
}

static bool
has_option(const Command *c, const char *word)
{
	size_t len = word[1] == '-' ? strcspn(word, "=") : strlen(word);

	for (int i = 0; i < ARGS_OPTIONS_MAX && c->option[i].name != NULL; i++)
		if (slice_eq(slice_str(c->option[i].name), slice_of(word, len)))
			return true;
	return false;
}

/*
 * Returns true if the word is an option of kvctl as a whole. The shell takes none, so there -hello is not -h with a
 * value.
 */
static bool
is_program_option(const Ctl *ctl, const char *word)
{
	if (options_find(word) == NULL)
		return false;
	return word[1] == '-' || word[2] == '\0' || (!ctl->shell && strpbrk(word, " \t\r\n") == NULL);
}

static bool
is_any_option(const Ctl *ctl, kv_bytes w)
{
	const char *word = w.data;
	char meant[OPTION_NAME_MAX] = "";

	if (w.len < 2 || word[0] != '-' || strlen(word) != w.len)
		return false;
	word = meant_option(word, meant);
	for (int i = 0; i < command_count; i++)
		if (has_option(&command_table[i], word))
			return true;
	return strcmp(word, "--help") == 0 || is_program_option(ctl, word);
}

bool
args_accept_late(Ctl *ctl, const Command *c, const Args *a, int first)
{
	const char *name = a->positional[0].data, *word, *option;
	bool follows_dashes = false, is_of_command;
	char text[400], meant[OPTION_NAME_MAX] = "";
	int i;

	for (i = first; i < a->n && !is_any_option(ctl, a->positional[i]); i++)
		follows_dashes |= strcmp(a->positional[i].data, "--") == 0;
	if (i == a->n)
		return true;
	word = a->positional[i].data;
	option = meant_option(word, meant);
	is_of_command = has_option(c, option) || (!ctl->shell && is_program_option(ctl, option));
	(void) snprintf(text, sizeof text,
					"%.40s takes %.*s as data here%s. %s; if it is meant as data, write: %s%.40s -- ...",
					name, (int) (word[1] == '-' ? strcspn(word, "=") : 2), word,
					follows_dashes ? ", and also the -- before it" : "",
					is_of_command ? "As an option, it goes before the first argument"
								  : "Redis commands do not have this option",
					ctl->typed_command != NULL ? "" : "redis ", name);
	(void) ctl_fail(ctl, status_fail(ST_USAGE, "nothing was done, because %s", text));
	return false;
}
