/** Measures the time from `npm start` until its shell returns the result of a first statement. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { median } from '../contest.ts';
import type { Suite } from '../suite.ts';

/** This path is relative to dist/bench/suites. */
const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const QUESTION = "SELECT 'it ' || 'answers';\n";
const RESPONSE = 'it answers';

export const start: Suite = {
  name: 'start',
  run: async (context) => {
    // An installed package has no build step.
    const [name, command] = existsSync(join(ROOT, 'scripts/compile.mjs'))
      ? ['npm start', ['npm', 'start', '--']]
      : ['tidemark up --sql', [process.execPath, 'dist/cli/main.js', 'up', '--sql']];
    const startsMs: number[] = [];
    for (let i = 0; i <= context.load.rounds; i += 1) {
      context.say(`Start ${i + 1} of ${context.load.rounds + 1}…`);
      startsMs.push(
        await firstResponseMs([...command, '--port=0', `--data=${join(context.scratch, 'data')}`]),
      );
    }
    const [first, later] = [startsMs[0]! / 1_000, median(startsMs.slice(1)) / 1_000];
    return {
      tables: [
        {
          title: 'Seconds to the first result',
          head: ['', 'in a new directory', 'later starts'],
          rows: [[name, first.toFixed(2), later.toFixed(2)]],
        },
      ],
      targets: [
        {
          name: `${name} to the first result, on later starts`,
          wanted: 3,
          is: 'at-most',
          unit: 's',
          found: later,
        },
      ],
      results: { startsMs },
    };
  },
};

/** Resolves when the command has exited, which it does at the end of its input. */
async function firstResponseMs([program, ...args]: readonly string[]): Promise<number> {
  const startMs = performance.now();
  const child = spawn(program!, args, { cwd: ROOT });
  let output = '';
  let tookMs: number | null = null;
  for (const stream of [child.stdout, child.stderr]) {
    stream.on('data', (chunk: Buffer) => {
      output += chunk.toString();
      if (output.includes(RESPONSE)) tookMs ??= performance.now() - startMs;
    });
  }
  child.stdin.end(QUESTION);
  await once(child, 'close');
  if (tookMs === null) throw new Error(`${program} exited without a result: ${output}`);
  return tookMs;
}
