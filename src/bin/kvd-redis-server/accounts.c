/*
 * accounts.c - makes the users and the login mode of a running kvd match redis.conf.
 *
 * Redis reads its users from redis.conf at each start, but kvd stores them as data. So kvd-redis-server, the
 * *launcher*, sends what has changed in the lines since it last applied them. What an operator has changed with kvctl
 * stays until then, so that no start undoes a revocation. An unchanged user is not written, so that the server also
 * starts on a full disk.
 *
 * Users that an operator has added with kvctl must stay. So the launcher keeps a small file, a *marker*, for each user
 * of redis.conf, and removes only marked users. The marker has the salted password hashes (*verifiers*) that were
 * stored last, which show whether a password has changed. A second marker has the line's last permissions.
 */
#include <stdlib.h>

#include "launcher.h"
#include "port/fs.h"
#include "port/proc.h"

/* The marker file of the user "default". It also shows that the launcher has set the login mode. */
#define MARKER_DEFAULT "requirepass"
#define MARKER_USER "user."
#define MARKER_PERMISSIONS "permissions."
/*
 * kvd can require logins only if an administrator exists. If the directives name none, the launcher creates this one,
 * with a random password that it forgets.
 */
#define KEEPER PROGRAM
#define TIMEOUT_MS 120000

static const char *
marker_of(const char *name)
{
	return strcmp(name, "default") == 0 ? MARKER_DEFAULT : text_of(MARKER_USER "%s", name);
}

static const char *
permissions_marker_of(const char *name)
{
	return text_of(MARKER_PERMISSIONS "%s", name);
}

/*
 * Sends a USER request. `changes` may be NULL. Unless `shown` is NULL, *shown gets a newline followed by the server's
 * answer.
 */
static Status
ask(kv_client *c, int action, const char *name, const SliceArray *changes, const char **shown)
{
	size_t n = changes != NULL ? ARRAY_COUNT(*changes) : 0;
	kv_bytes *texts = room_of((n + 1) * sizeof *texts);
	kv_value answer = { 0 };
	int code;

	for (size_t i = 0; i < n; i++)
		texts[i] = (kv_bytes){ changes->items[i].data, changes->items[i].len };
	code = kv_user(c, action, name, texts, n, TIMEOUT_MS, &answer);
	if (shown != NULL)
		*shown = code == KV_OK ? text_of("\n%.*s", (int) answer.len, (const char *) answer.data) : "";
	kv_value_free(&answer);
	return (Status) code;
}

/* ---- passwords */

static size_t
size_of_verifiers(const Account *a)
{
	return SCRAM_SALT + (size_t) a->user.passwords * sizeof(ScramKeys);
}

typedef enum PasswordEdit { PASSWORDS_SAME, PASSWORDS_FEWER, PASSWORDS_NEW } PasswordEdit;

/* Compares the passwords of `a` with those that the file `marker` records. *v gets the salt of those. */
static PasswordEdit
compare_passwords(const char *marker, const Account *a, AclVerifiers *v)
{
	AclVerifiers recorded = { 0 };
	char *stored;
	size_t len;

	if (fs_read_file(marker, sizeof recorded, &stored, &len) != ST_OK)
		return PASSWORDS_NEW;
	memcpy(&recorded, stored, len);
	free(stored);
	*v = recorded;
	if (len < size_of_verifiers(a))
		return PASSWORDS_NEW;
	if (strcmp(a->name, KEEPER) != 0)
		acl_derive_keys(&a->user, v);
	for (int i = 0; i < a->user.passwords; i++)
		if (!secret_equal(&v->keys[i], &recorded.keys[0], sizeof *v->keys) &&
			!secret_equal(&v->keys[i], &recorded.keys[1], sizeof *v->keys))
			return PASSWORDS_NEW;
	return len == size_of_verifiers(a) ? PASSWORDS_SAME : PASSWORDS_FEWER;
}

