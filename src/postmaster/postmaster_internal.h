/*
 * postmaster_internal.h - what the files of this room share.
 */
#ifndef POSTMASTER_INTERNAL_H
#define POSTMASTER_INTERNAL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "backend/client.h"
#include "backup/target.h"
#include "common/status.h"
#include "ipc/procslot.h"
#include "replication/bootstrap.h"
#include "replication/votefile.h"
#include "storage/control.h"

/* ---- initdir.c: in the data directory */
/* FOREIGN: there are files here, but not ours. *empty: nothing is here yet, or what a cut-off start left. */
KV_CHECK Status initdir_look(const char *shown, bool *empty);
/* Which settings of the command line are saved: none, those that a node needs among others, or all. */
typedef enum KeptSettings { KEEP_NONE, KEEP_OF_CLUSTER, KEEP_ALL } KeptSettings;
/* Make everything; blank: but for what only a cluster can tell. REQUIRES the lock. */
KV_CHECK Status initdir_make(bool blank, KeptSettings keep);
/* A blank directory becomes that of a member; can be cut off anywhere and done again. REQUIRES the lock. */
KV_CHECK Status initdir_form(const Bootstrap *b);
/* In a complete directory: the mark of an unfinished one must not stay. REQUIRES the lock. */
KV_CHECK Status initdir_tidy(void);
/* What an initialisation, or a restore, that was cut off has left. */
KV_CHECK Status initdir_sweep(void);
/* An empty file, synced with its name: something was begun here that is not to be left half done. */
KV_CHECK Status initdir_make_marker(const char *name);

/*
 * ---- check_dir.c: kvd --check, of the directory this process is in; shown as `dir`. Findings and a summary on
 * standard output, progress on standard error. Gives the exit code: 0 no damage.
 */
#define EXIT_CHECK_UNREADABLE 1 /* something could not be read, or it is no data directory; no damage found beside it */
#define EXIT_CHECK_DAMAGE 3
#define EXIT_CHECK_IN_USE 4     /* a server runs on it */
int check_directory(const char *dir);

/* ---- access.c */
/* Can this user use all files of the data directory? If not: which one, whose it is, what to do. */
KV_CHECK Status access_check(const char *shown);
/* Says in the log that the directory is another user's, who will be kept out by the files that we make. */
void access_warn(const char *shown);

/* ---- variables.c: warns of variables that nearly name a setting, and refuses those that nearly name a guard */
KV_CHECK Status variables_check(void);

/* ---- exposure.c: what other machines could have from this node without a proof. After secret_load(). */
/* Returns BAD_SETTING if a start would open this node further than its settings say. */
KV_CHECK Status exposure_check(void);
void exposure_warn(void);
/* Replay process, once it knows the cluster's mode: may everybody who reaches the client port do everything? */
void exposure_warn_open(void);

/* ---- certificate.c: the certificate that clients see */
/* Before clients come. BAD_SETTING: it cannot be used. */
KV_CHECK Status certificate_begin(void);
/* The settings were read again. */
void certificate_reload(void);
/* Now and then: is there a new one, does it end soon? */
void certificate_tick(void);

/* ---- lock.c */
/* Interlock of rule P3; keeps it until the process ends. BUSY: another server, or a child of one, is alive. */
KV_CHECK Status lock_take(const char *shown);
/* The same for who only reads: writes nothing, so the directory may be on a read-only file system. */
KV_CHECK Status lock_take_to_read(const char *shown);
/* At exit(): takes the FIFO away if no child lives any more. The lock goes with the process. */
void lock_leave(void);
/* Child: attached ones keep the FIFO's read end. */
void lock_close_in_child(bool attached);

/* ---- blank.c: wait until a blank directory belongs to a cluster; *control is the new one. TIMEOUT: told to stop. */
KV_CHECK Status blank_wait(const char *dir, Control *control);

