/**
 * A takeover makes a compute node a volume's writer after a start, a crash or a failover. It always has the
 * same six steps: win the epoch, fence, compute, re-replicate, commit, install. This core is pure:
 * `step(event, now)` returns what to send, and one decision function examines the whole state after each
 * event.
 *
 * Invariants
 * 1. Nothing is sent to a segment until the epoch is won at the manifest register and the manifest found
 *    there is committed.
 * 2. The log is not cut until the manifest that cuts it is committed, so an interrupted takeover leaves no
 *    ambiguous state.
 * 3. That manifest is computed once, from sufficient reports (compute.ts), after every record up to the
 *    computed VDL is on four segments of its PG.
 * 4. Success is reported only when four segments of every PG have installed that manifest.
 * 5. Any proof of a higher epoch ends the takeover with DEPOSED. The core never raises its own epoch; the
 *    driver starts a new attempt.
 * 6. A volume is never opened if its retention register, read after the epoch was won, marks it as dropped.
 */
import { assertNever } from '../../../src/base/assert.ts';
import { Deposed } from '../../../src/base/deposed.ts';
import { isTidemarkError, LAST_RESORT, TidemarkError } from '../../../src/base/errors.ts';
import { DEFAULT_WINDOW_MS, MAX_REGISTER_BYTES } from '../../../src/base/limits.ts';
import type { Crc32 } from '../../../src/base/crc32.ts';
import type { Now } from '../../../src/env/env.ts';
import { type Epoch, compareEpochs, formatEpoch } from '../../../src/log/epoch.ts';
import { type Lsn, NO_LSN, type NodeId, type PgIndex, type VolumeId, toLsn } from '../../../src/log/lsn.ts';
import { decodeRetention } from '../../../src/register/codec.ts';
import { decodeManifest, encodeManifest } from '../../../src/register/manifest-codec.ts';
import { placeOf, registerKey } from '../../../src/register/place.ts';
import {
  type ClusterValue,
  type ManifestValue,
  type NameValue,
  REGISTER_FORMAT,
  type RetentionValue,
} from '../../../src/register/values.ts';
import { isRetained } from '../../../src/timeline/retained.ts';
import { headRun } from '../../../src/timeline/visibility.ts';
import { type CallEvent, Calls, type OutgoingCall } from './calls.ts';
import { type DurableLog, type Shortage, type ComputedLog, computeDurable } from './compute.ts';
import { Fencing } from './fence.ts';
import { Installing } from './install.ts';
import { isOrigin, type NewEpoch, nextManifest } from '../../cluster/manifests.ts';
import { ManifestRegister, RegisterReader } from './win-epoch.ts';
import { Replication } from './replicate.ts';
import { KEPT_RUNS, withOldRunsSealed } from './seal.ts';
import { StampProbe } from './stamp.ts';
import type { TakenOver } from './taken-over.ts';

export interface TakeOverOptions {
  readonly name: NameValue & { readonly volume: VolumeId };
  readonly cluster: ClusterValue;
  /** A fresh epoch with a random id, higher than every epoch seen so far. */
  readonly epoch: Epoch;
  /** The manifest to start from if the manifest register was never written. */
  readonly origin: ManifestValue;
  /** The backtrack target that the new run continues from, or null to continue from the newest commit. */
  readonly rewindTo: NewEpoch['rewindTo'];
  readonly openAboveLsn?: NewEpoch['openAboveLsn'];
  readonly crc32: Crc32;
  /** How long the takeover waits for storage nodes before it gives up. */
  readonly timeoutMs: number;
  /** The compute node that takes over. Storage nodes report it to rivals until its first heartbeat. */
  readonly openerId?: string;
  /** The number of closed runs to leave unsealed (seal.ts). */
  readonly keptRuns?: number;
}

export type TakeOverEvent = CallEvent | { readonly kind: 'start' } | { readonly kind: 'tick' };

export type TakeOverOutcome =
  | { readonly kind: 'done'; readonly takenOver: TakenOver }
  /** `promised` is the higher epoch behind a DEPOSED error, and null for other errors. */
  | { readonly kind: 'failed'; readonly error: TidemarkError; readonly promised: Epoch | null };

export type TakeOverEffect = OutgoingCall | TakeOverOutcome;

