/*
 * slots_read.h - can these shards have a client of Redis Cluster? Each such client reads the slots at some node.
 *
 * A command on all keys means one shard to a cluster client, but all shards to an ordinary client. As long as nobody
 * has asked which shard has which hash slots, there can be no cluster client.
 *
 * A node that is made with the setting shards has the file SLOTS_UNREAD_FILE. It removes the file for good when a
 * client reads the slots there, or when it finds another node without the file. Nodes of older releases never have it.
 */
#ifndef REPLICATION_SLOTS_READ_H
#define REPLICATION_SLOTS_READ_H

#include <stdbool.h>
#include <stdint.h>

#define SLOTS_UNREAD_FILE "kvd.slots_unread"

/* As far as this node knows. */
bool slots_are_unread(void);
void slots_note_read(void);
/* A backend has the mapper ask all nodes. Returns a number, never 0, for the next function. */
uint64_t slots_ask_nodes(void);
bool slots_nodes_were_asked(uint64_t question);

#endif
