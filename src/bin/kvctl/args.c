/*
 * args.c - the words behind a command: options by its table, and the rest.
 */
#include <ctype.h>

#include "kvctl.h"

/* The place of a word among the options, -1 if it is none. "--ttl=5s": *inline_value is what stands behind the =. */
static int
find_option(const Command *c, kv_bytes w, kv_bytes *inline_value)
{
	const char *s = w.data;
	const char *equals = w.len > 2 && s[1] == '-' ? memchr(s, '=', w.len) : NULL;
	size_t len = equals != NULL ? (size_t) (equals - s) : w.len;

	*inline_value = (kv_bytes){ NULL, 0 };
	if (equals != NULL)
		*inline_value = (kv_bytes){ equals + 1, w.len - len - 1 };
	for (int i = 0; i < ARGS_OPTIONS_MAX && c->option[i].name != NULL; i++)
		if (strlen(c->option[i].name) == len && memcmp(c->option[i].name, s, len) == 0)
			return i;
	return -1;
}

/*
 * Is it text, such as "- milk" or a Lua script that begins with a comment? A word such as "--database 2" is not: it is
 * an option in the wrong quotes, and as a key it would let the command act on the wrong target. So if a letter follows
 * the dashes, only a word of several lines is text, and only if it does not begin with a known option.
 */
static bool
is_text(const Command *c, kv_bytes w)
{
	static const char blanks[] = " \t\r\n";
	const char *s = w.data, *newline = strchr(s, '\n');
	size_t len = strcspn(s, blanks);
	kv_bytes unused;
	char start[64];

	if (!isalpha((unsigned char) s[strspn(s, "-")]))
		return s[len] != '\0';
	if (newline == NULL || newline[strspn(newline, blanks)] == '\0')
		return false;
	snprintf(start, sizeof start, "%.*s", (int) len, s);
	return find_option(c, kv_str(start), &unused) < 0 && options_find(start) == NULL;
}

static bool
is_option(const Command *c, kv_bytes w)
{
	const char *s = w.data;

	if (w.len < 2 || s[0] != '-' || is_text(c, w))
		return false;
	s += s[1] == '.' && w.len > 2 ? 2 : 1;
	return !(*s >= '0' && *s <= '9'); /* a negative number: -5, -.5 */
}

const kv_bytes *
args_option(const Command *c, const Args *a, const char *name)
{
	kv_bytes unused;
	int i = find_option(c, kv_str(name), &unused);

	return i >= 0 ? a->option[i] : NULL;
}

/* In "del --prefix $UNSET --yes" the next option has become the value. */
static bool
accept_value(Ctl *ctl, const Command *c, const ArgSpec *spec, kv_bytes value)
{
	const char *text = value.data;
	kv_bytes unused;

	if (find_option(c, value, &unused) < 0)
		return true;
	ctl_usage(ctl, "a value is missing between %s and %s; if that is the value, write %s=%s", spec->name, text,
		spec->name, text);
	return false;
}

/* words[*i] is option k of the command. Its value takes the place of the word, so that it stays addressable. */
static bool
take_option(Ctl *ctl, const Command *c, kv_bytes *words, int n, int *i, int k, kv_bytes inline_value, Args *a)
{
	const ArgSpec *spec = &c->option[k];
	const kv_bytes *earlier = a->option[k];
	int at = *i;

	if (spec->type != ARG_NONE && inline_value.data == NULL) {
		if (++*i >= n) {
			ctl_usage(ctl, "a value is missing after %s", spec->name);
			return false;
		}
		a->option[k] = &words[*i];
		if (!accept_value(ctl, c, spec, words[*i]))
			return false;
	} else if (spec->type == ARG_NONE && inline_value.data != NULL) {
		ctl_usage(ctl, "%s takes no value", spec->name);
		return false;
	} else {
		if (spec->type != ARG_NONE)
			words[at] = inline_value;
		a->option[k] = &words[at];
	}
	if (spec->type == ARG_TEXT && a->option[k]->len == 0) {
		ctl_usage(ctl, "%s is empty; give it a value, or leave it out", spec->name);
		return false;
	}
	if (earlier != NULL && !spec->many && !slice_eq(slice_kv(*earlier), slice_kv(*a->option[k]))) {
		ctl_usage(ctl, "%s is given twice, and takes only one value; leave one out", spec->name);
		return false;
	}
	if (spec->many && a->listed == ARGS_LIST_MAX) {
		ctl_usage(ctl, "%s is given more than %d times", spec->name, ARGS_LIST_MAX);
		return false;
	}
	if (spec->many) {
		a->list_of[a->listed] = k;
		a->list[a->listed++] = a->option[k]->data;
	}
	return true;
}

