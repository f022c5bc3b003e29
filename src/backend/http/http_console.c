/*
 * http_console.c - GET /: the console for browsers, and example commands for other clients.
 *
 * The *console* is kvd's web interface, which is compiled into the server (console_page.h). A client such as curl has
 * no use for HTML, so it gets example commands as plain text.
 */
#include <stdio.h>

#include "common/config.h"
#include "console_page.h"
#include "http_client.h"
#include "ipc/nodestate.h"

/*
 * Serve the console as one answer, because each further file would take another connection. The Content-Security-Policy
 * has the digests of the page's script and style, so a browser runs and loads nothing else, whatever a key or a value
 * contains.
 */
static Status
serve_page(HttpClient *k, const HttpHead *h, HttpAnswer *a)
{
	static char fields[2048];

	if (fields[0] == '\0')
		snprintf(
			fields, sizeof fields,
			"ETag: %s\r\nVary: Accept\r\nContent-Security-Policy: %s\r\nReferrer-Policy: no-referrer\r\n",
			console_page_tag, console_page_policy);
	a->fields = fields;
	a->cache = "no-cache";
	if (slice_eq(h->if_none_match, slice_str(console_page_tag))) {
		a->code = 304;
		a->type = NULL;
		return ST_OK;
	}
	a->type = "text/html; charset=utf-8";
	return buf_append(&k->body, console_page, console_page_len);
}

/*
 * Write this node's address for example commands: the Host header if it is safe in a shell, otherwise localhost:PORT.
 */
static void
name_us(const HttpHead *h, char out[280])
{
	static const char plain[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_:";
	bool good = h->host.len > 0 && h->host.len < 256;

	for (size_t i = 0; good && i < h->host.len; i++)
		good = strchr(plain, h->host.data[i]) != NULL;
	if (good)
		snprintf(out, 280, "%.*s", (int) h->host.len, (const char *) h->host.data);
	else
		snprintf(out, 280, "localhost:%u", nodestate()->port);
}

static Status
serve_plain_text(HttpClient *k, const HttpHead *h, HttpAnswer *a)
{
	static const struct {
		const char *command, *path, *behind;
	} examples[] = {
		{ "curl -L -X PUT --data-binary world ", "/v1/kv/hello", "" },
		{ "curl -L ", "/v1/kv/hello", "" },
		{ "curl -L '", "/v1/scan?limit=10", "'" },
		{ "curl ", "/v1/status", "    # this node and its cluster" },
		{ "curl ", "/metrics", "      # for Prometheus" },
	};
	bool plain = !identity()->tls;
	char us[280];

	a->fields = "Vary: Accept\r\n";
	name_us(h, us);
	KV_TRY(buf_printf(&k->body, "kvd %s, node %s. In a browser, http%s://%s/ shows its state.\n\n",
					  KVD_VERSION, config.node_name, plain ? "" : "s", us));
	for (size_t i = 0; i < sizeof examples / sizeof *examples; i++)
		KV_TRY(buf_printf(&k->body, "  %s%s%s%s%s\n", examples[i].command, plain ? "" : "https://", us,
						  examples[i].path, examples[i].behind));
	return ST_OK;
}

Status
http_console(HttpClient *k, const HttpHead *h, HttpAnswer *a)
{
	return http_accepts(h->accept, "text/html", "") > 0 ? serve_page(k, h, a) : serve_plain_text(k, h, a);
}
