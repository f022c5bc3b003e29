/*
 * accounts.c - makes the users and the login mode of a running kvd match redis.conf.
 *
 * Redis reads its users from redis.conf at each start, but kvd stores them as data. So kvd-redis-server, the
 * *launcher*, sends what has changed in the lines since it last applied them. What an operator has changed with kvctl
 * stays until then, so that no start undoes a revocation. An unchanged user is not written, so that the server also
 * starts on a full disk.
 *
 * Users that an operator has added with kvctl must stay. So the launcher keeps a small file, a *marker*, for each user
 * of redis.conf, and removes only marked users. The *record* (records.c) has the permissions and the passwords that
 * the line had when it was last applied.
 */
#include "accounts.h"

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
/* How the line begins that a description or a record has for a disabled user. */
#define DISABLED "\tdisabled\t"
#define TIMEOUT_MS 120000

static const char *
marker_of(const char *name)
{
	return strcmp(name, "default") == 0 ? MARKER_DEFAULT : text_of(MARKER_USER "%s", name);
}

Status
user_request(kv_client *c, int action, const char *name, const Slice *change, size_t n, const char **shown)
{
	kv_bytes *texts = room_of((n + 1) * sizeof *texts);
	kv_value answer = { 0 };
	int code;

	for (size_t i = 0; i < n; i++)
		texts[i] = (kv_bytes){ change[i].data, change[i].len };
	code = kv_user(c, action, name, texts, n, TIMEOUT_MS, &answer);
	if (shown != NULL)
		*shown = code == KV_OK ? text_of("\n%.*s", (int) answer.len, (const char *) answer.data) : "";
	kv_value_free(&answer);
	return (Status) code;
}

static Status
ask(kv_client *c, int action, const char *name, const char **shown)
{
	return user_request(c, action, name, NULL, 0, shown);
}

/* ---- users */

static Status
look_up(const char *store, kv_client *c, const char *name, Stored *s)
{
	Status st = ask(c, KV_USER_SHOW, name, &s->shown);

	s->name = name;
	KV_TRY(st == ST_NOT_FOUND ? ST_OK : st);
	return record_read(store, c, name, &s->recorded);
}

/* Sends what was edited in the line. */
static Status
send_user(kv_client *c, const Stored *s, const AclUser *u, Passwords *p)
{
	bool exists = s->shown[0] != '\0', has_record = s->recorded[0] != '\0';
	AclChanges changes = { 0 };
	Status st = passwords_change(p, &changes);
	size_t n;

	if (st == ST_OK && exists && has_record)
		st = acl_change_edited_rights(u, slice_str(s->recorded), slice_str(s->shown), &changes);
	else if (st == ST_OK)
		st = acl_change_rights(u, slice_str(s->shown), &changes);
	n = ARRAY_COUNT(changes.texts);
	if (st == ST_OK && n > 0)
		st = user_request(c, exists ? KV_USER_CHANGE : KV_USER_ADD, s->name, changes.texts.items, n, NULL);
	if (st == ST_OK && n > 0 && (exists || has_record))
		log_line("the user %s %s", s->name,
				 !exists     ? "was deleted, and is made anew with the new password of the directives"
				 : p->writes ? "has got the passwords of the directives, and their changes of permissions"
							 : "has got the changes of permissions in the directives");
	acl_changes_free(&changes);
	return st;
}

static Status
record_line(const char *store, kv_client *c, const char *name, const AclUser *u, const Passwords *p)
{
	Buf text = { 0 };
	Status st = buf_printf(&text, "%s\n", name);

	if (st == ST_OK)
		st = passwords_describe(p, &text);
	if (st == ST_OK)
		st = acl_describe_rights(u, &text);
	if (st == ST_OK)
		st = record_write(store, c, name, text_of("%.*s", (int) text.len, (char *) text.data));
	buf_free(&text);
	return st;
}

