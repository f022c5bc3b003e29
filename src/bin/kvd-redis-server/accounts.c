/*
 * accounts.c - makes the users and the login mode of a running kvd match redis.conf.
 *
 * Redis reads its users from redis.conf at each start, but kvd stores them as data. So kvd-redis-server, the
 * *launcher*, compares the two and sends the differences. An unchanged user is not written, so that the server also
 * starts on a full disk.
 *
 * Users that an operator has added with kvctl must stay. So the launcher keeps a small file, a *marker*, for each user
 * of redis.conf, and removes only marked users. The marker has the salted password hashes (*verifiers*) that were
 * stored last, which show whether a password has changed.
 */
#include <stdlib.h>

#include "common/escape.h"
#include "common/scram.h"
#include "launcher.h"
#include "port/fs.h"
#include "port/proc.h"

/* The marker file of the user "default". It also shows that the launcher has set the login mode. */
#define MARKER_DEFAULT "requirepass"
#define MARKER_USER "user."
/*
 * kvd can require logins only if an administrator exists. If the directives name none, the launcher creates this one,
 * with a random password that it forgets.
 */
#define KEEPER PROGRAM
#define CHANGES_MAX (2 * WORDS_MAX + 16)
#define TIMEOUT_MS 120000

/*
 * The salted hashes of a user's passwords, which share one salt. The server gets only these, so a password may have any
 * length and characters.
 */
typedef struct Verifiers {
	uint8_t salt[SCRAM_SALT];
	ScramKeys keys[2];
} Verifiers;

typedef struct Changes {
	kv_bytes change[CHANGES_MAX];
	size_t n;
} Changes;

static const char *
marker_of(const char *name)
{
	return strcmp(name, "default") == 0 ? MARKER_DEFAULT : text_of(MARKER_USER "%s", name);
}

/* Sends a USER request. Unless `shown` is NULL, *shown gets a newline followed by the server's answer. */
static Status
ask(kv_client *c, int action, const char *name, const Changes *changes, const char **shown)
{
	kv_value answer = { 0 };
	int code = kv_user(c, action, name, changes->change, changes->n, TIMEOUT_MS, &answer);

	if (shown != NULL)
		*shown = code == KV_OK ? text_of("\n%.*s", (int) answer.len, (const char *) answer.data) : "";
	kv_value_free(&answer);
	return (Status) code;
}

static void
add_change(Changes *changes, const char *text)
{
	changes->change[changes->n++] = kv_str(text);
}

/* ---- passwords */

static size_t
size_of_verifiers(const Account *a)
{
	return SCRAM_SALT + (size_t) a->passwords * sizeof(ScramKeys);
}

static void
derive_keys(const Account *a, Verifiers *v)
{
	uint8_t salted[SHA256_SIZE];

	for (int i = 0; i < a->passwords; i++) {
		scram_salt(slice_str(a->password[i]), slice_of(v->salt, SCRAM_SALT), SCRAM_ROUNDS_TYPED, salted);
		scram_keys(salted, &v->keys[i]);
	}
}

/*
 * Returns whether the server, whose description of the user is `shown`, still has the passwords of `a` that the file
 * `marker` records. A password that kvctl has set since then has another salt.
 */
static bool
has_passwords(const char *marker, const Account *a, const char *shown)
{
	bool is_same = false;
	Verifiers v = { 0 };
	char *stored;
	size_t len;

	if (fs_read_file(marker, sizeof v, &stored, &len) != ST_OK)
		return false;
	if (len == size_of_verifiers(a)) {
		memcpy(&v, stored, len);
		if (strcmp(a->name, KEEPER) != 0)
			derive_keys(a, &v);
		is_same = secret_equal(&v, stored, len);
	}
	free(stored);
	return is_same && strstr(shown, hex_of(v.salt, sizeof v.salt)) != NULL;
}

static Status
change_passwords(const Account *a, Verifiers *v, Changes *changes)
{
	KV_TRY(proc_random(v->salt, sizeof v->salt));
	derive_keys(a, v);
	for (int i = 0; i < a->passwords; i++)
		add_change(changes, text_of("%s=%d,%s%s", i == 0 ? "password" : "add_password", SCRAM_ROUNDS_TYPED,
									hex_of(v->salt, sizeof v->salt), hex_of(&v->keys[i], sizeof v->keys[i])));
	return ST_OK;
}

/* ---- permissions */

static void
change_flag(const Account *a, const char *shown, const char *word, bool is_wanted, Changes *changes)
{
	if ((strstr(shown, text_of("\n%s\t%s\tyes\n", a->name, word)) != NULL) != is_wanted)
		add_change(changes, text_of("%s=%s", word, is_wanted ? "yes" : "no"));
}

