/*
 * audit_prefixes.h - the key prefixes of the setting audit_keys. Pure.
 *
 * They are separated by blanks, and may have C's escapes. A lone star means all keys. Any other star is refused,
 * because whoever takes it for a wildcard would get no line for those keys.
 */
#ifndef COMMON_AUDIT_PREFIXES_H
#define COMMON_AUDIT_PREFIXES_H

#include "common/bytes.h"
#include "common/status.h"

#define AUDIT_PREFIXES_MAX 64

/* Zero it first. The owner frees `bytes`. */
typedef struct AuditPrefixes {
	Buf bytes;
	/* The offset in `bytes` at which each prefix ends. */
	size_t end[AUDIT_PREFIXES_MAX];
	int n;
} AuditPrefixes;

/* Replaces *out by the prefixes of `text`. After a failure it has those before the wrong one. */
KV_CHECK Status audit_prefixes_parse(const char *text, AuditPrefixes *out);

#endif
