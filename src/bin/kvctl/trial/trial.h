/*
 * trial.h - kvctl trial: what would not work if kvd took the place of a running Redis.
 *
 * A user should learn that before the switch. A trial only reads from Redis: its settings, users and data, and the
 * requests that MONITOR shows. It tries the data and the requests on a temporary (*scratch*) kvd, so kvctl needs no
 * list of supported commands that could go stale. Each problem is reported as a *finding*, without the user's values.
 *
 * trial.c            the command, the order of its steps, and the connection to Redis
 * trial_scratch.c    the scratch kvd
 * trial_commands.c   which commands Redis has run, and which of them kvd lacks
 * trial_settings.c   eviction, databases and Redis Cluster
 * trial_users.c      the users, and whether kvd-redis-server takes them
 * trial_data.c       an import
 * trial_monitor.c    records the lines of MONITOR, and parses them
 * trial_replay.c     sends those requests to the scratch kvd
 * trial_atomic.c     transactions and scripts that kvd refuses as a whole
 * trial_refusals.c   turns its errors into findings that have no values
 * trial_scripts.c    scripts that run for longer than kvd allows
 * trial_syncs.c      clients that would wait for each write
 */
#ifndef KVCTL_TRIAL_H
#define KVCTL_TRIAL_H

#include "doctor/doctor.h"
#include "import/import.h"
#include "port/keeper.h"
#include "scratch/scratch.h"

#define TRIAL_NAME_MAX 64   /* of a command, with its subcommand */
#define TRIAL_CLIENT_MAX 72 /* of an address */
#define COUNT_TEXT 32
#define TRIAL_BACKUP_FIX "Let the job run this instead (doc/backup.md): kvctl backup FOLDER"
#define TRIAL_REPLICA_FIX                                                                                    \
	"Use the nodes of a cluster instead (doc/cluster.md). Or send a replica REPLICAOF NO ONE, and feed it, " \
	"under "                                                                                                 \
	"kvd-redis-server also with -D kvd-data: kvctl export redis://REPLICA --follow --replace"

/* A command that kvd has, or that Redis has run. */
typedef struct TrialCommand {
	Slice key; /* in lower case: "get", or "client|list" */
	bool in_kvd, has_subcommands;
	bool writes, blocks, is_refused_in_multi;
	/* It works on keys or publishes, and leaves the connection and the server as they are. */
	bool is_replayed;
	bool in_statistics;
	uint64_t calls, watched;       /* since Redis' start; during --watch */
	uint64_t us;                   /* the time of all `calls` */
	char client[TRIAL_CLIENT_MAX]; /* the last one that was watched */
} TrialCommand;

/* A line of MONITOR. */
typedef struct TrialRequest {
	uint64_t time_us;
	int database;
	bool of_script;
	Slice client; /* "10.0.0.7:51234"; for the command of a script, the client that runs it */
	const Slice *word;
	size_t n;
	TrialCommand *command; /* it lives until the next request is parsed */
	Buf words, bytes;
} TrialRequest;

typedef struct TrialScratch {
	ScratchDir dir;
	Keeper keeper;
	pid_t pid;
	kv_client *client;
	SourceAddress address;
	Source redis; /* a connection in the Redis protocol */
} TrialScratch;

typedef struct Trial {
	Ctl *ctl;
	Doctor report;
	bool for_launcher;
	bool shows_progress;
	const char *work_dir;
	SourceAddress address;
	Source source;
	TrialScratch scratch;
	KeyTable commands;
	bool has_statistics;
	bool is_unreachable; /* Redis, since the watch */
	uint64_t commands_checked, requests_checked;
	uint64_t longest_script_us;
	uint64_t write_ns;   /* of one SET at the scratch kvd */
	bool always_syncs;   /* Redis has appendfsync always */
	bool high_databases; /* one that kvd lacks is in use */
	bool many_databases; /* Redis has more than kvd */
	Buf recording;       /* lines of MONITOR */
	char imported[128];  /* a sentence, or empty */
} Trial;

/* ---- trial.c */
int run_trial(Ctl *ctl, const Args *a);
/* where NULL: Redis' address. fix: sentences, or "". */
void trial_add(Trial *t, Severity severity, const char *check, const char *where, const char *fix,
			   const char *fmt, ...) KV_PRINTF(6, 7);
