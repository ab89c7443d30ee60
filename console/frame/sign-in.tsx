/**
 * The sign-in form. The token is kept only in the page's memory, so a reload asks for it again. Password
 * managers can fill it in.
 */
import { useState } from 'preact/hooks';
import { ErrorNotice } from '../design/error-notice.tsx';
import { openSession, session } from '../state/session.ts';
import { useStore } from '../state/store.ts';

export function SignIn() {
  const state = useStore(session);
  const [token, setToken] = useState('');
  const [isBusy, setBusy] = useState(false);
  const error = state.kind === 'locked' ? state.error : null;
  return (
    <form
      class="sign-in"
      onSubmit={async (event) => {
        event.preventDefault();
        if (token.trim() === '') return;
        setBusy(true);
        await openSession(token.trim());
        setBusy(false);
      }}
    >
      <img class="mark" src="./icon.svg" alt="" />
      <h1>Tidemark</h1>
      <p class="soft">This compute node requires a token. You can use the same one as your applications.</p>
      {/* Password managers save a password only if the form has a user name. */}
      <input class="heard" type="text" autocomplete="username" value={location.host} readonly tabIndex={-1} />
      <label class="labelled">
        Token
        <input
          class="field"
          type="password"
          autocomplete="current-password"
          autofocus
          value={token}
          onInput={(event) => setToken(event.currentTarget.value)}
        />
      </label>
      {error !== null && <ErrorNotice error={error} />}
      <button type="submit" class="button main" disabled={isBusy || token.trim() === ''}>
        Sign in
      </button>
    </form>
  );
}
