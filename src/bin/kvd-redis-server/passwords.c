/*
 * passwords.c - decides which passwords of a user's line are stored at a start (accounts.h).
 *
 * The record of a line remembers its passwords by a salted *digest* of their SHA-256, so a password is recognized
 * whether the line has its text or its hash. A remembered password that the stored user no longer has was *revoked*
 * with kvctl, and no start stores it again. The record has these lines, after one with the salt:
 *
 *   TAB password TAB DIGEST SPACE VERIFIER    the line had it, and it is stored with this verifier
 *   TAB set TAB DIGEST SPACE VERIFIER         the same for a password from CONFIG SET
 *   TAB paused TAB DIGEST                     the line has it, and CONFIG SET has replaced it
 *   TAB revoked TAB DIGEST
 */
#include <stdlib.h>

#include "accounts.h"
#include "common/slice_take.h"
#include "port/proc.h"

#define DIGEST_BYTES 16

static const char *const origin_words[] = { [PASSWORD_OF_LINE] = "password",
											[PASSWORD_SET] = "set",
											[PASSWORD_PAUSED] = "paused",
											[PASSWORD_REVOKED] = "revoked" };

static const char *
text_of_slice(Slice s)
{
	return text_of("%.*s", (int) s.len, s.len > 0 ? (const char *) s.data : "");
}

static int
read_record(const char *recorded, KnownPassword out[KNOWN_PASSWORDS_MAX])
{
	int n = 0;

	for (Slice rest = slice_str(recorded); rest.len > 0 && n < KNOWN_PASSWORDS_MAX;) {
		Slice line = slice_take_until(&rest, '\n'), word, digest;

		(void) slice_take_until(&line, '\t');
		word = slice_take_until(&line, '\t');
		digest = slice_take_until(&line, ' ');
		for (PasswordOrigin o = 0; o <= PASSWORD_REVOKED; o++)
			if (slice_eq(word, slice_str(origin_words[o])))
				out[n++] = (KnownPassword){ o, text_of_slice(digest), text_of_slice(line) };
	}
	return n;
}

static const char *
digest_of(const Passwords *p, const AclPassword *password)
{
	AclUser u = { .password = { *password }, .passwords = 1 };
	AclVerifiers v;

	u.password[0].text = (Slice){};
	memcpy(v.salt, p->salt, sizeof v.salt);
	acl_derive_keys(&u, &v);
	return hex_of((const uint8_t *) &v.keys[0], DIGEST_BYTES);
}

/* Sets *verifier to the one that the stored user would have for this password. It stays if that cannot be known. */
static Status
derive_verifier(const AclPassword *password, const char *shown, const char **verifier)
{
	const AclUser u = { .password = { *password }, .passwords = 1 };
	AclChanges changes = {};
	Status st = acl_compare_passwords(&u, shown, &changes);

	if (st == ST_OK && ARRAY_COUNT(changes.texts) > 0) {
		(void) slice_take_until(&changes.texts.items[0], '=');
		*verifier = text_of_slice(changes.texts.items[0]);
	}
	acl_changes_free(&changes);
	return st;
}

static Status
is_stored(kv_client *c, const Stored *s, const char *verifier, bool *out)
{
	const Slice change = slice_str(text_of("password=%s", verifier));
	const char *answer;

	*out = false;
	if (s->shown[0] == '\0' || verifier[0] == '\0')
		return ST_OK;
	KV_TRY(user_request(c, KV_USER_SHOW, s->name, &change, 1, &answer));
	*out = strstr(answer, "\tmatches\t1") != nullptr;
	return ST_OK;
}

/* The passwords of the line come first, so it is the oldest revoked ones that are forgotten. */
static void
remember(Passwords *p, KnownPassword k)
{
	if (p->n < KNOWN_PASSWORDS_MAX)
		p->known[p->n++] = k;
}

/* Removes the password with this digest from the n earlier ones, and returns it. Its digest is nullptr if it is new. */
static KnownPassword
take_earlier(KnownPassword *earlier, int n, const char *digest)
{
	for (KnownPassword *k = earlier; k < earlier + n; k++)
		if (k->digest != nullptr && strcmp(k->digest, digest) == 0) {
			KnownPassword found = *k;

			k->digest = nullptr;
			return found;
		}
	return (KnownPassword){ .verifier = "" };
}

/* If kvctl has replaced the password from CONFIG SET, or deleted the user, the paused ones are revoked. */
static Status
review_pause(kv_client *c, const Stored *s, KnownPassword *earlier, int n)
{
	bool is_intact = false;

	for (const KnownPassword *k = earlier; k < earlier + n && !is_intact; k++)
		if (k->origin == PASSWORD_SET)
			KV_TRY(is_stored(c, s, k->verifier, &is_intact));
	for (KnownPassword *k = earlier; k < earlier + n && !is_intact; k++)
		if (k->origin == PASSWORD_PAUSED)
			k->origin = PASSWORD_REVOKED;
	return ST_OK;
}

