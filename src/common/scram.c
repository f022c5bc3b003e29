/*
 * scram.c - SCRAM-SHA-256: the texts of both sides, and the proofs in them.
 *
 * SCRAM (RFC 5802) is a login in which the password never travels. Client and server exchange random numbers, and each
 * proves with an HMAC that it has keys derived from the password. common/scram.h shows the steps.
 *
 * The HMACs cover the whole exchange (the RFC's AuthMessage), so a recorded proof fits no other login. That is the
 * client's first message without its header, the server's first one, and the client's last one up to its proof, joined
 * by commas. The buffer `said` collects it up to and including the second of these commas.
 */
#include "common/scram.h"

#include <stdio.h>

#include "common/escape.h"
#include "common/integer.h"

#define BOUND "p=tls-exporter,,"
#define PROOF_AT ",p="

/* ---- keys */

void
scram_salt_begin(ScramSalting *s, Slice password, Slice salt, uint32_t rounds)
{
	static const uint8_t first_block[4] = { 0, 0, 0, 1 };
	Slice pieces[] = { salt, { first_block, sizeof first_block } };

	hmac_key(&s->key, password);
	hmac_with(&s->key, pieces, 2, s->last);
	memcpy(s->salted, s->last, sizeof s->last);
	s->left = rounds > 0 ? rounds - 1 : 0;
}

/*
 * Computes up to most_rounds further rounds of the salted password. Each round is the HMAC of the previous result. The
 * key stays the same, so its two pads are hashed only once.
 */
void
scram_salt_step(ScramSalting *s, uint32_t most_rounds)
{
	for (; most_rounds > 0 && s->left > 0; most_rounds--, s->left--) {
		hmac_again(&s->key, s->last);
		for (int k = 0; k < SHA256_SIZE; k++)
			s->salted[k] ^= s->last[k];
	}
}

void
scram_salt(Slice password, Slice salt, uint32_t rounds, uint8_t salted[SHA256_SIZE])
{
	ScramSalting s;

	scram_salt_begin(&s, password, salt, rounds);
	scram_salt_step(&s, rounds);
	memcpy(salted, s.salted, sizeof s.salted);
	secret_wipe(&s, sizeof s);
}

static void
hmac_text(const uint8_t key[SHA256_SIZE], const char *text, uint8_t out[SHA256_SIZE])
{
	Slice piece = slice_str(text);

	hmac_sha256(slice_of(key, SHA256_SIZE), &piece, 1, out);
}

static void
hash_once(const uint8_t in[SHA256_SIZE], uint8_t out[SHA256_SIZE])
{
	Sha256 h;

	sha256_begin(&h);
	sha256_add(&h, in, SHA256_SIZE);
	sha256_end(&h, out);
}

void
scram_verifier_text(uint32_t rounds, const uint8_t salt[SCRAM_SALT], const ScramKeys *keys,
					char out[SCRAM_VERIFIER_TEXT])
{
	const uint8_t *bytes = (const uint8_t *) keys;
	size_t n = (size_t) snprintf(out, SCRAM_VERIFIER_TEXT, "%u,", (unsigned) rounds);

	for (size_t i = 0; i < SCRAM_SALT + sizeof *keys; i++, n += 2)
		(void) snprintf(out + n, SCRAM_VERIFIER_TEXT - n, "%02x",
						i < SCRAM_SALT ? salt[i] : bytes[i - SCRAM_SALT]);
}

void
scram_client_key(const uint8_t salted[SHA256_SIZE], uint8_t out[SHA256_SIZE])
{
	hmac_text(salted, "Client Key", out);
}

bool
scram_is_client_key(const uint8_t key[SHA256_SIZE], const ScramKeys *keys)
{
	uint8_t stored[SHA256_SIZE];

	hash_once(key, stored);
	return secret_equal(stored, keys->stored, SHA256_SIZE);
}

void
scram_keys(const uint8_t salted[SHA256_SIZE], ScramKeys *out)
{
	uint8_t client[SHA256_SIZE];

	scram_client_key(salted, client);
	hash_once(client, out->stored);
	hmac_text(salted, "Server Key", out->server);
	secret_wipe(client, sizeof client);
}

/* ---- texts */

/*
 * Takes the field NAME=VALUE, up to a comma or the end, off the front of *text. Returns false if the next field has
 * another name.
 */
