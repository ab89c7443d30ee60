/**
 * Finds the migrations that both sides have run since the base, and divides each side's history up to the last of them
 * into spans: the runs of those migrations, the side's own writes, and commits that may be either.
 *
 * Invariant: only single commits that show a shared migration count as a run, because a merge leaves a run out.
 */
import { deferred } from '../../../../src/base/cleanup.ts';
import type { ResolvedPoint } from '../../../timelines/point-in-time-resolver.ts';
import type { ConflictPolicy } from '../../../engine/api.ts';
import type { DiffEvent } from '../diff.ts';
import type { MarkedStep } from '../identity/history.ts';
import type { Conflicts } from '../migration/conflicts.ts';
import type { Journals } from '../migration/journals.ts';
import type { CommitComparer } from '../migration/migration-commits.ts';
import type { Branch, ByBranch, BySide } from '../migration/table-plan.ts';
import { type MigrationVersion, readVersion } from '../migration/versions.ts';
import { readSchema } from '../schema.ts';

export interface State {
  readonly point: ResolvedPoint;
  readonly version: MigrationVersion;
}

export interface Span {
  readonly kind: 'run' | 'own' | 'mixed';
  readonly before: State;
  readonly after: State;
}

export interface SideRuns {
  readonly spans: readonly Span[];
  /** The state after the last shared migration. */
  readonly end: State;
  /** The commits that show nothing but shared migrations. */
  readonly steps: readonly MarkedStep[];
}

export interface SharedRuns extends ByBranch<SideRuns> {
  /** True if the commits of the runs are known to hold nothing but the migrations (journals.ts). */
  readonly isTrusted: boolean;
  /** True if checksums also prove that no file was edited between the runs. */
  readonly hasSameSql: boolean;
}

export interface SharedInputs {
  readonly states: BySide<State>;
  readonly journals: Journals;
  readonly reader: CommitComparer;
  /** If true, an equal `user_version` is no migration, and a migration treats each row on its own. */
  readonly asIs: boolean;
  readonly policy: ConflictPolicy;
  readonly conflicts: Conflicts;
}

interface Commit extends Omit<Span, 'kind'> {
  readonly step: MarkedStep;
  /** The journal entries or the `user_version` that the commit has added. */
  readonly labels: readonly string[];
}

export async function readState(
  reader: CommitComparer,
  journals: Journals,
  point: ResolvedPoint,
): Promise<State> {
  const { side, close } = await reader.openSide(point);
  await using _ = deferred(close);
  return { point, version: await readVersion({ side, schema: await readSchema(side) }, journals) };
}

export async function findSharedRuns(
  inputs: SharedInputs,
  steps: ByBranch<readonly MarkedStep[]>,
): Promise<SharedRuns | null> {
  if (steps.source.length === 0 || steps.target.length === 0) return null;
  const [theirs, ours] = [await readCommits(inputs, steps.source), await readCommits(inputs, steps.target)];
  const source = await divide(inputs, 'source', theirs, ours);
  const target = await divide(inputs, 'target', ours, theirs);
  if (source === null || target === null) return null;
  const entries = theirs
    .filter(({ step }) => source.steps.includes(step))
    .flatMap(({ labels, after }) => labels.map((label) => ({ label, ...after.version.entries.get(label) })));
  const isTrusted = entries.every(
    ({ journal }) => journal !== undefined && inputs.journals.isTrusted(journal),
  );
  const hasSameSql = entries.every(
    ({ label, checksum }) =>
      checksum != null && ours.some(({ after }) => after.version.entries.get(label)?.checksum === checksum),
  );
  return { source, target, isTrusted, hasSameSql: isTrusted && hasSameSql && entries.length > 0 };
}

async function readCommits(inputs: SharedInputs, steps: readonly MarkedStep[]): Promise<readonly Commit[]> {
  const { reader, journals, states, asIs } = inputs;
  const { version: base } = states.base;
  const commits: Commit[] = [];
  for (const step of steps) {
    const before = await readState(reader, journals, step.before.point);
    const after = await readState(reader, journals, step.after.point);
    const known = new Set([base, before.version].flatMap(labelsOf));
    const added = labelsOf(after.version).filter((label) => !known.has(label));
    const entries = added.filter((label) => after.version.entries.has(label));
    commits.push({ step, before, after, labels: entries.length > 0 || asIs ? entries : added });
  }
  return commits;
}

