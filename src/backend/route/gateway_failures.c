/*
 * gateway_failures.c - why a gateway gets no answer at an address, for its log and for /readyz.
 *
 * An address is tried many times a second, so only a new reason is logged. The nodes of other shards are tried only
 * until their leader is found, so a failure that has not been seen for a while is dropped.
 */
#include <stdio.h>

#include "backend/gateway.h"
#include "common/elog.h"
#include "common/key_table.h"
#include "link.h"
#include "port/clock.h"

#define KEPT_NS (15000 * MS_NS)
/* A reason stays at least this long, because two may alternate, such as a close and a reset. */
#define SETTLE_NS (5000 * MS_NS)

typedef struct Failure {
	/* It must come first, as the key of common/key_table.h. */
	Slice address;
	char why[256];
	uint64_t seen_ns, logged_ns;
} Failure;

static KeyTable failures = { .entry_size = sizeof(Failure) };

void
gateway_record_outcome(const char *address, const char *why)
{
	Failure *f = why != NULL ? key_table_entry(&failures, slice_str(address))
							 : key_table_find(&failures, slice_str(address));

	if (f == NULL)
		return;
	if (why == NULL) {
		elog(LOG_LEVEL_LOG, "the node at %s answers again", address);
		key_table_remove(&failures, f);
		return;
	}
	f->seen_ns = clock_mono_ns();
	if (strcmp(f->why, why) == 0 || (f->logged_ns != 0 && f->seen_ns < f->logged_ns + SETTLE_NS))
		return;
	elog(LOG_LEVEL_WARNING, "the node at %s cannot be used: %s", address, why);
	(void) snprintf(f->why, sizeof f->why, "%s", why);
	f->logged_ns = f->seen_ns;
}

Status
gateway_put_failures(Buf *out)
{
	for (size_t i = 0; i < failures.n; i++) {
		const Failure *f = key_table_at(&failures, i);

		if (clock_mono_ns() < f->seen_ns + KEPT_NS)
			KV_TRY(buf_printf(out, "[!]node %.*s: %s\n", (int) f->address.len, (const char *) f->address.data,
							  f->why));
	}
	return ST_OK;
}