static bool
next_field(Slice *text, char name, Slice *value)
{
	const uint8_t *comma;

	if (text->len < 2 || text->data[0] != (uint8_t) name || text->data[1] != '=')
		return false;
	*value = slice_of(text->data + 2, text->len - 2);
	comma = value->len > 0 ? memchr(value->data, ',', value->len) : NULL;
	if (comma != NULL)
		value->len = (size_t) (comma - value->data);
	*text = comma != NULL ? slice_of(comma + 1, text->len - value->len - 3) : slice_of(NULL, 0);
	return true;
}

static bool
is_nonce(Slice s)
{
	for (size_t i = 0; i < s.len; i++)
		if (s.data[i] <= ' ' || s.data[i] > '~' || s.data[i] == ',')
			return false;
	return s.len > 0;
}

static Status
decode_exactly(Slice text, size_t len, Buf *out)
{
	buf_clear(out);
	return base64_decode(out, (const char *) text.data, text.len) == ST_OK && out->len == len
			   ? ST_OK
			   : status_fail(ST_BAD_REQUEST, "a proof of SCRAM-SHA-256 has %zu bytes in base64", len);
}

/* Computes the HMAC of the RFC's AuthMessage: `said`, followed by the client's last message up to its proof. */
static void
prove(const uint8_t key[SHA256_SIZE], const Buf *said, Slice last, uint8_t out[SHA256_SIZE])
{
	Slice pieces[] = { slice_buf(said), last };

	hmac_sha256(slice_of(key, SHA256_SIZE), pieces, 2, out);
}

/* Appends the value of the field c=, which is the base64 of the first message's header and the channel binding. */
static Status
put_binding(Buf *out, const char *head, Slice binding)
{
	Buf bytes = { 0 };
	Status st = buf_append(&bytes, head, strlen(head));

	if (st == ST_OK)
		st = buf_append_slice(&bytes, binding);
	if (st == ST_OK)
		st = base64_encode(out, slice_buf(&bytes));
	buf_free(&bytes);
	return st;
}

/* ---- the server's side */

static Status
bad(const char *what)
{
	return status_fail(ST_BAD_REQUEST, "SCRAM-SHA-256: %s", what);
}

/* Decodes the user's name into s->user. In it, "=2C" stands for a comma, and "=3D" for an equals sign. */
static Status
take_user(ScramServer *s, Slice name)
{
	size_t n = 0;

	for (size_t i = 0; i < name.len; i++) {
		char c = (char) name.data[i];

		if (c == '=') {
			Slice code = slice_of(name.data + i + 1, name.len - i - 1 < 2 ? name.len - i - 1 : 2);

			c = slice_eq(code, slice_str("2C")) ? ',' : '=';
			if (c == '=' && !slice_eq(code, slice_str("3D")))
				return bad("the user's name has a wrong escape");
			i += 2;
		}
		if (c == '\0' || n == SCRAM_USER_MAX)
			return bad("the user's name is too long");
		s->user[n++] = c;
	}
	s->user[n] = '\0';
	return n > 0 ? ST_OK : bad("the user has no name");
}

/*
 * Checks the header of the client's first message, and returns its length in *len. "n,," means no channel binding,
 * "y,," that the client supports one but saw no offer, and BOUND that it uses one.
 */
static Status
take_head(ScramServer *s, Slice text, Slice binding, size_t *len)
{
	const char *head = text.len > 0 && text.data[0] == 'y' ? "y,," : "n,,";

	if (slice_has_prefix(text, slice_str("p="))) {
		if (binding.len == 0)
			return bad("no channel binding is offered here");
		head = BOUND;
		s->bound = true;
	}
	if (!slice_has_prefix(text, slice_str(head)))
		return s->bound ? bad("the only channel binding here is tls-exporter")
						: bad("the first message must begin with n,, and name no other identity");
	if (head[0] == 'y' && binding.len > 0)
		return status_fail(ST_FOREIGN, "this server offers channel binding, but the client was told that "
									   "it does not: the connection may be intercepted");
	*len = strlen(head);
	return put_binding(&s->binding, head, s->bound ? binding : SCRAM_UNBOUND);
}

