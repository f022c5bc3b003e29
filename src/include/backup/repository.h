/*
 * repository.h - a folder of backups: what is in it, read and checked (doc/dev/formats-backup.md).
 *
 *	files/<file id>.kvt .kvv    tables and value files, shared by all backups: they never change
 *	backups/<id>/               BACKUP, LIST, LOG
 *	log/<first position>.kvl    archived log
 *	sets/                       which backups of several shards belong together (set.h)
 *	incoming/                   files that are still being copied
 *
 * Each backup is a whole one: its LIST names all tables of one moment, its LOG is what came after them. A folder below
 * backups/ gets its name when everything in it is on disk, so a backup is whole or not there. Every byte is covered by
 * a checksum.
 *
 * For programs that are no server, and for kvd before it is one. Paths are made of the folder's name, which may be
 * absolute, or that of a remote (store.h). Failures name the file: CORRUPT means damage, and FOREIGN a newer format or
 * a folder without backups. NOT_FOUND and IO_ERROR also occur.
 */
#ifndef BACKUP_REPOSITORY_H
#define BACKUP_REPOSITORY_H

#include "backup/store.h"
#include "storage/control.h"
#include "storage/transfer.h"

#define REPO_FORMAT 1
/* The longest path of a folder of backups, with its NUL. */
#define REPO_ROOT_MAX 400
#define REPO_FILES "files"
#define REPO_BACKUPS "backups"
#define REPO_INCOMING "incoming"
/* The folder of a backup has this name, in place of its id, until the backup is complete. */
#define REPO_UNFINISHED "unfinished"
#define REPO_LOG "log"
#define BACKUP_ID_MAX 32
#define BACKUP_RECORD "BACKUP"
#define BACKUP_LIST "LIST"
#define BACKUP_LOG "LOG"

typedef struct Repo {
	char root[REPO_ROOT_MAX];
	const Store *store;
	/* The handle of the repository's write lock, or -1 if the lock is not held. */
	int lock;
} Repo;

/* Returns USAGE if `root` cannot name a folder of backups, because it is a URL, a plain file, or a malformed remote. */
KV_CHECK Status repo_check_name(const char *root);
/*
 * Opens an existing folder of backups for reading. Returns NOT_FOUND if it is missing, FOREIGN if it has no backups,
 * and USAGE if only its subfolders have some.
 */
KV_CHECK Status repo_open(Repo *r, const char *root);
/*
 * Returns USAGE if `root` has subfolders with backups, as it has for shards. Any backups of its own are then from
 * before there were shards, and do not have the newest data.
 */
KV_CHECK Status repo_undivided(const char *root);
/* Returns USAGE if `root` is the folder of one shard, whose backups would be hidden by folders of shards inside it. */
KV_CHECK Status repo_check_for_shards(const char *root);
/*
 * Opens and locks a folder of backups for writing, and sets it up if it is missing or empty. Returns BUSY if another
 * process has the lock, and FOREIGN if the folder has other contents.
 */
KV_CHECK Status repo_open_to_write(Repo *r, const char *root);
void repo_close(Repo *r);
/*
 * Finds the next subfolder of `root` that has backups, in the order of names. `name` has to be "" at first. Each call
 * replaces it by the next name, and writes that folder's path to `path`. Both have FS_PATH_MAX bytes. Returns false
 * after the last one.
 */
bool repo_next_part(const char *root, char *name, char *path);
/* Returns USAGE, with a message that `root` has the backups of another cluster. */
KV_CHECK Status repo_of_another_cluster(const char *root);
/*
 * Renames a folder of backups to the first free name ROOT+oldN, which it writes to `to` (FS_PATH_MAX bytes). Returns
 * BUSY if a process writes to the folder.
 */
KV_CHECK Status repo_set_aside(const char *root, char *to);
/* Writes the path ROOT/FOLDER/NAME to `out`, which has FS_PATH_MAX bytes. An empty folder or name is left out. */
void repo_path(const Repo *r, const char *folder, const char *name, char *out);
/* Writes the path of the folder of the backup `id` to `out`, which has FS_PATH_MAX bytes. */
void repo_backup_dir(const Repo *r, const char *id, char *out);

typedef struct BackupFile {
	/* "LIST", "LOG", or the name of a table or value file in files/. */
	char name[24];
	uint64_t bytes;
	/* The CRC-32C of the whole file. */
	uint32_t crc;
} BackupFile;

