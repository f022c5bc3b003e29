/*
 * set.h - sets: which backups of several shards belong together (doc/dev/formats-backup.md).
 *
 * Each shard is backed up into its own folder, while ranges of keys may move between shards. An arbitrary choice of
 * backups could therefore miss keys, or have them twice.
 *
 * A *set* names all shards, their ranges, and a stretch of each shard's log during which no range changed its shard. It
 * is written only when every shard's backups or archived log reach that stretch, and then into each of the folders. So
 * each shard can be restored by itself, also on another machine, and the results fit together.
 */
#ifndef BACKUP_SET_H
#define BACKUP_SET_H

#include "backup/archive.h"
#include "backup/holdings.h"

#define REPO_SETS "sets"

typedef struct SetMember {
	uint16_t shard;
	char name[SHARD_NAME_MAX + 1];
	uint8_t cluster_id[16];
	char backup[BACKUP_ID_MAX]; /* "": the set is one of the archive */
	Lsn from, to;               /* the shard has its ranges at each position between them */
} SetMember;

/* Zero-initialise; free with set_free(). */
typedef struct BackupSet {
	uint64_t since_ms; /* when the ranges were first seen */
	uint64_t until_ms; /* all shards' folders have everything that was written before */
	Holdings map;
	ARRAY_OF(SetMember) members; /* ascending by shard; at least one */
} BackupSet;

static inline SetMember *
set_members(const BackupSet *s, size_t *n)
{
	*n = ARRAY_COUNT(s->members);
	return s->members.items;
}

/* ---- set_file.c */
/* Into the folder of every member in `root`. A set of the archive replaces its earlier version. */
KV_CHECK Status set_write(const char *root, const BackupSet *s);
/* NULL: this cluster is no member. */
const SetMember *set_member(const BackupSet *s, const uint8_t cluster_id[16]);
/* Is each member of `other` one of `s`? */
bool set_has_members_of(const BackupSet *s, const BackupSet *other);
void set_free(BackupSet *s);

/* ---- sets.c: the sets that several shards' folders have */
typedef struct BackupEnd {
	char id[BACKUP_ID_MAX];
	Lsn end;          /* 0: its BACKUP cannot be read */
	bool in_set_only; /* it is restored by default only as a part of a set */
} BackupEnd;

typedef struct ShardFolder {
	Repo repo;
	uint8_t cluster_id[16];
	ARRAY_OF(BackupEnd) backups; /* oldest first */
	ArchiveIndex index;
	uint64_t newest_ms; /* it has no moment after this one */
} ShardFolder;

/* Free with sets_free(), also after a failure. */
typedef struct Sets {
	ARRAY_OF(BackupSet) sets;      /* oldest first */
	ARRAY_OF(ShardFolder) folders; /* one for each cluster */
	bool sharded;                  /* a backup or a set says that these are shards */
	/* When the newest set ends among the folders beside these that share no shard with them; 0: there is none. */
	uint64_t unrelated_ms;
} Sets;

/* Of this folder, which becomes the first one, and of the other shards whose folders are in the same parent. */
KV_CHECK Status sets_of_shard(const Repo *r, Sets *out);
/* Of all folders in `root`. */
KV_CHECK Status sets_of_root(const char *root, Sets *out);
void sets_free(Sets *s);

static inline const BackupSet *
sets_list(const Sets *s, size_t *n)
{
	*n = ARRAY_COUNT(s->sets);
	return s->sets.items;
}

static inline const ShardFolder *
sets_folders(const Sets *s, size_t *n)
{
	*n = ARRAY_COUNT(s->folders);
	return s->folders.items;
}

/* NULL: the folder of this cluster is not here. */
const ShardFolder *sets_folder(const Sets *s, const uint8_t cluster_id[16]);
/* The backup that restores this member. alone: without archived log. NULL: the folder does not reach the set. */
const BackupEnd *set_base(const ShardFolder *f, const SetMember *m, bool alone);
/* Do all folders that are here reach it? */
bool set_is_complete(const Sets *s, const BackupSet *set, bool alone);
/* The newest complete one. NULL: there is none, or an older kvctl, which writes no sets, has made newer backups. */
const BackupSet *sets_newest(const Sets *s, bool alone);
/* The one with a backup whose id begins so. NULL: none, or several. */
const BackupSet *sets_named(const Sets *s, const char *id);

/* ---- moments.c */
/* As repo_windows(); for one of several shards only the moments that all of them can be restored to. */
KV_CHECK Status repo_common_windows(const Repo *r, Buf *windows, size_t *n);
/* Does this folder have the moment? A whole second is raised to the first moment, if that lies within it. */
KV_CHECK Status repo_has_moment(const Repo *r, uint64_t *ms, bool *has);
/* Appends the options of kvd --restore that work for all shards, such as "--backup ID". Nothing: none are known. */
KV_CHECK Status sets_advice(const Sets *s, Buf *options);
/* The same for the newest moment in `root` itself, which has the backups from before there were shards. */
KV_CHECK Status repo_advice(const char *root, Buf *options);

#endif
