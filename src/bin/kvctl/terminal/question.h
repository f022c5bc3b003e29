/*
 * question.h - a question to a person, during which kvctl has something to do (shell_input.c).
 */
#ifndef KVCTL_QUESTION_H
#define KVCTL_QUESTION_H

#include <stdbool.h>

/* Like input_yes(). It calls meanwhile() about once a second, until the person has answered. */
bool input_yes_while(const char *question, void (*meanwhile)(void *arg), void *arg);

#endif
