/**
 * Binds a merge, an undo or a row restore to its dry run. The dry run returns what it has seen, and the request that
 * expects it reads the same state of the source. The target may have other commits by then, as long as they change
 * nothing that the dry run reported. Otherwise a busy volume could never be merged into.
 */
import { createHash } from 'node:crypto';
import { TidemarkError } from '../../../src/base/errors.ts';
import { type CodeSet, hasCodeIn } from '../../../src/base/retry-codes.ts';
import type { ReadPoint } from '../../../src/log/run.ts';
import { splitPointInTime } from '../../../src/timeline/point-in-time.ts';
import type { ResolvedPoint } from '../../timelines/point-in-time-resolver.ts';
import type { Comparer } from './comparer.ts';
import { textOfRow } from './rows.ts';
import type { Row } from './side.ts';

export interface SeenState {
  /** The volume's id. */
  readonly volume: string;
  readonly lsn: number;
}

/** The state of the volume that is written, with that of the source. */
export interface SeenOutcome extends SeenState {
  readonly from: SeenState;
  /** It covers the counts of the changes, and the conflicts with their values. */
  readonly digest: string;
}

/** Without a digest, the volume must be exactly at `lsn`, if that is given. */
export interface Expected {
  readonly volume: string;
  readonly lsn?: number | undefined;
  readonly from?: SeenState | undefined;
  readonly digest?: string | undefined;
}

/** 64 bits rule out an accident, and the digest is no defence against the client. */
const DIGEST_CHARS = 16;
const LACKS_POINT: CodeSet = new Set(['IN_FUTURE', 'BEFORE_CREATION', 'CUT']);

export class OutcomeDigest {
  readonly #hash = createHash('sha256');

  add(...rows: readonly Row[]): void {
    for (const row of rows) this.#hash.update(`${textOfRow(row)}\n`);
  }

  finish(): string {
    return this.#hash.digest('hex').slice(0, DIGEST_CHARS);
  }
}

/** Resolves the source, VOLUME or VOLUME@WHEN, to the state that was seen. Rejects with PREVIEW_OUTDATED. */
export async function resolveSeen(
  comparer: Pick<Comparer, 'resolve'>,
  text: string,
  seen: SeenState | undefined,
): Promise<ResolvedPoint> {
  const given = await comparer.resolve(text);
  if (seen === undefined || isAt(given.point, seen)) return given;
  const { name } = splitPointInTime(text);
  const found = await comparer.resolve(`${name}@lsn:${seen.lsn}`).catch((error: unknown) => {
    if (!hasCodeIn(error, LACKS_POINT)) throw error;
    return null;
  });
  if (found !== null && isAt(found.point, seen)) return found;
  throw outdated(`'${name}' is no longer the volume that the preview read`);
}

/** Throws PREVIEW_OUTDATED if the name has passed to another volume. */
export function requireSeenVolume(name: string, now: ReadPoint, expected: Expected | undefined): void {
  if (expected !== undefined && expected.volume !== now.volume)
    throw outdated(`the name '${name}' has passed to another volume`);
}

/** Returns what the operation has seen. Call it under the target's writer lock. Throws PREVIEW_OUTDATED. */
export function confirmSeen(
  name: string,
  {
    target,
    source,
    digest,
  }: { readonly target: ReadPoint; readonly source: ReadPoint; readonly digest: string },
  expected: Expected | undefined,
): SeenOutcome {
  requireSeenVolume(name, target, expected);
  if (expected?.digest !== undefined && expected.digest !== digest)
    throw outdated(`the changes to '${name}' or their conflicts are not those of the preview`);
  if (expected?.digest === undefined && (expected?.lsn ?? target.lsn) !== target.lsn)
    throw outdated(`'${name}' is at LSN ${target.lsn}, and not at ${expected?.lsn}`);
  return { volume: target.volume, lsn: target.lsn, from: { volume: source.volume, lsn: source.lsn }, digest };
}

export function outdated(why: string): TidemarkError {
  return new TidemarkError('PREVIEW_OUTDATED', `nothing was changed: ${why}`, {
    nextStep: 'Repeat the dry run, and check what it shows now.',
  });
}

function isAt(point: ReadPoint, { volume, lsn }: SeenState): boolean {
  return point.volume === volume && point.lsn === lsn;
}
