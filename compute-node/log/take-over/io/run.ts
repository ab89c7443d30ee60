/**
 * Takes a volume over, over the network: looks whether a live compute node holds it, then runs attempts of
 * the pure take-over (compute-node/log/take-over/take-over.ts), each with a fresh epoch above every one seen,
 * until one succeeds or the limit is reached.
 *
 * Heartbeats only *suggest* that a holder is gone; what decides is the epoch. A wrong guess here costs the
 * other writer its term, never data.
 */
import { TidemarkError } from '../../../../src/base/errors.ts';
import type { Crc32 } from '../../../../src/base/crc32.ts';
import type { Clock, Random, Timers } from '../../../../src/env/env.ts';
import { type Epoch, NO_EPOCH, formatEpoch } from '../../../../src/log/epoch.ts';
import type { VolumeId } from '../../../../src/log/lsn.ts';
import type { Logger } from '../../../../src/adapters/logger.ts';
import type { ClusterValue, NameValue } from '../../../../src/register/values.ts';
import { TakeOver, type TakeOverEffect, type TakeOverEvent } from '../take-over.ts';
import { type NewTerm, originManifest } from '../../../cluster/manifests.ts';
import type { VolumeLog } from '../../volume-log.ts';
import type { TakenOver } from '../taken-over.ts';
import { pause } from '../../../cluster/io/pause.ts';
import type { StorageNodeClients } from '../../../cluster/io/registers.ts';
import { TakeOverCalls } from './send-calls.ts';
import {
  HOLDER_GONE_AFTER_MS,
  VolumeHeld,
  type VolumeHolder,
  type VolumeSurvey,
  surveyVolume,
} from '../../../cluster/io/holder.ts';

/** How long storage nodes are waited for, over all attempts. */
const DEFAULT_TIMEOUT_MS = 20_000;
/** Turns of the core without an event: its retries and deadlines. */
const TICK_MS = 10;
/**
 * Whoever was faster is heard as soon as it has the volume, and is given that long, and longer each time; at
 * random, so that two of them fall out of step.
 */
const RIVAL_PAUSE_MS = 500;
const RIVAL_LOOK_MS = 20;
/** Lost races after which a candidate leaves the volume to the others. */
const MAX_LOST_RACES = 6;
/** What the storage nodes have not heard for so long has ended, where its address says so, too. */
const ENDED_AFTER_MS = 300;
/** Between two looks whether a holder has let go that was about to; and how long that may take. */
const RELEASE_LOOK_MS = 5;
const RELEASE_TIMEOUT_MS = 10_000;
/** Pause before nodes that were too few are tried anew. */
const QUORUM_PAUSE_MS = 200;
const WRITER_ID_CHARS = 16;

export interface TakeOverVolumeOptions {
  readonly name: NameValue;
  readonly cluster: ClusterValue;
  readonly clients: StorageNodeClients;
  /** Of the compute node that takes over: what it held itself is no obstacle. */
  readonly computeId: string;
  /** This one is about to let the volume go: it is waited for. */
  readonly awaits?: string;
  /** At the holder's address nobody is, or somebody else. Absent: that cannot be told. */
  readonly hasEnded?: (holder: VolumeHolder) => Promise<boolean>;
  /** A rival is at work that nobody may hear yet: it is given so long, unless this take-over was ordered. */
  readonly patienceMs?: number;
  /** Take the volume even from a live holder (failover, on somebody's word). */
  readonly force: boolean;
  /**
   * Of the term that this compute node has just ended itself, its promises given back, or of a clone that it
   * has just made: then nobody else holds the volume, and nobody is looked for at first. Whoever was faster
   * still wins by a higher epoch, or loses the term it has just begun.
   */
  readonly ownLastEpoch?: Epoch | null;
  /** Backtrack: see TakeOverOptions. */
  readonly rewindTo?: NewTerm['rewindTo'];
  readonly random: Random;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly crc32: Crc32;
  readonly logger: Logger;
  readonly timeoutMs?: number;
  /** See TakeOverOptions. */
  readonly level?: number;
  readonly keptRuns?: number;
}

type Options = TakeOverVolumeOptions & { readonly name: NameValue & { readonly volume: VolumeId } };

/**
 * Rejects VOLUME_HELD, VOLUME_DROPPED, VOLUME_NOT_FOUND, NO_QUORUM, DATA_AT_RISK, or DEPOSED (others kept
 * winning).
 */
