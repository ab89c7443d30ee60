/** Shows an error with its next step and its code. */
import { sentence } from '../state/notices.ts';
import { Button } from './controls.tsx';

export function ErrorNotice({ error, again }: { readonly error: unknown; readonly again?: () => void }) {
  const { message, nextStep, code } = error as Error & { nextStep?: string | null; code?: string };
  return (
    <div class="trouble" role="alert">
      <b>{sentence(message)}</b>
      {nextStep != null && <span>{sentence(nextStep)}</span>}
      <span class="row soft">
        {code !== undefined && <code>{code}</code>}
        {again !== undefined && (
          <Button look="text" onClick={again}>
            Try again
          </Button>
        )}
      </span>
    </div>
  );
}
