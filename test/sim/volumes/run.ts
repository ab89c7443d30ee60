/**
 * `npm run sim -- volumes --count N`: storage cores with very many volumes. The run counts the calls of the idle
 * cluster, wipes one node's disk and replaces another node while a few volumes are written, and then compares
 * all six copies of every volume with a replay. A script stands in for the compute nodes.
 */
import assert from 'node:assert/strict';
import { parseArgs } from 'node:util';
import { NO_EPOCH } from '../../../src/log/epoch.ts';
import type { NodeId, PgIndex } from '../../../src/log/lsn.ts';
import { WRITE_QUORUM } from '../../../src/quorum/quorum.ts';
import { encodeCluster } from '../../../src/register/codec.ts';
import { type ClusterNode, REGISTER_FORMAT } from '../../../src/register/values.ts';
import { hostsOf } from '../../../storage-node/core/segment/manifests.ts';
import { TEST_CLUSTER, TEST_NODES } from '../../support/storage/storage-cluster.ts';
import { TestVolume } from '../../support/storage/storage-volume.ts';
import { Cores, TICK_MS } from './cores.ts';

const PG = 0 as PgIndex;
const PAGE = 1;
const WIPED = TEST_NODES[0] as ClusterNode;
const REPLACED = TEST_NODES[5] as ClusterNode;
const NEWCOMER: ClusterNode = { nodeId: 'az3-c' as NodeId, az: 'az3', address: 'az3-c:7100' };
const REGISTER_KINDS = ['name', 'volume', 'manifest', 'retention'];
const BALLOT = { number: 1, writerId: 'w1' };
const VOLUMES_PER_TICK = 50;
const BUSY_VOLUMES = 5;
const CONCURRENT_MOVES = 256;
const IDLE_MS = 60_000;
/** A phase may take this much longer than `IDLE_MS` for each volume. */
const MS_PER_VOLUME = 12;
const PROGRESS_MS = 30_000;

export interface VolumesResult {
  /** The calls between all storage nodes. */
  readonly callsPerIdleSecond: number;
  readonly mostCallsInFlight: number;
}

export function runVolumes(args: readonly string[]): boolean {
  const { values } = parseArgs({ args: [...args], options: { count: { type: 'string', default: '1000' } } });
  const count = Number(values.count);
  if (!Number.isSafeInteger(count) || count < 1) throw new Error(`not a number of volumes: ${values.count}`);
  const { callsPerIdleSecond, mostCallsInFlight } = new ManyVolumes(count, printProgress).run();
  console.log(`the idle storage nodes made ${callsPerIdleSecond.toFixed(2)} calls a second in all`);
  console.log(`a node had at most ${mostCallsInFlight} calls in flight`);
  console.log(`all ${count} volumes have six good copies`);
  return true;
}

function printProgress(line: string): void {
  const { user, system } = process.cpuUsage();
  const memoryMib = Math.round(process.memoryUsage.rss() / 2 ** 20);
  console.log(`${line} (so far ${((user + system) / 1e6).toFixed(1)} s of CPU, ${memoryMib} MiB)`);
}

export class ManyVolumes {
  readonly #cores = new Cores();
  readonly #volumes: readonly TestVolume[];
  readonly #report: (line: string) => void;
  #busy: readonly TestVolume[] = [];
  #writes = 0;
  #phase = { name: '', startedMs: 0 };

