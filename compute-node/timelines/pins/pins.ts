/**
 * A pin is a read point that a volume's retention register keeps regardless of the GC horizon. A snapshot is
 * a pin, every clone has or shares one in its parent (clone-pins.ts), and a backtrack has one while it runs.
 *
 * Invariants
 * 1. The register change that adds a pin also checks that the point is still retained. This orders it with
 *    every rise of the horizon, so a committed pin is never too late.
 * 2. A dropped volume keeps only the points that its clones have pinned. Another clone may pin one of those
 *    points. Other pins are refused, because they could never be removed.
 */
import { TidemarkError } from '../../../src/base/errors.ts';
import { KIB, MAX_REGISTER_BYTES } from '../../../src/base/limits.ts';
import type { Lsn, VolumeId } from '../../../src/log/lsn.ts';
import { decodeRetention, encodeRetention } from '../../../src/register/codec.ts';
import { placeOf } from '../../../src/register/place.ts';
import { type ManifestValue, REGISTER_FORMAT, type RetentionValue } from '../../../src/register/values.ts';
import { SNAPSHOT_PIN_PREFIX } from '../../../src/timeline/resolve-point-in-time.ts';
import { isRetained } from '../../../src/timeline/retained.ts';
import type { ReadPoint } from '../../../src/log/run.ts';
import type { NamedVolume } from '../../cluster/io/directory.ts';
import type { Registers } from '../../cluster/io/registers.ts';
import { written } from '../../cluster/io/volume-registers.ts';

export type Pin = RetentionValue['pins'][number];

/** The GC horizon of a dropped volume. Only pinned points are kept. */
const END_OF_HISTORY = Number.MAX_SAFE_INTEGER as Lsn;
/** The prefix of a clone's pin in its parent. */
const CLONE_PREFIX = 'clone:';
/** The prefix of the pin that the members of a clone group share. */
const GROUP_PREFIX = 'clones:';
/** The prefix of the pin on the target of a running backtrack. */
const BACKTRACK_PREFIX = 'backtrack:';

/** The size of a retention value beyond which a volume gets no more snapshots, or clones with their own pins. */
export const PIN_SPACE_BYTES = MAX_REGISTER_BYTES - 24 * KIB;
/** Clone groups may go further. The rest is for a backtrack's pin, a higher GC horizon and a move's tombstone. */
const GROUP_SPACE_BYTES = MAX_REGISTER_BYTES - 2 * KIB;
export const PIN_SPACE_ADVICE =
  'Drop snapshots or clones of the volume, and make new clones from one snapshot. Clones of the same state share their pins.';

export const groupPin = (group: VolumeId): string => GROUP_PREFIX + group;
export const clonePin = (child: string): string => CLONE_PREFIX + child;
export const backtrackPin = (attempt: string): string => BACKTRACK_PREFIX + attempt;
export const isGroupPin = ({ name }: Pin): boolean => name.startsWith(GROUP_PREFIX);
/** Returns true for the pin of one clone or of a clone group. */
export const isClonePin = (pin: Pin): boolean => pin.name.startsWith(CLONE_PREFIX) || isGroupPin(pin);
export const isSnapshotPin = ({ name }: Pin): boolean => name.startsWith(SNAPSHOT_PIN_PREFIX);
export const isBacktrackPin = ({ name }: Pin): boolean => name.startsWith(BACKTRACK_PREFIX);
/** Returns the volume id of the clone that owns the pin. */
export const childOf = ({ name }: Pin): VolumeId => name.slice(CLONE_PREFIX.length) as VolumeId;
export const groupOf = ({ name }: Pin): VolumeId => name.slice(GROUP_PREFIX.length) as VolumeId;

/**
 * Applies `change` and returns the committed retention value. `change` returns the next value, or null to
 * keep the current one. It must be idempotent, because it may run again after its result was committed but
 * the response was lost. Nothing is written until `after` has resolved.
 */
export async function changeRetention(
  registers: Registers,
  named: NamedVolume,
  change: (current: RetentionValue) => RetentionValue | null,
  after?: Promise<unknown>,
): Promise<RetentionValue> {
  const changeBytes = (bytes: Uint8Array | null): Uint8Array | null => {
    const next = bytes === null ? null : change(decodeRetention(bytes));
    return next === null ? null : encodeRetention(next);
  };
  const place = placeOf(named);
  const { content } = await registers.changeVolume('retention', named.volume, place, changeBytes, after);
  return decodeRetention(written(named, 'retention', content.value));
}

