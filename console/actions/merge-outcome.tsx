/** Shows what the dry run of a merge or an undo would change, and names the rows that conflict. */
import type { MergeJson } from '../api/admin.ts';
import { Prose } from '../design/prose.tsx';
import { rowsText } from '../transfer/copy.ts';
import { keyText } from './row-keys.ts';

type Conflict = MergeJson['conflicts'][number];

export const OF_MERGE = {
  verb: 'Merge',
  question: 'If both changed the same row',
  policies: {
    abort: 'Abort and write nothing',
    ours: 'Keep the target’s rows',
    theirs: 'Take the source’s rows',
  },
  asIs: 'The schema changes came without statements that convert, fill or delete rows',
  nothing: 'The source has not changed since the volumes diverged or were last merged.',
  changed: 'changed on both sides',
  gone: 'deleted in the target',
  exists: 'inserted on both sides',
};

export type Words = typeof OF_MERGE;

export const OF_UNDO: Words = {
  verb: 'Undo',
  question: 'If a row has changed again',
  policies: { abort: 'Undo nothing', ours: 'Keep that row, and undo the rest', theirs: 'Undo that row too' },
  asIs: 'The rows need no conversion, although a migration has not seen them',
  nothing: 'Nothing is left to undo.',
  changed: 'changed again',
  gone: 'deleted since',
  exists: 'a new row has this key',
};

const MAX_SHOWN = 20;

/** Returns the changes of each table, without those that the policy leaves out. */
export function tableCounts({
  policy,
  tables,
  conflicts,
}: MergeJson): readonly (readonly [table: string, counts: string])[] {
  const skipped = conflicts.filter(
    (one) => policy === 'ours' && !one.isOfSharedMigration && !one.droppedColumn,
  );
  const less = (table: string, operation: Conflict['operation'], count: number): string =>
    (
      count - skipped.filter((one) => one.table === table && one.operation === operation).length
    ).toLocaleString('en');
  return tables.map(({ table, inserts, updates, deletes }) => [
    table,
    `${less(table, 'insert', inserts)} inserted, ${less(table, 'update', updates)} changed, ${less(table, 'delete', deletes)} deleted`,
  ]);
}

/** Only the first conflicts are listed, so the others that the policy leaves out are still counted as changes. */
export function isUpperBound({ policy, conflicts, conflictCount }: MergeJson): boolean {
  return policy === 'ours' && conflicts.length < conflictCount;
}

export function MergeOutcome({ outcome, words }: { readonly outcome: MergeJson; readonly words: Words }) {
  const { policy, schema, numbers, conflicts, conflictCount, unsettled, migrations = [] } = outcome;
  const shown = conflicts.slice(0, MAX_SHOWN);
  const remedy =
    policy === 'abort' ? 'Choose what happens to them, and repeat the dry run.' : 'Change them first.';
  return (
    <div class="outcome" role="status">
      <h3>
        {unsettled > 0
          ? 'Conflicts prevent these changes'
          : `It would make ${isUpperBound(outcome) ? 'at most ' : ''}these changes`}
      </h3>
      <ul>
        {schema.map(({ kind, type, name }) => (
          <li key={`${type} ${name}`}>
            {type} {name}: {kind}
          </li>
        ))}
        {tableCounts(outcome).map(([table, counts]) => (
          <li key={table} class="number">
            <b>{table}</b>: {counts}
          </li>
        ))}
        {outcome.newIds?.length ? <li>{rowsText(outcome.takenIds ?? 0)} under a new id</li> : null}
        {numbers.map(({ name, table, after }) => (
          <li key={`${table} ${name}`}>{`${table ?? ''} ${keyText([name], [after])}`}</li>
        ))}
      </ul>
      {[...migrations.map((line) => `Recognized: ${line}`), ...outcome.warnings].map((line) => (
        <p key={line}>
          <Prose text={line} />
        </p>
      ))}
      {conflictCount > 0 && (
        <>
          <h3>
            {conflictCount === 1 ? '1 conflict' : `${conflictCount.toLocaleString('en')} conflicts`}
            {unsettled === 0 && policy !== 'abort' && `: ${words.policies[policy].toLowerCase()}`}
          </h3>
          <ul aria-label="Conflicts">
            {shown.map((conflict, i) => (
              <li key={i}>
                <b>{conflict.table}</b> {keyText(conflict.keyColumns, conflict.key)}:{' '}
                {problemOf(conflict, words)}
                {conflict.droppedColumn !== undefined &&
                  (unsettled > 0
                    ? '; declare it as renamed or dropped under Options'
                    : '; that value is discarded')}
              </li>
            ))}
            {conflictCount > shown.length && (
              <li>and {(conflictCount - shown.length).toLocaleString('en')} more</li>
            )}
          </ul>
        </>
      )}
      {unsettled > 0 && (
        <p>
          <Prose text={outcome.nextStep ?? remedy} />
        </p>
      )}
    </div>
  );
}

function problemOf(
  { kind, table, parent, isReassigned, reason, droppedColumn, isEqual }: Conflict,
  words: Words,
): string {
  if (kind === 'foreign-key')
    return `would refer to a ${isReassigned ? 'different' : 'missing'} row of ${parent ?? 'another table'}`;
  if (droppedColumn !== undefined)
    return `one side dropped ${table}.${droppedColumn}, and the other wrote to it`;
  if (isEqual) return `${words.changed}, to the same values`;
  return kind === 'constraint' || reason !== undefined ? `violates ${reason ?? 'a constraint'}` : words[kind];
}