static const char *
grant_text(const Grant *g)
{
	return text_of("%s=%s", g->prefix, g->writes ? "rw" : "r");
}

/*
 * Compares one of the server's grants, "PREFIX=PERMISSIONS", with those of `a`. Sets is_there[i] if it equals grant i,
 * and adds its revocation to `changes` if it equals none.
 */
static void
look_at_grant(const Account *a, Slice grant, bool *is_there, Changes *changes)
{
	bool is_wanted = false;

	for (int i = 0; i < a->grants; i++) {
		if (slice_eq(grant, slice_str(grant_text(&a->grant[i]))))
			is_wanted = is_there[i] = true;
	}
	while (grant.len > 0 && grant.data[--grant.len] != '=')
		continue;
	if (!is_wanted && changes->n < WORDS_MAX)
		add_change(changes, text_of("revoke=%.*s", (int) grant.len, (const char *) grant.data));
}

static Status
change_grants(const Account *a, const char *shown, Changes *changes)
{
	const char *head = text_of("\n%s\tgrant\t", a->name);
	bool is_there[WORDS_MAX] = { 0 };
	Buf grant = { 0 };
	Status st = ST_OK;

	for (const char *line = shown; st == ST_OK && (line = strstr(line, head)) != NULL;) {
		line += strlen(head);
		buf_clear(&grant);
		st = unescape(&grant, line, strcspn(line, "\n"));
		if (st == ST_OK)
			look_at_grant(a, slice_buf(&grant), is_there, changes);
	}
	buf_free(&grant);
	for (int i = 0; i < a->grants; i++)
		if (!is_there[i])
			add_change(changes, text_of("grant=%s", grant_text(&a->grant[i])));
	return st;
}

static Status
change_permissions(const Account *a, const char *shown, Changes *changes)
{
	change_flag(a, shown, "no_flush", a->may_not_flush, changes);
	change_flag(a, shown, "admin", a->is_admin, changes);
	change_flag(a, shown, "disabled", false, changes);
	if (a->is_admin)
		return ST_OK;
	change_flag(a, shown, "monitor", a->monitors, changes);
	change_flag(a, shown, "script", a->runs_scripts, changes);
	return change_grants(a, shown, changes);
}

/* ---- users */

/* Creates or updates a user. Its marker file is written first, so that a later start can always remove the user. */
static Status
store_user(const char *store, kv_client *c, const Account *a)
{
	const char *marker = marker_path(store, marker_of(a->name)), *shown;
	Changes *changes = room_of(sizeof *changes);
	Status st = ask(c, KV_USER_SHOW, a->name, changes, &shown);
	bool exists = st == ST_OK, keeps_passwords = has_passwords(marker, a, shown);
	Verifiers v = { 0 };

	if (st != ST_OK && st != ST_NOT_FOUND)
		return st;
	if (!fs_is_file(marker))
		KV_TRY(fs_replace_file(marker, "", 0));
	if (!keeps_passwords)
		KV_TRY(change_passwords(a, &v, changes));
	KV_TRY(change_permissions(a, shown, changes));
	if (changes->n > 0)
		KV_TRY(ask(c, exists ? KV_USER_CHANGE : KV_USER_ADD, a->name, changes, NULL));
	if (exists && changes->n > 0)
		log_line("the user %s differed from the directives, and now has their passwords and permissions",
				 a->name);
	return keeps_passwords ? ST_OK : fs_replace_file(marker, &v, size_of_verifiers(a));
}

static Status
store_keeper(const char *store, kv_client *c)
{
	Account *keeper = room_of(sizeof *keeper);
	uint8_t secret[SHA256_SIZE];

	KV_TRY(proc_random(secret, sizeof secret));
	*keeper = (Account){
		.name = KEEPER, .password = { hex_of(secret, sizeof secret) }, .passwords = 1, .is_admin = true
	};
	return store_user(store, c, keeper);
}

