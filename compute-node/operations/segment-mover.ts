/**
 * Moves segments off a storage node, one PG at a time for every volume. Each move is a membership change that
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

/** Reads and changes one volume's membership, locally or through its primary. */
export interface MembersAccess {
  read(): Promise<MembersReading>;
  propose(pg: PgIndex, members: readonly NodeId[]): Promise<void>;
  revert(pg: PgIndex): Promise<void>;
  /** Moves the volume's registers, and points its name at the new location. */
  moveRegisters(members: readonly NodeId[]): Promise<void>;
}

export interface MembersReading {
  readonly pgs: readonly PgConfig[];
  readonly changes: readonly MemberChange[];
  readonly registers: RegisterPlace;
}

type MovePhase = MemberChange['phase'] | 'waiting' | 'done';

export interface MoveProgress {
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
  readonly volumes: readonly string[];
  /** Gives access to a volume's membership. Opens the volume if it has no primary. */
  readonly access: (volume: string) => Promise<MembersAccess>;
  /** Chooses the replacement for `leaving` among these members. Rejects with NO_PLACE. */
  readonly choose: (members: readonly NodeId[]) => Promise<NodeId>;
  readonly clock: Clock;
  readonly timers: Timers;
  /** Returns true if the caller has gone away. It is checked between steps. */
  readonly isAbandoned: () => boolean;
}

type AccessOptions = Pick<MoveOptions, 'access' | 'clock' | 'timers' | 'isAbandoned'>;

const POLL_PAUSE_MS = 100;
/** Progress is reported at least this often, so that the client knows that the move is still running. */
const REPORT_INTERVAL_MS = 1_000;
/** How long to retry while a volume has no responsive writer, as during a failover. */
const ACCESS_TIMEOUT_MS = 60_000;

interface VolumePg {
  readonly volume: string;
  readonly pg: PgIndex;
}

export async function* moveSegments(options: MoveOptions): AsyncGenerator<MoveProgress> {
  const pieces: VolumePg[] = [];
  for (const volume of options.volumes) {
    const { pgs } = await read(options, volume);
    for (const config of pgs) {
      if (isKeptBy(config, options.leaving)) pieces.push({ volume, pg: config.pg });
    }
  }
  for (const [done, piece] of pieces.entries()) {
    const totals = { doneSegments: done, totalSegments: pieces.length };
    for await (const { phase, to } of movePiece(options, piece)) {
      const finished = phase === 'done' ? done + 1 : done;
      yield { ...piece, phase, to, ...totals, doneSegments: finished };
      if (options.isAbandoned()) return;
    }
  }
}

/** Moves the registers of every volume that has a copy on `leaving`. Yields each volume once it is moved. */
export async function* moveRegistersOff(
  options: AccessOptions & Pick<MoveOptions, 'volumes' | 'leaving' | 'choose'>,
): AsyncGenerator<string> {
  const { leaving } = options;
  for (const volume of options.volumes) {
    const hasMoved = await requestUnlessDropped(options, volume, async (access) => {
      const { members } = (await access.read()).registers;
      if (!members.includes(leaving)) return false;
      const taker = await options.choose(members);
      await access.moveRegisters(members.map((node) => (node === leaving ? taker : node)));
      return true;
    });
    if (hasMoved === true) yield volume;
    if (options.isAbandoned()) return;
  }
}

/** Reverts every pending change that moves a segment off `leaving`, and returns their number. */
export async function revertMoves(
  options: AccessOptions & Pick<MoveOptions, 'volumes'>,
  leaving: NodeId,
): Promise<number> {
  let reverted = 0;
  for (const volume of options.volumes) {
    const { changes } = await read(options, volume);
    for (const change of changes) {
      if (change.to.includes(leaving) || !change.from.includes(leaving)) continue;
      const outcome = await requestUnlessDropped(options, volume, (access) => access.revert(change.pg));
      if (outcome !== 'dropped') reverted += 1;
    }
  }
  return reverted;
}

type MoveStep = { readonly phase: MovePhase; readonly to: NodeId | null };

async function* movePiece(options: MoveOptions, { volume, pg }: VolumePg): AsyncGenerator<MoveStep> {
  const { leaving, clock, timers } = options;
  let last: MoveStep | null = null;
  let reportedMs = Number.NEGATIVE_INFINITY;
  for (;;) {
    const step = await requestUnlessDropped(options, volume, (access) => advance(options, access, pg));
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

function isKeptBy({ members, proposed }: PgConfig, node: NodeId): boolean {
  return members.includes(node) || proposed?.includes(node) === true;
}

/** Reads a volume's membership. A volume that was dropped in the meantime has nothing to move. */
async function read(
  options: AccessOptions,
  volume: string,
): Promise<Pick<MembersReading, 'pgs' | 'changes'>> {
  const reading = await requestUnlessDropped(options, volume, (access) => access.read());
  return reading === 'dropped' ? { pgs: [], changes: [] } : reading;
}

/** Like `request`, but returns 'dropped' if the volume no longer exists. */
async function requestUnlessDropped<T>(
  options: AccessOptions,
  volume: string,
  call: (access: MembersAccess) => Promise<T>,
): Promise<T | 'dropped'> {
  try {
    return await request(options, volume, call);
  } catch (error) {
    const isGone = isTidemarkError(error, 'VOLUME_NOT_FOUND') || isTidemarkError(error, 'VOLUME_DROPPED');
    if (!isGone) throw error;
    return 'dropped';
  }
}

/** Runs `call` against the volume's current primary, and retries transient errors such as a failover. */
async function request<T>(
  options: AccessOptions,
  volume: string,
  call: (access: MembersAccess) => Promise<T>,
): Promise<T> {
  const shouldRetry = (error: unknown): boolean =>
    hasCodeIn(error, SEGMENT_MOVE_RETRIES) && !options.isAbandoned();
  const policy = { timeoutMs: ACCESS_TIMEOUT_MS, pauseMs: 5 * POLL_PAUSE_MS, shouldRetry };
  return retryUntilDeadline(options, policy, async () => call(await options.access(volume)));
}

function abandoned(leaving: NodeId): TidemarkError {
  return new TidemarkError('INTERRUPTED', `the request to move segments off ${leaving} was abandoned`);
}