/** The manifest that step 5 proposes, and the inputs that it was computed from. */
interface NextEpoch {
  readonly manifest: ManifestValue;
  readonly log: DurableLog;
  readonly retention: RetentionValue;
}

export class TakeOver {
  readonly #options: TakeOverOptions;
  readonly #calls = new Calls();
  readonly #context;
  readonly #register: ManifestRegister;
  readonly #retention: RegisterReader;
  #wallMicros = 0;
  #deadlineMs = Number.POSITIVE_INFINITY;
  #outcome: TakeOverOutcome | null = null;

  /**
   * The manifest that the takeover works from. It comes from the register, or from a segment that had a newer
   * one installed.
   */
  #base: ManifestValue | null = null;
  #fencing: Fencing | null = null;
  #replication: Replication | null = null;
  #stamp: StampProbe | null = null;
  #verdict: { readonly reportsVersion: number; readonly value: ComputedLog } | null = null;
  #next: NextEpoch | null = null;
  #installing: Installing | null = null;

  constructor(options: TakeOverOptions) {
    this.#options = options;
    const { volume } = options.name;
    const place = placeOf(options.name);
    this.#context = {
      clusterId: options.cluster.clusterId,
      openerId: options.openerId,
      epoch: options.epoch,
      crc32: options.crc32,
      calls: this.#calls,
      peekKey: registerKey('retention', volume, place),
      onDeposed: (promised: Epoch, by: string) => this.#onDeposed(promised, by),
    };
    this.#register = new ManifestRegister(this.#context, volume, place);
    this.#retention = new RegisterReader(this.#context, 'retention', volume, place);
  }

  get isFinished(): boolean {
    return this.#outcome !== null;
  }

  step(event: TakeOverEvent, now: Now): readonly TakeOverEffect[] {
    if (this.#outcome !== null) return [];
    this.#calls.nowMs = now.monotonicMs;
    this.#wallMicros = now.wallMicros;
    if (event.kind === 'start') this.#deadlineMs = now.monotonicMs + this.#options.timeoutMs;
    else if (event.kind === 'answered' || event.kind === 'unanswered') this.#calls.deliver(event);
    else if (event.kind !== 'tick') assertNever(event, 'takeover event');
    // This is final at every step, even if the registers no longer say so.
    if (event.kind === 'answered' && event.body.refusal?.code === 'VOLUME_DROPPED')
      this.#outcome = { kind: 'failed', error: dropped(this.#options.name.name), promised: null };
    this.#decideOrFail();
    return this.#effects();
  }

  #effects(): readonly TakeOverEffect[] {
    if (this.#outcome === null) return this.#calls.takeOutgoing();
    this.#calls.forgetAll();
    return [this.#outcome];
  }

  #decideOrFail(): void {
    if (this.#outcome !== null) return;
    try {
      this.#decide();
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
      this.#outcome ??= { kind: 'failed', error, promised: null };
    }
    if (this.#outcome === null && this.#calls.nowMs >= this.#deadlineMs) {
      this.#outcome = { kind: 'failed', error: this.#whyTooLate(), promised: null };
    }
  }

  /** Advances through the six steps as far as the current state allows. */
  #decide(): void {
    this.#register.decide();
    const { learned } = this.#register;
    if (learned === null) return;
    if (this.#base === null) {
      this.#base = learned.value === null ? this.#options.origin : decodeManifest(learned.value);
      this.#checkBase(this.#base);
    }
    if (!this.#register.isCommitted) return;

    if (this.#next === null) {
      this.#next = this.#decideNext(this.#base);
      if (this.#next !== null) this.#propose(this.#next.manifest);
      return;
    }
    const { manifest, retention } = this.#next;
    this.#installing ??= new Installing(this.#context, manifest, retention);
    const installed = this.#installing.decide();
    if (installed !== null) this.#succeed(this.#next, installed);
  }

  #checkBase(manifest: ManifestValue): void {
    const { volume, name } = this.#options.name;
    if (manifest.volume !== volume || compareEpochs(manifest.epoch, this.#options.epoch) > 0) {
      throw new TidemarkError(
        'CORRUPT',
        `the manifest register of volume ${volume} contains an invalid manifest`,
        {
          nextStep:
            'Do not write to this volume. Keep the data directories of its storage nodes, and report this error.',
        },
      );
    }
    if (headRun(manifest.runs).lastLsn !== null && !isOrigin(manifest)) throw dropped(name);
  }

  /** Runs steps 2 to 4. Returns what to commit once they are complete, otherwise null. */
  #decideNext(base: ManifestValue): NextEpoch | null {
    this.#fencing ??= new Fencing(this.#context, base);
    this.#replication ??= new Replication(this.#context, base, this.#fencing);
    this.#stamp ??= new StampProbe(this.#context, base, this.#fencing);
    const fencing = this.#fencing;
    this.#retention.decide((acceptors) => fencing.peeksOf(acceptors));
    this.#fencing.decide();
    const { newerInstalled } = this.#fencing;
    if (newerInstalled !== null) {
      this.#adopt(newerInstalled);
      return null;
    }
    const retention = this.#readRetention();
    const log = this.#compute(base, this.#fencing);
    if (log === null) return null;
    const isReplicated = this.#replication.decide(log);
    const lastCommitTimeMicros = this.#stamp.decide(log);
    if (!isReplicated || lastCommitTimeMicros === null || retention === null) return null;
    const { epoch, cluster, rewindTo, openAboveLsn } = this.#options;
    if (rewindTo !== null) checkKept(base, rewindTo, retention);
    const found = { vdl: log.vdl, tails: log.tails, lastCommitTimeMicros };
    const tenure = {
      epoch,
      lal: cluster.constants.lal,
      wallMicros: this.#wallMicros,
      rewindTo,
      openAboveLsn,
    };
    return {
      manifest: this.#withOldRunsSealed(nextManifest(base, found, tenure), retention),
      log,
      retention,
    };
  }

  #propose(manifest: ManifestValue): void {
    const value = encodeManifest(manifest);
    if (value.length > MAX_REGISTER_BYTES) throw tooManyRuns(this.#options.name.name);
    this.#register.propose(value);
  }

  #withOldRunsSealed(manifest: ManifestValue, retention: RetentionValue): ManifestValue {
    const { keptRuns = KEPT_RUNS } = this.#options;
    const sealableLsn = (pg: PgIndex, node: NodeId): Lsn => this.#fencing?.sealableLsn(pg, node) ?? NO_LSN;
    return withOldRunsSealed(manifest, { retention, keptRuns, sealableLsn });
  }

  /**
   * Restarts the fence with a newer manifest found on a segment. An installed manifest must have been
   * committed, so it is authoritative even though the register did not show it.
   */
  #adopt(manifest: ManifestValue): void {
    this.#checkBase(manifest);
    this.#base = manifest;
    this.#fencing = null;
    this.#replication = null;
    this.#stamp = null;
    this.#verdict = null;
    this.#register.propose(encodeManifest(manifest));
  }

  #readRetention(): RetentionValue | null {
    const read = this.#retention.result;
    if (read === null) return null;
    const { volume, name } = this.#options.name;
    if (read.value === null) {
      return {
        format: REGISTER_FORMAT,
        volume,
        floor: NO_LSN,
        windowMs: DEFAULT_WINDOW_MS,
        dropped: false,
        pins: [],
      };
    }
    const retention = decodeRetention(read.value);
    if (retention.dropped) throw dropped(name);
    return retention;
  }

  #compute(base: ManifestValue, fencing: Fencing): DurableLog | null {
    if (this.#verdict?.reportsVersion !== fencing.reportsVersion) {
      const value = computeDurable(base, fencing.reports());
      this.#verdict = { reportsVersion: fencing.reportsVersion, value };
    }
    const { value } = this.#verdict;
    if (value.kind === 'durable') return value;
    if (value.shortages.some((shortage) => shortage.kind === 'conflict'))
      throw this.#dataAtRisk(value.shortages);
    return null;
  }

  #succeed(next: NextEpoch, installed: TakenOver['installed']): void {
    const head = headRun(next.manifest.runs);
    this.#outcome = {
      kind: 'done',
      takenOver: {
        name: this.#options.name,
        epoch: this.#options.epoch,
        manifest: next.manifest,
        manifestVersion: this.#register.version,
        registerPlace: this.#register.place,
        retention: next.retention,
        vdl: toLsn(head.firstLsn - 1),
        closedAtLsn: next.manifest.runs.at(-2)?.lastCommitLsn ?? next.log.vdl,
        tails: next.log.tails,
        lastCommitTimeMicros: head.lastCommitTimeMicros,
        installed,
      },
    };
  }

  #onDeposed(promised: Epoch, by: string): void {
    const { epoch, name } = this.#options;
    const error = new Deposed(
      'newer-epoch',
      `the takeover of volume '${name.name}' in epoch ${formatEpoch(epoch)} was superseded: ${by} has promised ${formatEpoch(promised)}`,
      { nextStep: 'Another compute node is taking over the volume; retry shortly.' },
    );
    this.#outcome ??= { kind: 'failed', error, promised };
  }

  #whyTooLate(): TidemarkError {
    if (this.#register.learned === null || !this.#register.isCommitted) {
      return this.#noQuorum('its manifest register', [this.#register.problem]);
    }
    if (this.#installing !== null) return this.#noQuorum('its segments', this.#installing.problems());
    const problems = this.#fencing?.problems() ?? [];
    const verdict = this.#verdict?.value;
    if (verdict?.kind === 'shortage' && verdict.shortages.every((shortage) => shortage.kind !== 'promises')) {
      return this.#dataAtRisk(verdict.shortages);
    }
    if (verdict?.kind === 'durable' && this.#retention.result === null) {
      return this.#noQuorum('its retention register', [this.#retention.problem]);
    }
    return this.#noQuorum('its segments', problems);
  }

  #noQuorum(what: string, problems: readonly string[]): TidemarkError {
    const { name } = this.#options.name;
    return new TidemarkError(
      'NO_QUORUM',
      `volume '${name}': fewer than four of ${what} responded: ${problems.join('; ')}`,
      {
        nextStep: `Start the storage nodes that did not respond, or check the network connection to them, then retry. ${LAST_RESORT}`,
      },
    );
  }

  #dataAtRisk(shortages: readonly Shortage[]): TidemarkError {
    const { name } = this.#options.name;
    const details = shortages.map(describeShortage).concat(this.#fencing?.problems() ?? []);
    return new TidemarkError(
      'DATA_AT_RISK',
      `volume '${name}' was not opened, and its log was not truncated: ${details.join('; ')}`,
      {
        nextStep: `Restart the storage nodes that did not respond, with their data, then retry. ${LAST_RESORT}`,
      },
    );
  }
}

