/*
 * json_document.c - what code for any collection does with a JSON document (types/json_document.h). Pure.
 *
 * RESTORE, a load and an import give a document as text from elsewhere. All of them come through add(), so no stored
 * document lacks the normal form.
 */
#include "types/json_document.h"

void
json_document_swap(Collection *c, Buf *text)
{
	Buf old = c->body;

	c->body = *text;
	c->count = text->len > 0;
	*text = old;
}

static Status
each(Collection *c, uint64_t, uint64_t, ElementVisit visit, void *arg)
{
	return visit(arg, &(Element){ .member = json_document_text(c) });
}

static Status
add(Collection *c, const Element *e)
{
	Buf text = {};
	Status st = c->count == 0 ? json_normalize(e->member, nullptr, &text)
							  : status_fail(ST_BAD_REQUEST, "a JSON document has only one element, its text");

	if (st == ST_OK)
		json_document_swap(c, &text);
	buf_free(&text);
	return st;
}

static Status
verify(Collection *c, uint64_t *)
{
	Buf text = {};
	Status st = c->count > 0 ? json_normalize(json_document_text(c), nullptr, &text) : ST_OK;

	if (st == ST_BAD_REQUEST || (st == ST_OK && !slice_eq(slice_buf(&text), json_document_text(c))))
		st = json_damaged();
	buf_free(&text);
	return st;
}

static Status
encoding(Collection *, const EncodingLimits *, const char **name)
{
	*name = "raw";
	return ST_OK;
}

const TypeOps json_type_ops = { .each = each, .add = add, .verify = verify, .encoding = encoding };
