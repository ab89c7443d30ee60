/** The end of a run: once the faults have stopped, the regions must agree by themselves, and have the same pages. */
import { Buffer } from 'node:buffer';
import { pause } from '../../../compute-node/cluster/io/pause.ts';
import { regionOf } from '../../../compute-node/features/global/link/roster.ts';
import { otherCopies } from '../../../compute-node/features/global/link/state.ts';
import { type Operator, type OperatorParts, UNOBSERVED } from './operator.ts';
import { type Region, VOLUME } from './region.ts';

export class Ending {
  awaited = 'the volumes';
  readonly #parts: OperatorParts;
  readonly #operator: Operator;
  readonly #hasShortWindow: boolean;

  constructor(parts: OperatorParts, operator: Operator, hasShortWindow: boolean) {
    this.#parts = parts;
    this.#operator = operator;
    this.#hasShortWindow = hasShortWindow;
  }

  /** A copy may turn out to be stale, or be detached by a late request, during any of these steps. */
  async settle(): Promise<void> {
    const { ledger, regions, count } = this.#parts;
    await this.#until("the operator's commands", () => this.#operator.running === 0);
    do {
      await this.#until('one primary region', () => ledger.isAtRest || this.#isBroken);
      await this.#detachBroken();
      await this.#serve();
      await this.#compare();
    } while (this.#isBroken);
    count(`done runs that end with ${ledger.joined.length} of ${regions.length} regions`);
  }

  get #isBroken(): boolean {
    return this.#repairs().length > 0;
  }

  /** Follows the manual: returns the copies to detach by force, each with the region that gets the command. */
  #repairs(): { at: Region; detached: string }[] {
    const { ledger, regions } = this.#parts;
    const { joined } = ledger;
    const copies = joined.map(({ state }) => state?.copy);
    const hasPrimary = joined.some(
      ({ state }) => state?.primary === state?.copy || state?.phase === 'promoting',
    );
    const highest = Math.max(...joined.map(({ state }) => state?.number ?? 0));
    return regions.flatMap((at) => {
      const { state } = at;
      if (state === null) return [];
      const isOrphan = !copies.includes(state.primary) && (!hasPrimary || state.number === highest);
      const isStale = state.stale !== null && state.number === highest;
      if (isStale || isOrphan || !joined.includes(at)) return [{ at, detached: at.name }];
      const gone =
        state.primary === state.copy ? otherCopies(state).filter((copy) => !copies.includes(copy)) : [];
      return gone.map((copy) => ({ at, detached: regionOf(copy) }));
    });
  }

  async #detachBroken(): Promise<void> {
    const { process, ledger, count } = this.#parts;
    this.awaited = 'the detach';
    for (let [repair] = this.#repairs(); repair !== undefined; [repair] = this.#repairs()) {
      const { at, detached } = repair;
      const stale = at.state?.stale;
      if (stale != null) {
        const cause = this.#causeOfStale(at);
        if (cause === null) process.world.violate('stale', `${at.name}: ${stale}`);
        count(`done copies that are stale after ${cause}`);
      }
      ledger.wasForced = true;
      ledger.wasDetachRequested = true;
      await this.#operator.command('last detach', at, (all) => all.detach(VOLUME, true, detached));
      await pause(process, 100);
    }
  }

  /** Returns the documented cause that this run has given, or null. */
  #causeOfStale(region: Region): string | null {
    if (this.#hasShortWindow) return 'a short history window';
    if (this.#operator.hasRiskedStaleCopy) return 'a backtrack to before a copy or into a tail';
    return this.#parts.ledger.mayLackHistory(region) ? 'a promotion from before a copy, or a detach' : null;
  }

  async #serve(): Promise<void> {
    const { regions, clients } = this.#parts;
    for (const kind of ['write', 'read'] as const)
      for (const region of regions) {
        this.awaited = `a ${kind} in ${region.name}`;
        await clients.until(kind, region, () => region.volume === null || this.#isBroken);
      }
  }

  async #compare(): Promise<void> {
    const { ledger, process } = this.#parts;
    this.awaited = 'equal pages';
    for (let [first] = ledger.joined; first !== undefined && !this.#isBroken; [first] = ledger.joined) {
      const verified = await this.#operator.command('verify', first, (all) => all.verify(VOLUME, UNOBSERVED));
      if (verified !== null && verified.differingPages > 0)
        process.world.violate('copy', `the pages ${verified.examples} differ`);
      const isComplete = verified?.regions?.length === ledger.joined.length - 1;
      if (isComplete && ledger.joined.every((region) => areEqual(first as Region, region))) return;
      await pause(process, 500);
    }
  }

  async #until(awaited: string, condition: () => boolean): Promise<void> {
    this.awaited = awaited;
    while (!condition()) await pause(this.#parts.process, 50);
  }
}

function areEqual(one: Region, other: Region): boolean {
  return [one, other]
    .flatMap(({ cluster, volume }) => (volume === null ? [] : cluster.oracle.pagesOf(volume)))
    .every((page) => Buffer.compare(one.pageAt(one.end, page), other.pageAt(other.end, page)) === 0);
}
