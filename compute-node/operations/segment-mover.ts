/**
 * Moves segments off a storage node, one PG at a time in each of several volumes. Each move is a membership change that
 * the volume's writer carries out and completes on its own (write/writer-manifests.ts). This module only
 * requests changes and waits, so an interrupted caller can run it again and finds the remaining work.
 *
 * Invariant: only one member of a PG is replaced at a time, and always by a node in the same zone.
 */
import { assert } from '../../src/base/assert.ts';
import { isTidemarkError, TidemarkError } from '../../src/base/errors.ts';
import { hasCodeIn, SEGMENT_MOVE_RETRIES } from '../../src/base/retry-codes.ts';
import type { Clock, Timers } from '../../src/env/env.ts';
import type { NodeId, PgIndex } from '../../src/log/lsn.ts';
import type { RegisterPlace } from '../../src/register/place.ts';
import type { PgConfig } from '../../src/register/values.ts';
import type { MemberChange } from '../log/volume-log.ts';
import { pause } from '../cluster/io/pause.ts';
import { retryUntilDeadline } from '../cluster/io/retry.ts';
import { interleave } from './interleave.ts';
import { isKeptBy, type PlannedVolume } from './move-plan.ts';

/** Reads and changes one volume's membership, locally or through its primary. */
export interface MembersAccess {
  read(): Promise<MembersReading>;
  propose(pg: PgIndex, members: readonly NodeId[]): Promise<void>;
  revert(pg: PgIndex): Promise<void>;
  /** Moves the volume's registers, and points its name at the new location. */
  moveRegisters(members: readonly NodeId[]): Promise<void>;
}

export interface MembersVisit {
  /** Gives access at the volume's current primary. Opens the volume if it has none. */
  access(): Promise<MembersAccess>;
  end(): Promise<void>;
}

export interface MembersReading {
  readonly pgs: readonly PgConfig[];
  readonly changes: readonly MemberChange[];
  readonly registers: RegisterPlace;
}

type MovePhase = MemberChange['phase'] | 'waiting' | 'done';

export type MoveProgress =
  | SegmentProgress
  /** The manifest and retention registers of a volume have moved. */
  | { readonly kind: 'registers'; readonly volume: string };

interface SegmentProgress {
  readonly kind: 'moving';
  readonly volume: string;
  readonly pg: PgIndex;
  readonly phase: MovePhase;
  /** The node that receives the segment, or null until one is chosen. */
  readonly to: NodeId | null;
  readonly doneSegments: number;
  readonly totalSegments: number;
}

export interface MoveOptions {
  readonly leaving: NodeId;
  readonly visit: (volume: string) => MembersVisit;
  /** Chooses the replacement for `leaving` among these members. Rejects with NO_PLACE. */
  readonly choose: (members: readonly NodeId[]) => Promise<NodeId>;
  readonly clock: Clock;
  readonly timers: Timers;
  /** Returns true if the caller has gone away. It is checked between steps. */
  readonly isAbandoned: () => boolean;
}

type AccessOptions = Pick<MoveOptions, 'clock' | 'timers' | 'isAbandoned'>;

/** The move of a small volume mostly waits. The storage nodes limit how many segments they copy at once. */
const MAX_VOLUMES_AT_ONCE = 32;
/** A cluster that takes longer than this for a takeover is busy, so fewer volumes are moved at once. */
const SLOW_ACCESS_MS = 750;
const SLOW_DOWN = 0.75;
const POLL_PAUSE_MS = 100;
/** Progress is reported at least this often, so that the client knows that the move is still running. */
const REPORT_INTERVAL_MS = 1_000;
/** How long to retry while a volume has no responsive writer, as during a failover. */
const ACCESS_TIMEOUT_MS = 60_000;

/** What the concurrent moves share. */
interface MoveState {
  readonly totals: { doneSegments: number; totalSegments: number };
  atOnce: number;
}

/** Moves the segments and then the registers of each volume, in one visit. `groups` is a result of `planMoves`. */
export async function* moveVolumes(
  options: MoveOptions,
  groups: readonly (readonly PlannedVolume[])[],
): AsyncGenerator<MoveProgress> {
  const totals = {
    doneSegments: 0,
    totalSegments: groups.flat().reduce((sum, { segments }) => sum + segments, 0),
  };
  const state = { totals, atOnce: 1 };
  const atOnce = (): number => state.atOnce;
  for (const group of groups) {
    for await (const step of interleave(group, atOnce, (one) => moveVolume(options, one, state))) {
      yield step;
      if (options.isAbandoned()) return;
    }
  }
}

async function* moveVolume(
  options: MoveOptions,
  { label: volume, segments, hasRegisters }: PlannedVolume,
  state: MoveState,
): AsyncGenerator<MoveProgress, void> {
  const { totals } = state;
  const startMs = options.clock.now().monotonicMs;
  const visit = options.visit(volume);
  try {
    const pgs = (await read(options, visit)).pgs.filter((config) => isKeptBy(config, options.leaving));
    const isBusy = options.clock.now().monotonicMs - startMs > SLOW_ACCESS_MS;
    state.atOnce = isBusy
      ? Math.max(1, state.atOnce * SLOW_DOWN)
      : Math.min(MAX_VOLUMES_AT_ONCE, state.atOnce + 1);
    totals.totalSegments += pgs.length - segments;
    for (const { pg } of pgs) {
      for await (const step of moveSegment(options, visit, pg)) {
        if (step.phase === 'done') totals.doneSegments += 1;
        yield { kind: 'moving', volume, pg, ...step, ...totals };
      }
    }
    const hasMoved = await requestUnlessDropped(options, visit, (access) =>
      moveRegisters(options, access, hasRegisters),
    );
    if (hasMoved === true) yield { kind: 'registers', volume };
  } finally {
    await visit.end();
  }
}

