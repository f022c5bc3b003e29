/*
 * resp_mailbox.h - invalidations on their way to another connection of this node (CLIENT TRACKING with REDIRECT).
 *
 * All clients share one ring in shared memory. A sender never waits. A receiver whose mail has been overwritten is
 * told to invalidate everything.
 */
#ifndef BACKEND_RESP_MAILBOX_H
#define BACKEND_RESP_MAILBOX_H

#include "common/bytes.h"

size_t resp_mailbox_shmem_size(int slots);
void resp_mailbox_shmem_init(void *mem, int slots);

/* Send one message of n keys to the client `id`, which has this seat. n 0: all keys. It wakes nobody. */
void resp_mailbox_post(int seat, uint64_t id, const Slice *keys, size_t n);
/* Visit the messages that were sent to the client `id` in this seat. `visit` runs without a lock. OUT_OF_MEMORY. */
typedef Status (*MailVisit)(void *arg, const Slice *keys, size_t n);
KV_CHECK Status resp_mailbox_take(int seat, uint64_t id, MailVisit visit, void *arg);

#endif
