/*
 * user_token.c - tokens: random bytes with which a program logs in as a user. Only their hashes are stored.
 *
 * A hash does not reveal its token. Each token is a system key named by its SHA-256, with its expiry and its user's
 * name as the value, and a login finds it with one read. This file adds, lists and deletes tokens for the command
 * USER. A Change is a conditional write of such keys (user_store.h).
 */
#include "common/escape.h"
#include "common/integer.h"
#include "user_change.h"
#include "user_store.h"

/* The number of bytes at the start of a token's hash that serve as its id in lists and commands. */
#define TOKEN_SHOWN 8

typedef struct TokenSearch {
	/* The user whose tokens are wanted. */
	Slice name;
	/* The beginning of the wanted token's hash. If it is empty, all tokens of the user match. */
	Slice id;
	/* The change to which the deletions of the matching tokens are added. */
	Change *ch;
	int found;
} TokenSearch;

static bool
is_token_of(const TokenSearch *s, Slice key, Slice value)
{
	return value.len > USER_TOKEN_HEAD &&
		   slice_eq(slice_of(value.data + USER_TOKEN_HEAD, value.len - USER_TOKEN_HEAD), s->name) &&
		   slice_has_prefix(slice_of(key.data + 2, key.len - 2), s->id);
}

static Status
delete_token(void *arg, Slice key, Slice value, uint64_t version)
{
	TokenSearch *s = arg;

	if (!is_token_of(s, key, value))
		return ST_OK;
	s->found++;
	return change_add(s->ch, OP_DELETE, key, slice_of(NULL, 0), version);
}

Status
tokens_drop(Change *ch, Slice name)
{
	TokenSearch s = { .name = name, .ch = ch };

	return stored_each(USER_TAG_TOKEN, delete_token, &s);
}

static Status
describe_token(void *arg, Slice key, Slice value, uint64_t version)
{
	Buf *out = arg;

	(void) version;
	if (value.len <= USER_TOKEN_HEAD || key.len != USER_TOKEN_KEY_SIZE)
		return ST_OK;
	for (int i = 0; i < TOKEN_SHOWN; i++)
		KV_TRY(buf_printf(out, "%02x", key.data[2 + i]));
	return buf_printf(out, "\t%.*s\t%llu\n", (int) (value.len - USER_TOKEN_HEAD),
					  (const char *) value.data + USER_TOKEN_HEAD,
					  (unsigned long long) get_u64(value.data + 8));
}

/* The arguments of a request about a token: hash= with 64 hex digits or id= with 16, and until= in ms since 1970. */
typedef struct TokenWords {
	uint8_t hash[SHA256_SIZE];
	/* The number of hex digits that were given for `hash`, by either word. */
	size_t digits;
	uint64_t until_ms;
} TokenWords;

static Status
take_token_words(Slice changes, TokenWords *out)
{
	Reader r = reader_of(changes.data, changes.len);
	Slice word, value;
	Status st;

	*out = (TokenWords){ 0 };
	while (user_next_change(&r, &word, &value, &st)) {
		bool hash = slice_eq(word, slice_str("hash")), id = slice_eq(word, slice_str("id")), ok = true;

		if (hash || id)
			out->digits = value.len;
		if ((hash && value.len != 2 * SHA256_SIZE) || (id && value.len != 2 * TOKEN_SHOWN))
			ok = false;
		for (size_t i = 0; i < value.len && (hash || id) && ok; i++) {
			int digit = hex_digit((char) value.data[i]);

			ok = digit >= 0;
			out->hash[i / 2] |= (uint8_t) (ok ? digit << (i % 2 == 0 ? 4 : 0) : 0);
		}
		if (!hash && !id)
			ok = slice_eq(word, slice_str("until")) && integer_parse_u64(value, &out->until_ms);
		if (!ok)
			return status_fail(
				ST_BAD_REQUEST,
				"a token is named by the %d digits that kvctl token list shows (id=DIGITS; a new one: "
				"hash=DIGITS), and has until=MS",
				2 * TOKEN_SHOWN);
	}
	return st;
}

static Status
try_add_token(Client *c, const UserRequest *q, const TokenWords *w, Stored *user)
{
	uint8_t key[USER_TOKEN_KEY_SIZE] = { 0, USER_TAG_TOKEN }, user_at[USER_KEY_MAX];
	uint8_t value[USER_TOKEN_HEAD + SCRAM_USER_MAX] = { 1 };
	Change ch;

	KV_TRY(stored_read(user_key(q->name, user_at), user));
	if (user->version == 0)
		return user_unknown(q->name);
	memcpy(key + 2, w->hash, SHA256_SIZE);
	put_u64(value + 8, w->until_ms);
	memcpy(value + USER_TOKEN_HEAD, q->name.data, q->name.len);
	KV_TRY(change_begin(&ch, c, q->timeout_ms));
	KV_TRY(change_add(&ch, OP_PUT, slice_of(key, sizeof key), slice_of(value, USER_TOKEN_HEAD + q->name.len),
					  0));
	KV_TRY(change_add(&ch, OP_CHECK, slice_buf(&user->key), slice_of(NULL, 0), user->version));
	return change_end(&ch);
}

static Status
delete_tokens(Client *c, const UserRequest *q, const TokenWords *w, int *n)
{
	Change ch;
	TokenSearch s = { .name = q->name, .id = slice_of(w->hash, w->digits / 2), .ch = &ch };

	KV_TRY(change_begin(&ch, c, q->timeout_ms));
	KV_TRY(stored_each(USER_TAG_TOKEN, delete_token, &s));
	*n = s.found;
	return s.found > 0 ? change_end(&ch) : status_fail(ST_NOT_FOUND, "there is no such token");
}

Status
tokens_do(Client *c, const UserRequest *q, Buf *out)
{
	Stored user = { 0 };
	TokenWords w;
	int n = 1;
	Status st = take_token_words(q->changes, &w);

	if (st == ST_OK && q->action == PROTO_USER_TOKEN_ADD && w.digits != 2 * SHA256_SIZE)
		st = status_fail(ST_BAD_REQUEST, "a new token has hash=64 digits");
	if (st == ST_OK)
		st = ST_CONDITION_FAILED;
	for (int i = 0; i < CHANGE_TRIES && st == ST_CONDITION_FAILED; i++)
		st = q->action == PROTO_USER_TOKEN_ADD ? try_add_token(c, q, &w, &user) : delete_tokens(c, q, &w, &n);
	stored_free(&user);
	KV_TRY(st);
	KV_TRY(change_settle(c, q->timeout_ms));
	return buf_printf(out, "%d\n", n);
}

Status
tokens_list(Slice changes, Buf *out)
{
	return stored_list(USER_TAG_TOKEN, changes, describe_token, out);
}
