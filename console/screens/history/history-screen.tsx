/** The History screen, which selects a point in time and offers actions on it. */
import { useRef, useState } from 'preact/hooks';
import { VolumeFilter } from '../../actions/volume-filter.tsx';
import { Button } from '../../design/controls.tsx';
import { Icon } from '../../design/icon.tsx';
import { lineageIn, mayMerge } from '../../frame/volume-tree.ts';
import { Known } from '../../frame/known.tsx';
import { openAction } from '../../state/actions.ts';
import { heartbeat, volumes } from '../../state/cluster.ts';
import { notifyFailure } from '../../state/notices.ts';
import type { Place } from '../../state/place.ts';
import { agoText, look, stamps, timeText } from '../../state/point-in-time.ts';
import { reloadData, revision, rewinds } from '../../state/revision.ts';
import { CLUSTER, useRights } from '../../state/rights.ts';
import { useStore } from '../../state/store.ts';
import { useRepeated, useRequest } from '../../state/use-request.ts';
import { useVolumesContaining } from '../../state/volume-search.ts';
import { Axis, type Span } from './axis.tsx';
import { Commits } from './commits.tsx';
import { Deployment } from './deployment.tsx';
import { Landmarks } from './landmarks.tsx';
import { Menu } from './menu.tsx';
import { backtracksIn, type Past, readPast } from './past.ts';
import './history.css';

/** The history is read again this soon after a commit. Snapshots and clones leave no trace in the live status. */
const AFTER_COMMIT_MS = 1_000;
const REFRESH_MS = 10_000;

export function HistoryScreen({ here }: { readonly here: Place }) {
  const { volume } = here;
  const vdl = useStore(heartbeat)?.liveStatus?.vdl;
  const readAtVdl = useRef(vdl);
  const read = (): Promise<Past> => {
    readAtVdl.current = vdl;
    return readPast(volume);
  };
  const past = useRequest(read, [volume], useStore(revision));
  useRepeated(past, vdl === readAtVdl.current ? REFRESH_MS : AFTER_COMMIT_MS);
  return (
    <div class="centred-column history">
      <Known request={past} what="The history" waiting="Reading the history…">
        {(value) => <VolumePast key={here.pointInTime} here={here} past={value} />}
      </Known>
    </div>
  );
}

const MICROS = 1_000;
const SPANS = [
  ['15 minutes', 15 * 60_000],
  ['Hour', 3_600_000],
  ['Day', 24 * 3_600_000],
  ['All', null],
] as const;

/** The selected point in time. `at` is its name in commands. */
interface Chosen {
  readonly micros: number;
  readonly at: string;
  readonly lsn: number | null;
}

interface VolumePastProps {
  readonly here: Place;
  readonly past: Past;
}

function VolumePast({ here, past }: VolumePastProps) {
  const { volume, pointInTime } = here;
  const rights = useRights();
  const mayBranch = rights.can('branch', volume);
  const [spanMs, setSpanMs] = useState<number | null>(null);
  const span = spanOf(past, spanMs);
  const stamp = useStore(stamps).get(`${volume}@${pointInTime}`) ?? past.oldestMicros;
  const ofHead =
    pointInTime === null
      ? null
      : { micros: stamp, at: pointInTime, lsn: Number(pointInTime.slice('lsn:'.length)) };
  const known = useStore(volumes)?.all ?? [];
  // A choice ends when any client backtracks or replaces the volume.
  const era = [
    useStore(rewinds),
    backtracksIn(past.timeline).at(-1)?.leftLsn,
    past.timeline.runs[0]?.openedAtMicros,
  ].join();
  const [choice, setChoice] = useState<{ readonly era: string; readonly chosen: Chosen | null } | null>(null);
  const picked = choice?.era === era ? choice.chosen : null;
  const setChosen = (chosen: Chosen | null): void => setChoice({ era, chosen });
  const chosen = picked ?? ofHead;
  const others = known.filter(({ name }) => name !== volume);
  const shown = chosen?.micros ?? span.toMicros;
  const source = chosen === null ? volume : `${volume}@${chosen.at}`;
  const isInBackup = chosen !== null && isBeforeWindow(past, chosen.micros);
  return (
    <>
      <div class="row wraps">
        <h1 class="fills">
          {chosen === null ? 'Now' : timeText(chosen.micros)}{' '}
          <small class="soft">{chosen !== null && agoText(chosen.micros)}</small>
        </h1>
        {picked !== null && (
          <Button look="text" onClick={() => setChosen(null)}>
            {pointInTime === null ? 'Back to now' : `Back to ${timeText(stamp)}`}
          </Button>
        )}
        <div class="row" role="group" aria-label="Time range">
          {SPANS.map(([label, ms]) => (
            <Button key={label} look="plain" aria-pressed={ms === spanMs} onClick={() => setSpanMs(ms)}>
              {label}
            </Button>
          ))}
          <Button look="plain icon" title="Reload" aria-label="Reload" onClick={reloadData}>
            <Icon name="again" />
          </Button>
        </div>
      </div>
      <Axis
        past={past}
        span={span}
        chosenMicros={shown}
        onChoose={(micros) =>
          setChosen(micros >= span.toMicros && pointInTime === null ? null : chosenAt(past, micros))
        }
      />
      <div class="row wraps">
        {chosen !== null && !isInBackup && (
          <Button
            look="main"
            onClick={() => {
              look(volume, chosen.at, { screen: 'data' }).catch(notifyFailure);
            }}
          >
            View
          </Button>
        )}
        {chosen !== null && !isInBackup && (
          <Button
            onClick={() =>
              openAction({
                kind: 'changes',
                from: source,
                to: volume,
                title: `Since ${timeText(chosen.micros)}`,
              })
            }
          >
            What changed since
          </Button>
        )}
        {rights.canSomewhere('branch') && !isInBackup && (
          <Button onClick={() => openAction({ kind: 'clone', volume, at: chosen?.at ?? null })}>Clone</Button>
        )}
        {mayBranch && !isInBackup && (
          <Button onClick={() => openAction({ kind: 'snapshot', volume, at: chosen?.at ?? null })}>
            Snapshot
          </Button>
        )}
        {mayBranch && chosen !== null && !isInBackup && (
          <Button onClick={() => openAction({ kind: 'backtrack', volume, to: chosen.at })}>Backtrack</Button>
        )}
        {rights.can('admin', CLUSTER) && isInBackup && (
          <Button look="main" onClick={() => openAction({ kind: 'restore', volume, at: chosen.at })}>
            Restore as a new volume
          </Button>
        )}
        <span class="fills" />
        {!isInBackup && others.length > 0 && <CompareWith volume={volume} source={source} />}
        {!isInBackup &&
          others.some(({ name }) => rights.can('branch', name) && mayMerge(known, volume, name)) && (
            <Button onClick={() => openAction({ kind: 'merge', from: source })}>Merge</Button>
          )}
        {rights.can('admin', volume) && <VolumeMenu volume={volume} />}
      </div>
      <Deployment volume={volume} />
      <Landmarks volume={volume} past={past} mayBranch={mayBranch} />
      <section>
        <h2>
          Commits{' '}
          {past.hasMore && <small class="soft">The axis shows only the newest {past.commits.length}</small>}
        </h2>
        <Commits
          here={here}
          newestLsn={past.window.newestLsn}
          chosenLsn={chosen?.lsn ?? null}
          mayWrite={rights.can('write', volume)}
          mayBranch={mayBranch}
        />
      </section>
    </>
  );
}

