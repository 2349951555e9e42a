/** The dashboard's entry point: alternates between a session and the login page. The first session has no user. */
import { Api } from './api.ts';
import { header } from './header.ts';
import { loginPage } from './login.ts';
import { Session } from './session.ts';

function showSession(root: HTMLElement, api: Api, user?: string): void {
  const session = new Session(api, user, (reason) => showLogin(root, reason));
  root.replaceChildren(...session.elements);
  session.start();
}

function showLogin(root: HTMLElement, reason: string): void {
  const api = new Api();
  document.title = 'quorate';
  root.replaceChildren(
    header(),
    loginPage(api, reason, (user) => showSession(root, api, user)),
  );
}

const root = document.getElementById('app');
if (root !== null) showSession(root, new Api());
