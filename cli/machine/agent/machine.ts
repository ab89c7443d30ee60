/**
 * A running machine: its nodes, and the agent that keeps its roster and keys equal to those of the other machines.
 *
 * Invariants
 * 1. No node starts before three zones have a machine, or before the machine has asked the others whether it was replaced.
 * 2. The machine restarts on request only while every other machine does its full share.
 */
import { execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { promisify } from 'node:util';
import { AdminClient } from '../../../client/remote/admin.ts';
import { BUILD_VERSION } from '../../../src/adapters/build-info.ts';
import { AGENT_CALL_TIMEOUT_MS } from '../../../src/adapters/machine-calls.ts';
import { withoutNodeFlags } from '../../../src/adapters/node-flags.ts';
import { pinOf } from '../../../src/adapters/tls/pin.ts';
import { badRequest, TidemarkError } from '../../../src/base/errors.ts';
import { type MachineState, type MachinesReport, problemOf } from '../../../src/messages/machines.ts';
import { type AgentRoutes, serveAgent } from './agent-server.ts';
import type { Cluster } from '../directory.ts';
import { Gate, type InviteRequest } from './gate.ts';
import { acceptedKeys, liveSets, stampOf } from '../key-sets.ts';
import { MachineStore } from './machine-store.ts';
import { enlist, lockOut, retiredMachines } from './node-list.ts';
import { MachineNodes, type NodesOptions } from './nodes.ts';
import { machineTarget } from '../own-target.ts';
import { Peers } from './peers.ts';
import { probePorts } from '../ports.ts';
import { computeProblem, READINESS_TIMEOUT_MS, storageProblem } from './readiness.ts';
import {
  type Address,
  clientUrlOf,
  formerMachineError,
  hasReached,
  isMachine,
  machinesOf,
  missingMachines,
  storageNodesOf,
  waitingText,
} from '../roster.ts';
import { readSettings } from '../settings-file.ts';
import type { ThisMachine } from '../this-machine.ts';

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
  readonly #startId = randomUUID();
  readonly #store: MachineStore;
  readonly #options: NodesOptions;
  readonly #peers: Peers;
  readonly #nodes: MachineNodes;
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
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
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
    await store.merge({ roster: [{ ...store.self, stage: 'started' }] });
    this.#closeAgent = await serveAgent(store, this.#routes(), this.#options.logger);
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
    const gate = new Gate(this.#store, this.#peers);
    return {
      join: (body) => gate.admit(body),
      members: {
        ping: () => null,
        reached: () => this.#peers.reached(),
        probe: (body: Address & { readonly greeting: string }) => probePorts(body, body.greeting),
        sync: async (theirs: Cluster) => {
          await this.#store.merge(theirs);
          return this.#store.cluster;
        },
        state: () => this.#state(),
        report: () => this.#report(),
        invite: (request: InviteRequest) => gate.invite(request),
        restart: ({ name }: { readonly name: string }) => this.#restart(name),
        keys: async ({ keySets }: Pick<Cluster, 'keySets'>) => {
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
    await this.#nodes.rotateLogs();
    await this.#store.renewKeyFiles();
    if (this.#nodes.problem === null) await this.#followNodeList().finally(() => this.#sync());
    else await this.#sync();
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

  #admin(timeoutMs = AGENT_CALL_TIMEOUT_MS): AdminClient {
    const target = machineTarget(this.#store, clientUrlOf(this.#store.self));
    return new AdminClient(target, AbortSignal.timeout(timeoutMs));
  }

  async #state(): Promise<MachineState> {
    const { self, cluster } = this.#store;
    return {
      id: self.id,
      version: BUILD_VERSION,
      startId: this.#startId,
      problem: await this.#problem(),
      keyStamp: stampOf(cluster.keySets),
    };
  }

  async #problem(): Promise<string | null> {
    const { self, cluster, tls } = this.#store;
    const missing = missingMachines(cluster.roster);
    if (missing > 0) return waitingText(missing);
    if (this.#isStopping) return 'it is stopping';
    if (this.#nodes.problem !== null) return this.#nodes.problem;
    const problems = await Promise.all([
      ...storageNodesOf(self).map((node) => storageProblem(node, tls)),
      computeProblem(this.#admin(READINESS_TIMEOUT_MS)),
    ]);
    const joining = hasReached(self, 'added') ? null : "its storage nodes are not on the cluster's list yet";
    return problems.find((problem) => problem !== null) ?? joining;
  }

  async #report(): Promise<MachinesReport> {
    const { self, cluster } = this.#store;
    const machines = await Promise.all(
      machinesOf(cluster.roster).map(async (one) => ({
        name: one.name,
        zone: one.zone,
        url: clientUrlOf(one),
        state: await (one.id === self.id ? this.#state() : this.#peers.stateOf(one)),
      })),
    );
    const { authority } = acceptedKeys(cluster.keySets)[0];
    const pin = this.#store.settings.TIDEMARK_HTTPS_CERT ? null : pinOf(authority.cert);
    return { cluster: cluster.name, pin, isRotating: liveSets(cluster.keySets).length > 1, machines };
  }

  async #restart(name: string): Promise<void> {
    if (name !== this.#store.self.name) {
      const other = this.#store.others.find((machine) => machine.name === name);
      if (other === undefined) throw badRequest(`the cluster has no machine named ${name}`);
      await this.#peers.call(other, 'restart', { name }, AGENT_CALL_TIMEOUT_MS);
      return;
    }
    await this.#requireStartable();
    const { machines } = await this.#report();
    const unwell = machines.find((machine) => machine.name !== name && problemOf(machine) !== null);
    if (unwell !== undefined) {
      throw new TidemarkError(
        'NO_QUORUM',
        `${name} was not restarted, because of ${unwell.name}: ${problemOf(unwell)}`,
        {
          nextStep: `Writes need two whole zones. Mend ${unwell.name} first, as \`tidemark status\` advises.`,
        },
      );
    }
    this.#isStopping = true;
    setTimeout(() => this.#end(null), RESPONSE_MS);
  }

  /** Keeps a half-finished installation or a slip in the settings from stopping a machine that works. */
  async #requireStartable(): Promise<void> {
    const { directory, self } = this.#store;
    readSettings(directory);
    const args = [this.#options.commandPath, 'serve', '--help'];
    await promisify(execFile)(process.execPath, args, { env: withoutNodeFlags(this.#options.env) }).catch(
      (cause: unknown) => {
        throw new TidemarkError(
          'UNAVAILABLE',
          `${self.name} was not restarted: its installed Tidemark does not run`,
          {
            cause,
            nextStep: 'Install it again there, and check it with `tidemark --version`.',
          },
        );
      },
    );
  }
}
