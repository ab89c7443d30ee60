/**
 * A backtrack makes a volume continue in place from an older point. The primary drains its writer and does a
 * normal takeover, which closes the head run and opens a new run whose parent is the target. The undone
 * history stays in the tree of runs, so another backtrack can return to it.
 *
 * Invariants
 * 1. The target is pinned from before the takeover until the new run is installed. Otherwise any node could
 *    raise the GC horizon past it meanwhile, and storage nodes that do not yet know that the head descends
 *    from the target would collect its history.
 * 2. The undo bookmark is the end of the previous state, even if the request is retried after a lost
 *    response.
 * 3. No SQLite connection or cached page survives a backtrack, because the engine is replaced.
 * 4. Only the run in which the volume was found writable is undone. After another takeover, the checks run again.
 * 5. A backtrack with `once` is noted before it begins, so that its repetition finds it wherever it was interrupted.
 */
import { badRequest, isTidemarkError, TidemarkError } from '../../src/base/errors.ts';
import { KIB } from '../../src/base/limits.ts';
import type { Lsn } from '../../src/log/lsn.ts';
import { isSealed } from '../../src/log/run.ts';
import { encodeManifest } from '../../src/register/manifest-codec.ts';
import { DEFAULT_MODE, requireWritable } from '../../src/register/mode.ts';
import type { ManifestValue } from '../../src/register/values.ts';
import { leftBehind } from '../../src/timeline/ancestry.ts';
import { formatPointInTime, type PointInTime, parsePointInTime } from '../../src/timeline/point-in-time.ts';
import { headRun } from '../../src/timeline/visibility.ts';
import { atPrimary } from '../cluster/io/at-primary.ts';
import type { NamedVolume } from '../cluster/io/directory.ts';
import { KeyedMutex } from '../cluster/io/keyed-mutex.ts';
import { VolumeHeld, type VolumePrimary } from '../cluster/io/primary-survey.ts';
import { readManifest } from '../cluster/io/volume-registers.ts';
import type { Backtracked, BacktrackOptions } from './api.ts';
import type { ComputeContext } from './context.ts';
import { beforeSwitch } from './name-history.ts';
import { backtrackPin, replaceBacktrackPin, unpin } from './pins/pins.ts';
import type { PointInTimeResolver } from './point-in-time-resolver.ts';
import { rewind } from './rewind.ts';
import { lookUpAgain, requireSameTenant } from './same-tenant.ts';

const ATTEMPT_CHARS = 16;
/** This size allows a few thousand backtracks within the window. */
const MAX_MANIFEST_BYTES = 512 * KIB;

/** What a volume's mode records of its last backtrack, if that had the option `once`. */
interface BacktrackNote {
  readonly once: string;
  readonly to: string;
  readonly lsn: Lsn;
  /** The first LSN of the run that was the head before. */
  readonly headLsn: Lsn;
  /** Absent until the backtrack is known to have happened. */
  readonly undo?: string;
  readonly atMicros: number;
}

export class Backtracks {
  readonly #context: ComputeContext;
  readonly #resolver: PointInTimeResolver;
  readonly #rewind: typeof rewind;
  /** A volume has one pin for backtracks, so they run one at a time from the pin to the unpin. */
  readonly #mutex = new KeyedMutex();
  /** The unpins of finished backtracks, by volume. They run without delaying the response. */
  readonly #unpinning = new Map<string, Promise<void>>();

  constructor(context: ComputeContext, resolver: PointInTimeResolver, rewindVolume: typeof rewind = rewind) {
    this.#rewind = rewindVolume;
    this.#context = context;
    this.#resolver = resolver;
  }

