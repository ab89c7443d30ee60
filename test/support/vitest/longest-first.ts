/** Starts the most expensive files first, so that none of them runs alone at the end of its tier. */
import { join } from 'node:path';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { ROOT } from '../../ci/costs.ts';
import type { Job } from '../../ci/jobs.ts';

export function longestFirst(jobs: readonly Job[]): typeof BaseSequencer {
  const costs = new Map(jobs.map(({ project, name, costS }) => [`${project} ${join(ROOT, name)}`, costS]));
  const tierOf = ({ project }: TestSpecification): number => project.config.sequence.groupOrder;
  const costOf = ({ project, moduleId }: TestSpecification): number =>
    costs.get(`${project.name} ${moduleId}`) ?? 0;
  return class extends BaseSequencer {
    override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
      return files.toSorted((a, b) => tierOf(a) - tierOf(b) || costOf(b) - costOf(a));
    }
  };
}
