/** Finds damage in the parts of a backup that a restore of one state does not depend on. */
import type { Piece } from '../../../../src/backup/piece.ts';
import { isTidemarkError } from '../../../../src/base/errors.ts';
import { readAhead } from '../archive/read-ahead.ts';
import type { ArchiveSurvey, VolumeArchive } from '../archive/volume-archive.ts';

export interface Damage {
  /** The name of the damaged piece, or null if the damage is not in a listed piece. */
  readonly piece: string | null;
  readonly why: string;
}

/** Reports a missing or damaged label. Without the label, the loss of the last piece goes undetected. */
export function labelDamage({ label, hasDamagedLabel }: ArchiveSurvey): readonly Damage[] {
  if (label !== null && hasDamagedLabel !== true) return [];
  const what = label === null ? "the backup's labels are missing or damaged" : 'its newest label is damaged';
  const why = `${what}: the last commits cannot be confirmed, and snapshots and the foreign key setting may be lost`;
  return [{ piece: null, why }];
}

/** Reads every piece but those in `alreadyRead`, and checks that every snapshot can be restored. */
export async function olderDamage(
  { archive, catalogue, label }: ArchiveSurvey,
  alreadyRead: readonly Piece[],
): Promise<readonly Damage[]> {
  const skipped = new Set(alreadyRead);
  const pieces = catalogue.pieces.filter((piece) => !skipped.has(piece));
  const unreadable: Damage[] = [];
  for await (const found of readAhead(pieces, (piece) => damageOf(archive, piece))) unreadable.push(...found);
  // A running cluster may have merged or expired a piece since the survey.
  const listed = new Set(unreadable.length === 0 ? [] : (await archive.pieces()).map(({ name }) => name));
  const newestLsn = catalogue.newest?.lsn ?? -1;
  const lostSnapshots = (label?.snapshots ?? [])
    .filter(({ lsn }) => lsn <= newestLsn && !catalogue.covers({ by: 'lsn', value: lsn }))
    .map(({ name }) => ({ piece: null, why: `snapshot '${name}' cannot be restored: a piece is missing` }));
  return [...lostSnapshots, ...unreadable.filter(({ piece }) => piece !== null && listed.has(piece))];
}

async function damageOf(archive: VolumeArchive, piece: Piece): Promise<readonly Damage[]> {
  try {
    if (piece.kind === 'log') await archive.readLog(piece);
    else for await (const _ of archive.readCopy(piece));
    return [];
  } catch (error) {
    if (!isTidemarkError(error, 'CORRUPT')) throw error;
    return [{ piece: piece.name, why: error.message }];
  }
}
