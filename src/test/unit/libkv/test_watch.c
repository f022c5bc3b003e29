/*
 * test_watch.c - a watch against servers that break off, fall silent, have no history, or belong to another cluster.
 */
#include <poll.h>

#include "common/crc32c.h"
#include "fake_server.h"
#include "watch_pages.h"

#define PATIENT_MS 60000
#define PATIENT "?timeout=60s"

static Fake one, two;
static _Atomic uint64_t asked_cursor; /* of the last WATCH */
static _Atomic uint32_t asked_flags;
static _Atomic bool may_go_on;

static bool
take_watch(Fake *f, int fd, ProtoHeader *h)
{
	f->cluster += f->cluster == 0;
	if (!fake_hello(f, fd) || !fake_request(f, fd, h) || h->type != PROTO_WATCH)
		return false;
	asked_flags = get_u32(f->last.data);
	asked_cursor = get_u64(f->last.data + 16);
	return true;
}

/* Frees the page. */
static void
send_page(int fd, const ProtoHeader *h, Buf *page)
{
	uint8_t *frame = made_grow(page, PROTO_HEADER_SIZE) + PROTO_HEADER_SIZE - page->len;
	size_t len = page->len - PROTO_HEADER_SIZE;

	memmove(frame + PROTO_HEADER_SIZE, frame, len);
	proto_finish(page, 0, h->id, PROTO_WATCH | PROTO_ANSWER, 0);
	frame[13] = PROTO_FRAME_MORE;
	put_u32(frame + 4, crc32c(0, frame + 8, len + 8));
	(void) fake_write(fd, frame, page->len);
	buf_free(page);
}

static void
send_progress(int fd, const ProtoHeader *h, uint64_t cursor)
{
	Buf page = { 0 };

	made_page(&page, cursor, 0);
	send_page(fd, h, &page);
}

static void
send_put(int fd, const ProtoHeader *h, uint64_t revision)
{
	Buf page = { 0 };

	made_page(&page, revision + 1, 0);
	made_put(&page, revision, "k");
	send_page(fd, h, &page);
}

static void
stay_silent(Fake *f, int fd)
{
	ProtoHeader h;

	(void) fake_request(f, fd, &h);
}

static int
open_watch(const Fake *second, const char *uri_options, kv_watch_options o, kv_watch **w)
{
	kv_client *c;
	int code;

	assert_int_equal(kv_open(&c, fake_uri(&one, second, uri_options), NULL), KV_OK);
	code = kv_watch_open(c, &o, w);
	kv_close(c); /* the watch does not need it */
	return code;
}

static const kv_change *
next(kv_watch *w, uint64_t revision, size_t count)
{
	const kv_change *change;

	assert_int_equal(kv_watch_next(w, PATIENT_MS, &change), KV_OK);
	assert_int_equal(change->revision, revision);
	assert_int_equal(change->count, count);
	return change;
}

static void
assert_bytes(kv_bytes b, const char *text)
{
	assert_true(slice_eq(slice_of(b.data, b.len), slice_str(text)));
}

/* The first connection breaks inside the change 300. */
static void
serve_fragments(Fake *f, int fd, int n)
{
	Buf page = { 0 };
	ProtoHeader h;

	if (!take_watch(f, fd, &h))
		return;
	made_page(&page, 250, PROTO_PAGE_FRAGMENT);
	if (n == 0) {
		made_put(&page, 100, "a");
		made_put(&page, 200, "b");
	}
	made_change(&page, 300, 1);
	made_item(&page, PROTO_ITEM_PUT, PROTO_ITEM_HAS_PREVIOUS | PROTO_ITEM_HAS_ATTRIBUTES, 300, "c", "new");
	send_page(fd, &h, &page);
	if (n == 0)
		return;
	made_page(&page, 250, PROTO_PAGE_FRAGMENT);
	send_page(fd, &h, &page);
	made_page(&page, 350, PROTO_PAGE_FRAGMENT);
	made_change(&page, 300, 2);
	made_item(&page, PROTO_ITEM_PREVIOUS, 0, 7, "", "old");
	made_item(&page, PROTO_ITEM_RANGE, 0, 301, "d", "e");
	made_put(&page, 400, "f");
	send_page(fd, &h, &page);
	made_page(&page, 450, PROTO_PAGE_FRAGMENT);
	made_put(&page, 500, "g");
	send_page(fd, &h, &page);
	send_progress(fd, &h, 600);
	stay_silent(f, fd);
}

