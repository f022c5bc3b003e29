/*
 * changes.c - the changes that make a stored user equal to a translated one. kvctl and the launcher run it.
 *
 * The server describes a user as lines NAME TAB WORD TAB VALUE, and takes changes as WORD=VALUE, with the same words.
 * So the properties of the translated user are written as changes, and compared with those lines. An unchanged user
 * needs no write.
 */
#include <stdlib.h>

#include "acl_internal.h"
#include "common/escape.h"
#include "common/slice_take.h"
#include "port/proc.h"

void
acl_changes_free(AclChanges *c)
{
	buf_free(&c->texts.buf);
	arena_free(&c->memory);
}

/* Adds the change that consists of the word, a =, the value and the ending. */
static Status
add_change(AclChanges *c, const char *word, Slice value, const char *ending)
{
	Buf text = {};
	Slice kept;
	Status st = buf_printf(&text, "%s=", word);

	if (st == ST_OK)
		st = buf_append_slice(&text, value);
	if (st == ST_OK)
		st = buf_append_slice(&text, slice_str(ending));
	if (st == ST_OK)
		st = acl_keep(&c->memory, slice_buf(&text), &kept);
	buf_free(&text);
	return st == ST_OK ? buf_append(&c->texts.buf, &kept, sizeof kept) : st;
}

/* ---- passwords */

/*
 * Both passwords of a user are stored in the same way, so one hash decides for the other password, too. HMAC replaces a
 * key of more than one block by its SHA-256. So the verifier of a long text would accept Redis' hash as a password.
 */
bool
acl_needs_hashes(const AclUser *u)
{
	for (int i = 0; i < u->passwords; i++)
		if (u->password[i].text.data == nullptr || u->password[i].text.len > SHA256_BLOCK)
			return true;
	return false;
}

static void
derive_keys(const AclUser *u, bool from_hashes, uint32_t rounds, AclVerifiers *v)
{
	uint8_t salted[SHA256_SIZE];

	for (int i = 0; i < u->passwords; i++) {
		const AclPassword *p = &u->password[i];

		scram_salt(from_hashes ? slice_of(p->hash, sizeof p->hash) : p->text, slice_of(v->salt, SCRAM_SALT),
				   rounds, salted);
		scram_keys(salted, &v->keys[i]);
	}
	secret_wipe(salted, sizeof salted);
}

void
acl_derive_keys(const AclUser *u, AclVerifiers *v)
{
	derive_keys(u, acl_needs_hashes(u), SCRAM_ROUNDS_TYPED, v);
}

Status
acl_take_salt(const char *shown, uint32_t *rounds, uint8_t salt[SCRAM_SALT])
{
	const char *at = shown != nullptr ? strstr(shown, "\tsalt\t") : nullptr, *hex;

	if (at == nullptr)
		return status_fail(ST_USAGE, "the user has no password yet, so a second one cannot be added");
	*rounds = (uint32_t) strtoul(at + 6, nullptr, 10);
	hex = strchr(at, ',');
	for (int i = 0; i < SCRAM_SALT; i++) {
		int high = hex != nullptr ? hex_digit(hex[1 + 2 * i]) : -1,
			low = high >= 0 ? hex_digit(hex[2 + 2 * i]) : -1;

		if (low < 0)
			return status_fail(ST_PROTOCOL, "the server's answer has no salt of the user's password");
		salt[i] = (uint8_t) (high << 4 | low);
	}
	return ST_OK;
}

Status
acl_compare_passwords(const AclUser *u, const char *shown, AclChanges *c)
{
	bool from_hashes = strstr(shown, "\thashed\t") != nullptr;
	char verifier[SCRAM_VERIFIER_TEXT];
	uint32_t rounds = 0;
	AclVerifiers v;

	if (strstr(shown, "\tsalt\t") == nullptr || (!from_hashes && acl_needs_hashes(u)))
		return ST_OK;
	KV_TRY(acl_take_salt(shown, &rounds, v.salt));
	derive_keys(u, from_hashes, rounds, &v);
	for (int i = 0; i < u->passwords; i++) {
		scram_verifier_text(rounds, v.salt, &v.keys[i], verifier);
		KV_TRY(add_change(c, "password", slice_str(verifier), ""));
	}
	return ST_OK;
}

Status
acl_change_passwords(const AclUser *u, AclVerifiers *v, AclChanges *c)
{
	static const char *const words[2][2] = { { "password", "add_password" },
											 { "hashed_password", "add_hashed_password" } };
	char verifier[SCRAM_VERIFIER_TEXT];
	bool is_short = false;

	KV_TRY(proc_random(v->salt, sizeof v->salt));
	acl_derive_keys(u, v);
	for (int i = 0; i < u->passwords; i++) {
		scram_verifier_text(SCRAM_ROUNDS_TYPED, v->salt, &v->keys[i], verifier);
		KV_TRY(add_change(c, words[acl_needs_hashes(u)][i], slice_str(verifier), ""));
		is_short |= u->password[i].text.data != nullptr && u->password[i].text.len < USER_PASSWORD_MIN;
	}
	return is_short ? add_change(c, "short", slice_str("yes"), "") : ST_OK;
}