/** Compares from the ancestor to the clone, at first only since the two diverged, so that the clone's changes appear as it made them. */
function CompareWith({ volume, source }: { readonly volume: string; readonly source: string }) {
  const [wanted, setWanted] = useState('');
  const { all } = useVolumesContaining(wanted);
  // The ancestor keeps that state for its clone, also outside both history windows.
  const branchOf = (clone: string, ancestor: string): string | undefined => {
    const branch = lineageIn(all, clone).find(({ parent }) => parent?.name === ancestor);
    return branch && `${ancestor}@lsn:${branch.parent?.lsn}`;
  };
  const choices = all
    .filter(({ name }) => name !== volume && name.includes(wanted))
    .map(({ name }) => {
      const own = branchOf(volume, name);
      const [from, to] = own === undefined ? [source, name] : [name, source];
      const branch = own ?? branchOf(name, volume);
      return [name, { kind: 'changes', from, to, branch, title: `From ${from} to ${to}` }] as const;
    });
  return (
    <>
      <VolumeFilter label="Find a volume to compare" value={wanted} onInput={setWanted} />
      <Menu label="Compare" choices={choices} />
    </>
  );
}

function VolumeMenu({ volume }: { readonly volume: string }) {
  const { parent, isMasked, maskedFrom } = volumes.value?.all.find(({ name }) => name === volume) ?? {};
  const source = parent?.name ?? maskedFrom ?? '';
  const reset = { kind: 'clone', volume: source, at: null, reset: volume } as const;
  const choices = [
    ...(parent != null || isMasked
      ? [[source === '' ? 'Reset' : `Reset from ${source}`, reset] as const]
      : []),
    ['Change the history window', { kind: 'window', volume }],
    [`Drop ${volume}`, { kind: 'drop', volume }],
  ] as const;
  return <Menu label="More" choices={choices} />;
}

/** Returns the last `ms` milliseconds, or all retained history if `ms` is null. */
function spanOf({ oldestMicros, nowMicros: toMicros, timeline }: Past, ms: number | null): Span {
  if (ms !== null) return { fromMicros: toMicros - ms * MICROS, toMicros };
  const oldest = Math.min(oldestMicros, ...timeline.backups.map(({ fromMicros }) => fromMicros));
  return { fromMicros: Math.min(oldest, toMicros - 1_000 * MICROS), toMicros };
}

/** Prefers the LSN of the preceding commit, because an LSN always names the same state. */
function chosenAt({ commits, timeline }: Past, micros: number): Chosen {
  // Before a backtrack the volume showed commits that are not in the list.
  const isListed = backtracksIn(timeline).every((backtrack) => backtrack.micros <= micros);
  const before = commits.find(({ committedAtMicros }) => committedAtMicros <= micros);
  if (isListed && before !== undefined) return { micros, at: `lsn:${before.lsn}`, lsn: before.lsn };
  return { micros, at: new Date(micros / MICROS).toISOString(), lsn: null };
}

function isBeforeWindow({ oldestMicros, timeline }: Past, micros: number): boolean {
  const isBacked = timeline.backups.some(
    ({ fromMicros, toMicros }) => micros >= fromMicros && micros <= toMicros,
  );
  return isBacked && micros < oldestMicros;
}