/* ---- jump.c: offline. The caller has made no shared memory; each function makes its own, in another process. */
/* Where the log begins anew: far above a position that was known so long ago. OUT_OF_RANGE. */
KV_CHECK Status jump_target(const Control *control, Lsn known, uint64_t seconds_since, Lsn *to);
/* Run a stage that opens the engine. `what` (may be NULL) comes before the text of its failure. */
KV_CHECK Status jump_stage(const char *what, Status (*stage)(void *arg), void *arg);
/* Apply all of the log, call `replayed` (may be NULL), and write everything to tables. */
KV_CHECK Status jump_replay(const Control *control, Status (*replayed)(void));
/* After that: kvstore_jump(). */
KV_CHECK Status jump_tables(const Control *control, Lsn to);

/* ---- recover_alone.c */
/* BUSY: one was begun and cut off. */
KV_CHECK Status recover_alone_pending(void);
/* Says on standard output what it does and what may be lost. USAGE: nothing done without `yes`. */
KV_CHECK Status recover_alone(const Control *control, bool yes, bool fences);
/*
 * TERM and CONFIG {this node} at the end of the log, kvd.members: the node is a cluster of one. Offline, attached,
 * after kvstore_recover(). before: the configuration so far.
 */
KV_CHECK Status alone_begin(const Control *self, const WalRecovery *log, Vote *vote, const Membership *before);

/* ---- restore.c: kvd --restore */
#define RESTORE_MARKER "kvd.restore" /* in a directory whose restore was cut off */
/* BUSY: one was begun here and cut off. */
KV_CHECK Status restore_pending(void);
/*
 * What can be seen without reading tables, before anything is written: is all there, and the log whole? repo: absolute.
 * NO_SPACE: too little for it here.
 */
KV_CHECK Status restore_check(const char *repo, const Wish *wish);
/*
 * Into this directory, which holds nothing yet; after restore_check(). REQUIRES the lock. shown: its name. hash: tell
 * that of its contents. CORRUPT: a file of the backup is not as it was written; nothing is left but the marker.
 */
KV_CHECK Status restore_do(const char *shown, bool hash);
/* What follows "kvctl start -D DIR" in the advice for a new directory: the port of the command line, or "". */
const char *restore_start_options(void);

/* ---- restore_snapshot.c: kvd --restore with the file of "etcdctl snapshot save" */
/* If the path names such a file, read all of it. USAGE: the file is one for --import-etcd. */
KV_CHECK Status restore_snapshot_check(const char *path, const Wish *wish, bool *is_snapshot);
/* As restore_do(), after restore_snapshot_check(). */
KV_CHECK Status restore_snapshot_do(const char *shown, bool hash);

/* ---- import_logins.c: the users of an import */
struct EtcdUsers;
struct Op;
/* In the new directory: add the user that the settings name. BAD_SETTING. */
KV_CHECK Status import_logins_prepare(struct EtcdUsers *users);
KV_CHECK Status import_logins_write(const struct EtcdUsers *users, Status (*put)(void *arg, const struct Op *op),
                                    void *arg);
/* Print what became of them, and what the operator has to do. */
void import_logins_tell(const struct EtcdUsers *users, const char *shown);

/* ---- import.c: kvd --import-etcd */
/* Open the file, and read all of it. A failure says what is wrong with it. */
KV_CHECK Status import_check(const char *path);
/* Into this directory, which holds nothing yet; after import_check(). REQUIRES the lock. shown: its name. */
KV_CHECK Status import_do(const char *shown);

/* ---- await_network.c: wait a while for addresses to listen on that this machine does not have yet */
void await_network(void);

/* ---- level_hold.c: remembers feature_level = hold in the working directory, or sets it again. */
KV_CHECK Status level_hold_apply(const Control *control);

/* ---- pidfile.c: postmaster.pid, for kvctl. Lines: pid, port, start (ms since 1970), directory, state, addresses */
#define PIDFILE "postmaster.pid"
#define PIDFILE_WAITING "waiting" /* state of a blank node */
KV_CHECK Status pidfile_write(const char *dir, uint64_t started_ms, int port, const char *state);
void pidfile_remove(bool stopped_in_order);
/* Logs how the last run has ended. REQUIRES that this run has written neither postmaster.pid nor admin.key. */
void pidfile_log_last_run(void);

