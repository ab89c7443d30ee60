/** Keeps the state of a global volume (state.ts) in the volume's mode. */
import type { ModeKind, VolumeMode } from '../../../../src/register/mode.ts';
import type { NextMode } from '../../../volumes/modes.ts';
import { fromPairState, type PairState } from './old-pair-state.ts';
import { regionOf } from './roster.ts';
import { detachCommand, type GlobalState, otherCopies, type Phase, regionsText } from './state.ts';

const KINDS: Readonly<Record<Phase, ModeKind>> = {
  adding: 'writable',
  primary: 'writable',
  offering: 'frozen',
  demoted: 'frozen',
  secondary: 'secondary',
  promoting: 'frozen',
};

/** Every batch reads the state, so each stored one is converted only once. */
const converted = new WeakMap<PairState, GlobalState>();

export function globalStateOf(mode: VolumeMode | undefined): GlobalState | null {
  const stored = mode?.features.global as GlobalState | PairState | undefined;
  if (stored === undefined || 'roster' in stored) return stored ?? null;
  if (!converted.has(stored)) converted.set(stored, fromPairState(stored));
  return converted.get(stored) as GlobalState;
}

/** Returns the mode that holds `state`. Null makes the volume an ordinary one again. */
export function modeWith(name: string, { features }: VolumeMode, state: GlobalState | null): NextMode {
  const { global: _, ...otherFeatures } = features;
  if (state === null) return { kind: 'writable', manager: null, features: otherFeatures };
  const { phase, offeredTo } = state;
  const primary = `region '${regionOf(state.primary)}'`;
  const others = regionsText(offeredTo === null ? otherCopies(state) : [offeredTo]);
  const roles: Readonly<Record<Phase, string>> = {
    adding: `is being copied to ${others}`,
    primary: `is replicated to ${others}`,
    offering: `is waiting for ${others} to answer a switchover`,
    demoted: `is preparing to follow ${primary}, the new primary region`,
    secondary: `is a copy of the volume in ${primary}`,
    promoting: 'is being promoted',
  };
  const isSecondary = phase === 'secondary';
  const nextStep =
    KINDS[phase] === 'frozen'
      ? `See \`tidemark global status ${name}\`.`
      : `${isSecondary ? `Backtracks, merges, imports and settings work in ${primary}. For anything else, end` : 'End'} the replication first with \`${detachCommand(name, state, isSecondary ? state.copy : null)}\`.`;
  return {
    kind: KINDS[phase],
    manager: { role: roles[phase], nextStep },
    features: { ...otherFeatures, global: state },
  };
}
