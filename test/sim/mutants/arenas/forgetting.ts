/** Runs the fixed case of forgetting (test/sim/forget) whose title contains the hint's `title`. */
import { FORGETTING_CASES } from '../../forget/cases.ts';
import { type Arena, caseTitled, fixedCase } from './arena.ts';

export function forgetting({ title }: Readonly<Record<string, unknown>>): Arena {
  return fixedCase(caseTitled(FORGETTING_CASES, title));
}
