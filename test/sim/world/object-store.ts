/**
 * An object store in virtual time. During a fault ("spell") it is unreachable, is slow, fails a write that it
 * still performs (possibly late), acknowledges a write that it drops or corrupts, or lists only some objects.
 */
import { TidemarkError } from '../../../src/base/errors.ts';
import type { ObjectStore } from '../../../src/env/object-store.ts';
import { MemoryObjectStore } from '../../support/features/backup/memory-object-store.ts';
import type { SimProcess } from './process.ts';
import type { Chance } from './random.ts';
import type { World } from './world.ts';

export const SPELLS = ['away', 'slow', 'failing', 'lying', 'forgetful'] as const;
export type Spell = (typeof SPELLS)[number];

const LATE_MS = 1_500;

export class SimObjectStore {
  /** The store's actual contents. */
  readonly content = new MemoryObjectStore();
  spell: Spell | null = null;
  readonly #world: World;
  readonly #chance: Chance;

  constructor(world: World) {
    this.#world = world;
    this.#chance = world.chance('object store');
  }

  /** Returns the store as `process` sees it. Null stands for an outside observer, which sees no faults. */
  reachedBy(process: SimProcess | null): ObjectStore {
    const { content } = this;
    const isNow = (spell: Spell, share: number): boolean =>
      process !== null && this.spell === spell && this.#chance.chance(share);
    const call = <T>(act: () => Promise<T>): Promise<T> =>
      new Promise((resolve, reject) => {
        const incarnation = process?.incarnation ?? null;
        const delayMs = this.#chance.heavyTailed(isNow('slow', 1) ? 100 : 1, LATE_MS);
        const isAway = isNow('away', 1);
        if (isAway || isNow('failing', 0.3)) {
          if (!isAway)
            this.#world.after(this.#chance.between(0, LATE_MS), null, 'late store', () => void act());
          this.#world.after(delayMs, incarnation, 'store fails', () =>
            reject(new TidemarkError('UNAVAILABLE', 'the store fails')),
          );
          return;
        }
        this.#world.after(delayMs, null, 'store', () => {
          const result = act();
          this.#world.after(1, incarnation, 'store answers', () => resolve(result));
        });
      });
    return {
      url: content.url,
      put: (key, bytes) =>
        call(async () => {
          if (!isNow('lying', 0.5)) await content.put(key, bytes);
          else if (this.#chance.chance(0.5)) await content.put(key, this.damaged(bytes));
        }),
      get: (key) => call(() => content.get(key)),
      list: (folder, after) =>
        call(async () => {
          const { objects, folders } = await content.list(folder, after);
          const isReported = (): boolean => !isNow('forgetful', 0.3);
          return { objects: objects.filter(isReported), folders: folders.filter(isReported) };
        }),
      delete: (key) => call(() => content.delete(key)),
      close: () => {},
    };
  }

  damaged(bytes: Uint8Array): Uint8Array {
    const at = this.#chance.below(bytes.length);
    return Uint8Array.from(bytes, (byte, i) => (i === at ? byte ^ 1 : byte));
  }
}
