/** Formats the paged list of volumes for display. */
import type { VolumeSummary } from '../../compute-node/timelines/listing/volume-list.ts';
import { restrictionsText } from '../../src/register/restrictions-text.ts';
import { formatBytes } from '../../src/base/format-bytes.ts';
import type { Style } from '../terminal/style.ts';
import { printable } from '../terminal/width.ts';
import { tableText } from './table-text.ts';

export interface VolumeColumn {
  readonly head: string;
  readonly isFigure?: true;
  readonly cell: (volume: VolumeSummary) => string;
}

export const VOLUME_COLUMNS: readonly VolumeColumn[] = [
  { head: 'volume', cell: ({ name }) => name },
  {
    head: 'maximum',
    isFigure: true,
    cell: ({ maxBytes }) => (maxBytes === null ? '' : formatBytes(maxBytes)),
  },
  { head: 'purpose', cell: ({ purpose }) => (purpose === 'user' ? '' : purpose) },
  { head: 'state', cell: (volume) => printable(restrictionsText(volume)) },
];

export function volumeListText(
  volumes: readonly VolumeSummary[],
  style: Style,
  columns: readonly VolumeColumn[],
): string {
  if (volumes.length === 0) return 'No volume matches.\n';
  const rows = volumes.map((volume) => columns.map(({ cell }) => cell(volume)));
  const figures = new Set(columns.flatMap(({ isFigure }, i) => (isFigure ? i : [])));
  return tableText(
    columns.map(({ head }) => head),
    rows,
    figures,
    style,
  );
}
