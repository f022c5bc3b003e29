/*
 * resp_cmd_acl.c - the part of ACL that only reads: kvd's users and refusals in Redis' terms. A backend runs it.
 *
 * kvd has its own users, whose *grants* allow reading or writing the keys with some prefix. Tools for Redis expect ACL
 * rules instead. This file derives those rules by running the real permission checks as that user
 * (backend/user_view.h), so there is no second model of permissions.
 */
#include <stdio.h>
#include <stdlib.h>

#include "backend/refusals.h"
#include "backend/user_view.h"
#include "port/clock.h"
#include "port/proc.h"
#include "resp_answer.h"
#include "resp_permissions.h"
#include "syntax/resp_argument.h"
#include "syntax/resp_word.h"

#define PASSWORD_BITS 256
#define PASSWORD_BITS_MAX 4096
#define LOG_ENTRIES 10

/* ---- the rules of the user whose permissions count now (user_view_as()) */

typedef struct Rules {
	bool on, no_password;
	/* The words of the rules, each after a space. */
	Buf keys, channels, commands;
} Rules;

static void
rules_free(Rules *r)
{
	buf_free(&r->keys);
	buf_free(&r->channels);
	buf_free(&r->commands);
}

static Status
add_pattern(Buf *out, const char *sigil, Slice prefix)
{
	KV_TRY(buf_printf(out, " %s", sigil));
	for (size_t i = 0; i < prefix.len; i++) {
		uint8_t c = prefix.data[i];

		if (c <= ' ' || c > '~')
			KV_TRY(buf_printf(out, "\\x%02x", c));
		else
			KV_TRY(buf_printf(out, "%s%c", strchr("*?[]\\", c) != NULL ? "\\" : "", c));
	}
	return buf_append(out, "*", 1);
}

/* A GrantVisit that adds the pattern for a grant for channels to Rules. */
static Status
add_channel_grant(void *rules, Slice prefix, unsigned granted)
{
	Rules *r = rules;

	if (prefix.len == 0 && granted == 0)
		return ST_OK;
	return add_pattern(&r->channels, granted != 0 ? "&" : "%&", prefix);
}

/* A GrantVisit that ends with NOT_FOUND if the grant covers the name to which `name` points. */
static Status
look_for_cover(void *name, Slice prefix, unsigned)
{
	return slice_has_prefix(*(const Slice *) name, prefix) ? ST_NOT_FOUND : ST_OK;
}

/*
 * A GrantVisit that adds the patterns for one grant to Rules. Redis has no notation for a grant that allows nothing.
 */
static Status
add_grant(void *rules, Slice prefix, unsigned granted)
{
	static const char *const sigils[] = { "%~", "%R~", "%W~", "~" };
	Rules *r = rules;

	KV_TRY(add_pattern(&r->keys, sigils[granted & PERM_READ_WRITE], prefix));
	if (permissions_each_channel_grant(look_for_cover, &prefix) == ST_NOT_FOUND)
		return ST_OK;
	return add_pattern(&r->channels, (granted & PERM_READ_WRITE) != 0 ? "&" : "%&", prefix);
}

/*
 * Derives the current user's rules. An invalid login gives the rules of a disabled user, but a failure to read the user
 * is returned.
 */
static Status
read_rules(Rules *r)
{
	Status st = permissions_login_valid();

	r->on = st == ST_OK;
	r->no_password = identity()->user[0] == '\0';
	if (st != ST_OK)
		return st == ST_DENIED ? buf_printf(&r->commands, " -@all") : st;
	KV_TRY(permissions_each_grant(add_grant, r));
	KV_TRY(permissions_each_channel_grant(add_channel_grant, r));
	KV_TRY(buf_printf(&r->commands, " +@all"));
	for (const RespCommand *c = resp_next(NULL); c != NULL; c = resp_next(c))
		if ((c->flags & RESP_PARENT) == 0 && resp_check_command(c) != ST_OK)
			KV_TRY(buf_printf(&r->commands, " -%s", c->name));
	return ST_OK;
}

