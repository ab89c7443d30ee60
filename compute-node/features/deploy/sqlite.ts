/** Connects a deployment to the parts that plan, read and apply changes with SQLite. */
import type { ChangeStreams } from '../changes/change-streams.ts';
import { SqlFailure } from '../../engine/api.ts';
import type { ScratchSpace } from '../../engine/scratch/scratch-space.ts';
import type { OpenedVolume } from '../../volumes/registry.ts';
import type { DeploySql } from './context.ts';
import { recordingWrites } from './draft-writes.ts';
import { runAll, withConnection } from './plan/sql.ts';
import { leftWrites } from './left-writes.ts';
import { withMigration } from './read-points.ts';
import { checkRules, recheckRules } from './rules/rules.ts';
import { Session } from './session.ts';
import { STEP_MEMORY_BYTES } from './spill/spill-pool.ts';

/** How long `create` waits for a transaction that is already writing. */
const OPEN_WRITE_WAIT_MS = 1_000;

export function deployWithSqlite(changes: Pick<ChangeStreams, 'openNet'>, scratch: ScratchSpace): DeploySql {
  return {
    checkMigration: (context, member, green, request) =>
      withMigration(context, member, (states) => checkRules(green, states, request)),
    startRecording,
    recordingWrites,
    stopRecording: ({ engine }) => engine.recordFates(false),
    leftWrites,
    recheckRules,
    openSession: (options) => Session.open(options, { scratch, memoryBytes: STEP_MEMORY_BYTES }),
    openChanges: (name, cursor) => changes.openNet(name, cursor),
  };
}

/** A transaction that is already writing cannot know its fates, so it should commit before green is cloned. */
async function startRecording({ engine, log }: OpenedVolume): Promise<void> {
  engine.recordFates(true);
  await withConnection(engine, { readonly: false }, (connection) =>
    runAll(connection, `PRAGMA busy_timeout = ${OPEN_WRITE_WAIT_MS}`, 'BEGIN IMMEDIATE', 'ROLLBACK'),
  ).catch((error: unknown) => {
    if (!(error instanceof SqlFailure)) throw error;
  });
  await log.whenDurable(log.headLsn);
}
