import { expect, it } from 'vitest';
import { exploreAssignment } from '../../../../support/engine/assignment-interleavings.ts';

it('runs each message once, in every order of claim, rest, tidying, revoke, end and release', () => {
  const { states, outcomes } = exploreAssignment();
  expect(outcomes).toEqual(new Set([null, 'revoked', 'free', 'claimed', 'tidying']));
  expect(states).toBeGreaterThan(500);
});
