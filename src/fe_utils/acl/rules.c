/*
 * rules.c - reads the rules of an ACL line from left to right, as Redis does. kvctl and the launcher run it.
 *
 * The result says what the line allows in Redis, and translate.c turns that into permissions. A word that is no rule
 * may be a password that lacks its >, so no message quotes it.
 */
#include <stdarg.h>
#include <stdio.h>
#include <strings.h>

#include "acl_internal.h"
#include "common/escape.h"

typedef struct Reading {
	AclUser *user;
	AclRules rules;
} Reading;

void
acl_object(AclUser *u, const char *format, ...)
{
	va_list arguments;

	if (u->obstacle[0] != '\0')
		return;
	va_start(arguments, format);
	(void) vsnprintf(u->obstacle, sizeof u->obstacle, format, arguments);
	va_end(arguments);
}

Status
acl_keep(Arena *memory, Slice bytes, Slice *out)
{
	uint8_t *copy = arena_alloc(memory, bytes.len + 1);

	if (copy == nullptr)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for the rules of a user");
	if (bytes.len > 0)
		memcpy(copy, bytes.data, bytes.len);
	copy[bytes.len] = '\0';
	*out = slice_of(copy, bytes.len);
	return ST_OK;
}

/* ---- passwords */

static AclPassword
password_of(Slice text)
{
	AclPassword p = { .text = text };
	Sha256 h;

	sha256_begin(&h);
	sha256_add(&h, text.data, text.len);
	sha256_end(&h, p.hash);
	return p;
}

static AclPassword *
find_password(AclUser *u, const AclPassword *p)
{
	for (int i = 0; i < u->passwords; i++)
		if (memcmp(u->password[i].hash, p->hash, sizeof p->hash) == 0)
			return &u->password[i];
	return nullptr;
}

static void
add_password(AclUser *u, AclPassword p)
{
	AclPassword *known = find_password(u, &p);

	u->needs_no_password = false;
	if (known != nullptr && p.text.data != nullptr)
		*known = p;
	else if (known == nullptr && u->passwords < ACL_PASSWORDS_MAX)
		u->password[u->passwords++] = p;
	else if (known == nullptr)
		acl_object(u, "it names more than %d passwords, and a user of kvd has at most two",
				   ACL_PASSWORDS_MAX);
}

void
acl_add_password(AclUser *u, Slice text)
{
	add_password(u, password_of(text));
}

bool
acl_learn_password(AclUser *u, Slice text)
{
	AclPassword p = password_of(text), *known = find_password(u, &p);

	if (known != nullptr)
		*known = p;
	return known != nullptr;
}

static bool
take_hash(Slice hex, AclPassword *out)
{
	*out = (AclPassword){};
	for (size_t i = 0; i < hex.len && i < 2 * sizeof out->hash; i++) {
		int digit = hex_digit((char) hex.data[i]);

		if (digit < 0)
			return false;
		out->hash[i / 2] = (uint8_t) (out->hash[i / 2] << 4 | digit);
	}
	return hex.len == 2 * sizeof out->hash;
}

/* Applies a rule >PASSWORD, <PASSWORD, #HASH or !HASH. */
static void
take_password(AclUser *u, uint8_t sign, Slice text)
{
	AclPassword p = password_of(text), *known;

	if ((sign == '#' || sign == '!') && !take_hash(text, &p)) {
		acl_object(u, "a rule with %c needs the 64 hexadecimal digits of a SHA-256", sign);
	} else if (sign == '>' || sign == '#') {
		add_password(u, p);
	} else if ((known = find_password(u, &p)) != nullptr) {
		u->passwords--;
		memmove(known, known + 1, (size_t) (u->password + u->passwords - known) * sizeof p);
	}
}

/* ---- keys and channels */

static Status
add_pattern(AclUser *u, AclPatterns *all, Slice rule, Slice pattern, unsigned permissions)
{
	AclPattern p = { .rule = rule, .permissions = permissions };
	Buf prefix = {};
	Status st = ST_OK;
	size_t at = 0;

	for (; st == ST_OK && at < pattern.len && strchr("*?[", pattern.data[at]) == nullptr; at++) {
		at += pattern.data[at] == '\\' && at + 1 < pattern.len;
		st = buf_append(&prefix, pattern.data + at, 1);
	}
	p.is_prefix = at < pattern.len;
	for (; at < pattern.len; at++)
		p.is_prefix &= pattern.data[at] == '*';
	if (prefix.len > USER_PREFIX_MAX)
		acl_object(u, "a pattern is longer than the %d bytes of a grant", USER_PREFIX_MAX);
	if (st == ST_OK)
		st = acl_keep(&u->memory, slice_buf(&prefix), &p.prefix);
	buf_free(&prefix);
	return st == ST_OK ? buf_append(&all->buf, &p, sizeof p) : st;
}

/* Applies a rule ~PATTERN, or one such as %R~PATTERN. */
static Status
add_keys(Reading *r, Slice rule)
{
	unsigned permissions = rule.data[0] == '~' ? PERM_READ_WRITE : 0;
	size_t at = rule.data[0] == '%';

	for (; at < rule.len && strchr("rRwW", rule.data[at]) != nullptr; at++)
		permissions |= (rule.data[at] | 0x20) == 'r' ? PERM_READ : PERM_WRITE;
	if (permissions != 0 && at < rule.len && rule.data[at] == '~')
		return add_pattern(r->user, &r->rules.keys, rule, slice_after(rule, at + 1), permissions);
	acl_object(r->user, "a rule with %% has to begin with %%R~, %%W~ or %%RW~");
	return ST_OK;
}

static Status
add_channels(Reading *r, Slice rule)
{
	return add_pattern(r->user, &r->rules.channels, rule, slice_after(rule, 1), PERM_READ_WRITE);
}

