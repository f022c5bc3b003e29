/*
 * members.h - lets the interactive shell continue at another member of its cluster when its node dies.
 *
 * The shell gives its handle the addresses of all members, so libkv fails over as it does with several hosts, also in
 * the middle of a command. The node that the user has named stays the target of commands about one node.
 */
#ifndef KVCTL_MEMBERS_H
#define KVCTL_MEMBERS_H

#include "kvctl.h"

/*
 * Call this before each prompt. It reports if the node that the user named has gone, and refreshes the list of members
 * from time to time.
 */
void members_follow(Ctl *ctl);
/* Forgets what is known about the cluster's members. Call it when the shell has got a new client handle. */
void members_forget(void);
/* Writes " via HOST:PORT" for the prompt if the shell has left its node because that had gone, and otherwise "". */
void members_describe_detour(Ctl *ctl, char *out, size_t size);

#endif
