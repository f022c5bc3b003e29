/*
 * options.c - options of the whole program. They may stand before the command or behind it.
 */
#include "common/address_secret.h"
#include "kvctl.h"

typedef enum OptionId {
	OPT_HOST, OPT_PORT, OPT_URI, OPT_DIR, OPT_FORMAT, OPT_EXPANDED, OPT_TIMEOUT, OPT_ESCAPES, OPT_KEEP_GOING, OPT_QUIET
} OptionId;

static const struct {
	OptionId id;
	char letter; /* 0: none */
	const char *name, *value, *help;
} table[] = {
	{ OPT_HOST, 'h', "--host", "HOST", "server, or several with commas (default: KVD_HOST, else 127.0.0.1)" },
	{ OPT_PORT, 'p', "--port", "PORT", "port of the server (default: KVD_PORT, else 7400)" },
	{ OPT_URI, 'u', "--uri", "URI", "replaces --host and --port: kv://host:port,host:port/?ack=local&read=local" },
	{ OPT_DIR, 'D', "--dir", "DIR", "data directory of a server on this machine; commands find its port there" },
	{ OPT_FORMAT, 0, "--format", "FORMAT", "how to print results: " OUTPUT_FORMATS },
	{ OPT_EXPANDED, 0, "--expanded", NULL, "print each field of a table on its own line, and in full" },
	{ OPT_TIMEOUT, 0, "--timeout", "TIME", "how long a command may take (default: 5s; for redis, 5s of silence)" },
	{ OPT_ESCAPES, 'e', "--escapes", NULL, "the arguments contain C escapes such as \\n and \\x00" },
	{ OPT_KEEP_GOING, 0, "--keep-going", NULL, "continue a script after an error" },
	{ OPT_QUIET, 'q', "--quiet", NULL, "print no progress and no counts" },
};

void
options_help(FILE *f)
{
	for (size_t i = 0; i < sizeof table / sizeof table[0]; i++) {
		const char *value = table[i].value != NULL ? table[i].value : "";
		char left[40];

		if (table[i].letter != 0)
			snprintf(left, sizeof left, "-%c, %s %s", table[i].letter, table[i].name, value);
		else
			snprintf(left, sizeof left, "    %s %s", table[i].name, value);
		fprintf(f, "  %-24s %s\n", left, table[i].help);
	}
}

const char *
options_name(int i)
{
	return i < (int) (sizeof table / sizeof table[0]) ? table[i].name : NULL;
}

Tab
options_tab(const char *word)
{
	for (size_t i = 0; i < sizeof table / sizeof table[0]; i++) {
		if (strcmp(word, table[i].name) != 0 && strcmp(word, (char[]){ '-', table[i].letter, '\0' }) != 0)
			continue;
		if (table[i].id == OPT_FORMAT)
			return (Tab){ TAB_CHOICES, "table json csv tsv raw" };
		if (table[i].id == OPT_DIR)
			return (Tab){ .kind = TAB_FILES };
	}
	return (Tab){ .kind = TAB_NOTHING };
}

bool
options_set_timeout(Ctl *ctl, const char *text)
{
	const char *name = ctl->shell ? "\\timeout" : "--timeout";
	uint64_t ms;

	if (arg_duration(ctl, name, text, ARG_DURATION, &ms) != EXIT_DONE)
		return false;
	if (ms == 0 || ms > 86400000) {
		ctl_usage(ctl, "%s %s: expected a time from 1ms to 24h, such as 5s", name, text);
		return false;
	}
	ctl->timeout_ms = ms;
	return true;
}

static int
set(Ctl *ctl, OptionId id, const char *value)
{
	switch (id) {
	case OPT_HOST:
		ctl->host = value;
		break;
	case OPT_PORT:
		ctl->port = value;
		break;
	case OPT_URI:
		ctl->uri = value;
		break;
	case OPT_DIR:
		ctl->dir = value;
		break;
	case OPT_FORMAT:
		if (format_parse(value, &ctl->out.format) == ST_OK)
			break;
		ctl_usage(ctl, "%s", status_detail());
		return -1;
	case OPT_EXPANDED:
		ctl->out.expanded = true;
		break;
	case OPT_TIMEOUT:
		return options_set_timeout(ctl, value) ? 1 : -1;
	case OPT_ESCAPES:
		ctl->escapes = true;
		break;
	case OPT_KEEP_GOING:
		ctl->keep_going = true;
		break;
	case OPT_QUIET:
		ctl->quiet = true;
		break;
	}
	return 1;
}

/* Is the word this option? *value is what the word has after the name, or NULL. */
static bool
matches(size_t k, const char *w, const char **value)
{
	size_t len = strlen(table[k].name);

	if (table[k].letter != 0 && w[0] == '-' && w[1] == table[k].letter && (w[2] == '\0' || table[k].value != NULL))
		*value = w[2] != '\0' ? w + 2 : NULL;
	else if (strncmp(w, table[k].name, len) == 0 && (w[len] == '\0' || (w[len] == '=' && table[k].value != NULL)))
		*value = w[len] == '=' ? w + len + 1 : NULL;
	else
		return false;
	return true;
}

const char *
options_find(const char *word)
{
	const char *value;

	for (size_t k = 0; k < sizeof table / sizeof table[0]; k++)
		if (matches(k, word, &value))
			return table[k].name;
	return NULL;
}

/*
 * Refuses a second value of option k, because the first would be ignored. An alias may put a usual --format or
 * --timeout before each command, which one behind the command replaces. It must not choose between two servers.
 */
static bool
accept_once(Ctl *ctl, size_t k, const char *value)
{
	GivenOption *given = &ctl->given[k];
	bool is_late = ctl->command != NULL;
	bool replaces = is_late && !given->is_late && (table[k].id == OPT_FORMAT || table[k].id == OPT_TIMEOUT);

	static_assert(sizeof table / sizeof table[0] == PROGRAM_OPTIONS);
	if (given->value != NULL && strcmp(given->value, value) != 0 && !replaces) {
		ctl_usage(ctl, "%s is given twice, and takes only one value; %s", table[k].name,
			table[k].id == OPT_HOST ? "for several hosts, put commas between them" : "leave one out");
		return false;
	}
	*given = (GivenOption){ value, is_late };
	return true;
}

int
options_take(Ctl *ctl, const kv_bytes *words, int n, int *i)
{
	const char *w = words[*i].data;

	for (size_t k = 0; k < sizeof table / sizeof table[0]; k++) {
		const char *value;

		if (!matches(k, w, &value))
			continue;
		if (value != NULL && w[1] != '-')
			ctl->attached = ctl->command != NULL ? w : NULL;
		++*i;
		if (table[k].value != NULL && value == NULL) {
			if (*i >= n) {
				ctl_usage(ctl, "a value is missing after %s%s", w,
					table[k].id == OPT_HOST ? ", which names a host; for help: kvctl --help" : "");
				return -1;
			}
			value = words[(*i)++].data;
		}
		if (value != NULL)
			address_remember_typed(value);
		/* With an unset variable, the command would go to another server than the one that was meant. */
		if (value != NULL && value[0] == '\0') {
			ctl_usage(ctl, "%s is empty; give it a value, or leave it out", table[k].name);
			return -1;
		}
		return value == NULL || accept_once(ctl, k, value) ? set(ctl, table[k].id, value) : -1;
	}
	return 0;
}
