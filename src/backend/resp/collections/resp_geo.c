/*
 * resp_geo.c - geohashes, distances, and the cells that a search reads. Pure.
 *
 * The GEO commands keep places in a sorted set. A *geohash* interleaves the bits of longitude and latitude into a
 * score, so the places in one *cell* of a grid are one range of scores (resp_geo.h).
 *
 * Clients compare scores and distances with those of Redis, so the order of the floating-point operations matters.
 */
#include "resp_geo.h"
#include "common/kv_assert.h"

#include <math.h>

/* The bits of a geohash for each axis. */
#define GRID_BITS 26
#define LONGITUDE_MAX 180.0
/* At this latitude, the Mercator map becomes a square. */
#define LATITUDE_MAX 85.05112878
#define POLE 90.0
/* The radius of the earth in meters, as Redis has it. */
#define EARTH_RADIUS 6372797.560856
/* Half the length of the equator in meters, as Redis has it. */
#define HALF_EQUATOR 20037726.37
#define DEGREE (3.14159265358979323846 / 180.0)

/* A cell of a grid that has 2^bits columns and rows. */
typedef struct Cell {
	uint32_t column, row;
	int bits;
} Cell;

typedef struct Bounds {
	double west, east, south, north;
} Bounds;

/* ---- the grid */

static double
cells_across(int bits)
{
	return (double) (UINT64_C(1) << bits);
}

static uint32_t
index_on_axis(double degrees, double limit, int bits)
{
	return (uint32_t) ((degrees + limit) / (2 * limit) * cells_across(bits));
}

static double
edge_on_axis(uint32_t index, double limit, int bits)
{
	return -limit + index / cells_across(bits) * (2 * limit);
}

static Cell
cell_at(GeoPoint p, double latitude_max, int bits)
{
	return (Cell){ index_on_axis(p.longitude, LONGITUDE_MAX, bits),
				   index_on_axis(p.latitude, latitude_max, bits), bits };
}

static Bounds
bounds_of_cell(Cell c)
{
	return (Bounds){ edge_on_axis(c.column, LONGITUDE_MAX, c.bits),
					 edge_on_axis(c.column + 1, LONGITUDE_MAX, c.bits),
					 edge_on_axis(c.row, LATITUDE_MAX, c.bits),
					 edge_on_axis(c.row + 1, LATITUDE_MAX, c.bits) };
}

/* Returns the cell at this offset from `c`. The grid wraps around on both axes. */
static Cell
neighbour(Cell c, int east, int north)
{
	uint32_t mask = (UINT32_C(1) << c.bits) - 1;

	if (east != 0)
		c.column = (c.column + (uint32_t) east) & mask;
	if (north != 0)
		c.row = (c.row + (uint32_t) north) & mask;
	return c;
}

static uint64_t
hash_of_cell(Cell c)
{
	uint64_t hash = 0;

	for (int i = 31; i >= 0; i--)
		hash = hash << 2 | (c.column >> i & 1) << 1 | (c.row >> i & 1);
	return hash;
}

static Cell
cell_of_hash(uint64_t hash)
{
	Cell c = { .bits = GRID_BITS };

	for (int i = 62; i >= 0; i -= 2) {
		c.column = c.column << 1 | (uint32_t) (hash >> (i + 1) & 1);
		c.row = c.row << 1 | (uint32_t) (hash >> i & 1);
	}
	return c;
}

/* ---- points */

bool
geo_is_valid(GeoPoint p)
{
	return fabs(p.longitude) <= LONGITUDE_MAX && fabs(p.latitude) <= LATITUDE_MAX;
}

double
geo_score(GeoPoint p)
{
	KV_DEBUG_ASSERT(geo_is_valid(p));
	return (double) hash_of_cell(cell_at(p, LATITUDE_MAX, GRID_BITS));
}

/* Convert a score to a geohash. ZADD can store any score, and one that is no hash converts as in Redis on x86-64. */
static uint64_t
hash_of_score(double score)
{
	if (score >= 0)
		return score < 0x1p64 ? (uint64_t) score : 0;
	return (uint64_t) (score > -0x1p63 ? (int64_t) score : INT64_MIN);
}

static double
middle_within(double low, double high, double limit)
{
	return fmax(-limit, fmin(limit, (low + high) / 2));
}

GeoPoint
geo_point(double score)
{
	Bounds b = bounds_of_cell(cell_of_hash(hash_of_score(score)));

	return (GeoPoint){ middle_within(b.west, b.east, LONGITUDE_MAX),
					   middle_within(b.south, b.north, LATITUDE_MAX) };
}

void
geo_hash_text(GeoPoint p, char text[GEO_HASH_LENGTH])
{
	static const char digits[] = "0123456789bcdefghjkmnpqrstuvwxyz";
	uint64_t hash = hash_of_cell(cell_at(p, POLE, GRID_BITS));

	for (int i = 0; i < GEO_HASH_LENGTH - 1; i++)
		text[i] = digits[hash >> (2 * GRID_BITS - 5 * (i + 1)) & 31];
	/* The 52 bits of the hash fill only ten digits, so the last one is always 0. */
	text[GEO_HASH_LENGTH - 1] = '0';
}

