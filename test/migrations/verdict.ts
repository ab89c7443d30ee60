/** Defines what a driver reports for a seed, and sums up many seeds. */

export type Verdict = Outcome & {
  /** True exempts the seed from the limit on refusals and warnings: only its SQL says what its migration does. */
  readonly changesRows?: boolean;
  /** The verdict of a second merge, for which both sides ran the migration. */
  readonly onBothSides?: Verdict;
};

type Outcome =
  | { readonly kind: 'right' | 'right with options' }
  /** The result is not the oracle's, and Tidemark gave a warning, which is the reason. */
  | { readonly kind: 'warned'; readonly reason: string; readonly sql: string }
  /** Nothing was changed, although every option that the refusals named was given. */
  | { readonly kind: 'refused'; readonly reason: string; readonly sql: string }
  | { readonly kind: 'wrong'; readonly problems: readonly string[]; readonly sql: string };

/** Runs the scenario of a seed through one of Tidemark's features, and compares the result with the oracle. */
export type Driver = (seed: number) => Promise<Verdict>;

/** Applies to the seeds whose migration changes no rows. A warning counts as a refusal. */
export const MAX_REFUSED_SHARE = 0.05;

export class Tally {
  readonly counts: Record<Verdict['kind'], number> = {
    right: 0,
    'right with options': 0,
    warned: 0,
    refused: 0,
    wrong: 0,
  };
  readonly wrongSeeds: number[] = [];
  readonly #seedsByReason = new Map<string, number[]>();
  #total = 0;
  /** Counts the seeds whose migration changes no rows. */
  readonly #limited = { total: 0, refused: 0 };

  add(seed: number, verdict: Verdict): void {
    this.#total += 1;
    this.counts[verdict.kind] += 1;
    if (verdict.kind === 'wrong') this.wrongSeeds.push(seed);
    if (!verdict.changesRows) this.#limited.total += 1;
    if (verdict.kind !== 'refused' && verdict.kind !== 'warned') return;
    if (!verdict.changesRows) this.#limited.refused += 1;
    // Reasons that differ only in names and numbers count as one.
    const label = `${verdict.kind}${verdict.changesRows ? ', changes rows' : ''}`;
    const reason = `${label}: ${verdict.reason}`
      .replace(/(?<!\w)'[^']*'|"[^"]*"/g, '…')
      .replace(/\b\d+\b/g, 'N');
    this.#seedsByReason.set(reason, [...(this.#seedsByReason.get(reason) ?? []), seed]);
  }

  get hasPassed(): boolean {
    return this.counts.wrong === 0 && this.#limited.refused <= MAX_REFUSED_SHARE * this.#limited.total;
  }

  summary(): string {
    const counts = Object.entries(this.counts).map(([kind, count]) => `${count} ${kind}`);
    const { total, refused } = this.#limited;
    const limited =
      total === this.#total ? '' : ` (${refused} refused or warned of the ${total} that change no rows)`;
    return `${this.#total} seeds: ${counts.join(', ')}${limited}`;
  }

  /** Returns a line for each reason for a refusal or a warning, the most frequent first. */
  reasons(): string[] {
    return [...this.#seedsByReason]
      .sort(([, a], [, b]) => b.length - a.length)
      .map(
        ([reason, seeds]) =>
          `${String(seeds.length).padStart(5)}  ${reason} (seeds ${seeds.slice(0, 3).join(', ')})`,
      );
  }
}

/** Returns the seed, what happened, and the SQL that repeats it. */
export function describeVerdict(driver: string, seed: number, verdict: Verdict): string {
  const title = `${driver}, seed ${seed}: ${verdict.kind}`;
  if (!('sql' in verdict)) return title;
  const details = verdict.kind === 'wrong' ? verdict.problems : [verdict.reason];
  const command = `npm run migrations -- --only ${driver} --from ${seed} --seeds 1`;
  return [title, ...details.map((line) => `  ${line}`), `Repeat it with: ${command}`, verdict.sql].join('\n');
}
