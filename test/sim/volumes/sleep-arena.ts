/** Runs the fixed case of sleeping segments (sleep-cases.ts) whose title contains the hint's. */
import { SLEEP_CASES } from './sleep-cases.ts';
import { type Arena, caseTitled, fixedCase } from '../mutants/arenas/arena.ts';

export function sleep({ title }: Readonly<Record<string, unknown>>): Arena {
  return fixedCase(caseTitled(SLEEP_CASES, title));
}
