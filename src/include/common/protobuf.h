/*
 * protobuf.h - Protocol Buffers, and their JSON form, by one table for each message.
 *
 * etcd's API, which kvd serves, has its messages in both forms. A table gives the number, type and offset in a C
 * struct of each field, so kvd needs neither generated code nor a library.
 *
 * Pure. Decoding allocates nothing: bytes, inner messages and lists stay views of the input, and an inner message is
 * decoded when it is needed. Unknown fields are skipped. Malformed input is BAD_REQUEST.
 */
#ifndef COMMON_PROTOBUF_H
#define COMMON_PROTOBUF_H

#include "common/coding.h"

/* Messages are nested at most so deep when they are converted from or to JSON. */
#define PB_DEPTH_MAX 96

/* The type of a field, and of the member that pb_decode() stores it in. */
typedef enum PbType {
	PB_INT64,  /* int64_t */
	PB_UINT64, /* uint64_t */
	PB_BOOL,   /* bool */
	PB_ENUM,   /* int64_t; it may be a number without a name */
	PB_BYTES,  /* Slice */
	PB_STRING, /* Slice */
	PB_MESSAGE /* Slice, whose data is NULL if the field is absent */
} PbType;

typedef enum PbLabel {
	PB_SINGLE,
	PB_REPEATED, /* the member is a PbList */
	PB_ONEOF     /* the last one counts. The struct's first member, a uint32_t, gets its number */
} PbLabel;

typedef struct PbMessage PbMessage;

typedef struct PbField {
	const char *name;
	uint32_t number;
	PbType type;
	PbLabel label;
	size_t offset;            /* of the member */
	const PbMessage *message; /* PB_MESSAGE */
	const char *const *names; /* PB_ENUM: those of 0, 1, ..., then NULL */
} PbField;

struct PbMessage {
	const PbField *fields;
	size_t nfields;
	size_t size; /* of the struct; 0: the message has none, and is only converted */
};

/* The elements of a repeated field. pb_next() and pb_next_number() use it up, so walk over a copy. */
typedef struct PbList {
	Slice rest;   /* of the message, from the next element on */
	Slice packed; /* numbers that are left of the current element */
	uint32_t number;
	uint32_t count; /* of bytes, strings or messages */
} PbList;

/* ---- reading */

/* Fill the struct of this message. Members of absent fields are zero. */
KV_CHECK Status pb_decode(const PbMessage *m, Slice bytes, void *out);
/* The next element of a list that pb_decode() has made. False: there is none. */
bool pb_next(PbList *list, Slice *element);
bool pb_next_number(PbList *list, uint64_t *element);

/* ---- writing */

/* It appends to `out`. After the first failure it writes nothing more, so check `status` once, at the end. */
typedef struct PbWriter {
	Buf *out;
	Status status;
} PbWriter;

/* These two leave out zero and empty, as proto3 does. Booleans and enums are numbers. */
void pb_put_number(PbWriter *w, uint32_t field, uint64_t value);
void pb_put_bytes(PbWriter *w, uint32_t field, Slice value);
/* These two write those as well: for elements of lists, members of a oneof, and encoded messages. */
void pb_put_any_number(PbWriter *w, uint32_t field, uint64_t value);
void pb_put_any_bytes(PbWriter *w, uint32_t field, Slice value);
/* Fields that are encoded already. */
void pb_put_encoded(PbWriter *w, Slice fields);
/* An inner message of about `expected` bytes. A wrong guess costs a move of its bytes. Give the result to pb_end(). */
size_t pb_begin(PbWriter *w, uint32_t field, size_t expected);
void pb_end(PbWriter *w, size_t begun);

/* ---- JSON: protobuf_json.c. Both append to `out`, and may leave a part there if they fail. */

/*
 * Take one object off the front of *text, and the spaces after it. An empty text counts as {}. Names may be in
 * camelCase, numbers bare or quoted, and enums names or numbers. Null and unknown members are skipped.
 */
KV_CHECK Status pb_from_json(const PbMessage *m, Slice *text, Buf *out);
/* Fields have their own names, numbers are strings, and enums are names. Zero and empty fields are left out. */
KV_CHECK Status pb_to_json(const PbMessage *m, Slice bytes, Buf *out);

/* For protobuf_json.c: field i of a message as pb_decode() would store it. `present` also counts zero. */
typedef struct PbValue {
	bool present;
	uint64_t number;
	Slice bytes;
	PbList list;
} PbValue;
KV_CHECK Status pb_field_value(const PbMessage *m, size_t i, Slice bytes, PbValue *out);

#endif
