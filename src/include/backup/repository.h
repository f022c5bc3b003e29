/*
 * repository.h - a folder of backups: what is in it, read and checked (doc/dev/formats-backup.md).
 *
 *	files/<file id>.kvt .kvv    tables and value files, shared by all backups: they never change
 *	backups/<id>/               BACKUP, LIST, LOG
 *	log/<first position>.kvl    archived log
 *	sets/                       which backups of several shards belong together (set.h)
 *	incoming/                   files on their way
 *
 * Each backup is a whole one: its LIST names all tables of one moment, its LOG is what came after them. A folder below
 * backups/ gets its name when everything in it is on disk, so a backup is whole or not there. Every byte is covered by
 * a checksum.
 *
 * For programs that are no server, and for kvd before it is one. Paths are made of the folder's name, which may be
 * absolute, or that of a remote (store.h). Failures name the file: CORRUPT damage, FOREIGN a newer format or no
 * repository, NOT_FOUND, IO_ERROR.
 */
#ifndef BACKUP_REPOSITORY_H
#define BACKUP_REPOSITORY_H

#include "backup/store.h"
#include "storage/control.h"
#include "storage/transfer.h"

#define REPO_FORMAT 1
#define REPO_ROOT_MAX 400 /* longest name of the folder, with its NUL */
#define REPO_FILES "files"
#define REPO_BACKUPS "backups"
#define REPO_INCOMING "incoming"
#define REPO_UNFINISHED "unfinished" /* in place of an id */
#define REPO_LOG "log"
#define BACKUP_ID_MAX 32
#define BACKUP_RECORD "BACKUP"
#define BACKUP_LIST "LIST"
#define BACKUP_LOG "LOG"

typedef struct Repo {
	char root[REPO_ROOT_MAX];
	const Store *store;
	int lock; /* -1: not taken */
} Repo;

/* USAGE: the name is a URL, that of a file, or that of a remote in a wrong form. */
KV_CHECK Status repo_check_name(const char *root);
/* A folder that is there. */
KV_CHECK Status repo_open(Repo *r, const char *root);
/*
 * USAGE: it has folders of shards in it. Backups of its own, if any, are from before there were shards: the newest of
 * them is not the newest data.
 */
KV_CHECK Status repo_undivided(const char *root);
/* USAGE: it is the folder of one shard. Folders of shards inside it would hide its backups. */
KV_CHECK Status repo_check_for_shards(const char *root);
/* To change it: made if missing or empty; one at a time (BUSY). FOREIGN: it holds something else. */
KV_CHECK Status repo_open_to_write(Repo *r, const char *root);
void repo_close(Repo *r);
/*
 * The next folder of backups in `root`, in the order of names: after `name`, which is "" at first, and then its own.
 * False: there are no more. Both have FS_PATH_MAX bytes.
 */
bool repo_next_part(const char *root, char *name, char *path);
/* USAGE, with the words for it: backups of this server do not belong into this folder. */
KV_CHECK Status repo_of_another_cluster(const char *root);
/* Renames the folder to a free name that begins like its own. BUSY: a process writes there. to: FS_PATH_MAX bytes. */
KV_CHECK Status repo_set_aside(const char *root, char *to);
/* root/folder/name; an empty folder or name is left out. out: FS_PATH_MAX bytes. */
void repo_path(const Repo *r, const char *folder, const char *name, char *out);
/* The folder of a backup. */
void repo_backup_dir(const Repo *r, const char *id, char *out);

typedef struct BackupFile {
	char name[24]; /* LIST, LOG, or the name below files/ */
	uint64_t bytes;
	uint32_t crc; /* CRC-32C of all of it */
} BackupFile;

typedef struct Backup {
	char id[BACKUP_ID_MAX]; /* its time: 20261218T145900Z */
	char version[32];       /* of the kvd that it was made with */
	Control control;        /* of the cluster: no incarnation */
	uint32_t shard;         /* its number; 0: no shard, or made by a kvctl that writes no sets */
	uint64_t node;          /* the id of the node that it was copied from; 0: not known */
	uint64_t began_ms, done_ms;
	Lsn flushed;             /* tables: everything below */
	uint64_t term, log_time; /* of the record before it, and reached there */
	Lsn end;                 /* LOG: from there up to here */
	uint64_t end_term, end_time;
	int64_t clock_offset; /* how far log time was ahead of wall time (rule T5) */
	BackupFile *files;    /* all */
	size_t nfiles;
	uint64_t bytes; /* of them */
} Backup;

/* BACKUP as it stands in dir. Free with backup_free(), also after a failure. */
KV_CHECK Status backup_read(const char *dir, Backup *out);
/* Replaces it, synced. */
KV_CHECK Status backup_write(const char *dir, const Backup *b);
void backup_free(Backup *b);
/* NULL: it has none of this name. */
const BackupFile *backup_find(const Backup *b, const char *name);
/* Where a file of the backup stands. out: FS_PATH_MAX bytes. */
void backup_file_path(const Repo *r, const Backup *b, const char *name, char *out);

/* The id of a backup made at this time, later than `after` ("": there is none). */
void backup_make_id(uint64_t ms, const char *after, char out[BACKUP_ID_MAX]);
/* Ids, oldest first, NUL-terminated one after another, into an empty buffer; *n: how many. */
KV_CHECK Status repo_backups(const Repo *r, Buf *ids, size_t *n);
/* The backup with this id, or the only one whose id begins so; NULL: the newest. NOT_FOUND, USAGE: several. */
KV_CHECK Status repo_find(const Repo *r, const char *id, Backup *out);

/* Told of bytes that were read or written; not OK from it ends what is going on. */
typedef struct BackupProgress {
	Status (*step)(void *arg, uint64_t bytes);
	void *arg;
} BackupProgress;

/* Size and checksum of a whole file. */
KV_CHECK Status backup_file_sum(const char *path, const BackupProgress *p, uint64_t *bytes, uint32_t *crc);
/*
 * All that can be seen without reading tables and value files: that these are there, and as long as BACKUP says; list
 * and log, which are read whole. Who copies the files compares their sums meanwhile.
 */
KV_CHECK Status backup_check_frame(const Repo *r, const Backup *b);
/* CORRUPT, with the words for it: the sum of this file is not what BACKUP says. */
KV_CHECK Status backup_file_damaged(const char *path);
/*
 * Its files, except the log, into the folder `to`, which has none of them: synced, and each as BACKUP says. CORRUPT:
 * one is not; what was written until then is of no use.
 */
KV_CHECK Status backup_unpack(const Repo *r, const Backup *b, const char *to, const BackupProgress *p);
/*
 * The same, but tables and value files become links, and are not read (storage/linked_copy.h). A file that cannot be
 * linked is copied. REQUIRES backup_can_link().
 */
KV_CHECK Status backup_link(const Repo *r, const Backup *b, const char *to, const BackupProgress *p);
/* Are its files in a folder, and not in a remote? */
bool backup_can_link(const Repo *r);
/* Compares each file with its checksum. CORRUPT names the first damaged one. */
KV_CHECK Status backup_check_files(const Repo *r, const Backup *b);

/* Where bytes go, one after another. */
typedef struct BackupSink {
	Status (*write)(void *arg, const void *data, size_t len);
	void *arg;
} BackupSink;
/*
 * The newest backup as a tar archive; of a shard, the one of the newest set, with that set. CORRUPT: a file is not what
 * BACKUP says; what was written until then is of no use.
 */
KV_CHECK Status backup_tar(const Repo *r, const BackupSink *to);

#endif
