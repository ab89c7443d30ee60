/** The sidebar with the volume list. Typing filters it, and the arrow keys and Enter choose a volume. */
import { useState, useEffect } from 'preact/hooks';
import { Button } from '../design/controls.tsx';
import { Icon } from '../design/icon.tsx';
import { openAction } from '../state/actions.ts';
import { volumes } from '../state/cluster.ts';
import { formatPlace, go, place, placeWith } from '../state/place.ts';
import { useRights } from '../state/rights.ts';
import { useStore } from '../state/store.ts';
import { useVolumesContaining } from '../state/volume-search.ts';
import { useWindowed } from '../state/windowed.ts';
import { useEnter } from './enter-key.ts';
import { linesOf } from './volume-tree.ts';
import './side.css';

const LINE_PX = 32;
const EXPIRY_FORMAT = { month: 'short', day: 'numeric', hour: 'numeric', minute: 'numeric' } as const;
/** Shorter lists need no filter field. */
const FILTERED_FROM = 8;

export function Side({ onChosen }: { readonly onChosen: () => void }) {
  const here = useStore(place);
  const known = useStore(volumes);
  const rights = useRights();
  const [wanted, setWanted] = useState('');
  const [active, setActive] = useState(0);
  const { all, isSettled, hasMoreMatches, error } = useVolumesContaining(wanted);
  const isCut = wanted === '' ? known?.isPartial === true : hasMoreMatches;
  const lines = linesOf(all, wanted, isCut);
  const { box, from, to, bringIntoView } = useWindowed<HTMLUListElement>(lines.length, LINE_PX);
  const current = wanted === '' ? lines.findIndex(({ volume }) => volume.name === here.volume) : 0;
  useEffect(() => {
    if (current >= 0) bringIntoView(current);
  }, [here.volume, wanted, current < 0]);
  const choose = (name: string): void => {
    go({ volume: name, pointInTime: null, screen: here.screen });
    onChosen();
  };
  const enter = useEnter(wanted, isSettled || error !== null, () => {
    if (isSettled && lines[active] !== undefined) choose(lines[active].volume.name);
  });
  const onKeyDown = (event: KeyboardEvent): void => {
    const step = event.key === 'ArrowDown' ? 1 : event.key === 'ArrowUp' ? -1 : 0;
    if (step !== 0) {
      const next = Math.max(0, Math.min(lines.length - 1, active + step));
      setActive(next);
      bringIntoView(next);
      event.preventDefault();
    } else if (event.key === 'Enter') {
      enter((event.currentTarget as HTMLInputElement).value);
    } else if (event.key === 'Escape') {
      setWanted('');
    }
  };
  return (
    <nav class="side" aria-label="Volumes">
      <div class="side-head">
        <h2>Volumes</h2>
        {all.length >= FILTERED_FROM && <span class="soft number">{known?.total.toLocaleString('en')}</span>}
        {rights.canSomewhere('admin') && (
          <Button
            look="plain icon"
            title="New volume"
            aria-label="New volume"
            onClick={() => openAction({ kind: 'create' })}
          >
            <Icon name="plus" />
          </Button>
        )}
      </div>
      {all.length >= FILTERED_FROM && (
        <input
          class="field"
          type="search"
          placeholder="Filter"
          aria-label="Filter volumes"
          value={wanted}
          onInput={(event) => {
            setWanted(event.currentTarget.value);
            setActive(0);
          }}
          onKeyDown={onKeyDown}
        />
      )}
      <ul ref={box} class="volumes">
        <li style={{ height: `${from * LINE_PX}px` }} aria-hidden="true" />
        {lines.slice(from, to).map(({ volume: { name, expiresAtMicros, isOverdue }, depth }, i) => (
          <li key={name}>
            <a
              class={`volume ${wanted !== '' && from + i === active ? 'active' : ''}`}
              style={{ paddingLeft: `${12 + Math.min(depth, 6) * 14}px` }}
              aria-current={name === here.volume ? 'page' : undefined}
              href={formatPlace(placeWith({ volume: name, pointInTime: null, screen: here.screen }))}
              onClick={onChosen}
            >
              {depth > 0 && <Icon name="branch" />}
              <span>{name}</span>
              {expiresAtMicros !== undefined && (
                <small
                  class="soft"
                  title={`Expires at ${new Date(expiresAtMicros / 1_000).toLocaleString()}, unless it has clones or snapshots`}
                >
                  {isOverdue ? 'overdue since' : 'until'}{' '}
                  {new Date(expiresAtMicros / 1_000).toLocaleString(undefined, EXPIRY_FORMAT)}
                </small>
              )}
            </a>
          </li>
        ))}
        <li style={{ height: `${(lines.length - to) * LINE_PX}px` }} aria-hidden="true" />
      </ul>
      {isCut && <p class="side-note">Only the first volumes are listed. Type a name to find the others.</p>}
      {wanted !== '' && isSettled && lines.length === 0 && (
        <p class="side-note">No volume matches “{wanted}”.</p>
      )}
      {error !== null && (
        <p class="side-note">
          The list {all.length === 0 ? 'could not be read' : 'may be out of date'}: {error.message}.
        </p>
      )}
    </nav>
  );
}
