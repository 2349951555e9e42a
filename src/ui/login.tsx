/** The login page. The credentials are sent once. The page polls, so that it can say why a login would fail. */
import type { VNode } from 'preact';
import { useLayoutEffect, useState } from 'preact/hooks';
import { quorumText } from './alarms.ts';
import { Header } from './controls.tsx';
import { ApiError, explain, isLoginNeeded } from './errors.ts';
import { poll, useTask } from './requests.ts';
import type { Login } from './session.ts';

interface Props {
  readonly reason: string;
  /** Gets no login if authentication has been disabled. */
  readonly onDone: (login?: Login) => void;
}

export function LoginPage({ reason, onDone }: Props): VNode {
  const [problem, setProblem] = useState('');
  const [message, setMessage] = useState(reason);
  const [sent, setSent] = useState<FormData>();
  // A login that failed during a problem of the server says nothing once that is over.
  useLayoutEffect(() => (problem === '' ? undefined : () => setMessage('')), [problem === '']);
  useTask(
    (api) =>
      poll(api, async () => {
        try {
          await api.cluster();
          if (!api.signal.aborted) onDone();
        } catch (error) {
          if (error instanceof ApiError && error.lostQuorum !== undefined) setProblem(quorumText(error.lostQuorum));
          else setProblem(isLoginNeeded(error) ? '' : `${explain(error)} Trying again.`);
        }
      }),
    [],
  );
  useTask(
    async (api) => {
      if (sent === undefined) return;
      setMessage('');
      const user = sent.get('user') as string;
      try {
        const token = await api.logIn(user, sent.get('password') as string);
        if (!api.signal.aborted) onDone({ user, token });
      } catch (error) {
        api.signal.throwIfAborted();
        setMessage(explain(error));
        if (!(error instanceof ApiError)) setProblem(explain(error));
        setSent(undefined);
      }
    },
    [sent],
  );
  return (
    <>
      <Header />
      <p class="banner" role="alert">
        {problem}
      </p>
      <main class="login">
        <form
          class="card"
          onSubmit={(event) => {
            event.preventDefault();
            setSent(sent ?? new FormData(event.currentTarget));
          }}
        >
          <h2>Log in</h2>
          <p class="message" role="alert">
            {message}
          </p>
          <label class="field">
            <span>User</span>
            <input name="user" autocomplete="username" required />
          </label>
          <label class="field">
            <span>Password</span>
            <input name="password" type="password" autocomplete="current-password" />
          </label>
          <button class="primary" aria-disabled={sent !== undefined}>
            Log in
          </button>
        </form>
      </main>
    </>
  );
}
