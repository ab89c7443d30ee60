/**
 * Encodes a volume's manifest, under the invariants of codec.ts. A manifest lists each node id once in a table and
 * refers to it by index, so even thousands of PGs stay far below the message size limit. The sealed runs that follow
 * the first are packed (packed-list.ts).
 *
 * Decoding also checks the structure that readers rely on: runs ascend and do not overlap, parents precede children,
 * PGs are dense, and each has six distinct members.
 */
import { countLeading } from '../base/bisect.ts';
import { softCrc32 } from '../base/crc32.ts';
import { type Format, openEnvelope, encodeEnvelope } from '../base/envelope.ts';
import { FieldReader } from '../base/field-reader.ts';
import { NO_LSN, type Lsn, type NodeId, type PgIndex, type RunId, type VolumeId } from '../log/lsn.ts';
import { isSealed, type ReadPoint, type Run } from '../log/run.ts';
import type { CommitSpan } from '../log/span.ts';
import { COPIES } from '../quorum/quorum.ts';
import { areMembers, MAX_ID_CHARS, MAX_PAGE, readEpoch, readId, readPointFields } from './fields.ts';
import { upgradeManifest } from './old-fields.ts';
import { openOldValue } from './old-envelope.ts';
import { isPackable, PACKED_RUNS } from './packed-rows.ts';
import { type ManifestValue, type PgConfig, REGISTER_FORMAT } from './values.ts';

const MANIFEST: Format = { what: 'manifest', tag: 0x12, version: 3 };

export function encodeManifest(value: ManifestValue): Uint8Array {
  const nodes = [...new Set(value.pgs.flatMap((pg) => [...pg.members, ...(pg.proposed ?? [])]))].sort();
  const indexOf = new Map(nodes.map((node, index) => [node, index]));
  const { span, runs } = value;
  const plainFrom = runs.findIndex((run, index) => index > 0 && !isPackable(run));
  const plain = plainFrom < 0 ? runs.slice(0, 1) : runs.slice(0, 1).concat(runs.slice(plainFrom));
  return encodeEnvelope(
    MANIFEST,
    [
      value.volume,
      value.epoch.number,
      value.epoch.writerId,
      value.pageSizeBytes,
      value.pgPages,
      nodes,
      value.pgs.map(({ configVersion, members, proposed }) => [
        configVersion,
        members.map((node) => indexOf.get(node)),
        proposed === null ? null : proposed.map((node) => indexOf.get(node)),
      ]),
      plain.map(runFields),
      value.inheritedPgs,
      span === undefined ? null : [span.afterLsn, span.lastLsn, span.afterMicros],
      PACKED_RUNS.pack(runs.slice(1, plainFrom < 0 ? runs.length : plainFrom)),
    ],
    softCrc32,
  );
}

export function decodeManifest(bytes: Uint8Array): ManifestValue {
  const old = openOldValue(MANIFEST, bytes);
  const fields = new FieldReader(
    MANIFEST.what,
    old ? upgradeManifest(old) : openEnvelope(MANIFEST, bytes, softCrc32),
  );
  const volume = fields.string('volume', MAX_ID_CHARS) as VolumeId;
  const epoch = readEpoch(fields);
  const pageSizeBytes = fields.int('page size', 512, 65_536);
  const pgPages = fields.int('PG pages', 1, MAX_PAGE);
  const nodes = fields.list('node', readId) as NodeId[];
  const pgs = fields.list('PG', (element, what) => readPg(element, what, nodes));
  const plain = fields.list('run', readRun);
  const inheritedPgs = fields.int('inherited PGs', 0);
  const span = fields.nullable('span', readSpan);
  const runs = plain.slice(0, 1).concat(PACKED_RUNS.read(fields), plain.slice(1));
  fields.end();
  fields.check(pgs.length > 0, 'no PG');
  fields.check(plain.length > 0, 'no run');
  fields.check(inheritedPgs <= pgs.length, 'more PGs inherited than exist');
  const value: ManifestValue = {
    format: REGISTER_FORMAT,
    volume,
    epoch,
    pageSizeBytes,
    pgPages,
    pgs: pgs.map((pg, index) => ({ pg: index as PgIndex, ...pg })),
    inheritedPgs,
    runs,
    ...(span === null ? {} : { span }),
  };
  checkRuns(value, fields);
  const head = runs.at(-1);
  fields.check(
    span === null || (head?.lastLsn === null && span.afterLsn >= head.firstLsn - 1),
    'the span is not in the open run',
  );
  return value;
}

function runFields(run: Run): unknown[] {
  return [
    run.id,
    run.epoch.number,
    run.epoch.writerId,
    run.firstLsn,
    run.lastLsn,
    run.parent === null ? null : [run.parent.volume, run.parent.run, run.parent.lsn],
    run.closingTails,
    run.openedAtMicros,
    run.lastCommitTimeMicros,
    run.lastCommitLsn ?? null,
  ];
}

