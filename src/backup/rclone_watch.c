/*
 * rclone_watch.c - warns of a store that does not answer, while rclone is still trying.
 *
 * Backups reach remote storage (the *store*) through the program rclone. With its default retries, it needs many
 * minutes to give up, and logs nothing meanwhile, so an outage looks like a large upload. Therefore a second rclone,
 * the *probe*, lists the store with short timeouts and hardly any retries, and its failure becomes the warning. There
 * is also a warning when the continuous archiving of the log is overdue.
 */
#include <stdio.h>

#include "common/address_secret.h"
#include "port/clock.h"
#include "remote_internal.h"

#define SECOND_NS UINT64_C(1000000000)
#define PROBE_AFTER_NS (10 * SECOND_NS)
#define PROBE_EVERY_NS (30 * SECOND_NS)
#define WARN_EVERY_NS (600 * SECOND_NS)

static StoreWarn warn;
static void *warn_arg;

static struct {
	Program probe;
	uint64_t next_probe_ns;
	/* The monotonic time from which the archive counts as delayed, or 0 if the work has no deadline. */
	uint64_t due_ns;
	uint64_t no_delay_before_ns;
} watch;

void
store_warn_with(StoreWarn fn, void *arg)
{
	warn = fn;
	warn_arg = arg;
}

void
remote_warn(Status st)
{
	if (address_hide_in_status(st) == ST_OK)
		return;
	if (warn != NULL)
		warn(warn_arg, status_detail());
	else
		(void) fprintf(stderr, "kvd: warning: %s\n", status_detail());
}

void
store_round_due(uint64_t ns)
{
	watch.due_ns = ns;
}

static void
start_probe(const Rclone *r, uint64_t now)
{
	/* Probe the folder of the listing, if there is one, and otherwise the object. */
	const char *folder = listing_base()[0] != '\0' ? listing_base() : r->object;

	watch.next_probe_ns = now + PROBE_EVERY_NS;
	remote_warn(rclone_launch(&watch.probe, WORDS("lsf", RCLONE_BRIEFLY, "--", folder), slice_of(NULL, 0)));
}

static void
end_probe(const Rclone *r, uint64_t now)
{
	Buf out = { 0 }, log = { 0 };
	int code = 0;
	Status st = program_wait(&watch.probe, &out, &log, &code);

	if (st == ST_OK && code > 0 && code != RCLONE_NO_FOLDER) {
		st = rclone_complain(r, "is still trying to", "the store does not answer", &log);
		watch.next_probe_ns = now + WARN_EVERY_NS;
	}
	remote_warn(st);
	buf_free(&out);
	buf_free(&log);
}

static void
warn_of_delay(const Rclone *r, uint64_t now)
{
	Buf log = { 0 };
	Status st = program_errors(&r->program, &log);

	if (st == ST_OK)
		st = rclone_complain(r, "is still trying to", "check the store, and whether the line is fast enough",
							 &log);
	remote_warn(status_prefix(st, "the newest writes are not archived yet"));
	watch.no_delay_before_ns = now + WARN_EVERY_NS;
	buf_free(&log);
}

bool
rclone_has_ended(const Rclone *r)
{
	uint64_t now = clock_mono_ns();

	if (program_has_ended(&r->program)) {
		program_kill(&watch.probe);
		/* The next outage gets a warning of its own. */
		if (watch.next_probe_ns > now + PROBE_EVERY_NS)
			watch.next_probe_ns = now + PROBE_EVERY_NS;
		return true;
	}
	if (watch.probe.pid != 0 && program_has_ended(&watch.probe))
		end_probe(r, now);
	else if (watch.probe.pid == 0 && now - r->began_ns >= PROBE_AFTER_NS && now >= watch.next_probe_ns)
		start_probe(r, now);
	if (watch.due_ns != 0 && now >= watch.due_ns && now >= watch.no_delay_before_ns)
		warn_of_delay(r, now);
	return false;
}

void
rclone_watch_end(bool own)
{
	if (own)
		program_kill(&watch.probe);
	memset(&watch, 0, sizeof watch);
}
