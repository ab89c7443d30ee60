/** Checks that every request made after a backtrack was acknowledged sees the volume's new head. */
import type { Lsn, VolumeId } from '../../../src/log/lsn.ts';
import type { World } from '../world/world.ts';

interface Backtrack {
  readonly closedAt: Lsn;
  readonly reportedAtMs: number;
}

export class Heads {
  readonly #world: World;
  readonly #backtracks = new Map<VolumeId, Backtrack[]>();

  constructor(world: World) {
    this.#world = world;
  }

  /** Records that the run that ended at `closedAt` is no longer the head. */
  onBacktracked(volume: VolumeId, closedAt: Lsn, reportedAtMs: number): void {
    const backtracks = this.#backtracks.get(volume) ?? [];
    this.#backtracks.set(volume, [...backtracks, { closedAt, reportedAtMs }]);
  }

  /** Checks the response to a strong read or a commit. */
  onResponse(who: string, volume: VolumeId, invokedAtMs: number, lsn: Lsn): void {
    for (const { closedAt, reportedAtMs } of this.#backtracks.get(volume) ?? []) {
      if (invokedAtMs > reportedAtMs && lsn <= closedAt)
        this.#world.violate(
          'undone',
          `${who} was shown lsn:${lsn} after ${volume} had been backtracked at lsn:${closedAt}`,
        );
    }
  }
}
