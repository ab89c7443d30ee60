/** Lists commits, newest first, with what each one did. Each expands to its changed rows. */
import { useState } from 'preact/hooks';
import { restoreDeletedRows, type PickedRow, selectsOf } from '../../actions/restore-deleted-rows.ts';
import { ChangesView, nameOfChange } from '../../actions/changes-view.tsx';
import { pointsAround, undo } from '../../actions/committed.ts';
import type { Commit } from '../../api/admin.ts';
import { Command, quoted } from '../../design/command.tsx';
import { ErrorNotice } from '../../design/error-notice.tsx';
import { openAction } from '../../state/actions.ts';
import { agoText, timeText } from '../../state/point-in-time.ts';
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
  readonly mayUndo: boolean;
  readonly onChoose: (commit: Commit) => void;
}

export function Commits({ volume, source, newestLsn, chosenLsn, mayWrite, mayUndo, onChoose }: CommitsProps) {
  const [filter, setFilter] = useState<CommitFilter>({});
  const log = useCommitLog(volume, filter, newestLsn);
  const [opened, setOpened] = useState<number | null>(null);
  return (
    <>
      <Filters volume={volume} source={source} filter={filter} onChange={setFilter} />
      <ul class="commits-list">
        {log.commits.map((commit) => {
          const { lsn, committedAtMicros, summary, isUndone } = commit;
          const isOpen = opened === lsn;
          return (
            <li key={lsn} class={lsn === chosenLsn ? 'chosen' : ''}>
              <button
                type="button"
                aria-expanded={isOpen}
                onClick={() => {
                  setOpened(isOpen ? null : lsn);
                  onChoose(commit);
                }}
              >
                <span class="soft number">{timeText(committedAtMicros)}</span>
                <span class="summary">
                  {isUndone ? <span class="soft">{summary} (undone by a backtrack)</span> : summary}
                </span>
                <span class="soft ago">{agoText(committedAtMicros)}</span>
                <code class="soft">lsn:{lsn}</code>
              </button>
              {isOpen && commit.previousLsn !== null && (
                <CommitRows volume={volume} commit={commit} mayWrite={mayWrite} mayUndo={mayUndo} />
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
  readonly filter: CommitFilter;
  readonly onChange: (filter: CommitFilter) => void;
}

function Filters({ volume, source, filter, onChange }: FiltersProps) {
  const tables = useSchema(source)?.tables.filter(({ kind }) => kind === 'table') ?? [];
  const options = Object.entries(filter).flatMap(([name, value]) =>
    value === undefined ? [] : [` --${name} ${quoted(value)}`],
  );
  return (
    <div class="row wraps commit-filters">
      <select
        class="field"
        aria-label="Table"
        value={filter.table ?? ''}
        onChange={(event) => onChange({ ...filter, table: event.currentTarget.value || undefined })}
      >
        <option value="">All tables</option>
        {tables.map(({ name }) => (
          <option key={name} value={name}>
            {name}
          </option>
        ))}
      </select>
      <select
        class="field"
        aria-label="Kind of change"
        value={filter.kind ?? ''}
        onChange={(event) => onChange({ ...filter, kind: event.currentTarget.value || undefined })}
      >
        <option value="">All changes</option>
        {Object.entries(KINDS).map(([kind, label]) => (
          <option key={kind} value={kind}>
            {label}
          </option>
        ))}
      </select>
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
        <button type="button" class="button" onClick={log.stop}>
          Stop
        </button>
      </div>
    );
  }
  if (!log.isComplete) {
    return (
      <button type="button" class="button" onClick={log.readOlder}>
        Show older commits
      </button>
    );
  }
  if (isFiltered)
    return <p class="soft">{`${commits.length === 0 ? 'No commit matches. ' : ''}${progress}.`}</p>;
  return commits.length === 0 ? <p class="soft">There are no commits in the history window.</p> : null;
}

interface CommitRowsProps {
  readonly volume: string;
  readonly commit: ListedCommit;
  readonly mayWrite: boolean;
  readonly mayUndo: boolean;
}

function CommitRows({ volume, commit, mayWrite, mayUndo: mayBranch }: CommitRowsProps) {
  const [picked, setPicked] = useState<ReadonlyMap<string, PickedRow>>(new Map());
  const [isBusy, setBusy] = useState(false);
  const { lsn, cause, previousLsn, isUndone } = commit;
  const isBacktrack = cause === 'backtrack';
  const [from, to] = isBacktrack
    ? [`${volume}@lsn:${previousLsn}`, `${volume}@lsn:${lsn}`]
    : pointsAround(volume, lsn);
  const mayUndo = mayBranch && !isBacktrack && isUndone !== true;
  const act = async (work: () => Promise<void>): Promise<void> => {
    setBusy(true);
    await work().catch(notifyFailure);
    setBusy(false);
  };
  return (
    <div class="commit-rows">
      <ChangesView
        from={from}
        to={to}
        picked={new Set(picked.keys())}
        onPick={
          mayWrite
            ? ({ name: table, keyColumns }, row) => {
                const next = new Map(picked);
                if (!next.delete(nameOfChange(row)))
                  next.set(nameOfChange(row), { table, keyColumns, key: row.key });
                setPicked(next);
              }
            : undefined
        }
      />
      {mayWrite && (
        <div class="row wraps">
          {mayUndo && picked.size === 0 && (
            <button
              type="button"
              class="button"
              disabled={isBusy}
              onClick={() => act(() => undo(volume, lsn))}
            >
              Undo this commit
            </button>
          )}
          {mayBranch && isBacktrack && picked.size === 0 && (
            <button
              type="button"
              class="button"
              onClick={() =>
                openAction({ kind: 'backtrack', volume, to: `lsn:${previousLsn}`, isForward: true })
              }
            >
              Undo this backtrack
            </button>
          )}
          {picked.size > 0 && (
            <button
              type="button"
              class="button main"
              disabled={isBusy}
              onClick={() =>
                act(async () => {
                  await restoreDeletedRows(volume, from, [...picked.values()]);
                  setPicked(new Map());
                })
              }
            >
              Restore {picked.size === 1 ? '1 row' : `${picked.size} rows`}
            </button>
          )}
          {mayUndo && picked.size === 0 && <Command text={`tidemark undo ${volume} lsn:${lsn}`} />}
          {selectsOf([...picked.values()]).map((sql) => (
            <Command key={sql} text={`tidemark restore-rows ${from} ${quoted(sql)}`} />
          ))}
        </div>
      )}
    </div>
  );
}
