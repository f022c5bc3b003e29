/*
 * resp_geo.h - places on the earth as scores of a sorted set, with Redis' numbers. Pure.
 *
 * A score is a geohash of 52 bits: 26 of the longitude and 26 of the latitude, interleaved. So the places in a cell of
 * the grid have consecutive scores, and a search reads at most nine ranges.
 */
#ifndef BACKEND_RESP_GEO_H
#define BACKEND_RESP_GEO_H

#include <stdbool.h>
#include <stdint.h>

#define GEO_HASH_LENGTH 11
#define GEO_RANGES_MAX 9

/* A position on the earth, in degrees. */
typedef struct GeoPoint {
	double longitude, latitude;
} GeoPoint;

/* A circle or a box around a point. */
typedef struct GeoShape {
	GeoPoint center;
	bool is_box;
	/* The size of the shape, in multiples of `unit`. */
	double radius, width, height;
	/* The length of the request's unit, in meters. */
	double unit;
} GeoShape;

/* The range of scores [min, max). */
typedef struct GeoRange {
	double min, max;
} GeoRange;

/* Is the point on the grid? Latitudes beyond about 85 degrees are not. */
bool geo_is_valid(GeoPoint p);
/* Returns the geohash of a point as a score. REQUIRES geo_is_valid(p). */
double geo_score(GeoPoint p);
/* Returns the center of the grid cell that a score names. Any score gives a valid point. */
GeoPoint geo_point(double score);
/* Writes the point's standard geohash text, whose latitudes reach the poles. No NUL is added. */
void geo_hash_text(GeoPoint p, char text[GEO_HASH_LENGTH]);
/* Returns the distance of two points in meters, with the earth as a sphere. */
double geo_distance(GeoPoint a, GeoPoint b);
/* Is the point in the shape? If so, *meters is its distance from the center. */
bool geo_contains(const GeoShape *s, GeoPoint p, double *meters);
/* Fills in the ranges of scores that cover a shape, in the order in which Redis searches them. Returns their number. */
int geo_ranges(const GeoShape *s, GeoRange ranges[GEO_RANGES_MAX]);

#endif
