/*
 * resp_script_room.h - limits the space that stored Lua scripts take (script_store_size, rule P7).
 *
 * EVAL and SCRIPT LOAD store each script for EVALSHA, so a program that puts its values into its scripts adds ever new
 * texts. That must neither fill the disk nor make the scripts of other users fail. So once the limit is reached, each
 * user may still store a small reserve. EVAL gets only half of that, which leaves room for the same user's SCRIPT LOAD
 * (`for_good`).
 */
#ifndef BACKEND_RESP_SCRIPT_ROOM_H
#define BACKEND_RESP_SCRIPT_ROOM_H

#include "storage/kvstore.h"

size_t script_room_shmem_size(void);
void script_room_shmem_init(void *mem);

/*
 * Counts a new script of `bytes` bytes for the client's user. Returns BAD_REQUEST if there is no room. s is an open
 * read, which may be renewed.
 */
KV_CHECK Status script_room_take(Snapshot *s, size_t bytes, bool for_good);
/* Call this after texts of scripts have been deleted, so that their space is measured again. */
void script_room_measure_again(void);

#endif
