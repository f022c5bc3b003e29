/*
 * acl.c - translates requirepass and the ACL user lines of redis.conf into kvd's users. It writes nothing.
 *
 * kvd-redis-server must not silently widen or break a user's access, but kvd's permissions are coarser than Redis'.
 * They have prefixes instead of patterns, one grant for keys and channels of the same name, and no lists of commands.
 * So a line stops the start unless kvd can give its user the same keys and channels, and deny what the line denies.
 *
 * Two differences are accepted. Only a user with all keys and commands becomes an administrator, so others may lose
 * administrative commands. And an administrator whose line names no channels gets all of them.
 */
#include <stdlib.h>
#include <strings.h>

#include "common/sha256.h"
#include "common/user.h"
#include "launcher.h"

#define DEFAULT_USER "default"
#define USERS_HELP " Change the line, or remove it and add the user with kvctl user add (doc/users.md)"

/* The ACL rules that may follow +@all. The last three together make up kvd's no-flush. */
#define REMOVALS "-@admin -@scripting -flushall -flushdb -swapdb"
enum { NO_ADMIN = 1, NO_SCRIPTS = 2, NO_FLUSH = 4 | 8 | 16 };

/* The state of a user while the rules of its ACL line are read. */
typedef struct Rules {
	Account account;
	const char *origin;
	bool is_on, needs_no_password, has_all_commands, names_channels;
	unsigned removed; /* Bit i is set if the line has rule i of REMOVALS. */
	Words channels;   /* The prefixes of the channels that the user may use. */
	/* Why kvd cannot express the line, or NULL if it can. It is ignored for a user that is off. */
	const char *obstacle;
} Rules;

static void
object(Rules *r, const char *why)
{
	if (r->obstacle == NULL)
		r->obstacle = why;
}

/* ---- passwords */

static const char *
hash_of(const char *password)
{
	uint8_t hash[SHA256_SIZE];
	Sha256 h;

	sha256_begin(&h);
	sha256_add(&h, password, strlen(password));
	sha256_end(&h, hash);
	return hex_of(hash, sizeof hash);
}

static void
remove_password(Account *a, const char *password)
{
	int kept = 0;

	for (int i = 0; i < a->passwords; i++)
		if (strcmp(a->password[i], password) != 0)
			a->password[kept++] = a->password[i];
	a->passwords = kept;
}

static void
add_password(Rules *r, const char *password)
{
	Account *a = &r->account;

	remove_password(a, password);
	r->needs_no_password = false;
	a->password[a->passwords++] = password;
}

/*
 * Handles a rule #HASH. It is accepted only as the hash of `known`, the value of requirepass, which CONFIG REWRITE
 * writes. kvd cannot check a login against any other hash.
 */
static void
add_hash(Rules *r, const char *hash, const char *known)
{
	if (known[0] != '\0' && strcmp(hash, hash_of(known)) == 0)
		add_password(r, known);
	else if (strcmp(r->account.name, DEFAULT_USER) == 0)
		object(r,
			   "it disagrees with requirepass. kvd cannot check a hash, so it needs the password itself: set "
			   "requirepass to it, or write >PASSWORD.");
	else
		object(r, "not supported. kvd cannot check a hash, so write >PASSWORD.");
}

/* ---- keys and channels */

/*
 * Returns the prefix of a pattern such as app:*. For any other kind of pattern, records an obstacle and returns NULL.
 */
static const char *
prefix_of(Rules *r, const char *pattern)
{
	size_t len = strcspn(pattern, "*?[\\");

	if (strcmp(pattern + len, "*") == 0 && len <= USER_PREFIX_MAX)
		return text_of("%.*s", (int) len, pattern);
	object(r, text_of("not supported. kvd grants only prefixes such as app:*, and %s is none.", pattern));
	return NULL;
}

/* Adds a grant for a rule "~PATTERN" or "%RW~PATTERN". */
static void
add_keys(Rules *r, const char *rule)
{
	const char *kinds = lower_case(text_of("%.*s", (int) strcspn(rule, "~"), rule));
	const char *prefix = prefix_of(r, rule + strlen(kinds) + (rule[strlen(kinds)] == '~'));
	Account *a = &r->account;

	if (prefix != NULL)
		a->grant[a->grants++] = (Grant){ prefix, rule[0] == '~' || strchr(kinds, 'r') != NULL,
										 rule[0] == '~' || strchr(kinds, 'w') != NULL };
}

static void
add_channels(Rules *r, const char *pattern)
{
	const char *prefix = prefix_of(r, pattern);

	if (prefix != NULL)
		words_add(&r->channels, prefix);
}

/*
 * Gives each grant the permissions of the shorter prefixes that cover it. Redis adds up all patterns that match a key,
 * but in kvd the longest prefix decides.
 */
