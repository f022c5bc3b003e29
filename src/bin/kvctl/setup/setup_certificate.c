/*
 * setup_certificate.c - keys and certificates (setup_certificate.h). kvctl.
 *
 * kvctl setup gives a cluster TLS without any openssl commands. This file makes P-256 keys and a certificate authority
 * (CA), and signs the nodes' certificates. It also verifies a chain as a client would, so that an unfit CA shows at
 * setup instead of at the first connection.
 */
#include "setup_certificate.h"

#ifdef WITH_OPENSSL

#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include "setup_strict.h"

#define SUBJECT_SIZE 256
#define DAY_S 86400
#define SERIAL_BITS 127

/* All that one certificate needs, so that one place frees it. */
typedef struct Parts {
	X509 *made, *ca;
	EVP_PKEY *key, *ca_key;
	BIGNUM *serial;
	BIO *text;
	Buf names;
} Parts;

static Status
failed(const char *what)
{
	const char *reason = ERR_reason_error_string(ERR_peek_last_error());

	ERR_clear_error();
	return status_fail(ST_USAGE, "%s: %s", what, reason != NULL ? reason : "OpenSSL gives no reason");
}

static Status
append_text(BIO *text, Buf *out)
{
	char *data = NULL;
	long len = BIO_get_mem_data(text, &data);

	return buf_append(out, data, (size_t) len);
}

static X509 *
read_certificate(Slice pem)
{
	BIO *in = BIO_new_mem_buf(pem.data, (int) pem.len);
	X509 *x = in != NULL ? PEM_read_bio_X509(in, NULL, NULL, NULL) : NULL;

	BIO_free(in);
	return x;
}

static EVP_PKEY *
read_key(Slice pem)
{
	BIO *in = BIO_new_mem_buf(pem.data, (int) pem.len);
	EVP_PKEY *key = in != NULL ? PEM_read_bio_PrivateKey(in, NULL, NULL, NULL) : NULL;

	BIO_free(in);
	return key;
}

Status
certificate_make_key(Buf *out)
{
	EVP_PKEY_CTX *maker = EVP_PKEY_CTX_new_id(EVP_PKEY_EC, NULL);
	BIO *text = BIO_new(BIO_s_mem());
	EVP_PKEY *key = NULL;
	bool made = maker != NULL && text != NULL && EVP_PKEY_keygen_init(maker) > 0 &&
				EVP_PKEY_CTX_set_ec_paramgen_curve_nid(maker, NID_X9_62_prime256v1) > 0 &&
				EVP_PKEY_keygen(maker, &key) > 0 &&
				PEM_write_bio_PrivateKey(text, key, NULL, NULL, 0, NULL, NULL) > 0;
	Status st = made ? append_text(text, out) : failed("cannot make a key");

	EVP_PKEY_free(key);
	EVP_PKEY_CTX_free(maker);
	BIO_free(text);
	return st;
}

Status
certificate_unlock_key(Slice pem, Buf *out)
{
	EVP_PKEY *key = read_key(pem);
	BIO *text = BIO_new(BIO_s_mem());
	bool is_read =
		key != NULL && text != NULL && PEM_write_bio_PrivateKey(text, key, NULL, NULL, 0, NULL, NULL) > 0;
	Status st = is_read ? append_text(text, out) : failed("cannot read the CA's key, which has to be PEM");

	EVP_PKEY_free(key);
	BIO_free(text);
	return st;
}

/* ---- chains */

/* The chain of certificates from a node's up to the root. Call free_chain() even after a failure. */
typedef struct Chain {
	/* If this is not NULL, OpenSSL's strict rules apply, and each violation only adds a warning here. */
	Buf *warnings;
	X509_STORE *store;
	X509_STORE_CTX *check;
	STACK_OF(X509) * all;
} Chain;

static bool
trust_all(X509_STORE *store, Slice pem)
{
	BIO *in = BIO_new_mem_buf(pem.data, (int) pem.len);
	bool added = in != NULL;

	for (X509 *x; added && (x = PEM_read_bio_X509(in, NULL, NULL, NULL)) != NULL; X509_free(x))
		added = X509_STORE_add_cert(store, x) == 1;
	BIO_free(in);
	return added;
}

