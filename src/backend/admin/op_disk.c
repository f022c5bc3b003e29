/*
 * op_disk.c - collects the figures from which kvctl disk and the console make their report (common/disk_report.h).
 *
 * This looks at each file of the data directory, so these figures are not among the usual metrics.
 */
#include <stdio.h>

#include "admin_internal.h"
#include "common/disk_report.h"
#include "common/integer.h"
#include "port/fs.h"
#include "port/fs_usage.h"
#include "storage/kvstore.h"

typedef struct Figures {
	StatsEmit emit;
	void *arg;
	/* Tables have the log below this position. */
	Lsn flushed;
} Figures;

/* Passes on the engine's metrics that are about the disk, so that one answer has the whole account. */
static Status
pass_on(void *arg, const char *name, uint64_t value)
{
	static const char *const prefixes[] = { "space.", "values.dead_bytes", "write.rate_limit" };
	Figures *f = arg;
	char full[2 * DISK_NAME];

	if (strcmp(name, "log.flushed") == 0)
		f->flushed = value;
	(void) snprintf(full, sizeof full, DISK_FIGURES "%s", name);
	for (size_t i = 0; i < sizeof prefixes / sizeof *prefixes; i++)
		if (slice_has_prefix(slice_str(name), slice_str(prefixes[i])))
			return f->emit(f->arg, full, value);
	return ST_OK;
}

static Status
emit_kept_for(const Figures *f, const char *claim, const ReplPeer *p, Lsn from)
{
	char name[2 * DISK_NAME];

	(void) snprintf(name, sizeof name, DISK_FIGURES "kept_for.%s.%s", claim, p->name);
	return f->emit(f->arg, name, from < f->flushed ? f->flushed - from : 0);
}

static Status
emit_members(const Figures *f)
{
	ReplView v;

	replstate_view(&v);
	for (const ReplPeer *p = v.peer; p < v.peer + v.n; p++) {
		if (p->kept.as_absent != 0 && p->kept.as_absent < f->flushed)
			KV_TRY(emit_kept_for(f, "absent", p, p->kept.as_absent));
		if (p->kept.for_copy != 0)
			KV_TRY(emit_kept_for(f, "copy", p, p->kept.for_copy));
		if (p->kept.as_follower != 0 && p->kept.as_follower < f->flushed)
			KV_TRY(emit_kept_for(f, "follower", p, p->kept.as_follower));
	}
	return ST_OK;
}

Status
op_disk_figures(StatsEmit emit, void *arg)
{
	Figures f = { .emit = emit, .arg = arg };
	uint64_t files = fs_usage("."), volume, free;

	KV_TRY(fs_volume_size(".", &volume));
	KV_TRY(fs_free_space(".", &free));
	/* What the node has written meanwhile is not another program's. */
	files = max_u64(files, fs_usage("."));
	/* Some file systems do not tell their size. The node's own files are then all that is known. */
	KV_TRY(emit(arg, DISK_FIGURES "volume", volume != 0 ? volume : files));
	KV_TRY(emit(arg, DISK_FIGURES "free", volume != 0 ? free : 0));
	KV_TRY(emit(arg, DISK_FIGURES "files", files));
	KV_TRY(emit(arg, DISK_FIGURES "log_files", fs_usage("wal")));
	KV_TRY(kvstore_stats(pass_on, &f));
	return emit_members(&f);
}
