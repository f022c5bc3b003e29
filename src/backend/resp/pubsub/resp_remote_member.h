/*
 * resp_remote_member.h - what the streams of resp_remote.c do to the *members*, the clients that share them.
 */
#ifndef BACKEND_RESP_REMOTE_MEMBER_H
#define BACKEND_RESP_REMOTE_MEMBER_H

#include "resp_remote.h"

void remote_wake_member(const Remote *m);
/* Notes that the member has missed events of this shard, or with 0 of no particular one, and wakes it. */
void remote_record_gap(Remote *m, uint16_t shard);
void remote_empty_inbox(Remote *m);
/*
 * Gives each Remote in the list the events that it wants. Returns false if memory is short, and none has got any.
 * REQUIRES that my_client has the members' login.
 */
bool remote_hand_out(const ListNode *members, Slice events);

#endif
