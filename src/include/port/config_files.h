/*
 * config_files.h - kvd.conf and kvd.auto.conf in the data directory (settings: common/config.h).
 */
#ifndef PORT_CONFIG_FILES_H
#define PORT_CONFIG_FILES_H

#include "common/config.h"
#include "port/fs.h"

#define CONFIG_FILE "kvd.conf"           /* people write it */
#define CONFIG_AUTO_FILE "kvd.auto.conf" /* the server writes it */
#define CONFIG_CLUSTER_FILE "kvd.cluster.conf" /* the server's copy of the cluster's values */
#define CONFIG_SETUP_DIR "setup"         /* kvctl setup keeps certificates and the secret there */
#define CONFIG_WAITING_FILE "kvd.waiting" /* one line: what a node that has no cluster yet waits for */
/* For the node that founds a cluster: a line for each standby to wait for, and for each voter to leave out. */
#define CONFIG_FOUNDING_FILE CONFIG_SETUP_DIR "/founding"
#define CONFIG_FOUNDING_STANDBY "standby "
#define CONFIG_FOUNDING_WITHOUT "without "
#define CONFIG_FILE_MAX (1024 * 1024)    /* larger is no settings file; it is read whole into memory */

/*
 * Read the three files in `dir` (a missing one is empty) and put the layers together: config_apply().
 * BAD_SETTING: "kvd.conf:12: ..."; then nothing has changed.
 */
KV_CHECK Status config_load(const char *dir, bool reload, int *restart_needed);
/*
 * Rewrite dir/kvd.auto.conf with name = value (value NULL: remove it), all or nothing. The caller then
 * reloads, and sees to it that only one process does this at a time.
 */
KV_CHECK Status config_write_auto(const char *dir, const char *name, const char *value);
/* Add name = value to dir/kvd.conf: for what clients may not change. At the first start only: people edit this file. */
KV_CHECK Status config_write_conf(const char *dir, const char *name, const char *value);
/* Write the commented sample to dir/kvd.conf, unless there is one. */
KV_CHECK Status config_write_sample_file(const char *dir);
/* Sets `path` to dir/name and *text to that settings file, or to NULL if it is missing. The caller frees text->data. */
KV_CHECK Status config_read(const char *dir, const char *name, char path[FS_PATH_MAX], Slice *text);

#endif
