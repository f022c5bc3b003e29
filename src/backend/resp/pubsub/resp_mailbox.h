/*
 * resp_mailbox.h - invalidations on their way to another connection of this node (CLIENT TRACKING with REDIRECT).
 *
 * With REDIRECT, one connection reads and caches keys, and another one is told when they change. Different processes
 * may serve the two, so the invalidations pass through one ring buffer in shared memory. A sender does not wait for a
 * slow receiver, but overwrites the oldest messages. That receiver then invalidates its whole cache, which is always
 * safe. A *seat* is a connection's index in the node's table of connections.
 */
#ifndef BACKEND_RESP_MAILBOX_H
#define BACKEND_RESP_MAILBOX_H

#include "common/bytes.h"

size_t resp_mailbox_shmem_size(int slots);
void resp_mailbox_shmem_init(void *mem, int slots);

/*
 * Stores one invalidation of n keys, or of all keys if n is 0, for the client `id` in this seat. The caller has to wake
 * that client.
 */
void resp_mailbox_post(int seat, uint64_t id, const Slice *keys, size_t n);
/*
 * resp_mailbox_take() visits and consumes the invalidations for the client `id` in this seat. `visit` runs without a
 * lock, and n = 0 means all keys. It fails with OUT_OF_MEMORY, or with the failure of `visit`.
 */
typedef Status (*MailVisit)(void *arg, const Slice *keys, size_t n);
KV_CHECK Status resp_mailbox_take(int seat, uint64_t id, MailVisit visit, void *arg);

#endif
