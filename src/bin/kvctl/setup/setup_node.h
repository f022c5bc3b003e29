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
#define WORDS(...) ((const char *const[WORDS_MAX]){ __VA_ARGS__ })

typedef struct SetupNode {
	Ctl *ctl;
	Bundle bundle;
	SetupAddress at;
	const char *dir;
	const char *backups; /* to restore from, or NULL */
	SetupPath keys;      /* the folder for them */
	bool is_service;
	const char *point_option, *point; /* such as --time and its value; NULL: the newest data */
	uid_t user;                       /* of the node */
	gid_t group;
	bool is_installed; /* the directory is this node's already */
	bool has_unused;   /* it is that of a server that nobody has used, such as a package has started */
	int days;          /* that the certificate has left */
	Buf founding;      /* the text of CONFIG_FOUNDING_FILE */
	bool waits;        /* for the cluster to be founded */
	Buf text;
} SetupNode;

/* The directory of -D, or that of the service. */
SetupNode node_of(Ctl *ctl);
KV_CHECK Status node_find_owner(SetupNode *in);
KV_CHECK Status node_run_program(const char *const *words);
KV_CHECK Status node_run_kvctl(SetupNode *in, Ctl as, const char *const *words);
/* The same at this node. */
KV_CHECK Status node_ask(SetupNode *in, const char *const *words);
KV_CHECK Status node_run_as_owner(SetupNode *in, Status (*step)(SetupNode *in), const char *what);
/* Neither does anything if the node is in that state already. */
KV_CHECK Status node_start(SetupNode *in);
KV_CHECK Status node_stop(SetupNode *in);

#endif
