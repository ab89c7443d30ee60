/** What a volume's register remembers of the merges into that volume, and how it is encoded. */
import { softCrc32 } from '../base/crc32.ts';
import { encodeEnvelope, type Format, openEnvelope } from '../base/envelope.ts';
import { FieldReader } from '../base/field-reader.ts';
import { type Lsn, NO_LSN, type RunId, type VolumeId } from '../log/lsn.ts';
import type { ReadPoint } from '../log/run.ts';
import { REGISTER_FORMAT } from './values.ts';
import { MAX_ID_CHARS } from './fields.ts';

/** A merge has one record for each volume whose commits it brought. The first is that of its source. */
export interface MergeRecord {
  readonly mergeId: string;
  /** The newest merged commit of that volume. */
  readonly source: ReadPoint;
  /** The first state of the target that has the merge. A state that does not descend from it ignores the record. */
  readonly at: Pick<ReadPoint, 'volume' | 'lsn'>;
  /** True until the merge is known to be committed. `at` is then the first LSN that its commit would use. */
  readonly isPending: boolean;
  /** True if the target may lack some of the changes up to `source`. */
  readonly isPartial: boolean;
  /** True if the merge carried what may be a migration. */
  readonly hasMigratedRows: boolean;
}

export interface MergesValue {
  /** Oldest first. */
  readonly records: readonly MergeRecord[];
  /** The LSN of the newest merge whose record was discarded to make room. */
  readonly forgottenLsn: Lsn;
}

export const NO_MERGES: MergesValue = { records: [], forgottenLsn: NO_LSN };

/** Every merge rewrites the register twice, and this many records take about 40 KB. */
export const MAX_MERGE_RECORDS = 500;
const MERGES: Format = { what: 'merges', tag: 0x1a, version: REGISTER_FORMAT };

/** Replaces the records of one merge, and discards the oldest records beyond the limit. */
export function withMerge(value: MergesValue, mergeId: string, records: readonly MergeRecord[]): MergesValue {
  const all = [...value.records.filter((record) => record.mergeId !== mergeId), ...records];
  const discarded = all.splice(0, Math.max(0, all.length - MAX_MERGE_RECORDS));
  const forgottenLsn = Math.max(value.forgottenLsn, ...discarded.map(({ at }) => at.lsn)) as Lsn;
  return { records: all, forgottenLsn };
}

/** The records of an undo are partial, which is all that the previous release sees. Their id names the undone commits. */
export function undoId(afterLsn: Lsn, throughLsn: Lsn, unique: string): string {
  return `undo ${afterLsn} ${throughLsn} ${unique}`;
}

export function isUndoRecord({ mergeId, isPending }: MergeRecord): boolean {
  return !isPending && mergeId.startsWith('undo ');
}

/** Leaves out the records that a later undo has reverted. They must be those of one state, oldest first. */
export function withoutUndone<Record extends MergeRecord>(records: readonly Record[]): readonly Record[] {
  let kept = records;
  for (const undo of records.filter(isUndoRecord).reverse()) {
    const [, afterLsn = 0, throughLsn = 0] = undo.mergeId.split(' ').map(Number);
    if (kept.includes(undo))
      kept = kept.filter(
        ({ at, mergeId }) => mergeId === undo.mergeId || at.lsn <= afterLsn || at.lsn > throughLsn,
      );
  }
  return kept;
}

export function encodeMerges({ records, forgottenLsn }: MergesValue): Uint8Array {
  const entries = records.map(({ mergeId, source, at, isPending, isPartial, hasMigratedRows }) => [
    ...[mergeId, source.volume, source.run, source.lsn, at.volume, at.lsn],
    ...[isPending, isPartial, hasMigratedRows],
  ]);
  return encodeEnvelope(MERGES, [entries, forgottenLsn], softCrc32);
}

export function decodeMerges(bytes: Uint8Array): MergesValue {
  const fields = new FieldReader(MERGES.what, openEnvelope(MERGES, bytes, softCrc32));
  const value = {
    records: fields.list('record', readRecord),
    forgottenLsn: fields.int('forgotten LSN', 0) as Lsn,
  };
  fields.end();
  return value;
}

function readRecord(element: unknown, what: string): MergeRecord {
  const fields = new FieldReader(what, element);
  const volume = (): VolumeId => fields.string('volume', MAX_ID_CHARS) as VolumeId;
  const record = {
    mergeId: fields.string('merge id', MAX_ID_CHARS),
    source: { volume: volume(), run: fields.int('run', 0) as RunId, lsn: fields.int('LSN', 0) as Lsn },
    at: { volume: volume(), lsn: fields.int('LSN', 0) as Lsn },
    isPending: fields.bool('pending'),
    isPartial: fields.bool('partial'),
    hasMigratedRows: fields.bool('migrated rows'),
  };
  fields.end();
  return record;
}
