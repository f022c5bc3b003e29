/**
 * login.js - the form for user and password, and the logout.
 *
 * The login is only in this page's memory (server.js). A cookie would also go to every other port of the host, and the
 * browser would add it to requests that other pages make. There is no session in the server, so a restart or a failover
 * keeps the login, and a changed password ends it.
 */
import { byId, inputById, setText } from './dom.js';
import { failureText, getMe, hasLogin, LoginNeeded, setLogin } from './server.js';

/** Tells the other tabs of this console of a logout. */
const logouts = new BroadcastChannel(`logout ${location.pathname}`);
let isLeaving = false;

/**
 * Forget the login, and load the page anew: only that drops all that its parts have read, and closes the watch.
 * @param {string} why  is shown with the form
 * @param {string} address  the part after the #, which may name keys
 */
function startOver(why, address) {
	if (isLeaving)
		return;
	isLeaving = true;
	setLogin(null);
	document.body.hidden = true;
	document.title = 'kvd';
	history.replaceState({ why }, '', location.pathname + address);
	location.reload();
}

const logOut = () => startOver('You are logged out.', '');

/**
 * The server has refused a page that was showing something.
 * @returns {Promise<never>}  which stays pending, since the page is replaced
 */
export function loseAccess() {
	startOver(hasLogin() ? 'The server no longer accepts your login. Log in again.'
		: 'The server now asks for a login.', location.hash);
	return new Promise(() => undefined);
}

/** @returns {Promise<boolean>}  false: the form says why not */
async function tryLogin() {
	const password = inputById('login-password');
	setText(byId('login-message'), '');
	setLogin({ user: inputById('login-user').value.trim(), password: password.value });
	try {
		await getMe();
		return true;
	} catch (error) {
		setLogin(null);
		setText(byId('login-message'), failureText(error));
		if (error instanceof LoginNeeded) {
			password.value = '';
			password.focus();
		}
		return false;
	}
}

/** Show the form in place of the pages, until the server has accepted what was typed. */
export async function askForLogin() {
	const form = /** @type {HTMLFormElement} */ (byId('login'));
	/* The server would refuse the password, but only after it has crossed the network. */
	const unsafe = !isSecureContext && 'This address has no TLS, so others could read your password. '
		+ 'Open the console with https://, or as localhost, for example through ssh -L.';
	setText(byId('login-message'), unsafe || history.state?.why || '');
	history.replaceState(null, '');
	byId('login-fields').hidden = Boolean(unsafe);
	byId('main').hidden = byId('lost').hidden = true;
	form.hidden = false;
	byId('login-user').focus();
	do
		await new Promise((done) => { form.addEventListener('submit', done, { once: true }); });
	while (!await tryLogin());
	form.reset();
	form.hidden = true;
	byId('main').hidden = byId('logout').hidden = false;
	byId('main').focus({ preventScroll: true });
}

byId('login').addEventListener('submit', (event) => event.preventDefault());
byId('logout').addEventListener('click', () => {
	logouts.postMessage(null);
	logOut();
});
logouts.addEventListener('message', () => hasLogin() && logOut());
/* A browser keeps a page that was left, with its memory, for the Back button. No logout would reach it there. */
window.addEventListener('pageshow', (event) => event.persisted && hasLogin() && logOut());
