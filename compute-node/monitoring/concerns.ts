/** Decides which volumes need an operator's attention, and why. */
import { formatBytes } from '../../src/base/format-bytes.ts';
import type { SegmentStatus } from '../../src/messages/status.ts';
import { blockText } from '../../src/register/restrictions-text.ts';
import { stampLeadMicros } from '../../src/timeline/clock-skew.ts';
import type { VolumeLogStatus } from '../log/volume-log.ts';
import type { VolumeSummary } from '../timelines/listing/volume-list.ts';
import type { OpenedVolume } from '../volumes/registry.ts';

/** The most urgent kind comes first. */
export const CONCERN_KINDS = [
  'failing',
  'nearly-full',
  'unhealthy',
  'behind',
  'blocked',
  'unfinished',
] as const;
export type ConcernKind = (typeof CONCERN_KINDS)[number];

export interface Concern {
  /** The volume's name. */
  readonly name: string;
  readonly kind: ConcernKind;
  readonly text: string;
}

const NEARLY_FULL_SHARE = 0.9;
/** Backups and secondary regions normally lag by seconds. */
const BEHIND_MS = 60_000;

/** A log's status reads three clocks and describes six storage nodes, so only logs that may have a concern are asked. */
export function concernsOfLogs(opened: readonly OpenedVolume[], wallMicros: number): Concern[] {
  return opened
    .filter(({ log }) => !log.writable || stampLeadMicros(log.past.lastCommitMicros, wallMicros) > 0)
    .flatMap(({ name, log }) => logConcerns(name, log.status()));
}

function logConcerns(
  name: string,
  { obstacle, stampsAheadMs }: Pick<VolumeLogStatus, 'obstacle' | 'stampsAheadMs'>,
): Concern[] {
  if (obstacle !== null) return [{ name, kind: 'failing', text: `writes cannot begin: ${obstacle.why}` }];
  if (stampsAheadMs === undefined) return [];
  return [{ name, kind: 'unhealthy', text: "its commit timestamps are ahead of its primary's clock" }];
}

export function listedConcerns(volume: VolumeSummary): Concern[] {
  const { name, storageBytes, maxBytes, blockReads, blockWrites } = volume;
  const concerns: Concern[] = [];
  if (maxBytes !== null && storageBytes !== null && storageBytes >= maxBytes * NEARLY_FULL_SHARE) {
    const text = `it uses ${formatBytes(storageBytes)} of its maximum size of ${formatBytes(maxBytes)}`;
    concerns.push({ name, kind: 'nearly-full', text });
  }
  if (blockReads || blockWrites) concerns.push({ name, kind: 'blocked', text: blockText(volume) });
  return concerns;
}

/** `segment` is unhealthy. */
export function segmentConcern(
  name: string,
  nodeId: string,
  { pg, hydrated, quarantined }: SegmentStatus,
): Concern {
  const state = !hydrated ? 'is hydrating' : quarantined ? 'is quarantined' : 'has suspect pages';
  return { name, kind: 'unhealthy', text: `its segment of PG ${pg} on ${nodeId} ${state}` };
}

export function lagConcerns(name: string, subject: string, lagMs: number): Concern[] {
  if (lagMs < BEHIND_MS) return [];
  return [{ name, kind: 'behind', text: `${subject} is ${Math.round(lagMs / 1_000)} s behind` }];
}

/** Groups concerns by volume, and keeps the first of each kind, the most urgent first. */
export function concernsByName(concerns: readonly Concern[]): ReadonlyMap<string, readonly Concern[]> {
  const byName = new Map<string, Concern[]>();
  for (const concern of concerns.toSorted((a, b) => urgencyOf(b) - urgencyOf(a))) {
    const known = byName.get(concern.name) ?? [];
    if (known.at(-1)?.kind !== concern.kind) byName.set(concern.name, [...known, concern]);
  }
  return byName;
}

export function urgencyOf({ kind }: Concern): number {
  return CONCERN_KINDS.length - CONCERN_KINDS.indexOf(kind);
}