/* ---- announce.c: the same, and the service manager is told. */
KV_CHECK Status announce_state(const char *dir, uint64_t started_ms, int port, const char *state);
#define EXIT_USAGE 2
/* Of a start that has failed. A service manager gets EXIT_USAGE for a wrong setting, so that it does not try again. */
int announce_exit_code(Status st);

/* ---- memory.c */
/* Tell the settings the limits of this machine, before they are read. */
void memory_find_limits(void);
/* Most that may be mapped now, and who says so; UINT64_MAX: nobody knows of a bound. */
uint64_t memory_limit(const char **what);
/* BAD_SETTING with the sum of the settings if that is less. */
KV_CHECK Status memory_check(uint64_t bytes);
/* The failure of mapping them, with the sum. */
Status memory_failed(Status st, uint64_t bytes);
/* Log where the sizes are not what the settings say. */
void memory_explain(uint64_t bytes);
void memory_log(uint64_t bytes, uint64_t large);

/* ---- pages.c: shared memory is taken as it is needed, in large pages */
/* Up to a whole large page. */
size_t pages_round(size_t bytes);
/* REQUIRES: rounded so. BAD_SETTING: huge_pages is on, and they can't be had. */
KV_CHECK Status pages_map(size_t bytes, void **out);
/* Postmaster, when it has made the rooms: take what an empty node uses, and set the figures in the node's state. */
void pages_begin(void);
/*
 * A backend, before it waits for its first client: touch each large page, which the client's first requests would have
 * to wait for. Small ones are too many.
 */
void pages_visit(void);
/* Compaction worker: take or put together some more; microseconds until it wants to go on, at most. */
uint64_t pages_step(void);
/* The same for giving pages back, before pages_step(). `requests` are those of the last second. */
uint64_t pages_give_back(uint64_t requests);

/* ---- shmem.c */
/* Slots: the fixed children, then regular backends, then reserved ones. Some more of each than may be used
 * at once: a dead backend's slot is free only after the WAL writer has cleared it. */
#define SLOTS_SPARE 64
#define SLOTS_SPARE_RESERVED 8
int shmem_slots(void);
int shmem_first_reserved(void);
/* Map (the first time) or zero it, and initialise. No child may be alive. */
KV_CHECK Status shmem_create(const Control *control);
/* The same in memory of this process alone, once. That is for a gateway. */
KV_CHECK Status shmem_create_private(const Control *control);

/* ---- launch.c */
typedef struct LaunchPipes {
	int death[2];   /* write end only in the postmaster (rule P4) */
	int report[2];  /* children write how far the start is */
} LaunchPipes;
extern LaunchPipes launch_pipes;
KV_CHECK Status launch_make_pipes(void);
const char *launch_name(ProcKind kind);
/* Fork a child of this kind into this slot. in_child closes what it does not use. client_fd -1: it waits for one. */
KV_CHECK Status launch_child(ProcKind kind, int slot, int client_fd, void (*in_child)(void), pid_t *pid);
/* The same for the pool backend with this number. */
KV_CHECK Status launch_pool(int number, int slot, void (*in_child)(void), pid_t *pid);

/* ---- worker.c: the loop all auxiliary children share */
/*
 * Step and sleep on the slot until the stop signal. The step sets *nap_us: 0 there is more to do now. A failed step:
 * NO_SPACE, OUT_OF_MEMORY and BUSY are tried again after a second, everything else stops the node. `what` is for
 * messages.
 */
void worker_loop(const char *what, Status (*step)(uint64_t *nap_us));
/*
 * For work that only reads the store and asks for writes: the node must run to be repaired, so CORRUPT becomes OK, and
 * is logged once a minute. Any other `st` is returned as it is.
 */
KV_CHECK Status worker_bear_damage(const char *what, Status st);
/* The whole life of a child whose work nobody waits for, and may be stopped anywhere. */
_Noreturn void worker_run(const char *what, Status (*step)(uint64_t *nap_us));
/* For a command that somebody waits for: from now on NO_SPACE and OUT_OF_MEMORY end this process, with a message. */
void worker_ends_without_room(void);
/*
 * For a worker whose steps may be long and leave nothing that the next start would not clean up or go on with: the stop
 * signal ends it at once, or, inside a critical section, after the step.
 */
