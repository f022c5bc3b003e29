/*
 * history_file.h - the file ~/.kvctl_history, which all shells of a user share.
 *
 * Each command is appended when it is entered. So it survives a closed terminal, and no shell overwrites the lines of
 * another. The format is that of libedit, which reads the file.
 */
#ifndef KVCTL_HISTORY_FILE_H
#define KVCTL_HISTORY_FILE_H

/* Makes the file if it is missing, and returns its path. Returns NULL if no history is kept. */
const char *history_file_open(void);
/* Appends a line to the history file. After a failure it prints a message, and this shell writes no more history. */
void history_file_append(const char *line);

#endif
