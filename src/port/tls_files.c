/*
 * tls_files.c - certificates, keys and CAs are loaded into a context. A file that cannot be used is described, since
 * OpenSSL's own words ("PEM lib") do not say what to do.
 *
 * Operators often swap the certificate and the key, or name a file in another format. So after OpenSSL has refused a
 * file, its beginning is searched for the marks of known formats. A *context* is the TLS configuration with which
 * connections begin (port/tls.h).
 *
 * No state of its own, no locks.
 */
#ifdef WITH_OPENSSL

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "port/fs.h"
#include "port/secret.h"
#include "tls_internal.h"

#define HEAD_BYTES 32768 /* This many bytes at the start of a file are enough to tell its format. */

/* ---- what a file is */

typedef enum Content { WANT_CERTIFICATE, WANT_KEY } Content;

static const char only_certificate[] = "it holds a certificate. Are certificate and key swapped?";

/*
 * The kinds of PEM files. The first row whose `mark` is in a file describes it, and rows with a NULL text are skipped.
 * An empty text means that the file has the wanted content.
 */
static const struct {
	const char *mark;
	const char *words[2]; /* The description of the file, for each wanted Content. */
} pem_kinds[] = {
	{ " CERTIFICATE-----", { "", NULL } },
	{ "ENCRYPTED", { NULL, "the key has a passphrase. Remove it: openssl pkey -in FILE -out NEW.key" } },
	{ "BEGIN OPENSSH", { "it is a key for SSH", "it is a key for SSH" } },
	{ "PRIVATE KEY-----", { "it holds a private key. Are certificate and key swapped?", "" } },
	{ " CERTIFICATE-----", { NULL, only_certificate } },
	{ "CERTIFICATE REQUEST-----",
	  { "it is a request for a certificate, which a CA has to sign", "it is a request for a certificate" } },
	{ "PUBLIC KEY-----", { "it holds only a public key", "it holds only a public key" } },
	{ "BEGIN PKCS7-----",
	  { "it is a PKCS#7 file. Convert it: openssl pkcs7 -print_certs -in FILE -out NEW.pem", NULL } },
};

static bool
contains(Slice text, const char *mark)
{
	size_t len = strlen(mark);

	for (size_t i = 0; i + len <= text.len; i++)
		if (memcmp(text.data + i, mark, len) == 0)
			return true;
	return false;
}

/*
 * Returns advice if the file is in a binary format, and otherwise NULL. DER begins with a SEQUENCE and its length, and
 * in PKCS#12 the version 3 follows.
 */
static const char *
describe_binary(Slice head, Content wanted)
{
	size_t at;

	if (head.len < 16 || head.data[0] != 0x30 || head.data[1] > 0x84)
		return NULL;
	at = head.data[1] > 0x80 ? 2 + (head.data[1] & 0x7fU) : 2;
	if (memcmp(head.data + at, "\x02\x01\x03", 3) == 0)
		return "it is a PKCS#12 file, not PEM. Convert it: openssl pkcs12 -nodes -in FILE -out NEW.pem";
	if (head.data[at] != 0x30 && head.data[at] != 0x02)
		return NULL;
	return wanted == WANT_KEY ? "it is in the binary form DER, not PEM. Convert it: openssl pkey -inform DER "
								"-in FILE -out NEW.key"
							  : "it is in the binary form DER, not PEM. Convert it: openssl x509 -inform DER "
								"-in FILE -out NEW.pem";
}

static const char *
describe_bytes(Slice head, Content wanted)
{
	const char *binary = describe_binary(head, wanted);

	if (head.len == 0)
		return "the file is empty";
	if (binary != NULL)
		return binary;
	for (size_t i = 0; i < sizeof pem_kinds / sizeof *pem_kinds; i++)
		if (pem_kinds[i].words[wanted] != NULL && contains(head, pem_kinds[i].mark))
			return pem_kinds[i].words[wanted];
	return "it is not a PEM file, which has a line that starts with -----BEGIN";
}

/* Returns why the file does not have the wanted content, or "" if it seems to have it or cannot be opened. */
static const char *
describe(const char *path, Content wanted)
{
	uint8_t head[HEAD_BYTES];
	FILE *f = fopen(path, "rbe");
	const char *words;

	if (f == NULL)
		return "";
	/* Read without a buffer, so that no copy of a key stays in one. */
	(void) setvbuf(f, NULL, _IONBF, 0);
	words = describe_bytes(slice_of(head, fread(head, 1, sizeof head, f)), wanted);
	/* The result is ignored, because the file was only read. */
	(void) fclose(f);
	secret_wipe(head, sizeof head);
	return words;
}

