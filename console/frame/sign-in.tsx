/**
 * The forms that sign in and out. The token is kept only in the page's memory, so a reload asks for it again.
 * Password managers can fill it in.
 */
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { ActionDialog } from '../design/dialog.tsx';
import { ErrorNotice } from '../design/error-notice.tsx';
import { editedTables } from '../screens/data/pending-edits.ts';
import { go } from '../state/place.ts';
import { isUnnamed, ownerOf, signIn, signOut } from '../state/session.ts';
import { useStore } from '../state/store.ts';
import { forgetOwnText, typedEntries } from '../state/typed.ts';
import { running } from '../state/work.ts';

/** Only the user knows whether a token without a subject renews the last one, so neither answer is preset. */
const RENEWALS = [
  [true, 'Keep my scripts and pending edits'],
  [false, 'Start without them'],
] as const;

/** Covers the page and its dialogs, which keep their state behind it. */
export function SignIn({ refusal }: { readonly refusal: Error | null }) {
  const [token, setToken] = useState('');
  const [isRenewal, setRenewal] = useState(false);
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState(refusal);
  const dialog = useRef<HTMLDialogElement>(null);
  const edited = editedTables().map(({ volume, table }) => `${table} of ${volume}`);
  const cover = (): void => dialog.current?.showModal();
  useLayoutEffect(() => {
    const element = dialog.current;
    const before = document.activeElement;
    cover();
    return () => {
      element?.remove();
      if (before instanceof HTMLElement) before.focus();
    };
  }, []);
  return (
    <dialog ref={dialog} class="cover" aria-label="Sign in" onClose={cover}>
      <form
        class="sign-in"
        onSubmit={async (event) => {
          event.preventDefault();
          if (token.trim() === '') return;
          setBusy(true);
          await signIn(token.trim(), isRenewal).catch(setError);
          setBusy(false);
        }}
      >
        <img class="mark" src="./icon.svg" alt="" />
        <h1>Tidemark</h1>
        <p class="soft">This compute node requires a token. You can use the same one as your applications.</p>
        {/* Password managers save a password only if the form has a user name. */}
        <input
          class="heard"
          type="text"
          autocomplete="username"
          value={location.host}
          readonly
          tabIndex={-1}
        />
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
        {edited.length > 0 && (
          <p role="status">
            <b>Edits are pending in {edited.join(', ')}.</b>{' '}
            {!isUnnamed(ownerOf()) && `They show again only for a token of ${ownerOf()}.`}
          </p>
        )}
        {isUnnamed(ownerOf()) &&
          typedEntries().length > 0 &&
          RENEWALS.map(([keeps, label]) => (
            <label key={label} class="row">
              <input type="radio" name="renewal" required onChange={() => setRenewal(keeps)} />
              {label}
            </label>
          ))}
        {error !== null && <ErrorNotice error={error} />}
        <button type="submit" class="button main" disabled={isBusy || token.trim() === ''}>
          Sign in
        </button>
      </form>
    </dialog>
  );
}

export function SignOut({ onClose }: { readonly onClose: () => void }) {
  const [busy] = [...useStore(running)].filter(([key]) => key !== 'Sign out');
  return (
    <ActionDialog
      title="Sign out"
      verb="Sign out"
      isReady={busy === undefined}
      onClose={onClose}
      act={async () => {
        forgetOwnText();
        go({ subject: null, query: {} }, { isReplacing: true });
        signOut();
      }}
    >
      <p>This deletes your scripts, pending edits and recent statements from this browser tab.</p>
      {busy !== undefined && <p>First stop this action, or wait for its outcome: {busy[1].title}.</p>}
    </ActionDialog>
  );
}
