/*
 * address.c - where the options and the environment say that the server is.
 *
 * A user of kvctl names the server by a URI (-u), by host and port (-h, -p), or by its data directory (-D). The client
 * library takes a URI, so this file makes one, and refuses options that contradict each other. -h overrides only
 * KVD_HOST, and -p only the port, so an option and a variable can be combined. With -D the address comes from the
 * server's pid file. A server that is starting has no port there yet, so kvctl waits for it.
 */
#include <time.h>
#include <unistd.h>

#include "common/address_secret.h"
#include "common/environment.h"
#include "kvctl.h"
#include "port/clock.h"
#include "port/net_unix.h"

#define DIR_POLL_MS 20
#define COMMAND_WORD_MAX 32

/* One host of a list: NAME, NAME:PORT, [IPV6]:PORT or IPV6. */
typedef struct HostText {
	/* The host and its port, which are not terminated by a NUL. `port` is NULL if the host has none. */
	const char *name, *port;
	size_t name_len, port_len;
	/* True for an IPv6 address that still needs brackets. */
	bool brackets;
} HostText;

static HostText
host_split(const char *text, size_t len)
{
	HostText h = { .name = text, .name_len = len };
	const char *colon = memchr(text, ':', len);
	const char *close = text[0] == '[' ? memchr(text, ']', len) : NULL;

	if (close != NULL)
		colon = close + 1 < text + len ? close + 1 : NULL;
	else if (colon != NULL && memchr(colon + 1, ':', (size_t) (text + len - colon - 1)) != NULL) {
		h.brackets = true;
		colon = NULL;
	}
	if (colon != NULL) {
		h.name_len = (size_t) (colon - text);
		h.port = colon + 1;
		h.port_len = len - h.name_len - 1;
	}
	return h;
}

/*
 * Builds a kv:// URI from a list of hosts. `port` may be NULL. It applies to the hosts without a port, or to all if
 * `replace` is set. Sets *used if it applied to at least one.
 */
static Status
address_uri(const char *hosts, const char *port, bool replace, bool *used, char *out, size_t size)
{
	size_t at = (size_t) snprintf(out, size, "kv://");

	*used = false;
	for (const char *text = hosts;; text++) {
		size_t len = strcspn(text, ",");
		HostText h = host_split(text, len);

		if (port != NULL && (h.port == NULL || replace)) {
			*used = true;
			h.port = port;
			h.port_len = strlen(port);
		}
		at += (size_t) snprintf(out + at, size - at, "%s%.*s%s%s%.*s%s", h.brackets ? "[" : "",
								(int) h.name_len, h.name, h.brackets ? "]" : "", h.port != NULL ? ":" : "",
								(int) h.port_len, h.port != NULL ? h.port : "", text[len] == ',' ? "," : "/");
		if (at >= size)
			return status_fail(ST_USAGE, "the address is too long");
		text += len;
		if (*text == '\0')
			break;
	}
	return ST_OK;
}

static Status
socket_uri(const char *path, char *out, size_t size)
{
	size_t at = (size_t) snprintf(out, size, "kv://");

	for (; *path != '\0' && at < size; path++)
		at +=
			(size_t) snprintf(out + at, size - at, strchr("/%:,@?", *path) != NULL ? "%%%02X" : "%c", *path);
	return at < size ? ST_OK : status_fail(ST_USAGE, "the address is too long");
}

/*
 * Waits until the pid file of the server in -D has a port, which is known only a moment after the server has its lock.
 */
static Status
await_port(const Ctl *ctl, PidFile *p)
{
	uint64_t wait_ms = ctl->timeout_ms > 0 ? ctl->timeout_ms : CTL_TIMEOUT_MS;
	uint64_t deadline = clock_mono_ns() + wait_ms * 1000000;
	struct timespec pause = { 0, DIR_POLL_MS * 1000000L };

	while (pidfile_read(ctl->dir, p) == ST_OK) {
		if (p->port != 0 || net_unix_is_path(p->listen))
			return ST_OK;
		if (ctl_interrupted || clock_mono_ns() >= deadline)
			return status_fail(ST_CANNOT_CONNECT, "the server in \"%s\" has no port yet", ctl->dir);
		nanosleep(&pause, NULL);
	}
	return ST_CANNOT_CONNECT;
}

