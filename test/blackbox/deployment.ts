/**
 * Takes a volume through a blue/green deployment while the applications write to it. No reset is recorded, so
 * the model requires every acknowledged transaction to survive each switch and rollback.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { SeededRandom } from '../support/seeded-random.ts';
import type { Admin } from './admin.ts';

export interface DeploymentParts {
  readonly admin: Admin;
  readonly random: SeededRandom;
  readonly progress: (step: string) => void;
  /** Stops and restarts some process. */
  readonly disturb: () => Promise<unknown>;
  /** Finds the volume's primary, and returns a function that kills and restarts it. */
  readonly aimAtPrimary: () => Promise<() => Promise<void>>;
  /** Waits until the volume's mirror has passed the switches, which it must before the other side is dropped. */
  readonly untilMirrored: () => Promise<void>;
}

type Side = 'blue' | 'green';

interface Status {
  readonly live: Side;
  readonly state: string;
}

/** On a busy machine a switch refuses to begin, or gives up, until green and its backup have caught up. */
const MOVE_TIMEOUT_MS = 240_000;
const POLL_MS = 50;
/** A kill comes at most this long after the volume was seen frozen. */
const MAX_KILL_DELAY_MS = 100;

export async function deploy(volume: string, parts: DeploymentParts): Promise<void> {
  const { admin, random, progress, disturb, aimAtPrimary, untilMirrored } = parts;
  const path = `/-/deployments/${volume}`;
  const status = async (): Promise<Status> => JSON.parse(String(await admin.send('GET', path)));
  /** Returns the last line of the response. */
  const send = async (command: string): Promise<{ readonly hasPassed?: boolean }> => {
    progress(`${command} of ${volume}`);
    const lines = String(await admin.send('POST', `${path}/${command}`, { body: {} }));
    const last = JSON.parse(lines.trim().split('\n').at(-1) ?? '');
    if (last.kind !== 'end') throw new Error(`the response to ${command} ended early`);
    return last;
  };
  const prepare = async (): Promise<void> => {
    await admin.json('POST', path, { accept: ['WRONG_MODE'] });
    await migrate(admin, `${volume}-green`, `added_${random.below(1_000_000_000)}`);
    await admin.retry(`follow of ${volume}`, () => send('follow'));
    await verify();
  };
  const verify = async (): Promise<void> => {
    const result = await admin.retry(`verification of ${volume}`, () => send('verify'));
    if (result.hasPassed !== true)
      throw new Error(`the sides of ${volume} differ: ${JSON.stringify(result)}`);
  };
  const moveTo = (side: Side): Promise<void> =>
    admin.retry(
      `move of ${volume} to ${side}`,
      async () => {
        const { live, state } = await status();
        if (live !== side || state === 'switching') await send(side === 'green' ? 'switch' : 'rollback');
      },
      MOVE_TIMEOUT_MS,
    );
  const moveWithKill = async (side: Side): Promise<void> => {
    const kill = await aimAtPrimary();
    const delayMs = random.below(MAX_KILL_DELAY_MS);
    let isOver = false;
    const moving = moveTo(side).finally(() => {
      isOver = true;
    });
    const killing = async (): Promise<void> => {
      while (!isOver && (await status().catch(() => null))?.state !== 'switching') await sleep(POLL_MS);
      await sleep(delayMs);
      await kill();
    };
    await allOf([moving, killing()]);
  };

  await allOf([prepare(), random.chance(0.5) ? disturb() : null]);
  const sides = random.pick<readonly Side[]>([
    ['green', 'blue'],
    ['green', 'blue', 'green'],
  ]);
  const killedAt = random.below(sides.length);
  for (const [index, side] of sides.entries()) await (index === killedAt ? moveWithKill : moveTo)(side);
  await verify();
  await untilMirrored();
  progress(`finish of ${volume}`);
  await admin.json('POST', `${path}/finish`, { body: {}, accept: ['DEPLOYMENT_NOT_FOUND'] });
}

/** Rebuilds one table and extends another. The applications work with both schemas. */
async function migrate(admin: Admin, green: string, column: string): Promise<void> {
  const script = [
    'BEGIN IMMEDIATE',
    `CREATE TABLE rebuilt(id INTEGER PRIMARY KEY CONSTRAINT ${column} CHECK (id >= 0))`,
    'INSERT INTO rebuilt SELECT id FROM ticket',
    'DROP TABLE ticket',
    'ALTER TABLE rebuilt RENAME TO ticket',
    `ALTER TABLE entry ADD COLUMN ${column} DEFAULT 1`,
    'COMMIT',
  ];
  // An attempt whose response was lost has already added the column.
  await admin.script(green, script, { accept: ['SQLITE_ERROR'] });
  await admin.script(green, [`SELECT entry.${column} FROM entry LIMIT 1`]);
}

/** Waits for all of `work`, so that no process is restarted after a failure has ended the run. */
export async function allOf(work: readonly (Promise<unknown> | null)[]): Promise<void> {
  for (const result of await Promise.allSettled(work)) if (result.status === 'rejected') throw result.reason;
}
