/** The command `npm run bench`, which has every suite. scripts/bench.mjs compiles and starts it. */
import { resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { Command } from 'commander';
import {
  addBenchOptions,
  type BenchFlags,
  positiveNumber,
  runBench,
  suiteNames,
} from '../cli/commands/bench.ts';
import { EXIT_USAGE, errorText } from '../cli/terminal/exit.ts';
import { styleFor } from '../cli/terminal/style.ts';
import { TidemarkError } from '../src/base/errors.ts';
import { BENCH_FEATURES } from './features/list.ts';
import { suiteNamed, suitesWith } from './registry.ts';
import type { SuiteChoices } from './suite.ts';

type Flags = BenchFlags & Partial<Record<keyof SuiteChoices, string>>;

const SUITES = suitesWith(BENCH_FEATURES);
const CHOICES = ['cases', 'megabytes', 'beside'] as const;
/** This path is relative to build/bench. */
const COMMAND_PATH = fileURLToPath(new URL('../../dist/cli/main.js', import.meta.url));
const errorStyle = styleFor(process.stderr.isTTY === true, process.env);

const program = addBenchOptions(new Command('npm run bench --'))
  .argument('[suites...]', 'any of the suites below')
  .option('--cases <LIST>', `only these cases, separated by commas (${suitesTaking('cases')})`)
  .option('--megabytes <N>', `size of the data (${suitesTaking('megabytes')})`)
  .option('--beside <DIR>', `compare with a built checkout of another release (${suitesTaking('beside')})`)
  .addHelpText('after', ({ command }) => {
    const help = command.createHelp();
    const width = Math.max(...SUITES.map(({ name }) => name.length));
    return [
      '',
      'Suites:',
      ...SUITES.map(({ name, about }) => help.formatItem(name, width, about, help)),
    ].join('\n');
  })
  .action(run);

try {
  await program.parseAsync();
} catch (error) {
  process.stderr.write(errorText(error, errorStyle));
  process.exitCode = EXIT_USAGE;
}
// An explicit exit keeps a lingering socket or a library's timer from holding the process open.
process.stdout.write('', () => process.exit());

async function run(names: readonly string[], flags: Flags): Promise<void> {
  const suites = suiteNames(names, flags).map((name) => suiteNamed(name, SUITES));
  if (suites.length === 0) return program.outputHelp();
  for (const choice of CHOICES) {
    const other = suites.find(({ takes = [] }) => !takes.includes(choice));
    if (flags[choice] === undefined || other === undefined) continue;
    throw new TidemarkError('BAD_REQUEST', `--${choice} does not apply to the suite ${other.name}`, {
      nextStep: `Omit it, or choose from: ${suitesTaking(choice)}.`,
    });
  }
  const { stdout, stderr, env } = process;
  const setExitCode = (code: number): void => {
    process.exitCode = code;
  };
  const context = { stdout, stderr, env, errorStyle, setExitCode, commandPath: COMMAND_PATH };
  await runBench(suites, flags, context, {
    command: [program.name(), ...process.argv.slice(2)].join(' '),
    choices: {
      cases: flags.cases?.split(','),
      megabytes: flags.megabytes === undefined ? undefined : positiveNumber(flags.megabytes, '--megabytes'),
      beside: flags.beside === undefined ? undefined : resolve(flags.beside),
    },
  });
}

function suitesTaking(choice: keyof SuiteChoices): string {
  return SUITES.flatMap(({ name, takes = [] }) => (takes.includes(choice) ? name : [])).join(', ');
}
