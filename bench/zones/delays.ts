/** Controls delay proxies (children/delay-proxy.ts). Each direction is delayed by half of the round trip. */
import type { ClusterNode } from '../../src/register/values.ts';
import { type BenchChild, startChild } from '../children/child.ts';
import type { SuiteScope } from '../suite.ts';

export class Delays {
  readonly #proxies: BenchChild<{ readonly ports: readonly number[] }>[] = [];
  #roundTripMs: number;

  constructor(roundTripMs = 0) {
    this.#roundTripMs = roundTripMs;
  }

  /** Resolves to the ports that lead to `ports` with a delay. */
  async before(ports: readonly number[], context: SuiteScope): Promise<readonly number[]> {
    const proxy = await startChild<{ ports: readonly number[] }>('children/delay-proxy', ports.map(String));
    context.closeLater(() => proxy.stop());
    this.#proxies.push(proxy);
    this.set(this.#roundTripMs);
    return proxy.ready.ports;
  }

  /** Resolves to the same local storage nodes, with addresses that lead to them with a delay. */
  async beforeNodes(nodes: readonly ClusterNode[], context: SuiteScope): Promise<readonly ClusterNode[]> {
    const ports = await this.before(
      nodes.map(({ address }) => Number(address.split(':').at(-1))),
      context,
    );
    return nodes.map((node, i) => ({ ...node, address: `127.0.0.1:${ports[i]}` }));
  }

  set(roundTripMs: number): void {
    this.#roundTripMs = roundTripMs;
    for (const proxy of this.#proxies) proxy.tell({ delayMs: roundTripMs / 2 });
  }
}
