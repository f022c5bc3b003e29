/*
 * commands_slow.h - what the two views of the slow log share. An entry is an element of the answer to SLOWLOG DETAILS.
 *
 * "kvctl slow" lists the slow requests of one node. With --trace it follows one forwarded request through all nodes, by
 * its id, the *trace*. Both read the same entries, so they share the names of the fields and the access to them.
 */
#ifndef COMMANDS_SLOW_H
#define COMMANDS_SLOW_H

#include "kvctl.h"

/* A table for people has so many digits of a trace. */
#define SLOW_TRACE_SHOWN 8

/* The fields of an entry, and then "node". The first ones are those without the trace. */
enum { SLOW_FIRST_COLUMNS = 16, SLOW_COLUMNS = 19 };
extern const char *const slow_columns[SLOW_COLUMNS + 1];

Cell slow_cell(const kv_answer *entry, const char *name);
int64_t slow_number(const kv_answer *entry, const char *name);

/* commands_slow_trace.c. Returns the exit code. */
int slow_trace(Ctl *ctl, const char *given);

#endif
