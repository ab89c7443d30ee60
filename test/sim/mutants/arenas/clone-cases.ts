/** Runs a fixed case on a lean cluster, by default one of clone groups. */
import { CLONE_CASES } from '../../clones/cases.ts';
import { type LeanCluster, withCluster } from '../../clones/cluster.ts';
import { type Arena, caseTitled, fixedCase } from './arena.ts';

export function cloneCases(
  { title }: Readonly<Record<string, unknown>>,
  cases: Readonly<Record<string, (cluster: LeanCluster) => Promise<void>>> = CLONE_CASES,
): Arena {
  const run = caseTitled(cases, title);
  return fixedCase(() => withCluster(run));
}
