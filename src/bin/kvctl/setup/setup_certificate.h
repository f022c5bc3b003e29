/*
 * setup_certificate.h - makes keys and certificates with OpenSSL, for kvctl setup. All of them are PEM.
 *
 * An operator should get a cluster with TLS without any openssl commands. So setup makes its own certificate authority
 * (CA), or uses the operator's, and signs a certificate for each node.
 *
 * Each function appends its result. Each fails with USAGE, also in a build without OpenSSL.
 */
#ifndef KVCTL_SETUP_CERTIFICATE_H
#define KVCTL_SETUP_CERTIFICATE_H

#include "common/bytes.h"

typedef struct CertificateOrder {
	const char *name; /* the common name */
	/* Names and addresses, a line each. NULL: it is a new CA, which signs itself. */
	const char *hosts;
	bool only_hosts; /* otherwise it is also valid for the common name, localhost and 127.0.0.1 */
	Slice key;
	Slice ca, ca_key;  /* the first certificate of `ca` signs */
	uint64_t valid_ms; /* it expires earlier if a CA of its chain does */
} CertificateOrder;

KV_CHECK Status certificate_make_key(Buf *out);
/* The key without its encryption. OpenSSL asks at the terminal for the passphrase. */
KV_CHECK Status certificate_unlock_key(Slice pem, Buf *out);
/* An intermediate CA's certificates follow the new one. */
KV_CHECK Status certificate_issue(const CertificateOrder *order, Buf *out);
/*
 * Would a client that trusts the file `ca` accept a server with this certificate, until that expires? What only
 * strict clients refuse is added to the warnings (setup_strict.h).
 */
KV_CHECK Status certificate_check_chain(Slice pem, Slice ca, Buf *warnings);
/* Is the first certificate valid now, by this machine's clock? *days: for so many more. */
KV_CHECK Status certificate_check_time(Slice pem, int *days);

#endif