static Status
delete_user(kv_client *c, const char *name)
{
	const Changes *none = room_of(sizeof *none);
	Status st = ask(c, KV_USER_SHOW, name, none, NULL);

	if (st == ST_OK)
		st = ask(c, KV_USER_DELETE, name, none, NULL);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

static Status
set_mode(kv_client *c, const char *mode)
{
	Changes *changes = room_of(sizeof *changes);
	const char *shown;

	KV_TRY(ask(c, KV_USER_MODE, NULL, changes, &shown));
	add_change(changes, text_of("mode=%s", mode));
	return strstr(shown, mode) != NULL ? ST_OK : ask(c, KV_USER_MODE, NULL, changes, NULL);
}

static bool
is_wanted(const Accounts *all, const char *name)
{
	for (int i = 0; i < all->n; i++)
		if (all->account[i].passwords > 0 && strcmp(all->account[i].name, name) == 0)
			return true;
	return false;
}

/*
 * Returns whether only local clients may skip the login. That is needed if CONFIG SET has removed the password of a
 * protected server that listens on other addresses than the loopback.
 */
static bool
admits_only_locals(const Accounts *all)
{
	return all->is_open && options.protected_mode.number && listeners_reach_others();
}

static bool
needs_keeper(const Accounts *all)
{
	for (int i = 0; i < all->n; i++)
		if (all->account[i].passwords > 0 && all->account[i].is_admin)
			return false;
	return !all->is_open || admits_only_locals(all);
}

static Status
update_mode(const char *store, kv_client *c, const Accounts *all)
{
	bool stays_protected = admits_only_locals(all);

	if (all->is_open && !stays_protected && !marker_exists(store, MARKER_DEFAULT))
		return ST_OK;
	if (!marker_exists(store, MARKER_DEFAULT))
		KV_TRY(marker_write(store, MARKER_DEFAULT, ""));
	if (all->is_open && !is_wanted(all, "default"))
		log_line("there is no password now, so %s",
				 stays_protected ? "protected mode admits only local clients" : "nobody has to log in");
	else if (!all->is_open && listeners_were_narrowed())
		log_line(
			"protected mode has chosen the addresses, so other machines can connect only after a restart");
	KV_TRY(set_mode(c, !all->is_open ? "required" : stays_protected ? "local" : "open"));
	if (is_wanted(all, "default"))
		return ST_OK;
	KV_TRY(delete_user(c, "default"));
	return all->is_open && !stays_protected ? marker_remove(store, MARKER_DEFAULT) : ST_OK;
}

/* A list of the users that have a marker file, except for the user "default". */
typedef struct Marked {
	const struct Marked *next;
	const char *name;
} Marked;

/* An FsListFn that adds the user to the Marked list at `first` if `file` is a user's marker file. */
static Status
collect_marked(void *first, const char *file)
{
	const char *head = "redis-server." MARKER_USER;
	Marked *m;

	if (!begins_with(file, head))
		return ST_OK;
	m = room_of(sizeof *m);
	*m = (Marked){ *(const Marked **) first, text_of("%s", file + strlen(head)) };
	*(const Marked **) first = m;
	return ST_OK;
}

bool
accounts_need_applying(const char *store)
{
	const Marked *marked = NULL;

	return options.users != NULL || options.password.text[0] != '\0' ||
		   marker_exists(store, MARKER_DEFAULT) ||
		   (fs_list(store, collect_marked, (void *) &marked) == ST_OK && marked != NULL);
}

/* Each line about a user begins with its name and a tab. */
Status
accounts_list_others(const char *store, kv_client *c, const char **names)
{
	const char *line;

	*names = "";
	KV_TRY(ask(c, KV_USER_LIST, NULL, room_of(sizeof(Changes)), &line));
	while ((line = strchr(line, '\n')) != NULL) {
		const char *name = text_of("%.*s", (int) strcspn(line + 1, "\t\n"), line + 1);

		if (name[0] != '\0' && !marker_exists(store, marker_of(name)) && index_of_word(*names, name) < 0)
			*names = text_of("%s %s", *names, name);
		line++;
	}
	return ST_OK;
}

static bool
is_in_scope(const Account *a, AccountsScope scope)
{
	return scope == ACCOUNTS_ALL || (scope == ACCOUNTS_DEFAULT && strcmp(a->name, "default") == 0);
}

/* Administrators are added first and removed last, because kvd refuses to lose its only administrator. */
Status
accounts_apply(const char *store, kv_client *c, AccountsScope scope)
{
	const Marked *marked = NULL;
	Accounts all;

	KV_TRY(acl_accounts(&all));
	if (needs_keeper(&all))
		KV_TRY(store_keeper(store, c));
	for (int admins = 1; admins >= 0; admins--) {
		for (const Account *a = all.account; a < all.account + all.n; a++)
			if (a->passwords > 0 && a->is_admin == admins && is_in_scope(a, scope))
				KV_TRY(store_user(store, c, a));
		if (admins)
			KV_TRY(update_mode(store, c, &all));
	}
	KV_TRY(fs_list(store, collect_marked, (void *) &marked));
	for (; marked != NULL; marked = marked->next) {
		if (is_wanted(&all, marked->name) || (strcmp(marked->name, KEEPER) == 0 && needs_keeper(&all)))
			continue;
		KV_TRY(delete_user(c, marked->name));
		KV_TRY(marker_remove(store, marker_of(marked->name)));
	}
	return ST_OK;
}
