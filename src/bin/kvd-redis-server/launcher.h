/*
 * launcher.h - what the files of kvd-redis-server share.
 *
 * Strings live until the process exits. The working directory is Redis' `dir`.
 */
#ifndef LAUNCHER_H
#define LAUNCHER_H

#include <sys/types.h>

#include "common/bytes.h"
#include "common/config.h"

#define PROGRAM "kvd-redis-server"
#define PRIVATE_SOCKET "kvctl.sock" /* in the data directory */
#define DATABASES 16
#define WORDS_MAX 128
#define PATH_BYTES 4096

/* A directive, or the arguments of a program. A NULL follows the last word. */
typedef struct Words {
	const char *word[WORDS_MAX + 1];
	int n;
} Words;

/* The last value that a directive was given. */
typedef struct Value {
	const char *text;
	int64_t number;     /* of a number, a size, yes or no, or a choice */
	const char *origin; /* file, line and directive; NULL: it is the default */
} Value;

typedef struct Options {
	Value port, bind, protected_mode, socket, socket_mode, socket_group, password, default_user;
	Value tls_port, tls_cert, tls_key, tls_ca, tls_auth_clients, tls_min_version;
	Value maxmemory, policy, maxclients, databases; /* policy.number: it evicts any key */
	Value events, timeout, keepalive, slow_us, slow_length, latency, bulk_length, zone;
	Value daemonize, supervised, pidfile, logfile, loglevel;
	Value dump_name, appendonly, append_name, append_dir, skip_unsupported;
	const char *not_needed; /* their names, each after a space */
} Options;
extern Options options;

/* ---- text.c; these exit if there is no memory */
char *text_of(const char *format, ...) KV_PRINTF(1, 2);
const char *hex_of(const void *bytes, size_t len);
const char *absolute_path(const char *path);
/* REQUIRES room. */
void words_add(Words *w, const char *word);
/* Adds kvd's argument for a setting. */
void words_set(Words *w, const char *setting, const char *value);
void log_line(const char *format, ...) KV_PRINTF(1, 2);

/* ---- conf.c */
KV_CHECK Status conf_read_arguments(int argc, char **argv);
KV_CHECK Status conf_include(const char *pattern);
/* Appends the words of a line. */
KV_CHECK Status conf_split(const char *line, Words *w);

/* ---- directives.c */
KV_CHECK Status directives_set_defaults(void);
/* No failure quotes a value that could be a password. */
KV_CHECK Status directive_take(const Words *w, const char *place);
/* After the last directive: do they agree with each other? */
KV_CHECK Status directives_check(void);
/* Replaces the settings that CONFIG SET can change in the text of a kvd.auto.conf. */
KV_CHECK Status directives_update_settings(Buf *auto_conf);
void directives_print(void);

/* ---- listeners.c */
KV_CHECK Status listeners_translate(Words *settings);
bool listeners_are_protected(void);

/* ---- redis_files.c */
/* Appends a line for each file: checksum, size and name. */
KV_CHECK Status redis_files_list(Buf *list);
/* REQUIRES that there are files. What to import; NULL: nothing. */
KV_CHECK Status redis_files_choose(const char **path);
/* The name of a file in `now` that `before` lacks or has with other contents; NULL: none. */
const char *redis_files_changed(const char *before, Slice now);

/* ---- store.c */
const char *store_usual_name(void);
/* Root becomes the user who owns an existing data directory. */
KV_CHECK Status store_become_owner(void);
KV_CHECK Status store_lock(const char **store);
/* After this, a server in the directory may listen. */
KV_CHECK Status store_prepare(const char *store);

/* ---- apply.c */
bool apply_is_needed(const char *store);
KV_CHECK Status apply_options(const char *store);
void apply_explain_maxmemory(void);

/* ---- children.c */
/* Before the working directory changes. */
void children_find_programs(const char *argv0);
KV_CHECK Status children_catch_signals(void);
/* Fails under a filter that would kill a busy server, as that of Debian's unit for Redis does. */
KV_CHECK Status children_check_system_calls(void);
/* Has a signal asked for a stop? Then the step that was under way has failed. */
bool children_were_stopped(void);
/* Runs kvd or kvctl to its end. Only its standard error goes to the log. */
KV_CHECK Status children_run(const Words *command);
/* Returns when the server is ready. */
KV_CHECK Status server_start(const char *store, const Words *settings);
KV_CHECK Status server_wait(void);
/* Stops the server if one runs. Returns `so_far` with its detail, unless that is OK. */
KV_CHECK Status server_stop(Status so_far);

#endif