/* Returns BAD_SETTING with an explanation for a file that OpenSSL has refused. */
static Status
unusable(const char *path, const char *what, Content wanted)
{
	const char *words = describe(path, wanted);

	if (words[0] == '\0')
		words = ERR_GET_LIB(ERR_peek_error()) == ERR_LIB_SSL ? tls_reason() : "its PEM text is damaged";
	return status_fail(ST_BAD_SETTING, "\"%s\" holds no %s that can be used: %s", path, what, words);
}

/* Calls stat() for a file. Returns BAD_SETTING, with the system's reason, if it cannot be read or is a folder. */
static Status
look_at(const char *what, const char *path, struct stat *st)
{
	if (access(path, R_OK) != 0 || stat(path, st) != 0)
		return status_fail_errno(ST_BAD_SETTING, "cannot read the %s \"%s\"", what, path);
	if (S_ISDIR(st->st_mode))
		return status_fail(ST_BAD_SETTING, "cannot read the %s \"%s\": it is a folder, not a file", what,
						   path);
	return ST_OK;
}

/* ---- loading */

static Status
check_key_mode(const char *path, const struct stat *st)
{
	if (!fs_key_is_open(path))
		return ST_OK;
	return status_fail(ST_BAD_SETTING,
					   "users other than its owner can access the key \"%s\" (mode %04o): chmod 600 it", path,
					   (unsigned) (st->st_mode & 07777));
}

static const char *
key_type(const EVP_PKEY *key)
{
	switch (key != NULL ? EVP_PKEY_base_id(key) : EVP_PKEY_NONE) {
	case EVP_PKEY_RSA:
		return "RSA";
	case EVP_PKEY_EC:
		return "EC";
	case EVP_PKEY_ED25519:
		return "Ed25519";
	default:
		return "another type";
	}
}

static Status
use_key(TlsContext *t, const char *key, const char *cert, bool may_be_open)
{
	const X509 *leaf = SSL_CTX_get0_certificate(t->ctx);
	struct stat st = { 0 };
	bool loaded;

	KV_TRY(look_at("key", key, &st));
	loaded = SSL_CTX_use_PrivateKey_file(t->ctx, key, SSL_FILETYPE_PEM) == 1;
	if (!loaded && ERR_GET_LIB(ERR_peek_last_error()) != ERR_LIB_X509)
		return unusable(key, "key", WANT_KEY);
	KV_TRY(may_be_open ? ST_OK : check_key_mode(key, &st));
	if (!loaded)
		return status_fail(ST_BAD_SETTING, "the key \"%s\" does not belong to the certificate \"%s\"", key,
						   cert);
	/* OpenSSL has a slot for each type of key, so it accepts a key of another type than the certificate's. */
	if (SSL_CTX_check_private_key(t->ctx) != 1)
		return status_fail(ST_BAD_SETTING,
						   "the key \"%s\" (%s) does not belong to the certificate \"%s\" (%s)", key,
						   key_type(SSL_CTX_get0_privatekey(t->ctx)), cert, key_type(X509_get0_pubkey(leaf)));
	return ST_OK;
}

Status
tls_use_certificate(TlsContext *t, const TlsOptions *f)
{
	struct stat st = { 0 };

	if (f->cert[0] == '\0')
		return status_fail(ST_BAD_SETTING, "a key needs its certificate: name both files");
	KV_TRY(look_at("certificate", f->cert, &st));
	if (SSL_CTX_use_certificate_chain_file(t->ctx, f->cert) != 1)
		return unusable(f->cert, "certificate", WANT_CERTIFICATE);
	if (f->key[0] != '\0')
		return use_key(t, f->key, f->cert, f->key_may_be_open);
	if (describe(f->cert, WANT_KEY) == only_certificate)
		return status_fail(ST_BAD_SETTING, "\"%s\" holds a certificate without its key: name both files",
						   f->cert);
	return use_key(t, f->cert, f->cert, f->key_may_be_open);
}

Status
tls_use_ca(TlsContext *t, const char *ca, bool server)
{
	struct stat st = { 0 };

	if (strcmp(ca, TLS_SYSTEM_CA) == 0)
		return SSL_CTX_set_default_verify_paths(t->ctx) == 1
				   ? ST_OK
				   : status_fail(ST_BAD_SETTING, "the system's list of CAs cannot be used: %s", tls_reason());
	KV_TRY(look_at("list of CAs", ca, &st));
	if (SSL_CTX_load_verify_locations(t->ctx, ca, NULL) != 1)
		return unusable(ca, "certificate of a CA", WANT_CERTIFICATE);
	/* An issuing CA in the file is trusted by itself. Its root would vouch for all other CAs below that root, too. */
	(void) X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(t->ctx), X509_V_FLAG_PARTIAL_CHAIN);
	/* Clients choose their certificate by these names. */
	if (server)
		SSL_CTX_set_client_CA_list(t->ctx, SSL_load_client_CA_file(ca));
	return ST_OK;
}

#else
typedef int tls_files_is_empty; /* ISO C forbids an empty source file. */
#endif
