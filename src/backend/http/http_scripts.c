/*
 * http_scripts.c - GET /v1/scripts: lists the Lua scripts that this node has stored, as JSON. Runs in a backend.
 *
 * Redis clients call stored scripts by their SHA-1 digests, and this shows an operator the text behind a digest. There
 * may be many long scripts, so the list comes in pages, with only the beginning of each text. The option sha1= returns
 * one whole text. The request needs the permission admin, because programs put values of their keys into the texts that
 * they send with EVAL.
 */
#include <stdio.h>

#include "backend/script_texts.h"
#include "common/escape.h"
#include "common/json.h"
#include "http_json.h"
#include "http_lease.h"
#include "ipc/logclock.h"

#define DIGEST_BYTES 20
#define PAGE_SCRIPTS 100
#define PREVIEW_BYTES 200

typedef struct ScriptPage {
	HttpTerms terms;
	uint8_t from[DIGEST_BYTES];
	/* Only the script with the digest `from` is wanted, with all of its text. */
	bool single;
	int listed;
	Buf *out;
	/* The digest, in hexadecimal, of the first script that did not fit into the page. */
	char next[2 * DIGEST_BYTES + 1];
} ScriptPage;

static Status
take_from(void *arg, Slice digits)
{
	ScriptPage *page = arg;
	bool valid = digits.len == 2 * sizeof page->from;

	for (size_t i = 0; valid && i < sizeof page->from; i++) {
		int high = hex_digit((char) digits.data[2 * i]), low = hex_digit((char) digits.data[2 * i + 1]);

		valid = high >= 0 && low >= 0;
		page->from[i] = (uint8_t) (valid ? high << 4 | low : 0);
	}
	return valid ? ST_OK : status_fail(ST_BAD_REQUEST, "the digest of a script has 40 hexadecimal digits");
}

static Status
take_sha1(void *page, Slice digits)
{
	((ScriptPage *) page)->single = true;
	return take_from(page, digits);
}

static const HttpOption options[] = { { "from", HTTP_READS, take_from }, { "sha1", HTTP_READS, take_sha1 } };

/* Returns the first PREVIEW_BYTES of a text, or fewer so that no UTF-8 character is split. */
static Slice
preview_of(Slice text)
{
	size_t len = PREVIEW_BYTES;

	if (text.len <= len)
		return text;
	for (int i = 0; i < 3 && (text.data[len] & 0xc0) == 0x80; i++)
		len--;
	return slice_of(text.data, len);
}

static Status
put_script(Buf *b, const char *digits, const Entry *e, Slice text)
{
	KV_TRY(http_json_element(b, '{'));
	KV_TRY(http_json_text(b, "sha1", digits));
	KV_TRY(http_json_number(b, "size", true, e->value.len));
	KV_TRY(http_json_number(b, "expires_ms", e->expire_ms != 0, logclock_to_wall(e->expire_ms)));
	KV_TRY(buf_append(b, ",", 1));
	KV_TRY(json_put_bytes(b, "text", text));
	return http_json_close(b, '}');
}

/* A ScriptTextVisit that adds one stored script to the list. */
static Status
add_script(void *arg, Slice digest, const Entry *e)
{
	ScriptPage *page = arg;
	char digits[sizeof page->next] = "";

	if (page->single && !slice_eq(digest, slice_of(page->from, sizeof page->from)))
		return ST_NOT_FOUND;
	for (size_t i = 0; i < digest.len && i < DIGEST_BYTES; i++)
		snprintf(digits + 2 * i, 3, "%02x", digest.data[i]);
	if (page->listed++ < PAGE_SCRIPTS)
		return put_script(page->out, digits, e, page->single ? e->value : preview_of(e->value));
	memcpy(page->next, digits, sizeof digits);
	return ST_NOT_FOUND;
}

static Status
list_scripts(HttpClient *k, const HttpHead *h)
{
	ScriptPage page = { .out = &k->body };

	KV_TRY(http_options(h, options, sizeof options / sizeof *options, &page));
	KV_TRY(buf_set(page.out, slice_str("{")));
	KV_TRY(http_json_open(page.out, "scripts", '['));
	KV_TRY(script_texts_each(slice_of(page.from, sizeof page.from), add_script, &page));
	KV_TRY(http_json_close(page.out, ']'));
	KV_TRY(http_json_text(page.out, "next", page.next));
	return http_json_close(page.out, '}');
}

Status
http_scripts(HttpClient *k, const HttpHead *h)
{
	return http_json_answer(k, h, list_scripts(k, h));
}
