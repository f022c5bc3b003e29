/*
 * acl.c - translates requirepass, the user lines of redis.conf and the aclfile into kvd's users. It writes nothing.
 *
 * fe_utils/redis_acl.h translates each line. kvd-redis-server must not silently widen a user's access, so a line that
 * would give more than in Redis stops the start, unless the variable KVD_REDIS_ACCEPT_MORE names its user. The log
 * names all other differences.
 *
 * The lines are translated once, at the start. Only the password of the user "default" can change later.
 */
#include <stdlib.h>
#include <strings.h>

#include "common/slice_take.h"
#include "common/text.h"
#include "launcher.h"
#include "port/fs.h"

#define ACCEPT_VARIABLE "KVD_REDIS_ACCEPT_MORE"
#define USERS_HELP " Change the line, or remove it and add the user with kvctl user add (doc/redis-users.md)"
#define ACL_FILE_MAX ((size_t) 16 << 20)
/* The most bytes of the differences that the message of a refusal repeats. */
#define MORE_SHOWN 120

typedef struct UserLine {
	AclUser user;
	/* The origin of a directive, or nullptr for the line with this number in the aclfile. */
	const char *origin;
	int number;
} UserLine;

static struct {
	bool is_read;
	ARRAY_OF(UserLine) lines;
	/* The text of the aclfile, into which its users point. */
	Buf text;
	Arena memory;
	/* requirepass as it was at the start, or nullptr if it was not given. A hash is compared with this one. */
	const char *first_password;
} known;

/* ---- reading the lines */

static bool
has_line(Slice name)
{
	for (size_t i = 0; i < ARRAY_COUNT(known.lines); i++)
		if (slice_eq(known.lines.items[i].user.name, name))
			return true;
	return false;
}

/* An AclLineVisit that translates a line, and keeps it. `origin` points to the text for UserLine.origin. */
static Status
keep_line(void *origin, const Slice *word, size_t n, int number)
{
	UserLine line = { .origin = *(const char **) origin, .number = number };
	AclOrigin redis = { .all_channels = strcasecmp(options.default_channels.text, "allchannels") == 0 };

	KV_TRY(acl_translate(word, n, redis, &line.user));
	return buf_append(&known.lines.buf, &line, sizeof line);
}

/* If a user has several lines, the last one counts. options.users lists it first. */
static Status
read_directives(void)
{
	for (const Line *line = options.users; line != nullptr; line = line->next) {
		const char *origin = line->origin;
		Slice word[WORDS_MAX] = {};

		for (int i = 1; i < line->words.n; i++)
			word[i - 1] = slice_str(line->words.word[i]);
		if (!has_line(word[0]))
			KV_TRY(keep_line((void *) &origin, word, (size_t) line->words.n - 1, 0));
	}
	return ST_OK;
}

static Status
read_acl_file(const char *path)
{
	const char *origin = nullptr;
	char *bytes;
	size_t len;
	Status st;

	if (options.users != nullptr)
		return status_fail(ST_BAD_SETTING, "%s: there are user lines, too. Move them into that file",
						   options.acl_file.origin);
	if (fs_read_file(path, ACL_FILE_MAX, &bytes, &len) != ST_OK)
		return status_prefix(ST_BAD_SETTING, "%s", options.acl_file.origin);
	st = buf_reserve(&known.text, TEXT_ROOM(len));
	if (st == ST_OK)
		st = text_decode_file(slice_of(bytes, len), path, (char *) known.text.data, &known.text.len);
	free(bytes);
	KV_TRY(st);
	return acl_read_lines(slice_buf(&known.text), path, &known.memory, keep_line, (void *) &origin);
}

static Status
read_lines(void)
{
	if (known.is_read)
		return ST_OK;
	known.first_password = options.password.origin != nullptr ? options.password.text : nullptr;
	KV_TRY(options.acl_file.text[0] != '\0' ? read_acl_file(options.acl_file.text) : read_directives());
	known.is_read = true;
	return ST_OK;
}

/* ---- the user "default" */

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
 * Reconciles the line of the user "default" with requirepass, and returns why that fails, or nullptr. In Redis the line
 * wins. But a nopass that opens a server with requirepass is hardly intended, and neither is the hash of an earlier
 * requirepass, which CONFIG REWRITE leaves behind.
 */
static const char *
reconcile_default(AclUser *u)
{
	const char *required = options.password.text;

	if (password_is_from_config_set() ||
		(u->passwords == 0 && !u->needs_no_password && required[0] != '\0')) {
		u->passwords = 0;
		u->needs_no_password = required[0] == '\0';
		if (required[0] != '\0')
			acl_add_password(u, slice_str(required));
	} else if (known.first_password != nullptr && !acl_learn_password(u, slice_str(known.first_password)) &&
			   u->passwords > 0 && u->password[0].text.data == nullptr) {
		return "it disagrees with requirepass, because it has the hash of another password. Remove one of "
			   "the two.";
	}
	if (u->needs_no_password && required[0] != '\0' && acl_why_password_is_optional() == nullptr)
		return "it disagrees with requirepass. Remove one of the two.";
	if (u->needs_no_password && !acl_is_admin(u))
		return "not supported. In kvd, clients that need no password may do everything.";
	if (!u->needs_no_password && u->passwords == 0)
		return "not supported. It has no password, and neither nopass nor off.";
	return nullptr;
}