static double
distance_north(GeoPoint a, GeoPoint b)
{
	return EARTH_RADIUS * fabs(b.latitude * DEGREE - a.latitude * DEGREE);
}

/* Returns the distance between two points in meters, by the haversine formula. */
double
geo_distance(GeoPoint a, GeoPoint b)
{
	double from = a.latitude * DEGREE, to = b.latitude * DEGREE;
	double across = sin((b.longitude * DEGREE - a.longitude * DEGREE) / 2), up = sin((to - from) / 2);

	if (fpclassify(across) == FP_ZERO)
		return distance_north(a, b);
	return 2.0 * EARTH_RADIUS * asin(sqrt(up * up + cos(from) * cos(to) * across * across));
}

/* ---- shapes */

bool
geo_contains(const GeoShape *s, GeoPoint p, double *meters)
{
	GeoPoint abreast = { s->center.longitude, p.latitude };

	if (s->is_box && (distance_north(p, s->center) > s->height * s->unit / 2 ||
					  geo_distance(p, abreast) > s->width * s->unit / 2))
		return false;
	*meters = geo_distance(s->center, p);
	return s->is_box || !(*meters > s->radius * s->unit);
}

/* Returns the bounding box of a shape. It spans the most degrees of longitude at the edge that is nearer to a pole. */
static Bounds
bounds_of_shape(const GeoShape *s)
{
	GeoPoint c = s->center;
	double up = s->unit * (s->is_box ? s->height / 2 : s->radius) / EARTH_RADIUS / DEGREE;
	double edge = c.latitude < 0 ? c.latitude - up : c.latitude + up;
	double across =
		s->unit * (s->is_box ? s->width / 2 : s->radius) / EARTH_RADIUS / cos(edge * DEGREE) / DEGREE;

	return (Bounds){ c.longitude - across, c.longitude + across, c.latitude - up, c.latitude + up };
}

/*
 * Returns the bits per axis of a grid whose cells are about as large as the shape. Cells get narrower towards the
 * poles.
 */
static int
bits_for_shape(const GeoShape *s)
{
	double across = s->width / 2, up = s->height / 2, latitude = fabs(s->center.latitude);
	double meters = (s->is_box ? sqrt(across * across + up * up) : s->radius) * s->unit;
	int bits = -1 - (latitude > 66) - (latitude > 80);

	for (; meters < HALF_EQUATOR && bits < GRID_BITS; bits++)
		meters *= 2;
	return bits < 1 ? 1 : bits;
}

static bool
neighbours_cover(Cell c, Bounds b)
{
	return !(bounds_of_cell(neighbour(c, 0, 1)).north < b.north ||
			 bounds_of_cell(neighbour(c, 0, -1)).south > b.south ||
			 bounds_of_cell(neighbour(c, 1, 0)).east < b.east ||
			 bounds_of_cell(neighbour(c, -1, 0)).west > b.west);
}

/* Does the shape end within the center's cell, on one of the sides where this neighbour is? */
static bool
ends_before(Bounds shape, Bounds cell, int east, int north)
{
	return (north < 0 && cell.south < shape.south) || (north > 0 && cell.north > shape.north) ||
		   (east < 0 && cell.west < shape.west) || (east > 0 && cell.east > shape.east);
}

int
geo_ranges(const GeoShape *s, GeoRange ranges[GEO_RANGES_MAX])
{
	static const struct {
		int east, north;
	} steps[GEO_RANGES_MAX] = { { 0, 0 }, { 0, 1 },  { 0, -1 }, { 1, 0 },  { -1, 0 },
								{ 1, 1 }, { -1, 1 }, { 1, -1 }, { -1, -1 } };
	Bounds shape = bounds_of_shape(s);
	Cell center = cell_at(s->center, LATITUDE_MAX, bits_for_shape(s));
	uint64_t last = 0;
	int n = 0;

	if (center.bits > 1 && !neighbours_cover(center, shape))
		center = cell_at(s->center, LATITUDE_MAX, center.bits - 1);
	for (int i = 0; i < GEO_RANGES_MAX; i++) {
		uint64_t hash = hash_of_cell(neighbour(center, steps[i].east, steps[i].north));
		int shift = 2 * (GRID_BITS - center.bits);

		if (center.bits > 1 && ends_before(shape, bounds_of_cell(center), steps[i].east, steps[i].north))
			continue;
		/* Skip a repeated cell: in the coarsest grid, opposite neighbours are the same cell. */
		if (n > 0 && hash == last)
			continue;
		ranges[n++] = (GeoRange){ (double) (hash << shift), (double) ((hash + 1) << shift) };
		last = hash;
	}
	return n;
}
