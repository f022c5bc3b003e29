/*
 * link_backlog.c - keeps large answers from delaying small ones between two nodes (link_backlog.h). Runs in a pool
 * backend.
 *
 * Many clients of another node share one connection, a *link*, so one large answer would block all that follow it.
 * Large answers therefore wait here until the link has room, and their clients get equal shares of the bytes.
 */
#include "link_backlog.h"

#include <stdlib.h>

#include "backend/events.h"
#include "backend/link_frames.h"
#include "common/kv_assert.h"

struct Backlog {
	ListNode queue_link;
	/* The value of Backlogs.share at which this backlog's first frame is due. */
	uint64_t due;
	ByteQueue frames;
	/* The owner's pointer to this backlog, or NULL if the owner has gone. */
	Backlog **owner;
};

static Slice
first_frame(const Backlog *b)
{
	Frame f;

	(void) frame_take(queue_bytes(&b->frames), SIZE_MAX, &f);
	KV_ASSERT(f.size > 0);
	return slice_of(queue_bytes(&b->frames).data, f.size);
}

static void
schedule_backlog(Backlogs *all, Backlog *b)
{
	ListNode *later = &all->by_due_time;

	list_node_remove(&b->queue_link);
	b->due = all->share + first_frame(b).len;
	while (later->previous != &all->by_due_time &&
		   OWNER_OF(later->previous, Backlog, queue_link)->due > b->due)
		later = later->previous;
	list_node_append(later, &b->queue_link);
}

Status
backlog_add(Backlogs *all, Backlog **owner, Buf *frames)
{
	Backlog *b = *owner;

	if (b != NULL) {
		/* Only a backlog that grows needs the room of the frames that have left. */
		queue_drop(&b->frames, 0);
		return queue_take_all(&b->frames, frames);
	}
	b = *owner = malloc(sizeof *b);
	if (b == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for the answer to a forwarded request");
	*b = (Backlog){ .frames.bytes = *frames, .owner = owner };
	*frames = (Buf){ 0 };
	list_node_init(&b->queue_link);
	all->count++;
	schedule_backlog(all, b);
	return ST_OK;
}

size_t
backlog_bytes(const Backlog *b)
{
	return b != NULL ? queue_bytes(&b->frames).len : 0;
}

void
backlog_disown(Backlog *b)
{
	if (b == NULL || b->owner == NULL)
		return;
	*b->owner = NULL;
	b->owner = NULL;
}

void
backlog_drop(Backlogs *all, Backlog *b)
{
	if (b == NULL)
		return;
	backlog_disown(b);
	list_node_remove(&b->queue_link);
	all->count--;
	buf_free(&b->frames.bytes);
	free(b);
}

Status
backlogs_take(Backlogs *all, Buf *out, size_t bytes)
{
	while (all->count > 0 && out->len < bytes) {
		Backlog *b = OWNER_OF(all->by_due_time.next, Backlog, queue_link);
		/* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): a backlog that was freed has left the list */
		Slice frame = first_frame(b);

		KV_TRY(buf_append_slice(out, frame));
		all->share += frame.len / all->count + 1;
		b->frames.at += frame.len;
		if (backlog_bytes(b) > 0)
			schedule_backlog(all, b);
		else
			backlog_drop(all, b);
	}
	return ST_OK;
}

void
backlogs_free(Backlogs *all)
{
	for (ListNode *at = all->by_due_time.next, *next; at != &all->by_due_time; at = next) {
		next = at->next;
		backlog_drop(all, OWNER_OF(at, Backlog, queue_link));
	}
}
