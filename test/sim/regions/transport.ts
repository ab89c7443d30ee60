/**
 * Requests to a region over the simulated network. They may be lost in either direction, and those of
 * another region may arrive again much later.
 */
import { VolumeHeld } from '../../../compute-node/cluster/io/primary-survey.ts';
import type {
  CopyFrame,
  RegionReply,
  RegionRequest,
  Regions,
} from '../../../compute-node/features/global/link/messages.ts';
import type { FromPrimary, PeerChannel, ToPrimary } from '../../../compute-node/peers/messages.ts';
import { KEPT_CODES } from '../../../compute-node/features/global/server/http-regions.ts';
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import type { SimComputeNode } from '../cluster/compute-node.ts';
import { dialPeer } from '../cluster/dial.ts';
import { exchangeBetween } from '../cluster/exchange.ts';
import type { Chance } from '../world/random.ts';
import type { SimProcess } from '../world/process.ts';
import type { Region } from './region.ts';

/** A lost request fails after this long at most, as behind an impatient proxy. That keeps runs short. */
const MAX_TIMEOUT_MS = 2_000;
const LATEST_REPEAT_MS = 5_000;
const PEER_MESSAGE_BYTES = 100;

export interface Caller {
  readonly process: SimProcess;
  readonly region: Pick<Region, 'cluster'>;
  readonly compute: SimComputeNode;
  readonly timeoutMs: number;
}

/** Runs `act` on a compute node. Rejects with its error, or with UNAVAILABLE if no response arrives. */
export function request<T>(caller: Caller, act: () => Promise<T>): Promise<T> {
  const { process: asker, region, compute, timeoutMs } = caller;
  const { links, world } = region.cluster;
  const back = links.between(compute.process.name, asker.name);
  const { incarnation } = asker;
  return new Promise((resolve, reject) => {
    const broken = (): void => {
      const error = new TidemarkError('UNAVAILABLE', `${compute.computeId} is down`);
      if (!links.loses(back)) world.after(links.delayMs(back, 0), incarnation, 'broken', () => reject(error));
    };
    const checked = (): Promise<T> =>
      act().catch((error: unknown) => {
        if (!isTidemarkError(error)) world.fail(`a request to ${compute.computeId}`, error);
        throw error;
      });
    if (compute.process.isUp) compute.callers.add(broken);
    else broken();
    exchangeBetween({ links, asker, asked: compute.process, timeoutMs }, checked)
      .then(resolve, reject)
      .finally(() => compute.callers.delete(broken));
  });
}

/** Works like `request`, but the compute node forwards the request to the volume's primary. */
export function requestAtPrimary<T>(
  caller: Caller,
  act: (compute: SimComputeNode) => Promise<T>,
): Promise<T> {
  const { region, compute: first } = caller;
  return request(caller, () =>
    act(first).catch((error: unknown) => {
      if (!(error instanceof VolumeHeld)) throw error;
      const compute = computeAt(region, error.primary.url);
      return request({ ...caller, process: first.process, compute }, () => act(compute));
    }),
  );
}

function computeAt({ cluster }: Caller['region'], url: string): SimComputeNode {
  return cluster.compute(new URL(url).host);
}

export interface TransportShape {
  /** The fraction of requests between the regions that arrive again later. */
  readonly repeats: number;
}

/** The simulated counterpart of features/global/server/http-regions.ts. */
export class SimRegions implements Regions {
  readonly own: string;
  readonly peers: readonly string[];
  readonly #process: SimProcess;
  readonly #others: ReadonlyMap<string, { readonly region: Region; address: number }>;
  readonly #chance: Chance;
  readonly #shape: TransportShape;

  constructor(own: string, process: SimProcess, others: readonly Region[], shape: TransportShape) {
    const chance = process.world.chance(`regions of ${process.name} ${process.lives}`);
    this.own = own;
    this.peers = others.map(({ name }) => name);
    this.#process = process;
    this.#others = new Map(
      others.map((region) => [
        region.name,
        { region, address: chance.below(region.cluster.computes.length) },
      ]),
    );
    this.#shape = shape;
    this.#chance = chance;
  }

  call(name: string, message: RegionRequest, timeoutMs: number, signal?: AbortSignal): Promise<RegionReply> {
    const send = (caller: Caller): Promise<RegionReply> =>
      requestAtPrimary(caller, async (compute) => (await compute.global()).respond(name, message));
    return new Promise((resolve, reject) => {
      const abort = (): void => reject(new TidemarkError('INTERRUPTED', 'the request was cancelled'));
      signal?.addEventListener('abort', abort);
      this.#at(message.to, Math.min(timeoutMs, MAX_TIMEOUT_MS), (caller) => {
        if (this.#chance.chance(this.#shape.repeats))
          this.#process.after(this.#chance.next() * LATEST_REPEAT_MS, () => send(caller).catch(() => null));
        return send(caller);
      })
        .then(resolve, reject)
        .finally(() => signal?.removeEventListener('abort', abort));
    });
  }

  upload(region: string, name: string, frames: AsyncIterable<CopyFrame>): Promise<void> {
    const sent = frames[Symbol.asyncIterator]();
    return this.#at(region, MAX_TIMEOUT_MS, async (caller) => {
      const { compute } = caller;
      const { links } = caller.region.cluster;
      const way = { links, asker: compute.process, asked: this.#process, timeoutMs: MAX_TIMEOUT_MS };
      const received = {
        [Symbol.asyncIterator]: () => ({ next: () => exchangeBetween(way, () => sent.next()) }),
      };
      const gone = new AbortController();
      try {
        await request(caller, async () => (await compute.global()).receiveCopy(name, received, gone.signal));
      } catch (error) {
        compute.process.later(0, 'upload-ends', () => gone.abort());
        await sent.return?.();
        throw error;
      }
    });
  }

  dial(
    region: string,
    name: string,
    linkId: string,
    sender: string,
  ): Promise<PeerChannel<ToPrimary, FromPrimary>> {
    return this.#at(region, MAX_TIMEOUT_MS, async (caller) => {
      const find = async (compute: SimComputeNode) => {
        const global = await compute.global();
        const primary = await global.findSqlServer(name, linkId, sender);
        if (primary !== null) throw new VolumeHeld(name, { ...primary, ageMs: 0 });
        return { compute, global, computeId: compute.incarnation ?? '' };
      };
      const { compute, global, computeId } = await requestAtPrimary(caller, find);
      return dialPeer({
        links: caller.region.cluster.links,
        caller: this.#process,
        door: {
          process: compute.process,
          get incarnation() {
            return compute.incarnation;
          },
          serve: (channel) => global.serveSql(name, linkId, channel),
        },
        peer: { computeId, url: compute.computeId },
        weight: PEER_MESSAGE_BYTES,
      });
    });
  }

  close(): void {}

  async #at<T>(name: string, timeoutMs: number, send: (caller: Caller) => Promise<T>): Promise<T> {
    const other = this.#others.get(name)!;
    const { region, address } = other;
    const { computes } = region.cluster;
    const compute = computes[address % computes.length] as SimComputeNode;
    try {
      return await send({ process: this.#process, region, compute, timeoutMs });
    } catch (error) {
      if (!isTidemarkError(error) || KEPT_CODES.includes(error.code)) throw error;
      if (other.address === address) other.address += 1;
      throw new TidemarkError('UNAVAILABLE', `region '${name}' responds: ${error.message}`);
    }
  }
}