static void
add_up_grants(Account *a)
{
	for (Grant *g = a->grant; g < a->grant + a->grants; g++) {
		for (const Grant *other = a->grant; other < a->grant + a->grants; other++) {
			g->reads |= other->reads && begins_with(g->prefix, other->prefix);
			g->writes |= other->writes && begins_with(g->prefix, other->prefix);
		}
	}
}

static bool
covers(const Words *prefixes, const char *name)
{
	for (int i = 0; i < prefixes->n; i++)
		if (begins_with(name, prefixes->word[i]))
			return true;
	return false;
}

static bool
channels_are_the_keys(const Rules *r)
{
	Words keys = { 0 };

	for (int i = 0; i < r->account.grants; i++) {
		words_add(&keys, r->account.grant[i].prefix);
		if (!covers(&r->channels, r->account.grant[i].prefix))
			return false;
	}
	for (int i = 0; i < r->channels.n; i++)
		if (!covers(&keys, r->channels.word[i]))
			return false;
	return true;
}

static bool
has_all_keys(const Account *a)
{
	for (int i = 0; i < a->grants; i++)
		if (a->grant[i].prefix[0] == '\0' && a->grant[i].reads && a->grant[i].writes)
			return true;
	return false;
}

/* ---- a line */

static void
begin_rules(Rules *r, const Line *line)
{
	*r = (Rules){ .account.name = line->words.word[1], .origin = line->origin };
	if (strcasecmp(options.default_channels.text, "allchannels") == 0)
		words_add(&r->channels, "");
}

/* Applies a rule that is one fixed word, such as nopass. Returns false if `rule` is no such word. */
static bool
take_word(Rules *r, const char *rule)
{
	if (index_of_word("on off", rule) >= 0) {
		r->is_on = strcasecmp(rule, "on") == 0;
	} else if (index_of_word("nopass resetpass", rule) >= 0) {
		r->needs_no_password = strcasecmp(rule, "nopass") == 0;
		r->account.passwords = 0;
	} else if (index_of_word("allkeys resetkeys", rule) >= 0) {
		r->account.grants = 0;
		if (strcasecmp(rule, "allkeys") == 0)
			add_keys(r, "~*");
	} else if (index_of_word("allchannels resetchannels", rule) >= 0) {
		r->channels.n = 0;
		r->names_channels = true;
		if (strcasecmp(rule, "allchannels") == 0)
			add_channels(r, "*");
	} else if (index_of_word("allcommands +@all nocommands -@all", rule) >= 0) {
		r->has_all_commands = index_of_word("allcommands +@all", rule) >= 0;
		r->removed = 0;
	} else if (index_of_word(REMOVALS, rule) >= 0) {
		r->removed |= 1U << index_of_word(REMOVALS, rule);
	} else {
		return index_of_word("sanitize-payload skip-sanitize-payload clearselectors alldbs", rule) >= 0;
	}
	return true;
}

/* Applies one rule of a user line. An unknown word may be a password that lacks its >, so no message quotes it. */
static void
take_rule(Rules *r, const Line *line, const char *rule, const char *known_password)
{
	if (take_word(r, rule))
		return;
	r->names_channels |= rule[0] == '&';
	if (strcasecmp(rule, "reset") == 0)
		begin_rules(r, line);
	else if (rule[0] == '>')
		add_password(r, rule + 1);
	else if (rule[0] == '<')
		remove_password(&r->account, rule + 1);
	else if (rule[0] == '#')
		add_hash(r, rule + 1, known_password);
	else if (rule[0] == '~' || rule[0] == '%')
		add_keys(r, rule);
	else if (rule[0] == '&')
		add_channels(r, rule + 1);
	else if (rule[0] == '+' || rule[0] == '-')
		object(r, text_of("not supported. kvd has no rule like %s: only +@all, and after it " REMOVALS ".",
						  rule));
	else
		object(r, "not supported. It has a selector, or a word that is no rule.");
}

static void
check_permissions(Rules *r)
{
	Account *a = &r->account;
	bool is_whole = has_all_keys(a);

	add_up_grants(a);
	a->is_admin = is_whole && r->removed == 0;
	a->monitors = (r->removed & NO_ADMIN) == 0;
	a->runs_scripts = (r->removed & NO_SCRIPTS) == 0;
	a->may_not_flush = (r->removed & NO_FLUSH) != 0;
	if (!r->has_all_commands)
		object(r, "not supported. kvd cannot list the commands of a user, so the line needs +@all.");
	if (a->may_not_flush && is_whole && (r->removed & NO_FLUSH) != NO_FLUSH)
		object(r, "not supported. kvd denies only all three of -flushall -flushdb -swapdb.");
	if (is_whole && !a->is_admin && a->monitors)
		object(r, "not supported. An administrator of kvd has all commands, so add -@admin.");
	for (int i = 0; i < a->grants; i++)
		if (!a->grant[i].reads)
			object(r, "not supported. Most of kvd's writes need the permission to read, too.");
	/* Redis 6.0 had no rules for channels, and an administrator could give them to itself anyway. */
	if (!channels_are_the_keys(r) && !(a->is_admin && !r->names_channels))
		object(r, "not supported. kvd gives a user the channels that are named like its keys, so the line "
				  "needs the "
				  "same prefixes for both, as in ~app:* &app:*.");
}

