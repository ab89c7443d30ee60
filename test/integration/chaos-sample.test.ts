/**
 * Runs a sample of `npm run chaos` with fixed seeds, enough to notice when the harness or the basics break.
 */
import { expect, it, type TestContext } from 'vitest';
import { runBackups } from '../chaos/commands/backup.ts';
import { runIdle } from '../chaos/commands/idle.ts';
import { runMayhem } from '../chaos/commands/mayhem.ts';
import { runRollbacks } from '../chaos/commands/rollback.ts';
import { runZombies } from '../chaos/commands/zombie.ts';
import { PowerSupply } from '../chaos/places/power.ts';
import type { CommandContext, Report } from '../chaos/report.ts';

/** Each trial takes about ten seconds on an idle machine. */
const LIMIT_MS = 240_000;

const output: string[] = [];

function context(seed: number, { signal }: TestContext): CommandContext {
  output.length = 0;
  return {
    seed,
    signal,
    console: { progress: (line) => output.push(line), isVerbose: false },
  };
}

function expectKept({ violations, figures }: Report): void {
  expect(violations, output.join('\n')).toEqual([]);
  expect(figures).toMatchObject({ lost: 0, duplicated: 0, invented: 0 });
  expect(Number(figures.acknowledged)).toBeGreaterThan(10);
}

it(
  'keeps its guarantees through kills and pauses',
  async (test) => {
    const goals = { kills: 1_000, powerCuts: 0, roundMs: 6_000, rounds: 1 };
    expectKept(await runMayhem(context(20_261_121, test), goals));
  },
  LIMIT_MS,
);

it(
  'keeps its guarantees through power cuts',
  async (test) => {
    const missing = await PowerSupply.missing();
    test.skip(missing !== null, `NO POWER CUTS ON THIS MACHINE: ${missing}`);
    const report = await runMayhem(context(3, test), { kills: 0, powerCuts: 2 });
    // One power cut may be followed by another while the nodes restart.
    expect(Number(report.figures.powerCuts)).toBeGreaterThanOrEqual(2);
    expectKept(report);
  },
  LIMIT_MS,
);

it(
  'serves no stale read from a writer that was paused, nor from one that failed over',
  async (test) => {
    expectKept(await runZombies(context(4, test), 2));
  },
  LIMIT_MS,
);

it(
  'repairs idle volumes without a client, and serves no stale read from a resting primary',
  async (test) => {
    expectKept(await runIdle(context(6, test), { rounds: 3, volumes: 4, idleMs: 3_000 }));
  },
  LIMIT_MS,
);

it(
  'detects a node with an old disk when everything depends on that node',
  async (test) => {
    expectKept(await runRollbacks(context(5, test), 1));
  },
  LIMIT_MS,
);

it(
  'restores random points in time after kills, an unreachable store, a backtrack and a clone',
  async (test) => {
    const { violations, figures } = await runBackups(context(1, test), 5);
    expect(violations, output.join('\n')).toEqual([]);
    expect(Number(figures.different)).toBeGreaterThan(1);
  },
  LIMIT_MS,
);
