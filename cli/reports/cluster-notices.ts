/** Condenses the notices from a local cluster's storage nodes into the few lines that `up` prints. */
import type { Notice } from '../../client/local-cluster/notices.ts';
import type { NodeId } from '../../src/log/lsn.ts';
import type { DiskSpace } from '../../src/messages/status.ts';
import { shortageText } from '../../src/messages/shortages.ts';

/**
 * Low disk space is reported only after this many consecutive readings, because a compaction can use extra
 * space for a few seconds.
 */
const PERSISTENT_READINGS = 3;

export class ClusterNotices {
  readonly #percents = new Map<string, number>();
  readonly #shortages = new Map<NodeId, { readonly disk: DiskSpace; readonly readings: number }>();
  #isReportedShort = false;

  take(nodeId: string, notice: Notice): void {
    if (notice.kind === 'starting') {
      this.#percents.set(nodeId, notice.percent);
      return;
    }
    const node = nodeId as NodeId;
    const readings = (this.#shortages.get(node)?.readings ?? 0) + 1;
    if (notice.shortage === null) this.#shortages.delete(node);
    else this.#shortages.set(node, { disk: notice.shortage, readings });
  }

  /** The startup progress of the slowest storage node, or null if none has reported any. */
  get percentRead(): number | null {
    return this.#percents.size === 0 ? null : Math.min(...this.#percents.values());
  }

  /** Returns a message if the free-space state changed, or null. `isFirstLook` reports a shortage at once. */
  news(isFirstLook = false): { readonly isShort: boolean; readonly text: string } | null {
    const disks = [...this.#shortages].filter(
      ([, { readings }]) => isFirstLook || readings >= PERSISTENT_READINGS,
    );
    if (!this.#isReportedShort && disks.length > 0) {
      this.#isReportedShort = true;
      const text = shortageText(new Map(disks.map(([node, { disk }]) => [node, disk])));
      return {
        isShort: true,
        text: `Not enough free space for writes: ${text}. Writes resume automatically when space is available.`,
      };
    }
    if (!this.#isReportedShort || this.#shortages.size > 0) return null;
    this.#isReportedShort = false;
    return { isShort: false, text: 'There is enough free space for writes again.' };
  }
}
