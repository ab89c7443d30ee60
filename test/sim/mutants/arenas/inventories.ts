/**
 * Tests how a takeover evaluates inventories. Random segments of a PG respond, some have lost acknowledged
 * records, and the membership may be changing. No verdict may cut a record that four members had.
 */
import { Calls, type OutgoingCall } from '../../../../compute-node/log/take-over/calls.ts';
import { computeDurable } from '../../../../compute-node/log/take-over/compute.ts';
import { Fencing } from '../../../../compute-node/log/take-over/fence.ts';
import { NO_LSN, type NodeId, toLsn } from '../../../../src/log/lsn.ts';
import type { FenceReply, InventoryReply } from '../../../../src/messages/take-over.ts';
import { encodeManifest } from '../../../../src/register/manifest-codec.ts';
import type { ManifestValue } from '../../../../src/register/values.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { entry, epoch, manifestOf, NODE_IDS, run } from '../../../support/log/takeover-fixtures.ts';
import type { Arena } from './arena.ts';

const TRIES = 500;
const MAX_RECORDS = 8;
const WRITE_QUORUM = 4;
/** At least two of the four segments that had a record keep it. */
const MAX_HURT = 2;
const SPARES = ['az1-c', 'az2-c'] as NodeId[];

type Responses = 'not' | 'its promise' | 'all';
/** Segments with the newest records respond more slowly, which is when it matters most which ones count. */
const SLOW: readonly Responses[] = ['not', 'its promise', 'its promise', 'all'];
const QUICK: readonly Responses[] = ['not', 'all', 'all', 'all', 'all'];

interface Segment {
  /** The segment acknowledged everything up to this LSN. */
  acknowledged: number;
  scl: number;
  /** A record beyond a gap. */
  readonly stray: number | null;
  /** True for a newcomer that is not hydrated yet. */
  readonly isBlank: boolean;
  readonly answers: Responses;
  /** The VDL that was reported to the segment. */
  vdl: number;
}

export const inventories: Arena = {
  async runSeed(seed) {
    const random = new SeededRandom(seed);
    for (let i = 0; i < TRIES; i += 1) {
      const fault = new Try(random).run();
      if (fault !== null) return [fault];
    }
    return [];
  },
};

class Try {
  readonly #random: SeededRandom;
  readonly #records: number;
  readonly #manifest: ManifestValue;
  readonly #segments = new Map<NodeId, Segment>();
  /** The LSN that a writer acknowledged to its clients. */
  readonly #durable: number;
  #hurt = 0;

  constructor(random: SeededRandom) {
    this.#random = random;
    this.#records = 1 + random.below(MAX_RECORDS);
    const replaced = random.below(SPARES.length + 1);
    const following = NODE_IDS.map((node, index) =>
      index % 2 === 0 && index / 2 < replaced ? (SPARES[index / 2] as NodeId) : node,
    );
    const isChanging = replaced > 0;
    const base = manifestOf([run(0, 1, null)]);
    const proposed = isChanging ? following : null;
    this.#manifest = {
      ...base,
      pgs: base.pgs.map((config) => ({ ...config, configVersion: isChanging ? 2 : 1, proposed })),
    };
    for (const node of new Set([...NODE_IDS, ...following])) this.#segments.set(node, this.#segmentOf(node));
    this.#durable = this.#acknowledgeSome();
    for (const segment of this.#segments.values()) segment.vdl = random.below(this.#durable + 1);
    this.#hurtSome();
  }

  run(): string | null {
    const calls = new Calls();
    const context = { clusterId: 'c', epoch: epoch(2), calls, peekKey: 'retention/v', onDeposed: () => {} };
    const fencing = new Fencing(context, this.#manifest);
    fencing.decide();
    for (let requested = calls.takeOutgoing(); requested.length > 0; requested = calls.takeOutgoing())
      for (const call of requested) this.#respond(calls, call);
    const verdict = computeDurable(this.#manifest, fencing.reports());
    if (verdict.kind === 'durable') {
      return verdict.vdl >= this.#durable ? null : `cut at ${verdict.vdl}, acknowledged was ${this.#durable}`;
    }
    const conflict = verdict.shortages.find(({ kind }) => kind === 'conflict');
    if (conflict !== undefined) return `a conflict where there is none: ${JSON.stringify(conflict)}`;
    const isWhole = [...this.#segments.values()].every(
      ({ answers, isBlank }) => answers === 'all' && !isBlank,
    );
    return isWhole && this.#hurt === 0
      ? `no verdict although all segments responded: ${JSON.stringify(verdict)}`
      : null;
  }

  #segmentOf(node: NodeId): Segment {
    const random = this.#random;
    const isBlank = !NODE_IDS.includes(node) && random.chance(0.5);
    const scl = isBlank ? 0 : random.pick([0, this.#records, random.below(this.#records + 1)]);
    const stray = random.chance(0.3) ? scl + 2 : null;
    const answers = random.pick(scl === this.#records ? SLOW : QUICK);
    return { acknowledged: scl, scl, stray, isBlank, answers, vdl: 0 };
  }

  /** The members alone acknowledge, so a hydrated newcomer may lack the newest records. */
  #acknowledgeSome(): number {
    const scls = NODE_IDS.map((node) => (this.#segments.get(node) as Segment).scl);
    return scls.sort((a, b) => b - a)[WRITE_QUORUM - 1] as number;
  }

  #hurtSome(): void {
    for (let count = this.#random.below(MAX_HURT + 1); count > 0; count -= 1) {
      const segment = this.#random.pick([...this.#segments.values()]);
      if (segment.scl < segment.acknowledged || segment.scl === 0) continue;
      segment.scl = this.#random.below(segment.scl);
      this.#hurt += 1;
    }
  }

  #respond(calls: Calls, { token, node, method }: OutgoingCall): void {
    const segment = this.#segments.get(node) as Segment;
    if (segment.answers === 'not') calls.deliver({ kind: 'unanswered', token, message: 'not reached' });
    else if (method === 'fence') calls.deliver({ kind: 'answered', token, body: this.#promise(segment) });
    else if (segment.answers === 'all') {
      const body: InventoryReply = { entries: this.#listed(segment), done: true, refusal: null };
      calls.deliver({ kind: 'answered', token, body });
    }
  }

  #promise(segment: Segment): FenceReply {
    const { acknowledged, scl, vdl, isBlank } = segment;
    // A newcomer that has no manifest yet believes that it was a member from the start.
    const hasHeard = !isBlank || this.#random.chance(0.5);
    return {
      promised: true,
      promisedEpoch: epoch(2),
      incarnation: '1.x',
      intact: isBlank ? !hasHeard : scl === acknowledged,
      scl: toLsn(scl),
      vdl: toLsn(vdl),
      tail: toLsn(vdl),
      watermark: toLsn(acknowledged),
      installedEpoch: hasHeard ? this.#manifest.epoch : null,
      installedManifest: hasHeard ? encodeManifest(this.#manifest) : new Uint8Array(0),
      entryCount: this.#listed(segment).length,
      refusal: null,
      sealableLsn: NO_LSN,
    };
  }

  #listed({ scl, stray, vdl }: Segment) {
    const held = Array.from({ length: scl }, (_, index) => index + 1);
    if (stray !== null && stray <= this.#records) held.push(stray);
    return held.filter((lsn) => lsn > vdl).map((lsn) => entry(lsn, lsn - 1));
  }
}