/* Move the words that are no options to the front, keeping both orders; options point to copies behind them. */
static void
gather(kv_bytes *words, int n, const bool *plain, Args *a)
{
	int count = 0;

	for (int i = 0; i < n; i++) {
		kv_bytes w = words[i];

		if (!plain[i])
			continue;
		for (int k = i; k > count; k--)
			words[k] = words[k - 1];
		/* What stood between moved up by one. */
		for (int k = 0; k < ARGS_OPTIONS_MAX; k++)
			if (a->option[k] != NULL && a->option[k] >= &words[count] && a->option[k] < &words[i])
				a->option[k]++;
		words[count++] = w;
	}
	a->positional = words;
	a->n = count;
}

static void
unknown_option(Ctl *ctl, const Command *c, const char *typed)
{
	Nearest n = { 0 };

	for (int i = 0; i < ARGS_OPTIONS_MAX && c->option[i].name != NULL; i++)
		nearest_consider(&n, typed, c->option[i].name);
	if (ctl->shell && options_find(typed) != NULL)
		ctl_usage(ctl, "unknown option %s; it works only when kvctl starts, and the shell has \\c, \\format, "
			"\\timeout and \\x. If it is a key or a value, write -- before it", typed);
	else if (n.name != NULL)
		ctl_usage(ctl, "unknown option %s; did you mean %s?", typed, n.name);
	else
		ctl_usage(ctl, "unknown option %s; if it is a key or a value, write -- before it", typed);
}

#define ARGS_WORDS_MAX 65536 /* the most keys in one MGET */

bool
args_parse(Ctl *ctl, const Command *c, kv_bytes *words, int n, Args *a)
{
	static bool plain[ARGS_WORDS_MAX];
	bool options = true;
	int arguments = 0;
	int first_late = 0; /* from this argument on, options are data although no -- has said so */

	*a = (Args){ 0 };
	ctl->attached = NULL; /* It points into the words of the last command. */
	if (n > ARGS_WORDS_MAX) {
		ctl_usage(ctl, "more than %d arguments", ARGS_WORDS_MAX);
		return false;
	}
	for (int i = 0; i < n; i++) {
		kv_bytes inline_value;
		int first = i;
		int k, taken;

		plain[i] = !options || !is_option(c, words[i]);
		a->before_dashes += options && plain[i];
		if (plain[i] && ++arguments == 2 && c->max == ARGS_THEN_COMMAND) {
			first_late = options ? arguments : 0;
			options = false;
		}
		if (plain[i])
			continue;
		if (words[i].len == 2 && memcmp(words[i].data, "--", 2) == 0) {
			options = false;
			continue;
		}
		a->wants_help = slice_eq(slice_kv(words[i]), slice_str("--help"));
		if (a->wants_help)
			return true;
		k = find_option(c, words[i], &inline_value);
		taken = k < 0 && !ctl->shell ? options_take(ctl, words, n, &i) : 0;
		if (taken < 0 || (k >= 0 && !take_option(ctl, c, words, n, &i, k, inline_value, a)))
			return false;
		if (k < 0 && taken == 0) {
			unknown_option(ctl, c, words[i].data);
			return false;
		}
		for (; first <= i; first++)
			plain[first] = false;
		if (taken > 0)
			i--;
	}
	gather(words, n, plain, a);
	if (a->n < c->min || (c->max >= 0 && a->n > c->max)) {
		ctl_usage(ctl, a->n < c->min ? "too few arguments" : "too many arguments");
		return false;
	}
	for (int i = 0; i < a->n && i < c->names; i++)
		if (a->positional[i].len == 0) {
			ctl_usage(ctl, "argument %d is empty; give it a value, or leave it out", i + 1);
			return false;
		}
	return first_late == 0 || c->completes != TAB_REDIS || args_accept_late(ctl, c, a, first_late);
}
