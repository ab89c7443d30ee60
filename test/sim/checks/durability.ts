/**
 * Tracks which records are on which disks, by watching the simulated disks instead of trusting reports. A
 * commit whose records have not been on four disks of their PG was acknowledged too early, whether or not a
 * crash follows.
 */
import { nodeCrc32 } from '../../../src/adapters/crc32.ts';
import { ENVELOPE_BYTES } from '../../../src/base/envelope.ts';
import { isTidemarkError } from '../../../src/base/errors.ts';
import type { KvEntry, KvOp } from '../../../src/env/env.ts';
import { decodeBoxcar } from '../../../src/log/codec.ts';
import type { Lsn, NodeId, PgIndex, VolumeId } from '../../../src/log/lsn.ts';
import { decodeOps, ENTRY_HEADER_BYTES } from '../../../storage-node/adapters/journal-entry.ts';
import { KIND } from '../../../storage-node/core/api/keys.ts';
import type { ExtentDirectory } from '../../support/storage/memory-extent-disk.ts';
import { textOf } from '../disk/kv.ts';
import { chunkOf } from './extents.ts';

const PAYLOAD_LENGTH_AT = 40;

interface Content {
  /** `volume/pg` */
  readonly segment: string;
  readonly lsns: readonly Lsn[];
}

export class Durability {
  /** Maps `node volume/pg` to the LSNs that have been on the node's disk. */
  readonly #held = new Map<string, Set<Lsn>>();
  /** Decoded chunks, cached by key and leading checksum: each chunk reaches six nodes, twice on each. */
  readonly #contents = new Map<string, Content>();
  /** Receives every synced store operation, for checks of data other than records. */
  onPages: (node: NodeId, ops: readonly KvOp[], extents: ExtentDirectory) => void = () => undefined;

  onEntrySynced(node: NodeId, entry: Uint8Array, extents: ExtentDirectory): void {
    const view = new DataView(entry.buffer, entry.byteOffset, entry.length);
    const payloadBytes = view.getUint32(PAYLOAD_LENGTH_AT, true);
    const payload = entry.subarray(ENTRY_HEADER_BYTES, ENTRY_HEADER_BYTES + payloadBytes);
    for (const op of decodeOps(payload)) {
      if (op.kind === 'home' && op.value !== null)
        this.#note(node, { key: op.key, value: op.value }, extents);
    }
  }

  onStoreSynced(node: NodeId, ops: readonly KvOp[], extents: ExtentDirectory): void {
    this.onPages(node, ops, extents);
    for (const op of ops) if (op.type === 'put') this.#note(node, op, extents);
  }

  /** Counts the `members` that have had the record on disk. */
  count(volume: VolumeId, pg: PgIndex, lsn: Lsn, members: readonly NodeId[]): number {
    let count = 0;
    for (const member of members)
      if (this.#held.get(`${member} ${volume}/${pg}`)?.has(lsn) === true) count += 1;
    return count;
  }

  #note(node: NodeId, entry: KvEntry, extents: ExtentDirectory): void {
    if (entry.key[0] !== KIND.chunk) return;
    const content = this.#contentOf(entry.key, chunkOf(extents, entry));
    if (content === null) return;
    const { segment, lsns } = content;
    const name = `${node} ${segment}`;
    let held = this.#held.get(name);
    if (held === undefined) {
      held = new Set();
      this.#held.set(name, held);
    }
    for (const lsn of lsns) held.add(lsn);
  }

  /** Returns null for a chunk that is damaged or not in its file, and so puts no record on the disk. */
  #contentOf(key: Uint8Array, value: Uint8Array): Content | null {
    const name = `${textOf(key)} ${value.length} ${textOf(value.subarray(0, ENVELOPE_BYTES))}`;
    try {
      if (!this.#contents.has(name)) {
        const { volume, pg, records } = decodeBoxcar(value, nodeCrc32);
        this.#contents.set(name, { segment: `${volume}/${pg}`, lsns: records.map(({ lsn }) => lsn) });
      }
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
    }
    return this.#contents.get(name) ?? null;
  }
}