  async backtrack(name: string, to: PointInTime, options: BacktrackOptions = {}): Promise<Backtracked> {
    const { volumes } = this.#context;
    if (options.once !== undefined)
      this.#context.directory.level.requireNewFormats('a backtrack of many volumes');
    const first = await volumes.lookup(name);
    const here = async (): Promise<Backtracked> => {
      await volumes.get(name);
      return this.#mutex.take(name, () =>
        options.undo === true ? this.#undo(first, options) : this.#backtrack(first, to, options),
      );
    };
    return atPrimary(this.#context, here, (primary) => this.#forward(primary, first, to, options));
  }

  /** Resolves when all backtracks and unpins on this node have finished. */
  async stop(): Promise<void> {
    await this.#mutex.settled();
    await Promise.all(this.#unpinning.values());
  }

  async #forward(
    primary: VolumePrimary,
    first: NamedVolume,
    to: PointInTime,
    options: BacktrackOptions,
  ): Promise<Backtracked> {
    await lookUpAgain(this.#context.directory, first);
    return this.#context.primaries.backtrack(primary, first.name, to, options);
  }

  /** The undo is a backtrack with a key of its own, so it can be repeated too. */
  async #undo(
    first: NamedVolume,
    { undo: _, once = '', ...options }: BacktrackOptions,
  ): Promise<Backtracked> {
    const { name } = first;
    const { directory, readMode } = this.#context;
    const named = await lookUpAgain(directory, first);
    const last = (await readMode?.(named.volume))?.features.backtrack as BacktrackNote | undefined;
    const undoKey = `undo of ${once}`;
    let before = last?.once === undoKey ? last.to : null;
    if (last?.once === once)
      before = last.undo ?? undoOfInterrupted(name, last, await readManifest(directory.registers, named));
    if (before === null) {
      throw badRequest(`the last backtrack of volume '${name}' was not that of a pattern to ${once}`, {
        nextStep: `To undo an earlier backtrack, give the LSN that it printed: \`tidemark backtrack ${name} --to lsn:N\`.`,
      });
    }
    return this.#backtrack(first, parsePointInTime(before), { ...options, once: undoKey });
  }

