/** Shows the rows that one commit changed, and the ways to get them back. */
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { ChangesView, nameOfChange } from '../../actions/changes-view.tsx';
import { type PickedRow, selectsOf } from '../../actions/row-keys.ts';
import { admin } from '../../api/admin.ts';
import type { ApiError } from '../../api/request.ts';
import { Button } from '../../design/controls.tsx';
import { openAction } from '../../state/actions.ts';
import { notifyFailure } from '../../state/notices.ts';
import { go, type Place } from '../../state/place.ts';
import { look } from '../../state/point-in-time.ts';
import { useSchema } from '../../state/schema.ts';
import { useRequest } from '../../state/use-request.ts';
import { rowsText } from '../../transfer/copy.ts';
import { nameSql } from '../data/literal.ts';
import type { ListedCommit } from './commit-log.ts';

interface CommitRowsProps {
  readonly here: Place;
  readonly volumeId: string | undefined;
  readonly commit: ListedCommit;
  readonly mayWrite: boolean;
  readonly mayBranch: boolean;
}

export function CommitRows({ here, volumeId, commit, mayWrite: hasRight, mayBranch }: CommitRowsProps) {
  const { volume } = here;
  const mayWrite = hasRight && here.pointInTime === null;
  const box = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => box.current?.scrollIntoView({ block: 'nearest' }), []);
  const [picked, setPicked] = useState<ReadonlyMap<string, PickedRow>>(new Map());
  const { lsn, cause, previousLsn, isUndone } = commit;
  const isBacktrack = cause === 'backtrack';
  const before = `lsn:${isBacktrack ? previousLsn : lsn - 1}`;
  const from = `${volume}@${before}`;
  const view = (at: string) => () => look(volume, at, { screen: 'data' }).catch(notifyFailure);
  const dropped = useDroppedTables(volume, from, mayWrite ? commit : null);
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
    <div ref={box} class="commit-rows">
      <ChangesView
        from={from}
        to={`${volume}@lsn:${lsn}`}
        picked={picked}
        dropped={dropped ?? []}
        onPick={
          mayWrite && dropped !== null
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
        {mayWrite && picked.size > 0 && volumeId !== undefined && (
          <Button
            look="main"
            onClick={() =>
              openAction({
                kind: 'restore-rows',
                from,
                select: selectsOf([...picked.values()]),
                count: picked.size,
                volumeId,
              })
            }
          >
            Restore {rowsText(picked.size)}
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
      {hasRight && !mayWrite && (
        <p class="soft">
          The past is read-only.{' '}
          <Button look="text" onClick={() => go({ pointInTime: null })}>
            Return to the present to restore or undo
          </Button>
        </p>
      )}
    </div>
  );
}

/** Returns the commit's tables that no longer exist, or null until that is known. A restore finds a renamed table. */
function useDroppedTables(
  volume: string,
  from: string,
  commit: ListedCommit | null,
): readonly string[] | null {
  const present = useSchema(volume)?.tables.map(({ name }) => name);
  const touched = [...(commit?.tables ?? []), ...(commit?.schema ?? [])].map(({ table }) => table);
  const absent = [...new Set(touched)].filter((table) => present?.includes(table) === false);
  const isDropped = (table: string): Promise<boolean> =>
    admin.restoreRows({ from, select: `SELECT * FROM ${nameSql(table)} WHERE 0`, dryRun: true }).then(
      () => false,
      ({ nextStep }: ApiError) => nextStep?.includes('tidemark undo') === true,
    );
  const { value } = useRequest(async () => {
    const dropped: string[] = [];
    for (const table of absent) if (await isDropped(table)) dropped.push(table);
    return dropped;
  }, [from, absent]);
  return present === undefined ? null : value;
}
