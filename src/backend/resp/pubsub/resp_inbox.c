/*
 * resp_inbox.c - keeps the events that wait for a client, as parts of shared answers (resp_inbox.h).
 */
#include "resp_inbox.h"

#include "common/kv_assert.h"

/* Events are copied if they take less than COPIED_BYTES, and less than 1 / SHARED_PART of their answer. */
#define COPIED_BYTES 16384
#define SHARED_PART 4

typedef struct InboxPart {
	SharedBytes *shared;
	/* The waiting events are the bytes from `at` up to `end`. */
	size_t at, end;
	/* What the part adds to Inbox.memory. */
	size_t memory;
	bool is_copy;
} InboxPart;

static InboxPart *
parts_of(const Inbox *in, size_t *n)
{
	*n = queue_bytes(&in->parts).len / sizeof(InboxPart);
	return *n > 0 ? (InboxPart *) (void *) (in->parts.bytes.data + in->parts.at) : NULL;
}

static Status
add_copy(Inbox *in, Slice events)
{
	size_t n;
	InboxPart *all = parts_of(in, &n), *last = n > 0 ? &all[n - 1] : NULL;
	InboxPart part = { .end = events.len, .memory = events.len, .is_copy = true };

	if (last != NULL && last->is_copy && last->end < COPIED_BYTES && last->shared->references == 1) {
		KV_TRY(shared_bytes_append(last->shared, events));
		last->end += events.len;
		last->memory += events.len;
		return ST_OK;
	}
	part.shared = shared_bytes_new(events);
	if (part.shared == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for the messages of a subscriber");
	return buf_append(&in->parts.bytes, &part, sizeof part);
}

Status
inbox_add(Inbox *in, SharedBytes *answer, Slice events)
{
	size_t at = (size_t) (events.data - answer->bytes.data);

	if (events.len == 0)
		return ST_OK;
	KV_TRY(buf_reserve(&in->parts.bytes, sizeof(InboxPart)));
	if (events.len < COPIED_BYTES && events.len < answer->bytes.len / SHARED_PART) {
		KV_TRY(add_copy(in, events));
		in->memory += events.len;
	} else {
		InboxPart part = { .shared = shared_bytes_hold(answer), .at = at, .end = at + events.len };

		KV_TRY(buf_append(&in->parts.bytes, &part, sizeof part));
		in->has_uncounted = true;
	}
	in->bytes += events.len;
	return ST_OK;
}

void
inbox_count_share(Inbox *in, const SharedBytes *answer, size_t sharers)
{
	size_t n;
	InboxPart *all = parts_of(in, &n);

	if (!in->has_uncounted || all == NULL)
		return;
	in->has_uncounted = false;
	while (all[n - 1].shared != answer)
		n--;
	all[n - 1].memory = sizeof *all + answer->bytes.len / (sharers > 0 ? sharers : 1);
	in->memory += all[n - 1].memory;
}

SharedBytes *
inbox_take(Inbox *in, Event *e)
{
	size_t n;
	InboxPart *first = parts_of(in, &n);
	SharedBytes *shared;
	bool is_whole;
	Reader r;

	if (first == NULL)
		return NULL;
	shared = first->shared;
	r = reader_of(shared->bytes.data + first->at, first->end - first->at);
	is_whole = scope_take_event(&r, e);
	KV_ASSERT(is_whole);
	in->bytes -= first->end - first->at - reader_left(&r);
	first->at = first->end - reader_left(&r);
	if (first->at < first->end)
		return shared_bytes_hold(shared);
	in->memory -= first->memory;
	queue_drop(&in->parts, sizeof *first);
	if (n == 1)
		buf_free(&in->parts.bytes);
	return shared;
}

void
inbox_free(Inbox *in)
{
	size_t n;
	const InboxPart *all = parts_of(in, &n);

	for (size_t i = 0; i < n; i++)
		shared_bytes_release(all[i].shared);
	buf_free(&in->parts.bytes);
	*in = (Inbox){ 0 };
}
