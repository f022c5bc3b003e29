/*
 * backup_internal.h - what the files of this room share.
 */
#ifndef BACKUP_INTERNAL_H
#define BACKUP_INTERNAL_H

#include "backup/archive.h"
#include "backup/log_file.h"
#include "backup/repository.h"

/* ---- repository.c */
/* Is it 16 hexadecimal digits and this ending? Other names in our folders are not ours, and are left alone. */
bool repo_is_numbered(const char *name, const char *ending);

/* ---- log_file.c */
void log_head_encode(const uint8_t cluster_id[16], const LogPoint *from, uint8_t out[LOG_FILE_HEAD]);

/* ---- archive_index.c */
/* Below `end` everything is on disk; all that was written before until_ms is there. */
KV_CHECK Status archive_write_state(const Repo *r, const uint8_t cluster_id[16], Lsn end, uint64_t until_ms);
/* How far the archive goes on without a gap from here. */
Lsn archive_reaches(const ArchiveIndex *x, Lsn at);
/* A log that is read from this backup up to `end` has everything that was written before the result. */
uint64_t archive_complete_until(const ArchiveIndex *x, const Backup *b, const LogPoint *end);

/* The oldest moment that can be restored from this backup. */
KV_CHECK Status backup_first_moment(const Repo *r, const Backup *b, uint64_t *ms);

/* ---- passing.c */
/* Moments so close to one at which keys passed between shards are not restored: clocks of leaders differ. */
#define PASSING_MS 2000
/* The newest backup that repo_mark_apart() has not marked. USAGE: all are. NOT_FOUND. */
KV_CHECK Status passing_newest(const Repo *r, Backup *out);
/* Is it a record by which keys pass? */
bool passing_is(const WalRecord *r);
/* Up to when all shards have everything whose folders stand beside this one; end_ms: this one has. */
uint64_t passing_others_end(const Repo *r, uint64_t end_ms);
/*
 * USAGE, with the nearest good moments: between from_ms and until_ms keys passed. at: when they did, ascending.
 * last_ms: up to there it can be restored.
 */
KV_CHECK Status passing_check(const uint64_t *at, size_t n, uint64_t from_ms, uint64_t until_ms,
							  uint64_t last_ms);

/* The place behind a record that stands at *p. */
static inline void
log_point_pass(LogPoint *p, const WalRecord *r)
{
	p->at = r->end;
	p->term = r->header.term;
	p->time = r->header.log_time > p->time ? r->header.log_time : p->time;
}

#endif