/* Opens a new connection, because Redis may have closed an idle one. */
KV_CHECK Status trial_connect(Trial *t);
/* Sends `request` to Redis. If Redis refuses it, *v is an error, and a finding says that `what` is not checked. */
KV_CHECK Status trial_ask(Trial *t, const char *request, const char *check, const char *what, RedisValue *v,
						  Slice *elements);
/* What follows `name` in a line of INFO that begins with it. Empty if there is none. */
Slice trial_info_field(Slice info, const char *name);
/* The address without its port. */
void trial_host_of(Slice client, char out[TRIAL_CLIENT_MAX]);

/* ---- trial_scratch.c */
/* Returns an exit code, after a message. Call trial_scratch_end() in any case. */
int trial_scratch_begin(Trial *t);
void trial_scratch_end(Trial *t);

/* ---- trial_commands.c */
KV_CHECK Status trial_read_kvd_commands(Trial *t);
/* is_first: the trial has sent no command of replicas yet, so only this time are those counted. */
KV_CHECK Status trial_read_statistics(Trial *t, bool is_first);
/* Sets r->command, and counts the request there. */
KV_CHECK Status trial_note_command(Trial *t, TrialRequest *r);
KV_CHECK Status trial_report_commands(Trial *t);
/* "client|list" becomes "CLIENT LIST". */
void trial_command_text(Slice name, char out[TRIAL_NAME_MAX]);

/* ---- trial_settings.c */
KV_CHECK Status trial_check_settings(Trial *t);
void trial_report_databases(Trial *t);

/* ---- trial_users.c */
KV_CHECK Status trial_check_users(Trial *t);

/* ---- trial_data.c: `from` is Redis' URL, or a file */
KV_CHECK Status trial_check_data(Trial *t, const char *from);

/* ---- trial_monitor.c */
/* Fills Trial.recording. */
KV_CHECK Status trial_record(Trial *t, uint64_t duration_ms);
/* Takes the first line. r->client still has to be that of the line before. PROTOCOL. */
KV_CHECK Status trial_take_request(Slice *lines, TrialRequest *r);
void trial_request_free(TrialRequest *r);

/* ---- trial_replay.c */
/* A pipeline fits into the socket, so that sending it never waits for kvctl to read an answer. */
#define PIPELINE_BYTES ((size_t) 32 << 10)
KV_CHECK Status trial_replay(Trial *t);
/* Parses a line of the recording that has been counted before. */
KV_CHECK Status trial_take_again(Trial *t, Slice *lines, TrialRequest *r);
/* kvd would close the connection. */
bool trial_is_too_large(const Trial *t, const TrialRequest *r);

/* ---- trial_refusals.c */
typedef struct Refusals {
	KeyTable syntaxes, groups;
} Refusals;

void refusals_begin(Refusals *all);
/* The scratch kvd has answered the request with this error. */
KV_CHECK Status refusals_note(Trial *t, Refusals *all, const TrialRequest *r, Slice error);
/* The same for a whole text, which has no values. */
KV_CHECK Status refusals_count(Refusals *all, const TrialRequest *r, const char *text);
/* Writes the error as far as it cannot repeat an argument of the request. Each number becomes N. */
void error_without_values(Slice error, const TrialRequest *r, char out[STATUS_DETAIL_MAX]);
/* Reports and frees them. */
void refusals_end(Trial *t, Refusals *all);
/* The part of an error before its first quotation, which may be a value or a password. */
Slice error_before_quote(Slice error);

/* ---- trial_atomic.c */
KV_CHECK Status trial_check_atomic(Trial *t, Refusals *refusals);

/* ---- trial_scripts.c */
/* Redis has needed this time for one run of this command, which need not be a script. */
void trial_note_duration(Trial *t, Slice command, uint64_t us);
KV_CHECK Status trial_read_slow_log(Trial *t);
void trial_report_scripts(Trial *t);

/* ---- trial_syncs.c */
typedef struct Writers {
	KeyTable connections;
	Slice last; /* the client of the request before */
} Writers;

/* Sets Trial.write_ns. */
KV_CHECK Status trial_measure_write(Trial *t);
void writers_begin(Writers *w);
KV_CHECK Status writers_note(Writers *w, const TrialRequest *r);
KV_CHECK Status writers_report(Trial *t, Writers *w);

#endif
