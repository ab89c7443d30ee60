/**
 * A running machine: its nodes, and the agent that keeps its roster and keys equal to those of the other machines.
 *
 * Invariants
 * 1. No node starts before three zones have a machine, or before the machine has asked the others whether it was replaced.
 * 2. The machine restarts on request only while every other machine does its full share.
 */
import { AdminClient } from '../../../../client/remote/admin.ts';
import { AGENT_CALL_TIMEOUT_MS } from '../../../../src/adapters/machine-calls.ts';
import { badRequest, type TidemarkError } from '../../../../src/base/errors.ts';
import type { Cluster, WrittenKit } from '../directory.ts';
import { localTarget } from '../own-target.ts';
import { probePorts } from '../ports.ts';
import { type Address, formerMachineError, hasReached, isMachine, missingMachines } from '../roster.ts';
import type { ThisMachine } from '../this-machine.ts';
import { type AgentRoutes, serveAgent } from './agent-server.ts';
import { Gate, type InviteRequest } from './gate.ts';
import { Health } from './health.ts';
import { MachineStore } from './machine-store.ts';
import { enlist, lockOut, lockOutAbandoned, retiredMachines } from './node-list.ts';
import { MachineNodes, type NodesOptions } from './nodes.ts';
import { Peers } from './peers.ts';
import { beginToLeave, requireStartable } from './restart.ts';

/** Changes are sent at once. This period is for a machine that has missed one, and for the other upkeep. */
const UPKEEP_MS = 10_000;
/** The period until the machine's storage nodes are on the cluster's list. */
const JOINING_UPKEEP_MS = 1_000;
/** The response to a request for a restart needs this long to leave. */
const RESPONSE_MS = 100;

export class Machine {
  /** Resolves when the machine should stop: with null to start again, or with the reason why it no longer belongs. */
  readonly ended: Promise<TidemarkError | null>;
  readonly #end: (reason: TidemarkError | null) => void;
  readonly #store: MachineStore;
  readonly #options: NodesOptions;
  readonly #peers: Peers;
  readonly #nodes: MachineNodes;
  readonly #health: Health;
  #closeAgent: () => Promise<void> = async () => {};
  #timer: NodeJS.Timeout | undefined;
  #isStopping = false;
  #loggedFailure = '';

  /** The caller must hold the directory's lock. Resolves when the agent responds. Rejects with DEPOSED, among others. */
  static async start(own: ThisMachine, options: NodesOptions): Promise<Machine> {
    const machine = new Machine(await MachineStore.open(own), options);
    await machine.#start();
    return machine;
  }

  private constructor(store: MachineStore, options: NodesOptions) {
    ({ promise: this.ended, resolve: this.#end } = Promise.withResolvers<TidemarkError | null>());
    this.#store = store;
    this.#options = options;
    this.#peers = new Peers(store);
    this.#nodes = new MachineNodes(store, options);
    this.#health = new Health(store, this.#nodes, this.#peers);
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    this.#health.isLeaving = true;
    clearTimeout(this.#timer);
    await this.#nodes.stop();
    await this.#closeAgent();
    this.#peers.close();
    this.#store.tls.close();
  }

  kill(): void {
    this.#nodes.kill();
  }

  async #start(): Promise<void> {
    const store = this.#store;
    await this.#nodes.makeFolders();
    const agent = await serveAgent(store, this.#routes(), this.#options.logger);
    this.#closeAgent = agent.close;
    await store.change((file) => ({ ...file, ip: agent.ip }));
    await store.merge({ roster: [{ ...store.self, stage: 'started' }] });
    const refusal = await this.#peers.sync();
    if (refusal !== null) {
      await this.stop();
      throw refusal;
    }
    store.onChange = () => this.#followRoster();
    this.#followRoster();
    this.#scheduleUpkeep();
  }

  #routes(): AgentRoutes {
    const gate = new Gate(this.#store, this.#peers, this.#health);
    return {
      join: (body) => gate.admit(body),
      members: {
        ping: () => null,
        view: () => gate.view(),
        probe: (body: Address & { readonly greeting: string }) => probePorts(body, body.greeting),
        sync: async (theirs: Cluster) => {
          await this.#store.merge(theirs);
          return this.#store.cluster;
        },
        state: () => this.#health.state(),
        report: () => this.#health.report(),
        invite: (request: InviteRequest) => gate.invite(request),
        restart: ({ name }: { readonly name: string }) => this.#restart(name),
        kit: async (kit: WrittenKit) => {
          await this.#store.merge({ kits: [kit] });
          await this.#peers.sync();
        },
        keys: async ({ keySets }: Pick<Cluster, 'keySets'>) => {
          await lockOutAbandoned(await this.#peers.reached(), this.#store);
          await this.#store.merge({ keySets });
          await this.#peers.sync();
        },
      },
    };
  }

  #followRoster(): void {
    const { cluster, self } = this.#store;
    if (!isMachine(cluster.roster, self.id)) {
      this.#end(formerMachineError(self.stage));
      return;
    }
    this.#nodes.followRoster();
    this.#nodes.hurry();
    if (missingMachines(cluster.roster) === 0 && !this.#isStopping) void this.#nodes.start();
  }

  #scheduleUpkeep(): void {
    const { self, cluster } = this.#store;
    const isJoining = !hasReached(self, 'added') && missingMachines(cluster.roster) === 0;
    const next = async (): Promise<void> => {
      await this.#upkeep().catch((error: Error) => {
        if (error.message !== this.#loggedFailure && !this.#isStopping)
          this.#options.logger.log('warn', "the machine's upkeep failed, and will be repeated", { error });
        this.#loggedFailure = error.message;
      });
      if (!this.#isStopping) this.#scheduleUpkeep();
    };
    this.#timer = setTimeout(next, isJoining ? JOINING_UPKEEP_MS : UPKEEP_MS);
  }

  async #upkeep(): Promise<void> {
    try {
      await this.#nodes.rotateLogs();
      await this.#store.renewKeyFiles();
      if (this.#nodes.problems.compute === null) await this.#followNodeList();
    } finally {
      await this.#sync();
    }
  }

  async #sync(): Promise<void> {
    const refusal = await this.#peers.sync();
    if (refusal !== null) this.#end(refusal);
  }

  async #followNodeList(): Promise<void> {
    await enlist(this.#store, this.#admin());
    const retired = await retiredMachines(this.#store, this.#admin());
    // A machine that runs hands its volumes over first. The others lock it out once it has gone.
    if (retired.some(({ id }) => id === this.#store.self.id)) this.#end(formerMachineError('removed'));
    else if (retired.length > 0)
      await lockOut(retired, await this.#peers.reached(), this.#store, this.#admin());
  }

  #admin(): AdminClient {
    const target = localTarget(this.#store);
    return new AdminClient(target, AbortSignal.timeout(AGENT_CALL_TIMEOUT_MS));
  }

  async #restart(name: string): Promise<void> {
    const { self, others, directory } = this.#store;
    if (name !== self.name) {
      const other = others.find((machine) => machine.name === name);
      if (other === undefined) throw badRequest(`the cluster has no machine named ${name}`);
      await this.#peers.call(other, 'restart', { name }, AGENT_CALL_TIMEOUT_MS);
      return;
    }
    await requireStartable(name, directory, this.#options);
    await beginToLeave(name, this.#health);
    setTimeout(() => this.#end(null), RESPONSE_MS);
  }
}