static const char *
advice_for(int error)
{
	if (error == X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT)
		return "; append the rest of the chain to its file, up to the root";
	if (error == X509_V_ERR_CERT_HAS_EXPIRED)
		return "; put a renewed one into its file";
	return error == X509_V_ERR_CERT_NOT_YET_VALID ? "; check the clock of this machine" : "";
}

/* OpenSSL's verification callback. It returns 1 to continue, or 0 to end the check after setting status_detail(). */
static int
take_error(int is_ok, X509_STORE_CTX *check)
{
	const Chain *chain = X509_STORE_CTX_get_app_data(check);
	const X509 *x = X509_STORE_CTX_get_current_cert(check);
	int error = X509_STORE_CTX_get_error(check);
	char name[SUBJECT_SIZE] = "the chain";

	if (is_ok || (error == X509_V_ERR_CERT_HAS_EXPIRED && X509_STORE_CTX_get_error_depth(check) == 0))
		return 1;
	if (x != NULL)
		(void) X509_NAME_oneline(X509_get_subject_name(x), name, sizeof name);
	if (chain->warnings != NULL)
		return strict_warn(chain->warnings,
						   "strict clients such as Python 3.13 refuse %s: %s; "
						   "have the CA issued again, or let setup make one",
						   name, X509_verify_cert_error_string(error)) == ST_OK;
	(void) status_fail(ST_USAGE, "clients would refuse what this CA signs: %s (%s)%s",
					   X509_verify_cert_error_string(error), name, advice_for(error));
	return 0;
}

static Status
build_chain(Chain *c, X509 *x, Slice ca)
{
	c->store = X509_STORE_new();
	c->check = X509_STORE_CTX_new();
	if (x == NULL || c->store == NULL || c->check == NULL || !trust_all(c->store, ca) ||
		X509_STORE_CTX_init(c->check, c->store, x, NULL) != 1 ||
		X509_STORE_CTX_set_app_data(c->check, c) != 1 ||
		X509_STORE_CTX_set_purpose(c->check, X509_PURPOSE_SSL_SERVER) != 1)
		return failed("cannot check the certificate");
	if (c->warnings != NULL)
		X509_STORE_CTX_set_flags(c->check, X509_V_FLAG_X509_STRICT | X509_V_FLAG_POLICY_CHECK);
	X509_STORE_CTX_set_verify_cb(c->check, take_error);
	/* take_error() replaces this text if it knows more. */
	(void) status_fail(ST_USAGE, "OpenSSL cannot check the certificate");
	if (X509_verify_cert(c->check) != 1)
		return ST_USAGE;
	c->all = X509_STORE_CTX_get0_chain(c->check);
	return ST_OK;
}

static void
free_chain(Chain *c)
{
	ERR_clear_error();
	X509_STORE_CTX_free(c->check);
	X509_STORE_free(c->store);
}

/* Returns the certificate of the chain that expires first. In a tie, it is the one nearest to the root. */
static const X509 *
first_to_expire(const Chain *c)
{
	const X509 *first = sk_X509_value(c->all, 0);

	for (int i = 1; i < sk_X509_num(c->all); i++)
		if (ASN1_TIME_compare(X509_get0_notAfter(sk_X509_value(c->all, i)), X509_get0_notAfter(first)) <= 0)
			first = sk_X509_value(c->all, i);
	return first;
}

static Status
review_chain(const Chain *c, Buf *warnings)
{
	const X509 *node = sk_X509_value(c->all, 0), *first = first_to_expire(c);
	int n = sk_X509_num(c->all), days = 0, seconds = 0;
	char name[SUBJECT_SIZE];

	KV_TRY(strict_check_node(warnings, node));
	for (int i = 1; i < n; i++)
		KV_TRY(strict_check_authority(warnings, sk_X509_value(c->all, i), i == n - 1));
	if (first == node || ASN1_TIME_diff(&days, &seconds, NULL, X509_get0_notAfter(first)) != 1)
		return ST_OK;
	return strict_warn(warnings,
					   "the CA %s expires in %d days, and the nodes' certificates with it: renew it in time",
					   X509_NAME_oneline(X509_get_subject_name(first), name, sizeof name), days);
}

/* ---- new certificates */

