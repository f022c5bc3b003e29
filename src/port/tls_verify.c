/*
 * tls_verify.c - why a certificate is not trusted, so that a person knows what to do.
 *
 * OpenSSL reports a refused certificate in a few general words. To mend it, an operator needs the facts, such as the
 * date on which it expired, its issuer, or the names that it is for. This file takes them from the certificate, and
 * puts them into the message.
 */
#ifdef WITH_OPENSSL

#include <stdio.h>
#include <string.h>
#include <time.h>

#include <openssl/x509v3.h>

#include "tls_internal.h"

int64_t
tls_seconds(const ASN1_TIME *t)
{
	ASN1_TIME *epoch = ASN1_TIME_set(NULL, 0);
	int days = 0, seconds = 0;

	if (epoch != NULL)
		(void) ASN1_TIME_diff(&days, &seconds, epoch, t);
	ASN1_TIME_free(epoch);
	return (int64_t) days * 86400 + seconds;
}

static const char *
date(const ASN1_TIME *t, char out[32])
{
	struct tm tm;

	if (ASN1_TIME_to_tm(t, &tm) != 1 || strftime(out, 32, "%Y-%m-%d %H:%M UTC", &tm) == 0)
		memcpy(out, "unknown", sizeof "unknown");
	return out;
}

const char *
tls_name_of(const X509_NAME *n, char out[TLS_NAMES_MAX])
{
	BIO *b = BIO_new(BIO_s_mem());
	int len = b != NULL && X509_NAME_print_ex(b, n, 0, XN_FLAG_ONELINE & ~ASN1_STRFLGS_ESC_MSB) >= 0
				  ? BIO_read(b, out, TLS_NAMES_MAX - 1)
				  : 0;

	out[len > 0 ? len : 0] = '\0';
	BIO_free(b);
	return out;
}

static void
add_name(char out[TLS_NAMES_MAX], const GENERAL_NAME *n)
{
	size_t at = strlen(out);
	int type;
	const ASN1_STRING *s = GENERAL_NAME_get0_value(n, &type);
	const uint8_t *p = type == GEN_DNS || type == GEN_IPADD ? ASN1_STRING_get0_data(s) : NULL;
	const char *comma = at > 0 ? ", " : "";

	if (type == GEN_DNS)
		snprintf(out + at, TLS_NAMES_MAX - at, "%s%.*s", comma, ASN1_STRING_length(s), (const char *) p);
	else if (type == GEN_IPADD && ASN1_STRING_length(s) == 4)
		snprintf(out + at, TLS_NAMES_MAX - at, "%s%d.%d.%d.%d", comma, p[0], p[1], p[2], p[3]);
	else if (type == GEN_IPADD)
		snprintf(out + at, TLS_NAMES_MAX - at, "%san IPv6 address", comma);
}

/* Returns, for a message, the hosts that a certificate names in its subjectAltName. */
static const char *
hosts_of(const X509 *cert, char out[TLS_NAMES_MAX])
{
	GENERAL_NAMES *names = X509_get_ext_d2i(cert, NID_subject_alt_name, NULL, NULL);

	out[0] = '\0';
	for (int i = 0; i < sk_GENERAL_NAME_num(names); i++)
		add_name(out, sk_GENERAL_NAME_value(names, i));
	GENERAL_NAMES_free(names);
	return out[0] != '\0' ? out : "no host (it has no subjectAltName)";
}

int
tls_verify(int ok, X509_STORE_CTX *store)
{
	SSL *ssl = X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx());
	const X509 *cert = X509_STORE_CTX_get_current_cert(store);
	int error = X509_STORE_CTX_get_error(store);
	char when[32], text[TLS_NAMES_MAX];

	if (ok || cert == NULL)
		return ok;
	switch (error) {
	case X509_V_ERR_CERT_HAS_EXPIRED:
		tls_record_failure(ssl, "the certificate of %s expired on %s",
						   tls_name_of(X509_get_subject_name(cert), text),
						   date(X509_get0_notAfter(cert), when));
		break;
	case X509_V_ERR_CERT_NOT_YET_VALID:
		tls_record_failure(ssl, "the certificate of %s is not valid before %s: is a clock wrong?",
						   tls_name_of(X509_get_subject_name(cert), text),
						   date(X509_get0_notBefore(cert), when));
		break;
	case X509_V_ERR_HOSTNAME_MISMATCH:
	case X509_V_ERR_IP_ADDRESS_MISMATCH:
		tls_record_failure(ssl, "the certificate is for another host: it names %s", hosts_of(cert, text));
		break;
	case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
	case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
	case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
	case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
	case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
		tls_record_failure(ssl, "the certificate is signed by a CA that is not trusted here: %s",
						   tls_name_of(X509_get_issuer_name(cert), text));
		break;
	default:
		tls_record_failure(ssl, "the certificate of %s is not trusted: %s",
						   tls_name_of(X509_get_subject_name(cert), text),
						   X509_verify_cert_error_string(error));
		break;
	}
	return ok;
}

/* Returns whether the certificate's subjectAltName has exactly this DNS name. */
static bool
is_named(const X509 *cert, Slice name)
{
	GENERAL_NAMES *names = X509_get_ext_d2i(cert, NID_subject_alt_name, NULL, NULL);
	bool found = false;

	for (int i = 0; i < sk_GENERAL_NAME_num(names) && !found; i++) {
		int type;
		const ASN1_STRING *s = GENERAL_NAME_get0_value(sk_GENERAL_NAME_value(names, i), &type);

		found = type == GEN_DNS &&
				slice_eq(slice_of(ASN1_STRING_get0_data(s), (size_t) ASN1_STRING_length(s)), name);
	}
	GENERAL_NAMES_free(names);
	return found;
}

Status
tls_check_name(const Conn *c, const char *node)
{
	const SSL *ssl = tls_ssl(c);
	X509 *cert = ssl != NULL ? SSL_get_peer_certificate(ssl) : NULL;
	char text[TLS_NAMES_MAX];
	Status st = ST_OK;

	if (cert != NULL && !is_named(cert, slice_str(node)))
		st = status_fail(ST_BUSY,
						 "node %s shows a certificate that is not its own: it is for %s, and has to have the "
						 "DNS name %s, as node_name says",
						 node, hosts_of(cert, text), node);
	X509_free(cert);
	return st;
}

bool
tls_has_certificate(const Conn *c)
{
	const SSL *ssl = tls_ssl(c);
	X509 *cert = ssl != NULL ? SSL_get_peer_certificate(ssl) : NULL;
	bool shown = cert != NULL;

	X509_free(cert);
	return shown;
}

bool
tls_user(const Conn *c, char *out, size_t size)
{
	const SSL *ssl = tls_ssl(c);
	X509 *cert = ssl != NULL ? SSL_get_peer_certificate(ssl) : NULL;
	const X509_NAME *subject = cert != NULL ? X509_get_subject_name(cert) : NULL;
	int at = subject != NULL ? X509_NAME_get_index_by_NID(subject, NID_commonName, -1) : -1;
	const ASN1_STRING *s = at >= 0 ? X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at)) : NULL;
	size_t len = s != NULL ? (size_t) ASN1_STRING_length(s) : 0;
	bool one = len > 0 && len < size && memchr(ASN1_STRING_get0_data(s), 0, len) == NULL &&
			   X509_NAME_get_index_by_NID(subject, NID_commonName, at) < 0;

	if (one) {
		memcpy(out, ASN1_STRING_get0_data(s), len);
		out[len] = '\0';
	}
	X509_free(cert);
	return one;
}

#else
typedef int tls_verify_is_empty; /* ISO C forbids an empty source file. */
#endif
