/** Shows an error with its next step and its code. */
import { sentence } from '../state/notices.ts';

export function ErrorNotice({ error, again }: { readonly error: unknown; readonly again?: () => void }) {
  const { message, nextStep, code } = error as Error & { nextStep?: string | null; code?: string };
  return (
    <div class="trouble" role="alert">
      <b>{sentence(message)}</b>
      {nextStep != null && <span>{sentence(nextStep)}</span>}
      <span class="row soft">
        {code !== undefined && <code>{code}</code>}
        {again !== undefined && (
          <button type="button" class="button text" onClick={again}>
            Try again
          </button>
        )}
      </span>
    </div>
  );
}
