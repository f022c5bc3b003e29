/*
 * proc_state.h - the last word of a process's title in ps, which says what the process does now (proc_title.c).
 *
 * A backend changes its state at least twice for each request. So the state has a fixed size and place in the title,
 * and a change is one small copy, without formatting or a system call.
 */
#ifndef PORT_PROC_STATE_H
#define PORT_PROC_STATE_H

#define PROC_STATE_BYTES 24

/*
 * Sets the last word of the process title. `state` begins with a space, and is padded with zeros. The title shows it
 * until the next proc_title_detail(), and only if it has a detail.
 */
void proc_title_state(const char state[PROC_STATE_BYTES]);

#endif