static Status
read_authority(const CertificateOrder *order, Parts *p)
{
	if ((p->ca = read_certificate(order->ca)) == NULL)
		return failed("the CA's certificate is not PEM");
	if ((p->ca_key = read_key(order->ca_key)) == NULL)
		return failed("cannot read the CA's key, which has to be PEM");
	if (X509_check_private_key(p->ca, p->ca_key) != 1)
		return failed("the CA's key does not belong to the first certificate of its file");
	if (X509_check_ca(p->ca) == 0)
		return status_fail(ST_USAGE, "the certificate is not that of a CA, so it may not sign others");
	return X509_cmp_current_time(X509_get0_notAfter(p->ca)) > 0
			   ? ST_OK
			   : status_fail(ST_USAGE, "the CA's certificate has expired");
}

/*
 * Lists the certificate's alternative names in OpenSSL's syntax. Unless only_hosts is set, they include the common
 * name, which peer_tls = certificate needs.
 */
static Status
list_names(const CertificateOrder *order, Buf *out)
{
	if (!order->only_hosts)
		KV_TRY(buf_printf(out, "DNS:%s,DNS:localhost,IP:127.0.0.1", order->name));
	for (const char *at = order->hosts; *at != '\0'; at += strspn(at, "\n")) {
		size_t len = strcspn(at, "\n");
		bool is_address = strspn(at, "0123456789.") == len || memchr(at, ':', len) != NULL;

		KV_TRY(buf_printf(out, "%s%s:%.*s", out->len > 0 ? "," : "", is_address ? "IP" : "DNS",
						  (int) len - (len > 0 && at[len - 1] == '.'), at));
		at += len;
	}
	return buf_append(out, "", 1);
}

static bool
extend(const Parts *p, int kind, const char *value)
{
	X509V3_CTX context = { 0 };
	X509_EXTENSION *extension;
	bool added;

	X509V3_set_ctx(&context, p->ca != NULL ? p->ca : p->made, p->made, NULL, NULL, 0);
	extension = X509V3_EXT_nconf_nid(NULL, &context, kind, value);
	added = extension != NULL && X509_add_ext(p->made, extension, -1) == 1;
	X509_EXTENSION_free(extension);
	return added;
}

/*
 * Adds the X.509 extensions. Python from 3.13 on refuses a chain that lacks the key identifiers or the CA's key usage.
 */
static bool
add_extensions(const Parts *p)
{
	if (!extend(p, NID_subject_key_identifier, "hash"))
		return false;
	if (p->ca == NULL)
		return extend(p, NID_basic_constraints, "critical,CA:TRUE") &&
			   extend(p, NID_key_usage, "critical,keyCertSign,cRLSign");
	return extend(p, NID_basic_constraints, "critical,CA:FALSE") &&
		   extend(p, NID_key_usage, "critical,digitalSignature") &&
		   extend(p, NID_ext_key_usage, "serverAuth,clientAuth") &&
		   extend(p, NID_authority_key_identifier, "keyid,issuer") &&
		   extend(p, NID_subject_alt_name, (const char *) p->names.data);
}

/* Sets the certificate's period of validity. It begins a day ago, because the machines' clocks may differ. */
static bool
set_validity(const Parts *p, uint64_t valid_s)
{
	return X509_gmtime_adj(X509_getm_notBefore(p->made), -DAY_S) != NULL &&
		   X509_time_adj_ex(X509_getm_notAfter(p->made), (int) (valid_s / DAY_S), (long) (valid_s % DAY_S),
							NULL) != NULL;
}

static bool
sign(const Parts *p)
{
	EVP_PKEY *signer = p->ca != NULL ? p->ca_key : p->key;
	bool has_own_digest = EVP_PKEY_id(signer) == EVP_PKEY_ED25519 || EVP_PKEY_id(signer) == EVP_PKEY_ED448;

	return X509_sign(p->made, signer, has_own_digest ? NULL : EVP_sha256()) > 0;
}

/*
 * Shortens the new certificate's validity to that of its chain, so that its own date tells when clients begin to refuse
 * it. A broken chain is left to certificate_check_chain().
 */
static bool
expire_with_chain(const Parts *p, Slice ca)
{
	Chain c = { 0 };
	const X509 *first = build_chain(&c, p->made, ca) == ST_OK ? first_to_expire(&c) : p->made;
	bool done = first == p->made || (X509_set1_notAfter(p->made, X509_get0_notAfter(first)) == 1 && sign(p));

	free_chain(&c);
	return done;
}

