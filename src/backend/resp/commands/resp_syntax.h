/*
 * resp_syntax.h - the arguments of a command as text, taken apart. Pure.
 *
 * COMMAND DOCS has to describe arguments as a tree. That tree is derived from one line in the table of commands:
 *
 *   key value [NX|XX] [EX seconds|PX milliseconds]      key [key ...]
 *
 * Words in capital letters stand for themselves, others for a value. Brackets hold what may be left out, bars separate
 * alternatives, dots say that it may come again.
 */
#ifndef BACKEND_RESP_SYNTAX_H
#define BACKEND_RESP_SYNTAX_H

#include <stdbool.h>

#include "common/bytes.h"

typedef enum SyntaxKind {
	SYNTAX_VALUE, /* name */
	SYNTAX_TOKEN, /* token alone */
	SYNTAX_ONE_OF,
	SYNTAX_BLOCK /* of parts that stand together */
} SyntaxKind;

typedef struct SyntaxPart {
	SyntaxKind kind;
	bool optional, repeated;
	Slice name;  /* of a value; "" of others */
	Slice token; /* the word in front of a value, or a token; "" none */
	Slice text;  /* of ONE_OF and BLOCK: take it apart with syntax_next(), ONE_OF with `alternatives` */
} SyntaxPart;

/* Take the next part off the front of *rest. False: there is none. */
bool syntax_next(Slice *rest, bool alternatives, SyntaxPart *out);
int syntax_count(Slice text, bool alternatives);

#endif
