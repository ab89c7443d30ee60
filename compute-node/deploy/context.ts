/** The dependencies that the parts of a deployment share. */
import type { ChangeStreams } from '../changes/change-streams.ts';
import type { VolumeModes } from '../volumes/modes.ts';
import type { ComputeContext } from '../timelines/context.ts';
import type { TimelinesOnNode } from '../timelines/timelines.ts';

export interface DeployContext extends ComputeContext {
  readonly modes: VolumeModes;
  readonly timelines: TimelinesOnNode;
  readonly changes: Pick<ChangeStreams, 'openNet'>;
  /** Waits a while for the volume's backup, and returns true if it is complete. Absent without backups. */
  readonly catchUpBackup?: ((name: string) => Promise<boolean>) | undefined;
}
