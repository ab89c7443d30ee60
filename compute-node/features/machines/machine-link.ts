/** A compute node's link to the agent of its machine, which lets an administrator's token do what otherwise needs a shell there. */
import { callAgent } from '../../../src/adapters/machine-calls.ts';
import { PeerAgents } from '../../../src/adapters/tls/agents.ts';
import type { Tls } from '../../../src/adapters/tls/tls.ts';
import { orElse, TidemarkError } from '../../../src/base/errors.ts';
import type { MachinesReport } from '../../../src/messages/machines.ts';

/** The console polls more often than this. */
const RECENT_MS = 3_000;

export class MachineLink {
  readonly #url: string | undefined;
  readonly #connections: PeerAgents;
  #last = { report: null as MachinesReport | null, atMs: Number.NEGATIVE_INFINITY };
  #asking: Promise<MachinesReport | null> | null = null;

  /** `url` is absent unless `tidemark serve` has started the node. */
  constructor(url: string | undefined, tls: Tls | null) {
    this.#url = url;
    this.#connections = new PeerAgents(tls);
  }

  /** Returns a report for the status, which is polled and must not wait for a lost machine each time. Null if there is none. */
  async recent(): Promise<MachinesReport | null> {
    if (this.#url === undefined) return null;
    this.#asking ??= this.report()
      .catch(orElse(null))
      .then((report) => {
        this.#last = { report, atMs: performance.now() };
        this.#asking = null;
        return report;
      });
    return performance.now() - this.#last.atMs < RECENT_MS ? this.#last.report : this.#asking;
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
