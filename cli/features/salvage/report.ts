/** Reports what a salvage has recovered. */
import { formatBytes } from '../../../src/base/format-bytes.ts';
import { formatTime } from '../../../src/timeline/point-in-time.ts';
import { formatDuration } from '../../terminal/progress.ts';
import { printable } from '../../terminal/width.ts';

export type SalvageOutcome = Salvaged | NotSalvaged;

interface Outcome {
  readonly name: string;
  readonly notes: readonly string[];
}

export interface Salvaged extends Outcome {
  /** A doubtful volume is in the store, but marked as dropped. */
  readonly state: 'salvaged' | 'doubtful';
  /** The backup's id. A volume with several histories has an outcome and a backup for each. */
  readonly id: string;
  readonly lsn: number;
  /** The time at which the volume had this state, or null if it was never opened or the time is not stored. */
  readonly time: string | null;
  readonly bytes: number;
  readonly mayLackCommits: boolean;
  readonly snapshots: readonly string[];
  readonly lostSnapshots: readonly string[];
}

interface NotSalvaged extends Outcome {
  readonly state: 'failed' | 'dropped' | 'skipped';
  readonly why: string;
}

const STATES = ['salvaged', 'doubtful', 'dropped', 'skipped', 'failed'] as const;

export function timeOf(micros: number): string | null {
  return micros === 0 ? null : formatTime(micros);
}

export function outcomeLines(outcome: SalvageOutcome): string {
  const lines = [
    `${outcome.name}: ${outcomeText(outcome)}`,
    ...outcome.notes.map((note) => `  Note: ${note}`),
  ];
  return lines.map((line) => `${printable(line)}\n`).join('');
}

function outcomeText(outcome: SalvageOutcome): string {
  if ('why' in outcome) return `${outcome.state}: ${outcome.why}`;
  const { state, lsn, time, bytes, mayLackCommits, snapshots } = outcome;
  return [
    `${state === 'doubtful' ? 'stored as a dropped volume' : state} as of ${time ?? 'an unknown time'} (lsn:${lsn}), ${formatBytes(bytes)}`,
    ...(snapshots.length === 0 ? [] : [`snapshots: ${snapshots.join(', ')}`]),
    mayLackCommits ? 'acknowledged commits may be missing' : 'it has every acknowledged commit',
  ].join('; ');
}

export function countsOf(outcomes: readonly SalvageOutcome[]): Readonly<Record<string, number>> {
  return Object.fromEntries(
    STATES.map((wanted) => [wanted, outcomes.filter(({ state }) => state === wanted).length]),
  );
}

export function summaryLine(
  outcomes: readonly SalvageOutcome[],
  diskCount: number,
  elapsedMs: number,
): string {
  const parts = Object.entries(countsOf(outcomes)).flatMap(([state, count]) =>
    count ? `${count} ${state}` : [],
  );
  const disks = `${diskCount} ${diskCount === 1 ? 'disk' : 'disks'}`;
  return `Volumes: ${parts.join(', ')} (from ${disks}, in ${formatDuration(elapsedMs)})\n`;
}
