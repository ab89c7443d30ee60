/** Which machine a storage node's address leads to. Callers may disagree, as they do after a change in the DNS. */
import type { NodeId } from '../../../src/log/lsn.ts';
import type { Host } from './client.ts';
import type { SimProcess } from './process.ts';

export class Addresses {
  readonly #entries = new Map<NodeId, { host: Host; before: Host; stale: readonly string[] }>();

  /** The `stale` callers keep reaching the previous machine. */
  set(node: NodeId, host: Host, stale: readonly string[] = []): void {
    this.#entries.set(node, { host, before: this.#entries.get(node)?.host ?? host, stale });
  }

  of(node: NodeId, caller: SimProcess): Host {
    const { host, before, stale } = this.#entries.get(node)!;
    return stale.includes(caller.name) ? before : host;
  }
}
