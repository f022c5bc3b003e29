/*
 * user_import.c - kvctl user import: makes a user of kvd for each user of a Redis.
 *
 * fe_utils/redis_acl.h translates the lines. All are read before the first user is stored, so a damaged file changes
 * nothing. A user that would get more than its line gives is left out, unless --accept-more names it. An existing user
 * is never changed, so the command can be repeated.
 */
#include "user_import.h"

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/slice_take.h"
#include "fe_utils/redis_acl.h"
#include "import/import.h"

typedef struct UserImport {
	Ctl *ctl;
	const UserImportOptions *options;
	SourceAddress address;
	/* The lines, into which the users point. */
	Buf text;
	Arena memory;
	/* The text for AclOrigin.commands, if the source has told them. */
	Buf commands;
	ARRAY_OF(AclUser) users;
	/* This is nullptr in a dry run. */
	kv_client *client;
	int left_out;
	bool has_common_commands, is_open;
} UserImport;

/* ---- reading */

static Status
add_line(UserImport *m, Slice line)
{
	KV_TRY(buf_append_slice(&m->text, line));
	return buf_append(&m->text, "\n", 1);
}

/*
 * Redis 7.0 lists a user by any categories that give the same commands, so its lines say nothing about commands that it
 * lacks. If Redis refuses to name its commands, the lines count for all commands.
 */
static Status
ask_commands(UserImport *m, Source *s)
{
	RedisValue v;
	Slice names = {};

	KV_TRY(source_say(s, "COMMAND LIST"));
	KV_TRY(source_answer(s, &v, &names));
	if (v.kind != REDIS_ARRAY || v.count == 0)
		return ST_OK;
	while (names.len > 0) {
		KV_TRY(redis_take(&names, &v));
		KV_TRY(buf_printf(&m->commands, "%.*s ", (int) v.text.len, (const char *) v.text.data));
	}
	return buf_append(&m->commands, "", 1);
}

static Status
ask_server(UserImport *m, Source *s)
{
	RedisValue v;
	Slice lines;

	/* A sentinel has users of its own, which are not those of the programs. */
	KV_TRY(sentinel_greet(m->ctl, s, &v));
	KV_TRY(source_say(s, "ACL LIST"));
	if (source_expect(s, &v, &lines) != ST_OK)
		return status_prefix(ST_BAD_REQUEST,
							 "cannot list the users of %s, which needs Redis 6 and a login with +acl|list",
							 m->address.shown);
	while (lines.len > 0) {
		KV_TRY(redis_take(&lines, &v));
		KV_TRY(add_line(m, v.text));
	}
	return ask_commands(m, s);
}

static Status
read_server(UserImport *m)
{
	Source s = { .address = &m->address, .conn.fd = -1 };
	Status st;

	KV_TRY(source_address_parse(m->options->source, &m->address));
	KV_TRY(source_address_set_tls(&m->address, "source", m->options->tls));
	st = ask_server(m, &s);
	source_close(&s);
	return st;
}

static Status
read_file(UserImport *m)
{
	const char *path = m->options->source, *line = "";
	bool is_input = strcmp(path, "-") == 0;
	Lines lines = { .fd = is_input ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC) };
	Status st = lines.fd >= 0 ? ST_OK : status_fail_errno(ST_USAGE, "cannot open \"%s\"", path);
	size_t len;

	for (int i = 0; i < 3 && st == ST_OK; i++)
		if (m->options->tls[i] != nullptr)
			st = status_fail(ST_USAGE,
							 "--source-ca, --source-cert and --source-key are for rediss://, not for a file");
	while (st == ST_OK && (st = lines_next(&lines, &line, &len)) == ST_OK && line != nullptr)
		st = add_line(m, slice_of(line, len));
	if (!is_input && lines.fd >= 0)
		(void) close(lines.fd);
	lines_free(&lines);
	return st;
}

/* An AclLineVisit that translates a user, and keeps it. */
static Status
take_user(void *import, const Slice *word, size_t n, int)
{
	UserImport *m = import;
	AclUser *u;

	KV_TRY(buf_reserve(&m->users.buf, sizeof *u));
	m->users.buf.len += sizeof *u;
	u = ARRAY_END(m->users) - 1;
	KV_TRY(acl_translate(word, n, (AclOrigin){ .commands = (const char *) m->commands.data }, u));
	/* With the password of the URL, its user can log in with kvctl, too. */
	if (m->address.password.len > 0)
		(void) acl_learn_password(u, slice_buf(&m->address.password));
	return ST_OK;
}

static bool
has_user(const UserImport *m, const char *name)
{
	for (size_t i = 0; i < ARRAY_COUNT(m->users); i++)
		if (slice_eq(m->users.items[i].name, slice_str(name)))
			return true;
	return false;
}

