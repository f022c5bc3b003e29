/*
 * credentials.h - a client's user and password, as people tell them to all programs of kvd.
 *
 * A password on a command line is visible to other users of the machine, so it can also come from the environment or
 * from a file. The programs share this search, so one set-up works for all of them.
 */
#ifndef PORT_CREDENTIALS_H
#define PORT_CREDENTIALS_H

#include <stdint.h>

#include "common/bytes.h"

#define CREDENTIALS_USER_MAX 63
#define CREDENTIALS_PASSWORD_MAX 255

typedef struct Credentials {
	/* The user's name, or "" if none was given. */
	char user[CREDENTIALS_USER_MAX + 1];
	char password[CREDENTIALS_PASSWORD_MAX + 1];
} Credentials;

/*
 * Stores a user and a password in *c. Returns USAGE if one is too long or is not printable ASCII, or if the name has a
 * space.
 */
KV_CHECK Status credentials_set(Credentials *c, const char *user, const char *password);
/*
 * Sets c->password to the first line of the file `path`, or of standard input if that is NULL. Returns USAGE if the
 * line is no valid password, or has a space at either end. The file's owner and mode are not checked, because a
 * container's secrets often belong to another user.
 */
KV_CHECK Status credentials_read_password(const char *path, Credentials *c);
/*
 * Returns a clause for an error message that names an invisible character in `s`, or "". The text itself may be a
 * secret.
 */
const char *credentials_invisible_part(Slice s);
/*
 * Unless *c has a password, fills in what is missing: first from the environment (KVD_USER, KVD_PASSWORD,
 * KVD_PASSWORD_FILE), and then from this server's line in ~/.kvpass. Finding nothing is OK. Returns USAGE for an
 * invalid variable or file.
 */
KV_CHECK Status credentials_find(const char *host, uint16_t port, Credentials *c);

#endif
