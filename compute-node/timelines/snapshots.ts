/**
 * A snapshot is a named read point that is kept until it is dropped. It consists only of a pin in the
 * volume's retention register.
 */
import { orElse, TidemarkError } from '../../src/base/errors.ts';
import { VOLUME_NAME_PATTERN } from '../../src/base/limits.ts';
import { type PointInTime, parsePointInTime } from '../../src/timeline/point-in-time.ts';
import { SNAPSHOT_PIN_PREFIX } from '../../src/timeline/resolve-point-in-time.ts';
import type { NamedVolume } from '../cluster/io/directory.ts';
import { readRetention } from '../cluster/io/volume-registers.ts';
import type { Snapshot } from './api.ts';
import type { ComputeContext } from './context.ts';
import { confirmChange } from './despite-reset.ts';
import { earlierSnapshots } from './history-expiry/earlier-volumes.ts';
import { keptSnapshots } from './keepers.ts';
import { changeRetention, droppedMeanwhile, type Pin, samePoint, withPin } from './pins/pins.ts';
import { type PointInTimeResolver, type ResolvedPoint, strongIfNow } from './point-in-time-resolver.ts';

/** The number of timestamps that a listing looks up concurrently. */
const LIST_CONCURRENCY = 8;

export class Snapshots {
  readonly #context: ComputeContext;
  readonly #resolver: PointInTimeResolver;
  readonly #onReleased: (named: NamedVolume) => void;

  /** `onReleased` is called when some of a volume's history may have become collectable. */
  constructor(
    context: ComputeContext,
    resolver: PointInTimeResolver,
    onReleased: (named: NamedVolume) => void,
  ) {
    this.#onReleased = onReleased;
    this.#context = context;
    this.#resolver = resolver;
  }

  async create(volume: string, snapshot: string, pointInTime: PointInTime | null): Promise<Snapshot> {
    checkSnapshotName(snapshot);
    const { registers } = this.#context.directory;
    const current = await this.#context.volumes.lookup(volume);
    const known = await readRetention(registers, current);
    const pinName = SNAPSHOT_PIN_PREFIX + snapshot;
    const taken = [...known.pins, ...(await earlierSnapshots(this.#context, current))];
    if (taken.some(({ name }) => name === pinName)) throw exists(volume, snapshot);
    const resolved = await this.#resolver.resolve(volume, pointInTime, strongIfNow(pointInTime));
    const { named, manifest, point } = resolved;
    if ((await keptSnapshots(this.#context, named)).some(({ name }) => name === snapshot))
      throw exists(volume, snapshot);
    await this.#resolver.announce(resolved);
    const pin: Pin = { name: pinName, point };
    const { pins } = await changeRetention(registers, named, (value) =>
      withPin(named, manifest.runs, value, pin),
    );
    const kept = pins.findLast(({ name }) => name === pin.name);
    if (kept === undefined || !samePoint(kept.point, point)) throw exists(volume, snapshot);
    await confirmChange(this.#context, named);
    return described(volume, snapshot, resolved);
  }

  async drop(volume: string, snapshot: string): Promise<Snapshot> {
    const resolved = await this.#resolver.resolveKept(volume, { kind: 'snapshot', name: snapshot });
    await changeRetention(this.#context.directory.registers, resolved.named, (current) => {
      const pins = current.pins.filter(
        ({ name, point }) => name !== SNAPSHOT_PIN_PREFIX + snapshot || !samePoint(point, resolved.point),
      );
      return pins.length === current.pins.length ? null : { ...current, pins };
    });
    await confirmChange(this.#context, resolved.named);
    this.#onReleased(resolved.named);
    return described(volume, snapshot, resolved);
  }

  /** Returns the snapshots in LSN order. */
  async list(volume: string): Promise<readonly Snapshot[]> {
    const named = await this.#context.volumes.lookup(volume);
    const { pins, dropped } = await readRetention(this.#context.directory.registers, named);
    if (dropped) throw droppedMeanwhile(named);
    const all = [...pins, ...(await earlierSnapshots(this.#context, named))];
    const names = [...new Set(all.map(({ name }) => name))].flatMap((name) =>
      name.startsWith(SNAPSHOT_PIN_PREFIX) ? [name.slice(SNAPSHOT_PIN_PREFIX.length)] : [],
    );
    const snapshots: Snapshot[] = (await keptSnapshots(this.#context, named)).map(
      ({ name, lsn, committedAtMicros }) => ({
        name,
        volume,
        lsn,
        committedAtMicros,
        isOfEarlierVolume: true,
      }),
    );
    for (let at = 0; at < names.length; at += LIST_CONCURRENCY) {
      const some = names.slice(at, at + LIST_CONCURRENCY).map((name) => this.#describe(volume, name));
      snapshots.push(...(await Promise.all(some)).filter((snapshot) => snapshot !== null));
    }
    return snapshots.sort((a, b) => a.lsn - b.lsn);
  }

  /** Returns null if the snapshot was dropped meanwhile. */
  async #describe(volume: string, name: string): Promise<Snapshot | null> {
    const resolving = this.#resolver.resolveKept(volume, { kind: 'snapshot', name });
    return resolving.then((point) => described(volume, name, point), orElse(null, 'SNAPSHOT_NOT_FOUND'));
  }
}

function described(
  volume: string,
  name: string,
  { point, committedAtMicros, isEarlier }: Pick<ResolvedPoint, 'point' | 'committedAtMicros' | 'isEarlier'>,
): Snapshot {
  return { name, volume, lsn: point.lsn, committedAtMicros, ...(isEarlier && { isOfEarlierVolume: true }) };
}

/** Throws BAD_NAME for an invalid name, or one that parses as a time and so could never be looked up. */
function checkSnapshotName(name: string): void {
  if (VOLUME_NAME_PATTERN.test(name) && parsePointInTime(name).kind === 'snapshot') return;
  throw new TidemarkError('BAD_NAME', `'${name.slice(0, 80)}' is not a valid snapshot name`, {
    nextStep:
      'Use 1 to 63 lower-case letters, digits and hyphens, beginning with a letter or digit. The name must not look like a date or time.',
  });
}

function exists(volume: string, snapshot: string): TidemarkError {
  return new TidemarkError('SNAPSHOT_EXISTS', `${volume} already has a snapshot '${snapshot}'`, {
    nextStep: 'Choose another name, or drop that snapshot first.',
  });
}
