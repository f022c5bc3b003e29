/*
 * proc_stopped.c - reads the state of another process (port/proc_stopped.h). Any process.
 *
 * A stopped process cannot say so itself, and waitpid() tells only its parent. So the state comes from /proc.
 */
#include "port/proc_stopped.h"

#include <stdio.h>
#include <string.h>

#include "port/proc.h"

bool
proc_is_stopped(long pid)
{
	char path[48], text[512];
	const char *name_end;

	(void) snprintf(path, sizeof path, "/proc/%ld/stat", pid);
	name_end = proc_read_text(path, text, sizeof text) ? strrchr(text, ')') : NULL;
	/* proc(5): the state follows the name in parentheses. */
	return name_end != NULL && name_end[1] == ' ' && (name_end[2] == 'T' || name_end[2] == 't');
}
