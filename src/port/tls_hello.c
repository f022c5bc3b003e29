/*
 * tls_hello.c - reads the protocols that a client offers in its first record of TLS (RFC 8446, 4.1.2; RFC 7301). Pure.
 *
 * One port serves several protocols, and different processes serve them. The server has to choose before the handshake
 * (backend/serve/first_bytes.c). The client's list, ALPN, is not encrypted, so it is read here without OpenSSL. No
 * length in it is trusted.
 */
#include "port/tls.h"

enum { BEFORE_SESSION_ID = 5 + 4 + 2 + 32, EXTENSION_ALPN = 16 };

/*
 * Takes a TLS vector, whose length field has `width` bytes, off the front of *in. A truncated vector ends with the
 * input.
 */
static Slice
take_vector(Slice *in, size_t width)
{
	size_t len = 0;
	Slice vector;

	for (; width > 0 && in->len > 0; width--, *in = slice_after(*in, 1))
		len = len << 8 | in->data[0];
	vector = slice_of(in->data, len < in->len ? len : in->len);
	*in = slice_after(*in, vector.len);
	return vector;
}

static Slice
offered_protocols(Slice hello)
{
	Slice rest = slice_after(hello, hello.len < BEFORE_SESSION_ID ? hello.len : BEFORE_SESSION_ID),
		  extensions;

	/* Skip the session id. */
	(void) take_vector(&rest, 1);
	/* Skip the cipher suites. */
	(void) take_vector(&rest, 2);
	/* Skip the compression methods. */
	(void) take_vector(&rest, 1);
	extensions = take_vector(&rest, 2);
	while (extensions.len >= 4) {
		bool wanted = extensions.data[0] == 0 && extensions.data[1] == EXTENSION_ALPN;
		Slice data;

		extensions = slice_after(extensions, 2);
		data = take_vector(&extensions, 2);
		if (wanted)
			return take_vector(&data, 2);
	}
	return slice_of(NULL, 0);
}

bool
tls_offers(Slice hello, const char *protocol)
{
	for (Slice names = offered_protocols(hello); names.len > 0;)
		if (slice_eq(take_vector(&names, 1), slice_str(protocol)))
			return true;
	return false;
}
