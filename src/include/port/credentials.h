/*
 * credentials.h - a client's user and password, as people tell them to all programs of kvd.
 *
 * A password on a command line is visible to other users of the machine, so it can also come from the environment or
 * from a file. The programs share this search, so one set-up works for all of them.
 */
#ifndef PORT_CREDENTIALS_H
#define PORT_CREDENTIALS_H

#include <stdint.h>

#include "common/status.h"

#define CREDENTIALS_USER_MAX 63
#define CREDENTIALS_PASSWORD_MAX 255

typedef struct Credentials {
	char user[CREDENTIALS_USER_MAX + 1]; /* "": nobody */
	char password[CREDENTIALS_PASSWORD_MAX + 1];
} Credentials;

/* USAGE: too long, or not of the characters that they may have. */
KV_CHECK Status credentials_set(Credentials *c, const char *user, const char *password);
/* Take the byte-order mark off the text of a file with passwords. USAGE: the file is UTF-16. */
KV_CHECK Status credentials_skip_mark(char *text, const char *path);
/*
 * Fill in what is missing: from the environment (KVD_USER, KVD_PASSWORD, KVD_PASSWORD_FILE), then from the file
 * ~/.kvpass for this server. USAGE says what is wrong with a file.
 */
KV_CHECK Status credentials_find(const char *host, uint16_t port, Credentials *c);

#endif
