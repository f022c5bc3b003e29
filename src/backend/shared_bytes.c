/*
 * shared_bytes.c - counts the references to bytes that clients share (backend/shared_bytes.h).
 */
#include "backend/shared_bytes.h"

#include <stdlib.h>

static size_t total_bytes;

SharedBytes *
shared_bytes_new(Slice bytes)
{
	SharedBytes *s = calloc(1, sizeof *s);

	if (s == NULL || shared_bytes_append(s, bytes) != ST_OK) {
		free(s);
		return NULL;
	}
	return shared_bytes_hold(s);
}

Status
shared_bytes_append(SharedBytes *s, Slice more)
{
	KV_TRY(buf_append_slice(&s->bytes, more));
	total_bytes += more.len;
	return ST_OK;
}

void
shared_bytes_release(SharedBytes *s)
{
	if (s == NULL || --s->references > 0)
		return;
	total_bytes -= s->bytes.len;
	buf_free(&s->bytes);
	free(s);
}

size_t
shared_bytes_total(void)
{
	return total_bytes;
}
