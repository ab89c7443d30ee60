/** Searches the models of identity, seats and progress numbers with every rule, and again without each one. */
import { expect, test } from 'vitest';
import { Copies, COPY_RULES, type CopyRule } from './copies.ts';
import { Progress, PROGRESS_RULES, type ProgressRule } from './progress.ts';
import { search } from './search.ts';
import { VOTE_RULES, type VoteRule, type VoteScene } from './vote-scene.ts';
import { Votes } from './votes.ts';

const SCENES = {
  'a replacement during a write': { seats: 6, replaced: [0], write: 'during' },
  'a replacement of a node that restarts': { seats: 6, replaced: [0], restarts: [0], write: 'never' },
  'two replacements': { seats: 6, replaced: [0, 1], write: 'never' },
  'an address that moves': { seats: 6, replaced: [0], movesAddress: true, duels: true, write: 'never' },
  'an address that moves during a restart': {
    ...{ seats: 6, replaced: [0], restarts: [0] },
    ...{ movesAddress: true, duels: true, write: 'never' },
  },
  'a duel during a write': { seats: 4, replaced: [0], duels: true, write: 'during' },
  'failed mounts of half of the seats': { seats: 4, unmounted: [0, 1], write: 'before' },
  'failed mounts of most seats': { seats: 4, unmounted: [0, 1, 2], isCoarse: true, write: 'before' },
  'a move during a write': { seats: 6, moves: 1, write: 'during' },
  'two moves during a write': { seats: 4, moves: 2, write: 'during' },
  'a move from a source that restarts': { seats: 4, moves: 1, restarts: [1], write: 'during' },
  'a move beside a replacement': { seats: 4, moves: 1, replaced: [1], write: 'before' },
  'a move beside a failed mount': { seats: 4, moves: 1, unmounted: [1], write: 'before' },
} as const satisfies Record<string, VoteScene>;

/** For each rule: a scene, what breaks there without the rule, and the stricter rule that would cover for it. */
const WITHOUT: Record<VoteRule, readonly [keyof typeof SCENES, string, VoteRule?]> = {
  crashVectors: ['a replacement during a write', 'lost'],
  sponsors: ['a replacement during a write', 'twice'],
  inheritedVectors: ['two replacements', 'twice'],
  replacementStep: ['a replacement of a node that restarts', 'twice'],
  oneAdmission: ['an address that moves during a restart', 'duel'],
  stopsAtLateResponse: ['an address that moves', 'duel', 'oneAdmission'],
  waitsForIncarnations: ['failed mounts of most seats', 'closed', 'waitsForIntactPeers'],
  waitsForIntactPeers: ['failed mounts of most seats', 'closed'],
  intactResponders: ['failed mounts of half of the seats', 'twice'],
  ignoresNewNodes: ['failed mounts of most seats', 'closed'],
  refusesWithoutCluster: ['failed mounts of most seats', 'lost'],
  storesPlace: ['a move during a write', 'twice'],
  finalPass: ['a move during a write', 'lost'],
  cursorEndsAtRestart: ['a move from a source that restarts', 'lost'],
};

const COPIES_WITHOUT: Record<CopyRule, string> = {
  callBack: 'changed',
  followsOnlyDeclaredMoves: 'changed',
  followsDeclaredMoves: 'stuck',
  followsVouchers: 'stuck',
  waitsForAdmission: 'served',
  computeNeedsVoucher: 'served',
};

const PROGRESS_WITHOUT: Record<ProgressRule, string> = {
  durableBeforeOffered: 'accused',
  offeredAfterResponse: 'accused',
  numberOfCurrentIncarnation: 'accused',
  confirmationOfCurrentIncarnation: 'unstored',
  ignoresHigherConfirmation: 'unstored',
  comparedWithStart: 'unnoticed',
};

test.each(Object.entries(SCENES))('no state of %s breaks an invariant', (_, scene) => {
  expect(search(new Votes(scene))).toMatchObject({ violation: null, steps: [] });
});

test.each(VOTE_RULES)('an invariant breaks without the rule %s', (rule) => {
  const [scene, violation, stricter] = WITHOUT[rule];
  const off = stricter === undefined ? [rule] : [rule, stricter];
  expect(search(new Votes(SCENES[scene], off)).violation).toBe(violation);
});

test('no state of a cluster and its copy breaks an invariant', () => {
  expect(search(new Copies())).toMatchObject({ violation: null, steps: [] });
});

test.each(COPY_RULES)('an invariant of copies breaks without the rule %s', (rule) => {
  expect(search(new Copies([rule])).violation).toBe(COPIES_WITHOUT[rule]);
});

test('no state of a relayed progress number breaks an invariant', () => {
  expect(search(new Progress())).toMatchObject({ violation: null, steps: [] });
});

test.each(PROGRESS_RULES)('an invariant of progress numbers breaks without the rule %s', (rule) => {
  expect(search(new Progress([rule])).violation).toBe(PROGRESS_WITHOUT[rule]);
});
