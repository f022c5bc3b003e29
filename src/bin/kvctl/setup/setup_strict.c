/*
 * setup_strict.c - the rules of Go, Java, rustls, browsers and Apple's systems for certificates. kvctl.
 *
 * These clients refuse some names, keys and lifetimes that OpenSSL accepts. A cluster would then work with kvctl, but
 * not with the user's programs. So kvctl setup warns of such certificates (setup_strict.h).
 */
#include "setup_strict.h"

#include <stdarg.h>
#include <stdio.h>
#include <strings.h>

#define WARNING_SIZE 1024
#define LABEL_MAX 63

Status
strict_warn(Buf *warnings, const char *fmt, ...)
{
	char text[WARNING_SIZE];
	va_list args;

	va_start(args, fmt);
	(void) vsnprintf(text, sizeof text, fmt, args);
	va_end(args);
	for (size_t at = 0; at < warnings->len; at++)
		if ((at == 0 || warnings->data[at - 1] == '\n') &&
			slice_has_prefix(slice_after(slice_buf(warnings), at), slice_str(text)))
			return ST_OK;
	return buf_printf(warnings, "%s\n", text);
}

/* ---- names */

static const char *
fault_of_name(const char *name)
{
	bool is_address = name[strspn(name, "0123456789.")] == '\0';

	if (strcmp(name, "0.0.0.0") == 0 || strcmp(name, "::") == 0)
		return "it is the address of no machine";
	if (strncasecmp(name, "fe80:", 5) == 0)
		return "a link-local address needs the name of an interface";
	if (strchr(name, ':') != NULL)
		return NULL;
	if (strchr(name, '_') != NULL)
		return "Java allows no underscore";
	if (name[0] == '*' && strchr(name, '.') == strrchr(name, '.'))
		return "a wildcard needs two parts after it";
	for (const char *at = name;; at++) {
		size_t len = strcspn(at, ".");

		if (len == 0 || len > LABEL_MAX || at[0] == '-' || at[len - 1] == '-')
			return "each part needs 1 to 63 characters, and no hyphen at its ends";
		if (is_address && len > 1 && at[0] == '0')
			return "a number with a leading zero may be read as octal";
		if (at[len] == '\0')
			return !is_address && strspn(at, "0123456789") == len ? "its last part is a number" : NULL;
		at += len;
	}
}

Status
strict_check_name(Buf *warnings, const char *name)
{
	const char *fault = fault_of_name(name);

	if (fault == NULL)
		return ST_OK;
	return strict_warn(warnings, "some clients refuse the name %s, because %s: use another one", name, fault);
}

/* ---- certificates */

#ifdef WITH_OPENSSL

#include <openssl/ec.h>
#include <openssl/x509v3.h>

#define RSA_BITS_LEAST 2048
#define RSA_BITS_MOST 8192
#define APPLE_DAYS 825

static bool
has_common_key(const X509 *x)
{
	EVP_PKEY *key = X509_get0_pubkey(x);
	X509_ALGOR *algorithm = NULL;
	const void *curve = NULL;
	int type = V_ASN1_UNDEF;

	if (key != NULL && EVP_PKEY_id(key) == EVP_PKEY_RSA)
		return EVP_PKEY_bits(key) >= RSA_BITS_LEAST && EVP_PKEY_bits(key) <= RSA_BITS_MOST;
	if (X509_PUBKEY_get0_param(NULL, NULL, NULL, &algorithm, X509_get_X509_PUBKEY(x)) == 1)
		X509_ALGOR_get0(NULL, &type, &curve, algorithm);
	return type == V_ASN1_OBJECT &&
		   (OBJ_obj2nid(curve) == NID_X9_62_prime256v1 || OBJ_obj2nid(curve) == NID_secp384r1);
}

static bool
has_common_signature(const X509 *x)
{
	int hash = NID_undef;

	return OBJ_find_sigid_algs(X509_get_signature_nid(x), &hash, NULL) == 1 &&
		   (hash == NID_sha256 || hash == NID_sha384 || hash == NID_sha512);
}

static bool
has_rare_critical_extension(const X509 *x)
{
	for (int i = -1; (i = X509_get_ext_by_critical(x, 1, i)) >= 0;) {
		int kind = OBJ_obj2nid(X509_EXTENSION_get_object(X509_get_ext(x, i)));

		if (kind != NID_basic_constraints && kind != NID_key_usage && kind != NID_ext_key_usage &&
			kind != NID_name_constraints && kind != NID_subject_alt_name)
			return true;
	}
	return false;
}

