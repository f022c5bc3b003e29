/*
 * remote_name.c - the parts of REMOTE,OPTION=VALUE:PATH, and how rclone is told them.
 *
 * Backups reach remote storage through the program rclone, and the name of such a *remote* may have passwords among its
 * options. Every user of a machine can read a program's arguments. So rclone gets the options in its environment
 * instead, except those that no variable can express. Secrets are also masked in rclone's messages.
 */
#include <ctype.h>

#include "common/address_secret.h"
#include "remote_internal.h"

/* The name that rclone gets for a remote that the user has named only by its type, such as :s3. */
#define OWN_REMOTE "kvdremote"
#define SECRET_MIN 4 /* Shorter secrets are not masked, because they would be found within ordinary words. */

static const char *
options_of(const char *object)
{
	const char *name = object + (object[0] == ':');

	return name + strcspn(name, ",:/");
}

const char *
remote_path_part(const char *object)
{
	const char *options = options_of(object), *p = options;
	AddressOption o;

	while (address_next_option(&p, &o))
		;
	/* A value with a colon and without quotes, such as a URL, would make a path of the options after it. */
	if (*p != ':' || (p != options && (address_has_secret(p + 1) || strncmp(p, "://", 3) == 0)))
		return NULL;
	return p + 1;
}

/* Appends the option's value without its quotes, and a NUL. An option without a value gives "true". */
static Status
put_value(Buf *out, const AddressOption *o)
{
	Slice v = o->has_value ? o->value : slice_str("true");
	size_t quoted = v.len >= 2 && (v.data[0] == '"' || v.data[0] == '\'');

	for (size_t i = quoted; i < v.len - quoted; i++) {
		KV_TRY(buf_append(out, v.data + i, 1));
		i += quoted && v.data[i] == v.data[0];
	}
	return buf_append(out, "", 1);
}

/*
 * Appends an option as the variable RCLONE_CONFIG_REMOTE_NAME. Releases of rclone differ in whether a hyphen in the
 * remote's name becomes an underscore, so both forms are set.
 */
static Status
put_setting(Buf *variables, Slice remote, const AddressOption *o)
{
	for (const char *hyphen = "-_"; *hyphen != '\0'; hyphen++) {
		size_t at = variables->len;

		KV_TRY(buf_printf(variables, "RCLONE_CONFIG_%.*s_%.*s", (int) remote.len, (const char *) remote.data,
						  (int) o->name.len, (const char *) o->name.data));
		for (uint8_t *p = variables->data + at; p < variables->data + variables->len; p++)
			*p = (uint8_t) (*p == '-' ? *hyphen : toupper(*p));
		KV_TRY(buf_append(variables, "", 1));
		KV_TRY(put_value(variables, o));
	}
	return ST_OK;
}

static bool
is_ascii(Slice name)
{
	for (size_t i = 0; i < name.len; i++)
		if (name.data[i] > 0x7f)
			return false;
	return true;
}

Status
remote_argument(const char *object, Buf *word, Buf *variables)
{
	const char *p = options_of(object);
	Slice remote = slice_of(object, (size_t) (p - object));
	AddressOption o;

	if (*p == ',' && object[0] == ':') {
		o = (AddressOption){ slice_str("type"), slice_of(object + 1, remote.len - 1), true };
		remote = slice_str(OWN_REMOTE);
		KV_TRY(put_setting(variables, remote, &o));
	}
	KV_TRY(buf_append(word, remote.data, remote.len));
	/* No variable can stand for global.NAME, and only rclone knows the capitals of other alphabets. */
	for (const char *from = p; address_next_option(&p, &o); from = p)
		KV_TRY(memchr(o.name.data, '.', o.name.len) != NULL || !is_ascii(remote)
				   ? buf_append(word, from, (size_t) (p - from))
				   : put_setting(variables, remote, &o));
	return buf_append(word, p, strlen(p));
}

Status
remote_hide_secrets(const char *object, char *message)
{
	const char *p = options_of(object);
	Buf value = { 0 };
	AddressOption o;
	Status st = ST_OK;

	while (st == ST_OK && address_next_option(&p, &o)) {
		buf_clear(&value);
		st = put_value(&value, &o);
		if (st != ST_OK || !address_option_is_secret(o.name) || value.len <= SECRET_MIN)
			continue;
		for (char *at = message; (at = strstr(at, (char *) value.data)) != NULL; at += value.len - 1)
			memset(at, '*', value.len - 1);
	}
	buf_free(&value);
	(void) address_hide(message);
	return st;
}
