/*
 * proc_title.c - what ps shows of a process.
 *
 * All processes of a server are forked from one, so ps would show the same command line for each. A *title* tells an
 * operator what each one does. Until it has one, a process shows its arguments, with the secrets in URIs blanked.
 *
 * Linux shows the memory in which the arguments came, and continues into the environment if their last byte is not 0
 * (proc(5)). So both are copied first, and the title is written over them. POSIX has no way to change a title, so on
 * other systems this file does nothing.
 */
#define _GNU_SOURCE
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#ifdef __linux__
#include <sys/prctl.h>
#endif

#include "common/address_secret.h"
#include "common/process_local.h"
#include "port/proc.h"
#include "port/proc_state.h"

#ifdef __linux__

/* A longer argument is data and no address, so it is not searched for secrets, which would take long. */
#define ADDRESS_BYTES_MAX 8192

/* The original memory of the arguments, which ps shows, or NULL if the title cannot be changed. */
static char *area;
static size_t area_bytes; /* The size of `area`, which covers the original arguments and environment. */
/* The copy of argv. The copy of the environment follows it in the same allocation. */
static char **arguments;
static CLIENT_STATE size_t in_use; /* The number of bytes at the start of `area` that ps may show. */
static CLIENT_STATE const char *kind;
/* The end of the title's detail, where the state goes, or NULL if the title shows no state. */
static CLIENT_STATE char *state_at;

/* Returns the end of those of `strings` that follow each other in memory without a gap, from `at` on. */
static char *
end_of_adjacent(char *at, char *const *strings)
{
	for (; *strings == at; strings++)
		at += strlen(at) + 1;
	return at;
}

/*
 * Fills `to` with pointers to `strings`, using `copy` for those that lie in `area`. Returns the element after the final
 * NULL.
 */
static char **
point_at_copies(char **to, char *const *strings, char *copy)
{
	for (; *strings != NULL; strings++)
		*to++ = *strings >= area && *strings < area + area_bytes ? copy + (*strings - area) : *strings;
	*to++ = NULL;
	return to;
}

char **
proc_title_begin(int argc, char **argv)
{
	size_t pointers = (size_t) argc + 2;
	char *end, *copy, **environment;

	if (argc == 0 || environ == NULL)
		return argv;
	for (char **e = environ; *e != NULL; e++)
		pointers++;
	end = end_of_adjacent(argv[0], argv);
	in_use = (size_t) (end - argv[0]);
	area_bytes = (size_t) (end_of_adjacent(end, environ) - argv[0]);
	arguments = malloc(pointers * sizeof *arguments + area_bytes);
	if (arguments == NULL)
		return argv;
	area = argv[0];
	copy = memcpy((void *) (arguments + pointers), area, area_bytes);
	environment = point_at_copies(arguments, argv, copy);
	(void) point_at_copies(environment, environ, copy);
	environ = environment;
	for (int i = 1; i < argc; i++)
		if (arguments[i] != argv[i] && strlen(argv[i]) < ADDRESS_BYTES_MAX)
			address_blank(argv[i]);
	return arguments;
}

void
proc_title_detail(const char *detail)
{
	size_t room = area_bytes < PROC_TITLE_BYTES ? area_bytes : PROC_TITLE_BYTES, len;

	if (area == NULL || kind == NULL)
		return;
	snprintf(area, room, "kvd: %s%s%s", kind, detail[0] != '\0' ? " " : "", detail);
	for (len = 0; area[len] != '\0'; len++)
		if (area[len] < ' ' || area[len] > '~')
			area[len] = '?';
	if (in_use > len)
		memset(area + len, 0, in_use - len);
	else
		in_use = len;
	state_at = detail[0] != '\0' && len + PROC_STATE_BYTES <= area_bytes ? area + len : NULL;
	if (state_at != NULL && in_use < len + PROC_STATE_BYTES)
		in_use = len + PROC_STATE_BYTES;
}

void
proc_title_state(const char state[PROC_STATE_BYTES])
{
	if (state_at != NULL)
		memcpy(state_at, state, PROC_STATE_BYTES);
}

void
proc_title(const char *title)
{
	/* The kernel keeps only 15 bytes of the name. */
	(void) prctl(PR_SET_NAME, title);
	kind = title;
	proc_title_detail("");
}

#else

char **
proc_title_begin(int argc, char **argv)
{
	(void) argc;
	return argv;
}

void
proc_title_detail(const char *detail)
{
	(void) detail;
}

void
proc_title_state(const char state[PROC_STATE_BYTES])
{
	(void) state;
}

void
proc_title(const char *title)
{
	(void) title;
}

#endif
