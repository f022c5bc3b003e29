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

/* Count a new text of the client's user. s: a read that is open, and may be renewed. BAD_REQUEST: there is no room. */
KV_CHECK Status script_room_take(Snapshot *s, size_t bytes, bool for_good);
/* Texts have been deleted. */
void script_room_measure_again(void);

#endif
