/**
 * chart.js - a graph of the last hour with its numbers. The numbers are those of now, or of the moment that a
 * pointer or the arrow keys have chosen.
 */
import { fill, make, makeSvg, setText } from './dom.js';
import { formatClock, formatSpan } from './format.js';
import { GAP_MS, WINDOW_MS } from './history.js';

/** @typedef {import('./history.js').Point} Point */

/**
 * @typedef {Exclude<keyof Point, 'time' | 'span'>} Value
 *
 * @typedef {object} Line
 * @property {Value} value      which of a point's values
 * @property {Value} [upTo]     the area reaches from it to this one, not down to nothing
 * @property {string} label
 * @property {(n: number) => string} [format]  instead of that of the graph
 */

/**
 * @typedef {object} ChartOptions
 * @property {string} title
 * @property {string} [note]    how to read it
 * @property {Line[]} lines
 * @property {(n: number) => string} format
 * @property {1 | 1024} step    what a thousand is
 * @property {number} least     the scale never ends below
 * @property {number} [lowest]  the scale begins here and is logarithmic; else it begins at 0
 */

const FIRST_MS = 20e3;
const TOP = 14; /* px above the highest value, for its label */
const AXIS = 22; /* px below the lowest value, for the times */
const TIME_WIDTH = 64; /* px that a time takes, with space around it */
const TIME_STEPS_MS = [5e3, 10e3, 15e3, 30e3, 60e3, 120e3, 300e3, 600e3, 900e3, 1800e3];

/**
 * Where a scale ends: 1, 2 or 5 times a power of ten, at least n. step 1024: the same of kB, MB ...
 * @param {number} n
 * @param {number} step
 */
function endOfScale(n, step) {
	let unit = 1;
	while (step > 1 && n > unit * 500)
		unit *= step;
	const power = 10 ** Math.floor(Math.log10(n / unit));
	return unit * (n <= unit ? 1 : power * ([1, 2, 5].find((factor) => factor * power * unit >= n * 0.9999) || 10));
}

/**
 * @param {Record<string, string | number>} properties
 * @param {string} text
 */
function svgText(properties, text) {
	const element = makeSvg('text', properties);
	element.textContent = text;
	return element;
}

export class Chart {
	/** @param {ChartOptions} options */
	constructor(options) {
		this.options = options;
		/** @type {Point[]} */
		this.points = [];
		/** @type {Point | null} */
		this.chosen = null;
		this.svg = makeSvg('svg', { 'aria-hidden': 'true' });
		this.when = make('span', { class: 'when' });
		this.numbers = options.lines.map(() => make('b', {}, '–'));
		this.element = make('figure', { class: 'card chart', tabindex: 0, role: 'group', 'aria-label': options.title },
			make('figcaption', {}, make('h2', {}, options.title), this.when),
			make('p', { class: 'legend' }, ...options.lines.map((line, i) =>
				make('span', { class: `line${i}` }, this.numbers[i], ` ${line.label}`))),
			this.svg);
		this.svg.addEventListener('pointermove', (event) => this.choose(this.nearest(event.offsetX)));
		this.svg.addEventListener('pointerleave', () => this.choose(null));
		this.element.addEventListener('blur', () => this.choose(null));
		this.element.addEventListener('keydown', (event) => this.onKey(event));
		new ResizeObserver(() => this.draw()).observe(this.svg);
	}

	/** @param {KeyboardEvent} event */
	onKey(event) {
		const by = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
		if (by === undefined)
			return;
		const at = this.chosen ? this.points.indexOf(this.chosen) : this.points.length - 1;
		this.choose(this.points[at + by] || null);
		event.preventDefault();
	}

	/** @param {Point[]} points  the newest last */
	show(points) {
		this.points = points;
		if (this.chosen && !points.includes(this.chosen))
			this.chosen = null;
		this.draw();
	}

	/** @param {Point | null} point */
	choose(point) {
		this.chosen = point;
		this.draw();
	}

	/**
	 * @param {number} x
	 * @returns {Point | null}
	 */
	nearest(x) {
		const distance = (/** @type {Point} */ point) => Math.abs(this.x(point.time) - x);
		return this.points.reduce((/** @type {Point | null} */ best, point) =>
			(best && distance(best) <= distance(point) ? best : point), null);
	}

	/**
	 * At first the graph is of a short time, so that there is something to see.
	 * @param {number} time
	 */
	x(time) {
		const newest = this.points[this.points.length - 1].time;
		const window = Math.min(Math.max(newest - this.points[0].time + this.points[0].span, FIRST_MS), WINDOW_MS);
		return this.svg.clientWidth * (1 - (newest - time) / window);
	}

