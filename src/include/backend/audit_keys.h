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

struct KeyRange;
struct Op;

/* The one thing that it costs where nothing is set. */
static inline bool
audit_keys_on(void)
{
	return config.audit_keys[0] != '\0';
}

/*
 * A transaction is going to write this key of the system. For a library of functions it sets Client.audits_libraries,
 * which audit_op() clears when it has written the lines.
 */
void audit_expect_system_write(Slice internal);

/* Does audit_op() have to see the writes of this client? */
static inline bool
audit_writes_on(void)
{
	return audit_keys_on() || my_client->audits_libraries;
}

/* Postmaster: log what is probably a mistake in the setting. */
void audit_keys_warn(void);

/* All of these REQUIRE audit_keys_on() or audit_writes_on(), and leave status_detail() as it is. */
/* An internal key was read, or should have been. */
void audit_key_read(Slice internal, Status st);
/* What a range has was read, or counted. action: a few words. */
void audit_range(const char *action, const struct KeyRange *range, Status st);
/* A client's write has come to its end. */
void audit_op(const struct Op *op, Status st);

/* Was the refusal whose text status_detail() has noted by one of these just now? */
bool audit_keys_told(void);

extern bool audit_keys_gathered;
void audit_keys_flush(void);
/* Before answers leave, and when a client does. REQUIRES no read. */
static inline void
audit_keys_send(void)
{
	if (audit_keys_gathered)
		audit_keys_flush();
}

#endif
