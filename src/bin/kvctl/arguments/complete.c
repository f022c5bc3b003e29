/*
 * complete.c - what the last word of a command may become: for TAB in kvctl's own shell (shell_complete.c), and for
 * bash and zsh, which call kvctl --complete WORD... (contrib/completion).
 *
 * Keys and members come from the server that the words name. It is asked for a second at most, and nothing is said if
 * it does not answer.
 */
#include <ctype.h>

#include "common/checklist.h"
#include "common/config.h"
#include "kvctl.h"

#define KEYS_SHOWN 50
#define SEPARATORS ":/." /* between the parts of a key */

typedef enum Kind {
	NOTHING,
	FILES,
	LIST,
	COMMANDS,
	REDIS_COMMANDS,
	KEYS,
	SETTINGS,
	ASSIGNMENTS,
	MEMBERS,
	USERS,
	CLUSTER
} Kind;

typedef struct Expected {
	const char *after; /* an option, or a command and perhaps its action */
	Kind kind;
	const char *list; /* of LIST, separated by blanks */
} Expected;

/* Values of options, perhaps of one command only. Those of the others can't be known. */
static const Expected values[] = {
	{ "--prefix", KEYS, NULL },
	{ "--start", KEYS, NULL },
	{ "--end", KEYS, NULL },
	{ "--file", FILES, NULL },
	{ "--source-ca", FILES, NULL },
	{ "--source-cert", FILES, NULL },
	{ "--source-key", FILES, NULL },
	{ "--target-ca", FILES, NULL },
	{ "--target-cert", FILES, NULL },
	{ "--target-key", FILES, NULL },
	{ "--dump", FILES, NULL },
	{ "--work-dir", FILES, NULL },
	{ "trial --for", LIST, "cluster launcher" },
	{ "--cursor-file", FILES, NULL },
	{ "--dir", FILES, NULL },
	{ "-D", FILES, NULL },
	{ "-c", ASSIGNMENTS, NULL },
	{ "-m", LIST, "smart fast immediate" },
	{ "--group", USERS, NULL },
	{ "--password-file", FILES, NULL },
	{ "--skip", LIST, CHECKLIST_NAMES },
	{ "--ack", LIST, "quorum local none" },
	{ "--format", LIST, "table json csv tsv raw" },
	{ "--encoding", LIST, "utf-8 utf-16le utf-16be windows-1252 bytes" },
};

/* Arguments of commands: the first that fits. A * stands for any number of them. */
static const Expected arguments[] = {
	{ "get *", KEYS, NULL },
	{ "mget *", KEYS, NULL },
	{ "del *", KEYS, NULL },
	{ "delete *", KEYS, NULL },
	{ "put", KEYS, NULL },
	{ "incr", KEYS, NULL },
	{ "cas", KEYS, NULL },
	{ "scan", KEYS, NULL },
	{ "count", KEYS, NULL },
	{ "size", KEYS, NULL },
	{ "history", KEYS, NULL },
	{ "watch", KEYS, NULL },
	{ "load", FILES, NULL },
	{ "dump", FILES, NULL },
	{ "import", FILES, NULL },
	{ "export", FILES, NULL },
	{ "journal", FILES, NULL },
	{ "verify", KEYS, NULL },
	{ "redis", REDIS_COMMANDS, NULL },
	{ "redis *", KEYS, NULL },
	{ "help", COMMANDS, NULL },
	{ "config", LIST, "list get set reset reload" },
	{ "config list", SETTINGS, NULL },
	{ "config get", SETTINGS, NULL },
	{ "config set", SETTINGS, NULL },
	{ "config reset", SETTINGS, NULL },
	{ "shard", LIST,
	  "status moves add remove advise spread rebalance refusals gather move pin unpin pins pause "
	  "resume cancel rejoin dismiss" },
	{ "shard spread", KEYS, NULL },
	{ "shard gather", KEYS, NULL },
	{ "setup", LIST, "new install add replace renew promote" },
	{ "cluster", CLUSTER, NULL },
	{ "cluster remove", MEMBERS, NULL },
	{ "cluster promote", MEMBERS, NULL },
	{ "cluster transfer", MEMBERS, NULL },
	{ "cluster replace", MEMBERS, NULL },
	{ "cluster repair", MEMBERS, NULL },
	{ "lease", LIST, "grant keep revoke list" },
	{ "clients", LIST, "list kill" },
	{ "limit", LIST, "list set remove" },
	{ "auth", LIST, "open local required" },
	{ "token", LIST, "list add del" },
	{ "token add", USERS, NULL },
	{ "token del", USERS, NULL },
	{ "user", LIST, "list show add grant revoke set passwd del" },
	{ "user show", USERS, NULL },
	{ "user grant", USERS, NULL },
	{ "user revoke", USERS, NULL },
	{ "user set", USERS, NULL },
	{ "user passwd", USERS, NULL },
	{ "user del", USERS, NULL },
	{ "\\i", FILES, NULL },
	{ "\\o", FILES, NULL },
	{ "\\help", COMMANDS, NULL },
	{ "\\format", LIST, "auto table json csv tsv raw" },
	{ "\\timing", LIST, "on off" },
	{ "\\x", LIST, "on off" },
};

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

