/*
 * setup_strict.h - what OpenSSL accepts in a certificate, but stricter clients refuse.
 *
 * With such a certificate, a cluster would work with kvctl, but not with programs in Go or Java, or with browsers. So
 * kvctl setup warns of it.
 *
 * Each function adds its warnings to a text that has one on each line, and none twice.
 */
#ifndef KVCTL_SETUP_STRICT_H
#define KVCTL_SETUP_STRICT_H

#include <stdbool.h>

#include "common/bytes.h"

struct x509_st;

KV_CHECK Status strict_warn(Buf *warnings, const char *fmt, ...) KV_PRINTF(2, 3);
/* Adds a warning if strict clients would refuse this host name or address in a certificate. */
KV_CHECK Status strict_check_name(Buf *warnings, const char *name);
/*
 * These add a warning for each reason why strict clients would refuse a CA's or a node's certificate. They exist only
 * in a build with OpenSSL.
 */
KV_CHECK Status strict_check_authority(Buf *warnings, struct x509_st *ca, bool is_root);
KV_CHECK Status strict_check_node(Buf *warnings, const struct x509_st *node);

#endif
