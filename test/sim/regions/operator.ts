/** The operator of the regions. It often gives the next command before the previous one has ended. */
import { pause } from '../../../compute-node/cluster/io/pause.ts';
import type { GlobalDatabases } from '../../../compute-node/features/global/global-databases.ts';
import { isSource, otherCopies } from '../../../compute-node/features/global/link/state.ts';
import type { SimComputeNode } from '../cluster/compute-node.ts';
import type { SimProcess } from '../world/process.ts';
import type { Chance } from '../world/random.ts';
import type { Clients } from './clients.ts';
import type { RegionFaults } from './faults.ts';
import type { Ledger } from './ledger.ts';
import { type Region, VOLUME } from './region.ts';
import { requestAtPrimary } from './transport.ts';

/**
 * An outage cuts off the primary region, and the operator promotes a secondary region. In a cut switchover, that
 * happens just when the primary region has frozen. In an uneven outage, one region has fallen behind before. A double
 * promotion cuts off two regions and promotes both. In an absence, a region misses the next commands.
 */
export type Action =
  | 'switchover'
  | 'promote'
  | 'outage'
  | 'cut-switchover'
  | 'uneven-outage'
  | 'double-promotion'
  | 'absence'
  | 'backtrack'
  | 'failover'
  | 'takeover'
  | 'detach';

const COMMAND_TIMEOUT_MS = 30_000;
const PATIENCE_MS = [100, 1_500, 3_000];
export const UNOBSERVED = { onProgress: () => {}, signal: new AbortController().signal };

export interface OperatorParts {
  readonly process: SimProcess;
  readonly regions: readonly Region[];
  readonly ledger: Ledger;
  readonly clients: Clients;
  readonly faults: RegionFaults;
  readonly actions: readonly Action[];
  /** The limit of each added region. */
  readonly maxLagsMs: readonly (number | null)[];
  readonly count: (what: string) => void;
}

export class Operator {
  /** The number of commands that have not ended. */
  running = 0;
  /** True after a backtrack to a state that another region may never have had. */
  hasRiskedStaleCopy = false;
  readonly #parts: OperatorParts;
  readonly #chance: Chance;
  #begun = 0;
  #isStopped = false;

  constructor(parts: OperatorParts) {
    this.#parts = parts;
    this.#chance = parts.process.world.chance('operator of regions');
  }

  /** Resolves when the region has its copy, or the operator has stopped. */
  async add(region: Region): Promise<void> {
    const { regions, ledger, maxLagsMs, process } = this.#parts;
    const index = regions.indexOf(region) - 1;
    const request = { to: region.name, maxLagMs: maxLagsMs[index] ?? null };
    while (!ledger.hasHadCopy(region) && !this.#isStopped && (index === 0 || ledger.joined.length > 0)) {
      const at = index === 0 ? regions[0] : this.#primary();
      if (at !== undefined)
        await this.#patiently(this.command('add', at, (all) => all.add(VOLUME, request, UNOBSERVED)));
      await pause(process, 200);
    }
  }

