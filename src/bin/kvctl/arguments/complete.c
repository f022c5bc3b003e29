/*
 * complete.c - what the last word of a command may become: for TAB in kvctl's own shell (shell_complete.c), and for
 * bash and zsh, which call kvctl --complete WORD... (contrib/completion).
 *
 * All three shells share this code, which takes commands and options from kvctl's own table, so that they stay in step.
 * Keys, users and cluster members come from the server that the typed words name. TAB must not hang or disturb the
 * line, so each request has a second at most, and failures are silent. There may be millions of keys, so they are
 * completed like paths, up to the next separator.
 */
#include <ctype.h>

#include "common/config.h"
#include "kvctl.h"

#define KEYS_SHOWN 50
/* The characters between the parts of a key. A key is completed up to the next of them. */
#define SEPARATORS ":/."

static void
offer(const Offers *to, const char *candidate, size_t len)
{
	if (len >= strlen(to->typed) && memcmp(candidate, to->typed, strlen(to->typed)) == 0)
		to->take(to->arg, (kv_bytes){ candidate, len });
}

static void
offer_name(const Offers *to, const char *name)
{
	offer(to, name, strlen(name));
}

/* Offers the words of a list, except for options, which the list of a command's actions may contain. */
static void
offer_list(const Offers *to, const char *list)
{
	while (*list != '\0') {
		size_t len = strcspn(list, " ");

		if (list[0] != '-')
			offer(to, list, len);
		list += len + (list[len] == ' ');
	}
}

static void
offer_settings(const Offers *to, const char *behind)
{
	ConfigItem item;
	char text[100];

	config_init();
	for (int i = 0; i < config_count(); i++) {
		config_item(i, &item);
		snprintf(text, sizeof text, "%s%s", item.name, behind);
		offer_name(to, text);
	}
}

/* Returns true if every shell takes the key without quotes. Each shell would need other keys quoted in its own way. */
static bool
is_plain(kv_bytes key)
{
	const char *s = key.data;

	for (size_t i = 0; i < key.len; i++)
		if (strchr("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-+@%,:/.", s[i]) == NULL ||
			s[i] == '\0')
			return false;
	return key.len > 0 && s[0] != '-';
}

/*
 * Sets *part to the first key from `from` on that begins with `typed`, cut after the next separator. That takes one
 * read, however many keys share the part. Returns false if there is no such key.
 */
static bool
next_part(kv_client *client, const char *typed, kv_bytes from, Buf *part)
{
	kv_scan_options o = { .range = { .prefix = kv_str(typed), .start = from }, .limit = 1, .keys_only = 1 };
	kv_iter *it = NULL;
	kv_item item;
	bool found;

	o.read.read = KV_READ_LOCAL;
	found = kv_scan(client, &o, &it) == KV_OK && kv_iter_next(it, &item) == KV_OK;
	if (found) {
		const char *key = item.key.data;
		size_t len = strlen(typed);

		while (len < item.key.len && (key[len] == '\0' || strchr(SEPARATORS, key[len]) == NULL))
			len++;
		buf_clear(part);
		found = buf_append(part, key, len < item.key.len ? len + 1 : len) == ST_OK;
	}
	kv_iter_free(it);
	return found;
}

/*
 * Changes *part to the first key after all that begin with it, or just after it if it is a whole key. `typed` is the
 * length of the typed text. Returns false if memory is short.
 */
static bool
move_behind(Buf *part, size_t typed)
{
	unsigned char *last = (unsigned char *) part->data + part->len - 1;

	if (part->len == typed || strchr(SEPARATORS, *last) == NULL || *last == '\0')
		return buf_append(part, "", 1) == ST_OK;
	/* No separator is 0xff, so this cannot overflow. */
	++*last;
	return true;
}

static void
offer_keys(Ctl *ctl, const Offers *to)
{
	int code;
	kv_client *client = ctl_client(ctl, &code);
	Buf part = { 0 };
	kv_bytes from = { 0 };

	for (int i = 0; client != NULL && i < KEYS_SHOWN && next_part(client, to->typed, from, &part); i++) {
		kv_bytes key = { part.data, part.len };

		if (to->any_key || is_plain(key))
			to->take(to->arg, key);
		if (!move_behind(&part, strlen(to->typed)))
			break;
		from = (kv_bytes){ part.data, part.len };
	}
	buf_free(&part);
}

/*
 * Offers the server's Redis commands, in capitals if the first letter was typed so. Subcommands, with a |, are left
 * out.
 */
static void
offer_redis_commands(Ctl *ctl, bool has_prefix, const Offers *to)
{
	const kv_bytes words[] = { kv_str("COMMAND"), kv_str("LIST") };
	bool capitals = isupper((unsigned char) to->typed[0]) != 0;
	kv_answer *names;
	int code;

	if (ctl_client(ctl, &code) == NULL || kv_call(ctl->client, words, 2, NULL, &names) != KV_OK)
		return;
	for (size_t i = 0; i < names->count; i++) {
		kv_bytes text = names->elements[i].text;
		char name[64];

		snprintf(name, sizeof name, "%.*s", (int) text.len, (const char *) text.data);
		for (char *c = name; capitals && *c != '\0'; c++)
			*c = (char) toupper((unsigned char) *c);
		if (strchr(name, '|') == NULL && (has_prefix || capitals || command_find(name) == NULL))
			offer_name(to, name);
	}
	kv_answer_free(names);
}

