/*
 * resp_script_room.h - whether another text of a script may be stored (script_store_size, rule P7).
 *
 * When the texts have used up their room, each user has only a reserve. EVAL gets half of it, so that a program that
 * puts its values into its scripts does not make the same user's SCRIPT LOAD fail.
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