static void
changes_are_whole_and_come_once(void **state)
{
	const kv_change *change;
	kv_watch *w;

	(void) state;
	fake_start(&one, serve_fragments);
	assert_int_equal(open_watch(NULL, PATIENT, (kv_watch_options){ .cursor = "50" }, &w), KV_OK);
	assert_string_equal(kv_watch_cursor(w), "50");
	assert_bytes(next(w, 100, 1)->events[0]->key, "a");
	assert_string_equal(kv_watch_cursor(w),
						"101"); /* not the page's, which lies after a change that we lack */
	(void) next(w, 200, 1);
	change = next(w, 300, 2);
	assert_int_equal(asked_cursor, 250);
	assert_bytes(change->events[0]->value, "new");
	assert_bytes(change->events[0]->previous_value, "old");
	assert_int_equal(change->events[0]->previous_version, 7);
	assert_int_equal(change->events[1]->kind, KV_EVENT_DELETE_RANGE);
	assert_bytes(change->events[1]->end, "e");
	assert_string_equal(kv_watch_cursor(w), "301");
	assert_bytes(next(w, 400, 1)->events[0]->key, "f");
	assert_bytes(next(w, 500, 1)->events[0]->key, "g");
	assert_int_equal(kv_watch_next(w, 0, &change), KV_TIMEOUT);
	assert_string_equal(kv_watch_cursor(w), "600");
	kv_watch_close(w);
	fake_stop(&one);
}

/* The first connection breaks inside the initial change, the second one after it. */
static void
serve_initial(Fake *f, int fd, int n)
{
	Buf page = { 0 };
	ProtoHeader h;

	if (!take_watch(f, fd, &h))
		return;
	if (n == 2) {
		send_put(fd, &h, 300);
		stay_silent(f, fd);
		return;
	}
	made_page(&page, n == 0 ? 100 : 200, PROTO_PAGE_INITIAL | (n == 0 ? PROTO_PAGE_FRAGMENT : 0));
	if (n == 0)
		made_put(&page, 99, "deleted since");
	if ((asked_flags & PROTO_WATCH_INITIAL) != 0 && asked_cursor == 0)
		send_page(fd, &h, &page);
	if (n == 0)
		send_progress(fd, &h, 100);
	buf_free(&page);
}

static void
the_initial_change_begins_again_until_it_is_whole(void **state)
{
	kv_watch *w;

	(void) state;
	fake_start(&one, serve_initial);
	assert_int_equal(open_watch(NULL, PATIENT, (kv_watch_options){ .flags = KV_WATCH_INITIAL }, &w), KV_OK);
	assert_string_equal(kv_watch_cursor(w), "");
	assert_true(next(w, 199, 0)->initial);
	assert_string_equal(kv_watch_cursor(w), "200");
	assert_false(next(w, 300, 1)->initial);
	assert_int_equal(asked_flags & PROTO_WATCH_INITIAL, 0);
	assert_int_equal(asked_cursor, 200);
	kv_watch_close(w);
	fake_stop(&one);
}

/* It says so only after an empty page. */
static void
serve_too_old(Fake *f, int fd, int n)
{
	ProtoHeader h;

	(void) n;
	if (!take_watch(f, fd, &h))
		return;
	send_progress(fd, &h, asked_cursor);
	(void) fake_error(fd, &h, ST_SNAPSHOT_GONE, 1000, "too old here");
}

static void
serve_one_put(Fake *f, int fd, int n)
{
	ProtoHeader h;

	(void) n;
	if (!take_watch(f, fd, &h))
		return;
	send_put(fd, &h, asked_cursor + 10);
	stay_silent(f, fd);
}

static void
a_cursor_is_too_old_only_if_all_hosts_say_so(void **state)
{
	const kv_change *change;
	kv_watch *w;

	(void) state;
	fake_start(&one, serve_too_old);
	fake_start(&two, serve_one_put);
	assert_int_equal(open_watch(&two, PATIENT, (kv_watch_options){ .cursor = "50" }, &w), KV_OK);
	(void) next(w, 60, 1);
	kv_watch_close(w);
	fake_stop(&two);

	fake_start(&two, serve_too_old);
	assert_int_equal(open_watch(&two, PATIENT, (kv_watch_options){ .cursor = "50" }, &w), KV_OK);
	for (int i = 0; i < 2; i++) {
		assert_int_equal(kv_watch_next(w, PATIENT_MS, &change), KV_SNAPSHOT_GONE);
		assert_string_equal(kv_error(), "too old here");
	}
	assert_int_equal(two.requests, 1);
	kv_watch_close(w);
	fake_stop(&one);
	fake_stop(&two);
}

static void
a_silent_host_is_left(void **state)
{
	kv_watch *w;

	(void) state;
	fake_start(&one, serve_one_put);
	fake_start(&two, serve_one_put);
	assert_int_equal(open_watch(&two, PATIENT, (kv_watch_options){ .cursor = "50", .progress_ms = 50 }, &w),
					 KV_OK);
	(void) next(w, 60, 1);
	(void) next(w, 71, 1);
	assert_true(two.connections > 0);
	kv_watch_close(w);
	fake_stop(&one);
	fake_stop(&two);
}