/* Does the user's description show these verifiers? A password that kvctl has set has another salt. */
static bool
shows_passwords(const char *shown, const AclVerifiers *v)
{
	return strstr(shown, hex_of(v->salt, sizeof v->salt)) != NULL;
}

/* ---- users */

/* The stored user, and what its line was when the launcher last applied it. */
typedef struct Known {
	/* The server's description of the user, or "" if it has none. */
	const char *shown;
	/* The second marker, or "" if nothing shows that the stored user ever agreed with the line. */
	const char *recorded;
} Known;

/* Sends the permissions that were edited in the line, and new passwords unless `v` is NULL. */
static Status
send_user(kv_client *c, const char *name, const AclUser *u, Known known, AclVerifiers *v)
{
	bool exists = known.shown[0] != '\0';
	AclChanges changes = { 0 };
	Status st = v != NULL ? acl_change_passwords(u, v, &changes) : ST_OK;
	Slice shown = slice_str(known.shown),
		  before = exists && known.recorded[0] != '\0' ? slice_str(known.recorded) : shown;

	if (st == ST_OK)
		st = acl_change_edited_rights(u, before, shown, &changes);
	if (st == ST_OK && ARRAY_COUNT(changes.texts) > 0)
		st = ask(c, exists ? KV_USER_CHANGE : KV_USER_ADD, name, &changes.texts, NULL);
	if (st == ST_OK && ARRAY_COUNT(changes.texts) > 0 && (exists || known.recorded[0] != '\0'))
		log_line("the user %s %s", name,
				 !exists     ? "was deleted, and is made anew with the new password of the directives"
				 : v != NULL ? "has got the passwords of the directives, and their changes of permissions"
							 : "has got the changes of permissions in the directives");
	acl_changes_free(&changes);
	return st;
}

/* A full disk must not prevent the start. Without this marker, the next start only applies the whole line again. */
static Status
record_permissions(const char *store, const char *name, const AclUser *u)
{
	Buf text = { 0 };
	Status st = buf_printf(&text, "%s\n", name);

	if (st == ST_OK)
		st = acl_describe_rights(u, &text);
	if (st == ST_OK)
		st = marker_write(store, permissions_marker_of(name),
						  text_of("%.*s", (int) text.len, (char *) text.data));
	buf_free(&text);
	if (st == ST_OK)
		return ST_OK;
	log_line("the next start undoes what kvctl changes in the user %s: %s", name, status_detail());
	return marker_remove(store, permissions_marker_of(name));
}

static Status
explain_kept_permissions(kv_client *c, const char *name, const AclUser *u)
{
	AclChanges changes = { 0 };
	const char *shown;
	Status st = ask(c, KV_USER_SHOW, name, NULL, &shown);

	if (st == ST_OK)
		st = acl_change_rights(u, slice_str(shown), &changes);
	if (st == ST_OK && ARRAY_COUNT(changes.texts) > 0)
		log_line("the user %s keeps the permissions from kvctl, which differ from the directives", name);
	acl_changes_free(&changes);
	return st;
}

/*
 * Creates or updates a user. With `is_forced` it gets the passwords of `a` even if those have not changed. Its marker
 * file is written first, so that a later start can always remove the user.
 */
