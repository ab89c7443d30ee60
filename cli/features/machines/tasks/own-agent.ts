/** The calls that a command makes to the agent of the machine on which it runs. Reading the machine's key is its right to them. */
import { silentLogger } from '../../../../src/adapters/logger.ts';
import { callAgent } from '../../../../src/adapters/machine-calls.ts';
import { PeerAgents } from '../../../../src/adapters/tls/agents.ts';
import { Tls } from '../../../../src/adapters/tls/tls.ts';
import { closing } from '../../../../src/base/cleanup.ts';
import type { MachineState, MachinesReport } from '../../../../src/messages/machines.ts';
import { selfOf, type WrittenKit } from '../directory.ts';
import type { Invited, InviteRequest } from '../agent/gate.ts';
import { tlsOptionsIn } from '../key-paths.ts';
import type { KeySet } from '../key-sets.ts';
import { agentUrlOf } from '../roster.ts';
import { requireOriginal, type ThisMachine } from '../this-machine.ts';

export class OwnAgent {
  readonly #machine: ThisMachine;

  constructor(machine: ThisMachine) {
    this.#machine = requireOriginal(machine);
  }

  state(): Promise<MachineState> {
    return this.#call('state', {});
  }

  report(): Promise<MachinesReport> {
    return this.#call('report', {});
  }

  invite(request: InviteRequest): Promise<Invited> {
    return this.#call('invite', request);
  }

  restart(name: string): Promise<void> {
    return this.#call('restart', { name });
  }

  noteKit({ keySet, store }: WrittenKit): Promise<void> {
    return this.#call('kit', { keySet, store });
  }

  /** Merges the sets into the machine's own, and passes them on to the other machines. */
  shareKeys(keySets: readonly KeySet[]): Promise<void> {
    return this.#call('keys', { keySets });
  }

  async #call<Result>(route: string, body: object): Promise<Result> {
    const { directory, file } = this.#machine;
    using tls = closing(await Tls.open({ ...tlsOptionsIn(directory), forClients: null }, silentLogger));
    using connections = closing(new PeerAgents(tls));
    const url = new URL(route, agentUrlOf(selfOf(file)));
    return await callAgent(connections.for(url), url.href, body);
  }
}