/* Builds the URI of the Unix socket in a pid file. A relative path there starts from the data directory. */
static Status
directory_socket_uri(const char *dir, const PidFile *p, char *out, size_t size)
{
	char path[CTL_PATH_MAX + sizeof p->listen + 2];

	if (p->listen[0] == '/')
		return socket_uri(p->listen, out, size);
	(void) snprintf(path, sizeof path, "%s%s%s", net_unix_is_path(dir) ? "" : "./", dir, p->listen + 1);
	return socket_uri(path, out, size);
}

/* The URI turns TLS off, because nothing has to be encrypted within this machine, whatever the environment says. */
Status
address_of_directory(const Ctl *ctl, const PidFile *p, char *out, size_t size)
{
	char server[CTL_PATH_MAX];

	if (net_unix_is_path(p->listen))
		KV_TRY(directory_socket_uri(ctl->dir, p, server, sizeof server));
	else
		(void) snprintf(server, sizeof server, strchr(p->listen, ':') != NULL ? "kv://[%s]:%d" : "kv://%s:%d",
						p->listen, p->port);
	if ((size_t) snprintf(out, size, "%s/?sslmode=disable", server) >= size)
		return status_fail(ST_USAGE, "the address is too long");
	return ST_OK;
}

static Status
check_variable(const char *name)
{
	const char *value = environment_value(name);

	return value == NULL || value[0] != '\0'
			   ? ST_OK
			   : status_fail(ST_USAGE, "%s is empty; give it a value, or unset it", name);
}

/*
 * Refuses an empty variable where it counts. A default would take its place: another server, no login, or no
 * encryption.
 */
static Status
check_variables(const Ctl *ctl)
{
	if (ctl->uri == NULL && ctl->host == NULL && ctl->dir == NULL)
		KV_TRY(check_variable("KVD_HOST"));
	if (ctl->uri == NULL && ctl->port == NULL && (ctl->dir == NULL || ctl->host != NULL))
		KV_TRY(check_variable("KVD_PORT"));
	if (ctl_uses_key(ctl))
		return ST_OK;
	if (ctl->uri == NULL || strchr(ctl->uri, '@') == NULL)
		KV_TRY(check_variable("KVD_USER"));
	return check_variable("KVD_SSLMODE");
}

Status
address_of(const Ctl *ctl, char *out, size_t size)
{
	const char *host = ctl->host;
	const char *port = ctl->port != NULL ? ctl->port : environment_value("KVD_PORT");
	PidFile p;
	bool used;
	int n = 0;

	out[0] = '\0';
	if (ctl->uri != NULL && (ctl->host != NULL || ctl->port != NULL))
		return status_fail(ST_USAGE, "-u names the server already: leave out -h and -p");
	KV_TRY(check_variables(ctl));
	if (ctl->dir != NULL && !ctl_uses_key(ctl) && access(ctl->dir, F_OK) != 0)
		return status_fail(ST_USAGE, "there is no data directory \"%s\": correct -D, or leave it out",
						   ctl->dir);
	if (ctl->host != NULL || ctl->port != NULL) {
		/* With -D the server is on this machine, so KVD_HOST does not apply. */
		if (host == NULL && ctl->dir == NULL)
			host = environment_value("KVD_HOST");
		if (host == NULL)
			host = "127.0.0.1";
		if (net_unix_is_path(host))
			return socket_uri(host, out, size);
		if (strstr(host, "://") != NULL || (port != NULL && address_has_secret(port)))
			return status_fail(ST_USAGE, "-h and KVD_HOST take hosts, and -p a number: give a URI with -u");
		KV_TRY(address_uri(host, port, ctl->host == NULL, &used, out, size));
		if (ctl->port != NULL && !used)
			return status_fail(ST_USAGE, "the port is given twice: -h %s and -p %s", host, ctl->port);
		return ST_OK;
	}
	if (ctl->uri != NULL)
		n = snprintf(out, size, "%s", ctl->uri);
	else if (ctl->dir != NULL) {
		KV_TRY(await_port(ctl, &p));
		return address_of_directory(ctl, &p, out, size);
	}
	return n < 0 || (size_t) n >= size ? status_fail(ST_USAGE, "the address is too long") : ST_OK;
}

