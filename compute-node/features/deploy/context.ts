/** The dependencies that the parts of a deployment share. */
import type { LiveMember } from '../../../src/register/deployment.ts';
import type { ChangeCursor } from '../changes/format/cursor.ts';
import type { NetChanges } from '../changes/net-changes.ts';
import type { ComputeContext } from '../../timelines/context.ts';
import type { TimelinesOnNode } from '../../timelines/timelines.ts';
import type { VolumeModes } from '../../volumes/modes.ts';
import type { OpenedVolume } from '../../volumes/registry.ts';
import type { Applier } from './apply/applier.ts';
import type { ApplyPlan } from './plan/plan.ts';
import type { Connectable } from './plan/sql.ts';
import type { FollowRequest } from './rules/follow.ts';
import type { CheckedRules, recheckRules } from './rules/rules.ts';
import type { Session, SessionOptions } from './session.ts';

export interface DeployContext extends ComputeContext {
  readonly modes: VolumeModes;
  readonly timelines: TimelinesOnNode;
  readonly sql: DeploySql;
  /** Waits for the volume's backup, and returns false if that is failing. Absent without backups. */
  readonly catchUpBackup?: ((name: string, signal: AbortSignal) => Promise<boolean>) | undefined;
}

/** The work of a deployment that needs SQLite (sqlite.ts). The simulator, which has only pages, replaces it. */
export interface DeploySql {
  /** Derives the rules from green's migration. Rejects if green cannot follow. */
  checkMigration(
    context: DeployContext,
    member: LiveMember,
    green: Connectable,
    request: FollowRequest,
  ): Promise<CheckedRules>;
  /** Resolves once the live volume's commits carry the fates of their rows. */
  startRecording(live: OpenedVolume): Promise<void>;
  /** Makes a draft record its clients' statements. */
  recordingWrites?(modes: VolumeModes, draft: OpenedVolume): OpenedVolume;
  stopRecording(live: OpenedVolume): void;
  /** Returns the tables in which a rollback has left writes in green. */
  leftWrites?(context: DeployContext, member: LiveMember, plan: ApplyPlan | null): Promise<readonly string[]>;
  readonly recheckRules: typeof recheckRules;
  openSession(options: SessionOptions): Promise<FollowSession>;
  /** Opens a reader of the live volume's changes after `cursor`. */
  openChanges(name: string, cursor: ChangeCursor): Promise<FollowedChanges>;
}

export interface FollowSession extends Omit<Session, 'applier'> {
  readonly applier: Pick<Applier, 'hasEnded' | 'readCursor' | 'readWrites'>;
}

export type FollowedChanges = Pick<NetChanges, 'read' | 'close'>;