static bool
has_compressed_key(const X509 *x)
{
	const ASN1_BIT_STRING *point = X509_get0_pubkey_bitstr(x);
	const EVP_PKEY *key = X509_get0_pubkey(x);

	return key != NULL && EVP_PKEY_id(key) == EVP_PKEY_EC && ASN1_STRING_length(point) > 0 &&
		   ASN1_STRING_get0_data(point)[0] != POINT_CONVERSION_UNCOMPRESSED;
}

/*
 * Returns true if a domain has only printable ASCII, no empty label and no final dot. A first dot, which stands for any
 * subdomain, is allowed.
 */
static bool
is_plain_domain(const ASN1_STRING *domain)
{
	const uint8_t *text = ASN1_STRING_get0_data(domain);
	int len = ASN1_STRING_length(domain);

	for (int i = 0; i < len; i++)
		if (text[i] <= ' ' || text[i] > '~' || (text[i] == '.' && (i == len - 1 || text[i + 1] == '.')))
			return false;
	return true;
}

static bool
go_reads_subtrees(const STACK_OF(GENERAL_SUBTREE) * subtrees, bool is_critical)
{
	for (int i = 0; i < sk_GENERAL_SUBTREE_num(subtrees); i++) {
		const GENERAL_NAME *name = sk_GENERAL_SUBTREE_value(subtrees, i)->base;
		bool is_text = name->type == GEN_DNS || name->type == GEN_URI || name->type == GEN_EMAIL;

		if (is_text ? !is_plain_domain(name->d.ia5) : is_critical && name->type != GEN_IPADD)
			return false;
	}
	return true;
}

static bool
go_reads_name_constraints(const X509 *x)
{
	int critical = 0;
	NAME_CONSTRAINTS *names = X509_get_ext_d2i(x, NID_name_constraints, &critical, NULL);
	bool reads = names == NULL || (go_reads_subtrees(names->permittedSubtrees, critical == 1) &&
								   go_reads_subtrees(names->excludedSubtrees, critical == 1));

	NAME_CONSTRAINTS_free(names);
	return reads;
}

/* Clients trust a root as it is, so its own signature does not count. */
Status
strict_check_authority(Buf *warnings, X509 *ca, bool is_root)
{
	const struct {
		bool is_broken;
		const char *clients, *advice;
	} rules[] = {
		{ !has_common_key(ca), "many clients",
		  "its key is weak or rare: use RSA with 2048 to 8192 bits, P-256 or P-384" },
		{ !is_root && !has_common_signature(ca), "many clients",
		  "its signature is weak, as with SHA-1, or rare: have it signed with SHA-256, by plain RSA or "
		  "ECDSA" },
		{ (X509_get_extension_flags(ca) & EXFLAG_CA) == 0, "many clients",
		  "it lacks basicConstraints: add CA:TRUE" },
		{ ASN1_STRING_type(X509_get0_serialNumber(ca)) == V_ASN1_NEG_INTEGER, "programs in Go",
		  "its serial number is negative: issue it again" },
		{ has_compressed_key(ca), "Go and Java",
		  "its key is a compressed point: issue it with an uncompressed one" },
		{ !go_reads_name_constraints(ca), "programs in Go",
		  "of its name constraints: write domains without a final dot, and mark none as critical that has "
		  "a directory name or a user's principal name" },
		{ (X509_get_extended_key_usage(ca) & (XKU_SSL_SERVER | XKU_ANYEKU)) == 0, "programs in Go",
		  "its extended key usage lacks serverAuth: add that" },
		{ has_rare_critical_extension(ca), "Go or rustls may",
		  "it marks an unusual extension as critical: remove that mark" },
	};
	char name[256];

	(void) X509_NAME_oneline(X509_get_subject_name(ca), name, sizeof name);
	for (size_t i = 0; i < sizeof rules / sizeof *rules; i++)
		if (rules[i].is_broken)
			KV_TRY(strict_warn(warnings, "%s refuse the CA %s, because %s", rules[i].clients, name,
							   rules[i].advice));
	return ST_OK;
}

/*
 * Warns if a node's certificate lasts longer than Apple's systems accept. The advice is two days below the limit,
 * because a certificate is valid from yesterday on, and its last second counts.
 */
Status
strict_check_node(Buf *warnings, const X509 *node)
{
	int days = 0, seconds = 0;

	if (ASN1_TIME_diff(&days, &seconds, X509_get0_notBefore(node), X509_get0_notAfter(node)) == 1 &&
		days < APPLE_DAYS)
		return ST_OK;
	return strict_warn(
		warnings,
		"Apple's systems refuse a certificate that lasts more than %d days: use --valid %dd or less",
		APPLE_DAYS, APPLE_DAYS - 2);
}

#endif