function describeShortage(shortage: Shortage): string {
  switch (shortage.kind) {
    case 'promises':
      return `PG ${shortage.pg}: ${shortage.have} of the four required segments promised`;
    case 'inventories':
      return `PG ${shortage.pg}: ${shortage.have} of the three required segments are intact`;
    case 'missing':
    case 'conflict':
      return `${shortage.pg === null ? 'volume' : `PG ${shortage.pg}`}: ${shortage.detail}`;
    default:
      return assertNever(shortage, 'shortage');
  }
}

/** Throws GONE if the point's history is no longer retained, because segments would refuse to read it. */
function checkKept(
  manifest: ManifestValue,
  point: NonNullable<NewEpoch['rewindTo']>,
  retention: RetentionValue | null,
): void {
  const { runs, volume } = manifest;
  if (retention === null || isRetained(runs, retention, { volume, ...point })) return;
  throw new TidemarkError(
    'GONE',
    `LSN ${point.lsn} precedes the retained history of the volume, which starts at LSN ${retention.floor}`,
    { nextStep: 'Choose a point in time within the history window, or a snapshot.' },
  );
}

function tooManyRuns(name: string): TidemarkError {
  return new TidemarkError(
    'TOO_LARGE',
    `volume '${name}' has been opened so many times that its manifest is full`,
    {
      nextStep:
        'Start the storage nodes that are down; old runs are removed from the manifest once those nodes have coalesced their log.',
    },
  );
}

function dropped(name: string): TidemarkError {
  return new TidemarkError('VOLUME_DROPPED', `volume '${name}' was dropped`, {
    nextStep: 'Create a volume with another name, or clone one from a remaining pin.',
  });
}
