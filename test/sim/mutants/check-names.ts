/**
 * Finds mutants that use a name, member or module that does not exist. Running them would not always show this: the
 * product may swallow the exception, and a missing member reads as undefined.
 *
 * One run of the compiler checks all mutants, in a copy of the product where each mutated file lies beside its original.
 */
import { spawnSync } from 'node:child_process';
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { compileMutant } from './compile.ts';
import { applyEdits, editsByFile, type Mutant } from './mutant.ts';

const PRODUCT = ['src', 'storage-node', 'compute-node', 'client', 'cli'];

// Other type errors than these, such as an unused variable or an unchecked null, are normal where a rule is removed.
/** A name, module or export is unknown, is not yet declared, or is only a type. */
const UNKNOWN_NAME = [2304, 2552, 2662, 2663, 18004, 2448, 1361, 2693, 2305, 2307, 2459, 2724];
/** A member is unknown or cannot be called. Unedited lines get these errors when a mutant removes a type guard. */
const UNKNOWN_MEMBER = [2339, 2551, 2576, 2349, 2351, 6234];
/** A mutant of several files may have changed the parameters in another one, which the compiler does not see. */
const WRONG_ARGUMENT_COUNT = 2554;

/** Returns why each broken mutant is broken, by its name. */
export async function findBroken(
  root: string,
  mutants: readonly Mutant[],
): Promise<ReadonlyMap<string, string>> {
  const broken = new Map<string, string>();
  const mutated = new Map<string, string>();
  for (const mutant of mutants) {
    try {
      // After one syntax error, the compiler would check no file.
      await compileMutant(root, mutant);
    } catch (error) {
      broken.set(mutant.name, String(error));
      continue;
    }
    for (const [file, edits] of editsByFile(mutant))
      mutated.set(`${file}@${mutant.name}.ts`, applyEdits(readFileSync(join(root, file), 'utf8'), edits));
  }
  if (mutated.size === 0) return broken;
  for (const line of typeErrorsOf(root, mutated)) {
    const [, file = '', name, row, code, message = ''] =
      /^(.+)@([\w-]+)\.ts\((\d+),\d+\): error TS(\d+): (.*)/.exec(line) ?? [];
    const mutant = mutants.find((each) => each.name === name);
    if (mutant === undefined) throw new Error(`the mutants cannot be type-checked: ${line}`);
    const text = mutated.get(`${file}@${name}.ts`)?.split('\n')[Number(row) - 1];
    const isEdited = !readFileSync(join(root, file), 'utf8').includes(`\n${text}\n`);
    const fatal = [
      ...UNKNOWN_NAME,
      // Values have the type `never` in code that the mutant made unreachable.
      ...(isEdited && !message.includes("type 'never'") ? UNKNOWN_MEMBER : []),
      ...(editsByFile(mutant).size === 1 ? [WRONG_ARGUMENT_COUNT] : []),
    ];
    if (fatal.includes(Number(code))) broken.set(mutant.name, `${file}: ${message}`);
  }
  return broken;
}

function typeErrorsOf(root: string, mutated: ReadonlyMap<string, string>): string[] {
  const copy = mkdtempSync(join(tmpdir(), 'tidemark-mutants-'));
  const write = (file: string, text: string): void => {
    mkdirSync(dirname(join(copy, file)), { recursive: true });
    writeFileSync(join(copy, file), text);
  };
  try {
    const originals = PRODUCT.flatMap((folder) =>
      readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' }).map((path) =>
        join(folder, path),
      ),
    ).filter((file) => file.endsWith('.ts'));
    for (const file of originals) write(file, `// @ts-nocheck\n${readFileSync(join(root, file), 'utf8')}`);
    for (const [file, text] of mutated) write(file, text);
    for (const name of ['node_modules', 'package.json']) symlinkSync(join(root, name), join(copy, name));
    const files = [...mutated.keys(), ...originals.filter((file) => file.endsWith('.d.ts'))];
    write('tsconfig.json', JSON.stringify({ extends: join(root, 'tsconfig.json'), include: [], files }));
    const tsc = [join(root, 'node_modules/typescript/bin/tsc'), '--pretty', 'false', '--singleThreaded'];
    const { stdout, stderr, status } = spawnSync(process.execPath, tsc, { cwd: copy, encoding: 'utf8' });
    if (status === null || (status !== 0 && stdout === '')) throw new Error(`the compiler failed: ${stderr}`);
    return stdout.split('\n').filter((line) => /^\S/.test(line));
  } finally {
    rmSync(copy, { recursive: true, force: true });
  }
}