static Status
explain_kept_permissions(kv_client *c, const char *name, const AclUser *u)
{
	AclChanges changes = { 0 };
	const char *shown;
	Status st = ask(c, KV_USER_SHOW, name, &shown);

	if (st == ST_OK)
		st = acl_change_rights(u, slice_str(shown), &changes);
	if (st == ST_OK && ARRAY_COUNT(changes.texts) > 0)
		log_line("the user %s keeps the permissions from kvctl, which differ from the directives", name);
	acl_changes_free(&changes);
	return st;
}

/* Creates or updates a user. Its marker file is written first, so that a later start can always remove the user. */
static Status
store_user(const char *store, kv_client *c, const Account *a, PasswordOrigin origin)
{
	AclUser u = a->user;
	Passwords p;
	Stored s;
	Status st;

	KV_TRY(look_up(store, c, a->name, &s));
	KV_TRY(passwords_review(c, &s, &u, origin, &p));
	if (s.shown[0] == '\0' && !p.writes) {
		log_line(
			"kvctl has deleted the user %s, so it stays deleted until the directives have a new password",
			a->name);
		return ST_OK;
	}
	if (p.has_revoked)
		log_line("kvctl has revoked a password that the directives give the user %s, so it stays invalid",
				 a->name);
	/* The marker of 0.7 has the verifiers of the former passwords. */
	if (p.writes || !marker_exists(store, marker_of(a->name)))
		KV_TRY(marker_write(store, marker_of(a->name), ""));
	st = send_user(c, &s, &u, &p);
	/* A server that is held at the feature level of 0.7 has no grants for channels, and may not need them. */
	if (st == ST_BAD_REQUEST && acl_drop_channel_grants(&u))
		st = send_user(c, &s, &u, &p);
	if (st != ST_OK)
		return status_prefix(st, "the user %s", a->name);
	KV_TRY(record_line(store, c, a->name, &u, &p));
	return explain_kept_permissions(c, a->name, &u);
}

/* Disables the user of a line that is off, and changes nothing else. The record lets `on` end that. */
static Status
disable_user(const char *store, kv_client *c, const char *name)
{
	const Slice change = slice_str("disabled=yes");
	Stored s;
	Status st;

	KV_TRY(look_up(store, c, name, &s));
	if (s.shown[0] == '\0' || strstr(s.shown, DISABLED) != NULL)
		return ST_OK;
	if (s.recorded[0] != '\0' && strstr(s.recorded, DISABLED) == NULL)
		KV_TRY(record_write(store, c, name, text_of("%s" DISABLED "yes\n", s.recorded)));
	st = user_request(c, KV_USER_CHANGE, name, &change, 1, NULL);
	return st == ST_OK ? ST_OK : status_prefix(st, "the user %s", name);
}

/* Sets *out if the server has this user as an administrator that can log in. */
static Status
is_working_admin(kv_client *c, const char *name, bool *out)
{
	const char *shown;
	Status st = ask(c, KV_USER_SHOW, name, &shown);

	*out = strstr(shown, "\tadmin\t") != NULL && strstr(shown, "\tsalt\t") != NULL &&
		   strstr(shown, DISABLED) == NULL;
	return st == ST_NOT_FOUND ? ST_OK : st;
}

static Status
store_keeper(const char *store, kv_client *c)
{
	Account *keeper = room_of(sizeof *keeper);
	uint8_t secret[SHA256_SIZE];
	bool works;

	KV_TRY(is_working_admin(c, KEEPER, &works));
	if (works)
		return ST_OK;
	KV_TRY(proc_random(secret, sizeof secret));
	acl_make_admin(keeper, KEEPER, hex_of(secret, sizeof secret));
	KV_TRY(record_write(store, c, KEEPER, ""));
	return store_user(store, c, keeper, PASSWORD_OF_LINE);
}

