/*
 * size.c - parses sizes in bytes, for the server and kvctl. Pure.
 *
 * Settings and options share it, so that "512MB" or "1.5GiB" means the same everywhere. People copy sizes from
 * redis.conf and from Kubernetes, so it takes the units of both.
 */
#include "common/size.h"

#include <stdckdint.h>
#include <strings.h>

#define TEXT_MAX 64
#define NAMES_MAX 3
#define BARE_LEAST (1u << 20)
#define DIGITS "0123456789"

/*
 * The units of size, whose names match in any letter case. As in Redis and Kubernetes, one letter alone is a power of
 * 1000.
 */
static const struct {
	uint64_t bytes;
	const char *names[NAMES_MAX];
} units[] = {
	{ 1, { "", "B", "bytes" } },
	{ UINT64_C(1) << 10, { "kB", "KiB", "Ki" } },
	{ UINT64_C(1) << 20, { "MB", "MiB", "Mi" } },
	{ UINT64_C(1) << 30, { "GB", "GiB", "Gi" } },
	{ UINT64_C(1) << 40, { "TB", "TiB", "Ti" } },
	{ UINT64_C(1000), { "k" } },
	{ UINT64_C(1000000), { "M" } },
	{ UINT64_C(1000000000), { "G" } },
	{ UINT64_C(1000000000000), { "T" } },
};

/* Returns the bytes in the unit with this name, or 0 if the name is unknown. */
static uint64_t
unit_bytes(const char *name)
{
	for (size_t i = 0; i < sizeof units / sizeof units[0]; i++)
		for (size_t k = 0; k < NAMES_MAX && units[i].names[k] != NULL; k++)
			if (strcasecmp(units[i].names[k], name) == 0)
				return units[i].bytes;
	return 0;
}

/*
 * Returns the bytes in a fraction of `unit`, given by its n decimals. It rounds up, because 0 means "no limit" to many
 * callers.
 */
static uint64_t
fraction_bytes(const char *digits, size_t n, uint64_t unit)
{
	uint64_t bytes = 0;

	while (n > 0)
		bytes = (bytes + (uint64_t) (digits[--n] - '0') * unit + 9) / 10;
	return bytes;
}

Status
size_parse(Slice text, uint64_t *bytes)
{
	char copy[TEXT_MAX] = "";
	size_t whole, decimals;
	const char *end;
	uint64_t unit;
	int64_t n = 0;
	bool huge = false;

	if (text.len > 0)
		memcpy(copy, text.data, text.len < sizeof copy ? text.len : sizeof copy - 1);
	whole = strspn(copy, DIGITS);
	decimals = copy[whole] == '.' ? strspn(copy + whole + 1, DIGITS) : 0;
	end = copy + whole + (decimals > 0) + decimals;
	unit = unit_bytes(end + strspn(end, " "));
	if (strlen(copy) != text.len || whole == 0 || copy[text.len - 1] == ' ' || unit == 0 ||
		(unit == 1 && decimals > 0))
		return status_fail(
			ST_USAGE, "\"%s\" is no size: write a number and a unit (" SIZE_UNITS "), such as 64MB", copy);
	for (size_t i = 0; i < whole; i++)
		huge = huge || ckd_mul(&n, n, 10) || ckd_add(&n, n, copy[i] - '0');
	if (huge || ckd_mul(&n, n, (int64_t) unit) ||
		ckd_add(&n, n, (int64_t) fraction_bytes(end - decimals, decimals, unit)))
		return status_fail(ST_VALUE_TOO_LARGE, "the size \"%s\" is too large", copy);
	*bytes = (uint64_t) n;
	return ST_OK;
}

Status
size_parse_typed(Slice text, uint64_t *bytes)
{
	KV_TRY(size_parse(text, bytes));
	if (*bytes == 0 || *bytes >= BARE_LEAST || strchr(DIGITS, text.data[text.len - 1]) == NULL)
		return ST_OK;
	return status_fail(ST_USAGE,
					   "%u needs a unit (" SIZE_UNITS "), such as %uMB for megabytes or %uB for bytes",
					   (unsigned) *bytes, (unsigned) *bytes, (unsigned) *bytes);
}
