/**
 * The dashboard's entry point: alternates between a session and the login page. The first session has no user.
 *
 * Two rules hold in every view: the address is its state (address.ts), and it owns its requests (requests.ts).
 */
import { render, type VNode } from 'preact';
import { Dashboard } from './dashboard.tsx';
import { keepFocus } from './focus.ts';
import { LoginPage } from './login.tsx';
import { newSession, SessionContext, type Login, type Session } from './session.ts';

const root = document.getElementById('app') as HTMLElement;

function show(session: Session, view: VNode): void {
  // Unmounting aborts every request, and leaves no state for the next user.
  render(null, root);
  render(<SessionContext.Provider value={session}>{view}</SessionContext.Provider>, root);
}

function showDashboard(login?: Login): void {
  show(newSession(login, showLogin), <Dashboard />);
}

function showLogin(reason: string): void {
  document.title = 'quorate';
  show(
    newSession(undefined, () => {}),
    <LoginPage reason={reason} onDone={showDashboard} />,
  );
}

keepFocus(root);
showDashboard();
