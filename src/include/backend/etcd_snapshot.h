/*
 * etcd_snapshot.h - reads the database file of etcd 3.4 to 3.6: a snapshot, or member/snap/db.
 *
 * With it, kvd --import-etcd takes over an etcd's keys, leases and users without a running etcd. The file is a B+tree
 * of the library bbolt, with a named *bucket* for each kind of data. It may be large, so it is read in pieces through
 * the caller's function, and its contents go to callbacks.
 *
 * The file comes from outside, so no offset or length in it is trusted. Damage fails with CORRUPT, and an unknown
 * format with FOREIGN. The error messages do not name the file.
 */
#ifndef BACKEND_ETCD_SNAPSHOT_H
#define BACKEND_ETCD_SNAPSHOT_H

#include "backend/etcd_export.h"
#include "common/key_table.h"

/* ---- bolt.c: the container, a file of bbolt */

typedef struct Bolt {
	/* The caller sets these three. `read` is asked only for bytes below `size`. */
	uint64_t size;
	Status (*read)(void *arg, uint64_t offset, size_t len, uint8_t *to);
	void *arg;
	uint32_t page_size;
	uint64_t pages, root;
	/* True if etcd has appended the file's SHA-256, and that checksum is correct. */
	bool has_checksum;
} Bolt;

/* Does a file that begins with these bytes claim to be one of bbolt? */
bool bolt_recognizes(Slice head);
/* Check the file's size, its meta pages and its checksum. */
KV_CHECK Status bolt_open(Bolt *b);
/* Visit the pairs of a bucket in the order of their keys. The slices live until the visitor returns. */
typedef Status (*BoltVisit)(void *arg, Slice key, Slice value);
KV_CHECK Status bolt_walk(const Bolt *b, const char *bucket, BoltVisit visit, void *arg);

/* ---- import_keys.c */

/* Zero-initialise, and fill the first members of `file`. Free it with etcd_snapshot_free(), also after a failure. */
typedef struct EtcdSnapshot {
	Bolt file;
	uint64_t revision;
	/* Maps each key that exists to the revision that has its value. */
	KeyTable newest;
} EtcdSnapshot;

/* Opens the snapshot. This reads all revisions, and keeps the keys in memory, without their values. */
KV_CHECK Status etcd_snapshot_open(EtcdSnapshot *s);
/* Visit the keys that exist at the newest revision, in the order of their last changes. */
KV_CHECK Status etcd_snapshot_keys(const EtcdSnapshot *s, Status (*visit)(void *arg, const KeyValue *kv),
								   void *arg);
/* Visits the snapshot's leases. `ttl` is the number of seconds that were granted. */
KV_CHECK Status etcd_snapshot_leases(const EtcdSnapshot *s, Status (*visit)(int64_t id, int64_t ttl));
void etcd_snapshot_free(EtcdSnapshot *s);

/* ---- import_users.c */

typedef struct ImportedUser {
	/* The name of the user or group. */
	Slice key;
	/* The record of the user or group, as user_encode() makes it. */
	Buf stored;
	bool is_group, had_password;
} ImportedUser;

/*
 * The users and roles of an etcd snapshot, converted for kvd. Zero-initialise it, and free it with etcd_users_free(),
 * also after a failure.
 */
typedef struct EtcdUsers {
	/* True if etcd's authentication was enabled. */
	bool logins;
	/* The users and groups, each as an ImportedUser. */
	KeyTable all;
	/* Lines for the operator about what could not be imported exactly. */
	Buf remarks;
} EtcdUsers;

/* Converts etcd's users into users without passwords, and its roles into groups. No user gains a permission. */
KV_CHECK Status etcd_snapshot_users(const EtcdSnapshot *s, EtcdUsers *out);
void etcd_users_free(EtcdUsers *u);

#endif