static bool
fill_and_sign(const CertificateOrder *order, const Parts *p)
{
	X509 *x = p->made;

	return X509_set_version(x, 2) == 1 &&
		   BN_rand(p->serial, SERIAL_BITS, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) == 1 &&
		   BN_to_ASN1_INTEGER(p->serial, X509_get_serialNumber(x)) != NULL &&
		   X509_NAME_add_entry_by_txt(X509_get_subject_name(x), "CN", MBSTRING_UTF8,
									  (const uint8_t *) order->name, -1, -1, 0) == 1 &&
		   X509_set_issuer_name(x, X509_get_subject_name(p->ca != NULL ? p->ca : x)) == 1 &&
		   X509_set_pubkey(x, p->key) == 1 && set_validity(p, order->valid_ms / 1000) && add_extensions(p) &&
		   sign(p) && (p->ca == NULL || expire_with_chain(p, order->ca));
}

static Status
issue(const CertificateOrder *order, Parts *p, Buf *out)
{
	if (order->hosts != NULL) {
		KV_TRY(read_authority(order, p));
		KV_TRY(list_names(order, &p->names));
	}
	if (p->made == NULL || p->key == NULL || p->serial == NULL || p->text == NULL ||
		!fill_and_sign(order, p) || PEM_write_bio_X509(p->text, p->made) != 1)
		return failed("cannot make a certificate");
	KV_TRY(append_text(p->text, out));
	return p->ca == NULL || X509_check_issued(p->ca, p->ca) == X509_V_OK ? ST_OK
																		 : buf_append_slice(out, order->ca);
}

Status
certificate_issue(const CertificateOrder *order, Buf *out)
{
	Parts p = {
		.made = X509_new(), .key = read_key(order->key), .serial = BN_new(), .text = BIO_new(BIO_s_mem())
	};
	Status st = issue(order, &p, out);

	X509_free(p.made);
	X509_free(p.ca);
	EVP_PKEY_free(p.key);
	EVP_PKEY_free(p.ca_key);
	BN_free(p.serial);
	BIO_free(p.text);
	buf_free(&p.names);
	return st;
}

Status
certificate_check_time(Slice pem, int *days)
{
	X509 *x = read_certificate(pem);
	Status st = ST_OK;
	int seconds = 0;

	if (x == NULL || ASN1_TIME_diff(days, &seconds, NULL, X509_get0_notAfter(x)) != 1)
		st = failed("cannot read the certificate");
	else if (*days <= 0 && seconds <= 0)
		st = status_fail(ST_USAGE, "the certificate has expired: make a new bundle with kvctl setup renew");
	else if (X509_cmp_current_time(X509_get0_notBefore(x)) > 0)
		st = status_fail(ST_USAGE, "the certificate is not valid yet: check the clock of this machine");
	X509_free(x);
	return st;
}

Status
certificate_check_chain(Slice pem, Slice ca, Buf *warnings)
{
	X509 *x = read_certificate(pem);
	Chain plain = { 0 }, strict = { .warnings = warnings };
	Status st = build_chain(&plain, x, ca);

	if (st == ST_OK)
		st = build_chain(&strict, x, ca);
	if (st == ST_OK)
		st = review_chain(&plain, warnings);
	free_chain(&plain);
	free_chain(&strict);
	X509_free(x);
	return st;
}

#else

Status
certificate_make_key(Buf *out)
{
	(void) out;
	return status_fail(ST_USAGE, "this kvctl was built without TLS: install libssl-dev, and build it again");
}

Status
certificate_issue(const CertificateOrder *order, Buf *out)
{
	(void) order;
	return certificate_make_key(out);
}

Status
certificate_check_time(Slice pem, int *days)
{
	(void) pem;
	*days = 0;
	return certificate_make_key(NULL);
}

Status
certificate_unlock_key(Slice pem, Buf *out)
{
	(void) pem;
	return certificate_make_key(out);
}

Status
certificate_check_chain(Slice pem, Slice ca, Buf *warnings)
{
	(void) warnings;
	(void) pem;
	(void) ca;
	return certificate_make_key(NULL);
}

#endif
