/** Shows what the commits of one action changed, without other clients' commits between them. */
import { useState } from 'preact/hooks';
import { Command } from '../design/command.tsx';
import { Button } from '../design/controls.tsx';
import { Dialog } from '../design/dialog.tsx';
import { type Action, closeAction } from '../state/actions.ts';
import { ChangesView } from './changes-view.tsx';
import { pointsAround } from './committed.ts';

/** Each range is compared in a request of its own. */
const PAGE = 10;

export function CommitsDialog({ volume, ranges }: Extract<Action, { readonly kind: 'commits' }>) {
  const [count, setCount] = useState(PAGE);
  return (
    <Dialog title="What changed" isWide onClose={closeAction}>
      {ranges.slice(0, count).map(([first, last]) => {
        const [from, to] = pointsAround(volume, last, first);
        return (
          <div key={first} class="changes">
            <ChangesView from={from} to={to} />
            <Command text={`tidemark diff ${from} ${to}`} />
          </div>
        );
      })}
      {count < ranges.length && <Button onClick={() => setCount(count + PAGE)}>Show later commits</Button>}
    </Dialog>
  );
}
