/**
 * dom.js - elements of the page. Whatever comes from the server becomes text, never HTML.
 */

/** @typedef {Node | string | number | null | undefined | false} Child */
/** @typedef {Record<string, string | number | boolean | null | undefined | ((event: any) => void)>} Properties */

/** Attributes of a field for text that nobody is to correct. */
export const AS_TYPED = { autocomplete: 'off', autocapitalize: 'off', spellcheck: 'false' };

/**
 * An element that the page has.
 * @param {string} id
 * @returns {HTMLElement}
 */
export function byId(id) {
	const found = document.getElementById(id);
	if (!found)
		throw new Error(`no element ${id}`);
	return found;
}

/**
 * @param {string} id
 * @returns {HTMLInputElement}
 */
export function inputById(id) {
	return /** @type {HTMLInputElement} */ (byId(id));
}

/**
 * Attributes of an element: functions are listeners (onclick), false and null leave one out.
 * @param {Element} element
 * @param {Properties} properties
 */
function setAll(element, properties) {
	for (const [name, value] of Object.entries(properties))
		if (typeof value === 'function')
			element.addEventListener(name.slice(2), value);
		else if (value !== false && value !== null && value !== undefined)
			element.setAttribute(name, value === true ? '' : String(value));
}

/**
 * @template {keyof HTMLElementTagNameMap} K
 * @param {K} tag
 * @param {Properties} properties
 * @param {Child[]} children  strings become text
 * @returns {HTMLElementTagNameMap[K]}
 */
export function make(tag, properties = {}, ...children) {
	const element = document.createElement(tag);
	setAll(element, properties);
	fill(element, ...children);
	return element;
}

/**
 * @template {keyof SVGElementTagNameMap} K
 * @param {K} tag
 * @param {Properties} properties
 * @returns {SVGElementTagNameMap[K]}
 */
export function makeSvg(tag, properties = {}) {
	const element = document.createElementNS('http://www.w3.org/2000/svg', tag);
	setAll(element, properties);
	return element;
}

/**
 * Replace what is in an element.
 * @param {Element} element
 * @param {Child[]} children
 */
export function fill(element, ...children) {
	const kept = children.filter((child) => child !== null && child !== undefined && child !== false);
	element.replaceChildren(...kept.map((child) => (child instanceof Node ? child : String(child))));
}

/**
 * The same text is not set again, so that a selection in it lives.
 * @param {Element} element
 * @param {string} text
 */
export function setText(element, text) {
	if (element.textContent !== text)
		element.textContent = text;
}

/**
 * After a list has grown, the keyboard goes on at its first new item, since the button that asked for more may be gone.
 * @param {HTMLElement} button
 * @param {Element | undefined} item
 */
export function focusAfterMore(button, item) {
	if (document.activeElement !== button && document.activeElement !== document.body)
		return;
	const target = item?.querySelector(':scope > :is(button, summary):first-child') ?? item
		?? (button.hidden ? button.parentElement : button);
	if (!(target instanceof HTMLElement))
		return;
	if (target.tabIndex < 0)
		target.tabIndex = -1;
	target.focus({ preventScroll: true });
}

/**
 * Disable controls during some work. The one that had the focus gets it back, unless the work has moved it.
 * @param {(HTMLButtonElement | HTMLInputElement | HTMLSelectElement)[]} controls
 * @param {() => Promise<void>} work
 */
export async function whileDisabled(controls, work) {
	const focused = controls.find((control) => control === document.activeElement);
	controls.forEach((control) => control.disabled = true);
	await work();
	controls.forEach((control) => control.disabled = false);
	if (document.activeElement === document.body)
		focused?.focus();
}

/**
 * Make a node equal to another one, whose parts it takes only where they differ: what has the focus keeps it.
 * @param {ChildNode} node
 * @param {ChildNode} wanted
 */
function mend(node, wanted) {
	if (node.isEqualNode(wanted))
		return;
	if (!(node instanceof Element && wanted instanceof Element) || node.tagName !== wanted.tagName) {
		node.replaceWith(wanted);
		return;
	}
	for (const name of node.getAttributeNames().filter((old) => !wanted.hasAttribute(old)))
		node.removeAttribute(name);
	for (const { name, value } of wanted.attributes)
		if (name !== 'style')
			node.setAttribute(name, value);
	if (node instanceof HTMLElement && wanted instanceof HTMLElement && wanted.hasAttribute('style'))
		node.style.cssText = wanted.style.cssText;
	mendChildren(node, [...wanted.childNodes]);
}

/**
 * @param {Element} parent
 * @param {ChildNode[]} wanted
 */
function mendChildren(parent, wanted) {
	while (parent.childNodes.length > wanted.length)
		parent.lastChild?.remove();
	wanted.forEach((child, i) => (parent.childNodes[i] ? mend(parent.childNodes[i], child) : parent.append(child)));
}

/**
 * Replace the items of a list that is shown anew again and again. They have no listeners.
 * @param {Element} list
 * @param {(Element | false)[]} items
 */
export function mendList(list, ...items) {
	mendChildren(list, items.flatMap((item) => item || []));
}