static void
serve_another_cluster_later(Fake *f, int fd, int n)
{
	ProtoHeader h;

	f->cluster = (uint8_t) (n + 1);
	if (take_watch(f, fd, &h))
		send_put(fd, &h, asked_cursor + 10);
}

static void
another_cluster_ends_it(void **state)
{
	const kv_change *change;
	kv_watch *w;

	(void) state;
	fake_start(&one, serve_another_cluster_later);
	assert_int_equal(open_watch(NULL, PATIENT, (kv_watch_options){ .cursor = "50" }, &w), KV_OK);
	(void) next(w, 60, 1);
	assert_int_equal(kv_watch_next(w, PATIENT_MS, &change), KV_FOREIGN);
	assert_int_equal(one.requests, 1);
	kv_watch_close(w);
	fake_stop(&one);
}

/* It has no leader until the test lets it go on. */
static void
serve_after_an_outage(Fake *f, int fd, int n)
{
	ProtoHeader h;

	if (!take_watch(f, fd, &h))
		return;
	if (n == 0) {
		send_progress(fd, &h, 50);
	} else if (!may_go_on) {
		(void) fake_error(fd, &h, ST_NOT_LEADER, 0, "no leader");
	} else {
		send_put(fd, &h, asked_cursor + 10);
		stay_silent(f, fd);
	}
}

/* As an event loop does it. */
static int
next_by_descriptor(kv_watch *w, int fd, const kv_change **change)
{
	int code = KV_TIMEOUT;

	for (int i = 0; i < 1000 && code == KV_TIMEOUT; i++) {
		assert_int_equal(poll(&(struct pollfd){ .fd = fd, .events = POLLIN }, 1, PATIENT_MS), 1);
		code = kv_watch_next(w, 0, change);
	}
	return code;
}

static void
the_descriptor_outlasts_an_outage(void **state)
{
	const kv_change *change;
	kv_watch *w;
	int fd, code = KV_CANNOT_CONNECT;

	(void) state;
#ifndef __linux__
	skip();
#endif
	may_go_on = false;
	fake_start(&one, serve_after_an_outage);
	assert_int_equal(open_watch(NULL, "?timeout=2s", (kv_watch_options){ .progress_ms = PATIENT_MS }, &w),
					 KV_OK);
	assert_string_equal(kv_watch_cursor(w), "50");
	fd = kv_watch_fd(w);
	assert_int_equal(next_by_descriptor(w, fd, &change), KV_CANNOT_CONNECT);
	may_go_on = true;
	for (int i = 0; i < 60 && code == KV_CANNOT_CONNECT; i++)
		code = next_by_descriptor(w, fd, &change);
	assert_int_equal(code, KV_OK);
	assert_int_equal(change->revision, 60);
	assert_int_equal(kv_watch_fd(w), fd);
	assert_int_equal(kv_watch_next(w, 0, &change), KV_TIMEOUT);
	assert_int_equal(poll(&(struct pollfd){ .fd = fd, .events = POLLIN }, 1, 0), 0);
	kv_watch_close(w);
	fake_stop(&one);
}

static void
serve_a_short_page(Fake *f, int fd, int n)
{
	Buf page = { 0 };
	ProtoHeader h;

	(void) n;
	if (!take_watch(f, fd, &h))
		return;
	made_page(&page, 100, 0);
	made_put(&page, 99, "k");
	page.len--;
	send_page(fd, &h, &page);
}

static void
what_is_malformed_is_refused(void **state)
{
	kv_range empty = { .start = kv_str("b"), .end = kv_str("a") };
	kv_watch *w;

	(void) state;
	fake_start(&one, serve_a_short_page);
	assert_int_equal(open_watch(NULL, PATIENT, (kv_watch_options){ .cursor = "x" }, &w), KV_USAGE);
	assert_int_equal(open_watch(NULL, PATIENT, (kv_watch_options){ .range = empty }, &w), KV_USAGE);
	assert_int_equal(open_watch(NULL, PATIENT, (kv_watch_options){ .flags = 1U << 20 }, &w), KV_USAGE);
	assert_int_equal(one.connections, 0);
	assert_int_equal(open_watch(NULL, PATIENT, (kv_watch_options){ 0 }, &w), KV_PROTOCOL);
	assert_null(w);
	fake_stop(&one);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(changes_are_whole_and_come_once),
		cmocka_unit_test(the_initial_change_begins_again_until_it_is_whole),
		cmocka_unit_test(a_cursor_is_too_old_only_if_all_hosts_say_so),
		cmocka_unit_test(a_silent_host_is_left),
		cmocka_unit_test(another_cluster_ends_it),
		cmocka_unit_test(the_descriptor_outlasts_an_outage),
		cmocka_unit_test(what_is_malformed_is_refused),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
