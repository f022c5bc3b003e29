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
 * Writes a line that says that my_client has done `action`, or was refused it. `action` is a few words, and `object` is
 * a name or empty. The line for DENIED also gets the text of status_detail(), which stays unchanged.
 */
void audit(const char *action, Slice object, Status result);
/* Like audit(), but one line stands for n events. */
void audit_times(const char *action, Slice object, uint64_t n, Status result);

/*
 * Appends one line in the audit log's format to `out`. The line stands for n events, and gets the text `why` if the
 * result is DENIED.
 */
KV_CHECK Status audit_put(Buf *out, const Identity *who, const char *action, Slice object, uint64_t n,
						  Status result, const char *why);
/* Writes lines that audit_put() has made to the audit log. A failure is reported in the server's log. */
void audit_write(Slice lines);

/*
 * Call this when a request is answered with an error. It counts the error, and audits a refusal for lack of a login or
 * a permission.
 */
void audit_error(Status code);

/*
 * Audits a login. Repeated successful logins of one user on one connection, as with HTTP, get only one line. The
 * successful logins of an automatic dump (backend/dump_login.h) get none.
 */
void audit_login(const char *user, Status result);

#endif
