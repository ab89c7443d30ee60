/** A machine's calls to the agents of the other machines. */
import { callAgent } from '../../../../src/adapters/machine-calls.ts';
import { PeerAgents } from '../../../../src/adapters/tls/agents.ts';
import { isTidemarkError, type TidemarkError } from '../../../../src/base/errors.ts';
import type { MachineState } from '../../../../src/messages/machines.ts';
import type { Cluster } from '../directory.ts';
import type { MachineStore } from './machine-store.ts';
import { type Admission, agentUrlOf } from '../roster.ts';

/** A machine that takes longer over a simple call counts as absent. */
const PROMPT_MS = 3_000;
/** For a call during which the machine waits for another. */
export const RELAYED_MS = 2 * PROMPT_MS;

export class Peers {
  readonly #store: MachineStore;
  readonly #connections: PeerAgents;

  constructor(store: MachineStore) {
    this.#store = store;
    this.#connections = new PeerAgents(store.tls);
  }

  /** The call names both ends, so that a replaced machine learns of it, and no machine responds for another. */
  call<Result>(to: Admission, route: string, body: object = {}, timeoutMs = PROMPT_MS): Promise<Result> {
    const url = new URL(route, agentUrlOf(to));
    url.search = new URLSearchParams({ from: this.#store.self.id, to: to.id }).toString();
    return callAgent(this.#connections.for(url), url.href, body, timeoutMs);
  }

  stateOf(machine: Admission): Promise<MachineState | null> {
    return this.call<MachineState>(machine, 'state', {}, RELAYED_MS).catch(() => null);
  }

  /** Returns the ids of the other machines that respond. */
  async reached(): Promise<readonly string[]> {
    const ids = await Promise.all(
      this.#store.others.map((other) =>
        this.call(other, 'ping').then(
          () => [other.id],
          () => [],
        ),
      ),
    );
    return ids.flat();
  }

  /** Exchanges the roster and the keys with every machine that responds. Resolves with a refusal of this machine, if any. */
  async sync(): Promise<TidemarkError | null> {
    const refusals = await Promise.all(
      this.#store.others.map(async (other) => {
        try {
          await this.#store.merge(await this.call<Cluster>(other, 'sync', this.#store.cluster));
          return null;
        } catch (error) {
          if (!isTidemarkError(error)) throw error;
          return error.code === 'DEPOSED' ? error : null;
        }
      }),
    );
    return refusals.find((refusal) => refusal !== null) ?? null;
  }

  close(): void {
    this.#connections.close();
  }
}
