/*
 * args_files.c - names of files in the shell and in its scripts. kvctl.
 *
 * On a command line, the user's own shell has expanded ~ and has taken pipes and redirections. In kvctl's shell that
 * has not happened, although people type the same things there. The table of commands says which arguments are files.
 */
#include <stdlib.h>
#include <unistd.h>

#include "kvctl.h"

/*
 * Returns true if a leading ~ in `name` stands for the home directory. A script may have made a file or a folder named
 * ~, and then keeps using that.
 */
static bool
begins_at_home(const Ctl *ctl, const char *name)
{
	if (name[0] != '~' || (name[1] != '/' && name[1] != '\0'))
		return false;
	return ctl_is_interactive(ctl) || (name[1] == '/' && access("~", F_OK) != 0);
}

int
arg_file(Ctl *ctl, kv_bytes *name, Buf *memory)
{
	const char *text = name->data, *home = getenv("HOME");

	if ((text[0] == '|' || text[0] == '>' || text[0] == '<') && access(text, F_OK) != 0)
		return confirm_doubt(ctl,
							 "this shell has no pipes or redirections, so \"%s\" is the name of a file. "
							 "For such a file, write ./%s",
							 text, text);
	if (home == NULL || home[0] == '\0' || !begins_at_home(ctl, text))
		return EXIT_DONE;
	if (buf_printf(memory, "%s%s", home, text + 1) != ST_OK || buf_append(memory, "", 1) != ST_OK)
		return ctl_fail(ctl, KV_USAGE);
	*name = (kv_bytes){ memory->data, memory->len - 1 };
	return EXIT_DONE;
}

int
args_read_files(Ctl *ctl, const Command *c, const Args *a, kv_bytes *words, Buf memory[ARGS_OPTIONS_MAX + 1])
{
	int code = EXIT_DONE;

	if (!ctl->shell)
		return EXIT_DONE;
	if (c->completes == TAB_FILES && a->n > 0)
		code = arg_file(ctl, &words[0], &memory[ARGS_OPTIONS_MAX]);
	for (int i = 0; i < ARGS_OPTIONS_MAX && code == EXIT_DONE; i++)
		if (a->option[i] != NULL && c->option[i].tab.kind == TAB_FILES)
			code = arg_file(ctl, &words[a->option[i] - words], &memory[i]);
	return code;
}
