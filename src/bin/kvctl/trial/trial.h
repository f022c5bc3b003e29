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

/* The size of a buffer for the name of a command, with its subcommand. */
#define TRIAL_NAME_MAX 64
/* The size of a buffer for the address of a client. */
#define TRIAL_CLIENT_MAX 72
#define COUNT_TEXT 32
#define TRIAL_BACKUP_FIX "Let the job run this instead (doc/backup.md): kvctl backup FOLDER"
#define TRIAL_REPLICA_FIX                                                                                    \
	"Use the nodes of a cluster instead (doc/cluster.md). Or send a replica REPLICAOF NO ONE, and feed it, " \
	"under "                                                                                                 \
	"kvd-redis-server also with -D kvd-data: kvctl export redis://REPLICA --follow --replace"

/* A command that kvd has, or that Redis has run. */
typedef struct TrialCommand {
	/* The name of the command in lower case, such as "get" or "client|list". */
	Slice key;
	bool in_kvd, has_subcommands;
	bool writes, blocks, is_refused_in_multi;
	/*
	 * True if the trial replays the command: it works on keys or publishes, and changes neither connection nor server.
	 */
	bool is_replayed;
	bool in_statistics;
	/* How often Redis has run the command since its start, and how often during --watch. */
	uint64_t calls, watched;
	/* The total time of all `calls`, in microseconds. */
	uint64_t us;
	/* The host of the last client that sent the command during --watch. */
	char client[TRIAL_CLIENT_MAX];
} TrialCommand;

/* A request to Redis, parsed from one line of MONITOR. */
typedef struct TrialRequest {
	uint64_t time_us;
	int database;
	bool of_script;
	/*
	 * The client's address, such as "10.0.0.7:51234". For a command of a script, it is the client that runs the script.
	 */
	Slice client;
	const Slice *word;
	size_t n;
	/* The entry of this command in Trial.commands. It is valid until the next request is parsed. */
	TrialCommand *command;
	ARRAY_OF(Slice) words;
	Buf bytes;
} TrialRequest;

typedef struct TrialScratch {
	ScratchDir dir;
	Keeper keeper;
	pid_t pid;
	kv_client *client;
	SourceAddress address;
	/* A connection to the scratch kvd in the Redis protocol. */
	Source redis;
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
	/* True if Redis could not be asked any more after its requests were recorded. */
	bool is_unreachable;
	uint64_t commands_checked, requests_checked;
	uint64_t longest_script_us;
	/* The median time of one SET at the scratch kvd. */
	uint64_t write_ns;
	/* True if Redis has appendfsync always. */
	bool always_syncs;
	/* True if Redis uses a database whose number is too high for kvd. */
	bool high_databases;
	/* True if Redis is configured with more databases than kvd has. */
	bool many_databases;
	/* The recorded lines of MONITOR. */
	Buf recording;
	/* A sentence about the trial's import for the summary. It is empty if no import has succeeded. */
	char imported[128];
} Trial;

/* ---- trial.c */
int run_trial(Ctl *ctl, const Args *a);
/* Adds a finding to the report. If `where` is NULL, Redis' address is shown. `fix` has whole sentences, or is empty. */
void trial_add(Trial *t, Severity severity, const char *check, const char *where, const char *fix,
			   const char *fmt, ...) KV_PRINTF(6, 7);
/* Opens a new connection to Redis, because Redis may have closed an idle one. */
KV_CHECK Status trial_connect(Trial *t);
/* Sends `request` to Redis. If Redis refuses it, *v is an error, and a finding says that `what` is not checked. */
KV_CHECK Status trial_ask(Trial *t, const char *request, const char *check, const char *what, RedisValue *v,
						  Slice *elements);
/* Returns the rest of the line of INFO that begins with `name`, or an empty slice if there is no such line. */
Slice trial_info_field(Slice info, const char *name);
/* Copies a client's address to `out`, without its port. */
void trial_host_of(Slice client, char out[TRIAL_CLIENT_MAX]);

/* ---- trial_scratch.c */
/* Starts the temporary kvd. Returns an exit code, after printing any failure. Call trial_scratch_end() in any case. */
int trial_scratch_begin(Trial *t);
void trial_scratch_end(Trial *t);

