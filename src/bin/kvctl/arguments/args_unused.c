/*
 * args_unused.c - refuses options that a command has, but would not use. kvctl.
 *
 * An option may have no effect with some action, as --every in "archive --once". To accept it would let the user
 * believe that it works. These tables have the combinations that the handlers do not refuse by themselves.
 */
#include "kvctl.h"

#define WORD_SIZE 32
#define SERVER "--host --port --uri --timeout"
#define WITHOUT_SERVER "--list --verify --expire --tar"

/* Options that some commands ignore. Each list is a string of words with spaces between them. */
typedef struct Unused {
	const char *commands;
	/* The row applies if one of these actions or options is given, or always if this is NULL. */
	const char *when;
	/* The options that are ignored, or NULL for all. */
	const char *options;
	const char *advice;
} Unused;

static const Unused of_commands[] = {
	{ "archive", "--once", "--every", "" },
	{ "backup", WITHOUT_SERVER, "--node --rate --secret-file --drill", "" },
	{ "dump load", "--json", "--tsv --csv", "" },
	{ "dump load", "--tsv", "--csv", "" },
	{ "history", "--compact", "--revisions", "" },
	{ "import", "--finish", "--skip-unsupported", "" },
	{ "journal", "--check", "--keep", "" },
	{ "limit", "list", "--yes", "" },
	{ "put", "--ttl", "--keep-ttl", "" },
	{ "token", "list del", "--valid", "" },
	{ "user", "list show del delete remove", NULL, "" },
	{ "user", "grant revoke set --no-password --drop-old", "--password-file --add",
	  "; user passwd sets a password" },
	{ "user", "add", "--add --drop-old", "; user passwd has it" },
	{ "user", "--enable", "--disable", "" },
	{ "user", "add grant revoke set passwd password",
	  "--accept-more --dry-run --source-ca --source-cert --source-key", "; user import has it" },
	{ "user", "import",
	  "--grant --group --from --admin --monitor --backup --valid --password-file --no-password --add "
	  "--drop-old "
	  "--disable --enable --tls-only --certificate --connections --script --no-flush --confined --deny",
	  "; use user set after the import" },
};

static const Unused of_program[] = {
	{ "setup", "new add replace", "--host --port --uri", "; write each machine as HOST:PORT" },
	{ "setup", "new add replace renew", "--dir", "; give it to setup install" },
	{ "setup", NULL, SERVER " --format --expanded", "" },
	{ "start restart", NULL, "--host --uri", "; the setting listen_addresses says where the server listens" },
	{ "start stop restart", NULL, "--timeout", "; use --wait" },
	{ "stop reload status", NULL, SERVER, "; it acts on the server in the directory of -D" },
};

/*
 * Options that are refused only if they follow the command, because an alias may name the server before every
 * command.
 */
static const Unused after_command[] = {
	{ "backup", WITHOUT_SERVER, SERVER " --dir", "; it asks no server" },
	{ "trial", NULL, SERVER " --dir", "; it starts a kvd of its own" },
};

/* Moves the first word of *list into `word`. Returns false if the list is empty. */
static bool
next_word(const char **list, char word[WORD_SIZE])
{
	size_t len = strcspn(*list, " ");

	(void) snprintf(word, WORD_SIZE, "%.*s", (int) len, *list);
	*list += len + ((*list)[len] == ' ');
	return len > 0;
}

/* Returns true if the row applies to this command. `cause` gets the action or option that makes it apply, or "". */
static bool
applies(const Unused *row, const Command *c, const Args *a, char cause[WORD_SIZE])
{
	const char *action = a->n > 0 ? a->positional[0].data : "list", *when = row->when;

	cause[0] = '\0';
	if (!words_contain(row->commands, c->name))
		return false;
	while (when != NULL && next_word(&when, cause))
		if (cause[0] == '-' ? args_option(c, a, cause) != NULL : strcmp(cause, action) == 0)
			return true;
	return when == NULL;
}

/* Returns false, after a message, if the command would ignore `option`. The first row that says so gives the text. */
static bool
check_option(Ctl *ctl, const Command *c, const Args *a, const char *option, const Unused *rows, size_t n)
{
	char cause[WORD_SIZE];

	for (const Unused *row = rows; row < rows + n; row++) {
		if (!applies(row, c, a, cause) || (row->options != NULL && !words_contain(row->options, option)))
			continue;
		(void) ctl_usage(ctl, "%s%s%s would ignore %s, so leave that out%s", c->name,
						 cause[0] != '\0' ? " " : "", cause, option, row->advice);
		return false;
	}
	return true;
}

/* Calls check_option() for each option of the whole program in which `ctl` differs from `base`. */
static bool
check_program(Ctl *ctl, const Ctl *base, const Command *c, const Args *a, const Unused *rows, size_t n)
{
	const struct {
		const char *name;
		bool is_given;
	} options[] = {
		{ "--host", ctl->host != base->host },
		{ "--port", ctl->port != base->port },
		{ "--uri", ctl->uri != base->uri },
		{ "--dir", ctl->dir != base->dir },
		{ "--timeout", ctl->timeout_ms != base->timeout_ms },
		{ "--format", ctl->out.format != base->out.format },
		{ "--expanded", ctl->out.expanded != base->out.expanded },
	};

	for (size_t i = 0; i < sizeof options / sizeof *options; i++)
		if (options[i].is_given && !check_option(ctl, c, a, options[i].name, rows, n))
			return false;
	return true;
}

int
args_refuse_unused(Ctl *ctl, const Ctl *before, const Command *c, const Args *a)
{
	for (int i = 0; i < ARGS_OPTIONS_MAX; i++)
		if (a->option[i] != NULL && !check_option(ctl, c, a, c->option[i].name, of_commands,
												  sizeof of_commands / sizeof *of_commands))
			return EXIT_USAGE;
	/* In a shell, the program's options serve its other commands. */
	if (ctl->shell)
		return EXIT_DONE;
	if (!check_program(ctl, &(Ctl){ 0 }, c, a, of_program, sizeof of_program / sizeof *of_program) ||
		!check_program(ctl, before, c, a, after_command, sizeof after_command / sizeof *after_command))
		return EXIT_USAGE;
	if (ctl->out.expanded && !output_is_table(&ctl->out))
		return ctl_usage(ctl,
						 "this output would ignore --expanded, so leave that out, or use --format table");
	if (ctl->keep_going)
		return ctl_usage(
			ctl, "a single command would ignore --keep-going, so leave that out; it is for a script on "
				 "standard input");
	return EXIT_DONE;
}
