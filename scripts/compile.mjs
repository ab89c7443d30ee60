// @ts-check
/**
 * Compiles the sources and builds the console into `dist/`, even while commands are running from there. The
 * build goes to a temporary folder, and each changed file is then moved into place atomically, so that no
 * file is ever missing or half written. Obsolete files are deleted last.
 */
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  chmodSync,
  cpSync,
  existsSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join, relative } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { buildConsole, CONSOLE_SOURCES, missingConsolePackage } from './console.mjs';
import { writeDeclarations } from './declarations.mjs';

const ROOT = fileURLToPath(new URL('..', import.meta.url));
const DIST = join(ROOT, 'dist');
const CONFIG = 'tsconfig.build.json';
/** The other inputs of the build. The lockfile is one because it pins the compiler's version. */
const SETTINGS = [
  CONFIG,
  'tsconfig.json',
  'package.json',
  'package-lock.json',
  'scripts/bundle.mjs',
  'scripts/declarations.mjs',
];
/** The file in `dist/` that holds the source digests: one line for the commands, one for the console. */
const STAMP = '.sources';
/** The console's folder, both in the sources and in `dist/`. The build works without it. */
const PAGE = 'console';
/** A feature that needs more than the compiler has a module that exports `build(outDir)`. */
const FEATURE_STEPS = 'compute-node/features/*/build.mjs';

/**
 * Builds `dist/`. With `ifChanged`, it does nothing if `dist/` was built from the current sources.
 * @param {{ readonly ifChanged: boolean }} options
 */
export async function build({ ifChanged }) {
  const hasConsole = existsSync(join(ROOT, PAGE));
  const missing = hasConsole ? missingConsolePackage() : null;
  if (missing !== null && process.env.npm_lifecycle_event === 'prepack') {
    process.stderr.write(
      `Tidemark cannot be packed: ${missing}, a development dependency, is not installed.\n  Run \`npm ci --include=dev\`.\n`,
    );
    process.exitCode = 1;
    return;
  }
  // Of `bench`, the compiler takes only what `tidemark bench` imports, and the child processes that CONFIG lists.
  const sources = digestOf([...SETTINGS, ...compiledFolders(), 'bench', 'proto']);
  const page =
    hasConsole && missing === null
      ? digestOf(['scripts/console.mjs', 'package-lock.json', ...CONSOLE_SOURCES])
      : `without ${missing ?? PAGE}`;
  const stamp = `${sources}\n${page}\n`;
  const stamped = readIfThere(join(DIST, STAMP))?.toString() ?? '';
  if (ifChanged && stamped === stamp) return;
  const compiler = findCompiler();
  if (compiler === null) {
    reportWithoutCompiler();
    return;
  }
  // The folder is at the same depth as `dist/`, because source maps use relative paths.
  const made = mkdtempSync(join(ROOT, 'dist-'));
  try {
    /** @param {readonly string[]} args */
    const compile = (args) =>
      spawnSync(process.execPath, [compiler, ...args], { stdio: 'inherit' }).status === 0;
    if (!compile(['-p', join(ROOT, CONFIG), '--outDir', made]) || !writeDeclarations(ROOT, made, compile)) {
      process.exitCode = 1;
      return;
    }
    // The import is lazy because the bundler is a development dependency too.
    await (await import('./bundle.mjs')).bundle(made);
    for (const step of globSync(FEATURE_STEPS, { cwd: ROOT }))
      await (await import(pathToFileURL(join(ROOT, step)).href)).build(join(made, dirname(step)));
    cpSync(join(ROOT, 'proto'), join(made, 'proto'), { recursive: true });
    if (hasConsole)
      await makePage(join(made, PAGE), { missing, isMade: ifChanged && stamped.split('\n')[1] === page });
    // The command must stay executable, because npm may have linked to it.
    chmodSync(join(made, 'cli', 'main.js'), 0o755);
    writeFileSync(join(made, STAMP), stamp);
    putInPlace(made, DIST);
  } finally {
    rmSync(made, { recursive: true, force: true });
  }
}

/**
 * @param {string} made the folder with the new contents of `dist`
 * @param {string} dist
 */
export function putInPlace(made, dist) {
  mkdirSync(dist, { recursive: true });
  const files = filesIn(made).filter((file) => file !== STAMP);
  const wanted = new Set([STAMP]);
  for (const file of files) {
    for (let place = file; place !== '.'; place = dirname(place)) wanted.add(place);
    const target = join(dist, file);
    if (readIfThere(target)?.equals(readFileSync(join(made, file)))) continue;
    mkdirSync(dirname(target), { recursive: true });
    renameSync(join(made, file), target);
  }
  for (const place of readdirSync(dist, { recursive: true, encoding: 'utf8' })) {
    if (!wanted.has(place)) rmSync(join(dist, place), { recursive: true, force: true });
  }
  // The stamp moves last, so that an interrupted build runs again.
  renameSync(join(made, STAMP), join(dist, STAMP));
}

/**
 * Builds the console. That takes longer than compiling, so an up-to-date build is reused.
 * @param {string} outDir
 * @param {{ readonly isMade: boolean; readonly missing: string | null }} options `isMade` is true if the
 *   console in `dist/` is up to date. `missing` names a required package that is not installed.
 */
async function makePage(outDir, { isMade, missing }) {
  if (isMade && existsSync(join(DIST, PAGE))) {
    cpSync(join(DIST, PAGE), outDir, { recursive: true });
    return;
  }
  if (missing === null) {
    await buildConsole(ROOT, outDir);
    return;
  }
  process.stderr.write(
    `The console is not built: ${missing}, a development dependency, is not installed. Run \`npm ci\`; all else works.\n`,
  );
}

/** @returns {string[]} */
function compiledFolders() {
  return JSON.parse(readFileSync(join(ROOT, CONFIG), 'utf8')).include;
}

/** @param {readonly string[]} places files and folders */
function digestOf(places) {
  const digest = createHash('sha256');
  for (const place of places) {
    const isFolder = statSync(join(ROOT, place)).isDirectory();
    const files = isFolder ? filesIn(join(ROOT, place)).map((file) => join(place, file)) : [place];
    for (const file of files) {
      const bytes = readFileSync(join(ROOT, file));
      digest.update(`${file} ${bytes.length}\n`).update(bytes);
    }
  }
  return digest.digest('hex');
}

/**
 * @param {string} folder
 * @returns {string[]} the sorted relative paths of all files under it
 */
function filesIn(folder) {
  return readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => relative(folder, join(entry.parentPath, entry.name)))
    .sort();
}

/** @param {string} path */
function readIfThere(path) {
  try {
    return readFileSync(path);
  } catch {
    return null;
  }
}

/** @returns {string | null} */
function findCompiler() {
  try {
    const manifest = createRequire(import.meta.url).resolve('typescript/package.json');
    return join(dirname(manifest), 'bin', 'tsc');
  } catch {
    return null;
  }
}

/** Reports the missing compiler. This does not fail an install that omits development dependencies. */
function reportWithoutCompiler() {
  const isInstalling = process.env.npm_lifecycle_event === 'prepare';
  process.stderr.write(
    `Tidemark is not built: its compiler is a development dependency, and those are not installed.\n  Run \`npm ci --include=dev\`${isInstalling ? ', or build elsewhere and copy dist/' : ''}.\n`,
  );
  if (!isInstalling) process.exitCode = 1;
}
