/** Lists commits, newest first, with what each one did. Each expands to its changed rows. */
import { useRef, useState } from 'preact/hooks';
import { ChangesView, nameOfChange } from '../../actions/changes-view.tsx';
import { type PickedRow, selectsOf } from '../../actions/row-keys.ts';
import { Command, quoted } from '../../design/command.tsx';
import { Button, Select } from '../../design/controls.tsx';
import { ErrorNotice } from '../../design/error-notice.tsx';
import { openAction } from '../../state/actions.ts';
import { go } from '../../state/place.ts';
import { agoText, look, timeText } from '../../state/point-in-time.ts';
import { notifyFailure } from '../../state/notices.ts';
import { useSchema } from '../../state/schema.ts';
import { type CommitFilter, type CommitLog, type ListedCommit, useCommitLog } from './commit-log.ts';

interface CommitsProps {
  readonly volume: string;
  /** The volume at the point in time that the console shows. The filter offers its tables. */
  readonly source: string;
  /** The list is read again when this changes. */
  readonly newestLsn: number;
  readonly chosenLsn: number | null;
  readonly mayWrite: boolean;
  readonly mayBranch: boolean;
}

export function Commits({ volume, source, newestLsn, chosenLsn, mayWrite, mayBranch }: CommitsProps) {
  const [filter, setFilter] = useState<CommitFilter>({});
  const log = useCommitLog(volume, filter, newestLsn);
  const [opened, setOpened] = useState<number | null>(null);
  return (
    <>
      <Filters volume={volume} source={source} commits={log.commits} filter={filter} onChange={setFilter} />
      <ul class="commits-list">
        {log.commits.map((commit) => {
          const { lsn, committedAtMicros, summary, isUndone } = commit;
          const isOpen = opened === lsn;
          return (
            <li key={lsn} class={lsn === chosenLsn ? 'chosen' : ''}>
              <button type="button" aria-expanded={isOpen} onClick={() => setOpened(isOpen ? null : lsn)}>
                <span class="soft number">{timeText(committedAtMicros)}</span>
                <span class="summary">
                  {isUndone ? <span class="soft">{summary} (undone by a backtrack)</span> : summary}
                </span>
                <span class="soft ago">{agoText(committedAtMicros)}</span>
                <code class="soft">lsn:{lsn}</code>
              </button>
              {isOpen && commit.previousLsn !== null && (
                <CommitRows volume={volume} commit={commit} mayWrite={mayWrite} mayBranch={mayBranch} />
              )}
            </li>
          );
        })}
      </ul>
      <SearchState log={log} isFiltered={filter.table !== undefined || filter.kind !== undefined} />
    </>
  );
}

const KINDS = {
  insert: 'Inserts',
  update: 'Updates',
  delete: 'Deletes',
  schema: 'Schema changes',
  backtrack: 'Backtracks',
  import: 'Imports',
} as const;

interface FiltersProps extends Pick<CommitsProps, 'volume' | 'source'> {
  readonly commits: readonly ListedCommit[];
  readonly filter: CommitFilter;
  readonly onChange: (filter: CommitFilter) => void;
}

function Filters({ volume, source, commits, filter, onChange }: FiltersProps) {
  const present = useSchema(source)?.tables.flatMap(({ kind, name }) => (kind === 'table' ? name : [])) ?? [];
  // A table that has been dropped or renamed is offered once a listed commit has named it.
  const named = useRef(new Set<string>()).current;
  for (const { tables = [], schema = [] } of commits)
    for (const { table } of [...tables, ...schema.filter(({ type }) => type === 'table')]) named.add(table);
  const tables = [...new Set([...present, ...named])];
  const options = Object.entries(filter).flatMap(([name, value]) =>
    value === undefined ? [] : [` --${name} ${quoted(value)}`],
  );
  return (
    <div class="row wraps commit-filters">
      <Select
        label="Table"
        value={filter.table ?? ''}
        options={[['', 'All tables'], ...tables.map((name) => [name, name] as const)]}
        onChoose={(table) => onChange({ ...filter, table: table || undefined })}
      />
      <Select
        label="Kind of change"
        value={filter.kind ?? ''}
        options={Object.entries({ '': 'All changes', ...KINDS })}
        onChoose={(kind) => onChange({ ...filter, kind: kind || undefined })}
      />
      {options.length > 0 && <Command text={`tidemark log ${volume}${options.join('')}`} />}
    </div>
  );
}

