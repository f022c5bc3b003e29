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

#define HTTP_HEAD_MAX 16384 /* bytes */
#define HTTP_FIELDS_MAX 100

typedef enum HttpMethod { HTTP_GET, HTTP_HEAD, HTTP_POST, HTTP_PUT, HTTP_DELETE, HTTP_OTHER } HttpMethod;

/* Slices point into the head. A field that was not sent has data NULL. */
typedef struct HttpHead {
	HttpMethod method;
	Slice path, query; /* as they were sent: the target up to its first '?', and what is behind it */
	Slice host, origin, authorization, accept, content_type, if_match, if_none_match, last_event_id;
	uint64_t trace; /* the second half of the trace id in traceparent; 0: there is none */
	uint64_t body;  /* Content-Length; 0 without one */
	bool chunked;   /* a body comes, and only its end tells how long it is */
	bool expects_continue;
	bool partial;   /* Content-Range: the body is only a part of something */
	bool encoded;   /* Content-Encoding: the body is compressed */
	bool proxied;   /* a field says that a proxy has forwarded it */
	bool from_node; /* Connection says that another node of kvd sends it */
	bool old;       /* HTTP/1.0 */
	bool keep_alive;
} HttpHead;

/*
 * Where does the head that begins here end, behind its empty line? *end 0: not all of it has come. *looked: 0 for a new
 * head, then kept for it, so that no byte is looked at twice. BAD_REQUEST: it can't become a sound one.
 */
KV_CHECK Status http_head_end(Slice in, size_t *looked, size_t *end);
/* The whole head, with its empty line. BAD_REQUEST. */
KV_CHECK Status http_head_parse(Slice head, HttpHead *out);

const char *http_method_name(HttpMethod method);
/* Equal but for the case of ASCII letters? */
bool http_same_text(Slice a, Slice b);
bool http_same_word(Slice a, const char *b);
/* Does the line begin with the name of a field and a colon? */
bool http_is_field(Slice line);
/* Take the next element of a list off its front; blanks around it are left out. False: there is none. */
bool http_next_element(Slice *list, char separator, Slice *element);

#endif