function readRun(element: unknown, what: string): Run {
  const fields = new FieldReader(what, element);
  const run: Run = {
    id: fields.int('id', 0) as RunId,
    epoch: readEpoch(fields),
    firstLsn: fields.int('first LSN', 1) as Lsn,
    lastLsn: fields.nullable('last LSN', readLsn),
    parent: fields.nullable('parent', readPoint),
    closingTails: fields.nullable('closing tails', (list, name) =>
      new FieldReader(name, [list]).list('tail', readLsn),
    ),
    openedAtMicros: fields.int('opening time', 0),
    lastCommitTimeMicros: fields.int('last commit time', 0),
  };
  const lastCommitLsn = fields.nullable('last commit', readLsn);
  fields.end();
  fields.check(
    (run.lastLsn === null) === (run.closingTails === null),
    'last LSN and closing tails are inconsistent',
  );
  fields.check(run.lastLsn === null || run.lastLsn >= run.firstLsn - 1, 'ends before it starts');
  if (lastCommitLsn === null) return run;
  fields.check(
    lastCommitLsn >= run.firstLsn - 1 && lastCommitLsn < (run.lastLsn ?? NO_LSN),
    'the last commit is not inside the run',
  );
  return { ...run, lastCommitLsn };
}

function readSpan(element: unknown, what: string): CommitSpan {
  const fields = new FieldReader(what, element);
  const span: CommitSpan = {
    afterLsn: fields.int('start', NO_LSN) as Lsn,
    lastLsn: fields.int('end', 1) as Lsn,
    afterMicros: fields.int('time', 0),
  };
  fields.end();
  fields.check(span.lastLsn > span.afterLsn, 'ends before it starts');
  return span;
}

/** The newest manifest that passed `checkRuns`, by its first packed run. Later versions share that run and most others. */
const checkedManifests = new WeakMap<Run, ManifestValue>();

/** Returns how many runs after the first were checked in an earlier version, together with their successors. */
function countChecked({ runs, volume }: ManifestValue): number {
  const known = runs[1] && checkedManifests.get(runs[1]);
  if (known?.volume !== volume || known.runs[0]?.id !== runs[0]?.id) return 0;
  let count = 0;
  while (count + 2 < runs.length && runs[count + 2] === known.runs[count + 2]) count += 1;
  return count;
}

/** Checks the properties of runs that timeline/visibility.ts relies on. */
function checkRuns(value: ManifestValue, fields: FieldReader): void {
  const { runs, volume } = value;
  let checkedParent: RunId | null = null;
  const skipped = countChecked(value);
  for (let index = 0; index < runs.length; index += index === 0 ? 1 + skipped : 1) {
    const run = runs[index] as Run;
    const next = runs[index + 1];
    fields.check(next === undefined || next.id > run.id, 'run ids out of order');
    fields.check(
      next === undefined || !isSealed(next) || isSealed(run),
      'a sealed run follows an unsealed run',
    );
    fields.check(run.lastLsn !== null || next === undefined, 'a run before the last is open');
    fields.check(
      next === undefined || (next.firstLsn > run.firstLsn && next.firstLsn > (run.lastLsn ?? 0)),
      'runs overlap or are out of order',
    );
    if (run.parent !== null && run.parent.volume === volume) {
      const id = run.parent.run;
      const exists = id === checkedParent || runs[countLeading(runs, (other) => other.id < id)]?.id === id;
      fields.check(exists && id < run.id, 'a run precedes its parent');
      checkedParent = id;
      fields.check(run.parent.lsn < run.firstLsn, 'a run starts before its branch point');
    }
  }
  if (runs[1] !== undefined && isPackable(runs[1])) checkedManifests.set(runs[1], value);
}

function readPg(element: unknown, what: string, nodes: readonly NodeId[]): Omit<PgConfig, 'pg'> {
  const fields = new FieldReader(what, element);
  const configVersion = fields.int('configuration version', 0);
  const readMember = (index: unknown, name: string): NodeId =>
    nodes[new FieldReader(name, [index]).int('member', 0, nodes.length - 1)] as NodeId;
  const readMembers = (list: unknown, name: string): readonly NodeId[] =>
    new FieldReader(name, [list]).list('member', readMember);
  const members = fields.list('member', readMember);
  const proposed = fields.nullable('proposed members', readMembers);
  fields.end();
  fields.check(areMembers(members), `expected ${COPIES} distinct members`);
  fields.check(proposed === null || areMembers(proposed), `expected ${COPIES} distinct proposed members`);
  return { configVersion, members, proposed };
}

function readPoint(element: unknown, what: string): ReadPoint {
  const fields = new FieldReader(what, element);
  const point = readPointFields(fields);
  fields.end();
  return point;
}

function readLsn(element: unknown, what: string): Lsn {
  return new FieldReader(what, [element]).int('LSN', NO_LSN) as Lsn;
}