typedef struct Backup {
	/* The backup's id, which is a time such as 20261218T145900Z. */
	char id[BACKUP_ID_MAX];
	/* The release of the program that made the backup. */
	char version[32];
	/* The cluster's control data, without the incarnation of a node. */
	Control control;
	/* The id of the shard. It is 0 without shards, and for a backup by a kvctl that writes no sets. */
	uint32_t shard;
	/* The id of the node that the backup was copied from, or 0 if it is unknown. */
	uint64_t node;
	uint64_t began_ms, done_ms;
	/* The backup's tables contain all writes below this log position. */
	Lsn flushed;
	/* The term of the record before `flushed`, and the log time that was reached there. */
	uint64_t term, log_time;
	/* The file LOG has the log from `flushed` up to this position. */
	Lsn end;
	uint64_t end_term, end_time;
	/* How many milliseconds log time was ahead of wall time. Rule T5 converts every time of day by this offset. */
	int64_t clock_offset;
	/* All files of the backup except BACKUP itself: tables, value files, LIST and LOG. */
	BackupFile *files;
	size_t nfiles;
	/* The total size of `files`. */
	uint64_t bytes;
} Backup;

/*
 * Reads the file BACKUP in `dir`. Returns CORRUPT if it is damaged, and FOREIGN if it is of a newer release. Call
 * backup_free(), also after a failure.
 */
KV_CHECK Status backup_read(const char *dir, Backup *out);
/* Replaces the file BACKUP in `dir` atomically, and syncs it. */
KV_CHECK Status backup_write(const char *dir, const Backup *b);
void backup_free(Backup *b);
/* Returns the backup's file with this name, or NULL if it has none. */
const BackupFile *backup_find(const Backup *b, const char *name);
/* Writes the path of the backup's file `name` to `out`, which has FS_PATH_MAX bytes. */
void backup_file_path(const Repo *r, const Backup *b, const char *name, char *out);

/*
 * Makes the id for a backup at the time `ms`. It adds seconds, up to a day, until the id sorts after the id `after`,
 * which may be "".
 */
void backup_make_id(uint64_t ms, const char *after, char out[BACKUP_ID_MAX]);
/*
 * Fills the empty buffer `ids` with the ids of all backups, oldest first and each with its NUL, and sets *n to their
 * number.
 */
KV_CHECK Status repo_backups(const Repo *r, Buf *ids, size_t *n);
/*
 * Reads the backup with this id, or the only one whose id begins with it, or the newest if `id` is NULL. Returns
 * NOT_FOUND if there is none, and USAGE if several match.
 */
KV_CHECK Status repo_find(const Repo *r, const char *id, Backup *out);

/*
 * A callback that gets the number of bytes of each piece that was read or written. A failure that it returns cancels
 * the work.
 */
typedef struct BackupProgress {
	Status (*step)(void *arg, uint64_t bytes);
	void *arg;
} BackupProgress;

/* Reads a whole file, and computes its size and CRC-32C. `p` may be NULL. */
KV_CHECK Status backup_file_sum(const char *path, const BackupProgress *p, uint64_t *bytes, uint32_t *crc);
/*
 * Checks a backup without reading its tables and value files. Those have to exist with the sizes that BACKUP lists, and
 * LIST and LOG are checked completely. Returns CORRUPT for damage. Code that copies the other files compares their
 * checksums.
 */
KV_CHECK Status backup_check_frame(const Repo *r, const Backup *b);
/* Returns CORRUPT, with a message that the checksum of this file is not the one in BACKUP. */
KV_CHECK Status backup_file_damaged(const char *path);
/*
 * Copies the backup's files, except LOG, into the folder `to`, which has none of them, and syncs them. Returns CORRUPT
 * if a checksum differs from that in BACKUP. The files that were written until then are useless.
 */
KV_CHECK Status backup_unpack(const Repo *r, const Backup *b, const char *to, const BackupProgress *p);
/*
 * Works like backup_unpack(), but links the tables and value files instead of reading them (storage/linked_copy.h). A
 * file that cannot be linked is copied. REQUIRES backup_can_link().
 */
KV_CHECK Status backup_link(const Repo *r, const Backup *b, const char *to, const BackupProgress *p);
/* Returns whether the repository is a local folder and not a remote, so that its files can be linked. */
bool backup_can_link(const Repo *r);
/* Compares each file of the backup with its checksum. Returns CORRUPT, with its name, for the first damaged one. */
KV_CHECK Status backup_check_files(const Repo *r, const Backup *b);

/* A callback that receives a stream of bytes, piece by piece. */
typedef struct BackupSink {
	Status (*write)(void *arg, const void *data, size_t len);
	void *arg;
} BackupSink;
/*
 * Writes the newest backup to `to` as a tar archive. For a shard it takes the backup of the newest set, and includes
 * that set. Returns CORRUPT if a file does not match BACKUP. The output until then is useless.
 */
KV_CHECK Status backup_tar(const Repo *r, const BackupSink *to);

#endif
