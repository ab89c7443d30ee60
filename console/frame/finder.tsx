/** The Ctrl+K dialog, which finds any volume, table or action by a part of its name. */
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { VolumeNode } from '../api/admin.ts';
import { MenuItem } from '../design/controls.tsx';
import { type Action, openAction } from '../state/actions.ts';
import { notices } from '../state/notices.ts';
import { go, place, SCREENS, source } from '../state/place.ts';
import { CLUSTER, useRights } from '../state/rights.ts';
import { type Table, useSchema } from '../state/schema.ts';
import { useStore } from '../state/store.ts';
import { useVolumesContaining } from '../state/volume-search.ts';
import { useEnter } from './enter-key.ts';
import { TITLES } from './head.tsx';
import { mayMerge } from './volume-tree.ts';
import './finder.css';
import './known.css';

interface Finding {
  readonly name: string;
  readonly kind: string;
  readonly run: () => void;
}

const MAX_SHOWN = 50;

export function Finder({ onClose }: { readonly onClose: () => void }) {
  const dialog = useRef<HTMLDialogElement>(null);
  const list = useRef<HTMLUListElement>(null);
  const [wanted, setWanted] = useState('');
  const [active, setActive] = useState(0);
  const volumes = useVolumesContaining(wanted);
  const schema = useSchema(source(useStore(place)));
  const found = best(useFindings(volumes.all, schema?.tables ?? []), wanted);
  const gaps = [
    volumes.error && `The volumes could not be searched: ${volumes.error.message}`,
    schema?.error && `The tables could not be searched: ${schema.error.message}`,
  ].filter((gap) => typeof gap === 'string');
  useLayoutEffect(() => dialog.current?.showModal(), []);
  useLayoutEffect(() => void list.current?.children[active]?.scrollIntoView({ block: 'nearest' }), [active]);
  const choose = (finding: Finding | undefined): void => {
    if (finding === undefined) return;
    dialog.current?.close();
    onClose();
    finding.run();
  };
  const isSearched = (volumes.isSettled || volumes.error !== null) && schema !== null;
  const isMeant = active > 0 || found[0]?.name.toLowerCase() === wanted.trim().toLowerCase();
  const enter = useEnter(wanted, isSearched || isMeant, () => choose(found[active]));
  const onKeyDown = (event: KeyboardEvent): void => {
    const step = event.key === 'ArrowDown' ? 1 : event.key === 'ArrowUp' ? -1 : 0;
    if (step !== 0) setActive((active + step + found.length) % Math.max(1, found.length));
    else if (event.key === 'Enter') enter((event.currentTarget as HTMLInputElement).value);
    else return;
    event.preventDefault();
  };
  return (
    <dialog
      ref={dialog}
      class="finder"
      aria-label="Find"
      onClose={onClose}
      onClick={(event) => event.target === dialog.current && dialog.current?.close()}
    >
      <input
        role="combobox"
        aria-expanded="true"
        aria-controls="findings"
        aria-activedescendant={`finding-${active}`}
        aria-label="Find a volume, table or action"
        placeholder="Find a volume, table or action"
        spellcheck={false}
        value={wanted}
        onInput={(event) => {
          setWanted(event.currentTarget.value);
          setActive(0);
        }}
        onKeyDown={onKeyDown}
      />
      <ul ref={list} id="findings" role="listbox">
        {found.map((finding, i) => (
          <li
            key={`${finding.kind} ${finding.name}`}
            id={`finding-${i}`}
            role="option"
            aria-selected={i === active}
          >
            <MenuItem tabIndex={-1} onClick={() => choose(finding)}>
              <span>{finding.name}</span>
              <span>{finding.kind}</span>
            </MenuItem>
          </li>
        ))}
        {found.length + gaps.length === 0 && (
          <li class="soft">{volumes.isSettled && schema !== null ? 'No matches.' : 'Searching…'}</li>
        )}
      </ul>
      {gaps.map((gap) => (
        <p key={gap} class="stale-note" role="alert">
          {gap}
        </p>
      ))}
    </dialog>
  );
}

function useFindings(known: readonly VolumeNode[], tables: readonly Table[]): readonly Finding[] {
  const here = useStore(place);
  const rights = useRights();
  const { volume, pointInTime: at } = here;
  const hasTarget = known.some(({ name }) => rights.can('branch', name) && mayMerge(known, volume, name));
  const actions: readonly (readonly [name: string, isOffered: boolean, action: Action])[] = [
    ['New volume', rights.canSomewhere('admin'), { kind: 'create' }],
    ['Connect', rights.has('read', volume), { kind: 'connect' }],
    [
      'Import a file',
      at === null && (rights.can('write', volume) || rights.canSomewhere('admin')),
      { kind: 'import', volume },
    ],
    [`Clone ${volume}`, rights.canSomewhere('branch'), { kind: 'clone', volume, at }],
    [`Create a snapshot of ${volume}`, rights.can('branch', volume), { kind: 'snapshot', volume, at }],
    [`Merge ${volume}`, hasTarget, { kind: 'merge', from: source(here) }],
    [
      `Backtrack ${volume} to this point in time`,
      at !== null && rights.can('branch', volume),
      { kind: 'backtrack', volume, to: at ?? '' },
    ],
    [`Change the history window of ${volume}`, rights.can('admin', volume), { kind: 'window', volume }],
    [`Drop ${volume}`, rights.can('admin', volume), { kind: 'drop', volume }],
    ['Scrub: check all data', rights.has('admin', CLUSTER), { kind: 'scrub' }],
    ['Add a storage node', rights.has('admin', CLUSTER), { kind: 'add-node' }],
  ];
  const ofNotices = useStore(notices).flatMap((notice) =>
    notice.actions.map(({ label, run }) => ({
      name: label,
      kind: notice.text,
      run,
    })),
  );
  return [
    ...tables.map(({ name, kind }) => ({ name, kind, run: () => go({ screen: 'data', subject: name }) })),
    ...SCREENS.map((screen) => ({ name: TITLES[screen], kind: 'screen', run: () => go({ screen }) })),
    ...ofNotices,
    ...(at === null ? [] : [{ name: 'Back to now', kind: 'action', run: () => go({ pointInTime: null }) }]),
    ...known.map(({ name }) => ({
      name,
      kind: 'volume',
      run: () => go({ volume: name, pointInTime: null }),
    })),
    ...actions
      .filter(([, isOffered]) => isOffered)
      .map(([name, , action]) => ({ name, kind: 'action', run: () => openAction(action) })),
  ];
}

/** Ranks matches: first at the start of the name, then at the start of a word, then anywhere. */
export function best(findings: readonly Finding[], wanted: string): readonly Finding[] {
  const letters = wanted.trim().toLowerCase();
  if (letters === '') return findings.slice(0, MAX_SHOWN);
  const ranked = findings.flatMap((finding) => {
    const at = finding.name.toLowerCase().indexOf(letters);
    if (at < 0) return [];
    const isWord = at === 0 || /[\s_-]/.test(finding.name[at - 1]!);
    return [{ finding, rank: at === 0 ? 0 : isWord ? 1 : 2 }];
  });
  return ranked
    .sort((a, b) => a.rank - b.rank)
    .map(({ finding }) => finding)
    .slice(0, MAX_SHOWN);
}
