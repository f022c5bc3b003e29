/*
 * h2_streams.c - the open streams of a connection: by number, and those that wait for a window.
 *
 * An HTTP/2 connection may have many streams, and each frame names one by its number. So they are in a hash table that
 * grows. All share the connection's flow-control window. A stream that finds it used up is *starved*: it waits in a
 * queue, and these streams are woken in order when the client grants more.
 */
#include <stdlib.h>

#include "h2_internal.h"

#define BUCKETS_FIRST 16

/* Returns the hash bucket of a stream. The lowest bit is dropped, because clients use only odd ids. */
static H2Stream **
bucket_of(const H2 *h, uint32_t id)
{
	return &h->buckets[id >> 1 & (h->nbuckets - 1)];
}

H2Stream *
h2_find_stream(const H2 *h, uint32_t id)
{
	H2Stream *s = h->nbuckets > 0 ? *bucket_of(h, id) : NULL;

	while (s != NULL && s->id != id)
		s = s->same_hash;
	return s;
}

static void
link_stream(H2 *h, H2Stream *s)
{
	s->same_hash = *bucket_of(h, s->id);
	*bucket_of(h, s->id) = s;
}

static bool
grow_buckets(H2 *h)
{
	uint32_t before = h->nbuckets, n = before == 0 ? BUCKETS_FIRST : 2 * before;
	H2Stream **old = h->buckets, **buckets = (H2Stream **) calloc(n, sizeof(H2Stream *));

	if (buckets == NULL)
		return false;
	h->buckets = buckets;
	h->nbuckets = n;
	for (uint32_t i = 0; i < before; i++)
		for (H2Stream *s = old[i], *next; s != NULL; s = next) {
			next = s->same_hash;
			link_stream(h, s);
		}
	free((void *) old);
	return true;
}

H2Stream *
h2_add_stream(H2 *h, uint32_t id)
{
	H2Stream *s = h->streams < h->nbuckets || grow_buckets(h) ? malloc(sizeof *s) : NULL;

	if (s == NULL)
		return NULL;
	*s = (H2Stream){ .id = id, .window = h->initial_window };
	link_stream(h, s);
	h->streams++;
	return s;
}

static void
leave_starved(H2 *h, H2Stream *s)
{
	if (s->starved_link == NULL)
		return;
	*s->starved_link = s->next_starved;
	if (s->next_starved != NULL)
		s->next_starved->starved_link = s->starved_link;
	else
		h->starved_end = s->starved_link;
	s->starved_link = NULL;
}

void
h2_remove_stream(H2 *h, H2Stream *s)
{
	H2Stream **link = bucket_of(h, s->id);

	while (*link != s)
		link = &(*link)->same_hash;
	*link = s->same_hash;
	leave_starved(h, s);
	h->streams--;
	free(s);
}

void
h2_starve(H2 *h, H2Stream *s)
{
	if (s->starved_link != NULL)
		return;
	s->next_starved = NULL;
	s->starved_link = h->starved_end;
	*h->starved_end = s;
	h->starved_end = &s->next_starved;
}

void
h2_wake_starved(H2 *h)
{
	while (h->starved != NULL) {
		H2Stream *s = h->starved;

		leave_starved(h, s);
		h->events->writable(h->arg, s);
	}
}

bool
h2_widen(H2 *h, H2Stream *s, int64_t more)
{
	s->window += more;
	if (s->waits && s->window > 0) {
		s->waits = false;
		h->events->writable(h->arg, s);
	}
	return s->window <= WINDOW_MAX;
}

void
h2_free(H2 *h)
{
	for (uint32_t i = 0; i < h->nbuckets; i++)
		for (H2Stream *s = h->buckets[i], *next; s != NULL; s = next) {
			next = s->same_hash;
			free(s);
		}
	free((void *) h->buckets);
	h->buckets = NULL;
	h->nbuckets = h->streams = 0;
	h->starved = NULL;
	buf_free(&h->block);
	hpack_free(&h->hpack);
}
