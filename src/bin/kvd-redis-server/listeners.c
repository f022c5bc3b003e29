/*
 * listeners.c - turns ports, addresses, protected mode and TLS into kvd's settings. It writes nothing.
 *
 * kvd-redis-server has to be reachable where Redis was with the same redis.conf, and nowhere else. Redis' *protected
 * mode* keeps other machines out while there is no password. Here that is done by *narrowing* the addresses to the
 * loopback.
 */
#include <errno.h>
#include <libgen.h>
#include <netdb.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "launcher.h"
#include "port/tls.h"

#define NOWHERE "the server would listen nowhere: set port and bind, or unixsocket"

enum { NO, YES, OPTIONAL }; /* The choices of tls-auth-clients. */

static bool were_narrowed, reach_others;

bool
listeners_are_protected(void)
{
	/* With an optional password, other machines can connect, and accounts.c makes them log in. */
	return options.protected_mode.number && acl_is_open() && acl_why_password_is_optional() == NULL;
}

bool
listeners_were_narrowed(void)
{
	return were_narrowed;
}

bool
listeners_reach_others(void)
{
	return reach_others;
}

static Status
set_checked(Words *settings, const char *setting, const char *text, const Value *from)
{
	if (config_assign(setting, text, &config) != ST_OK)
		return status_prefix(ST_USAGE, "%s", from->origin);
	words_set(settings, setting, text);
	return ST_OK;
}

/*
 * Returns the numeric address of `host`, or NULL if this machine does not have it. As in Redis, a name stands for one
 * IPv4 address.
 */
static const char *
find_address(const char *host)
{
	struct addrinfo hints = { .ai_family = strchr(host, ':') != NULL ? AF_INET6 : AF_INET,
							  .ai_socktype = SOCK_STREAM,
							  .ai_flags = AI_PASSIVE };
	struct addrinfo *a;
	char digits[128];
	bool is_here;
	int fd;

	if (getaddrinfo(strcmp(host, "*") == 0 || strcmp(host, "::*") == 0 ? NULL : host, "0", &hints, &a) != 0)
		return NULL;
	fd = socket(a->ai_family, SOCK_STREAM, 0);
	is_here = fd >= 0 && bind(fd, a->ai_addr, a->ai_addrlen) == 0 &&
			  getnameinfo(a->ai_addr, a->ai_addrlen, digits, sizeof digits, NULL, 0, NI_NUMERICHOST) == 0;
	if (fd >= 0)
		(void) close(fd);
	freeaddrinfo(a);
	return is_here ? text_of("%s", digits) : NULL;
}

/*
 * Returns whether the kernel lacks the address family of `host` altogether. As in Redis, such an IPv6 address is
 * skipped.
 */
static bool
lacks_family_of(const char *host)
{
	int fd = socket(strchr(host, ':') != NULL ? AF_INET6 : AF_INET, SOCK_STREAM, 0);

	if (fd < 0)
		return errno == EAFNOSUPPORT || errno == EPROTONOSUPPORT;
	(void) close(fd);
	return false;
}

static bool
is_loopback(const char *address)
{
	return strncmp(address, "127.", 4) == 0 || strcmp(address, "::1") == 0;
}

/* Returns the loopback address that protected mode uses in place of a wildcard address, or NULL for other addresses. */
static const char *
loopback_part(const char *address)
{
	if (strcmp(address, "0.0.0.0") == 0)
		return "127.0.0.1";
	return strcmp(address, "::") == 0 ? find_address("::1") : NULL;
}

static Status
list_addresses(const char **list)
{
	const char *origin = options.bind.origin != NULL ? options.bind.origin : "bind";
	Words hosts = { 0 };

	if (conf_split(options.bind.text, &hosts) != ST_OK)
		return status_prefix(ST_USAGE, "%s", origin);
	for (int i = 0; i < hosts.n; i++) {
		bool is_optional = hosts.word[i][0] == '-';
		const char *address = find_address(hosts.word[i] + is_optional);

		if (address == NULL && !is_optional && !lacks_family_of(hosts.word[i]))
			return status_fail(ST_USAGE, "%s: this machine has no address \"%s\"", origin, hosts.word[i]);
		if (address != NULL && !is_loopback(address) && listeners_are_protected()) {
			address = loopback_part(address);
			were_narrowed = true;
		}
		if (address == NULL)
			continue;
		*list = text_of("%s%s%s", *list, **list != '\0' ? "," : "", address);
		reach_others |= !is_loopback(address);
	}
	if (**list == '\0' && hosts.n > 0 && listeners_are_protected())
		return status_fail(
			ST_USAGE, "%s: protected mode allows only loopback addresses: add 127.0.0.1, or set requirepass",
			origin);
	return ST_OK;
}

