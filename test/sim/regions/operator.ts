/** The operator of two regions. It often gives the next command before the previous one has ended. */
import { pause } from '../../../compute-node/cluster/io/pause.ts';
import type { GlobalDatabases } from '../../../compute-node/global/global-databases.ts';
import { isSource } from '../../../compute-node/global/link/state.ts';
import type { SimComputeNode } from '../cluster/compute-node.ts';
import type { SimProcess } from '../world/process.ts';
import type { Chance } from '../world/random.ts';
import type { Clients } from './clients.ts';
import type { RegionFaults } from './faults.ts';
import type { Ledger } from './ledger.ts';
import { type Region, VOLUME } from './region.ts';
import { requestAtPrimary } from './transport.ts';

/**
 * An outage is a partition, during which the operator promotes the secondary region. In a cut switchover, that
 * happens just when the primary region has frozen.
 */
export type Action =
  | 'switchover'
  | 'promote'
  | 'outage'
  | 'cut-switchover'
  | 'backtrack'
  | 'failover'
  | 'takeover'
  | 'detach';

const COMMAND_TIMEOUT_MS = 30_000;
const PATIENCE_MS = [100, 1_500, 3_000];
export const UNOBSERVED = { onProgress: () => {}, signal: new AbortController().signal };

export interface OperatorParts {
  readonly process: SimProcess;
  readonly regions: readonly [Region, Region];
  readonly ledger: Ledger;
  readonly clients: Clients;
  readonly faults: RegionFaults;
  readonly actions: readonly Action[];
  readonly maxLagMs: number | null;
  readonly count: (what: string) => void;
}

export class Operator {
  /** The number of commands that have not ended. */
  running = 0;
  /** True after a backtrack to a state that the other region may never have had. */
  hasRiskedStaleCopy = false;
  readonly #parts: OperatorParts;
  readonly #chance: Chance;
  #isStopped = false;

  constructor(parts: OperatorParts) {
    this.#parts = parts;
    this.#chance = parts.process.world.chance('operator of regions');
  }

  /** Resolves when the second region has its copy, or the operator has stopped. */
  async add(): Promise<void> {
    const { regions, ledger, maxLagMs, process } = this.#parts;
    const [first, { name: to }] = regions;
    while (ledger.pair === null && !this.#isStopped) {
      await this.#patiently(
        this.command('add', first, (all) => all.add(VOLUME, { to, maxLagMs }, UNOBSERVED)),
      );
      await pause(process, 200);
    }
  }

  async keepWorking(): Promise<void> {
    const { actions, process, ledger } = this.#parts;
    for (;;) {
      const waits = this.#chance.chance(0.75);
      while (waits && !ledger.isAtRest && ledger.pair !== null && !this.#isStopped) await pause(process, 50);
      await pause(process, this.#chance.next() * 700);
      if (this.#isStopped) return;
      await this.#patiently(this.#act(this.#chance.pick(actions)));
    }
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Resolves with the command's result, or with null if it failed. */
  command<T>(
    what: string,
    region: Region,
    act: (databases: GlobalDatabases) => Promise<T>,
  ): Promise<T | null> {
    return this.#send(what, region, async (compute) => act(await compute.global()));
  }

  async #act(action: Action): Promise<unknown> {
    const { regions, ledger, clients, faults, process } = this.#parts;
    const chance = this.#chance;
    const any = chance.pick(regions);
    const primary = regions.find(({ state }) => state !== null && isSource(state.phase)) ?? any;
    const secondary = regions.find((region) => region !== primary) as Region;
    switch (action) {
      case 'switchover':
        return this.command(action, any, (all) => all.switchover(VOLUME, secondary.name));
      case 'cut-switchover':
        void this.#act('switchover');
        for (let waitedMs = 0; waitedMs < 500 && primary.state?.phase === 'primary'; waitedMs += 1)
          await pause(process, 1);
        if (this.#isStopped) return null;
        faults.partition(1_000);
        return this.#act('promote');
      case 'outage':
      case 'promote': {
        if (action === 'outage') {
          faults.partition(chance.between(1_500, 4_000), chance.chance(0.3) ? any : undefined);
          await pause(process, chance.next() * 1_500);
          if (this.#isStopped) return null;
        }
        const promotion = { allowDataLoss: true, force: chance.chance(0.3), keyGap: chance.pick([0, 1_000]) };
        return this.command('promote', secondary, (all) => all.promote(VOLUME, promotion));
      }
      case 'backtrack': {
        const target = clients.seen.get(primary)?.at(-chance.integer(1, 12));
        if (target?.volume !== primary.volume) return null;
        this.hasRiskedStaleCopy ||= !target.wasPaired || ledger.promotions.length > 0;
        ledger.onBacktrackRequested(primary, target.elements);
        const to = { kind: 'lsn', lsn: target.lsn } as const;
        return this.#send(action, primary, async (compute) =>
          (await compute.timelines()).backtrack(VOLUME, to, { force: true }),
        );
      }
      case 'failover':
        return this.#send(action, any, (from) =>
          from.failOver(VOLUME, any.cluster.computes.find((to) => to !== from) as SimComputeNode),
        );
      case 'takeover':
        return this.#send(action, any, (compute) => compute.takeByForce(VOLUME));
      case 'detach':
        return this.command(action, any, (all) => all.detach(VOLUME, chance.chance(0.3)));
    }
  }

  #patiently(command: Promise<unknown>): Promise<unknown> {
    return Promise.race([command, pause(this.#parts.process, this.#chance.pick(PATIENCE_MS))]);
  }

  async #send<T>(
    what: string,
    region: Region,
    act: (compute: SimComputeNode) => Promise<T>,
  ): Promise<T | null> {
    const { process, count } = this.#parts;
    const compute = this.#chance.pick(region.cluster.computes);
    const note = (text: string): void =>
      process.world.note('operator', () => `${what} at ${compute.computeId} ${text}`);
    note('begins');
    this.running += 1;
    try {
      const result = await requestAtPrimary({ process, region, compute, timeoutMs: COMMAND_TIMEOUT_MS }, act);
      note('succeeds');
      count(`done ${what}`);
      return result;
    } catch (error) {
      note(`fails: ${(error as Error).message}`);
      return null;
    } finally {
      this.running -= 1;
    }
  }
}
