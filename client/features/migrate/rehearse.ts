/** The dry run: migrates an expiring clone, and reports what that changed and lost. */
import { randomBytes } from 'node:crypto';
import { foldName, isSameName } from '../../../compute-node/engine/sql/api.ts';
import { closing, deferred } from '../../../src/base/cleanup.ts';
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import { JOURNAL_MARK_PREFIX } from '../../../src/base/journal-tables.ts';
import { AdminClient } from '../../remote/admin.ts';
import { HranaSqlClient } from '../../remote/hrana-client.ts';
import { type Target, withVolume } from '../../remote/target.ts';
import { TimelinesClient } from '../../remote/timelines.ts';
import { endedBefore } from '../../remote/unreachable.ts';
import type { AppliedMigration, ApplyOptions, Rehearsal, RowChanges, SchemaChange } from './api.ts';
import { applyPending, type PendingHooks } from './apply-pending.ts';
import type { MigrationFolder } from './folder.ts';
import { lossesOf } from './losses.ts';
import { scriptOf } from './script.ts';

/** The clone expires by itself if the command is killed, or if its token may not drop volumes. */
const EXPIRY_MS = 3 * 3_600_000;
const MAX_NAME_PREFIX = 44;

export async function rehearse(
  target: Target,
  folder: MigrationFolder,
  options: ApplyOptions,
  hooks: Pick<PendingHooks, 'onBegin' | 'onNotice' | 'onRetry'> = {},
): Promise<Rehearsal> {
  const timelines = new TimelinesClient(target);
  const name = `${target.volume.slice(0, MAX_NAME_PREFIX)}-rehearsal-${randomBytes(4).toString('hex')}`;
  const { from } = await timelines
    .clone(target.volume, name, EXPIRY_MS, 'rehearsal')
    .catch((error: unknown) => {
      if (!isTidemarkError(error) || (error.code as string) !== 'FORBIDDEN') throw error;
      throw new TidemarkError(error.code, `a dry run needs a clone, but ${error.message}`, {
        nextStep: `Use a token that also has the role branch on '*-rehearsal-*'.`,
      });
    });
  await using _ = deferred(() => timelines.drop(name, true).catch(() => undefined));
  const clone = withVolume(target, name);
  const before = withVolume(target, `${target.volume}@lsn:${from.point.lsn}`);
  const migrations: AppliedMigration[] = [];
  const onApplied = (applied: AppliedMigration): void => void migrations.push(applied);
  await applyPending(() => HranaSqlClient.open(clone), folder, options, { ...hooks, onApplied });
  const statements = folder.migrations
    .filter((one) => migrations.some((applied) => applied.name === one.name))
    .flatMap((one) => scriptOf(folder.format, one).statements);
  const { schema, rows } = await differences(before, clone, folder.journal);
  const tables = [
    ...schema.filter(({ type }) => type === 'table').map((one) => one.name),
    ...rows.map((one) => one.table),
  ];
  using left = closing(await HranaSqlClient.open(before));
  using right = closing(await HranaSqlClient.open(clone));
  const distinct = [...new Map(tables.map((table) => [foldName(table), table])).values()];
  return { migrations, schema, rows, losses: await lossesOf([left, right], distinct, rows, statements) };
}

async function differences(
  from: Target,
  to: Target,
  journal: string,
): Promise<Pick<Rehearsal, 'schema' | 'rows'>> {
  const schema: SchemaChange[] = [];
  const rows: RowChanges[] = [];
  const body = { from: from.volume, to: to.volume, rowsPerTable: 0 };
  for await (const line of new AdminClient(to).lines('POST /-/diff', { body })) {
    if (line.kind === 'end') return { schema, rows };
    if (line.kind === 'schema') {
      if (isSameName(line.name, journal) || line.name.startsWith(JOURNAL_MARK_PREFIX)) continue;
      const { kind: _, ...change } = line;
      schema.push(change);
    } else if (line.kind === 'rest' && !isSameName(line.table, journal))
      rows.push({ table: line.table, inserted: line.inserts, changed: line.updates, deleted: line.deletes });
  }
  throw endedBefore('the diff was complete', 'UNAVAILABLE', 'Run the command again.');
}
