/** Summarizes a backup for status reports and listings. */
import { gapsOf, type StateRange } from '../../../../src/backup/catalogue.ts';
import { totalBytes } from '../../../../src/backup/piece.ts';
import type { Verification } from './label.ts';
import type { ArchiveSurvey } from './volume-archive.ts';

export interface BackupSummary {
  readonly name: string;
  readonly id: string;
  /** The cluster that made the backup. Only lists of a whole store have it. */
  readonly clusterId?: string | null;
  /** The restorable ranges, oldest first. */
  readonly restorable: readonly StateRange[];
  readonly gaps: readonly StateRange[];
  readonly snapshots: readonly string[];
  /** The size before compression. */
  readonly sizeBytes: number;
  readonly droppedAtMicros: number | null;
  readonly verified: Verification | null;
}

export function summaryOf({ archive, catalogue, label }: ArchiveSurvey): BackupSummary {
  const snapshots = (label?.snapshots ?? []).filter(({ lsn }) => catalogue.covers({ by: 'lsn', value: lsn }));
  return {
    name: archive.place.name,
    id: archive.id,
    restorable: catalogue.ranges,
    gaps: gapsOf(catalogue.ranges),
    snapshots: snapshots.map(({ name }) => name),
    sizeBytes: totalBytes(catalogue.pieces),
    droppedAtMicros: label?.droppedAtMicros ?? null,
    verified: label?.verified ?? null,
  };
}

export function listEntryOf(survey: ArchiveSurvey): BackupSummary {
  return { ...summaryOf(survey), clusterId: survey.label?.clusterId ?? null };
}