/* ---- commands */

/* Returns true if `name` is the command, or the command whose subcommand it is. */
static bool
is_named(const AclCommand *c, Slice name)
{
	return c->name.len >= name.len && (c->name.len == name.len || c->name.data[name.len] == '|') &&
		   strncasecmp((const char *) c->name.data, (const char *) name.data, name.len) == 0;
}

/* Returns true for a command of a module, such as ft.search, and for the help of a command. */
static bool
is_beside_table(Slice name)
{
	return memchr(name.data, '.', name.len) != nullptr ||
		   (name.len > 5 && acl_list_has("|help", slice_after(name, name.len - 5)));
}

/* Applies a rule such as +get, -client|kill or +@read. */
static Status
take_commands(Reading *r, Slice rule)
{
	bool allows = rule.data[0] == '+', is_category = rule.len > 1 && rule.data[1] == '@', is_known = false;
	Slice name = slice_after(rule, 1 + is_category);
	bool is_all = is_category && acl_list_has("all", name);
	const AclCommand *c;
	size_t n = acl_commands(&c);

	for (size_t i = 0; i < n; i++)
		if (is_all || (is_category ? acl_list_has(c[i].categories, name) : is_named(&c[i], name))) {
			r->rules.allows[i] = allows;
			is_known = true;
		}
	if (is_all || acl_list_has("select", name))
		r->rules.limits_select = false;
	else if (name.len > 7 && acl_list_has("select|", slice_of(name.data, 7)))
		r->rules.limits_select = true;
	else if (is_category && !is_known && !acl_is_foreign_category(name))
		acl_object(r->user, "Redis has no category @%.*s", (int) name.len, (const char *) name.data);
	else if (!is_category && !is_known && !allows && !is_beside_table(name))
		return buf_printf(&r->rules.unknown, " %.*s", (int) rule.len, (const char *) rule.data);
	return ST_OK;
}

/* ---- a line */

static Status
reset(Reading *r)
{
	r->user->is_on = r->user->needs_no_password = false;
	r->user->passwords = 0;
	r->rules.limits_databases = false;
	buf_clear(&r->rules.keys.buf);
	buf_clear(&r->rules.channels.buf);
	KV_TRY(take_commands(r, slice_str("-@all")));
	return r->rules.origin.all_channels ? add_channels(r, slice_str("&*")) : ST_OK;
}

/* Applies a rule that is one fixed word, such as nopass. */
static Status
take_word(Reading *r, Slice rule)
{
	AclUser *u = r->user;

	if (acl_list_has("reset", rule))
		return reset(r);
	if (acl_list_has("allkeys", rule))
		return add_keys(r, slice_str("~*"));
	if (acl_list_has("allchannels", rule))
		return add_channels(r, slice_str("&*"));
	if (acl_list_has("allcommands nocommands", rule))
		return take_commands(r, slice_str(acl_list_has("allcommands", rule) ? "+@all" : "-@all"));
	if (acl_list_has("on off", rule)) {
		u->is_on = acl_list_has("on", rule);
	} else if (acl_list_has("nopass resetpass", rule)) {
		u->needs_no_password = acl_list_has("nopass", rule);
		u->passwords = 0;
	} else if (acl_list_has("resetkeys resetchannels", rule)) {
		buf_clear(acl_list_has("resetkeys", rule) ? &r->rules.keys.buf : &r->rules.channels.buf);
	} else if (acl_list_has("resetdbs alldbs", rule) || slice_has_prefix(rule, slice_str("db="))) {
		r->rules.limits_databases = !acl_list_has("alldbs", rule);
	} else if (!acl_list_has("sanitize-payload skip-sanitize-payload clearselectors", rule)) {
		acl_object(u, "it has a word that is no rule of Redis");
	}
	return ST_OK;
}

static Status
take_rule(Reading *r, Slice rule)
{
	switch (rule.len > 0 ? rule.data[0] : '\0') {
	case '>':
	case '<':
	case '#':
	case '!':
		take_password(r->user, rule.data[0], slice_after(rule, 1));
		return ST_OK;
	case '~':
	case '%':
		return add_keys(r, rule);
	case '&':
		return add_channels(r, rule);
	case '+':
	case '-':
		return take_commands(r, rule);
	case '(':
		acl_object(r->user, "it has a selector, and a user of kvd has only one set of permissions");
		return ST_OK;
	default:
		return take_word(r, rule);
	}
}

Status
acl_translate(const Slice *word, size_t n, AclOrigin origin, AclUser *out)
{
	Reading r = { .user = out, .rules.origin = origin };
	Status st;

	*out = (AclUser){ .name = word[0] };
	st = reset(&r);
	for (size_t i = 1; i < n && st == ST_OK; i++)
		st = take_rule(&r, word[i]);
	if (st == ST_OK)
		st = acl_choose_rights(&r.rules, out);
	buf_free(&r.rules.keys.buf);
	buf_free(&r.rules.channels.buf);
	buf_free(&r.rules.unknown);
	return st;
}

void
acl_free(AclUser *u)
{
	buf_free(&u->more);
	buf_free(&u->remarks);
	arena_free(&u->memory);
}

const char *
acl_obstacle(const AclUser *u)
{
	if (u->obstacle[0] != '\0')
		return u->obstacle;
	if (!user_name_ok(u->name))
		return "a name of kvd has at most 63 letters, digits and the signs . _ - @";
	if (u->passwords > 2)
		return "a user of kvd has at most two passwords";
	if (u->needs_no_password && u->is_on && !slice_eq(u->name, slice_str(ACL_DEFAULT_USER)))
		return "it has nopass, and in kvd only the user default can do without a password";
	return nullptr;
}
