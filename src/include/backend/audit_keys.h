/*
 * audit_keys.h - records in the audit log who has accessed the key prefixes that the setting audit_keys names.
 *
 * Operators want to know who has used sensitive data, without a line for every access, and without copying that data.
 * So a line names the prefix, never the key or a value, and consecutive accesses that are alike become one line with a
 * count. Lines are buffered while the store is being read. They are written before the answers are sent, so that an
 * access is on record when the client sees its result.
 */
#ifndef BACKEND_AUDIT_KEYS_H
#define BACKEND_AUDIT_KEYS_H

#include "backend/client.h"
#include "common/bytes.h"
#include "common/config.h"
#include "common/kv_assert.h"
#include "storage/kvstore.h"

struct KeyRange;
struct Op;

/* Returns true if the setting audit_keys names any prefix. Otherwise this test is the only cost of the feature. */
static inline bool
audit_keys_on(void)
{
	return config.audit_keys[0] != '\0';
}

/*
 * Call this before a transaction writes a key of the system. If the key is a library of functions and there is an audit
 * log, this sets Client.audits_libraries, which audit_op() clears when it has written the lines.
 */
void audit_expect_system_write(Slice internal);

/* Does audit_op() have to see the writes of this client? */
static inline bool
audit_writes_on(void)
{
	return audit_keys_on() || my_client->audits_libraries;
}

/* The next functions REQUIRE audit_keys_on() or audit_writes_on(), and leave status_detail() unchanged. */
/* Audits a read of an internal key, which has ended with `st`. */
void audit_key_read(Slice internal, Status st);
/* Audits a read or a count of a range of keys, which has ended with `st`. `action` is a few words. */
void audit_range(const char *action, const struct KeyRange *range, Status st);
/* Audits an operation of a client's write, which has ended with `st`. */
void audit_op(const struct Op *op, Status st);

/* Returns true if the functions above have just audited the refusal whose text is in status_detail(). */
bool audit_keys_told(void);

extern bool audit_keys_gathered;
void audit_keys_flush(void);
/* Writes the buffered lines. Call this before answers are sent, and when a client leaves. REQUIRES no open read. */
static inline void
audit_keys_send(void)
{
	KV_DEBUG_ASSERT(!kvstore_is_reading());
	if (audit_keys_gathered)
		audit_keys_flush();
}

#endif
