/**
 * A story is a simulated run with its own clients, operator, faults and checks: liveness, regions, a deployment,
 * names, repair or the operator.
 * `npm run sim -- liveness|regions|deployments|names|repair|operator [--seeds N] [--from S] [--bias JSON] [--trace]` runs seeds of
 * one, and reports how often a fault hit each step. `--bias` overrides fields of the scenario.
 */
import { parseArgs } from 'node:util';
import type { TraceLine, Violation, World } from '../world/world.ts';
import { inMacrotask } from './macrotask.ts';

export interface Story {
  /** How often each step occurred and was hit, and each command succeeded. */
  readonly counts: ReadonlyMap<string, number>;
  /** What the story is waiting for. */
  readonly awaited: string;
  play(): Promise<void>;
}

export interface StoryResult extends Pick<Story, 'counts'> {
  readonly violation: Violation | null;
  readonly hash: number;
}

type RunSeed = (seed: number, bias: object, trace: ((line: TraceLine) => void) | null) => StoryResult;

/** Plays the story to its end, which must come within `limitMs` of virtual time. */
export function playSeed(world: World, story: Story, limitMs: number): StoryResult {
  const onRejection = (error: unknown): void => world.fail('an unhandled rejection', error);
  process.on('unhandledRejection', onRejection);
  let isDone = false;
  world.after(0, null, 'story', () => {
    story.play().then(
      () => {
        isDone = true;
      },
      (error: unknown) => world.fail('the run', error),
    );
  });
  if (!world.run(limitMs, () => isDone)) world.violate('liveness', `still waiting for ${story.awaited}`);
  process.off('unhandledRejection', onRejection);
  return { violation: world.violation, hash: world.hash, counts: story.counts };
}

/** Returns true if no seed found a violation. */
export async function runStory(story: string, runSeed: RunSeed, args: readonly string[]): Promise<boolean> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      seeds: { type: 'string', default: '20' },
      from: { type: 'string', default: '1' },
      bias: { type: 'string', default: '{}' },
      trace: { type: 'boolean', default: false },
    },
  });
  const [first, seeds] = [Number(values.from), Number(values.seeds)];
  if (!Number.isSafeInteger(first + seeds) || seeds < 1) throw new Error('--from and --seeds take integers');
  const bias = JSON.parse(values.bias) as object;
  const trace = ({ atMs, who, text }: TraceLine): void =>
    console.log(`${atMs.toFixed(3).padStart(10)} ${who.padEnd(12)} ${text}`);
  const totals = new Map<string, number>();
  let violations = 0;
  for (let seed = first; seed < first + seeds; seed += 1) {
    const { violation, counts } = await inMacrotask(() => runSeed(seed, bias, values.trace ? trace : null));
    for (const [what, times] of counts) totals.set(what, (totals.get(what) ?? 0) + times);
    if (violation === null) continue;
    violations += 1;
    console.log(`seed ${seed}: ${violation.rule}: ${violation.message}`);
  }
  for (const what of [...totals.keys()].sort()) {
    const name = what.slice(what.indexOf(' ') + 1);
    if (what.startsWith('done ')) console.log(`${name}: ${totals.get(what)}`);
    if (what.startsWith('step '))
      console.log(`${name}: ${totals.get(`hit ${name}`) ?? 0} of ${totals.get(what)} hit`);
  }
  const { user, system } = process.cpuUsage();
  console.log(
    `${story}: ${seeds} seeds, ${violations} violations, ${((user + system) / 1e6).toFixed(1)} CPU-s`,
  );
  return violations === 0;
}
