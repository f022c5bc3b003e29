/*
 * args_secret.c - tells which words of a command may be addresses with a password. kvctl.
 *
 * The address app:sesame@db1 and the key user:ada@example.com have the same form. Messages hide the middle of such
 * words only if the command has one in a position where no key belongs (common/address_secret.h). The table of
 * commands says which arguments and options are keys.
 */
#include "common/address_secret.h"
#include "kvctl.h"

static bool
is_key_kind(TabKind kind)
{
	return kind == TAB_KEY || kind == TAB_KEYS;
}

/* Returns the command's option whose name begins `word` and is followed by the character `after`, or NULL. */
static const ArgSpec *
find_named_option(const Command *c, const char *word, char after)
{
	for (int i = 0; c != NULL && i < ARGS_OPTIONS_MAX && c->option[i].name != NULL; i++) {
		size_t len = strlen(c->option[i].name);

		if (strncmp(word, c->option[i].name, len) == 0 && word[len] == after)
			return &c->option[i];
	}
	return NULL;
}

/* Returns true if only options and numbers stand between the command's name and words[i]. */
static bool
is_first_argument(const kv_bytes *words, int i)
{
	while (--i > 0)
		if (strspn(words[i].data, "-0123456789") == 0)
			return false;
	return true;
}

/*
 * Returns true if words[i] is in a position where a key belongs. words[0] is the command's name. `c` is NULL for a
 * Redis command or an unknown name.
 */
static bool
is_key(const Command *c, const kv_bytes *words, int i)
{
	const char *word = words[i].data, *before = words[i - 1].data;
	const ArgSpec *option = find_named_option(c, before, '\0');
	const CommandAction *action;

	if (option == NULL || option->type == ARG_NONE)
		option = find_named_option(c, word, '=');
	if (option != NULL)
		return is_key_kind(option->tab.kind);
	if (word[0] == '-' || c == NULL)
		return word[0] != '-';
	if (c->completes == TAB_REDIS)
		return !is_first_argument(words, i);
	/* This command takes the name of a lock, and then another program's command line. */
	if (c->max == ARGS_THEN_COMMAND)
		return is_first_argument(words, i);
	action = command_action(c, before);
	return is_key_kind(action != NULL ? action->next : c->completes);
}

void
args_record_addresses(const Ctl *ctl, const Command *c, const kv_bytes *words, int n)
{
	const char *server[] = { ctl->uri, ctl->host, ctl->port, ctl->dir };

	address_forget_typed();
	for (size_t i = 0; i < sizeof server / sizeof *server; i++)
		if (server[i] != NULL)
			address_remember_typed(server[i]);
	for (int i = 0; i < n; i++)
		if (i == 0 || !is_key(c, words, i))
			address_remember_typed(words[i].data);
}