/** Returns false if nothing had to move. `isListed` means that the volume's name still led to `leaving`. */
async function moveRegisters(
  { leaving, choose }: MoveOptions,
  access: MembersAccess,
  isListed: boolean,
): Promise<boolean> {
  const { members } = (await access.read()).registers;
  const isMember = members.includes(leaving);
  if (!isMember && !isListed) return false;
  // A request for the same members completes a move that was interrupted before the name followed.
  const taker = isMember ? await choose(members) : leaving;
  await access.moveRegisters(members.map((node) => (node === leaving ? taker : node)));
  return true;
}

/** Reverts every pending change that moves a segment off `leaving`, and returns their number. */
export async function revertMoves(
  options: Omit<MoveOptions, 'choose'>,
  volumes: readonly string[],
): Promise<number> {
  const { leaving } = options;
  let reverted = 0;
  for (const volume of volumes) {
    const visit = options.visit(volume);
    try {
      for (const change of (await read(options, visit)).changes) {
        if (change.to.includes(leaving) || !change.from.includes(leaving)) continue;
        const outcome = await requestUnlessDropped(options, visit, (access) => access.revert(change.pg));
        if (outcome !== 'dropped') reverted += 1;
        // A borrowed log would be closed before it has committed the change.
        await requestUnlessDropped(options, visit, (access) => requireEnded(access, change.pg));
      }
    } finally {
      await visit.end();
    }
  }
  return reverted;
}

async function requireEnded(access: MembersAccess, pg: PgIndex): Promise<void> {
  if ((await access.read()).changes.some((change) => change.pg === pg && change.phase === 'ending'))
    throw new TidemarkError('CHANGE_UNDER_WAY', `the reverted membership of PG ${pg} is not committed yet`);
}

type MoveStep = { readonly phase: MovePhase; readonly to: NodeId | null };

async function* moveSegment(
  options: MoveOptions,
  visit: MembersVisit,
  pg: PgIndex,
): AsyncGenerator<MoveStep> {
  const { leaving, clock, timers } = options;
  let last: MoveStep | null = null;
  let reportedMs = Number.NEGATIVE_INFINITY;
  for (;;) {
    const step = await requestUnlessDropped(options, visit, (access) => advance(options, access, pg));
    if (step === 'dropped') return;
    const nowMs = clock.now().monotonicMs;
    const isNew = step.phase !== last?.phase || step.to !== last.to;
    if (isNew || nowMs - reportedMs >= REPORT_INTERVAL_MS) {
      reportedMs = nowMs;
      yield step;
    }
    last = step;
    if (step.phase === 'done') return;
    if (options.isAbandoned()) throw abandoned(leaving);
    await pause(timers, POLL_PAUSE_MS);
  }
}

/** Proposes the membership change if it is needed and no other is pending. Returns the current phase. */
async function advance(options: MoveOptions, access: MembersAccess, pg: PgIndex): Promise<MoveStep> {
  const { leaving } = options;
  const { pgs, changes } = await access.read();
  const config = pgs[pg];
  assert(config !== undefined, `PG ${pg} no longer exists`);
  const change = changes.find((candidate) => candidate.pg === pg);
  if (change !== undefined) {
    const isOurs = change.from.includes(leaving) && !change.to.includes(leaving);
    const to = change.to.find((node) => !change.from.includes(node)) ?? null;
    return isOurs ? { phase: change.phase, to } : { phase: 'waiting', to: null };
  }
  if (!config.members.includes(leaving)) return { phase: 'done', to: null };
  const taker = await options.choose(config.members);
  await access.propose(
    pg,
    config.members.map((node) => (node === leaving ? taker : node)),
  );
  return { phase: 'proposing', to: taker };
}

/** Reads a volume's membership. A volume that was dropped in the meantime has nothing to move. */
async function read(
  options: AccessOptions,
  visit: MembersVisit,
): Promise<Pick<MembersReading, 'pgs' | 'changes'>> {
  const reading = await requestUnlessDropped(options, visit, (access) => access.read());
  return reading === 'dropped' ? { pgs: [], changes: [] } : reading;
}

/** Like `request`, but returns 'dropped' if the volume no longer exists. */
async function requestUnlessDropped<T>(
  options: AccessOptions,
  visit: MembersVisit,
  call: (access: MembersAccess) => Promise<T>,
): Promise<T | 'dropped'> {
  try {
    return await request(options, visit, call);
  } catch (error) {
    const isGone = isTidemarkError(error, 'VOLUME_NOT_FOUND') || isTidemarkError(error, 'VOLUME_DROPPED');
    if (!isGone) throw error;
    return 'dropped';
  }
}

/** Runs `call` against the volume's current primary, and retries transient errors such as a failover. */
async function request<T>(
  options: AccessOptions,
  visit: MembersVisit,
  call: (access: MembersAccess) => Promise<T>,
): Promise<T> {
  const shouldRetry = (error: unknown): boolean =>
    hasCodeIn(error, SEGMENT_MOVE_RETRIES) && !options.isAbandoned();
  const policy = { timeoutMs: ACCESS_TIMEOUT_MS, pauseMs: 5 * POLL_PAUSE_MS, shouldRetry };
  return retryUntilDeadline(options, policy, async () => call(await visit.access()));
}

function abandoned(leaving: NodeId): TidemarkError {
  return new TidemarkError('INTERRUPTED', `the request to move segments off ${leaving} was abandoned`);
}
