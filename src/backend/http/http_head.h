/*
 * http_head.h - parses the *head* of an HTTP/1.1 request: its request line and header fields. It does no I/O.
 *
 * If a proxy and this server read the same bytes differently, a request could be smuggled past the proxy. So the parser
 * is strict. It also refuses forms that RFC 9112 lets a server tolerate, such as a line that ends without CR, or a
 * repeated Content-Length. The result points into the input, and has only the fields that kvd uses.
 */
#ifndef BACKEND_HTTP_HEAD_H
#define BACKEND_HTTP_HEAD_H

#include <stdbool.h>
#include <stdint.h>

#include "common/bytes.h"
#include "common/status.h"

/* The most bytes that a request line and its header fields may have together. */
#define HTTP_HEAD_MAX 16384
#define HTTP_FIELDS_MAX 100

typedef enum HttpMethod { HTTP_GET, HTTP_HEAD, HTTP_POST, HTTP_PUT, HTTP_DELETE, HTTP_OTHER } HttpMethod;

/* A parsed request line with its header fields. The slices point into the input. An absent field has data NULL. */
typedef struct HttpHead {
	HttpMethod method;
	/* The request target before and after its first '?', not decoded. */
	Slice path, query;
	Slice host, origin, authorization, accept, content_type, if_match, if_none_match, last_event_id;
	/* The second half of the trace id in the header traceparent, or 0 if there is none. */
	uint64_t trace;
	/* The Content-Length, or 0 if that header is absent. */
	uint64_t body;
	/* The body comes in chunks, so its length is not known in advance. */
	bool chunked;
	bool expects_continue;
	/* The request has Content-Range, so its body is only a part of a value. */
	bool partial;
	/* Content-Encoding says that the body is encoded, for example compressed. */
	bool encoded;
	/* A header says that a proxy has forwarded the request. */
	bool proxied;
	/* A browser has sent the request: it has Sec-Fetch-Dest, or the console's X-Requested-With. */
	bool from_browser;
	/* The header Connection says that the sender is another kvd node. */
	bool from_node;
	/* The request uses HTTP/1.0. */
	bool old;
	bool keep_alive;
} HttpHead;

/*
 * Find the empty line that ends the header fields at the start of `in`. *end is the offset after that line, or 0 if it
 * has not arrived. Set *searched to 0 for a new request and keep it between calls, so that no byte is searched twice.
 * Returns BAD_REQUEST if the bytes are malformed or too many.
 */
KV_CHECK Status http_head_end(Slice in, size_t *searched, size_t *end);
/*
 * Parse a request line and its header fields, including the final empty line. Returns BAD_REQUEST if they are invalid.
 */
KV_CHECK Status http_head_parse(Slice head, HttpHead *out);

const char *http_method_name(HttpMethod method);
/* Are the texts equal, ignoring the case of ASCII letters? */
bool http_same_text(Slice a, Slice b);
bool http_same_word(Slice a, const char *b);
/* Does the line begin with the name of a field and a colon? */
bool http_is_field(Slice line);
/* Take the next element off the front of a list, without the blanks around it. Returns false if the list is empty. */
bool http_next_element(Slice *list, char separator, Slice *element);

#endif