static Status
read_users(UserImport *m)
{
	const UserImportOptions *o = m->options;
	bool is_server = source_is_url(o->source);
	const char *name = is_server ? m->address.shown : o->source;

	KV_TRY(is_server ? read_server(m) : read_file(m));
	KV_TRY(acl_read_lines(slice_buf(&m->text), name, &m->memory, take_user, m));
	if (ARRAY_COUNT(m->users) == 0)
		return status_fail(ST_USAGE, "%s has no users", name);
	for (int i = 0; i < o->accepted_count; i++)
		if (!has_user(m, o->accepted[i]))
			return status_fail(ST_USAGE, "--accept-more %s: %s has no such user", o->accepted[i], name);
	return ST_OK;
}

/* ---- storing */

/* Prints each line of `text` as a warning about the user. */
static Status
tell(UserImport *m, const AclUser *u, const char *before, Slice text)
{
	Buf line = {};
	Status st = ST_OK;

	while (text.len > 0 && st == ST_OK) {
		Slice one = slice_take_until(&text, '\n');

		buf_clear(&line);
		st = buf_printf(&line, "%.*s: %s%.*s%c", (int) u->name.len, (const char *) u->name.data, before,
						(int) one.len, (const char *) one.data, '\0');
		if (st == ST_OK)
			ctl_warn(m->ctl, (const char *) line.data);
	}
	buf_free(&line);
	return st;
}

static Status
leave_out(UserImport *m, const AclUser *u, const char *why, const char **result)
{
	m->left_out++;
	*result = "left out";
	return tell(m, u, "left out: ", slice_str(why));
}

static bool
is_accepted(const UserImport *m, const AclUser *u)
{
	for (int i = 0; i < m->options->accepted_count; i++)
		if (slice_eq(u->name, slice_str(m->options->accepted[i])))
			return true;
	return false;
}

static Status
send_changes(UserImport *m, int action, const char *name, const AclChanges *c, kv_value *answer)
{
	ARRAY_OF(kv_bytes) texts = {};
	Status st = ST_OK;

	for (size_t i = 0; i < ARRAY_COUNT(c->texts) && st == ST_OK; i++)
		st = buf_append(&texts.buf, &(kv_bytes){ c->texts.items[i].data, c->texts.items[i].len },
						sizeof(kv_bytes));
	if (st == ST_OK)
		st = (Status) kv_user(m->client, action, name, texts.items, ARRAY_COUNT(texts),
							  (int) m->ctl->timeout_ms, answer);
	buf_free(&texts.buf);
	return st;
}

static Status
add_user(UserImport *m, const AclUser *u, const char *name, AclChanges *c)
{
	AclVerifiers v;
	Status st = acl_change_passwords(u, &v, c);

	if (st == ST_OK)
		st = send_changes(m, KV_USER_ADD, name, c, nullptr);
	return st == ST_OK ? st : status_prefix(st, "cannot add the user %s", name);
}

static bool
has_number(const char *shown, const char *word, int n)
{
	char line[32];

	(void) snprintf(line, sizeof line, "\t%s\t%d\n", word, n);
	return strstr(shown, line) != nullptr;
}

/* Leaves the user out unless kvd has exactly its passwords. No stored one can be read back, so the server compares. */
static Status
compare_passwords(UserImport *m, const AclUser *u, const char *name, const char *shown, const char **result)
{
	static const char unknown[] =
		"kvd has this user already, but its password may not be the one of Redis. If its "
		"programs cannot log in, run kvctl user passwd NAME --add --password-file FILE";
	static const char other[] =
		"kvd has this user already, with other passwords. To replace it, run kvctl user del first";
	kv_value answer = {};
	AclChanges c = {};
	Status st = acl_compare_passwords(u, shown, &c);
	bool compares = st == ST_OK && ARRAY_COUNT(c.texts) > 0,
		 is_equal = has_number(shown, "passwords", u->passwords);

	if (compares && (st = send_changes(m, KV_USER_SHOW, name, &c, &answer)) == ST_OK)
		is_equal &= has_number(answer.data, "matches", u->passwords);
	acl_changes_free(&c);
	kv_value_free(&answer);
	KV_TRY(st);
	if (!compares && u->passwords > 0)
		return leave_out(m, u, unknown, result);
	return is_equal ? ST_OK : leave_out(m, u, other, result);
}

static Status
store_user(UserImport *m, const AclUser *u, const char **result)
{
	char name[SCRAM_USER_MAX + 1];
	kv_value shown = {};
	AclChanges c = {};
	Status st;
	bool exists;

	(void) snprintf(name, sizeof name, "%.*s", (int) u->name.len, (const char *) u->name.data);
	st = (Status) kv_user(m->client, KV_USER_SHOW, name, nullptr, 0, (int) m->ctl->timeout_ms, &shown);
	exists = st == ST_OK;
	*result = exists ? "exists" : "imported";
	if (exists || st == ST_NOT_FOUND)
		st = acl_change_rights(u, slice_of(shown.data, shown.len), &c);
	if (st == ST_OK && !exists)
		st = add_user(m, u, name, &c);
	else if (st == ST_OK && ARRAY_COUNT(c.texts) > 0)
		st = leave_out(
			m, u,
			"kvd has a user of this name with other permissions. To replace it, run kvctl user del first",
			result);
	else if (st == ST_OK)
		st = compare_passwords(m, u, name, shown.data, result);
	acl_changes_free(&c);
	kv_value_free(&shown);
	return st;
}

