/** Reads the fields that several register values have. */
import { FieldReader } from '../base/field-reader.ts';
import { MAX_ID_CHARS } from '../log/codec.ts';
import type { Epoch } from '../log/epoch.ts';
import { type Lsn, NO_LSN, type NodeId, type RunId, type VolumeId } from '../log/lsn.ts';
import type { ReadPoint } from '../log/run.ts';
import { COPIES } from '../quorum/quorum.ts';

export { MAX_ID_CHARS };
export const MAX_NAME_CHARS = 255;
export const MAX_PAGE = 0xffff_fffe;

export function readPointFields(fields: FieldReader): ReadPoint {
  return {
    volume: fields.string('volume', MAX_ID_CHARS) as VolumeId,
    run: fields.int('run', 0) as RunId,
    lsn: fields.int('LSN', NO_LSN) as Lsn,
  };
}

export function readEpoch(fields: FieldReader): Epoch {
  return { number: fields.int('epoch number', 0), writerId: fields.string('writer id', MAX_ID_CHARS, 0) };
}

export function readId(element: unknown, what: string): string {
  return new FieldReader(what, [element]).string('id', MAX_ID_CHARS);
}

export function areDistinct(values: readonly string[]): boolean {
  return new Set(values).size === values.length;
}

export function areMembers(nodes: readonly NodeId[]): boolean {
  return nodes.length === COPIES && areDistinct(nodes);
}

export function readTime(element: unknown, what: string): number {
  return new FieldReader(what, [element]).int('time', 0);
}
