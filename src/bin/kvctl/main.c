/*
 * main.c - kvctl: options, then one command, a script or the shell.
 */
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#include "backup/store.h"
#include "common/address_secret.h"
#include "common/elog.h"
#include "kvctl.h"
#include "port/proc.h"

/* The arguments as words; with -e their C escapes undone. NULL after a message. */
static kv_bytes *
words_of(int argc, char **argv)
{
	kv_bytes *words = calloc((size_t) argc + 1, sizeof *words);

	if (words == NULL) {
		fputs("kvctl: out of memory\n", stderr);
		return NULL;
	}
	for (int i = 0; i < argc; i++)
		words[i] = kv_str(argv[i]);
	return words;
}

/* -e may stand behind the command too, but what is before it has to be undone as well. */
static bool
wants_escapes(char **argv, int n)
{
	for (int i = 0; i < n && strcmp(argv[i], "--") != 0; i++)
		if (strcmp(argv[i], "-e") == 0 || strcmp(argv[i], "--escapes") == 0)
			return true;
	return false;
}

/* -e: escapes never make a word longer, so it is done in place. */
static bool
unescape_words(Ctl *ctl, kv_bytes *words, int n, char **argv)
{
	Buf b = { 0 };
	bool ok = true;

	ctl->has_escaped_stars = true;
	for (int i = 0; i < n && ok; i++) {
		ctl->has_escaped_stars &= strchr(argv[i], '*') == NULL;
		buf_clear(&b);
		ok = unescape(&b, words[i].data, words[i].len) == ST_OK;
		if (ok && b.len > 0)
			memcpy(argv[i], b.data, b.len);
		if (ok) {
			argv[i][b.len] = '\0';
			words[i].len = b.len;
		}
	}
	buf_free(&b);
	if (!ok)
		ctl_usage(ctl, "%s", status_detail());
	return ok;
}

static void
warn_of_store(void *ctl, const char *text)
{
	ctl_warn(ctl, text);
}

int
main(int argc, char **given)
{
	char **argv = proc_title_begin(argc, given); /* so ps shows no password */
	Ctl ctl = { .exe = argv[0], .out = { .file = stdout, .tty = isatty(STDOUT_FILENO), .page = pager_open,
		.page_end = pager_close, .whole = "--expanded" } };
	kv_bytes *words = words_of(argc, argv);
	int i = 1;
	int taken = 0;
	int code = EXIT_USAGE;

	proc_begin();
	elog_process("kvctl");
	store_warn_with(warn_of_store, &ctl);
	if (words == NULL)
		return EXIT_USAGE;
	input_locale();
	signal(SIGPIPE, SIG_DFL); /* nobody reads on (| head): end quietly; for sockets it is never raised */
	while (i < argc && argv[i][0] == '-' && (taken = options_take(&ctl, words, argc, &i)) > 0)
		;
	if (taken < 0) {
		/* the message was printed */
	} else if (i < argc && strcmp(argv[i], "--help") == 0) {
		command_help_list(stdout);
		code = EXIT_DONE;
	} else if (i < argc && (strcmp(argv[i], "--version") == 0 || strcmp(argv[i], "-V") == 0)) {
		printf("kvctl %s\nfeatures: %s\n", KVD_VERSION, KVD_FEATURES);
		code = EXIT_DONE;
	} else if (i < argc && strcmp(argv[i], "--complete") == 0) {
		code = complete_for_shell(&ctl, words + i + 1, argc - i - 1);
	} else if (i < argc && argv[i][0] == '-') {
		address_remember_typed(argv[i]);
		ctl_usage(&ctl, "unknown option %s; see kvctl --help", argv[i]);
	} else if (i < argc) {
		const Command *c = command_find(argv[i]);
		bool own_words = c == NULL || c->max != ARGS_THEN_COMMAND; /* the others undo the escapes of their own words */

		if (!(own_words && (ctl.escapes || wants_escapes(argv + i, argc - i))) ||
			unescape_words(&ctl, words + i, argc - i, argv + i))
			code = command_run(&ctl, words + i, argc - i);
	} else if (ctl.escapes)
		ctl_usage(&ctl, "the shell would ignore --escapes, so leave that out; there, \"...\" has escapes");
	else
		code = isatty(STDIN_FILENO) ? shell_run(&ctl) : shell_script(&ctl, "-");
	kv_close(ctl.client);
	output_free(&ctl.out);
	free(ctl.target);
	free(words);
	if (ctl.out.file != stdout && !shell_output_close(&ctl)) /* \o */
		code = EXIT_USAGE;
	return ctl.output_lost ? code : proc_output_end("kvctl", code, code > EXIT_USAGE ? code : EXIT_USAGE);
}
