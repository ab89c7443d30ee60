/** What the parts of a volume's writer share. */
import type { VolumeTracker } from '../../../src/quorum/volume-tracker.ts';
import type { HeldMtrs } from './writer-held.ts';
import type { VolumeManifests } from './writer-manifests.ts';
import type { NodeLinks } from './writer-nodes.ts';
import type { Sending } from './writer-sending.ts';
import type { WriterEpoch } from './writer-epoch.ts';
import type { WriterEffect, WriterLimits } from './writer-types.ts';

export interface WriterParts {
  readonly writerEpoch: WriterEpoch;
  readonly limits: WriterLimits;
  readonly manifests: VolumeManifests;
  readonly tracker: VolumeTracker;
  readonly nodes: NodeLinks;
  readonly sending: Sending;
  readonly held: HeldMtrs;
  readonly emit: (effect: WriterEffect) => void;
}
