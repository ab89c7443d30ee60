// @ts-check
/**
 * Bundles the web console, with the licences of its packages, and compresses each file with gzip and Brotli.
 */
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join, relative, sep } from 'node:path';
import { brotliCompressSync, constants, gzipSync } from 'node:zlib';

/** The console's sources in this project. A change to any of them triggers a rebuild. */
export const CONSOLE_SOURCES = [
  'console',
  'cli/features/import/text',
  'cli/shell/splitter.ts',
  'cli/text/words.ts',
  'client/text',
  'compute-node/engine/api.ts',
  'compute-node/features/models/calls.ts',
  'compute-node/engine/sql',
  'compute-node/engine/worker/sqlite/sql-errors.ts',
  'compute-node/features/vectors/formats.ts',
  'compute-node/server/admin/api.ts',
  'compute-node/server/hrana/exact-json.ts',
  'compute-node/server/hrana/protocol-error.ts',
  'compute-node/session/errors.ts',
  'compute-node/sql-client',
  'compute-node/timelines/sql/find.ts',
  'src/access/roles.ts',
  'src/access/volume-domain.ts',
  'src/base',
  'src/register/restrictions-text.ts',
  'src/quorum',
];

/** The packages that are needed to bundle the console. */
const PACKAGES = ['vite', 'preact', '@codemirror/view'];

/** Returns the name of a required package that is not installed, or null if all are. */
export function missingConsolePackage() {
  const { resolve } = createRequire(import.meta.url);
  return (
    PACKAGES.find((name) => {
      try {
        resolve(name);
        return false;
      } catch {
        return true;
      }
    }) ?? null
  );
}

/**
 * @param {string} root the project's root directory
 * @param {string} outDir
 */
export async function buildConsole(root, outDir) {
  const { build } = await import('vite');
  await build({
    configFile: false,
    root: join(root, 'console'),
    // A proxy may serve the console under another path.
    base: './',
    logLevel: 'warn',
    build: {
      outDir,
      emptyOutDir: true,
      target: 'es2022',
      // The Content Security Policy blocks `data:` URLs.
      assetsInlineLimit: 0,
      modulePreload: { polyfill: false },
      reportCompressedSize: false,
    },
    plugins: [licences(root)],
  });
  compressAll(outDir);
}

/** @param {string} folder */
function compressAll(folder) {
  for (const entry of readdirSync(folder, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile()) continue;
    const path = join(entry.parentPath, entry.name);
    const bytes = readFileSync(path);
    writeFileSync(`${path}.gz`, gzipSync(bytes, { level: 9 }));
    const params = { [constants.BROTLI_PARAM_SIZE_HINT]: bytes.length };
    writeFileSync(`${path}.br`, brotliCompressSync(bytes, { params }));
    rmSync(path);
  }
}

/**
 * Emits the licence texts of the bundled packages, which must be distributed with their code.
 * @param {string} root
 * @returns {import('vite').Plugin}
 */
function licences(root) {
  return {
    name: 'licences',
    generateBundle(_options, bundle) {
      const homes = new Set();
      for (const output of Object.values(bundle)) {
        if (output.type !== 'chunk') continue;
        for (const id of Object.keys(output.modules)) {
          const path = id.replace(/^\0|\?.*$/g, '');
          if (path.includes('node_modules')) homes.add(packageOf(path));
          else checkIsKnown(relative(root, path).split(sep).join('/'));
        }
      }
      const texts = [...homes].sort().map(licenceOf);
      this.emitFile({
        type: 'asset',
        fileName: 'licenses.txt',
        source: texts.join(`\n${'-'.repeat(72)}\n\n`),
      });
    },
  };
}

/** @param {string} path */
function checkIsKnown(path) {
  if (path.startsWith('vite/') || path.startsWith('..') || !path.includes('/')) return;
  if (CONSOLE_SOURCES.some((source) => path === source || path.startsWith(`${source}/`))) return;
  throw new Error(`the console uses ${path}, which CONSOLE_SOURCES in scripts/console.mjs does not name`);
}

/** @param {string} path */
function packageOf(path) {
  let folder = dirname(path);
  while (!existsSync(join(folder, 'package.json')) || !('version' in manifestOf(folder))) {
    folder = dirname(folder);
  }
  return folder;
}

/** @param {string} folder */
function manifestOf(folder) {
  return JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
}

/** @param {string} folder */
function licenceOf(folder) {
  const { name, version, license } = manifestOf(folder);
  const file = readdirSync(folder).find((entry) => /^licen[cs]e/i.test(entry));
  if (file === undefined) throw new Error(`${name} comes without the text of its licence`);
  return `${name} ${version} (${license})\n\n${readFileSync(join(folder, file), 'utf8').trim()}\n`;
}