	draw() {
		const point = this.chosen || this.points[this.points.length - 1];
		this.options.lines.forEach((line, i) => {
			const value = point ? point[line.value] : null;
			setText(this.numbers[i], value === null ? '–' : (line.format || this.options.format)(value));
		});
		const ago = this.chosen ? this.points[this.points.length - 1].time - this.chosen.time : 0;
		setText(this.when, ago >= 1000 ? `${formatSpan(ago)} ago` : this.options.note || '');
		if (point && this.svg.clientWidth > 0)
			this.drawLines();
	}

	drawLines() {
		const width = this.svg.clientWidth;
		const height = this.svg.clientHeight - AXIS;
		const { lines, least, lowest, step } = this.options;
		const values = this.points.flatMap((point) => lines.map((line) => point[line.upTo || line.value] || 0));
		const end = endOfScale(Math.max(...values, least), step);
		const part = (/** @type {number} */ value) => (lowest ? Math.log(Math.max(value, lowest) / lowest)
			/ Math.log(end / lowest) : value / end);
		const y = (/** @type {number} */ value) => height - (height - TOP) * part(value);
		const marks = [end, lowest ? 10 ** Math.round(Math.log10(end * lowest) / 2) : end / 2];
		fill(this.svg,
			...[...marks.map(y), height].map((at) => makeSvg('line', { class: 'grid', x2: width, y1: at, y2: at })),
			...lines.flatMap((line, i) => this.pathsOf(line, i, y, height)),
			...marks.map((mark) => svgText({ class: 'scale', x: 8, y: y(mark) - 4 }, this.options.format(mark))),
			...this.timeAxis(width, height),
			...this.cursor(y, height));
	}

	/**
	 * Round times of day, as many as have room.
	 * @param {number} width
	 * @param {number} top
	 */
	timeAxis(width, top) {
		const newest = this.points[this.points.length - 1].time;
		const step = TIME_STEPS_MS.find((ms) => width - this.x(newest - ms) >= TIME_WIDTH * 1.25) || WINDOW_MS;
		const parts = [];
		for (let time = newest - newest % step; this.x(time) >= TIME_WIDTH / 2; time -= step) {
			const x = this.x(time);
			if (x <= width - TIME_WIDTH / 2)
				parts.push(makeSvg('line', { class: 'tick', x1: x, x2: x, y1: top, y2: top + 4 }),
					svgText({ class: 'time', x, y: top + 15, 'text-anchor': 'middle' }, formatClock(time)));
		}
		return parts;
	}

	/**
	 * The line and the area below it, or up to another value; in pieces where something is not known.
	 * @param {Line} line
	 * @param {number} i
	 * @param {(value: number) => number} y
	 * @param {number} height
	 */
	pathsOf(line, i, y, height) {
		/** @type {[number, number, number][][]} */
		const pieces = [];
		let before = -Infinity;
		for (const point of this.points) {
			const value = point[line.value];
			if (value === null)
				continue;
			const edge = line.upTo ? y(point[line.upTo] || 0) : height;
			/* A sample that stands alone is drawn as long as it was. */
			if (point.time - point.span - before > GAP_MS)
				pieces.push(point.span > 0 ? [[this.x(point.time - point.span), y(value), edge]] : []);
			pieces[pieces.length - 1].push([this.x(point.time), y(value), edge]);
			before = point.time;
		}
		const path = (/** @type {number[][]} */ places) => places.map((place) => place.map((n) => n.toFixed(1)).join())
			.join('L');
		return pieces.flatMap((piece) => {
			const there = path(piece.map(([x, at]) => [x, at]));
			const back = path(piece.map(([x, , edge]) => [x, edge]).reverse());
			return [
				makeSvg('path', { class: `area line${i}`, d: `M${there}L${back}Z` }),
				makeSvg('path', { class: `line line${i}`, d: `M${there}` })
			];
		});
	}

	/**
	 * @param {(value: number) => number} y
	 * @param {number} height
	 */
	cursor(y, height) {
		const point = this.chosen;
		if (!point)
			return [];
		const x = this.x(point.time);
		return [
			makeSvg('line', { class: 'cursor', x1: x, x2: x, y1: TOP, y2: height }),
			...this.options.lines.map((line, i) => {
				const value = point[line.value];
				return value === null ? null : makeSvg('circle', { class: `line${i}`, cx: x, cy: y(value), r: 3 });
			})
		];
	}
}
