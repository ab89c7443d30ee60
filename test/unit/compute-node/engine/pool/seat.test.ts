import { expect, it } from 'vitest';
import { exploreSeat } from '../../../../support/engine/seat-interleavings.ts';

it('runs each message once, in every order of claim, rest, tidying, revoke, end and release', () => {
  const { states, outcomes } = exploreSeat();
  expect(outcomes).toEqual(new Set([null, 'revoked', 'free', 'claimed', 'tidying']));
  expect(states).toBeGreaterThan(500);
});
