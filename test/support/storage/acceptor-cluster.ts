/** Nine storage nodes that consist of their registers alone. A test sets their states directly. */
import { VolumeListing } from '../../../compute-node/cluster/io/volume-listing.ts';
import {
  Registers as Proposers,
  type StorageNodeClients,
} from '../../../compute-node/cluster/io/registers.ts';
import { SkewedPeriodRegisters } from '../../../compute-node/cluster/io/skewed-periods.ts';
import { type NamedVolume, VolumeRecords } from '../../../compute-node/cluster/io/volume-records.ts';
import { VolumeSettingsRegisters } from '../../../compute-node/cluster/io/volume-settings.ts';
import { originManifest } from '../../../compute-node/cluster/manifests.ts';
import { nodeClock } from '../../../src/adapters/clock.ts';
import { nodeTimers } from '../../../src/adapters/timers.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { NO_LSN, type NodeId, type VolumeId } from '../../../src/log/lsn.ts';
import type { RegisterAcceptRequest, RegisterScanRequest } from '../../../src/messages/registers.ts';
import { accept, prepare } from '../../../src/register/acceptor.ts';
import { encodeName, encodeRetention, encodeSettings } from '../../../src/register/codec.ts';
import { encodeManifest } from '../../../src/register/manifest-codec.ts';
import { Registers } from '../../../storage-node/core/registers/acceptor.ts';
import { scan } from '../../../storage-node/core/registers/listing.ts';
import { SeededRandom } from '../seeded-random.ts';

export const NINE = [...'abcdefghi'] as NodeId[];
export const SIX = NINE.slice(0, 6);

export class AcceptorNode {
  registers = new Registers();
  isDown = false;
  #starts = 0;

  restart({ losesDisk = false } = {}): void {
    const before = this.registers;
    this.registers = new Registers();
    this.#starts += 1;
    for (const key of losesDisk ? [] : before.keys('')) {
      this.registers.put(key, before.get(key));
      this.registers.recall(before.itemOf(key));
    }
  }

  respond(method: string, request: RegisterScanRequest & RegisterAcceptRequest): object {
    const { registers } = this;
    const { key } = request;
    if (this.isDown || registers.lostOf(key) !== null) throw new TidemarkError('UNAVAILABLE', 'no vote');
    if (method === 'registerScan') return scan(registers, String(this.#starts), request);
    const { state, reply } =
      method === 'registerPrepare'
        ? prepare(registers.get(key), request.ballot)
        : accept(registers.get(key), request);
    registers.put(key, state);
    return reply;
  }
}

export class AcceptorCluster {
  readonly nodes = NINE.map(() => new AcceptorNode());
  pageBytes = Number.POSITIVE_INFINITY;
  afterCall = (): void => {};
  #counts = { scans: 0, entries: 0, others: 0 };
  #ballots = 0;
  readonly #parts = {
    ...{ clusterId: 'c', members: SIX, timers: nodeTimers, clock: nodeClock, random: new SeededRandom(1) },
    clients: new Map(
      NINE.map((id, index) => [id, { call: this.#call.bind(this, index) }]),
    ) as unknown as StorageNodeClients,
  };
  readonly options = { ...this.#parts, registers: new Proposers(this.#parts) };

  /** Makes `nodes` accept a value under a ballot above all earlier ones. */
  put(key: string, value: Uint8Array, nodes: readonly NodeId[] = SIX): void {
    this.#ballots += 1_000;
    const ballot = { number: this.#ballots, writerId: 'w' };
    const state = { promised: ballot, acceptedBallot: ballot, acceptedVersion: 1, value };
    for (const node of nodes) this.nodes[NINE.indexOf(node)]!.registers.put(key, state);
  }

  addVolume(name: string, members = SIX): NamedVolume {
    const volume = this.options.random.id(16) as VolumeId;
    const named = { format: 1, name, volume, registerMembers: members, registerGeneration: 0 } as const;
    const manifest = originManifest({ volume, epoch: { number: 1, writerId: 'w' }, pgPages: 16, members });
    const retention = {
      format: 1,
      volume,
      floor: NO_LSN,
      windowMs: 86_400_000,
      dropped: false,
      pins: [],
    } as const;
    for (const key of [`volume/${volume}`, `name/${name}`]) this.put(key, encodeName(named));
    this.put(`retention/settings-${volume}`, encodeSettings({ format: 1, volume, foreignKeys: true }));
    this.put(`manifest/${volume}`, encodeManifest(manifest), members);
    this.put(`retention/${volume}`, encodeRetention(retention), members);
    return named;
  }

  newListing(): VolumeListing {
    return new VolumeListing({
      ...this.options,
      nodes: () => NINE,
      records: new VolumeRecords(this.options).cached,
      settings: new VolumeSettingsRegisters(this.options).cached,
      skewedPeriods: new SkewedPeriodRegisters(this.options).cached,
    });
  }

  /** Counts the scans that `work` makes, the entries in their replies, and all other calls. */
  async costOf(work: () => Promise<unknown>): Promise<Record<'scans' | 'entries' | 'others', number>> {
    this.#counts = { scans: 0, entries: 0, others: 0 };
    await work();
    return { ...this.#counts };
  }

  async #call(
    index: number,
    method: string,
    request: RegisterScanRequest & RegisterAcceptRequest,
  ): Promise<object> {
    this.#counts[method === 'registerScan' ? 'scans' : 'others'] += 1;
    const reply = this.nodes[index]!.respond(method, {
      ...request,
      maxBytes: Math.min(request.maxBytes, this.pageBytes),
    });
    this.#counts.entries += (reply as { entries?: unknown[] }).entries?.length ?? 0;
    this.afterCall();
    return reply;
  }
}
