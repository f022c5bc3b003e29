/*
 * question.h - two variants of input_yes(), kvctl's yes-or-no question before a dangerous change (shell_input.c).
 *
 * One does work while it waits. kvctl restore --at reverts keys to old versions, which the server might discard while
 * the person thinks, unless kvctl keeps renewing its hold on them. The other writes to a given terminal, because the
 * user would not see the question if standard output is redirected.
 */
#ifndef KVCTL_QUESTION_H
#define KVCTL_QUESTION_H

#include <stdbool.h>
#include <stdio.h>

/* Like input_yes(). It calls meanwhile() about once a second, until the person has answered. */
bool input_yes_while(const char *question, void (*meanwhile)(void *arg), void *arg);
/* Like input_yes(), but it writes to this terminal instead of standard output. */
bool input_yes_on(FILE *terminal, const char *question);

#endif
