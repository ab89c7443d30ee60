/**
 * The child process of a trial, with one mutant or none. It runs an arena's seeds until one finds a
 * violation. The arguments are the arena, the seeds and the hint. It prints JSON lines to stdout for the
 * parent (trial.ts).
 */
import { type ArenaName, arenaOf } from './arenas/arenas.ts';

export type ChildLine =
  | { readonly kind: 'started'; readonly seed: number }
  | { readonly kind: 'failed'; readonly why: string }
  | { readonly kind: 'passed' };

const MAX_WHY_CHARS = 2_000;

/** The parent must have the line before a seed hangs or the process exits. */
function print(line: ChildLine): Promise<unknown> {
  return new Promise((resolve) => process.stdout.write(`${JSON.stringify(line)}\n`, resolve));
}

function textOf(error: unknown): string {
  return error instanceof Error && error.cause !== undefined
    ? `${error} (${textOf(error.cause)})`
    : String(error);
}

async function fail(error: unknown): Promise<never> {
  await print({ kind: 'failed', why: textOf(error).slice(0, MAX_WHY_CHARS) });
  process.exit(0);
}

// A bug may also surface in a timer or an unawaited promise.
process.on('uncaughtException', fail);
try {
  const [name, seeds = '', hint = '{}'] = process.argv.slice(2);
  const arena = await arenaOf(name as ArenaName, JSON.parse(hint) as Record<string, unknown>);
  for (const seed of seeds.split(',').map(Number)) {
    await print({ kind: 'started', seed });
    const violations = await arena.runSeed(seed);
    if (violations.length > 0) await fail(violations.join('; '));
  }
} catch (error) {
  await fail(error);
}
await print({ kind: 'passed' });
process.exit(0);