const char *
address_hint(const Ctl *ctl)
{
	static const struct {
		const char *state, *hint;
	} states[] = {
		{ "starting", "it is starting: try again in a moment, or with a longer --timeout" },
		{ "stopping", "it is stopping" },
		{ "waiting", "the node waits until it belongs to a cluster: kvctl doctor says what is missing" },
		{ "ready", "its process is running; if it is in a container, name its address with -h HOST" },
	};
	PidFile p;

	if (ctl->dir == NULL || ctl->uri != NULL || ctl->host != NULL || ctl->port != NULL ||
		pidfile_read(ctl->dir, &p) != ST_OK)
		return NULL;
	if (p.elsewhere)
		return "it runs in another container: name its address with -h HOST -p PORT";
	for (size_t i = 0; i < sizeof states / sizeof states[0]; i++)
		if (strcmp(states[i].state, p.state) == 0)
			return states[i].hint;
	return "";
}

static Status
put_option(Buf *out, const char *name, const char *value)
{
	char shown[CTL_PATH_MAX];

	if (value == NULL || value[0] == '\0')
		return ST_OK;
	KV_TRY(buf_printf(out, " %s ", name));
	return words_put_for_sh(out, address_shown(value, shown, sizeof shown));
}

static Status
put_options(Buf *out, const Ctl *ctl)
{
	KV_TRY(put_option(out, "-u", ctl->uri));
	KV_TRY(put_option(out, "-h", ctl->host));
	KV_TRY(put_option(out, "-p", ctl->port));
	KV_TRY(put_option(out, "-D", ctl->dir));
	return buf_append(out, "", 1);
}

const char *
address_options(const Ctl *ctl)
{
	static char text[CTL_PATH_MAX];
	Buf options = { 0 };
	bool is_whole;

	if (ctl_is_interactive(ctl))
		return "";
	is_whole = put_options(&options, ctl) == ST_OK && options.len <= sizeof text;
	if (is_whole)
		memcpy(text, options.data, options.len);
	buf_free(&options);
	/* Without any option, the command would go to the default server. */
	return is_whole ? text : " -u URI";
}

/* Does a command that asks a server begin at `rest`, which follows "kvctl "? An option there names a server already. */
static bool
asks_default_server(const char *rest)
{
	char word[COMMAND_WORD_MAX];

	(void) snprintf(word, sizeof word, "%.*s", (int) strcspn(rest, " ,.\n"), rest);
	return command_find(word) != NULL && !words_contain("setup start stop restart reload status trial", word);
}

const char *
address_aimed(const Ctl *ctl, const char *text)
{
	static Buf aimed;
	const char *options = output_is_table(&ctl->out) ? address_options(ctl) : "", *rest = text;
	const size_t name_len = strlen("kvctl");
	Status st = ST_OK;

	buf_clear(&aimed);
	for (const char *at; st == ST_OK && (at = strstr(rest, "kvctl ")) != NULL; rest = at + name_len)
		st = buf_printf(&aimed, "%.*skvctl%s", (int) (at - rest), rest,
						asks_default_server(at + name_len + 1) ? options : "");
	if (st == ST_OK)
		st = buf_append(&aimed, rest, strlen(rest) + 1);
	return st == ST_OK ? (const char *) aimed.data : text;
}
