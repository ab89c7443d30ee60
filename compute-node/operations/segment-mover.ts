/**
 * Carries out the volumes' moves of a plan (move-plan.ts), in several volumes at once. Each move is a
 * membership change that the volume's writer commits and completes on its own (write/writer-manifests.ts). This module only
 * requests changes and waits, so the next plan finds whatever an interrupted caller has left.
 *
 * Invariant: a move is requested only while it still applies to the members that the primary reports, and only once.
 */
import { isTidemarkError, TidemarkError } from '../../src/base/errors.ts';
import { MIB } from '../../src/base/limits.ts';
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
/** A clone that takes longer than this to move may be waiting for an ancestor, so it gives up its slot. */
const SLOW_CLONE_MS = 5_000;
/** The small PGs of a volume move together, up to these limits. Each move mostly waits, too. */
const PGS_AT_ONCE = { count: 32, bytes: 64 * MIB };
const POLL_PAUSE_MS = 100;
/** Progress is reported at least this often, so that the client knows that the move is still running. */
const REPORT_INTERVAL_MS = 1_000;
/** How long to retry while a volume has no responsive writer, as during a failover. */
const ACCESS_TIMEOUT_MS = 60_000;

/** What the concurrent moves share. */
interface MoveState {
  readonly totals: { doneSegments: number; totalSegments: number };
  atOnce: number;
  /** The volumes whose moves are running, and those of them that hold one of the `atOnce` slots. */
  readonly running: Set<VolumeMoves>;
  readonly holding: Set<VolumeMoves>;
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
  const state: MoveState = { totals, atOnce: 1, running: new Set(), holding: new Set() };
  const waveOf = new Map(waves.flatMap((wave) => wave.map((volume) => [volume, wave] as const)));
  const mayStart = (next: VolumeMoves): boolean =>
    state.running.size < MAX_VOLUMES_AT_ONCE &&
    state.holding.size < state.atOnce &&
    [...state.holding].every((volume) => waveOf.get(volume) === waveOf.get(next));
  for await (const step of interleave(waves.flat(), mayStart, (one) => moveVolume(options, one, state))) {
    yield step;
    if (options.isAbandoned()) return;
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
  moves: VolumeMoves,
  state: MoveState,
): AsyncGenerator<MoveProgress, void> {
  const { label: volume, ancestors = [], segments, registers } = moves;
  const { totals } = state;
  const { clock, maxAtOnce = MAX_VOLUMES_AT_ONCE } = options;
  if (options.isAbandoned()) return;
  const startMs = clock.now().monotonicMs;
  const visit = options.visit(volume);
  state.running.add(moves);
  state.holding.add(moves);
  try {
    if ((await requestUnlessDropped(options, visit, (access) => access.read())) === 'dropped') return;
    const isBusy = clock.now().monotonicMs - startMs > SLOW_ACCESS_MS;
    state.atOnce = isBusy ? Math.max(1, state.atOnce * SLOW_DOWN) : Math.min(maxAtOnce, state.atOnce + 1);
    const unvisited = [...ancestors];
    let unfinished = segments.length;
    for await (const step of moveSegments(options, visit, segments)) {
      if (step.phase === 'done') totals.doneSegments += 1;
      if (step.phase === 'done' || step.phase === 'reverted') unfinished -= 1;
      if (clock.now().monotonicMs - startMs > SLOW_CLONE_MS) {
        if (ancestors.length > 0) state.holding.delete(moves);
        for (const ancestor of unvisited.splice(0)) await openBriefly(options, ancestor);
      }
      yield { kind: 'moving', volume, ...step, ...totals };
    }
    // The registers would follow a segment to a node that may have been given up.
    if (registers === null || unfinished > 0) return;
    const outcome = await requestUnlessDropped(options, visit, (access) => moveRegisters(access, registers));
    if (outcome !== 'dropped') yield { kind: 'registers', volume };
  } catch (error) {
    if (options.onFailure === undefined || !isTidemarkError(error)) throw error;
    options.onFailure(volume, error);
  } finally {
    await visit.end();
    state.running.delete(moves);
    state.holding.delete(moves);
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

interface RunningMove {
  move: SegmentMove;
  readonly untilMs: number;
  last: MoveStep | null;
  reportedMs: number;
}

async function* moveSegments(
  options: MoveOptions,
  visit: MembersVisit,
  moves: readonly SegmentMove[],
): AsyncGenerator<MoveStep & { readonly pg: PgIndex }> {
  const { clock, timers, patienceMs = Number.POSITIVE_INFINITY } = options;
  const waiting = [...moves];
  const running = new Set<RunningMove>();
  while (waiting.length + running.size > 0) {
    const untilMs = clock.now().monotonicMs + patienceMs;
    for (const move of waiting.splice(0, countThatFit(waiting, running)))
      running.add({ move, untilMs, last: null, reportedMs: Number.NEGATIVE_INFINITY });
    const steps = await requestUnlessDropped(options, visit, (access) => advanceAll(access, running));
    if (steps === 'dropped') return;
    const nowMs = clock.now().monotonicMs;
    for (const [one, step] of steps) {
      if (step === null || step.phase === 'done' || step.phase === 'reverted' || nowMs > one.untilMs)
        running.delete(one);
      if (step === null) continue;
      if (step.phase !== 'waiting' && one.move.action === 'begin')
        one.move = { ...one.move, action: 'finish' };
      const isNew = step.phase !== one.last?.phase || step.to !== one.last.to;
      one.last = step;
      if (!isNew && nowMs - one.reportedMs < REPORT_INTERVAL_MS) continue;
      one.reportedMs = nowMs;
      yield { ...step, pg: one.move.pg };
    }
    if (running.size === 0) continue;
    if (options.isAbandoned()) throw abandoned((moves[0] as SegmentMove).from);
    await pause(timers, POLL_PAUSE_MS);
  }
}

/** Returns how many of the waiting moves may begin. A large PG moves alone. */
function countThatFit(waiting: readonly SegmentMove[], running: ReadonlySet<RunningMove>): number {
  let bytes = [...running].reduce((sum, { move }) => sum + move.bytes, 0);
  let count = 0;
  for (const move of waiting.slice(0, PGS_AT_ONCE.count - running.size)) {
    bytes += move.bytes;
    if (bytes > PGS_AT_ONCE.bytes && running.size + count > 0) break;
    count += 1;
  }
  return count;
}

async function advanceAll(
  access: MembersAccess,
  running: ReadonlySet<RunningMove>,
): Promise<ReadonlyMap<RunningMove, MoveStep | null>> {
  const reading = await access.read();
  const steps = new Map<RunningMove, MoveStep | null>();
  for (const one of running) steps.set(one, await advance(access, reading, one.move));
  return steps;
}

/** Makes the request that the move needs next, and returns its phase. Returns null if the move no longer applies. */
async function advance(
  access: MembersAccess,
  { pgs, changes }: MembersReading,
  move: SegmentMove,
): Promise<MoveStep | null> {
  const { action, pg, from } = move;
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