static Status
put_words(RespClient *k, const char *field, const Buf *words)
{
	KV_TRY(resp_text(k, field));
	return resp_bulk(k, words->len > 0 ? slice_after(slice_buf(words), 1) : slice_str(""));
}

/* Appends the answer of ACL GETUSER. The list of passwords is always empty, because no client may see their hashes. */
static Status
put_fields(RespClient *k, const Rules *r)
{
	KV_TRY(resp_map(k, 6));
	KV_TRY(resp_text(k, "flags"));
	KV_TRY(resp_set(k, 1 + r->no_password));
	KV_TRY(resp_text(k, r->on ? "on" : "off"));
	if (r->no_password)
		KV_TRY(resp_text(k, "nopass"));
	KV_TRY(resp_text(k, "passwords"));
	KV_TRY(resp_array(k, 0));
	KV_TRY(put_words(k, "commands", &r->commands));
	KV_TRY(put_words(k, "keys", &r->keys));
	KV_TRY(put_words(k, "channels", &r->channels));
	KV_TRY(resp_text(k, "selectors"));
	return resp_array(k, 0);
}

/* The UserAsk that answers ACL GETUSER, with the permissions of that user. */
static Status
put_user(void *client, Slice name)
{
	Rules r = { 0 };
	Status st = read_rules(&r);

	(void) name;
	if (st == ST_OK)
		st = put_fields(client, &r);
	rules_free(&r);
	return st;
}

static Status
make_line(Slice name, Rules *r, Buf *line)
{
	KV_TRY(read_rules(r));
	KV_TRY(buf_printf(line, "user %.*s %s%s", RESP_SHOWN(name), r->on ? "on" : "off",
					  r->no_password ? " nopass" : ""));
	KV_TRY(buf_append_slice(line, slice_buf(&r->keys)));
	KV_TRY(
		buf_append_slice(line, r->channels.len > 0 ? slice_buf(&r->channels) : slice_str(" resetchannels")));
	return buf_append_slice(line, slice_buf(&r->commands));
}

/* The UserAsk that appends one line of ACL LIST, with the permissions of that user. */
static Status
put_line(void *client, Slice name)
{
	Rules r = { 0 };
	Buf line = { 0 };
	Status st = make_line(name, &r, &line);

	if (st == ST_OK)
		st = resp_bulk(client, slice_buf(&line));
	rules_free(&r);
	buf_free(&line);
	return st;
}

/* ---- users */

static Status
answer_or_refuse(RespClient *k, size_t sigil, Status st)
{
	if (st == ST_OK)
		return ST_OK;
	k->client.out.len = sigil;
	return resp_refuse(k, st);
}

/*
 * Appends the names of all users, or with `with_rules` their ACL lines. A user that is deleted meanwhile is left out.
 */
static Status
put_users(RespClient *k, bool with_rules, Buf *names)
{
	size_t sigil = k->client.out.len, n = 0;

	KV_TRY(user_view_names(names));
	for (size_t at = 0; at < names->len;) {
		Slice name = slice_str((const char *) names->data + at);
		Status st = with_rules ? user_view_as(name, put_line, k) : resp_bulk(k, name);

		if (st != ST_OK && st != ST_NOT_FOUND)
			return st;
		n += st == ST_OK;
		at += name.len + 1;
	}
	return resp_begin_before(k, sigil, resp_array, n);
}

/* Runs ACL LIST and ACL USERS. */
static Status
cmd_acl_list(RespClient *k, const RespRequest *r)
{
	size_t sigil = k->client.out.len;
	Buf names = { 0 };
	Status st = put_users(k, resp_command_is(r->command, "acl|list"), &names);

	buf_free(&names);
	return answer_or_refuse(k, sigil, st);
}

