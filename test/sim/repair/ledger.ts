/**
 * Counts in a few registers of the metadata, from every compute node at once. The product writes its own registers too
 * seldom for a lost value to show.
 *
 * Invariant: a change never finds a lower count than one that was acknowledged before it began.
 */
import type { NodeParts } from '../../../compute-node/assembly.ts';
import { isTidemarkError } from '../../../src/base/errors.ts';
import { decodeText, encodeText } from '../../../storage-node/core/api/values.ts';
import type { SimComputeNode } from '../cluster/compute-node.ts';
import type { Chance } from '../world/random.ts';
import type { World } from '../world/world.ts';

/** Some registers must rest during a whole move, or a later change would hide that their value was not copied. */
const KEYS = [0, 0, 0, 0, 0, 0, 1, 1, 2, 3, 4, 5].map((number) => `retention/compute-ledger-${number}`);
const PAUSE_MS = 900;

export class Ledger {
  readonly #world: World;
  readonly #chance: Chance;
  readonly #acknowledged = new Map<string, number>();

  constructor(world: World) {
    this.#world = world;
    this.#chance = world.chance('ledger');
  }

  /** Keeps counting until this incarnation of the compute node ends. */
  start({ process, computeId }: SimComputeNode, parts: NodeParts): void {
    const next = (): void => {
      process.after(this.#chance.next() * 2 * PAUSE_MS, () =>
        this.#count(parts, this.#chance.pick(KEYS), computeId).then(next, (error: unknown) =>
          isTidemarkError(error) ? next() : this.#world.fail('the ledger', error),
        ),
      );
    };
    next();
  }

  async countAll(parts: NodeParts): Promise<void> {
    for (const key of new Set(KEYS)) await this.#count(parts, key, 'the end');
  }

  async #count({ context: { directory } }: NodeParts, key: string, writer: string): Promise<void> {
    const least = this.#acknowledged.get(key) ?? 0;
    const { content } = await directory.registers.change(key, directory.metadata, (value) =>
      encodeText(`${countIn(value) + 1} ${writer}`),
    );
    const count = countIn(content.value);
    if (count <= least) this.#world.violate('register', `${key} went from ${least} to ${count}`);
    this.#acknowledged.set(key, Math.max(count, this.#acknowledged.get(key) ?? 0));
  }
}

function countIn(value: Uint8Array | null): number {
  return value === null ? 0 : Number.parseInt(decodeText(value), 10);
}
