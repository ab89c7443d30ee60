/**
 * Carries out the volumes' moves of a plan (move-plan.ts), one PG at a time in each of several volumes. Each move is a
 * membership change that the volume's writer commits and completes on its own (write/writer-manifests.ts). This module only
 * requests changes and waits, so the next plan finds whatever an interrupted caller has left.
 *
 * Invariant: a move is requested only while it still applies to the members that the primary reports, and only once.
 */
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
import type { Move, SegmentMove, VolumeCopies, VolumeMoves } from './move-facts.ts';
import { sameNodes } from '../cluster/placement.ts';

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

type MovePhase = MemberChange['phase'] | 'waiting' | 'done' | 'reverted';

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
  readonly visit: (volume: string) => MembersVisit;
  readonly clock: Clock;
  readonly timers: Timers;
  /** Returns true if the caller has gone away. It is checked between steps. */
  readonly isAbandoned: () => boolean;
  /** If present, it gets a volume's error, and the other volumes still move. */
  readonly onFailure?: (volume: string, error: TidemarkError) => void;
  readonly maxAtOnce?: number;
  /** A move that takes longer stays in the manifest for the next plan, so that it holds up no other. */
  readonly patienceMs?: number;
}

type AccessOptions = Pick<MoveOptions, 'clock' | 'timers' | 'isAbandoned'>;

/** The move of a small volume mostly waits. The storage nodes limit how many segments they copy at once. */
const MAX_VOLUMES_AT_ONCE = 32;
/** A cluster that takes longer than this for a takeover is busy, so fewer volumes are moved at once. */
const SLOW_ACCESS_MS = 750;
const SLOW_DOWN = 0.75;
/** A clone that takes longer than this to move may be waiting for an ancestor. */
const SLOW_CLONE_MS = 5_000;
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

/** Moves the segments and then the registers of each volume, in one visit. */
export async function* moveVolumes(
  options: MoveOptions,
  waves: readonly (readonly VolumeMoves[])[],
): AsyncGenerator<MoveProgress> {
  const totals = {
    doneSegments: 0,
    totalSegments: waves.flat().reduce((sum, { segments }) => sum + segments.length, 0),
  };
  const state = { totals, atOnce: 1 };
  const atOnce = (): number => state.atOnce;
  for (const wave of waves) {
    for await (const step of interleave(wave, atOnce, (one) => moveVolume(options, one, state))) {
      yield step;
      if (options.isAbandoned()) return;
    }
  }
}

/**
 * Returns the membership that the volume's primary reports, or null if the volume was dropped. It also completes a move of
 * the registers that was interrupted before the name followed.
 */
export async function readAtPrimary(
  options: MoveOptions,
  { label, registers: listed }: Pick<VolumeCopies, 'label' | 'registers'>,
): Promise<MembersReading | null> {
  const visit = options.visit(label);
  try {
    const reading = await requestUnlessDropped(options, visit, async (access) => {
      const found = await access.read();
      if (!sameNodes(found.registers.members, listed)) await access.moveRegisters(found.registers.members);
      return found;
    });
    return reading === 'dropped' ? null : reading;
  } finally {
    await visit.end();
  }
}

async function* moveVolume(
  options: MoveOptions,
  { label: volume, ancestors = [], segments, registers }: VolumeMoves,
  state: MoveState,
): AsyncGenerator<MoveProgress, void> {
  const { totals } = state;
  const { clock, maxAtOnce = MAX_VOLUMES_AT_ONCE } = options;
  if (options.isAbandoned()) return;
  const startMs = clock.now().monotonicMs;
  const visit = options.visit(volume);
  try {
    if ((await requestUnlessDropped(options, visit, (access) => access.read())) === 'dropped') return;
    const isBusy = clock.now().monotonicMs - startMs > SLOW_ACCESS_MS;
    state.atOnce = isBusy ? Math.max(1, state.atOnce * SLOW_DOWN) : Math.min(maxAtOnce, state.atOnce + 1);
    const unvisited = [...ancestors];
    for (const move of segments) {
      for await (const step of moveSegment(options, visit, move)) {
        if (step.phase === 'done') totals.doneSegments += 1;
        yield { kind: 'moving', volume, pg: move.pg, ...step, ...totals };
        if (clock.now().monotonicMs - startMs > SLOW_CLONE_MS)
          for (const ancestor of unvisited.splice(0)) await openBriefly(options, ancestor);
      }
    }
    if (registers === null) return;
    const outcome = await requestUnlessDropped(options, visit, (access) => moveRegisters(access, registers));
    if (outcome !== 'dropped') yield { kind: 'registers', volume };
  } catch (error) {
    if (options.onFailure === undefined || !isTidemarkError(error)) throw error;
    options.onFailure(volume, error);
  } finally {
    await visit.end();
  }
}

