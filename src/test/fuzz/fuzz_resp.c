/*
 * fuzz_resp.c - requests of the Redis protocol. What comes in pieces is understood as what comes at once, arguments lie
 * inside of what is used up, and memory is taken only for what has come.
 */
#include "../../backend/resp/syntax/resp_parse.h"
#include "fuzz.h"

#define MAX_VALUE 64
#define MAX_REQUEST 256

/* One number for all that is found. */
static void
mix(uint64_t *sum, uint64_t n)
{
	*sum = (*sum ^ n) * UINT64_C(0x100000001b3) + 1;
}

static void
take(const RespParser *p, Slice in, size_t used, uint64_t *sum)
{
	int n;
	const Slice *arg = resp_args(p, &n);
	Slice home = in.data[0] == '*' ? slice_of(in.data, used) : slice_buf(&p->copies);

	FUZZ_CHECK(n > 0 && (size_t) n <= used);
	for (int i = 0; i < n; i++) {
		FUZZ_CHECK(arg[i].data > home.data && arg[i].data + arg[i].len <= home.data + home.len);
		FUZZ_CHECK(arg[i].len <= MAX_VALUE || in.data[0] != '*');
		mix(sum, arg[i].len);
		for (size_t at = 0; at < arg[i].len; at++)
			mix(sum, arg[i].data[at]);
	}
}

/* All of it, in pieces of `step` bytes, each time at another place. */
static uint64_t
requests_in(const uint8_t *data, size_t size, size_t step)
{
	RespParser p = { .max_value = MAX_VALUE, .max_request = MAX_REQUEST };
	uint8_t *in = malloc(1);
	size_t have = 0, came = 0, used;
	uint64_t sum = 1;
	RespFound found;

	FUZZ_CHECK(in != NULL);
	do {
		found = resp_parse(&p, slice_of(in, have), &used);
		FUZZ_CHECK(used <= have && p.args.buf.cap <= 64 + 32 * size);
		if (found == RESP_REQUEST)
			take(&p, slice_of(in, have), used, &sum);
		if (found != RESP_MORE)
			mix(&sum, found);
		memmove(in, in + used, have - used);
		have -= used;
		if (found == RESP_MORE) {
			uint8_t *moved;

			if (came == size)
				break;
			step = step < size - came ? step : size - came;
			moved = malloc(have + step);
			FUZZ_CHECK(moved != NULL);
			memcpy(moved, in, have);
			memcpy(moved + have, data + came, step);
			free(in);
			in = moved;
			have += step;
			came += step;
		}
	} while (found != RESP_BROKEN);
	free(in);
	buf_free(&p.args.buf);
	buf_free(&p.copies);
	return sum;
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	uint64_t once = requests_in(data, size, size);

	FUZZ_CHECK(requests_in(data, size, 1) == once);
	FUZZ_CHECK(requests_in(data, size, size % 7 + 2) == once);
	return 0;
}

void
fuzz_seeds(FuzzAdd add)
{
	static const char *const seeds[] = {
		"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$5\r\nhello\r\n*2\r\n$3\r\nGET\r\n$1\r\nk\r\n",
		"SET x \"a\\x41\\n\" 'it\\'s'\r\nPING\n\r\n",
		"*0\r\n*-1\r\n*2\r\n$4\r\nECHO\r\n$0\r\n\r\n",
		"*2\r\n$1\r\nG\r\n$65\r\n01234567890123456789012345678901234567890123456789012345678901234\r\nPING\n",
	};

	for (size_t i = 0; i < sizeof seeds / sizeof *seeds; i++)
		add(seeds[i], strlen(seeds[i]));
}
