/**
 * The state that a region keeps in the mode of a global volume. docs/internals/global-database.md has the
 * protocol that changes it.
 */
import type { State } from '../../../src/backup/piece.ts';
import type { Lsn } from '../../../src/log/lsn.ts';
import type { ModeKind, VolumeMode } from '../../../src/register/mode.ts';
import type { NextMode } from '../../volumes/modes.ts';
import type { Anchor } from './anchors.ts';

/**
 * - adding: primary, and the other region may not have its first copy yet.
 * - primary: clients write here.
 * - offering: frozen, until the other region accepts or refuses a switchover.
 * - demoted: frozen, because the other region was promoted. It becomes the secondary next.
 * - secondary: follows the other region.
 * - promoting: frozen, and becomes the primary next without the other region's consent.
 */
export const PHASES = ['adding', 'primary', 'offering', 'demoted', 'secondary', 'promoting'] as const;
export type Phase = (typeof PHASES)[number];

/**
 * Where a promotion happened in each region's log. Both states have the same data, and their `micros` is the time
 * at which their run was opened.
 */
export interface Promotion {
  /** The last state of the old primary region that the new one had. */
  readonly fork: State;
  /** The first state of the new primary region. */
  readonly start: State;
}

/** The snapshots that keep a demoted region's unreplicated commits. */
export interface Tail {
  /** The number of the promotion that left these commits behind. */
  readonly number: number;
  readonly snapshot: string;
  readonly base: string;
  readonly lsn: Lsn;
}

export interface GlobalState {
  /** A random id that both copies share. Messages with another id are about another database. */
  readonly pair: string;
  readonly region: string;
  readonly otherRegion: string;
  readonly phase: Phase;
  /** The promotion number. It rises whenever the regions swap roles, and the higher one wins. */
  readonly number: number;
  /** The promotion that led to the current `number`, or null before the first. */
  readonly promotion: Promotion | null;
  /** The highest promotion number that this region has offered or refused in a switchover. */
  readonly lastOffer: number;
  readonly maxLagMs: number | null;
  /** True once the current primary region is known to enforce `maxLagMs`. Every change of roles resets it. */
  readonly isArmed: boolean;
  /** The amount by which AUTOINCREMENT counters must still be advanced. */
  readonly keyGap: number;
  readonly anchors: readonly Anchor[];
  /** The reason why this region cannot follow any longer, or null. */
  readonly stale: string | null;
  readonly tail: Tail | null;
}

const KINDS: Readonly<Record<Phase, ModeKind>> = {
  adding: 'writable',
  primary: 'writable',
  offering: 'frozen',
  demoted: 'frozen',
  secondary: 'secondary',
  promoting: 'frozen',
};

export function globalStateOf(mode: VolumeMode | undefined): GlobalState | null {
  return (mode?.features.global as GlobalState | undefined) ?? null;
}

/** Returns true if a region in this phase acts as the primary region, from which the other pulls the log. */
export function isSource(phase: Phase): boolean {
  return phase === 'adding' || phase === 'primary' || phase === 'offering';
}

export function firstState(
  fields: Pick<GlobalState, 'pair' | 'region' | 'otherRegion' | 'phase' | 'maxLagMs' | 'anchors'>,
): GlobalState {
  return {
    ...fields,
    number: 1,
    promotion: null,
    lastOffer: 0,
    isArmed: false,
    keyGap: 0,
    stale: null,
    tail: null,
  };
}

/** Returns the mode that holds `state`. Null makes the volume an ordinary one again. */
export function modeWith(name: string, { features }: VolumeMode, state: GlobalState | null): NextMode {
  const { global: _, ...others } = features;
  if (state === null) return { kind: 'writable', manager: null, features: others };
  const { phase, otherRegion } = state;
  const roles: Readonly<Record<Phase, string>> = {
    adding: `is being copied to region '${otherRegion}'`,
    primary: `is replicated to region '${otherRegion}'`,
    offering: `is waiting for region '${otherRegion}' to answer a switchover`,
    demoted: `has lost the primary role to region '${otherRegion}'`,
    secondary: `is a copy of the volume in region '${otherRegion}'`,
    promoting: 'is being promoted',
  };
  const nextStep =
    KINDS[phase] === 'frozen'
      ? `See \`tidemark global status ${name}\`.`
      : `${phase === 'secondary' ? `Backtracks, merges, imports and settings work in region '${otherRegion}'. For anything else, end` : 'End'} the replication first with \`tidemark global detach ${name}\`.`;
  return {
    kind: KINDS[phase],
    manager: { role: roles[phase], nextStep },
    features: { ...others, global: state },
  };
}
