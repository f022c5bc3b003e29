/*
 * backup_source.h - whom backup and archive copy from, and what these commands share.
 *
 * Both commands prefer to copy from a healthy follower. That one may lag, so they first ask the leader for the log
 * position below which all acknowledged writes lie. They authenticate as a node, with the cluster's shared secret, or
 * else over a *link*: a connection with a user's login.
 */
#ifndef BACKUP_SOURCE_H
#define BACKUP_SOURCE_H

#include "backup/copy.h"
#include "backup/repository.h"
#include "kvctl.h"

#define SOURCE_ADDRESS_MAX 300

/* The cluster's secret: from its file, or as the settings of the server in -D say. None: there is none to prove. */
KV_CHECK Status source_secret(const Ctl *ctl, const kv_bytes *file);

/* What the leader of one cluster says. Zero-initialise; free with source_state_free(). */
typedef struct SourceState {
	char asked[SOURCE_ADDRESS_MAX]; /* the node that the client was connected to */
	bool asked_follows;
	uint64_t asked_id;
	uint8_t cluster_id[16]; /* zero: no node was reached */
	char leader[SOURCE_ADDRESS_MAX];
	Lsn position; /* every acknowledged write is below it; 0: an older server does not tell this user */
	bool older;   /* the server is of a release that tells neither of the following */
	Buf table;    /* the shard's ranges at that position (shard/ownership.h); empty: it is no shard */
	Buf nodes;    /* text of CLUSTER's status, with a NUL */
} SourceState;
/* A code of libkv. The client may be connected to the leader afterwards. */
int source_ask(kv_client *client, SourceState *out);
void source_state_free(SourceState *s);
/* A forked process must not use its parent's connection: ctl->client becomes a new one. A code of libkv. */
int source_own_client(Ctl *ctl, const SourceState *s);
/*
 * Where to copy from: the node that was named, a follower, or, where there is none, whoever answers. address:
 * SOURCE_ADDRESS_MAX bytes. EXIT_DONE, or another exit code after a message. of_shard: the name may be that of a node
 * in another shard, so an unknown one gives only a warning.
 */
int source_node(Ctl *ctl, const SourceState *s, const kv_bytes *node, bool of_shard, char *address);
/* The address of the member with this id. False: it is not healthy and in step, or no member. */
bool source_address_of(const SourceState *s, uint64_t id, char *address);
/* The id of the member at this address; 0: not known. */
uint64_t source_id_at(const SourceState *s, const char *address);

/* A connection that logs in and encrypts as a client does. Zero-initialise; it must not move while it is open. */
typedef struct SourceLink {
	FetchClient link;
	kv_client *client;
	kv_value answer;
} SourceLink;
/* A code of libkv. Close it in any case. */
int source_link_open(SourceLink *l, kv_client *like, const char *address);
void source_link_close(SourceLink *l);
/* Is a link worth a try, after a connection without a login was refused with this code? */
bool source_may_link(int code);
/* Tell the leader of a backup or an archive. linked: through a link like ctl->client. A code of libkv. */
int source_tell(Ctl *ctl, const SourceState *s, bool linked, const Hold *h);

/* ---- commands_backup.c: of the cluster that ctl->client is connected to; exit codes */
typedef struct BackupTask {
	const kv_bytes *node; /* NULL: any */
	uint64_t rate;
	uint16_t shard; /* as in CopyJob */
	const char *id;
	const CopyGoal *goal;
} BackupTask;
int backup_into(Ctl *ctl, const char *root, const BackupTask *task);
/* As ctl_fail(); where the disk with the backups is full, it says so: the server's is not meant. */
int backup_fail(Ctl *ctl, const char *root, int code);
/* A folder that does not exist and is named like an action is a slip. EXIT_DONE: go on. */
int backup_check_folder(Ctl *ctl, const char *root);

/* ---- drill.c: make a backup, restore it into `dir`, compare it with the server, remove `dir`; an exit code */
int drill(Ctl *ctl, const char *root, const char *dir, const BackupTask *task);

#endif
