/*
 * json_layout.c - prints a JSON value on several lines, as the options of JSON.GET ask (types/json_value.h). Pure.
 */
#include "types/json_value.h"

static Status
begin_line(const JsonLayout *layout, size_t level, JsonBudget *budget, Buf *out)
{
	KV_TRY(json_append(budget, out, layout->newline));
	for (size_t i = 0; i < level && layout->indent.len > 0; i++)
		KV_TRY(json_append(budget, out, layout->indent));
	return ST_OK;
}

Status
json_lay_out(Slice value, const JsonLayout *layout, JsonBudget *budget, Buf *out)
{
	size_t level = 0;

	while (value.len > 0) {
		uint8_t c = value.data[0];
		bool opens = c == '[' || c == '{', closes = c == ']' || c == '}';
		/* An empty array or object stays on its line. */
		bool is_empty = opens && value.len > 1 && (value.data[1] == ']' || value.data[1] == '}');
		size_t len =
			opens || closes || c == ',' || c == ':' ? 1 + (size_t) is_empty : json_first_value(value).len;

		if (closes && level > 0)
			KV_TRY(begin_line(layout, --level, budget, out));
		KV_TRY(json_append(budget, out, slice_of(value.data, len)));
		level += opens && !is_empty;
		if (c == ',' || (opens && !is_empty))
			KV_TRY(begin_line(layout, level, budget, out));
		else if (c == ':')
			KV_TRY(json_append(budget, out, layout->space));
		value = slice_after(value, len);
	}
	return ST_OK;
}
