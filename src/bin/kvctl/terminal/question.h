/*
 * question.h - questions to a person that need more than input_yes() (shell_input.c).
 *
 * kvctl asks yes or no before a dangerous change. The answer may take long, while restore --at has to keep reminding
 * the server of the history that it needs. And standard output may be redirected, where nobody would see the question.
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