static void
offer_list(const Offers *to, const char *list)
{
	while (*list != '\0') {
		size_t len = strcspn(list, " ");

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

/* What every shell takes as it is. Other keys are not offered: each shell would want them quoted in its own way. */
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

/* The first key from `from` on, cut behind the next separator: one read, however many keys begin so. False: no more. */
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

/* Behind all keys that begin with the part, or behind the one key that it is. False: there are none. */
static bool
move_behind(Buf *part, size_t typed)
{
	unsigned char *last = (unsigned char *) part->data + part->len - 1;

	if (part->len == typed || strchr(SEPARATORS, *last) == NULL || *last == '\0')
		return buf_append(part, "", 1) == ST_OK;
	++*last; /* a separator is not the last byte that there is */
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

/* The server's commands, in capitals if the first letter was typed so. Subcommands have a | in their names. */
static void
offer_redis_commands(Ctl *ctl, const Offers *to)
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
		if (strchr(name, '|') == NULL)
			offer_name(to, name);
	}
	kv_answer_free(names);
}

static void
offer_member(void *to, const char *name)
{
	offer_name(to, name);
}

/* The exit code. */
static int
offer_kind(Ctl *ctl, const Expected *e, const Offers *to)
{
	const char *name;

	switch (e != NULL ? e->kind : NOTHING) {
	case NOTHING:
		break;
	case FILES:
		return EXIT_ABSENT;
	case LIST:
		offer_list(to, e->list);
		break;
	case COMMANDS:
		for (int i = 0; i < command_count; i++)
			offer_name(to, command_table[i].name);
		break;
	case REDIS_COMMANDS:
		offer_redis_commands(ctl, to);
		break;
	case KEYS:
		offer_keys(ctl, to);
		break;
	case SETTINGS:
		offer_settings(to, "");
		break;
	case ASSIGNMENTS:
		offer_settings(to, "=");
		break;
	case MEMBERS:
		cluster_members(ctl, offer_member, (void *) to);
		break;
	case USERS:
		users_each(ctl, offer_member, (void *) to);
		break;
	case CLUSTER:
		for (int i = 0; (name = cluster_action_name("", 0, i)) != NULL; i++)
			offer_name(to, name);
		break;
	}
	return EXIT_DONE;
}

static const Expected *
expected_after(const Command *c, const char *option)
{
	char own[64];

	snprintf(own, sizeof own, "%s %s", c != NULL ? c->name : "", option);
	for (size_t i = 0; i < sizeof values / sizeof values[0]; i++)
		if (strcmp(values[i].after, option) == 0 || strcmp(values[i].after, own) == 0)
			return &values[i];
	return NULL;
}

/* given: the command's name and the arguments so far, n of them behind the name. */
static const Expected *
expected_argument(const char *const *given, int n)
{
	char so_far[64], any[64];

	snprintf(so_far, sizeof so_far, "%s%s%s", given[0], n > 0 ? " " : "", n > 0 ? given[1] : "");
	snprintf(any, sizeof any, "%s *", given[0]);
	for (size_t i = 0; i < sizeof arguments / sizeof arguments[0]; i++)
		if (strcmp(arguments[i].after, any) == 0 || (n < 2 && strcmp(arguments[i].after, so_far) == 0))
			return &arguments[i];
	return NULL;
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

/* Does the command have this option, with a value? */
static bool
takes_value(const Command *c, const char *word)
{
	for (int i = 0; c != NULL && i < ARGS_OPTIONS_MAX && c->option[i].name != NULL; i++)
		if (strcmp(c->option[i].name, word) == 0)
			return c->option[i].type != ARG_NONE;
	return false;
}

int
complete_words(Ctl *ctl, const kv_bytes *words, int n, Offers *to)
{
	const char *given[2] = { NULL, NULL }; /* the command and its first argument */
	const Command *c = NULL;
	int i = 0, arguments_given = -1;
	bool options = true;

	to->typed = n > 0 ? words[n - 1].data : "";
	ctl->timeout_ms = COMPLETE_MS;
	while (i < n - 1) {
		const char *word = words[i].data;
		int taken = 0;

		if (options && takes_value(c, word)) {
			if (i + 1 == n - 1)
				return offer_kind(ctl, expected_after(c, word), to);
			i += 2;
			continue;
		}
		if (options && word[0] == '-' && strcmp(word, "--") != 0)
			taken = options_take(ctl, words, n - 1, &i);
		if (taken < 0) /* its value is the last word, or it is wrong */
			return offer_kind(ctl, expected_after(c, word), to);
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
		return offer_kind(ctl, &(Expected){ NULL, COMMANDS, NULL }, to);
	return offer_kind(ctl, expected_argument(given, arguments_given), to);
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
