/*
 * tls_validity.c - for how long, and for what, the other side will accept the certificates of a server's context.
 *
 * A server loads an expired or unsuitable certificate without an error, and only its clients fail. So the dates and
 * uses are worked out here, for warnings to the operator ahead of time.
 *
 * A path is valid only while each of its certificates is, so the chain and the trusted CAs count as the server's own
 * certificate does. No state of its own, no locks.
 */
#ifdef WITH_OPENSSL

#include <stdio.h>
#include <string.h>

#include <openssl/x509v3.h>

#include "tls_internal.h"

/*
 * Sets a limit to the time `at`, and describes its certificate. `file` contains that certificate, or is NULL for the
 * server's own.
 */
static void
set_limit(TlsLimit *limit, int64_t at, const X509 *cert, const char *file)
{
	char name[TLS_NAMES_MAX];

	limit->at = at;
	if (file == NULL)
		snprintf(limit->what, sizeof limit->what, "the certificate of tls_cert_file");
	else
		snprintf(limit->what, sizeof limit->what, "the certificate of %s in \"%.255s\"",
				 tls_name_of(X509_get_subject_name(cert), name), file);
}

static void
count_end(TlsValidity *v, const X509 *cert, const char *file)
{
	int64_t ends = tls_seconds(X509_get0_notAfter(cert));

	if (v->ends.at == 0 || ends < v->ends.at)
		set_limit(&v->ends, ends, cert, file);
}

static void
count_period(TlsValidity *v, const X509 *cert, const char *file)
{
	int64_t begins = tls_seconds(X509_get0_notBefore(cert));

	if (begins > v->begins.at)
		set_limit(&v->begins, begins, cert, file);
	count_end(v, cert, file);
}

/* Does the list also have a certificate of the same CA that ends later? */
static bool
is_renewed(const X509 *ca, const STACK_OF(X509_OBJECT) * all)
{
	for (int i = 0; i < sk_X509_OBJECT_num(all); i++) {
		const X509 *other = X509_OBJECT_get0_X509(sk_X509_OBJECT_value(all, i));

		if (other != NULL && X509_NAME_cmp(X509_get_subject_name(other), X509_get_subject_name(ca)) == 0 &&
			ASN1_TIME_compare(X509_get0_notAfter(other), X509_get0_notAfter(ca)) > 0)
			return true;
	}
	return false;
}

static void
count_cas(TlsContext *t, const char *file)
{
	const STACK_OF(X509_OBJECT) *all = X509_STORE_get0_objects(SSL_CTX_get_cert_store(t->ctx));

	for (int i = 0; i < sk_X509_OBJECT_num(all); i++) {
		const X509 *ca = X509_OBJECT_get0_X509(sk_X509_OBJECT_value(all, i));

		if (ca != NULL && !is_renewed(ca, all))
			count_end(&t->validity, ca, file);
	}
}

void
tls_find_validity(TlsContext *t, const TlsOptions *f)
{
	X509 *own = SSL_CTX_get0_certificate(t->ctx);
	TlsValidity *v = &t->validity;
	STACK_OF(X509) *chain = NULL;

	if (own == NULL)
		return;
	count_period(v, own, NULL);
	(void) SSL_CTX_get0_chain_certs(t->ctx, &chain);
	for (int i = 0; i < sk_X509_num(chain); i++)
		count_period(v, sk_X509_value(chain, i), f->cert);
	if (strcmp(f->ca, TLS_SYSTEM_CA) != 0)
		count_cas(t, f->ca);
	v->not_for_servers = X509_check_purpose(own, X509_PURPOSE_SSL_SERVER, 0) != 1;
	v->not_for_clients = X509_check_purpose(own, X509_PURPOSE_SSL_CLIENT, 0) != 1;
	v->names_no_host = X509_get_ext_by_NID(own, NID_subject_alt_name, -1) < 0;
}

#else
typedef int tls_validity_is_empty; /* ISO C forbids an empty source file. */
#endif
