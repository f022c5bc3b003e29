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
/* The most bytes that are kept of the name of a refused object. A longer name is cut. */
#define REFUSAL_OBJECT_MAX 128

typedef enum RefusalReason { REFUSED_COMMAND, REFUSED_KEY, REFUSED_CHANNEL, REFUSED_LOGIN } RefusalReason;

typedef struct Refusal {
	/* The entry's id. Ids count up from 0. */
	uint64_t id;
	/* The times of the entry's first and last refusal, in ms since 1970. */
	uint64_t first_ms, last_ms;
	/* The number of refusals in this entry. Equal refusals within a minute of each other share one entry. */
	uint64_t count;
	RefusalReason reason;
	/* The client address of the first refusal. Its family is 0 if the address is not known. */
	UserNetwork from;
	char user[USER_NAME_MAX + 1];
	size_t object_len;
	uint8_t object[REFUSAL_OBJECT_MAX];
} Refusal;

/* Returns the bytes of shared memory for the list of refusals. The postmaster calls this before it forks. */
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
