/** Lists commits, newest first, with what each one did. Each expands to its changed rows. */
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { Command, quoted } from '../../design/command.tsx';
import { Button, Select } from '../../design/controls.tsx';
import { ErrorNotice } from '../../design/error-notice.tsx';
import { volumes } from '../../state/cluster.ts';
import { go, type Place, source } from '../../state/place.ts';
import { agoText, timeText } from '../../state/point-in-time.ts';
import { revision } from '../../state/revision.ts';
import { useSchema } from '../../state/schema.ts';
import { useStore } from '../../state/store.ts';
import { type CommitFilter, type CommitLog, type ListedCommit, PAGE, useCommitLog } from './commit-log.ts';
import { CommitRows } from './commit-rows.tsx';

interface CommitsProps {
  /** Its query has the filter and the open commit, so that the browser's Back returns to them. */
  readonly here: Place;
  readonly newestLsn: number;
  readonly chosenLsn: number | null;
  readonly mayWrite: boolean;
  readonly mayBranch: boolean;
}

export function Commits({ here, newestLsn, chosenLsn, mayWrite, mayBranch }: CommitsProps) {
  const { volume, query } = here;
  const filter: CommitFilter = { table: query.table, kind: query.kind };
  const isFiltered = filter.table !== undefined || filter.kind !== undefined;
  const opened = query.commit === undefined ? null : Number(query.commit);
  const show = (change: Readonly<Record<string, string | undefined>>): void => {
    const entries = Object.entries({ ...query, ...change }).filter(([, value]) => value !== undefined);
    go({ query: Object.fromEntries(entries) as Place['query'] }, { isReplacing: true });
  };
  const [listedLsn, setListedLsn] = useState(newestLsn);
  const version = useStore(revision);
  const volumeId = useStore(volumes)?.all.find(({ name }) => name === volume)?.volume;
  const log = useCommitLog(volume, filter, `${volumeId} ${listedLsn} ${version}`, opened);
  // Other clients' commits must not move what the user is reading, or restart a search.
  const isHeld = opened !== null || isFiltered || log.commits.length > PAGE;
  const hasNewer = newestLsn !== listedLsn && (log.commits[0]?.lsn ?? 0) < newestLsn;
  useLayoutEffect(() => {
    if (!isHeld && !log.isReading) setListedLsn(newestLsn);
  }, [newestLsn, isHeld, log.isReading]);
  return (
    <>
      <Filters here={here} commits={log.commits} filter={filter} onChange={show} />
      {isHeld && hasNewer && !log.isReading && (
        <Button look="text newer" onClick={() => setListedLsn(newestLsn)}>
          {isFiltered ? 'Search the newer commits too' : 'Show the newer commits'}
        </Button>
      )}
      <ul class="commits-list">
        {log.commits.map((commit) => {
          const { lsn, committedAtMicros, summary, isUndone } = commit;
          const isOpen = opened === lsn;
          return (
            <li key={lsn} class={lsn === chosenLsn ? 'chosen' : ''}>
              <button
                type="button"
                aria-expanded={isOpen}
                onClick={() => show({ commit: isOpen ? undefined : String(lsn) })}
              >
                <span class="soft number">{timeText(committedAtMicros)}</span>
                <span class="summary">
                  {isUndone ? <span class="soft">{summary} (undone by a backtrack)</span> : summary}
                </span>
                <span class="soft ago">{agoText(committedAtMicros)}</span>
                <code class="soft">lsn:{lsn}</code>
              </button>
              {isOpen && commit.previousLsn !== null && (
                <CommitRows
                  key={volumeId}
                  here={here}
                  volumeId={volumeId}
                  commit={commit}
                  mayWrite={mayWrite}
                  mayBranch={mayBranch}
                />
              )}
            </li>
          );
        })}
      </ul>
      <SearchState log={log} isFiltered={isFiltered} />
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

interface FiltersProps {
  /** The filter offers the tables at its point in time. */
  readonly here: Place;
  readonly commits: readonly ListedCommit[];
  readonly filter: CommitFilter;
  readonly onChange: (filter: CommitFilter) => void;
}

function Filters({ here, commits, filter, onChange }: FiltersProps) {
  const present =
    useSchema(source(here))?.tables.flatMap(({ kind, name }) => (kind === 'table' ? name : [])) ?? [];
  // A table that has been dropped or renamed is offered once a listed commit has named it.
  const named = useRef(new Set<string>()).current;
  for (const { tables = [], schema = [] } of commits)
    for (const { table } of [...tables, ...schema.filter(({ type }) => type === 'table')]) named.add(table);
  const tables = [...new Set([...present, ...named, ...(filter.table === undefined ? [] : [filter.table])])];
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
      {options.length > 0 && <Command text={`tidemark log ${here.volume}${options.join('')}`} />}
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