function SearchState({ log, isFiltered }: { readonly log: CommitLog; readonly isFiltered: boolean }) {
  const { commits, searched, reachedMicros } = log;
  const reached = reachedMicros === null ? '' : `, back to ${timeText(reachedMicros)}`;
  const progress = `Searched ${searched.toLocaleString('en')} ${searched === 1 ? 'commit' : 'commits'}${reached}`;
  if (log.error !== null) return <ErrorNotice error={log.error} again={log.readOlder} />;
  if (log.isSearching) {
    return (
      <div class="row">
        <span class="soft">{searched === 0 ? 'Reading commits' : progress}…</span>
        <Button onClick={log.stop}>Stop</Button>
      </div>
    );
  }
  if (!log.isComplete) {
    return <Button onClick={log.readOlder}>Show older commits</Button>;
  }
  if (isFiltered)
    return <p class="soft">{`${commits.length === 0 ? 'No commit matches. ' : ''}${progress}.`}</p>;
  return commits.length === 0 ? <p class="soft">There are no commits in the history window.</p> : null;
}

interface CommitRowsProps extends Pick<CommitsProps, 'volume' | 'mayWrite' | 'mayBranch'> {
  readonly commit: ListedCommit;
}

function CommitRows({ volume, commit, mayWrite, mayBranch }: CommitRowsProps) {
  const [picked, setPicked] = useState<ReadonlyMap<string, PickedRow>>(new Map());
  const { lsn, cause, previousLsn, isUndone } = commit;
  const isBacktrack = cause === 'backtrack';
  const before = `lsn:${isBacktrack ? previousLsn : lsn - 1}`;
  const from = `${volume}@${before}`;
  const view = (at: string) => () => look(volume, at).then(() => go({ screen: 'data' }), notifyFailure);
  const mayUndo = mayWrite && mayBranch;
  const backtrack = () => openAction({ kind: 'backtrack', volume, to: before, isForward: isBacktrack });
  const buttons = [
    ['View before', true, view(before)],
    ['View after', true, view(`lsn:${lsn}`)],
    [
      'Undo this commit',
      mayUndo && !isBacktrack && isUndone !== true,
      () => openAction({ kind: 'undo', volume, lsn }),
    ],
    [isBacktrack ? 'Undo this backtrack' : 'Backtrack to before', mayUndo, backtrack],
  ] as const;
  return (
    <div class="commit-rows">
      <ChangesView
        from={from}
        to={`${volume}@lsn:${lsn}`}
        picked={new Set(picked.keys())}
        onPick={
          mayWrite
            ? ({ name: table, keyColumns }, rows, isPicked) => {
                const next = new Map(picked);
                for (const row of rows) {
                  if (isPicked) next.set(nameOfChange(row), { table, keyColumns, key: row.key });
                  else next.delete(nameOfChange(row));
                }
                setPicked(next);
              }
            : undefined
        }
      />
      <div class="row wraps">
        {mayWrite && picked.size > 0 && (
          <Button
            look="main"
            onClick={() =>
              openAction({
                kind: 'restore-rows',
                from,
                select: selectsOf([...picked.values()]),
                count: picked.size,
              })
            }
          >
            Restore {picked.size === 1 ? '1 row' : `${picked.size} rows`}
          </Button>
        )}
        {buttons.map(
          ([label, isOffered, run]) =>
            isOffered && (
              <Button key={label} onClick={run}>
                {label}
              </Button>
            ),
        )}
      </div>
    </div>
  );
}
