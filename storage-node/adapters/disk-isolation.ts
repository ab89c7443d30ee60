/**
 * Keeps a node's hung disk from occupying the threads that the other nodes of its process need. Those are the event
 * loop, Node.js's thread pool, and the one thread in which LevelDB flushes and compacts all its databases.
 */
import { copyFileSync, mkdtempSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { dirname, join, sep } from 'node:path';
import { Level } from 'level';
import type { Logger } from '../../src/adapters/logger.ts';

export type LimitRead = <Result>(read: () => Promise<Result>) => Promise<Result>;

/** How a node's store uses threads. */
export interface DiskThreads {
  readonly Level: typeof Level;
  readonly limitRead: LimitRead;
  /** Whether small reads of extents may block the event loop while they are fast. */
  readonly mayBlock: boolean;
}

export const SHARED_THREADS: DiskThreads = { Level, limitRead: (read) => read(), mayBlock: true };

const DEFAULT_POOL_THREADS = 4;
/** Besides its reads, a node can occupy about seven threads, with its journal, its two stores and its background work. */
const ADVISED_POOL_THREADS = 12;
const READ_SHARE = 1 / 3;

/** A native library cannot be unloaded, so a node that restarts uses its copy again. */
const libraries = new Map<string, typeof Level>();

export function isolatedThreads(nodeId: string, logger: Logger): DiskThreads {
  const warn = (why: string): void =>
    logger.log('warn', `a hung disk could stop all storage nodes of this process: ${why}`);
  const poolThreads = Number(process.env.UV_THREADPOOL_SIZE) || DEFAULT_POOL_THREADS;
  if (poolThreads < ADVISED_POOL_THREADS) warn(`start it with UV_THREADPOOL_SIZE=${ADVISED_POOL_THREADS}`);
  try {
    if (!libraries.has(nodeId)) libraries.set(nodeId, libraries.size === 0 ? Level : loadLevelAgain());
  } catch (error) {
    warn(`set TMPDIR to a directory from which it can load a copy of LevelDB (${(error as Error).message})`);
  }
  return {
    Level: libraries.get(nodeId) ?? Level,
    limitRead: atMost(Math.ceil(poolThreads * READ_SHARE)),
    mayBlock: false,
  };
}

function atMost(limit: number): LimitRead {
  const waiting: (() => void)[] = [];
  let running = 0;
  return async (read) => {
    if (running < limit) running += 1;
    else await new Promise<void>((resolve) => waiting.push(resolve));
    try {
      return await read();
    } finally {
      const next = waiting.shift();
      if (next === undefined) running -= 1;
      else next();
    }
  };
}

/**
 * LevelDB's background thread is a global of its library, and classic-level has no option for it. The system loads a
 * file only once, so a second thread takes a second file, and a second instance of the modules that call it.
 */
function loadLevelAgain(): typeof Level {
  const require = createRequire(createRequire(import.meta.url).resolve('level'));
  const main = require.resolve('classic-level');
  const loaded = Object.entries(require.cache).filter(([path]) => path.startsWith(dirname(main) + sep));
  const [path, native] = loaded.find(([name]) => name.endsWith('.node')) ?? [];
  if (path === undefined || native === undefined) throw new Error('its library was not found');
  const { exports } = native;
  const folder = mkdtempSync(join(tmpdir(), 'tidemark-leveldb-'));
  try {
    const copy = join(folder, 'leveldb.node');
    copyFileSync(path, copy);
    native.exports = require(copy);
    for (const [name] of loaded) if (name !== path) delete require.cache[name];
    return require(main).ClassicLevel;
  } finally {
    native.exports = exports;
    Object.assign(require.cache, Object.fromEntries(loaded));
    rmSync(folder, { recursive: true });
  }
}
