/*
 * login_signature.c - signatures, which stand for a password at every node, and the tokens that carry them.
 *
 * A gateway and etcd's clients show a password once, and a *signature* afterwards. Nodes store nothing for that. They
 * check a signature by the user's stored keys, but those keys are in each backup, so they must not suffice to make one.
 * So a signature is built like SCRAM's ClientProof (RFC 5802, section 3): it is the password's ClientKey, masked by an
 * HMAC of the stored keys. A node unmasks it, and compares its hash with StoredKey.
 *
 * The ClientKey of a password from Redis follows from Redis' hash of it, which must not serve as a login either. So the
 * signature for such a password is a *seal*: an HMAC with the cluster's secret. Without that secret, a node uses a key
 * of its own, and the seal is valid only at that node, until it stops.
 *
 * A node of release 0.7 takes only the bare HMAC. So that is the signature until all shards have
 * LEVEL_PROVING_SIGNATURES, and it is refused from then on.
 *
 * A *signed token* is SIGNED_TOKEN_HEAD, the user's name, ".", and the signature in hex. It has no expiry, because some
 * clients log in once, and no node can know when another one has last seen their token.
 */
#include <stdio.h>
#include <string.h>

#include "common/escape.h"
#include "login_internal.h"
#include "port/secret.h"
#include "storage/level.h"

#define SIGNED_TOKEN_PREFIX "ticket."
#define SIGNED_TOKEN_HEAD SIGNED_TOKEN_PREFIX "18446744073709551615."
#define SIGNATURE_DIGITS ((size_t) 2 * SHA256_SIZE)

bool
login_signatures_prove(void)
{
	return kvstore_level_of_all_shards() >= LEVEL_PROVING_SIGNATURES;
}

static void
make_mask(const char *user, const ScramKeys *keys, uint8_t out[SHA256_SIZE])
{
	const Slice text[] = { slice_str(SIGNED_TOKEN_HEAD), slice_str(user), slice_str(".") };

	hmac_sha256(slice_of(keys, sizeof *keys), text, sizeof text / sizeof *text, out);
}

static SecretClaim
claim_of_seal(const uint8_t mask[SHA256_SIZE])
{
	return (SecretClaim){ "login of a user from Redis", { slice_of(mask, SHA256_SIZE), slice_str("") } };
}

static void
make_seal(const uint8_t mask[SHA256_SIZE], uint8_t out[SHA256_SIZE])
{
	SecretClaim claim = claim_of_seal(mask);

	if (secret_known())
		secret_prove(0, &claim, out);
	else
		login_digest(claim.said[0], out);
}

static bool
is_seal(const uint8_t mask[SHA256_SIZE], const uint8_t signature[SHA256_SIZE])
{
	SecretClaim claim = claim_of_seal(mask);
	uint8_t own[SHA256_SIZE];

	if (secret_known())
		return secret_of_proof(&claim, signature) != SECRET_NONE;
	make_seal(mask, own);
	return secret_equal(own, signature, sizeof own);
}

void
signature_make(const char *user, const UserLogin *u, int which, const uint8_t client_key[SHA256_SIZE],
			   uint8_t out[SHA256_SIZE])
{
	uint8_t mask[SHA256_SIZE];

	make_mask(user, &u->keys[which], u->is_hashed ? mask : out);
	if (u->is_hashed)
		make_seal(mask, out);
	if (u->is_hashed || !login_signatures_prove())
		return;
	for (size_t i = 0; i < SHA256_SIZE; i++)
		out[i] ^= client_key[i];
}

bool
signature_is_valid(const char *user, const UserLogin *u, int which, const uint8_t signature[SHA256_SIZE])
{
	const ScramKeys *keys = &u->keys[which];
	uint8_t key[SHA256_SIZE];
	bool is_valid;

	make_mask(user, keys, key);
	if (u->is_hashed)
		return is_seal(key, signature);
	is_valid = !login_signatures_prove() && secret_equal(key, signature, SHA256_SIZE);
	for (size_t i = 0; i < SHA256_SIZE; i++)
		key[i] ^= signature[i];
	is_valid |= scram_is_client_key(key, keys);
	secret_wipe(key, sizeof key);
	return is_valid;
}

Status
login_put_signed_token(Buf *out, const char *user, const uint8_t signature[SHA256_SIZE])
{
	KV_TRY(buf_printf(out, SIGNED_TOKEN_HEAD "%s.", user));
	for (size_t i = 0; i < SHA256_SIZE; i++)
		KV_TRY(buf_printf(out, "%02x", signature[i]));
	return ST_OK;
}

bool
login_is_signed_token(Slice text)
{
	return slice_has_prefix(text, slice_str(SIGNED_TOKEN_PREFIX));
}

bool
signature_read_token(Slice token, char user[USER_NAME_MAX + 1], uint8_t signature[SHA256_SIZE])
{
	const size_t head = sizeof SIGNED_TOKEN_HEAD - 1;
	const char *digits;
	Slice name;

	if (!slice_has_prefix(token, slice_str(SIGNED_TOKEN_HEAD)) || token.len <= head + 1 + SIGNATURE_DIGITS)
		return false;
	name = slice_of(token.data + head, token.len - head - 1 - SIGNATURE_DIGITS);
	if (name.len > USER_NAME_MAX || name.data[name.len] != '.')
		return false;
	snprintf(user, USER_NAME_MAX + 1, "%.*s", (int) name.len, (const char *) name.data);
	digits = (const char *) name.data + name.len + 1;
	for (size_t i = 0; i < SHA256_SIZE; i++) {
		int high = hex_digit(digits[2 * i]), low = hex_digit(digits[2 * i + 1]);

		if (high < 0 || low < 0)
			return false;
		signature[i] = (uint8_t) (16 * high + low);
	}
	return strlen(user) == name.len;
}
