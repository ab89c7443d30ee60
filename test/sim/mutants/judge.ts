/** Decides for each mutant whether it is caught: some seed must fail with the mutant, and pass without it. */
import { fingerprintOf, readCatches, storeCatch } from './catches.ts';
import { findBroken } from './check-names.ts';
import type { Mutant } from './mutant.ts';
import { type Places, runTrial, type Verdict } from './trial.ts';

export interface Plan extends Places {
  readonly mutants: readonly Mutant[];
  /** The seeds to try after the stored one, whose meaning changes with the code. */
  readonly seeds: readonly number[];
  readonly jobs: number;
  readonly catchesFile: string;
  /** Stores each result at once, so that an interrupted run loses nothing. */
  readonly isUpdating: boolean;
  readonly print: (line: string) => void;
}

/** In a false alarm, the unmodified product fails the catching seed too. */
type Outcome = Verdict | { readonly kind: 'false-alarm'; readonly seed: number; readonly why: string };

/** Returns true if every mutant was caught. */
export async function judgeMutants(plan: Plan): Promise<boolean> {
  const { root, mutants, catchesFile, print } = plan;
  const broken = await findBroken(root, mutants);
  const catches = readCatches(catchesFile);
  const controls = new Map<string, Promise<Verdict>>();

  const judge = async (mutant: Mutant): Promise<Outcome> => {
    const { name, arena, hint = {} } = mutant;
    const why = broken.get(name);
    if (why !== undefined) return { kind: 'broken', why };
    const stored = catches.get(name);
    const seeds = stored === undefined ? plan.seeds : [...new Set([stored.seed, ...plan.seeds])];
    const verdict = await runTrial({ arena, hint, mutant, seeds }, plan);
    if (verdict.kind !== 'caught') return verdict;
    const { seed } = verdict;
    const key = JSON.stringify([arena, hint, seed]);
    const running = controls.get(key) ?? runTrial({ arena, hint, mutant: null, seeds: [seed] }, plan);
    controls.set(key, running);
    const control = await running;
    if (control.kind !== 'survived') return { kind: 'false-alarm', seed, why: control.why };
    const spentMs = verdict.spentMs + control.spentMs;
    if (plan.isUpdating) {
      // A run that needed no search says nothing about the cost of one.
      const costS = seed === stored?.seed ? stored.costS : Math.max(1, Math.round(spentMs / 1_000));
      storeCatch(catchesFile, name, { seed, costS, fingerprint: fingerprintOf(root, mutant) });
    }
    return { ...verdict, spentMs };
  };

  const counts: Record<Outcome['kind'], number> = { caught: 0, survived: 0, broken: 0, 'false-alarm': 0 };
  const queue = mutants.values();
  const work = async (): Promise<void> => {
    for (const mutant of queue) {
      const outcome = await judge(mutant);
      if (plan.isUpdating && outcome.kind !== 'caught') storeCatch(catchesFile, mutant.name, null);
      counts[outcome.kind] += 1;
      print(lineOf(mutant, outcome));
    }
  };
  await Promise.all(Array.from({ length: plan.jobs }, work));
  print(
    `mutants: ${counts.caught} of ${mutants.length} caught, ${counts.survived} survived, ${counts.broken} broken, ${counts['false-alarm']} false alarms`,
  );
  return counts.caught === mutants.length;
}

function lineOf({ name }: Mutant, outcome: Outcome): string {
  switch (outcome.kind) {
    case 'caught':
      return `caught   ${name} at seed ${outcome.seed} (${(outcome.spentMs / 1_000).toFixed(1)} s): ${outcome.why.replace(/\s+/g, ' ').slice(0, 200)}`;
    case 'survived':
      return `SURVIVED ${name}: ${outcome.seeds} seeds`;
    case 'broken':
      return `BROKEN   ${name}: ${outcome.why}`;
    case 'false-alarm':
      return `ALARM    ${name}: the unmodified product fails seed ${outcome.seed} too: ${outcome.why}`;
  }
}
