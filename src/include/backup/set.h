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
	/* The id of this shard's backup in the set, or "" if the set describes archived log. */
	char backup[BACKUP_ID_MAX];
	/* At each log position between these two, the shard has exactly the ranges that the set lists for it. */
	Lsn from, to;
} SetMember;

/*
 * A set records which backups or archived log of several shards belong together. Begin with zeros, and free it with
 * set_free().
 */
typedef struct BackupSet {
	/* When the shards were first seen with these ranges. */
	uint64_t since_ms;
	/* The folders of all shards have all writes from before this time. */
	uint64_t until_ms;
	Holdings map;
	/* One member for each shard, by ascending shard id. There is at least one. */
	ARRAY_OF(SetMember) members;
} BackupSet;

static inline SetMember *
set_members(const BackupSet *s, size_t *n)
{
	*n = ARRAY_COUNT(s->members);
	return s->members.items;
}

/* ---- set_file.c */
/*
 * Writes the set into the folder of each of its shards in `root`. A set of archived log replaces its earlier version.
 */
KV_CHECK Status set_write(const char *root, const BackupSet *s);
/* Returns the set's member for the shard with this cluster id, or NULL if it has none. */
const SetMember *set_member(const BackupSet *s, const uint8_t cluster_id[16]);
/* Returns whether each shard of `other` is also a member of `s`. */
bool set_has_members_of(const BackupSet *s, const BackupSet *other);
void set_free(BackupSet *s);

/* ---- sets.c: the sets that several shards' folders have */
typedef struct BackupEnd {
	char id[BACKUP_ID_MAX];
	/* The log position at which the backup ends, or 0 if its file BACKUP cannot be read. */
	Lsn end;
	/* By default, the backup is restored only as a part of a set. */
	bool in_set_only;
} BackupEnd;

typedef ARRAY_OF(BackupEnd) BackupEndArray;

typedef struct ShardFolder {
	Repo repo;
	uint8_t cluster_id[16];
	/* The number of the shard that its backups name, or 0 if none does. */
	uint16_t shard;
	/* The folder's backups, oldest first. */
	BackupEndArray backups;
	ArchiveIndex index;
	/* The folder has no data from after this time. */
	uint64_t newest_ms;
} ShardFolder;

/* The backup folders of several shards, with their sets. Call sets_free(), also after a failure. */
typedef struct Sets {
	/* The sets of all folders, oldest first. */
	ARRAY_OF(BackupSet) sets;
	/* One folder for each shard. */
	ARRAY_OF(ShardFolder) folders;
	/* A backup or a set shows that these folders belong to shards. */
	bool sharded;
	/*
	 * The latest until_ms of a set in the neighbouring folders that share no shard with these, or 0 if there is none.
	 */
	uint64_t unrelated_ms;
} Sets;

/*
 * Reads the sets of the folder `r`, which becomes the first of out->folders, and those of the related shards whose
 * folders have the same parent.
 */
KV_CHECK Status sets_of_shard(const Repo *r, Sets *out);
/* Reads the sets of all shard folders in `root`. */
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

/* Returns the folder of the shard with this cluster id, or NULL if `s` does not have it. */
const ShardFolder *sets_folder(const Sets *s, const uint8_t cluster_id[16]);
/*
 * Returns the backup in `f` from which this member of a set is restored, or NULL if the folder lacks the needed data.
 * With `alone`, archived log does not count.
 */
const BackupEnd *set_base(const ShardFolder *f, const SetMember *m, bool alone);
/*
 * Returns whether each folder in `s` has the data for its member of `set`. Members without a folder are skipped. With
 * `alone`, archived log does not count.
 */
bool set_is_complete(const Sets *s, const BackupSet *set, bool alone);
/*
 * Returns the newest set for which set_is_complete() is true. Returns NULL if there is none, or if an older kvctl,
 * which writes no sets, has made newer backups.
 */
const BackupSet *sets_newest(const Sets *s, bool alone);
/* Returns the set with a backup whose id begins with `id`, or NULL if none or several have one. */
const BackupSet *sets_named(const Sets *s, const char *id);

/* ---- timepoints.c */
/*
 * Works like repo_windows(), but for the folder of a shard it gives only the times to which all shards can be restored.
 */
KV_CHECK Status repo_common_windows(const Repo *r, RepoWindowArray *windows, size_t *n);
/*
 * Sets *has if this folder can restore the time *ms. If *ms is a whole second, and a restorable period begins within
 * that second, *ms is raised to that beginning.
 */
KV_CHECK Status repo_has_timepoint(const Repo *r, uint64_t *ms, bool *has);
/*
 * Appends options of kvd --restore that work for all shards, such as "--backup ID". It appends nothing if it knows
 * none.
 */
KV_CHECK Status sets_advice(const Sets *s, Buf *options);
/*
 * Appends the option --time with the newest restorable time of `root` itself, which has the backups from before there
 * were shards. It appends nothing if there is none.
 */
KV_CHECK Status repo_advice(const char *root, Buf *options);

#endif
