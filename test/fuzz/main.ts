/** `npm run fuzz` prints one line per target and a summary, and exits with 1 on any finding. */
import { writeFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { fuzz, TARGETS, type TargetReport } from './run.ts';

const USAGE = `usage: npm run fuzz -- [OPTIONS]
  --inputs N      the number of inputs; 100,000 by default
  --seed S        1 by default
  --target NAME   only one of: ${TARGETS.map(({ name }) => name).join(', ')}
  --at NUMBER     with --seed and --target, repeats the input of one finding
  --json FILE     writes the reports and the findings`;

const { values } = parseArgs({
  options: {
    inputs: { type: 'string', default: '100000' },
    seed: { type: 'string', default: '1' },
    target: { type: 'string' },
    at: { type: 'string' },
    json: { type: 'string' },
    help: { type: 'boolean', default: false },
  },
});
if (values.help) {
  console.log(USAGE);
  process.exit(0);
}
if (values.target !== undefined && !TARGETS.some(({ name }) => name === values.target)) {
  console.error(`there is no target ${values.target}: ${TARGETS.map(({ name }) => name).join(', ')}`);
  process.exit(2);
}
const seed = Number(values.seed);
const startedAt = performance.now();
const { reports, findings } = await fuzz({
  inputs: Number(values.inputs),
  seed,
  only: values.target ?? null,
  at: values.at === undefined ? null : Number(values.at),
  onProgress: (report) => console.log(lineOf(report)),
});
for (const { target, kind, at, what } of findings.slice(0, 20)) {
  console.log(
    `${kind.toUpperCase()} ${target} at ${at} (--seed ${seed} --target ${target} --at ${at}): ${what}`,
  );
}
if (values.json !== undefined)
  writeFileSync(values.json, `${JSON.stringify({ seed, reports, findings }, null, 2)}\n`);
const inputs = reports.reduce((sum, report) => sum + report.inputs, 0);
const tookS = Math.round((performance.now() - startedAt) / 1_000);
console.log(`fuzz: ${inputs} inputs, seed ${seed}, ${findings.length} findings, ${tookS} s`);
process.exit(findings.length === 0 ? 0 : 1);

function lineOf({ target, inputs, tookMs, longestMs, grownBytes }: TargetReport): string {
  const perSecond = Math.round(inputs / (tookMs / 1_000));
  const grown = (grownBytes / (1024 * 1024)).toFixed(1);
  return `${target.padEnd(11)} ${inputs} inputs, ${perSecond}/s, longest ${longestMs.toFixed(1)} ms, memory +${grown} MiB`;
}
