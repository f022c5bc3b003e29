/*
 * audit.h - the audit log: who logged in, who changed users, settings or members, and what was refused.
 *
 * An operator has to be able to trace such events afterwards, whichever protocol caused them. So the code that performs
 * an action reports it here, and it becomes a line of JSON in the file that the setting audit_log names. The file
 * should reveal no data, so callers pass no keys, values or passwords. Accesses to keys are far more frequent, and are
 * recorded only for chosen prefixes (backend/audit_keys.h).
 */
#ifndef BACKEND_AUDIT_H
#define BACKEND_AUDIT_H

#include "backend/identity.h"
#include "common/bytes.h"

/*
 * The client that is served has done this, or was refused it. action: a few words; object: a name, or nothing. Of what
 * was refused for want of a login or a right the text of status_detail() follows, which it leaves as it is.
 */
void audit(const char *action, Slice object, Status result);
/* The same as one line for n events. */
void audit_times(const char *action, Slice object, uint64_t n, Status result);

/* Append such a line to `out`. n: so many times; why: the detail of a refusal. */
KV_CHECK Status audit_put(Buf *out, const Identity *who, const char *action, Slice object, uint64_t n,
						  Status result, const char *why);
/* Lines that audit_put() has made, into the file. A failure is logged. */
void audit_write(Slice lines);

/* A request is answered with this error: count it, and note a refusal for want of a login or a permission. */
void audit_error(Status code);

/* A login: once for each user of a connection, however often HTTP clients say who they are. */
void audit_login(const char *user, Status result);

#endif
