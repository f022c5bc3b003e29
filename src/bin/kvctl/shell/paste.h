/*
 * paste.h - the input that is already waiting at the shell's terminal, because it was pasted or typed ahead.
 *
 * Such input was written before its author saw what became of the line before it. So it must neither run after a line
 * that did not take effect, nor answer a question.
 */
#ifndef KVCTL_PASTE_H
#define KVCTL_PASTE_H

#include <stdbool.h>

/*
 * Turns on the checks for pasted input. Only the shell calls this: for a single command, waiting input is meant for
 * another program or answers a question.
 */
void paste_guard_begin(void);
bool paste_is_guarded(void);
/* Returns true if standard input has something to read within wait_ms. */
bool paste_has_input(int wait_ms);
/* Returns true if input is waiting at the shell's terminal. It is always false outside of the shell. */
bool paste_is_waiting(void);
/* Reads and discards the waiting input. If there was any, a message gives the number of its lines and `reason`. */
void paste_drop(const char *reason);

#endif