Status
scram_server_begin(ScramServer *s, Slice text, Slice binding)
{
	Slice rest, user, nonce;
	size_t head = 0;

	scram_server_end(s);
	if (text.len > SCRAM_TEXT_MAX)
		return bad("the text is too long");
	KV_TRY(take_head(s, text, binding, &head));
	rest = slice_of(text.data + head, text.len - head);
	/* The name may be a mistyped password. A buffer that grows would leave a copy of it behind. */
	KV_TRY(buf_reserve(&s->said, (size_t) 3 * SCRAM_TEXT_MAX));
	KV_TRY(buf_append_slice(&s->said, rest));
	if (!next_field(&rest, 'n', &user) || !next_field(&rest, 'r', &nonce) || !is_nonce(nonce))
		return bad("the first message has to be n,,n=USER,r=NONCE");
	KV_TRY(take_user(s, user));
	return buf_append_slice(&s->nonce, nonce);
}

Status
scram_server_challenge(ScramServer *s, Slice nonce, Slice salt, uint32_t rounds, Buf *out)
{
	size_t at = out->len;

	KV_TRY(buf_append_slice(&s->nonce, nonce));
	KV_TRY(buf_printf(out, "r=%.*s,s=", (int) s->nonce.len, (const char *) s->nonce.data));
	KV_TRY(base64_encode(out, salt));
	KV_TRY(buf_printf(out, ",i=%u", (unsigned) rounds));
	KV_TRY(buf_append(&s->said, ",", 1));
	KV_TRY(buf_append(&s->said, out->data + at, out->len - at));
	return buf_append(&s->said, ",", 1);
}

/* Returns whether the client's proof matches these keys: the client key that it reveals has to hash to keys->stored. */
static bool
fits(const ScramServer *s, Slice last, const uint8_t proof[SHA256_SIZE], const ScramKeys *keys)
{
	uint8_t client[SHA256_SIZE], stored[SHA256_SIZE];
	bool same;

	prove(keys->stored, &s->said, last, client);
	for (int i = 0; i < SHA256_SIZE; i++)
		client[i] ^= proof[i];
	hash_once(client, stored);
	same = secret_equal(stored, keys->stored, SHA256_SIZE);
	secret_wipe(client, sizeof client);
	return same;
}

static Status
answer(ScramServer *s, Slice last, Slice proof, const ScramKeys *keys, int n, Buf *out)
{
	static const ScramKeys nobody;
	uint8_t signature[SHA256_SIZE];
	const ScramKeys *found = NULL;
	Buf bytes = { 0 };
	Status st = decode_exactly(proof, SHA256_SIZE, &bytes);

	for (int i = 0; st == ST_OK && i < 2; i++)
		if (fits(s, last, bytes.data, i < n ? &keys[i] : &nobody) && i < n && found == NULL)
			found = &keys[i];
	buf_free(&bytes);
	KV_TRY(st);
	prove(found != NULL ? found->server : nobody.server, &s->said, last, signature);
	if (found == NULL)
		return status_fail(ST_LOGIN_FAILED, "wrong user or password");
	s->matched = (int) (found - keys);
	KV_TRY(buf_append(out, "v=", 2));
	return base64_encode(out, slice_of(signature, sizeof signature));
}

Status
scram_server_finish(ScramServer *s, Slice text, const ScramKeys *keys, int n, Buf *out)
{
	Slice rest = text, binding, nonce, proof = { 0 }, other;
	size_t before;

	if (text.len > SCRAM_TEXT_MAX)
		return bad("the text is too long");
	if (!next_field(&rest, 'c', &binding) || !next_field(&rest, 'r', &nonce))
		return bad("the last message has to be c=BINDING,r=NONCE,p=PROOF");
	/* Skip extensions, of which kvd knows none. */
	while (rest.len > 1 && rest.data[0] != 'p')
		if (!next_field(&rest, (char) rest.data[0], &other))
			return bad("the last message has a field without a name");
	before = text.len - rest.len - 1;
	if (rest.len == 0 || !next_field(&rest, 'p', &proof) || rest.len != 0)
		return bad("the last message must end with its proof");
	if (!slice_eq(binding, slice_buf(&s->binding)))
		return s->bound ? status_fail(ST_FOREIGN,
									  "this login belongs to another connection: it may be intercepted "
									  "between client and server")
						: bad("the last message does not repeat the header of the first one");
	if (s->nonce.len == 0 || !slice_eq(nonce, slice_buf(&s->nonce)))
		return bad("the last message has another nonce");
	return answer(s, slice_of(text.data, before), proof, keys, n, out);
}

void
scram_server_end(ScramServer *s)
{
	secret_wipe(s->said.data, s->said.len);
	buf_free(&s->said);
	buf_free(&s->nonce);
	buf_free(&s->binding);
	secret_wipe(s, sizeof *s);
}

/* ---- the client's side */

