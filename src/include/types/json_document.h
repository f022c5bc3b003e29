/*
 * json_document.h - a JSON document as the value of a key. Pure.
 *
 * A document is an inline collection of TYPE_JSON with one element. Its body is the text in normal form
 * (types/json_value.h), and nothing else. It travels as one ITEM_MEMBER, so the code for collections carries it.
 * collection_add() checks and normalises any JSON text.
 */
#ifndef TYPES_JSON_DOCUMENT_H
#define TYPES_JSON_DOCUMENT_H

#include "types/collection.h"
#include "types/json_value.h"

/* The head of a document has this many bytes before the text. */
#define JSON_HEAD_BYTES 3

/* Returns the text of an open document, which is empty if the key has none. */
static inline Slice
json_document_text(const Collection *c)
{
	return slice_buf(&c->body);
}

/* Exchanges the document's text with *text, which is in normal form. An empty text removes the document. */
void json_document_swap(Collection *c, Buf *text);

#endif