  constructor(count: number, report: (line: string) => void = () => {}) {
    this.#volumes = Array.from(
      { length: count },
      (_, index) => new TestVolume(String(index).padStart(16, 'v')),
    );
    this.#report = report;
  }

  /** Throws if a check fails, or if a phase does not end. */
  run(): VolumesResult {
    const cores = this.#cores;
    this.#during('creating the volumes', () => this.#create());
    const callsBefore = cores.calls;
    this.#during('idling', () => this.#wait(IDLE_MS));
    const callsPerIdleSecond = (cores.calls - callsBefore) / (IDLE_MS / 1_000);
    this.#busy = this.#volumes.slice(-BUSY_VOLUMES);
    this.#during(`wiping ${WIPED.nodeId}`, () => this.#wipe());
    this.#during(`replacing ${REPLACED.nodeId}`, () => this.#replace());
    this.#busy = [];
    this.#during('comparing the copies', () => this.#compare());
    return { callsPerIdleSecond, mostCallsInFlight: cores.mostCallsInFlight };
  }

  #create(): void {
    const nodes = [...TEST_NODES, NEWCOMER];
    for (const node of nodes) this.#cores.start(node);
    this.#wait(1_000);
    const constants = { lal: 10_000_000, leaseTermMs: 500, defaultPgPages: 8 };
    this.#setRegister(
      'cluster',
      encodeCluster({ format: REGISTER_FORMAT, clusterId: TEST_CLUSTER, nodes, draining: [], constants }),
    );
    this.#wait(TICK_MS);
    this.#forEachVolume((volume) => {
      for (const key of registersOf(volume)) this.#setRegister(key, new TextEncoder().encode(key));
      this.#install(volume);
      this.#write(volume);
    });
    this.#untilAsleep();
  }

  #wipe(): void {
    this.#cores.destroy(WIPED.nodeId);
    this.#cores.start(WIPED);
    const core = this.#cores.core(WIPED.nodeId);
    while (!core.isIntact || core.segments.size < this.#volumes.length) this.#wait(1_000);
  }

  #replace(): void {
    this.#cores.destroy(REPLACED.nodeId);
    const { segments } = this.#cores.core(NEWCOMER.nodeId);
    const waiting = [...this.#volumes];
    const moving = new Set<TestVolume>();
    while (waiting.length + moving.size > 0) {
      while (waiting.length > 0 && moving.size < CONCURRENT_MOVES) {
        const volume = waiting.pop() as TestVolume;
        volume.propose(REPLACED.nodeId, NEWCOMER.nodeId);
        this.#install(volume);
        moving.add(volume);
      }
      this.#wait(TICK_MS);
      for (const volume of moving) {
        if (segments.get(volume.volume, PG)?.isHydrated !== true) continue;
        volume.endChange('new');
        this.#install(volume);
        moving.delete(volume);
      }
    }
  }

  #compare(): void {
    const cores = this.#cores;
    this.#untilAsleep();
    let compared = 0;
    const check = (found: Uint8Array | undefined, expected: Uint8Array, what: string): void => {
      assert.ok(found !== undefined && Buffer.compare(found, expected) === 0, `${what} is wrong or missing`);
      compared += 1;
    };
    this.#forEachVolume((volume) => {
      const at = { volume: volume.volume, run: volume.headRun, lsn: volume.lastLsn };
      const page = volume.replay(at, PAGE) as Uint8Array;
      for (const member of volume.members) {
        const what = `the copy of ${volume.volume} on ${member}`;
        const core = cores.core(member);
        const segment = core.segments.get(volume.volume, PG);
        assert.ok(segment?.isQuarantined === false && segment.coalesced === at.lsn, `${what} is incomplete`);
        assert.equal(core.whyNeglected(segment), null);
        cores.send(member, 'readPages', volume.readPages([PAGE], at), (reply) =>
          check(reply?.pages[0]?.data, page, what),
        );
      }
      for (const key of registersOf(volume))
        cores.send(
          WIPED.nodeId,
          'registerPrepare',
          { clusterId: TEST_CLUSTER, key, ballot: NO_EPOCH },
          (reply) => check(reply?.acceptedValue, Buffer.from(key), `the register ${key}`),
        );
    });
    assert.equal(compared, this.#volumes.length * (TEST_NODES.length + REGISTER_KINDS.length));
  }

  #setRegister(key: string, value: Uint8Array): void {
    // The compute node that creates a cluster does not know its id yet.
    const clusterId = key === 'cluster' ? '' : TEST_CLUSTER;
    const body = { clusterId, key, ballot: BALLOT, version: 1, value };
    for (const { nodeId } of TEST_NODES)
      this.#cores.send(nodeId, 'registerAccept', body, (reply) =>
        assert.ok(reply?.accepted, reply?.refusal?.message),
      );
  }

  #install(volume: TestVolume): void {
    const body = volume.install();
    for (const host of hostsOf(volume.manifest(), PG)) this.#cores.send(host, 'install', body);
  }

  /** Sends a commit once, so a copy that refuses it has to get it from its peers. */
  #write(volume: TestVolume): void {
    const body = volume.append([volume.write(PAGE, ++this.#writes)], { vdl: volume.lastLsn });
    const hosts = hostsOf(volume.manifest(), PG);
    let possibleAcks = hosts.length;
    for (const host of hosts)
      this.#cores.send(host, 'append', body, (reply) => {
        if (reply?.refusal !== null) possibleAcks -= 1;
        assert.ok(possibleAcks >= WRITE_QUORUM, `a commit of ${volume.volume} has no quorum`);
      });
  }

  #forEachVolume(visit: (volume: TestVolume) => void): void {
    for (let from = 0; from < this.#volumes.length; from += VOLUMES_PER_TICK) {
      for (const volume of this.#volumes.slice(from, from + VOLUMES_PER_TICK)) visit(volume);
      this.#wait(TICK_MS);
    }
  }

  #untilAsleep(): void {
    do this.#wait(5_000);
    while (this.#cores.all.some(({ awakeSegments }) => awakeSegments > 0));
  }

  #during(name: string, work: () => void): void {
    this.#phase = { name, startedMs: this.#cores.nowMs };
    work();
    this.#report(`${name} took ${(this.#cores.nowMs - this.#phase.startedMs) / 1_000} virtual seconds`);
  }

  #wait(ms: number): void {
    const cores = this.#cores;
    const { name, startedMs } = this.#phase;
    for (const untilMs = cores.nowMs + ms; cores.nowMs < untilMs; cores.tick()) {
      if (cores.nowMs % 1_000 === 0) for (const volume of this.#busy) this.#write(volume);
      const tookMs = cores.nowMs - startedMs;
      assert.ok(tookMs < IDLE_MS + MS_PER_VOLUME * this.#volumes.length, `${name} takes too long`);
      if (tookMs === 0 || tookMs % PROGRESS_MS !== 0) continue;
      const counts = cores.all.map(({ awakeSegments, segments }) => `${awakeSegments}/${segments.size}`);
      this.#report(`  ${name}: awake segments ${counts.join(' ')}`);
    }
  }
}

function registersOf({ volume }: TestVolume): readonly string[] {
  return REGISTER_KINDS.map((kind) => `${kind}/${volume}`);
}
