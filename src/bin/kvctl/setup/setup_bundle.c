/*
 * setup_bundle.c - reads and writes the bundle of a node (setup.h; doc/dev/formats.md has its format). kvctl.
 *
 * kvctl setup prepares a whole cluster on the operator's machine. A *bundle* is one text file with all that a node
 * needs: its address, key, certificates, the cluster's secret and its settings. People copy it to the node, even
 * through a terminal, so it ends with a checksum.
 */
#include <stdlib.h>
#include <strings.h>

#include "common/sha256.h"
#include "port/fs.h"
#include "setup.h"

#define FIRST_WORDS "kvd bundle "
#define FIRST_LINE FIRST_WORDS "1\n"
#define LAST_HEADING "\n[sha256]\n"
#define FILE_MAX ((size_t) 1 << 20)
#define DEFAULT_PORT 7400
#define PEER_PORT_OFFSET 1000
#define HOST_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.:"

const char *const bundle_part_names[BUNDLE_PARTS] = { "name",           "address",  "joins",    "others",
													  "admin.password", "node.key", "node.pem", "ca.pem",
													  "cluster.secret", "kvd.conf" };

/* ---- addresses and files */

static const char *
take_port(const char *at, char before, unsigned *port)
{
	size_t digits = *at == before ? strspn(at + 1, "0123456789") : 0;

	if (digits == 0 || digits > 5)
		return at;
	*port = (unsigned) strtoul(at + 1, NULL, 10);
	return at + 1 + digits;
}

Status
setup_parse_address(const char *text, SetupAddress *out)
{
	bool has_brackets = text[0] == '[', is_ipv6 = strchr(text, ':') != strrchr(text, ':');
	const char *host = text + has_brackets, *rest;
	size_t len = strcspn(host, is_ipv6 ? "]" : ":");

	out->port = DEFAULT_PORT;
	rest = take_port(host + len + (has_brackets && host[len] == ']'), ':', &out->port);
	out->peer_port = out->port + PEER_PORT_OFFSET;
	rest = take_port(rest, '/', &out->peer_port);
	len -= len > 0 && host[len - 1] == '.';
	if (len == 0 || len > SETUP_HOST_MAX || strspn(host, HOST_CHARACTERS) < len || *rest != '\0' ||
		out->port == 0 || out->port > UINT16_MAX || out->peer_port == 0 || out->peer_port > UINT16_MAX ||
		out->port == out->peer_port)
		return status_fail(
			ST_USAGE, "\"%s\" is not HOST, HOST:PORT or HOST:PORT/PEER_PORT; put spaces between the machines",
			text);
	(void) snprintf(out->host, sizeof out->host, "%.*s", (int) len, host);
	(void) snprintf(out->shown, sizeof out->shown, is_ipv6 ? "[%.*s]" : "%.*s", (int) len, host);
	return ST_OK;
}

bool
setup_is_loopback(const SetupAddress *at)
{
	return strncmp(at->host, "127.", 4) == 0 || strcmp(at->host, "::1") == 0 ||
		   strcasecmp(at->host, "localhost") == 0;
}

void
setup_trim_lines(Buf *text)
{
	size_t len = 0;

	for (size_t i = 0; i <= text->len; i++) {
		bool ends_line = i == text->len || text->data[i] == '\n';

		while (ends_line && len > 0 && (text->data[len - 1] == ' ' || text->data[len - 1] == '\t'))
			len--;
		if (i < text->len)
			text->data[len++] = text->data[i];
	}
	if (len < text->len)
		text->data[len] = '\0';
	text->len = len;
}

/* Returns the path dir/name. A path that is too long becomes empty, and so names no file. */
SetupPath
setup_path(const char *dir, const char *name)
{
	SetupPath path;

	if ((size_t) snprintf(path.text, sizeof path.text, "%s/%s", dir, name) >= sizeof path.text)
		path.text[0] = '\0';
	return path;
}

static Status
set_text(Buf *out, const char *text, size_t len)
{
	buf_clear(out);
	KV_TRY(buf_reserve(out, len + 1));
	for (size_t i = 0; i < len; i++)
		if (text[i] != '\r')
			out->data[out->len++] = (uint8_t) text[i];
	out->data[out->len] = '\0';
	return ST_OK;
}

