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
	/* A value, which has a name. */
	SYNTAX_VALUE,
	/* A fixed word without a value. */
	SYNTAX_TOKEN,
	SYNTAX_ONE_OF,
	/* Several parts that stand together. */
	SYNTAX_BLOCK
} SyntaxKind;

typedef struct SyntaxPart {
	SyntaxKind kind;
	bool optional, repeated;
	/* The name of a value, and "" for other kinds. */
	Slice name;
	/* The fixed word before a value, or the token itself. It is "" if there is none. */
	Slice token;
	/*
	 * The contents of a SYNTAX_ONE_OF or SYNTAX_BLOCK, for syntax_next(). A SYNTAX_ONE_OF needs `alternatives` there.
	 */
	Slice text;
} SyntaxPart;

/* Takes the next part of a command's syntax off the front of *rest. Returns false if there is none. */
bool syntax_next(Slice *rest, bool alternatives, SyntaxPart *out);
int syntax_count(Slice text, bool alternatives);

#endif
