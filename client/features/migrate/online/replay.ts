/** Verifies a deployment by running its migrations again, on a clone of blue that corresponds to green. */
import { randomBytes } from 'node:crypto';
import type { Comparison, UncomparedColumn } from '../../../../compute-node/features/deploy/api.ts';
import { findUncompared } from '../../../../compute-node/features/deploy/online/api.ts';
import { standbyName } from '../../../../src/register/deployment.ts';
import type { Target } from '../../../remote/target.ts';
import type { ApplyOptions, FolderOptions } from '../api.ts';
import { applyPending } from '../apply-pending.ts';
import { type MigrationFolder, readFolder } from '../folder.ts';
import { refusal } from '../formats/errors.ts';
import { columnsOf } from '../journal.ts';
import { type DeploymentClient, remoteDeployment } from '../deployment-client.ts';
import { readPending, rethrowWithPlace } from './pending.ts';

export interface Replayed extends Comparison {
  /** The migrations that ran on the clone. */
  readonly migrations: readonly string[];
  /** The columns that depend on random numbers or the clock. Only their NULLs were compared. */
  readonly uncompared: readonly UncomparedColumn[];
}

/** The columns in which the journals record when and by whom a migration was applied. */
const OF_THE_RUN = ['id', 'applied_at', 'tstamp', 'started_at', 'finished_at', 'rolled_back_at'];
/** With its suffix, the clone's name must fit into 63 characters. */
const MAX_PREFIX_CHARS = 47;

/** Implements `tidemark deploy verify --migrations`. */
export async function verifyFolder(
  target: Target,
  path: string,
  options: FolderOptions & ApplyOptions,
  onActivity: (activity: string) => void,
): Promise<Replayed> {
  const folder = await readFolder(path, options);
  return verifyByReplay(remoteDeployment(target, onActivity), folder, options, onActivity);
}

/** From its start until it has passed, the deployment cannot be switched. */
export async function verifyByReplay(
  deployment: DeploymentClient,
  folder: MigrationFolder,
  options: ApplyOptions,
  onActivity: (activity: string) => void,
): Promise<Replayed> {
  const { name } = deployment;
  const { journal, schema, statements } = await readPending(deployment.connectTo(name), folder, options);
  if (journal.pending.length === 0)
    throw refusal(
      `'${name}' has every migration of ${folder.path}, so there is nothing to replay`,
      'Check the folder. A replay is possible only before the switch.',
    );
  const computed = await findUncompared(schema, statements).catch(rethrowWithPlace);
  const clone = `${name.slice(0, MAX_PREFIX_CHARS)}-replay-${randomBytes(4).toString('hex')}`;
  await deployment.beginReplay(clone);
  try {
    await applyPending(deployment.connectTo(clone), folder, options, {
      onBegin: (migration) => onActivity(`replaying ${migration.name} on a clone`),
    });
    const green = (await deployment.status())?.standby ?? standbyName({ name }, 'green');
    const connection = await deployment.connectTo(green)();
    const columns = await columnsOf(connection, folder.journal).finally(() => connection.close());
    const ofRun = columns.filter((column) => OF_THE_RUN.includes(column));
    const uncompared = [...computed, ...ofRun.map((column) => ({ table: folder.journal, column }))];
    const lack = `'${green}' has no table ${folder.journal}, so \`tidemark migrate\` would run these migrations again. Pass it --baseline after the switch.`;
    return {
      ...(await deployment.verify({ clone, uncompared })),
      ...{ uncompared, migrations: journal.pending.map((migration) => migration.name) },
      warnings: columns.length === 0 ? [lack] : [],
    };
  } finally {
    await deployment.dropClone(clone);
  }
}