static Status
cmd_acl_getuser(RespClient *k, const RespRequest *r)
{
	size_t sigil = k->client.out.len;
	Status st = user_view_as(r->arg[2], put_user, k);

	return st == ST_NOT_FOUND ? resp_null(k) : answer_or_refuse(k, sigil, st);
}

typedef struct DryRun {
	RespClient *k;
	RespRequest request;
} DryRun;

/* The UserAsk that answers ACL DRYRUN, with the permissions of that user. */
static Status
put_verdict(void *arg, Slice name)
{
	const DryRun *d = arg;
	const RespRequest *r = &d->request;
	Status st;

	(void) name;
	if (r->command == NULL)
		return resp_error(d->k, "ERR Command '%.*s' not found", RESP_SHOWN(r->arg[0]));
	if (!resp_has_arity(r->command, r->n))
		return resp_error(d->k, "ERR wrong number of arguments for '%s' command", r->command->name);
	st = permissions_login_valid();
	if (st == ST_OK)
		st = resp_check_permissions(r, false);
	if (st == ST_DENIED)
		return resp_text(d->k, status_detail());
	return st == ST_OK ? resp_ok(d->k) : st;
}

static Status
cmd_acl_dryrun(RespClient *k, const RespRequest *r)
{
	DryRun d = { k, { resp_find_in_words(r->arg + 3, (size_t) r->n - 3), r->n - 3, r->arg + 3 } };
	size_t sigil = k->client.out.len;
	Status st = user_view_as(r->arg[2], put_verdict, &d);

	if (st == ST_NOT_FOUND)
		return resp_error(k, "ERR User '%.*s' not found", RESP_SHOWN(r->arg[2]));
	return answer_or_refuse(k, sigil, st);
}

static Status
cmd_acl_genpass(RespClient *k, const RespRequest *r)
{
	uint8_t digits[PASSWORD_BITS_MAX / 4];
	int64_t bits = PASSWORD_BITS;
	size_t n;
	Status st = r->n > 3    ? resp_wrong_subcommand(r, "ACL")
				: r->n == 3 ? resp_integer(r->arg[2], NULL, &bits)
							: ST_OK;

	if (st != ST_OK)
		return resp_refuse(k, st);
	if (bits <= 0 || bits > PASSWORD_BITS_MAX)
		return resp_error(k,
						  "ERR ACL GENPASS argument must be the number of bits for the output password, a "
						  "positive number up to %d",
						  PASSWORD_BITS_MAX);
	n = (size_t) (bits + 3) / 4;
	st = proc_random(digits, n);
	if (st != ST_OK)
		return resp_refuse(k, st);
	for (size_t i = 0; i < n; i++)
		digits[i] = (uint8_t) "0123456789abcdef"[digits[i] % 16];
	return resp_bulk(k, slice_of(digits, n));
}

/* ---- ACL LOG */

static Status
put_text_field(RespClient *k, const char *field, const char *text)
{
	KV_TRY(resp_text(k, field));
	return resp_text(k, text);
}

static Status
put_number_field(RespClient *k, const char *field, uint64_t n)
{
	KV_TRY(resp_text(k, field));
	return resp_int(k, (int64_t) n);
}

/* These numbers of a refused client are not kept. redis-py fails if its client-info lacks one of them. */
#define NOT_KEPT                                                                                             \
	"id=-1 age=-1 idle=-1 db=-1 sub=-1 psub=-1 multi=-1 qbuf=-1 qbuf-free=-1 argv-mem=-1 obl=-1 oll=-1 "     \
	"omem=-1 tot-mem=-1"

