/** Lists commits, newest first. Each expands to its changed rows, and deleted rows can be restored. */
import { useState } from 'preact/hooks';
import { bringBack, type PickedRow, selectsOf } from '../../actions/bring-back.ts';
import { ChangesView, nameOfChange } from '../../actions/changes-view.tsx';
import { around, undo } from '../../actions/committed.ts';
import type { Commit } from '../../api/admin.ts';
import { Command, quoted } from '../../design/command.tsx';
import { agoText, timeText } from '../../state/point-in-time.ts';
import { notifyFailure } from '../../state/notices.ts';
import { readOlder } from './past.ts';

interface CommitsProps {
  readonly volume: string;
  readonly newest: readonly Commit[];
  readonly hasMore: boolean;
  readonly chosenLsn: number | null;
  readonly mayWrite: boolean;
  readonly mayUndo: boolean;
  readonly onChoose: (commit: Commit) => void;
}

export function Commits({ volume, newest, hasMore, chosenLsn, mayWrite, mayUndo, onChoose }: CommitsProps) {
  const [paged, setPaged] = useState({ after: newest, commits: newest, hasOlder: hasMore });
  // Older pages belong to the list that they continue. Appending them to a newer list would leave a gap.
  const { commits: known, hasOlder } =
    paged.after[0]?.lsn === newest[0]?.lsn ? paged : { commits: newest, hasOlder: hasMore };
  const [opened, setOpened] = useState<number | null>(null);
  const readOn = async (): Promise<void> => {
    try {
      const { commits, more } = await readOlder(volume, known.at(-1)!);
      setPaged({ after: newest, commits: [...known, ...commits], hasOlder: more });
    } catch (error) {
      notifyFailure(error);
    }
  };
  if (known.length === 0) return <p class="soft">There are no commits in the history window.</p>;
  return (
    <>
      <ul class="commits-list">
        {known.map((commit) => {
          const { lsn, committedAtMicros } = commit;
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
                <b class="number">{timeText(committedAtMicros)}</b>
                <span class="soft">{agoText(committedAtMicros)}</span>
                <code class="soft">lsn:{lsn}</code>
              </button>
              {isOpen && <CommitRows volume={volume} lsn={lsn} mayWrite={mayWrite} mayUndo={mayUndo} />}
            </li>
          );
        })}
      </ul>
      {hasOlder && (
        <button type="button" class="button" onClick={readOn}>
          Show older commits
        </button>
      )}
    </>
  );
}

interface CommitRowsProps {
  readonly volume: string;
  readonly lsn: number;
  readonly mayWrite: boolean;
  readonly mayUndo: boolean;
}

function CommitRows({ volume, lsn, mayWrite, mayUndo }: CommitRowsProps) {
  const [picked, setPicked] = useState<ReadonlyMap<string, PickedRow>>(new Map());
  const [isBusy, setBusy] = useState(false);
  const [from, to] = around(volume, lsn);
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
          {picked.size > 0 && (
            <button
              type="button"
              class="button main"
              disabled={isBusy}
              onClick={() =>
                act(async () => {
                  await bringBack(volume, from, [...picked.values()]);
                  setPicked(new Map());
                })
              }
            >
              Restore {picked.size === 1 ? '1 row' : `${picked.size} rows`}
            </button>
          )}
          {mayUndo && picked.size === 0 && <Command text={`tidemark merge ${from} ${volume} --base ${to}`} />}
          {selectsOf([...picked.values()]).map((sql) => (
            <Command key={sql} text={`tidemark restore-rows ${from} ${quoted(sql)}`} />
          ))}
        </div>
      )}
    </div>
  );
}