  async keepWorking(): Promise<void> {
    const { actions, process, ledger } = this.#parts;
    for (;;) {
      const untilMs = process.world.nowMs + this.#chance.pick([0, 500, 3_000, 6_000]);
      while (process.world.nowMs < untilMs && !ledger.isAtRest && !this.#isStopped) await pause(process, 50);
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

  #primary(): Region | undefined {
    const acting = this.#parts.regions.filter(({ state }) => state !== null && isSource(state.phase));
    return acting.length === 0 ? undefined : this.#chance.pick(acting);
  }

  async #act(action: Action, absent?: Region): Promise<unknown> {
    const { ledger, clients, faults, process } = this.#parts;
    const chance = this.#chance;
    const regions = (ledger.joined.length > 0 ? ledger.joined : this.#parts.regions).filter(
      (one) => one !== absent,
    );
    const any = chance.pick(regions);
    const primary = this.#primary() ?? any;
    const others = regions.filter((region) => region !== primary);
    const [secondary = any, third = secondary] = chance.some(others, Math.min(2, others.length));
    const either = chance.pick([secondary, third]);
    if (this.#isStopped) return null;
    switch (action) {
      case 'switchover':
        return this.command(action, any, (all) => all.switchover(VOLUME, secondary.name));
      case 'cut-switchover':
        void this.#act('switchover');
        for (let waitedMs = 0; waitedMs < 500 && primary.state?.phase === 'primary'; waitedMs += 1)
          await pause(process, 1);
        if (this.#isStopped) return null;
        faults.partition(chance.pick([1_000, 4_000]), chance.pick([primary, secondary]));
        return this.#promote(secondary);
      case 'promote':
        return this.#promote(secondary);
      case 'outage':
        faults.partition(
          chance.between(1_500, 5_000),
          chance.pick([primary, secondary]),
          regions,
          chance.chance(0.3),
        );
        await pause(process, chance.next() * 1_500);
        return this.#promote(secondary);
      case 'uneven-outage':
        faults.partition(1_000, either, [primary]);
        await pause(process, chance.between(200, 800));
        if (this.#isStopped) return null;
        faults.blackOut(chance.between(1_000, 4_000), primary);
        return this.#promote(secondary);
      case 'double-promotion':
        faults.partition(chance.between(3_000, 5_000), secondary);
        await pause(process, chance.next() * 400);
        if (this.#isStopped) return null;
        faults.partition(chance.between(3_000, 5_000), third, [primary]);
        return Promise.all([this.#promote(secondary), this.#promote(third)]);
      case 'absence':
        faults[chance.pick(['partition', 'blackOut'] as const)](chance.between(2_000, 5_000), secondary);
        for (let left = 3; left > 0; left -= 1) {
          await pause(process, chance.next() * 500);
          const missed = this.#parts.actions.filter((one) => one !== 'absence');
          await this.#patiently(this.#act(chance.pick(['switchover', ...missed]), secondary));
        }
        return null;
      case 'backtrack': {
        const target = clients.seen.get(primary)?.at(-chance.integer(1, 12));
        if (target?.volume !== primary.volume) return null;
        this.hasRiskedStaleCopy ||=
          !target.wasEverywhere || target.elements.some((one) => ledger.wasLeftBehind(one));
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
      case 'detach': {
        const force = chance.chance(0.3);
        ledger.wasForced ||= force;
        ledger.wasDetachRequested = true;
        return this.command(action, any, (all) => all.detach(VOLUME, force, secondary.name));
      }
    }
  }

  /** Also checks that a promotion without force leaves out nothing that a secondary region had when it was asked. */
  async #promote(region: Region): Promise<void> {
    const { ledger, process } = this.#parts;
    const { tenures } = ledger;
    if (this.#isStopped) return;
    const request = {
      allowDataLoss: true,
      force: this.#chance.chance(0.4),
      keyGap: this.#chance.pick([0, 1_000]),
    };
    const known = region.state?.phase === 'secondary' && this.running === 0 ? otherCopies(region.state) : [];
    const asked = ledger.joined
      .filter(({ state }) => known.includes(state!.copy) && state!.anchors.at(-1)?.length === null)
      .filter(
        (other) =>
          other.state?.phase === 'secondary' && tenures.currentIn(other) === tenures.currentIn(region),
      )
      .map((other) => ({ name: other.name, elements: other.elementsAt(other.end) }));
    const begun = this.#begun + 1;
    const result = await this.command('promote', region, (all) => all.promote(VOLUME, request));
    const { promotion } = tenures.currentIn(region);
    if (result === null || promotion === null || request.force || this.#begun !== begun) return;
    for (const { name, elements } of asked) {
      const isSilent = result.warnings?.some((warning) => warning.includes(`'${name}' did not respond`));
      const missing = elements.find(
        (element) => !promotion.elements.has(element) && !ledger.isUndone(element),
      );
      if (!isSilent && missing !== undefined && promotion.state.copy === region.state?.copy)
        process.world.violate(
          'promotion',
          `${region.name} was promoted without element ${missing} of ${name}`,
        );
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
    this.#begun += 1;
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
