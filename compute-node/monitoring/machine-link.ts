/** A compute node's link to the agent of its machine, which lets an administrator's token do what otherwise needs a shell there. */
import { callAgent } from '../../src/adapters/machine-calls.ts';
import { PeerAgents } from '../../src/adapters/tls/agents.ts';
import type { Tls } from '../../src/adapters/tls/tls.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import type { MachinesReport } from '../../src/messages/machines.ts';

export class MachineLink {
  readonly #url: string | undefined;
  readonly #connections: PeerAgents;

  /** `url` is absent unless `tidemark serve` has started the node. */
  constructor(url: string | undefined, tls: Tls | null) {
    this.#url = url;
    this.#connections = new PeerAgents(tls);
  }

  get exists(): boolean {
    return this.#url !== undefined;
  }

  report(): Promise<MachinesReport> {
    return this.#call('report', {});
  }

  /** Resolves when the machine has agreed, before it stops. */
  restart(name: string): Promise<void> {
    return this.#call('restart', { name });
  }

  async #call<Result>(route: string, body: object): Promise<Result> {
    if (this.#url === undefined) {
      throw new TidemarkError(
        'UNSUPPORTED',
        'this compute node runs on no machine of `tidemark init` or `join`',
        {
          nextStep: 'Restart its processes one at a time with their own supervisor.',
        },
      );
    }
    const url = new URL(route, this.#url);
    return callAgent(this.#connections.for(url), url.href, body);
  }
}
