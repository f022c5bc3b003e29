/*
 * resp_options.h - options of SET, GETEX, EXPIRE, SCAN and their like. Pure.
 *
 * Several commands share these options, and the check of permissions has to understand a SET without running it. So
 * parsing is apart from the commands: it fills in a structure, or fails with the text of Redis' error.
 */
#ifndef BACKEND_RESP_OPTIONS_H
#define BACKEND_RESP_OPTIONS_H

#include <stdbool.h>

#include "common/bytes.h"

/* A time in an argument: milliseconds or seconds, from now on or since 1970. */
typedef struct RespTimeUnit {
	bool seconds, absolute;
} RespTimeUnit;

/* What is to become of a key's deadline. */
typedef enum RespDeadlineKind {
	DEADLINE_NONE, /* there is none from now on */
	DEADLINE_KEEP, /* it stays */
	DEADLINE_AT    /* resp_set_deadline() with `when` and `unit` */
} RespDeadlineKind;

/* IFEQ, IFNE, IFDEQ or IFDNE, with its argument. */
typedef struct RespComparison {
	bool differs, of_digest;
	Slice with;
} RespComparison;

/* False: `word` is none of them. */
bool resp_comparison(Slice word, Slice with, RespComparison *c);

/* Of SET, MSETEX and GETEX. */
#define RESP_NX 1
#define RESP_XX 2
#define RESP_GET 4
#define RESP_IF 8
typedef struct RespSetOptions {
	int flags;                 /* RESP_NX, RESP_XX, RESP_GET, RESP_IF */
	RespComparison comparison; /* with RESP_IF */
	RespDeadlineKind deadline;
	Slice when;
	RespTimeUnit unit;
} RespSetOptions;

/* Understand arg[0 .. n), the options of SET or GETEX. BAD_REQUEST: the text is Redis'. */
KV_CHECK Status resp_set_options(bool getex, const Slice *arg, int n, RespSetOptions *o);
/*
 * *at_ms: the moment that `when` names, which may be over. now_ms: the present. Both are log time (ipc/logclock.h).
 * BAD_REQUEST: it is no number above 0, or too large; the text is Redis', with the command's name.
 */
KV_CHECK Status resp_set_deadline(const char *command, Slice when, RespTimeUnit unit, int64_t now_ms,
								  int64_t *at_ms);

/* Of EXPIRE and its like. */
typedef struct RespExpireOptions {
	bool nx, xx, gt, lt;
	int64_t at_ms; /* log time; may be over, or below 0 */
} RespExpireOptions;

/* arg[0]: the time, then n - 1 options. BAD_REQUEST: the text is Redis'. */
KV_CHECK Status resp_expire_options(const char *command, const Slice *arg, int n, RespTimeUnit unit,
									int64_t now_ms, RespExpireOptions *o);
/* Do the options allow this deadline where `old` is, ms since 1970, 0 none? */
bool resp_expire_allowed(const RespExpireOptions *o, uint64_t old);

/* Of SCAN, HSCAN and their like. */
typedef struct RespScanOptions {
	Slice pattern;
	int64_t count;
	bool has_count, has_type;
	Slice type;
	bool only_names;
} RespScanOptions;

/*
 * These two fail with BAD_REQUEST and Redis' text. arg[0 .. n) follow the cursor. `own` is the option that only this
 * command has: "type", one that asks for only_names such as "novalues", or NULL.
 */
KV_CHECK Status resp_scan_cursor(Slice arg, uint64_t *cursor);
KV_CHECK Status resp_scan_options(const Slice *arg, int n, const char *own, RespScanOptions *o);

#endif