  async #backtrack(first: NamedVolume, to: PointInTime, options: BacktrackOptions): Promise<Backtracked> {
    const { name } = first;
    await this.#unpinning.get(name);
    const { clock, directory, logger, random } = this.#context;
    const { registers } = directory;
    const resolved = await this.#resolver.resolveKept(name, to);
    const { named, manifest, point, committedAtMicros } = resolved;
    // The strict form says why a point in a keeper cannot be the target.
    if (resolved.name !== name) await this.#resolver.resolve(name, to);
    if (resolved.isEarlier) throw beforeSwitch(name, to);
    requireSameTenant(first, named);
    checkManifestSize(name, manifest);
    const mode = await this.#context.readMode?.(named.volume);
    if (mode !== undefined) requireWritable(name, mode, 'be backtracked');
    const last = mode?.features.backtrack as BacktrackNote | undefined;
    // A relative time has moved on since the first request, which it then still precedes.
    const isSameAim = last?.lsn === point.lsn || (to.kind === 'time' && to.micros < (last?.atMicros ?? 0));
    if (last !== undefined && last.once === options.once && isSameAim && !options.again) {
      const undo = last.undo ?? undoOfInterrupted(name, last, manifest);
      const repeats = { to: last.to, atMicros: last.atMicros };
      if (undo !== null) return { name, to: { name, point, committedAtMicros }, undo, repeats };
    }
    if (options.force !== true && mode?.manager != null)
      await (await this.#context.volumes.get(name)).gate?.checkBacktrack?.(point.lsn);
    const pin = { name: backtrackPin(random.id(ATTEMPT_CHARS)), point };
    await replaceBacktrackPin(registers, named, manifest, pin);
    const { once } = options;
    const aim = { to: formatPointInTime(to), lsn: point.lsn, headLsn: headRun(manifest.runs).firstLsn };
    const note = once === undefined ? undefined : { once, ...aim, atMicros: clock.now().wallMicros };
    let leftAtLsn: Lsn;
    try {
      if (note !== undefined) await this.#note(named, note);
      const reason = backtracked(name, to);
      ({ leftAtLsn } = await this.#rewind(this.#context, named, point, reason));
    } catch (error) {
      // Another node took the volume while it was closed here. That node backtracks to the same LSN.
      if (!(error instanceof VolumeHeld)) throw error;
      return await this.#forward(error.primary, first, { kind: 'lsn', lsn: point.lsn }, options);
    } finally {
      const unpinning = this.#unpin(named, pin.name).finally(() => this.#unpinning.delete(name));
      this.#unpinning.set(name, unpinning);
    }
    logger.log('info', 'backtracked a volume', { name, to: point.lsn, from: leftAtLsn });
    const undo = formatPointInTime({ kind: 'lsn', lsn: leftAtLsn });
    if (note !== undefined || last !== undefined) {
      // The backtrack has happened, and the runs show that to a repetition.
      await this.#note(named, note && { ...note, undo }).catch((error: unknown) => {
        if (!isTidemarkError(error)) throw error;
        logger.log('warn', 'could not note the end of a backtrack', { name, error });
      });
    }
    return { name, to: { name, point, committedAtMicros }, undo };
  }

  async #note({ name, volume }: NamedVolume, backtrack: BacktrackNote | undefined): Promise<void> {
    const { directory, volumes } = this.#context;
    await directory.settings.annotate(volume, () => ({ backtrack }));
    // The primary's next change of the mode would otherwise drop the note.
    const opened = await volumes.current(name, volume);
    const mode = opened?.mode ?? DEFAULT_MODE;
    if (opened !== null) opened.mode = { ...mode, features: { ...mode.features, backtrack } };
  }

  async #unpin(named: NamedVolume, pin: string): Promise<void> {
    const { directory, logger } = this.#context;
    await unpin(directory.registers, named, pin).catch((error: unknown) => {
      if (!isTidemarkError(error)) throw error;
      logger.log('warn', 'could not release the pin of a backtrack; it remains until the next backtrack', {
        name: named.name,
        error,
      });
    });
  }
}

/** Returns the undo bookmark of a backtrack whose end was not noted, or null if it has not happened. */
function undoOfInterrupted(
  name: string,
  note: BacktrackNote,
  { runs, volume }: ManifestValue,
): string | null {
  const index = runs.findIndex(({ firstLsn, parent }) => firstLsn > note.headLsn && parent?.lsn === note.lsn);
  if (index >= 0)
    return formatPointInTime({ kind: 'lsn', lsn: leftBehind(runs.slice(0, index + 1), volume) });
  // Sealing merges runs, which can erase the trace.
  if (!runs.some((run) => isSealed(run) && (run.lastLsn ?? 0) > note.headLsn)) return null;
  throw new TidemarkError('OUTCOME_UNKNOWN', `an interrupted command may have backtracked volume '${name}'`, {
    nextStep: `Check its data. To discard all its writes since ${note.to}, run \`tidemark backtrack ${name} --to ${note.to}\`.`,
  });
}

/**
 * Throws TOO_LARGE if the manifest is too big. Undone history keeps runs from being merged
 * (src/timeline/sealed-runs.ts), and space must remain for openings, which must never be refused.
 */
function checkManifestSize(name: string, manifest: ManifestValue): void {
  if (encodeManifest(manifest).length <= MAX_MANIFEST_BYTES) return;
  throw new TidemarkError('TOO_LARGE', `volume '${name}' has reached its limit of retained backtracks`, {
    nextStep: `Shorten its history window (\`tidemark window ${name} 1h\`) and reopen it later, or clone the point in time instead.`,
  });
}

function backtracked(name: string, to: PointInTime): TidemarkError {
  return new TidemarkError('BACKTRACKED', `volume '${name}' was backtracked to ${formatPointInTime(to)}`, {
    nextStep: 'Retry; the next statement sees the volume as of that point in time.',
  });
}