/* ---- permissions */

/* The properties that a line decides. */
static const struct {
	const char *word;
	/* The word that removes the property, or nullptr if the value "no" does. */
	const char *removal;
	/* The value ends with =PERMISSIONS, which the removal leaves out. */
	bool has_permissions;
} properties[] = {
	{ "grant", "revoke", true },    { "channel", "revoke_channel", true }, { "deny", "allow", false },
	{ "admin", nullptr, false },    { "monitor", nullptr, false },         { "script", nullptr, false },
	{ "no_flush", nullptr, false }, { "disabled", nullptr, false },        { "backup", nullptr, false },
	{ "group", "leave", false },
};

static Status
add_flag(AclChanges *c, const char *word, bool is_set)
{
	return is_set ? add_change(c, word, slice_str("yes"), "") : ST_OK;
}

/* Lists the changes that would give a new user the permissions of `u`. */
static Status
list_properties(const AclUser *u, AclChanges *c)
{
	unsigned cluster = user_cluster_permissions(&u->rights);

	for (const UserGrant *g = u->rights.grant; g < u->rights.grant + u->rights.grants; g++) {
		const char *letters = user_letters(g->permissions), ending[] = { '=', letters[0], letters[1], '\0' };

		if (g->kind == GRANT_DENIAL)
			KV_TRY(add_change(c, "deny", g->text, ""));
		else if (g->kind == GRANT_GROUP)
			KV_TRY(add_change(c, "group", g->text, ""));
		else if (g->kind != GRANT_CLUSTER)
			KV_TRY(add_change(c, g->kind == GRANT_CHANNEL ? "channel" : "grant", g->text, ending));
	}
	KV_TRY(add_flag(c, "admin", (cluster & PERM_ADMIN) != 0));
	KV_TRY(add_flag(c, "monitor", (cluster & PERM_MONITOR) != 0));
	KV_TRY(add_flag(c, "script", (cluster & PERM_SCRIPT) != 0));
	KV_TRY(add_flag(c, "backup", (cluster & PERM_BACKUP) != 0));
	KV_TRY(add_flag(c, "no_flush", (u->rights.flags & USER_NO_FLUSH) != 0));
	return add_flag(c, "disabled", !u->is_on);
}

/* Strikes the stored property `i` from `lacking` if it is wanted, and otherwise adds its removal to `c`. */
static Status
compare_property(size_t i, Slice value, SliceArray *lacking, AclChanges *c)
{
	size_t head = strlen(properties[i].word);

	for (Slice *s = lacking->items; s < lacking->items + ARRAY_COUNT(*lacking); s++)
		if (s->len == head + 1 + value.len && slice_has_prefix(*s, slice_str(properties[i].word)) &&
			slice_has_suffix(*s, value)) {
			s->len = 0;
			return ST_OK;
		}
	if (properties[i].removal == nullptr)
		return add_change(c, properties[i].word, slice_str("no"), "");
	while (properties[i].has_permissions && value.len > 0 && value.data[--value.len] != '=')
		continue;
	return add_change(c, properties[i].removal, value, "");
}

static Status
compare_line(Slice line, SliceArray *lacking, AclChanges *c)
{
	Buf value = {};
	Slice word;
	Status st;

	(void) slice_take_until(&line, '\t');
	word = slice_take_until(&line, '\t');
	st = unescape(&value, (const char *) line.data, line.len);
	for (size_t i = 0; i < sizeof properties / sizeof *properties && st == ST_OK; i++)
		if (slice_eq(word, slice_str(properties[i].word)))
			st = compare_property(i, slice_buf(&value), lacking, c);
	buf_free(&value);
	return st;
}

Status
acl_change_rights(const AclUser *u, Slice shown, AclChanges *c)
{
	AclChanges wanted = {};
	Status st = list_properties(u, &wanted);

	while (shown.len > 0 && st == ST_OK)
		st = compare_line(slice_take_until(&shown, '\n'), &wanted.texts, c);
	for (size_t i = 0; i < ARRAY_COUNT(wanted.texts) && st == ST_OK; i++) {
		Slice text = wanted.texts.items[i];

		if (text.len > 0 && (st = acl_keep(&c->memory, text, &text)) == ST_OK)
			st = buf_append(&c->texts.buf, &text, sizeof text);
	}
	acl_changes_free(&wanted);
	return st;
}

Status
acl_describe_rights(const AclUser *u, Buf *out)
{
	AclChanges all = {};
	Status st = list_properties(u, &all);

	for (size_t i = 0; i < ARRAY_COUNT(all.texts) && st == ST_OK; i++) {
		Slice value = all.texts.items[i], word = slice_take_until(&value, '=');

		st = buf_printf(out, "\t%.*s\t", (int) word.len, (const char *) word.data);
		if (st == ST_OK)
			st = escape_tsv(out, value);
		if (st == ST_OK)
			st = buf_append(out, "\n", 1);
	}
	acl_changes_free(&all);
	return st;
}
