/*
 * commands_slow.h - what the two views of the slow log share. An entry is an element of the answer to SLOWLOG DETAILS.
 *
 * "kvctl slow" lists the slow requests of one node. With --trace it follows one forwarded request through all nodes, by
 * its id, the *trace*. Both read the same entries, so they share the names of the fields and the access to them.
 */
#ifndef COMMANDS_SLOW_H
#define COMMANDS_SLOW_H

#include "kvctl.h"

/* The number of digits of a trace id that a table for people shows. */
#define SLOW_TRACE_SHOWN 8

/*
 * slow_columns has the names of an entry's SLOW_COLUMNS fields, and then "node". The first SLOW_FIRST_COLUMNS are those
 * that are not about traces.
 */
enum { SLOW_FIRST_COLUMNS = 16, SLOW_COLUMNS = 19 };
extern const char *const slow_columns[SLOW_COLUMNS + 1];

Cell slow_cell(const kv_answer *entry, const char *name);
int64_t slow_number(const kv_answer *entry, const char *name);

/* commands_slow_trace.c: runs kvctl slow --trace for the trace id `given`, and returns the exit code. */
int slow_trace(Ctl *ctl, const char *given);

#endif
