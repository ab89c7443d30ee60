// @ts-check
/**
 * Bundles the compiled modules of the `tidemark` command and of its SQL threads into a few files in
 * `dist/bundle/`, because resolving and linking them one by one took a tenth of a cluster's startup time.
 * Packages stay external, so that npm can update them. Applications that import Tidemark get unbundled
 * modules.
 */
import { readFileSync, realpathSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, relative, sep } from 'node:path';
import { build } from 'esbuild';

const FOLDER = 'bundle';
/** The entry modules of a process and of a thread. Each is replaced by a stub that imports its bundle. */
const ENTRIES = { command: 'cli/program', 'sql-thread': 'compute-node/thread-main' };

/** @param {string} dist the compiler's output directory */
export async function bundle(dist) {
  for (const [name, entry] of Object.entries(ENTRIES)) {
    const path = join(dist, `${entry}.js`);
    renameSync(path, join(dist, `${entry}.unbundled.js`));
    writeFileSync(path, `import '${urlPath(dirname(path), join(dist, FOLDER, name))}.js';\n`);
  }
  await rebundle(dist);
}

/** @param {string} dist a directory that was bundled before and whose modules may have changed since */
export async function rebundle(dist) {
  const root = realpathSync(dist);
  const outdir = join(root, FOLDER);
  rmSync(outdir, { recursive: true, force: true });
  // Each entry is bundled separately, because shared code would be split into more files.
  const builds = Object.entries(ENTRIES).map(([name, entry]) =>
    build({
      absWorkingDir: root,
      entryPoints: { [name]: `./${entry}.unbundled.js` },
      outdir,
      bundle: true,
      splitting: true,
      packages: 'external',
      format: 'esm',
      platform: 'node',
      // A thread may be terminated, which can abort the process during a top-level await.
      supported: { 'top-level-await': name === 'command' },
      sourcemap: true,
      sourcesContent: false,
      logLevel: 'warning',
      plugins: [rewriting((source, path) => withOwnUrl(withoutFacades(source), path, outdir))],
    }),
  );
  await Promise.all(builds);
}

/**
 * @param {(source: string, path: string) => string} rewrite
 * @returns {import('esbuild').Plugin}
 */
function rewriting(rewrite) {
  return {
    name: 'rewriting',
    setup: ({ onLoad }) =>
      onLoad({ filter: /\.js$/ }, ({ path }) => ({ contents: rewrite(readFileSync(path, 'utf8'), path) })),
  };
}

/**
 * Rewrites `import.meta.url` to the module's original location, from which it locates other files.
 * @param {string} source
 * @param {string} path
 * @param {string} outdir
 */
function withOwnUrl(source, path, outdir) {
  if (/import\.meta\.(?!url)/.test(source)) throw new Error(`${path}: only import.meta.url can be bundled`);
  return source.replaceAll('import.meta.url', `new URL('${urlPath(outdir, path)}', import.meta.url).href`);
}

/**
 * Takes only the named exports from the modules of Node.js. An `import` evaluates all their lazy exports, so that of
 * `node:http` loads the whole implementation of `fetch`, which took a sixth of a short command's time.
 * @param {string} source
 */
function withoutFacades(source) {
  return source.replace(
    /^import (\{[^}]*\}) from ('node:[\w/]+');$/gm,
    (_, names, id) => `const ${names.replaceAll(' as ', ': ')} = process.getBuiltinModule(${id});`,
  );
}

/**
 * @param {string} folder
 * @param {string} path
 */
function urlPath(folder, path) {
  return relative(folder, path).split(sep).join('/');
}