static Status
set_tls_file(Words *settings, const char *setting, const Value *file)
{
	if (access(file->text, R_OK) != 0)
		return status_fail_errno(ST_USAGE, "%s: cannot read \"%s\"", file->origin, file->text);
	return set_checked(settings, setting, absolute_path(file->text), file);
}

static Status
need_tls_file(const Value *file, const char *needed)
{
	return file->text[0] != '\0' ? ST_OK
								 : status_fail(ST_USAGE, "%s: TLS needs %s", options.tls_port.origin, needed);
}

Status
listeners_check(void)
{
	if (options.tls_port.number == 0)
		return options.port.number != 0 || options.socket.text[0] != '\0' ? ST_OK
																		  : status_fail(ST_USAGE, NOWHERE);
	if (options.tls_refusal != NULL)
		return status_fail(ST_BAD_SETTING, "%s", options.tls_refusal);
	if (options.tls_port.number == options.port.number)
		return status_fail(ST_USAGE, "%s: it equals port: set port 0, or another number",
						   options.tls_port.origin);
	KV_TRY(need_tls_file(&options.tls_cert, "tls-cert-file"));
	KV_TRY(need_tls_file(&options.tls_key, "tls-key-file"));
	return options.tls_auth_clients.number == NO
			   ? ST_OK
			   : need_tls_file(&options.tls_ca, "tls-ca-cert-file, or tls-auth-clients no");
}

static Status
translate_tls(Words *settings)
{
	KV_TRY(listeners_check());
	KV_TRY(set_checked(settings, "tls", "on", &options.tls_port));
	words_set(settings, "tls_redis_port", options.tls_port.text);
	words_set(settings, "tls_redis_certificate", options.tls_auth_clients.number == YES ? "on" : "off");
	words_set(settings, "tls_min_version", options.tls_min_version.text);
	KV_TRY(set_tls_file(settings, "tls_cert_file", &options.tls_cert));
	KV_TRY(set_tls_file(settings, "tls_key_file", &options.tls_key));
	if (options.tls_auth_clients.number != NO)
		KV_TRY(set_tls_file(settings, "tls_ca_file", &options.tls_ca));
	/* kvd runs with this setting, with which the mode of the key file only causes a warning. */
	config.redis_only = true;
	return tls_own_load() == ST_OK ? ST_OK : status_prefix(ST_USAGE, "%s", options.tls_port.origin);
}

/*
 * Adds the settings for unixsocket. A relative path stays relative if possible, because a socket's path has to be
 * short.
 */
static Status
translate_socket(Words *settings)
{
	const char *path = options.socket.text;
	mode_t mask = umask(0);
	unsigned mode = options.socket_mode.number != 0 ? (unsigned) options.socket_mode.number : 0777 & ~mask;

	(void) umask(mask);
	if (access(dirname(text_of("%s", path)), W_OK) != 0)
		return status_fail_errno(ST_USAGE, "%s: cannot make \"%s\"", options.socket.origin, path);
	words_set(settings, "unix_socket_mode", text_of("%04o", mode));
	KV_TRY(set_checked(settings, "unix_socket_group", options.socket_group.text, &options.socket_group));
	if (path[0] != '/')
		path = store_is_temporary() ? absolute_path(path) : text_of("../%s", path);
	return set_checked(settings, "unix_socket_redis", path, &options.socket);
}

Status
listeners_translate(Words *settings)
{
	const Value *port = options.port.number != 0 ? &options.port : &options.tls_port;
	const char *addresses = "";

	if (port->number != 0)
		KV_TRY(list_addresses(&addresses));
	if (options.socket.text[0] != '\0')
		KV_TRY(translate_socket(settings));
	else if (addresses[0] == '\0')
		return status_fail(ST_USAGE, NOWHERE);
	words_set(settings, "port", port->text);
	KV_TRY(set_checked(settings, "listen_addresses", addresses, &options.bind));
	return options.tls_port.number != 0 ? translate_tls(settings) : ST_OK;
}
