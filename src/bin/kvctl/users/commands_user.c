/*
 * commands_user.c - kvctl user, token and auth: manage users, their permissions and tokens, and the need to log in.
 *
 * The server stores the users, and takes a change as a list of texts WORD=VALUE (doc/dev/protocol.md). This file turns
 * options into such texts, and prints the answers. A new password is typed, read from a file, or generated here. kvctl
 * sends only its salted SCRAM verifier (common/scram.h), so that setting a password does not reveal it to the network
 * or to the server.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/scram.h"
#include "common/sha256.h"
#include "common/user.h"
#include "fe_utils/redis_acl.h"
#include "kvctl.h"
#include "password_use.h"
#include "port/clock.h"
#include "port/credentials.h"
#include "port/proc.h"
#include "user_import.h"

#define CHANGES_MAX 256
#define PASSWORD_MAX 128
/* The length of a password that kvctl generates. That is almost 144 random bits. */
#define PASSWORD_RANDOM 24
#define TOKEN_BYTES 32
#define VALID_SIZE 32
#define TOKEN_PREFIX "kvd_"
#define TOKEN_SIZE (sizeof TOKEN_PREFIX + 2 * TOKEN_BYTES)
/* A token's ID is this many hexadecimal digits from the start of its hash. */
#define TOKEN_ID_DIGITS 16
#define DAY_MS UINT64_C(86400000)

/* Options of `user`, in the order of their table (commands.c). */
enum {
	OPT_GRANT,
	OPT_GROUP,
	OPT_FROM,
	OPT_ADMIN,
	OPT_MONITOR,
	OPT_BACKUP,
	OPT_VALID,
	OPT_PASSWORD_FILE,
	OPT_NO_PASSWORD,
	OPT_ADD,
	OPT_DROP_OLD,
	OPT_DISABLE,
	OPT_ENABLE,
	OPT_TLS_ONLY,
	OPT_CERTIFICATE,
	OPT_CONNECTIONS,
	OPT_SCRIPT,
	OPT_NO_FLUSH,
	OPT_CONFINED,
	OPT_DENY,
	OPT_ACCEPT_MORE,
	OPT_DRY_RUN,
	OPT_SOURCE_CA
};

/* The changes that the server is asked to make to a user or a token, each as a text WORD=VALUE. */
typedef struct Changes {
	kv_bytes text[CHANGES_MAX];
	size_t n;
} Changes;

static void
free_changes(Changes *c)
{
	for (size_t i = 0; i < c->n; i++) {
		secret_wipe((void *) (uintptr_t) c->text[i].data, c->text[i].len);
		free((void *) (uintptr_t) c->text[i].data);
	}
	c->n = 0;
}

