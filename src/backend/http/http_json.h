/*
 * http_json.h - members of the JSON objects that describe a node. Each function adds the comma that is needed.
 *
 * Pages such as /v1/status append their JSON straight to a buffer, without building a tree. These helpers spare them
 * the tracking of commas and the escaping of values. Names are not escaped, and the caller closes each bracket.
 */
#ifndef BACKEND_HTTP_JSON_H
#define BACKEND_HTTP_JSON_H

#include "http_client.h"

/* Append "name": with a comma before it if one is needed. The caller appends the value. */
KV_CHECK Status http_json_name(Buf *b, const char *name);
/* Append a member whose value is a string. NULL and the empty text become null. */
KV_CHECK Status http_json_text(Buf *b, const char *name, const char *text);
/* Append a member whose value is n, or null if `known` is false. */
KV_CHECK Status http_json_number(Buf *b, const char *name, bool known, uint64_t n);
KV_CHECK Status http_json_flag(Buf *b, const char *name, bool value);
/* Begin an array or object: as a member, or as the next element of an array. */
KV_CHECK Status http_json_open(Buf *b, const char *name, char bracket);
KV_CHECK Status http_json_element(Buf *b, char bracket);
KV_CHECK Status http_json_close(Buf *b, char bracket);

#endif