static Status
review_line(kv_client *c, const Stored *s, const AclUser *u, KnownPassword *earlier, int n, Passwords *p)
{
	for (const AclPassword *password = u->password; password < u->password + u->passwords; password++) {
		const char *digest = digest_of(p, password);
		KnownPassword k = take_earlier(earlier, n, digest);
		bool is_there, is_revoked;

		KV_TRY(derive_verifier(password, s->shown, &k.verifier));
		KV_TRY(is_stored(c, s, k.verifier, &is_there));
		is_revoked =
			!is_there && k.digest != nullptr && k.origin != PASSWORD_PAUSED && p->origin == PASSWORD_OF_LINE;
		remember(p, (KnownPassword){ is_revoked ? PASSWORD_REVOKED : p->origin, digest,
									 is_revoked ? "" : k.verifier });
		if (!is_revoked)
			p->wanted.password[p->wanted.passwords++] = *password;
		p->has_revoked |= is_revoked;
		p->writes |= !is_there && !is_revoked;
		p->foreign -= is_there;
	}
	return ST_OK;
}

/* Reviews the remembered passwords that the line no longer has. */
static Status
review_rest(kv_client *c, const Stored *s, const KnownPassword *earlier, int n, Passwords *p)
{
	for (const KnownPassword *k = earlier; k < earlier + n; k++) {
		bool is_there;

		if (k->digest == nullptr)
			continue;
		KV_TRY(is_stored(c, s, k->verifier, &is_there));
		/* The password from CONFIG SET ends at a restart, unless the user would then have none. */
		if (is_there && k->origin == PASSWORD_SET && p->wanted.passwords == 0) {
			remember(p, *k);
			continue;
		}
		p->writes |= is_there;
		p->foreign -= is_there;
		if (!is_there && k->origin != PASSWORD_PAUSED)
			remember(p, (KnownPassword){ PASSWORD_REVOKED, k->digest, "" });
		else if (p->origin == PASSWORD_SET && k->origin != PASSWORD_SET)
			remember(p, (KnownPassword){ PASSWORD_PAUSED, k->digest, "" });
	}
	return ST_OK;
}

Status
passwords_review(kv_client *c, const Stored *s, const AclUser *u, PasswordOrigin origin, Passwords *p)
{
	const char *count = strstr(s->shown, "\tpasswords\t");
	bool has_record = strstr(s->recorded, "\tsalt\t") != nullptr;
	KnownPassword earlier[KNOWN_PASSWORDS_MAX];
	int n = read_record(s->recorded, earlier);
	uint32_t rounds;

	*p = (Passwords){ .origin = origin,
					  .foreign =
						  count != nullptr ? (int) strtol(count + strlen("\tpasswords\t"), nullptr, 10) : 0 };
	KV_TRY(has_record ? acl_take_salt(s->recorded, &rounds, p->salt) : proc_random(p->salt, sizeof p->salt));
	KV_TRY(review_pause(c, s, earlier, n));
	KV_TRY(review_line(c, s, u, earlier, n, p));
	KV_TRY(review_rest(c, s, earlier, n, p));
	p->writes |= p->foreign > 0 && (!has_record || origin == PASSWORD_SET);
	/* If the line has got the text of a hash, kvctl and libkv can log in with it, too. */
	p->writes |= p->foreign == 0 && p->wanted.passwords > 0 && !acl_needs_hashes(&p->wanted) &&
				 strstr(s->shown, "\thashed\t") != nullptr;
	return ST_OK;
}

Status
passwords_change(Passwords *p, AclChanges *c)
{
	char verifier[SCRAM_VERIFIER_TEXT];
	AclVerifiers v;
	int i = 0;

	if (!p->writes)
		return ST_OK;
	/* A password that kvctl has added is the newer one, which this change keeps. */
	if (p->wanted.passwords == 0) {
		const Slice change = slice_str(p->foreign > 0 ? "passwords=1" : "passwords=0");

		return buf_append(&c->texts.buf, &change, sizeof change);
	}
	KV_TRY(acl_change_passwords(&p->wanted, &v, c));
	for (KnownPassword *k = p->known; k < p->known + p->n; k++)
		if (k->origin == p->origin) {
			KV_ASSERT(i < p->wanted.passwords);
			scram_verifier_text(SCRAM_ROUNDS_TYPED, v.salt, &v.keys[i++], verifier);
			k->verifier = text_of("%s", verifier);
		}
	return ST_OK;
}

void
passwords_keep_revoked(Passwords *p)
{
	int n = p->n;

	p->n = 0;
	for (int i = 0; i < n; i++)
		if (p->known[i].origin == PASSWORD_REVOKED)
			remember(p, p->known[i]);
}

Status
passwords_describe(const Passwords *p, Buf *out)
{
	KV_TRY(buf_printf(out, "\tsalt\t%d,%s\n", SCRAM_ROUNDS_TYPED, hex_of(p->salt, sizeof p->salt)));
	for (const KnownPassword *k = p->known; k < p->known + p->n; k++)
		KV_TRY(buf_printf(out, "\t%s\t%s %s\n", origin_words[k->origin], k->digest, k->verifier));
	return ST_OK;
}