/* In Redis, the user "default" stands for the clients that do not log in. In kvd, kvctl auth decides about those. */
static Status
pass_over_default(UserImport *m, const AclUser *u, const char **result)
{
	m->is_open = u->is_on && u->needs_no_password;
	*result = "not needed";
	if (!m->is_open)
		return ST_OK;
	return tell(m, u, "",
				slice_str(acl_is_admin(u)
							  ? "Redis serves clients without a login. kvctl auth decides whether kvd does"
							  : "Redis serves clients without a login, but restricts them. In kvd they "
								"may do everything or nothing, so give these programs a user"));
}

static Status
import_user(UserImport *m, const AclUser *u, const char **result)
{
	const char *obstacle = acl_obstacle(u);

	if (slice_eq(u->name, slice_str(ACL_DEFAULT_USER)) && (!u->is_on || u->needs_no_password))
		return pass_over_default(m, u, result);
	if (obstacle != nullptr)
		return leave_out(m, u, obstacle, result);
	KV_TRY(tell(m, u, "more than in Redis: ", slice_buf(&u->more)));
	if (u->more.len > 0 && !is_accepted(m, u))
		return leave_out(
			m, u, "it would get more than in Redis. To take it all the same, name it with --accept-more",
			result);
	KV_TRY(tell(m, u, "", slice_buf(&u->remarks)));
	m->has_common_commands |= u->gets_common_commands;
	*result = "would be imported";
	return m->client != nullptr ? store_user(m, u, result) : ST_OK;
}

/* Warns if Redis asks every client for a login, and kvd does not. */
static Status
compare_modes(UserImport *m)
{
	kv_value mode = {};

	if (m->client == nullptr || m->is_open || !has_user(m, ACL_DEFAULT_USER))
		return ST_OK;
	KV_TRY((Status) kv_user(m->client, KV_USER_MODE, nullptr, nullptr, 0, (int) m->ctl->timeout_ms, &mode));
	if (!slice_has_prefix(slice_of(mode.data, mode.len), slice_str(user_mode_name(USER_MODE_REQUIRED))))
		ctl_warn(m->ctl, "Redis asks all clients for a login, but kvd lets some do everything without one. "
						 "To end that, run kvctl auth required");
	kv_value_free(&mode);
	return ST_OK;
}

static Status
import_users(UserImport *m)
{
	static const char *const columns[] = { "user", "result" };
	Status st = ST_OK;

	output_begin(&m->ctl->out, 2, columns);
	for (size_t i = 0; i < ARRAY_COUNT(m->users) && st == ST_OK; i++) {
		const AclUser *u = &m->users.items[i];
		const char *result = "";

		st = ctl_interrupted ? status_fail(ST_CLOSED, "cancelled") : import_user(m, u, &result);
		if (st == ST_OK)
			output_row(&m->ctl->out, (Cell[]){ CELL_OF_BYTES(u->name), CELL_OF_STR(result) });
	}
	output_end(&m->ctl->out, true);
	if (st == ST_OK && m->has_common_commands)
		ctl_warn(m->ctl, ACL_COMMON_COMMANDS);
	return st == ST_OK ? compare_modes(m) : st;
}

static int
run_import_of_users(UserImport *m)
{
	int code = EXIT_DONE;
	Status st = read_users(m);

	if (st != ST_OK)
		return ctl_fail_hint(m->ctl, (int) st, "");
	if (!m->options->is_dry_run && (m->client = ctl_client(m->ctl, &code)) == nullptr)
		return code;
	st = import_users(m);
	if (st != ST_OK)
		return ctl_fail(m->ctl, (int) st);
	if (m->left_out == 0)
		return EXIT_DONE;
	(void) ctl_fail_hint(
		m->ctl,
		(int) status_fail(ST_BAD_REQUEST, "left out %d of %zu users", m->left_out, ARRAY_COUNT(m->users)),
		"the warnings say why, and you can repeat the import");
	return EXIT_REFUSED;
}

int
user_import(Ctl *ctl, const UserImportOptions *o)
{
	UserImport m = { .ctl = ctl, .options = o };
	int code = run_import_of_users(&m);

	for (size_t i = 0; i < ARRAY_COUNT(m.users); i++)
		acl_free(&m.users.items[i]);
	secret_wipe(m.text.data, m.text.cap);
	secret_wipe(m.address.password.data, m.address.password.cap);
	buf_free(&m.users.buf);
	buf_free(&m.text);
	buf_free(&m.commands);
	buf_free(&m.address.user);
	buf_free(&m.address.password);
	arena_free(&m.memory);
	return code;
}
