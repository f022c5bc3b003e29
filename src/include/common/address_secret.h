/*
 * address_secret.h - finds the secrets in addresses, so that no message, listing or process title shows them.
 *
 * Secrets are the password of a URL (kv://USER:PASSWORD@HOST, ?password=...), and the values of the options in a
 * connection string of rclone (rclone::s3,NAME=VALUE:PATH). An address may be malformed, or cut off. If in doubt, more
 * is hidden.
 *
 * elog() and all that terminal_printf() writes to standard error pass through address_hide() by themselves.
 */
#ifndef COMMON_ADDRESS_SECRET_H
#define COMMON_ADDRESS_SECRET_H

#include "common/bytes.h"

/* Replaces each secret in a message, or in one address, by at most three stars. Returns `text`. */
char *address_hide(char *text);
/* Copies `text` to `out`, cut to `size` bytes, and replaces each secret in the copy by stars. Returns `out`. */
const char *address_shown(const char *text, char *out, size_t size);
/* Replaces each secret in status_detail() by stars, unless `st` is OK. Returns `st`. */
Status address_hide_in_status(Status st);
/*
 * Overwrites each byte of each secret in `text` with an x. The length stays the same, so this suits an element of argv.
 */
void address_blank(char *text);
bool address_has_secret(const char *text);

/*
 * Returns whether `text` may contain a secret, counting USER:PASSWORD@HOST without a port. That form looks like the key
 * user:ada@example.com, but address_shown() and address_hide_in_status() hide it, too. address_hide() hides it only
 * after address_remember_typed() has been given a word that the user typed and that may have a secret. Until then, keys
 * in messages stay readable.
 */
bool address_may_have_secret(const char *text);
void address_remember_typed(const char *word);
/* Undoes all calls of address_remember_typed(). A shell calls this before each command. */
void address_forget_typed(void);

/* One ",NAME=VALUE" or ",NAME" of a connection string of rclone. The value includes its quotes. */
typedef struct AddressOption {
	Slice name, value;
	bool has_value;
} AddressOption;
/* Reads the option at *p in a connection string, and moves *p past it. Returns false if no option begins there. */
bool address_next_option(const char **p, AddressOption *out);
/* Does the name of an option say that its value is a password, a key or a token? */
bool address_option_is_secret(Slice name);

#endif
