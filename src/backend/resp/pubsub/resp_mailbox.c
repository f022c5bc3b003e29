/*
 * resp_mailbox.c - carries invalidations to another connection of this node (resp_mailbox.h). Runs in backends.
 *
 * With CLIENT TRACKING REDIRECT, one connection reads keys and another is told when they change. Different processes
 * may serve the two, so the invalidations pass through a ring buffer in shared memory.
 *
 * A *seat* is a connection's row in the shared table of connections. An item of the ring is the receiver's id (8
 * bytes), the number of its keys (4), and each key with its length (4) before it. Positions only rise.
 */
#include "resp_mailbox.h"

#include <stdatomic.h>

#include "backend/seat.h"
#include "common/coding.h"
#include "ipc/lwlock.h"

#define RING_BYTES ((size_t) 256 << 10)
#define ITEM_HEAD 12
#define KEY_HEAD 4
/*
 * The largest invalidation in the ring. A larger one would overwrite those of other clients, so it is replaced by one
 * for all keys.
 */
#define ITEM_MAX (RING_BYTES / 2)

typedef struct Unread {
	/* The id of the client that has unread invalidations in this seat, or 0. */
	_Atomic uint64_t client;
	/* The position in the ring of that client's oldest item. */
	uint64_t at;
} Unread;

/*
 * The ring of redirected invalidations, in shared memory. The holder of the lock MAILBOX writes all fields. A receiver
 * reads Unread.client without it.
 */
typedef struct Mailbox {
	/* The position after the newest item. It begins at 1. */
	uint64_t end;
	uint8_t ring[RING_BYTES];
	/* One entry for each seat. */
	Unread unread[];
} Mailbox;

static Mailbox *sh;

size_t
resp_mailbox_shmem_size(int slots)
{
	return sizeof(Mailbox) + (size_t) seats_most(slots) * sizeof(Unread);
}

void
resp_mailbox_shmem_init(void *mem, int slots)
{
	sh = mem;
	sh->end = 1;
	for (int i = 0; i < seats_most(slots); i++)
		atomic_init(&sh->unread[i].client, 0);
}

/* Returns how many of `len` bytes from the position `at` on lie before the point at which the ring wraps. */
static size_t
piece_at(uint64_t at, size_t len)
{
	size_t room = RING_BYTES - at % RING_BYTES;

	return len < room ? len : room;
}

static void
append_to_ring(Slice s)
{
	for (size_t done = 0, n; done < s.len; done += n, sh->end += n) {
		n = piece_at(sh->end, s.len - done);
		memcpy(sh->ring + sh->end % RING_BYTES, s.data + done, n);
	}
}

void
resp_mailbox_post(int seat, uint64_t id, const Slice *keys, size_t n)
{
	uint8_t head[ITEM_HEAD], len[KEY_HEAD];
	size_t bytes = sizeof head;

	for (size_t i = 0; i < n; i++)
		bytes += sizeof len + keys[i].len;
	if (bytes > ITEM_MAX)
		n = 0;
	put_u64(head, id);
	put_u32(head + 8, (uint32_t) n);
	lwlock_acquire(LWLOCK_MAILBOX, 0);
	if (seat_client(seat) == id && atomic_exchange(&sh->unread[seat].client, id) != id)
		sh->unread[seat].at = sh->end;
	append_to_ring(slice_of(head, sizeof head));
	for (size_t i = 0; i < n; i++) {
		put_u32(len, (uint32_t) keys[i].len);
		append_to_ring(slice_of(len, sizeof len));
		append_to_ring(keys[i]);
	}
	lwlock_release(LWLOCK_MAILBOX, 0);
}

/* Copies the ring from this seat's oldest unread item on. Sets *lost if that item has been overwritten. */
static Status
copy_unread(int seat, Buf *items, bool *lost)
{
	Status st = ST_OK;
	uint64_t at;

	lwlock_acquire(LWLOCK_MAILBOX, 0);
	at = sh->unread[seat].at;
	sh->unread[seat].client = 0;
	*lost = sh->end - at > RING_BYTES;
	for (size_t n; !*lost && at < sh->end && st == ST_OK; at += n) {
		n = piece_at(at, (size_t) (sh->end - at));
		st = buf_append(items, sh->ring + at % RING_BYTES, n);
	}
	lwlock_release(LWLOCK_MAILBOX, 0);
	return st;
}

Status
resp_mailbox_take(int seat, uint64_t id, MailVisit visit, void *arg)
{
	Buf items = { 0 };
	ARRAY_OF(Slice) keys = { 0 };
	bool lost;
	Reader r;
	Status st;

	if (sh->unread[seat].client != id)
		return ST_OK;
	st = copy_unread(seat, &items, &lost);
	if (st == ST_OK && lost)
		return visit(arg, NULL, 0);
	r = reader_of(items.data, items.len);
	while (st == ST_OK && reader_left(&r) > 0) {
		uint64_t to = read_u64(&r);
		uint32_t n = read_u32(&r);

		buf_clear(&keys.buf);
		for (uint32_t i = 0; i < n && st == ST_OK; i++) {
			Slice key = read_bytes(&r, read_u32(&r));

			st = buf_append(&keys.buf, &key, sizeof key);
		}
		if (st == ST_OK && to == id)
			st = visit(arg, keys.items, n);
	}
	buf_free(&keys.buf);
	buf_free(&items);
	return st;
}
