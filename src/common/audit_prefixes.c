/*
 * audit_prefixes.c - parses the setting audit_keys (common/audit_prefixes.h).
 */
#include "common/audit_prefixes.h"

#include <string.h>

#include "common/escape.h"

static Status
take_word(AuditPrefixes *out, const char *word, size_t len)
{
	if (out->n == AUDIT_PREFIXES_MAX)
		return status_fail(ST_BAD_SETTING, "more than %d prefixes", AUDIT_PREFIXES_MAX);
	if (len > 1 && memchr(word, '*', len) != NULL)
		return status_fail(
			ST_BAD_SETTING,
			"%.*s is no pattern, but a prefix: leave the star out, or write \\x2a if you mean it", (int) len,
			word);
	/* A lone star means all keys, so its prefix is empty. */
	if (*word != '*')
		KV_TRY(unescape(&out->bytes, word, len));
	out->end[out->n++] = out->bytes.len;
	return ST_OK;
}

Status
audit_prefixes_parse(const char *text, AuditPrefixes *out)
{
	buf_clear(&out->bytes);
	out->n = 0;
	for (const char *p = text; *p != '\0';) {
		size_t len = strcspn(p, " \t");

		if (len > 0)
			KV_TRY(take_word(out, p, len));
		p += len + (p[len] != '\0');
	}
	return ST_OK;
}