function labelsOf({ entries, userVersion }: MigrationVersion): readonly string[] {
  return [...entries.keys(), `user_version ${userVersion}`];
}

async function divide(
  { states, reader, journals }: SharedInputs,
  side: Branch,
  commits: readonly Commit[],
  others: readonly Commit[],
): Promise<SideRuns | null> {
  const spans: Span[] = [];
  const steps: MarkedStep[] = [];
  let end = states.base;
  const differ = async (before: State, after: State, counts: (event: DiffEvent) => boolean) => {
    for await (const event of reader.compare(before.point, after.point, null)) if (counts(event)) return true;
    return false;
  };
  const isWork = (event: DiffEvent): boolean =>
    (event.kind === 'row' && !journals.has(event.table.name)) ||
    (event.kind === 'schema' && !journals.has(event.change.object.table));
  const extend = async (kind: Span['kind'], after: State): Promise<void> => {
    if (kind !== 'run' && !(await differ(end, after, (event) => event.kind !== 'end'))) return;
    const before = spans.at(-1)?.kind === kind ? (spans.pop()?.before ?? end) : end;
    spans.push({ kind, before, after });
    end = after;
  };
  /** The newest commit that has added a label, and whether the other side has it too. */
  let last = { after: end, isShared: false, spanCount: 0 };
  for (const commit of commits) {
    const { step, before, after, labels } = commit;
    const share = shareOf(commit, commits, others);
    const mayBeEntry = labels.length > 0 ? share !== 'none' : last.isShared && isJournalUpdate(commit);
    const isLone = mayBeEntry && !(await differ(before, after, isWork));
    if (isLone && !isOpening(commit, commits)) {
      // The tool may have run the migration in any commits since its previous entry.
      if (spans.slice(last.spanCount).some(({ kind }) => kind !== 'run')) spans.splice(last.spanCount);
      end = spans.at(-1)?.after ?? states.base;
      if (!last.isShared && spans.length === last.spanCount) await extend('own', last.after);
      await extend('mixed', before);
    } else if (share !== 'none') await extend('own', before);
    const isShared = isLone || share !== 'none';
    if (isShared) await extend(step.isOneCommit && share !== 'some' ? 'run' : 'mixed', after);
    if (isShared && share !== 'some') steps.push(step);
    if (labels.length > 0 || isLone) last = { after, isShared, spanCount: spans.length };
  }
  if (spans.length === 0) return null;
  // A tool may also write its entry first.
  if (!(await differ(states.base, end, isWork)) && !end.version.schema.tables.has('_tidemark_migrations'))
    await extend('mixed', states[side]);
  return { spans, end, steps };
}

/** Some tools add an entry before a migration, and mark it as finished afterwards. */
function isJournalUpdate({ step, before, after }: Commit): boolean {
  return (
    step.isOneCommit &&
    before.version.journalRows !== after.version.journalRows &&
    [...before.version.entries.keys()].every((entry) => after.version.entries.has(entry))
  );
}

function isOpening(commit: Commit, commits: readonly Commit[]): boolean {
  const next = commits
    .slice(commits.indexOf(commit) + 1)
    .find(({ before, after }) => before.version.journalRows !== after.version.journalRows);
  return commit.labels.length > 0 && next?.labels.length === 0 && isJournalUpdate(next);
}

/** Says how many of the commit's migrations the other side has run. */
function shareOf(commit: Commit, own: readonly Commit[], others: readonly Commit[]): 'all' | 'some' | 'none' {
  const isListed = (label: string): boolean => others.some(({ labels }) => labels.includes(label));
  // Where a version replaces the previous one, the other side may have passed it within one commit.
  const isPassed = (label: string): boolean =>
    own
      .slice(own.indexOf(commit))
      .some(({ labels, after }) => labels.some(isListed) && !labelsOf(after.version).includes(label));
  const listed = commit.labels.map((label) => isListed(label) || isPassed(label));
  if (!listed.includes(true)) return 'none';
  return listed.includes(false) ? 'some' : 'all';
}