/**
 * A closed volume whose last writer died may have a branch point that its segments do not know to be durable. Those of a PG
 * that lacks its record serve no copy of it for a clone until a takeover has told them.
 */
async function openBriefly(options: MoveOptions, label: string): Promise<void> {
  const visit = options.visit(label);
  try {
    await visit.access();
  } catch (error) {
    if (!isTidemarkError(error)) throw error;
  } finally {
    await visit.end();
  }
}

async function moveRegisters(access: MembersAccess, move: Move): Promise<void> {
  const { members } = (await access.read()).registers;
  // A request for the same members completes a move that was interrupted before the name followed.
  await access.moveRegisters(membersAfter(members, move) ?? members);
}

/** Returns null if the move does not apply to these members. */
function membersAfter(members: readonly NodeId[], { from, to }: Move): readonly NodeId[] | null {
  if (!members.includes(from) || members.includes(to)) return null;
  return members.map((node) => (node === from ? to : node));
}

type MoveStep = { readonly phase: MovePhase; readonly to: NodeId | null };

async function* moveSegment(
  options: MoveOptions,
  visit: MembersVisit,
  planned: SegmentMove,
): AsyncGenerator<MoveStep> {
  const { clock, timers, patienceMs = Number.POSITIVE_INFINITY } = options;
  const untilMs = clock.now().monotonicMs + patienceMs;
  let move = planned;
  let last: MoveStep | null = null;
  let reportedMs = Number.NEGATIVE_INFINITY;
  for (;;) {
    const step = await requestUnlessDropped(options, visit, (access) => advance(access, move));
    if (step === 'dropped' || step === null) return;
    if (step.phase !== 'waiting' && move.action === 'begin') move = { ...move, action: 'finish' };
    const nowMs = clock.now().monotonicMs;
    const isNew = step.phase !== last?.phase || step.to !== last.to;
    if (isNew || nowMs - reportedMs >= REPORT_INTERVAL_MS) {
      reportedMs = nowMs;
      yield step;
    }
    last = step;
    if (step.phase === 'done' || step.phase === 'reverted' || nowMs > untilMs) return;
    if (options.isAbandoned()) throw abandoned(move.from);
    await pause(timers, POLL_PAUSE_MS);
  }
}

/** Makes the request that the move needs next, and returns its phase. Returns null if the move no longer applies. */
async function advance(access: MembersAccess, move: SegmentMove): Promise<MoveStep | null> {
  const { action, pg, from } = move;
  const { pgs, changes } = await access.read();
  const members = pgs[pg]?.members;
  if (members === undefined) return null;
  const change = changes.find((candidate) => candidate.pg === pg);
  const isOurs = change?.from.includes(from) === true && !change.to.includes(from);
  if (action === 'revert') {
    if (!isOurs || !change.to.includes(move.to))
      return members.includes(from) ? { phase: 'reverted', to: null } : null;
    // A borrowed log would be closed before it has committed the change, so the caller waits for that.
    if (change.phase !== 'ending') await access.revert(pg);
    return { phase: 'ending', to: null };
  }
  if (change !== undefined) {
    const to = change.to.find((node) => !change.from.includes(node)) ?? null;
    return isOurs ? { phase: change.phase, to } : { phase: 'waiting', to: null };
  }
  if (!members.includes(from)) return { phase: 'done', to: null };
  const proposed = action === 'begin' ? membersAfter(members, move) : null;
  if (proposed === null) return null;
  await access.propose(pg, proposed);
  return { phase: 'proposing', to: move.to };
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