static bool
password_is_from_config_set(void)
{
	return options.password.origin != NULL && strcmp(options.password.origin, BY_CONFIG_SET) == 0;
}

const char *
acl_why_password_is_optional(void)
{
	const char *origin = options.password.origin, *why = getenv("KVD_REDIS_PASSWORD_OPTIONAL");
	bool is_from_variable = origin != NULL && begins_with(origin, "KVD_REDIS_PASSWORD:");

	return is_from_variable && options.password.text[0] != '\0' && why != NULL && why[0] != '\0' ? why : NULL;
}

/*
 * Reconciles the line of the user "default" with requirepass. In Redis the line wins, but a nopass that opens a server
 * with requirepass is hardly intended, so it is refused.
 */
static void
check_default_password(Rules *r)
{
	const char *required = options.password.text;
	Account *a = &r->account;

	if (password_is_from_config_set() ||
		(a->passwords == 0 && !r->needs_no_password && required[0] != '\0')) {
		a->passwords = 0;
		r->needs_no_password = required[0] == '\0';
		if (required[0] != '\0')
			add_password(r, required);
	}
	if (r->needs_no_password && acl_why_password_is_optional() != NULL)
		a->password[a->passwords++] = required;
	else if (r->needs_no_password && required[0] != '\0')
		object(r, "it disagrees with requirepass. Remove one of the two.");
	if (r->needs_no_password && !a->is_admin)
		object(r, "not supported. In kvd, clients that need no password may do everything.");
	if (!r->needs_no_password && a->passwords == 0)
		object(r, "not supported. It has no password, and neither nopass nor off.");
}

static Status
read_line(const Line *line, Rules *r)
{
	/* A hash is compared with requirepass as it was at the start, even after CONFIG SET. */
	static const char *first_password;

	if (first_password == NULL)
		first_password = options.password.text;
	begin_rules(r, line);
	for (int i = 2; i < line->words.n; i++)
		take_rule(r, line, line->words.word[i], first_password);
	check_permissions(r);
	if (strcmp(r->account.name, DEFAULT_USER) == 0)
		check_default_password(r);
	else if (r->needs_no_password)
		object(r, "not supported. Only the user default can do without a password.");
	if (r->account.passwords > 2)
		object(r, "not supported. A user of kvd has at most two passwords.");
	if (!user_name_ok(slice_str(r->account.name)) || strcmp(r->account.name, PROGRAM) == 0)
		object(r, "not supported. A name has at most 63 letters, digits and the signs . _ - @.");
	if (!r->is_on)
		*r = (Rules){ .account.name = r->account.name };
	return r->obstacle == NULL ? ST_OK
							   : status_fail(ST_BAD_SETTING, "%s: %s" USERS_HELP, r->origin, r->obstacle);
}

static bool
has_account(const Accounts *all, const char *name)
{
	for (int i = 0; i < all->n; i++)
		if (strcmp(all->account[i].name, name) == 0)
			return true;
	return false;
}

/* If a user has several lines, the last one counts. options.users lists it first. */
Status
acl_accounts(Accounts *out)
{
	const char *required = options.password.text;
	Rules *r = room_of(sizeof *r);
	size_t lines = 0;

	for (const Line *line = options.users; line != NULL; line = line->next)
		lines++;
	*out = (Accounts){ .account = room_of((lines + 1) * sizeof(Account)) };
	for (const Line *line = options.users; line != NULL; line = line->next) {
		if (has_account(out, line->words.word[1]))
			continue;
		KV_TRY(read_line(line, r));
		out->is_open |= r->needs_no_password;
		out->account[out->n++] = r->account;
	}
	if (has_account(out, DEFAULT_USER))
		return ST_OK;
	out->is_open = required[0] == '\0' || acl_why_password_is_optional() != NULL;
	out->account[out->n++] = (Account){
		.name = DEFAULT_USER, .password = { required }, .passwords = required[0] != '\0', .is_admin = true
	};
	return ST_OK;
}

bool
acl_is_open(void)
{
	Accounts all;

	return acl_accounts(&all) == ST_OK && all.is_open;
}

void
acl_explain(void)
{
	Accounts all;

	if (acl_accounts(&all) != ST_OK)
		return;
	if (all.is_open && acl_why_password_is_optional() != NULL)
		log_line("warning: %s, so clients need not log in. To require a login, choose another password",
				 acl_why_password_is_optional());
	for (const Account *a = all.account; a < all.account + all.n; a++)
		if (a->passwords > 0 && !a->is_admin)
			log_line(
				"the user %s is no administrator of kvd, so it cannot change the server or its functions%s",
				a->name, has_all_keys(a) ? "" : ", nor use commands on all keys");
}
