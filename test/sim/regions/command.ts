/**
 * `npm run sim -- regions [--seeds N] [--from S] [--bias JSON] [--trace]` runs seeds of two regions, and
 * reports how often a fault hit each step. `--bias` overrides fields of the scenario.
 */
import { parseArgs } from 'node:util';
import { inMacrotask } from '../cli/macrotask.ts';
import type { TraceLine } from '../world/world.ts';
import { type RegionScenario, runRegionSeed } from './run-seed.ts';

/** Returns true if no seed found a violation. */
export async function runRegions(args: readonly string[]): Promise<boolean> {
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
  const bias = JSON.parse(values.bias) as Partial<RegionScenario>;
  const trace = ({ atMs, who, text }: TraceLine): void =>
    console.log(`${atMs.toFixed(3).padStart(10)} ${who.padEnd(12)} ${text}`);
  const totals = new Map<string, number>();
  let violations = 0;
  for (let seed = first; seed < first + seeds; seed += 1) {
    const { violation, counts } = await inMacrotask(() =>
      runRegionSeed(seed, bias, values.trace ? trace : null),
    );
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
    `regions: ${seeds} seeds, ${violations} violations, ${((user + system) / 1e6).toFixed(1)} CPU-s`,
  );
  return violations === 0;
}
