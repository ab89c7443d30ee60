/** Reports the recovery of many volumes. */
import { formatDuration } from '../../../terminal/progress.ts';
import { printable } from '../../../terminal/width.ts';

const WORDS = {
  restored: 'restored',
  planned: 'would be restored',
  present: 'already there',
  dropped: 'dropped earlier',
  skipped: 'skipped',
  failed: 'failed',
} as const;

export interface VolumeOutcome {
  readonly name: string;
  readonly state: keyof typeof WORDS;
  /** The backup's id, and the state that was restored from it. */
  readonly id?: string;
  readonly lsn?: number;
  readonly micros?: number;
  readonly bytes?: number;
  readonly notes: readonly string[];
  readonly error?: {
    readonly code: string;
    readonly message: string;
    readonly nextStep?: string | undefined;
  };
}

export const NEVER_RESTORED =
  'usage is not backed up, and the history of a restored volume begins at its restore';

export function outcomeLines({ name, state, notes, error }: VolumeOutcome): string {
  const why = error === undefined ? '' : `: ${error.message} (${error.code}). ${error.nextStep ?? ''}`;
  const lines = [`${name}: ${WORDS[state]}${why}`.trimEnd(), ...notes.map((note) => `  Note: ${note}`)];
  return lines.map((line) => `${printable(line)}\n`).join('');
}

export function countsOf(outcomes: readonly VolumeOutcome[]): Readonly<Record<string, number>> {
  return Object.fromEntries(
    Object.keys(WORDS).map((wanted) => [wanted, outcomes.filter(({ state }) => state === wanted).length]),
  );
}

export function summaryLine(outcomes: readonly VolumeOutcome[], elapsedMs: number): string {
  const counts = countsOf(outcomes);
  const parts = Object.entries(WORDS).flatMap(([state, words]) =>
    counts[state] ? `${counts[state]} ${words}` : [],
  );
  return `Volumes: ${parts.join(', ')} (${formatDuration(elapsedMs)})\n`;
}
