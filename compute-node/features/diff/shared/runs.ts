/**
 * Finds the migrations that both sides have run since the base, and divides each side's history up to the last of them
 * into spans: the runs of those migrations, the side's own writes, and commits that may be either.
 *
 * Invariant: only single commits that show a shared migration count as a run, because a merge leaves a run out.
 */
import type { ResolvedPoint } from '../../../timelines/point-in-time-resolver.ts';
import type { ConflictPolicy } from '../../../engine/api.ts';
import { tokensOf } from '../../../engine/sql/tokens.ts';
import type { DiffEvent } from '../diff.ts';
import type { MarkedStep } from '../identity/history.ts';
import type { Conflicts } from '../migration/conflicts.ts';
import type { Journals } from '../migration/journals.ts';
import type { CommitComparer } from '../migration/migrated-rows.ts';
import type { Branch, ByBranch, BySide } from '../migration/table-plan.ts';
import { type MigrationVersion, readVersion } from '../migration/versions.ts';
import { readSchema, schemaChanges } from '../schema.ts';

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
  /** False if only a number or a schema change says that the migrations are the same. Two authors may choose the same. */
  readonly isProven: boolean;
  /** True if checksums also prove that no file was edited between the runs. */
  readonly hasSameSql: boolean;
}

export interface SharedInputs {
  readonly states: BySide<State>;
  readonly journals: Journals;
  readonly reader: CommitComparer;
  /** If true, an equal change of the schema or of `user_version` is not enough to make a migration shared. */
  readonly asIs: boolean;
  readonly policy: ConflictPolicy;
  readonly conflicts: Conflicts;
  readonly warnings: Set<string>;
}

export const MAY_REPEAT =
  "Both sides have changed the schema or run a migration alike, and the source's history does not separate it from other writes. Check that the merged rows do not repeat a migration.";

interface Commit extends Omit<Span, 'kind'> {
  readonly step: MarkedStep;
  /** The journal entries or the `user_version` that the commit has added. */
  readonly labels: readonly string[];
  readonly schemaLabels: readonly string[];
}

export async function readState(
  reader: CommitComparer,
  journals: Journals,
  point: ResolvedPoint,
): Promise<State> {
  const { side, close } = await reader.openSide(point);
  try {
    return { point, version: await readVersion({ side, schema: await readSchema(side) }, journals) };
  } finally {
    await close();
  }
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
  const isProven = ({ labels, after }: Commit): boolean =>
    labels.length > 0 &&
    labels.every((label) => {
      const proof = after.version.entries.get(label)?.proof ?? null;
      return proof !== null && ours.some((one) => one.after.version.entries.get(label)?.proof === proof);
    });
  const hasChecksums = ({ labels, after }: Commit): boolean =>
    labels.every((label) => after.version.entries.get(label)?.hasChecksum);
  const shared = theirs.filter(({ step }) => source.steps.includes(step));
  return {
    source,
    target,
    isProven: shared.every(isProven),
    hasSameSql: shared.every((commit) => isProven(commit) && hasChecksums(commit)),
  };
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
    const schemaLabels = schemaChanges(before.version.schema, after.version.schema)
      .filter(({ object }) => !asIs && !journals.has(object.table))
      .map(({ kind, object }) => `${kind} ${tokensOf(object.sql).map(({ text }) => text.toLowerCase())}`);
    commits.push({ step, before, after, schemaLabels, labels: entries.length > 0 || asIs ? entries : added });
  }
  return commits;
}

function labelsOf({ entries, userVersion }: MigrationVersion): readonly string[] {
  return [...entries.keys(), `user_version ${userVersion}`];
}

async function divide(
  { states, reader, journals, warnings }: SharedInputs,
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
  const isRow = (event: DiffEvent): boolean => event.kind === 'row' && !event.table.shapes[1]?.isShadow;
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
    // An application may send CREATE … IF NOT EXISTS with any write, so that alone shows no migration.
    if (share !== 'none' && isBareCreation(commit, others) && (await differ(before, after, isRow))) {
      warnings.add(MAY_REPEAT);
      continue;
    }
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

/** Returns true if the commit has only added objects to the schema, and neither side has recorded that. */
function isBareCreation({ labels, schemaLabels }: Commit, others: readonly Commit[]): boolean {
  const recorded = others.flatMap((other) => (other.labels.length > 0 ? other.schemaLabels : []));
  return (
    labels.length === 0 && schemaLabels.every((one) => one.startsWith('created') && !recorded.includes(one))
  );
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
  const isMade = (label: string): boolean => others.some(({ schemaLabels }) => schemaLabels.includes(label));
  const listed = commit.labels.map((label) => isListed(label) || isPassed(label));
  const made = commit.schemaLabels.map(isMade);
  const shared = listed.length > 0 ? listed : made;
  if (shared.includes(true)) return shared.includes(false) ? 'some' : 'all';
  // One side may have run the statements by hand, or under another name.
  return made.includes(true) ? 'some' : 'none';
}
