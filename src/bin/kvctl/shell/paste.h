/*
 * paste.h - the input that is already waiting at the shell's terminal, because it was pasted or typed ahead.
 *
 * Such input was written before its author saw what became of the line before it. So it must neither run after a line
 * that did not take effect, nor answer a question.
 */
#ifndef KVCTL_PASTE_H
#define KVCTL_PASTE_H

#include <stdbool.h>

/* The shell calls this. What waits during a single command is for another shell, or answers a question. */
void paste_guard_begin(void);
bool paste_is_guarded(void);
/* This is false outside of the shell. */
bool paste_is_waiting(void);
/* Reads and forgets the waiting input. If there was any, a message gives the number of its lines and this reason. */
void paste_drop(const char *reason);

#endif
