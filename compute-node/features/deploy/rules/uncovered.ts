/**
 * Finds the statements of a migration by hand (draft-writes.ts) whose effect on blue's later rows nothing declares.
 * They count as unproven: a switch then needs a replay, and their inputs must not change after it.
 */
import type { DraftWrite, UnprovenStatement } from '../../../../src/register/deployment.ts';
import { foldName, isSameName } from '../../../engine/sql/names.ts';
import { namesOf } from '../../../engine/sql/syntax.ts';
import { columnNames, findTable, ownerOf, userTables, virtualTables } from '../plan/inspect.ts';
import type { ApplyPlan } from '../plan/plan.ts';
import { hasName } from '../plan/sql.ts';
import { triggerWrite } from './statement-writes.ts';
import { copiedColumn } from '../plan/table-plan.ts';
import { triggersOf } from '../plan/trigger-syntax.ts';
import type { FollowRequest } from './follow.ts';
import type { Schemas } from './planning.ts';

const VERBS: Readonly<Record<string, string>> = { update: 'an UPDATE of', delete: 'a DELETE from' };

export function uncoveredStatements(
  record: readonly DraftWrite[],
  schemas: Schemas,
  plan: ApplyPlan,
  request: FollowRequest,
): readonly UnprovenStatement[] {
  const all = [...new Set(userTables(schemas.blue).map((table) => ownerOf(schemas.blue, table)))];
  if (record[0]?.kind === 'unknown')
    return [
      {
        place: 'more statements than can be recorded',
        reason: 'has no map',
        inputs: all,
        isComparable: true,
      },
    ];
  const triggers = triggersOf(schemas.blue).map((trigger) => triggerWrite(trigger.table, trigger));
  const uncovered = settled([...triggers, ...record]).filter(
    (write) => !isCovered(write, schemas, plan, request),
  );
  const statements = uncovered.map(({ kind, table, names }) => {
    const read = reachedFrom([table, ...names], record, schemas);
    const source = plan.tables.find(({ target }) => isSameName(target.name, table))?.source.name;
    const inputs = all.filter((name) => read.has(foldName(name)) || name === source);
    const place = `${VERBS[kind] ?? 'an INSERT into'} '${findTable(schemas.green, table)?.name ?? table}'`;
    return { place, reason: 'has no map', inputs, isComparable: true };
  });
  return [...new Map(statements.map((one) => [JSON.stringify(one), one])).values()];
}

/** Returns the writes under the names that green has now. The `other` of a copy becomes the table of blue that it came from. */
function settled(record: readonly DraftWrite[]): readonly DraftWrite[] {
  const origins = new Map<string, string>();
  let writes: readonly DraftWrite[] = [];
  for (const write of record) {
    const { kind, table, other = '', columns: [old, now = ''] = [] } = write;
    if (kind === 'rename' && old !== undefined) {
      const renamed = (column: string): string => (column === old ? now : column);
      writes = writes.map((one) =>
        one.table === table && one.columns ? { ...one, columns: one.columns.map(renamed) } : one,
      );
    } else if (kind === 'rename') {
      origins.set(other, origins.get(table) ?? table);
      // The rename may have been rolled back, so the writes count under both names.
      writes = [
        ...writes,
        ...moved(
          writes.filter(({ kind }) => kind !== 'copy'),
          table,
          other,
        ),
      ].map((one) => (one.kind === 'copy' && one.table === table ? { ...one, table: other } : one));
    } else if (kind === 'copy') {
      const origin = origins.get(other) ?? other;
      origins.set(table, origin);
      writes = [
        ...writes,
        ...moved(
          writes.filter(({ kind }) => kind !== 'trigger'),
          other,
          table,
        ),
        { ...write, other: origin },
      ];
    } else if (kind !== 'view') writes = [...writes, ...withEffects(write, writes)];
    writes = [...new Map(writes.map((one) => [JSON.stringify(one), one])).values()];
  }
  return writes.filter(({ kind }) => kind !== 'trigger');
}

function moved(writes: readonly DraftWrite[], from: string, to: string): readonly DraftWrite[] {
  return writes.filter(({ table }) => table === from).map((write) => ({ ...write, table: to }));
}

/** Returns the write, and what the triggers among `earlier` may have written for it. They may have been dropped since. */
function withEffects(write: DraftWrite, earlier: readonly DraftWrite[]): readonly DraftWrite[] {
  const event = write.kind === 'seed' ? 'insert' : write.kind;
  const tables = new Set<string>();
  const fire = (table: string, only: string | null): void => {
    for (const trigger of earlier)
      if (trigger.table === table && (only ?? trigger.other) === trigger.other)
        for (const written of trigger.written ?? []) tables.add(written);
  };
  fire(write.table, event);
  // The loop also visits what it adds.
  for (const table of tables) fire(table, null);
  const kind = write.kind === 'seed' ? 'seed' : 'insert';
  return [write, ...[...tables].map((table): DraftWrite => ({ kind, table, names: [write.table] }))];
}

function isCovered(
  { kind, table, names, other, columns = [] }: DraftWrite,
  { green }: Schemas,
  plan: ApplyPlan,
  request: FollowRequest,
): boolean {
  if (hasName([...request.own, ...plan.journals], table)) return true;
  const index = plan.indexes.find(({ name }) => isSameName(name, table));
  // The standby derives such an index from its rows.
  if (index?.follows === 'content' || index?.follows === 'triggers' || index?.mustMatchContent) return true;
  if (virtualTables(green).some(({ name }) => isSameName(name, table))) return kind === 'seed';
  const followed = plan.tables.find(({ target }) => isSameName(target.name, table));
  // The rows of a table that is gone matter only through the statements that have read them.
  if (followed === undefined) return findTable(green, table) === undefined;
  const { map, source, target, origins, volatile } = followed;
  const isMapped = hasName(Object.keys(request.maps), table);
  if (kind === 'seed') return hasName(request.seeded ?? [], table);
  const isRenamed = (column: string): boolean =>
    !hasName(columnNames(target), column) || !isSameName(copiedColumn(followed, column) ?? column, column);
  if (kind === 'copy') return isMapped || (isSameName(source.name, other ?? '') && columns.every(isRenamed));
  if (kind === 'insert') return isMapped && (map?.hasFilter === true || !names.includes('where'));
  if (kind === 'delete') return isMapped && map?.hasFilter === true;
  const named = map?.results.flatMap(({ name }) => name ?? []) ?? [];
  const computed = [
    ...[...origins.keys()].filter((name) => hasName(named, name)),
    ...volatile.map(({ name }) => name),
  ];
  return (
    isMapped && columns.every((column) => hasName(computed, column) || !hasName(columnNames(target), column))
  );
}

/** Returns `names`, and every name that their rows may have come from through views, triggers, renames and other statements. */
function reachedFrom(
  names: readonly string[],
  record: readonly DraftWrite[],
  { blue, green }: Schemas,
): ReadonlySet<string> {
  const reached = new Set(names);
  const definitions = [...blue.objects, ...green.objects].filter(
    ({ type }) => type === 'view' || type === 'trigger',
  );
  // The loop also visits what it adds.
  for (const name of reached) {
    for (const { table, sql } of definitions)
      if (isSameName(table, name)) for (const one of namesOf(sql)) reached.add(foldName(one));
    for (const { kind, table, other, names: read } of record) {
      if (kind === 'rename' && other === name) reached.add(table);
      if (table === name) for (const one of read) reached.add(one);
    }
  }
  return reached;
}
