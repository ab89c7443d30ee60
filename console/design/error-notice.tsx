/** Shows an error with its next step and its code. */
import { useLayoutEffect, useRef } from 'preact/hooks';
import { sentence } from '../state/notices.ts';
import { Button } from './controls.tsx';
import { Prose } from './prose.tsx';

interface ErrorNoticeProps {
  readonly error: unknown;
  readonly again?: () => void;
  /** A name with which the message may begin. It keeps its case. */
  readonly about?: string | undefined;
}

export function ErrorNotice({ error, again, about }: ErrorNoticeProps) {
  const { message, nextStep, code } = error as Error & { nextStep?: string | null; code?: string };
  const box = useRef<HTMLDivElement>(null);
  // A dialog's buttons stay in view, while the error that they caused may be at the end of a long form.
  useLayoutEffect(() => {
    if (box.current?.closest('dialog')) box.current.scrollIntoView({ block: 'nearest' });
  }, [message]);
  return (
    <div ref={box} class="trouble" role="alert">
      <b>
        <Prose text={sentence(message, about)} />
      </b>
      {nextStep != null && (
        <span>
          <Prose text={sentence(nextStep)} />
        </span>
      )}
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
