/** Runs one of the fixed cases of clone groups in test/sim/clones/cases.ts. */
import { CLONE_CASES } from '../../clones/cases.ts';
import { withCluster } from '../../clones/cluster.ts';
import { type Arena, caseTitled, fixedCase } from './arena.ts';

export function cloneCases({ title }: Readonly<Record<string, unknown>>): Arena {
  const run = caseTitled(CLONE_CASES, title);
  return fixedCase(() => withCluster(run));
}
