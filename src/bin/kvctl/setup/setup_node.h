/*
 * setup_node.h - the node on this machine, for kvctl setup install and promote: its directory, its user, its service.
 *
 * Both commands start, stop and query a node, which is either the system's service or a directory given with -D. They
 * may run as root, but must leave no files that the server cannot open, so such steps run as the node's user. The
 * *bundle* is the file with the node's keys and settings (setup.h).
 */
#ifndef KVCTL_SETUP_NODE_H
#define KVCTL_SETUP_NODE_H

#include <sys/types.h>

#include "setup.h"

#define SERVICE "kvd"
#define SERVICE_DIR "/var/lib/kvd"
#define WORDS_MAX 8
#define WORDS(...) ((const char *const[WORDS_MAX]) { __VA_ARGS__ })

typedef struct SetupNode {
	Ctl *ctl;
	Bundle bundle;
	SetupAddress at;
	const char *dir;
	/* The folder of backups to restore the node from, or NULL. */
	const char *backups;
	/* The folder in the data directory for the node's key, certificates and secret. */
	SetupPath keys;
	bool is_service;
	/*
	 * The option that chooses the state to restore, such as --time, and its value. Both are NULL for the newest data.
	 */
	const char *point_option, *point;
	/* The user that the node runs as, and that owns its files. */
	uid_t user;
	gid_t group;
	/* True if the directory has this node's key and data already. */
	bool is_installed;
	/* True if the directory belongs to a running server that was never used, such as one that a package has started. */
	bool has_unused;
	/* The number of days for which the node's certificate is still valid. */
	int days;
	/* The text that is to be written to CONFIG_FOUNDING_FILE. */
	Buf founding;
	/* True if the node runs, and waits for its cluster to be founded. */
	bool waits;
	Buf text;
} SetupNode;

/* Returns the node in the directory of -D, or the system's service if -D is not given. */
SetupNode node_of(Ctl *ctl);
KV_CHECK Status node_find_owner(SetupNode *in);
KV_CHECK Status node_run_program(const char *const *words);
KV_CHECK Status node_run_kvctl(SetupNode *in, Ctl as, const char *const *words);
/* Runs a command of kvctl at this node, and puts its output into in->text. */
KV_CHECK Status node_ask(SetupNode *in, const char *const *words);
KV_CHECK Status node_run_as_owner(SetupNode *in, Status (*step)(SetupNode *in), const char *what);
/* These start and stop the node's server. Neither does anything if the server is in that state already. */
KV_CHECK Status node_start(SetupNode *in);
KV_CHECK Status node_stop(SetupNode *in);

#endif