/* ---- accounts */

static bool
is_accepted(const Account *a)
{
	const char *names = getenv(ACCEPT_VARIABLE);

	for (Slice rest = slice_str(names != nullptr ? names : ""); rest.len > 0;)
		if (slice_eq(slice_take_until(&rest, ' '), a->user.name))
			return true;
	return false;
}

/* A message has no room for a long list of commands, so the whole text goes before it. */
static const char *
refuse_more(const Account *a)
{
	Slice rest = slice_buf(&a->user.more), first = slice_take_until(&rest, '\n');
	bool is_cut = first.len > MORE_SHOWN || rest.len > 0;

	if (is_cut)
		(void) fprintf(stderr, PROGRAM ": the user %s would get more than in Redis:\n%.*s", a->name,
					   (int) a->user.more.len, (const char *) a->user.more.data);
	return text_of(
		"not supported. It would give more than in Redis: %.*s%s. To accept that, set " ACCEPT_VARIABLE
		"=%s.",
		(int) (first.len < MORE_SHOWN ? first.len : MORE_SHOWN), (const char *) first.data,
		is_cut ? " ..." : "", a->name);
}

/* Returns why the server must not start with this user, or nullptr. */
static const char *
check_account(Account *a)
{
	const char *why = acl_obstacle(&a->user);

	if (why != nullptr)
		return text_of("not supported: %s.", why);
	if (strcmp(a->name, PROGRAM) == 0)
		return "not supported. This name is reserved.";
	if (strcmp(a->name, ACL_DEFAULT_USER) == 0 && (why = reconcile_default(&a->user)) != nullptr)
		return why;
	return a->user.more.len > 0 && !is_accepted(a) ? refuse_more(a) : nullptr;
}

/* A user that is off gets no password, so that it is only disabled, and its rules do not matter. */
static Status
add_account(Accounts *all, const UserLine *line)
{
	Account *a = &all->account[all->n++];
	const char *why;

	a->user = line->user;
	a->name = text_of("%.*s", (int) a->user.name.len, (const char *) a->user.name.data);
	if (!a->user.is_on) {
		a->user.passwords = 0;
		return ST_OK;
	}
	why = check_account(a);
	if (why != nullptr)
		return status_fail(ST_BAD_SETTING, "%s: %s" USERS_HELP,
						   line->origin != nullptr
							   ? line->origin
							   : text_of("%s:%d: user", options.acl_file.text, line->number),
						   why);
	/* Nobody can log in without a password, as if the line were off. */
	a->user.is_on = a->user.passwords > 0 || a->user.needs_no_password;
	all->is_open |= a->user.needs_no_password;
	if (a->user.needs_no_password && acl_why_password_is_optional() != nullptr)
		acl_add_password(&a->user, slice_str(options.password.text));
	return ST_OK;
}

void
acl_make_admin(Account *a, const char *name, const char *password)
{
	*a = (Account){ .name = name, .user = { .name = slice_str(name), .is_on = true } };
	a->user.rights.grant[a->user.rights.grants++] =
		(UserGrant){ .kind = GRANT_CLUSTER, .permissions = PERM_ADMIN };
	if (password[0] != '\0')
		acl_add_password(&a->user, slice_str(password));
}

Status
acl_accounts(Accounts *out)
{
	const char *required = options.password.text;

	KV_TRY(read_lines());
	*out = (Accounts){ .account = room_of((ARRAY_COUNT(known.lines) + 1) * sizeof(Account)) };
	for (size_t i = 0; i < ARRAY_COUNT(known.lines); i++)
		KV_TRY(add_account(out, &known.lines.items[i]));
	if (has_line(slice_str(ACL_DEFAULT_USER)))
		return ST_OK;
	out->is_open = required[0] == '\0' || acl_why_password_is_optional() != nullptr;
	acl_make_admin(&out->account[out->n++], ACL_DEFAULT_USER, required);
	return ST_OK;
}

bool
acl_is_open(void)
{
	Accounts all;

	return acl_accounts(&all) == ST_OK && all.is_open;
}

static void
log_differences(const Account *a, const char *before, Slice text)
{
	while (text.len > 0) {
		Slice line = slice_take_until(&text, '\n');

		log_line("the user %s: %s%.*s", a->name, before, (int) line.len, (const char *) line.data);
	}
}

void
acl_explain(void)
{
	bool has_common_commands = false;
	Accounts all;

	if (acl_accounts(&all) != ST_OK)
		return;
	if (all.is_open && acl_why_password_is_optional() != NULL)
		log_line("warning: %s, so clients need not log in. To require a login, choose another password",
				 acl_why_password_is_optional());
	for (const Account *a = all.account; a < all.account + all.n; a++) {
		if (a->user.passwords == 0)
			continue;
		log_differences(a, "more than in Redis: ", slice_buf(&a->user.more));
		log_differences(a, "", slice_buf(&a->user.remarks));
		has_common_commands |= a->user.gets_common_commands;
	}
	if (has_common_commands)
		log_line("%s", ACL_COMMON_COMMANDS);
}
