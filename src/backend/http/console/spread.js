/**
 * spread.js - below the table of shards: the rules for prefixes, and the requests that were refused for their keys.
 */
import { byId, make, mendList, setText } from './dom.js';
import { formatSpan } from './format.js';
import { getSpread, sentence } from './server.js';

/** @type {Record<string, string>} */
const RULE_STATES = {
	declared: 'spread', assumed: 'spread, as a rebalance assumed', gathering: 'being gathered',
	gathered: 'gathered, and stays', placed: 'moved whole, and stays'
};

let isAskingForSpread = false;
let hasUncured = false;

/** Would one of the listed requests still be refused? */
export const hasUncuredRefusals = () => hasUncured;

/** @param {Record<string, string>} rule */
function ruleRow(rule) {
	const words = [RULE_STATES[rule.state], rule.independent === 'yes' && 'independent',
		rule.by && `cut by ${rule.by}`];
	return make('tr', {}, make('td', {}, rule.prefix ? make('code', {}, rule.prefix) : '(all keys)'),
		make('td', {}, rule.database), make('td', {}, words.filter(Boolean).join('; ')));
}

/** @param {Record<string, string>} row */
function refusalRow(row) {
	const keys = row.with ? [make('code', {}, row.key), ' and ', make('code', {}, row.with)]
		: ['shown to administrators'];
	return make('tr', {}, make('td', {}, `${formatSpan(1000 * Number(row.seconds_ago))} ago`),
		make('td', {}, ...keys), make('td', {}, row.cure ? make('code', {}, row.cure) : 'cured'));
}

/** The node asks all others, which may take seconds. So the overview does not wait for this. */
export async function showSpread() {
	if (isAskingForSpread)
		return;
	isAskingForSpread = true;
	try {
		const { rules, refusals, remark } = await getSpread();
		hasUncured = refusals.some((row) => row.cure);
		mendList(byId('rule-list'), ...rules.map(ruleRow));
		mendList(byId('refusal-list'), ...refusals.map(refusalRow));
		byId('rule-table').hidden = rules.length === 0;
		byId('refusal-table').hidden = refusals.length === 0;
		setText(byId('spread-note'), [rules.length === 0 && 'No prefix has a rule.',
			refusals.length === 0 && 'No request was refused lately because its keys were apart.',
			remark && sentence(remark)].filter(Boolean).join(' '));
	} catch (error) {
		setText(byId('spread-note'), `The rules and refusals cannot be read: ${/** @type {Error} */ (error).message}`);
	}
	isAskingForSpread = false;
}
