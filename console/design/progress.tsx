/** Shows a running action, with Stop if it can be stopped. */
import type { Running } from '../state/work.ts';
import { Button } from './controls.tsx';

export function Progress({ of }: { readonly of: Running }) {
  return (
    <div class="row" role="status">
      <progress aria-label={of.title} />
      <p class="fills">{of.progress === null ? `${of.title}…` : `${of.title}: ${of.progress}…`}</p>
      {of.stop !== null && <Button onClick={of.stop}>Stop</Button>}
    </div>
  );
}
