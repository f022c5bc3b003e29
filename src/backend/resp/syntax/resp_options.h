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
	/* The key has no deadline from now on. */
	DEADLINE_NONE,
	/* The key keeps its deadline. */
	DEADLINE_KEEP,
	/* The key gets the deadline that resp_set_deadline() computes from `when` and `unit`. */
	DEADLINE_AT
} RespDeadlineKind;

/* The condition IFEQ, IFNE, IFDEQ or IFDNE on a key's value or its digest, with the argument to compare with. */
typedef struct RespComparison {
	bool differs, of_digest;
	Slice with;
} RespComparison;

/* Parses IFEQ, IFNE, IFDEQ or IFDNE with its argument `with`. Returns false if `word` is none of them. */
bool resp_comparison(Slice word, Slice with, RespComparison *c);

/* The flags for the options of SET, MSETEX and GETEX. */
#define RESP_NX 1
#define RESP_XX 2
#define RESP_GET 4
#define RESP_IF 8
typedef struct RespSetOptions {
	/* Any of RESP_NX, RESP_XX, RESP_GET and RESP_IF. */
	int flags;
	/* The condition, if RESP_IF is set. */
	RespComparison comparison;
	RespDeadlineKind deadline;
	Slice when;
	RespTimeUnit unit;
} RespSetOptions;

/* Parses arg[0 .. n), the options of SET or GETEX. Returns BAD_REQUEST, with Redis' message, if they are invalid. */
KV_CHECK Status resp_set_options(bool getex, const Slice *arg, int n, RespSetOptions *o);
/*
 * Converts the time argument `when` into the deadline *at_ms, which may be in the past. That and now_ms are log time
 * (ipc/logclock.h). Returns BAD_REQUEST, with Redis' message for `command`, if `when` is not a positive number or is
 * too large.
 */
KV_CHECK Status resp_set_deadline(const char *command, Slice when, RespTimeUnit unit, int64_t now_ms,
								  int64_t *at_ms);

/* The options and the deadline of EXPIRE and similar commands. */
typedef struct RespExpireOptions {
	bool nx, xx, gt, lt;
	/* The deadline in log time, which may be in the past, or even negative. */
	int64_t at_ms;
} RespExpireOptions;

/*
 * Parses the time in arg[0] and the n - 1 options after it. Returns BAD_REQUEST, with Redis' message, if they are
 * invalid.
 */
KV_CHECK Status resp_expire_options(const char *command, const Slice *arg, int n, RespTimeUnit unit,
									int64_t now_ms, RespExpireOptions *o);
/*
 * Returns true if NX, XX, GT and LT allow the new deadline to replace `old`, which is in ms since 1970, or 0 for none.
 */
bool resp_expire_allowed(const RespExpireOptions *o, uint64_t old);

/* The options of SCAN, HSCAN and similar commands. */
typedef struct RespScanOptions {
	Slice pattern;
	int64_t count;
	bool has_count, has_type;
	Slice type;
	bool only_names;
} RespScanOptions;

/*
 * These parse the cursor and the options of a scan, and return BAD_REQUEST with Redis' message if they are invalid.
 * arg[0 .. n) follow the cursor. `own` is the option that only this command has: "type", one that sets only_names such
 * as "novalues", or NULL.
 */
KV_CHECK Status resp_scan_cursor(Slice arg, uint64_t *cursor);
KV_CHECK Status resp_scan_options(const Slice *arg, int n, const char *own, RespScanOptions *o);

#endif