static Status
put_refusal(RespClient *k, const Refusal *r)
{
	static const char *const reasons[] = { [REFUSED_COMMAND] = "command",
										   [REFUSED_KEY] = "key",
										   [REFUSED_CHANNEL] = "channel",
										   [REFUSED_LOGIN] = "auth" };
	char address[USER_NETWORK_TEXT] = "", client[USER_NETWORK_TEXT + 8 + sizeof NOT_KEPT];
	uint64_t now = clock_wall_ms();

	if (r->from.family != 0)
		user_network_text(&r->from, address);
	snprintf(client, sizeof client, "addr=%.*s " NOT_KEPT, (int) strcspn(address, "/"), address);
	KV_TRY(resp_map(k, 10));
	KV_TRY(put_number_field(k, "count", r->count));
	KV_TRY(put_text_field(k, "reason", reasons[r->reason]));
	/* node-redis finds the fields by their positions, so this one cannot be left out. */
	KV_TRY(put_text_field(k, "context", "unknown"));
	KV_TRY(resp_text(k, "object"));
	KV_TRY(resp_bulk(k, slice_of(r->object, r->object_len)));
	KV_TRY(put_text_field(k, "username", r->user[0] != '\0' ? r->user : USER_ANYBODY));
	KV_TRY(resp_text(k, "age-seconds"));
	KV_TRY(resp_double(k, now > r->last_ms ? (double) (now - r->last_ms) / 1000 : 0));
	KV_TRY(put_text_field(k, "client-info", client));
	KV_TRY(put_number_field(k, "entry-id", r->id));
	KV_TRY(put_number_field(k, "timestamp-created", r->first_ms));
	return put_number_field(k, "timestamp-last-updated", r->last_ms);
}

static Status
cmd_acl_log(RespClient *k, const RespRequest *r)
{
	static Refusal found[REFUSALS_MAX];
	int64_t wanted = LOG_ENTRIES;
	size_t n;

	if (r->n > 3)
		return resp_refuse(k, resp_wrong_subcommand(r, "ACL"));
	if (r->n == 3 && resp_is_word(r->arg[2], "reset")) {
		refusals_clear();
		audit("acl log reset", slice_of(NULL, 0), ST_OK);
		return resp_ok(k);
	}
	if (r->n == 3 && !integer_parse(r->arg[2], &wanted))
		return resp_refuse(k, ST_NOT_INTEGER);
	n = refusals_list(found);
	if (wanted < (int64_t) n)
		n = wanted > 0 ? (size_t) wanted : 0;
	KV_TRY(resp_array(k, n));
	for (size_t i = 0; i < n; i++)
		KV_TRY(put_refusal(k, &found[i]));
	return ST_OK;
}

/* These commands run at the leader, because a follower's copy of the users may lack the last change. */
#define OF_USERS (RESP_ALONE | RESP_LEADER)

const RespCommand resp_acl_commands[] = {
	{ "acl|dryrun", cmd_acl_dryrun, -4, OF_USERS, ACCESS_OWN, RESP_NO_KEYS, PROTO_PING, "server",
	  "username command [arg ...]", "Tells whether a user may send a request." },
	{ "acl|genpass", cmd_acl_genpass, -2, RESP_ALONE, ACCESS_FREE, RESP_NO_KEYS, PROTO_PING, "server",
	  "[bits]", "Returns a random password." },
	{ "acl|getuser", cmd_acl_getuser, 3, OF_USERS, ACCESS_OWN, RESP_NO_KEYS, PROTO_PING, "server", "username",
	  "Returns the permissions of a user." },
	{ "acl|list", cmd_acl_list, 2, OF_USERS | RESP_ADMIN, ACCESS_ADMIN, RESP_NO_KEYS, PROTO_PING, "server",
	  "", "Returns the permissions of all users." },
	{ "acl|log", cmd_acl_log, -2, RESP_ALONE | RESP_ADMIN, ACCESS_ADMIN, RESP_NO_KEYS, PROTO_PING, "server",
	  "[count|RESET]", "Returns the last failed logins and refusals at this node." },
	{ "acl|users", cmd_acl_list, 2, OF_USERS | RESP_ADMIN, ACCESS_ADMIN, RESP_NO_KEYS, PROTO_PING, "server",
	  "", "Returns the names of all users." },
	{ 0 },
};