Status
setup_read_file(const char *path, Buf *out)
{
	size_t len;
	char *text;
	Status st;

	KV_TRY(fs_read_text(path, FILE_MAX, &text, &len));
	st = set_text(out, text, len);
	free(text);
	return st;
}

Status
setup_write_file(const char *dir, const char *name, Slice text)
{
	return fs_replace_file(setup_path(dir, name).text, text.data, text.len);
}

/* ---- bundles */

static void
checksum(const void *text, size_t len, char digits[2 * SHA256_SIZE + 1])
{
	uint8_t sum[SHA256_SIZE];
	Sha256 h;

	sha256_begin(&h);
	sha256_add(&h, text, len);
	sha256_end(&h, sum);
	for (size_t i = 0; i < sizeof sum; i++)
		(void) snprintf(digits + 2 * i, 3, "%02x", sum[i]);
}

static Status
encode(const Bundle *b, Buf *out)
{
	char digits[2 * SHA256_SIZE + 1];

	KV_TRY(buf_append_slice(out, slice_str(FIRST_LINE)));
	for (int i = 0; i < BUNDLE_PARTS; i++) {
		KV_TRY(buf_printf(out, "\n[%s]\n", bundle_part_names[i]));
		KV_TRY(buf_append_slice(out, slice_buf(&b->part[i])));
	}
	checksum(out->data, out->len, digits);
	return buf_printf(out, LAST_HEADING "%s\n", digits);
}

Status
bundle_write(const char *path, const Bundle *b)
{
	Buf text = { 0 };
	Status st = encode(b, &text);

	if (st == ST_OK)
		st = fs_replace_file(path, text.data, text.len);
	buf_free(&text);
	return st;
}

static Status
decode(const char *path, const char *text, Bundle *b)
{
	const char *end = strstr(text, LAST_HEADING);
	char digits[2 * SHA256_SIZE + 1], heading[32];

	text += strspn(text, " \t\n");
	if (strncmp(text, FIRST_WORDS, strlen(FIRST_WORDS)) != 0)
		return status_fail(
			ST_USAGE, "%s is not a bundle: name a file such as n1.bundle, which kvctl setup new has written",
			path);
	if (strtoul(text + strlen(FIRST_WORDS), NULL, 10) > 1)
		return status_fail(ST_USAGE, "%s is of a newer release of kvd: install that release here", path);
	if (end == NULL)
		return status_fail(ST_USAGE, "%s is cut short: copy it again", path);
	checksum(text, (size_t) (end - text), digits);
	if (strncmp(end + strlen(LAST_HEADING), digits, strlen(digits)) != 0)
		return status_fail(ST_USAGE,
						   "%s is damaged or was edited, since its checksum is wrong: copy it again", path);
	for (int i = BUNDLE_PARTS - 1; i >= 0; i--) {
		size_t len = (size_t) snprintf(heading, sizeof heading, "\n[%s]\n", bundle_part_names[i]);
		const char *at = strstr(text, heading);

		if (at == NULL || at + len > end)
			return status_fail(ST_USAGE, "%s lacks the part %s", path, bundle_part_names[i]);
		KV_TRY(set_text(&b->part[i], at + len, (size_t) (end - at) - len));
		end = at;
	}
	return ST_OK;
}

Status
bundle_read(const char *path, Bundle *b)
{
	Buf text = { 0 };
	Status st = setup_read_file(path, &text);

	if (st == ST_OK && text.data != NULL && decode(path, (const char *) text.data, b) != ST_OK) {
		/* A copy from a terminal may have blanks around its lines. */
		setup_trim_lines(&text);
		st = decode(path, (const char *) text.data, b);
	}
	buf_free(&text);
	return st;
}

void
bundle_free(Bundle *b)
{
	for (int i = 0; i < BUNDLE_PARTS; i++)
		buf_free(&b->part[i]);
}

bool
bundle_is_for_standby(const Bundle *b)
{
	Slice joins = slice_buf(&b->part[BUNDLE_JOINS]), option = slice_str(BUNDLE_STANDBY);

	return joins.len > option.len && slice_eq(slice_after(joins, joins.len - option.len), option);
}
