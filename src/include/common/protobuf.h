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

/* The deepest nesting of messages that is converted from or to JSON. */
#define PB_DEPTH_MAX 96

/* The type of a protobuf field. The comments name the C type of the struct member in which pb_decode() stores it. */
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
	/* The field is repeated, and its struct member is a PbList. */
	PB_REPEATED,
	/*
	 * The field is one of a oneof, of which the last one counts. The struct's first member, a uint32_t, gets its field
	 * number.
	 */
	PB_ONEOF
} PbLabel;

typedef struct PbMessage PbMessage;

typedef struct PbField {
	const char *name;
	uint32_t number;
	PbType type;
	PbLabel label;
	/* The offset of the field's member in the C struct. */
	size_t offset;
	/* For PB_MESSAGE, this describes the inner message. */
	const PbMessage *message;
	/* For PB_ENUM, these are the names of the values 0, 1 and so on, followed by NULL. */
	const char *const *names;
} PbField;

struct PbMessage {
	const PbField *fields;
	size_t nfields;
	/* The size of the C struct, or 0 if the message has none and is only converted from and to JSON. */
	size_t size;
};

/* The elements of a repeated field. pb_next() and pb_next_number() consume the list, so iterate over a copy. */
typedef struct PbList {
	/* The rest of the encoded message, in which the next element is searched. */
	Slice rest;
	/* The unread numbers of the current packed element. */
	Slice packed;
	uint32_t number;
	/* The number of elements. It is valid only for bytes, strings and messages, because numbers may be packed. */
	uint32_t count;
} PbList;

/* ---- reading */

/*
 * Decodes `bytes` into `out`, the C struct that `m` describes, which then points into `bytes`. The members of absent
 * fields are zero. Returns BAD_REQUEST for malformed input.
 */
KV_CHECK Status pb_decode(const PbMessage *m, Slice bytes, void *out);
/* These two take the next element of a list that pb_decode() has made. They return false if none is left. */
bool pb_next(PbList *list, Slice *element);
bool pb_next_number(PbList *list, uint64_t *element);

/* ---- writing */

/*
 * A writer appends protobuf fields to `out`. After the first failure it writes nothing more, so check `status` once, at
 * the end.
 */
typedef struct PbWriter {
	Buf *out;
	Status status;
} PbWriter;

/* These two append a field unless its value is zero or empty, as proto3 does. Booleans and enums are numbers. */
void pb_put_number(PbWriter *w, uint32_t field, uint64_t value);
void pb_put_bytes(PbWriter *w, uint32_t field, Slice value);
/*
 * These two append a field even if it is zero or empty. They are for elements of lists, members of a oneof, and encoded
 * messages.
 */
void pb_put_any_number(PbWriter *w, uint32_t field, uint64_t value);
void pb_put_any_bytes(PbWriter *w, uint32_t field, Slice value);
/* Appends fields that are already encoded. */
void pb_put_encoded(PbWriter *w, Slice fields);
/*
 * Begins an inner message of about `expected` bytes. Write its fields, and pass the result to pb_end(). A wrong guess
 * only costs a move of the bytes.
 */
size_t pb_begin(PbWriter *w, uint32_t field, size_t expected);
void pb_end(PbWriter *w, size_t begun);

/* ---- JSON: protobuf_json.c. Both append to `out`, and may leave a part there if they fail. */

/*
 * Converts the JSON object at the front of *text into the message `m`, appends that to `out`, and advances *text past
 * the object and any spaces. An empty text counts as {}. Names may be in camelCase, numbers bare or quoted, and enums
 * names or numbers. Null and unknown members are skipped. Returns BAD_REQUEST for invalid JSON.
 */
KV_CHECK Status pb_from_json(const PbMessage *m, Slice *text, Buf *out);
/*
 * Appends the message in `bytes` as JSON. Fields keep their protobuf names, integers become strings, and enums names.
 * Zero and empty fields are left out.
 */
KV_CHECK Status pb_to_json(const PbMessage *m, Slice bytes, Buf *out);

/*
 * The value of one field, as pb_field_value() extracts it for protobuf_json.c. `present` is true if the message has the
 * field, even with the value zero.
 */
typedef struct PbValue {
	bool present;
	uint64_t number;
	Slice bytes;
	PbList list;
} PbValue;
KV_CHECK Status pb_field_value(const PbMessage *m, size_t i, Slice bytes, PbValue *out);

#endif
