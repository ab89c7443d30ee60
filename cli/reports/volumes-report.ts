/** Formats the paged list of volumes for display. */
import type { VolumeSummary } from '../../compute-node/timelines/listing/volume-list.ts';
import { restrictionsText } from '../../src/register/restrictions-text.ts';
import { formatBytes } from '../../src/base/format-bytes.ts';
import { formatTime } from '../../src/timeline/point-in-time.ts';
import type { Style } from '../terminal/style.ts';
import { printable } from '../terminal/width.ts';
import { tableText } from './table-text.ts';

const HEAD = ['volume', 'size', 'maximum', 'last use', 'rows read', 'rows written', 'purpose', 'state'];

export function volumeListText(volumes: readonly VolumeSummary[], style: Style): string {
  if (volumes.length === 0) return 'No volume matches.\n';
  const rows = volumes.map((volume) => [
    volume.name,
    volume.storageBytes === null ? '?' : formatBytes(volume.storageBytes),
    volume.maxBytes === null ? '' : formatBytes(volume.maxBytes),
    volume.lastUsedAtMs === null ? '' : formatTime(Math.floor(volume.lastUsedAtMs / 1_000) * 1_000_000),
    String(volume.rowsRead),
    String(volume.rowsWritten),
    volume.purpose === 'user' ? '' : volume.purpose,
    printable(restrictionsText(volume)),
  ]);
  return tableText(HEAD, rows, new Set([1, 2, 4, 5]), style);
}