void worker_stops_anywhere(void);
/* Where log lines of this process and its children go; put the settings about logging and cores in force. */
void worker_log_fd(int fd);
void worker_apply_settings(void);
/* After child_reload: read the settings again. */
void worker_reload(void);
/* End the node: CORRUPT and failed I/O on what we own. */
_Noreturn void worker_failed(const char *what);
/* `what`, a step of the start, failed with `st`: say so, and what to do. The node ends; 3 only if data is in doubt. */
_Noreturn void worker_cannot_start(Status st, const char *what);

_Noreturn void replay_main(void);
_Noreturn void walwriter_main(void);
_Noreturn void compactor_main(void);
/* Sets child_retire in the consensus worker, for which CHILDSIG_RETIRE_BACKEND means "stop". */
#define RETIRE_CONSENSUS_SIGNAL SIGURG
_Noreturn void consensus_main(void);
_Noreturn void fetcher_main(void);
_Noreturn void checker_main(void);
_Noreturn void mapper_main(void);
_Noreturn void mover_main(void);
_Noreturn void notifier_main(void);
_Noreturn void reaper_main(void);

/* ---- unix_socket.c */
/* BAD_SETTING: listen_addresses is empty, and this server cannot do with its socket alone. */
KV_CHECK Status unix_socket_check_alone(void);
KV_CHECK Status unix_socket_listen(int backlog, int *fds, int *n);
/* Where kvctl finds the server: unix_socket, or its substitute in a temporary folder. */
const char *unix_socket_path(void);
void unix_socket_remove(void);

/* ---- clients.c: listening sockets, accepting, refusing */
/* On all ports for clients. *port: what is asked for (0: any), then what it became (0: no TCP). */
KV_CHECK Status clients_listen(int *port);
/* Returns the *n sockets that clients_listen() has made. */
const int *clients_listeners(int *n);
/* From now on the system refuses connections, whichever process has the sockets. Further calls do nothing. */
void clients_stop_listening(void);
/* The start is over: serve or refuse those who have waited for that. Call it before spares take all slots. */
void clients_release_held(void);
/* Descriptors to poll; accepting: also those of new clients, unless accepting pauses. */
int clients_poll_fds(int *fds, int max, bool accepting);
/* Are there any in the queue? */
bool clients_queued(void);
/* Handle those that are ready. */
void clients_ready(const int *fds, const bool *ready, int n);
/* Milliseconds until something is to be done without an event; at most `most`. */
int clients_timeout(int most);
void clients_tick(void);
void clients_close_in_child(void);
/* A backend keeps the listening sockets, to take its next clients from them. */
void clients_close_in_backend(void);

/* ---- protocols.c: for backend_listeners() */
extern const Protocol *const client_protocols[];

/* ---- postmaster.c */
/* What clients.c asks for: where would the next client go? WAIT: look again in a moment. */
typedef struct ClientPlace {
	enum { PLACE_SERVE, PLACE_REFUSE, PLACE_WAIT } what;
	int slot;            /* SERVE */
	Status code;         /* REFUSE */
	char text[160];
	bool pools; /* whatever `what` says, the pool has room for a Redis or HTTP client */
	bool lends; /* a spare will take what a pool backend sends back */
} ClientPlace;
/* accepted: the postmaster has the client already, so no spare will take it. */
void postmaster_place(bool accepted, ClientPlace *out);
/* Fork a backend; on failure the caller refuses the client. */
KV_CHECK Status postmaster_serve(int slot, int client_fd);
/* Runs the server in the current directory until it stops; returns the exit code. */
int postmaster_run(const Control *control, const char *dir);

/* ---- volume.c; in the data directory */
/* Tells the settings the size of the file system, before they are loaded. */
KV_CHECK Status volume_measure(void);
/* NO_SPACE, with the amount that is needed, if a new data directory could take no write. */
KV_CHECK Status volume_check_new(void);
/* Logs which defaults are smaller than usual. */
void volume_explain(void);

#endif