/**
 * Adds a pin. An existing pin of the same name is kept, and the returned value shows its point. Rejects with
 * GONE, VOLUME_DROPPED or TOO_LARGE. See changeRetention for `after`.
 */
export async function pinPoint(
  registers: Registers,
  named: NamedVolume,
  { runs }: Pick<ManifestValue, 'runs'>,
  pin: Pin,
  after?: Promise<unknown>,
): Promise<RetentionValue> {
  return changeRetention(registers, named, (current) => withPin(named, runs, current, pin), after);
}

/** Adds a backtrack's pin and removes any that crashed backtracks left, since only one runs at a time. */
export async function replaceBacktrackPin(
  registers: Registers,
  named: NamedVolume,
  { runs }: Pick<ManifestValue, 'runs'>,
  pin: Pin,
): Promise<RetentionValue> {
  return changeRetention(registers, named, (current) => {
    const pins = current.pins.filter((other) => other.name === pin.name || !isBacktrackPin(other));
    return withPin(named, runs, { ...current, pins }, pin);
  });
}

/** Returns the size of the pins without packing, so that packing does not raise the number of pins that nodes keep in memory. */
export function pinSpaceOf(value: RetentionValue): number {
  const sizeOf = (number: number): number =>
    number < 2 ** 7 ? 1 : number < 2 ** 16 ? 3 : number < 2 ** 32 ? 5 : 9;
  let bytes = 0;
  for (const { name, point } of value.pins)
    bytes += 3 + name.length + point.volume.length + sizeOf(point.run) + sizeOf(point.lsn);
  return bytes;
}

/** Returns the value with the pin added, or null if a pin of that name exists. */
export function withPin(
  named: NamedVolume,
  runs: ManifestValue['runs'],
  current: RetentionValue,
  pin: Pin,
): RetentionValue | null {
  if (current.pins.some(({ name }) => name === pin.name)) return null;
  if (current.dropped && !isClonePin(pin)) throw droppedMeanwhile(named);
  if (!isRetained(runs, current, pin.point)) throw notKept(named, current, pin.point);
  const next = { ...current, pins: [...current.pins, pin] };
  const maxBytes = isGroupPin(pin) ? GROUP_SPACE_BYTES : PIN_SPACE_BYTES;
  if (!isBacktrackPin(pin) && pinSpaceOf(next) > maxBytes) throw tooManyPins(named, current);
  return next;
}

export async function unpin(
  registers: Registers,
  named: NamedVolume,
  pinName: string,
): Promise<RetentionValue> {
  return changeRetention(registers, named, (current) => {
    const pins = current.pins.filter(({ name }) => name !== pinName);
    return pins.length === current.pins.length ? null : { ...current, pins };
  });
}

/** Ignores the run: an LSN belongs to exactly one run, whose id may change when runs are merged. */
export function samePoint(a: ReadPoint, b: ReadPoint): boolean {
  return a.volume === b.volume && a.lsn === b.lsn;
}

function notKept(named: NamedVolume, { floor, dropped }: RetentionValue, { lsn }: ReadPoint): TidemarkError {
  if (dropped) return droppedMeanwhile(named);
  return new TidemarkError(
    'GONE',
    `lsn:${lsn} of ${named.name} is outside its history window, which now begins at lsn:${floor}`,
    {
      nextStep: 'Specify a later point in time, or a snapshot.',
    },
  );
}

function tooManyPins({ name }: NamedVolume, { pins }: RetentionValue): TidemarkError {
  const counts = `${pins.filter(isSnapshotPin).length} for snapshots and ${pins.filter(isClonePin).length} for clones`;
  return new TidemarkError('TOO_LARGE', `volume '${name}' has reached its limit of pins, with ${counts}`, {
    nextStep: PIN_SPACE_ADVICE,
  });
}

export function droppedMeanwhile({ name }: NamedVolume): TidemarkError {
  return new TidemarkError('VOLUME_DROPPED', `volume '${name}' was dropped`, {
    nextStep: 'List the volumes with `tidemark volumes`.',
  });
}

/** Returns the retention value of a volume once it is dropped. */
export function asDropped(volume: VolumeId, current: RetentionValue | null): RetentionValue {
  const pins = current?.pins.filter(isClonePin) ?? [];
  const { windowMs = 0, cloneGroup } = current ?? {};
  const group = cloneGroup === undefined ? {} : { cloneGroup };
  return { format: REGISTER_FORMAT, volume, floor: END_OF_HISTORY, windowMs, dropped: true, pins, ...group };
}
