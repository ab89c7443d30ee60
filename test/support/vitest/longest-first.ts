/** Starts the longest files first, so that none of them runs alone at the end of its tier. */
import { BaseSequencer, type TestSpecification } from 'vitest/node';

const LONGEST =
  /\/(?:sim|arenas|balancer|bitrot-sample|concurrent|large-transactions|smoke|readme|hard-cases|deployments|deployment-rules|faults|backup|members|tls|timelines|timelines-crash|power-cuts|old-data|old-disks|global-database|three-regions|old-regions|surface|console|in-process|from-sqlite|[\w-]+\.property)\.test\.ts$/;

/** Vitest's own order is by file size, unless it has the durations of an earlier run. */
export class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const tierOf = ({ project }: TestSpecification): number => project.config.sequence.groupOrder;
    const rankOf = ({ moduleId }: TestSpecification): number => (LONGEST.test(moduleId) ? 0 : 1);
    return (await super.sort(files)).sort((a, b) => tierOf(a) - tierOf(b) || rankOf(a) - rankOf(b));
  }
}