/* The record goes first, so that a line that comes back counts as new. */
static Status
delete_user(const char *store, kv_client *c, const char *name)
{
	Status st;

	KV_TRY(record_write(store, c, name, ""));
	st = ask(c, KV_USER_SHOW, name, NULL);
	if (st == ST_OK)
		st = ask(c, KV_USER_DELETE, name, NULL);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

/* CONFIG SET has removed the password. The next start brings back that of the line, unless it was revoked. */
static Status
delete_default_until_restart(const char *store, kv_client *c)
{
	const AclUser nobody = { .is_on = true };
	Passwords p;
	Stored s;

	KV_TRY(look_up(store, c, "default", &s));
	KV_TRY(passwords_review(c, &s, &nobody, PASSWORD_SET, &p));
	passwords_keep_revoked(&p);
	KV_TRY(delete_user(store, c, s.name));
	return p.n > 0 ? record_line(store, c, s.name, &nobody, &p) : ST_OK;
}

static Status
set_mode(kv_client *c, const char *mode)
{
	kv_bytes change = kv_str(text_of("mode=%s", mode));
	const char *shown;

	KV_TRY(ask(c, KV_USER_MODE, NULL, &shown));
	return strstr(shown, mode) != NULL
			   ? ST_OK
			   : (Status) kv_user(c, KV_USER_MODE, NULL, &change, 1, TIMEOUT_MS, NULL);
}

static bool
is_wanted(const Accounts *all, const char *name)
{
	for (int i = 0; i < all->n; i++)
		if (strcmp(all->account[i].name, name) == 0)
			return all->account[i].user.passwords > 0 || !all->account[i].user.is_on;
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

/* An administrator of the lines counts only if kvctl has not deleted, disabled or demoted it. */
static Status
needs_keeper(kv_client *c, const Accounts *all, bool *out)
{
	bool has_admin = false;

	for (const Account *a = all->account; a < all->account + all->n && !has_admin; a++)
		if (a->user.passwords > 0 && acl_is_admin(&a->user))
			KV_TRY(is_working_admin(c, a->name, &has_admin));
	*out = !has_admin && (!all->is_open || admits_only_locals(all));
	return ST_OK;
}

static Status
update_mode(const char *store, kv_client *c, const Accounts *all, AccountsScope scope)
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
	KV_TRY(scope == ACCOUNTS_ALL ? delete_user(store, c, "default") : delete_default_until_restart(store, c));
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

static bool
has_directives(void)
{
	return options.users != NULL || options.acl_file.text[0] != '\0' || options.password.text[0] != '\0';
}

/*
 * A restored backup has records but no markers, so each user with a record is marked. If no directive is about users,
 * the operator has probably left redis.conf behind, and the backup keeps its users and its need to log in.
 */
static Status
mark_restored_users(const char *store, kv_client *c)
{
	const char *names;

	if (!has_directives())
		return ST_OK;
	KV_TRY(records_list(c, &names));
	for (const char *end; (end = strchr(names, '\n')) != nullptr; names = end + 1) {
		const char *marker = marker_of(text_of("%.*s", (int) (end - names), names));

		if (!marker_exists(store, marker))
			KV_TRY(marker_write(store, marker, ""));
	}
	return ST_OK;
}

bool
accounts_need_applying(const char *store)
{
	const Marked *marked = NULL;

	return has_directives() || marker_exists(store, MARKER_DEFAULT) ||
		   (fs_list(store, collect_marked, (void *) &marked) == ST_OK && marked != NULL);
}

/* Each line about a user begins with its name and a tab. */
Status
accounts_list_others(const char *store, kv_client *c, const char **names)
{
	const char *line;

	*names = "";
	KV_TRY(ask(c, KV_USER_LIST, NULL, &line));
	while ((line = strchr(line, '\n')) != NULL) {
		const char *name = text_of("%.*s", (int) strcspn(line + 1, "\t\n"), line + 1);

		if (name[0] != '\0' && !marker_exists(store, marker_of(name)) && index_of_word(*names, name) < 0)
			*names = text_of("%s %s", *names, name);
		line++;
	}
	return ST_OK;
}

/* Returns true if the described user has a restriction that no line can give. */
static bool
has_own_restriction(const char *shown)
{
	static const char *const words[] = { "\tfrom\t", "\ttls\t", "\tuntil\t", "\tconnections\t",
										 "\tconfined\t" };

	for (size_t i = 0; i < sizeof words / sizeof *words; i++)
		if (strstr(shown, words[i]) != nullptr)
			return true;
	return false;
}

/* The stored user differs from its line in more than the line's edits if the whole line takes other changes. */
static Status
find_revocation(const char *store, kv_client *c, const Account *a, bool *out)
{
	AclChanges edits = {}, whole = {};
	Passwords p;
	Stored s;
	Status st;

	KV_TRY(look_up(store, c, a->name, &s));
	if (s.recorded[0] == '\0')
		return ST_OK;
	KV_TRY(passwords_review(c, &s, &a->user, PASSWORD_OF_LINE, &p));
	st = acl_change_edited_rights(&a->user, slice_str(s.recorded), slice_str(s.shown), &edits);
	if (st == ST_OK)
		st = acl_change_rights(&a->user, slice_str(s.shown), &whole);
	*out =
		p.has_revoked || has_own_restriction(s.shown) || ARRAY_COUNT(edits.texts) != ARRAY_COUNT(whole.texts);
	acl_changes_free(&edits);
	acl_changes_free(&whole);
	return st;
}

Status
accounts_find_revocation(const char *store, kv_client *c, bool *out)
{
	Accounts all;

	*out = false;
	KV_TRY(acl_accounts(&all));
	for (const Account *a = all.account; a < all.account + all.n && !*out; a++)
		if (a->user.passwords > 0)
			KV_TRY(find_revocation(store, c, a, out));
	return ST_OK;
}

static bool
is_in_scope(const Account *a, AccountsScope scope)
{
	return scope == ACCOUNTS_ALL || (scope == ACCOUNTS_DEFAULT && strcmp(a->name, "default") == 0);
}

static Status
store_users(const char *store, kv_client *c, const Accounts *all, AccountsScope scope, bool admins)
{
	for (const Account *a = all->account; a < all->account + all->n; a++) {
		if (!is_in_scope(a, scope))
			continue;
		if (!a->user.is_on && !admins)
			KV_TRY(disable_user(store, c, a->name));
		else if (a->user.passwords > 0 && acl_is_admin(&a->user) == admins)
			KV_TRY(store_user(store, c, a, scope == ACCOUNTS_DEFAULT ? PASSWORD_SET : PASSWORD_OF_LINE));
	}
	return ST_OK;
}

/*
 * Removes a user whose line has gone. A backup or an operator may require logins although the directives do not, and
 * the server then refuses to lose its last administrator. So the launcher's own one takes that place.
 */
static Status
remove_marked(const char *store, kv_client *c, const char *name, bool *has_keeper)
{
	Status st = delete_user(store, c, name);

	if (st == ST_BAD_REQUEST && strcmp(name, KEEPER) == 0)
		return ST_OK;
	if (st == ST_BAD_REQUEST) {
		KV_TRY(store_keeper(store, c));
		*has_keeper = true;
		st = delete_user(store, c, name);
	}
	return st == ST_OK ? marker_remove(store, marker_of(name)) : st;
}

/* Administrators are added first and removed last, because kvd refuses to lose its only administrator. */
Status
accounts_apply(const char *store, kv_client *c, AccountsScope scope)
{
	const Marked *marked = NULL;
	bool has_keeper;
	Accounts all;

	KV_TRY(acl_accounts(&all));
	KV_TRY(scope == ACCOUNTS_ALL ? mark_restored_users(store, c) : ST_OK);
	KV_TRY(store_users(store, c, &all, scope, true));
	KV_TRY(needs_keeper(c, &all, &has_keeper));
	if (has_keeper)
		KV_TRY(store_keeper(store, c));
	KV_TRY(update_mode(store, c, &all, scope));
	KV_TRY(store_users(store, c, &all, scope, false));
	KV_TRY(fs_list(store, collect_marked, (void *) &marked));
	for (; marked != NULL; marked = marked->next) {
		if (is_wanted(&all, marked->name) || (strcmp(marked->name, KEEPER) == 0 && has_keeper))
			continue;
		KV_TRY(remove_marked(store, c, marked->name, &has_keeper));
	}
	return ST_OK;
}
