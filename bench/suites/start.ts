/** Measures the time from `npm start` until its shell returns the result of a first statement. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { median } from '../contest.ts';
import type { Suite } from '../suite.ts';
import { atMost } from '../target.ts';

/** This path is relative to build/bench/suites. */
const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const QUESTION = "SELECT 'it ' || 'answers';\n";
const RESPONSE = 'it answers';

export const start: Suite = {
  name: 'start',
  about: 'time from `npm start` to the first result in its shell',
  run: async (context) => {
    const startsMs: number[] = [];
    for (let i = 0; i <= context.load.rounds; i += 1) {
      context.say(`Start ${i + 1} of ${context.load.rounds + 1}…`);
      startsMs.push(
        await firstResponseMs(['start', '--', '--port=0', `--data=${join(context.scratch, 'data')}`]),
      );
    }
    const [first, later] = [startsMs[0]! / 1_000, median(startsMs.slice(1)) / 1_000];
    return {
      tables: [
        {
          title: 'Seconds to the first result',
          head: ['', 'in a new directory', 'later starts'],
          rows: [['npm start', first.toFixed(2), later.toFixed(2)]],
        },
      ],
      targets: [atMost('npm start to the first result, on later starts', 3, 's', later)],
      results: { startsMs },
    };
  },
};

/** Resolves when the command has exited, which it does at the end of its input. */
async function firstResponseMs(args: readonly string[]): Promise<number> {
  const startMs = performance.now();
  const child = spawn('npm', args, { cwd: ROOT });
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
  if (tookMs === null) throw new Error(`npm start exited without a result: ${output}`);
  return tookMs;
}
