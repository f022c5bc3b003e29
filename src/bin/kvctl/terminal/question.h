/*
 * question.h - questions to a person that need more than input_yes() (shell_input.c).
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