static Status
not_scram(const char *what)
{
	return status_fail(ST_PROTOCOL, "the server does not follow SCRAM-SHA-256: %s", what);
}

static Status
put_user(Buf *out, const char *user)
{
	for (; *user != '\0'; user++)
		KV_TRY(*user == ',' || *user == '=' ? buf_append(out, *user == ',' ? "=2C" : "=3D", 3)
											: buf_append(out, user, 1));
	return ST_OK;
}

Status
scram_client_begin(ScramClient *c, const char *user, Slice nonce, Slice binding, Buf *out)
{
	const char *head = binding.len > 0 ? BOUND : binding.data != NULL ? "y,," : "n,,";

	scram_client_end(c);
	c->bound = binding.len > 0;
	KV_TRY(put_binding(&c->binding, head, binding));
	KV_TRY(buf_append_slice(&c->nonce, nonce));
	KV_TRY(buf_append(&c->said, "n=", 2));
	KV_TRY(put_user(&c->said, user));
	KV_TRY(buf_printf(&c->said, ",r=%.*s", (int) nonce.len, (const char *) nonce.data));
	KV_TRY(buf_append(out, head, strlen(head)));
	return buf_append_slice(out, slice_buf(&c->said));
}

Status
scram_client_challenge(ScramClient *c, Slice text)
{
	Slice rest = text, nonce, salt, rounds;
	uint64_t n;

	if (text.len > SCRAM_TEXT_MAX || !next_field(&rest, 'r', &nonce) || !next_field(&rest, 's', &salt) ||
		!next_field(&rest, 'i', &rounds))
		return not_scram("its first message is not r=NONCE,s=SALT,i=ROUNDS");
	if (!is_nonce(nonce) || nonce.len <= c->nonce.len || !slice_has_prefix(nonce, slice_buf(&c->nonce)))
		return not_scram("it did not add to our nonce");
	buf_clear(&c->salt);
	if (salt.len == 0 || base64_decode(&c->salt, (const char *) salt.data, salt.len) != ST_OK)
		return not_scram("its salt is not base64");
	if (!integer_parse_u64(rounds, &n) || n < SCRAM_ROUNDS_MIN || n > SCRAM_ROUNDS_MAX)
		return not_scram("it asks for too many rounds, or for too few");
	c->rounds = (uint32_t) n;
	KV_TRY(buf_set(&c->nonce, nonce));
	KV_TRY(buf_append(&c->said, ",", 1));
	KV_TRY(buf_append_slice(&c->said, text));
	return buf_append(&c->said, ",", 1);
}

Status
scram_client_answer(ScramClient *c, const uint8_t salted[SHA256_SIZE], Buf *out)
{
	uint8_t client[SHA256_SIZE], proof[SHA256_SIZE];
	size_t at = out->len;
	ScramKeys keys;
	Slice last;
	Status st;

	KV_TRY(buf_printf(out, "c=%.*s,r=%.*s", (int) c->binding.len, (const char *) c->binding.data,
					  (int) c->nonce.len, (const char *) c->nonce.data));
	last = slice_of(out->data + at, out->len - at);
	scram_keys(salted, &keys);
	hmac_text(salted, "Client Key", client);
	prove(keys.stored, &c->said, last, proof);
	for (int i = 0; i < SHA256_SIZE; i++)
		proof[i] ^= client[i];
	prove(keys.server, &c->said, last, c->signature);
	st = buf_append(out, PROOF_AT, strlen(PROOF_AT));
	if (st == ST_OK)
		st = base64_encode(out, slice_of(proof, sizeof proof));
	secret_wipe(&keys, sizeof keys);
	secret_wipe(client, sizeof client);
	return st;
}

Status
scram_client_check(const ScramClient *c, Slice text)
{
	Slice value;
	Buf signature = { 0 };
	bool right = next_field(&text, 'v', &value) && decode_exactly(value, SHA256_SIZE, &signature) == ST_OK &&
				 secret_equal(signature.data, c->signature, SHA256_SIZE);

	buf_free(&signature);
	return right ? ST_OK
				 : status_fail(ST_PROTOCOL,
							   "the server does not prove that it knows this user: it may be an impostor, so "
							   "nothing was sent to it");
}

void
scram_client_end(ScramClient *c)
{
	buf_free(&c->said);
	buf_free(&c->nonce);
	buf_free(&c->binding);
	buf_free(&c->salt);
	secret_wipe(c, sizeof *c);
}
