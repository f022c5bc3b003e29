/*
 * fuzz_watch_page.c - what a server may send to a watch of libkv, and what a cursor file may hold. A page leaves the
 * cursor in order, and the text of a cursor is read back as it was written.
 */
#include "../unit/libkv/watch_pages.h"
#include "fuzz.h"
#include "watch.h"

static void
check_cursor(const Cursor *c)
{
	Buf text = { 0 }, again = { 0 };
	Cursor read;

	FUZZ_MUST(cursor_format(c, &text));
	FUZZ_MUST(cursor_parse(&read, (const char *) text.data, false));
	FUZZ_MUST(cursor_format(&read, &again));
	FUZZ_CHECK(slice_eq(slice_buf(&text), slice_buf(&again)));
	cursor_free(&read);
	buf_free(&text);
	buf_free(&again);
}

static void
touch(kv_bytes b)
{
	fuzz_touch(slice_of(b.data, b.len));
}

static void
read_page(Page *page)
{
	Buf memory = { 0 };
	bool advanced = false;
	Cursor c;

	while (page->changes_left > 0) {
		kv_change change;

		if (page_decode_events(page_take_change(page).items, &memory, &change) != ST_OK)
			continue;
		for (size_t i = 0; i < change.count; i++) {
			touch(change.events[i]->key);
			touch(change.events[i]->end);
			touch(change.events[i]->value);
			touch(change.events[i]->previous_value);
		}
	}
	FUZZ_MUST(cursor_parse(&c, "5,67:9,6d:7", false));
	FUZZ_MUST(cursor_advance(&c, 0, page, 8));
	(void) !cursor_finish_page(&c, 0, page, &advanced);
	check_cursor(&c);
	cursor_free(&c);
	buf_free(&memory);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	Buf text = { 0 };
	Cursor c;
	Page page;

	if (page_parse(slice_of(data, size), &page) == ST_OK)
		read_page(&page);
	FUZZ_MUST(buf_append(&text, data, size));
	FUZZ_MUST(buf_append(&text, "", 1));
	if (cursor_parse(&c, (const char *) text.data, false) == ST_OK)
		check_cursor(&c);
	cursor_free(&c);
	buf_free(&text);
	return 0;
}

void
fuzz_seeds(FuzzAdd add)
{
	static const char cursor[] = "16777328,0fa0:33554432,1f40:17";
	Buf page = { 0 };

	add(cursor, sizeof cursor - 1);
	made_page(&page, 20, 0);
	made_put(&page, 10, "a");
	made_change(&page, 12, 3);
	made_item(&page, PROTO_ITEM_DELETE, PROTO_ITEM_HAS_PREVIOUS, 12, "b", "");
	made_item(&page, PROTO_ITEM_PREVIOUS, PROTO_ITEM_HAS_ATTRIBUTES, 3, "", "old");
	made_item(&page, PROTO_ITEM_RANGE, 0, 13, "c", "d");
	add(page.data, page.len);
	made_piece(&page, (MadePiece){ "", "h", 20, PROTO_PIECE_HERE, 0, 0 });
	made_piece(&page, (MadePiece){ "h", "x", 15, PROTO_PIECE_HANDED_ON, 2, 3 });
	add(page.data, page.len);
	buf_free(&page);
}
