/** Connects a deployment to the parts that plan, read and apply changes with SQLite. */
import type { ChangeStreams } from '../changes/change-streams.ts';
import type { ScratchSpace } from '../engine/scratch/scratch-space.ts';
import type { DeploySql } from './context.ts';
import { withMigration } from './read-points.ts';
import { checkRules, recheckRules } from './rules/rules.ts';
import { Session } from './session.ts';
import { STEP_MEMORY_BYTES } from './spill/spill-pool.ts';

export function deployWithSqlite(changes: Pick<ChangeStreams, 'openNet'>, scratch: ScratchSpace): DeploySql {
  return {
    checkMigration: (context, member, green, request) =>
      withMigration(context, member, (states) => checkRules(green, states, request)),
    recheckRules,
    openSession: (options) => Session.open(options, { scratch, memoryBytes: STEP_MEMORY_BYTES }),
    openChanges: (name, cursor) => changes.openNet(name, cursor),
  };
}
