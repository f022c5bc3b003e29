/*
 * redis_advice.h - what to do about a directive of Redis that kvd cannot follow. kvd-redis-server says this when it
 * refuses to start, and kvctl trial says it beforehand.
 *
 * A *directive* is a line of redis.conf. The texts are shared, so that the check before a migration and the real start
 * give the same advice.
 */
#ifndef COMMON_REDIS_ADVICE_H
#define COMMON_REDIS_ADVICE_H

#define ADVICE_REPLICAOF                                                                                     \
	"For replicas, make a cluster (doc/cluster.md). To copy a running Redis, use kvctl import --follow."
#define ADVICE_MIN_REPLICAS "Make a cluster, in which a majority has each write (doc/cluster.md)."
#define ADVICE_CLUSTER "Set up shards with hashed keys (doc/shards.md)."
#define ADVICE_MODULES "kvd has only JSON. Remove the directive if no program uses this module."
#define ADVICE_PRELOAD                                                                                       \
	"Put that backup into dir, as the dump or as the append-only files, and remove the directive."
#define ADVICE_TLS_USER "Use kvctl user add --certificate (doc/users.md)."
#define ADVICE_TLS_CA_DIR "Put the certificates into one file, and name it with tls-ca-cert-file."
#define ADVICE_TLS_PASSPHRASE "Remove the passphrase from the key, with openssl pkey."
#define ADVICE_TLS_CIPHERS                                                                                   \
	"kvd chooses its ciphers itself. To allow only the newest, set tls-protocols TLSv1.3."
#define ADVICE_CONFIG_REWRITE                                                                                \
	"The next start undoes each CONFIG SET, also of requirepass: write the directive into redis.conf "       \
	"yourself."
#define ADVICE_COLLATE                                                                                       \
	"SORT ALPHA and scripts compare bytes. Remove the directive if that suits your programs."
#define ADVICE_POLICY "With noeviction or a volatile policy, kvd evicts nothing."

#endif
