/*
 * setup.h - kvctl setup: a cluster with TLS and logins in three steps (doc/setup.md).
 *
 * The nodes need certificates, a secret and settings that fit together. So all are made in one folder on the
 * operator's machine. Each node gets its share as one file, its *bundle*, and installs that.
 *
 * setup_folder.c       the operator's folder: new, add, replace, renew
 * setup_bundle.c       the file that is copied to a node, and the addresses and files that both sides use
 * setup_install.c      install, on the node's machine
 * setup_founding.c     which nodes the first voter waits for
 * setup_promote.c      promote, on a standby's machine
 * setup_node.c         what those two share
 * setup_certificate.c  keys and certificates
 * setup_strict.c       what strict clients refuse in a certificate
 */
#ifndef KVCTL_SETUP_H
#define KVCTL_SETUP_H

#include "kvctl.h"
#include "setup_certificate.h"

#define SETUP_ADMINISTRATOR "admin"
/* The file in the clients' folder that has a line NAME@HOST:PORT/PEER_PORT for each voter. */
#define SETUP_NODES_FILE "nodes"
/* The longest name of a host. With brackets and a port, it still fits into advertise_address. */
#define SETUP_HOST_MAX 119

/* The options of kvctl setup, in the order of its row in the command table. */
enum {
	SETUP_NAME,
	SETUP_SETTING,
	SETUP_VALID,
	SETUP_CA,
	SETUP_CA_KEY,
	SETUP_SHARD_OF,
	SETUP_RESTORE,
	/* This option and the next two are forwarded to kvd --restore. */
	SETUP_TIME,
	SETUP_LSN,
	SETUP_BACKUP,
	SETUP_NO_START,
	SETUP_ANY_HOST,
	SETUP_STANDBY,
	SETUP_YES,
	SETUP_WITHOUT,
	SETUP_OPTIONS
};

typedef struct SetupAddress {
	char host[SETUP_HOST_MAX + 1];
	/* The host as it is written before ":PORT", with brackets around an IPv6 address. */
	char shown[SETUP_HOST_MAX + 3];
	unsigned port, peer_port;
} SetupAddress;

typedef enum BundlePart {
	BUNDLE_NAME,
	BUNDLE_ADDRESS,
	/* How the node becomes a member: "found", or the words after kvctl cluster, such as "add --standby". */
	BUNDLE_JOINS,
	/* The client addresses of the other nodes, as HOST:PORT with commas between them. */
	BUNDLE_OTHERS,
	BUNDLE_PASSWORD,
	/* The remaining parts are installed as files, under their names in bundle_part_names. */
	BUNDLE_KEY,
	BUNDLE_CERTIFICATE,
	BUNDLE_CA,
	BUNDLE_SECRET,
	BUNDLE_SETTINGS,
	BUNDLE_PARTS
} BundlePart;

/*
 * All that one node needs for its installation. Each part is text, and those before BUNDLE_KEY are one line without a
 * newline.
 */
typedef struct Bundle {
	Buf part[BUNDLE_PARTS];
} Bundle;

typedef struct SetupPath {
	char text[CTL_PATH_MAX];
} SetupPath;

/* ---- setup_bundle.c. These functions print nothing, and leave their failures to ctl_fail() */

extern const char *const bundle_part_names[BUNDLE_PARTS];

/* Reads and checks a bundle's file. Each part that was read has a NUL after it. Free *b even after a failure. */
KV_CHECK Status bundle_read(const char *path, Bundle *b);
KV_CHECK Status bundle_write(const char *path, const Bundle *b);
void bundle_free(Bundle *b);
/* The part BUNDLE_JOINS ends with this text if the bundle is for a standby. */
#define BUNDLE_STANDBY " --standby"
bool bundle_is_for_standby(const Bundle *b);
/*
 * The beginnings of two lines in BUNDLE_SETTINGS that list nodes as NAME@HOST:PEER_PORT,... They are comments there,
 * because they are no settings.
 */
#define BUNDLE_STANDBYS_LINE "# The standbys: "
#define BUNDLE_FOUNDER_LINE "# The first voter: "

/*
 * Parses HOST, HOST:PORT or HOST:PORT/PEER_PORT, or returns USAGE. A final dot of HOST is dropped, as TLS clients do.
 */
KV_CHECK Status setup_parse_address(const char *text, SetupAddress *out);
bool setup_is_loopback(const SetupAddress *at);
/* Remove the blanks at the ends of lines. If it removes any, a NUL follows the text. */
void setup_trim_lines(Buf *text);
SetupPath setup_path(const char *dir, const char *name);
/*
 * Replaces *out by the text of a file, without carriage returns and without a byte-order mark. A NUL follows the text.
 */
KV_CHECK Status setup_read_file(const char *path, Buf *out);
KV_CHECK Status setup_write_file(const char *dir, const char *name, Slice text);

/* ---- the commands */

int run_setup(Ctl *ctl, const Args *a);
int setup_install(Ctl *ctl, const Args *a);
int setup_promote(Ctl *ctl, const Args *a);

#endif
