/*
 * http_json.c - members of the JSON objects that describe a node.
 *
 * Pages such as /v1/status append their JSON straight to a buffer, without building a tree. The buffer's last byte
 * tells whether a comma is needed, so callers keep no state. Values are escaped, but the names of members are not.
 */
#include "http_json.h"

#include "common/escape.h"

static const char *
comma(const Buf *b)
{
	return b->len == 0 || b->data[b->len - 1] == '[' || b->data[b->len - 1] == '{' ? "" : ",";
}

Status
http_json_name(Buf *b, const char *name)
{
	return buf_printf(b, "%s\"%s\":", comma(b), name);
}

Status
http_json_text(Buf *b, const char *name, const char *text)
{
	KV_TRY(http_json_name(b, name));
	return text == NULL || text[0] == '\0' ? buf_append(b, "null", 4) : escape_json(b, slice_str(text));
}

Status
http_json_number(Buf *b, const char *name, bool known, uint64_t n)
{
	KV_TRY(http_json_name(b, name));
	return known ? buf_printf(b, "%llu", (unsigned long long) n) : buf_append(b, "null", 4);
}

Status
http_json_flag(Buf *b, const char *name, bool value)
{
	KV_TRY(http_json_name(b, name));
	return buf_printf(b, "%s", value ? "true" : "false");
}

Status
http_json_open(Buf *b, const char *name, char bracket)
{
	KV_TRY(http_json_name(b, name));
	return buf_append(b, &bracket, 1);
}

Status
http_json_element(Buf *b, char bracket)
{
	return buf_printf(b, "%s%c", comma(b), bracket);
}

Status
http_json_close(Buf *b, char bracket)
{
	return buf_append(b, &bracket, 1);
}