/* Adds the change WORD=VALUE to the list. */
static Status
add_change(Changes *c, const char *word, kv_bytes value)
{
	size_t n = strlen(word);
	char *text = c->n < CHANGES_MAX ? malloc(n + 1 + value.len) : NULL;

	if (c->n == CHANGES_MAX)
		return status_fail(ST_USAGE, "at most %d changes at once", CHANGES_MAX);
	if (text == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for the changes");
	memcpy(text, word, n);
	text[n] = '=';
	if (value.len > 0)
		memcpy(text + n + 1, value.data, value.len);
	c->text[c->n++] = (kv_bytes){ text, n + 1 + value.len };
	return ST_OK;
}

static Status
add_text(Changes *c, const char *word, const char *value)
{
	return add_change(c, word, (kv_bytes){ value, strlen(value) });
}

/*
 * Adds the change "until" with the time `ms` from now, in ms since 1970. If `ms` is 0, it sends 0, which means no
 * limit.
 */
static Status
add_until(Changes *c, uint64_t ms)
{
	char text[32];

	snprintf(text, sizeof text, "%" PRIu64, ms == 0 ? 0 : clock_wall_ms() + ms);
	return add_text(c, "until", text);
}

/*
 * Asks if the prefix of a grant PREFIX=PERMISSIONS is probably a mistake. A grant without = is left for the server to
 * refuse.
 */
static int
confirm_grant(Ctl *ctl, kv_bytes grant)
{
	const char *text = grant.data, *permissions = strrchr(text, '=');

	return permissions != NULL
			   ? arg_starred_prefix(ctl, (kv_bytes){ text, (size_t) (permissions - text) }, permissions)
			   : EXIT_DONE;
}

/* Asks about what is allowed, but is probably a mistake. */
static int
confirm_changes(Ctl *ctl, const Args *a)
{
	int code = EXIT_DONE;

	for (int i = 2; i < a->n && code == EXIT_DONE; i++)
		code = confirm_grant(ctl, a->positional[i]);
	for (int i = 0; i < a->listed && code == EXIT_DONE; i++)
		if (a->list_of[i] == OPT_GRANT)
			code = confirm_grant(ctl, (kv_bytes){ a->list[i], strlen(a->list[i]) });
	return code;
}

/* Adds a change for each option of kvctl user that maps directly to one. With `revoke`, permissions are taken away. */
static Status
add_options(Changes *c, const Args *a, bool revoke)
{
	static const struct {
		int option;
		const char *word, *value, *revoked;
	} flags[] = { { OPT_ADMIN, "admin", "yes", "no" },        { OPT_MONITOR, "monitor", "yes", "no" },
				  { OPT_BACKUP, "backup", "yes", "no" },      { OPT_DISABLE, "disabled", "yes", "yes" },
				  { OPT_ENABLE, "disabled", "no", "no" },     { OPT_TLS_ONLY, "tls", "yes", "no" },
				  { OPT_NO_PASSWORD, "passwords", "0", "0" }, { OPT_CERTIFICATE, "certificate", "yes", "no" },
				  { OPT_SCRIPT, "script", "yes", "no" },      { OPT_NO_FLUSH, "no_flush", "yes", "no" },
				  { OPT_CONFINED, "confined", "yes", "no" } };
	static const char *const listed[][2] = { [OPT_GRANT] = { "grant", "revoke" },
											 [OPT_GROUP] = { "group", "leave" },
											 [OPT_FROM] = { "from", "from" },
											 [OPT_DENY] = { "deny", "allow" } };

	for (int i = 0; i < a->listed; i++)
		KV_TRY(add_text(c, listed[a->list_of[i]][revoke], a->list[i]));
	for (size_t i = 0; i < sizeof flags / sizeof *flags; i++)
		if (a->option[flags[i].option] != NULL)
			KV_TRY(add_text(c, flags[i].word, revoke ? flags[i].revoked : flags[i].value));
	if (a->option[OPT_CONNECTIONS] != NULL)
		KV_TRY(add_text(c, "connections", a->option[OPT_CONNECTIONS]->data));
	return a->option[OPT_VALID] != NULL ? add_until(c, a->number[OPT_VALID]) : ST_OK;
}

/* ---- passwords -------------------------------------------------------------- */

static Status
random_text(char out[PASSWORD_RANDOM + 1])
{
	/* These characters need no escaping in a URI. */
	static const char letters[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
	uint8_t bytes[PASSWORD_RANDOM];

	KV_TRY(proc_random(bytes, sizeof bytes));
	/* Begin with a letter, because some programs would take a leading - for an option. */
	out[0] = letters[bytes[0] % 52];
	for (size_t i = 1; i < sizeof bytes; i++)
		out[i] = letters[bytes[i] & 63];
	out[sizeof bytes] = '\0';
	secret_wipe(bytes, sizeof bytes);
	return ST_OK;
}

/* Has the user type a new password twice, without echo. Returns USAGE if the two differ. */
static Status
type_password(char out[PASSWORD_MAX + 2])
{
	char again[PASSWORD_MAX + 2] = "";
	bool typed = login_ask_secret("New password: ", out, PASSWORD_MAX + 2) &&
				 login_ask_secret("Repeat it: ", again, sizeof again);
	bool same = typed && strcmp(out, again) == 0;

	secret_wipe(again, sizeof again);
	return same ? ST_OK
				: status_fail(ST_USAGE, typed ? "the passwords differ: nothing has changed"
											  : "no password was typed, or one that is too long");
}

/*
 * Reads a new password from the first line of a file, and checks its form. "-" is standard input, or a prompt at a
 * terminal.
 */
static Status
read_password(const char *path, char out[PASSWORD_MAX + 2])
{
	bool input = strcmp(path, "-") == 0, person = input && isatty(STDIN_FILENO) && isatty(STDERR_FILENO);
	Credentials read = { 0 };
	size_t n;

	KV_TRY(person ? type_password(read.password) : credentials_read_password(input ? NULL : path, &read));
	memcpy(out, read.password, PASSWORD_MAX + 1);
	out[PASSWORD_MAX + 1] = '\0';
	secret_wipe(&read, sizeof read);
	n = strlen(out);
	for (size_t i = 0; i < n; i++)
		if (out[i] < ' ' || out[i] > '~')
			n = 0;
	if (n < USER_PASSWORD_MIN || n > PASSWORD_MAX)
		return status_fail(
			ST_USAGE, "a password must have %d to %d letters, digits and other printable ASCII characters",
			USER_PASSWORD_MIN, PASSWORD_MAX);
	return ST_OK;
}

/* Adds the change `word` with the password's SCRAM verifier. */
static Status
add_verifier(Changes *c, const char *word, Slice password, uint32_t rounds, const uint8_t salt[SCRAM_SALT])
{
	uint8_t salted[SHA256_SIZE];
	char text[SCRAM_VERIFIER_TEXT];
	ScramKeys keys;

	scram_salt(password, slice_of(salt, SCRAM_SALT), rounds, salted);
	scram_keys(salted, &keys);
	secret_wipe(salted, sizeof salted);
	scram_verifier_text(rounds, salt, &keys, text);
	return add_text(c, word, text);
}

static void
hash_text(const char *text, uint8_t hash[SHA256_SIZE])
{
	Sha256 h;

	sha256_begin(&h);
	sha256_add(&h, text, strlen(text));
	sha256_end(&h, hash);
}

/*
 * Adds the change for a new password. It is read from --password-file, or typed by a user who changes their own, or
 * else generated. `password` gets a generated one, to be shown, and is otherwise empty.
 */
static Status
add_password(Changes *c, const Args *a, const char *shown, char password[PASSWORD_MAX + 2])
{
	const kv_bytes *file = a->option[OPT_PASSWORD_FILE];
	bool typed = file != NULL || a->n < 2, beside = a->option[OPT_ADD] != NULL;
	uint32_t rounds = typed ? SCRAM_ROUNDS_TYPED : SCRAM_ROUNDS_RANDOM;
	uint8_t salt[SCRAM_SALT], hash[SHA256_SIZE];
	Status st;

	if (beside)
		KV_TRY(acl_take_salt(shown, &rounds, salt));
	else
		KV_TRY(proc_random(salt, sizeof salt));
	KV_TRY(typed ? read_password(file != NULL ? file->data : "-", password) : random_text(password));
	hash_text(password, hash);
	/* Beside a password from Redis' hash, the second one has to be stored in the same way. */
	if (beside && strstr(shown, "\thashed\t") != NULL)
		st = add_verifier(c, "add_hashed_password", slice_of(hash, sizeof hash), rounds, salt);
	else
		st = add_verifier(c, beside ? "add_password" : "password", slice_str(password), rounds, salt);
	secret_wipe(hash, sizeof hash);
	if (typed)
		secret_wipe(password, PASSWORD_MAX + 2);
	return st;
}

/* ---- listing users ------------------------------------------------------------ */

typedef struct Shown {
	char name[SCRAM_USER_MAX + 1];
	Buf permissions, from;
	uint64_t until_ms;
	char connections[8];
	const char *login;
	/* When the passwords were last used, or NULL if that column is left out. */
	const char *last_used;
} Shown;

static Status
append_word(Buf *b, const char *word, const char *value)
{
	KV_TRY(b->len > 0 ? buf_append(b, " ", 1) : ST_OK);
	return buf_printf(b, "%s%s", word, value);
}

static Status
take_fact(Shown *s, const char *word, const char *value)
{
	if (strcmp(word, "grant") == 0)
		return append_word(&s->permissions, value[0] == '&' ? "\\" : "", value);
	if (strcmp(word, "channel") == 0)
		return append_word(&s->permissions, "&", value);
	if (strcmp(word, "deny") == 0)
		return append_word(&s->permissions, "deny:", value);
	if (strcmp(word, "group") == 0)
		return append_word(&s->permissions, "group:", value);
	if (strcmp(word, "admin") == 0 || strcmp(word, "backup") == 0 || strcmp(word, "monitor") == 0 ||
		strcmp(word, "script") == 0)
		return append_word(&s->permissions, word, "");
	if (strcmp(word, "no_flush") == 0)
		return append_word(&s->permissions, "no-flush", "");
	if (strcmp(word, "confined") == 0)
		return append_word(&s->permissions, word, "");
	if (strcmp(word, "from") == 0)
		return append_word(&s->from, "", value);
	if (strcmp(word, "until") == 0)
		s->until_ms = strtoull(value, NULL, 10);
	else if (strcmp(word, "connections") == 0)
		snprintf(s->connections, sizeof s->connections, "%s", value);
	else if (strcmp(word, "passwords") == 0)
		s->login = value[0] == '0' ? "none" : value[0] == '1' ? "password" : "2 passwords";
	else if (strcmp(word, "hashed") == 0)
		s->login = strcmp(s->login, "password") == 0 ? "Redis password" : "2 Redis passwords";
	else if (strcmp(word, "disabled") == 0)
		s->login = "disabled";
	else if (strcmp(word, "certificate") == 0 && strcmp(s->login, "disabled") != 0)
		s->login = strcmp(s->login, "none") == 0 ? "certificate" : "password, certificate";
	return ST_OK;
}

/* Describes how long a user or a token remains valid, such as "5 d". An until_ms of 0 means "always". */
static void
valid_text(uint64_t until_ms, char out[VALID_SIZE])
{
	uint64_t now = clock_wall_ms();

	if (until_ms == 0)
		snprintf(out, VALID_SIZE, "always");
	else if (until_ms <= now)
		snprintf(out, VALID_SIZE, "no longer");
	else if (until_ms - now > 3 * DAY_MS)
		snprintf(out, VALID_SIZE, "%" PRIu64 " d", (until_ms - now + DAY_MS / 2) / DAY_MS);
	else
		snprintf(out, VALID_SIZE, "%" PRIu64 " h", (until_ms - now) / 3600000);
}

static void
show_row(Ctl *ctl, Shown *s)
{
	char valid[VALID_SIZE];

	valid_text(s->until_ms, valid);
	if (s->name[0] != '\0')
		output_row(&ctl->out, (Cell[]){ CELL_OF_STR(s->name), CELL_OF_BYTES(s->permissions),
										CELL_OF_STR(s->login), CELL_OF_BYTES(s->from), CELL_OF_STR(valid),
										CELL_OF_STR(s->connections[0] != '\0' ? s->connections : "any"),
										CELL_OF_STR(s->last_used != NULL ? s->last_used : "") });
	buf_clear(&s->permissions);
	buf_clear(&s->from);
	s->until_ms = 0;
	s->connections[0] = '\0';
}

/* Prints a row for each user from the server's lines NAME TAB WORD TAB VALUE, and returns an exit code. */
static int
show_users(Ctl *ctl, char *text, const char *last_used)
{
	static const char *const columns[] = { "user",  "rights",      "login",    "from",
										   "valid", "connections", "last_used" };
	Shown s = { .login = "", .last_used = last_used };
	Status st = ST_OK;

	output_begin(&ctl->out, last_used != NULL ? 7 : 6, columns);
	for (char *line = text, *next; line != NULL && *line != '\0' && st == ST_OK; line = next) {
		char *word = strchr(line, '\t'), *value = word != NULL ? strchr(word + 1, '\t') : NULL;

		next = strchr(line, '\n');
		if (next != NULL)
			*next++ = '\0';
		if (value == NULL)
			continue;
		*word++ = *value++ = '\0';
		if (strcmp(line, s.name) != 0) {
			show_row(ctl, &s);
			snprintf(s.name, sizeof s.name, "%s", line);
		}
		st = take_fact(&s, word, value);
	}
	show_row(ctl, &s);
	output_end(&ctl->out, true);
	buf_free(&s.permissions);
	buf_free(&s.from);
	return st == ST_OK ? EXIT_DONE : ctl_fail(ctl, st);
}

void
users_each(Ctl *ctl, void (*each)(void *arg, const char *name), void *arg)
{
	kv_value text = { 0 };
	int code;
	kv_client *client = ctl_client(ctl, &code);
	const char *last = "";

	if (client != NULL && kv_user(client, KV_USER_LIST, NULL, NULL, 0, 0, &text) == KV_OK)
		for (char *line = text.data, *next; line != NULL && *line != '\0'; line = next) {
			next = strchr(line, '\n');
			if (next != NULL)
				*next++ = '\0';
			line[strcspn(line, "\t")] = '\0';
			if (strcmp(line, last) != 0)
				each(arg, line);
			last = line;
		}
	kv_value_free(&text);
}

/* ---- user --------------------------------------------------------------------- */

typedef enum UserAction { LIST, SHOW, ADD, GRANT, REVOKE, SET, PASSWD, DEL, IMPORT, ACTIONS } UserAction;
static const char *const actions[] = { "list", "show",   "add", "grant", "revoke",
									   "set",  "passwd", "del", "import" };
/* Other names for the actions, which users of other programs may type. */
static const struct {
	const char *word;
	UserAction is;
} also[] = { { "password", PASSWD }, { "delete", DEL }, { "remove", DEL } };

static Status
gather(Changes *c, UserAction action, const Args *a, const char *shown, char password[PASSWORD_MAX + 2])
{
	static const char *const words[2][2] = { { "grant", "revoke" }, { "channel", "revoke_channel" } };

	for (int i = 2; i < a->n; i++) {
		Slice grant = slice_kv(a->positional[i]);
		bool of_channels = slice_has_prefix(grant, slice_str("&"));

		grant = slice_after(grant, of_channels);
		KV_TRY(add_change(c, words[of_channels][action == REVOKE], (kv_bytes){ grant.data, grant.len }));
	}
	KV_TRY(add_options(c, a, action == REVOKE));
	if (a->option[OPT_DROP_OLD] != NULL)
		return add_text(c, "passwords", "1");
	if ((action == ADD || action == PASSWD) && a->option[OPT_NO_PASSWORD] == NULL)
		return add_password(c, a, shown, password);
	return ST_OK;
}

/* Returns true if a change may have taken effect, so that a new password or token has to be shown. */
static bool
may_be_done(int code)
{
	return code == KV_OK || code == KV_OUTCOME_UNKNOWN;
}

static int
change_user(Ctl *ctl, kv_client *client, UserAction action, const Args *a)
{
	char password[PASSWORD_MAX + 2] = "";
	const char *name = a->n > 1 ? a->positional[1].data : NULL;
	kv_value shown = { 0 }, changed = { 0 };
	Changes c = { 0 };
	int code = KV_OK;

	if (a->option[OPT_ADD] != NULL)
		code = kv_user(client, KV_USER_SHOW, name, NULL, 0, (int) ctl->timeout_ms, &shown);
	if (code == KV_OK)
		code = (int) gather(&c, action, a, shown.data, password);
	if (code == KV_OK && c.n == 0 && action != DEL)
		code = (int) status_fail(ST_USAGE, "no change was given");
	if (code == KV_OK)
		code = kv_user(client,
					   action == ADD   ? KV_USER_ADD
					   : action == DEL ? KV_USER_DELETE
									   : KV_USER_CHANGE,
					   name, c.text, c.n, (int) ctl->timeout_ms, &changed);
	free_changes(&c);
	kv_value_free(&shown);
	/* Drop the final newline. */
	if (code == KV_OK && changed.len > 0)
		((char *) changed.data)[changed.len - 1] = '\0';
	if (may_be_done(code) && password[0] != '\0')
		output_fact(&ctl->out, "password", CELL_OF_STR(password), NULL);
	else if (code == KV_OK)
		output_fact(&ctl->out, "user", CELL_OF_STR(changed.len > 0 ? (char *) changed.data : name), "OK");
	kv_value_free(&changed);
	secret_wipe(password, sizeof password);
	return code == KV_OK ? EXIT_DONE : ctl_fail(ctl, code);
}

static int
read_users(Ctl *ctl, kv_client *client, UserAction action, const char *name)
{
	char last_used[PASSWORD_USE_TEXT] = "";
	bool knows_use = false;
	kv_value text = { 0 };
	int code = kv_user(client, action == SHOW ? KV_USER_SHOW : KV_USER_LIST, name, NULL, 0,
					   (int) ctl->timeout_ms, &text);

	if (code == KV_OK && action == SHOW && text.len > 0) {
		/* Without a NAME, only the answer tells whom it shows. */
		char shown[SCRAM_USER_MAX + 1];

		snprintf(shown, sizeof shown, "%.*s", (int) strcspn(text.data, "\t"), (const char *) text.data);
		knows_use = password_use_text(ctl, shown, last_used);
	}
	code = code == KV_OK ? show_users(ctl, text.data, knows_use ? last_used : NULL) : ctl_fail(ctl, code);
	kv_value_free(&text);
	return code;
}

static int
import_users(Ctl *ctl, const Args *a)
{
	UserImportOptions o = { .tls = &a->option[OPT_SOURCE_CA], .is_dry_run = a->option[OPT_DRY_RUN] != NULL };

	if (a->n != 2)
		return ctl_usage(ctl, "user import takes one SOURCE: redis://HOST:PORT, or an ACL file");
	o.source = a->positional[1].data;
	for (; o.accepted_count < a->listed; o.accepted_count++)
		o.accepted[o.accepted_count] = a->list[o.accepted_count];
	return user_import(ctl, &o);
}

int
run_user(Ctl *ctl, const Args *a)
{
	int action = LIST, code = EXIT_DONE;
	kv_client *client;

	while (a->n > 0 && action < ACTIONS && strcmp(actions[action], a->positional[0].data) != 0)
		action++;
	for (size_t i = 0; i < sizeof also / sizeof *also && action == ACTIONS; i++)
		if (strcmp(also[i].word, a->positional[0].data) == 0)
			action = also[i].is;
	if (action == ACTIONS)
		return ctl_usage(
			ctl, "unknown action \"%s\"; use list, show, add, grant, revoke, set, passwd, del or import",
			(const char *) a->positional[0].data);
	if (action == IMPORT)
		return import_users(ctl, a);
	if (action == LIST ? a->n > 1 : a->n < 2 && action != SHOW && action != PASSWD)
		return ctl_usage(ctl, "user %s takes %s", actions[action],
						 action == LIST ? "nothing" : "the NAME of a user");
	if (a->n > 2 && action != ADD && action != GRANT && action != REVOKE)
		return ctl_usage(ctl, "user %s takes one NAME", actions[action]);
	client = ctl_client(ctl, &code);
	if (client == NULL)
		return code;
	if (action == LIST || action == SHOW)
		return read_users(ctl, client, (UserAction) action, a->n > 1 ? a->positional[1].data : NULL);
	code = action == REVOKE ? EXIT_DONE : confirm_changes(ctl, a);
	return code == EXIT_DONE ? change_user(ctl, client, (UserAction) action, a) : code;
}

/* ---- tokens --------------------------------------------------------------------- */

/* Prints the tokens from the server's lines ID TAB NAME TAB UNTIL, and returns an exit code. */
static int
show_tokens(Ctl *ctl, kv_client *client)
{
	static const char *const columns[] = { "id", "user", "valid" };
	char valid[VALID_SIZE];
	kv_value text = { 0 };
	int code = kv_user(client, KV_USER_TOKENS, NULL, NULL, 0, (int) ctl->timeout_ms, &text);

	if (code != KV_OK)
		return ctl_fail(ctl, code);
	output_begin(&ctl->out, 3, columns);
	for (char *line = text.data, *next; line != NULL && *line != '\0'; line = next) {
		char *name = strchr(line, '\t'), *until = name != NULL ? strchr(name + 1, '\t') : NULL;

		next = strchr(line, '\n');
		if (next != NULL)
			*next++ = '\0';
		if (until == NULL)
			continue;
		*name++ = *until++ = '\0';
		valid_text(strtoull(until, NULL, 10), valid);
		output_row(&ctl->out, (Cell[]){ CELL_OF_STR(line), CELL_OF_STR(name), CELL_OF_STR(valid) });
	}
	output_end(&ctl->out, true);
	kv_value_free(&text);
	return EXIT_DONE;
}

/* Writes the token's SHA-256 in hexadecimal. The first TOKEN_ID_DIGITS digits are the token's ID. */
static void
hash_token(const char *token, char hex[2 * SHA256_SIZE + 1])
{
	uint8_t hash[SHA256_SIZE];

	hash_text(token, hash);
	for (size_t i = 0; i < SHA256_SIZE; i++)
		snprintf(hex + 2 * i, 3, "%02x", hash[i]);
}

static Status
make_token(char token[TOKEN_SIZE])
{
	uint8_t bytes[TOKEN_BYTES];
	int n = snprintf(token, sizeof TOKEN_PREFIX, TOKEN_PREFIX);

	KV_TRY(proc_random(bytes, sizeof bytes));
	for (int i = 0; i < TOKEN_BYTES; i++)
		n += snprintf(token + n, 3, "%02x", bytes[i]);
	return ST_OK;
}

static int
add_token(Ctl *ctl, kv_client *client, const char *user, uint64_t valid_ms)
{
	char token[TOKEN_SIZE] = "", hash[2 * SHA256_SIZE + 1];
	Changes c = { 0 };
	int code = (int) make_token(token);

	hash_token(token, hash);
	if (code == KV_OK)
		code = (int) add_text(&c, "hash", hash);
	if (code == KV_OK && valid_ms != 0)
		code = (int) add_until(&c, valid_ms);
	if (code == KV_OK)
		code = kv_user(client, KV_USER_TOKEN_ADD, user, c.text, c.n, (int) ctl->timeout_ms, NULL);
	free_changes(&c);
	if (may_be_done(code))
		output_fact(&ctl->out, "token", CELL_OF_STR(token), NULL);
	if (code != KV_OK)
		return ctl_fail(ctl, code);
	fflush(ctl->out.file);
	if (!ctl->quiet)
		fprintf(stderr, "the ID of this token is %.*s\n", TOKEN_ID_DIGITS, hash);
	return EXIT_DONE;
}

/* Returns true if the word has the form of a token. No user's name is that long. */
static bool
is_token(kv_bytes word)
{
	return word.len == TOKEN_SIZE - 1 && memcmp(word.data, TOKEN_PREFIX, sizeof TOKEN_PREFIX - 1) == 0;
}

/* Finds the user that owns the token with this ID, in the server's lines ID TAB NAME TAB UNTIL. */
static int
find_token_user(Ctl *ctl, kv_client *client, kv_bytes id, char user[SCRAM_USER_MAX + 1])
{
	kv_value text = { 0 };
	int code = kv_user(client, KV_USER_TOKENS, NULL, NULL, 0, (int) ctl->timeout_ms, &text);
	const char *line = code == KV_OK ? text.data : NULL;

	while (line != NULL && (strncmp(line, id.data, id.len) != 0 || line[id.len] != '\t')) {
		line = strchr(line, '\n');
		line = line != NULL ? line + 1 : NULL;
	}
	if (line != NULL)
		snprintf(user, SCRAM_USER_MAX + 1, "%.*s", (int) strcspn(line + id.len + 1, "\t"), line + id.len + 1);
	else if (code == KV_OK)
		code = (int) status_fail(ST_NOT_FOUND, "there is no such token");
	kv_value_free(&text);
	return code;
}

/*
 * Runs kvctl token del, whose arguments are NAME, NAME ID, NAME TOKEN or TOKEN. A token itself is never sent, only its
 * ID.
 */
static int
delete_token(Ctl *ctl, kv_client *client, const Args *a)
{
	char hash[2 * SHA256_SIZE + 1], found[SCRAM_USER_MAX + 1] = "";
	kv_bytes id = a->positional[a->n - 1];
	bool by_token = is_token(id), named = a->n > 2 || !by_token;
	const char *user = named ? a->positional[1].data : found;
	Changes c = { 0 };
	int code = KV_OK;

	if (by_token) {
		hash_token(id.data, hash);
		id = (kv_bytes){ hash, TOKEN_ID_DIGITS };
	}
	if (!named)
		code = find_token_user(ctl, client, id, found);
	if (code == KV_OK && (by_token || a->n > 2))
		code = (int) add_change(&c, "id", id);
	if (code == KV_OK)
		code = kv_user(client, KV_USER_TOKEN_DELETE, user, c.text, c.n, (int) ctl->timeout_ms, NULL);
	free_changes(&c);
	if (code != KV_OK)
		return ctl_fail(ctl, code);
	output_fact(&ctl->out, "user", CELL_OF_STR(user), "OK");
	return EXIT_DONE;
}

int
run_token(Ctl *ctl, const Args *a)
{
	const char *word = a->n > 0 ? a->positional[0].data : "list";
	bool add = strcmp(word, "add") == 0;
	int code = EXIT_DONE;
	kv_client *client;

	if (!add && strcmp(word, "del") != 0 && strcmp(word, "list") != 0)
		return ctl_usage(ctl, "unknown action \"%s\"; use list, add or del", word);
	if (strcmp(word, "list") == 0 ? a->n > 1 : a->n < 2 || (add && a->n > 2))
		return ctl_usage(ctl, "token %s takes %s", word, a->n > 1 ? "less" : "the NAME of a user");
	client = ctl_client(ctl, &code);
	if (client == NULL)
		return code;
	if (strcmp(word, "list") == 0)
		return show_tokens(ctl, client);
	return add ? add_token(ctl, client, a->positional[1].data, a->number[0]) : delete_token(ctl, client, a);
}

/* ---- auth ----------------------------------------------------------------------- */

int
run_auth(Ctl *ctl, const Args *a)
{
	kv_value text = { 0 };
	Changes c = { 0 };
	int code = EXIT_DONE;
	kv_client *client = ctl_client(ctl, &code);

	if (client == NULL)
		return code;
	code = a->n > 0 ? (int) add_text(&c, "mode", a->positional[0].data) : KV_OK;
	if (code == KV_OK)
		code = kv_user(client, KV_USER_MODE, NULL, c.text, c.n, (int) ctl->timeout_ms, &text);
	free_changes(&c);
	if (code == KV_OK && text.len > 0) {
		((char *) text.data)[text.len - 1] = '\0';
		output_fact(&ctl->out, "mode", CELL_OF_STR((char *) text.data), NULL);
	}
	kv_value_free(&text);
	return code == KV_OK ? EXIT_DONE : ctl_fail(ctl, code);
}
