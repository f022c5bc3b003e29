/*
 * backup_shards.h - backups and archives of several shards: each has a folder, and a set ties them together.
 *
 * Ranges of keys move between shards, so backups of different times could miss keys, or have them twice. A *survey*
 * asks all shards for their ranges, before the backups and after them. If no range has moved, a *set* records that
 * these backups fit together (backup/set.h).
 */
#ifndef BACKUP_SHARDS_H
#define BACKUP_SHARDS_H

#include "backup/set.h"
#include "backup_source.h"

/* What all shards say about themselves at about one time. Zero-initialise; free with survey_free(). */
typedef struct Survey {
	kv_shard_map shards; /* the names and addresses */
	BackupSet set;       /* a member for each of them; from and to are its position now */
	uint64_t finished;   /* the newest move that a shard's map shows as done */
	bool older;          /* a server of an older release gave its map instead of its table */
	bool lacks_shard;    /* a shard knows of one that was added after `shards` */
} Survey;

/* Is the server one of several shards? An exit code, after a message. */
int shards_in_use(Ctl *ctl, bool *in_use);
/*
 * A code of libkv, without a message. After a failure it has what was learned: the cluster id of a shard that did not
 * answer is zero. BUSY: keys keep passing between shards.
 */
int survey_take(Ctl *ctl, Survey *out);
/* The survey that closes a set. *same: no keys have changed their shard since `before`. As survey_take(). */
int survey_again(Ctl *ctl, const Survey *before, Survey *out, bool *same);
void survey_free(Survey *s);
/* Makes `root`, and sets aside folders of earlier shards that had the same names. An exit code, after a message. */
int survey_prepare_folders(Ctl *ctl, const char *root, const Survey *s);

/* Of one cluster, which ctl->client is connected to, into this folder. Gives an exit code. */
typedef int (*ShardRun)(Ctl *ctl, const char *root, const BackupTask *task, void *arg);
/* Runs it for one shard, with that shard's folder in `root`. */
int shard_run(Ctl *ctl, const kv_shard *shard, const char *root, BackupTask task, ShardRun run, void *arg);
/* Runs it for each shard; each run makes a backup. If all succeed, these become a set. */
int shards_back_up(Ctl *ctl, const char *root, BackupTask task, ShardRun run, void *arg);

/* ---- archive_shards.c: runs it for each shard in a process of its own, and writes sets. every_ms 0: once. */
int shards_archive(Ctl *ctl, const char *root, uint64_t every_ms, BackupTask task, ShardRun run, void *arg);

#endif
