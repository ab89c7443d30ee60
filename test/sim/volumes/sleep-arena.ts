/** Runs the fixed case of sleeping segments (sleep-cases.ts) whose title contains the hint's. */
import { SLEEP_CASES } from './sleep-cases.ts';
import type { Arena } from '../mutants/arenas/arena.ts';

export function sleep({ title }: Readonly<Record<string, unknown>>): Arena {
  const [, run] = Object.entries(SLEEP_CASES).find(([whole]) => whole.includes(String(title))) ?? [];
  if (run === undefined) throw new Error(`there is no case '${title}'`);
  return {
    async runSeed() {
      try {
        run();
        return [];
      } catch (error) {
        return [String(error)];
      }
    },
  };
}
