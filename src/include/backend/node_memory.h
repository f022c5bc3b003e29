/*
 * node_memory.h - keeps the private memory of all backends within what the node's limit leaves them (rule P10).
 *
 * command_memory and user_memory count data, and keep users apart. This file counts real bytes, so that the system
 * never has to end a process. Large buffers and arenas move to temporary files when their share of the memory is used
 * up, as PostgreSQL's sorts do. Other memory, such as Lua's, is measured, and a command that finds none left is
 * refused.
 */
#ifndef BACKEND_NODE_MEMORY_H
#define BACKEND_NODE_MEMORY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/status.h"

size_t node_memory_shmem_size(int slots);
void node_memory_shmem_init(void *mem, int slots);
/* A backend calls this at its start. From then on its large blocks are counted, and may lie in temporary files. */
void node_memory_start(void);

/*
 * Measures this process, which is about to allocate `more` bytes. Returns BATCH_TOO_LARGE if the node has no memory for
 * that. A process with a few megabytes is refused only if node_memory_reserve() has found no room.
 */
KV_CHECK Status node_memory_check(size_t more);
/*
 * Returns true if `commands` processes could each take the few megabytes that node_memory_check() does not refuse,
 * beside the large commands that run.
 */
bool node_memory_has_room_for_commands(int commands);
/* Returns the bytes that the large blocks of all backends may take together before they move to temporary files. */
uint64_t node_memory_large_share(void);
/* Returns true if this process could take `more` bytes in large blocks, and would still leave room for commands. */
bool node_memory_has_room_for_blocks(size_t more);
/*
 * Reserves those few megabytes for a transaction's body, if the node has too little memory to give them to each
 * process. Waits for them at most until until_ns. In a pool backend it does nothing.
 */
void node_memory_reserve(uint64_t until_ns);
void node_memory_end_reservation(void);
/* Returns true if the backends could not all read a large value at once. In a pool backend it returns false. */
bool node_memory_is_scarce(void);
/*
 * Waits a few seconds at most until the node has the memory to read and send a value of this size, and reserves that.
 * Returns BATCH_TOO_LARGE if it does not come.
 */
KV_CHECK Status node_memory_admit_value(size_t len);
/* Returns how much freed memory this process may keep for later requests, given that all others may do the same. */
size_t node_memory_may_keep(void);
/* Tells the other processes that this one has freed its memory. Call this after a command or a MULTI. */
void node_memory_release(void);

/* Maps zeroed memory in a temporary file. Returns NULL if the disk has no room to spare, or the file cannot be made. */
void *node_memory_map_file(size_t bytes);
void node_memory_unmap_file(void *memory);

#endif