/* ---- trial_commands.c */
KV_CHECK Status trial_read_kvd_commands(Trial *t);
/*
 * Reads Redis' command statistics into Trial.commands. Commands of replicas and operators that kvd lacks are counted
 * only if is_first is set, because the trial itself sends some of them later.
 */
KV_CHECK Status trial_read_statistics(Trial *t, bool is_first);
/* Points r->command at the request's entry in Trial.commands, and counts the request in that entry. */
KV_CHECK Status trial_count_command(Trial *t, TrialRequest *r);
KV_CHECK Status trial_report_commands(Trial *t);
/* Formats a command's name for messages: "client|list" becomes "CLIENT LIST". */
void trial_command_text(Slice name, char out[TRIAL_NAME_MAX]);

/* ---- trial_settings.c */
KV_CHECK Status trial_check_settings(Trial *t);
void trial_report_databases(Trial *t);

/* ---- trial_users.c */
KV_CHECK Status trial_check_users(Trial *t);

/* ---- trial_data.c: `from` is Redis' URL, or a file */
KV_CHECK Status trial_check_data(Trial *t, const char *from);

/* ---- trial_monitor.c */
/* Records Redis' requests with MONITOR into Trial.recording, for at most duration_ms. */
KV_CHECK Status trial_record(Trial *t, uint64_t duration_ms);
/*
 * Parses the first line of MONITOR in *lines, and removes it. r->client must still be that of the previous line, which
 * the commands of a script inherit. Returns PROTOCOL if the line is malformed.
 */
KV_CHECK Status trial_take_request(Slice *lines, TrialRequest *r);
void trial_request_free(TrialRequest *r);

/* ---- trial_replay.c */
/* The most bytes in a pipeline. They fit into the socket, so that sending never waits for kvctl to read an answer. */
#define PIPELINE_BYTES ((size_t) 32 << 10)
KV_CHECK Status trial_replay(Trial *t);
/* Parses the next line of the recording a second time, and sets r->command without counting the request again. */
KV_CHECK Status trial_take_again(Trial *t, Slice *lines, TrialRequest *r);
/* Returns true if the request exceeds kvd's size limits, so that kvd would close the connection. */
bool trial_is_too_large(const Trial *t, const TrialRequest *r);

/* ---- trial_refusals.c */
typedef struct Refusals {
	KeyTable syntaxes, groups;
} Refusals;

void refusals_begin(Refusals *all);
/* Records that the scratch kvd has answered the request with `error`. Errors that depend on the data are ignored. */
KV_CHECK Status refusals_record(Trial *t, Refusals *all, const TrialRequest *r, Slice error);
/*
 * Counts a refusal of the request under the finished message `text`, which must not contain any of the user's values.
 */
KV_CHECK Status refusals_count(Refusals *all, const TrialRequest *r, const char *text);
/* Copies an error to `out`, up to where it may begin to repeat an argument of the request. Each number becomes N. */
void error_without_values(Slice error, const TrialRequest *r, char out[STATUS_DETAIL_MAX]);
/* Reports the collected refusals as findings, and frees them. */
void refusals_end(Trial *t, Refusals *all);
/* Returns the part of an error before its first quotation, because that may be a value or a password. */
Slice error_before_quote(Slice error);

/* ---- trial_atomic.c */
KV_CHECK Status trial_check_atomic(Trial *t, Refusals *refusals);

/* ---- trial_scripts.c */
/* Records that Redis needed `us` microseconds for one run of `command`. Commands that run no script are ignored. */
void trial_record_duration(Trial *t, Slice command, uint64_t us);
KV_CHECK Status trial_read_slow_log(Trial *t);
void trial_report_scripts(Trial *t);

/* ---- trial_syncs.c */
typedef struct Writers {
	KeyTable connections;
	/* The client of the previous request. */
	Slice last;
} Writers;

/* Measures how long a SET takes at the scratch kvd, and stores the median in Trial.write_ns. */
KV_CHECK Status trial_measure_write(Trial *t);
void writers_begin(Writers *w);
KV_CHECK Status writers_record(Writers *w, const TrialRequest *r);
KV_CHECK Status writers_report(Trial *t, Writers *w);

#endif
