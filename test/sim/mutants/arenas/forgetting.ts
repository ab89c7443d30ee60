/** Runs the fixed case of forgetting (test/sim/forget) whose title contains the hint's `title`. */
import { FORGETTING_CASES } from '../../forget/cases.ts';
import type { Arena } from './arena.ts';

export function forgetting({ title }: Readonly<Record<string, unknown>>): Arena {
  const [, run] = Object.entries(FORGETTING_CASES).find(([whole]) => whole.includes(String(title))) ?? [];
  if (run === undefined) throw new Error(`there is no case '${title}'`);
  let result: Promise<string[]> | null = null;
  const runOnce = (): Promise<string[]> =>
    run().then(
      () => [],
      (error: unknown) => [String(error)],
    );
  return { runSeed: () => (result ??= runOnce()) };
}