static Status
store_user(const char *store, kv_client *c, const Account *a, bool is_forced)
{
	const char *marker = marker_path(store, marker_of(a->name));
	AclVerifiers v = { 0 };
	PasswordEdit edit = is_forced ? PASSWORDS_NEW : compare_passwords(marker, a, &v);
	AclUser u = a->user;
	Known known;
	Status st = ask(c, KV_USER_SHOW, a->name, NULL, &known.shown);
	bool is_revoked, renews;

	KV_TRY(st == ST_NOT_FOUND ? ST_OK : st);
	KV_TRY(marker_read(store, permissions_marker_of(a->name), &known.recorded));
	is_revoked = edit != PASSWORDS_NEW && known.recorded[0] != '\0' && !shows_passwords(known.shown, &v);
	renews = !is_revoked && (edit != PASSWORDS_SAME || !shows_passwords(known.shown, &v));
	if (is_revoked)
		log_line(st == ST_OK ? "the user %s keeps the password from kvctl until the directives have a new one"
							 : "kvctl has deleted the user %s, so it stays deleted until the directives have "
							   "a new password",
				 a->name);
	if (is_revoked && st == ST_NOT_FOUND)
		return ST_OK;
	if (!fs_is_file(marker))
		KV_TRY(fs_replace_file(marker, "", 0));
	st = send_user(c, a->name, &u, known, renews ? &v : NULL);
	/* A server that is held at the feature level of 0.7 has no grants for channels, and may not need them. */
	if (st == ST_BAD_REQUEST && acl_drop_channel_grants(&u))
		st = send_user(c, a->name, &u, known, renews ? &v : NULL);
	if (st != ST_OK)
		return status_prefix(st, "the user %s", a->name);
	if (renews)
		KV_TRY(fs_replace_file(marker, &v, size_of_verifiers(a)));
	KV_TRY(record_permissions(store, a->name, &u));
	return explain_kept_permissions(c, a->name, &u);
}

static Status
store_keeper(const char *store, kv_client *c)
{
	Account *keeper = room_of(sizeof *keeper);
	uint8_t secret[SHA256_SIZE];

	KV_TRY(proc_random(secret, sizeof secret));
	acl_make_admin(keeper, KEEPER, hex_of(secret, sizeof secret));
	return store_user(store, c, keeper, ask(c, KV_USER_SHOW, KEEPER, NULL, NULL) == ST_NOT_FOUND);
}

/* The second marker goes first, so that a line that comes back counts as new. */
static Status
delete_user(const char *store, kv_client *c, const char *name)
{
	Status st;

	KV_TRY(marker_remove(store, permissions_marker_of(name)));
	st = ask(c, KV_USER_SHOW, name, NULL, NULL);
	if (st == ST_OK)
		st = ask(c, KV_USER_DELETE, name, NULL, NULL);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

static Status
set_mode(kv_client *c, const char *mode)
{
	kv_bytes change = kv_str(text_of("mode=%s", mode));
	const char *shown;

	KV_TRY(ask(c, KV_USER_MODE, NULL, NULL, &shown));
	return strstr(shown, mode) != NULL
			   ? ST_OK
			   : (Status) kv_user(c, KV_USER_MODE, NULL, &change, 1, TIMEOUT_MS, NULL);
}

static bool
is_wanted(const Accounts *all, const char *name)
{
	for (int i = 0; i < all->n; i++)
		if (all->account[i].user.passwords > 0 && strcmp(all->account[i].name, name) == 0)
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
		if (all->account[i].user.passwords > 0 && acl_is_admin(&all->account[i].user))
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
	KV_TRY(delete_user(store, c, "default"));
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

	return options.users != NULL || options.acl_file.text[0] != '\0' || options.password.text[0] != '\0' ||
		   marker_exists(store, MARKER_DEFAULT) ||
		   (fs_list(store, collect_marked, (void *) &marked) == ST_OK && marked != NULL);
}

/* Each line about a user begins with its name and a tab. */
Status
accounts_list_others(const char *store, kv_client *c, const char **names)
{
	const char *line;

	*names = "";
	KV_TRY(ask(c, KV_USER_LIST, NULL, NULL, &line));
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
			if (a->user.passwords > 0 && acl_is_admin(&a->user) == admins && is_in_scope(a, scope))
				KV_TRY(store_user(store, c, a, scope == ACCOUNTS_DEFAULT));
		if (admins)
			KV_TRY(update_mode(store, c, &all));
	}
	KV_TRY(fs_list(store, collect_marked, (void *) &marked));
	for (; marked != NULL; marked = marked->next) {
		if (is_wanted(&all, marked->name) || (strcmp(marked->name, KEEPER) == 0 && needs_keeper(&all)))
			continue;
		KV_TRY(delete_user(store, c, marked->name));
		KV_TRY(marker_remove(store, marker_of(marked->name)));
	}
	return ST_OK;
}