static void
offer_member(void *to, const char *name)
{
	offer_name(to, name);
}

/*
 * Offers the candidates of one kind. Returns EXIT_ABSENT if the caller has to offer files, and otherwise EXIT_DONE. `c`
 * may be NULL.
 */
static int
offer_kind(Ctl *ctl, const Command *c, Tab tab, const Offers *to)
{
	switch (tab.kind) {
	case TAB_UNSAID:
	case TAB_NOTHING:
		break;
	case TAB_FILES:
		return EXIT_ABSENT;
	case TAB_CHOICES:
		offer_list(to, tab.choices != NULL ? tab.choices : "");
		break;
	case TAB_ACTIONS:
		for (size_t i = 0; c != NULL && c->actions[i].names != NULL; i++)
			offer_list(to, c->actions[i].names);
		break;
	case TAB_COMMANDS:
		for (int i = 0; i < command_count; i++)
			offer_name(to, command_table[i].name);
		if (ctl_is_interactive(ctl) && to->typed[0] != '\0')
			offer_redis_commands(ctl, false, to);
		break;
	case TAB_REDIS:
		offer_redis_commands(ctl, true, to);
		break;
	case TAB_KEY:
	case TAB_KEYS:
		offer_keys(ctl, to);
		break;
	case TAB_SETTINGS:
		offer_settings(to, "");
		break;
	case TAB_ASSIGNMENTS:
		offer_settings(to, "=");
		break;
	case TAB_MEMBERS:
		cluster_members(ctl, offer_member, (void *) to);
		break;
	case TAB_USERS:
		users_each(ctl, offer_member, (void *) to);
		break;
	}
	return EXIT_DONE;
}

/*
 * Returns what the next argument may be, after n have been typed. `given` has the command's name and its first
 * argument.
 */
static Tab
expected_argument(const Ctl *ctl, const Command *c, const char *const *given, int n)
{
	const Tab *of_meta = shell_meta_tab(given[0]);
	const CommandAction *action;

	if (of_meta != NULL)
		return n == 0 ? *of_meta : (Tab){ .kind = TAB_NOTHING };
	/* An unknown command may be a Redis command. */
	if (c == NULL)
		return (Tab){ .kind = ctl_is_interactive(ctl) ? TAB_KEYS : TAB_NOTHING };
	if (n == 0)
		return (Tab){ .kind = c->completes };
	if (c->completes == TAB_KEYS || c->completes == TAB_REDIS)
		return (Tab){ .kind = TAB_KEYS };
	action = n == 1 ? command_action(c, given[1]) : NULL;
	return (Tab){ .kind = action != NULL ? action->next : TAB_NOTHING };
}

static void
offer_options(const Command *c, const Offers *to)
{
	const char *name;

	for (int i = 0; c != NULL && i < ARGS_OPTIONS_MAX && c->option[i].name != NULL; i++)
		offer_name(to, c->option[i].name);
	for (int i = 0; (name = options_name(i)) != NULL; i++)
		offer_name(to, name);
}

/* Returns the command's option named `word`, or NULL if there is no such option or it takes no value. */
static const ArgSpec *
option_with_value(const Command *c, const char *word)
{
	for (int i = 0; c != NULL && i < ARGS_OPTIONS_MAX && c->option[i].name != NULL; i++)
		if (strcmp(c->option[i].name, word) == 0)
			return c->option[i].type != ARG_NONE ? &c->option[i] : NULL;
	return NULL;
}

int
complete_words(Ctl *ctl, const kv_bytes *words, int n, Offers *to)
{
	/* These are the command and its first argument. */
	const char *given[2] = { NULL, NULL };
	const Command *c = NULL;
	int i = 0, arguments_given = -1;
	bool options = true;

	to->typed = n > 0 ? words[n - 1].data : "";
	ctl->timeout_ms = COMPLETE_MS;
	while (i < n - 1) {
		const char *word = words[i].data;
		const ArgSpec *spec = options ? option_with_value(c, word) : NULL;
		int taken = 0;

		if (spec != NULL) {
			if (i + 1 == n - 1)
				return offer_kind(ctl, c, spec->tab, to);
			i += 2;
			continue;
		}
		if (options && word[0] == '-' && strcmp(word, "--") != 0)
			taken = options_take(ctl, words, n - 1, &i);
		/* The option's value is the last word, or the option is wrong. */
		if (taken < 0)
			return offer_kind(ctl, c, options_tab(word), to);
		if (taken > 0)
			continue;
		i++;
		if (strcmp(word, "--") == 0) {
			options = false;
		} else if (word[0] != '-' || !options) {
			if (++arguments_given < 2)
				given[arguments_given] = word;
			if (arguments_given == 0)
				c = command_find(word);
		}
	}
	if (options && to->typed[0] == '-') {
		offer_options(c, to);
		return EXIT_DONE;
	}
	if (arguments_given < 0)
		return offer_kind(ctl, NULL, (Tab){ .kind = TAB_COMMANDS }, to);
	return offer_kind(ctl, c, expected_argument(ctl, c, given, arguments_given), to);
}

static void
print_name(void *arg, kv_bytes name)
{
	(void) arg;
	printf("%.*s\n", (int) name.len, (const char *) name.data);
}

int
complete_for_shell(Ctl *ctl, const kv_bytes *words, int n)
{
	Offers to = { .take = print_name };

	return complete_words(ctl, words, n, &to);
}
