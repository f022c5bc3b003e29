/*
 * commands_clients.h - the commands clients, hotkeys, top and limit.
 *
 * These commands of kvctl show operators a node's connections, its busiest keys and its size limits. Each sends a Redis
 * command, and gets an array of maps with named fields (*members*). So they share the code that asks, and that prints
 * such an array as a table.
 */
#ifndef KVCTL_COMMANDS_CLIENTS_H
#define KVCTL_COMMANDS_CLIENTS_H

#include "kvctl.h"

#define SHORT_TEXT_BYTES 24

int run_clients(Ctl *ctl, const Args *a);
int run_hotkeys(Ctl *ctl, const Args *a);
int run_top(Ctl *ctl, const Args *a);
int run_limit(Ctl *ctl, const Args *a);
int run_usage(Ctl *ctl, const Args *a);

/*
 * Sends a Redis command, and returns an exit code. Free *out with kv_answer_free(). It is NULL after a printed failure.
 */
int ask_words(Ctl *ctl, const kv_bytes *words, int n, kv_answer **out);
/* Like ask_words(), for a command that ranks the keys of all shards. It tells if the server is too old for that. */
int ask_for_ranking(Ctl *ctl, const kv_bytes *words, int n, kv_answer **out);
/* If the node is a follower, prints the warning `why` and the kvctl command line that asks the leader instead. */
void point_to_leader(Ctl *ctl, const char *why, const char *command);

/*
 * These fetch a node's connections and its busiest keys, as an array of maps for kv_answer_free(). They return an exit
 * code, after printing any failure.
 */
int ask_connections(Ctl *ctl, kv_answer **out);
int ask_hot_keys(Ctl *ctl, uint64_t most, kv_answer **out);
/* These return the field `name` of an answer that is a map. A missing field is null, empty or 0. */
const kv_answer *member_answer(const kv_answer *map, const char *name);
Slice member_text(const kv_answer *map, const char *name);
uint64_t member_number(const kv_answer *map, const char *name);
Cell member_cell(const kv_answer *map, const char *name);
/* Prints an array of maps as rows, with a column for each field that `columns` names. */
void show_members(Output *out, const kv_answer *maps, const char *const *columns, int n);
/* Returns the field `name` of a map as a cell that is text or empty. The cell may point into the buffer `text`. */
typedef Cell (*CellOf)(const kv_answer *map, const char *name, char text[SHORT_TEXT_BYTES]);
Cell member_as_text(const kv_answer *map, const char *name, char text[SHORT_TEXT_BYTES]);
/* Prints a table for people. A narrow window gets only the first columns, so that no number is cut. */
void show_what_fits(Output *out, const kv_answer *maps, const char *const *columns, int n, CellOf cell_of);
/* Formats a duration in a single unit, such as "40s", "12m", "5h" or "3d". */
void short_time_text(uint64_t ms, char out[SHORT_TEXT_BYTES]);

#endif
