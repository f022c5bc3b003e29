/*
 * refusals.h - the last failed logins and refusals for want of a permission at this node, in all protocols. Shared
 * memory.
 *
 * An administrator reads them with Redis' ACL LOG, to see why a program is refused. Only the check knows the key or
 * the command, but not every failed check refuses a request. So the check notes its object, and the entry is added
 * when the client gets the error.
 */
#ifndef BACKEND_REFUSALS_H
#define BACKEND_REFUSALS_H

#include "backend/identity.h"
#include "common/user.h"

#define REFUSALS_MAX 128
#define REFUSAL_OBJECT_MAX 128 /* bytes; a longer name is cut */

typedef enum RefusalReason { REFUSED_COMMAND, REFUSED_KEY, REFUSED_CHANNEL, REFUSED_LOGIN } RefusalReason;

typedef struct Refusal {
	uint64_t id;                /* ids count up from 0 */
	uint64_t first_ms, last_ms; /* since 1970 */
	uint64_t count;             /* equal refusals within a minute of each other are one entry */
	RefusalReason reason;
	UserNetwork from; /* the origin of the first refusal; its family is 0 if that is not known */
	char user[USER_NAME_MAX + 1];
	size_t object_len;
	uint8_t object[REFUSAL_OBJECT_MAX];
} Refusal;

/* Postmaster, before fork. */
size_t refusals_shmem_size(void);
KV_CHECK Status refusals_shmem_init(void *mem);

/*
 * Remembers the object for which a check has just failed with `st`, and returns `st`. This adds no entry yet, because
 * some checks only filter.
 */
Status refusals_about(Status st, RefusalReason reason, Slice object);
/* Adds an entry when my_client is answered with DENIED and the text of status_detail(). */
void refusals_add_denied(void);
void refusals_add_login(const char *user);

/* Copies the entries to `out`, the most recent first, and returns their number. Only administrators may see them. */
size_t refusals_list(Refusal out[REFUSALS_MAX]);
void refusals_clear(void);

#endif
