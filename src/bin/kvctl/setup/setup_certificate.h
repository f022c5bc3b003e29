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
	/* The common name in the certificate's subject. */
	const char *name;
	/*
	 * The host names and IP addresses that the certificate is for, one on each line. If this is NULL, the certificate
	 * is that of a new CA, and signs itself.
	 */
	const char *hosts;
	/* Unless this is set, the certificate is also valid for the common name, localhost and 127.0.0.1. */
	bool only_hosts;
	Slice key;
	/* The CA's certificates and its key. The first certificate in `ca` signs the new one. */
	Slice ca, ca_key;
	/* How long the certificate is valid. It expires earlier if a CA of its chain does. */
	uint64_t valid_ms;
} CertificateOrder;

KV_CHECK Status certificate_make_key(Buf *out);
/* Appends the private key in `pem` without its encryption. OpenSSL asks at the terminal for any passphrase. */
KV_CHECK Status certificate_unlock_key(Slice pem, Buf *out);
/* Makes and signs a certificate, and appends it to `out`. If the CA is an intermediate one, its certificates follow. */
KV_CHECK Status certificate_issue(const CertificateOrder *order, Buf *out);
/*
 * Fails unless a client that trusts `ca` would accept a server with the certificate `pem`, until that expires. What
 * only strict clients refuse is added to `warnings` (setup_strict.h).
 */
KV_CHECK Status certificate_check_chain(Slice pem, Slice ca, Buf *warnings);
/*
 * Fails unless the first certificate in `pem` is valid now, by this machine's clock. Sets *days to the days that it has
 * left.
 */
KV_CHECK Status certificate_check_time(Slice pem, int *days);

#endif
