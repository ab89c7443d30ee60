/**
 * Tracks what a journal and its store were given, what they acknowledged, and what recovery finds. Every home
 * key is written once. Hard-state keys are overwritten and sometimes deleted, and each value identifies its
 * write.
 */
import { Buffer } from 'node:buffer';
import type { DurableOp, JournalRecovery } from '../../../storage-node/core/api/effects.ts';
import { KIND } from '../../../storage-node/core/api/keys.ts';
import type { Chance } from '../world/random.ts';
import { textOf } from './kv.ts';

const HARD_STATE_KEYS = ['promise', 'marks', 'register', 'doubt'] as const;
const MAX_OPS = 5;
/** Most values are small, but a few are larger than any entry. */
const VALUE_BYTES = [10, 60, 600, 5_000, 40_000] as const;
const LARGE_VALUES = 0.02;

interface Home {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  isAcknowledged: boolean;
}

interface HardState {
  /** Every value that was written, in order. Null stands for a deletion. */
  readonly given: (string | null)[];
  /** The index of the newest acknowledged value, or -1. */
  acknowledged: number;
}

export interface Found {
  /** Data that was acknowledged but not found. */
  readonly missing: readonly string[];
  /** Data that was found but never written. */
  readonly invented: readonly string[];
  /** Home ops that only the journal has. */
  readonly toReplay: readonly DurableOp[];
}

export class JournalLedger {
  readonly #chance: Chance;
  readonly #homes = new Map<string, Home>();
  readonly #hardStates = new Map<string, HardState>(
    HARD_STATE_KEYS.map((key) => [key, { given: [], acknowledged: -1 }]),
  );

  constructor(chance: Chance) {
    this.#chance = chance;
  }

  /** Returns the ops of one persist, and a function to call when they are durable. */
  next(): { readonly ops: readonly DurableOp[]; readonly acknowledge: () => void } {
    const ops: DurableOp[] = [];
    const acknowledged: (() => void)[] = [];
    for (let count = this.#chance.integer(0, MAX_OPS); count > 0; count -= 1) {
      const [op, whenDurable] = this.#chance.chance(0.6) ? this.#home() : this.#hardState();
      ops.push(op);
      acknowledged.push(whenDurable);
    }
    const acknowledge = (): void => {
      for (const one of acknowledged) one();
    };
    return { ops, acknowledge };
  }

  /**
   * Compares what recovery found with what was written. Everything found counts as acknowledged from now on,
   * because the node acts on it.
   */
  judge(recovery: JournalRecovery, isInStore: (key: string) => boolean): Found {
    const missing: string[] = [];
    const invented: string[] = [];
    const toReplay: DurableOp[] = [];
    const journaled = new Map<string, DurableOp>();
    for (const op of recovery.entries.flat()) {
      const text = textOf(op.key);
      journaled.set(text, op);
      const home = this.#homes.get(text);
      if (home === undefined || op.value === null || Buffer.compare(home.value, op.value) !== 0)
        invented.push(`the journal has another home op ${hex(op.key)}`);
    }
    for (const [text, home] of this.#homes) {
      const op = journaled.get(text);
      const isStored = isInStore(text);
      if (!isStored && op !== undefined) toReplay.push(op);
      if (isStored || op !== undefined) home.isAcknowledged = true;
      else if (home.isAcknowledged) missing.push(`home op ${hex(home.key)}`);
    }
    for (const [key, hardState] of this.#hardStates) {
      const value = recovery.hardState.get(key);
      const found = value === undefined ? null : Buffer.from(value).toString('latin1');
      const at = hardState.given.lastIndexOf(found);
      if (found !== null && at < 0) invented.push(`the hard state has an unknown value for ${key}`);
      if (at < hardState.acknowledged)
        missing.push(`value ${hardState.acknowledged} of hard-state key ${key}`);
      hardState.acknowledged = Math.max(at, -1);
    }
    return { missing, invented, toReplay };
  }

  #home(): readonly [DurableOp, () => void] {
    const key = new Uint8Array(4);
    new DataView(key.buffer).setUint32(0, this.#homes.size);
    key[0] = KIND.chunk;
    const home: Home = { key, value: Buffer.from(this.#text(key), 'latin1'), isAcknowledged: false };
    this.#homes.set(textOf(key), home);
    const acknowledge = (): void => {
      home.isAcknowledged = true;
    };
    return [{ kind: 'home', key, value: home.value }, acknowledge];
  }

  #hardState(): readonly [DurableOp, () => void] {
    const key = this.#chance.pick(HARD_STATE_KEYS);
    const hardState = this.#hardStates.get(key) as HardState;
    const at = hardState.given.length;
    const text = this.#chance.chance(0.1) ? null : `${at}:${this.#chance.id(8)}`;
    hardState.given.push(text);
    const acknowledge = (): void => {
      hardState.acknowledged = Math.max(hardState.acknowledged, at);
    };
    return [{ kind: 'guard', key, value: text === null ? null : Buffer.from(text, 'latin1') }, acknowledge];
  }

  #text(key: Uint8Array): string {
    const most = this.#chance.chance(LARGE_VALUES) ? VALUE_BYTES.length : VALUE_BYTES.length - 1;
    const sizeBytes = VALUE_BYTES[this.#chance.below(most)] as number;
    return `${hex(key)}:${this.#chance.id(8)}`.padEnd(sizeBytes, '.');
  }
}

function hex(key: Uint8Array): string {
  return Buffer.from(key).toString('hex');
}