export async function takeOverVolume(options: TakeOverVolumeOptions): Promise<TakenOver> {
  const { name, clock, random, logger, timeoutMs = DEFAULT_TIMEOUT_MS } = options;
  if (!hasVolume(options)) {
    throw new TidemarkError('VOLUME_NOT_FOUND', `volume '${name.name}' does not exist`, {
      nextStep: 'List the volumes, or create it.',
    });
  }
  const startedMs = clock.now().monotonicMs;
  const deadlineMs = startedMs + timeoutMs;
  const ownLastEpoch = options.ownLastEpoch ?? null;
  let highest = ownLastEpoch?.number ?? 1;
  let lostRaces = 0;
  let awaitedMs = 0;
  const isOrdered = options.force || options.awaits !== undefined;
  let rivalUntilMs = startedMs + (isOrdered ? 0 : (options.patienceMs ?? 0));
  for (let isFirst = true; ; isFirst = false) {
    if (!isFirst || ownLastEpoch === null) {
      const survey = await surveyVolume({ ...options, name: options.name, deadlineMs });
      const silenceMs = options.force ? 0 : await missingSilence(options, survey);
      if (silenceMs > 0 && survey.holder !== null) {
        // Heard all the time, it lives: what its address says is wrong.
        const isEnough = survey.holder.computeId === options.awaits ? RELEASE_TIMEOUT_MS : ENDED_AFTER_MS;
        if (awaitedMs > isEnough) throw new VolumeHeld(name.name, survey.holder);
        awaitedMs += silenceMs;
        await pause(options.timers, silenceMs);
        continue;
      }
      if (clock.now().monotonicMs < rivalUntilMs) {
        await pause(options.timers, RIVAL_LOOK_MS);
        continue;
      }
      highest = Math.max(highest, survey.highestEpochNumber);
    }
    const epoch: Epoch = { number: highest + 1, writerId: random.id(WRITER_ID_CHARS) };
    const end = await runAttempt(options, epoch, deadlineMs);
    if (end.kind === 'done') {
      const tookMs = Math.round(clock.now().monotonicMs - startedMs);
      logger.log('info', 'volume taken over', { volume: name.name, epoch: formatEpoch(epoch), tookMs });
      return end.takenOver;
    }
    highest = Math.max(highest, epoch.number, end.promised?.number ?? 0);
    const pauseMs = pauseBefore(end.error, random);
    if (end.error.code === 'DEPOSED') {
      // Who has not looked for a holder first may just have aimed too low.
      const hasRival = !isFirst || ownLastEpoch === null;
      if (hasRival) rivalUntilMs = clock.now().monotonicMs + RIVAL_PAUSE_MS * (1 + lostRaces + random.next());
      lostRaces += 1;
    }
    if (pauseMs === null || lostRaces > MAX_LOST_RACES || clock.now().monotonicMs + pauseMs >= deadlineMs)
      throw end.error;
    logger.log('info', 'taking over again', {
      volume: name.name,
      epoch: formatEpoch(epoch),
      error: end.error,
    });
    await pause(options.timers, pauseMs);
  }
}

/**
 * What `ownLastEpoch` is once the volume has been closed here; null: it was not open, or others have ended
 * its term.
 */
export async function epochOnceClosed(
  opening: Promise<{ readonly log: VolumeLog }> | null,
): Promise<() => Epoch | null> {
  const opened = await opening?.catch(() => null);
  if (opened == null) return () => null;
  const { log } = opened;
  let isDeposed = false;
  log.onDeposed(() => {
    isDeposed = true;
  });
  return () => (isDeposed ? null : log.epoch);
}

/** null: trying again would not help. */
function pauseBefore(error: TidemarkError, random: Random): number | null {
  if (error.code === 'DEPOSED') return 0;
  return error.code === 'NO_QUORUM' ? QUORUM_PAUSE_MS * (0.5 + random.next()) : null;
}

/**
 * How much longer the volume's holder has to be silent to count as gone. A look at its address alone would not
 * do: another process may have it by now, and the holder be reached by another way. Throws VOLUME_HELD.
 */
async function missingSilence(options: Options, { holder }: VolumeSurvey): Promise<number> {
  const { name, computeId, awaits } = options;
  if (holder === null || holder.computeId === computeId) return 0;
  if (holder.computeId === awaits) return RELEASE_LOOK_MS;
  const hasEnded = await lookAtAddress(options, holder);
  if (hasEnded === null) return RIVAL_LOOK_MS;
  if (!hasEnded) throw new VolumeHeld(name.name, holder);
  return Math.max(0, ENDED_AFTER_MS - holder.ageMs);
}

/**
 * Whether the holder has ended. null: its address has said nothing for so long that the storage nodes may have
 * missed it by now, and are the quicker way to know.
 */
function lookAtAddress({ hasEnded, timers }: Options, holder: VolumeHolder): Promise<boolean | null> {
  if (hasEnded === undefined) return Promise.resolve(false);
  return new Promise((resolve, reject) => {
    const timer = timers.after(HOLDER_GONE_AFTER_MS - holder.ageMs, () => resolve(null));
    hasEnded(holder)
      .finally(() => timer.cancel())
      .then(resolve, reject);
  });
}

function hasVolume(options: TakeOverVolumeOptions): options is Options {
  return options.name.volume !== null;
}

type AttemptEnd = Extract<TakeOverEffect, { kind: 'done' | 'failed' }>;

function runAttempt(options: Options, epoch: Epoch, deadlineMs: number): Promise<AttemptEnd> {
  const { name, cluster, clients, clock, timers, crc32 } = options;
  const core = new TakeOver({
    name,
    cluster,
    epoch,
    origin: originManifest({
      volume: name.volume,
      epoch: NO_EPOCH,
      pgPages: cluster.constants.defaultPgPages,
      members: name.registerMembers,
    }),
    rewindTo: options.rewindTo ?? null,
    crc32,
    timeoutMs: deadlineMs - clock.now().monotonicMs,
    ...(options.level === undefined ? {} : { level: options.level }),
    ...(options.keptRuns === undefined ? {} : { keptRuns: options.keptRuns }),
  });
  return new Promise((resolve, reject) => {
    const calls = new TakeOverCalls(clients, timers, (event) => step(event));
    const ticking = timers.every(TICK_MS, () => step({ kind: 'tick' }));
    const stop = () => {
      ticking.cancel();
      calls.close();
    };
    const step = (event: TakeOverEvent): void => {
      try {
        for (const effect of core.step(event, clock.now())) {
          if (effect.kind === 'call') calls.send(effect);
          else {
            stop();
            resolve(effect);
          }
        }
      } catch (error) {
        stop();
        reject(error);
      }
    };
    step({ kind: 'start' });
  });
}
